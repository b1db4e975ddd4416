#!/usr/bin/env python3
"""MNS subscriptions with HTTP endpoints, which the test starts on loopback.

usage: HOLDFAST_BUILD=build tests/doors/mns/endpoints.py CLASS[.TEST]

Each class starts its own nodes. Client needs the tool mns-python.
"""

import base64
import contextlib
import email.utils
import hashlib
import http.client
import json
import os
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse
import xml.etree.ElementTree as xml
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "push"))
sys.path.append(str(Path(__file__).resolve().parents[1] / "results"))

import rig  # noqa: E402
import support  # noqa: E402
from behaviour import NAMESPACE, Mns, md5, refused, shown  # noqa: E402
from relay import Relay  # noqa: E402
from rig import LOOPBACK, Endpoint, until  # noqa: E402

CLIENT = Path(os.environ.get("HOLDFAST_TOOLS", support.ROOT / "build/tools")).resolve() / "mns-python"
ROOT_TOKEN = "a-token-of-the-root-of-this-test"
KEY = ("--mns-signing-cert", "a.pem", "--mns-signing-key", "a.key")
TEXT = 'a <b> & "c" 订\r\n'
ALWAYS = {"Host", "Date", "Content-Length", "Content-Type", "Content-md5", "Authorization"}
ALWAYS |= {"x-mns-request-id", "x-mns-version", "x-mns-signing-cert-url"}
RECEIVE, MANAGE = 2, 4


def openssl(line, **how):
    return subprocess.run(["openssl", *line.split()], capture_output=True, **how)


def make_key(name, kind="rsa:2048"):
    openssl(f"req -x509 -newkey {kind} -nodes -subj /CN={name} -keyout {name}.key -out {name}.pem", check=True)


def certificate_url(request):
    return base64.b64decode(request.headers["x-mns-signing-cert-url"]).decode()


def fetch(address, path):
    connection = http.client.HTTPConnection(address, timeout=support.PATIENCE)
    connection.request("GET", path)
    return support.finish(connection)


def is_signed(request, pem=None, path=None):
    """Verify as a receiver does, with the certificate that the request names."""
    url = urllib.parse.urlsplit(certificate_url(request))
    pem = pem or fetch(url.netloc, url.path).text
    assert hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest() in url.path
    headers = dict(request.headers.items())  # with their exact spelling
    lines = ["POST", headers["Content-md5"], headers["Content-Type"], headers["Date"]]
    lines += [f"{name}:{headers[name]}" for name in sorted(headers) if name.startswith("x-mns-")]
    Path("public").write_bytes(openssl("x509 -pubkey -noout", input=pem.encode(), check=True).stdout)
    Path("signature").write_bytes(base64.b64decode(headers["Authorization"], validate=True))
    text = "\n".join([*lines, path or request.target]).encode()
    return openssl("dgst -sha1 -verify public -signature signature", input=text).returncode == 0


def queues(prefix):
    return [queue["name"] for queue in rig.call("queue-list", prefix=prefix).get("queue_infos", [])]


class Behind(rig.Queue):
    """The queue that a subscription has."""

    def __init__(self, name):
        self.name = name


class Topic:
    def __init__(self, test, gateway, name=None, token=None):
        self.name = name or f"t{next(rig.numbers)}"
        self.path = f"/topics/{self.name}"
        self.mns = Mns(f"http://{gateway}")
        self.login = {"Authorization": f"Bearer {token}"} if token else {}
        test.addCleanup(self.mns.connection.close)
        self("PUT", "")

    def __call__(self, method, path, root=None, fields=None):
        return self.mns(method, self.path + path, root, fields, **self.login)

    def put(self, name, **fields):
        return self("PUT", f"/subscriptions/{name}", "Subscription", fields)[0]

    def subscribe(self, name, url, **fields):
        assert self.put(name, Endpoint=url, **fields) == 201
        return Behind(f"{self.name}:.http.{name}")

    def publish(self, body, **fields):
        return self("POST", "/messages", "Message", {"MessageBody": body, **fields})[1]["MessageId"]


class Subscriptions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        rig.start_cluster(1, token=ROOT_TOKEN)
        make_key("a")
        cls.gateway = cls.enterClassContext(rig.Gateway(LOOPBACK, "--token-file", "root", *KEY, secret=False))

    def topic(self, name=None, gateway=None, token=None):
        topic = Topic(self, (gateway or self.gateway).address, name, token)
        if gateway is None and token is None:
            self.addCleanup(topic, "DELETE", "")
        return topic

    def check_headers(self, request, content_type, more=()):
        names = {name for name in request.headers if name in ALWAYS or name.lower().startswith("x-mns-")}
        self.assertEqual(names, ALWAYS | set(more))
        self.assertEqual(request.headers["Content-Type"], content_type)
        digest = hashlib.md5(request.body).hexdigest()
        wanted = base64.b64encode(digest.encode()).decode() if "xml" in content_type else digest.upper()
        self.assertEqual(request.headers["Content-md5"], wanted)
        self.assertEqual(request.headers["x-mns-version"], "2015-06-06")
        self.assertRegex(request.headers["Date"], r"^\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT$")
        date = email.utils.parsedate_to_datetime(request.headers["Date"]).timestamp()
        self.assertAlmostEqual(date, time.time(), delta=900)
        self.assertTrue(is_signed(request))
        self.assertFalse(is_signed(request, path="/another"))

    def test_the_three_formats(self):
        topic, endpoint = self.topic(), Endpoint(self)
        topic.subscribe("x", endpoint.url)
        topic.subscribe("j", endpoint.url + "/j?a=%2f%aB&b", NotifyContentFormat="JSON")
        topic.subscribe("s", endpoint.url + "?s", NotifyContentFormat="SIMPLIFIED")
        message_id = topic.publish(TEXT, MessageTag="red")
        by_path = {request.path: request for request in endpoint.wait(3)}
        as_xml, as_json, plain = (by_path[path] for path in ("/notifications", "/j?a=%2f%aB&b", "/notifications?s"))
        published = int(plain.headers["x-mns-publish-time"])
        self.assertAlmostEqual(published / 1000, time.time(), delta=900)
        notice = {"TopicOwner": "holdfast", "TopicName": topic.name, "Subscriber": "holdfast"}
        notice |= {"MessageId": message_id, "MessageMD5": md5(TEXT), "Message": TEXT, "MessageTag": "red"}

        root = xml.fromstring(as_xml.body)
        self.assertEqual(root.tag, f"{{{NAMESPACE}}}Notification")
        self.assertEqual(shown(root), notice | {"SubscriptionName": "x", "PublishTime": str(published)})
        self.check_headers(as_xml, "text/xml;charset=utf-8")
        self.assertEqual(json.loads(as_json.body), notice | {"SubscriptionName": "j", "PublishTime": published})
        self.check_headers(as_json, "text/plain;charset=utf-8")
        more = {"message-id": message_id, "message-tag": "red", "publish-time": str(published)}
        more |= {"topic-name": topic.name, "topic-owner": "holdfast", "subscriber": "holdfast"}
        more = {f"x-mns-{name}": value for name, value in (more | {"subscription-name": "s"}).items()}
        self.assertEqual(plain.text, TEXT)
        self.assertEqual({name: plain.headers[name] for name in more}, more)
        self.check_headers(plain, "text/plain;charset=utf-8", more)

    def test_the_signed_path_is_the_one_that_is_sent(self):
        topic, endpoint = self.topic(), Endpoint(self)
        paths = ("/", "/a%2f%aB%7e/b", "/a?", "//a?b?c+d", '/a{b}|c?"d"')
        for number, path in enumerate(paths):
            topic.subscribe(f"s{number}", endpoint.url.upper() + path)
        topic.publish("x")
        self.assertEqual([request.path for request in endpoint.wait(len(paths)) if not is_signed(request)], [])

    def test_messages_of_other_protocols(self):
        topic, endpoint = self.topic(), Endpoint(self)
        topic.subscribe("j", endpoint.url + "/j", NotifyContentFormat="JSON")
        topic.subscribe("s", endpoint.url + "/s", NotifyContentFormat="SIMPLIFIED")
        entry = {"body_base64": "AP8=", "tag": "a\r\nb: 订", "attributes": {"large": "x" * 9000}}
        rig.call("publish", topic=topic.name, entries=[entry])
        as_json, plain = sorted(endpoint.wait(2), key=lambda request: request.path)
        self.assertEqual(json.loads(as_json.body)["Message"], "AP8=")
        self.assertEqual(json.loads(urllib.parse.unquote(as_json.headers["Holdfast-Encoded"]))["body"], "base64")
        self.assertEqual(plain.body, b"\0\xff")
        self.assertEqual(urllib.parse.unquote(plain.headers["x-mns-message-tag"]), entry["tag"])
        self.assertEqual(plain.headers["x-mns-topic-name"], topic.name)
        self.assertTrue(is_signed(plain))

    def test_any_queue_can_have_these_formats(self):
        endpoint = Endpoint(self)
        queue = rig.Queue(self).push(endpoint.url, format="mns_json", unsigned=True)
        (message_id,) = queue.send("")
        (request,) = endpoint.wait(1)
        notice = json.loads(request.body)
        self.assertEqual([notice[name] for name in ("TopicName", "Message")], [queue.name, ""])
        self.assertEqual(notice["MessageId"], message_id.upper())
        self.assertNotIn("Authorization", request.headers)

    def test_filter_tag_and_two_subscriptions_of_one_address(self):
        topic, endpoint = self.topic(), Endpoint(self)
        red = topic.subscribe("red", endpoint.url, NotifyContentFormat="JSON", FilterTag="red")
        every = topic.subscribe("all", endpoint.url, NotifyContentFormat="JSON")
        topic.publish("1", MessageTag="blue")
        topic.publish("2")
        topic.publish("3", MessageTag="red")
        red.wait(ready=0, leased=0, acked_total=1)
        every.wait(acked_total=3)
        notices = sorted((one["SubscriptionName"], one["Message"]) for one in map(json.loads, endpoint.texts()))
        self.assertEqual(notices, [("all", "1"), ("all", "2"), ("all", "3"), ("red", "3")])

    def test_get_list_and_change(self):
        def policy():
            attributes = queue.show()["attributes"]
            return [attributes[name] for name in ("retry", "retry_initial", "retry_jitter", "max_failures")]

        topic, endpoint = self.topic(), Endpoint(self)
        queue = topic.subscribe("s", endpoint.url, FilterTag="red")
        fields = {"Endpoint": endpoint.url, "FilterTag": "red", "NotifyContentFormat": "XML", "SubscriptionName": "s"}
        self.assertEqual(policy(), ["fixed", 15000, 33, 4])
        self.assertEqual(queue.target()["attributes"]["timeout"], 5000)
        self.assertEqual(topic.put("s?metaoverride=true", NotifyStrategy="EXPONENTIAL_DECAY_RETRY"), 204)
        self.assertEqual(policy(), ["exponential", 1000, 0, 177])
        self.assertEqual([queue.show()["attributes"][name] for name in ("retry_multiplier", "retry_max")], [2, 512000])
        fields["NotifyStrategy"] = "EXPONENTIAL_DECAY_RETRY"
        for one in (topic("GET", "/subscriptions/s")[1], *topic("GET", "/subscriptions")[1]):
            self.assertEqual({name: one[name] for name in fields}, fields)
        refused("InvalidArgument", topic.put, "s?metaoverride=true", Endpoint=endpoint.url + "/other")

        rig.tool("push", "stop", queue.name)
        topic.publish("before", MessageTag="red")
        self.assertEqual(topic.put("s?metaoverride=true", NotifyContentFormat="SIMPLIFIED"), 204)
        self.assertEqual(queue.target()["attributes"]["format"], "mns_simplified")
        topic.publish("after", MessageTag="red")
        rig.tool("push", "resume", queue.name)
        endpoint.wait(2)
        self.assertEqual(sorted(text[:5] for text in endpoint.texts()), ["<?xml", "after"])

    def test_a_retry_waits_and_keeps_its_id(self):
        topic, endpoint = self.topic(), Endpoint(self, lambda request: 500 if request.delivery < 3 else 200)
        fields = {"NotifyStrategy": "EXPONENTIAL_DECAY_RETRY", "NotifyContentFormat": "SIMPLIFIED"}
        queue = topic.subscribe("s", endpoint.url, **fields)
        message_id = topic.publish("x")
        queue.wait(acked_total=1)
        first, second, third = endpoint.requests
        self.assertGreater(second.at - first.at, 0.9)
        self.assertGreater(third.at - second.at, 1.9)
        self.assertEqual({request.headers["x-mns-message-id"] for request in endpoint.requests}, {message_id})

    def test_the_last_failure_parks(self):
        topic, endpoint = self.topic(), Endpoint(self, lambda _: 500)
        queue = topic.subscribe("s", endpoint.url, NotifyContentFormat="JSON")
        rig.call("queue-set", queue=queue.name, attributes={"retry_initial": 1})
        topic.publish("x")
        queue.wait(parked=1)
        self.assertEqual(len(endpoint.requests), 4)
        endpoint.respond = lambda _: 204
        rig.tool("failed", "retry", queue.name, "--all")
        queue.wait(acked_total=1)
        self.assertEqual(len(set(endpoint.texts())), 1)

    def test_repeated_and_concurrent_subscribes(self):
        topic, endpoint = self.topic(), Endpoint(self)
        others = [self.topic(topic.name) for _ in range(6)]
        with ThreadPoolExecutor(len(others)) as pool:
            self.assertLessEqual(set(pool.map(lambda one: one.put("s", Endpoint=endpoint.url), others)), {201, 204})
        self.assertEqual(topic.put("s", Endpoint=endpoint.url), 204)
        rig.Queue(self, "another")
        for other in (endpoint.url + "/other", "acs:mns:0:0:queues/another"):
            refused("SubscriptionAlreadyExist", topic.put, "s", Endpoint=other)
        (name,) = queues(f"{topic.name}:")
        self.assertEqual(Behind(name).show()["labels"], {"holdfast.created_by": "mns"})
        topic.publish("x")
        Behind(name).wait(acked_total=1)
        self.assertEqual([request.path for request in endpoint.requests], ["/notifications"])

    def test_what_an_interrupted_subscribe_leaves_is_reused_or_deleted(self):
        topic, endpoint = self.topic(), Endpoint(self)
        for name in ("bare", "target", "unsubscribed", "left"):
            rig.call("queue-create", queue=f"{topic.name}:.http.{name}")
        rig.call("push-set", queue=f"{topic.name}:.http.target", attributes={"url": endpoint.url + "/old"})
        self.assertIsNone(topic("GET", "/subscriptions")[1])
        for name in ("bare", "target"):
            queue = topic.subscribe(name, f"{endpoint.url}/{name}")
            self.assertEqual(queue.show()["attributes"]["max_failures"], 4)
        topic.publish("x")
        self.assertEqual(sorted(request.path for request in endpoint.wait(2)), ["/bare", "/target"])
        topic("DELETE", "/subscriptions/unsubscribed")
        self.assertEqual([name.split(".")[-1] for name in queues(f"{topic.name}:")], ["bare", "left", "target"])
        rig.call("topic-delete", topic=topic.name, force=True)
        topic("DELETE", "")
        self.assertEqual(queues(f"{topic.name}:"), [])

    def test_the_queue_goes_with_the_subscription_and_the_topic(self):
        topic, endpoint = self.topic(), Endpoint(self, listen=False)
        lookalike = self.topic(f"{topic.name}:.http.a").subscribe("s", endpoint.url)
        own = rig.Queue(self, f"{topic.name}:own")
        topic.subscribe("q", f"acs:mns:0:0:queues/{own.name}")
        a, b, c = (topic.subscribe(name, endpoint.url) for name in "abc")
        topic.publish("x")
        self.assertEqual([topic("DELETE", "/subscriptions/a")[0] for _ in range(2)], [204, 204])
        refused("SubscriptionNotExist", topic, "GET", "/subscriptions/a")
        self.assertEqual(queues(f"{topic.name}:"), [lookalike.name, b.name, c.name, own.name])
        topic("DELETE", "")
        self.assertEqual(queues(f"{topic.name}:"), [lookalike.name, own.name])

    def test_long_names(self):
        endpoint, names = Endpoint(self), ["s" * 255 + end for end in "ab"]
        topics = [self.topic("L" * 127 + end) for end in "ab"]
        for topic in topics:
            for name in names:
                topic.subscribe(name, endpoint.url, NotifyContentFormat="SIMPLIFIED")
        topics[0]("DELETE", "")
        self.assertEqual(len(queues("LLL")), 2)
        topics[1].publish("x")
        seen = [(one.headers["x-mns-topic-name"], one.headers["x-mns-subscription-name"]) for one in endpoint.wait(2)]
        self.assertEqual(sorted(seen), [(topics[1].name, name) for name in names])

    def test_the_queues_are_hidden_and_pages_are_full(self):
        def page(**headers):
            entries = topic.mns("GET", "/queues", x_mns_prefix="page", **headers)[1]
            return [entry if isinstance(entry, str) else entry["QueueURL"].split("/")[-1] for entry in entries]

        topic, endpoint = self.topic("page-b"), Endpoint(self)
        for name in "acd":
            rig.Queue(self, f"page-{name}")
        for name in "1234":
            topic.subscribe(name, endpoint.url)
        self.assertEqual(page(), ["page-a", "page-c", "page-d"])
        self.assertEqual(page(x_mns_ret_number="2"), ["page-a", "page-c", "page-c"])  # the last is the marker
        self.assertEqual(page(x_mns_ret_number="2", x_mns_marker="page-a"), ["page-c", "page-d"])

    def test_prune_leaves_them(self):
        topic, endpoint = self.topic("pruned"), Endpoint(self)
        queue = topic.subscribe("s", endpoint.url)
        rig.call("queue-create", queue="pruned-queue")
        for topics in ([], [{"name": "pruned", "subscriptions": []}]):
            Path("file").write_text(json.dumps({"prefix": "pruned", "queues": [], "topics": topics, "push": []}))
            rig.tool("apply", "file", "--prune")
        self.assertEqual(queues("pruned"), [queue.name])
        topic.publish("x")
        queue.wait(acked_total=1)

    def test_permissions(self):
        def user(name, grants):
            rig.call("user-set", user=name)
            for scope, rights in grants.items():
                rig.call("grant-set", user=name, scope=scope, rights=rights)
            return rig.tool("user", "token", name, "t").split()[-1]

        endpoint = Endpoint(self)
        topic = self.topic("guarded")
        for name, grants in {
            "topic-only": {"guarded": MANAGE},
            "queue-only": {"guarded": RECEIVE, "guarded:*": MANAGE},
        }.items():
            topic.login = {"Authorization": f"Bearer {user(name, grants)}"}
            refused("AccessDenied", topic.put, "s", Endpoint=endpoint.url)
            self.assertEqual(queues("guarded"), [], name)
        topic.login = {"Authorization": f"Bearer {user('owner', {'guarded*': MANAGE})}"}
        topic.subscribe("s", endpoint.url)
        topic("DELETE", "")
        self.assertEqual(queues("guarded"), [])

        rig.call("topic-create", topic="guarded")
        topic.login = {"Authorization": f"Bearer {user('queues', {'guarded': MANAGE})}"}
        self.assertEqual([topic("DELETE", path)[0] for path in ("/subscriptions/s", "")], [204, 204])

    def test_endpoints_that_cannot_be_delivered_to(self):
        url = Endpoint(self).url
        Path("headers").write_text("authorization: Bearer x\n")
        lines = f"bare:* {url}\nbearer:* {url} addresses=127.0.0.1 headers=headers\nkeyless:* {url} addresses=127.0.0.1"
        gateway = self.enterContext(rig.Gateway(lines, "--token-file", "root", secret=False))
        for name, through, endpoint, said in (
            ("unlisted", gateway, url, f"--push-allow file permits it; add: unlisted:.http.s {url}/notifications"),
            ("bare", gateway, url, "addresses="),
            ("bearer", gateway, url, "Authorization"),
            ("keyless", gateway, url, "--mns-signing-key"),
            ("listless", rig.control, url, "without --push-allow FILE"),
            ("wrong", self.gateway, f"http://{self.gateway.address}/v1/send", "--push-allow"),
            ("wrong", self.gateway, url + "/a b", "space"),
            ("wrong", self.gateway, url + "/a/../b", ".. segment"),
            ("wrong", self.gateway, "http://", "no host"),
            ("wrong", self.gateway, "sms:directsms:anonymous", "http://"),
        ):
            with self.subTest(said):
                topic = self.topic(name, through, ROOT_TOKEN)
                self.assertIn(said, str(refused("EndpointInvalid", topic.put, "s", Endpoint=endpoint)))
                self.assertEqual(queues(name), [])
        refused("SubscriptionNameInvalid", topic.put, "a:b", Endpoint=url)
        queue = self.topic("keyless").subscribe("s", url)
        self.assertIn("--mns-signing-key", gateway.report(queue))

    def test_the_certificate_at_the_public_url(self):
        """Only this gateway may reach the endpoint. Its one file has both the key and the certificate."""
        endpoint = Endpoint(self, host="127.0.0.2")
        Path("both").write_text(Path("a.key").read_text() + Path("a.pem").read_text())
        options = ("--mns-signing-cert", "both", "--mns-signing-key", "both", "--public-url", "https://mq.test/mq/")
        line = f"* {endpoint.url} addresses=127.0.0.2"
        gateway = self.enterContext(rig.Gateway(line, "--token-file", "root", "--auth", *options))
        topic = self.topic(gateway=gateway, token=ROOT_TOKEN)
        topic.subscribe("s", endpoint.url)
        topic.publish("x")
        (request,) = endpoint.wait(1)
        self.assertRegex(certificate_url(request), r"^https://mq.test/mq/mns-certificates/[0-9a-f]{64}\.pem$")
        path = certificate_url(request).removeprefix("https://mq.test/mq")
        for address in (gateway.address, self.gateway.address):
            self.assertEqual(fetch(address, path).text, Path("a.pem").read_text())
        self.assertTrue(is_signed(request, Path("a.pem").read_text()))
        self.assertEqual(fetch(gateway.address, f"/mns-certificates/{'0' * 64}.pem").status, 404)
        self.assertEqual(fetch(rig.control.address, path).status, 404)

    def test_only_one_of_overlapping_subscribes_succeeds(self):
        endpoint, topic = Endpoint(self), self.topic()
        connections = [http.client.HTTPConnection(self.gateway.address, timeout=support.PATIENCE) for _ in range(8)]
        self.gateway.process.send_signal(signal.SIGSTOP)  # so that it finds all requests at once
        try:
            for number, connection in enumerate(connections):
                body = f"<Subscription><Endpoint>{endpoint.url}/{number}</Endpoint></Subscription>"
                connection.request("PUT", f"{topic.path}/subscriptions/s", body)
        finally:
            self.gateway.process.send_signal(signal.SIGCONT)
        statuses = [support.finish(connection).status for connection in connections]
        self.assertEqual(sorted(statuses), [201] + [409] * 7)
        path = f"/{statuses.index(201)}"
        self.assertEqual(topic("GET", "/subscriptions/s")[1]["Endpoint"], endpoint.url + path)
        topic.publish("hello")
        self.assertEqual(endpoint.wait(1)[0].path, path)

    def overlap(self, requests):
        """Send each through a gateway of its own, so that all read before one writes. Returns the responses."""
        options = (LOOPBACK, "--token-file", "root", *KEY)
        gateways = [self.enterContext(rig.Gateway(*options, secret=False)) for _ in requests]
        connections = [http.client.HTTPConnection(gateway.address, timeout=support.PATIENCE) for gateway in gateways]
        node = int(Path("cluster/n1/pid").read_text())
        for gateway in gateways:
            gateway.request("POST", "/v1/queue-list", {})  # it connects
        os.kill(node, signal.SIGSTOP)
        try:
            for gateway, connection, request in zip(gateways, connections, requests, strict=True):
                connection.request(*request)
                until(lambda gateway=gateway: gateway.metric("requests_pending") == 1)
        finally:
            os.kill(node, signal.SIGCONT)
        return [support.finish(connection).status for connection in connections]

    def subscribe_overlapping(self, topic, *pairs):
        """Returns the index of the only one that succeeds."""
        body = "<Subscription><Endpoint>{}</Endpoint></Subscription>"
        statuses = self.overlap([("PUT", f"{topic.path}/subscriptions/{n}", body.format(to)) for n, to in pairs])
        self.assertEqual(sorted(statuses), [201, 409])
        return statuses.index(201)

    def test_only_one_of_two_gateways_subscribes_an_endpoint(self):
        endpoint, topic = Endpoint(self), self.topic()
        won = self.subscribe_overlapping(topic, ("s", endpoint.url + "/0"), ("s", endpoint.url + "/1"))
        self.assertEqual(topic("GET", "/subscriptions/s")[1]["Endpoint"], f"{endpoint.url}/{won}")
        self.assertEqual(Behind(f"{topic.name}:.http.s").target()["attributes"]["url"], f"{endpoint.url}/{won}")

    def through_relay(self, topic):
        """Returns a relay, and the topic as a gateway behind it serves it."""
        relay = Relay(os.environ["HOLDFAST_CLUSTER"])
        options = (LOOPBACK, "--cluster", relay.address, "--token-file", "root", *KEY)
        return relay, self.topic(topic.name, self.enterContext(rig.Gateway(*options, secret=False)))

    def test_the_loser_has_changed_nothing_when_its_gateway_could_die(self):
        url, topic, seen = Endpoint(self).url, self.topic(), []
        relay, loser = self.through_relay(topic)
        queue = Behind(f"{topic.name}:.http.s")

        def look():
            seen.append((queue.target()["attributes"]["url"], queue.show()["attributes"]["retry"]))

        def win():
            topic.subscribe("s", url + "/won")
            relay.before["TOPIC_SHOW"] = look

        relay.before["PUSH_SET"] = win
        fields = {"Endpoint": url + "/lost", "NotifyStrategy": "EXPONENTIAL_DECAY_RETRY"}
        refused("SubscriptionAlreadyExist", loser.put, "s", **fields)
        self.assertEqual(until(lambda: seen), [(url + "/won", "fixed")])

    def test_the_winner_does_not_subscribe_the_target_of_a_gateway_that_has_died(self):
        url, topic = Endpoint(self).url, self.topic()
        relay, winner = self.through_relay(topic)
        rival = {"queue": f"{topic.name}:.http.s", "attributes": {"url": url + "/lost"}}
        relay.before["TOPIC_SUBSCRIBE"] = lambda: rig.call("push-set", **rival)
        self.assertEqual(winner.subscribe("s", url + "/won").target()["attributes"]["url"], url + "/won")
        self.assertEqual(relay.before, {})

    def test_a_repeat_completes_a_subscribe_whose_gateway_was_cut_off(self):
        topic, fields = self.topic(), {"Endpoint": Endpoint(self).url, "NotifyStrategy": "EXPONENTIAL_DECAY_RETRY"}
        relay, first = self.through_relay(topic)
        queue, seen = Behind(f"{topic.name}:.http.s"), []
        rig.call("queue-create", queue=queue.name)

        def repeat():
            seen.append((topic.put("s", **fields), queue.show()["attributes"]["max_failures"]))

        def repeat_then_tune_and_repeat():
            repeat()
            rig.call("queue-set", queue=queue.name, attributes={"max_failures": 9})
            repeat()

        relay.before["QUEUE_SET"] = repeat_then_tune_and_repeat
        self.assertEqual(first.put("s", **fields), 201)
        self.assertEqual(seen, [(204, 177), (204, 9)])

    def test_a_repeat_keeps_the_retry_policy_of_an_operator(self):
        topic, url = self.topic(), Endpoint(self).url
        queue = topic.subscribe("s", url)
        rig.call("queue-set", queue=queue.name, attributes={"max_failures": 9})
        self.assertEqual(topic.put("s", Endpoint=url), 204)
        self.assertEqual(queue.show()["attributes"]["max_failures"], 9)

    def test_only_one_of_two_gateways_subscribes_a_queue(self):
        a, b = (f"acs:mns:0:0:queues/{rig.Queue(self).name}" for _ in range(2))
        self.subscribe_overlapping(self.topic(), ("s", a), ("s", b))
        self.subscribe_overlapping(self.topic(), ("s", a), ("z", a))

    def test_overlapping_sqs_permissions_are_all_kept(self):
        queue, headers = rig.Queue(self), {"X-Amz-Target": "AmazonSQS.AddPermission"}
        grant = {"QueueUrl": queue.name, "AWSAccountIds": ["123456789012"], "Actions": ["SendMessage"]}
        requests = [("POST", "/", json.dumps({**grant, "Label": label}), headers) for label in "abc"]
        self.assertEqual(self.overlap(requests), [200] * 3)
        (policy,) = queue.show()["labels"].values()
        self.assertEqual(sorted(statement["Sid"] for statement in json.loads(policy)["Statement"]), ["a", "b", "c"])

    def test_signatures_are_not_computed_on_the_loop(self):
        def ticks_of_other_threads():
            tasks = Path(f"/proc/{self.gateway.process.pid}/task")
            others = [task for task in tasks.iterdir() if task.name != tasks.parent.name]
            return sum(int((task / "stat").read_text().rpartition(")")[2].split()[11]) for task in others)

        endpoint, topic = Endpoint(self), self.topic()
        topic.subscribe("s", endpoint.url)
        before, sent = ticks_of_other_threads(), 0
        while ticks_of_other_threads() == before:
            self.assertLess(sent, 2000, "no other thread has used the CPU")
            for _ in range(20):
                topic.publish("hello")
            sent += 20
            endpoint.wait(sent)
        self.assertTrue(is_signed(endpoint.requests[-1]))

    def test_a_gateway_that_is_aborted_while_it_signs_loses_nothing(self):
        make_key("slow", "rsa:4096")
        endpoint, queue = Endpoint(self), rig.Queue(self, max_inflight=256)
        self.gateway.process.send_signal(signal.SIGSTOP)  # so that the other one gets the messages
        try:
            key = ("--mns-signing-cert", "slow.pem", "--mns-signing-key", "slow.key")
            with rig.Gateway(LOOPBACK, "--token-file", "root", *key, secret=False) as gateway:
                queue.send(*["hello"] * 250)
                queue.push(endpoint.url, format="mns_simplified")
                endpoint.wait(1)
                gateway.process.send_signal(signal.SIGINT)
                gateway.process.send_signal(signal.SIGTERM)
                self.assertEqual(gateway.process.wait(), 0)
        finally:
            self.gateway.process.send_signal(signal.SIGCONT)
        queue.wait(acked_total=250)

    def test_keys_that_cannot_be_used(self):
        make_key("b")
        make_key("edwards", "ed25519")
        Path("open.key").write_text(Path("a.key").read_text())
        Path("open.key").chmod(0o644)
        for certificate, key, said in (
            ("a.pem", "b.key", "does not match"),
            ("edwards.pem", "edwards.key", "RSA key"),
            ("a.key", "a.key", "not a certificate"),
            ("a.pem", "missing", "No such file"),
            ("a.pem", "open.key", "readable by all"),
            ("a.pem", None, "set both"),
        ):
            options = ["--mns-signing-cert", certificate, *(("--mns-signing-key", key) if key else ())]
            options += ["--http-listen", support.free_address(), "--grpc-listen=off"]
            ended = subprocess.run(
                ["holdfast-gateway", *options], capture_output=True, text=True, timeout=support.PATIENCE
            )
            self.assertEqual(ended.returncode, 2)
            self.assertIn(said, ended.stderr)


class OwnNodes(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        os.environ["PATH"] = f"{support.BUILD}:{os.environ['PATH']}"

    def start_cluster(self, build):
        self.addCleanup(support.local_cluster, "stop")
        support.start_cluster("--nodes", "1", programs=build)


class Development(OwnNodes):
    def test_dev_signs_without_options(self):
        ports = [word for name in ("", "peer-", "http-", "gateway-") for word in (f"--{name}listen", "127.0.0.1:0")]
        node = self.enterContext(subprocess.Popen(["holdfastd", "--dev", *ports], stdout=subprocess.PIPE))
        self.addCleanup(node.terminate)
        gateway, endpoint = json.loads(node.stdout.readline())["gateway_listen"], Endpoint(self)

        def is_ready():
            try:
                return fetch(gateway, "/readyz").status == 200
            except ConnectionRefusedError:
                return False

        until(is_ready)
        topic = Topic(self, gateway)
        topic.subscribe("s", endpoint.url)
        topic.publish("x")
        self.assertTrue(is_signed(endpoint.wait(1)[0]))


PROGRAM = """
import sys
from mns.account import Account
from mns.subscription import SubscriptionMeta
from mns.topic import TopicMessage, TopicMeta

account = Account(sys.argv[1], "any", "any")
topic = account.get_topic("news")
topic.create(TopicMeta())
for name in ("XML", "JSON", "SIMPLIFIED"):
    subscription = topic.get_subscription(name)
    subscription.subscribe(SubscriptionMeta(f"{sys.argv[2]}/{name}", notify_content_format=name))
    subscription.set_attributes(SubscriptionMeta(notify_strategy="EXPONENTIAL_DECAY_RETRY"))
    meta = subscription.get_attributes()
    assert (meta.endpoint, meta.notify_strategy) == (f"{sys.argv[2]}/{name}", "EXPONENTIAL_DECAY_RETRY")
assert len(topic.list_subscription()[0]) == 3 and account.list_queue()[0] == []
print(topic.publish_message(TopicMessage("hello")).message_id)
"""


class Client(OwnNodes):
    def test_the_python_client_with_a_local_cluster(self):
        self.start_cluster(support.BUILD)
        endpoint = Endpoint(self)
        command = [CLIENT / "bin/python", "-c", PROGRAM, support.local_cluster("gateway"), endpoint.url]
        message_id = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.split()[-1]
        as_json, plain, as_xml = sorted(endpoint.wait(3), key=lambda request: request.path)
        for notice in (json.loads(as_json.body), shown(xml.fromstring(as_xml.body))):
            self.assertEqual((notice["MessageId"], notice["Message"]), (message_id, "hello"))
        self.assertEqual((plain.headers["x-mns-message-id"], plain.text), (message_id, "hello"))
        self.assertTrue(all(is_signed(request) for request in endpoint.requests))


if __name__ == "__main__":
    if "Client" in sys.argv and not (CLIENT / "installed").exists():
        print("skipped: mns-python is not installed (tests/tools/install mns-python)")
        sys.exit(77)
    unittest.main()
