#!/usr/bin/env python3
"""The rules of RocketMQ's remoting protocol, on one node and without a RocketMQ client.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/remoting_rules.py [Rules.test_NAME | -k PART_OF_A_NAME]...
"""

import contextlib
import gzip
import itertools
import json
import os
import select
import signal
import socket
import struct
import subprocess
import sys
import time
import unittest
import zlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
import frames
import remoting
import support
from remoting import Connection, Frame, Record
from support import api, cli, until

MANUAL = Path(__file__).resolve().parents[3] / "docs/rocketmq.md"
ROOT_TOKEN = "a-token-of-the-root-of-this-test"
# "hello" in the frames of LZ4 and zstd, each as one uncompressed block.
LZ4 = bytes.fromhex("04224d18604082 05000080") + b"hello" + bytes(4)
ZSTD = bytes.fromhex("28b52ffd2005 290000") + b"hello"


def setUpModule() -> None:
    support.enter_temporary_folder()
    support.start_cluster("--nodes", "1")
    cli("cluster", "upgrade")


def address(offset: int = 3) -> str:
    return f"127.0.0.1:{int(os.environ['GATEWAY'].rsplit(':', 1)[1]) + offset}"


def logged(*words: str) -> bool:
    lines = Path("cluster/gateway/log").read_text().splitlines()
    return any(all(word in line for word in words) for line in lines)


def count(queue: str, name: str) -> int:
    return int(api("queue-show", queue=queue)["queue_infos"][0].get(name, 0))


def bodies(records: list[Record]) -> list[str]:
    return [record.body.decode() for record in records]


@contextlib.contextmanager
def other_gateway(*options: str) -> Iterator[support.Gateway]:
    """Its remoting port is address(4)."""
    with support.Gateway("--remoting-listen", address(4), *options) as gateway:
        yield gateway


class Consumer:
    """One queue of a push consumer. It commits only when told to."""

    def __init__(
        self,
        connection: Connection,
        topic: str,
        group: str = "g",
        wanted: str = "*",
        orderly: bool = False,
        **settings: object,
    ) -> None:
        self.connection, self.topic, self.group = connection, topic, group
        self.lane = {"consumerGroup": group, "topic": topic, "queueId": 0}
        assert connection.heartbeat({group: {topic: wanted}}, **settings).code == 0
        assert not orderly or connection.lock(group, topic, [0])
        self.start()

    def start(self) -> None:
        self.offset = self.commit = int(self.connection.call(remoting.QUERY_OFFSET, self.lane).fields["offset"])

    def pull(self, most: int = 32, wait: float = 0) -> list[Record]:
        number = self.connection.begin_pull(self.group, self.topic, 0, self.offset, self.commit, most, wait)
        response = self.connection.response(number)
        assert response.code in (0, remoting.NO_MESSAGE), response
        self.offset = int(response.fields["nextBeginOffset"])
        return remoting.records(response.body)

    def take(self, total: int, most: int = 32) -> list[Record]:
        got: list[Record] = []

        def more() -> bool:
            got.extend(self.pull(min(most, total - len(got)), wait=1))
            return len(got) >= total

        until(more, f"{total} messages")
        return got

    def update(self, offset: int) -> None:
        assert self.connection.call(remoting.UPDATE_OFFSET, self.lane | {"commitOffset": offset}).code == 0

    def report(self, commit: int, unfinished: int, threads: int = 0) -> None:
        """Answer the gateway's question about its progress."""
        queues = b'"mqTable":{{"queueId":0}:{"cachedMsgCount":%d,"commitOffset":%d}}' % (unfinished, commit)
        properties = b',"properties":{"PROP_THREADPOOL_CORE_SIZE":"%d"}' % threads if threads else b""
        self.connection.begin(0, {}, b"{%s%s}" % (queues, properties), remoting.RESPONSE)

    def send_back(self, record: Record, level: int, retries: int = 16) -> None:
        fields = {"group": self.group, "offset": record.physical_offset, "delayLevel": level}
        assert self.connection.call(remoting.SEND_BACK, fields | {"maxReconsumeTimes": retries}).code == 0


class Rules(unittest.TestCase):
    def setUp(self) -> None:
        self.topic = self.id().rsplit(".test_", 1)[1][:60]
        self.queue = self.topic + ":g"
        api("topic-create", topic=self.topic)
        self.producer = self.connect()

    def connect(self, offset: int = 3, key: tuple[str, str] | None = None) -> Connection:
        return self.enterContext(contextlib.closing(Connection(address(offset), key)))

    def consumer(self, group: str = "g", wanted: str = "*") -> Consumer:
        return Consumer(self.connect(), self.topic, group, wanted)

    def send(self, *texts: str, queue: int = 0, **properties: object) -> None:
        for text in texts:
            response = self.producer.produce(self.topic, text.encode(), properties, e=queue)
            assert response.code == 0, response

    def assert_rejected(self, response: Frame, code: int, words: str) -> None:
        self.assertEqual(response.code, code, response)
        self.assertIn(words, response.remark)

    def wait_for(self, name: str, number: int, queue: str = "") -> None:
        until(lambda: count(queue or self.queue, name) == number, f"{name} is {number}")

    def route(self, connection: Connection) -> Any:
        return json.loads(connection.call(remoting.ROUTE, {"topic": self.topic}).body)

    # ---- routes and frames ----

    def test_a_route_names_this_gateway_or_the_advertised_ones(self) -> None:
        self.assertEqual([b["brokerAddrs"] for b in self.route(self.producer)["brokerDatas"]], [{"0": address()}])
        with other_gateway("--remoting-advertise", "a.test:1, b.test:2"):
            route = self.route(self.connect(4))
            for advice in "holdfast topic create", "--auto-create-topics":
                self.assert_rejected(self.connect(4).call(remoting.ROUTE, {"topic": "none"}), 17, advice)
                self.assert_rejected(self.connect(4).produce("none", b"x"), 17, advice)
        self.assertEqual([b["brokerAddrs"]["0"] for b in route["brokerDatas"]], ["a.test:1", "b.test:2"])
        self.assertEqual(len({queue["brokerName"] for queue in route["queueDatas"]}), 2)

    def test_two_gateways_that_name_themselves_are_different_brokers(self) -> None:
        with other_gateway():
            routes = self.route(self.producer), self.route(self.connect(4))
        self.assertEqual(len({route["brokerDatas"][0]["brokerName"] for route in routes}), 2)

    def test_a_program_creates_an_ordered_topic(self) -> None:
        self.topic += "-2"
        self.assertEqual(self.producer.call(remoting.CREATE_TOPIC, {"topic": self.topic, "order": "true"}).code, 0)
        self.assertEqual(api("topic-show", topic=self.topic)["topics"][0]["labels"], {"rocketmq.ordered": "yes"})

    def test_a_program_lists_and_examines_topics(self) -> None:
        for topic in "listed/orders", "not.for.rocketmq":
            api("topic-create", topic=topic)
        names = json.loads(self.producer.call(remoting.TOPICS, {}).body)["topicList"]
        self.assertEqual({self.topic, "listed%orders", "not.for.rocketmq"} - set(names), {"not.for.rocketmq"})
        described = json.loads(self.producer.call(remoting.TOPIC_CONFIGURATION, {"topic": "listed%orders"}).body)
        self.assertEqual((described["topicName"], described["writeQueueNums"]), ("listed%orders", 8))
        self.assertEqual(self.producer.call(remoting.TOPIC_CONFIGURATION, {"topic": "none"}).code, remoting.NO_TOPIC)
        self.assert_rejected(self.producer.call(remoting.CREATE_TOPIC, {"topic": self.topic, "perm": 4}), 3, "pause")

    def test_a_binary_header_may_arrive_byte_by_byte(self) -> None:
        field = struct.pack(">H5sI", 5, b"topic", len(self.topic)) + self.topic.encode()
        header = struct.pack(">HBHIIII", remoting.ROUTE, 9, 317, 7, 0, 0, len(field)) + field
        for byte in struct.pack(">II", len(header) + 4, 1 << 24 | len(header)) + header:
            self.producer.socket.sendall(bytes([byte]))
        self.assertEqual(self.producer.response(7).code, 0)

    def test_limits_and_malformed_input(self) -> None:
        send = self.producer.produce
        self.assert_rejected(send(self.topic, bytes(7 << 20)), 13, "6 MiB")
        self.assert_rejected(send(self.topic, zlib.compress(bytes((4 << 20) + 1)), f=1), 13, "after decompression")
        self.assert_rejected(send(self.topic, b"plain", f=1), 13, "cannot be decompressed")
        self.assert_rejected(send(self.topic, b"x", {"a": "\0"}), 13, "NUL")
        self.assert_rejected(send(self.topic, b"x", {"DELAY": "soon"}), 13, "whole number")
        self.assert_rejected(send(self.topic, remoting.batch([(b"x", {})])[:-1], m="true"), 13, "whole messages")
        self.assertEqual(send(self.topic, zlib.compress(bytes(4 << 20)), f=1).code, 0)
        self.producer.socket.sendall(b"GET / HTTP/1.1\r\n\r\n")
        self.assertRaises(OSError, self.producer.read_frame)

    def test_the_incomplete_frames_of_all_connections_are_limited(self) -> None:
        opened: list[Connection] = []

        def first_rejected(start: bytes) -> Connection:
            """Send `start` on more and more connections, until the gateway answers or closes one."""
            mine: dict[socket.socket, Connection] = {}

            def add() -> list[socket.socket]:
                if len(mine) < 100:
                    opened.append(self.connect(4))
                    mine[opened[-1].socket] = opened[-1]
                    with contextlib.suppress(ConnectionError):
                        opened[-1].socket.sendall(start)
                return select.select(list(mine), [], [], 0)[0]

            return mine[until(add, "a frame is rejected")[0]]

        large = remoting.frame({"code": remoting.SEND, "opaque": 0}, bytes(5 << 20))
        with other_gateway("--client-timeout", "10m") as gateway:
            c = first_rejected(large[:-1])
            self.assert_rejected(c.response(0), remoting.BUSY, "too much data buffered")
            c.socket.sendall(large[-1:])
            self.assertEqual(c.produce(self.topic, b"small").code, 0)
            long_header = remoting.frame({"code": remoting.SEND, "remark": "x" * 250_000})
            self.assertRaises(OSError, first_rejected(long_header[:-1]).read_frame)
            self.assertIn("too much data buffered", gateway.log())
            for other in opened:
                other.close()
            c = self.connect(4)
            until(lambda: c.produce(self.topic, bytes(1 << 20)).code == 0, "the memory is free again")

    def test_what_cannot_be_served_is_rejected_and_logged(self) -> None:
        with other_gateway() as gateway:
            self.assert_rejected(self.connect(4).call(31, {"topic": self.topic}), 3, "seeking")
            self.assert_rejected(self.connect(4).call(200, {}, b'{"retryMaxTimes": 3}'), 3, "group create")
            self.assertEqual(gateway.metric('unsupported_total{door="remoting"}'), 2)
            self.assertIn("seeking", gateway.log())
        self.assert_rejected(self.consumer().connection.call(30, {"topic": self.topic}), 3, "group reset")
        self.assert_rejected(self.producer.produce(self.topic, b"x", {"REPLY_TO_CLIENT": "me"}), 3, "reply")
        self.assertTrue(logged("request and reply"))

    # ---- messages ----

    def test_a_message_comes_back_as_it_was_sent(self) -> None:
        properties = {"TAGS": "paid", "KEYS": "a b", "UNIQ_KEY": "ID1", "région": "é=1"}
        self.assertEqual(self.producer.produce(self.topic, b"\0\xff", properties, e=5, g=1234, h=-7).code, 0)
        [got] = self.consumer().take(1)  # the first group gets what was sent before
        self.assertEqual((got.body, got.topic, got.queue, got.born, got.flag), (b"\0\xff", self.topic, 5, 1234, -7))
        self.assertEqual(got.properties, properties | {"TRACE_ON": "false"})

    def test_compressed_bodies_are_stored_plain(self) -> None:
        self.consumer()
        for method, body in ((0, zlib.compress(b"hello")), (1, LZ4), (2, ZSTD), (3, zlib.compress(b"hello"))):
            self.assertEqual(self.producer.produce(self.topic, body, f=method << 8 | 1).code, 0)
        stored = api("receive", queues=[self.queue], max=9)["messages"]
        self.assertEqual([message["body"] for message in stored], ["hello"] * 4)

    def test_no_send_overtakes_a_compressed_one(self) -> None:
        consumer, header = self.consumer(), {"a": "senders", "b": self.topic}
        self.route(self.producer)  # a plain send need not look at the topic now
        self.producer.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        self.producer.begin(remoting.SEND, header | {"f": 1}, zlib.compress(b"first"), remoting.ONE_WAY)
        self.producer.begin(remoting.SEND, header, b"second", remoting.ONE_WAY)
        self.producer.close()
        self.assertEqual(bodies(consumer.take(2)), ["first", "second"])

    def test_a_large_batch_and_one_way_sends_keep_their_order(self) -> None:
        cli("topic", "label", self.topic, "rocketmq.ordered=yes")
        consumer, header = self.consumer(), {"a": "senders", "b": self.topic}
        self.producer.begin(remoting.SEND_BATCH, header, remoting.batch((b"%d" % n, {}) for n in range(300)), 2)
        for n in range(300, 320):
            self.producer.begin(remoting.SEND, header, b"%d" % n, remoting.ONE_WAY)
        self.producer.close()
        consumer.connection.lock("g", self.topic, [0])
        got = []
        for _ in range(80):
            got += consumer.take(4)
            consumer.commit = consumer.offset
        self.assertEqual(bodies(got), [str(n) for n in range(320)])

    def test_delays_are_never_early(self) -> None:
        consumer, start = self.consumer(), time.time()
        self.send("level", DELAY=1)
        self.send("ms", TIMER_DELAY_MS=1000)
        self.send("seconds", TIMER_DELAY_SEC=1)
        self.send("at", TIMER_DELIVER_MS=int(start * 1000) + 1001)
        self.send("later", DELAY=99)
        self.send("alibaba", **{"__STARTDELIVERTIME": int(start * 1000) + 3_600_000})
        got = consumer.take(1)
        self.assertGreaterEqual(time.time() - start, 0.99)
        self.assertEqual(sorted(bodies(got + consumer.take(3))), ["at", "level", "ms", "seconds"])
        self.assertEqual(api("topic-show", topic=self.topic)["topics"][0]["scheduled"], 2)

    def test_a_message_that_is_sent_again_keeps_its_id_and_is_stored_again(self) -> None:
        self.consumer()
        self.send("delayed", "delayed", UNIQ_KEY="ID4", DELAY=18)
        self.send("prepared", "prepared", UNIQ_KEY="ID5", TRAN_MSG="true")
        [topic] = api("topic-show", topic=self.topic)["topics"]
        self.assertEqual((topic["scheduled"], topic["undecided"]), (2, 2))

    def test_both_protocols_share_topics_and_groups(self) -> None:
        consumer, grpc = self.consumer(), frames.Connection(address(1))
        self.addCleanup(grpc.socket.close)
        self.addCleanup(grpc.file.close)
        system = {"tag": "t", "keys": ["a", "b"], "message_id": "ID2", "encoding": 2}
        message = {"topic": {"name": self.topic}, "body": gzip.compress(b"new"), "properties": system}
        grpc.call("Send", {"messages": [message | {"user": {"k": "v", "odd": "\1"}}]})
        [got] = consumer.take(1)
        expected = {"TAGS": "t", "KEYS": "a b", "UNIQ_KEY": "ID2", "k": "v", "Holdfast.Omitted": "1"}
        self.assertEqual((got.body, got.properties), (b"new", expected | {"TRACE_ON": "false"}))

        self.send("old", TAGS="u", KEYS="c d", UNIQ_KEY="ID3", k="w")
        request = {"group": {"name": "g"}, "queue": {"topic": {"name": self.topic}}, "max": 1}
        parts = grpc.call("Receive", request | {"wait": {"seconds": 60}, "invisible": {"seconds": 60}})
        [shown] = [part["message"] for part in parts if part["message"]]
        system = shown["properties"]
        self.assertEqual((shown["body"], shown["user"]), (b"old", {"k": "w"}))
        self.assertEqual((system["tag"], system["keys"], system["message_id"]), ("u", ["c", "d"], "ID3"))

    def test_an_empty_body_is_sent_compressed(self) -> None:
        consumer = self.consumer()
        api("publish", topic=self.topic, entries=[{"body": ""}])
        [got] = consumer.take(1)
        self.assertEqual((got.system_flag & 1, zlib.decompress(got.body)), (1, b""))

    def test_a_namespace_begins_the_names(self) -> None:
        api("topic-create", topic="shop/orders")
        consumer = Consumer(self.connect(), "shop%orders", "shop%mail")
        self.assertEqual(self.producer.produce("shop%orders", b"x").code, 0)
        self.assertEqual(consumer.take(1)[0].topic, "shop%orders")
        self.assertEqual(count("shop/orders:mail", "leased"), 1)

    def test_filters(self) -> None:
        by_tag, by_sql = self.consumer("g", "a || b"), self.consumer("sql", "sql:n > 2")
        for n, tag in enumerate("axbx"):
            self.send(str(n), TAGS=tag, n=n)
        self.assertEqual(bodies(by_tag.take(2)), ["0", "2"])
        self.assertEqual(bodies(by_sql.take(1)), ["3"])
        wrong = json.dumps({"subscriptionData": {"expressionType": "SQL92", "subString": "n >"}})
        self.assert_rejected(self.producer.call(remoting.CHECK_FILTER, {}, wrong.encode()), 23, "SQL filter")

    def test_a_partition_waits_for_the_consumer_whose_filter_matches(self) -> None:
        a = Consumer(self.connect(), self.topic, wanted="a", orderly=True)
        b = Consumer(self.connect(), self.topic, wanted="b", consumeType="CONSUME_ACTIVELY")
        self.assertEqual(a.pull() + b.pull(), [])
        for text in "x0", "b1", "x2", "a3", "b4", "a5":
            self.send(text, TAGS=text[0])
        self.send("a6", TAGS="a", queue=1)
        for consumer, text in (a, "a6"), (b, "b1"), (a, "a3"), (b, "b4"), (a, "a5"):
            got = until(consumer.pull)
            self.assertEqual([(record.body.decode(), record.failures) for record in got], [(text, 0)])
            consumer.update(consumer.offset)
        self.wait_for("acked_total", 7)

    def test_transactions(self) -> None:
        def prepare(c: Connection, text: str, group: str) -> str:
            return c.produce(self.topic, text.encode(), {"TRAN_MSG": "true"}, a=group).fields["transactionId"]

        def end(transaction: str, decision: int) -> int:
            fields = {"transactionId": transaction, "commitOrRollback": decision}
            return self.connect().call(remoting.END_TRANSACTION, fields).code

        cli("topic", "set", self.topic, "--check-after", "1h", "--check-interval", "1s", "--check-max", "1000")
        consumer, bystander, successor = self.consumer(), self.connect(), self.connect()
        self.assertEqual(end(prepare(bystander, "dropped", "others"), remoting.ROLLBACK), 0)
        self.assertEqual(end(prepare(successor, "kept", "senders"), remoting.COMMIT), 0)
        cli("topic", "set", self.topic, "--check-after", "1s")
        self.assertEqual(end(prepare(self.producer, "checked", "senders"), 0), 0)
        self.producer.close()
        successor.read_frame()
        [check] = successor.requests
        [asked] = remoting.records(check.body)
        self.assertEqual((check.code, asked.body, asked.properties["PGROUP"]), (remoting.CHECK, b"checked", "senders"))
        self.assertEqual(count(self.queue, "sent"), 1)
        self.assertEqual(end(check.fields["transactionId"], remoting.COMMIT), 0)
        self.assertEqual(bodies(consumer.take(2)), ["kept", "checked"])
        self.route(bystander)
        self.assertEqual(bystander.requests, [])

    def test_a_check_waits_for_any_producer_of_its_group(self) -> None:
        cli("topic", "set", self.topic, "--check-interval", "1h")
        self.producer.produce(self.topic, b"orphan", {"TRAN_MSG": "true"}, a="one")
        self.producer.call(remoting.UNREGISTER, {"producerGroup": "one"})
        self.producer.produce(self.topic, b"other", {"TRAN_MSG": "true"}, a="two")
        restarted = self.connect()
        self.producer.read_frame()  # the first is due as well by now
        restarted.call(remoting.HEARTBEAT, {}, b'{"clientID": "new", "producerDataSet": [{"groupName": "one"}]}')
        if not restarted.requests:
            restarted.read_frame()
        [asked] = remoting.records(restarted.requests[0].body)
        self.assertEqual((asked.body, asked.properties["TRANSACTION_CHECK_TIMES"]), (b"orphan", "1"))

    # ---- the first start ----

    def test_every_group_of_a_new_topic_gets_each_message_once(self) -> None:
        self.topic += "-2"
        self.assertEqual(self.route(self.producer)["queueDatas"][0]["writeQueueNums"], 8)
        self.assertNotIn("topics", api("topic-show", topic=self.topic))
        texts = [str(n) for n in range(30)]
        self.send(*texts[:5])
        with ThreadPoolExecutor() as pool:
            consumers = pool.map(self.consumer, "abcd")
            self.send(*texts[5:])
        for consumer in *consumers, self.consumer("late"):
            self.assertEqual(bodies(consumer.take(30) + consumer.pull()), texts)

    def test_every_group_of_a_requested_topic_gets_its_messages(self) -> None:
        self.topic += "-2"
        for text in "ab":  # Programs create their topics at each start.
            self.assertEqual(self.producer.call(remoting.CREATE_TOPIC, {"topic": self.topic}).code, 0)
            self.send(text)
        for group in "mail", "stock":
            consumer = self.consumer(group)
            self.assertEqual(bodies(consumer.take(2) + consumer.pull()), ["a", "b"])
        cli("group", "create", self.topic, "prepared")
        self.assertEqual(bodies(self.consumer("prepared").take(2)), ["a", "b"])

    def test_the_history_needs_no_room_among_the_queues_of_a_policy(self) -> None:
        self.topic = "limited"
        cli("policy", "set", "limited*", "--max-queues", "1")
        self.assertEqual(self.producer.call(remoting.CREATE_TOPIC, {"topic": self.topic}).code, 0)
        self.send("a")
        self.assertEqual(bodies(self.consumer().take(1)), ["a"])

    def subscribers(self) -> list[str]:
        [topic] = api("topic-show", topic=self.topic, limit=0)["topics"]
        return [one["queue"] for one in topic.get("subscriptions", [])]

    def let_all_groups_but_one_rest(self) -> None:
        listed = self.subscribers()
        cli("topic", "keep-history", self.topic, "--absent-after", "1s")
        until(lambda: api("topic-show", topic=self.topic)["topics"][0]["subscribers"] == 1, "the other groups rest")
        self.assertEqual(self.subscribers(), listed)

    def test_absent_groups_rest_and_miss_nothing(self) -> None:
        def start_and_end(group: str) -> None:
            with contextlib.closing(Connection(address())) as connection:
                self.assertEqual(connection.heartbeat({group: {self.topic: "*"}}).code, 0)

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(start_and_end, ["nightly", "billing", *(f"ended-{number}" for number in range(260))]))
        self.assertEqual(len(self.subscribers()), 262)
        self.assertEqual(len(api("topic-show", topic=self.topic)["topics"][0]["subscriptions"]), 256)
        cli("group", "create", self.topic, "billing")
        self.let_all_groups_but_one_rest()
        self.send(*"0123456789")
        self.wait_for("lag", 9, self.topic + ":nightly")
        self.assertIn("nightly: 10 ready", cli("group", "absent", self.topic, "--for", "0s"))
        for group in "billing", "nightly", "new":
            self.assertEqual(bodies(self.consumer(group).take(10)), list("0123456789"))

    def test_a_waiting_receive_of_any_protocol_wakes_a_resting_group(self) -> None:
        self.consumer()
        cli("group", "create", self.topic, "other")
        exported = json.loads(cli("export", self.topic))
        self.let_all_groups_but_one_rest()
        exported["topics"][0]["absent_after"] = "1s"
        self.assertEqual(json.loads(cli("export", self.topic)), exported)
        self.send("unwanted", TAGS="a")
        self.send("wanted", TAGS="b")
        until(lambda: api("receive", queues=[self.queue], filter="b", wait="1s").get("messages"), "the second message")

    def test_a_policy_deletes_groups_that_have_ended(self) -> None:
        cli("policy", "set", self.topic + ":worker-*", "delete_unused_after=1s", "delete_unused=with_messages")
        self.consumer()
        self.assertEqual(self.connect().heartbeat({"worker-1": {self.topic: "*"}}).code, 0)
        self.assertIn("queue_infos", api("queue-show", queue="dlq:worker-1"))  # The group was created.
        until(lambda: self.subscribers() == [self.queue], "the group is deleted")

    def test_a_group_whose_messages_may_be_held_up_is_not_listed_as_absent(self) -> None:
        settings = {"keeps": ["label.rocketmq.unmatched=keep"], "limited": ["rate=1", "rate_period=1h"]}
        for group in "ended", "keeps", "limited", "parked", "postponed", "retries", "works":
            cli("group", "create", self.topic, group, *settings.get(group, []))
        cli("queue", "set", self.topic + ":retries", "retry=fixed", "retry_initial=1h")
        self.send("a", "b")
        for group, verb in ("limited", "ack"), ("parked", "park"), ("retries", "fail"), ("works", None):
            received = json.loads(cli("receive", f"{self.topic}:{group}", "--json"))
            if verb is not None:
                cli(verb, f"{self.topic}:{group}", received["receipt"])
        received = json.loads(cli("receive", f"{self.topic}:postponed", "--json"))
        cli("release", f"{self.topic}:postponed", received["receipt"], "--delay", "1h")
        self.assertEqual(cli("group", "absent", self.topic), "")
        listed = cli("group", "absent", self.topic, "--for", "0s", "--json").splitlines()
        self.assertEqual([json.loads(line)["group"] for line in listed], ["ended"])

    def test_groups_get_the_messages_that_were_kept_below_level_8(self) -> None:
        for queue in self.topic + ":.held", self.topic + ":.new":
            api("queue-create", queue=queue)
            api("topic-subscribe", topic=self.topic, queue=queue)
        cli("publish", self.topic, "before")
        self.send("after")
        for group in "ab":
            consumer = self.consumer(group)
            self.assertEqual(bodies(consumer.take(2) + consumer.pull()), ["before", "after"])

    def test_a_grpc_client_creates_its_topic_too(self) -> None:
        self.topic += "-2"
        grpc = frames.Connection(address(1))
        self.addCleanup(grpc.socket.close)
        self.addCleanup(grpc.file.close)
        grpc.call("Send", {"messages": [{"topic": {"name": self.topic}, "body": b"first"}]})
        for group in "ab":
            request = {"group": {"name": group}, "queue": {"topic": {"name": self.topic}}, "max": 9}
            parts = grpc.call("Receive", request | {"wait": {"seconds": 60}, "invisible": {"seconds": 60}})
            self.assertEqual([part["message"]["body"] for part in parts if part["message"]], [b"first"])

    def test_broadcasting_consumers_with_one_id_each_get_everything(self) -> None:
        self.send("before")
        first, twin = (Consumer(self.connect(), self.topic, messageModel="BROADCASTING") for _ in range(2))
        first.report(-1, 0)
        self.assertEqual(len(twin.connection.lock("g", self.topic, [0])), 1)
        self.assertNotIn("queue_infos", api("queue-show", queue=self.queue))
        self.send("a", "b")
        self.assertEqual(bodies(twin.take(2)), ["a", "b"])
        first.report(first.take(2)[1].offset, 1)
        first.connection.call(remoting.UNREGISTER, {"consumerGroup": "g"})
        self.send("c")
        self.assertEqual(bodies(Consumer(self.connect(), self.topic, messageModel="BROADCASTING").take(2)), ["b", "c"])
        self.assertEqual(bodies(self.consumer().take(1)), ["before"])

    def test_a_late_heartbeat_loses_no_broadcast_of_a_new_topic(self) -> None:
        def subscribed_at(ms: int) -> Consumer:
            topics = [{"topic": self.topic, "subString": "*", "subVersion": ms}]
            return Consumer(self.connect(), self.topic, "late", messageModel="BROADCASTING", subscriptionDataSet=topics)

        self.topic += "-new"
        self.send("first")
        created = int(api("topic-show", topic=self.topic)["topics"][0]["created_at"])
        early, late, unknown = map(subscribed_at, (created + 50_000, created + 61_000, 0))
        self.send("second")
        self.assertEqual([bodies(c.take(1)) for c in (early, late, unknown)], [["first"], ["second"], ["second"]])

    def test_one_pull_of_a_fifo_group_gets_a_message_of_each_key(self) -> None:
        cli("topic", "label", self.topic, "rocketmq.ordered=yes")
        cli("group", "create", self.topic, "g", "--fifo")
        for queue, body in (0, b"a1"), (0, b"a2"), (1, b"b1"):
            self.assertEqual(self.producer.produce(self.topic, body, e=queue).code, 0)
        self.assertEqual(bodies(self.consumer().pull(most=2)), ["a1", "b1"])

    def test_dead_broadcasting_consumers_block_no_batch(self) -> None:
        c = self.connect()
        c.heartbeat({f"g{n}": {self.topic: "*"} for n in range(65)}, messageModel="BROADCASTING")
        c.close()
        [topic] = api("topic-show", topic=self.topic)["topics"]
        self.assertEqual(topic["subscribers"], 65)
        cli("queue", "set", topic["subscriptions"][0]["queue"], "max_messages=1")
        self.assertEqual(self.producer.produce(self.topic, remoting.batch([(b"x", {})] * 256), m="true").code, 0)

    def test_options_for_delay_levels_and_a_port_mapping(self) -> None:
        with other_gateway("--remoting-delay-levels", "1h 1ms", "--remoting-advertise", "127.0.0.9:77"):
            c = Consumer(self.connect(4), self.topic, orderly=True)
            c.connection.produce(self.topic, b"x", {"DELAY": 18})
            record = c.connection.response(c.connection.begin_pull("g", self.topic, 0, c.offset, 0, 1, 60)).body
            self.assertEqual(record[64:72], bytes([127, 0, 0, 9, 0, 0, 0, 77]))
            c.connection.close()

    def test_a_chosen_port_that_is_taken_stops_the_gateway(self) -> None:
        ports = ["--http-listen", address(4), "--grpc-listen", "off"]
        taken = ["--remoting-listen", address()]
        self.assertEqual(subprocess.run(["holdfast-gateway", *ports, *taken], capture_output=True).returncode, 1)
        with support.Gateway(*taken, "--optional-ports") as gateway:
            self.assertIn("remoting=off", gateway.log())

    def test_the_vip_channel_serves_producers_and_tells_consumers_what_to_set(self) -> None:
        consumer = self.consumer()
        with (
            support.Gateway("--remoting-listen", address(6), "--remoting-vip-channel") as gateway,
            contextlib.closing(Connection(address(4))) as vip,
        ):
            self.assertEqual(vip.produce(self.topic, b"a").code, 0)
            self.assertEqual(bodies(consumer.take(1)), ["a"])
            self.assertNotEqual(vip.call(remoting.QUERY_OFFSET, consumer.lane).code, 0)
            until(lambda: "sendMessageWithVIPChannel=false" in gateway.log(), "the advice")
        ports = ["--http-listen", address(4), "--grpc-listen", "off"]
        for listen, text in ("off", "no port 2 below"), (address(5), "cannot listen for the VIP channel"):
            command = ["holdfast-gateway", *ports, "--remoting-listen", listen, "--remoting-vip-channel"]
            ended = subprocess.run(command, capture_output=True, text=True, timeout=support.PATIENCE)
            self.assertIn(text, ended.stderr)
            self.assertGreater(ended.returncode, 0)

    # ---- lanes ----

    def test_a_client_resumes_its_lane_on_a_new_connection(self) -> None:
        consumer = Consumer(self.connect(), self.topic, orderly=True)
        for text in "abc":
            self.send(text)
            self.assertEqual(bodies(consumer.take(1)), [text])
            if text == "a":  # the others stay half open
                consumer.connection.close()
            consumer.connection = self.connect()
        consumer.update(consumer.offset)
        self.wait_for("acked_total", 3)
        with other_gateway():
            c = self.connect(4)
            response = c.response(c.begin_pull("g", self.topic, 0, consumer.offset, consumer.commit, 1, 0))
        self.assertEqual(
            (response.code, int(response.fields["nextBeginOffset"])), (remoting.OFFSET_MOVED, consumer.commit)
        )

    def test_a_pull_that_was_lost_with_its_connection_ends_on_the_next(self) -> None:
        consumer = Consumer(self.connect(), self.topic, orderly=True)
        self.send("a")
        number = consumer.connection.begin_pull("g", self.topic, 0, consumer.offset, consumer.commit, 1, 60)
        self.wait_for("leased", 1)
        consumer.connection = self.connect()
        consumer.update(consumer.commit)
        empty = consumer.connection.responses[number]
        self.assertEqual((empty.code, int(empty.fields["nextBeginOffset"])), (remoting.NO_MESSAGE, consumer.offset))
        self.assertEqual(bodies(consumer.take(1)), ["a"])

    def test_finished_messages_behind_a_slow_one_make_room(self) -> None:
        consumer = self.consumer()
        consumer.report(consumer.commit, 0)
        self.send(*"abcdef")
        consumer.take(4, most=1)
        while remoting.RUNNING_INFO not in (request.code for request in consumer.connection.requests):
            self.assertEqual(consumer.pull(1), [])
        consumer.report(consumer.commit, 4)
        self.assertEqual(consumer.pull(1), [])
        consumer.report(consumer.commit, 1)
        self.assertEqual(bodies(consumer.take(2, most=1)), ["e", "f"])
        self.assertEqual(count(self.queue, "acked_total"), 0)

    def test_a_pull_consumer_commits_and_cannot_seek_below_that(self) -> None:
        c, lane = self.connect(), {"consumerGroup": "g", "topic": self.topic, "queueId": 2}
        for tag in "axa":
            self.send(tag, TAGS=tag)
        start = c.call(remoting.QUERY_OFFSET, lane).fields["offset"]
        pull = lane | {"sysFlag": 22, "subscription": "a", "maxMsgNums": 9, "suspendTimeoutMillis": 60000}
        got = remoting.records(c.call(remoting.LITE_PULL, pull | {"queueOffset": start}).body)
        self.assertEqual([(record.body, record.queue) for record in got], [(b"a", 2)] * 2)
        c.call(remoting.UPDATE_OFFSET, lane | {"commitOffset": got[1].offset})
        self.assertEqual(int(c.call(remoting.QUERY_OFFSET, lane).fields["offset"]), got[1].offset)
        self.wait_for("acked_total", 2)
        self.assert_rejected(c.call(remoting.LITE_PULL, pull | {"queueOffset": start}), 3, "seeking")

    def test_a_pull_consumer_seeks_to_an_uncommitted_message(self) -> None:
        c, lane = self.connect(), {"consumerGroup": "g", "topic": self.topic, "queueId": 2}
        self.send("done", "again", "later")
        start = int(c.call(remoting.QUERY_OFFSET, lane).fields["offset"])
        pull = lane | {"sysFlag": 22, "subscription": "*", "maxMsgNums": 9, "suspendTimeoutMillis": 60000}
        got = remoting.records(c.call(remoting.LITE_PULL, pull | {"queueOffset": start}).body)
        queue = {"topic": self.topic, "queueId": 2}
        bounds = [int(c.call(code, queue).fields["offset"]) for code in (remoting.MIN_OFFSET, remoting.MAX_OFFSET)]
        self.assertEqual(bounds, [start, start + 3])
        self.assert_rejected(self.connect().call(remoting.MIN_OFFSET, queue), 3, "seeking")
        again = until(lambda: c.call(remoting.LITE_PULL, pull | {"queueOffset": got[1].offset}).body)
        self.assertEqual(bodies(remoting.records(again)), ["again", "later"])
        c.call(remoting.UPDATE_OFFSET, lane | {"commitOffset": start + 3})  # from before the seek
        self.wait_for("acked_total", 1)
        self.assertEqual(count(self.queue, "leased"), 2)

    def test_a_consumer_is_alone_in_its_group_after_its_heartbeat(self) -> None:
        self.consumer()
        c = self.connect()
        self.assert_rejected(c.call(remoting.CONSUMERS, {"consumerGroup": "g"}), 1, "heartbeat")
        self.assert_rejected(c.response(c.begin_pull("g", self.topic, 0, 0, 0, 1, 0)), 1, "heartbeat")
        c.heartbeat({"g": {"missing": "*", self.topic: "*"}})
        self.assertEqual(c.call(remoting.CONSUMERS, {"consumerGroup": "g"}).body, b'{"consumerIdList":["test@1"]}')

    def test_a_commit_acks_what_is_below_it_and_in_range(self) -> None:
        consumer = self.consumer()
        self.send("a", "b", "c")
        got = consumer.take(3)
        consumer.update(consumer.offset + 1)
        consumer.update(1)
        consumer.update(got[1].offset)
        consumer.connection.call(remoting.UNREGISTER, {"consumerGroup": "g"})
        self.assertEqual(bodies(self.consumer().take(2)), ["b", "c"])
        self.assertEqual(count(self.queue, "acked_total"), 1)

    def test_the_messages_of_a_lost_response_come_again(self) -> None:
        consumer = self.consumer()
        self.send("lost")
        before = consumer.offset
        [lost] = consumer.take(1)
        consumer.offset = before
        self.send("next")
        got = consumer.take(1)
        while consumer.offset != consumer.commit or count(self.queue, "acked_total") < 2:
            consumer.commit = consumer.offset
            got += consumer.pull(wait=0.1)
        self.assertEqual(sorted(bodies(got)), ["lost", "next"])
        self.assertTrue(all(record.offset > lost.offset and record.failures == 0 for record in got))

    def test_offsets_of_another_connection_ack_nothing(self) -> None:
        consumer = self.consumer()
        self.send("a")
        consumer.offset = consumer.commit = foreign = consumer.offset + (1 << 50)  # a gateway whose clock is ahead
        [got] = consumer.take(1)
        self.assertGreater(got.offset, foreign)
        consumer.update(foreign)
        consumer.start()  # request 14
        [again] = consumer.take(1)
        self.assertGreater(again.offset, got.offset)
        consumer.connection.close()
        self.assertEqual(bodies(self.consumer().take(1)), ["a"])

    def test_a_lane_is_bounded_and_its_pulls_end_early(self) -> None:
        consumer = self.consumer()
        self.send(*"abcdef")
        consumer.take(4, most=1)
        consumer.connection.socket.settimeout(50)
        self.assertEqual(consumer.pull(1, wait=60), [])
        self.assertEqual(bodies(consumer.take(2)), ["e", "f"])
        self.assertEqual(consumer.pull(wait=60), [])

    def test_a_fast_consumer_gets_larger_responses_unless_it_asks_for_small_ones(self) -> None:
        consumer, header = self.consumer(), {"a": "senders", "b": self.topic}
        many = remoting.batch([(b"x", {})] * 1000)

        def pull_after_a_large_commit(most: int) -> list[Record]:
            """A commit counts as finished work at once, so the pace does not depend on this machine's speed."""
            self.assertEqual(self.producer.call(remoting.SEND_BATCH, header, many).code, 0)
            consumer.report(consumer.commit, 0, threads=2000)  # The lane may hold 500 messages for these threads.
            consumer.take(256)
            consumer.report(consumer.commit, 1000)  # From now on, only the pace widens the window.
            consumer.commit = consumer.offset
            return consumer.pull(most, wait=1)

        until(lambda: len(pull_after_a_large_commit(32)) > 32, "a response with more than 32 messages")
        self.assertLessEqual(len(pull_after_a_large_commit(31)), 31)

    def test_retries_and_dead_letters(self) -> None:
        consumer = self.consumer()
        self.send("retried", "rejected", "waiting")
        retried, rejected, waiting = consumer.take(3)
        consumer.send_back(retried, level=1, retries=1)
        consumer.send_back(rejected, level=-1)
        consumer.send_back(waiting, level=18)
        consumer.send_back(waiting, level=-1)  # unknown by now
        consumer.commit = consumer.offset
        [again] = consumer.take(1)
        self.assertEqual((again.body, again.failures), (b"retried", 1))
        consumer.send_back(again, level=0, retries=1)
        self.assertEqual((count(self.queue, "scheduled"), count(self.queue, "acked_total")), (1, 0))
        self.assert_rejected(self.producer.produce("%RETRY%g", b"early", j=1, l=2), 3, "last retry")
        copy = zlib.compress(b"orderly")
        self.assertEqual(self.producer.produce("%RETRY%g", copy, {"DELAY": 5}, f=1, j=2, l=2).code, 0)
        dead = Consumer(self.connect(), "%DLQ%g", "undertaker").take(3)
        self.assertEqual(bodies(dead), ["rejected", "retried", "orderly"])
        self.assertEqual(dead[0].properties["RETRY_TOPIC"], self.topic)

    def wait_for_state(self, key: str, state: str, reason: str = "") -> None:
        def status() -> Any:
            command = ["holdfast", "job", "status", self.queue, "--key", key, "--json"]
            return json.loads(subprocess.run(command, capture_output=True, check=False).stdout)

        until(lambda: status()["state"] not in ("ready", "running"), f"the job {key} has ended")
        self.assertEqual((status()["state"], status().get("reason") or ""), (state, reason))

    def test_a_message_that_a_filter_skips_is_not_done(self) -> None:
        cli("group", "create", self.topic, "g", "keep_finished=1h")
        self.assertEqual(api("queue-show", queue=self.queue)["queue_infos"][0]["attributes"]["retain_acked"], 0)
        consumer = self.consumer(wanted="sql:TAGS = 'a'")
        for tag in "xa":
            self.send(tag, TAGS=tag, KEYS=tag)
        consumer.take(1)
        consumer.update(consumer.offset)
        self.wait_for_state("x", "cancelled", "skipped")
        self.wait_for_state("a", "done")

    def test_a_broadcast_is_not_known_to_be_done(self) -> None:
        consumer = Consumer(self.connect(), self.topic, messageModel="BROADCASTING")
        [self.queue] = self.subscribers()
        cli("queue", "set", self.queue, "keep_finished=1h")
        self.send("a", KEYS="a")
        consumer.take(1)
        consumer.update(consumer.offset)
        self.wait_for_state("a", "unknown", "unreported")

    def test_what_an_orderly_consumer_gives_up_is_dead_on_any_gateway(self) -> None:
        cli("group", "create", self.topic, "orderly", "keep_finished=1h")
        self.queue = self.topic + ":orderly"
        for text in "before", "poison", "after":
            self.send(text, KEYS=text)
        consumer = Consumer(self.connect(), self.topic, "orderly", orderly=True)
        poison = consumer.take(3)[1]
        copy = poison.properties | {"RETRY_TOPIC": self.topic}
        with other_gateway():
            for _ in range(2):  # The first response may be lost.
                self.assertEqual(self.connect(4).produce("%RETRY%orderly", poison.body, copy, j=1, l=1).code, 0)
        consumer.update(consumer.offset)
        self.wait_for_state("before", "done")
        self.wait_for_state("after", "done")
        self.wait_for_state("poison", "dead", "rejected")
        self.assertEqual((count("dlq:orderly", "ready"), count(self.queue, "received")), (1, 3))

    def test_a_consumer_in_a_namespace_gives_up_with_the_name_that_its_listener_saw(self) -> None:
        cli("topic", "create", "shop/orders")
        consumer = Consumer(self.connect(), "shop%orders", "shop%mail", orderly=True)
        self.assertEqual(self.producer.produce("shop%orders", b"poison").code, 0)
        copy = consumer.take(1)[0].properties | {"RETRY_TOPIC": "orders"}
        self.assertEqual(self.producer.produce("%RETRY%shop%mail", b"poison", copy, j=2, l=2).code, 0)
        self.assertEqual((count("shop/dlq:mail", "ready"), count("shop/orders:mail", "leased")), (1, 0))
        self.assertEqual(self.producer.produce("%RETRY%shop%mail", b"own", {"RETRY_TOPIC": "orders"}).code, 0)
        self.assertEqual(count("shop/orders:mail", "ready"), 1)

    def test_a_broadcasting_consumer_gives_up_with_or_without_a_dead_letter(self) -> None:
        c = Consumer(self.connect(), self.topic, "everyone", orderly=True, messageModel="BROADCASTING").connection
        copy = {"RETRY_TOPIC": self.topic}
        self.assertEqual(c.produce("%RETRY%everyone", b"kept", copy, j=2, l=2).code, 0)
        cli("queue", "set", "dlq:everyone", "max_messages=1")
        self.assertEqual(c.produce("%RETRY%everyone", b"no room", copy, j=2, l=2).code, 0)
        self.assertEqual(count("dlq:everyone", "ready"), 1)
        self.assertTrue(logged("given up a message without a dead letter", "group=everyone"))

    def test_a_last_send_is_rejected_only_to_prevent_a_loss_and_never_in_silence(self) -> None:
        consumer = Consumer(self.connect(), self.topic, "stuck", orderly=True)
        queue = self.topic + ":stuck"
        cli("queue", "pause", "dlq:stuck", "--mode", "send")
        self.send("poison")
        copy = consumer.take(1)[0].properties | {"RETRY_TOPIC": self.topic}
        for wrong in {"POP_CK": "lost"}, {"RETRY_TOPIC": "another"}:  # A commit would ack the original.
            self.assertNotEqual(self.producer.produce("%RETRY%stuck", b"poison", copy | wrong, j=2, l=2).code, 0)
        self.assertTrue(logged("cannot give up a failed message", "paused", "group=stuck"))
        cli("reclaim", queue, api("peek", queue=queue, state="leased")["messages"][0]["id"])
        self.assertNotEqual(self.producer.produce("%RETRY%stuck", b"poison", copy, j=2, l=2).code, 0)
        self.assertEqual(len(api("receive", queues=[queue])["messages"]), 1)  # Now no commit can ack it.
        self.assertEqual(self.producer.produce("%RETRY%stuck", b"poison", copy, j=2, l=2).code, 0)

    def test_a_client_may_write_its_settings_as_ordinals(self) -> None:
        self.begin_after_the_history("first")
        first = Consumer(self.connect(), self.topic, "first", messageModel=1, consumeType=1, consumeFromWhere=4)
        self.assertEqual(bodies(first.take(2)), ["old", "new"])
        everyone = [Consumer(self.connect(), self.topic, "all", messageModel=0, consumeType=1) for _ in range(2)]
        self.send("both")
        self.assertEqual([bodies(consumer.take(1)) for consumer in everyone], [["both"], ["both"]])

    def begin_after_the_history(self, *groups: str) -> None:
        """The groups lack the message "old", as on a topic that is older than its history."""
        cli("group", "create", self.topic, "other")
        self.send("old")
        for group in groups:
            api("queue-create", queue=f"{self.topic}:{group}")
            for fallback in True, False:
                api("topic-subscribe", topic=self.topic, queue=f"{self.topic}:{group}", fallback=fallback)
        self.send("new")

    def test_a_push_consumer_chooses_where_an_unused_group_begins(self) -> None:
        self.begin_after_the_history("first", "last")
        for group, where, expected in ("first", "FIRST", ["old", "new"]), ("last", "LAST", ["new"]):
            consumer = Consumer(self.connect(), self.topic, group, consumeFromWhere=f"CONSUME_FROM_{where}_OFFSET")
            self.assertEqual(bodies(consumer.take(len(expected)) + consumer.pull()), expected)

    def test_a_pull_consumer_chooses_where_an_unused_group_begins(self) -> None:
        ways = {"zero": 0, "begin": remoting.MIN_OFFSET, "time": remoting.SEARCH_OFFSET, "end": remoting.MAX_OFFSET}
        self.begin_after_the_history(*ways)
        for group, request in ways.items():
            c, lane = self.connect(), {"consumerGroup": group, "topic": self.topic, "queueId": 2}
            self.assertEqual(c.call(remoting.QUERY_OFFSET, lane).code, remoting.NO_OFFSET)
            offset = c.call(request, lane).fields["offset"] if request else "0"
            pull = lane | {"sysFlag": 22, "subscription": "*", "maxMsgNums": 9, "suspendTimeoutMillis": 1000}
            got: list[str] = []
            while "new" not in got:
                response = c.call(remoting.LITE_PULL, pull | {"queueOffset": offset})
                got += bodies(remoting.records(response.body))
                offset = response.fields["nextBeginOffset"]
            self.assertEqual(got, ["new"] if group == "end" else ["old", "new"])

    def test_a_full_cluster_names_the_group_that_rests(self) -> None:
        saved = dict(os.environ)
        self.addCleanup(lambda: (os.environ.clear(), os.environ.update(saved)))
        os.environ["CLUSTER_DIR"] = "quota"
        self.addCleanup(support.local_cluster, "stop")
        support.start_cluster("--nodes", "1", "--", "--quota-bytes", "16MiB")
        cli("cluster", "upgrade")
        self.producer = self.connect()
        self.consumer("forgotten")
        cli("group", "create", self.topic, "g", "max_messages=1", "on_full=delete_oldest")
        self.let_all_groups_but_one_rest()

        def rejection() -> str:
            return self.producer.produce(self.topic, os.urandom(200_000)).remark

        self.assertIn(f"for the group {self.topic}:forgotten", until(rejection, "the quota is reached"))
        self.assertIn(f"the group {self.topic}:forgotten", " ".join(cli("explain", self.queue).split()))

    def test_a_program_sends_to_the_retry_topic_of_a_group(self) -> None:
        self.assert_rejected(self.producer.produce("%RETRY%retrying", b"nowhere"), 3, "RETRY_TOPIC")
        consumer, other = self.consumer("retrying"), self.consumer("other")
        self.assertEqual(self.producer.produce("%RETRY%retrying", b"now").code, 0)
        self.assertEqual((bodies(consumer.take(1)), other.pull()), (["now"], []))
        Consumer(self.connect(), self.topic + "-2", "retrying")
        self.assert_rejected(self.producer.produce("%RETRY%retrying", b"ambiguous"), 3, "RETRY_TOPIC")
        named = {"RETRY_TOPIC": self.topic, "DELAY": 18}
        self.assertEqual(self.producer.produce("%RETRY%retrying", b"later", named).code, 0)
        self.assertEqual(count(self.topic + ":retrying", "scheduled"), 1)
        self.assertEqual(self.producer.produce("%RETRY%other", b"failed twice", j=2).code, 0)
        self.assertEqual(other.take(1)[0].failures, 0)

    def test_a_forwarded_message_keeps_its_born_host_and_its_message_group(self) -> None:
        consumer = self.consumer()
        properties = {"RETRY_TOPIC": self.topic, "__BORNHOST": "192.0.2.7", "__SHARDINGKEY": "ann"}
        self.assertEqual(self.producer.produce("%RETRY%g", b"forwarded", properties).code, 0)
        self.send("own")
        groups = {message["body"]: message.get("group") for message in api("peek", queue=self.queue)["messages"]}
        self.assertEqual(groups, {"forwarded": "ann", "own": None})
        hosts = {record.body: record.born_host for record in consumer.take(2)}
        self.assertEqual(hosts, {b"forwarded": "192.0.2.7", b"own": "127.0.0.1"})

    def test_a_forwarded_dead_letter_is_parked_until_it_is_retried(self) -> None:
        consumer = self.consumer()
        for body, due_ms in (b"was due", 1000), (b"is not due", support.FUTURE_MS):
            properties = {"RETRY_TOPIC": self.topic, "Holdfast.Park": "true", "TIMER_DELIVER_MS": due_ms}
            self.assertEqual(self.producer.produce("%RETRY%g", body, properties).code, 0)
        self.assertEqual((count(self.queue, "parked"), consumer.pull()), (2, []))
        cli("failed", "retry", self.queue, "--all")
        first, _ = consumer.take(2)
        self.assertEqual((first.properties["TIMER_DELIVER_MS"], first.properties.get("Holdfast.Park")), ("1000", None))

    def test_no_commit_acks_a_message_whose_return_was_rejected(self) -> None:
        consumer = self.consumer()
        self.send("failed", "done")
        failed, _ = consumer.take(2)
        fields = {"group": "g", "offset": failed.physical_offset, "originMsgId": "\0"}
        self.assert_rejected(consumer.connection.call(remoting.SEND_BACK, fields), 13, "NUL")
        consumer.update(consumer.offset)  # the Go client ignores the code of that response
        until(lambda: count(self.queue, "acked_total") > 0)
        self.assertEqual((count(self.queue, "acked_total"), count(self.queue, "leased")), (1, 1))

    def test_an_ordered_topic_gives_a_queue_to_one_consumer_at_a_time(self) -> None:
        cli("topic", "label", self.topic, "rocketmq.ordered=yes")
        first, second = self.consumer(), self.consumer()
        for consumer in first, second:
            self.assertEqual(len(consumer.connection.lock("g", self.topic, range(8))), 8)
        self.send("a1", "a2", "a3", queue=1)
        self.assertEqual(bodies(first.pull(2)), ["a1", "a2"])
        self.send("b1", queue=2)
        self.assertEqual(bodies(second.pull()), ["b1"])
        first.update(first.offset)
        second.commit = second.offset
        self.assertEqual(bodies(second.take(1)), ["a3"])
        second.connection.close()  # it may still be working
        self.assertEqual(first.pull(wait=0.3), [])

    def test_an_orderly_lane_holds_one_queue_without_a_label(self) -> None:
        for n in range(4):
            self.send(str(n), queue=n % 2)
        first, second, third = (Consumer(self.connect(), self.topic, orderly=True) for _ in range(3))
        self.assertEqual(bodies(first.take(2) + first.pull()), ["0", "2"])
        self.assertEqual(bodies(second.pull()), ["1", "3"])
        self.send("4")
        self.assertEqual(third.pull() + second.pull(), [])
        [record] = first.pull()
        self.assertEqual((record.body, set(record.properties)), (b"4", {"UNIQ_KEY", "TRACE_ON", "POP_CK"}))
        second.connection.lock("g", self.topic, [0], remoting.UNLOCK)
        second.connection.close()
        self.assertEqual([(record.body, record.failures) for record in third.take(2)], [(b"1", 0), (b"3", 0)])

    def test_a_concurrent_group_never_waits_for_order(self) -> None:
        cli("topic", "label", self.topic, "rocketmq.ordered=yes")
        consumer = self.consumer()
        self.send("failed", "a", "b")
        consumer.send_back(consumer.take(1)[0], level=18)
        self.assertEqual(bodies(consumer.take(2)), ["a", "b"])

    def test_an_orderly_consumer_without_partitions_gets_the_queue_alone(self) -> None:
        cli("group", "create", self.topic, "g", "label.rocketmq.unmatched=keep")
        first, second = self.consumer(), self.consumer()
        self.send("1", "2", "3")
        self.assertEqual(len(first.connection.lock("g", self.topic, range(4))), 4)
        self.assertTrue(logged("single_active_consumer", self.queue))
        self.assertEqual(bodies(first.pull(2)), ["1", "2"])
        self.assertEqual(second.pull(), [])
        first.update(first.offset)
        self.assertEqual(bodies(second.take(1)), ["3"])

    def test_a_draining_gateway_takes_commits_and_delivers_nothing(self) -> None:
        with other_gateway("--drain-time", "10m") as gateway:
            consumer = Consumer(self.connect(4), self.topic)
            self.send("a")
            consumer.take(1)
            self.assertEqual(gateway.metric("remoting_connections"), 1)
            gateway.process.send_signal(signal.SIGTERM)
            until(lambda: "draining ms=" in gateway.log())
            self.send("b")
            consumer.commit = consumer.offset
            self.assertEqual(consumer.pull(wait=60), [])
            self.wait_for("acked_total", 1)


class Keys(unittest.TestCase):
    def create_key(self, user: str) -> tuple[str, str]:
        words = cli("user", "key", user, "k", "--key-secret-file", "secret").replace("'", "").split()
        values = dict(word.split("=", 1) for word in words if "=" in word)
        return values["AWS_ACCESS_KEY_ID"], values["AWS_SECRET_ACCESS_KEY"]

    def check_that_a_second_group_gets_copies_with_the_grants_of_the_manual(self) -> None:
        for user in "shop", "mailer":
            cli("user", "create", user, "--no-password")
        for line in MANUAL.read_text().splitlines():
            if line.startswith("holdfast user grant "):
                cli(*line.split()[1:])
        cli("user", "grant", "shop", "orders", "manage")
        with contextlib.closing(Connection(address(4), self.create_key("shop"))) as c:
            self.assertEqual(c.call(remoting.CREATE_TOPIC, {"topic": "orders"}).code, 0)
            cli("group", "create", "orders", "first")
            self.assertEqual(c.produce("orders", b"early").code, 0)
        with contextlib.closing(Connection(address(4), self.create_key("mailer"))) as c:
            self.assertEqual(bodies(Consumer(c, "orders", "mail").take(1)), ["early"])

    def check_that_a_compressed_message_is_given_up_with_only_receive(self, key: tuple[str, str]) -> None:
        cli("group", "create", "t", "large")
        cli("user", "grant", "u", "t:large", "receive")
        with contextlib.closing(Connection(address(4), key)) as c:
            copy = Consumer(c, "t", "large", orderly=True).take(1)[0].properties | {"RETRY_TOPIC": "t"}
            self.assertEqual(c.produce("%RETRY%large", zlib.compress(bytes(6000)), copy, f=1, j=1, l=1).code, 0)
            self.assertIn("to send on dlq:large", c.produce("%RETRY%large", b"plain", f=1, j=1, l=1).remark)
            cli("user", "grant", "u", "dlq:large", "send")
            self.assertEqual(c.produce("%RETRY%large", zlib.compress(bytes(6000)), f=1, j=1, l=1).code, 0)
        self.assertEqual(json.loads(cli("queue", "show", "dlq:large", "--json"))["ready"], 2)

    def check_that_the_history_needs_the_permission_to_look_into_a_group(self) -> None:
        cli("queue", "create", "t:unsubscribed")
        cli("user", "create", "looker", "--no-password")
        token = cli("user", "token", "looker", "k").split()[-1]

        def succeeds(*words: str) -> bool:
            environment = os.environ | {"HOLDFAST_TOKEN": token}
            return (
                subprocess.run(["holdfast", *words], env=environment, capture_output=True, check=False).returncode == 0
            )

        def searches() -> list[bool]:
            return [succeeds("topic", "search", "t", *group) for group in ([], ["--group", "g"])]

        cli("user", "grant", "looker", "t", "view", "send")
        cli("user", "grant", "looker", "t:unsubscribed", "manage")
        self.assertEqual([*searches(), succeeds("topic", "search", "t", "--group", "unsubscribed")], [False] * 3)
        cli("user", "grant", "looker", "t:g", "view")
        self.assertEqual(searches(), [False, True])
        cli("user", "grant", "looker", "t:*", "view")
        self.assertEqual(searches(), [True, True])
        kept = cli("topic", "search", "t").split()[0]
        self.assertFalse(succeeds("group", "resend", "t", "g", kept))
        cli("user", "grant", "looker", "t:g", "manage")
        self.assertTrue(succeeds("group", "resend", "t", "g", kept))

    def check_that_a_view_without_a_topic_needs_the_permission_on_it(self) -> None:
        cli("user", "create", "viewer", "--no-password")
        for topic in "a-readable", "z-unreadable":
            cli("topic", "create", topic)
            cli("user", "grant", "viewer", topic, "send")
        cli("user", "grant", "viewer", "a-readable", "send", "receive")
        with contextlib.closing(Connection(address(4), self.create_key("viewer"))) as c:
            for topic, expected in ("a-readable", ["x"]), ("z-unreadable", []):
                response = c.call(
                    remoting.VIEW_MESSAGE, {"offset": int(c.produce(topic, b"x").fields["msgId"][16:], 16)}
                )
                self.assertEqual(bodies(remoting.records(response.body)), expected)

    def test_a_key_has_the_permissions_of_its_user(self) -> None:
        saved = dict(os.environ)
        self.addCleanup(lambda: (os.environ.clear(), os.environ.update(saved)))
        os.environ |= {"CLUSTER_DIR": "keys", "HOLDFAST_TOKEN": ROOT_TOKEN}
        for name, text in (("root", ROOT_TOKEN), ("secret", "the secret that keys are made with")):
            Path(name).touch(0o600)
            Path(name).write_text(text)
        self.addCleanup(support.local_cluster, "stop")
        support.start_cluster("--nodes", "1", "--", "--auth", "yes", "--root-token-file", str(Path("root").resolve()))
        cli("cluster", "upgrade")
        cli("topic", "create", "t")
        cli("group", "create", "t", "g")
        cli("user", "create", "u", "--no-password")
        cli("user", "grant", "u", "t", "send")
        cli("user", "grant", "u", "missing", "send")
        cli("user", "grant", "u", "t:g", "receive")
        key = self.create_key("u")

        with other_gateway("--auth", "--key-secret-file", "secret", "--auto-create-topics"):
            for wrong in (None, (key[0], "wrong")):
                with contextlib.closing(Connection(address(4), wrong)) as c:
                    self.assertEqual(c.produce("t", b"x").code, remoting.NO_PERMISSION)
                    self.assertEqual(c.heartbeat({"g": {"t": "*"}}).code, remoting.NO_PERMISSION)
            with contextlib.closing(Connection(address(4), key)) as c:
                self.assertEqual(c.produce("t", b"signed").code, 0)
                # After a rejected send, permissions come before decompression, which would fail.
                self.assertEqual(c.produce("t", b"plain", f=1).code, remoting.ILLEGAL_MESSAGE)
                for topic in "other", "%RETRY%other", "%DLQ%other":
                    self.assertEqual(c.produce(topic, b"plain", f=1, j=1, l=1).code, remoting.NO_PERMISSION)
                self.assertEqual(c.call(remoting.CREATE_TOPIC, {"topic": "other"}).code, remoting.NO_PERMISSION)
                consumer = Consumer(c, "t")
                self.assertEqual(bodies(consumer.take(1)), ["signed"])
                self.assertEqual(len(c.lock("g", "t", [0])), 1)
                cli("queue", "create", "t:late")
                for options in ["--fallback"], []:  # This leaves out the history.
                    cli("topic", "subscribe", "t", "t:late", *options)
                cli("user", "grant", "u", "t:late", "receive")
                late = Consumer(c, "t", "late", consumeFromWhere="CONSUME_FROM_FIRST_OFFSET")
                self.assertEqual(bodies(late.take(1)), ["signed"])
                self.assertEqual(c.produce("missing", b"x").code, remoting.NO_PERMISSION)
            self.check_that_a_second_group_gets_copies_with_the_grants_of_the_manual()
            self.check_that_a_compressed_message_is_given_up_with_only_receive(key)
            self.check_that_the_history_needs_the_permission_to_look_into_a_group()
            self.check_that_a_view_without_a_topic_needs_the_permission_on_it()


if __name__ == "__main__":
    for option, word in itertools.pairwise(sys.argv):  # unittest ignores a -k that selects nothing
        if option == "-k":
            loader = unittest.TestLoader()
            loader.testNamePatterns = [f"*{word}*"]
            if not loader.loadTestsFromModule(sys.modules[__name__]).countTestCases():
                sys.exit(f"no such case: {word}")
    unittest.main()
