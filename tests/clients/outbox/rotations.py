"""The three rotations of docs/operations/access.md run as printed, while every kind of program sends and works.

It lives here because the relay needs PostgreSQL. It is slow, so pytest collects it only by name.
"""

import contextlib
import json
import os
import re
import secrets
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from driver import Driver
from support import PATIENCE, ROOT, Gateway, local_cluster, start_cluster, until

sys.path.append(str(ROOT / "tests/install/manual"))
from pages import Pages

BLOCKS = Pages("docs/operations/access.md").blocks
LIBRARIES = "c", "python", "asyncio", "go", "js", "java"
QUEUES = *LIBRARIES, "relay", "http", "sqs"
SQS_SEND = """. ./shop.env && curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:sqs \
    --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" http://{0}/ \
    -d Action=SendMessage -d MessageBody=x -d QueueUrl=%2F000000000000%2Fsqs"""


def shell(command):
    """Run it as the administrator, and return its output."""
    environment = {**os.environ, "HOLDFAST_TOKEN": Path("admin.token").read_text()}
    done = subprocess.run(["bash", "-ec", command], env=environment, capture_output=True, text=True, timeout=PATIENCE)
    assert done.returncode == 0, (command, done.stdout, done.stderr)
    return done.stdout


def block(heading, number, own=None):
    """`own` has this test's words for those of a real host."""
    for command in BLOCKS[heading, number]:
        for word, value in {"/etc/holdfast/": "", " -g holdfast": "", **(own or {})}.items():
            command = command.replace(word, value)
        shell(command)


def stats(queue):
    return json.loads(shell(f"holdfast stats {queue} --json"))


class Load:
    """Senders that each repeat one step. A step raises if a send has failed."""

    def __init__(self, steps):
        self.stopping, self.rounds = threading.Event(), dict.fromkeys(steps, 0)
        self.pool = ThreadPoolExecutor(len(steps))
        self.senders = [self.pool.submit(self.repeat, name, step) for name, step in steps.items()]

    def repeat(self, name, step):
        while not self.stopping.wait(0.05):
            step()
            self.rounds[name] += 1

    def goes_on(self):
        """Wait until every sender has begun and ended a further step."""
        wanted = {name: count + 2 for name, count in self.rounds.items()}

        def has_advanced():
            for sender in filter(lambda one: one.done(), self.senders):
                sender.result()
            return all(self.rounds[name] >= count for name, count in wanted.items())

        until(has_advanced, "every sender goes on")

    def close(self):
        self.stopping.set()
        for sender in self.senders:
            sender.result()


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in "root-token", "key-secret":
        Path(name).touch(0o600)
        Path(name).write_text(secrets.token_hex(32))
    Path("admin.token").write_text(Path("root-token").read_text())
    try:
        start_cluster("--", "--auth", "yes", "--root-token-file", tmp_path / "root-token")
        shell("holdfast user create admin --no-password; holdfast user grant admin '*' all")
        shell("holdfast user token admin own >own; mv own admin.token")
        shell("holdfast user create shop --no-password; holdfast user grant shop '*' manage")
        shell("holdfast user token shop web-1 >shop.token")
        shell("holdfast user key shop sqs-1 --key-secret-file key-secret >shop.env")
        for queue in QUEUES:
            shell(f"holdfast queue create {queue} max_failures=1 lease=10m dedup_window=1h")
        yield
    finally:
        local_cluster("stop")


@pytest.fixture
def programs(cluster):
    with contextlib.ExitStack() as stack:
        yield stack


def start(programs, *command):
    process = subprocess.Popen([*command[:1], "--token-file", "shop.token", *command[1:]], stdout=subprocess.DEVNULL)
    programs.callback(process.wait)
    programs.callback(process.kill)
    return process


def start_library(programs, name):
    """It works on its queue. Returns the step that sends to it."""
    Path(os.environ["HOLDFAST_BUILD"], "clients", name).mkdir(parents=True, exist_ok=True)
    prepared = subprocess.run([f"tests/clients/drivers/{name}/prepare"], cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if prepared.returncode == 77:
        pytest.skip(prepared.stdout)
    prepared.check_returncode()
    variables = {"HOLDFAST_CLUSTER": os.environ["HOLDFAST_CLUSTER"], "HOLDFAST_DRIVER_TOKEN_FILE": "shop.token"}
    driver = Driver(variables, PATIENCE * 250, prepared.stdout)
    programs.callback(driver.kill)
    driver.start("work", queue=name, concurrency=4, auto=True)

    def send():
        assert not driver.do("flood", queue=name, lanes=4, count=2).get("errors"), name

    return send


@contextlib.contextmanager
def drill():
    """It is interrupted after the rotations. It then still makes its checks, and exits with 1 if one fails."""
    line = "holdfast --token-file shop.token drill --watch --duration 30m --max-pause 1m --yes".split()
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert any("is healthy" in text for text in process.stdout)
            yield
        finally:
            process.terminate()
        report = process.stdout.read()
    print(report)
    assert process.returncode == 3 and "0 lost, 0 stored twice" in report
    assert re.search(r"observed: .*[1-9] leader change", report), "the drill has outlasted the last restart"


def rotate_token(load):
    block("Rotate a token", 1)
    block("Rotate a token", 2)
    block("Rotate a token", 3)


def rotate_key(load):
    """The sender reads its key for each request, so the file must appear whole."""
    block("Rotate an access key", 1, {">shop.env": ">new.env; mv new.env shop.env"})
    load.goes_on()
    block("Rotate an access key", 2)


def rotate_root_token(load):
    old = Path("root-token").read_text()
    block("Rotate the root token", 1)
    new, leader = Path("root-token.new").read_text(), int(shell(f"{ROOT}/deploy/local-cluster leader --dir cluster"))
    addresses = os.environ["HOLDFAST_CLUSTER"].split(",")
    for node in sorted(range(1, 4), key=lambda node: node == leader):
        Path("root-token.new").write_text(new)
        restart = "; ".join(
            f"{ROOT}/deploy/local-cluster {word} {node} --dir cluster" for word in ("term", "start-node")
        )
        port = int(addresses[node - 1].rsplit(":", 1)[1]) + 2
        block("Rotate the root token", 2, {"systemctl restart holdfastd": restart, "7402": str(port)})
    shell(f"holdfast --token-file root-token user list; ! HOLDFAST_TOKEN={old} holdfast user list")


def test_no_send_fails_and_no_job_is_charged(programs, database):
    steps = {name: start_library(programs, name) for name in LIBRARIES}
    gateway = programs.enter_context(Gateway("--token-file", "shop.token", "--key-secret-file", "key-secret"))
    processes = [start(programs, "holdfast-outbox", database.url)]
    for queue in "relay", "http", "sqs":
        processes.append(start(programs, "holdfast", "worker", queue, "--concurrency=32", "--", "sleep", "0.2"))
    until(lambda: database.sql("SELECT to_regclass('holdfast_outbox')") != [(None,)], "the relay's table")

    def insert():
        database.sql("INSERT INTO holdfast_outbox (queue, body) VALUES ('relay', 'x')")

    def post():
        response = gateway.request("POST", "/v1/send", {"queue": "http", "entries": [{"body": "x"}]})
        assert response.status == 200, response.text

    steps |= {"relay": insert, "http": post, "sqs": lambda: shell(SQS_SEND.format(gateway.address))}
    with drill(), contextlib.closing(Load(steps)) as load:
        for rotate in rotate_token, rotate_key, rotate_root_token:
            load.goes_on()
            rotate(load)
        load.goes_on()

    database.await_rows(0)
    for queue in QUEUES:
        sent = load.rounds[queue] * (8 if queue in LIBRARIES else 1)
        until(lambda queue=queue: (now := stats(queue))["ready"] + now["leased"] == 0, f"{queue} is drained")
        figures = stats(queue)
        assert (figures["sent"], figures["acked_total"], figures["failed"]) == (sent, sent, 0), figures
        print(f"{queue}: {sent} jobs")
    assert [process.poll() for process in processes] == [None] * 4
    assert gateway.request("GET", "/readyz").status == 200
