"""Consumers of RocketMQ's remoting protocol that have few permissions, or none."""

import contextlib
import time
import unittest

import remoting
from remoting_rules import Consumer, bodies
from servers import PORT, Text, api, grant, native, new_user, root
from support import until

BROADCAST = {
    "max_message_bytes": 4 << 20,
    "on_delay_overflow": "deliver_now",
    "max_messages": 100_000,
    "max_bytes": 0,
    "on_full": "delete_oldest",
    "delete_unused_after": "15m",
    "delete_unused": "with_messages",
}


def count(queue: str, name: str) -> int:
    return int(root("QUEUE_SHOW", queue=queue)["queue_infos"][0].get(name, 0))


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.topic = self.id().rsplit(".test_", 1)[1][:40]
        root("TOPIC_CREATE", topic=self.topic)

    def user(self, name: str, scope: str, *rights: str) -> dict[str, str]:
        key: dict[str, str] = new_user(f"{self.topic}.{name}")
        if rights:
            grant(f"{self.topic}.{name}", scope, *rights)
        return key

    def connect(self, key: dict[str, str]) -> remoting.Connection:
        connection = remoting.Connection(f"127.0.0.1:{PORT + 6}", (key["id"], key["secret"]))
        return self.enterContext(contextlib.closing(connection))

    def publish(self, body: str) -> None:
        root("PUBLISH", topic=self.topic, entries=[{"body": body}])


class Broadcasting(Case):
    def test_receive_on_the_topic_is_enough(self) -> None:
        reader, other = (self.user(name, self.topic, "receive") for name in ("reader", "other"))
        consumer = Consumer(self.connect(reader), self.topic, messageModel="BROADCASTING")
        self.assertEqual(consumer.connection.call(remoting.ROUTE, {"topic": self.topic}).code, 0)
        self.publish("news")
        self.assertEqual(bodies(consumer.take(1)), ["news"])
        consumer.update(consumer.offset)
        [subscription] = root("TOPIC_SHOW", topic=self.topic)["topics"][0]["subscriptions"]
        queue = subscription["queue"]
        until(lambda: count(queue, "acked_total") == 1, "the ack")
        self.assertEqual(api("RECEIVE", other["secret"], queues=[queue])[0], "AccessDenied")
        grant(f"{self.topic}.reader", self.topic, "send")
        self.assertEqual(api("RECEIVE", reader["secret"], queues=[queue])[0], "AccessDenied")

    def test_a_reader_can_do_no_harm(self) -> None:
        token, topic = self.user("reader", self.topic + "*", "receive")["secret"], self.topic
        own, foreign, unused = (f"{topic}:.b-{number:016x}" for number in range(3))
        root("QUEUE_CREATE", queue=foreign)
        root("TOPIC_CREATE", topic="elsewhere")
        forged = {"holdfast.reader": "somebody"}
        self.assertEqual(api("QUEUE_CREATE", token, queue=own, attributes=BROADCAST, labels=forged)[0], "OK")
        self.assertIn("holdfast.guest", root("QUEUE_SHOW", queue=own)["queue_infos"][0]["labels"])
        self.assertEqual(native("TOPIC_SUBSCRIBE", token, topic=topic, queue=own, copy_from=f"{topic}:.new"), "OK")
        for op, fields in (
            ("QUEUE_CREATE", {"queue": unused}),
            ("QUEUE_CREATE", {"queue": unused, "ensure": True}),
            ("QUEUE_CREATE", {"queue": unused, "attributes": BROADCAST | {"max_messages": 1}}),
            ("QUEUE_CREATE", {"queue": unused, "attributes": BROADCAST | {"retention": "1m"}}),
            ("QUEUE_CREATE", {"queue": f"{topic}:group", "attributes": BROADCAST}),
            ("QUEUE_CREATE", {"queue": unused.replace(":", "-missing:"), "attributes": BROADCAST}),
            ("QUEUE_SET", {"queue": own, "attributes": {"max_messages": 1}}),
            ("QUEUE_PURGE", {"queue": own}),
            ("TOPIC_SUBSCRIBE", {"topic": topic, "queue": foreign}),
            ("TOPIC_SUBSCRIBE", {"topic": "elsewhere", "queue": own}),
            ("TOPIC_SUBSCRIBE", {"topic": topic, "queue": own, "replaces": foreign}),
            ("TOPIC_SUBSCRIBE", {"topic": topic, "queue": own, "copy_from": "elsewhere"}),
            ("TOPIC_SUBSCRIBE", {"topic": topic, "queue": own, "labels": {"rocketmq.first": "yes"}}),
            ("TOPIC_DELETE", {"topic": topic}),
        ):
            with self.subTest(op=op, fields=fields):
                packed = {name: Text(value) if isinstance(value, dict) else value for name, value in fields.items()}
                self.assertEqual(native(op, token, **packed), "AccessDenied")
        names = [f"{topic}:.b-{number:016x}" for number in range(2, 260)]
        statuses = [api("QUEUE_CREATE", token, queue=name, attributes=BROADCAST)[0] for name in names]
        self.assertEqual(statuses, ["OK"] * 254 + ["AccessDenied"] * 4)
        for name in own, foreign, *names[:254]:
            root("QUEUE_DELETE", queue=name)


class Denied(Case):
    def setUp(self) -> None:
        super().setUp()
        self.queue = self.topic + ":g"
        root("QUEUE_CREATE", queue=self.queue)
        root("TOPIC_SUBSCRIBE", topic=self.topic, queue=self.queue)
        self.allowed = self.user("allowed", self.topic + "*", "receive")
        self.denied = self.user("denied", self.topic + "*", "send")

    def test_it_gets_no_share_of_the_queue_ids(self) -> None:
        def pull(connection: remoting.Connection, queue_id: int) -> remoting.Frame:
            lane = {"consumerGroup": "g", "topic": self.topic, "queueId": queue_id}
            offset = connection.call(remoting.QUERY_OFFSET, lane).fields["offset"]
            request = {"sysFlag": 20, "subscription": "*", "maxMsgNums": 1, "queueOffset": offset}
            return connection.call(remoting.LITE_PULL, lane | request)

        denied, allowed = self.connect(self.denied), self.connect(self.allowed)
        self.assertEqual([pull(denied, queue_id).code for queue_id in (0, 1)], [remoting.NO_PERMISSION] * 2)
        for queue_id in 0, 1:
            self.publish("x")
            response = pull(allowed, queue_id)
            self.assertEqual(bodies(remoting.records(response.body)), ["x"], queue_id)
            commit = {"queueId": queue_id, "commitOffset": response.fields["nextBeginOffset"]}
            allowed.call(remoting.UPDATE_OFFSET, {"consumerGroup": "g", "topic": self.topic} | commit)
            until(lambda: count(self.queue, "leased") == 0, "the ack")

    def test_it_is_no_successor_of_a_broken_connection(self) -> None:
        consumer, denied = (Consumer(self.connect(key), self.topic) for key in (self.allowed, self.denied))
        number = denied.connection.begin_pull("g", self.topic, 0, denied.offset, denied.commit, 1, 0)
        self.assertEqual(denied.connection.response(number).code, remoting.NO_PERMISSION)
        self.publish("x")
        consumer.take(1)
        broken = time.monotonic()
        consumer.connection.close()
        until(lambda: count(self.queue, "ready") == 1, "the release")
        # With a successor it takes 1 s. A busy machine can only make it longer.
        self.assertGreater(time.monotonic() - broken, 9)
