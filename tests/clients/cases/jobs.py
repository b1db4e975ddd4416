"""What became of a job: its status, result and progress, the wait for its end, and its cancel."""

import statistics
import threading
import time
from typing import Any

from cases.relay import reach_only
from context import LEASE_MS, Context, case
from driver import Driver, body_of, message
from proxy import CUT, Passing
from support import PATIENCE, until

HOUR = 3_600_000
RESULT_BYTES = 64 << 10


def revoke(t: Context, message_id: bytes) -> None:
    t.cluster.call("MODIFY", queue=t.queue, kind=1, id=message_id, revoke=True)


def stored(t: Context, message_id: bytes) -> dict[str, Any]:
    return t.cluster.call("JOB_STATUS", queue=t.queue, id=message_id)["job"]


def is_waiting(passing: Passing) -> bool:
    return passing.is_request("JOB_WAIT") and passing.frame.fields.get("wait") != 0


def subscribed_to_the_leader(t: Context) -> bool:
    replies = [passing for passing in list(t.network.passed) if passing.is_reply("SUBSCRIBE")]
    term = t.cluster.call("NODE_STATUS")["term"]
    return any(reply.frame.fields.get("more") and reply.frame.stamp[0] == term for reply in replies)


def expect_cancel(client: Driver, received: dict[str, Any]) -> None:
    event = client.next("cancelled")
    assert (event["receipt"], event["cause"]) == (received["receipt"], "cancelled"), event


@case()
def status_of_a_job_and_the_list_of_finished_ones(t: Context) -> None:
    t.create(keep_finished=HOUR, max_failures=2, retry_initial=0)
    client = t.driver()
    assert client.do("status", queue=t.queue, key="order")["state"] == "unknown"
    [first] = t.put("x", keys=["order"])
    assert client.do("status", queue=t.queue, job=first.hex())["state"] == "waiting"
    client.start("work", queue=t.queue, concurrency=1)
    for last_try, outcome in (False, "error"), (True, "ack"):
        begin = client.next("begin")
        assert begin["last_try"] == last_try, begin
        assert client.do("status", queue=t.queue, key="order")["state"] == "running"
        client.do("result", receipt=begin["message"]["receipt"], result=outcome)
        client.finish(begin["message"], outcome, reason="once")
    t.await_stats(acked_total=1)
    done = {"id": first.hex(), "state": "done", "result": "ack", "progress": "", "attempts": 2}
    assert client.do("status", queue=t.queue, key="order") == done
    ended_at = stored(t, first)["ended_at"]
    until(lambda: t.cluster.call("NODE_STATUS")["cluster_ms"] > ended_at, "a later millisecond")
    [second] = t.put("y", delay=HOUR)
    revoke(t, second)

    def listed(**options: object) -> list[bytes]:
        return [bytes.fromhex(job["id"]) for job in client.do("finished", queue=t.queue, **options)["jobs"]]

    assert listed() == [second, first] and listed(limit=1) == listed(state="cancelled") == [second]
    assert listed(key="order") == listed(before_ms=ended_at + 1) == [first]


@case()
def wait_keeps_its_job_across_a_failover(t: Context) -> None:
    """When the wait is repeated, its job has ended, and the key selects another one."""

    def meanwhile(_: Passing) -> str:
        t.put("next", keys=["order"], delay=HOUR)
        t.cluster.hand_over()
        return CUT

    t.create(keep_finished=HOUR)
    [first] = t.put("x", keys=["order"])
    worker, client = t.worker(), t.driver()
    received = worker.begun()
    asked = t.network.once(is_waiting, None)
    repeated = t.network.once(lambda p: p.is_reply("JOB_WAIT") and "result" in p.frame.fields.get("job", ()), meanwhile)
    waiting = client.start("wait", queue=t.queue, key="order", timeout_ms=1000 * HOUR)
    assert asked.wait(PATIENCE)
    t.cluster.hand_over()
    worker.do("result", receipt=received["receipt"], result="42")
    worker.finish(received)
    job = client.result(waiting)
    assert repeated.is_set() and (job["id"], job["state"], job["result"]) == (first.hex(), "done", "42"), job


@case()
def wait_outlasts_the_timeout_of_a_call(t: Context) -> None:
    t.create()
    [first] = t.put("x")
    client = t.driver(timeout_ms=3000)
    assert client.do("wait", queue=t.queue, job=first.hex(), timeout_ms=3500)["state"] == "waiting"
    assert len([passing for passing in t.network.passed if is_waiting(passing)]) <= 2, "the client polls"
    assert client.do("wait", queue=t.queue, key="never sent", timeout_ms=HOUR)["state"] == "unknown"


@case()
def large_results(t: Context) -> None:
    """While the first ack is held up, the others collect. Together they exceed what one request may carry."""
    t.create(keep_finished=HOUR)
    ids = t.put(*map(str, range(40)))
    client, finished = t.worker(len(ids)), threading.Event()
    running = [client.begun() for _ in ids]
    assert (
        client.error("result", receipt=running[0]["receipt"], result="x" * (RESULT_BYTES + 1))["status"] == "TooLarge"
    )
    for received in running:
        client.do("result", receipt=received["receipt"], result="x" * RESULT_BYTES)
    t.network.once(lambda p: p.is_request("SETTLE"), lambda _: finished.wait(PATIENCE) and None)
    for number in [client.start("finish", receipt=received["receipt"], outcome="ack") for received in running]:
        client.result(number)
    finished.set()
    t.await_stats(acked_total=len(ids))
    assert all(len(stored(t, each)["result"]) == RESULT_BYTES for each in ids)
    assert max(len(request["entries"]) for request in t.requests("SETTLE")) * RESULT_BYTES <= 1 << 20


@case()
def results_without_a_history_are_reported_once(t: Context) -> None:
    t.create()
    t.put("a", "b", "c")
    client = t.worker()
    for _ in range(3):
        received = client.begun()
        client.do("result", receipt=received["receipt"], result="42")
        client.finish(received)
    t.await_stats(acked_total=3)
    client.do("stop")
    client.result(client.work)
    client.await_log("keeps no history: set its keep_?[fF]inished")
    assert "".join(client.log).count("keeps no history") == 1, client.log


@case()
def result_of_a_received_message(t: Context) -> None:
    t.create(keep_finished=HOUR)
    [first] = t.put("x")
    client = t.driver()
    [received] = client.do("receive", queue=t.queue, max=1, wait_ms=0)["messages"]
    client.do("ack", queue=t.queue, receipt=received["receipt"], result="42")
    assert stored(t, first)["result"] == b"42"


@case()
def result_of_a_transaction(t: Context) -> None:
    t.create(keep_finished=HOUR)
    [first] = t.put("x")
    client = t.worker()
    received = client.begun()
    client.do("result", receipt=received["receipt"], result="42")
    client.finish(received, "forward", to=t.create("-bills"), message=message("bill"))
    t.await_stats(acked_total=1)
    assert stored(t, first)["result"] == b"42"


@case()
def progress_is_throttled_and_its_last_value_is_kept(t: Context) -> None:
    t.create(keep_finished=HOUR, retry="fixed", retry_initial=HOUR, retry_max=HOUR)
    [first] = t.put("x")
    client = t.worker()
    received, start = client.begun(), time.monotonic()
    for step in range(100):
        client.do("progress", receipt=received["receipt"], progress=f"{step} %")
    until(lambda: stored(t, first).get("progress") == "99 %", "the last progress")
    assert len(t.requests("SETTLE")) <= 2 + time.monotonic() - start
    client.do("progress", receipt=received["receipt"], progress="é" * 300)
    client.finish(received, "error", reason="out of paper")
    t.await_stats(scheduled=1)
    job = client.do("status", queue=t.queue, job=first.hex())
    assert (job["state"], job["progress"]) == ("retrying", "é" * 128), job


@case()
def cancel_reaches_a_handler_without_a_renewal(t: Context) -> None:
    """The second message of the run is cancelled while it waits, and the third must not be lost with it."""
    t.create()
    first, second, _ = t.put("1", "2", "3", group="g")
    client = t.worker(3)
    received = client.begun()
    revoke(t, second)
    revoke(t, first)
    expect_cancel(client, received)
    assert not t.requests("SETTLE")
    client.finish(received, "error", reason="interrupted")
    third = client.begun()
    assert body_of(third) == "3"
    client.finish(third)
    t.await_stats(acked_total=1)
    t.expect_stats(failed=0)
    assert "c" not in t.lacks or not client.log, "a cancel is no error"


@case()
def cancel_reaches_a_full_worker_after_a_failover(t: Context) -> None:
    t.create()
    ids = t.put("reported", "missed", "next")
    client = t.worker(2)
    running = {body_of(received): received for received in (client.begun(), client.begun())}
    t.cluster.hand_over()
    until(lambda: subscribed_to_the_leader(t), "a subscription without credit")
    until(lambda: any(p.is_reply("SETTLE") for p in list(t.network.passed)), "the renewal that follows it")
    revoke(t, ids[0])
    expect_cancel(client, running["reported"])
    lost = t.network.once(lambda p: p.is_reply("SUBSCRIBE") and p.frame.fields.get("cancelled"), CUT)
    revoke(t, ids[1])
    expect_cancel(client, running["missed"])
    assert lost.is_set()
    t.expect_stats(ready=1)
    client.finish(running["missed"])
    assert body_of(client.begun()) == "next"


@case("direct")
def wait_and_cancel_through_a_relay_whose_leader_dies(t: Context) -> None:
    t.create(keep_finished=HOUR)
    near, far = t.cluster.followers()
    reach_only(t, near)
    worker, client = t.driver([near]), t.driver([near])
    worker.start("work", queue=t.queue, concurrency=1)
    for fails_over in False, True:
        [sent] = t.put("x")
        received, asked = worker.begun(), t.network.once(is_waiting, None)
        waiting = client.start("wait", queue=t.queue, job=sent.hex(), timeout_ms=HOUR)
        assert asked.wait(PATIENCE)
        if fails_over:
            t.cluster.kill(t.cluster.leader())
            t.cluster.lead(far)
        revoke(t, sent)
        expect_cancel(worker, received)
        worker.finish(received)
        assert client.result(waiting)["state"] == "cancelled"


@case()
def cancel_by_key_tells_what_it_left(t: Context) -> None:
    t.create()
    t.put("returned", "running", "ready", keys=["import"])
    t.put(*["scheduled"] * 2, keys=["import"], delay=HOUR)
    returned, _ = t.cluster.call("RECEIVE", queues=[t.queue], max=2)["messages"]
    t.cluster.call("SETTLE", queue=t.queue, kind=3, entries=[{"receipt": returned["receipt"]}])
    client = t.driver()
    report = client.do("cancel", queue=t.queue, key="import", report=True)
    assert (report["cancelled"], report["left"]) == (2, 3) and "revoke" in report["explanation"], report
    report = client.do("cancel", queue=t.queue, key="import", report=True, revoke=True)
    assert (report["cancelled"], report["left"]) == (2, 1) and t.bodies() == ["ready"], report


@case()
def recurring_rule_runs_now(t: Context) -> None:
    t.create()
    client = t.driver()
    client.do("recur", queue=t.queue, key="digest", every_ms=HOUR, message=message("x"))
    sent = client.do("run_recurring", queue=t.queue, key="digest")["id"]
    assert sent in [each["id"].hex() for each in t.peek()]


@case("long")
def latency_of_waits_and_cancels(t: Context) -> None:
    """Prints the median times from the request that ends a job to the line in which the driver reports that."""

    def measure(label: str) -> None:
        waits, cancels = [], []
        for _ in range(21):
            [sent] = t.put("x")
            received, asked = worker.begun(), t.network.once(is_waiting, None)
            waiting = client.start("wait", queue=t.queue, job=sent.hex(), timeout_ms=HOUR)
            assert asked.wait(PATIENCE)
            leader, start = t.cluster.leader(), time.monotonic()
            t.cluster.ask(leader, "MODIFY", queue=t.queue, kind=1, id=sent, revoke=True)
            expect_cancel(worker, received)
            cancels.append(time.monotonic() - start)
            worker.finish(received)
            assert client.result(waiting)["state"] == "cancelled"

            [sent] = t.put("y")
            received, asked = worker.begun(), t.network.once(is_waiting, None)
            waiting = client.start("wait", queue=t.queue, job=sent.hex(), timeout_ms=HOUR)
            assert asked.wait(PATIENCE)
            start = time.monotonic()
            worker.finish(received)
            assert client.result(waiting)["state"] == "done"
            waits.append(time.monotonic() - start)
        wait_ms, cancel_ms = (statistics.median(times) * 1000 for times in (waits, cancels))
        print(f"{label}: the end of a job is known after {wait_ms:.0f} ms, a cancel after {cancel_ms:.0f} ms")

    t.create(keep_finished=HOUR)
    worker, client = t.worker(), t.driver()
    measure("at first")
    t.cluster.kill(t.cluster.leader())
    measure("after a failover")


@case("go")
def time_limit_ends_when_the_handler_returns(t: Context) -> None:
    """The last progress is held up, as by a failover, until a later handler has exceeded the time limit."""
    t.create(retry="fixed", retry_initial=HOUR, retry_max=HOUR)
    t.put("postponed")
    client = t.worker(2, give_up_after_ms=LEASE_MS)
    received, overdue = client.begun(), threading.Event()

    def hold_up(passing: Passing) -> None:
        if passing.is_request("SETTLE"):
            assert overdue.wait(PATIENCE)

    t.put("hanging")
    hanging = client.begun()
    t.network.add(hold_up)
    client.do("progress", receipt=received["receipt"], progress="first")
    until(lambda: t.requests("SETTLE"), "the first progress")
    client.do("progress", receipt=received["receipt"], progress="last")
    client.finish(received, "later", delay_ms=HOUR)
    assert client.next("cancelled")["receipt"] == hanging["receipt"]
    overdue.set()
    t.await_stats(scheduled=2)
    t.expect_stats(failed=1)
