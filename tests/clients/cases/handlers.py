"""Handlers that hang, exit or throw fail their own message, and the worker says so."""

import re
import time

from support import until
from context import LEASE_MS, case
from driver import body_of
from wire import STATUSES

HOUR = 3_600_000
NO_RETRY = {"retry": "fixed", "retry_initial": HOUR, "retry_max": HOUR, "retry_jitter": 0}
LIMIT_MS = 1000
OPTION = "(?i)give.?up.?after"  # in the spelling of any language
EXTEND, FAIL = 2, 4


def by_body(messages):
    return {stored["body"].decode(): stored for stored in messages}


@case()
def give_up_after(t):
    t.create(**NO_RETRY)
    t.put("stuck", "next")
    client = t.worker(give_up_after_ms=LIMIT_MS)
    received = client.begun()
    assert client.next("cancelled")["receipt"] == received["receipt"]
    assert body_of(client.begun()) == "next"
    stored = until(lambda: by_body(t.peek("scheduled")).get("stuck"), "the failure")
    assert stored["failures"] == 1 and "the handler exceeded give_up_after (1" in stored["last_error"], stored
    client.await_log(OPTION)


@case("cancels")
def result_after_give_up_after_is_ignored(t):
    t.create(**NO_RETRY)
    t.put("ack", "later", "reject")
    client = t.worker(4, give_up_after_ms=LIMIT_MS)
    running = [client.begun() for _ in range(3)]
    t.await_stats(scheduled=3)
    for received in running:
        client.finish(received, body_of(received), reason="cancelled", delay_ms=HOUR)
    client.do("stop")
    client.result(client.work)
    t.expect_stats(acked_total=0, scheduled=3, failed=3)
    assert [r["kind"] for r in t.requests("SETTLE") for _ in r["entries"] if r["kind"] != EXTEND] == [FAIL] * 3


@case("ahead")
def give_up_after_counts_from_the_start_of_the_handler(t):
    t.create(**NO_RETRY)
    client = t.worker(ahead=1, give_up_after_ms=LIMIT_MS)
    until(lambda: t.requests("SUBSCRIBE"), "the subscription")
    start = time.monotonic()
    t.put("first", "second")
    assert [body_of(client.begun()) for _ in range(2)] == ["first", "second"]
    t.await_stats(failed=2)
    assert time.monotonic() - start > 1.9 * LIMIT_MS / 1000  # load can only make it longer


@case()
def hung_handler_without_a_lease_frees_its_slot(t):
    t.create(lease=LEASE_MS)
    first, _ = t.put("first", "second")
    client = t.worker(give_up_after_ms=LEASE_MS - 500)
    client.begun()
    t.cluster.call("MODIFY", queue=t.queue, kind=1, id=first, revoke=True)
    assert body_of(client.begun()) == "second"


@case("abandons")
def only_as_many_abandoned_handlers_as_concurrency_end_the_worker(t):
    """Three workers share the wait. The one that must end starts last, so the others' 5 s are over by then."""

    def exceed_the_limit(each, concurrency, handlers):
        each.create(**NO_RETRY)
        each.put(*["stuck"] * handlers)
        client = each.worker(concurrency, give_up_after_ms=LIMIT_MS)
        each.await_stats(failed=handlers)
        return client

    cooperative, half_stuck = t.sibling("-cooperative"), t.sibling("-half-stuck")
    survivors = {cooperative: exceed_the_limit(cooperative, 1, 1)}
    survivors[cooperative].finish(survivors[cooperative].begun(), "error", reason="cancelled")
    survivors[half_stuck] = exceed_the_limit(half_stuck, 2, 1)
    survivors[half_stuck].begun()

    client = exceed_the_limit(t, 2, 2)
    error = client.next(client.work)["error"]
    assert error["status"] not in STATUSES, f"the error has no type of its own: {error}"
    assert re.search(OPTION, error["message"]) and "restart" in error["message"].lower(), error
    client.close()

    for each, survivor in survivors.items():
        each.put("next")
        assert body_of(survivor.begun()) == "next" and survivor.inbox(survivor.work).empty()


@case("exit")
def handler_that_exits(t):
    t.create(max_failures=1)
    t.put("exit", "next")
    client = t.worker()
    client.finish(client.begun(), "exit")
    client.finish(client.begun())
    t.await_stats(parked=1, acked_total=1)
    assert "exit" in t.peek("parked")[0]["last_error"].lower()


@case("throws")
def handlers_that_throw_odd_things(t):
    t.create(max_failures=1)
    t.put(*"01234567", "next")
    client = t.worker()
    for n in range(8):
        received = client.begun()
        assert body_of(received) == str(n), received
        client.finish(received, "odd", n=n)
    client.finish(client.begun())
    t.await_stats(parked=8, acked_total=1)
    assert all(stored.get("last_error", "").strip() for stored in t.peek("parked")), t.peek("parked")
    assert client.inbox("cancelled").empty()


@case("throws")
def wrapped_verdicts_and_causes(t):
    t.create(**NO_RETRY)
    t.put("error", "retry", "later", "reject")
    client = t.worker()
    for _ in range(4):
        received = client.begun()
        client.finish(received, body_of(received), wrapped=True, reason="out of paper", delay_ms=5 * HOUR)
    t.await_stats(scheduled=3, parked=1)
    waiting = by_body(t.peek("scheduled"))
    seen = {b: (m.get("failures", 0), round((m["next_visible_at"] - m["sent_at"]) / HOUR)) for b, m in waiting.items()}
    assert seen == {"error": (1, 1), "retry": (1, 5), "later": (0, 5)}, seen
    assert "out of paper" in waiting["error"]["last_error"], waiting["error"]
    assert "out of paper" in t.peek("parked")[0]["last_error"]
