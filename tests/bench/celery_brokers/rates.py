"""Tasks a second, and CPU time for each."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from peer.host import cpu_seconds, wait_until

from .setups import Setup

THREADS = 8


class Sample(NamedTuple):
    """CPU time is per task."""

    rate: float
    producer_cpu_us: float
    worker_cpu_us: float
    servers_cpu_us: float


class Rates:
    def __init__(self, setup: Setup) -> None:
        self.setup, self.sent = setup, 0
        self.worker = setup.worker()
        self.send(200, THREADS)  # opens the connections
        self.await_all()

    def send(self, count: int, threads: int = 1) -> None:
        self.setup.call(f"send({count}, {threads})")
        self.sent += count

    def await_all(self) -> None:
        notes = self.setup.folder / "notes"
        wait_until("the tasks", lambda: notes.stat().st_size >= self.sent * len("x\n"))

    def read(self) -> list[float]:
        groups = [self.setup.producer.pid], [self.worker.pid], self.setup.broker.groups
        return [time.monotonic(), *map(cpu_seconds, groups)]

    def measure(self, count: int, *steps: Callable[[], None]) -> Sample:
        before = self.read()
        for step in steps:
            step()
        seconds, *cpu = (end - start for start, end in zip(before, self.read(), strict=True))
        return Sample(count / seconds, *(used * 1e6 / count for used in cpu))

    def round(self, count: int) -> Iterator[tuple[str, Sample]]:
        half = count // 2
        os.killpg(self.worker.pid, signal.SIGSTOP)
        yield "One thread sends", self.measure(half, lambda: self.send(half))
        yield f"{THREADS} threads send", self.measure(count - half, lambda: self.send(count - half, THREADS))
        os.killpg(self.worker.pid, signal.SIGCONT)
        yield "A worker empties the queue", self.measure(count, self.await_all)
        yield "One thread sends while a worker runs", self.measure(count, lambda: self.send(count), self.await_all)
