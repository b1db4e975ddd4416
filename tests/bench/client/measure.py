"""One run of a load program: its figures, and the check of its count against the server's."""

import contextlib
import os
import select
import subprocess
import time
from collections.abc import Iterator
from statistics import median
from typing import NamedTuple

from peer.host import PATIENCE_SECONDS, Failure, cpu_seconds, wait_until

from .loads import Load, Task
from .servers import QUEUE, Queue

HELD = 1024  # by the worker of a load of lives
BATCH_SIZE = 1000  # in which a queue is filled
STARTS_PER_SECOND = 100
POLL_SECONDS = 0.025
WARM_UP_SHARE, LAST_SHARE = 0.4, 0.85  # of a backlog: the warm-up and the measurement end there at the latest


class Sample(NamedTuple):
    """CPU time is per message."""

    rate: float
    load_cpu_us: float
    servers_cpu_us: float
    start_ms: float = 0


class Reading(NamedTuple):
    counted: int
    time: float
    load_cpu: float
    servers_cpu: float


class Program:
    def __init__(self, process: subprocess.Popen[bytes], queue: Queue) -> None:
        self.process, self.queue = process, queue
        self.delays_us: list[int] = []

    def count(self) -> int:
        requests, answers = self.process.stdin, self.process.stdout
        assert requests and answers
        with contextlib.suppress(BrokenPipeError):
            os.write(requests.fileno(), b"\n")
        if not select.select([answers], [], [], PATIENCE_SECONDS)[0] or not (line := answers.readline()):
            raise Failure("the load ended, or does not respond")
        counted, *delays_us = map(int, line.split())
        self.delays_us += delays_us
        return counted

    def read(self) -> Reading:
        counted, now = self.count(), time.monotonic()
        return Reading(counted, now, cpu_seconds([self.process.pid]), cpu_seconds(self.queue.groups()))


@contextlib.contextmanager
def started(command: list[str], queue: Queue) -> Iterator[Program]:
    env, pipe = os.environ | queue.environment, subprocess.PIPE
    with subprocess.Popen(command, env=env, stdin=pipe, stdout=pipe, start_new_session=True) as process:
        try:
            yield Program(process, queue)
        finally:
            process.kill()


def number_of_jobs(load: Load, task: Task, seconds: float) -> int:
    """0 for a load that goes on until it is ended."""
    if task.mode == "jobs":
        return max(1, round(load.backlog_per_second * (load.warm_up + seconds) / BATCH_SIZE)) * BATCH_SIZE
    return round(STARTS_PER_SECOND * (load.warm_up + seconds)) if task.mode == "start" else 0


def let_run(program: Program, seconds: float, most: float) -> None:
    """Returns sooner when the count reaches `most`, unless that is 0."""
    end = time.monotonic() + seconds
    while most and time.monotonic() + POLL_SECONDS < end:
        if program.count() >= most:
            return
        time.sleep(POLL_SECONDS)
    time.sleep(max(0, end - time.monotonic()))


def watch(program: Program, warm_up: float, seconds: float, backlog: int) -> Sample:
    wait_until("the first message", lambda: program.count() > 0)
    let_run(program, warm_up, backlog * WARM_UP_SHARE)
    first = program.read()
    program.delays_us.clear()
    let_run(program, seconds, backlog * LAST_SHARE)
    last = program.read()
    if backlog and last.counted >= backlog:
        raise Failure("the queue ran empty during the measurement; raise --seconds")
    counted, took, load_cpu, servers_cpu = (after - before for before, after in zip(first, last, strict=True))
    if counted == 0:
        raise Failure("nothing was counted after the warm-up")
    start_ms = median(program.delays_us) / 1000 if program.delays_us else 0
    return Sample(counted / took, load_cpu * 1e6 / counted, servers_cpu * 1e6 / counted, start_ms)


def verify(program: Program, task: Task, total: int) -> None:
    queue = program.queue
    if total:
        wait_until(f"{total} handler calls", lambda: program.count() >= total)
        wait_until("the server to record the end of each job", lambda: queue.unfinished() == 0)
        if (counted := program.count()) != total:
            raise Failure(f"{total} jobs were sent, but {counted} handled")
        return
    counted = program.count()
    program.process.kill()
    if task.mode == "lives":
        if (acked := queue.acked()) < counted - HELD:
            raise Failure(f"{counted} messages were handled, but only {acked} acked")
    elif (stored := queue.unfinished()) < counted:
        raise Failure(f"{counted} sends were confirmed, but only {stored} stored")


def run(load: Load, task: Task, command: list[str], queue: Queue, seconds: float) -> Sample:
    total = number_of_jobs(load, task, seconds)
    with started([*command, task.mode, QUEUE, str(total), str(task.concurrency)], queue) as program:
        sample = watch(program, load.warm_up, seconds, total if task.mode == "jobs" else 0)
        verify(program, task, total)
    return sample
