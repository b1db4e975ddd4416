"""A handler that blocks holds up neither the other slots nor the acks of finished jobs."""

import threading

import pytest
from conftest import await_stats
from support import PATIENCE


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
