"""Two gateways behind nginx and HAProxy, with TLS and logins. proxy.sh starts the proxies and runs this."""

import hashlib
import hmac
import http.client
import itertools
import json
import os
import re
import ssl
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote, urlencode, urlsplit

from support import PATIENCE, Gateway, authorization, cli, until

WORK, PORT = Path(os.environ["WORK"]), int(os.environ["PORT"])
PROXIES = {"nginx": PORT + 2, "haproxy": PORT + 3}
TLS = ssl.create_default_context(cafile=WORK / "proxy.crt")
CLIENT = "127.0.0.7"  # the proxies are at 127.0.0.1
BOUND_S = PATIENCE
PADDING = "x" * 12000


class Backend:
    """A gateway behind the proxies."""

    def __init__(self, number):
        self.number = number

    def haproxy_uses_it(self):
        states = re.findall(rf"gateway{self.number} is (UP|DOWN)", (WORK / "haproxy/output").read_text())
        return states[-1:] != ["DOWN"]

    def start(self):
        options = ["--key-secret-file", WORK / "keys", *os.environ["OPTIONS"].split(), *self.options]
        self.gateway = Gateway(*options, listen=(f"127.0.0.1:{PORT + self.number - 1}", "off", "off"))

    def restart(self):
        self.gateway.stop()
        until(lambda: not self.haproxy_uses_it(), "HAProxy notices the stop")
        self.start()
        until(self.haproxy_uses_it, "HAProxy notices the start")


GATEWAYS = Backend(1), Backend(2)


class Client:
    """Keeps its connection, and retries nothing."""

    def __init__(self, port, prefix=""):
        self.host, self.prefix = f"127.0.0.1:{port}", prefix
        self.connection = http.client.HTTPSConnection(
            self.host, None, timeout=BOUND_S, source_address=(CLIENT, 0), context=TLS
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def finish(self):
        response = self.connection.getresponse()
        text = response.read().decode()
        assert response.status == 200, (self.host, response.status, text)
        return text

    def begin(self, operation, headers=(), **fields):
        headers = {"Authorization": "Bearer " + os.environ["HOLDFAST_TOKEN"], **dict(headers)}
        self.connection.request("POST", f"{self.prefix}/v1/{operation}", json.dumps(fields), headers)

    def api(self, operation, headers=(), **fields):
        self.begin(operation, headers, **fields)
        return json.loads(self.finish())

    def signed(self, path, body, headers):
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{now[:8]}/eu-central-1/sqs/aws4_request"
        headers = dict(sorted({"host": self.host, "x-amz-date": now, **headers}.items()))
        lines, names = "".join(f"{name}:{value}\n" for name, value in headers.items()), ";".join(headers)
        request = f"POST\n{quote(path)}\n\n{lines}\n{names}\n{hashlib.sha256(body.encode()).hexdigest()}"
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        key = b"AWS4" + os.environ["AWS_SECRET_ACCESS_KEY"].encode()
        for part in (*scope.split("/"), text):
            key = hmac.digest(key, part.encode(), "sha256")
        credential = f"Credential={os.environ['AWS_ACCESS_KEY_ID']}/{scope}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 {credential}, SignedHeaders={names}, Signature={key.hex()}"
        self.connection.request("POST", path, body, headers)
        return self.finish()

    def sqs(self, action, **fields):
        headers = {"x-amz-target": "AmazonSQS." + action}
        return json.loads(self.signed(self.prefix or "/", json.dumps(fields), headers) or "{}")


class Native:
    @staticmethod
    def send(client, queue, body):
        client.api("send", queue=queue, entries=[{"body": body}])

    @staticmethod
    def take(client, queue):
        messages = client.api("receive", queues=[queue], wait="1s").get("messages", [])
        for message in messages:
            client.api("settle", queue=queue, kind="ack", entries=[{"receipt": message["receipt"]}])
        return [message["body"] for message in messages]


class Sqs:
    @staticmethod
    def send(client, queue, body):
        client.sqs("SendMessage", QueueUrl=queue, MessageBody=body)

    @staticmethod
    def take(client, queue):
        messages = client.sqs("ReceiveMessage", QueueUrl=queue, WaitTimeSeconds=1).get("Messages", [])
        for message in messages:
            client.sqs("DeleteMessage", QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
        return [message["Body"] for message in messages]


def padded_connections():
    """How many open connections of the gateways have received as much as PADDING."""
    command = ["ss", "-Htin", "state", "established", f"( sport = :{PORT} or sport = :{PORT + 1} )"]
    return sum(int(n) >= len(PADDING) for n in re.findall(rb"bytes_received:(\d+)", subprocess.check_output(command)))


def receives_waiting():
    total = 0
    for port in PORT, PORT + 1:
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context())
        connection.request("GET", "/metrics", headers=authorization())
        total += int(re.search(rb"(?m)^holdfast_gateway_receives_waiting (\d+)", connection.getresponse().read())[1])
        connection.close()
    return total


class Behind(unittest.TestCase):
    options = ()

    @classmethod
    def setUpClass(cls):
        for gateway in GATEWAYS:
            gateway.options = cls.options
            gateway.start()
            cls.addClassCleanup(lambda g=gateway: g.gateway.kill())
        until(lambda: all(gateway.haproxy_uses_it() for gateway in GATEWAYS), "HAProxy uses both gateways")

    def check_queue_url(self, client, base):
        url = client.sqs("GetQueueUrl", QueueName="orders:mail")["QueueUrl"]
        self.assertEqual(url, base + "/000000000000/orders:mail")
        form = {"content-type": "application/x-www-form-urlencoded"}
        for path in urlsplit(url).path, urlsplit(url).path.replace(":", "%3A"):
            self.assertIn(
                "<MessageId>", client.signed(path, urlencode({"Action": "SendMessage", "MessageBody": "m"}), form)
            )


class AtTheRoot(Behind):
    # HAProxy must fail three checks during the drain. On a busy machine, they take longer than the default of 5 s.
    options = "--drain-time", "12s"

    def test_urls_and_signatures(self):
        cli("queue", "create", "orders:mail")
        for port in PROXIES.values():
            with Client(port) as client:
                self.check_queue_url(client, f"https://127.0.0.1:{port}")

    def test_the_metrics_need_a_token(self):
        for port in PROXIES.values():
            for path, status in ("/metrics", 401), ("/%6detrics?a", 401), ("/healthz", 200):
                connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context())
                connection.request("GET", path)
                self.assertEqual(connection.getresponse().status, status, (port, path))
                connection.close()

    def test_the_client_is_known_by_its_own_address(self):
        for name, port in PROXIES.items():
            with Client(port) as client:
                forged = {"X-Forwarded-For": "192.0.2.66", "User-Agent": "mailer"}
                client.api("queue-create", queue=name)
                Native.send(client, name, "m")
                client.api("receive", forged, queues=[name])
                self.assertIn(f'"{CLIENT} mailer"', cli("peek", name, "--state", "leased", "--json"))

    def test_a_long_poll_whose_client_left_takes_no_message(self):
        cli("queue", "create", "left", "--set", "lease=1h")
        for port in PROXIES.values():
            with Client(port) as client:
                client.begin("receive", {"X-Padding": PADDING}, queues=["left"], wait="60s")
                until(lambda: receives_waiting() == 1, "the receive waits")
                self.assertEqual(padded_connections(), 1)
            until(lambda: padded_connections() == 0, f"the proxy at {port} passes the close on")
            with Client(port) as client:
                Native.send(client, "left", "m")
                until(lambda: Native.take(client, "left"), "the message is delivered")

    def test_restarts_under_load_fail_no_request_and_strand_no_message(self):
        cli("queue", "create", "load", "--set", "lease=1h")
        sent, taken, numbers = [], [], itertools.count()
        restarted, finished = threading.Event(), threading.Event()

        def produce(port, protocol):
            with Client(port) as client:
                while not restarted.wait(0.02):  # the pause bounds the processor time
                    body = str(next(numbers))
                    protocol.send(client, "load", body)
                    sent.append(body)

        def consume(port, protocol):
            with Client(port) as client:
                while not finished.is_set():
                    taken.extend(protocol.take(client, "load"))

        pairs = list(itertools.product(PROXIES.values(), (Native, Sqs)))
        with ThreadPoolExecutor(3 * len(pairs)) as pool:
            producers = [pool.submit(produce, *pair) for pair in pairs]
            consumers = [pool.submit(consume, *pair) for pair in 2 * pairs]
            try:
                for gateway in GATEWAYS:
                    gateway.restart()
                restarted.set()
                for producer in producers:
                    producer.result()
                until(lambda: len(taken) >= len(sent) or any(c.done() for c in consumers), "all messages arrive")
            finally:
                restarted.set()
                finished.set()
        for consumer in consumers:
            consumer.result()
        self.assertGreater(len(sent), len(pairs))
        self.assertEqual(sorted(taken), sorted(sent))
        print(len(sent), "messages")


class UnderAPath(Behind):
    options = "--public-url", f"https://127.0.0.1:{PROXIES['nginx']}/mq"

    def test_urls_and_signatures(self):
        cli("queue", "create", "orders:mail")
        for port in PROXIES.values():
            with Client(port, "/mq") as client:
                self.check_queue_url(client, self.options[1])
                client.api("queue-show", queue="orders:mail")


if __name__ == "__main__":
    unittest.main()
