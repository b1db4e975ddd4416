#!/usr/bin/env python3
"""What the history of a RocketMQ topic costs, on three nodes.

usage: HOLDFAST_BUILD=build tests/bench/late_groups.py absent [GROUPS] | late [MESSAGES]

absent   the bytes and the CPU time of sends to a topic with one group, without and with 2,000 absent groups
late     a new group consumes a history of a million messages, while another queue is probed
"""

import atexit
import contextlib
import os
import statistics
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "doors/rocketmq"))
from remoting_rules import Consumer, address, cli, count

# isort: split
import remoting
from support import api, enter_temporary_folder, local_cluster, start_cluster, until

SENDS = 3000
BATCH = 1000


def cpu_seconds() -> float:
    """Of all nodes."""
    pids = [file.read_text().strip() for file in Path("cluster").glob("n*/pid")]
    threads = [file for pid in pids for file in Path(f"/proc/{pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text().split()[0]) for file in threads) / 1e9


def state_bytes() -> int:
    subprocess.run(["holdfast", "cluster", "backup", "state.backup"], check=True, capture_output=True)
    size = Path("state.backup").stat().st_size
    Path("state.backup").unlink()
    return size


def measure_sends(topic: str, groups: int) -> None:
    def start_and_end(number: int) -> None:
        with contextlib.closing(remoting.Connection(address())) as connection:
            assert connection.heartbeat({f"ended-{number}": {topic: "*"}}).code == 0

    cli("topic", "create", topic)
    cli("group", "create", topic, "live")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(start_and_end, range(groups)))
    cli("topic", "keep-history", topic, "--absent-after", "1s")
    until(lambda: api("topic-show", topic=topic)["topics"][0]["subscribers"] == 1, "the groups rest", interval=0.5)
    producer = remoting.Connection(address())
    for name in "first", "next":  # Each absent group takes one message of the first round.
        size, seconds = state_bytes(), cpu_seconds()
        for _ in range(SENDS):
            assert producer.produce(topic, os.urandom(200)).code == 0
        seconds = cpu_seconds() - seconds
        print(f"{groups} absent groups, the {name} {SENDS} sends: {state_bytes() - size} bytes, {seconds:.2f} s of CPU")
    for group in "new", "ended-0":
        consume(topic, group, 2 * SENDS)


def consume(topic: str, group: str, total: int) -> list[bytes]:
    consumer = Consumer(remoting.Connection(address()), topic, group, consumeType="CONSUME_ACTIVELY")
    bodies: list[bytes] = []
    while len(bodies) < total:
        bodies += [record.body for record in until(lambda: consumer.pull(256, wait=1), "more messages")]
        consumer.commit = consumer.offset
    return bodies


def probe(done: threading.Event) -> list[float]:
    times = []
    while not done.wait(0.02):
        start = time.monotonic()
        assert "error" not in api("send", queue="other", entries=[{"body": "x"}])
        times.append(1000 * (time.monotonic() - start))
    return times


def measure_late_group(total: int) -> None:
    cli("queue", "create", "other")
    bodies = [b"%0100d" % number for number in range(total)]
    producer = remoting.Connection(address())
    for at in range(0, total, BATCH):
        batch = remoting.batch((body, {}) for body in bodies[at : at + BATCH])
        assert producer.produce("late", batch, m="true").code == 0
    leader, done, start = local_cluster("leader"), threading.Event(), time.monotonic()
    with ThreadPoolExecutor() as pool:
        probing = pool.submit(probe, done)
        try:
            assert consume("late", "g", total) == bodies
        finally:
            done.set()
    assert count("late:g", "lag") == 0 and local_cluster("leader") == leader
    times = probing.result()
    print(f"{total} messages came once and in order, in {time.monotonic() - start:.1f} s")
    print(f"{len(times)} sends to another queue: median {statistics.median(times):.1f} ms, slowest {max(times):.1f} ms")


def main(what: str, number: str = "") -> None:
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    start_cluster()
    cli("cluster", "upgrade")
    if what == "absent":
        measure_sends("alone", 0)
        measure_sends("crowded", int(number or 2000))
    else:
        measure_late_group(int(number or 1_000_000))


if __name__ == "__main__":
    main(*sys.argv[1:])
