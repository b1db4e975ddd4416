#!/usr/bin/env python3
"""1,000 customers share a queue with group_order=none on three nodes. 200 of them hang, fail or flood it.

The leader is killed halfway. The result is one line of JSON, with the time from the send of a healthy customer's job
until its handler starts. The run fails if such a job is not done, or if any customer exceeds its rate or its
concurrency. With HOLDFAST_TIMING=1, it also fails if such a job takes a second to start.

usage: HOLDFAST_BUILD=build HOLDFAST_TIMING=1 tests/bench/customers.py [SECONDS]
"""

import asyncio
import collections
import json
import logging
import os
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
import support

support.use_client_python()
# ruff: noqa: E402

import holdfast_client as holdfast
from holdfast_client._spec import Field

RATE, AT_ONCE = 2, 4
SLACK_MS = 20  # See "Rate limits" in docs/semantics.md.
WORKERS, SLOTS = 2, 250
HEALTHY = [f"healthy-{i}" for i in range(800)]
BACKLOGS = {"hang": (67, 50), "fail": (67, 50), "flood": (66, 1000)}  # customers, and the jobs of each
SENDS_PER_TICK, TICK = 10, 0.05
QUANTILES = {"p50": 0.5, "p99": 0.99, "max": 1}


class Observer:
    def __init__(self):
        self.running = collections.defaultdict(set)
        self.most_running = 0
        self.most_with_cancelled = 0
        self.leased_ms = collections.defaultdict(list)
        self.waits = {}

    async def handle(self, message):
        customer = message.group
        self.leased_ms[customer].append(message._fields[Field.LEASED_SINCE])
        tasks = self.running[customer]
        tasks.add(asyncio.current_task())
        # `give_up_after` ends a job's lease without waiting for its cancelled task to unwind.
        self.most_running = max(self.most_running, sum(not task.cancelling() for task in tasks))
        self.most_with_cancelled = max(self.most_with_cancelled, len(tasks))
        try:
            if customer.startswith("healthy"):
                self.waits.setdefault(message.id, time.monotonic() - message.json())
            elif customer.startswith("fail"):
                raise ConnectionRefusedError
            await asyncio.sleep(3600 if customer.startswith("hang") else 0.01)
        finally:
            tasks.remove(asyncio.current_task())

    def most_over_the_rate_ms(self):
        """By how much any number of deliveries in a row came sooner than the rate allows."""
        worst = 0
        for times in self.leased_ms.values():
            allowed_ms = 0
            for at_ms in sorted(times):
                worst = max(worst, allowed_ms - at_ms)
                allowed_ms = max(allowed_ms, at_ms) + 1000 / RATE
        return worst


def kill_leader():
    support.local_cluster("kill", support.local_cluster("leader"))


async def send_healthy_jobs(queue, seconds):
    """The sends do not wait for each other, so that the failover counts in the waits. Returns their number."""
    ticks, start = int(seconds / TICK), time.monotonic()
    async with asyncio.TaskGroup() as tasks:
        for tick in range(ticks):
            await asyncio.sleep(start + tick * TICK - time.monotonic())
            customers = (HEALTHY[(tick * SENDS_PER_TICK + i) % len(HEALTHY)] for i in range(SENDS_PER_TICK))
            jobs = [holdfast.Outgoing(json=time.monotonic(), group=customer) for customer in customers]
            tasks.create_task(queue.send_batch(jobs))
            if tick == ticks // 2:
                tasks.create_task(asyncio.to_thread(kill_leader))
    return ticks * SENDS_PER_TICK


async def measure(seconds):
    observer = Observer()
    clients = [holdfast.AsyncClient(timeout=support.PATIENCE) for _ in range(1 + WORKERS)]
    queue, *worker_queues = (client.queue("jobs") for client in clients)
    await queue.ensure(
        group_order="none", fair="group", group_rate=RATE, max_inflight_per_group=AT_ONCE, max_failures=100
    )
    for kind, (customers, jobs) in BACKLOGS.items():
        for number in range(customers):
            await queue.send_batch([holdfast.Outgoing("job", group=f"{kind}-{number}")] * jobs)
    workers = [
        asyncio.create_task(q.work(observer.handle, concurrency=SLOTS, give_up_after=5, grace=0)) for q in worker_queues
    ]
    sent = await send_healthy_jobs(queue, seconds)
    await asyncio.to_thread(support.until, lambda: len(observer.waits) == sent, "all healthy jobs have started")
    for worker in workers:
        worker.cancel()
    await asyncio.gather(*workers, return_exceptions=True)
    for client in clients:
        await client.close()
    return observer


def main():
    logging.disable()  # The workers would report each of the planned failures.
    with tempfile.TemporaryDirectory() as folder:
        os.environ["CLUSTER_DIR"] = f"{folder}/cluster"
        try:
            support.start_cluster()
            observer = asyncio.run(measure(float(sys.argv[1]) if len(sys.argv) > 1 else 30))
        finally:
            support.local_cluster("stop")
    waits = sorted(observer.waits.values())
    result = {
        "healthy_jobs": len(waits),
        "all_deliveries": sum(map(len, observer.leased_ms.values())),
        "customers": len(observer.leased_ms),
        **{f"wait_{name}_ms": round(1000 * waits[int(q * (len(waits) - 1))]) for name, q in QUANTILES.items()},
        "most_at_once": observer.most_running,
        "most_with_cancelled_handlers": observer.most_with_cancelled,
        "most_over_the_rate_ms": observer.most_over_the_rate_ms(),
    }
    print(json.dumps(result))
    assert result["most_at_once"] == AT_ONCE, "a customer exceeded its concurrency, or none reached it"
    assert result["most_over_the_rate_ms"] <= SLACK_MS, "a customer exceeded its rate"
    assert not support.TIMING or waits[-1] < 1, "a healthy job waited for a second"


if __name__ == "__main__":
    main()
