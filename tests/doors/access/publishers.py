"""What applications do without `manage`: ensure a queue, and share a topic with producers that they do not trust."""

import json
import unittest

from servers import WORK, api, grant, holdfast, new_user, root


class Ensure(unittest.TestCase):
    def test_send_or_receive_is_enough_while_nothing_differs(self):
        token = new_user("starter")["secret"]
        root("QUEUE_CREATE", queue="started", attributes={"max_failures": 10})

        def ensure(queue, max_failures=10):
            return api("QUEUE_CREATE", token, queue=queue, ensure=True, attributes={"max_failures": max_failures})

        def max_failures():
            return root("QUEUE_SHOW", queue="started")["queue_infos"][0]["attributes"]["max_failures"]

        self.assertEqual(ensure("started")[0], "AccessDenied")
        self.assertEqual(str(ensure("started")), str(ensure("starting")).replace("starting", "started"))
        for right in ("send", "receive"):
            grant("starter", "start*", right)
            self.assertEqual(ensure("started"), ("OK", {"existed": True}))
            self.assertEqual(ensure("starting")[0], "AccessDenied")
            status, refusal = ensure("started", 5)
            self.assertEqual((status, refusal["element"], max_failures()), ("AccessDenied", "max_failures", 10))
        grant("starter", "start*", "manage")
        self.assertEqual((ensure("started", 5), max_failures()), (("OK", {"existed": True}), 5))
        self.assertEqual(ensure("starting"), ("OK", {}))


class SharedTopic(unittest.TestCase):
    def setUp(self):
        self.topic = self._testMethodName
        self.tokens = {}
        for name, rights in (("ann", ["send", "schedule"]), ("bob", ["send", "schedule"]), ("admin", ["manage"])):
            self.tokens[name] = new_user(f"{name}.{self.topic}"[:60])["secret"]
            grant(f"{name}.{self.topic}"[:60], self.topic, *rights)
        root("TOPIC_CREATE", topic=self.topic)
        root("QUEUE_CREATE", queue=self.topic)
        root("TOPIC_SUBSCRIBE", topic=self.topic, queue=self.topic)
        root("TOPIC_SET", topic=self.topic, check_after=0, access="publisher")

    def ask(self, name, op, expected="OK", **fields):
        status, response = api(op, self.tokens[name], topic=self.topic, **fields)
        self.assertEqual(status, expected, response)
        return response

    def prepare(self, name, **fields):
        return self.ask(name, "TOPIC_PREPARE", send={"body": name, **fields})["id"]

    def checks(self, name, **fields):
        return [message["id"] for message in self.ask(name, "TOPIC_CHECK", max=9, **fields).get("messages", [])]

    def test_checks_go_to_the_publisher(self):
        of_ann, of_bob = self.prepare("ann"), self.prepare("bob")
        self.assertEqual(self.checks("bob"), [of_bob])
        self.assertEqual(self.checks("bob", wait=50), [])
        self.assertEqual(self.checks("admin"), [of_ann])

    def test_a_filter_selects_checks(self):
        for access in ("publisher", "shared"):
            root("TOPIC_SET", topic=self.topic, access=access)
            billing, shipping = self.prepare("ann", tag="billing"), self.prepare("ann", tag="shipping")
            self.assertEqual(self.checks("ann", filter="shipping"), [shipping])
            self.assertEqual(self.checks("ann", filter="shipping", wait=50), [])
            self.assertEqual(self.checks("ann"), [billing])

    def test_only_the_publisher_decides(self):
        first, second = self.prepare("ann"), self.prepare("ann")
        self.ask("bob", "TOPIC_DECIDE", "AccessDenied", id=first, kind="rollback")
        self.ask("ann", "TOPIC_DECIDE", id=first, kind="commit")
        root("TOPIC_SET", topic=self.topic, access="shared")
        self.ask("bob", "TOPIC_DECIDE", id=second, kind="rollback")

    def test_only_the_publisher_cancels(self):
        for route_when_due in (True, False):
            entry = {"body": "x", "keys": ["k"], "delay": "1h"}
            self.ask("ann", "PUBLISH", entries=[entry], route_when_due=route_when_due)
            if route_when_due:
                self.ask("bob", "TOPIC_MODIFY", "AccessDenied", key="k", kind="cancel")
                self.ask("bob", "TOPIC_MODIFY", "AccessDenied", key="k", kind="fire")
            self.assertEqual(self.ask("bob", "TOPIC_RECALL", key="k")["count"], 0)
            self.assertEqual(self.ask("ann", "TOPIC_RECALL", key="k")["count"], 1)

    def test_definitions_keep_the_setting(self):
        def cli(*words):
            result = holdfast(*words, token=self.tokens["admin"])
            self.assertEqual(result.returncode, 0, result.stderr)
            return result.stdout

        file = WORK / "topic.json"
        file.write_text(cli("export", self.topic))
        cli("topic", "set", self.topic, "--access", "shared")
        self.assertNotIn("publisher", cli("topic", "show", self.topic))
        cli("apply", str(file))
        self.assertEqual(json.loads(cli("--json", "topic", "show", self.topic))["access"], "publisher")
        file.write_text(file.read_text().replace('"publisher"', '"shared"'))
        cli("apply", str(file))
        self.assertNotIn("publisher", cli("export", self.topic))
