"""Print each result as it arrives, keep the output of each job, and print the summary."""

import os
import time
from pathlib import Path

import costs
from job import FAILURE, Result
from plan import LAYERS

SHOWN_LINES = 200
REPEATED_LINES = 20  # in the summary, because a CI service may show only the end of the output


class Report:
    def __init__(self, logs: Path) -> None:
        self.logs = logs
        self.skips_fail = True
        self.results: list[Result] = []
        logs.mkdir(parents=True, exist_ok=True)

    def is_failure(self, result: Result) -> bool:
        return result.verdict == "FAILED" or (result.verdict == "skipped" and self.skips_fail)

    def failures(self) -> list[str]:
        return list(dict.fromkeys(result.job.name for result in self.results if self.is_failure(result)))

    def add(self, result: Result) -> None:
        log = self.logs / f"{result.job.name}.log"
        if result.job.name not in self.failures():  # with --repeat, keep the first failure
            log.write_text(result.output)
        self.results.append(result)
        print(f"{result.verdict:8}{row(result.job.name, [result])}  {result.reason}".rstrip())
        if result.verdict == "FAILED":
            for line in result.output.splitlines()[-SHOWN_LINES:]:
                print(f"    {line}")
            print(f"    The whole output is in {log}.")

    def measured(self) -> dict[str, costs.Cost]:
        return {r.job.name: costs.Cost(r.wall, r.cpu) for r in self.results if r.verdict == "passed"}

    def summarize(self) -> None:
        costs.write(self.logs / "costs.txt", self.measured())
        print("\nThe tests that took the most CPU time:")
        for result in sorted((r for r in self.results if r.job.layer in LAYERS), key=lambda r: -r.cpu)[:10]:
            print(f"        {row(result.job.name, [result])}")
        print()
        for layer in "install", "build", *LAYERS:
            if results := [result for result in self.results if result.job.layer == layer]:
                verdict = "FAILED" if any(map(self.is_failure, results)) else "passed"
                print(f"{verdict:8}{row(f'{layer} ({len(results)})', results)}")
        for result in self.results:
            if result.verdict != "passed" or result.job.expected_failure:
                print(f"  {result.verdict}: {result.job.name}: {result.reason}")
            if result.verdict == "FAILED":
                for line in excerpt(result.output):
                    print(f"    {line}")


def excerpt(output: str) -> list[str]:
    """The lines around the first failure, or else the last ones. A failed case is often followed by leak reports."""
    lines = output.splitlines()
    first = next((number for number, line in enumerate(lines) if FAILURE.search(line)), len(lines))
    return lines[: first + REPEATED_LINES // 2][-REPEATED_LINES:]


def row(name: str, results: list[Result]) -> str:
    return f"{name:44} {sum(r.wall for r in results):7.1f} s {sum(r.cpu for r in results):7.1f} s CPU"


def process_cost() -> costs.Cost:
    """The cost of this process and its children, including the shell script that it began as."""
    started = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19]) / os.sysconf("SC_CLK_TCK")
    return costs.Cost(time.clock_gettime(time.CLOCK_BOOTTIME) - started, sum(os.times()[:4]))
