#!/usr/bin/env python3
"""The delay of a send to one queue, while 24 Python clients each make 100 concurrent publishes to 100 subscribers.

usage: HOLDFAST_TIMING=1 HOLDFAST_BUILD=build tests/bench/fan_out.py
"""

import asyncio
import statistics
import sys
import time
import unittest
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import use_client_python

use_client_python()
# ruff: noqa: E402

import holdfast_client as holdfast
from support import enter_temporary_folder, start_cluster

CLIENTS, PUBLISHES, SUBSCRIBERS, ROUNDS = 24, 100, 100, 10


async def publish():
    async with holdfast.AsyncClient() as client:
        for _ in range(ROUNDS):
            await asyncio.gather(*(client.topic("news").publish(bytes(100), key=f"key-{n}") for n in range(PUBLISHES)))


def publisher():
    asyncio.run(publish())


def main():
    enter_temporary_folder()
    start_cluster()
    with holdfast.Client() as client, ProcessPoolExecutor(CLIENTS) as pool:
        topic, other, delays_ms = client.topic("news"), client.queue("other"), []
        topic.create()
        other.create()
        for number in range(SUBSCRIBERS):
            client.queue(f"s{number}").create()
            topic.subscribe(f"s{number}")
        start = time.monotonic()
        publishers = [pool.submit(publisher) for _ in range(CLIENTS)]
        while not all(future.done() for future in publishers):
            begin = time.monotonic()
            other.send("x")
            delays_ms.append((time.monotonic() - begin) * 1000)
            time.sleep(0.02)
        failed = sum(future.exception() is not None for future in publishers)
        rate = client.queue("s0").stats().ready * SUBSCRIBERS / (time.monotonic() - start)
    percentiles = statistics.quantiles(delays_ms, n=100, method="inclusive")
    print(f"{rate:.0f} copies a second; {failed} publishers failed")
    print(f"{len(delays_ms)} sends to another queue: median {percentiles[49]:.0f} ms, p99 {percentiles[98]:.0f} ms")


if __name__ == "__main__":
    try:
        main()
    finally:
        unittest.doModuleCleanups()  # This stops the cluster.
