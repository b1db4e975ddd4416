"""The recorded wall and CPU time of each job. They decide what runs side by side, and never whether a test passes."""

from collections import deque
from pathlib import Path
from statistics import median
from typing import NamedTuple

RECORDED = Path(__file__).with_name("costs.txt")


class Cost(NamedTuple):
    wall: float
    cpu: float


STEP_SECONDS = 15 * 60  # what a slow step should take at most
UNKNOWN = Cost(wall=30, cpu=10)


class Slowdown:
    """How many times their recorded CPU time the latest tests took on this machine."""

    def __init__(self) -> None:
        self.ratios: deque[float] = deque(maxlen=25)

    def observe(self, cpu: float, recorded: Cost) -> None:
        if recorded.cpu >= 1:  # shorter times are rounded too much
            self.ratios.append(cpu / recorded.cpu)

    def factor(self) -> float:
        """The median, because some recorded costs are out of date. A fast machine gets no more load than recorded."""
        return max(median(self.ratios), 1) if self.ratios else 1


def read(path: Path = RECORDED) -> dict[str, Cost]:
    rows = (line.split() for line in path.read_text().splitlines() if not line.startswith("#"))
    return {name: Cost(float(wall), float(cpu)) for name, wall, cpu in rows}


def write(path: Path, costs: dict[str, Cost]) -> None:
    rows = [f"{name:52} {cost.wall:6.1f} {cost.cpu:6.1f}\n" for name, cost in sorted(costs.items())]
    path.write_text("# Job, wall seconds, CPU seconds. Written by tests/run.\n" + "".join(rows))
