"""The gateway's results are true in every protocol: rejections come without retries, and a retry after a lost reply never
turns a success into a rejection. The gateway under test reaches its node through relay.py. Started by results.sh.
"""

import contextlib
import json
import os
import re
import subprocess
import unittest
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import frames
from protocols import BOUND_S, Beanstalk, Http, RocketMq
from relay import Relay
from support import until

CONTROL_PORT = int(os.environ["URL"].rsplit(":", 1)[1])
relay = Relay(os.environ["HOLDFAST_CLUSTER"])


def control(operation, **fields):
    """A call through a gateway that is not under test."""
    with contextlib.closing(Http(CONTROL_PORT).greet()) as client:
        return client.call(operation, **fields)


def info(queue):
    return control("queue-show", queue=queue)["queue_infos"][0]


def receive(queue):
    return control("receive", queues=[queue], lease="10m")["messages"][0]["receipt"]


def reclaim(queue):
    for message in control("peek", queue=queue, state="leased").get("messages", []):
        control("reclaim", queue=queue, id=message["id"])


def leased(queue, **attributes):
    """Create a queue with one leased message, and return the receipt."""
    control("queue-create", queue=queue, attributes={"retry_initial": "1m", **attributes})
    control("send", queue=queue, entries=[{"body": "x"}])
    return receive(queue)


class Case(unittest.TestCase):
    def setUp(self):
        self.ports = {client: CONTROL_PORT + 40 + i for i, client in enumerate((Http, RocketMq, Beanstalk))}
        self.log = Path(os.environ["WORK"], "gateway.log")
        command = [Path(os.environ["BUILD"], "holdfast-gateway")]
        for client, port in self.ports.items():
            command += [client.option, f"127.0.0.1:{port}"]
        with self.log.open("w") as log:
            self.gateway = subprocess.Popen(command, stderr=log, env={**os.environ, "HOLDFAST_CLUSTER": relay.address})
        self.addCleanup(self.stop)
        until(lambda: "ready http" in self.log.read_text() or self.gateway.poll() is not None)

    def stop(self):
        if "stopping" not in self.log.read_text():
            self.gateway.terminate()
        self.assertEqual(self.gateway.wait(BOUND_S), 0, self.log.read_text())

    def connect(self, protocol):
        client = protocol(self.ports[protocol]).greet()
        self.addCleanup(client.close)
        return client

    def http(self, method, path, body=None, headers=None):
        url = f"http://127.0.0.1:{self.ports[Http]}{path}"
        request = urllib.request.Request(url, body and body.encode(), headers or {}, method=method)
        try:
            response = urllib.request.urlopen(request, timeout=BOUND_S)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, response.read().decode()

    def api(self, operation, **fields):
        code, text = self.http("POST", "/v1/" + operation, json.dumps(fields))
        return code, json.loads(text)

    def sqs(self, action, queue, **members):
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS." + action}
        code, text = self.http("POST", "/", json.dumps({"QueueUrl": f"http://h/0/{queue}", **members}), headers)
        return code, json.loads(text)

    def mns(self, method, path, body=None):
        return self.http(method, path, body, {"x-mns-version": "2015-06-06", "Content-Type": "text/xml"})


class Rejections(Case):
    def once(self, operation, call, expected):
        before = relay.requests[operation]
        self.assertEqual(call(), expected)
        self.assertEqual(relay.requests[operation] - before, 1, f"{operation} was retried")

    def reject_everywhere(self, name, block):
        rocketmq, beanstalk = self.connect(RocketMq), self.connect(Beanstalk)
        control("topic-create", topic=name + "-topic")
        control("topic-create", topic=name + "-rmq")
        control("queue-create", queue=name)
        control("topic-subscribe", topic=name + "-topic", queue=name)
        for queue in (name, rocketmq.prepare(name + "-rmq")):
            block(queue)
        entry, xml = {"body": "x"}, "<Message><MessageBody>x</MessageBody></Message>"
        message = {"topic": {"name": name + "-rmq"}, "body": b"x", "properties": {"encoding": 1, "message_id": "1"}}
        batch = [{"Id": "a", "MessageBody": "x"}]
        items = [{"queue": name, "kind": "send", "send": entry}]
        beanstalk.command("use " + name)

        self.once("SEND", lambda: self.api("send", queue=name, entries=[entry, entry])[0], 429)
        self.once("PUBLISH", lambda: self.api("publish", topic=name + "-topic", entries=[entry])[0], 429)
        self.once("TX", lambda: self.api("tx", items=items)[0], 429)
        self.once("SEND", lambda: "Throttled" in self.sqs("SendMessage", name, MessageBody="x")[1]["__type"], True)
        self.once("SEND", lambda: "Throttled" in self.sqs("SendMessageBatch", name, Entries=batch)[1]["__type"], True)
        self.once("SEND", lambda: "QpsLimit" in self.mns("POST", f"/queues/{name}/messages", xml)[1], True)
        self.once("PUBLISH", lambda: "QpsLimit" in self.mns("POST", f"/topics/{name}-topic/messages", xml)[1], True)
        self.once("PUBLISH", lambda: rocketmq.call("Send", {"messages": [message]})[0]["status"]["code"], 42900)
        self.once("SEND", lambda: beanstalk.command("put 1 0 60 1\r\nx"), ["OUT_OF_MEMORY"])

    def test_a_full_queue_is_not_waited_for(self):
        def fill(queue):
            control("queue-set", queue=queue, attributes={"max_messages": 1})
            control("send", queue=queue, entries=[{"body": "x"}])

        self.reject_everywhere("full", fill)

    def test_a_paused_queue_is_not_waited_for(self):
        self.reject_everywhere("paused", lambda queue: control("pause", queue=queue, mode="send"))

    def test_a_lost_rejection_is_still_a_rejection(self):
        leased("still-full", max_messages=1)
        with relay.losing("SEND"):
            self.assertEqual(self.api("send", queue="still-full", entries=[{"body": "x"}])[0], 429)


class LostReplies(Case):
    def settle(self, queue, kind, receipt, meanwhile=None, **entry):
        with relay.losing("SETTLE", meanwhile):
            code, body = self.api("settle", queue=queue, kind=kind, entries=[{"receipt": receipt, **entry}])
        return code, body.get("results", [body])[0]

    def succeeds(self, operation, **fields):
        with relay.losing(operation.upper().replace("-", "_")):
            code, body = self.api(operation, **fields)
        self.assertEqual(code, 200, (operation, body))
        return body

    def test_every_kind_of_settle_succeeds(self):
        kinds = (("ack", {}), ("release", {}), ("release", {"delay": "1m"}), ("fail", {}), ("reject", {}), ("park", {}))
        for strict in (False, True):
            for i, (kind, entry) in enumerate((*kinds, ("extend", {"delay": 0}), ("extend", {"delay": "1m"}))):
                with self.subTest(kind=kind, entry=entry, strict=strict):
                    queue = f"settle-{i}-{strict}"
                    code, result = self.settle(queue, kind, leased(queue, strict_receipts=strict), **entry)
                    self.assertEqual(code, 200, result)
                    self.assertFalse({"status", "already", "given_back"} & set(result), result)

    def test_a_capped_extension_succeeds(self):
        code, result = self.settle("capped", "extend", leased("capped", max_lease_total="1h"), delay="2h")
        self.assertEqual((code, result.get("capped")), (200, True), result)

    def test_a_reject_into_the_dead_letter_queue_succeeds(self):
        control("queue-create", queue="dead")
        self.assertEqual(self.settle("rejected", "reject", leased("rejected", dead_letter="dead"))[0], 200)
        self.assertEqual(info("dead")["ready"], 1)

    def test_the_outcome_is_unknown_when_the_evidence_is_gone(self):
        for i, (kind, entry, meanwhile) in enumerate(
            (
                ("release", {}, receive),
                ("extend", {"delay": 0}, receive),
                ("extend", {"delay": "1m"}, reclaim),
                ("park", {}, lambda queue: control("kick", queue=queue, count=1)),
                ("ack", {}, lambda queue: control("queue-delete", queue=queue, force=True)),
            )
        ):
            with self.subTest(kind=kind, entry=entry):
                queue = f"moved-{i}"
                code, result = self.settle(queue, kind, leased(queue), lambda q=queue, f=meanwhile: f(q), **entry)
                self.assertEqual((code, result.get("status")), (504, "UnknownOutcome"), result)

    def test_a_receipt_that_did_nothing_does_not_succeed(self):
        receipt = leased("reclaimed")
        reclaim("reclaimed")
        self.assertEqual(self.settle("reclaimed", "release", receipt)[0], 504)
        self.assertEqual(self.settle("reclaimed", "extend", receipt, delay=0)[0], 504)
        self.assertEqual(self.settle("reclaimed", "ack", receipt)[0], 409)

    def test_sends_are_stored_once_and_are_no_duplicates(self):
        self.succeeds("queue-create", queue="once", attributes={"max_messages": 3})
        self.succeeds("topic-create", topic="once")
        self.succeeds("topic-subscribe", topic="once", queue="once")
        for operation, fields in (
            ("send", {"queue": "once", "entries": [{"body": "x"}]}),
            ("publish", {"topic": "once", "entries": [{"body": "x"}]}),
            ("tx", {"items": [{"queue": "once", "kind": "send", "send": {"body": "x"}}]}),
        ):
            self.assertNotIn("duplicate", self.succeeds(operation, **fields)["results"][0])
        self.assertEqual(info("once")["ready"], 3)

    def test_removals_succeed(self):
        control("queue-create", queue="removed")
        control("topic-create", topic="removed")
        control("topic-subscribe", topic="removed", queue="removed")
        sent = control("send", queue="removed", entries=[{"body": "x", "delay": "1h"}])["results"][0]["id"]
        body = self.succeeds("modify", queue="removed", kind="cancel", id=sent)
        self.assertEqual((body.get("id"), body.get("count")), (sent, 1))
        self.succeeds("topic-unsubscribe", topic="removed", queue="removed")
        self.succeeds("topic-delete", topic="removed")
        self.succeeds("queue-delete", queue="removed")
        control("user-set", user="removed")
        control("token-create", user="removed", name="t", hash="ab" * 32)
        self.succeeds("token-revoke", user="removed", name="t")
        self.succeeds("user-remove", user="removed")

    def test_a_change_that_was_overtaken_is_unknown(self):
        with relay.losing("QUEUE_CREATE", lambda: control("queue-set", queue="changed", attributes={"lease": "2m"})):
            self.assertEqual(self.api("queue-create", queue="changed", attributes={"lease": "1m"})[0], 504)
        with relay.losing("QUEUE_SET", lambda: control("queue-delete", queue="changed")):
            self.assertEqual(self.api("queue-set", queue="changed", attributes={"lease": "3m"})[0], 504)

    def test_sqs(self):
        control("queue-create", queue="sqs")
        with relay.losing("SEND"):
            self.assertEqual(self.sqs("SendMessage", "sqs", MessageBody="x")[0], 200)
        for action, members, meanwhile, expected in (
            ("ChangeMessageVisibility", {"VisibilityTimeout": 0}, None, 200),
            # An older handle counts in a standard queue, so the repeat succeeds, as an SDK's own would.
            ("ChangeMessageVisibility", {"VisibilityTimeout": 0}, lambda: receive("sqs"), 200),
            ("DeleteMessage", {}, None, 200),
        ):
            reclaim("sqs")
            handle = self.sqs("ReceiveMessage", "sqs")[1]["Messages"][0]["ReceiptHandle"]
            with relay.losing("SETTLE", meanwhile):
                self.assertEqual(self.sqs(action, "sqs", ReceiptHandle=handle, **members)[0], expected)
        with relay.losing("QUEUE_DELETE"):
            self.assertEqual(self.sqs("DeleteQueue", "sqs")[0], 200)

    def test_mns(self):
        with relay.losing("TOPIC_CREATE"):
            topic = "<Topic><MaximumMessageSize>2048</MaximumMessageSize></Topic>"
            self.assertEqual(self.mns("PUT", "/topics/mns", topic)[0], 201)
        self.assertIn(">2048<", self.mns("GET", "/topics/mns")[1])
        with relay.losing("QUEUE_CREATE"):
            self.assertIn(self.mns("PUT", "/queues/mns", "<Queue/>")[0], (201, 204))
        control("send", queue="mns", entries=[{"body": "x"}])
        handle = re.search("<ReceiptHandle>(.*?)<", self.mns("GET", "/queues/mns/messages")[1])[1]
        with relay.losing("SETTLE"):
            path = "/queues/mns/messages?ReceiptHandle=" + urllib.parse.quote(handle)
            self.assertEqual(self.mns("DELETE", path)[0], 204)

    def test_rocketmq(self):
        client = self.connect(RocketMq)
        control("topic-create", topic="rmq")
        with relay.losing("QUEUE_CREATE"):
            client.prepare("rmq")
        with relay.losing("PUBLISH"):
            self.assertTrue(client.send("rmq", "x"))
        client.begin_receive("rmq")
        (message,) = (part["message"] for part in client.answer(client.stream, "ReceiveAnswer") if part["message"])
        request = {"group": {"name": "readers"}, "topic": {"name": "rmq"}, "receipt": message["properties"]["receipt"]}
        with relay.losing("SETTLE"):
            stream = client.begin("ForwardMessageToDeadLetterQueue", frames.framed("DeadLetterRequest", request))
            self.assertEqual(client.answer(stream, "Answer")[0]["status"]["code"], RocketMq.OK)

    def test_beanstalk(self):
        client = self.connect(Beanstalk)
        self.assertTrue(client.send("tube", "x"))
        client.command("watch tube")
        for command, meanwhile, expected in (
            ("release {} 1 0", None, "RELEASED"),
            ("bury {} 1", None, "BURIED"),
            ("bury {} 1", lambda: control("kick", queue="tube", count=1), "OUT_OF_MEMORY"),
            ("delete {}", None, "DELETED"),
        ):
            client.command("kick 1")
            job = client.command("reserve")[1]
            client.line()
            with relay.losing("SETTLE", meanwhile):
                self.assertEqual(client.command(command.format(job)), [expected])


class Stops(Case):
    def test_a_stop_waits_for_the_claim_of_a_lost_leader(self):
        """The reply of a long poll is lost with its leader, and the gateway is stopped before it finds the next one."""
        control("queue-create", queue="stop")
        client = self.connect(Http)
        self.addCleanup(relay.open.set)
        with relay.losing("RECEIVE", relay.open.clear):
            client.begin_receive("stop")
            control("send", queue="stop", entries=[{"body": "claimed"}])
        self.connect(Http).ping()  # a whole turn of its loop has seen the closed connection
        self.gateway.terminate()
        until(lambda: "stopping" in self.log.read_text())
        relay.open.set()
        self.assertEqual(client.end_receive(), ["claimed"])
        self.assertEqual(info("stop")["received"], 1)


if __name__ == "__main__":
    unittest.main()
