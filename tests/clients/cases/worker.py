"""The worker: outcomes, leases, groups and credit."""

import os
import signal
import time

from support import until
from context import LEASE_MS, case
from driver import body_of, message
from proxy import CUT, DROP

HOUR = 3_600_000
HOLD_MS = max(9000, 2 * LEASE_MS)  # needs several renewals
BURN_MS = 9000  # longer than a lease


def has_messages(passing):
    return passing.is_reply("SUBSCRIBE") and passing.frame.fields.get("messages")


def hold_beyond_the_lease(t, meanwhile=lambda: None, burn=False):
    t.create(lease=LEASE_MS)
    t.put("long")
    client = t.worker()
    received = client.begun()
    meanwhile()
    if not burn:
        time.sleep(HOLD_MS / 1000)
    client.finish(received, burn_ms=BURN_MS * burn)
    t.await_stats(acked_total=1)
    t.expect_stats(received=1, failed=0)
    assert client.inbox("cancelled").empty() and not t.network.requests("HEARTBEAT")


@case()
def outcomes(t):
    t.create(dead_letter=t.create("-dead"), retry="fixed", retry_initial=HOUR, retry_max=HOUR, retry_jitter=0)
    t.put("ack", "error", "retry", "later", "reject")
    client = t.worker()
    for _ in range(5):
        received = client.begun()
        client.finish(received, body_of(received), reason="out of paper", delay_ms=5 * HOUR)
    t.await_stats(acked_total=1, scheduled=3, dead_lettered=1, leased=0)
    waiting = {stored["body"].decode(): stored for stored in t.peek("scheduled")}
    seen = {b: (m.get("failures", 0), round((m["next_visible_at"] - m["sent_at"]) / HOUR)) for b, m in waiting.items()}
    assert seen == {"error": (1, 1), "retry": (1, 5), "later": (0, 5)}, seen
    assert "out of paper" in waiting["error"]["last_error"]
    assert "out of paper" in t.peek(suffix="-dead")[0]["dead_letters"][0]["last_error"]


@case()
def long_errors(t):
    """A failure's reason, which may be inside a stack trace, keeps its line breaks and both its ends."""
    t.create(max_failures=1)
    t.put("error", "reject")
    client = t.worker()
    reason = "the start\n" + "  é🐰\n" * 3000 + "the end"
    for _ in range(2):
        received = client.begun()
        client.finish(received, body_of(received), reason=reason)
    t.await_stats(parked=2)
    for stored in t.peek("parked"):
        head, tail = stored["last_error"].split("\n[... truncated ...]\n")
        assert "the start\n  é🐰\n" in head and "  é🐰\nthe end" in tail, stored
        assert 2040 <= len(stored["last_error"].encode()) <= 2048 and "\ufffd" not in head + tail, stored


@case("forward")
def ack_and_send_in_one_transaction(t):
    t.create()
    t.put("first", "second")
    fired = t.network.once(lambda p: p.is_reply("TX"), CUT)
    client, bills = t.worker(), t.create("-bills")
    for _ in range(2):  # the second needs the credit of the first
        client.finish(client.begun(), "forward", to=bills, message=message("bill"))
    t.await_stats(acked_total=2)
    assert fired.is_set() and t.bodies(suffix="-bills") == ["bill", "bill"]
    # A worker renews its leases after it has reconnected, but it must not settle them again.
    assert {request.fields["kind"] for request in t.network.requests("SETTLE")} <= {2}


@case("forward")
def renewal_that_overtakes_the_handlers_own_ack_cancels_nothing(t):
    def hold(passing):
        held.append(passing)
        return DROP

    def has_heard_of_the_ack(passing):
        return passing.is_reply("SETTLE") and "gone" in passing.frame.fields["results"][0]

    held = []
    t.create(lease=LEASE_MS)
    t.put("first", "second")
    t.network.once(lambda p: p.is_reply("TX"), hold)
    client, bills = t.worker(), t.create("-bills")
    client.finish(client.begun(), "forward", to=bills, message=message("bill"))
    until(lambda: held and any(map(has_heard_of_the_ack, list(t.network.passed))), "a rejected renewal")
    client.do("stats", queue=t.queue)  # The worker has read that rejection by now.
    held[0].link.to_client(held[0].frame.encode())
    assert body_of(client.begun()) == "second"
    assert {request.fields["kind"] for request in t.network.requests("SETTLE")} == {2}


@case()
def long_job(t):
    hold_beyond_the_lease(t)


@case()
def long_job_that_burns_the_processor(t):
    hold_beyond_the_lease(t, burn=True)


@case()
def long_job_across_a_failover(t):
    hold_beyond_the_lease(t, lambda: t.cluster.kill(t.cluster.leader()))


@case()
def lost_delivery_comes_again_uncounted(t):
    t.create()
    t.put("a", "b", "c")
    fired = t.network.once(has_messages, CUT)
    client = t.worker(3)
    messages = [client.begun() for _ in range(3)]
    assert fired.is_set() and sorted((body_of(m), m["deliveries"]) for m in messages) == [("a", 1), ("b", 1), ("c", 1)]


@case()
def lost_delivery_with_a_revoked_message(t):
    """The reply cannot be repeated, so the other messages must not be kept alive unseen."""

    def revoke(passing):
        t.cluster.call("MODIFY", queue=t.queue, kind=1, id=passing.frame.fields["messages"][0]["id"], revoke=True)
        return CUT

    t.create(lease=LEASE_MS, retry_initial=0)
    t.put("a", "b", "c")
    t.network.once(has_messages, revoke)
    t.worker(3, auto=True)
    t.await_stats(acked_total=2, ready=0, leased=0)


@case()
def expired_delivery_is_not_started(t):
    """The delivery waits in the socket of a stopped process until another consumer has done the job."""
    t.create(lease=LEASE_MS, retry_initial=0)
    client = t.worker(auto=True)
    until(lambda: any(p.is_reply("SUBSCRIBE") for p in list(t.network.passed)), "the subscription")
    client.do("stats", queue=t.queue)
    client.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, client.process.pid, os.WSTOPPED)  # until then, its other threads keep running
    t.put("stale")
    until(lambda: any(map(has_messages, list(t.network.passed))), "the delivery")
    [taken] = t.cluster.call("RECEIVE", queues=[t.queue], wait=20_000, lease=HOUR)["messages"]
    t.cluster.call("SETTLE", queue=t.queue, kind=1, entries=[{"receipt": taken["receipt"]}])
    client.process.send_signal(signal.SIGCONT)
    t.put("fresh")
    assert body_of(client.begun()) == "fresh"


@case()
def revoked_lease_cancels_the_handler(t):
    t.create(lease=LEASE_MS)
    first, _ = t.put("first", "second")
    client = t.worker()
    received = client.begun()
    t.cluster.call("MODIFY", queue=t.queue, kind=1, id=first, revoke=True)
    assert client.next("cancelled")["receipt"] == received["receipt"]
    client.do("stats", queue=t.queue)  # behind any credit that was given back too early
    t.expect_stats(ready=1)
    client.finish(received)
    assert body_of(client.begun()) == "second"


@case()
def lease_above_the_limit_of_the_queue(t):
    """The node grants less than the worker asked for, which is too little by the worker's own `min_life`."""
    t.create(lease=LEASE_MS, max_lease_total=2 * LEASE_MS, retry_initial=HOUR, retry_max=HOUR)
    t.put("short", "too long")
    client = t.worker(lease_ms=HOUR)
    client.finish(client.begun())
    received = client.begun()
    assert client.next("cancelled")["receipt"] == received["receipt"]
    t.await_stats(acked_total=1)
    assert {request.fields["lease"] for request in t.network.requests("SUBSCRIBE")} == {HOUR}
    renewals = [request for request in t.network.requests("SETTLE") if request.fields["kind"] == 2]
    assert len(renewals) <= 2, "a renewal that cannot succeed is repeated"


@case()
def run_whose_second_message_fails(t):
    t.create(retry_initial=0)
    t.put("1", "2", "3", "4", group="g")
    client = t.worker(4)
    for body, outcome in (("1", "ack"), ("2", "error"), ("2", "ack"), ("3", "ack"), ("4", "ack")):
        received = client.begun()
        client.do("stats", queue=t.queue)
        assert body_of(received) == body and client.inbox("begin").empty(), (body, received)
        client.finish(received, outcome, reason="once")
    t.await_stats(acked_total=4)
    t.expect_stats(failed=1)


@case()
def eight_groups_fill_eight_slots(t):
    t.create()
    for group in "abcdefgh":
        t.put(*(f"{group}{turn}" for turn in range(8)), group=group)
    client = t.worker(8)
    for turn in range(8):
        running = [client.begun() for _ in range(8)]
        assert sorted(map(body_of, running)) == [f"{group}{turn}" for group in "abcdefgh"]
        for received in running:
            client.finish(received)
    t.await_stats(acked_total=64)
    t.expect_stats(received=64)
    assert {request["max_run"] for request in t.requests("SUBSCRIBE")} == {16}


@case()
def later_group_gets_the_free_slot(t):
    t.create()
    t.put(*["early"] * 40, group="early")
    client = t.worker(2)
    client.begun()
    t.put("late", group="late")
    t.put("last", group="last")
    assert body_of(client.begun()) == "late"
    client.do("stats", queue=t.queue)
    assert "last" in t.bodies(), "a message was taken although no slot is free"


@case("ahead")
def rate_limit_turns_prefetching_off(t):
    t.create(rate=1000, rate_burst=1000)
    t.put(*"abcdefgh")
    client = t.worker(ahead=3)
    for done in range(3):
        received = client.begun()
        client.do("stats", queue=t.queue)
        t.expect_stats(leased=1, acked_total=done)
        if done == 2:
            t.cluster.call("QUEUE_SET", queue=t.queue, attributes={"rate": 0})
        client.finish(received)
    t.await_stats(acked_total=3, leased=4)


@case()
def never_more_than_concurrency(t):
    t.create()
    t.put(*map(str, range(20)))
    client = t.worker(3)
    running = [client.begun() for _ in range(3)]
    for done in range(17):
        client.do("stats", queue=t.queue)
        t.expect_stats(leased=3, acked_total=done)
        client.finish(running.pop(0))
        running.append(client.begun())
        t.await_stats(acked_total=done + 1)


@case()
def credit_is_whole_after_twenty_failovers(t):
    t.create()
    client = t.worker(4)
    for _ in range(20):
        t.put("a", "b")
        first = client.begun()
        client.finish(first)
        t.cluster.hand_over()
        client.finish(client.begun())
    t.await_stats(acked_total=40)
    t.put(*"abcdefgh")
    for _ in range(4):
        client.begun()
    client.do("stats", queue=t.queue)
    t.expect_stats(leased=4, ready=4, failed=0)


@case()
def missing_queue_at_the_start(t):
    assert t.driver().error("work", queue=t.queue, concurrency=1)["status"] == "QueueNotFound"


@case()
def queue_deleted_and_created_again(t):
    t.create()
    t.put("before")
    client = t.worker(auto=True)
    client.begun()
    t.await_stats(acked_total=1)
    t.cluster.call("QUEUE_DELETE", queue=t.queue)
    until(lambda: any(p.frame.status == "QueueNotFound" for p in list(t.network.passed)), "the end of the subscription")
    t.create()
    t.put("after")
    assert body_of(client.begun()) == "after"
