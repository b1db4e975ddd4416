"""The loads, and the measurement of one. README.md has the method."""

import contextlib
import os
import select
import subprocess
import time
from typing import NamedTuple

from peer.host import PATIENCE_SECONDS, Failure, cpu_seconds

HELD = 1024  # by the worker of a load of lives
POLL_SECONDS = 0.1


class Load(NamedTuple):
    name: str
    warm_up: float = 0.5  # seconds
    concurrency: int = 0  # 0 for lives
    backlog_per_second: int = 0  # of jobs: about as many as it can handle, since filling the queue takes time
    on_redis: bool = False


BENCH = Load("bench")
TABLES = {  # the other rows are compared with the first
    "Lives": [BENCH, Load("go"), Load("java", 4), Load("node", 1.5), Load("python"), Load("asyncio")],
    "Jobs in Python": [
        Load("dramatiq", 0.5, 8, 3000, on_redis=True),
        Load("python", 0.5, 8, 15_000),
        Load("asyncio", 0.5, 8, 15_000),
    ],
    "Jobs in Node.js": [Load("bullmq", 1.5, 100, 10_000, on_redis=True), Load("node", 1.5, 100, 40_000)],
}


class Sample(NamedTuple):
    """CPU time is per message."""

    rate: float
    load_cpu_us: float
    servers_cpu_us: float


class Reading(NamedTuple):
    handled: int
    time: float
    load_cpu: float
    servers_cpu: float


def read(program: subprocess.Popen[bytes], servers: list[int]) -> Reading:
    assert program.stdin and program.stdout
    with contextlib.suppress(BrokenPipeError):
        program.stdin.write(b"\n")
    if not select.select([program.stdout], [], [], PATIENCE_SECONDS)[0] or not (line := program.stdout.readline()):
        raise Failure("the load ended, or does not respond")
    return Reading(int(line), time.monotonic(), cpu_seconds([program.pid]), cpu_seconds(servers))


def run(load: Load, command: list[str], env: dict[str, str], servers: list[int], seconds: int) -> tuple[Sample, int]:
    """Returns the figures, and the number of handler calls since the start. `servers` are process groups."""
    backlog = round(load.backlog_per_second * (load.warm_up + seconds), -3)
    arguments = ["jobs", "load", f"{backlog:.0f}", str(load.concurrency)] if backlog else ["lives", "load"]
    pipe = subprocess.PIPE
    with subprocess.Popen(
        command + arguments, bufsize=0, env=os.environ | env, stdin=pipe, stdout=pipe, start_new_session=True
    ) as program:
        try:
            deadline = time.monotonic() + PATIENCE_SECONDS
            while read(program, servers).handled == 0:
                if time.monotonic() > deadline:
                    raise Failure("no message was handled")
                time.sleep(POLL_SECONDS)
            time.sleep(load.warm_up)
            first = last = read(program, servers)
            while last.time - first.time < seconds:
                time.sleep(POLL_SECONDS if backlog else seconds)
                reading = read(program, servers)
                if backlog and reading.handled >= backlog:
                    break
                last = reading
        finally:
            program.kill()
    handled, took, load_cpu, servers_cpu = (after - before for before, after in zip(first, last, strict=True))
    if handled == 0:
        raise Failure("nothing was handled after the warm-up; if the queue was empty by then, raise --seconds")
    return Sample(handled / took, load_cpu * 1e6 / handled, servers_cpu * 1e6 / handled), last.handled
