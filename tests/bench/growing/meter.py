"""What a piece of work costs the node in ./cluster, and the programs that do it."""

import re
import resource
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from support import node_metrics, until

IDLE_SECONDS = 0.02


class Cost(NamedTuple):
    requests: float
    entries: float
    kilobytes: float
    cpu_ms: float


class Result(NamedTuple):
    name: str
    handles_all: bool
    cost: Cost


def cpu_seconds(pid: int) -> float:
    """Of all threads. The number is the clock that clock_getcpuclockid returns on Linux."""
    return time.clock_gettime(~pid << 3 | 2)


def node_cpu_seconds() -> float:
    return cpu_seconds(int(Path("cluster/n1/pid").read_text()))


def await_idle_node() -> None:
    """Sweeps and checkpoints go on after a response, and no event marks their end."""

    def is_idle() -> bool:
        before = node_cpu_seconds()
        time.sleep(IDLE_SECONDS)
        return node_cpu_seconds() - before < IDLE_SECONDS / 50

    until(is_idle, "an idle node", interval=0)


def counters() -> tuple[float, float, float]:
    text = node_metrics()

    def total(name: str) -> float:
        return sum(map(float, re.findall(rf"^holdfast_{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)))

    return total("request_seconds_count"), total("log_entries_total"), total("(?:received|sent)_bytes_total") / 1000


def measure(work: Callable[[], object], pids: Sequence[int] = ()) -> Cost:
    """The CPU time includes the children that end during `work`, and the running processes in `pids`."""

    def cpu_ms() -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return 1000 * (node_cpu_seconds() + children.ru_utime + children.ru_stime + sum(map(cpu_seconds, pids)))

    await_idle_node()
    before = *counters(), cpu_ms()
    work()
    await_idle_node()
    spent_ms = cpu_ms()
    return Cost(*(new - old for new, old in zip((*counters(), spent_ms), before, strict=True)))
