#!/usr/bin/python3
"""A burst of any one read causes no election, and another client's sends continue.

Every operation of proto/spec that is not logged needs a sample here, or a reason why it has none.

usage: HOLDFAST_BUILD=build tests/cluster/read_bursts.py [TEST...]
"""

import contextlib
import os
import socket
import sys
import threading
import time
import unittest
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import msgpack

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "clients")]
from support import BUILD, PATIENCE, enter_temporary_folder, local_cluster, metric, start_cluster
from wire import OK, SPEC, STATUSES, Frame, read_frame

Fields = dict[str, Any]

BURST = 1000
# With HOLDFAST_LONG, the state is so much larger. Each costly sample then takes a millisecond or more.
SCALE = 5 if os.environ.get("HOLDFAST_LONG") else 1
ITEMS = 200 * SCALE
MESSAGES = 4096 * SCALE
# A burst that takes less CPU time than this may be over before a send can be committed.
CHEAP_SECONDS = 0.05
ATTEMPTS = 10
DUE_MS = (int(time.time()) + 86400) * 1000
ACK, PARK = 1, 6
JOB_CANCELLED = 6

SAMPLES: dict[str, Fields] = {
    "BUNDLE_LIST": {"queue": "bundles", "limit": ITEMS},
    "BUNDLE_SHOW": {"queue": "bundles", "bundle": "bundle0", "limit": ITEMS},
    "CONNECTION_LIST": {"limit": 1000},
    "EXPLAIN": {"queue": "ready", "key": "last"},
    "FAILED_LIST": {"queue": "failed", "by_error": True},
    "FROZEN_EXPORT": {"queue": "frozen"},
    "FROZEN_LIST": {"limit": 1000},
    "GET": {"queue": "leased", "key": "last"},
    "GRANT_DEPENDENTS": {"user": "user0", "scope": "topic*"},
    "GRANT_LIST": {"user": "user0", "limit": 1000},
    "JOB_LIST": {"queue": "finished", "state": JOB_CANCELLED},
    "JOB_STATUS": {"queue": "leased", "key": "last"},
    "JOB_WAIT": {"queue": "leased", "key": "last", "wait": 0},
    "LOG_READ": {"log_index": 1 << 40},
    "NODE_STATUS": {"want_process": True, "range": 1},
    "PEEK": {"queue": "ready", "limit": ITEMS},
    "PING": {},
    "POLICY_LIST": {},
    "PUSH_LIST": {"limit": 256},
    "PUSH_REPORT": {"gateway": "test", "reports": [{"queue": f"queue{i}", "version": 1} for i in range(100)]},
    "QUEUE_CONTENTS": {"queue": "ready"},
    "QUEUE_GROUPS": {"queue": "ready"},
    "QUEUE_KINDS": {"queue": "ready"},
    "QUEUE_HISTORY": {"queue": "ready"},
    "QUEUE_LIST": {"limit": ITEMS // 4},
    "QUEUE_SEARCH": {"limit": ITEMS // 4},
    "QUEUE_SHOW": {"queue": "ready"},
    "RECEIVE_WITHDRAW": {"request_id": 1 << 40},
    "RECUR_LIST": {"queue": "ready", "limit": 1000},
    "REDRIVE_LIST": {},
    "RETRYING_LIST": {"queue": "scheduled", "by_error": True},
    "SCHEDULE_COUNT": {"queue": "scheduled", "from": DUE_MS, "to": DUE_MS + 1},
    "STATS": {"limit": ITEMS // 4},
    "TOKEN_LIST": {"user": "user0"},
    "TOPIC_LIST": {"limit": 1000},
    "TOPIC_PEEK": {"topic": "topic0", "limit": ITEMS},
    "TOPIC_RECALL": {"topic": "topic0", "key": "absent"},
    "TOPIC_SEARCH": {"topic": "kept", "key": "absent"},
    "TOPIC_SHOW": {"topic": "topic0"},
    "USER_LIST": {"limit": 1000},
}

WITHOUT_SAMPLE = {
    "they change the cluster": ("MEMBER_ADD", "MEMBER_REMOVE", "MEMBER_PROMOTE", "TRANSFER", "CLUSTER_UPGRADE"),
    "only a halted cluster accepts it": ("CLUSTER_RECOVER",),
    "they begin or end a connection": ("HELLO", "AUTH_START", "AUTH_CONTINUE", "AUTH_TOKEN", "CONNECTION_CLOSE"),
    "they consume messages": ("SUBSCRIBE", "CREDIT", "UNSUBSCRIBE"),
    "a worker thread does the work, for one request at a time": ("BACKUP", "BACKUP_READ"),
}


class Connection:
    def __init__(self, node: int, **hello: bool) -> None:
        self.socket = socket.create_connection(address_of(node), PATIENCE)
        self.file = self.socket.makefile("rb")
        self.answering = self.call("HELLO", version_low=1, version_high=1, **hello).fields["node"]

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def call(self, op: str, **fields: object) -> Frame:
        self.socket.sendall(Frame(1, op, fields).encode())
        reply = Frame.decode(read_frame(self.file))
        assert reply.status == OK, (op, reply)
        return reply

    def pipeline(self, op: str, requests: Iterable[Fields]) -> list[tuple[int, int, int]]:
        """Returns the request id, term and applied index of each response."""
        frames = [Frame(number, op, fields).encode() for number, fields in enumerate(requests, 1)]
        with ThreadPoolExecutor(1) as writer:
            writer.submit(self.socket.sendall, b"".join(frames))
            return [head_of(op, read_frame(self.file)) for _ in frames]


def head_of(op: str, frame: bytes) -> tuple[int, int, int]:
    """Decoding whole responses would cost more than the node spends on them."""
    unpacker = msgpack.Unpacker(read_size=64)
    unpacker.feed(frame[5:64])
    number, status, (term, index, _) = next(unpacker), next(unpacker), next(unpacker)
    assert STATUSES[status] == OK, (op, Frame.decode(frame))
    return number, term, index


def address_of(node: int) -> tuple[str, int]:
    host, port = os.environ["HOLDFAST_CLUSTER"].split(",")[node - 1].split(":")
    return host, int(port)


def fill(c: Connection, queue: str, count: int, **entry: object) -> None:
    """Only the last message has a key."""
    c.call("QUEUE_CREATE", queue=queue, attributes={"lease": 3600000})
    c.pipeline("SEND", [{"queue": queue, "entries": [{"body": b"x", **entry}] * 256}] * (count // 256))
    c.call("SEND", queue=queue, entries=[{"body": b"x", "keys": ["last"], **entry}])
    assert c.call("QUEUE_SHOW", queue=queue).fields["queue_infos"][0]["sent"] == count + 1


def receive_all(c: Connection, queue: str) -> Iterator[list[Fields]]:
    while messages := c.call("RECEIVE", queues=[queue], max=256).fields.get("messages"):
        yield messages


def fill_messages(c: Connection) -> None:
    fill(c, "ready", MESSAGES)
    fill(c, "scheduled", MESSAGES, deliver_at=DUE_MS)
    fill(c, "leased", MESSAGES)
    assert list(receive_all(c, "leased"))
    fill(c, "failed", MESSAGES // 8)
    for messages in receive_all(c, "failed"):
        c.call("SETTLE", queue="failed", kind=PARK, entries=[{"receipt": m["receipt"]} for m in messages])
    fill(c, "frozen", 0)
    assert c.call("FREEZE", queue="frozen").status == OK


def fill_definitions(c: Connection) -> None:
    items = range(ITEMS)
    c.pipeline("QUEUE_CREATE", ({"queue": f"queue{i}"} for i in items))
    c.pipeline("PUSH_SET", ({"queue": f"queue{i}", "attributes": {"url": "http://127.0.0.1:1/"}} for i in items))
    c.pipeline("TOPIC_CREATE", ({"topic": f"topic{i}"} for i in items))
    c.pipeline("TOPIC_SUBSCRIBE", ({"topic": f"topic{i // 200}", "queue": f"queue{i}"} for i in items))
    timers = [{"body": b"x", "deliver_at": DUE_MS}] * 50
    c.pipeline("PUBLISH", [{"topic": "topic0", "entries": timers, "route_when_due": True}] * (ITEMS // 50))
    assert len(c.call("TOPIC_PEEK", **SAMPLES["TOPIC_PEEK"]).fields["messages"]) == ITEMS
    c.call("TOPIC_CREATE", topic="kept")
    c.call("TOPIC_HISTORY", topic="kept")
    c.pipeline("PUBLISH", [{"topic": "kept", "entries": [{"body": b"x"}] * 256}] * 5)
    rule = {"queue": "ready", "template": {"body": b"x"}, "every": 86400000}
    c.pipeline("RECUR_SET", ({"key": f"rule{i}", **rule} for i in items))
    c.pipeline("POLICY_SET", ({"pattern": f"other{i}*", "attributes": {"max_failures": 3}} for i in range(200)))
    c.pipeline("REDRIVE_START", ({"queue": f"queue{i}", "target": "ready", "dry_run": True} for i in range(100)))
    c.pipeline("USER_SET", ({"user": f"user{i}"} for i in items))
    c.pipeline("GRANT_SET", ({"user": "user0", "scope": f"other{i}*", "rights": 1} for i in items))
    c.pipeline("TOKEN_CREATE", ({"user": "user0", "name": f"token{i}", "hash": bytes([i]) * 32} for i in range(1, 100)))


def fill_jobs(c: Connection) -> None:
    fill(c, "finished", MESSAGES)
    c.call("QUEUE_SET", queue="finished", attributes={"keep_finished": 86400000})
    for messages in receive_all(c, "finished"):
        c.call("SETTLE", queue="finished", kind=ACK, entries=[{"receipt": one["receipt"]} for one in messages])
    c.call("QUEUE_CREATE", queue="bundles")
    c.pipeline("BUNDLE_OPEN", [{"queue": "bundles", "bundle": f"bundle{i}"} for i in range(ITEMS)])
    fill(c, "parts", 1024, bundle="bundle0", bundle_queue="bundles")


def setUpModule() -> None:
    enter_temporary_folder()
    # Without a gateway, nobody delivers the push targets.
    Path("programs").mkdir()
    for program in "holdfastd", "holdfast":
        Path("programs", program).symlink_to(BUILD / program)
    start_cluster(programs=Path("programs").resolve())
    with contextlib.closing(Connection(int(local_cluster("leader")))) as c:
        fill_messages(c)
        fill_definitions(c)
        fill_jobs(c)
        c.call("QUEUE_CREATE", queue="sends")


class Bursts(unittest.TestCase):
    def setUp(self) -> None:
        self.leader = int(local_cluster("leader"))
        self.follower = self.leader % 3 + 1
        self.sender = self.connect(self.leader)
        self.term = self.sender.call("PING").stamp[0]

    def connect(self, node: int, **hello: bool) -> Connection:
        return self.enterContext(contextlib.closing(Connection(node, **hello)))

    def send_until(self, done: threading.Event) -> None:
        while not done.is_set():
            self.assertEqual(self.sender.call("SEND", queue="sends", entries=[{"body": b"x"}]).stamp[0], self.term)

    def lets_sends_through(self, reader: Connection, op: str) -> bool:
        """The applied index in the responses shows whether a send was committed between two of them."""
        done = threading.Event()
        before = metric("loop_turn_cpu_seconds_sum{}", reader.answering)
        with ThreadPoolExecutor(1) as pool:
            sends = pool.submit(self.send_until, done)
            try:
                numbers, terms, indexes = zip(*reader.pipeline(op, [SAMPLES[op]] * BURST), strict=True)
            finally:
                done.set()
            sends.result()
        self.assertEqual(set(terms), {self.term})
        self.assertEqual(list(numbers), sorted(numbers))
        cpu_seconds = metric("loop_turn_cpu_seconds_sum{}", reader.answering) - before
        return len(set(indexes)) > cpu_seconds // CHEAP_SECONDS

    def check(self, reader: Connection, operations: Iterable[str]) -> None:
        """A slow disk can hold up the sends during one burst. A node that does not take turns does so in all."""
        for op in operations:
            with self.subTest(op):
                self.assertTrue(any(self.lets_sends_through(reader, op) for _ in range(ATTEMPTS)))
        self.assertGreater(metric("loop_postponed_total", reader.answering), 0)

    def test_every_operation_is_covered(self) -> None:
        excused = [op for operations in WITHOUT_SAMPLE.values() for op in operations]
        self.assertCountEqual([*SAMPLES, *excused], [op.name for op in SPEC.operations if op.kind != "logged"])
        self.assertEqual([op.name for op in SPEC.operations if op.kind == "read" and op.name not in SAMPLES], [])

    def test_direct(self) -> None:
        self.check(self.connect(self.leader), SAMPLES)

    def test_relayed(self) -> None:
        reader = self.connect(self.follower, relay=True)
        self.assertEqual(reader.answering, self.leader)
        self.check(reader, SAMPLES)

    def test_stale_on_a_follower(self) -> None:
        self.check(self.connect(self.follower, stale_reads=True), ["QUEUE_CONTENTS"])


if __name__ == "__main__":
    unittest.main()
