"""Run the rows on both states, and print them by growth. tests/bench/growth starts this."""

import argparse
import contextlib
import os
import re
import sys
import tempfile

from commands import check_completeness, measure_commands
from meter import Cost, Result
from state import fill_node

from support import BUILD, local_cluster, start_cluster

SCALE = 100
NOISE = Cost(requests=4, entries=4, kilobytes=10, cpu_ms=10)


def measure_all(options: argparse.Namespace, scale: int) -> list[Result]:
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.ExitStack() as stack:
        stack.callback(local_cluster, "stop")
        start_cluster("--nodes", "1", "--base-port", str(options.base_port))
        print(f"Filling the state of scale {scale}.", file=sys.stderr)
        fill_node(scale)
        results: list[Result] = []
        if not options.no_clients:
            from features import measure_features  # noqa: PLC0415 (It needs the built applications.)

            results += measure_features(options.only, scale)
        return [*results, *measure_commands(options.only)]


def growth(small: Result, large: Result) -> float:
    allowed = SCALE if small.handles_all else 1
    ratios = zip(small.cost, large.cost, NOISE, strict=True)
    return max((after + noise) / (allowed * before + noise) for before, after, noise in ratios)


def print_table(pairs: list[tuple[Result, Result]]) -> None:
    print("| growth | row | requests | log entries | kB | CPU ms |\n|---|---|---|---|---|---|")
    for small, large in sorted(pairs, key=lambda pair: -growth(*pair)):
        cells = [f"{before:,.0f} → {after:,.0f}" for before, after in zip(small.cost, large.cost, strict=True)]
        print(f"| {growth(small, large):.1f} | {small.name}{' *' * small.handles_all} | {' | '.join(cells)} |")


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests/bench/growth", description="How costs grow with the state.")
    add = parser.add_argument
    add("--no-clients", action="store_true", help="measure only the CLI, which needs no tools")
    add("--only", type=re.compile, default="", metavar="REGEX", help="measure only these commands or languages")
    add("--base-port", type=int, default=7900, metavar="N", help="the first of 20 ports (7900)")
    options = parser.parse_args()
    os.environ["PATH"] = f"{BUILD}:{os.environ['PATH']}"
    check_completeness()
    print_table(list(zip(measure_all(options, 1), measure_all(options, SCALE), strict=True)))


if __name__ == "__main__":
    main()
