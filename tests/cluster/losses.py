#!/usr/bin/env python3
"""No change of a setting deletes stored data without `force`, through any interface.

The changes are generated from proto/queue_attributes.h and proto/spec, so a new setting is covered by itself. Each is
made through the library on an object of its own, which holds every kind of data. When a forced
change has had its effect, those objects must still hold everything. Each other interface must give the library's verdicts.

usage: HOLDFAST_BUILD=build tests/cluster/losses.py [TEST...]
"""

import json
import subprocess
import sys
import unittest
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Any, NamedTuple

sys.path += [str(Path(__file__).resolve().parents[2] / path) for path in ("tests/lib", "proto/spec")]
from support import use_client_python

use_client_python()
# ruff: noqa: E402

import holdfast_client as holdfast
from generator.load import load
from generator.queue_attributes import load_queue_attributes
from support import PATIENCE, ROOT, Gateway, api, cli, enter_temporary_folder, rows, start_cluster, until

ATTRIBUTES = load_queue_attributes(ROOT)
DURATIONS = {attribute.name for attribute in ATTRIBUTES if attribute.type == "MS"}
HOUR_MS = 3_600_000
SHORTEST_RETENTION_S = 60
KEEPS = {"retain_acked": HOUR_MS, "keep_finished": 2 * HOUR_MS, "dedup_window": HOUR_MS}
# Most losses need a switch and an amount. So one queue has the switches that delete, and the other the amounts.
BASES: dict[str, dict[str, Any]] = {
    "switches": {**KEEPS, "on_full": "delete_oldest", "delete_unused": "with_messages"},
    "amounts": {
        **KEEPS,
        "max_messages": 6,
        "retention": 1000 * SHORTEST_RETENTION_S,
        "on_expire": "dead_letter",
        "delete_unused_after": 1000,
    },
}
VALUES: dict[str, tuple[Any, ...]] = {
    "MS": (0, 1000, 1000 * SHORTEST_RETENTION_S),
    "BYTES": (1,),
    "COUNT": (1,),
    "PERCENT": (0,),
    "BOOL": (True,),
    "TEXT": ("",),
}


class Change(NamedTuple):
    base: str
    setting: str
    value: Any
    is_duration: bool

    def text(self) -> str:
        """The value as the CLI takes it."""
        return f"{self.value}ms" if self.is_duration else str(self.value).lower()

    def in_json(self) -> Any:
        return self.text() if self.is_duration else self.value

    def in_python(self) -> Any:
        return timedelta(milliseconds=self.value) if self.is_duration else self.value


def with_units(attributes: dict[str, Any]) -> dict[str, Any]:
    return {name: f"{value}ms" if name in DURATIONS else value for name, value in attributes.items()}


def queue_changes() -> Iterator[Change]:
    for base, attributes in BASES.items():
        for attribute in ATTRIBUTES:
            for value in attribute.choices or VALUES[attribute.type]:
                if attributes.get(attribute.name) != value:
                    yield Change(base, attribute.name, value, attribute.type == "MS")


def spec_changes(*operations: str) -> Iterator[Change]:
    """The two lowest values of each number that a client can set. `base` is the operation."""
    for op in load(ROOT).operations:
        for member in op.request.own if op.request and op.name in operations else ():
            if member.type in ("int", "uint") and member.range and not member.log_only and not member.words:
                low = member.range[0].value
                for value in sorted({low, max(low, 1)}):
                    yield Change(op.name.lower(), member.name, value, member.field.unit == "duration")


def setUpModule() -> None:
    enter_temporary_folder()
    start_cluster("--nodes", "1")


def is_refused(call: Callable[..., object], **fields: Any) -> bool:
    """An invalid value counts as accepted, because it also needs no `force`."""
    try:
        with suppress(holdfast.InvalidArgument):
            call(**fields)
    except holdfast.ForceRequired:
        return True
    return False


def cli_refuses(*words: str, file: object = None) -> bool:
    done = subprocess.run(["holdfast", *words], input=json.dumps(file), capture_output=True, text=True)
    refused = "--force to accept" in done.stderr or "--force' to accept" in done.stderr
    assert not refused or done.returncode == 1, done
    return refused


def http_refuses(operation: str, **fields: Any) -> bool:
    return bool(api(operation.replace("_", "-"), **fields).get("status") == "ForceRequired")


class Losses(unittest.TestCase):
    def setUp(self) -> None:
        self.client = self.enterContext(holdfast.Client())
        self.gateway = self.enterContext(Gateway())

    # ---- what is stored ----

    def create_queue(self, name: str, base: str) -> str:
        """It gets an acked message with its result and its dedup id, and six others."""
        queue = self.client.queue(name)
        self.client.ops.queue_create(queue=name, attributes={**BASES[base], "delete_unused_after": 0})
        queue.send_batch([holdfast.Outgoing("acked", dedup_id="first", group="one"), "retrying", "dead", "postponed"])
        acked, retrying, dead, postponed = sorted(queue.receive(max=4), key=lambda job: job.id)
        acked.ack()
        retrying.fail(delay=3600)
        dead.reject()
        postponed.release(delay=3600)
        queue.send_batch(["ready", holdfast.Outgoing("grouped", group="two"), holdfast.Outgoing("later", delay=3600)])
        self.client.ops.queue_set(queue=name, attributes=BASES[base])
        return name

    def queue_is_whole(self, name: str) -> bool:
        """This sends a message, because some limits only act then."""
        queue, wanted = self.client.queue(name), 6
        if api("queue-show", queue=name).get("status") == "QueueNotFound":
            return False
        wanted += "id" in api("send", queue=name, entries=[{"body": "x"}]).get("results", [{}])[0]
        shown = queue.stats()
        counts = shown.ready + shown.leased + shown.scheduled + shown.parked, shown.acked, shown.finished
        return counts == (wanted, 1, 1) and queue.send("x", dedup_id="first", group="one").duplicate

    def create_topic(self, name: str) -> str:
        self.client.ops.topic_create(topic=name)
        self.client.ops.topic_history(topic=name, keep=3600)
        self.client.ops.topic_set(topic=name, dedup_window=3600)
        topic = self.client.topic(name)
        topic.publish("kept", dedup_id="first")
        topic.publish_when_due("timer", delay=3600)
        topic.prepare("undecided")
        return name

    def topic_is_whole(self, name: str) -> bool:
        [shown] = self.client.ops.topic_show(topic=name).topics
        counts = shown.history_messages, shown.scheduled, shown.undecided
        return counts == (1, 1, 1) and self.client.topic(name).publish("x", dedup_id="first").duplicate

    # ---- the interfaces; each returns whether the change was refused ----

    def queue_interfaces(self) -> dict[str, Callable[[str, Change], bool]]:
        def policy(name: str, change: Change) -> bool:
            refused = cli_refuses("policy", "set", name, f"{change.setting}={change.text()}", "--existing")
            self.client.ops.policy_set(pattern=name, attributes={})
            return refused

        def apply(name: str, change: Change) -> bool:
            attributes = {**with_units(BASES[change.base]), change.setting: change.in_json()}
            return cli_refuses("apply", "-", file={"queues": [{"name": name, "attributes": attributes}]})

        def console(name: str, change: Change) -> bool:
            entry = {"pattern": name, "override": True, "attributes": {change.setting: change.in_json()}}
            text = self.gateway.request("POST", "/console/import", {"policies": [entry]}).text
            self.client.ops.policy_set(pattern=name, override=True, attributes={})
            return "--force' to accept" in text

        return {
            "cli": lambda name, c: cli_refuses("queue", "set", name, f"{c.setting}={c.text()}"),
            "http": lambda name, c: http_refuses("queue-set", queue=name, attributes={c.setting: c.in_json()}),
            "ensure": lambda name, c: is_refused(self.client.queue(name).ensure, **{c.setting: c.in_python()}),
            "policy": policy,
            "apply": apply,
            "import": console,
        }

    def topic_interfaces(self) -> dict[str, Callable[[str, Change], bool]]:
        def command(name: str, change: Change) -> bool:
            word = {"topic_set": "set", "topic_history": "keep-history"}[change.base]
            return cli_refuses("topic", word, name, "--" + change.setting.replace("_", "-"), change.text())

        def apply(name: str, change: Change) -> bool:
            entry = {"name": name, "dedup_window": "1h", change.setting: change.in_json()}
            return cli_refuses("apply", "-", file={"topics": [entry]})

        return {
            "cli": command,
            "http": lambda name, c: http_refuses(c.base, topic=name, **{c.setting: c.in_json()}),
            "apply": apply,
        }

    def verdicts_on_queues(self) -> dict[str, set[Change]]:
        """Each interface has one queue for each base. An accepted change is taken back."""
        refused: dict[str, set[Change]] = {}
        for interface, refuses in self.queue_interfaces().items():
            names = {base: self.create_queue(f"{interface}/{base}", base) for base in BASES}
            for change in queue_changes():
                name = names[change.base]
                if refuses(name, change):
                    refused.setdefault(interface, set()).add(change)
                else:
                    before = {change.setting: BASES[change.base].get(change.setting)}
                    self.client.ops.queue_set(queue=name, attributes=before, force=True)
            for name in names.values():
                self.assertTrue(self.queue_is_whole(name), name)
                self.client.ops.queue_delete(queue=name, force=True)
        return refused

    def test_each_change_is_refused_or_deletes_nothing(self) -> None:
        by_interface = self.verdicts_on_queues()
        queues, topics = {}, {}
        refused = set()
        for number, change in enumerate(spec_changes("TOPIC_SET", "TOPIC_HISTORY")):
            name = topics[change] = self.create_topic(f"topic/{number}")
            verdict = is_refused(
                getattr(self.client.ops, change.base), topic=name, **{change.setting: change.in_python()}
            )
            for interface, refuses in self.topic_interfaces().items():
                self.assertEqual(refuses(name, change), verdict, (interface, change))
        for number, change in enumerate(queue_changes()):
            name = queues[change] = self.create_queue(f"queue/{number}", change.base)
            if is_refused(self.client.queue(name).set, **{change.setting: change.in_python()}):
                refused.add(change)
        for number, change in enumerate(spec_changes("POLICY_SET")):
            name = self.create_queue(f"limited/{number}", "amounts")
            fields = {"pattern": name, "attributes": {}, change.setting: change.value}
            self.assertEqual(is_refused(self.client.ops.policy_set, **fields), http_refuses("policy-set", **fields))
            queues[change] = name
        self.assertEqual(by_interface, dict.fromkeys(self.queue_interfaces(), refused))

        # This is the slowest loss, and the last to begin.
        forced = self.client.queue(self.create_queue("forced", "switches"))
        forced.set(retention=SHORTEST_RETENTION_S, force=True)
        until(lambda: forced.stats().ready == 0, "the forced retention", SHORTEST_RETENTION_S + PATIENCE, interval=1)
        self.assertEqual([change for change, name in queues.items() if not self.queue_is_whole(name)], [])
        self.assertEqual([change for change, name in topics.items() if not self.topic_is_whole(name)], [])

    def test_every_interface_can_say_force(self) -> None:
        file = {"queues": [{"name": "apply"}]}
        for name, change in {
            "cli": lambda: cli("queue", "set", "cli", "retain_acked=0", "--force"),
            "ensure": lambda: cli("queue", "ensure", "ensure", "retain_acked=0", "--force"),
            "policy": lambda: cli("policy", "set", "policy", "retain_acked=0", "--existing", "--force"),
            "apply": lambda: cli_refuses("apply", "-", "--force", file=file),
            "http": lambda: api("queue-set", queue="http", attributes={"retain_acked": 0}, force=True),
        }.items():
            queue = self.client.queue(self.create_queue(name, "switches"))
            change()
            until(lambda queue=queue: queue.stats().acked == 0, name)
        cli("topic", "keep-history", self.create_topic("forced"), "--keep", "1s", "--force")
        until(lambda: not self.client.ops.topic_show(topic="forced").topics[0].history_messages)

    def test_a_dry_run_says_what_would_go_and_changes_nothing(self) -> None:
        name = self.create_queue("tried", "switches")
        before = rows("queue", "show", name)[0]["attributes"]
        said = api("queue-set", queue=name, attributes={"retention": "1m", "retain_acked": 0}, dry_run=True)
        self.assertEqual(
            said["message"],
            "retention=1m would delete 5 messages, and retain_acked=0 would delete 1 acked message of queue tried: "
            "repeat it with force to accept that",
        )
        self.assertIn("dry run", cli("queue", "set", name, "retention=1m", "--force", "--dry-run"))
        self.assertEqual(rows("queue", "show", name)[0]["attributes"], before)

    def test_a_period_that_deletes_needs_a_unit_in_json(self) -> None:
        for setting in ("retention", "retain_acked", "keep_finished", "dedup_window", "delete_unused_after"):
            for operation, target in (("queue-create", "queue"), ("queue-set", "queue"), ("policy-set", "pattern")):
                said = api(operation, **{target: "bare"}, attributes={setting: 86400})
                self.assertIn(f'{setting} needs a unit: write "86400s"', said["message"])
        for operation, setting in (("topic-history", "keep"), ("topic-set", "dedup_window")):
            self.assertIn("needs a unit", api(operation, topic="bare", **{setting: 86400.0})["message"])

    def test_an_omitted_field_stays(self) -> None:
        def limits() -> list[int]:
            [policy] = rows("policy", "list", "shop-a")
            return [policy["limit"], policy.get("max_total_bytes", 0), policy["priority"]]

        cli("policy", "set", "shop-*", "--max-queues", "9", "--max-total-bytes", "1000000", "--priority", "3")
        cli("policy", "set", "shop-*", "max_failures=100")
        api("policy-set", pattern="shop-*", attributes={"max_failures": 99})
        cli_refuses("apply", "-", file={"policies": [{"pattern": "shop-*", "attributes": {"max_failures": 98}}]})
        self.assertEqual(limits(), [9, 1000000, 3])
        cli("policy", "set", "shop-*", "max_failures=97", "--max-queues", "0")
        self.assertEqual(limits(), [0, 1000000, 3])
        api("policy-set", pattern="shop-*", attributes={"max_failures": 96}, max_total_bytes=0)
        self.assertEqual(limits(), [0, 0, 3])
        entry = {"pattern": "shop-*", "attributes": {"max_failures": 95}, "priority": 0}
        cli_refuses("apply", "-", file={"policies": [entry]})
        self.assertEqual(limits(), [0, 0, 0])


if __name__ == "__main__":
    unittest.main()
