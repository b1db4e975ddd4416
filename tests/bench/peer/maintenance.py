"""A steady load while a large queue is purged and, on Holdfast, a backup is taken."""

import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from . import backlog
from .host import Failure, output, wait_until
from .measure import Meter, Sample, finish, measure, running
from .scenarios import Scenario
from .systems import Holdfast, System

SYNC_INTERVAL_SECONDS = 0.01


def longest_sync_ms(path: Path, stop: threading.Event) -> float:
    """A bare sync loop on the same disk. It also counts the time for which the machine does not run it."""
    longest, last = 0.0, time.monotonic()
    with open(path, "wb") as file:
        while not stop.wait(SYNC_INTERVAL_SECONDS):
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file)
            now = time.monotonic()
            longest, last = max(longest, now - last - SYNC_INTERVAL_SECONDS), now
    return longest * 1000


def fill_command(system: System, scenario: Scenario) -> list[object]:
    if isinstance(system, Holdfast):
        return backlog.load_command(system, backlog.Backlog(scenario.purge, scenario.size, 1, 0, 0))
    return [*system.load_command(replace(scenario, consumers=0, rate=0, inflight=512), 1), scenario.purge]


def measure_with_maintenance(system: System, scenario: Scenario, seconds: int) -> Sample:
    stop = threading.Event()
    third = seconds * scenario.stretch / 3

    def maintain() -> None:
        if not isinstance(system, Holdfast):
            stop.wait(2 * third)
            finish(fill, "")
            return
        tool = system.tool(system.build)
        large = max(map(json.loads, output(*tool, "stats").splitlines()), key=lambda queue: queue["ready"])
        stop.wait(third)
        output(*tool, "cluster", "backup", system.folder / "backup")
        stop.wait(third)
        output(*tool, "queue", "purge", large["queue"])

    with running(fill_command(system, scenario)) as fill, ThreadPoolExecutor() as pool:
        said = Meter(system).read_line(fill.stderr, backlog.LONGEST_SECONDS)
        if "the backlog is complete" not in said:
            raise Failure(f"the fill failed: {said}")
        wait_until("the servers to be idle", system.idle)
        output("sync", "--file-system", system.folder)
        maintenance, syncs = pool.submit(maintain), pool.submit(longest_sync_ms, system.folder / "syncs", stop)
        try:
            sample = measure(system, scenario, seconds)
            if not maintenance.done():
                raise Failure("the load ended before the purge: raise --seconds")
        finally:
            stop.set()
        maintenance.result()
        sample.load["longest_bare_sync_ms"] = syncs.result()
        return sample
