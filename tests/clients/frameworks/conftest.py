"""One cluster for all tests, a prefix for each, and the programs that they start."""

import os
import re
import signal
import subprocess
import sys
import uuid
from contextlib import suppress

import holdfast_client
import pytest
from support import PATIENCE, ROOT, local_cluster, start_cluster, until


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
