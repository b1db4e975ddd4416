"""The gateway agrees with botocore about Signature Version 4, and says why it rejects a key. signatures.sh runs this."""

import http.client
import itertools
import os
import random
import re
import runpy
import time
import unittest
from datetime import datetime, timedelta, timezone
from email.utils import formatdate
from unittest import mock
from urllib.parse import quote

from botocore import auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import PATIENCE, Gateway, finish

URL, GRPC = os.environ["URL"], os.environ["GRPC"]
HOST = URL.removeprefix("http://")
KEY = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
MNS, ROCKETMQ = (runpy.run_path(f"tests/doors/{door}/keys.py") for door in ("mns", "rocketmq"))
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
LIST = "/?Action=ListQueues"
DAY = 86400


def sign(target=LIST, body=b"", headers=(), *, age=0, expires=None, service="sqs", key=KEY, host=HOST, **changes):
    """`changes` replace methods of botocore's signer."""
    request = AWSRequest("POST" if body else "GET", f"http://{host}{target}", data=body)
    for name, value in headers.items() if isinstance(headers, dict) else headers:
        request.headers.add_header(name, value)
    arguments = (Credentials(*key), service, "eu-central-1")
    signer = auth.SigV4Auth(*arguments) if expires is None else auth.SigV4QueryAuth(*arguments, expires)
    vars(signer).update(changes)
    now = datetime.now(timezone.utc).replace(tzinfo=None)
    with mock.patch.object(auth, "get_current_datetime", lambda: now - timedelta(seconds=age)):
        signer.add_auth(request)
    request.target, request.host = request.url.removeprefix(f"http://{host}"), host
    return request


def send(request, address=HOST):
    connection = http.client.HTTPConnection(address, timeout=PATIENCE)
    connection.putrequest(request.method, request.target, skip_host=True)
    for name, value in (("Host", request.host), ("Content-Length", len(request.data)), *request.headers.items()):
        connection.putheader(name, value)
    connection.endheaders(request.data or None)
    response = connection.getresponse()
    return response.status, response.read().decode()


def audit_lines():
    with open(os.environ["LOG"]) as log:
        return [
            re.sub(r"(from=[\d.]+):\d+", r"\1", line.split("audit: ")[1].strip()) for line in log if "audit: " in line
        ]


def by_rocketmq(address, headers):
    request = ROCKETMQ["encode"]("RouteRequest", {"topic": {"name": "nowhere"}})
    return ROCKETMQ["Call"](address, "QueryRoute", request, "RouteAnswer", headers).wait()[0]["status"]


def by_mns(address, key):
    now = int(time.time())
    headers = {"Authorization": MNS["first_form"](*key, now), "Date": formatdate(now, usegmt=True)}
    connection = http.client.HTTPConnection(address, timeout=PATIENCE)
    connection.request("GET", "/queues", headers={**headers, "x-mns-version": "2015-06-06"})
    return connection.getresponse().read().decode()


class Signatures(unittest.TestCase):
    def accepted(self, request):
        code, text = send(request)
        self.assertTrue(code == 200 or "NonExistentQueue" in text, (request.target, text))

    def rejected(self, request, *words):
        before = len(audit_lines())
        code, text = send(request)
        self.assertIn(code, (400, 403), text)
        for word in words:
            self.assertIn(word, text)
        self.assertEqual(len(audit_lines()), before + 1)

    def test_paths_are_signed_as_sent_and_normalized(self):
        seed = int(os.environ.get("HOLDFAST_SEED", "1"))
        draw = random.Random(seed)
        segments = (
            "a",
            "",
            ".",
            "..",
            "...",
            "a:b",
            "a%3Ab",
            "a%3ab",
            "%2F",
            "%2E",
            "%41",
            "~",
            "a+b",
            "%C3%A9",
            "@=,",
        )
        paths = ["orders:mail", "a%2Fb", "/a", "a/", "a/../../../b", "a/..", "a/."]
        paths += ["a/" + "/".join(draw.choices(segments, k=draw.randint(1, 5))) for _ in range(200)]
        for path in paths:
            self.accepted(sign("/000000000000/" + path, b"Action=GetQueueAttributes&QueueUrl=nowhere", FORM))

    def test_a_path_that_was_decoded_on_the_way_is_accepted_but_no_other(self):
        request = sign("/000000000000/a%3Ab?Action=GetQueueAttributes")
        request.target = request.target.replace("%3A", ":")
        self.accepted(request)
        request.target = request.target.replace("a:b", "a:c")
        self.rejected(request, "SignatureDoesNotMatch", "/000000000000/a:c")

    def test_queries(self):
        for query in ("b=2&a=1&a-=0&B=3", "x=2&x=1&x=10", "empty=&bare", "x=" + quote("é +/=&~*%", safe="~")):
            self.accepted(sign(f"{LIST}&{query}"))
            self.accepted(sign(f"{LIST}&{query}", expires=60))
        request = sign()
        request.target += "&X-Amz-Signature=added"
        self.rejected(request, "SignatureDoesNotMatch")

    def test_headers(self):
        self.accepted(sign(headers=[("X-A", "2"), ("x-a", " 1  b\tc "), ("X-A", "3"), ("X-Empty", "")]))
        self.accepted(sign(headers={f"x-{'long' * 40}-{i}": "v" for i in range(10)}))
        self.accepted(sign(headers={"Date": "replaced by the signer"}))
        self.accepted(sign(key=(*KEY, "a session token")))
        request = sign(headers={"X-A": "1"})
        request.headers.add_header("X-A", "2")
        self.rejected(request, "SignatureDoesNotMatch")

    def test_the_error_names_the_host(self):
        request = sign(host="other-gateway:8443")
        self.accepted(request)
        request.host = "other-gateway"
        self.rejected(request, "SignatureDoesNotMatch", "Host", "other-gateway")

    def test_the_public_url_is_signed_whatever_a_proxy_makes_of_it(self):
        options = "--key-secret-file", os.environ["KEYS"], "--drain-time", "0"
        with Gateway(*options, "--public-url", "https://example.org:443/mq") as gateway:
            for target in LIST, LIST[1:], "/000000000000/a:b?Action=ListQueueTags":
                for expires, passed in itertools.product((None, 60), ("/mq" + target[0], "/")):
                    request = sign("/mq" + target, host="example.org", expires=expires)
                    request.host = "upstream"
                    request.target = re.sub("^/mq/?", passed.rstrip("?"), request.target)
                    self.assertRegex(send(request, gateway.address)[1], "ListQueuesResult|NonExistentQueue")
            self.assertEqual(send(sign(host=gateway.address), gateway.address)[0], 200)
            request = sign("/other" + LIST, host="example.org")
            request.target = LIST
            self.assertIn("--public-url", send(request, gateway.address)[1])
            now = int(time.time())
            for form, path in itertools.product(("first_form", "second_form"), ("/queues", "/mq/queues")):
                headers = {"Authorization": MNS[form](*KEY, now, path), "Date": formatdate(now, usegmt=True)}
                headers |= {"x-mns-version": "2015-06-06"}
                connection = http.client.HTTPConnection(gateway.address, timeout=PATIENCE)
                connection.request("GET", "/mq/queues", headers=headers)
                self.assertEqual(finish(connection).status, 200, (form, path))

    def test_host_operation_and_body_must_be_signed(self):
        self.rejected(sign(headers={"X-A": "1"}, headers_to_sign=lambda r: r.headers), "must include host")
        request = sign(expires=60)
        request.headers["X-Amz-Target"] = "AmazonSQS.ListQueues"
        self.rejected(request, "must include x-amz-target")
        unsigned = {**FORM, "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
        self.rejected(sign("/", b"Action=ListQueues", unsigned), "requires a signed body")
        request = sign("/", b"Action=ListQueues", FORM)
        request.data += b"&a=b"
        self.rejected(request, "SignatureDoesNotMatch")

    def test_times(self):
        for headers in ({}, {"Date": ""}):
            self.accepted(sign(headers=headers, age=780))
            self.accepted(sign(headers=headers, age=-890))
            self.rejected(sign(headers=headers, age=910), "Signature expired")
            self.rejected(sign(headers=headers, age=-1020), "Signature not yet current")
        self.accepted(sign(expires=7 * DAY, age=6 * DAY))
        self.rejected(sign(expires=60, age=70), "Signature expired")
        for expires in (7 * DAY + 1, 3650 * DAY, 10**30, -1, "60s"):
            self.rejected(sign(expires=expires), "X-Amz-Expires")

    def test_scope_and_parts(self):
        self.rejected(sign(service="s3"), "/s3/", "REGION/sqs/aws4_request")
        for old, new, words in (
            ("%2F20", "%2F19", "is scoped to 19"),
            ("aws4_request", "aws5_request", "is scoped to"),
            ("HMAC-SHA256", "HMAC-SHA1", "X-Amz-Algorithm"),
            *(
                (f"X-Amz-{part}=", "x=", f"X-Amz-{part}")
                for part in ("Credential", "SignedHeaders", "Signature", "Date")
            ),
        ):
            request = sign(expires=60)
            request.target = request.target.replace(old, new)
            self.rejected(request, words)

    def test_rocketmq_accepts_the_current_time_of_any_zone(self):
        def status(minutes, form="%Y%m%dT%H%M%SZ"):
            moment = time.strftime(form, time.gmtime(time.time() + minutes * 60))
            return by_rocketmq(GRPC, ROCKETMQ["signed"](*KEY, moment))

        for minutes in (0, -13, 14, 8 * 60, -12 * 60, 14 * 60, 5 * 60 + 30):
            self.assertEqual(status(minutes)["code"], ROCKETMQ["NO_TOPIC"], minutes)
        self.assertEqual(status(120, "%Y-%m-%dT%H:%M:%S.123456789+02:00")["code"], ROCKETMQ["NO_TOPIC"])
        for minutes in (-16, 18, -13 * 60, 15 * 60, -25 * 365 * 24 * 60):
            self.assertIn("15 minutes", status(minutes).get("message", ""), minutes)

    def test_a_wrong_signature_is_logged_with_key_and_address(self):
        wrong = (KEY[0], "another secret")
        send(sign(key=wrong))
        by_mns(HOST, wrong)
        by_rocketmq(GRPC, ROCKETMQ["signed"](*wrong))
        line = f"user=worker from=127.0.0.1 credential=key:{KEY[0]} op=SIGNATURE target=%s result=AuthFailed"
        self.assertEqual(audit_lines()[-3:], [line % door for door in ("sqs", "mns", "rocketmq")])
        send(sign(key=KEY[::-1]))
        self.assertNotIn(KEY[1], audit_lines()[-1])

    def test_a_gateway_without_a_key_secret_names_the_option(self):
        for options in ((), ("--auth",)):
            with Gateway(*options) as gateway:
                self.assertIn("--key-secret-file", send(sign(), gateway.address)[1])
                self.assertIn("--key-secret-file", by_mns(gateway.address, KEY))
                self.assertIn("--key-secret-file", by_rocketmq(gateway.grpc, ROCKETMQ["signed"](*KEY))["message"])


if __name__ == "__main__":
    unittest.main(warnings="ignore")
