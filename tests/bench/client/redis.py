"""The Redis server of Dramatiq, BullMQ and Celery."""

import contextlib
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from peer.host import HOST, listening, need_free, wait_until


@contextlib.contextmanager
def empty_redis(command: list[str], work: Path, port: int, appendfsync: str) -> Iterator[int]:
    """Gives the server's process group."""
    with tempfile.TemporaryDirectory(dir=work) as folder, redis_in(command, Path(folder), port, appendfsync) as server:
        yield server


@contextlib.contextmanager
def redis_in(command: list[str], folder: Path, port: int, appendfsync: str = "always") -> Iterator[int]:
    """Like `empty_redis`, but the server loads what is in the folder."""
    need_free(port)
    settings = ["--bind", HOST, "--port", str(port), "--save", "", "--appendonly", "yes", "--appendfsync", appendfsync]
    with subprocess.Popen(command + settings, cwd=folder, stdout=subprocess.DEVNULL, start_new_session=True) as server:
        try:
            wait_until("Redis", lambda: listening(port))
            yield server.pid
        finally:
            server.terminate()  # it also ends the child that rewrites its log


def ask_number(port: int, request: str) -> int:
    """For a command whose reply is an integer."""
    with socket.create_connection((HOST, port)) as connection, connection.makefile() as replies:
        connection.sendall(f"{request}\r\n".encode())
        return int(replies.readline().removeprefix(":"))
