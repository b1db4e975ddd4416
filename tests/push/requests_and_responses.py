#!/usr/bin/env python3
"""What a gateway sends, and what each response does to the message. One node and one gateway.

usage: HOLDFAST_BUILD=build tests/push/requests_and_responses.py [TEST...]
"""

import base64
import email.utils
import json
import time
import unittest
import urllib.parse

import rig
import support
from rig import CLOSE, HANG, Endpoint, Queue, until

TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


def setUpModule():
    global gateway
    rig.start_cluster(1)
    gateway = unittest.enterModuleContext(rig.Gateway())


class Requests(unittest.TestCase):
    def deliver(self, *entries, **settings):
        endpoint = Endpoint(self)
        self.queue = Queue(self, max_inflight=1, max_message_bytes=2 << 20).push(endpoint.url + "/a?b=c", **settings)
        self.ids = [self.queue.send(entry)[0] for entry in entries]
        self.queue.wait(acked_total=len(entries))
        return endpoint.requests

    def test_a_part_names_its_bundle(self):
        owner = Queue(self).name
        support.api("bundle-open", queue=owner, bundle="march")
        part, plain = self.deliver({"body": "x", "bundle": "march", "bundle_queue": owner}, "y")
        self.assertEqual((part.headers["Holdfast-Bundle"], part.headers["Holdfast-Bundle-Queue"]), ("march", owner))
        self.assertIsNone(plain.headers["Holdfast-Bundle"])

    def test_the_body_and_its_headers(self):
        data = bytes(range(256))
        odd = 'a b\r\nX-Added: 1%é"'
        attributes = {"n": -3, "ok": True, "a&b": odd, "Content-Type": "text/plain; charset=utf-8"}
        plain, full, binary, large, empty, wrong = self.deliver(
            '{"to": "ann"}',
            {
                "body": "x",
                "group": odd,
                "tag": "t%",
                "attributes": {**attributes, "traceparent": TRACE, "tracestate": "a=b"},
            },
            {"body_base64": base64.b64encode(data).decode()},
            "x" * 1_100_000,
            "",
            {
                "body": "x",
                "attributes": {"content-type": "a/b\r\nX-Added: 1", "traceparent": "no", "tracestate": "a=b"},
            },
        )
        self.assertEqual((plain.path, plain.text), ("/a?b=c", '{"to": "ann"}'))
        for name, value in {
            "Content-Type": "application/json",
            "webhook-id": self.ids[0],
            "Holdfast-Queue": self.queue.name,
            "Holdfast-Delivery": "1",
            "Holdfast-Failures": "0",
            "Holdfast-Tag": None,
            "Holdfast-Last-Try": None,
            "Holdfast-Attributes": None,
            "ce-id": None,
        }.items():
            self.assertEqual(plain.headers[name], value, name)
        self.assertAlmostEqual(int(plain.headers["webhook-timestamp"]), time.time(), delta=support.PATIENCE)
        self.assertEqual(urllib.parse.unquote(full.headers["Holdfast-Group"]), odd)
        self.assertEqual(full.headers["Holdfast-Tag"], "t%25")
        self.assertEqual(
            dict(urllib.parse.parse_qsl(full.headers["Holdfast-Attributes"])),
            {**attributes, "n": "-3", "ok": "true", "traceparent": TRACE, "tracestate": "a=b"},
        )
        self.assertEqual(
            [full.headers[name] for name in ("Content-Type", "traceparent", "tracestate")],
            ["text/plain; charset=utf-8", TRACE, "a=b"],
        )
        self.assertEqual(
            [wrong.headers[name] for name in ("Content-Type", "traceparent", "tracestate")],
            ["application/json", None, None],
        )
        self.assertEqual(
            (binary.body, len(large.body), large.headers["Expect"], empty.body), (data, 1_100_000, None, b"")
        )
        for request in (plain, full, binary, large, empty, wrong):
            self.assertIsNone(request.headers["X-Added"])
            self.assertTrue(request.is_signed_by(self.queue.key))

    def test_cloudevents_without_a_signature(self):
        own = {"ce-type": "order paid", "ce-subject": "o/1", "ce-Not Valid": "x"}
        first, tagged, second = self.deliver(
            "1",
            {"body": "2", "tag": "paid"},
            {"body": "3", "tag": "paid", "attributes": own},
            format="cloudevents",
            content_type="text/csv",
            unsigned=True,
        )
        self.assertRegex(first.headers["ce-time"], r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$")
        self.assertEqual(
            [first.headers[name] for name in ("ce-specversion", "ce-id", "ce-source", "ce-type", "Content-Type")],
            ["1.0", self.ids[0], f"/queues/{self.queue.name}", "holdfast.message", "text/csv"],
        )
        self.assertIsNone(first.headers["webhook-signature"])
        self.assertEqual(tagged.headers["ce-type"], "paid")
        self.assertEqual(second.headers.get_all("ce-type"), ["order%20paid"])
        self.assertEqual(second.headers["ce-subject"], "o/1")
        self.assertEqual(len([name for name in second.headers if name.startswith("ce-")]), 6)

    def test_the_content_encoding_becomes_a_header(self):
        for name in ("raw", "cloudevents"):
            entries = [{"body": "x", "attributes": {"content-encoding": value}} for value in ("gzip", "a\r\nX: 1")]
            requests = self.deliver(*entries, "x", format=name)
            self.assertEqual([request.headers["Content-Encoding"] for request in requests], ["gzip", None, None])

    def test_the_datacontenttype_of_a_cloudevent_is_its_content_type(self):
        attributes = {"ce-datacontenttype": "text/xml; charset=utf-8", "content-type": "text/plain"}
        (request,) = self.deliver({"body": "<a/>", "attributes": attributes}, format="cloudevents")
        self.assertEqual(request.headers.get_all("Content-Type"), ["text/xml; charset=utf-8"])
        self.assertIsNone(request.headers["ce-datacontenttype"])

    def test_headers_beyond_8_kib_reject_the_message(self):
        endpoint = Endpoint(self)
        queue = Queue(self).push(endpoint.url)
        queue.send(
            {"body": "large", "attributes": {"a": "é" * 1500}}, {"body": "fits", "attributes": {"a": "e" * 7500}}
        )
        queue.wait(parked=1, acked_total=1)
        self.assertIn("8 KiB", queue.peek("parked")[0]["last_error"])
        self.assertEqual(endpoint.texts(), ["fits"])

    def test_the_last_try_is_announced(self):
        for by, status in (("failures", 500), ("deliveries", 429)):
            endpoint = Endpoint(self, lambda _, s=status: s)
            queue = Queue(self, max_failures=3, max_failures_by=by).push(endpoint.url)
            (sent,) = queue.send("x")
            queue.wait(parked=1)
            names = ("webhook-id", "Holdfast-Delivery", "Holdfast-Failures", "Holdfast-Last-Try")
            self.assertEqual(
                [[request.headers[name] for name in names] for request in endpoint.requests],
                [[sent, str(n + 1), str(n if status == 500 else 0), "1" if n == 2 else None] for n in range(3)],
            )


class Responses(unittest.TestCase):
    def test_each_row_of_the_table(self):
        """The retry policy waits for 10 minutes, so each message stays as its one response left it."""
        elsewhere = Endpoint(self)
        date = email.utils.formatdate(time.time() + 1800, usegmt=True)
        rows = {  # name: response, state, failures, seconds to wait
            **{str(status): (status, "acked", 0, 0) for status in (200, 202, 204, 299)},
            "ack wins": ((200, {"Holdfast-Outcome": "reject"}, b""), "acked", 0, 0),
            "rejects": ((500, {"holdfast-outcome": " Reject "}, b"no such user\nmore"), "parked", 0, 0),
            "reject_on": (422, "parked", 0, 0),
            "429": (429, "scheduled", 0, 600),
            "503": (503, "scheduled", 0, 600),
            "seconds": ((429, {"Retry-After": "300"}, b""), "scheduled", 0, 300),
            "date": ((503, {"Retry-After": date}, b""), "scheduled", 0, 1800),
            "too long": ((503, {"Retry-After": "999999"}, b""), "scheduled", 0, 3600),
            "nonsense": ((503, {"Retry-After": "soon"}, b""), "scheduled", 0, 600),
            "policy is longer": ((500, {"Retry-After": "300"}, b""), "scheduled", 1, 600),
            "header is longer": ((500, {"Retry-After": "1200"}, b""), "scheduled", 1, 1200),
            **{f"to {s}": ((s, {"Location": elsewhere.url}, b""), "scheduled", 1, 600) for s in (301, 302, 307)},
            **{str(s): (s, "scheduled", 1, 600) for s in (400, 401, 403, 404, 405, 410, 500, 502, 504)},
            "text": ((500, {}, b"\n<b>\xff\x1b" + "é".encode() * 200), "scheduled", 1, 600),
            "broken": (CLOSE, "scheduled", 1, 600),
        }
        endpoint = Endpoint(self, lambda request: rows[request.text][0])
        queue = Queue(self, retry_initial=600_000, retry_max=3_600_000, max_inflight=1)
        queue.push(endpoint.url, reject_on="422", breaker=False).send(*rows)
        queue.wait(ready=0, leased=0)
        left = {m["body"]: m for state in ("scheduled", "parked") for m in queue.peek(state)}
        for name, (_, state, failures, wait_s) in rows.items():
            message = left.get(name, {"state_name": "acked", "failures": 0})
            self.assertEqual((message["state_name"], message["failures"]), (state, failures), name)
            if wait_s:
                self.assertAlmostEqual(message["next_visible_at"] / 1000, time.time() + wait_s, delta=100, msg=name)
        self.assertEqual(left["rejects"]["last_error"], "500 no such user more")
        self.assertEqual(left["text"]["last_error"], "500 <b>??" + "é" * 97)
        self.assertIn("connection broken", left["broken"]["last_error"])
        self.assertEqual(left["to 301"]["last_error"], f"301 redirect to {elsewhere.url}")
        self.assertEqual(left["503"]["last_error"], "503")
        # The last one broke a reused connection, so it was sent again on a new one.
        self.assertEqual(endpoint.texts(), [*rows, "broken"])
        self.assertEqual(elsewhere.connections, 0)

        history = gateway.history(queue)
        self.assertEqual([one["status"] for one in history["tries"][:2]], [0, 500])
        self.assertEqual(history["classes"], {"none": 1, "2xx": 5, "3xx": 3, "4xx": 9, "5xx": 11})
        self.assertEqual(sum(sum(minute["classes"].values()) for minute in history["minutes"]), len(rows))
        metrics = gateway.request("GET", "/metrics").text
        for outcome, count in {"ack": 5, "reject": 2, "release": 6, "fail": 16}.items():
            self.assertEqual(history["outcomes"][outcome], count)
            self.assertIn(f'_push_requests_total{{queue="{queue.name}",outcome="{outcome}"}} {count}\n', metrics)
        page = (support.ROOT / "docs/push.md").read_text()
        for line in metrics.splitlines():
            if line.startswith("# TYPE holdfast_gateway_push"):
                self.assertIn(f"`{line.split()[2]}`", page)

    def test_the_stored_error_keeps_the_useful_part(self):
        page = f"""<!doctype html>\n<html><head><style>{"p > b {color: red}" * 50}</style><!-- a > b -->
            <title>KeyError at /jobs</title></head><body><script>a<b</script><p>No user <b>7</b></p>"""
        rows = {
            "500 KeyError at /jobs No user 7": (500, {}, page.encode()),
            '500 { "error": "no user" }': (500, {}, b'{\r\n\t"error":   "no user"\n}\n'),
            "500 " + "x" * 200: (500, {}, b" " * 300 + b"x" * 5000),
            "308 redirect to /jobs/": (308, {"Location": "/jobs/?token=hidden"}, b"<html>token=hidden"),
        }
        queue = Queue(self, max_failures=1).push(Endpoint(self, lambda request: rows[request.text]).url)
        queue.send(*rows)
        queue.wait(parked=len(rows))
        self.assertEqual([message["last_error"] for message in queue.peek("parked")], list(rows))

    def test_a_message_that_always_gets_503_has_a_reason_and_a_limit(self):
        endpoint = Endpoint(self, lambda request: (503, {}, b"locked") if request.text == "bad" else 204)
        queue = Queue(self, max_failures=6, max_failures_by="deliveries").push(endpoint.url)
        queue.send({"body": "bad", "group": "g"})
        queue.wait(parked=1, failed=0)
        self.assertEqual(queue.peek("parked")[0]["last_error"], "503 locked")
        self.assertEqual(queue.target()["last_error"], "503 locked")

    def test_a_release_waits_by_the_deliveries_and_within_max_delay(self):
        endpoint = Endpoint(self, lambda r: 429 if r.text == "policy" else (429, {"Retry-After": "3000"}, b""))
        queue = Queue(self, retry="steps", retry_steps="1ms 1ms 20m", max_delay=600_000).push(endpoint.url)
        queue.send("policy", "header")
        endpoint.wait(4)
        queue.wait(scheduled=2, received=4)
        waits = {m["body"]: round((m["next_visible_at"] / 1000 - time.time()) / 200) for m in queue.peek("scheduled")}
        self.assertEqual(waits, {"policy": 6, "header": 3})

    def test_a_timeout_fails_and_closes(self):
        endpoint = Endpoint(self, lambda _: HANG)
        queue = Queue(self, max_failures=1).push(endpoint.url, timeout=300)
        queue.send("x")
        queue.wait(parked=1)
        self.assertEqual(queue.peek("parked")[0]["last_error"], "timeout: no response within 300 ms")
        until(lambda: endpoint.open == 0)

    def test_a_response_without_end_is_cut(self):
        def respond(request):
            head, piece = {
                "body": (b"HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", b"x" * 4096),
                "head": (b"HTTP/1.1 200 OK\r\n", b"X-More: " + b"x" * 4096 + b"\r\n"),
            }[request.text]
            request.handler.wfile.write(head)
            for _ in range(20_000):
                request.handler.wfile.write(piece)
            return HANG

        queue = Queue(self, max_failures=1).push(Endpoint(self, respond).url, timeout=3_600_000)
        queue.send("body", "head")
        queue.wait(acked_total=1, parked=1)
        self.assertIn("exceed 64 KiB", queue.peek("parked")[0]["last_error"])

    def test_the_lease_is_renewed_and_its_loss_aborts_the_request(self):
        endpoint = Endpoint(self, lambda request: HANG if request.delivery == 1 else 204)
        queue = Queue(self, lease=10_000).push(endpoint.url, timeout=3_600_000)
        (sent,) = queue.send("x")
        (request,) = endpoint.wait(1)
        first = queue.peek("leased")[0]["next_visible_at"]
        until(lambda: queue.peek("leased")[0]["next_visible_at"] > first)
        self.assertEqual(gateway.history(queue)["open"], 1)
        rig.call("reclaim", queue=queue.name, id=sent)
        until(lambda: request.closed)
        queue.wait(acked_total=1, failed=0)
        self.assertEqual(gateway.history(queue)["outcomes"]["aborted"], 1)

    def test_the_history_keeps_the_last_100_tries(self):
        queue = Queue(self, max_inflight=1).push(Endpoint(self).url)
        ids = queue.send(*range(130))
        queue.wait(acked_total=130)
        history = gateway.history(queue)
        self.assertEqual([one["id"] for one in history["tries"]], ids[:29:-1])
        self.assertEqual(history["latency"]["count"], 130)
        response = gateway.request("POST", "/console/push-secret", {"queue": queue.name})
        self.assertEqual(json.loads(response.text), {"secret": queue.secret})


if __name__ == "__main__":
    unittest.main()
