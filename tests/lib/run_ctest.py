#!/usr/bin/env python3
"""Run tests with ctest and judge the results. This is the retry and skip policy of tests/run.

A test runs a second time only if it exited with 75 after the line "start timed out: ..." and nothing else failed in it.
The harness does that when a server is not ready in time (start_timed_out in harness.sh, probe_start_timed_out in
probe.h). The retry runs alone and in the same environment, so it has the same seed. Every other failure is final.

A test counts as skipped if it exited with 77, called cmocka's skip(), or printed a line "skipped: REASON".
"""

import argparse
import glob
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

EXIT_START_TIMED_OUT = "75"
EXIT_SKIPPED = "77"
START_TIMED_OUT = re.compile(r"^start timed out: (.*)", re.M)
# A failed cmocka case, or the report of a sanitizer. cmocka exits with its count of failures, which may be 75 or 77.
OTHER_FAILURE = re.compile(r"^\[ +(FAILED|ERROR) +\]|^==\d+==ERROR: |WARNING: ThreadSanitizer|: runtime error: ", re.M)
SKIP_REASON = re.compile(r"^(?:[a-z_ ]+: )?skipped[:,] (.*)", re.M)
SKIPPED_CASE = re.compile(r"^\[ +SKIPPED +\] (\w+)$", re.M)
WHOLE_OUTPUT = str(1 << 30)


@dataclass
class Result:
    name: str
    status: str  # ctest's: passed, failed or notrun
    exit_code: str  # empty if ctest reports none
    output: str
    slow: bool

    def failed(self) -> bool:
        if self.exit_code == EXIT_SKIPPED:
            return OTHER_FAILURE.search(self.output) is not None
        return self.status != "passed"

    def retry_reason(self) -> str | None:
        timed_out = START_TIMED_OUT.search(self.output)
        if timed_out and self.exit_code == EXIT_START_TIMED_OUT and not OTHER_FAILURE.search(self.output):
            return timed_out[1]
        return None

    def skip_reasons(self) -> list[str]:
        reasons = SKIP_REASON.findall(self.output) or SKIPPED_CASE.findall(self.output)
        if not reasons and self.exit_code == EXIT_SKIPPED:
            return ["no reason given"]
        return list(dict.fromkeys(reasons))


def read_result(test: ElementTree.Element) -> Result:
    values = {value.get("name"): value.findtext("Value", "") for value in test.iter("NamedMeasurement")}
    skipped = values.get("Completion Status") == f"SKIP_RETURN_CODE={EXIT_SKIPPED}"
    return Result(
        name=test.findtext("Name", ""),
        status=test.get("Status", ""),
        exit_code=EXIT_SKIPPED if skipped else values.get("Exit Value", ""),
        output=test.findtext("Results/Measurement/Value", ""),
        slow="slow" in [label.text for label in test.iter("Label")],
    )


def ctest(build: Path, arguments: list[str]) -> list[Result]:
    # ctest keeps its records where it starts. A folder of its own lets several runs share one build.
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "CTestTestfile.cmake").write_text(f"subdirs([[{build.resolve()}]])\n")
        (folder / "DartConfiguration.tcl").write_text(f"BuildDirectory: {folder}\n")
        command = ["ctest", "-T", "Test", "--no-compress-output", "--output-on-failure", "--no-tests=error"]
        command += ["--test-output-size-passed", WHOLE_OUTPUT, "--test-output-size-failed", WHOLE_OUTPUT]
        exit_code = subprocess.run(command + arguments, cwd=folder).returncode
        records = folder.glob("Testing/*/Test.xml")
        results = [read_result(test) for path in records for test in ElementTree.parse(path).findall("Testing/Test")]
    if not results or (exit_code != 0 and all(result.status == "passed" for result in results)):
        sys.exit(f"ctest found no test, or ended before it had run them all (exit code {exit_code})")
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--notes", required=True, help="append a line for each failure, retry and skip to this file")
    parser.add_argument("--no-skips", action="store_true", help="a skip is a failure, unless the test is labelled slow")
    parser.add_argument("--reports", help="pattern of sanitizer report files; any such file is a failure")
    parser.add_argument("build", type=Path)
    parser.add_argument("selection", nargs=argparse.REMAINDER, help="arguments for ctest")
    options = parser.parse_args()

    notes = []
    for result in ctest(options.build, options.selection):
        name = f"{result.name} ({options.build.name})"
        if reason := result.retry_reason():
            print(f"\n== {result.name}, once more: {reason}", flush=True)
            notes.append(f"retried: {name}: {reason}")
            retry = ctest(options.build, ["-R", f"^{re.escape(result.name)}$"])
            result = next(second for second in retry if second.name == result.name)
        if result.failed():
            notes.append(f"FAILED: {name}")
            continue
        verdict = "FAILED, skipped" if options.no_skips and not result.slow else "skipped"
        notes += [f"{verdict}: {name}: {reason}" for reason in result.skip_reasons()]
    for report in sorted(glob.glob(options.reports or "")):
        print(Path(report).read_text(errors="replace"))
        notes.append(f"FAILED: sanitizer report {report}")

    with open(options.notes, "a") as file:
        file.writelines(f"{note}\n" for note in notes)
    return int(any(note.startswith("FAILED") for note in notes))


if __name__ == "__main__":
    sys.exit(main())
