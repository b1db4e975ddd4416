"""Run jobs side by side, the longest first.

Real-time tests together get about three quarters of the cores, judged by their recorded costs, so that their timers do
not race against each other. Builds and tests on virtual time use the rest, at a lower priority. On a machine that needs
more CPU time than was recorded, fewer real-time tests run at once.
"""

import math
import os
import shutil
import signal
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from costs import UNKNOWN, Cost, Slowdown
from job import Job, Result, judge, start

CORES = len(os.sched_getaffinity(0))
REAL_TIME_CORES = 0.75 * CORES
LEAST_LOAD = 0.12  # even a test that mostly waits has bursts of work
MOST_REAL_TIME_JOBS = 16  # with many cores, the limits are the disk and the range of ports

slowdown = Slowdown()  # shared by all phases of a run, so that the linters' times count for the first tests


def load(job: Job, costs: dict[str, Cost]) -> float:
    """How many cores the job keeps busy on average."""
    cost = costs.get(job.name, UNKNOWN)
    recorded = cost.cpu / max(cost.wall, 1)
    slowed = min(recorded * slowdown.factor(), REAL_TIME_CORES / 4)  # fewer than four tests would leave cores idle
    return min(max(recorded, slowed, LEAST_LOAD), REAL_TIME_CORES / 2)


def fits(job: Job, running: list[Job], costs: dict[str, Cost]) -> bool:
    if not running:
        return True
    if job.alone or any(other.alone or other.name == job.name for other in running):
        return False
    if job.lock and any(other.lock == job.lock for other in running):
        return False
    alike = [job, *(other for other in running if other.real_time == job.real_time)]
    if job.real_time:
        return len(alike) <= MOST_REAL_TIME_JOBS and sum(load(other, costs) for other in alike) <= REAL_TIME_CORES
    return len(alike) <= CORES


def run(
    jobs: list[Job],
    costs: dict[str, Cost],
    report: Callable[[Result], None],
    deadline: float = math.inf,
    in_order: bool = False,
) -> None:
    """Report each job as it ends. A job does not start if one that it needs has failed, or if by its recorded time it
    would end after `deadline`. With `in_order`, earlier jobs of the list are preferred to longer ones."""
    needed = {other for job in jobs for other in job.after}
    waiting = list(jobs)
    if not in_order:
        waiting.sort(key=lambda job: (job not in needed, job.alone, -costs.get(job.name, UNKNOWN).wall))
    unfinished = set(jobs)
    running: dict[int, tuple[Job, Path]] = {}
    try:
        while True:
            for job in list(waiting):
                in_time = job in needed or time.monotonic() + costs.get(job.name, UNKNOWN).wall < deadline
                if in_time and unfinished.isdisjoint(job.after) and fits(job, [j for j, _ in running.values()], costs):
                    folder = Path(tempfile.mkdtemp(prefix="holdfast-job-"))
                    running[start(job, folder)] = job, folder
                    waiting.remove(job)
            if not running:
                return
            pid, _ = os.wait()
            if pid in running:
                job, folder = running.pop(pid)
                result = judge(job, folder)
                shutil.rmtree(folder)
                if result.verdict != "FAILED":
                    unfinished.remove(job)
                if result.verdict == "passed" and job.name in costs and job.layer not in ("install", "build"):
                    slowdown.observe(result.cpu, costs[job.name])  # caches decide what the other jobs cost
                report(result)
    finally:
        for pid in running:
            os.kill(pid, signal.SIGTERM)
        for pid, (_, folder) in running.items():
            os.waitpid(pid, 0)
            shutil.rmtree(folder)
