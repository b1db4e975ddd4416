#!/usr/bin/env python3
"""Seeded histories of topics and groups: late starts, filters, suspensions, absences, resets and failovers.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/histories.py [SEED...]

Each history runs three times: with the Java client on RocketMQ and on Holdfast, and over gRPC on Holdfast. Between two
resets, a group must get every message that it gets on RocketMQ, and each key's messages in order. Only Holdfast has the
failovers. As in remoting_compare.py, everything runs in a network namespace that has only loopback.
"""

import atexit
import contextlib
import json
import os
import random
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from remoting_compare import (
    ROCKETMQ,
    ROCKETMQ_BROKER,
    Agent,
    consumers,
    enter_namespace,
    java_agent_command,
    start_rocketmq,
    wait_for_route,
)

# isort: split
import frames
import remoting
from jobs import Jobs
from support import PATIENCE, api, enter_temporary_folder, local_cluster, start_cluster, until

KEYS = 4  # RocketMQ gives a topic that a send creates only four queues.
STEPS = 24
GRPC_OK = 20000
failing_over = threading.Lock()
failovers_during_catch_up: list[str] = []


def cli(*words: str) -> None:
    with failing_over:  # A reset is not repeated after a lost response.
        subprocess.run(["holdfast", *words], check=True, stdout=subprocess.DEVNULL)


def address(offset: int) -> str:
    return f"127.0.0.1:{int(os.environ['GATEWAY'].rsplit(':', 1)[1]) + offset}"


@dataclass
class Group:
    name: str
    tag: str
    first: int = 0  # The number of the first message that it should get since its last reset.
    state: str = "stopped"
    jobs: Jobs = field(default_factory=lambda: Jobs(ordered=True))


class Client:
    """The Java client."""

    def __init__(self, agent: Agent, topic: str) -> None:
        self.agent, self.topic = agent, topic

    def send(self, tag: str, bodies: list[str]) -> None:
        self.agent("batch" if len(bodies) > 1 else "send", self.topic, tag, 0, *bodies)

    def change(self, group: Group, state: str) -> None:
        if group.state == "stopped":
            consumers[group.name] = group.jobs
            self.agent("consume", group.name, self.topic, group.name, "orderly", group.tag, -1)
        else:
            self.agent({"running": "resume", "suspended": "suspend", "stopped": "stop"}[state], group.name)
        group.state = state


class GrpcClient(Client):
    def __init__(self, agent: Agent, topic: str) -> None:
        super().__init__(agent, topic)
        self.threads: dict[str, threading.Thread] = {}

    def send(self, tag: str, bodies: list[str]) -> None:
        messages = [
            {"topic": {"name": self.topic}, "body": body.encode(), "properties": {"tag": tag, "group": body[0]}}
            for body in bodies
        ]
        [answer] = frames.Connection(address(1)).call("Send", {"messages": messages})
        assert answer["status"]["code"] == GRPC_OK, answer

    def consume(self, group: Group) -> None:
        connection = frames.Connection(address(1))
        names = {"group": {"name": group.name}, "topic": {"name": self.topic}}
        request = {
            "group": names["group"],
            "queue": {"topic": names["topic"]},
            "filter": {"type": 1, "expression": group.tag},
            "max": 8,
            "wait": {"seconds": 1},
            "invisible": {"seconds": 10},
        }
        while group.state == "running":
            got = [part["message"] for part in connection.call("Receive", request) if part["message"]]
            for message in got:
                for event in "begin", "end":
                    group.jobs.note(event, message["body"].decode())
            if got:
                connection.call("Ack", names | {"entries": [{"receipt": m["properties"]["receipt"]} for m in got]})

    def change(self, group: Group, state: str) -> None:
        group.state = state
        if state == "running":
            self.threads[group.name] = threading.Thread(target=self.consume, args=(group,), daemon=True)
            self.threads[group.name].start()
        else:
            self.threads[group.name].join()


class History:
    def __init__(self, seed: int, client: Client, on_holdfast: bool) -> None:
        self.dice, self.client, self.on_holdfast = random.Random(seed), client, on_holdfast
        self.topic = client.topic
        self.sent: list[tuple[str, str]] = []  # tags and bodies
        self.marks: list[tuple[int, int]] = []  # the number of a message, and a time just before it
        self.groups: list[Group] = []
        self.results: list[list[str]] = []  # what a group has got until a reset or the end

    def connect(self) -> contextlib.closing[remoting.Connection]:
        return contextlib.closing(remoting.Connection(address(3) if self.on_holdfast else ROCKETMQ_BROKER))

    def count(self, group: Group, *names: str) -> int:
        [queue] = until(lambda: api("queue-show", queue=f"{self.topic}:{group.name}").get("queue_infos"), "the group")
        return sum(queue.get(name, 0) for name in names)

    def create_topic(self) -> None:
        way = self.dice.choice(["operator", "program", "send"])
        if way == "operator" and self.on_holdfast:
            cli("topic", "create", self.topic)
        elif way != "send":
            self.client.agent("topic", self.topic)
        self.send(1)
        if self.on_holdfast:
            cli("topic", "keep-history", self.topic, "--absent-after", "1s")
        else:
            wait_for_route(self.topic)

    def send(self, count: int) -> None:
        time.sleep(0.05)  # The mark must lie between two sends, also by the cluster's clock.
        self.marks.append((len(self.sent), int(time.time() * 1000)))
        time.sleep(0.05)
        key, tag = self.dice.randrange(KEYS), self.dice.choice("ab")
        bodies = [f"{key}:{len(self.sent) + n}:0:ok" for n in range(count)]
        self.client.send(tag, bodies)
        self.sent += [(tag, body) for body in bodies]

    def add_group(self, way: str) -> Group:
        group = Group(f"{self.topic}-{len(self.groups)}", self.dice.choice("**ab"))
        self.groups.append(group)
        if way == "consumer":
            self.client.change(group, "running")
        elif way == "operator" and self.on_holdfast:
            cli("group", "create", self.topic, group.name)
        else:
            with self.connect() as c:
                assert c.call(remoting.UPDATE_GROUP, {}, json.dumps({"groupName": group.name}).encode()).code == 0
        return group

    def fail_over_during_catch_up(self) -> None:
        """A small limit on the group's queue keeps it behind until its consumer has done most of its work."""
        if not self.on_holdfast:
            self.add_group("consumer")
            return
        queue = f"{self.topic}:{self.topic}-{len(self.groups)}"
        cli("policy", "set", queue, "max_messages=20", "rate=20")
        with failing_over:
            leader = local_cluster("leader")
            group = self.add_group("consumer")
            until(lambda: self.count(group, "sent") > 0, "the catch-up has begun")
            if self.count(group, "lag") > 0:
                failovers_during_catch_up.append(queue)
            local_cluster("kill", leader)
            local_cluster("start")
        cli("queue", "set", queue, "max_messages=0", "rate=0")

    def finish(self, group: Group) -> None:
        """Let the group consume everything, and stop it."""
        wanted = {body for tag, body in self.sent[group.first :] if group.tag in ("*", tag)}
        if group.state != "running":
            self.client.change(group, "running")
        deadline = time.time() + PATIENCE
        while not wanted <= set(group.jobs.began) and time.time() < deadline:
            time.sleep(0.1)
        if self.on_holdfast:
            assert set(group.jobs.began) == wanted, (group.name, len(group.jobs.began), len(wanted))
            until(lambda: self.count(group, "ready", "leased") == 0, f"{group.name} has acked all", interval=0.2)
        self.client.change(group, "stopped")
        self.results.append(list(group.jobs.began))

    def reset(self, group: Group) -> None:
        self.finish(group)
        group.first, time_ms = self.dice.choice(self.marks)
        group.jobs = Jobs(ordered=True)
        if self.on_holdfast:
            cli("group", "reset", self.topic, group.name, "--to", str(time_ms))
            return
        time.sleep(1)  # The last commit of a consumer has no response.
        with self.connect() as c:
            for key in range(KEYS):
                offset = sum(body[0] == str(key) for _, body in self.sent[: group.first])
                lane = {"consumerGroup": group.name, "topic": self.topic, "queueId": key, "commitOffset": offset}
                assert c.call(remoting.UPDATE_OFFSET, lane).code == 0

    def step(self) -> None:
        action = self.dice.choices(["send", "add", "change", "wait", "reset"], [8, 2, 6, 3, 2])[0]
        if action == "send":
            self.send(self.dice.choice([1, 5, 30, 200]))
        elif action == "add" or not self.groups:
            self.add_group(self.dice.choice(["consumer", "consumer", "operator", "mqadmin"]))
        elif action == "change":
            group = self.dice.choice(self.groups)
            self.client.change(
                group, self.dice.choice(["stopped", "suspended"]) if group.state == "running" else "running"
            )
        elif action == "wait":
            time.sleep(1.5)  # Idle groups begin to rest.
        else:
            self.reset(self.dice.choice(self.groups))

    def play(self) -> list[list[str]]:
        self.create_topic()
        for _ in range(STEPS):
            self.step()
        self.send(200)
        self.fail_over_during_catch_up()
        self.send(30)
        for group in self.groups:
            self.finish(group)
        return self.results


def is_in_order(bodies: list[str]) -> bool:
    places = [tuple(map(int, body.split(":")[:2])) for body in bodies]
    return sorted(places, key=lambda place: place[0]) == sorted(places)


def compare(seed: int, ours: Agent, theirs: Agent) -> None:
    histories = [
        History(seed, Client(theirs, f"rocketmq-{seed}"), on_holdfast=False),
        History(seed, Client(ours, f"remoting-{seed}"), on_holdfast=True),
        History(seed, GrpcClient(ours, f"grpc-{seed}"), on_holdfast=True),
    ]
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(History.play, histories))
    print(f"seed {seed}: RocketMQ, remoting, gRPC:", *([len(got) for got in run] for run in results), flush=True)
    for expected, *others in zip(*results, strict=True):
        assert all(set(got) >= set(expected) and is_in_order(got) for got in others), f"replay with the argument {seed}"


def main() -> None:
    enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = str(Path.cwd())
    program = java_agent_command()
    start_cluster()
    cli("cluster", "upgrade")
    with contextlib.ExitStack() as stack:
        start_rocketmq(stack)
        agents = [stack.enter_context(contextlib.closing(Agent(*program, at))) for at in (address(3), ROCKETMQ)]
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(lambda seed: compare(int(seed), *agents), sys.argv[1:] or "123456"))
    print(f"{len(failovers_during_catch_up)} failovers came during a catch-up")
    assert failovers_during_catch_up


if __name__ == "__main__":
    main()
