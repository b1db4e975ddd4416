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

    def test_auth_warns_while_the_beanstalkd_port_has_the_gateways_token(self):
        Path("token").write_text("x" * 32)
        for port, warns in (support.free_address(), True), ("off", False):
            with support.Gateway(
                "--auth", "--token-file", "token", listen=(support.free_address(), "off", port)
            ) as one:
                one.request("GET", "/healthz")
                self.assertEqual("--beanstalk-listen off" in one.log(), warns, one.log())


if __name__ == "__main__":
    unittest.main()
