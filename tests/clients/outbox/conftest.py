"""Three nodes, PostgreSQL servers, poolers and relays for the tests of the outbox."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import uuid
from datetime import timedelta
from pathlib import Path

import holdfast_client as holdfast
import psycopg
import pytest
from cluster import Cluster
from holdfast_client.records import PauseMode
from support import ROOT, until

WINDOW = 3600  # The shortest dedup window that the relay accepts.
OWNER = "nobody" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.


class Postgres:
    """A server that listens only on a socket in its own folder."""

    def __init__(self, primary=None, follows=False):
        self.folder = Path(tempfile.mkdtemp(prefix="holdfast-pg-"))
        self.url = f"host={self.folder} user=test dbname=postgres"
        if OWNER:
            shutil.chown(self.folder, OWNER)
        if primary:
            self.run("pg_basebackup", "-d", primary.url, "--checkpoint=fast", "--no-sync", *["-R"] * follows)
            (self.folder / "data/standby.signal").touch()  # Unless it follows the primary, it lags from now on.
        else:
            self.run("initdb", "-U", "test", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
        self.start()

    def run(self, program, *arguments):
        subprocess.run([program, "-D", "data", *arguments], cwd=self.folder, user=OWNER, check=True)

    def start(self):
        self.run(
            "pg_ctl",
            "start",
            "-l",
            "log",
            "-o",
            f"-k {self.folder} -c listen_addresses= -c max_prepared_transactions=1",
        )

    def crash(self):
        self.run("pg_ctl", "stop", "-m", "immediate")

    @contextlib.contextmanager
    def vanished(self):
        """Its connections stay open, and nothing answers."""
        first = int((self.folder / "data/postmaster.pid").read_text().split()[0])
        os.kill(first, signal.SIGSTOP)
        processes = [first, *map(int, Path(f"/proc/{first}/task/{first}/children").read_text().split())]
        try:
            for process in processes:
                os.kill(process, signal.SIGSTOP)
            yield
        finally:
            for process in reversed(processes):
                os.kill(process, signal.SIGCONT)

    def remove(self):
        if (self.folder / "data/postmaster.pid").exists():
            self.crash()
        shutil.rmtree(self.folder)

    def connect(self):
        return psycopg.connect(self.url)

    def sql(self, query, *parameters):
        with self.connect() as connection:
            cursor = connection.execute(query, parameters or None)
            return cursor.fetchall() if cursor.description else None

    def insert(self, queue, numbers, table="holdfast_outbox", to="queue"):
        query = f"INSERT INTO {table} ({to}, body, group_id) SELECT %s, n, n %% 4 FROM unnest(%s::int[]) AS n"
        self.sql(query, queue.name, list(numbers))

    def await_rows(self, count, table="holdfast_outbox"):
        until(lambda: self.sql(f"SELECT count(*) FROM {table}") == [(count,)], f"{count} rows", interval=0.1)


class Pooler:
    """PgBouncer in transaction mode. Its pool is so small that every client meets every session."""

    SESSIONS = 2

    def __init__(self, server):
        self.url = f"host={server.folder} port=6432 user=test dbname=postgres"
        (server.folder / "users").write_text('"test" ""\n')
        self.settings = server.folder / "pooler.ini"
        self.settings.write_text(
            f"[databases]\n* = host={server.folder}\n[pgbouncer]\nunix_socket_dir = {server.folder}\nlisten_port = 6432\n"
            f"auth_type = trust\nauth_file = users\npool_mode = transaction\ndefault_pool_size = {self.SESSIONS}\n"
            "server_round_robin = 1\nserver_login_retry = 0.2\nstats_users = test\n"
        )
        self.process = subprocess.Popen(["pgbouncer", "-q", "pooler.ini"], cwd=server.folder, user=OWNER)
        until((server.folder / ".s.PGSQL.6432").exists, "the pooler")

    def busy_sessions(self):
        with psycopg.connect(self.url, dbname="pgbouncer", autocommit=True) as console:
            return sum("active" in row for row in psycopg.ClientCursor(console).execute("SHOW SERVERS"))

    def switch_to(self, server):
        self.settings.write_text(re.sub(r"host=.*", f"host={server.folder}", self.settings.read_text()))
        self.process.send_signal(signal.SIGHUP)

    def stop(self):
        self.process.terminate()
        self.process.wait()


def blocks(page, language):
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.S)


def print_schema(*options):
    return subprocess.check_output(["holdfast-outbox", "--print-schema", *options], text=True)


def take_messages(client, queue):
    """Ack all ready jobs, and return them."""
    taken = []
    while messages := queue.receive(max=256, wait=0):
        taken += messages
        client.tx(ack=messages)
    return taken


def take(client, queue):
    return [message.body for message in take_messages(client, queue)]


def assert_once_and_in_order(bodies, numbers):
    for group in range(4):
        assert [n for n in map(int, bodies) if n % 4 == group] == [n for n in numbers if n % 4 == group]


@contextlib.contextmanager
def between_send_and_delete(database, client, queue, numbers):
    """The relay has sent these rows, and is kept from deleting them."""
    client.ops.pause(queue=queue.name, mode=PauseMode.SEND)
    database.insert(queue, numbers)
    with contextlib.closing(database.connect()) as blocker:
        blocker.execute("SELECT FROM holdfast_outbox FOR KEY SHARE")
        client.ops.pause(queue=queue.name, mode=PauseMode.NONE)
        until(lambda: queue.stats().ready >= len(numbers), "the jobs")
        yield


@pytest.fixture(scope="session")
def nodes(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("outbox") / "cluster")
    cluster.addresses = {node: "{}:{}".format(*address) for node, address in cluster.direct.items()}
    os.environ["HOLDFAST_CLUSTER"] = ",".join(cluster.addresses.values())
    try:
        cluster.heal()
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture
def client(nodes):
    with holdfast.Client(timeout=120) as client:
        yield client


@pytest.fixture
def queue(client):
    queue = client.queue(f"q{uuid.uuid4().hex}")
    queue.create(dedup_window=WINDOW)
    return queue


@pytest.fixture
def topic(client, queue):
    """It has the name of the queue, which subscribes to it."""
    topic = client.topic(queue.name)
    topic.create()
    client.ops.topic_set(topic=topic.name, dedup_window=timedelta(seconds=WINDOW))
    topic.subscribe(queue.name)
    return topic


@pytest.fixture(scope="session")
def server():
    server = Postgres()
    yield server
    server.remove()


@pytest.fixture
def database(server):
    server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return server


@pytest.fixture
def pooler(database):
    pooler = Pooler(database)
    yield pooler
    pooler.stop()


@pytest.fixture(params=["direct", "pooled"])
def start_relays(request, start_relay):
    """Starts two relays with direct connections, or three behind a pooler."""
    if request.param == "direct":
        return lambda: [start_relay(), start_relay()]
    url = request.getfixturevalue("pooler").url
    return lambda: [start_relay(url=url) for _ in range(3)]


@pytest.fixture
def start_relay(nodes, database, tmp_path):
    """Starts a relay, and waits until it has found its table."""
    started = []

    def start(*options, url=None, command=None):
        log = tmp_path / f"relay{len(started)}.log"
        with log.open("w") as file:
            relay = subprocess.Popen(command or ["holdfast-outbox", url or database.url, *options], stderr=file)
        relay.log = log.read_text
        started.append(relay)
        until(lambda: "relaying" in relay.log() or relay.poll() is not None, "a relay")
        assert relay.poll() is None
        return relay

    yield start
    for relay in started:
        relay.kill()
        relay.wait()
        print(relay.log())
    assert not any("Traceback" in relay.log() for relay in started)
