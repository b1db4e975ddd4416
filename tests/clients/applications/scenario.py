"""What each example of docs/applications.md must do. The arguments start the application on a free port."""

import json
import os
import queue
import re
import subprocess
import sys
import threading
import urllib.request
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from support import BUILD, OPENER, PATIENCE, until

ADDRESS = re.compile(r"(?:(?:running|listening) on http://127\.0\.0\.1:|Tomcat started on port )(\d+)\s")
ROOT_TOKEN = "the-root-token-of-this-test"
charges = queue.Queue()
answers = queue.Queue()


class Payments(BaseHTTPRequestHandler):
    """Keeps each handler waiting until the test gives the status."""

    def do_PUT(self):
        charges.put(self.path)
        self.send_response(answers.get())
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def cli(*words):
    command = [BUILD / "holdfast", *words, "--timeout", f"{PATIENCE}s"]
    return subprocess.check_output(command, env=os.environ | {"HOLDFAST_TOKEN": ROOT_TOKEN}, text=True)


def metric(name, labels=""):
    request = urllib.request.Request(f"http://{ports['http_listen']}/metrics")
    request.add_header("Authorization", f"Bearer {ROOT_TOKEN}")
    text = OPENER.open(request, timeout=PATIENCE).read().decode()
    return int(re.search(rf'^holdfast_queue_{name}{{queue="orders"{labels}}} (\d+)$', text, re.M)[1])


@contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Application:
    def __init__(self, process, log):
        self.process, self.log = process, log

    def port(self):
        assert self.process.poll() is None, "the application has ended"
        return ADDRESS.search(self.log.read_text())

    def request(self, order, data=None):
        port = until(self.port, "the application listens")[1]
        return OPENER.open(f"http://127.0.0.1:{port}/orders/{order}", data, timeout=PATIENCE)

    def place(self, order):
        assert self.request(order, b"").status == 202

    def is_paid(self, order):
        return json.load(self.request(order))["paid"]

    def ends(self):
        """After a graceful shutdown, each of the frameworks passes on the signal."""
        assert self.process.wait(PATIENCE) in (0, -15, 143), self.process.returncode


@contextmanager
def application(user):
    log = Path("application.log")
    variables = os.environ | {"HOLDFAST_USER": user, "HOLDFAST_PASSWORD": "correct horse"}
    with log.open("w") as out, running(sys.argv[1:], env=variables, stdout=out, stderr=out) as process:
        try:
            yield Application(process, log)
        except BaseException:
            print(log.read_text()[-6000:])
            raise


def a_failed_job_is_retried_and_a_repeated_request_sends_no_second_one(shop):
    shop.place(1)
    cli("queue", "set", "orders", "retry_initial=10ms")
    shop.place(1)
    for status in 503, 200:
        assert charges.get(timeout=PATIENCE) == "/charges/1"
        assert not shop.is_paid(1)
        answers.put(status)
    until(lambda: metric("acked_total") == 1, "the ack")
    assert shop.is_paid(1) and (metric("sent_total"), metric("failed_total")) == (1, 1)


def a_running_job_finishes_before_the_database_closes(shop):
    shop.place(2)
    assert charges.get(timeout=PATIENCE) == "/charges/2"
    shop.process.terminate()
    until(lambda: metric("consumers") == 0, "the worker stops taking messages")
    cli("send", "orders", '{"order": 3}')
    answers.put(200)
    shop.ends()
    counts = [metric(name) for name in ("acked_total", "failed_total", "received_total")]
    assert counts == [2, 1, 3], counts


def the_next_process_continues(shop):
    assert shop.is_paid(2)
    assert charges.get(timeout=PATIENCE) == "/charges/3"
    answers.put(200)
    until(lambda: shop.is_paid(3), "the payment")
    shop.process.terminate()
    shop.ends()


def the_application_ends_with_its_worker(shop):
    shop.process.wait(PATIENCE)
    assert "no permission to receive" in shop.log.read_text(), "the log does not say why"


payments = ThreadingHTTPServer(("127.0.0.1", 0), Payments)
threading.Thread(target=payments.serve_forever, daemon=True).start()
os.umask(0o077)
Path("root-token").write_text(ROOT_TOKEN)
Path("password").write_text("correct horse")
options = ["--dev", "--data", "node", "--gateway-listen", "off", "--auth", "yes", "--root-token-file", "root-token"]
options += [f"--{name}=127.0.0.1:0" for name in ("listen", "peer-listen", "http-listen")]
with open("node.log", "w") as log, running([BUILD / "holdfastd", *options], stdout=subprocess.PIPE, stderr=log) as node:
    ports = json.loads(node.stdout.readline() or sys.exit(Path("node.log").read_text()))
    os.environ.update(HOLDFAST_CLUSTER=ports["listen"], PAYMENTS_URL=f"http://127.0.0.1:{payments.server_port}")
    os.environ["no_proxy"] = "127.0.0.1"
    for user, permission in ("shop", "manage"), ("sender", "send"):
        cli("user", "create", user, "--new-password-file", "password")
        cli("user", "grant", user, "orders", permission)
    with application("shop") as shop:
        a_failed_job_is_retried_and_a_repeated_request_sends_no_second_one(shop)
        a_running_job_finishes_before_the_database_closes(shop)
    with application("shop") as shop:
        the_next_process_continues(shop)
    with application("sender") as shop:
        the_application_ends_with_its_worker(shop)
print("the application serves requests, finishes its jobs at a shutdown, and ends with its worker")
