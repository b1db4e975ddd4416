#!/usr/bin/env python3
"""What an archive costs, on three local nodes. It needs a quiet machine and an optimized build.

usage: HOLDFAST_BUILD=build tests/bench/archive.py [--rate 20000] [--seconds 30] [--runs 3] [--messages 100000]

It prints one JSON object. TMPDIR decides which disk is used.

  throughput   messages per second at full load, without and with an archiver: the medians of alternating runs
  lag_ms       how far "complete up to" is behind the clock at --rate, looked at ten times a second
  replay       seconds to restore the whole log, and how many times faster that is than the cluster wrote it
  archiver_mib the archiver's peak resident memory
  undo_s       `archive events` and `archive recover` after a purge of --messages scheduled messages
"""

import argparse
import json
import re
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Archiver, Site, now_ms, outcome, rows, tool
from support import BUILD


def bench(seconds: int, *flags: str) -> subprocess.Popen:
    line = [BUILD / "holdfast", "bench", "--scenario", "lifecycle", "--duration", f"{seconds}s", "--json", *flags]
    return subprocess.Popen(line, stdout=subprocess.PIPE)


def acked_per_second(process: subprocess.Popen) -> int:
    result = json.loads(process.communicate()[0])
    assert process.returncode == 0, result
    return int(result["rate"])


def peak_mib(archiver: Archiver) -> float:
    return round(
        int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{archiver.process.pid}/status").read_text())[1]) / 1024, 1
    )


def fresh_archiver(site: Site) -> Archiver:
    shutil.rmtree("archive", ignore_errors=True)
    archiver = site.archiver()
    archiver.catch_up()
    return archiver


def replay(written_s: float) -> dict:
    """From the first base, so that the whole log is applied."""
    for base in sorted(Path("archive").glob("*/*.base"))[1:]:
        base.unlink()
    began = time.monotonic()
    outcome("archive")
    took = time.monotonic() - began
    return {"seconds": round(took, 2), "times_faster": round(written_s / took, 1)}


def at_full_load(site: Site, seconds: int, runs: int) -> dict:
    without, with_archive, peaks, gaps = [], [], [], 0
    for _ in range(runs):
        without.append(acked_per_second(bench(seconds)))
        archiver = fresh_archiver(site)
        with_archive.append(acked_per_second(bench(seconds)))
        gaps += len(archiver.catch_up()["gaps"])
        peaks.append(peak_mib(archiver))
        archiver.stop()
    share = round(statistics.median(with_archive) / statistics.median(without), 3)
    return {
        "throughput": {"without": without, "with": with_archive, "share": share},
        "gaps": gaps,
        "archiver_mib": max(peaks),
        "replay": None if gaps else replay(seconds),
    }


def marked_ms() -> int:
    """Of the last mark in the open file. `archive status` would read the whole file each time."""
    for newest in Path("archive").glob("*/*.open"):
        try:
            with newest.open("rb") as file:
                file.seek(-32, 2)
                record = file.read(32)
        except OSError:
            continue
        if record[8:16] == bytes([0, 0, 0, 2, 0, 0, 0, 0]):
            return int.from_bytes(record[24:])
    return 0


def at_rate(site: Site, seconds: int, rate: int) -> dict:
    archiver = fresh_archiver(site)
    complete, lags = archiver.catch_up()["complete"], []
    load = bench(seconds, "--rate", str(rate))
    while load.poll() is None:
        complete = max(complete, marked_ms())
        lags.append(now_ms() - complete)
        time.sleep(0.1)
    status = archiver.catch_up()
    result = {
        "rate": acked_per_second(load),
        "lag_ms": {"median": statistics.median(lags), "max": max(lags)},
        "gaps": len(status["gaps"]),
        "archive_mib": status["bytes"] >> 20,
        "archiver_mib": peak_mib(archiver),
    }
    archiver.stop()
    return {**result, "replay": replay(seconds)}


def undo(site: Site, messages: int) -> float:
    archiver = fresh_archiver(site)
    tool("queue create reminders")
    tool("send reminders --lines --delay 1d", input=("x" * 200 + "\n") * messages)
    tool("queue purge reminders")
    archiver.catch_up()
    began = time.monotonic()
    tool("archive recover archive --entry", rows("archive events archive")[-1]["entry"])
    took = time.monotonic() - began
    assert rows("queue show reminders")[0]["scheduled"] == messages
    return round(took, 2)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    for name, default in ("rate", 20_000), ("seconds", 30), ("runs", 3), ("messages", 100_000):
        parser.add_argument(f"--{name}", type=int, default=default)
    given = parser.parse_args()
    site = Site()
    site.setUp()
    try:
        site.start(nodes=3)
        result = {
            "at_rate": at_rate(site, given.seconds, given.rate),
            "at_full_load": at_full_load(site, given.seconds, given.runs),
            "undo_s": undo(site, given.messages),
        }
    finally:
        site.doCleanups()
    print(json.dumps(result))


if __name__ == "__main__":
    main()
