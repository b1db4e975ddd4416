"""Samples as Markdown."""

import math
from collections.abc import Sequence
from statistics import median

from .measure import Sample
from .results import Results
from .scenarios import SCENARIOS

COLUMNS = {
    "rate": "a second",
    "megabytes_per_second": "MB/s",
    "p50_ms": "p50, ms",
    "p99_ms": "p99, ms",
    "servers_cpu_us": "servers' CPU, µs",
    "load_cpu_us": "load's CPU, µs",
    "disk_bytes": "disk, bytes",
    "written_per_body_byte": "disk per body byte and node",
    "memory_mib": "peak memory of a node, MiB",
    "steal_percent": "CPU steal, %",
}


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
    print(f"| system | runs | {' | '.join(COLUMNS.values())} |\n{'|---' * (2 + len(COLUMNS))}|")
    bases = [0.0] * len(COLUMNS)
    for name, samples in rows.items():
        columns = [[getattr(sample, key) for sample in samples] for key in COLUMNS]
        print(f"| {name} | {len(samples)} | {' | '.join(map(cell, columns, bases))} |")
        bases = bases if any(bases) else [median(column) for column in columns]


def print_tails(rows: dict[str, list[Sample]]) -> None:
    print("\n| system | p99.9, ms | longest, ms | longest wait of a bare sync loop, ms |\n|---|---|---|---|")
    for name, samples in rows.items():
        columns = [[sample.load["end_to_end_us"][key] / 1000 for sample in samples] for key in ("p99.9", "max")]
        columns.append([sample.load["longest_bare_sync_ms"] for sample in samples])
        print(f"| {name} | {' | '.join(cell(column, 0) for column in columns)} |")


def print_slot_waits(rows: dict[str, list[Sample]]) -> None:
    print("\n| system | one confirmed send, ms | mean wait of a slot, ms | the same in commits |\n|---|---|---|---|")
    for name, samples in rows.items():
        columns = [[sample.load[key] / 1000 for sample in samples] for key in ("commit_us", "slot_wait_us")]
        columns.append([sample.load["slot_wait_us"] / sample.load["commit_us"] for sample in samples])
        print(f"| {name} | {' | '.join(cell(column, 0) for column in columns)} |")


def print_report(results: Results) -> None:
    print(
        *results.conditions,
        "Bodies are random, and have 100 bytes unless the title says otherwise.",
        "A cell has the median, (lowest to highest), and × the first row's median. CPU and disk are per message.",
        "The latency of a send ends with its confirmation, that of a message when the consumer has it.\n",
        sep="\n",
    )
    for line in [f"{name}: {description}" for name, description in results.systems.items()] + results.notes:
        print(f"- {line}")
    for scenario in SCENARIOS:
        if scenario.name in results.samples:
            print(f"\n### {scenario.title} (`{scenario.name}`)\n")
            print_table(results.samples[scenario.name])
            if scenario.purge:
                print_tails(results.samples[scenario.name])
            if scenario.slots:
                print_slot_waits(results.samples[scenario.name])
