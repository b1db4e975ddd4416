"""Every access key has a new secret, and a key that has ended stays ended. keys.sh runs this."""

import functools
import hashlib
import hmac
import itertools
import json
import os
import runpy
import subprocess
import time
import unittest
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate

from support import PATIENCE

URL, GRPC, KEY_SECRET_FILE = (os.environ[name] for name in ("URL", "GRPC", "KEY_SECRET_FILE"))
ROOT = {"Authorization": "Bearer " + os.environ["HOLDFAST_TOKEN"], "Content-Type": "application/json"}
MNS, ROCKETMQ = (runpy.run_path(f"tests/doors/{door}/keys.py") for door in ("mns", "rocketmq"))


def holdfast(*words):
    return subprocess.run(["holdfast", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def request(path, headers, body=None):
    try:
        response = urllib.request.urlopen(urllib.request.Request(URL + path, body, headers), timeout=PATIENCE)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.read()


def by_aws(service, body, key, secret):
    moment = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope = f"{moment[:8]}/eu-central-1/{service}/aws4_request"
    host = URL.removeprefix("http://")
    canonical = f"POST\n/\n\nhost:{host}\nx-amz-date:{moment}\n\nhost;x-amz-date\n{hashlib.sha256(body).hexdigest()}"
    text = f"AWS4-HMAC-SHA256\n{moment}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    signature = ("AWS4" + secret).encode()
    for part in (*scope.split("/"), text):
        signature = hmac.digest(signature, part.encode(), "sha256")
    header = f"AWS4-HMAC-SHA256 Credential={key}/{scope}, SignedHeaders=host;x-amz-date, Signature={signature.hex()}"
    return request("/", {"Authorization": header, "X-Amz-Date": moment}, body)[0]


def by_mns(form, key, secret):
    now = int(time.time())
    headers = {"Authorization": MNS[form](key, secret, now), "Date": formatdate(now, usegmt=True)}
    return request("/queues", {**headers, "x-mns-version": "2015-06-06"})[0]


def outcomes(key):
    """The cluster delays each failed login, so the protocols are tried at the same time."""
    with ThreadPoolExecutor(5) as pool:
        tries = (
            pool.submit(by_aws, "sqs", b"Action=ListQueues", *key),
            pool.submit(by_aws, "sts", b"Action=GetCallerIdentity", *key),
            pool.submit(by_mns, "first_form", *key),
            pool.submit(by_mns, "second_form", *key),
            pool.submit(ROCKETMQ["code"], GRPC, ROCKETMQ["signed"](*key)),
        )
    return tuple(one.result() for one in tries)


ACCEPTED = (200, 200, 200, 200, ROCKETMQ["NO_TOPIC"])
REJECTED = (403, 403, 403, 403, ROCKETMQ["UNAUTHORIZED"])


def create_user(user):
    holdfast("user", "create", user, "--no-password")
    holdfast("user", "grant", user, "*", "send", "receive", "manage")
    return user


def from_cli(user, name):
    key = json.loads(holdfast("user", "key", user, name, "--key-secret-file", KEY_SECRET_FILE, "--json"))
    return key["id"], key["secret"]


@functools.cache
def console_session():
    headers = {"Content-Type": "application/json"}
    login = json.dumps({"token": os.environ["HOLDFAST_TOKEN"]}).encode()
    with urllib.request.urlopen(urllib.request.Request(URL + "/console/session", login, headers)) as response:
        cookie = response.headers["Set-Cookie"].split(";")[0]
        return {**headers, "Cookie": cookie, "X-Holdfast-Code": json.load(response)["code"]}


def from_console(user, name):
    code, body = request("/console/key", console_session(), json.dumps({"user": user, "name": name}).encode())
    assert code == 200, body
    return json.loads(body)["id"], json.loads(body)["secret"]


def store(user, name, secret, **fields):
    token = {"user": user, "name": name, "hash": hashlib.sha256(secret.encode()).hexdigest(), **fields}
    code, body = request("/v1/token-create", ROOT, json.dumps(token).encode())
    assert code == 200, body


def from_release_0_2(user, name):
    with open(KEY_SECRET_FILE, "rb") as file:
        secret = hmac.digest(file.read().strip(), f"{user}@{name}".encode(), "sha256").hex()
    store(user, name, secret)
    return f"{user}@{name}", secret


def revoke(user, _key):
    holdfast("user", "revoke-token", user, "web")


def expire(user, key):
    store(user, "web", key[1], expires_at=int(time.time() * 1000) + 8000)


def delete_user(user, _key):
    holdfast("user", "delete", user)
    create_user(user)


class Keys(unittest.TestCase):
    def assert_ends(self, key):
        """The cluster closes the gateway's connection for the key, which takes a moment."""
        deadline = time.monotonic() + PATIENCE
        while (last := outcomes(key)) != REJECTED and time.monotonic() < deadline:
            time.sleep(0.05)
        self.assertEqual(last, REJECTED, key[0])

    def test_an_mns_worker_gets_notices_without_a_permission_on_the_topic(self):
        holdfast("user", "create", "reader", "--no-password")
        holdfast("user", "grant", "reader", "inbox", "receive")
        worker = {"Authorization": "Bearer " + from_cli("reader", "web")[1]}
        mns, root = MNS["Mns"](URL), {"Authorization": ROOT["Authorization"]}
        fields = {"Endpoint": "acs:mns:r:1:queues/inbox", "NotifyContentFormat": "JSON"}
        mns("PUT", "/queues/inbox", **root)
        mns("PUT", "/topics/news", **root)
        mns("PUT", "/topics/news/subscriptions/s", "Subscription", fields, **root)
        mns("POST", "/topics/news/messages", "Message", {"MessageBody": "hi"}, **root)
        body = mns("GET", "/queues/inbox/messages", **worker)[1]["MessageBody"]
        self.assertEqual(json.loads(body)["Message"], "hi")

    def end_and_reuse(self, first, end):
        user = create_user(f"{first.__name__}-{end.__name__}")
        old = first(user, "web")
        self.assertEqual(outcomes(old), ACCEPTED, user)
        end(user, old)
        self.assert_ends(old)
        for again in (from_cli, from_console):
            self.assertEqual(outcomes(again(user, "web")), ACCEPTED, user)
            self.assertEqual(outcomes(old), REJECTED, user)
        holdfast("user", "token", user, "web")
        self.assertEqual(outcomes(old), REJECTED, user)

    def test_reusing_the_name_does_not_revive_a_key(self):
        cases = itertools.product((from_cli, from_console, from_release_0_2), (revoke, expire, delete_user))
        with ThreadPoolExecutor(9) as pool:
            list(pool.map(lambda case: self.end_and_reuse(*case), cases))

    def test_a_key_replaces_the_key_of_the_same_name(self):
        user = create_user("replaced")
        old = from_release_0_2(user, "web")
        for create in (from_console, from_cli):
            new = create(user, "web")
            self.assertNotEqual(new[1], old[1])
            self.assertEqual(outcomes(new), ACCEPTED)
            self.assert_ends(old)
            old = new

    def test_the_longest_names_fit_every_protocol(self):
        user = create_user("u" * 64)
        for create in (from_cli, from_console):
            self.assertEqual(outcomes(create(user, "n" * 64)), ACCEPTED)

    def test_the_console_rejects_an_expiry_in_unix_seconds(self):
        fields = {"user": "worker", "name": "late", "expires_at": 1924992000}
        code, body = request("/console/key", console_session(), json.dumps(fields).encode())
        self.assertEqual(code, 400)
        self.assertIn(b"looks like Unix seconds", body)


if __name__ == "__main__":
    unittest.main(warnings="ignore")
