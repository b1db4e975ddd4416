"""Stopping a worker counts no failure, and leaves no thread or socket behind."""

import signal

from support import PATIENCE, until
from cases.worker import has_messages
from context import LEASE_MS, case
from driver import body_of, message
from proxy import CUT


def subscribed(t):
    return any(passing.is_reply("SUBSCRIBE") and passing.frame.fields.get("more") for passing in list(t.network.passed))


def close(t, client):
    client.close()
    until(lambda: not t.network.links, "the end of all connections")


def start_run(t, **options):
    """One message is being worked on, and two of its group wait behind it."""
    t.create(lease=LEASE_MS)
    t.put("1", "2", "3", group="g")
    client = t.driver()
    work = client.start("work", queue=t.queue, concurrency=3, **options)
    return client, work, client.begun()


def expect_untouched(t, bodies):
    assert [(m["body"].decode(), m.get("deliveries", 0)) for m in t.peek()] == [(body, 0) for body in bodies]


@case()
def stop_when_idle(t):
    t.create()
    client = t.driver()
    work = client.start("work", queue=t.queue, concurrency=2)
    until(lambda: subscribed(t), "the subscription")
    client.do("stop")
    client.result(work)
    assert t.network.requests("UNSUBSCRIBE")
    t.put("after")
    client.do("stats", queue=t.queue)
    expect_untouched(t, ["after"])
    close(t, client)


@case()
def stop_when_busy(t):
    client, work, received = start_run(t)
    client.do("stop")
    until(lambda: t.network.requests("UNSUBSCRIBE"), "UNSUBSCRIBE")
    renewals = len([r for r in t.network.requests("SETTLE") if r.fields["kind"] == 2])
    until(lambda: len([r for r in t.network.requests("SETTLE") if r.fields["kind"] == 2]) > renewals, "a renewal")
    client.finish(received)
    client.result(work)
    t.expect_stats(acked_total=1, failed=0, leased=0)
    expect_untouched(t, ["2", "3"])
    close(t, client)


@case("ahead")
def messages_fetched_ahead_wait_and_are_released_by_a_stop(t):
    t.create()
    t.put(*"123456")
    client = t.driver()
    work = client.start("work", queue=t.queue, concurrency=1, ahead=3, grace_ms=600_000)
    client.finish(client.begun())
    received = client.begun()
    t.await_stats(acked_total=1, leased=4, ready=1)
    client.do("stop")
    t.await_stats(leased=1)  # while the handler is still busy
    assert body_of(received) == "2" and client.inbox("begin").empty()
    expect_untouched(t, "3456")
    client.finish(received)
    client.result(work)
    t.expect_stats(acked_total=2, failed=0)


@case()
def stop_past_the_grace_period(t):
    client, work, received = start_run(t, grace_ms=200)
    client.do("stop")
    assert client.next("cancelled")["receipt"] == received["receipt"]
    client.finish(received, "error", reason="cancelled")
    client.result(work)
    t.expect_stats(ready=3, failed=0)
    close(t, client)


@case("ahead")
def stop_releases_a_repeated_delivery_after_a_lost_release(t):
    """The cluster rejects `untouched` for a repeated delivery. That rejection is clear, even if it answers a retry."""

    def deliveries():
        return [passing for passing in list(t.network.passed) if has_messages(passing)]

    def cut_after_the_grace_period(_):
        client.next("cancelled")
        return CUT

    t.create()
    t.put("running")
    client = t.driver()
    work = client.start("work", queue=t.queue, concurrency=1, ahead=1, grace_ms=1)
    received = client.begun()
    t.network.once(has_messages, CUT)
    t.put("waiting")
    until(lambda: len(deliveries()) == 3, "the repeated delivery")
    cut = t.network.once(lambda passing: passing.frame.fields.get("untouched"), cut_after_the_grace_period)
    client.do("stop")
    until(cut.is_set, "the release")
    client.finish(received, "error", reason="cancelled")
    client.result(work)
    t.expect_stats(ready=2, leased=0, failed=0)


@case()
def stop_without_a_leader(t):
    t.create()
    client = t.driver(timeout_ms=3000)
    work = client.start("work", queue=t.queue, concurrency=2, grace_ms=200)
    until(lambda: subscribed(t), "the subscription")
    t.cluster.stop()
    client.do("stop")
    client.next(work)
    close(t, client)


@case()
def sigterm(t):
    client, _, received = start_run(t)
    client.process.send_signal(signal.SIGTERM)
    until(lambda: t.network.requests("UNSUBSCRIBE"), "UNSUBSCRIBE")
    client.start("finish", receipt=received["receipt"], outcome="ack")
    assert client.process.wait(PATIENCE) in (0, 128 + signal.SIGTERM)  # the JVM reports the signal
    t.expect_stats(acked_total=1, failed=0, leased=0)
    expect_untouched(t, ["2", "3"])


@case("serve")
def serve_stops_all_its_queues_on_sigterm(t):
    other = t.sibling("-other")
    for each in (t, other):
        each.create()
        each.put("1", "2", "3")
    client = t.driver()
    client.start("serve", workers=[{"queue": t.queue, "concurrency": 1}, {"queue": other.queue, "concurrency": 2}])
    running = [client.begun() for _ in range(3)]
    client.process.send_signal(signal.SIGTERM)
    until(lambda: len(t.network.requests("UNSUBSCRIBE")) == 2, "UNSUBSCRIBE for both queues")
    for received in running:
        client.start("finish", receipt=received["receipt"], outcome="ack")
    assert client.process.wait(PATIENCE) in (0, 128 + signal.SIGTERM)
    t.expect_stats(acked_total=1, ready=2, failed=0)
    other.expect_stats(acked_total=2, ready=1, failed=0)


@case("serve")
def serve_ends_with_the_error_of_one_queue(t):
    client = t.driver()
    workers = [{"queue": t.create(), "concurrency": 1}, {"queue": t.queue + "-missing", "concurrency": 1}]
    assert client.error("serve", workers=workers)["status"] == "QueueNotFound"
    t.put("after")
    client.do("stats", queue=t.queue)
    expect_untouched(t, ["after"])
    close(t, client)


@case("by name")
def usual_life_of_a_client(t):
    """The Java driver archives the classes that this loads."""
    client = t.driver()
    client.do("ensure", queue=t.queue, max_failures=1, lease_ms=600_000)
    client.error("send", queue=t.queue + "-missing", message=message("x"))
    client.do("batch", queue=t.queue, messages=[message(body) for body in ("received", "ack", "error")])
    [received] = client.do("receive", queue=t.queue, max=1, wait_ms=0)["messages"]
    client.do("ack", queue=t.queue, receipt=received["receipt"])
    t.network.cut_all()
    work = client.start("work", queue=t.queue, concurrency=1)
    for outcome in "ack", "error":
        client.finish(client.begun(), outcome, reason="out of paper")
    client.do("stop")
    client.result(work)
    client.close()
