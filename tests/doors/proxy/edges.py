"""What proxies and load balancers rely on in HTTP and gRPC: the drain, forwarded headers, unusual requests and timeouts.
edges.sh runs this."""

import contextlib
import http.client
import json
import re
import select
import signal
import socket
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urljoin

import frames
from support import PATIENCE, Gateway, until

BOUND_S = PATIENCE
FORM = "Content-Type: application/x-www-form-urlencoded\r\n"
HEALTH = "/grpc.health.v1.Health/Check"
EMPTY = bytes(5)
SERVING, NOT_SERVING = b"\0\0\0\0\2\x08\1", b"\0\0\0\0\2\x08\2"


def connect(address):
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), BOUND_S)


def write(client, line, headers="", body=""):
    client.sendall(f"{line} HTTP/1.1\r\nHost: test\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}".encode())


def read(client, method=None):
    response = http.client.HTTPResponse(client, method=method)
    response.begin()
    response.text = response.read().decode()
    return response


def ask(gateway, line, headers="", body=""):
    with connect(gateway.address) as client:
        write(client, line, headers, body)
        return read(client, line.split()[0])


def api(gateway, operation, headers=(), source="127.0.0.1", **fields):
    response = gateway.request("POST", "/v1/" + operation, fields, headers, source)
    assert response.status == 200, response.text
    return json.loads(response.text)


def fill(gateway, queue, count):
    api(gateway, "queue-create", queue=queue, attributes={"lease": "1h"})
    if count:
        api(gateway, "send", queue=queue, entries=[{"body": "m"}] * count)


def count_of(gateway, queue, state):
    return api(gateway, "queue-show", queue=queue)["queue_infos"][0].get(state, 0)


@contextlib.contextmanager
def grpc_connection(gateway):
    connection = frames.Connection(gateway.grpc)
    with connection.socket, connection.file:
        yield connection


def health(connection):
    stream = connection.begin("", EMPTY, headers={":path": HEALTH})
    while stream not in connection.ended:
        connection.read()
    return connection.data[stream]


def wait_for_goaway(connection):
    while connection.read() != frames.GOAWAY:
        pass


class Stopping(unittest.TestCase):
    def test_a_draining_gateway_is_not_ready_and_keeps_serving(self):
        with Gateway("--drain-time", "10m") as gateway, grpc_connection(gateway) as grpc, connect(
            gateway.address
        ) as kept:
            self.assertEqual(health(grpc), SERVING)
            gateway.process.terminate()
            wait_for_goaway(grpc)
            self.assertEqual(health(grpc), NOT_SERVING)
            self.assertEqual([ask(gateway, "GET /" + path).status for path in ("readyz", "healthz")], [503, 200])
            write(kept, "POST /v1/queue-create", body='{"queue": "drain"}')
            response = read(kept)
            self.assertEqual((response.status, response.headers["Connection"]), (200, "close"))
            # The second signal, at the end of this block, ends the drain.

    def test_it_drains_only_for_a_load_balancer(self):
        for probe, number, drains in (
            (False, signal.SIGTERM, False),
            (True, signal.SIGINT, False),
            (True, signal.SIGTERM, True),
        ):
            with Gateway() as gateway:
                ask(gateway, "GET /readyz" if probe else "GET /healthz")
                gateway.process.send_signal(number)
                until(lambda: re.search("draining|stopping", gateway.log()), "it reacts")
                self.assertEqual("draining" in gateway.log(), drains)

    def test_a_connection_is_refused_or_served_but_never_reset(self):
        def knock(gateway):
            with contextlib.suppress(ConnectionRefusedError):
                while True:
                    self.assertEqual(ask(gateway, "GET /healthz").status, 200)
                    served.append(True)

        served = []
        with Gateway("--drain-time", "200ms") as gateway, ThreadPoolExecutor(8) as pool:
            clients = [pool.submit(knock, gateway) for _ in range(8)]
            until(lambda: len(served) > 100, "the clients are busy")
            gateway.process.terminate()
            for client in clients:
                client.result()

    def test_clients_that_wait_to_be_accepted_are_served(self):
        with Gateway() as gateway, contextlib.ExitStack() as stack:
            gateway.process.send_signal(signal.SIGSTOP)
            clients = [stack.enter_context(connect(gateway.address)) for _ in range(100)]
            for client in clients:
                write(client, "GET /healthz")
            gateway.process.terminate()
            gateway.process.send_signal(signal.SIGCONT)
            self.assertEqual({read(client).status for client in clients}, {200})

    def test_without_a_drain_a_connection_in_use_gets_its_response(self):
        with Gateway() as gateway, connect(gateway.address) as client:
            begun = time.monotonic()
            write(client, "GET /healthz")
            read(client)
            gateway.process.terminate()
            until(lambda: "stopping" in gateway.log(), "it stops")
            if not select.select([client], [], [], 0.3)[0]:
                write(client, "GET /healthz")
            try:
                self.assertEqual(read(client).headers["Connection"], "close")
            except ConnectionError:  # right only if this test was held up
                self.assertGreaterEqual(time.monotonic() - begun, 0.99)


class Forwarded(unittest.TestCase):
    HEADERS = {
        "X-Forwarded-For": "198.51.100.6, 192.0.2.1",
        "X-Forwarded-Host": "a.example:81",
        "X-Forwarded-Prefix": "/mq/",
    }

    def test_only_a_trusted_proxy_is_believed(self):
        with Gateway("--trusted-proxies", "127.0.0.2", "--allow-host", "a.example", "--drain-time", "0") as gateway:
            for source, client, base in (
                ("127.0.0.2", "192.0.2.1", "a.example:81/mq"),
                ("127.0.0.3", "127.0.0.3", gateway.address),
            ):
                fill(gateway, source, 1)
                api(gateway, "receive", {**self.HEADERS, "User-Agent": "mailer"}, source, queues=[source])
                self.assertIn(f'"{client} mailer"', json.dumps(api(gateway, "peek", state="leased", queue=source)))
                found = gateway.request("GET", f"/?Action=GetQueueUrl&QueueName={source}", None, self.HEADERS, source)
                self.assertIn(f"http://{base}/000000000000/{source}", found.text)

    def test_each_request_of_a_connection_has_its_own_client(self):
        with Gateway("--trusted-proxies", "127.0.0.0/8", "--drain-time", "0") as gateway, connect(
            gateway.address
        ) as proxy:
            fill(gateway, "shared", 3)
            for forwarded in (("198.51.100.6", "192.0.2.1"), ("192.0.2.2",), ()):
                headers = "".join(f"X-Forwarded-For: {address}\r\n" for address in forwarded)
                write(proxy, "POST /v1/receive", headers + "User-Agent: w\r\n", '{"queues": ["shared"]}')
                self.assertEqual(read(proxy).status, 200)
            consumers = re.findall(r'"(\S+) w"', json.dumps(api(gateway, "peek", state="leased", queue="shared")))
            self.assertEqual(sorted(consumers), ["127.0.0.1", "192.0.2.1", "192.0.2.2"])

    def test_the_console_stays_under_the_public_path(self):
        base = "https://a.example/b/mq/"
        with Gateway("--public-url", base, "--drain-time", "0") as gateway:
            self.assertEqual(ask(gateway, "GET /b/mq").headers["Location"], "/b/mq/")
            self.assertEqual(ask(gateway, "GET /b/mqx/healthz").status, 404)
            document = json.loads(ask(gateway, "GET /v1/openapi.json").text)
            self.assertEqual(document["servers"], [{"url": base[:-1]}])
            for prefix in "/", "/b/mq/":  # the proxy may remove the path
                links = re.findall(r'(?:href|src)="([^"#]+)"', ask(gateway, "GET " + prefix).text)
                self.assertTrue(links)
                for link in links:
                    self.assertTrue(urljoin(base, link).startswith(base), link)
                    self.assertEqual(ask(gateway, f"GET {prefix}{link}").status, 200)


class Requests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.gateway = Gateway("--drain-time", "0")
        cls.addClassCleanup(cls.gateway.stop)

    def test_forms_are_read_as_browsers_read_them(self):
        fill(self.gateway, "form", 0)
        for rest, body in (
            ("aGk=", "aGk="),
            ("a==b&bare", "a==b"),
            ("a+%2B%3d&&=&", "a +="),
            ("100%&x=%4", "100%"),
            ("line\r\n", "line"),
        ):
            response = ask(self.gateway, "POST /", FORM, "Action=SendMessage&QueueUrl=form&MessageBody=" + rest)
            self.assertEqual(response.status, 200, response.text)
            self.assertEqual(api(self.gateway, "receive", queues=["form"])["messages"][0]["body"], body)

    def test_a_request_with_large_headers_is_answered_or_not_carried_out(self):
        fill(self.gateway, "large", 0)
        send, stored = '{"queue": "large", "entries": [{"body": "m"}]}', 0
        for name, works, sizes in (
            ("X-Filler", 16500, range(15500, 33500, 60)),
            ("Cookie", 12000, range(8000, 17000, 30)),
        ):
            for size in sizes:
                try:
                    status = ask(self.gateway, "POST /v1/send", f"{name}: a={'x' * size}\r\n", send).status
                except ConnectionError:
                    status = 431
                self.assertIn(status, (200,) if size <= works else (200, 431), size)
                stored += status == 200
        self.assertEqual(count_of(self.gateway, "large", "ready"), stored)
        self.assertIn("cookies count twice", ask(self.gateway, "POST /v1/ping", f"A: {'x' * 29000}\r\n").text)

    def test_head_leases_nothing(self):
        fill(self.gateway, "head", 1)
        response = ask(self.gateway, "HEAD /?Action=ReceiveMessage&QueueUrl=head")
        self.assertEqual((response.status, response.headers["Allow"]), (405, "GET, POST"))
        for path in "/000000000000/head?Action=ReceiveMessage", "/queues/head/messages", "/v1/queues/head/receive":
            self.assertIn(ask(self.gateway, "HEAD " + path).status, range(400, 500))
        self.assertEqual(count_of(self.gateway, "head", "leased"), 0)

    def test_a_half_closed_receive_is_no_server_error(self):
        self.addCleanup(connect(self.gateway.address).close)  # libmicrohttpd treats its oldest connection differently
        fill(self.gateway, "half", 0)
        for line, body in (
            ("POST /v1/receive", '{"queues": ["half"], "wait": "20s"}'),
            ("GET /?Action=ReceiveMessage&QueueUrl=half&WaitTimeSeconds=20", ""),
            ("GET /queues/half/messages?waitseconds=20", ""),
        ):
            with connect(self.gateway.address) as client:
                write(client, line, body=body)
                until(lambda: self.gateway.metric("receives_waiting") == 1, "it waits")
                client.shutdown(socket.SHUT_WR)
                response = read(client)
                api(self.gateway, "send", queue="half", entries=[{"body": "m"}])
                self.assertEqual(response.status, 400, response.text)
                self.assertIn("closed its side", response.text)
            self.assertEqual(len(api(self.gateway, "receive", queues=["half"])["messages"]), 1)

    def test_401_names_the_scheme(self):
        with Gateway("--auth") as gateway:
            response = ask(gateway, "POST /v1/queue-list", body="{}")
            self.assertEqual((response.status, response.headers["WWW-Authenticate"].split()[0]), (401, "Bearer"))

    def test_the_target_may_be_a_whole_url(self):
        fill(self.gateway, "whole", 0)
        self.assertEqual(ask(self.gateway, "POST http://other/v1/ping", body="{}").status, 200)
        self.assertEqual(ask(self.gateway, "POST http://a.example/v1/ping", body="{}").status, 403)
        found = ask(self.gateway, "GET HTTP://other:81?Action=GetQueueUrl&QueueName=whole")
        self.assertIn("http://other:81/000000000000/whole", found.text)

    def grpc(self, path, data=b"", kind="application/grpc", method="POST"):
        """The response's headers and trailers."""
        command = [
            "curl",
            "-sS",
            "--http2-prior-knowledge",
            "-D-",
            "-o/dev/null",
            "-X",
            method,
            "-H",
            "content-type: " + kind,
        ]
        command += ["--data-binary", "@-"] if data else []
        return subprocess.run(
            [*command, f"http://{self.gateway.grpc}{path}"], input=data, capture_output=True
        ).stdout.decode()

    def test_grpc_rejects_what_is_no_call(self):
        for path in "/", HEALTH, frames.SERVICE + "SendMessage":
            self.assertIn("grpc-status: 12", self.grpc(path))
            self.assertIn("grpc-status: 12", self.grpc(path, method="GET"))
            self.assertIn("HTTP/2 415", self.grpc(path, kind="application/grpc-web"))
        self.assertIn("grpc-status: 0", self.grpc(HEALTH, EMPTY, "application/grpc+proto"))
        self.assertIn("grpc-status: 5", self.grpc(HEALTH, b"\0\0\0\0\3\n\1x"))
        self.assertRegex(self.grpc(HEALTH, b"\1\0\0\0\1x"), "(?s)grpc-accept-encoding: identity.*grpc-status: 12")

    def test_grpc_survives_many_cancelled_calls(self):
        with grpc_connection(self.gateway) as connection:
            for _ in range(3000):
                connection.reset(connection.begin("SendMessage", b"\0", end=False))
            self.assertEqual(health(connection), SERVING)


class Timeouts(unittest.TestCase):
    def test_slow_requests_and_idle_connections_end(self):
        def trickle(start):
            with connect(gateway.address) as client, contextlib.suppress(ConnectionError):
                client.sendall(start)
                for _ in range(2 * BOUND_S):
                    if select.select([client], [], [], 0.5)[0]:
                        return
                    client.sendall(b"x")
                self.fail(f"still open: {start}")

        def idle():
            begun = time.monotonic()
            with connect(gateway.address) as client:
                self.assertEqual(client.recv(1), b"")
            self.assertGreater(time.monotonic() - begun, 5.5)

        with Gateway("--client-timeout", "5s") as gateway, ThreadPoolExecutor(4) as pool, grpc_connection(
            gateway
        ) as grpc:
            starts = b"GET /", b"GET / HTTP/1.1\r\nA: ", b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 999\r\n\r\n"
            clients = [pool.submit(idle), *(pool.submit(trickle, start) for start in starts)]
            wait_for_goaway(grpc)
            for client in clients:
                client.result()


if __name__ == "__main__":
    unittest.main()
