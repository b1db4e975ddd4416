#!/usr/bin/env python3
"""Seeded histories of topics and groups: late starts, filters, push and pull consumers, operators' groups, suspensions,
absences, resets, failovers and blocked keys.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/histories.py [--variant] [SEED...]

Each history runs three times: with the Java client on RocketMQ and on Holdfast, and over gRPC on Holdfast. Between two
resets, a group must get every message that it gets on RocketMQ, and each key's messages in order. Only Holdfast has the
failovers. As in remoting_compare.py, everything runs in a network namespace that has only loopback.

With --variant, all names are in a namespace, and the Java client compresses its bodies and signs its requests. Holdfast
checks those signatures, and their user has permissions only within that namespace.

A last history has a topic that is older than its history on Holdfast, and young on RocketMQ. Its Java consumers ask for
the first offset. A gRPC consumer cannot, so its group is reset, as the manual says.
"""

import atexit
import contextlib
import itertools
import json
import os
import random
import subprocess
import sys
import threading
import time
import unittest
from collections.abc import Callable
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
from support import PATIENCE, Gateway, api, enter_temporary_folder, local_cluster, start_cluster, until

KEYS = 4  # RocketMQ gives a topic that a send creates only four queues.
STEPS = 24
OLD_STEPS = 8
OLD_SECONDS = 120  # The least age of the old topic. Its history must be played within that time.
BURST = 10_000
KINDS = ("push", "subscribe", "assign")  # The last two are those of a pull consumer.
GRPC_OK = 20000
SPACE = "shop" if "--variant" in sys.argv else ""
ROOT_TOKEN = "a-token-of-the-root-of-this-test"
failing_over = threading.Lock()
failovers_during_catch_up: list[str] = []


def cli(*words: str) -> None:
    with failing_over:  # A reset is not repeated after a lost response.
        subprocess.run(["holdfast", *words], check=True, stdout=subprocess.DEVNULL)


def address(offset: int) -> str:
    return f"127.0.0.1:{int(os.environ['GATEWAY'].rsplit(':', 1)[1]) + offset}"


def stored(name: str) -> str:
    """The name of a topic or queue in Holdfast."""
    return f"{SPACE}/{name}" if SPACE else name


def on_wire(name: str) -> str:
    """The name of a topic or group in a remoting request."""
    return f"{SPACE}%{name}" if SPACE else name


@dataclass
class Group:
    name: str
    tag: str
    kind: str
    first: int = 0  # The number of the first message that it should get since its last reset.
    state: str = "stopped"
    jobs: Jobs = field(default_factory=lambda: Jobs(ordered=True))


class Client:
    """The Java client."""

    def __init__(self, agent: Agent, topic: str) -> None:
        self.agent, self.topic = agent, topic
        self.mode = "orderly"

    def send(self, tag: str, bodies: list[str]) -> None:
        self.agent("batch" if len(bodies) > 1 else "send", self.topic, tag, 0, *bodies)

    def change(self, group: Group, state: str) -> None:
        state = "stopped" if state == "suspended" and group.kind != "push" else state
        if group.state == "stopped":
            consumers[group.name] = group.jobs
            verb, mode = ("consume", self.mode) if group.kind == "push" else ("poll", group.kind)
            self.agent(verb, group.name, self.topic, group.name, mode, group.tag, -1)
        else:
            self.agent({"running": "resume", "suspended": "suspend", "stopped": "stop"}[state], group.name)
        group.state = state


class GrpcClient(Client):
    def __init__(self, agent: Agent, topic: str) -> None:
        super().__init__(agent, topic)
        self.threads: dict[str, threading.Thread] = {}

    def send(self, tag: str, bodies: list[str]) -> None:
        messages = [
            {
                "topic": {"space": SPACE, "name": self.topic},
                "body": body.encode(),
                "properties": {"tag": tag, "group": body[0]},
            }
            for body in bodies
        ]
        [answer] = frames.Connection(address(1)).call("Send", {"messages": messages})
        assert answer["status"]["code"] == GRPC_OK, answer

    def consume(self, group: Group) -> None:
        connection = frames.Connection(address(1))
        names = {"group": {"space": SPACE, "name": group.name}, "topic": {"space": SPACE, "name": self.topic}}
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
            if got := [message for message in got if not message["body"].endswith(b"fail")]:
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
        self.seed, self.is_old = seed, False
        self.sent: list[tuple[str, str]] = []  # tags and bodies
        self.marks: list[tuple[int, int]] = []  # the number of a message, and a time just before it
        self.groups: list[Group] = []
        self.results: list[list[str]] = []  # what a group has got until a reset or the end

    def connect(self) -> contextlib.closing[remoting.Connection]:
        return contextlib.closing(remoting.Connection(address(3) if self.on_holdfast else ROCKETMQ_BROKER))

    def count(self, group: Group, *names: str) -> int:
        [queue] = until(
            lambda: api("queue-show", queue=stored(f"{self.topic}:{group.name}")).get("queue_infos"), "the group"
        )
        return sum(queue.get(name, 0) for name in names)

    def create_topic(self) -> None:
        way = self.dice.choice(["operator", "program", "send"])
        if way == "operator" and self.on_holdfast:
            cli("topic", "create", stored(self.topic))
        elif way != "send":
            self.client.agent("topic", self.topic)
        self.send(1)
        if self.on_holdfast:
            cli("topic", "keep-history", stored(self.topic), "--absent-after", "1s")
        else:
            wait_for_route(on_wire(self.topic))

    def begin_old_topic(self) -> None:
        if self.on_holdfast:
            cli("topic", "create", stored(self.topic))
            cli("group", "create", stored(self.topic), "first")
            self.client.send("a", ["0:0:0:old"])
        else:
            self.client.agent("topic", self.topic)
            wait_for_route(on_wire(self.topic))

    def send(self, count: int) -> None:
        time.sleep(0.05)  # The mark must lie between two sends, also by the cluster's clock.
        self.marks.append((len(self.sent), int(time.time() * 1000)))
        time.sleep(0.05)
        key, tag = self.dice.randrange(KEYS), self.dice.choice("ab")
        bodies = [f"{key}:{len(self.sent) + n}:0:ok" for n in range(count)]
        self.client.send(tag, bodies)
        self.sent += [(tag, body) for body in bodies]

    def add_group(self, way: str, kind: str = "push") -> Group:
        tag = "*" if kind == "assign" else self.dice.choice("**ab")
        group = Group(f"{self.topic}-{len(self.groups)}", tag, kind)
        self.groups.append(group)
        if self.is_old and isinstance(self.client, GrpcClient):
            cli("group", "create", stored(self.topic), group.name)
            cli("group", "reset", stored(self.topic), group.name, "--to", "0")
        if way == "consumer":
            self.client.change(group, "running")
        elif way == "operator" and self.on_holdfast:
            cli("group", "create", stored(self.topic), group.name)
        else:
            with self.connect() as c:
                assert (
                    c.call(remoting.UPDATE_GROUP, {}, json.dumps({"groupName": on_wire(group.name)}).encode()).code == 0
                )
        return group

    def fail_over_during_catch_up(self) -> None:
        """A small limit on the group's queue keeps it behind until its consumer has done most of its work."""
        if not self.on_holdfast:
            self.add_group("consumer")
            return
        queue = stored(f"{self.topic}:{self.topic}-{len(self.groups)}")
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

    def consume_all(self, group: Group) -> None:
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

    def finish(self, group: Group) -> None:
        self.consume_all(group)
        self.results.append(list(group.jobs.began))

    def reset(self, group: Group) -> None:
        self.finish(group)
        group.first, time_ms = self.dice.choice(self.marks)
        group.jobs = Jobs(ordered=True)
        if self.on_holdfast:
            cli("group", "reset", stored(self.topic), group.name, "--to", str(time_ms))
            return
        time.sleep(1)  # The last commit of a consumer has no response.
        with self.connect() as c:
            for key in range(KEYS):
                offset = sum(body[0] == str(key) for _, body in self.sent[: group.first])
                lane = {"consumerGroup": on_wire(group.name), "topic": on_wire(self.topic), "queueId": key}
                assert c.call(remoting.UPDATE_OFFSET, lane | {"commitOffset": offset}).code == 0

    def step(self) -> None:
        action = self.dice.choices(["send", "add", "change", "wait", "reset"], [8, 2, 6, 3, 2])[0]
        if action == "send":
            self.send(self.dice.choice([1, 5, 30, 200]))
        elif action == "add" or not self.groups:
            self.add_group(self.dice.choice(["consumer", "consumer", "operator", "mqadmin"]), self.dice.choice(KINDS))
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
        self.block_a_key()
        self.give_up_a_message()
        return self.results

    def block_a_key(self) -> None:
        """A new group is far behind, and its consumer keeps failing the fourth message of a burst."""
        client = type(self.client)(self.client.agent, self.topic + "-blocked")
        burst = [f"0:{n}:0:{'fail' if n == 3 else 'ok'}" for n in range(BURST)]
        others = [[f"{key}:{n}:0:ok" for n in range(10)] for key in range(1, KEYS)]
        client.agent("topic", client.topic)
        if not self.on_holdfast:
            wait_for_route(on_wire(client.topic))
        for bodies in *(burst[at : at + 250] for at in range(0, BURST, 250)), *others:
            client.send("a", bodies)
        group = Group(client.topic, "*", "push")
        client.change(group, "running")
        wanted = set(burst[:4]).union(*others)
        until(lambda: wanted <= set(group.jobs.began), f"the other keys of {client.topic}", interval=0.2)
        client.change(group, "stopped")
        self.results.append(list(group.jobs.began))

    def give_up_a_message(self) -> None:
        """An orderly Java consumer with two retries always fails one message. A gRPC producer may have sent it."""
        client = type(self.client)(self.client.agent, self.topic + "-poison")
        poison = self.dice.randrange(19)
        bodies = [f"0:{n}:0:{'fail' if n == poison else 'ok'}" for n in range(20)]
        client.agent("topic", client.topic)
        if not self.on_holdfast:
            wait_for_route(on_wire(client.topic))
        for body in bodies:  # A batch is never compressed.
            client.send("a", [body])
        jobs = consumers[client.topic] = Jobs(ordered=True)
        client.agent("consume", client.topic, client.topic, client.topic, "orderly", "*", 2)
        until(lambda: bodies[-1] in jobs.began, f"the messages behind the bad one of {client.topic}", interval=0.2)
        client.agent("stop", client.topic)
        assert jobs.runs[bodies[poison]] == 3, (client.topic, jobs.runs)
        self.results.append(list(jobs.began))

    def play_on_old_topic(self, age_seconds: int) -> list[list[str]]:
        self.is_old, self.client.mode = True, "orderly-from-first"
        if self.on_holdfast:
            flags = "--keep", f"{age_seconds}s", "--absent-after", "1s", "--force"
            cli("topic", "keep-history", stored(self.topic), *flags)
            until(
                lambda: not api("topic-show", topic=stored(self.topic))["topics"][0].get("history_messages"),
                "an expiry",
            )
        for count in 30, 5, 30:
            self.send(count)
        for way, kind in itertools.product(("consumer", "operator"), KINDS):
            self.add_group(way, kind)
        for _ in range(OLD_STEPS):
            self.step()
        with ThreadPoolExecutor(len(self.groups)) as pool:
            list(pool.map(self.consume_all, self.groups))
        return self.results + [list(group.jobs.began) for group in self.groups]


def is_in_order(bodies: list[str]) -> bool:
    places = [tuple(map(int, body.split(":")[:2])) for body in bodies]
    return sorted(places, key=lambda place: place[0]) == sorted(places)


def three_histories(seed: int, name: str, ours: Agent, theirs: Agent) -> list[History]:
    return [
        History(seed, Client(theirs, f"rocketmq-{name}"), on_holdfast=False),
        History(seed, Client(ours, f"remoting-{name}"), on_holdfast=True),
        History(seed, GrpcClient(ours, f"grpc-{name}"), on_holdfast=True),
    ]


def compare(histories: list[History], play: Callable[[History], list[list[str]]] = History.play) -> None:
    seed = histories[0].seed
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(play, histories))
    print(
        f"{histories[0].topic}: RocketMQ, remoting, gRPC:", *([len(got) for got in run] for run in results), flush=True
    )
    for expected, *others in zip(*results, strict=True):
        assert all(set(got) >= set(expected) and is_in_order(got) for got in others), f"replay with the argument {seed}"


def start_with_logins(stack: contextlib.ExitStack) -> list[str]:
    """Returns the options of the Java client. The test's own requests go to a gateway that has the root's login."""
    for name, text in ("root", ROOT_TOKEN), ("secret", "the secret that keys are made with"):
        Path(name).touch(0o600)
        Path(name).write_text(text)
    os.environ["HOLDFAST_TOKEN"] = ROOT_TOKEN
    start_cluster("--", "--auth", "yes", "--root-token-file", str(Path("root").resolve()))
    cli("cluster", "upgrade")
    cli("user", "create", "shop", "--no-password")
    cli("user", "grant", "shop", f"{SPACE}/*", "manage")
    words = subprocess.check_output(["holdfast", "user", "key", "shop", "k", "--key-secret-file", "secret"], text=True)
    key = dict(word.split("=", 1) for word in words.replace("'", "").split() if "=" in word)
    listen = address(100), address(101), "off"
    options = "--remoting-listen", address(103), "--auto-create-topics", "--key-secret-file", "secret"
    stack.enter_context(Gateway(*options, "--token-file", "root", listen=listen))
    os.environ["GATEWAY"] = f"http://{listen[0]}"
    signed = f"-Dkey={key['AWS_ACCESS_KEY_ID']}", f"-Dsecret={key['AWS_SECRET_ACCESS_KEY']}"
    return [f"-Dnamespace={SPACE}", "-Dcompress=true", *signed]


def main() -> None:
    enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = str(Path.cwd())
    program = java_agent_command()
    with contextlib.ExitStack() as stack:
        if SPACE:
            program[1:1] = start_with_logins(stack)
        else:
            start_cluster()
            cli("cluster", "upgrade")
        start_rocketmq(stack)
        agents = [stack.enter_context(contextlib.closing(Agent(*program, at))) for at in (address(3), ROCKETMQ)]
        seeds = [word for word in sys.argv[1:] if word != "--variant"] or "123456"
        old = three_histories(int(seeds[0]), "old", *agents)
        for history in old:
            history.begin_old_topic()
        created = time.monotonic()
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(compare, [three_histories(int(seed), seed, *agents) for seed in seeds]))
        time.sleep(max(created + OLD_SECONDS - time.monotonic(), 0))
        age_seconds = int(time.monotonic() - created)
        compare(old, lambda history: history.play_on_old_topic(age_seconds))
    print(f"{len(failovers_during_catch_up)} failovers came during a catch-up")
    assert failovers_during_catch_up


if __name__ == "__main__":
    main()
