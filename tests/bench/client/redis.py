"""The Redis server of Dramatiq, BullMQ and Celery."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from peer.host import HOST, listening, need_free, wait_until


@contextlib.contextmanager
def empty_redis(command: list[str], work: Path, port: int) -> Iterator[int]:
    """Gives the server's process group."""
    with tempfile.TemporaryDirectory(dir=work) as folder, redis_in(command, Path(folder), port) as server:
        yield server


@contextlib.contextmanager
def redis_in(command: list[str], folder: Path, port: int) -> Iterator[int]:
    """Like `empty_redis`, but the server loads what is in the folder."""
    need_free(port)
    settings = ["--bind", HOST, "--port", str(port), "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    with subprocess.Popen(command + settings, cwd=folder, stdout=subprocess.DEVNULL, start_new_session=True) as server:
        try:
            wait_until("Redis", lambda: listening(port))
            yield server.pid
        finally:
            server.terminate()  # it also ends the child that rewrites its log
