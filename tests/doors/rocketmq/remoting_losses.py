#!/usr/bin/env python3
"""Remoting consumers lose nothing, get nothing early and keep the order, through two gateways on three nodes. A tenth
of the pull responses is lost, and consumers, gateways and the leader are killed.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_losses.py [MESSAGES [SEED]]

With the planted fault commit_trusted (tests/mutants), it reports lost messages.
"""

import collections
import contextlib
import os
import random
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import remoting
from processes import BUILD, Gateway, Servers
from support import api, until

MESSAGES = int(sys.argv[1]) if len(sys.argv) > 1 else 100_000
SEED = int(sys.argv[2]) if len(sys.argv) > 2 else 1
TOPICS = PLAIN, ORDERED = "plain", "ordered"
QUEUES = 4  # of each topic; each has one producer
BATCH = 25
EACH = MESSAGES // (len(TOPICS) * QUEUES * BATCH) * BATCH
CLOCK_ERROR_MS = 10  # see "Clocks" in docs/semantics.md

handled: dict[tuple[str, int], set[int]] = {(topic, queue): set() for topic in TOPICS for queue in range(QUEUES)}
counts: collections.Counter[str] = collections.Counter()
violations: list[str] = []
calm, done = threading.Event(), threading.Event()


def produce(addresses: list[str], topic: str, queue: int) -> None:
    chance, connection = random.Random(f"{SEED} {topic} {queue}"), None
    for first in range(0, EACH, BATCH):
        due = int(time.time() * 1000) + 2000 if topic == PLAIN and chance.random() < 0.1 else 0
        messages = [(b"%d %d %d" % (queue, n, due), {"TIMER_DELIVER_MS": due}) for n in range(first, first + BATCH)]
        while not done.wait(0.1):
            try:
                connection = connection or remoting.Connection(chance.choice(addresses))
                fields = {"a": "senders", "b": topic, "e": queue}
                if connection.call(remoting.SEND_BATCH, fields, remoting.batch(messages)).code == 0:
                    break
            except OSError:
                connection = None


def handle(topic: str, record: remoting.Record) -> None:
    queue, number, due = map(int, record.body.split())
    seen = handled[topic, queue]
    if topic == ORDERED and number > 0 and number - 1 not in seen:
        violations.append(f"out of order: {number} of queue {queue}")
    counts["repeated"] += number in seen
    seen.add(number)


class Consumer:
    """Keeps its offsets and unfinished messages when it changes gateways, as the real clients do."""

    def __init__(self, topic: str, chance: random.Random) -> None:
        self.topic, self.chance = topic, chance
        self.name = str(chance.random())
        self.offset = self.commit = 0
        self.unfinished: list[remoting.Record] = []

    def work(self) -> None:
        for _ in range(self.chance.randint(len(self.unfinished) // 2, len(self.unfinished) + 1)):
            if self.unfinished:
                at = 0 if self.topic == ORDERED else self.chance.randrange(len(self.unfinished))
                handle(self.topic, self.unfinished.pop(at))
        self.commit = max(self.commit, self.unfinished[0].offset if self.unfinished else self.offset)

    def pull(self, connection: remoting.Connection) -> None:
        response = connection.response(connection.begin_pull("g", self.topic, 0, self.offset, self.commit, 32, 1))
        if response.code == remoting.OFFSET_MOVED:
            self.unfinished, self.offset = [], 0
            raise ConnectionError("it starts again")
        if response.code not in (0, remoting.NO_MESSAGE):
            time.sleep(0.1)
        elif response.body and self.chance.random() < 0.1:
            counts["lost responses"] += 1
        else:
            records = remoting.records(response.body)
            if any(int(r.body.split()[2]) > time.time() * 1000 + CLOCK_ERROR_MS for r in records):
                violations.append("a message came early")
            self.unfinished += records
            self.offset = int(response.fields["nextBeginOffset"])

    def run(self, address: str) -> bool:
        """Returns whether it was killed."""
        with contextlib.suppress(OSError), contextlib.closing(remoting.Connection(address)) as connection:
            connection.client_id = self.name
            connection.heartbeat({"g": {self.topic: "*"}})
            if self.topic == ORDERED and not connection.lock("g", self.topic, [0]):
                return False
            if self.offset == 0:
                lane = {"consumerGroup": "g", "topic": self.topic, "queueId": 0}
                self.offset = self.commit = int(connection.call(remoting.QUERY_OFFSET, lane).fields.get("offset", 0))
            while not done.is_set():
                self.pull(connection)
                if self.unfinished and not calm.is_set() and self.chance.random() < 0.004:
                    counts["killed consumers"] += 1
                    return True
                self.work()
        return False


def consume(addresses: list[str], topic: str, number: int) -> None:
    chance = random.Random(f"{SEED} consumer {topic} {number}")
    consumer = Consumer(topic, chance)
    while not done.wait(0.05):
        if consumer.run(chance.choice(addresses)):
            consumer = Consumer(topic, chance)


def is_drained() -> bool:
    with contextlib.suppress(KeyError):  # an error, for lack of a leader
        timers = api("topic-show", topic=PLAIN)["topics"][0].get("scheduled")
        queues = [api("queue-show", queue=f"{topic}:g")["queue_infos"][0] for topic in TOPICS]
        return not timers and all(queue["sent"] == queue.get("acked_total") for queue in queues)
    return False


def create_groups(servers: Servers) -> None:
    os.environ["GATEWAY"] = servers("gateway")
    commands = ["cluster upgrade"]
    for topic in TOPICS:
        commands += [f"topic create {topic}", f"group create {topic} g"]
    for command in commands:
        subprocess.run([BUILD / "holdfast", *command.split()], check=True, stdout=subprocess.DEVNULL)


def main() -> int:
    print(f"to replay: {sys.argv[0]} {MESSAGES} {SEED}", flush=True)
    chance = random.Random(SEED)
    with tempfile.TemporaryDirectory() as folder, Servers(folder, "--build", BUILD) as servers:
        addresses = [f"127.0.0.1:{servers.port + 4 + number}" for number in range(2)]
        create_groups(servers)

        def start_gateway(number: int) -> None:
            servers.kill_gateway(number)
            servers.gateways[number] = Gateway(
                "--remoting-listen", addresses[number], program=BUILD / "holdfast-gateway"
            )

        start_gateway(0)
        start_gateway(1)
        with ThreadPoolExecutor(32) as pool:
            try:
                consumers = [pool.submit(consume, addresses, topic, n) for topic in TOPICS for n in range(3)]
                producers = [pool.submit(produce, addresses, *key) for key in handled]
                while not all(producer.done() for producer in producers):
                    time.sleep(chance.uniform(3, 9))
                    if counts["killed gateways"] <= counts["killed leaders"]:
                        start_gateway(chance.randrange(2))
                        counts["killed gateways"] += 1
                    else:
                        leader = servers("leader")
                        servers("kill", leader)
                        servers("start-node", leader)
                        counts["killed leaders"] += 1
                calm.set()
                until(is_drained, "the queues are empty", 900)
            finally:
                done.set()
            for task in consumers + producers:
                task.result()
    lost = sum(EACH - len(seen) for seen in handled.values())
    print(f"{EACH * len(handled)} messages, {lost} lost, {len(violations)} early or out of order; {dict(counts)}")
    print(*violations[:10], sep="\n")
    return 1 if lost or violations else 0


if __name__ == "__main__":
    sys.exit(main())
