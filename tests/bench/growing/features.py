"""The rows for the clients. The applications' queues have a backlog that their workers leave alone."""

import json
import re
from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from conftest import COMMANDS, Program
from meter import Result, measure
from state import HOUR_MS, UNORDERED, batches, call

from support import cli, until

JOBS = 100
BUSY_QUEUES = "default", "a", "imports", "search"
numbers = count()


def fill_backlogs(scale: int) -> None:
    """Ready jobs of a kind without a handler, and delayed ones. All have groups and keys."""
    for queue in BUSY_QUEUES:
        cli("queue", "create", queue, *UNORDERED, "keep_finished=1d")
        for fields in {"tag": "newer"}, {"tag": "newer", "delay": HOUR_MS}:
            for entries in batches(250 * scale, **fields):
                call("send", queue=queue, entries=entries)
    for name in "in a transaction", "part 1", "part 2", "final", "paused":  # The handlers `hold` wait for these.
        Path(name).touch()


def start(language: str, *arguments: str) -> Program:
    return Program([*COMMANDS[language], *arguments], Path.cwd(), f"program-{next(numbers)}", {"BATCH_WAIT": "1"})


def run_jobs(queue: str, kind: str, arguments: list[dict[str, Any]], **fields: str) -> None:
    def acked() -> int:
        return int(call("stats", queue=queue)["queue_infos"][0].get("acked_total", 0))

    expected = acked() + len(arguments)
    entries = [{"tag": kind, "body": json.dumps(one), **fields} for one in arguments]
    last = call("send", queue=queue, entries=entries)["results"][-1]["id"]
    call("job-wait", queue=queue, id=last, wait="20s")
    until(lambda: acked() >= expected, f"the jobs of the kind {kind}")


def forget_bundle() -> None:
    """The next language opens a bundle with the same name."""
    until(lambda: "finished" in cli("bundle", "show", "c", "import"), "the end of the bundle")
    cli("queue", "purge", "c", "--history")


WORKER_FEATURES: dict[str, Callable[[], None]] = {
    "kinds": partial(run_jobs, "default", "echo", [{"order": 1, "to": "ann", "items": []}] * JOBS),
    "checkpoints": partial(run_jobs, "imports", "import_rows", [{"rows": 2000}]),
    "group pauses": partial(run_jobs, "a", "hold_a", [{"name": "paused", "wait_ms": 20}] * 10, group="paused"),
    "batches": partial(run_jobs, "search", "index", [{"n": 10 + number} for number in range(JOBS)]),
}
PRODUCER_FEATURES = {"a result": ["ask"], "every way to send": ["send"], "schedules": ["schedule", "shop"]}


def measure_language(language: str) -> Iterator[Result]:
    def run_producer(arguments: list[str]) -> None:
        start(language, *arguments).ends()

    def start_and_stop() -> None:
        other = start(language, "work", "4", "0")
        WORKER_FEATURES["kinds"]()
        other.stop()

    yield Result(f"{language}: a worker's start and stop", False, measure(start_and_stop))
    worker = start(language, "work", "4", "0")
    try:
        WORKER_FEATURES["kinds"]()
        for name, work in WORKER_FEATURES.items():
            yield Result(f"{language}: {name}", False, measure(work, [worker.process.pid]))
        for name, arguments in PRODUCER_FEATURES.items():
            yield Result(f"{language}: {name}", False, measure(partial(run_producer, arguments)))
        forget_bundle()
    finally:
        worker.stop()


def measure_features(only: re.Pattern[str], scale: int) -> Iterator[Result]:
    fill_backlogs(scale)
    for language in COMMANDS:
        if only.search(f"{language}:"):
            yield from measure_language(language)
