"""Samples as Markdown."""

import math
import os
from collections.abc import Sequence
from statistics import median

from .measure import Sample
from .scenarios import Scenario
from .systems import System

Results = dict[Scenario, dict[str, list[Sample]]]  # by scenario, then by the system's name
COLUMNS = ["system", "runs", "a second", "p50, ms", "p99, ms", "servers' CPU, µs", "load's CPU, µs", "disk, bytes"]


def figure(value: float) -> str:
    """Three significant digits."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if rounded >= 100 else f"{rounded:g}"


def cell(values: Sequence[float], base: float) -> str:
    """A base of 0 gives no ratio."""
    middle = median(values)
    if math.isnan(middle):
        return "unknown"
    spread = f" ({figure(min(values))} to {figure(max(values))})" if len(values) > 1 else ""
    return figure(middle) + spread + (f" ×{middle / base:.2f}" if base else "")


def print_table(rows: dict[str, list[Sample]]) -> None:
    print(f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|")
    bases = [0.0] * len(Sample._fields)
    for name, samples in rows.items():
        if samples:
            columns = list(zip(*samples))
            print(f"| {name} | {len(samples)} | {' | '.join(map(cell, columns, bases))} |")
            bases = bases if any(bases) else [median(column) for column in columns]


def print_report(systems: list[System], results: Results, seconds: int, notes: list[str]) -> None:
    print(
        f"Three nodes and the load share {len(os.sched_getaffinity(0))} cores. Bodies have 100 bytes; "
        f"a run takes {seconds} s.\n"
        "A cell has the median, (lowest to highest), and × the first row's median. CPU and disk are per message.\n"
        "The latency of a send ends with its confirmation, that of a life when the consumer has the message.\n"
    )
    for line in [f"{system.name}: {system.description}" for system in systems if system.description] + notes:
        print(f"- {line}")
    for scenario, rows in results.items():
        if any(rows.values()):
            print(f"\n### {scenario.title}\n")
            print_table(rows)
