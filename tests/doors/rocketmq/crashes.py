#!/usr/bin/env python3
"""Transactions while producers, gateways and the leader are killed at random.

Every committed message must arrive once in each group, no other one ever, and each transaction that its producer left
open must be checked. A producer dies by dropping its connection and all that it knows; `database` is what survives.
The seed decides what each transaction does and when a process is killed, but not how the threads interleave.

usage: HOLDFAST_BUILD=build [HOLDFAST_LONG=1] tests/doors/rocketmq/crashes.py [SEED]
"""

import collections
import concurrent.futures
import os
import random
import sys
import tempfile
import threading
import time

from processes import BUILD, Servers

# isort: split
import behaviour
from behaviour import OK, Topic, holdfast, shown_topic
from frames import Connection, framed
from support import PATIENCE

COUNT, KILLS = (10000, 40) if os.environ.get("HOLDFAST_LONG") else (600, 6)
SEED = int(sys.argv[1]) if len(sys.argv) > 1 else 1
PRODUCERS, GROUPS = 8, ("billing", "shipping", "audit")
COMMIT, ROLLBACK = 1, 2
TOPIC = {"name": "payments"}
UNAVAILABLE = 50400

database = {}  # the outcome of each local transaction that has ended
left_open, checked, begun = set(), set(), []
counts = collections.Counter()
finished = threading.Event()


class Producer:
    def __init__(self, cluster, number):
        self.cluster, self.random, self.connection = cluster, random.Random(f"{SEED} {number}"), None
        self.die()

    def disconnect(self):
        if self.connection:
            self.connection.file.close()
            self.connection.socket.close()
        self.connection = None

    def die(self):
        self.disconnect()
        self.headers = {"x-mq-client-id": f"producer-{self.random.getrandbits(64)}"}

    def connect(self):
        while not self.connection:
            assert not finished.is_set(), "the test has ended"
            try:
                self.connection = Connection(self.cluster.address(self.random.randrange(2)))
                self.stream = self.connection.telemetry([TOPIC], self.headers)
            except OSError:
                self.disconnect()
                time.sleep(0.02)

    def call(self, name, request, answer, values, die=False):
        """Repeated on any gateway until it has a response. A producer that dies does not wait for it."""
        while True:
            self.connect()
            try:
                stream = self.connection.begin(name, framed(request, values), headers=self.headers)
                if die:
                    return None
                [response] = self.connection.answer(stream, answer)
            except OSError:
                self.disconnect()
                counts["repeated calls"] += 1
                continue
            if response["status"]["code"] != UNAVAILABLE:
                assert response["status"]["code"] == OK, (name, values, response)
                return response
            counts["timeouts"] += 1

    def end(self, transaction, resolution, die=False):
        values = {"topic": TOPIC, "transaction": transaction, "resolution": resolution}
        self.call("EndTransaction", "EndRequest", "Answer", values, die)

    def transact(self, number):
        fate = random.Random(f"{SEED} transaction {number}")
        outcome = fate.choice((COMMIT, COMMIT, ROLLBACK))
        death = fate.choice(("sending", "working", "before the end", "ending", *[None] * 36))
        message = {"topic": TOPIC, "body": b"%d" % number, "properties": {"type": 4, "message_id": f"01{number:032X}"}}
        begun.append(number)
        sent = self.call("SendMessage", "SendRequest", "SendAnswer", {"messages": [message]}, death == "sending")
        database[number] = ROLLBACK if death in ("sending", "working") else outcome
        if death in ("working", "before the end"):
            left_open.add(number)
        elif death != "sending":
            self.end(sent["entries"][0]["transaction"], outcome, death == "ending")
        if death:
            counts["killed producers"] += 1
            self.die()

    def answer_checks(self):
        self.connect()
        try:
            self.connection.ping()
        except OSError:
            self.disconnect()
            return
        for check in filter(None, (command["check"] for command in self.connection.take(self.stream, "Command"))):
            number = int(check["message"]["body"])
            checked.add(number)
            if number in database:  # else its producer still works on it
                self.end(check["transaction"], database[number])

    def run(self, numbers):
        for number in numbers:
            self.transact(number)
            self.answer_checks()
        while not finished.wait(0.05):
            self.answer_checks()


def wait_until(condition, producers):
    end = time.monotonic() + PATIENCE
    while not condition():
        for producer in producers:
            if producer.done():
                producer.result()
        assert time.monotonic() < end, f"stuck after {len(database)} transactions: {shown_topic(TOPIC['name'])}"
        time.sleep(0.05)


def run(cluster):
    chance = random.Random(SEED)
    moments = sorted(chance.sample(range(COUNT - PRODUCERS), KILLS))
    victims = chance.sample(["leader", "gateway"] * (KILLS // 2), KILLS)
    allowed = threading.Semaphore(0)

    def numbers(first):
        """They wait for the kills, so that none of these comes after the last transaction."""
        for number in range(first, COUNT, PRODUCERS):
            while not allowed.acquire(timeout=1):
                assert not finished.is_set(), "the test has ended"
            yield number

    with concurrent.futures.ThreadPoolExecutor(PRODUCERS) as pool:
        producers = [pool.submit(Producer(cluster, n).run, numbers(n)) for n in range(PRODUCERS)]
        try:
            allowed.release(moments[0] + 1)
            for moment, following, victim in zip(moments, [*moments[1:], COUNT], victims, strict=True):
                leader = cluster("leader") if victim == "leader" else None
                wait_until(lambda moment=moment: len(begun) >= moment, producers)
                allowed.release(following - moment)
                if leader:
                    cluster("kill", leader)
                    cluster("start-node", leader)
                else:
                    cluster.replace_gateway(chance.randrange(2))
                counts[f"killed {victim}s"] += 1
            wait_until(lambda: len(database) == COUNT and not shown_topic(TOPIC["name"]).get("undecided"), producers)
        finally:
            finished.set()
        for producer in producers:
            producer.result()


def received(cluster, group):
    connection, bodies = Connection(cluster.address(0)), []
    request = {"group": {"name": group}, "queue": {"topic": TOPIC}, "max": 32, "invisible": {"seconds": 3600}}
    while messages := [m["message"] for m in connection.call("Receive", {**request, "wait": {}}) if m["message"]]:
        bodies += [int(message["body"]) for message in messages]
    return collections.Counter(bodies)


def main():
    print(f"replay: {sys.argv[0]} {SEED}", flush=True)
    behaviour.tool = BUILD / "holdfast"
    with tempfile.TemporaryDirectory() as folder, Servers(folder, "--build", BUILD) as cluster:
        for number in range(2):
            cluster.replace_gateway(number)
        Topic(TOPIC["name"])
        holdfast("topic", "set", "payments", "--check-after", "200ms", "--check-interval", "1s", "--check-max", "1000")
        for group in GROUPS:
            holdfast("group", "create", "payments", group)
        run(cluster)
        committed = collections.Counter(number for number, outcome in database.items() if outcome == COMMIT)
        for group in GROUPS:
            got = received(cluster, group)
            assert got == committed, f"{group}: lost {committed - got}, too many {got - committed}"
        assert left_open and left_open <= checked, left_open - checked
    print(f"{COUNT} transactions, {len(committed)} committed, {len(left_open)} left open, {len(checked)} checked")
    print(dict(counts))


if __name__ == "__main__":
    main()
