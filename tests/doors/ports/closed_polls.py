#!/usr/bin/env python3
"""A closed long poll is withdrawn at once, in every protocol, and its socket is closed. One node.

usage: HOLDFAST_BUILD=build tests/doors/ports/closed_polls.py [TEST...]
"""

import functools
import json
import os
import re
import resource
import socket
import struct
import sys
import tomllib
import unittest
from collections.abc import Callable
from http.client import HTTPConnection
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[2] / folder) for folder in ("lib", "push", "doors/rocketmq")]

import protocols  # noqa: E402
import rig  # noqa: E402
import support  # noqa: E402
from rig import until  # noqa: E402

POLLS = 2000 if support.TIMING else 300  # All must begin and end within one long poll.
SPEC = support.ROOT / "proto/spec"
FIELDS = tomllib.loads((SPEC / "fields.toml").read_text())
OPERATIONS = {name: op for path in SPEC.glob("operations/*") for name, op in tomllib.loads(path.read_text()).items()}

Begin = Callable[[str], protocols.Client]  # begins a long poll on the queue or topic of this name


def setUpModule() -> None:
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if limit < 4 * POLLS:
        raise unittest.SkipTest("the limit of open files is too low")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    rig.start_cluster(1)


@functools.cache
def gateway_port(offset: int = 0) -> int:
    """HTTP, RocketMQ and beanstalkd have consecutive ports."""
    return int(support.local_cluster("gateway").rsplit(":", 1)[1]) + offset


def metric(name: str) -> int:
    return int(re.findall(rf"^holdfast_{name} (\d+)", support.node_metrics(), re.MULTILINE)[0])


def descriptors() -> int:
    """Those of the node and of its gateway."""
    return sum(len(os.listdir(f"/proc/{path.read_text().strip()}/fd")) for path in Path("cluster").glob("*/pid"))


def http(line: str, body: Callable[[str], object] | None = None) -> Begin:
    def begin(name: str) -> protocols.Client:
        client = protocols.Http(gateway_port()).greet()
        client.request(line.format(name), json.dumps(body(name)) if body else "")
        return client

    return begin


def door(kind: type[protocols.Client], offset: int) -> Begin:
    def begin(name: str) -> protocols.Client:
        client = kind(gateway_port(offset)).greet()
        client.begin_receive(name)
        return client

    return begin


def pack(value: object) -> bytes:
    """msgpack, for small values. The keys of a map are names of fields."""
    if isinstance(value, int):
        return b"\xce" + struct.pack(">I", value)
    if isinstance(value, str):
        return bytes([0xA0 + len(value)]) + value.encode()
    if isinstance(value, list):
        return bytes([0x90 + len(value)]) + b"".join(map(pack, value))
    assert isinstance(value, dict)
    return bytes([0x80 + len(value)]) + b"".join(pack(FIELDS[k]["number"]) + pack(v) for k, v in value.items())


def native(name: str) -> protocols.Client:
    client = protocols.Client(int(os.environ["HOLDFAST_CLUSTER"].split(":")[1]))
    requests = {"HELLO": {"version_low": 1, "version_high": 1}, "RECEIVE": {"queues": [name], "wait": 60_000}}
    for number, (operation, fields) in enumerate(requests.items(), 1):
        message = pack([number, OPERATIONS[operation]["number"], fields])
        client.socket.sendall(struct.pack(">I", len(message)) + message)
    return client


class ClosedPolls(unittest.TestCase):
    def close_many(self, begin: Begin, name: str) -> None:
        """One poll begins first and stays open. While it waits, the time of the others cannot be over."""
        until(lambda: metric("waiters") == 0)
        witness = begin(name + "-witness")
        self.addCleanup(witness.close)
        until(lambda: metric("waiters") == 1)
        before = descriptors()
        clients = [begin(name) for _ in range(POLLS)]
        until(lambda: metric("waiters") == POLLS + 1)
        for number, client in enumerate(clients):
            if number % 2:  # with a reset
                client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.close()
        # The gateway keeps some more connections to the node.
        until(lambda: metric("waiters") <= 1 and descriptors() < before + 40)
        self.assertEqual(metric("waiters"), 1, "the polls ended only when their time was over")

    def check(self, begin: Begin, name: str, suffix: str = "", **attributes: int) -> None:
        for queue in (name, name + "-witness"):
            if not suffix:
                rig.call("queue-create", queue=queue, attributes=attributes)
        rig.call("send", queue=name + suffix, entries=[{"body": "opens a session", "delay": "1h"}])
        self.close_many(begin, name)
        before = metric("commit_index")
        rig.call("send", queue=name + suffix, entries=[{"body": "next"}])
        (message,) = rig.call("receive", queues=[name + suffix], wait="60s")["messages"]
        self.assertEqual((message["body"], message["deliveries"]), ("next", 1))
        self.assertLessEqual(metric("commit_index") - before, 5)

    def test_http(self) -> None:
        self.check(http("POST /v1/queues/{}/receive?wait=60s"), "http")

    def test_http_with_the_wait_of_the_queue(self) -> None:
        self.check(http("POST /v1/receive", lambda name: {"queues": [name]}), "waits", wait=20_000)

    def test_http_streams(self) -> None:
        self.check(http("POST /v1/subscribe", lambda name: {"queue": name, "credit": 1}), "stream")

    def test_topic_checks(self) -> None:
        for topic in ("checks", "checks-witness"):
            rig.call("topic-create", topic=topic)
        self.close_many(http("POST /v1/topic-check", lambda name: {"topic": name, "wait": "60s"}), "checks")
        before = metric("commit_index")
        rig.call("topic-prepare", topic="checks", send={"body": "next"}, check_after=1000)
        (message,) = rig.call("topic-check", topic="checks", wait="60s")["messages"]
        self.assertEqual(message["deliveries"], 1)
        self.assertLessEqual(metric("commit_index") - before, 5)

    def test_sqs(self) -> None:
        self.check(http("GET /?Action=ReceiveMessage&QueueUrl={}&WaitTimeSeconds=20"), "sqs")

    def test_mns(self) -> None:
        self.check(http("GET /queues/{}/messages?waitseconds=30"), "mns")

    def test_rocketmq(self) -> None:
        client = protocols.RocketMq(gateway_port(1)).greet()
        self.addCleanup(client.close)
        for topic in ("rocket", "rocket-witness"):
            rig.call("topic-create", topic=topic)
            client.prepare(topic)
        self.check(door(protocols.RocketMq, 1), "rocket", ":readers")

    def test_beanstalkd(self) -> None:
        self.check(door(protocols.Beanstalk, 2), "tube")

    def test_native(self) -> None:
        self.check(native, "native")


class LargePolls(unittest.TestCase):
    def test_the_parsed_body_of_a_poll_counts_against_the_budget(self) -> None:
        """Bodies may take 256 MiB in all."""
        rig.call("queue-create", queue="large", attributes={"wait": "60s"})
        body = "Action=ReceiveMessage&QueueUrl=large&Filler=" + "x" * 4_100_000

        def poll(gateway: support.Gateway) -> HTTPConnection:
            connection = HTTPConnection(gateway.address, timeout=support.PATIENCE)
            self.addCleanup(connection.close)
            connection.request("POST", "/", body, {"Content-Type": "application/x-www-form-urlencoded"})
            return connection

        with support.Gateway() as gateway:
            for _ in range(65):
                poll(gateway)
            until(lambda: gateway.metric("receives_waiting") == 65)
            self.assertIn("too much data buffered", support.finish(poll(gateway)).text)


if __name__ == "__main__":
    unittest.main()
