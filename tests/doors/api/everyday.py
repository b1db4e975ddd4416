"""The routes for one message at a time: /v1/queues/NAME/ACTION and /v1/topics/NAME/messages.

usage: URL=http://HOST:PORT python3 tests/doors/api/everyday.py
"""

import base64
import http.client
import json
import os
import re
import socket
import struct
import subprocess
import unittest
from pathlib import Path
from urllib.parse import quote, urlsplit

from rejections import call, create, openapi
from support import FUTURE_MS, FUTURE_YEAR, PATIENCE

ADDRESS = urlsplit(os.environ["URL"]).netloc
READY, LEASED, SCHEDULED, PARKED = 1, 2, 3, 4


def request(path, body=b"", method="POST", headers=None):
    """Returns the HTTP status, the decoded body (None if it is empty) and the headers."""
    connection = http.client.HTTPConnection(ADDRESS, timeout=PATIENCE)
    try:
        connection.request(method, "/v1/" + path, body, headers or {})
        response = connection.getresponse()
        return response.status, json.loads(response.read() or "null"), response.headers
    finally:
        connection.close()


class Routes(unittest.TestCase):
    def ok(self, path, body=b"", code=200, **options):
        got, result, _ = request(path, body, **options)
        self.assertEqual(got, code, result)
        return result

    def send(self, queue, query="", body=b"x", **options):
        return self.ok(f"queues/{queue}/messages?{query}", body, 201, **options)

    def receive(self, queue):
        return self.ok(f"queues/{queue}/receive?wait=20s")

    def assert_error(self, path, code, status, element=None, body=b""):
        error = self.ok(path, body, code)
        self.assertEqual(error["status"], status, error)
        self.assertNotIn("entries", json.dumps(error))
        if element:
            self.assertEqual(error["element"], element, error)
            self.assertIn(element, error["message"])
        return error

    def test_any_body_arrives_unchanged(self):
        queue = create("bodies")
        for body in (b"a=1&b=%20+", b'{"body": "x"}', b"\xef\xbb\xbf{", bytes(range(256)), b"a\0b", b""):
            sent = self.send(queue, body=body)
            message = self.receive(queue)
            got = base64.b64decode(message["body_base64"]) if "body_base64" in message else message["body"].encode()
            self.assertEqual((got, message["id"]), (body, sent["id"]))
        self.assertIsNone(self.ok(f"queues/{queue}/receive", code=204))

    def test_the_content_type_is_kept_if_somebody_chose_it(self):
        queue = create("types")
        for header, query, kept in (
            ("application/json; charset=utf-8", "", "application/json; charset=utf-8"),
            ("application/x-www-form-urlencoded", "", None),
            ("text/plain", "attribute=content-type=text/csv", "text/csv"),
        ):
            self.send(queue, query, headers={"Content-Type": header})
            self.assertEqual(self.receive(queue).get("attributes", {}).get("content-type"), kept)

    def test_the_query_describes_the_message(self):
        queue = create("query")
        self.send(queue, "key=17&key=%C3%A4%26&group=g&tag=t&priority=2&ttl=1h&attribute=a=b=c&attribute=n=1&")
        message = self.receive(queue)
        self.assertEqual(
            [message[name] for name in ("keys", "group", "tag", "priority", "attributes")],
            [["17", "ä&"], "g", "t", 2, {"a": "b=c", "n": "1"}],
        )

    def test_a_time_may_have_an_unescaped_plus(self):
        queue = create("plus", max_delay="3650d")
        for time in (f"{FUTURE_YEAR}-01-01T01:00:00+01:00", f"{FUTURE_YEAR}-01-01T01:00:00%2B01:00", FUTURE_MS):
            self.assertEqual(self.send(queue, f"deliver_at={time}")["due"], FUTURE_MS)

    def test_a_duplicate_is_200(self):
        first = self.send(create("twice"), "dedup_id=1")
        second = self.ok("queues/twice/messages?dedup_id=1", b"x")
        self.assertEqual((second["id"], second["duplicate"]), (first["id"], True))

    def test_each_way_to_settle(self):
        queue = create("settle")
        self.send(queue)

        def settle(action, query=""):
            return self.ok(f"queues/{queue}/{action}?receipt={message['receipt']}&{query}")

        message = self.receive(queue)
        self.assertGreater(settle("extend", "lease=1h")["next_visible_at"], message["next_visible_at"] + 3000000)
        self.assertEqual(settle("release")["state"], READY)
        stale, message = message, self.receive(queue)
        self.assert_error(f"queues/{queue}/ack?receipt={stale['receipt']}", 409, "StaleReceipt")
        settle("fail", "delay=0&reason=no+paper%F0%9F")
        message = self.receive(queue)
        self.assertEqual((message["failures"], message["last_error"]), (1, "no paper\ufffd\ufffd"))
        self.assertEqual(settle("reject")["state"], PARKED)
        self.send(queue)
        message = self.receive(queue)
        settle("ack")
        self.assertEqual(call("stats", queue=queue)["queue_infos"][0]["acked_total"], 1)

    def test_reschedule_and_cancel(self):
        queue = create("plans")
        first, second = self.send(queue, "delay=1h&key=a"), self.send(queue)
        self.assertEqual(first["state"], SCHEDULED)
        self.assertGreater(self.ok(f"queues/{queue}/reschedule?key=a&delay=2h")["due"], first["due"])
        self.assertEqual(self.ok(f"queues/{queue}/cancel?key=a", b"{}")["count"], 1)
        self.assert_error(f"queues/{queue}/cancel?key=a", 404, "MessageNotFound")
        self.assert_error(f"queues/{queue}/cancel?id={second['id']}&include_ready=false", 409, "InvalidArgument")
        self.assertEqual(self.ok(f"queues/{queue}/cancel?id={second['id']}&include_ready=true")["count"], 1)

    def test_a_message_that_is_already_due_is_a_conflict(self):
        queue = create("due")
        self.send(queue, "key=a")
        for query in ("cancel?key=a", "reschedule?key=a&delay=1h"):
            error = self.assert_error(f"queues/{queue}/{query}", 409, "InvalidArgument")
            self.assertEqual(error["message_state_name"], "ready")
        self.ok("modify", json.dumps({"queue": queue, "kind": "cancel", "key": "a"}), 400)
        self.assert_error(f"queues/{queue}/cancel", 400, "InvalidArgument")
        self.ok(f"queues/{queue}/release?receipt={self.receive(queue)['receipt']}")
        self.assert_error(f"queues/{queue}/cancel?key=a", 409, "InvalidArgument")
        self.assertEqual(self.ok(f"queues/{queue}/cancel?key=a&include_returned")["count"], 1)
        self.send(queue, "key=a")
        self.ok(f"queues/{queue}/release?receipt={self.receive(queue)['receipt']}")
        self.assertEqual(self.ok(f"queues/{queue}/cancel?key=a&include_ready")["count"], 1)

    def test_a_duration_needs_a_unit(self):
        queue = create("units")
        paths = openapi()["paths"]
        for action, name in (
            *(("messages", name) for name in ("delay", "ttl")),
            *(("receive", name) for name in ("wait", "lease")),
            *((action, "delay") for action in ("fail", "release", "reschedule")),
            ("extend", "lease"),
        ):
            for number in ("900", "1.5", "9e2", "+900", "%2B900"):
                error = self.assert_error(f"queues/{queue}/{action}?{name}={number}", 400, "InvalidArgument", name)
                self.assertIn("needs a unit", error["message"])
            parameters = paths[f"/v1/queues/{{queue}}/{action}"]["post"]["parameters"]
            [schema] = [one["schema"] for one in parameters if one["name"] == name]
            self.assertEqual(schema.get("type"), "string")
            self.assertNotRegex("900", schema["pattern"])
        self.assert_error(f"queues/{queue}/messages?delay=1m30", 400, "InvalidArgument", "delay")
        self.assertEqual(self.send(queue, "delay=0&rank=900")["state"], READY)
        self.assertEqual(self.send(queue, "delay=900s")["state"], SCHEDULED)

    def test_the_documented_filter_forwards_a_message(self):
        [program] = re.findall(r"```jq\n(.*?)```", Path("docs/messages.md").read_text(), re.S)
        attributes = {"sig": {"base64": "AAH+/w=="}, "photo_base64": "text", "n": 1}
        binary = {"body_base64": "/w==", "attributes": attributes, "tag": "t", "group": "g", "keys": ["k"]}
        for number, entry in enumerate((binary, {"body": "plain"})):
            source, target = create(f"forward-from-{number}"), create(f"forward-to-{number}")
            call("send", queue=source, entries=[entry])
            first = self.receive(source)
            again = json.loads(subprocess.check_output(["jq", program], input=json.dumps(first), text=True))
            call("send", queue=target, entries=[again])
            second = self.receive(target)
            for name in (*entry, "encoded"):
                self.assertEqual(second.get(name), first.get(name), name)

    def test_publish(self):
        call("topic-create", topic="events")
        call("topic-subscribe", topic="events", queue=create("listener"))
        result = self.ok("topics/events/messages?tag=t", b"x", 201)
        self.assertEqual(self.receive("listener")["topic_message_id"], result["topic_message_id"])
        self.assert_error("topics/none/messages", 404, "NotFound")

    def test_publish_a_timer(self):
        call("topic-create", topic="timers")
        path = "topics/timers/messages?route_when_due&delay=1h&key=k&dedup_id=d"
        first = self.ok(path, b"x", 201)
        self.assertEqual(self.ok(path, b"x")["topic_message_id"], first["topic_message_id"])
        call("topic-subscribe", topic="timers", queue=create("latecomer"))
        call("topic-modify", topic="timers", kind="fire", key="k")
        self.assertEqual(self.receive("latecomer")["topic_message_id"], first["topic_message_id"])
        self.assert_error("topics/timers/messages?route_when_due=soon", 400, "InvalidArgument")

    def test_a_repeated_publish_gives_one_copy(self):
        call("topic-create", topic="repeats")
        call("topic-subscribe", topic="repeats", queue=create("repeated"))
        first = self.ok("topics/repeats/messages?dedup_id=d", b"x", 201)
        self.assertEqual(self.ok("topics/repeats/messages?dedup_id=d", b"x"), {**first, "duplicate": True})
        self.assertEqual(len(call("receive", queues=["repeated"], max=5)["messages"]), 1)

    def test_names_may_be_percent_encoded_or_not(self):
        queue = create("a/messages:b/ack")
        self.send(quote(queue, safe=""))
        self.assertEqual(self.receive(queue)["queue"], queue)
        self.assert_error("queues/a%20b/receive", 400, "InvalidArgument", "queue")
        self.assert_error(f"queues/{queue}/messages%00/ack", 400, "InvalidArgument", "path")

    def test_errors_name_the_parameter(self):
        queue = create("errors")
        for query, element in (
            ("messages?dealy=1s", "dealy"),
            ("messages?delay=1s&delay=2s", "delay"),
            ("messages?delay=soon", "delay"),
            ("messages?delay=1s%00", "delay"),
            ("messages?priority=99", "priority"),
            ("messages?deliver_at=1924992000", "deliver_at"),
            ("messages?key=", "key"),
            ("messages?key=%FF", "key"),
            ("messages?attribute=a", "attribute"),
            ("messages?attribute=a=1&attribute=a=2", "attribute"),
            ("receive?max=2", "max"),
            ("ack", "receipt"),
            ("ack?receipt=00&reason=x", "reason"),
            ("extend?receipt=00", "lease"),
            ("extend?receipt=00&lease=13h", "lease"),
            ("cancel?key=a&revoke=perhaps", "revoke"),
        ):
            with self.subTest(query):
                self.assert_error(f"queues/{queue}/{query}", 400, "InvalidArgument", element)
        self.assert_error(f"queues/{queue}/receive", 400, "InvalidArgument", "body", b'{"wait": "1s"}')
        self.assert_error(f"queues/{queue}/messages", 413, "TooLarge", body=b"x" * 2000)
        self.assert_error("queues/none/messages", 404, "QueueNotFound")
        self.assert_error(f"queues/{queue}/other", 404, "NotFound")
        self.assertEqual(call("stats", queue=queue)["queue_infos"][0].get("sent", 0), 0)

    def test_a_query_that_overflows_the_header_buffer_leaves_the_gateway_running(self):
        host, port = ADDRESS.rsplit(":", 1)
        for query in (b"key=k&" * 1000, (b"attribute=a=" + b"b" * 210 + b"&") * 60):
            with socket.create_connection((host, int(port)), timeout=PATIENCE) as connection:
                connection.sendall(b"POST /v1/queues/q/messages?" + query + b" HTTP/1.1\r\nHost: x\r\n\r\n")
                self.ok("ping")  # by now the gateway has read it; it may never respond
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.ok("ping")

    def test_only_post_changes_anything(self):
        self.send(create("safe"))
        for method in ("GET", "HEAD", "PUT", "DELETE"):
            for action in ("messages", "receive"):
                code, _, headers = request(f"queues/safe/{action}", method=method)
                self.assertEqual((code, headers["Allow"]), (405, "POST"))
        self.assertEqual(call("stats", queue="safe")["queue_infos"][0]["ready"], 1)


if __name__ == "__main__":
    unittest.main()
