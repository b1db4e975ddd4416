"""Fill the node. Every number of objects is a multiple of the scale, which is 1 or 100."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support import api, cli

BATCH = 250
HOUR_MS = 3_600_000
UNORDERED = "group_order=none", f"max_inflight_per_group={BATCH}"
RARE = 10  # This many jobs of each queue have the rare tag, task and group, at any scale.
ERROR = "Traceback (most recent call last):\n" + '  File "shop.py", line 17, in charge\n' * 10 + "OSError: no route"


def call(operation: str, **fields: Any) -> dict[str, Any]:
    response: dict[str, Any] = api(operation, **fields)
    assert "error" not in response, (operation, response)
    return response


def job(number: int, count: int) -> dict[str, Any]:
    is_rare = number % (count // RARE) == count // RARE - 1
    return {
        "body": f"{number:0200}",
        "keys": [f"order-{number}"],
        "tag": "rare" if is_rare else "usual",
        "group": "rare" if is_rare else f"customer-{number % (count // 10)}",
        "attributes": {"task": "shop.refund" if is_rare else "shop.charge"},
    }


def batches(count: int, **fields: Any) -> Iterator[list[dict[str, Any]]]:
    for first in range(0, count, BATCH):
        yield [job(number, count) | fields for number in range(first, min(first + BATCH, count))]


def fill(queue: str, count: int, *attributes: str, **fields: Any) -> None:
    cli("queue", "create", queue, *UNORDERED, *attributes)
    for entries in batches(count, **fields):
        call("send", queue=queue, entries=entries)


def fill_and_settle(queue: str, count: int, kind: str | None, *attributes: str, **fields: Any) -> None:
    """Without a kind, the jobs stay leased."""
    cli("queue", "create", queue, *UNORDERED, "lease=2h", *attributes)
    for entries in batches(count):
        call("send", queue=queue, entries=entries)
        messages = call("receive", queues=[queue], max=BATCH)["messages"]
        assert len(messages) == len(entries)
        if kind:
            call("settle", queue=queue, kind=kind, entries=[{"receipt": one["receipt"], **fields} for one in messages])


def fill_queues(jobs: int) -> None:
    fill("ready", jobs)
    fill("delayed", jobs, delay=HOUR_MS)
    cli("queue", "create", "graves")
    fill_and_settle("dead", jobs, "reject", "dead_letter=graves", reason=ERROR)
    fill_and_settle("retrying", jobs, "fail", reason=ERROR, delay=HOUR_MS)
    fill_and_settle("done", jobs // 2, "ack", "keep_finished=1d", "retain_acked=1d")
    fill_and_settle("leased", jobs // 5, None)
    fill("frozen", jobs // 5)
    cli("queue", "create", "target")


def fill_topics(jobs: int) -> None:
    for topic in "history", "timers":
        cli("topic", "create", topic)
        cli("topic", "keep-history", topic, "--keep", "1d")
    for entries in batches(jobs // 2):
        call("publish", topic="history", entries=entries)
    for entries in batches(jobs // 5, delay=HOUR_MS):
        call("publish", topic="timers", entries=entries, route_when_due=True)


def fill_bundles(scale: int) -> None:
    cli("queue", "create", "parts")
    for number in range(5 * scale):
        call("bundle-open", queue="parts", bundle=f"small-{number}")
    call("bundle-open", queue="parts", bundle="large")
    lines = "part\n" * 200 * scale
    subprocess.run(["holdfast", "send", "parts", "--lines", "--bundle", "large"], input=lines, text=True, check=True,
                   stdout=subprocess.DEVNULL)  # fmt: skip


def define(scale: int) -> None:
    queues = [f"shop/{number:04}" for number in range(50 * scale)]
    rule = {"every": "1d", "template": {"body": "report"}}
    subscriptions = [{"queue": name} for name in queues[: 10 * scale]]
    definitions = {
        "queues": [{"name": name} for name in queues],
        "recurring": [{"queue": queues[0], "key": f"rule-{number}", **rule} for number in range(10 * scale)],
        "topics": [{"name": "wide", "subscriptions": subscriptions}]
        + [{"name": f"topic-{number}"} for number in range(10 * scale)],
    }
    Path("definitions.json").write_text(json.dumps(definitions))
    cli("apply", "definitions.json")
    for number in range(scale):
        cli("policy", "set", f"team-{number}/*", "lease=1m")
        call("user-create", user=f"user-{number}")


def fill_node(scale: int) -> None:
    fill_queues(1000 * scale)
    fill_topics(1000 * scale)
    fill_bundles(scale)
    define(scale)
