"""Short handlers run one after another on one thread, and a handler that blocks holds up nothing."""

import threading

import pytest
from conftest import await_stats
from holdfast_client import _thread_pool
from support import PATIENCE


@pytest.fixture(autouse=True)
def unlimited_gathering(monkeypatch):
    """Otherwise a slow machine would wake the engine after each job, and hide a missing wake-up."""
    monkeypatch.setattr(_thread_pool, "GATHER_TIME", PATIENCE)


@pytest.mark.parametrize("ahead", [0, 56])
def test_handlers_that_block_use_all_slots(jobs, ahead):
    together = threading.Barrier(8, timeout=PATIENCE)
    with jobs.worker(lambda _: together.wait(), concurrency=8, ahead=ahead):
        for turn in range(1, 21):
            jobs.send_batch(["x"] * 8)
            await_stats(jobs, acked_total=8 * turn, failed=0)


@pytest.mark.parametrize("concurrency", [1, 2, 8])
def test_a_short_job_is_acked_while_the_next_ones_block(jobs, concurrency):
    gate = threading.Event()
    with jobs.worker(lambda job: job.text() == "short" or gate.wait(), concurrency=concurrency, ahead=2):
        try:
            for turn in range(10):
                gate.clear()
                jobs.send_batch(["short", *["long"] * concurrency])
                await_stats(jobs, acked_total=turn * (concurrency + 1) + 1, leased=concurrency)
                gate.set()
                await_stats(jobs, leased=0)
        finally:
            gate.set()


def test_the_short_jobs_of_a_delivery_share_a_thread_and_a_settle(jobs, run):
    source = """
from holdfast_client import _thread_pool
from holdfast_client._core import settler
from support import PATIENCE, until

_thread_pool.GATHER_TIME = PATIENCE
sys.setswitchinterval(PATIENCE)  # Only a thread that blocks gives up the GIL.
together, threads, settles = threading.Barrier(8), set(), []

def handle(message):
    together.wait() if message.text() == "first" else threads.add(threading.get_ident())

def note_settle(items, fitting=settler._fitting):
    settles.append(len(items))
    return fitting(items)

with jobs.worker(handle, concurrency=8) as worker:
    jobs.send_batch(["first"] * 8)  # These start all threads.
    until(lambda: jobs.stats().acked_total == 8)
    pool = worker._executor
    until(lambda: len(pool._sleeping) == 8 and not pool._calls)
    settler._fitting = note_settle
    jobs.send_batch(["short"] * 8)
    until(lambda: jobs.stats().acked_total == 16)
print(len(threads), *settles)
"""
    assert run(source).ends() == ["1 8"]
