"""Three nodes, PostgreSQL servers and relays for the tests of the outbox."""

import os
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path

import holdfast_client as holdfast
import psycopg
import pytest
from cluster import Cluster
from support import until

OWNER = "nobody" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.


class Postgres:
    """A server that listens only on a socket in its own folder."""

    def __init__(self, primary=None):
        self.folder = Path(tempfile.mkdtemp(prefix="holdfast-pg-"))
        self.url = f"host={self.folder} user=test dbname=postgres"
        if OWNER:
            shutil.chown(self.folder, OWNER)
        if primary:
            self.run("pg_basebackup", "-d", primary.url, "--checkpoint=fast", "--no-sync")
            (self.folder / "data/standby.signal").touch()  # It is told of no primary, so it lags from now on.
        else:
            self.run("initdb", "-U", "test", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
        self.start()

    def run(self, program, *arguments):
        subprocess.run([program, "-D", "data", *arguments], cwd=self.folder, user=OWNER, check=True)

    def start(self):
        self.run("pg_ctl", "start", "-l", "log", "-o", f"-k {self.folder} -c listen_addresses=")

    def crash(self):
        self.run("pg_ctl", "stop", "-m", "immediate")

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

    def insert(self, queue, numbers, table="holdfast_outbox"):
        query = f"INSERT INTO {table} (queue, body, group_id) SELECT %s, n, n %% 4 FROM unnest(%s::int[]) AS n"
        self.sql(query, queue.name, list(numbers))

    def await_rows(self, count, table="holdfast_outbox"):
        until(lambda: self.sql(f"SELECT count(*) FROM {table}") == [(count,)], f"{count} rows", interval=0.1)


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
    queue.create()
    return queue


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
def start_relay(nodes, database, tmp_path):
    """Starts a relay, and waits until it is active or stands by."""
    started = []

    def start(*options, url=None, command=None):
        log = tmp_path / f"relay{len(started)}.log"
        with log.open("w") as file:
            relay = subprocess.Popen(command or ["holdfast-outbox", url or database.url, *options], stderr=file)
        relay.log = log.read_text
        started.append(relay)
        until(lambda: "relaying" in relay.log() or "stands by" in relay.log() or relay.poll() is not None, "a relay")
        assert relay.poll() is None
        return relay

    yield start
    for relay in started:
        relay.kill()
        relay.wait()
        print(relay.log())
    assert not any("Traceback" in relay.log() for relay in started)
