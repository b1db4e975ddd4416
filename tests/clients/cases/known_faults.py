"""What users would expect, and do not get. Each case fails, and has a row in tests/known_faults."""

import queue

from support import until
from cases.suspects import LIMIT_S, put_suspects
from context import case


@case("by name")
def jobs_go_on_beside_a_long_job_on_its_last_try(t):
    t.create(max_failures=2)
    put_suspects(t, "long", repeated=2)
    t.put("healthy")
    client = t.worker(2)
    client.begun()
    try:
        client.inbox("begin").get(timeout=2 * LIMIT_S)
    except queue.Empty:
        raise AssertionError("the healthy job waits for the long one") from None


@case("by name")
def short_lease_outlasts_a_busy_connection_that_goes_silent(t):
    t.create(lease=3000, max_failures=1)
    t.put("running")
    client = t.driver(timeout_ms=10_000)  # the libraries' default
    client.start("work", queue=t.queue, concurrency=1)
    running = client.begun()
    other = t.create(suffix="-other")
    flood = client.start("flood", queue=other, lanes=8, count=2000)
    until(lambda: len(t.network.requests("SEND")) > 20, "a busy connection")
    t.network.drop_silently()
    client.next(flood)
    assert t.stats()["failed"] == 0, "the job has lost its lease"
    client.finish(running)
    t.await_stats(acked_total=1)
