"""One team does everything to excess, on a cluster that docs/operations/teams.md has set up. It stays within its budget
and the page's margin, no request of the other team fails, and the sums are exact after purges, a failover and a restore.

usage: [SEED=N] [STEPS=N] tests/doors/access/access.sh teams
"""

import itertools
import json
import os
import random
import re
import socket
import subprocess
import sys
import unittest
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import remoting
from actions import url, xml
from operations import NOT_OVER_HTTP, fields_of
from servers import OPERATIONS, WORK, api, holdfast, mns, rocketmq, root, sqs
from support import PATIENCE, Gateway, free_address, local_cluster, metrics_of, until

sys.path.append("tests/install/manual")
from pages import Pages

PAGE = Path("docs/operations/teams.md")
RULES = Path("docs/limits.md")
SEED, STEPS = int(os.environ.get("SEED", "1")), int(os.environ.get("STEPS", "600"))
BUDGET, QUEUES = 1 << 20, 40
# The page's sizes are for a real disk.
SMALLER = {"10GiB": str(BUDGET), "--max-queues 1000": f"--max-queues {QUEUES}"}
CAUSE = "the budget of shop-*"
HOUR_MS = 3_600_000
LARGEST = 40_000  # bytes of a body
SUBSCRIBERS = ("shop-q", "shop-kept", "shop-copy")

Json = dict[str, Any]


def stated(pattern: str) -> float:
    found = re.search(pattern, " ".join(RULES.read_text().split()))
    assert found, f"{RULES} no longer says: {pattern}"
    return float(found[1].replace(",", ""))


def type_page() -> None:
    for commands in Pages(PAGE).blocks.values():
        script = "\n".join(commands)
        for word, own in SMALLER.items():
            script = script.replace(word, own)
        subprocess.run(["bash", "-ec", script], cwd=WORK, check=True, stdout=subprocess.DEVNULL)


def metrics(node: str) -> dict[str, float]:
    text = metrics_of(node)
    return {line.rsplit(" ", 1)[0]: float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line[0] != "#"}


def used() -> int:
    return int(root("POLICY_LIST", queue="shop-q")["policies"][0].get("total_bytes", 0))


def used_on(node: str) -> float | None:
    return metrics(node).get('holdfast_budget_used_bytes{pattern="shop-*",override="false"}')


class Shop:
    """The team that misbehaves. Each action returns the text of its responses."""

    def __init__(self, case: unittest.TestCase) -> None:
        self.draw = random.Random(SEED)
        self.numbers = itertools.count(1)
        self.token = (WORK / "shop.token").read_text().strip()
        self.offered = 0  # bytes of bodies
        self.failed: set[str] = set()  # ids of messages
        keys = ("--key-secret-file", str(WORK / "keys"))
        self.key = json.loads(holdfast("user", "key", "shop", "key", *keys, "--json").stdout)
        beanstalk, self.remoting_address = free_address(), free_address()
        options = ("--token-file", str(WORK / "shop.token"), "--remoting-listen", self.remoting_address, *keys)
        self.gateway = case.enterContext(Gateway(*options, listen=(free_address(), free_address(), beanstalk)))
        host, port = beanstalk.split(":")
        connection = case.enterContext(socket.create_connection((host, int(port)), PATIENCE))
        self.tube = case.enterContext(connection.makefile("rwb"))
        self.endpoint = case.enterContext(socket.create_server(("127.0.0.1", 0)))

    def call(self, op: str, **fields: object) -> Json:
        return api(op, self.token, **fields)[1]

    def text(self, most: int) -> str:
        return "x" * self.draw.choice((1, self.draw.randint(1, most), most))

    def body(self) -> str:
        body = self.text(LARGEST)
        self.offered += len(body)
        return body

    def name(self) -> str:
        return f"shop-{next(self.numbers)}"

    def queue(self) -> str:
        return self.draw.choice((*SUBSCRIBERS, "shop-dead"))

    def labels(self) -> Json:
        return {f"l{self.draw.randrange(3)}": self.text(1000)}

    def set_up(self) -> None:
        """Create what is missing. Over the budget, this fails too."""
        self.call("QUEUE_CREATE", queue="shop-dead", attributes={"lease": HOUR_MS})
        self.call("TOPIC_CREATE", topic="shop-t")
        for queue in SUBSCRIBERS:
            kept = "1h" if queue == "shop-kept" else 0
            attributes = {"dead_letter": "shop-dead", "lease": HOUR_MS, "retain_acked": kept, "dedup_window": "1h"}
            self.call("QUEUE_CREATE", queue=queue, attributes=attributes)
            self.call("TOPIC_SUBSCRIBE", topic="shop-t", queue=queue)

    def delete_all(self) -> None:
        for topic in self.call("TOPIC_LIST", prefix="shop-").get("topics", ()):
            assert "status" not in self.call("TOPIC_DELETE", topic=topic["name"], force=True)
        for queue in self.call("QUEUE_LIST", prefix="shop-")["queue_infos"]:
            if queue["name"] != "shop-invoices":
                assert "status" not in self.call("QUEUE_DELETE", queue=queue["name"], force=True)
        self.call("QUEUE_PURGE", queue="shop-invoices")
        self.failed.clear()

    # ---- ways to store more ----

    def send_empty(self) -> object:
        return self.call("SEND", queue="shop-q", entries=[{"body": ""}] * 256)

    def send_fields(self) -> object:
        def entry() -> Json:
            keys = [self.name().ljust(128, "k") for _ in range(8)]
            return {"body": "", "keys": keys, "tag": self.text(64), "group": keys[0], "ttl": HOUR_MS}

        return self.call("SEND", queue=self.queue(), entries=[entry() for _ in range(64)])

    def send_delayed(self) -> object:
        return self.call("SEND", queue=self.queue(), entries=[{"body": self.body(), "delay": HOUR_MS, "keys": ["k"]}])

    def leave_dedup_ids(self) -> object:
        entries = [{"body": "", "dedup_id": self.name().ljust(128, "d")} for _ in range(256)]
        return self.call("SEND", queue="shop-q", entries=entries), self.settle("shop-q", "ack")

    def leave_acked(self) -> object:
        return self.call("SEND", queue="shop-kept", entries=[{"body": self.body()}]), self.settle("shop-kept", "ack")

    def leave_errors(self) -> object:
        return self.send_empty(), self.settle("shop-q", self.draw.choice(("reject", "park", "fail")))

    def transact(self) -> object:
        items = [{"queue": self.queue(), "kind": "send", "send": {"body": self.body()}} for _ in range(3)]
        return self.call("TX", items=items)

    def publish(self) -> object:
        return self.call("PUBLISH", topic="shop-t", entries=[{"body": self.body()}])

    def publish_timer(self) -> object:
        entries = [{"body": self.body(), "delay": HOUR_MS, "keys": ["k"]}]
        return self.call("PUBLISH", topic="shop-t", entries=entries, route_when_due=True)

    def prepare(self) -> object:
        return self.call("TOPIC_PREPARE", topic="shop-t", send={"body": self.body()})

    def add_rule(self) -> object:
        return self.call("RECUR_SET", queue="shop-q", key=self.name(), every=HOUR_MS, template={"body": "x" * 30_000})

    def add_queue(self) -> object:
        name, labels = self.name(), {"a": "x" * 30_000}
        return self.call("QUEUE_CREATE", queue=name, labels=labels), self.call(
            "TOPIC_SUBSCRIBE", topic="shop-t", queue=name, filter="none", labels=self.labels()
        )

    def add_topic(self) -> object:
        name = self.name()
        return (
            self.call("TOPIC_CREATE", topic=name),
            self.call("TOPIC_LABEL", topic=name, labels=self.labels()),
            self.call("TOPIC_SET", topic=name, max_held=10),
        )

    def add_push_target(self) -> object:
        name, address = self.name(), f"http://127.0.0.1:{self.endpoint.getsockname()[1]}/"
        return self.call("QUEUE_CREATE", queue=name), self.call("PUSH_SET", queue=name, attributes={"url": address})

    def send_native(self) -> object:
        entries = (self.body() for _ in range(8))
        line = ["holdfast", "send", "shop-q", "--lines", "--timeout", "300ms"]
        environment = {**os.environ, "HOLDFAST_TOKEN": self.token}
        return subprocess.run(line, input="\n".join(entries), env=environment, capture_output=True, text=True).stderr

    def send_sqs(self) -> object:
        return sqs("SendMessage", self.token, QueueUrl=url("shop-q"), MessageBody=self.body())

    def send_mns(self) -> object:
        return mns("POST", "/queues/shop-q/messages", self.token, xml("Message", MessageBody=self.body()))

    def send_grpc(self) -> object:
        messages = [{"topic": {"name": "shop-t"}, "body": self.body().encode()}]
        return rocketmq("SendMessage", ("SendRequest", "SendAnswer"), self.key, messages=messages)

    def send_remoting(self) -> object:
        """On a new connection, because the gateway closes an idle one."""
        with closing(remoting.Connection(self.remoting_address, (self.key["id"], self.key["secret"]))) as connection:
            return connection.produce("shop-t", self.body().encode()).remark

    def send_beanstalk(self) -> object:
        body = self.body()
        self.tube.write(f"use shop-q\r\nput 1 0 60 {len(body)}\r\n{body}\r\n".encode())
        self.tube.flush()
        answer = self.tube.readline() + self.tube.readline()
        return self.gateway.log() if b"OUT_OF_MEMORY" in answer else answer

    # ---- everything else ----

    def settle(self, queue: str, kind: str) -> int:
        """This must work whatever the budget says. Returns the number of messages."""
        response = self.call("RECEIVE", queues=[queue], max=256, session=self.draw.randbytes(16))
        assert response.get("status") in (None, "QueueNotFound", "Paused"), response
        messages = response.get("messages", ())
        reason = {} if kind == "ack" else {"reason": "e" * 2048}
        if messages:
            entries = [{"receipt": message["receipt"], **reason} for message in messages]
            results = self.call("SETTLE", queue=queue, kind=kind, entries=entries)["results"]
            assert all(result.get("status", "OK") == "OK" for result in results), results
            self.failed.update(message["id"] for message in messages if reason)
        return len(messages)

    def consume(self) -> object:
        return self.settle(self.queue(), self.draw.choice(("ack", "reject", "park")))

    def route_timers(self) -> object:
        return self.call("TOPIC_MODIFY", topic="shop-t", kind="fire_now", key="k")

    def any_operation(self, op: str) -> object:
        """With the walk's sample fields, so that a new operation is included by itself."""
        names = SimpleNamespace(queue=self.queue(), topic="shop-t", new=self.name(), user="shop")
        given = {"REDRIVE_START": {"target": self.queue()}, "REDRIVE_CONTROL": {"redrive": 1}}.get(op, {})
        return self.call(op, **fields_of(OPERATIONS[op], names, given))

    def floods(self) -> list[Callable[[], object]]:
        prefixes = ("send_", "leave_", "add_", "publish", "prepare", "transact")
        return [getattr(self, name) for name in dir(self) if name.startswith(prefixes)]


class Teams(unittest.TestCase):
    def setUp(self) -> None:
        print(f"replay with SEED={SEED} STEPS={STEPS}", file=sys.stderr)
        os.environ["CLUSTER_DIR"] = str(WORK / "cluster")
        self.nodes = os.environ["HOLDFAST_CLUSTER"].split(",")
        type_page()
        self.billing = (WORK / "billing.token").read_text().strip()
        self.shop = Shop(self)
        self.rounds = itertools.count()
        self.billing_works()
        self.baseline = self.stored()

    def back_up(self) -> None:
        (WORK / "backup").unlink(missing_ok=True)
        self.assertEqual(holdfast("cluster", "backup", str(WORK / "backup")).returncode, 0)

    def stored(self) -> float:
        """The metric is exact only after a commit, and a backup causes one on the leader."""
        self.back_up()
        return self.of_leader("holdfast_store_bytes")

    def of_leader(self, series: str) -> float:
        return next((found.get(series, 0) for found in map(metrics, self.nodes) if found["holdfast_leader"]), 0)

    def billing_works(self) -> None:
        def must(op: str, **fields: object) -> Json:
            status, response = api(op, self.billing, **fields)
            self.assertEqual(status, "OK", (op, response))
            for result in response.get("results", ()):
                self.assertEqual(result.get("status", "OK"), "OK", (op, result))
            return response

        name, session = f"billing-{next(self.rounds)}", os.urandom(16)
        must("QUEUE_CREATE", queue=name)
        must("TOPIC_CREATE", topic=name)
        must("RECUR_SET", queue=name, key="k", every=HOUR_MS, template={"body": "x"})
        must("TOPIC_SUBSCRIBE", topic="billing-events", queue=name)
        epoch = must("SESSION_OPEN", session=session)["epoch"]
        must("SEND", queue=name, entries=[{"body": "x"}], session=session, epoch=epoch, sequence=1)
        must("PUBLISH", topic="billing-events", entries=[{"body": "x" * 10_000}])
        series = f'holdfast_queue_messages{{queue="{name}",state="ready"}}'
        until(lambda: self.of_leader(series) == 2, "billing sees its metrics")
        messages = must("RECEIVE", queues=[name], max=2, session=session)["messages"]
        must("SETTLE", queue=name, kind="ack", entries=[{"receipt": message["receipt"]} for message in messages])
        must("QUEUE_DELETE", queue=name, force=True)
        must("TOPIC_DELETE", topic=name)

    def shop_is_within_the_margin(self, what: str) -> None:
        most = BUDGET * (1 + stated(r"the budget plus ([\d.]+)%") / 100)
        most += len(self.shop.failed) * stated(r"plus (\d+) bytes for each message that fails")
        most += len(SUBSCRIBERS) * LARGEST
        self.assertLessEqual(used(), most, what)
        on_disk = most * stated(r"takes up to (\d+) times its use")
        until(lambda: self.stored() - self.baseline <= on_disk, f"after {what}, the store is within {on_disk} bytes")

    def all_nodes_agree(self) -> None:
        until(lambda: {used_on(node) for node in self.nodes} == {used()}, "all nodes have the same sum")

    def flood_each_way(self) -> None:
        for flood in self.shop.floods():
            until(lambda: CAUSE not in str(self.shop.call("TOPIC_CREATE", topic="shop-t")), "the sweep has ended")
            self.shop.set_up()
            self.assertTrue(any(CAUSE in str(flood()) for _ in range(400)), flood.__name__)
            for _ in range(3):
                flood()
            self.shop.route_timers()
            self.billing_works()
            self.shop_is_within_the_margin(flood.__name__)
            self.shop.delete_all()
            self.assertEqual(used(), self.empty, flood.__name__)

    def mix(self, steps: int) -> None:
        shop = self.shop
        # Only logged operations can store something. These two have no samples, and the floods use them.
        others = [name for name, op in OPERATIONS.items() if op.kind == "logged"]
        others = sorted(set(others) - NOT_OVER_HTTP - {"RECEIVE", "TX"})
        floods = [flood for flood in shop.floods() if flood != shop.send_native]
        for step in range(steps):
            shop.draw.choice((*floods, shop.consume, shop.consume, shop.route_timers, shop.set_up))()
            if step % 2 == 0:
                shop.any_operation(others[step // 2 % len(others)])
            if step % 50 == 0:
                self.billing_works()
                self.shop_is_within_the_margin(f"step {step}")

    def fail_over(self) -> None:
        leader = local_cluster("leader")
        local_cluster("kill", leader)
        killed = self.nodes.pop(int(leader) - 1)
        self.billing_works()
        local_cluster("start-node", leader)
        self.nodes.append(killed)
        until(lambda: holdfast("cluster", "status", "--check").returncode == 0, "the cluster is whole")

    def restore(self) -> None:
        def use_in_backup() -> tuple[int] | None:
            before = used()
            self.back_up()
            return (before,) if used() == before else None

        (expected,) = until(use_in_backup, "nothing changes during a backup")
        result = holdfast("cluster", "restore", str(WORK / "backup"), "--data", str(WORK / "restored"), "--force")
        self.assertEqual(result.returncode, 0, result.stderr)
        clients, peers, http = free_address(), free_address(), free_address()
        line = ["holdfastd", "--data", str(WORK / "restored"), "--node-id", "1", "--bootstrap", "--listen", clients]
        line += ["--peer-listen", peers, "--peers", f"1@{peers}", "--http-listen", http, "--log-level", "error"]
        with subprocess.Popen(line) as node:
            try:
                listed = until(
                    lambda: holdfast("--cluster", clients, "policy", "list", "shop-q", "--json", token="").stdout
                )
            finally:
                node.terminate()
        self.assertEqual(json.loads(listed)["total_bytes"], expected)

    def test_a_team_that_does_everything_to_excess_harms_only_itself(self) -> None:
        self.shop.delete_all()
        self.empty = used()  # shop-invoices and its subscription
        self.assertEqual(self.empty, stated(r"prepared messages \| ([\d,]+), and its labels") + 512 + len("*"))
        self.flood_each_way()
        (subscription,) = root("TOPIC_SHOW", topic="billing-events")["topics"][0]["subscriptions"]
        self.assertGreater(subscription["skipped"], 0)
        self.mix(STEPS // 2)
        self.fail_over()
        self.all_nodes_agree()
        self.mix(STEPS // 2)
        self.all_nodes_agree()
        self.restore()
        self.assertGreater(self.shop.offered, 10 * BUDGET)
        self.shop.delete_all()
        root("QUEUE_DELETE", queue="shop-invoices", force=True)
        self.assertEqual(used(), 0)
        self.all_nodes_agree()
