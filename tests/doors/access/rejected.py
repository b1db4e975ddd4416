"""The node counts rejected messages by queue and cause, whatever the protocol, and rejected logins by their cause."""

import re

from readers import Case
from servers import ROOT, Beanstalk, api, grant, holdfast, mns, native, rocketmq, root, sqs
from support import node_metrics, until


def counted(kind, labels):
    found = re.search(rf"^holdfast_rejected_{kind}_total\{{{re.escape(labels)}\}} (\d+)$", node_metrics(), re.M)
    return int(found[1]) if found else 0


class Rejected(Case):
    def setUp(self):
        super().setUp()
        self.queue = re.sub(r"\W", "-", self.topic) + "-full"
        root("QUEUE_CREATE", queue=self.queue, attributes={"max_messages": 1})
        root("SEND", queue=self.queue, entries=[{"body": "x"}])

    def assert_counts(self, labels, messages, send):
        before = counted("messages", labels)
        send()
        self.assertEqual(counted("messages", labels) - before, messages, labels)

    def test_each_protocol_counts_a_full_and_a_paused_queue(self):
        queue, tube = self.queue, Beanstalk()
        grant("jack", queue, "manage")
        tube(f"use {queue}")
        item = {"queue": queue, "kind": 7, "send": {"body": "x"}}
        sends = (
            (2, lambda: native("SEND", ROOT, queue=queue, entries=[{"body": b"x"}] * 2)),
            (3, lambda: api("SEND", ROOT, queue=queue, entries=[{"body": "x"}] * 3)),
            (1, lambda: api("TX", ROOT, items=[item, item])),
            (1, lambda: sqs("SendMessage", ROOT, QueueUrl=queue, MessageBody="x")),
            (
                1,
                lambda: mns(
                    "POST", f"/queues/{queue}/messages", ROOT, "<Message><MessageBody>x</MessageBody></Message>"
                ),
            ),
            (1, lambda: tube("put 1 0 60 1\r\nx")),
        )
        for cause in "QueueFull", "Paused":
            for number, (messages, send) in enumerate(sends):
                with self.subTest(cause=cause, send=number):
                    self.assert_counts(f'queue="{queue}",cause="{cause}"', messages, send)
            holdfast("queue", "pause", queue, "--mode", "both")
        tube.close()

    def test_a_publish_counts_for_its_topic(self):
        root("TOPIC_SUBSCRIBE", topic=self.topic, queue=self.queue)
        key = self.user("producer", "")
        grant(self.topic + ".producer", self.topic, "send")
        message = {"topic": {"name": self.topic}, "body": b"x", "properties": {"encoding": 1, "message_id": "x"}}
        for send in (
            lambda: api("PUBLISH", ROOT, topic=self.topic, entries=[{"body": "x"}]),
            lambda: rocketmq("SendMessage", ("SendRequest", "SendAnswer"), key, messages=[message]),
            lambda: self.connect(key).produce(self.topic, b"x"),
        ):
            self.assert_counts(f'topic="{self.topic}",cause="QueueFull"', 1, send)

    def test_a_batch_counts_only_its_rejected_entries(self):
        root("QUEUE_SET", queue=self.queue, attributes={"max_messages": 3})
        entries = [{"body": "x"}] * 5
        self.assert_counts(
            f'queue="{self.queue}",cause="QueueFull"', 3, lambda: api("SEND", ROOT, queue=self.queue, entries=entries)
        )

    def test_other_causes_count(self):
        stranger = self.user("stranger", "")["secret"]
        for queue, token, entry, cause in (
            (self.queue, stranger, {"body": b"x"}, "AccessDenied"),
            (self.queue + "-missing", ROOT, {"body": b"x"}, "QueueNotFound"),
            (self.queue, ROOT, {"body": b"x", "priority": 999}, "InvalidArgument"),
        ):
            self.assertEqual(native("SEND", token, queue=queue, entries=[entry]), cause)
            self.assertEqual(counted("messages", f'queue="{queue}",cause="{cause}"'), 1)

    def test_a_name_cannot_break_the_metrics_and_their_number_is_limited(self):
        native("SEND", ROOT, queue='a"} 1\nforged', entries=[{"body": b"x"}])
        self.assertNotIn("forged", node_metrics())
        for number in range(1100):
            api("SEND", ROOT, queue=self.queue if number % 100 == 0 else f"none{number}", entries=[{"body": "x"}])
        self.assertEqual(node_metrics().count("\nholdfast_rejected_messages_total{"), 1000)
        self.assertEqual(counted("messages", f'queue="{self.queue}",cause="QueueFull"'), 11)

    def test_a_login_counts_with_its_user_only_if_that_exists(self):
        user = self.topic + ".late"
        root("USER_SET", user=user)
        token = holdfast("user", "token", user, "web", "--expires-in", "3s").stdout.strip()
        until(lambda: native("PING", token) == "AuthFailed", "the expiry", interval=0.3)
        self.assertEqual(counted("logins", f'user="{user}",credential="token:web",cause="expired"'), 1)
        holdfast("stats", token="", HOLDFAST_USER="mistyped-password", HOLDFAST_PASSWORD="x")
        self.assertGreater(counted("logins", 'user="",credential="password",cause="wrong_password"'), 0)
        self.assertNotIn("mistyped-password", node_metrics())
