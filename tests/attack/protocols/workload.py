"""Producers and workers of every protocol, on shared queues and through two gateways. The nemesis starts this.

usage: python3 workload.py SEED HTTP,GRPC,BEANSTALK...      the ports of each gateway

Prints "ready" once the queues exist. At the end of stdin it drains the queues, judges the history, reports on stderr,
and exits with 1 if a guarantee was broken.
"""

import collections
import contextlib
import itertools
import os
import pathlib
import random
import sys
import threading
import time
import traceback

ROOT = pathlib.Path(__file__).resolve().parents[3]
os.chdir(ROOT)
sys.path.append(str(ROOT / "tests/doors/rocketmq"))

from clients import LEASE, Beanstalk, Http, Mns, Rejected, RocketMq, Sqs, Stream  # noqa: E402
from history import OK, REJECTED, UNKNOWN, Event  # noqa: E402
from judge import judge  # noqa: E402

# Workers that take one message at a time lose most races for JOBS, so they also have a queue of their own.
QUEUES = JOBS, MAIL, TUBE, SMALL, GROUP, FIFO = "jobs", "mail", "tube", "small", "news:readers", "orders.fifo"
TOPICS = {"news": [GROUP, JOBS], "narrow": [SMALL]}
PRODUCERS = [
    (Http, [JOBS, MAIL, TUBE, GROUP, SMALL]),
    (Sqs, [JOBS, MAIL, TUBE, GROUP, SMALL]),
    (Sqs, [FIFO]),
    (Sqs, [FIFO]),
    (Mns, [JOBS, MAIL, TUBE, SMALL]),
    (RocketMq, ["news", "news", "narrow"]),
    (Beanstalk, [JOBS, MAIL, TUBE, SMALL]),
]
WORKERS = [(protocol, JOBS) for protocol in (Http, Stream, Sqs, Mns, Beanstalk)] + [(Mns, MAIL), (Beanstalk, TUBE)]
WORKERS += [(RocketMq, GROUP), (RocketMq, GROUP), (Sqs, GROUP), (Sqs, FIFO), (Sqs, FIFO), (Http, SMALL)]
SENDS_PER_SECOND = 15  # of each producer
DRAIN_SECONDS = 120
SHOWN_MAX = 8

events, crashes = [], []
numbers = itertools.count(1)
draining, drained = threading.Event(), threading.Event()


def body_of(name):
    return f"{name} {'é' + name * (sum(name.encode()) % 40)}"


class Actor(threading.Thread):
    """One client. After a call of unknown outcome it connects to a random gateway."""

    def __init__(self, protocol, gateways, seed):
        super().__init__(daemon=True)
        self.protocol, self.gateways, self.random = protocol, gateways, random.Random(seed)
        self.client = None

    def run(self):
        try:
            self.work()
        except Exception:
            crashes.append(traceback.format_exc())

    def call(self, method, *arguments):
        """Returns the result, and the fields of its event."""
        fields = {"protocol": self.protocol.__name__, "start": time.monotonic(), "outcome": OK}
        result = None
        try:
            self.client = self.client or self.protocol(self.random.choice(self.gateways))
            result = getattr(self.client, method)(*arguments)
        except Rejected as error:
            fields |= {"outcome": REJECTED, "detail": str(error)}
        except OSError as error:
            fields |= {"outcome": UNKNOWN, "detail": str(error)}
        fields["end"] = time.monotonic()
        if fields["outcome"] == UNKNOWN:
            if self.client:
                self.client.close()
            self.client = None
            time.sleep(0.05)
        return result, fields


class Producer(Actor):
    def __init__(self, protocol, targets, *arguments):
        super().__init__(protocol, *arguments)
        self.targets = targets
        self.groups = [f"g{next(numbers)}" for _ in range(3)]

    def work(self):
        while not draining.wait(self.random.expovariate(SENDS_PER_SECOND)):
            target, name = self.random.choice(self.targets), f"m{next(numbers)}"
            if target == FIFO:
                # The deduplication id makes it safe to repeat, and the order depends on it.
                group = self.random.choice(self.groups)
                while self.send(target, name, 0, group) != OK:
                    pass
            else:
                self.send(target, name, self.random.choice([0, 0, 0, 2]), "")

    def send(self, target, name, delay, group):
        _, fields = self.call("send", target, body_of(name), delay, group)
        for queue in TOPICS.get(target, [target]):
            events.append(Event("send", queue, name, seconds=delay, group=group, **fields))
        return fields["outcome"]


class Worker(Actor):
    def __init__(self, protocol, queue, *arguments):
        super().__init__(protocol, *arguments)
        self.queue = queue

    def work(self):
        while not drained.is_set():
            messages, fields = self.call("receive", self.queue)
            if fields["outcome"] == REJECTED:
                raise AssertionError(f"{self.protocol.__name__}: a receive was rejected: {fields['detail']}")
            fields["start"] = getattr(self.client, "leased_since", fields["start"])
            fields |= {"call": next(numbers), "seconds": LEASE, "revocable": self.protocol.leases_end_with_connection}
            held = []
            for body, receipt in messages or []:
                name = body.split()[0]
                intact = body == body_of(name)
                held.append(
                    (Event("delivery", self.queue, name, lease=next(numbers), intact=intact, **fields), receipt)
                )
            events.extend(delivery for delivery, _ in held)
            connection = self.client
            for delivery, receipt in held:
                if self.protocol.leases_end_with_connection and self.client is not connection:
                    break
                if not self.process(delivery, receipt) and self.queue == FIFO:
                    break  # the messages behind it come again
            if self.queue == SMALL:
                draining.wait(0.3)  # slower than its producers, so that sends are rejected

    def process(self, delivery, receipt):
        """Returns whether the message was acked."""
        choice = 100 if draining.is_set() else self.random.randrange(100)
        if choice < 2:
            return False  # forgotten
        if choice < 20:
            self.settle("release", delivery, receipt)
            return False
        if choice < 40:
            receipt = self.settle("extend", delivery, receipt)[0]
        elif choice == 40 and self.random.randrange(4) == 0:
            draining.wait(LEASE + 1)  # a job that outlasts its lease
        return bool(receipt) and self.settle("ack", delivery, receipt)[1] == OK

    def settle(self, kind, delivery, receipt):
        result, fields = self.call(kind, self.queue, receipt)
        events.append(Event(kind, self.queue, delivery.name, lease=delivery.lease, **fields))
        still_held = kind == "extend" and fields["outcome"] == OK
        if self.protocol is Beanstalk and fields["outcome"] != UNKNOWN and not still_held:
            delivery.revocable = False  # its connection was open until the lease ended
        return result, fields["outcome"]


def create_queues(gateway):
    with contextlib.closing(Http(gateway)) as api, contextlib.closing(Sqs(gateway)) as sqs:
        for queue in (JOBS, MAIL, TUBE, SMALL, GROUP):
            limit = {"max_messages": 5} if queue == SMALL else {}
            api.call("queue-create", queue=queue, attributes={"lease": f"{LEASE}s", **limit})
        for topic, queues in TOPICS.items():
            api.call("topic-create", topic=topic)
            for queue in queues:
                api.call("topic-subscribe", topic=topic, queue=queue)
        sqs.call("CreateQueue", QueueName=FIFO, Attributes={"FifoQueue": "true"})


def drain(gateway, producers):
    """Wait until the queues are empty; returns how many messages each has stored."""
    deadline = time.monotonic() + DRAIN_SECONDS
    draining.set()
    for producer in producers:
        producer.join(deadline - time.monotonic())
    while True:
        with contextlib.closing(Http(gateway)) as api, contextlib.suppress(OSError):
            # The topics first: a timer that they route meanwhile is then counted in its queues.
            timers = any(api.call("topic-show", topic=topic)["topics"][0].get("scheduled") for topic in TOPICS)
            stats = {queue: api.call("stats", queue=queue)["queue_infos"][0] for queue in QUEUES}
            if not timers and all(counts.get("sent", 0) == counts.get("acked_total", 0) for counts in stats.values()):
                return {queue: counts.get("sent", 0) for queue, counts in stats.items()}
            assert time.monotonic() < deadline, f"the queues were not drained: {stats} {crashes}"
        assert time.monotonic() < deadline + 10, "the gateway does not answer"
        time.sleep(0.2)


def report(history, stored):
    """Returns the number of violations."""
    counts = collections.Counter((event.protocol, event.kind, event.outcome) for event in history)
    violations = [(crash, []) for crash in crashes] + list(judge(history, stored))
    print("checked (confirmed/unknown/rejected):", file=sys.stderr)
    for protocol in sorted({protocol.__name__ for protocol, _ in WORKERS}):
        kinds = ["ack", "release", "extend"] + ["send"] * (protocol != "Stream")
        figures = (f"{k} {'/'.join(str(counts[protocol, k, o]) for o in (OK, UNKNOWN, REJECTED))}" for k in kinds)
        print(f"  {protocol}: {'; '.join(figures)}", file=sys.stderr)
        for kind in {"send", "ack"} & set(kinds):
            if not counts[protocol, kind, OK]:
                violations.append((f"no {kind} through {protocol} succeeded", []))
    for what, shown in violations[:SHOWN_MAX]:
        print("VIOLATION: " + what, *shown, sep="\n  ", file=sys.stderr)
    return len(violations)


def main():
    seeds = itertools.count(int(sys.argv[1]) * 100)
    gateways = [
        dict(zip(("http", "grpc", "beanstalk"), map(int, ports.split(",")), strict=True)) for ports in sys.argv[2:]
    ]
    create_queues(gateways[0])
    producers = [Producer(protocol, targets, gateways, next(seeds)) for protocol, targets in PRODUCERS]
    workers = [Worker(protocol, queue, gateways, next(seeds)) for protocol, queue in WORKERS]
    for actor in workers + producers:
        actor.start()
    print("ready", flush=True)
    sys.stdin.read()
    stored = drain(gateways[0], producers)
    drained.set()
    for worker in workers:
        worker.join(0 if worker.protocol is Stream else DRAIN_SECONDS)
    return 1 if report(list(events), stored) else 0


if __name__ == "__main__":
    sys.exit(main())
