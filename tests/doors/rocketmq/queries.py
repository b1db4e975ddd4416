#!/usr/bin/env python3
"""Seeded sends and queries with the Java clients 4.9 and 5.3, on Holdfast and on RocketMQ.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/queries.py [SEED...]

Both servers get the same messages: some are delayed, some are sent twice with one id, and some keep failing. Then both
get the same questions: by key, by each id, by time and with limits, for the topic, its retries and its dead letters.
The answers must be equal, except as the manual lists under "Differences from RocketMQ". As in histories.py, everything
runs in a network namespace that has only loopback.

Queries.java answers each of these commands with JSON:

    topic TOPIC                               query TOPIC KEY LIMIT BEGIN_MS END_MS
    send TOPIC DELAY_LEVEL ID|- KEYS BODY     copies TOPIC ID
    consume TOPIC GROUP                       view TOPIC|- ID
    delivered
"""

import atexit
import bisect
import collections
import contextlib
import json
import os
import random
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from remoting_compare import ROCKETMQ, Agent, enter_namespace, start_rocketmq, wait_for_route
from remoting_rules import address

# isort: split
from jobs import java
from support import ROOT, cli, enter_temporary_folder, start_cluster, until

CLIENTS = {"4.9": "remoting-java4", "5.3": "remoting-java5"}
PERIODS = 4
SENDS_PER_PERIOD = 40
# Every message has the first key, so that it has more matches than a query returns.
KEYS = ("all", "order-1", "order-2", "order-3", "k" * 200)
LIMITS = (1, 2, 7, 32, 64, 100)
FOREVER_MS = 2**63 - 1
TWO_HOURS_LEVEL = 18
MANUAL = ROOT / "docs/rocketmq-reference.md"

# Rows of the manual's table of differences.
WAITING = "A query for a scheduled message that is not due"
SECOND_OFFSET_ID = "The offset id of a scheduled message, a retry or a dead letter"
ROUNDED_TIMES = "The period of a query"
PAST_RETRIES = "A query of `%RETRY%GROUP`"


@dataclass
class Sent:
    body: str
    keys: list[str]
    is_delayed: bool
    id: str
    offset_id: str


@dataclass(frozen=True)
class Found:
    """A message of an answer, without anything that depends on the server."""

    body: str
    topic: str
    keys: str
    retries: int
    has_its_id: bool
    has_its_offset_id: bool
    period: int  # Of its store time.


@dataclass(frozen=True)
class Question:
    kind: str
    subject: str


class Run:
    """One seed with one client on one server."""

    def __init__(self, seed: int, client: str, server: str, agent: Agent) -> None:
        self.dice, self.client, self.server, self.agent = random.Random(seed), client, server, agent
        self.topic = self.group = f"orders-{seed}-{client[0]}"
        self.sent: dict[str, Sent] = {}
        self.marks_ms = [0]  # When each period begins.
        self.delivered: dict[str, dict[str, Any]] = {}
        self.answers: dict[Question, list[Found]] = {}

    def call(self, *words: object) -> Any:  # noqa: ANN401 (any JSON)
        answer = self.agent.ask(*words)
        assert answer.startswith(("{", "[", "true")), (self.server, words, answer)
        return json.loads(answer)

    def send(self, keys: list[str], ending: str = "ok", level: int = 0, message_id: str = "-") -> Sent:
        body = f"{self.topic}:{len(self.sent)}:{ending}"
        ids = self.call("send", self.topic, level, message_id, ",".join(keys), body)
        self.sent[body] = Sent(body, keys, level > 0, **ids)
        return self.sent[body]

    def wait_for(self, topic: str, key: str, count: int) -> None:
        """RocketMQ indexes a message after it has confirmed it."""
        words = "query", topic, key, count, 0, FOREVER_MS
        until(lambda: len(self.call(*words)) == count, f"{key} in {topic} on {self.server}", interval=0.2)

    def end_period(self) -> None:
        """No message may follow a mark within a second, because of ROUNDED_TIMES."""
        time.sleep(0.05)
        self.marks_ms.append(int(time.time() * 1000))
        time.sleep(1.1)

    def send_period(self) -> None:
        for _ in range(SENDS_PER_PERIOD):
            keys = [KEYS[0], *self.dice.sample(KEYS[1:], self.dice.randrange(3)), f"own-{len(self.sent)}"]
            if self.dice.random() < 0.1:
                keys[1:1] = [f"filler-{number}" for number in range(10)]
            first = self.send(keys)
            if self.dice.random() < 0.05:
                self.send(keys, message_id=first.id)
        # It is sent in one period, and is due in the next.
        delayed = self.send([KEYS[0], f"own-{len(self.sent)}"], level=2)
        self.end_period()
        until(lambda: delayed.body in self.call("delivered"), "the delayed message", interval=0.2)

    def send_all(self) -> None:
        self.call("topic", self.topic)
        if self.server == ROCKETMQ:
            wait_for_route(self.topic)
        self.call("consume", self.topic, self.group)
        for _ in range(PERIODS):
            self.send_period()
        self.send(["waiting"], level=TWO_HOURS_LEVEL)
        self.send(["retrying"], "retrying")
        for count in range(1, 4):
            self.send(["dead", f"own-{len(self.sent)}"], "dead")
            self.wait_for(f"%DLQ%{self.group}", "dead", count)
            self.end_period()
        due = {one.body for one in self.sent.values() if one.keys != ["waiting"]}
        until(lambda: due <= set(self.call("delivered")), "every delivery", interval=0.2)
        self.delivered = self.call("delivered")

    def describe(self, message: dict[str, Any]) -> Found:
        sent = self.sent[message["body"]]
        return Found(
            body=message["body"],
            topic=message["topic"],
            keys=message["keys"],
            retries=message["retries"],
            has_its_id=message["id"] == sent.id,
            has_its_offset_id=message["offset_id"] == sent.offset_id,
            period=bisect.bisect(self.marks_ms, message["stored_ms"]) - 1,
        )

    def ask(self, kind: str, subject: str, *words: object) -> None:
        self.answers[Question(kind, subject)] = [self.describe(message) for message in self.call(*words)]

    def ask_by_key(self, kind: str, topic: str, key: str, limit: int, periods: range | None = None) -> None:
        marks_ms = [*self.marks_ms, FOREVER_MS]
        begin_ms, end_ms = (marks_ms[periods.start], marks_ms[periods.stop]) if periods else (0, FOREVER_MS)
        self.ask(kind, f"{key[:20]}, limit {limit}, periods {periods}", "query", topic, key, limit, begin_ms, end_ms)

    def some_periods(self) -> range:
        return range(*sorted(self.dice.sample(range(len(self.marks_ms) + 1), 2)))

    def ask_by_ids(self, sent: Sent) -> None:
        delivery = self.delivered[sent.body]
        self.answers[Question("the delivery", sent.body)] = [self.describe(delivery)]
        self.ask("by id", sent.body, "view", self.topic, sent.id)
        self.ask("all copies by id", sent.body, "copies", self.topic, sent.id)
        for owner, offset_id in ("producer", sent.offset_id), ("consumer", delivery["offset_id"]):
            self.ask(f"by the {owner}'s offset id", sent.body, "view", self.topic, offset_id)
            if self.client == "4.9":
                self.ask(f"by the {owner}'s offset id alone", sent.body, "view", "-", offset_id)
        words = "query", self.topic, sent.keys[-1], 64, delivery["stored_ms"] - 1100, delivery["stored_ms"] + 1100
        around = map(self.describe, self.call(*words))  # ROUNDED_TIMES decides about the other copy of an id.
        self.answers[Question("around the store time", sent.body)] = [one for one in around if one.body == sent.body]

    def ask_all(self) -> None:
        for key in *KEYS, "filler-9", "never-sent":
            for limit in LIMITS:
                self.ask_by_key("by key", self.topic, key, limit)
                self.ask_by_key("by key and time", self.topic, key, limit, self.some_periods())
        for sent in self.sent.values():
            if sent.body in self.delivered:
                self.ask_by_ids(sent)
        self.ask("by id", "an id that nobody has", "view", self.topic, "F" * 32)
        self.ask_by_key("a waiting timer", self.topic, "waiting", 64)
        dead_letters = f"%DLQ%{self.group}"
        for limit in LIMITS:
            self.ask_by_key("dead letters", dead_letters, "dead", limit)
            self.ask_by_key("dead letters", dead_letters, "dead", limit, self.some_periods())
        for sent in self.sent.values():
            if sent.body.endswith("dead"):
                self.ask("dead letters", sent.body, "view", dead_letters, sent.id)
        for key in "retrying", "dead", KEYS[0]:
            self.ask_by_key("retries", f"%RETRY%{self.group}", key, 64)

    def play(self) -> None:
        self.send_all()
        self.ask_all()


def apply_listed_differences(question: Question, answer: list[Found], run: Run) -> list[Found]:
    """Turn RocketMQ's answer into the one that the manual promises for Holdfast."""
    if question.kind == "a waiting timer":
        assert not answer, WAITING
        [waiting] = (one for one in run.sent.values() if one.keys == ["waiting"])
        return [Found(waiting.body, run.topic, "waiting", 0, True, True, PERIODS)]
    if question.kind == "retries":  # PAST_RETRIES: the retry that waits is the one after RocketMQ's last.
        answer = [
            replace(one, retries=one.retries + 1, period=PERIODS) for one in answer if one.body.endswith("retrying")
        ]
    if "producer's offset id" in question.kind and run.sent[question.subject].is_delayed:
        answer = run.answers[Question(question.kind.replace("producer", "consumer"), question.subject)]
    return [  # SECOND_OFFSET_ID
        replace(one, has_its_offset_id=True) if run.sent[one.body].is_delayed or one.topic != run.topic else one
        for one in answer
    ]


def compare(ours: Run, theirs: Run) -> bool:
    """Print the first difference of each kind of question, and how many there are."""
    assert ours.answers.keys() == theirs.answers.keys()
    differences: collections.Counter[str] = collections.Counter()
    for question, answer in ours.answers.items():
        expected = apply_listed_differences(question, theirs.answers[question], theirs)
        if answer != expected:
            if question.kind not in differences:
                print(
                    f"{question}\n  Holdfast: {len(answer)}, {answer[:2]}\n  RocketMQ: {len(expected)}, {expected[:2]}"
                )
            differences[question.kind] += 1
    found = sum(map(len, theirs.answers.values()))
    print(f"{ours.topic}: {len(ours.answers)} questions, {found} messages; differences: {dict(differences)}")
    return not differences


def main() -> bool:
    enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = str(Path.cwd())
    for row in WAITING, SECOND_OFFSET_ID, ROUNDED_TIMES, PAST_RETRIES:
        assert f"\n| {row} |" in MANUAL.read_text(), f"the manual does not list: {row}"
    programs = {client: [*java(tool, "Queries.java"), "Queries"] for client, tool in CLIENTS.items()}
    start_cluster("--nodes", "1")
    cli("cluster", "upgrade")
    pairs = []
    with contextlib.ExitStack() as stack:
        start_rocketmq(stack)
        for client, program in programs.items():
            servers = address(), ROCKETMQ
            agents = {at: stack.enter_context(contextlib.closing(Agent(*program, at))) for at in servers}
            for seed in sys.argv[1:] or "123":
                pairs.append([Run(int(seed), client, server, agent) for server, agent in agents.items()])
        runs = [run for pair in pairs for run in pair]
        with ThreadPoolExecutor(len(runs)) as pool:
            list(pool.map(Run.play, runs))
    results = [compare(*pair) for pair in pairs]
    return all(results)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
