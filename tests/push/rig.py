"""What the tests of push delivery share: a cluster, gateways with an allow-list, and endpoints on loopback."""

import base64
import hashlib
import hmac
import http.server
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
import time
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import support
from support import until

KEY_SECRET = "the-key-secret-of-this-test"
LOOPBACK = "* http://127.0.0.1:* addresses=127.0.0.1\n"
HANG = object()  # as a response: none, until the gateway closes the connection
CLOSE = object()  # as a response: close the connection
numbers = itertools.count()
login = {}  # the headers of calls
control = None  # a gateway that pushes nothing


def start_cluster(nodes, token=None):
    """For setUpModule. The current directory becomes a temporary one."""
    global control
    support.enter_temporary_folder()
    os.umask(0o077)
    Path("key-secret").write_text(KEY_SECRET)
    Path("cluster/gateway").mkdir(parents=True)
    Path("cluster/gateway/push-allow").write_text("")
    options = []
    if token:
        Path("root").write_text(token)
        os.environ["HOLDFAST_TOKEN"] = token
        login["Authorization"] = f"Bearer {token}"
        options = ["--", "--auth", "yes", "--root-token-file", Path("root").resolve()]
    support.start_cluster("--nodes", str(nodes), *options)
    control = unittest.enterModuleContext(support.Gateway())


def tool(*words):
    return subprocess.run(["holdfast", *words], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def call(operation, **fields):
    response = control.request("POST", f"/v1/{operation}", fields, login)
    assert response.status == 200, response.text
    return json.loads(response.text)


class Gateway(support.Gateway):
    def __init__(self, allow=LOOPBACK, *options, secret=True, files=None):
        self.allow = Path(f"allow-{next(numbers)}")
        self.allow.write_text(allow)
        super().__init__(
            "--push-allow", self.allow, *(("--key-secret-file", "key-secret") if secret else ()), *options, files=files
        )

    def reload(self, allow):
        before = self.log().count("allow-list reloaded") + self.log().count("previous allow-list")
        self.allow.write_text(allow)
        self.process.send_signal(signal.SIGHUP)
        until(lambda: self.log().count("allow-list reloaded") + self.log().count("previous allow-list") > before)

    def stop(self):
        if self.process.returncode != -signal.SIGKILL:
            super().stop()

    def history(self, queue):
        """Its record of a queue's requests, as the console reads it."""
        response = self.request("POST", "/console/push", {"queue": queue.name}, login)
        assert response.status == 200, response.text
        return json.loads(response.text)

    def report(self, queue):
        """What it has told the cluster about the present version of the queue's target."""

        def find():
            port = self.address.split(":")[1]
            reports = [g for g in queue.target().get("gateways", []) if g["name"].endswith(f":{port}")]
            return reports and ("active" if reports[0].get("active") else reports[0].get("reason"))

        return until(find)


class Queue:
    """A queue that is deleted at the end of the test. Its retries wait for 1 ms unless the test says otherwise."""

    def __init__(self, test, name=None, **attributes):
        self.name = name or f"q{next(numbers)}"
        call("queue-create", queue=self.name, attributes={"retry_initial": 1, "retry_jitter": 0, **attributes})
        test.addCleanup(call, "queue-delete", queue=self.name, force=True)

    def push(self, url=None, rotate=False, **settings):
        settings |= {"url": url} if url else {}
        salt = call("push-set", queue=self.name, attributes=settings, rotate=rotate)["salt"]
        text = b"holdfast push\0" + self.name.encode() + b"\0" + bytes.fromhex(salt)
        self.key = hmac.digest(KEY_SECRET.encode(), text, hashlib.sha256)
        self.secret = "whsec_" + base64.b64encode(self.key).decode()
        return self

    def send(self, *entries):
        """Each entry is a body, or the fields of a message. Returns the ids."""
        entries = [entry if isinstance(entry, dict) else {"body": str(entry)} for entry in entries]
        batches = (entries[at : at + 250] for at in range(0, len(entries), 250))
        return [one["id"] for batch in batches for one in call("send", queue=self.name, entries=batch)["results"]]

    def show(self):
        return call("queue-show", queue=self.name)["queue_infos"][0]

    def target(self):
        return call("push-list", queue=self.name)["targets"][0]

    def peek(self, state):
        return call("peek", queue=self.name, state=state, limit=100).get("messages", [])

    def wait(self, **counts):
        """Until the queue has these counts; returns all of them."""
        shown = {}
        try:
            until(lambda: shown.update(self.show()) or all(shown[name] == counts[name] for name in counts))
        except AssertionError:
            del shown["attributes"]
            raise AssertionError(f"expected {counts}: {shown} {self.target()}") from None
        return shown


class Request:
    def __init__(self, handler):
        self.handler, self.path, self.headers = handler, handler.path, handler.headers
        self.target = handler.requestline.split()[1]  # the handler goes on to the next request
        self.body = handler.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.text = self.body.decode(errors="replace")
        self.delivery = int(self.headers.get("Holdfast-Delivery", 0))
        self.at = time.monotonic()
        self.closed = False  # by the gateway, while the endpoint hung

    def is_signed_by(self, key):
        content = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + self.body
        wanted = "v1," + base64.b64encode(hmac.digest(key, content, hashlib.sha256)).decode()
        return wanted in self.headers.get("webhook-signature", "").split(" ")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        endpoint, request = self.server, Request(self)
        with endpoint.lock:
            endpoint.requests.append(request)
            endpoint.open += 1
            endpoint.most_open = max(endpoint.most_open, endpoint.open)
        response = endpoint.respond(request)
        if response is HANG:
            try:
                self.rfile.read(1)
            finally:
                request.closed = True
        with endpoint.lock:
            endpoint.open -= 1
        if response is HANG or response is CLOSE:
            self.close_connection = True
            return
        status, headers, body = response if isinstance(response, tuple) else (response, {}, b"")
        head = "".join(f"{name}: {value}\r\n" for name, value in {**headers, "Content-Length": len(body)}.items())
        self.wfile.write(f"HTTP/1.1 {status} X\r\n{head}\r\n".encode() + body)

    do_GET = do_POST  # of a redirect that was followed

    def log_message(self, *_):
        pass


class Endpoint(http.server.ThreadingHTTPServer):
    """`respond` gets a Request and returns a status, (status, headers, body), HANG or CLOSE.

    With listen=False the port is reserved, and refuses connections until `listen` is called."""

    request_queue_size = 1024

    def __init__(self, test, respond=lambda _: 204, host="127.0.0.1", tls=None, listen=True):
        super().__init__((host, 0), Handler, bind_and_activate=False)
        self.socket.bind((host, 0))
        self.test, self.respond, self.tls, self.lock = test, respond, tls, threading.Lock()
        self.requests, self.open, self.most_open, self.connections = [], 0, 0, 0
        self.port = self.socket.getsockname()[1]
        self.url = f"http{'s' if tls else ''}://{host}:{self.port}"
        test.addCleanup(self.server_close)
        if listen:
            self.listen()

    def listen(self):
        self.server_activate()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        self.test.addCleanup(self.shutdown)

    def finish_request(self, request, address):
        self.connections += 1
        with self.tls.wrap_socket(request, server_side=True) if self.tls else request as connection:
            super().finish_request(connection, address)

    def handle_error(self, *arguments):
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(*arguments)

    def wait(self, count):
        until(lambda: len(self.requests) >= count)
        return self.requests[:count]

    def texts(self):
        return [request.text for request in self.requests]
