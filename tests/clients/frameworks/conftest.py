"""One cluster for all tests, a prefix for each, and the programs that they start."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import uuid
from contextlib import suppress
from pathlib import Path

import holdfast_client
import psycopg
import pytest
from celery import Celery
from holdfast_client.celery import Transport
from support import PATIENCE, ROOT, local_cluster, start_cluster, until

CELERY = "-m", "celery", "-A", "celery_app"


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "docs" / page).read_text(), re.MULTILINE | re.DOTALL)


def await_stats(queue, **expected):
    def counts():
        stats = queue.stats()
        return {name: getattr(stats, name) for name in expected}

    try:
        until(lambda: counts() == expected)
    except AssertionError:
        assert counts() == expected


def expect_one_entry_for_each_job(client, queue, jobs, resume):
    """`resume` lets a worker with one slot drain the queue. An ack and the next lease must share a log entry."""
    before = client.ops.node_status().last_index
    resume()
    await_stats(queue, acked_total=jobs)
    assert client.ops.node_status().last_index - before < 1.5 * jobs


def kill_leader():
    """The node restarts once another has taken over."""
    leader = local_cluster("leader")
    local_cluster("kill", leader)
    with holdfast_client.Client(timeout=PATIENCE) as client:
        client.ops.queue_list(limit=1)
    local_cluster("start-node", leader)


@pytest.fixture(scope="session")
def client(tmp_path_factory):
    os.environ["CLUSTER_DIR"] = str(tmp_path_factory.mktemp("cluster"))
    try:
        ports = os.environ.get("HOLDFAST_TEST_PORTS")
        start_cluster(*(["--base-port", ports.split("-")[0]] if ports else []))
        with holdfast_client.Client(timeout=PATIENCE) as client:
            yield client
    finally:
        local_cluster("stop")


@pytest.fixture
def prefix(client):
    return "t" + uuid.uuid4().hex[:8]


class Programs:
    """Python programs in a test's folder. Their tasks append lines to the file `notes`."""

    def __init__(self, folder):
        self.folder, self.started = folder, []
        self.python, self.variables = sys.executable, {"PYTHONUNBUFFERED": "1"}
        (folder / "notes").touch()

    def start(self, *arguments):
        path = self.folder / f"log-{len(self.started)}"
        with path.open("w") as log:
            process = subprocess.Popen(
                [self.python, *arguments],
                cwd=self.folder,
                env=os.environ | self.variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        process.log = path.read_text
        self.started.append(process)
        return process

    def run(self, *arguments, code=0):
        process = self.start(*arguments)
        assert process.wait(PATIENCE) == code, process.log()
        return process.log()

    def await_log(self, process, text):
        until(lambda: process.poll() is not None or text in process.log(), text)
        assert text in process.log()

    def stop(self, process):
        process.terminate()
        assert process.wait(PATIENCE) == 0, process.log()

    def kill(self, process):
        if process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def notes(self, at_least=0):
        def read():
            return (self.folder / "notes").read_text().splitlines()

        until(lambda: len(read()) >= at_least, f"{at_least} notes")
        return read()


@pytest.fixture
def programs(tmp_path):
    programs = Programs(tmp_path)
    yield programs
    for process in programs.started:
        programs.kill(process)
        print(process.args, process.log()[-5000:])  # pytest shows it after a failure


@pytest.fixture
def app(programs, prefix):
    url = programs.variables["BROKER"] = f"holdfast://{os.environ['HOLDFAST_CLUSTER']}/{prefix}"
    shutil.copy(Path(__file__).with_name("celery_app.py"), programs.folder)
    with Celery(broker=url) as app:
        app.conf.result_backend = "rpc://"
        assert isinstance(app.connection().transport, Transport)
        yield app


@pytest.fixture
def queue(client, prefix):
    return client.queue(f"{prefix}/celery")


def start_workers(programs, *pools, options=("--without-mingle",)):
    workers = [
        programs.start(*CELERY, "worker", "-lINFO", "-c2", "-P", pool, f"-nw{len(programs.started)}@h", *options)
        for pool in pools
    ]
    for worker in workers:
        programs.await_log(worker, " ready.")
    return workers


@pytest.fixture(scope="session")
def released_client(request, tmp_path_factory):
    """A PYTHONPATH with the client of release 0.4.0, or of the release that is the fixture's parameter."""
    folder, release = tmp_path_factory.mktemp("released"), re.escape(getattr(request, "param", "0.4.0"))
    commit = re.search(rf"^{release} (\w+)", (ROOT / "tests/upgrade/releases").read_text(), re.MULTILINE)[1]
    files = subprocess.check_output(["git", "-c", "safe.directory=*", "-C", ROOT, "archive", f"{commit}:proto/python"])
    subprocess.run(["tar", "-xC", folder], input=files, check=True)
    return str(folder)


class Postgres:
    """A server that listens only on a socket in its folder."""

    def __init__(self, program, folder):
        self.program, self.folder, self.user = program, folder, "nobody" if os.getuid() == 0 else None
        self.django = {"ENGINE": "django.db.backends.postgresql", "HOST": folder, "NAME": "postgres", "USER": "test"}
        shutil.chown(folder, self.user or os.getuid())
        self.control("initdb", "-o", "--no-sync -U test -E UTF8")
        self.control("start", "-o", f"-F -h '' -k {folder}")

    def control(self, *words):
        line = [self.program, "-s", "-D", self.folder, "-l", f"{self.folder}/log", *words]
        subprocess.run(line, user=self.user, cwd="/", check=True)

    def rows(self, query):
        with psycopg.connect(host=self.folder, dbname="postgres", user="test") as connection:
            return connection.execute(query).fetchall()


@pytest.fixture
def postgres():
    program = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
    assert program, "PostgreSQL is not installed"
    with tempfile.TemporaryDirectory() as folder:
        server = Postgres(program, folder)
        yield server
        server.control("stop", "-m", "immediate")
