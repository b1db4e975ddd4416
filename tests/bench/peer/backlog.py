"""Fill a backlog on one system, push it out of memory, and measure its drain."""

import contextlib
import sys
from typing import NamedTuple

from .host import Failure, cpu_seconds, group_pids, wait_until
from .measure import Meter, checked, running
from .memory import MIB, MemoryLimit, empty_page_cache, major_faults, read_bytes
from .scenarios import Scenario
from .systems import Holdfast, System

CONSUMERS = 4
BATCH = 32
IN_FLIGHT = 128
LONGEST_SECONDS = 3600
COLUMNS = {
    "fill_rate": "fill, a second",
    "rate": "drain, a second",
    "other_p99_ms": "p99 of another queue, ms",
    "elections": "changes of leader",
    "faults": "major faults of a loop per 100 messages",
    "cpu_us": "servers' CPU per message, µs",
    "read_mib": "read from disk, MiB",
    "memory_mib": "peak memory of a node, MiB",
}


class Backlog(NamedTuple):
    messages: int
    size: int
    queues: int
    groups: int
    memory_mib: int


def load_command(system: System, backlog: Backlog) -> list[object]:
    if not isinstance(system, Holdfast):
        scenario = Scenario("", "", 2, CONSUMERS, IN_FLIGHT, size=backlog.size, queues=backlog.queues)
        return [*system.load_command(scenario, 1), backlog.messages]
    flags = {
        "--count": backlog.messages,
        "--size": backlog.size,
        "--queues": backlog.queues,
        "--groups": backlog.groups,
    }
    flags |= {"--consumers": CONSUMERS, "--batch": BATCH, "--inflight": IN_FLIGHT // BATCH}
    words = [word for flag, value in flags.items() if value for word in (flag, value)]
    return [*system.tool(system.first_build), "bench", "--scenario", "backlog", "--drain", "--pause", *words]


def measure(system: System, backlog: Backlog) -> dict[str, float]:
    meter = Meter(system)
    pids = group_pids(system.groups)
    with running(load_command(system, backlog)) as load:
        assert load.stdin is not None and load.stdout is not None and load.stderr is not None
        said = meter.read_line(load.stderr, LONGEST_SECONDS)
        if "the backlog is complete" not in said:
            raise Failure(f"the fill failed: {said}")
        wait_until("the servers to be idle", system.idle)
        empty_page_cache(system.folder)
        faults = [major_faults(pid, main_thread_only=True) for pid in system.groups]
        read, cpu = read_bytes(pids), cpu_seconds(system.groups)
        print(file=load.stdin, flush=True)
        line = meter.read_line(load.stdout, LONGEST_SECONDS)
        if not line:
            raise Failure(f"the drain failed: {load.stderr.read()}")
        result = checked(line, acks=True)
        row = {key: result[key] for key in ("fill_rate", "rate")} | {
            "cpu_us": (cpu_seconds(system.groups) - cpu) * 1e6 / result["acked"],
            "read_mib": (read_bytes(pids) - read) / MIB,
            "memory_mib": max(meter.peaks.values()),
        }
        if isinstance(system, Holdfast):
            faults = [
                major_faults(pid, main_thread_only=True) - old for pid, old in zip(system.groups, faults, strict=True)
            ]
            row["faults"] = max(faults) * 100 / result["acked"]
            row["other_p99_ms"] = result["other_queue_during_us"]["p99"] / 1000
            row["elections"] = int(result["leader_changed"])
        return row


def drain(system: System, backlog: Backlog) -> dict[str, float]:
    with contextlib.ExitStack() as limits:
        try:
            system.wake()
            for group in system.groups:
                limit = limits.enter_context(contextlib.closing(MemoryLimit(backlog.memory_mib)))
                limit.add(group_pids([group]))
            if not limit.works:
                print("no cgroup can be created, so memory is not limited", file=sys.stderr)
            return measure(system, backlog)
        finally:
            system.end()
