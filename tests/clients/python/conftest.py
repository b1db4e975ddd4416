"""What the tests of the Python client share."""

import asyncio
import os
import signal
import subprocess
import sys
import textwrap
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path

import holdfast_client
import pytest

from support import PATIENCE, until

ROOT = Path(__file__).resolve().parents[3]
PRELUDE = """
import asyncio, multiprocessing, os, signal, sys, threading, time
import holdfast_client as holdfast
client = holdfast.Client()
jobs = client.queue("jobs")
"""


@pytest.fixture
def holdfast(holdfast):
    """The package's fixture. With the default timeout of its client, a stall of the machine would decide a test."""
    with holdfast_client.Client(holdfast.address, tls=False, timeout=PATIENCE) as holdfast.client:
        yield holdfast


@pytest.fixture
def jobs(holdfast):
    """A queue whose failed messages stay scheduled."""
    queue = holdfast.client.queue("jobs")
    queue.create(retry_initial=timedelta(hours=1))
    return queue


@pytest.fixture(params=["threads", "asyncio"])
def drain(request, holdfast):
    """Drains `jobs` with either kind of worker."""
    if request.param == "threads":
        return partial(holdfast.drain, "jobs")
    return lambda handler, **options: asyncio.run(holdfast.drain_async("jobs", handler, **options))


def await_stats(queue, **expected):
    until(lambda: all(getattr(queue.stats(), name) == value for name, value in expected.items()))


def stored_errors(holdfast):
    """The last error of each message of `jobs` that waits for a retry, by body."""
    waiting = holdfast.client.ops.peek(queue="jobs", state=3).messages
    return {message.body.decode(): message.last_error for message in waiting}


class Program:
    """A Python process in a session of its own."""

    def __init__(self, folder, arguments, python, variables):
        self._out, self._err = folder / "stdout", folder / "stderr"
        with self._out.open("w") as out, self._err.open("w") as err:
            self.process = subprocess.Popen(
                [python, "-u", *arguments],
                cwd=folder,
                env=os.environ | variables,
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=err,
                bufsize=0,
                start_new_session=True,
            )

    @property
    def lines(self):
        return self._out.read_text().splitlines()

    @property
    def log(self):
        return self._err.read_text()

    def await_line(self, start):
        """Returns the rest of the first line that begins with `start`."""

        def find():
            ended = self.process.poll() is not None
            found = [line for line in self._out.read_text().split("\n")[:-1] if line.startswith(start)]
            assert found or not ended, self.log
            return found

        return until(find)[0].removeprefix(start).strip()

    def resume(self):
        """Let one `input()` return."""
        self.process.stdin.write(b"\n")

    def ends(self, code=0):
        """Returns the output."""
        assert self.process.wait(PATIENCE) == code, (self.lines, self.log)
        return self.lines

    def kill(self):
        if self.process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process.stdin.close()
        self.process.wait()


@pytest.fixture
def run(tmp_path):
    """Starts a program from its source, which follows `prelude`, or from the interpreter's arguments."""
    programs = []

    def start(source, *, prelude=PRELUDE, python=sys.executable, **variables):
        folder = tmp_path / f"program-{len(programs)}"
        folder.mkdir()
        arguments = ["-c", prelude + textwrap.dedent(source)] if isinstance(source, str) else source
        programs.append(Program(folder, arguments, python, variables))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()
