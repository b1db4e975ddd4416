#!/usr/bin/env python3
"""Where a gateway may push: the allow-list, addresses, TLS, proxies and permissions. Every address is on loopback;
test_gateway_push has the others.

usage: HOLDFAST_BUILD=build tests/push/guards.py [TEST...]
"""

import itertools
import os
import socket
import ssl
import subprocess
import unittest
import unittest.mock
from pathlib import Path

import rig
import support
from rig import LOOPBACK, Endpoint, Queue, until


def setUpModule():
    rig.start_cluster(1, token="a-token-of-the-root-of-this-test")


def certificate(name):
    """A self-signed one for localhost, in NAME.pem and NAME.key."""
    subprocess.run(
        f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -days 2"
        f" -addext subjectAltName=DNS:localhost -keyout {name}.key -out {name}.pem".split(),
        check=True,
        capture_output=True,
    )


class Guards(unittest.TestCase):
    def gateway(self, allow=LOOPBACK, token="root", **how):
        return self.enterContext(rig.Gateway(allow, "--token-file", token, **how))

    def assert_unsent(self, queue, endpoint, cause):
        """The gateway has tried, and neither the endpoint nor the message has a trace of it."""
        self.assertIn(cause, until(lambda q=queue: q.target().get("last_error")))
        (message,) = until(lambda: queue.peek("ready"))
        self.assertEqual((message["deliveries"], message["failures"], endpoint.requests), (0, 0, []))

    def test_without_an_allow_list_nothing_is_pushed(self):
        gateway = self.enterContext(support.Gateway("--token-file", "root"))
        endpoint = Endpoint(self)
        queue = Queue(self).push(endpoint.url, unsigned=True)
        queue.send("x")
        self.assertIn("without --push-allow", rig.Gateway.report(gateway, queue))
        self.assertEqual((queue.show()["received"], endpoint.connections), (0, 0))

    def test_sighup_adds_and_removes_lines_and_survives_a_mistake(self):
        endpoint = Endpoint(self)
        gateway = self.gateway(f"other {endpoint.url}/ addresses=127.0.0.1\n")
        queue = Queue(self).push(endpoint.url + "/jobs?token=hidden")
        queue.send("1")
        line = gateway.report(queue).split("add: ")[1]
        self.assertEqual(line, f"{queue.name} {endpoint.url}/jobs addresses=127.0.0.1")
        self.assertEqual(endpoint.connections, 0)

        gateway.reload(f"\ufeff# ours\r\n\t{line}  \r\n")
        queue.wait(acked_total=1)
        self.assertEqual(gateway.report(queue), "active")

        gateway.reload("\nmail app.example.org\n")
        self.assertIn(f"{gateway.allow}, line 2: the destination is invalid", gateway.log())
        queue.send("2")
        queue.wait(acked_total=2)

        gateway.reload("")
        queue.send("3")
        until(lambda: "no line of" in gateway.report(queue))
        queue.wait(ready=1, acked_total=2)
        self.assertNotIn("hidden", gateway.log())

    def test_a_mistake_in_the_file_stops_the_start(self):
        Path("wrong").write_text("# ours\n* http://127.0.0.1:* adresses=127.0.0.1\n")
        for file, said in (("wrong", "wrong, line 2: 'adresses' is not an option"), ("missing", "No such file")):
            done = subprocess.run(
                ["holdfast-gateway", "--push-allow", file], capture_output=True, text=True, timeout=support.PATIENCE
            )
            self.assertEqual(done.returncode, 2)
            self.assertIn(said, done.stderr)

    def test_the_address_is_judged_and_not_the_text(self):
        first, second = Endpoint(self), Endpoint(self, host="127.0.0.2")
        gateway = self.gateway(
            "good http://*:* addresses=127.0.0.1\nsecond http://*:* addresses=127.0.0.1\n* http://*:*"
        )
        good = Queue(self, "good").push(f"http://localhost:{first.port}")
        good.send("leaves a connection and a cached address")
        good.wait(acked_total=1)
        first.requests.clear()
        for name, endpoint, url in (("second", second, second.url), (None, first, f"http://LocalHost:{first.port}")):
            queue = Queue(self, name).push(url)
            self.assertIn("is not a public address; add addresses=", gateway.report(queue))
            queue.send("x")
            self.assert_unsent(queue, endpoint, "is not a public address")
        self.assertEqual(second.connections, 0)
        gateway.reload("* http://*:* addresses=127.0.0.0/8")
        second.wait(1)
        first.wait(1)

    def test_the_ports_of_the_cluster_are_never_reached(self):
        gateway = self.gateway()
        node = os.environ["HOLDFAST_CLUSTER"]
        peer = rig.call("node-status")["members"][0]["peer_address"]
        own = [node, peer, gateway.address, gateway.grpc, gateway.address.replace("127.0.0.1", "127.0.0.2")]
        gateway.reload("* http://*:* addresses=127.0.0.0/8")
        for queue in [Queue(self).push(f"http://{address}/v1/ping") for address in own]:
            queue.send("{}")
            self.assertIn("belongs to a node or to the gateway", gateway.report(queue))
            self.assertIn("belongs to", until(lambda q=queue: q.target().get("last_error")))

    def test_another_gateway_refuses_a_pushed_message(self):
        Path("login").write_text(f"Authorization: {rig.login['Authorization']}\n")
        self.gateway(LOOPBACK.strip() + " headers=login")
        queue = Queue(self, max_failures=1).push(f"http://{rig.control.address}/v1/queue-create")
        queue.send('{"queue": "smuggled"}')
        queue.wait(parked=1)
        self.assertRegex(queue.peek("parked")[0]["last_error"], "^403 .*Holdfast-Delivery")

        host, port = support.local_cluster("gateway").removeprefix("http://").split(":")
        with socket.create_connection((host, int(port) + 2), timeout=support.PATIENCE) as beanstalk:
            beanstalk.sendall(b"POST / HTTP/1.1\r\nHoldfast-Delivery: 1\r\n\r\nuse smuggled\r\n")
            self.assertEqual(beanstalk.makefile("rb").read(), b"UNKNOWN_COMMAND\r\n")

    def test_without_a_key_secret_only_unsigned_targets_are_served(self):
        gateway = self.gateway(secret=False)
        queue = Queue(self).push(Endpoint(self).url)
        queue.send("x")
        self.assertIn("--key-secret-file", gateway.report(queue))
        self.assertEqual(queue.show()["received"], 0)
        queue.push(unsigned=True).wait(acked_total=1)

    def test_certificates_are_checked(self):
        for name in ("server", "client", "other"):
            certificate(name)
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile="client.pem")
        context.load_cert_chain("server.pem", "server.key")
        context.verify_mode = ssl.CERT_REQUIRED
        endpoint = Endpoint(self, tls=context)
        more = "https://*:* addresses=127.0.0.1 cert=client.pem key=client.key"
        self.gateway(f"good,name {more} ca=server.pem\nother {more} ca=other.pem\nsystem {more}\n")
        by_name = f"https://localhost:{endpoint.port}"
        good = Queue(self, "good").push(by_name)
        good.send("x")
        good.wait(acked_total=1)
        endpoint.requests.clear()
        queues = [
            Queue(self, "name").push(endpoint.url),
            Queue(self, "other").push(by_name),
            Queue(self, "system").push(by_name),
        ]
        for queue in queues:
            queue.send("x")
        for queue in queues:
            self.assert_unsent(queue, endpoint, "certificate")

        with unittest.mock.patch.dict(os.environ, SSL_CERT_FILE="server.pem"):
            self.gateway(f"system {more}\n")
        queues[2].wait(acked_total=1)

    def test_a_rejected_client_certificate_costs_no_try(self):
        """In TLS 1.3 the rejection comes after the request was written, or while a long one is."""
        for name in ("server", "client", "other"):
            certificate(name)
        line = "https://*:* addresses=127.0.0.1 ca=server.pem"
        self.gateway(f"none-* {line}\nother-* {line} cert=other.pem key=other.key\n")
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile="client.pem")
            context.load_cert_chain("server.pem", "server.key")
            context.verify_mode, context.maximum_version = ssl.CERT_REQUIRED, version
            endpoint = Endpoint(self, tls=context)
            queues = []
            for name, size in itertools.product(("none", "other"), (1, 1_000_000)):
                queue = Queue(self, f"{name}-{size}-{version.value}", max_failures=1, max_message_bytes=size)
                queue.push(f"https://localhost:{endpoint.port}").send("x" * size)
                queues.append(queue)
            for queue in queues:
                until(lambda q=queue: q.target()["state_name"] == "unreachable" or q.show()["parked"])
                self.assertEqual([message["last_error"] for message in queue.peek("parked")], [])
                self.assert_unsent(queue, endpoint, "client certificate" if version.name == "TLSv1_3" else "")

    def test_only_the_line_chooses_a_proxy_and_headers(self):
        endpoint, proxy, unwanted = Endpoint(self), Endpoint(self), Endpoint(self)
        Path("bearer").write_text("# for billing\r\nAuthorization: Bearer abc \r\n")
        with unittest.mock.patch.dict(
            os.environ, http_proxy=unwanted.url, all_proxy=unwanted.url, no_proxy="127.0.0.2"
        ):
            self.gateway(f"far http://*:* proxy=http://localhost:{proxy.port} headers=bearer\n{LOOPBACK}")
        behind = Endpoint(self, host="127.0.0.2")
        for queue in (Queue(self, "far").push(behind.url + "/x"), Queue(self).push(endpoint.url)):
            queue.send("x")
            queue.wait(acked_total=1)
        self.assertEqual(
            [(r.path, r.headers["Authorization"]) for r in proxy.requests], [(behind.url + "/x", "Bearer abc")]
        )
        self.assertEqual([(r.path, r.headers["Authorization"]) for r in endpoint.requests], [("/", None)])
        self.assertEqual((unwanted.connections, behind.connections), (0, 0))

    def test_permissions_of_the_gateway_and_of_the_console(self):
        endpoint = Endpoint(self)
        mine, foreign = Queue(self, "mine").push(endpoint.url), Queue(self, "foreign").push(endpoint.url)
        rig.call("user-set", user="reader")
        rig.call("grant-set", user="reader", scope="mine", rights=2)
        Path("reader").write_text(rig.tool("user", "token", "reader", "t").split()[-1])
        gateway = self.gateway(token="reader")
        foreign.send("foreign")
        mine.send("mine")
        mine.wait(acked_total=1)
        self.assertEqual(endpoint.texts(), ["mine"])
        self.assertNotIn("whsec_", str(mine.target()))

        with rig.Gateway(LOOPBACK, "--token-file", "reader") as reading:
            for path, queue, status in (("push", mine, 200), ("push", foreign, 403), ("push-secret", mine, 403)):
                self.assertEqual(reading.request("POST", f"/console/{path}", {"queue": queue.name}).status, status)
        with rig.Gateway(LOOPBACK, "--token-file", "root", "--auth") as strict:
            self.assertEqual(strict.request("POST", "/console/push", {"queue": "mine"}).status, 401)
        self.assertEqual(gateway.report(mine), "active")


if __name__ == "__main__":
    unittest.main()
