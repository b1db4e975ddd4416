"""An empty queue for one run, in Holdfast, PostgreSQL or Redis, and what its server says about it."""

import argparse
import contextlib
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from peer.aged import Postgres
from peer.host import HOST, output, wait_until
from peer.systems import Holdfast

from .redis import ask_number, empty_redis

QUEUE = "load"
SYNCED = {  # what each server has done when it confirms a send
    "holdfast": "synced on 2 of 3 nodes",
    "postgres": "synced on 1 server",
    "redis": "synced on 1 server",
    "redis-everysec": "not synced",
}
UNFINISHED_IN_REDIS = {
    "bullmq": [
        f"LLEN bull:{QUEUE}:wait",
        f"LLEN bull:{QUEUE}:active",
        f"ZCARD bull:{QUEUE}:delayed",
        f"ZCARD bull:{QUEUE}:failed",
    ],
    "dramatiq": [f"HLEN dramatiq:{QUEUE}{part}.msgs" for part in ("", ".DQ", ".XQ")],
}


class Queue(NamedTuple):
    environment: dict[str, str]  # tells a load program where its server is
    groups: Callable[[], list[int]]  # the process groups of the servers
    unfinished: Callable[[], int]  # the jobs that are stored, and have not succeeded
    acked: Callable[[], int] = lambda: 0  # only Holdfast runs lives


@contextlib.contextmanager
def holdfast_queue(cluster: Holdfast, attributes: list[str]) -> Iterator[Queue]:
    def cli(*words: str) -> str:
        return output(*cluster.tool(cluster.build), *words)

    def unfinished() -> int:
        stats = json.loads(cli("stats", QUEUE))
        return stats["sent"] - stats["acked_total"]

    cli("queue", "create", QUEUE, *attributes)
    yield Queue({"HOLDFAST_CLUSTER": cluster.addresses}, lambda: cluster.groups, unfinished, cluster.acked)
    cli("queue", "delete", QUEUE, "--force")
    wait_until("the nodes to be idle", cluster.idle)


def new_postgres(work: Path, port: int) -> Postgres:
    server = Postgres(work / "postgres", argparse.Namespace(base_port=port))
    server.tuning = "-c shared_buffers=512MB"
    return server


@contextlib.contextmanager
def river_queue(server: Postgres) -> Iterator[Queue]:
    """The load program creates the tables."""

    def unfinished() -> int:
        return int(server.sql("SELECT count(*) FROM river_job WHERE state <> 'completed'"))

    url = f"postgres://bench@{HOST}:{server.options.base_port}/postgres?sslmode=disable"
    yield Queue({"DATABASE_URL": url}, lambda: server.processes()[0], unfinished)  # each process leads a group
    server.sql("TRUNCATE river_job, river_leader")
    server.sql("CHECKPOINT")  # so that it writes nothing during the next run


@contextlib.contextmanager
def redis_queue(command: list[str], work: Path, port: int, library: str, appendfsync: str) -> Iterator[Queue]:
    def unfinished() -> int:
        return sum(ask_number(port, request) for request in UNFINISHED_IN_REDIS[library])

    with empty_redis(command, work, port, appendfsync) as server:
        yield Queue({"REDIS_PORT": str(port)}, lambda: [server], unfinished)
