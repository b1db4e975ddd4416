#!/usr/bin/env python3
"""Filter expressions through the CLI, the HTTP API and definitions; consumed messages of a consumer group when
space is short. One node with a small quota.

usage: HOLDFAST_BUILD=build tests/cluster/filters.py [TEST...]
"""

import json
import re
import shlex
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import BUILD, api, enter_temporary_folder, node_metrics, start_cluster, until

QUOTA_MIB = 48
MESSAGES = 72  # of 1 MiB


def setUpModule():
    enter_temporary_folder()
    start_cluster("--nodes", "1", "--", "--quota-bytes", f"{QUOTA_MIB}MiB")


def tool(line, code=0):
    done = subprocess.run([BUILD / "holdfast", *shlex.split(line), "--timeout", "60s"], capture_output=True, text=True)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def consume(queue):
    messages = api("receive", queues=[queue], max=256).get("messages", [])
    if messages:
        api("settle", queue=queue, kind="ack", entries=[{"receipt": m["receipt"]} for m in messages])
    return [m["body"] for m in messages]


def subscription(topic):
    return json.loads(tool(f"topic show {topic} --json"))["subscriptions"][0]


def excess_mib() -> float:
    """How far the data exceeds three quarters of the quota. A body stays while the group or the history has it."""
    [used] = re.findall(r"^holdfast_store_bytes (\d+)$", node_metrics(), re.MULTILINE)
    return int(used) / (1 << 20) - QUOTA_MIB * 3 / 4


class Expressions(unittest.TestCase):
    def setUp(self):
        self.name = self.id().rsplit("_", 1)[1]
        tool(f"topic create {self.name}")
        tool(f"queue create {self.name}")

    def test_the_cli(self):
        where = "region = 'eu' AND [order.amount] > 100"
        tool(f'topic subscribe cli cli --filter paid --where "{where}"')
        self.assertRegex(tool('topic subscribe cli cli --where "a = 1 b"', 1), "position 7: expected .*, found b")
        self.assertIn("position 1", tool("topic subscribe cli cli --where ''", 1))
        self.assertIn("where " + where, tool("topic show cli"))
        self.assertEqual(subscription("cli")["where"], where)
        for body, tag, amount in (("large", "paid", "100.5"), ("small", "paid", "100"), ("unpaid", "new", "500")):
            tool(f"publish cli {body} --tag {tag} --attr region=eu --attr order.amount={amount}")
        self.assertEqual(consume("cli"), ["large"])

    def test_typed_attributes_over_http(self):
        api("topic-subscribe", topic="http", queue="http", where="urgent OR price = 0.1 OR id > 9007199254740992")
        self.assertIn("position 4", json.dumps(api("topic-subscribe", topic="http", queue="http", where="a >")))
        wanted = [{"urgent": True}, {"price": 0.1}, {"price": "0.10"}, {"id": 2**53 + 1}]
        others = [{"urgent": False}, {"price": 0.1000001}, {"id": 2**53}, {"price": None}, {}]
        api("publish", topic="http", entries=[{"body": json.dumps(a), "attributes": a} for a in wanted + others])
        self.assertEqual(consume("http"), [json.dumps(a) for a in wanted])

    def test_a_timer_is_filtered_when_due(self):
        for body in ("1", "2"):
            tool(f"publish due {body} --attr n={body} --delay 1h --route-when-due --key k")
        tool("topic subscribe due due --where 'n > 1'")
        tool("schedule fire due --topic --key k")
        self.assertEqual([m["body"] for m in api("receive", queues=["due"], max=2, wait=60000)["messages"]], ["2"])

    def test_definitions(self):
        def apply(code=0, **fields):
            topic = {"name": "definitions", "subscriptions": [{"queue": "definitions", **fields}]}
            Path("wanted.json").write_text(json.dumps({"topics": [topic]}))
            return tool("apply wanted.json", code)

        apply(where="a = 'x'")
        apply(where="a = 'y'", fallback=True)
        [topic] = [t for t in json.loads(tool("export"))["topics"] if t["name"] == "definitions"]
        self.assertEqual(topic["subscriptions"], [{"queue": "definitions", "where": "a = 'y'", "fallback": True}])
        self.assertIn("position 5", apply(1, where="a = NULL"))
        apply()
        self.assertNotIn("where", subscription("definitions"))


class Space(unittest.TestCase):
    def test_consumed_messages_of_a_group_go_before_sends_are_rejected(self):
        tool("topic create orders")
        tool("group create orders mail")
        tool("queue create audit retain_acked=1d")
        tool("send audit kept")
        consume("audit")
        tool("group create orders idle")
        tool("publish orders unconsumed")
        tool("topic unsubscribe orders orders:idle")
        for i in range(MESSAGES):
            result = api("publish", topic="orders", entries=[{"body": f"{i:03}" + "x" * (1 << 20)}])
            self.assertEqual(result.get("results", [{}])[0].get("count"), 1, f"message {i}: {result}")
            while consume("orders:mail"):
                pass
            until(lambda: excess_mib() < 3, "consumed messages give way", interval=0.05)
        until(lambda: excess_mib() <= 0, "nothing more gives way during the reset", interval=0.05)
        self.assertEqual(consume("orders:idle"), ["unconsumed"])
        self.assertEqual(api("replay", queue="audit", **{"from": 0})["count"], 1)
        self.assertIn("did you mean orders:mail?", tool("group reset orders mial --to 0", code=1))
        kept = json.loads(tool("group reset orders mail --to 0 --json"))["replayed"]
        self.assertGreater(kept, QUOTA_MIB // 4)
        self.assertEqual(consume("orders:mail")[0][:3], f"{MESSAGES - kept:03}")


if __name__ == "__main__":
    unittest.main()
