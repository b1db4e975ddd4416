"""Starts Python drivers as forks of one process, because the imports take most of a driver's CPU time.

The server is this file, run by the driver's interpreter. It forks twice, so the suite adopts each driver as its child.
"""

import ctypes
import gc
import importlib
import json
import os
import runpy
import signal
import socket
import subprocess
import sys
import threading

from support import PATIENCE, until

PR_SET_CHILD_SUBREAPER = 36


class Fork:
    """The part of `subprocess.Popen` that the cases use."""

    def __init__(self, pid: int, stdin: int, stdout: int, stderr: int) -> None:
        self.pid = pid
        self.stdin, self.stdout, self.stderr = open(stdin, "wb"), open(stdout, "rb"), open(stderr, "rb")
        self.returncode: int | None = None
        self.reaping = threading.Lock()

    def poll(self) -> int | None:
        with self.reaping:
            if self.returncode is None:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
                self.returncode = os.waitstatus_to_exitcode(status) if pid else None
        return self.returncode

    def wait(self, timeout: float = PATIENCE) -> int | None:
        until(lambda: self.poll() is not None, "the end of the driver", timeout)
        return self.returncode

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


class ForkServer:
    def __init__(self, command: list[str], environment: dict[str, str]) -> None:
        """The last word of `command` is the driver's script."""
        assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0
        self.socket, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with theirs:
            self.process = subprocess.Popen([*command[:-1], __file__, command[-1]], stdin=theirs, env=environment)

    def start(self, argument: str, variables: dict[str, str]) -> Fork:
        stdin, stdout, stderr = os.pipe(), os.pipe(), os.pipe()
        theirs = stdin[0], stdout[1], stderr[1]
        socket.send_fds(self.socket, [json.dumps([argument, variables]).encode()], theirs)
        for descriptor in theirs:
            os.close(descriptor)
        pid = int(self.socket.recv(32))
        assert self.socket.recv(32) == b"adopted"
        return Fork(pid, stdin[1], stdout[0], stderr[0])

    def stop(self) -> None:
        self.socket.close()
        self.process.wait()


def serve(suite: socket.socket) -> tuple[bytes, list[int]]:
    """Returns in each new driver, with its request and its standard streams."""
    while True:
        request, streams, _, _ = socket.recv_fds(suite, 1 << 16, 3)
        if not request:
            sys.exit()
        if not os.fork():
            if not (pid := os.fork()):
                return request, streams
            suite.send(str(pid).encode())
            os._exit(0)
        os.wait()
        for descriptor in streams:
            os.close(descriptor)
        suite.send(b"adopted")


def main(script: str) -> None:
    importlib.import_module("common")
    gc.freeze()  # A collection would copy every page.
    with socket.socket(fileno=0) as suite:
        request, streams = serve(suite)
    for number, descriptor in enumerate(streams):
        os.dup2(descriptor, number)
        os.close(descriptor)
    argument, variables = json.loads(request)
    os.environ.update(variables)
    sys.argv = [script, argument]
    runpy.run_path(script, run_name="__main__")


if __name__ == "__main__":
    main(sys.argv[1])
