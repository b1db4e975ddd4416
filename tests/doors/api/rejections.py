"""The HTTP API reports work that was not done as an error.

usage: URL=http://HOST:PORT python3 tests/doors/api/rejections.py
"""

import json
import os
import time
import unittest
import urllib.error
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor

from support import FUTURE_MS, FUTURE_YEAR, PATIENCE

URL = os.environ["URL"]
SMALL, LARGE = {"body": "x"}, {"body": "x" * 2000}


def post(operation, **fields):
    return post_bytes(operation, json.dumps(fields).encode())


def post_bytes(operation, body):
    """Returns the HTTP status, the body and the headers."""
    try:
        response = urllib.request.urlopen(f"{URL}/v1/{operation}", body, timeout=PATIENCE)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.load(response), response.headers


def call(operation, **fields):
    code, body, _ = post(operation, **fields)
    assert code == 200 and "failed" not in body, (code, body)
    return body


def create(queue, **attributes):
    call("queue-create", queue=queue, attributes={"max_message_bytes": 1024, **attributes})
    return queue


def openapi():
    with urllib.request.urlopen(f"{URL}/v1/openapi.json") as response:
        return json.load(response)


def resolve(document, schema):
    """The object that a schema stands for, through a list, a reference and the allOf around one."""
    schema = schema.get("items", schema).get("allOf", [schema.get("items", schema)])
    if len(schema) == 1 and "$ref" in schema[0]:
        return document["components"]["schemas"][schema[0]["$ref"].split("/")[-1]]
    return schema[0]


def schema_of(part):
    return next(iter(part["content"].values()))["schema"]


def operations(document):
    """Each path /v1/OPERATION with its description."""
    return [(path, methods["post"]) for path, methods in document["paths"].items() if "{" not in path]


class Batches(unittest.TestCase):
    def assert_rejected(self, response, code, *statuses):
        got, body, headers = response
        self.assertEqual((got, body.get("status"), body.get("failed")), (code, statuses[0], len(statuses)), body)
        self.assertEqual(tuple(result["status"] for result in body["results"]), statuses)
        self.assertEqual(body["message"], body["results"][0]["message"])
        if code == 429:
            self.assertGreaterEqual(int(headers["Retry-After"]), 1)

    def test_a_full_or_paused_queue_gives_429(self):
        call("send", queue=create("full", max_messages=1), entries=[SMALL])
        call("pause", queue=create("paused"), mode="send")
        with ThreadPoolExecutor() as pool:
            full, paused = pool.map(lambda queue: post("send", queue=queue, entries=[SMALL]), ("full", "paused"))
        self.assert_rejected(full, 429, "QueueFull")
        self.assert_rejected(paused, 429, "Paused")

    def test_the_first_error_decides(self):
        queue, late = create("first", max_delay="1m"), {"body": "x", "delay": "1h"}
        self.assert_rejected(post("send", queue=queue, entries=[LARGE, late]), 413, "TooLarge", "InvalidArgument")
        self.assert_rejected(post("send", queue=queue, entries=[late, LARGE]), 400, "InvalidArgument", "TooLarge")

    def test_a_publish_that_no_queue_took_is_an_error(self):
        call("topic-create", topic="news")
        call("topic-subscribe", topic="news", queue=create("reader"))
        self.assert_rejected(post("publish", topic="news", entries=[LARGE]), 413, "TooLarge")
        code, body, _ = post("publish", topic="news", entries=[SMALL, LARGE])
        self.assertEqual((code, body["failed"], body["status"]), (422, 1, "TooLarge"))

    def test_an_ack_with_a_stale_receipt_is_an_error(self):
        call("send", queue=create("stale"), entries=[SMALL])
        old = {"receipt": call("receive", queues=["stale"])["messages"][0]["receipt"]}
        call("settle", queue="stale", kind="release", entries=[old])
        new = {"receipt": call("receive", queues=["stale"], wait="20s")["messages"][0]["receipt"]}
        self.assert_rejected(post("settle", queue="stale", kind="ack", entries=[old]), 409, "StaleReceipt")
        code, body, _ = post("settle", queue="stale", kind="ack", entries=[old, new])
        self.assertEqual((code, body["failed"]), (200, 1))

    def test_a_partly_stored_batch_is_an_error(self):
        code, body, _ = post("send", queue=create("mixed"), entries=[LARGE, SMALL, LARGE])
        self.assertEqual((code, body["failed"], body.get("status")), (422, 2, "TooLarge"))
        self.assertEqual([result.get("status") for result in body["results"]], ["TooLarge", None, "TooLarge"])

    def test_openapi_has_failed_wherever_entries_have_a_status(self):
        document, batches = openapi(), set()
        for path, operation in operations(document):
            responses = operation["responses"]
            fields = resolve(document, schema_of(responses["200"]))["properties"]
            if any("status" in resolve(document, field).get("properties", {}) for field in fields.values()):
                batches.add(path)
                parts = resolve(document, schema_of(responses["429"]))["allOf"]
                error = [resolve(document, part)["properties"] for part in parts]
                self.assertLessEqual({"status", "results", "failed"}, {name for part in error for name in part})
        self.assertLessEqual({"/v1/send", "/v1/publish", "/v1/settle"}, batches)


def requests_with_a_time(document, schema, value):
    """For each time field at any depth: its name, and a request that has only that field."""
    for name, field in resolve(document, schema).get("properties", {}).items():
        if "Unix ms" in field.get("description", ""):
            yield name, {name: value}
        for inner, request in requests_with_a_time(document, field, value):
            yield inner, {name: [request] if "items" in field else request}


class Times(unittest.TestCase):
    def test_unix_seconds_are_rejected_in_every_time_field(self):
        document, seen = openapi(), set()
        for value in (1924992000, 1924992000.0, 1924992000.25, "1924992000"):
            for path, operation in operations(document):
                for name, request in requests_with_a_time(document, schema_of(operation["requestBody"]), value):
                    code, body, _ = post(path.removeprefix("/v1/"), **request)
                    self.assertEqual((code, body.get("element")), (400, name), (path, request, body))
                    self.assertIn("looks like Unix seconds: write 1924992000000", body["message"])
                    seen.add(path.removeprefix("/v1/"))
        self.assertLessEqual({"send", "publish", "modify", "tx", "pause", "recur-set", "token-create", "peek"}, seen)

    def test_milliseconds_zero_and_durations_are_accepted(self):
        queue, soon = create("times"), int(time.time() + 3600) * 1000
        for value in (soon, float(soon), str(soon)):
            [result] = call("send", queue=queue, entries=[{"body": "x", "deliver_at": value}])["results"]
            self.assertEqual(result["due"], soon)
        for value in (0, "0", None, "1970-01-02T00:00:00Z"):
            call("send", queue=queue, entries=[{"body": "x", "deliver_at": value}])
        call("send", queue=queue, entries=[{"body": "x", "delay": 5000}])
        self.assertEqual(len(call("peek", queue=queue, state="scheduled", **{"from": soon})["messages"]), 3)


class OrdinaryInput(unittest.TestCase):
    def receive(self, queue, **fields):
        return call("receive", queues=[queue], wait="20s", **fields)["messages"][0]

    def test_fractions_of_a_millisecond_are_rounded_up(self):
        queue = create("fractions", lease=1500.5, max_delay="3650d", max_messages=9.0, retry_max="1h30m")
        attributes = call("queue-show", queue=queue)["queue_infos"][0]["attributes"]
        self.assertEqual([attributes[name] for name in ("lease", "max_messages", "retry_max")], [1501, 9, 5400000])
        for value in (FUTURE_MS + 0.25, *(f"{FUTURE_YEAR}-01-01T00:00:00.{us:06}Z" for us in (1, 1000))):
            [result] = call("send", queue=queue, entries=[{"body": "x", "deliver_at": value}])["results"]
            self.assertEqual(result["due"], FUTURE_MS + 1)
        entries = [{"body": "x", "delay": delay} for delay in (1800000, 1800000.25, "30m0s", "1h30m")]
        first, *others = (result["due"] for result in call("send", queue=queue, entries=entries)["results"])
        self.assertEqual([due - first for due in others], [1, 0, 3600000])
        self.assertEqual(post("send", queue=queue, entries=[{"body": "x", "priority": 1.5}])[0], 400)

    def test_a_duration_that_is_too_long_is_rejected_with_its_bound(self):
        queue = create("bounds")
        self.assertIn("3650d", post("send", queue=queue, entries=[{"body": "x", "delay": "3651d"}])[1]["message"])
        self.assertIn("3650d", post("queue-set", queue=queue, attributes={"delay": "3651d"})[1]["message"])

    def test_a_byte_order_mark_is_skipped(self):
        text = json.dumps({"queue": create("marked"), "entries": [{"body": "\ufeffx"}]}, ensure_ascii=False)
        self.assertEqual(post_bytes("send", text.encode("utf-8-sig"))[0], 200)
        self.assertEqual(self.receive("marked")["body"], "\ufeffx")
        self.assertIn("UTF-16", post_bytes("send", text.encode("utf-16"))[1]["message"])

    def test_a_reason_that_was_cut_inside_a_character_is_repaired(self):
        queue, reason = create("cut"), '\udd14"\\ud83e \U0001f914\ud83e'
        call("send", queue=queue, entries=[SMALL])

        def entry(reason):
            return {"receipt": message["receipt"], "delay": 0, "reason": reason}

        message = self.receive(queue)
        call("settle", queue=queue, kind="fail", entries=[entry(reason)])
        message = self.receive(queue)
        self.assertEqual((message["failures"], message["last_error"]), (1, '\ufffd"\\ud83e \U0001f914\ufffd'))
        text = json.dumps({"items": [{"queue": queue, "kind": "fail", "settle": entry("a#")}]})
        self.assertEqual(post_bytes("tx", text.encode().replace(b"#", b"\xc3"))[0], 200)
        message = self.receive(queue)
        self.assertEqual((message["failures"], message["last_error"]), (2, "a\ufffd"))

    def test_no_other_string_is_repaired(self):
        queue, broken = create("whole"), "\ud83e"
        for fields in ({"body": broken}, {"keys": ["reason", broken]}, {"attributes": {"a": 1, "reason": broken}}):
            code, body, _ = post("send", queue=queue, entries=[SMALL | fields])
            self.assertEqual(code, 400)
            self.assertIn("invalid Unicode", body["message"])
        self.assertEqual(post("queue-set", queue=queue, attributes={}, labels={"reason": broken})[0], 400)

    def test_millions_of_entries_are_rejected_before_they_are_parsed(self):
        """test_gateway_json_read checks that this error comes without any allocation by the parser."""
        sqs = {"X-Amz-Target": "AmazonSQS.SendMessageBatch", "Content-Type": "application/x-amz-json-1.0"}
        for entry, count in ((b"{}", 2500000), (b'{"body":"xxx"}', 500000)):
            body = b'\xef\xbb\xbf{"reason":"\\ud83e","entries":[' + b",".join([entry] * count) + b"]}"
            for path, headers in (("/v1/send", {}), ("/", sqs)):
                with self.assertRaises(urllib.error.HTTPError) as caught:
                    urllib.request.urlopen(urllib.request.Request(URL + path, body, headers), timeout=PATIENCE)
                with caught.exception as error:
                    self.assertEqual(error.code, 400)
                    self.assertIn("more than 65536 values", json.load(error)["message"])

    def test_a_session_may_be_a_uuid(self):
        queue, session = create("uuid"), uuid.UUID(int=0xABCDEF << 64 | 7)
        call("send", queue=queue, entries=[SMALL])
        self.receive(queue, session=str(session).upper())
        self.assertEqual(call("heartbeat", session=session.hex, lease="1h")["extended"], 1)
        for wrong in (7, "worker", "abcd", "-" * 36):
            self.assertIn("a UUID or 32 hexadecimal digits", post("heartbeat", session=wrong)[1]["message"])


if __name__ == "__main__":
    unittest.main()
