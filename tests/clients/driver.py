"""A driver process: commands in, results and events out. README.md describes the protocol."""

import collections
import contextlib
import itertools
import json
import os
import queue
import re
import shlex
import subprocess
import sys
import threading

from support import PATIENCE, until


def message(body, **fields):
    return {"body": (body.encode() if isinstance(body, str) else body).hex(), **fields}


def body_of(received):
    return bytes.fromhex(received["body"]).decode()


def environment():
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    return inherited | {"HOLDFAST_PLANTED": os.environ.get("HOLDFAST_PLANTED", "")}  # of tests/mutants


class Driver:
    fork_server = None  # If there is one, it runs DRIVER_COMMAND.

    def __init__(self, variables, timeout_ms, command=None):
        if self.fork_server and not command:
            self.process = self.fork_server.start(str(timeout_ms), variables)
        else:
            self.process = subprocess.Popen(
                [*shlex.split(command or os.environ["DRIVER_COMMAND"]), str(timeout_ms)],
                env=environment() | variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
            )
        self.ids = itertools.count(1)
        self.lines = collections.defaultdict(queue.Queue)  # by command id or event name
        self.lock = threading.Lock()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.log = []
        threading.Thread(target=self.copy_log, daemon=True).start()

    def copy_log(self):
        for line in self.process.stderr:
            if line.startswith(b"Picked up JAVA_TOOL_OPTIONS"):  # The JVM prints this, not the client.
                continue
            self.log.append(line.decode(errors="replace"))
            sys.stderr.write(self.log[-1])

    def await_log(self, pattern):
        until(lambda: re.search(pattern, "".join(self.log)), f"{pattern!r} in the log")

    def inbox(self, key):
        with self.lock:
            return self.lines[key]

    def read(self):
        for text in self.process.stdout:
            line = json.loads(text.decode(errors="replace"))
            self.inbox(line.get("event") or line["id"]).put(line)

    def next(self, key):
        for _ in range(PATIENCE * 10):
            alive = self.reader.is_alive()
            try:
                return self.inbox(key).get(timeout=0.1)
            except queue.Empty:
                assert alive, f"the driver ended while {key!r} was awaited"
        raise AssertionError(f"timed out waiting for {key!r}")

    def start(self, command, **arguments):
        """Returns the id of the command."""
        number = next(self.ids)
        self.process.stdin.write(json.dumps({"id": number, "do": command, **arguments}).encode() + b"\n")
        self.process.stdin.flush()
        return number

    def result(self, number):
        line = self.next(number)
        assert "error" not in line, line
        return line.get("result") or {}

    def do(self, command, **arguments):
        return self.result(self.start(command, **arguments))

    def error(self, command, **arguments):
        line = self.next(self.start(command, **arguments))
        assert "error" in line, line
        return line["error"]

    def begun(self):
        """The next message that a handler starts on."""
        return self.next("begin")["message"]

    def finish(self, received, outcome="ack", **arguments):
        self.do("finish", receipt=received["receipt"], outcome=outcome, **arguments)

    def try_finish(self, received, outcome="ack"):
        """End the handler, unless the driver has ended."""
        with contextlib.suppress(BrokenPipeError):
            self.start("finish", receipt=received["receipt"], outcome=outcome, reason="planned")

    def close(self):
        """End the driver, which must exit by itself."""
        self.process.stdin.close()
        code = self.process.wait(PATIENCE)
        assert code == 0, f"the driver exited with {code}"

    def kill(self):
        self.process.kill()
        self.process.wait()
