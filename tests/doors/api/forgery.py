#!/usr/bin/env python3
"""No route of a gateway without `auth` acts for a page of another site, whatever credential the browser adds.

The routes come from the OpenAPI document and from the tables in the source, so a new one is tried too. Each request is
one that a browser sends without a preflight.

usage: HOLDFAST_BUILD=build tests/doors/api/forgery.py [TEST...]
"""

import http.client
import itertools
import json
import os
import re
import socket
import sys
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))

import support  # noqa: E402
from support import api  # noqa: E402

DOORS = support.ROOT / "broker/gateway/doors"
CREDENTIALS = (
    {},
    {"Authorization": "Basic YW5uOnNlY3JldA=="},
    {"Authorization": 'Digest username="ann", realm="mq", nonce="1", uri="/", response="2"'},
    {"Authorization": "Negotiate YIIC"},
    {"Authorization": "NTLM TlRMTVNTUAABAAAA"},
    {"Cookie": "_oauth2_proxy=x; holdfast-0=session." + "0" * 32 + ".ann"},
)
# Over plain HTTP to another machine, a browser sends no Sec-Fetch-Site, and a GET has no Origin.
MARKS = {
    "POST": (
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {"Origin": "http://other.test"},
        {"Origin": "null"},
    ),
    "GET": ({"Sec-Fetch-Site": "cross-site"}, {"Sec-Fetch-Site": "same-site"}, {"Referer": "http://other.test/"}),
}
TYPES = (
    "text/plain",
    "application/x-www-form-urlencoded",
    "multipart/form-data; boundary=x",
    "text/plain;application/json",
)
MNS_MESSAGE = "<Message><MessageBody>x</MessageBody></Message>"
SENDS = (
    ("POST", "/v1/queues/jobs/messages", "x"),
    ("POST", "/", "Action=SendMessage&QueueUrl=jobs&MessageBody=x"),
    ("GET", "/?Action=SendMessage&QueueUrl=jobs&MessageBody=x", None),
    ("POST", "/queues/jobs/messages", MNS_MESSAGE),
)


def setUpModule():
    support.enter_temporary_folder()
    support.start_cluster("--nodes", "1")
    api("queue-create", queue="jobs")
    api("topic-create", topic="jobs")


def routes(document):
    """Yields the method, the path and the body."""
    for path, methods in document["paths"].items():
        if "post" in methods:
            yield "POST", re.sub(r"\{\w+\}", "jobs", path), '{"queue": "jobs"}'
    for action in sorted(set(re.findall(r'\{"([A-Z]\w+)", sqs_', "".join(map(Path.read_text, DOORS.glob("sqs/*.c")))))):
        form = f"Action={action}&QueueUrl=jobs&QueueName=new&MessageBody=x"
        yield from (("POST", "/", form), ("GET", f"/?{form}", None))
    for method, path in itertools.product(MARKS, ("/queues/jobs", "/queues/jobs/messages", "/topics/jobs/messages")):
        yield method, path, MNS_MESSAGE if method == "POST" else None
    for name in sorted(set(re.findall(r'FOLDER "([\w-]+)"', (DOORS / "console/console.c").read_text())) - {"settings"}):
        yield "POST", f"/console/{name}", '{"queues": [{"name": "new"}]}'
    yield "POST", "/console/session", '{"token": "x"}'


class Forgery(unittest.TestCase):
    def setUp(self):
        self.host = os.environ["GATEWAY"].removeprefix("http://")
        self.connection = http.client.HTTPConnection(self.host, timeout=support.PATIENCE)
        self.addCleanup(self.connection.close)

    def send(self, method, path, body, headers):
        self.connection.request(method, path, body, {"Content-Type": TYPES[1], **headers})
        response = self.connection.getresponse()
        return response.status, response.read().decode()

    def test_no_route_acts_for_another_site(self):
        tried, types = list(routes(json.loads(self.send("GET", "/v1/openapi.json", None, {})[1]))), itertools.cycle(
            TYPES
        )
        self.assertGreater(len(tried), 120)
        before = api("queue-list")["queue_infos"]
        for (method, path, body), credential in itertools.product(tried, CREDENTIALS):
            for mark in MARKS[method]:
                headers = {"Content-Type": next(types), **mark, **credential}
                status, text = self.send(method, path, body, headers)
                expected = (400, "JSON|enter a user") if path.startswith("/console/") else (403, "cross-site")
                self.assertEqual(status, expected[0], (method, path, headers, text))
                self.assertRegex(text, expected[1])
            next(types)  # Otherwise each mark would always get the same type.
        self.assertEqual(
            *([(one["name"], one["sent"]) for one in infos] for infos in (before, api("queue-list")["queue_infos"]))
        )

    def test_programs_and_pages_of_the_same_origin_pass_a_password_proxy(self):
        own = f"http://{self.host}"
        marks = (
            {},
            {"Sec-Fetch-Site": "same-origin"},
            {"Sec-Fetch-Site": "none"},
            {"Origin": own},
            {"Referer": own + "/"},
        )
        for request, mark in itertools.product(SENDS, marks):
            status, text = self.send(*request, {**mark, **CREDENTIALS[1]})
            self.assertIn(status, (200, 201), (request, mark, text))

    def test_a_token_or_a_signature_passes(self):
        for request, header in zip(
            SENDS, ("Bearer x", "AWS4-HMAC-SHA256 x", "AWS4-HMAC-SHA256 x", "MNS a:b"), strict=True
        ):
            _, text = self.send(*request, {"Sec-Fetch-Site": "cross-site", "Authorization": header})
            self.assertNotIn("cross-site", text)

    def test_no_route_answers_under_a_foreign_name(self):
        """A page whose name resolves to the gateway is of the same origin, so it can send and read anything."""
        tried = list(routes(json.loads(self.send("GET", "/v1/openapi.json", None, {})[1])))
        pages = (
            "/",
            "/console/settings",
            "/console/session",
            "/v1/openapi.json",
            "/metrics",
            "/healthz",
            "/readyz",
            "/x",
        )
        tried += [("GET", path, None) for path in pages] + [("OPTIONS", "/v1/send", None)]
        headers = {"Host": "evil.example:7403", "Content-Type": "application/json", "Authorization": "Bearer x"}
        headers |= {"Origin": "http://evil.example:7403", "Access-Control-Request-Method": "POST"}
        for request in tried:
            status, text = self.send(*request, headers)
            self.assertIn(status, (400, 403), request)  # SQS has a status of its own.
            self.assertIn("allow-host", text, request)

    def test_the_names_that_a_gateway_and_a_node_know(self):
        def status(address, path, host):
            connection = http.client.HTTPConnection(address, timeout=support.PATIENCE)
            connection.request("GET", path, headers={"Host": host})
            return support.finish(connection).status

        known = (
            "127.0.0.1",
            "10.1.2.3:80",
            "[::1]:7403",
            "[::ffff:10.0.0.1]",
            "localhost.",
            "LOCALHOST:1",
            "gateway:7403",
        )
        foreign = "a.example", "a.example.", "127.0.0.1.a.example", "localhost.a.example", "a.mq.example", "x a.example"
        node = f"127.0.0.1:{int(os.environ['HOLDFAST_CLUSTER'].rsplit(':', 1)[1]) + 2}"
        options = "--allow-host", "MQ.example, other.example:80", "--public-url", "https://public.example:8443"
        with support.Gateway(*options) as named:
            places = [(node, path) for path in ("/", "/api/queues", "/api/status", "/metrics", "/healthz", "/readyz")]
            for address, path in [*places, (named.address, "/")]:
                statuses = {host: status(address, path, host) for host in known + foreign}
                self.assertEqual(statuses, dict.fromkeys(known, 200) | dict.fromkeys(foreign, 403), path)
            for host in "mq.example:7480", "Mq.Example.", "other.example", "public.example":
                self.assertEqual((status(named.address, "/", host), status(self.host, "/", host)), (200, 403), host)

    def test_a_header_is_not_cut_at_a_nul_byte(self):
        host, port = self.host.split(":")
        for value, after in itertools.product((b"ann", b"", b"ann\0x", b"ann\0", b"\0"), (b"", b"Accept: */*\r\n")):
            with socket.create_connection((host, port), support.PATIENCE) as client:
                client.sendall(b"GET /healthz HTTP/1.1\r\nHost: x\r\nX-Forwarded-Email: %s\r\n%s\r\n" % (value, after))
                self.assertEqual(client.recv(12)[-3:], b"400" if b"\0" in value else b"200", (value, after))

    def test_beanstalkds_port_runs_no_command_in_the_body_of_a_page(self):
        host, port = self.host.split(":")
        head = f"POST /{'x' * 300} HTTP/1.1\r\nHost: {'a.' * 125}test\r\nAccept-Encoding: gzip, deflate\r\n\r\n"
        with socket.create_connection((host, int(port) + 2), support.PATIENCE) as client:
            client.sendall(f"{head}use forged\r\nput 0 0 9 1\r\nx\r\nquit\r\n".encode())
            self.assertNotIn(b"USING", client.makefile("rb").read())
        self.assertEqual(api("queue-show", queue="forged")["status"], "QueueNotFound")


if __name__ == "__main__":
    unittest.main()
