"""Repeat a request while its first, second, ... allocation fails, until it needs no more allocations than that.

Each attempt must end with the usual response, an error that clients retry, or a closed connection. The last attempt must
get the usual response. The gateway must then stop normally, which includes the check for leaks.
"""

import contextlib
import ctypes
import itertools
import json
import mmap
import os
import re
from pathlib import Path

import support
from protocols import Http

WORK = Path(os.environ["WORK"])
KEY = json.loads((WORK / "key").read_text())
NAMES = (f"name{number}" for number in itertools.count())


class Retry(Exception):
    """The gateway has responded with an error that is not the client's fault."""


def new_name():
    return next(NAMES)


def resolve(value):
    """Replace each function in the fields of a request with its result."""
    if isinstance(value, dict):
        return {name: resolve(member) for name, member in value.items()}
    if isinstance(value, list):
        return [resolve(member) for member in value]
    return value() if callable(value) else value


def shape(value):
    """The places in a response that have text. Numbers are left out, because many depend on the time."""
    if isinstance(value, dict):
        return {f"/{name}{place}" for name, member in value.items() for place in shape(member)}
    if isinstance(value, (list, tuple)):
        return set().union(*map(shape, value))
    return {""} if value and isinstance(value, (str, bytes)) else set()


class FailingGateway(support.Gateway):
    def __init__(self, pattern=""):
        self.pattern = pattern
        self.kinds = self.failures = self.wrong = 0
        self.connections = contextlib.ExitStack()
        with open(WORK / "countdown", "w+b") as file:
            file.truncate(8)
            self.countdown = ctypes.c_uint64.from_buffer(mmap.mmap(file.fileno(), 8))
            os.environ["FAILING_COUNTDOWN"] = file.name
        super().__init__("--key-secret-file", WORK / "secret", "--token-file", WORK / "root", program="failing_gateway")

    def start(self, listen):
        beanstalk, remoting = support.free_address(), support.free_address()
        self.listen = {"http": listen[0], "grpc": listen[1], "beanstalk": beanstalk, "remoting": remoting}
        self.command[5:] = ["--remoting-listen", remoting]
        return super().start((*listen[:2], beanstalk))

    def connect(self, protocol):
        """A connection that is closed at the end of the attempt."""
        client = protocol(int(self.listen[protocol.option.split("-")[2]].split(":")[1]))
        self.connections.callback(client.close)
        client.socket.settimeout(support.PATIENCE)
        return client.greet()

    def call(self, operation, **fields):
        return self.connect(Http).call(operation, **fields)

    def create(self, kind, **fields):
        """A new queue or topic."""
        name = new_name()
        self.call(f"{kind}-create", **{kind: name}, **fields)
        return name

    def attempt(self, prepare, failing):
        """Returns the outcome, and whether an allocation has failed."""
        with self.connections:
            request = prepare()
            self.countdown.value = failing
            try:
                outcome = request()
            except (Retry, ConnectionError) as error:
                outcome = error
            finally:
                left, self.countdown.value = self.countdown.value, 0
        return outcome, left == 0

    def sweep(self, label, status, prepare):
        """`prepare` runs without failures and returns a function, which sends the request and returns (status, body)."""
        if not re.search(self.pattern, label):
            return
        print(label, flush=True)
        usual, _ = self.attempt(prepare, 0)
        assert isinstance(usual, tuple) and usual[0] == status, usual
        for failing in itertools.count(1):
            logged = os.path.getsize(self.file.name)
            outcome, failed = self.attempt(prepare, failing)
            assert self.process.poll() is None, f"the gateway crashed at allocation {failing}"
            if isinstance(outcome, Exception):
                right = failed
            else:
                right = outcome[0] == status and shape(outcome[1]) >= shape(usual[1])
            if not right:
                self.wrong += 1
                print(f"WRONG: {label}, allocation {failing}: {outcome!r}\nUsually: {usual}\n{self.log()[logged:]}")
            if not failed:
                break
        assert failing > 1, "no allocation has failed"
        self.kinds += 1
        self.failures += failing - 1
