#!/usr/bin/env python3
"""The steps of docs/moving.md from a real RocketMQ and back, for every kind of consumer at once.

usage: HOLDFAST_BUILD=build tests/doors/moving/from_rocketmq.py

A producer keeps sending, and some messages keep failing on RocketMQ. Witnesses stay there, so that each forwarded
message can be compared with what RocketMQ delivers. It listens on every address, so everything runs in a network
namespace that has only loopback.
"""

import atexit
import collections
import contextlib
import json
import os
import shlex
import subprocess
import time
import unittest
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from steps import KEYS, Page, Producer

# isort: split
import remoting
from jobs import JAVA_OPTIONS, Jobs, tool
from remoting_compare import (
    ROCKETMQ,
    ROCKETMQ_BROKER,
    Agent,
    consumers,
    enter_namespace,
    start_rocketmq,
    wait_for_route,
)
from remoting_rules import address, count, other_gateway
from support import ROOT, cli, enter_temporary_folder, rows, start_cluster, until

ROCKETMQ_GRPC = "127.0.0.1:8081"
UPDATE_BROKER = 25
REMOTING_TOPICS = ("orders", "refunds", "prices", "shop/orders")
GRPC_TOPICS = ("pay", "payback", "bank/transfers")
TOPICS = REMOTING_TOPICS + GRPC_TOPICS
BACKLOG = 2 * KEYS * len(TOPICS)  # two messages for each key of each topic


class Group(NamedTuple):
    name: str
    kind: str
    topics: tuple[str, ...]

    @property
    def is_grpc(self) -> bool:
        return self.topics[0] in GRPC_TOPICS

    @property
    def is_ordered(self) -> bool:
        return self.kind in ("orderly", "lite", "fifo")

    @property
    def old_name(self) -> str:
        return "shop%" * self.topics[0].startswith("shop/") + self.name

    @property
    def queues(self) -> list[str]:
        return [f"{topic}:{self.name}" for topic in self.topics]

    @property
    def dead_results(self) -> tuple[str, ...]:
        """The ends of the bodies that become its dead letters. In an unordered group, `fail` is retried for ever."""
        if self.kind in ("lite", "broadcasting"):
            return ()
        return ("dead", "fail") if self.is_ordered else ("dead",)


SHARING = (
    Group("mail", "concurrent", ("orders", "refunds")),
    # Its retry topic has the name that the retries of mail would have if that group consumed by POP.
    Group("mail_orders", "concurrent", ("orders",)),
    Group("ledger", "orderly", ("orders", "refunds")),
    Group("report", "lite", ("orders", "refunds")),
    Group("shop-mail", "concurrent", ("shop/orders",)),
    Group("shop-ledger", "orderly", ("shop/orders",)),
    Group("receipts", "push", ("pay", "payback")),
    Group("audit", "simple", ("pay", "payback")),
    Group("balance", "fifo", ("pay", "payback")),
    Group("bank-receipts", "push", ("bank/transfers",)),
)
BROADCASTING = (Group("cache", "broadcasting", ("orders", "prices")),)
GROUPS = SHARING + BROADCASTING
WITNESSES = (
    Group("witness", "concurrent", ("orders", "refunds", "prices")),
    Group("shop-witness", "concurrent", ("shop/orders",)),
    Group("grpc-witness", "push", ("pay", "payback")),
    Group("bank-witness", "push", ("bank/transfers",)),
)


class Sent(NamedTuple):
    broker: str
    topic: str
    due_ms: int


class Delivery(NamedTuple):
    group: Group
    broker: str
    at_ms: int
    is_done: bool
    fields: dict[str, str]

    @property
    def body(self) -> str:
        return self.fields["getBody"]


deliveries: list[Delivery] = []


class Recorder(Jobs):
    def __init__(self, group: Group, broker: str) -> None:
        super().__init__(group.is_ordered)
        self.group, self.broker = group, broker

    def note(self, _: str, text: str) -> None:
        deliveries.append(Delivery(self.group, self.broker, *json.loads(text)))


def differences_of(old: Delivery, new: Delivery) -> set[str]:
    """Without the two cases that the page describes in words."""
    names = {name for name in old.fields.keys() | new.fields.keys() if old.fields.get(name) != new.fields.get(name)}
    if "TIMER_DELAY_SEC" in old.fields:
        assert int(new.fields["TIMER_DELIVER_MS"]) <= new.at_ms, new
        names.remove("TIMER_DELIVER_MS")
    if new.group.kind == "orderly" and new.body.endswith(new.group.dead_results):
        assert int(new.fields["getBornTimestamp"]) >= int(old.fields["getBornTimestamp"]), new
        names.discard("getBornTimestamp")
    return names


def old_topic(topic: str) -> str:
    """RocketMQ's proxy ignores the namespace."""
    return topic.split("/")[-1] if topic in GRPC_TOPICS else topic.replace("/", "%")


def call_rocketmq(code: int, fields: remoting.Fields, body: bytes = b"") -> remoting.Frame:
    with contextlib.closing(remoting.Connection(ROCKETMQ_BROKER)) as connection:
        response = connection.call(code, fields, body)
    assert response.code == 0, response
    return response


def set_old_group(group: Group, retries: int) -> None:
    """A remoting consumer has its own limit of retries."""
    policy = {"type": "CUSTOMIZED", "customizedRetryPolicy": {"next": [3000] * 20}}
    settings = {"groupName": group.old_name, "retryMaxTimes": retries, "groupRetryPolicy": policy}
    call_rocketmq(
        remoting.UPDATE_GROUP, {}, json.dumps(settings | {"consumeMessageOrderly": group.kind == "fifo"}).encode()
    )


def count_old_dead_letters(group: Group) -> int:
    return int(call_rocketmq(remoting.MAX_OFFSET, {"topic": f"%DLQ%{group.old_name}", "queueId": 0}).fields["offset"])


def for_each(groups: Iterable[Group], action: Callable[[Group], None]) -> None:
    with ThreadPoolExecutor(len(GROUPS)) as pool:
        list(pool.map(action, groups))


def wait_until_none(find: Callable[[], list[str]], what: str) -> None:
    try:
        until(lambda: not find(), what, interval=0.5)
    except AssertionError as error:
        raise AssertionError(f"{error}: {find()}") from None
    print(time.strftime("%X"), what, flush=True)


class Move:
    def __init__(self, programs: Agent) -> None:
        self.programs = programs
        self.sent: dict[str, Sent] = {}
        self.page = Page(
            "From RocketMQ",
            OLD=ROCKETMQ,
            NEW=address(),
            TOPICS=" ".join(TOPICS),
            QUEUES=" ".join(queue for group in SHARING for queue in group.queues),
            FIFO=" ".join(queue for group in SHARING if group.kind == "fifo" for queue in group.queues),
        )
        self.page.prelude += self.page.take("forward()")

    # ---- the programs ----

    def start(self, broker: str, groups: Iterable[Group]) -> None:
        def start_one(group: Group) -> None:
            consumers[f"{broker}-{group.name}"] = Recorder(group, broker)
            self.programs("consume", f"{broker}-{group.name}", broker, group.kind, group.name, *group.topics)

        for_each(groups, start_one)

    def stop(self, broker: str, groups: Iterable[Group]) -> None:
        for_each(groups, lambda group: self.programs("stop", f"{broker}-{group.name}"))

    def send(self, sent: Sent, body: str, way: str, value: object) -> None:
        protocol = "grpc" if sent.topic in GRPC_TOPICS else "remoting"
        self.programs("send", sent.broker, protocol, sent.topic, body, way, value)
        self.sent[body] = sent

    def stream_to(self, broker: str) -> Callable[[str], None]:
        """The producer's messages go to each topic in turn."""

        def send(body: str) -> None:
            key, number = body.split(":")[:2]
            self.send(Sent(broker, TOPICS[int(number) % len(TOPICS)], 0), body, "ordered", key)

        return send

    def send_failing(self, result: str, topics: Iterable[str] = TOPICS) -> None:
        """They share their key with ordered messages, which they must not hold up in Holdfast."""
        for topic in topics:
            self.send(Sent("old", topic, 0), f"{topic}-{result}", "ordered", 0)

    def schedule(self, broker: str, seconds: int) -> None:
        """RocketMQ rounds a due time down to the second, so these are due just before the next one."""
        for topic in TOPICS:
            due_ms = int(time.time() + seconds) * 1000 + 999
            self.send(Sent(broker, topic, due_ms), f"timer-{len(self.sent)}", "at", due_ms)

    def schedule_in_other_ways(self) -> None:
        for way, value, seconds in ("DELAY", 2, 5), ("TIMER_DELAY_SEC", 5, 5), ("transaction", 0, 0):
            self.send(Sent("old", "orders", int(time.time() + seconds) * 1000), f"by-{way}", way, value)

    # ---- what they have seen ----

    def owed(self, group: Group, ending: str | tuple[str, ...] = "") -> list[str]:
        return [body for body, sent in list(self.sent.items()) if sent.topic in group.topics and body.endswith(ending)]

    def missing(self, groups: Iterable[Group], is_wanted: Callable[[Group, str], bool]) -> list[str]:
        done = {(one.group, one.body) for one in deliveries if one.is_done}
        wanted = ((group, body) for group in groups for body in self.owed(group) if is_wanted(group, body))
        return [f"{group.name}: {body}" for group, body in wanted if (group, body) not in done]

    def lacking_dead_letters(self) -> list[str]:
        return [one.name for one in SHARING if count_old_dead_letters(one) < len(self.owed(one, one.dead_results))]

    def not_yet_failed(self) -> list[str]:
        """A message has been through a retry topic when it has failed twice."""
        failures = collections.Counter((one.group, one.body) for one in deliveries if not one.is_done)
        wanted = [(group, body, 2) for group in SHARING if group.dead_results for body in self.owed(group, "fail")]
        wanted += [(group, body, 1) for group in SHARING if group.kind == "lite" for body in self.owed(group, "stuck")]
        return [f"{group.name}: {body}" for group, body, times in wanted if failures[group, body] < times]

    # ---- the steps ----

    def fill_rocketmq(self) -> None:
        """RocketMQ gets dead letters, messages that will keep failing, and a backlog that grows."""
        for topic in map(old_topic, TOPICS):
            queues = {"readQueueNums": KEYS, "writeQueueNums": KEYS, "perm": 6, "topicFilterType": "SINGLE_TAG"}
            call_rocketmq(remoting.CREATE_TOPIC, {"topic": topic, "defaultTopic": "TBW102", "order": "false"} | queues)
            wait_for_route(topic)
        for group in GROUPS + WITNESSES:
            set_old_group(group, retries=1)
        self.start("old", GROUPS + WITNESSES)
        self.send_failing("dead")
        wait_until_none(self.lacking_dead_letters, "RocketMQ has dead letters")
        self.stop("old", SHARING)
        for group in SHARING:
            set_old_group(group, retries=1 if group.is_ordered else 1000)
        self.send_failing("fail", [topic for topic in TOPICS if topic != "payback"])
        self.producer = Producer(self.stream_to("old"))
        self.schedule("old", 3)
        self.producer.wait_for(BACKLOG)

    def switch_programs(self) -> None:
        self.page.run("queue pause")
        self.start("new", GROUPS)
        for topic in BROADCASTING[0].topics:
            until(lambda topic=topic: f"{topic}:.b-" in cli("queue", "list"), "a broadcasting consumer", interval=0.5)
        self.producer.move(self.stream_to("new"))
        self.schedule("new", 3)
        self.producer.wait_for(BACKLOG)

    def finish_old_backlog(self) -> None:
        """The old consumers are this late, so that new messages would overtake their backlog without pause and wait."""
        log = Path("wait.log")
        with ThreadPoolExecutor() as pool, log.open("w") as output:
            waiting = pool.submit(self.page.run, "forward wait", output)
            until(lambda: waiting.done() or "messages left" in log.read_text(), "the wait begins", interval=0.2)
            self.start("old", SHARING)
            waiting.result()

        def is_old_backlog(_: Group, body: str) -> bool:
            return self.sent[body].broker == "old" and body.endswith(":ok")

        unfinished = self.missing([group for group in SHARING if group.is_ordered], is_old_backlog)
        assert not unfinished, unfinished
        assert "of orders are left out: [witness]" in log.read_text(), log.read_text()
        wait_until_none(self.not_yet_failed, "messages keep failing")
        call_rocketmq(UPDATE_BROKER, {}, b"enableRetryTopicV2=true")  # New retry topics get the other form of name.
        self.send_failing("fail", ["payback"])
        self.send_failing("stuck", ["refunds"])  # The groups of this topic are then owed different messages.
        wait_until_none(lambda: self.not_yet_failed() + self.lacking_dead_letters(), "more messages keep failing")
        wait_for_route("%RETRY%receipts_pay")
        wait_for_route("%RETRY%receipts+payback")
        wait_until_none(
            lambda: self.missing(SHARING, lambda g, b: g.kind != "lite" and "stuck" in b), "the others go on"
        )
        wait_until_none(lambda: self.missing(BROADCASTING, is_old_backlog), "the broadcasting consumer has caught up")
        self.stop("old", SHARING)
        self.stop("old", BROADCASTING)

    def wait_for_forwarder(self) -> None:
        known = set(self.sent)  # The producer goes on.
        wait_until_none(
            lambda: self.missing(GROUPS, lambda group, body: body in known and not body.endswith(group.dead_results)),
            "all but the dead letters have arrived",
        )

    def forward(self) -> None:
        """Some scheduled messages come due before the forwarder starts, and some while it runs."""
        self.schedule("old", 1)
        self.schedule_in_other_ways()
        self.page.run("queue resume")
        self.page.repeat()
        # The first forwarder has the libraries of RocketMQ 4.9, and a gateway that is down when it starts.
        errors = Path("java8/errors")
        errors.touch()
        with self.page.start("forward messages", f"cd java8; ROCKETMQ_HOME=.; NEW={address(4)}; exec 2>>errors"):
            until(lambda: "will try again" in errors.read_text(), "the forwarder finds no gateway", interval=0.5)
            with other_gateway():
                self.wait_for_forwarder()
        with self.page.start("forward messages"):
            self.schedule("old", 15)
            self.page.run("forward dead-letters")
            self.wait_for_forwarder()
        self.check_dead_letters()
        self.page.run("failed retry")

    def move_back(self) -> None:
        self.start("old", BROADCASTING)
        self.producer.move(self.stream_to("old"))
        self.schedule("new", 10)
        self.page.run("queue show")
        self.start("old", SHARING)
        self.producer.wait_for(BACKLOG)
        self.producer.stop()
        wait_until_none(lambda: self.missing(GROUPS, lambda *_: True), "every message has arrived")

    # ---- the checks ----

    def check_dead_letters(self) -> None:
        for group in SHARING:
            for topic, queue in zip(group.topics, group.queues, strict=True):
                parked = sorted(row["body"] for row in rows("peek", queue, "--state", "parked"))
                assert parked == [f"{topic}-{result}" for result in group.dead_results], (queue, parked)
                assert count(queue, "dead") == len(parked), queue

    def check_deliveries(self) -> None:
        for one in deliveries:
            sent = self.sent[one.body]
            assert sent.topic in one.group.topics and one.fields["getTopic"] == sent.topic.split("/")[-1], one
            assert one.broker == "old" or one.at_ms >= sent.due_ms, ("early", one, sent)
        for group in SHARING:
            done = [one.body for one in deliveries if one.group == group and one.is_done]
            repeated = [body for body, times in collections.Counter(done).items() if times > 1]
            print(f"{group.kind} {group.name}: {len(done)} messages, repeated: {repeated}")
            # An unordered gRPC consumer that stops can drop its last acks, and RocketMQ then retries those messages.
            assert not repeated or (group.is_grpc and not group.is_ordered)
            highest: dict[tuple[str, str], int] = {}
            for body in (body for body in done if group.is_ordered and body.endswith(":ok")):
                key, number = body.split(":")[:2]
                assert int(number) > highest.get((self.sent[body].topic, key), 0), ("out of order", group, body)
                highest[self.sent[body].topic, key] = int(number)

    def check_fields(self) -> None:
        """A forwarded message is compared with its deliveries on RocketMQ: to a witness, and to its own group."""
        forwarded = [one for one in deliveries if one.broker == "new" and self.sent[one.body].broker == "old"]
        bodies = {one.body for one in forwarded}
        wait_until_none(lambda: self.missing(WITNESSES, lambda _, body: body in bodies), "the witnesses have seen them")
        differences: dict[str, tuple[object, ...]] = {}
        for new in forwarded:
            for old in deliveries:
                if old.broker == "old" and old.body == new.body and old.group in (new.group, *WITNESSES):
                    for name in differences_of(old, new):
                        differences[name] = (new.group.name, new.body, old.fields.get(name), new.fields.get(name))
                        assert not new.group.is_grpc or name == "getDeliveryAttempt", (name, differences[name])
        print(f"{len(forwarded)} deliveries were forwarded")
        unlisted = {name: example for name, example in differences.items() if name not in self.page.differences()}
        assert not unlisted, "\n".join(map(str, sorted(unlisted.items())))
        assert self.page.differences() == differences.keys(), self.page.differences() - differences.keys()

    def check_history(self) -> None:
        """Each topic's last timer on RocketMQ was owed to all its groups."""
        last = {sent.topic: body for body, sent in self.sent.items() if sent.broker == "old" and "timer" in body}
        for topic, body in last.items():
            assert len(rows("topic", "search", topic, "--key", body)) == 1, (topic, body)

    def play(self) -> None:
        self.fill_rocketmq()
        self.switch_programs()
        self.finish_old_backlog()
        self.forward()
        self.move_back()
        assert not self.page.blocks
        self.check_deliveries()
        self.check_history()
        self.check_fields()


def prepare_java() -> list[str]:
    """Returns the command for Programs.java. The folder java8 gets a forwarder for Java 8 and RocketMQ 4.9."""
    os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = os.environ["RMQ_PROXY_HOME"] = str(Path.cwd())
    os.environ["JDK_JAVA_OPTIONS"] = shlex.join([*JAVA_OPTIONS, f"-Duser.home={Path.cwd()}"])
    Path("lib").symlink_to(tool("rocketmq-server") / "jars")
    path = f"programs:{tool('remoting-java4')}/jars/*:{tool('rocketmq-java')}/jars/*"
    javac = ["javac", *(f"-J{option}" for option in JAVA_OPTIONS), "-proc:none", "-cp", path]
    subprocess.run([*javac, "-d", "programs", ROOT / "tests/doors/moving/Programs.java"], check=True)
    subprocess.run([*javac, "-d", "java8", "--release", "8", ROOT / "docs/examples/move/Forward.java"], check=True)
    Path("java8/lib").symlink_to(tool("remoting-java4") / "jars")
    return ["java", "-Dcom.rocketmq.remoting.client.connect.timeout=120000", "-cp", path, "Programs"]


def main() -> None:
    enter_namespace()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    program = prepare_java()
    start_cluster("--nodes", "1")
    cli("cluster", "upgrade")
    proxy = {
        "rocketMQClusterName": "DefaultCluster",
        "localServeAddr": "127.0.0.1",
        "enableTopicMessageTypeCheck": False,  # One topic then takes ordered and scheduled messages.
        "grpcClientConsumerMinLongPollingTimeoutMillis": 1000,
        "grpcClientConsumerMaxLongPollingTimeoutMillis": 5000,  # A consumer waits for this when it stops.
    }
    Path("proxy.json").write_text(json.dumps(proxy))
    with contextlib.ExitStack() as stack:
        start_rocketmq(stack, f"proxy.ProxyStartup -pm local -n {ROCKETMQ} -bc broker.conf -pc proxy.json")
        programs = Agent(*program, ROCKETMQ, ROCKETMQ_GRPC, address(), address(1))
        Move(stack.enter_context(contextlib.closing(programs))).play()


if __name__ == "__main__":
    main()
