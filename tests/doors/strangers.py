"""What somebody without a login gets from a node and a gateway that have `auth`, and otherwise default options.

The test asks the kernel which ports the two programs listen on, and tries every protocol on each. It runs in a network
of its own, because the ports are the default ones.

usage: HOLDFAST_BUILD=build tests/doors/strangers.sh [TEST...]
"""

import base64
import contextlib
import http.client
import http.server
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", ".")]

from clients.wire import SPEC, Frame  # noqa: E402
from doors.api.forgery import routes  # noqa: E402
from doors.rocketmq import remoting, wire  # noqa: E402
from support import BUILD, PATIENCE, cli, finish, rows, until  # noqa: E402

ROOT_TOKEN = "the-root-token-of-this-test"
NODE, NODE_HTTP, GATEWAY = 7400, 7402, 7480
HIDDEN = b"payroll"  # Every name has it, but for the queue and the topic `jobs`, which the requests try to change.
PAGES = "/", "/metrics", "/healthz", "/readyz", "/api/status", "/api/queues", "/queues", "/topics", "/console/session"
processes: dict[str, subprocess.Popen[bytes]] = {}


@contextlib.contextmanager
def running(line: str, ready: str) -> Iterator[subprocess.Popen[bytes]]:
    with tempfile.NamedTemporaryFile("r") as log, open(log.name, "a") as output:
        with subprocess.Popen(line.split(), stderr=output) as process:
            try:
                until(lambda: ready in Path(log.name).read_text() or process.poll() is not None, line)
                assert process.poll() is None, log.read()
                yield process
            finally:
                process.kill()


class Endpoint(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()


def setUpModule() -> None:
    assert os.environ.get("HOLDFAST_ISOLATED"), __doc__
    os.chdir(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    os.umask(0o077)
    os.environ.update(PATH=f"{BUILD}:{os.environ['PATH']}", HOLDFAST_TOKEN=ROOT_TOKEN)
    for name, text in {
        "root": ROOT_TOKEN,
        "keys": "k" * 32,
        "allow": "* http://127.0.0.1:1999 addresses=127.0.0.1",
    }.items():
        Path(name).write_text(text + "\n")
    node = "holdfastd --node-id 1 --data data --peers 1@127.0.0.1:7401 --bootstrap --auth --root-token-file root"
    processes["node"] = unittest.enterModuleContext(running(node, ""))
    for line in (
        f"queue create jobs --timeout {PATIENCE}s",
        "send jobs payroll-body",
        "topic create jobs",
        "queue create payroll-queue",
        "topic create payroll-topic",
        "topic subscribe jobs payroll-queue",
        "push set payroll-queue http://127.0.0.1:1999/",
        "send payroll-queue x",
        "user create payroll-user --no-password",
        "user token payroll-user payroll-token --expires-in 1d",
    ):
        cli(*line.split())
    endpoint = http.server.HTTPServer(("127.0.0.1", 1999), Endpoint)
    threading.Thread(target=endpoint.serve_forever, daemon=True).start()
    # The gateway's own login may do everything, so that any use of it shows.
    gateway = "holdfast-gateway --auth --token-file root --key-secret-file keys --push-allow allow"
    processes["gateway"] = unittest.enterModuleContext(running(gateway, "ready http"))
    until(lambda: rows("stats", "payroll-queue")[0]["acked_total"] == 1, "the push, which the gateway's metrics name")


def listening_ports(pid: int) -> list[int]:
    sockets = set()
    for file in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            sockets.update(re.findall(r"^socket:\[(\d+)\]$", os.readlink(file)))
    ports = []
    for kind in "tcp", "tcp6", "udp", "udp6":
        table = Path(f"/proc/{pid}/net/{kind}")
        for row in map(str.split, table.read_text().splitlines()[1:] if table.exists() else []):
            assert row[9] not in sockets or kind.startswith("tcp"), "this test does not try UDP"
            if row[9] in sockets and row[3] == "0A":
                ports.append(int(row[1].split(":")[1], 16))
    return sorted(ports)


def get(port: int, path: str, authorization: str = "", source: str = "127.0.0.1") -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE, source_address=(source, 0))
    connection.request("GET", path, headers={"Authorization": authorization} if authorization else {})
    return finish(connection)


def exchange(port: int, data: bytes) -> bytes:
    """A last line that is no request, and the end of the input, make a server of any protocol close the connection."""
    received = b""
    with socket.create_connection(("127.0.0.1", port), PATIENCE) as client, contextlib.suppress(ConnectionError):
        client.sendall(data if b" HTTP/1.0" in data else data + b"\r\nend\r\n\r\n")
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_WR)
        while part := client.recv(65536):
            received += part
    return received


def requests() -> Iterator[bytes]:
    tried = [*routes(json.loads(get(GATEWAY, "/v1/openapi.json", f"Bearer {ROOT_TOKEN}").text))]
    for method, path, body in tried + [("GET", page, "") for page in PAGES]:
        kind = "json" if (body or "").startswith("{") else "x-www-form-urlencoded"
        head = f"{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/{kind}\r\n"
        for login in "", "Authorization: Bearer a-token-that-nobody-has\r\n":
            if not login or path in PAGES:
                yield f"{head}{login}Content-Length: {len(body or '')}\r\n\r\n{body or ''}".encode()
    hello = Frame(1, "HELLO", {"version_low": 1, "version_high": 1}).encode()
    fields = {"queue": "jobs", "queues": ["jobs"], "topic": "jobs", "user": "jobs", "entries": [{"body": b"x"}]}
    for operation in SPEC.operations:
        yield hello + Frame(2, operation.name, fields).encode()
    yield hello + Frame(2, "NODE_STATUS", {"want_ready": True}).encode()
    yield b"list-tubes\r\nuse jobs\r\npeek-ready\r\nput 0 0 9 1\r\nx\r\nquit\r\n"
    for code in remoting.ROUTE, remoting.SEND, remoting.CREATE_TOPIC:
        header = {"code": code, "opaque": 1, "flag": 0, "extFields": {"topic": "jobs", "b": "jobs"}}
        yield remoting.frame(header, b"x")


def grpc_responses(port: int) -> Iterator[bytes]:
    topic = {"name": "jobs"}
    calls = ("QueryRoute", "Route", {"topic": topic}), (
        "SendMessage",
        "Send",
        {"messages": [{"topic": topic, "body": b"x"}]},
    )
    for name, kind, fields in calls:
        call = wire.Call(f"127.0.0.1:{port}", name, wire.encode(kind + "Request", fields), kind + "Answer")
        yield call.process.communicate(timeout=PATIENCE)[0]


def sweep(port: int) -> bytes:
    with ThreadPoolExecutor(24) as pool:  # Some connections linger for a moment after their response.
        return b"".join([*pool.map(lambda data: exchange(port, data), requests()), *grpc_responses(port)])


def state() -> object:
    names = "queue", "sent", "received", "ready"
    return cli("export"), [[queue[name] for name in names] for queue in rows("stats")]


class Strangers(unittest.TestCase):
    def test_no_port_tells_a_name_or_changes_anything(self) -> None:
        ports = [port for process in processes.values() for port in listening_ports(process.pid)]
        self.assertLessEqual({NODE, NODE_HTTP, GATEWAY}, set(ports))
        before = state()
        for port in ports:
            received = sweep(port)
            self.assertEqual(re.findall(b".{0,80}" + HIDDEN + b".{0,20}", received), [], port)
            self.assertEqual(state(), before, port)
            if port in (NODE, GATEWAY):
                self.assertGreater(received.count(b"authentication required"), 20, port)

    def test_no_node_joins_without_a_secret(self) -> None:
        line = "holdfastd --node-id 2 --data stranger --peers 1@127.0.0.1:7401,2@127.0.0.1:1401 --listen 127.0.0.1:1400"
        line += " --peer-listen 127.0.0.1:1401 --http-listen off"
        with running(line, "the cluster secrets differ"):
            pass
        result = subprocess.run(
            [*line.split(), "--auth", "--check-config"], capture_output=True, text=True, check=False
        )
        self.assertEqual(result.returncode, 2)
        self.assertIn("give them the same secret-file", result.stderr)

    def test_the_sweep_notices_an_open_port(self) -> None:
        line = "holdfast-gateway --token-file root --http-listen 127.0.0.1:1480 --grpc-listen 127.0.0.1:1081"
        with running(line + " --beanstalk-listen 127.0.0.1:1300", "ready http") as gateway:
            self.assertEqual(listening_ports(gateway.pid), [1081, 1300, 1480])
            for port in 1081, 1300:
                before = state()
                received = sweep(port)
                self.assertNotEqual(state(), before, port)
            self.assertIn(HIDDEN, received)

    def test_the_metrics_need_the_permission(self) -> None:
        tokens = {}
        for user, scope in ("team", "payroll*"), ("prometheus", "_metrics"):
            cli("user", "create", user, "--no-password")
            cli("user", "grant", user, scope, "view")
            tokens[user] = cli("user", "token", user, "t").strip()
        places = (NODE_HTTP, "/metrics"), (NODE_HTTP, "/api/queues"), (GATEWAY, "/metrics")
        for port, path in places:
            self.assertEqual(get(port, path).status, 401)
            self.assertEqual([get(port, path, f"Bearer {'x' * 32}").status for _ in range(3)], [401] * 3)
            self.assertEqual(get(port, path, "Bearer " + tokens["team"]).status, 403)
            self.assertIn("payroll-queue", get(port, path, "Bearer " + tokens["prometheus"]).text)
            self.assertEqual([get(port, check).status for check in ("/healthz", "/readyz")], [200, 200])

        self.assertIn("Basic", get(NODE_HTTP, "/").headers["WWW-Authenticate"])
        basic = "Basic " + base64.b64encode(f"anybody:{tokens['prometheus']}".encode()).decode()
        self.assertEqual(get(NODE_HTTP, "/", basic).status, 200)
        for token, status in (tokens["prometheus"], 200), (ROOT_TOKEN, 401):
            self.assertEqual(get(NODE_HTTP, "/metrics", f"Bearer {token}", source="10.0.0.1").status, status)

        cli("user", "revoke-token", "prometheus", "t")
        for port, path in places:
            self.assertEqual(get(port, path, "Bearer " + tokens["prometheus"]).status, 401)

    def test_who_cannot_check_a_token_is_still_scraped(self) -> None:
        node = (
            "holdfastd --node-id 2 --data empty --peers 2@127.0.0.1:1401,3@127.0.0.1:1 --auth --listen 127.0.0.1:1400"
        )
        node += " --peer-listen 127.0.0.1:1401 --http-listen 127.0.0.1:1402 --secret of-the-peers"
        gateway = "holdfast-gateway --auth --cluster 127.0.0.1:1 --http-listen 127.0.0.1:1480 --grpc-listen off"
        with running(node, "") as process, running(gateway, "ready http"):
            until(lambda: 1402 in listening_ports(process.pid) and get(1402, "/metrics").status == 401, "the node")
            for port in 1402, 1480:
                self.assertEqual(get(port, "/metrics").status, 401)
                self.assertIn("\nholdfast_", get(port, "/metrics", f"Bearer {'x' * 32}").text)

    def test_passwords_are_long_and_guessed_slowly(self) -> None:
        def create(password: str) -> subprocess.CompletedProcess[str]:
            line = "holdfast user create ann --new-password-file -"
            return subprocess.run(line.split(), input=password, text=True, capture_output=True, check=False)

        self.assertIn("at least 12 characters", create("ä" * 11).stderr)
        self.assertEqual(create("twelve chars").returncode, 0)
        cli("user", "grant", "ann", "jobs", "view")
        begun = time.monotonic()
        statuses = [guess("ann", "127.0.0.2") for _ in range(100)]
        self.assertEqual(statuses[:20], ["AuthFailed"] * 20)
        self.assertEqual(set(statuses), {"AuthFailed", "RateLimited"})
        self.assertLessEqual(statuses.count("AuthFailed"), 21 + (time.monotonic() - begun) / 2.5)
        self.assertEqual([guess("bob", "127.0.0.2"), guess("ann", "127.0.0.3")], ["AuthFailed"] * 2)

        # The right password gets in from the guesser's address too, because a client tries again.
        until(lambda: guess("ann", "127.0.0.1") == "RateLimited", "the limit")
        environment = {"PATH": os.environ["PATH"], "HOLDFAST_USER": "ann", "HOLDFAST_PASSWORD": "twelve chars"}
        subprocess.run(["holdfast", "queue", "list", "--timeout", f"{PATIENCE}s"], env=environment, check=True)

    def test_an_import_of_empty_objects_is_rejected_cheaply(self) -> None:
        def cpu_seconds(pid: int) -> float:
            return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")

        def post(path: str, body: bytes, headers: dict[str, str]) -> Any:
            connection = http.client.HTTPConnection("127.0.0.1", 1480, timeout=PATIENCE)
            connection.request("POST", path, body, {"Content-Type": "application/json", **headers})
            return finish(connection)

        # The second file has about as many values as an import takes.
        for count, error in (2_700_000, "150000 values"), (149_990, "name"):
            body = b'{"queues": [' + b"{}," * count + b"{}]}"
            line = "holdfast-gateway --auth --http-listen 127.0.0.1:1480 --grpc-listen off"
            with running(line, "ready http") as gateway:
                session = post("/console/session", json.dumps({"token": ROOT_TOKEN}).encode(), {})
                cookie, code = session.headers["Set-Cookie"].split(";")[0], json.loads(session.text)["code"]
                response = post("/console/import", body, {"Cookie": cookie, "X-Holdfast-Code": code})
                peak_mib = int(Path(f"/proc/{gateway.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024
                print(f"{len(body)} bytes: {peak_mib:.0f} MiB, {cpu_seconds(gateway.pid)} s of CPU time")
                self.assertEqual(response.status, 400)
                self.assertIn(error, response.text)
                self.assertLess(peak_mib, 100)
                self.assertLess(cpu_seconds(gateway.pid), 1)


def guess(user: str, source: str) -> object:
    """The status of a login with a wrong password."""
    with socket.create_connection(("127.0.0.1", NODE), PATIENCE, (source, 0)) as client, client.makefile("rb") as file:

        def call(operation: str, **fields: object) -> Any:
            client.sendall(Frame(1, operation, fields).encode())
            head = file.read(4)
            return Frame.decode(head + file.read(int.from_bytes(head, "big")))

        call("HELLO", version_low=1, version_high=1)
        nonce = call("AUTH_START", payload=f"n,,n={user},r={'r' * 24}".encode()).fields["payload"].split(b",")[0]
        return call("AUTH_CONTINUE", payload=b"c=biws," + nonce + b",p=" + base64.b64encode(bytes(32))).status


if __name__ == "__main__":
    unittest.main(warnings="ignore")
