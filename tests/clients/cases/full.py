"""Workers drain a full cluster, and a job that finds no room waits without a failure."""

import hashlib
import itertools
import shutil

from cases.login import TOKEN, node_with_logins
from context import case
from driver import body_of, message
from proxy import CHANGED
from support import until
from wire import OK

HOUR = 3_600_000
BODY = "x" * 20_000
WAYS = "forward", "send", "publish"
ALL_WAYS = *WAYS, "timer", "prepare", "bundle"


def create_with_topic(t, **attributes):
    t.create(max_failures=1, **attributes)
    t.cluster.call("TOPIC_CREATE", topic=t.queue + "-topic")
    t.cluster.call("TOPIC_SUBSCRIBE", topic=t.queue + "-topic", queue=t.queue)


def send_on(client, received, way, target, body="next", **arguments):
    to = target.queue + "-topic" * (way in ("publish", "timer", "prepare"))
    client.start("finish", receipt=received["receipt"], outcome=way, to=to, message=message(body), **arguments)


def is_full(t, body=BODY, count=1):
    """The errors of an election do not count."""
    reply = t.cluster.ask(t.cluster.leader(), "SEND", queue=t.queue, entries=[{"body": body.encode()}] * count)
    if reply.status == OK:
        return bool(reply.fields["results"][0].get("status"))
    return reply.status in ("DiskLow", "QueueFull")


def fill(t):
    until(lambda: is_full(t, count=10), "the limit")


def create_stages(t, **attributes):
    stages = [t.sibling(f"/{number}") for number in "123"]
    for stage in stages:
        create_with_topic(stage, **attributes)
    return stages


def drain(stages, may_repeat=False):
    """Start a worker for each stage. Every job sends one that is as large to the next stage."""
    until(lambda: is_full(stages[0]), "the rejection of a producer")
    totals = list(itertools.accumulate(stage.stats()["ready"] for stage in stages))
    clients = [stage.driver() for stage in stages]
    ways = [itertools.cycle(WAYS) for _ in stages]
    for stage, client in zip(stages, clients, strict=True):
        client.do("ensure", queue=stage.queue, max_failures=1, lease_ms=HOUR)
        client.start("work", queue=stage.queue, concurrency=4)

    def serve_and_count_acks():
        for client, way, target in zip(clients, ways, [*stages[1:], None], strict=True):
            while not client.inbox("begin").empty():
                if target:
                    send_on(client, client.begun(), next(way), target, BODY)
                else:
                    client.finish(client.begun())
        return sum(stage.stats()["acked_total"] for stage in stages)

    while (acked := serve_and_count_acks()) < sum(totals):
        until(lambda: serve_and_count_acks() > acked, "progress through the backlog", interval=0.03)
    for stage, total in zip(stages, totals, strict=True):
        stage.expect_stats(acked_total=total, failed=0, ready=0, leased=0, scheduled=0)
        assert may_repeat or stage.stats()["received"] == total, "a job has found no room"


@case()
def pipeline_drains_a_full_disk(t):
    """The node is told to keep more space free than there is, so the disk stays full to the end."""
    t.use_own_cluster(size=1)
    t.cluster.heal()
    stages = create_stages(t)
    stages[0].put(*[BODY] * 12)
    t.cluster.stop()
    t.cluster.flags += ["--disk-refuse-bytes", str(shutil.disk_usage(t.folder).free * 3 // 2)]
    t.cluster.heal()
    fill(stages[0])
    drain(stages)


def fill_quota(t, ballast):
    t.use_own_cluster(size=1, flags=["--quota-bytes", "16MiB"])
    t.cluster.heal()
    stages = create_stages(t)
    stages[0].put(*[BODY] * 12)
    if ballast:
        t.create(max_message_bytes=1 << 20)
        until(lambda: is_full(t, "x" * 1_000_000), "the quota")
    fill(stages[0])
    return stages


@case()
def pipeline_drains_a_full_quota(t):
    drain(fill_quota(t, ballast=True))


@case("long")
def pipeline_drains_a_quota_that_its_own_backlog_fills(t):
    drain(fill_quota(t, ballast=False))


@case()
def pipeline_drains_a_full_budget(t):
    t.cluster.call("POLICY_SET", pattern=t.queue + "/*", attributes={}, max_total_bytes=1 << 20)
    stages = create_stages(t)
    stages[0].put(*[BODY] * 12)
    fill(stages[2])
    drain(stages)


@case()
def pipeline_drains_full_queues(t):
    stages = create_stages(t, max_messages=4)
    for stage in stages:
        fill(stage)
    drain(stages, may_repeat=True)


@case()
def handlers_send_to_their_own_full_queue(t):
    t.create(max_messages=2, max_failures=1)
    t.put("forward", "send")
    client = t.worker()
    for _ in range(2):
        received = client.begun()
        send_on(client, received, body_of(received), t)
    t.await_stats(acked_total=2)
    assert len(t.requests("SEND")) == 2, "the handler has waited for room that only its own ack can make"


def end_waits_at_once(passing):
    """A client does not wait if the node advises a longer time than the call has left."""
    rejections = [result for result in passing.frame.fields.get("results", ()) if result.get("status")]
    rejections += [passing.frame.fields] if passing.frame.status in ("QueueFull", "DiskLow", "Frozen", "Paused") else []
    for rejection in rejections:
        rejection["retry_after"] = HOUR
    return CHANGED if rejections else None


def target_in_a_full_budget(t, **attributes):
    """The jobs are outside the budget, and nothing consumes in it, so only the reserve has room."""
    t.cluster.call("POLICY_SET", pattern=t.queue + "/*", attributes={}, max_total_bytes=4 << 20)
    target, ballast = t.sibling("/next"), t.sibling("/ballast")
    create_with_topic(target, **attributes)
    target.put(BODY)
    ballast.create()
    fill(ballast)
    until(lambda: is_full(ballast, "x", count=100), "the last bytes of the budget")
    return target


def send_on_at_the_first_run(t, target, ways, count=1):
    backlog = target.stats()["ready"]
    t.cluster.call("QUEUE_CREATE", queue=t.queue, attributes={"lease": HOUR, "max_failures": 1}, reserve=True)
    t.cluster.call("SEND", queue=t.queue, entries=[{"body": way.encode()} for way in ways], reserve=True)
    client = t.worker()
    for way in ways:
        send_on(client, client.begun(), way, target, BODY, count=count)
    until(lambda: t.stats()["acked_total"] == len(ways) or t.stats()["received"] > len(ways), "the end of the jobs")
    t.expect_stats(acked_total=len(ways), received=len(ways), failed=0)
    target.await_stats(ready=backlog + count * sum(way != "prepare" for way in ways))


@case()
def every_way_to_send_uses_the_reserve_of_a_budget(t):
    send_on_at_the_first_run(t, target_in_a_full_budget(t), ALL_WAYS)
    assert not any(frame.fields.get("overfill") for frame in t.network.requests("PUBLISH")), "the publish has waited"


@case()
def every_way_to_send_uses_the_reserve_of_a_quota(t):
    t.use_own_cluster(size=1, flags=["--quota-bytes", "16MiB"])
    t.cluster.heal()
    target, ballast = t.sibling("-next"), t.sibling("-ballast")
    create_with_topic(target)
    ballast.create(max_message_bytes=1 << 20)
    until(lambda: is_full(ballast, "x" * 1_000_000), "the quota")
    send_on_at_the_first_run(t, target, ALL_WAYS)


@case()
def handler_prepares_a_message_for_its_own_full_queue(t):
    create_with_topic(t, max_messages=1)
    t.put("first")
    client = t.worker()
    send_on(client, client.begun(), "prepare", t)
    until(lambda: t.stats()["acked_total"] == 1 or t.stats()["received"] > 1, "the end of the job")
    t.expect_stats(acked_total=1, received=1, failed=0)


@case()
def handler_sends_to_a_full_queue_in_a_full_budget(t):
    """The last attempt must exceed both limits, although a rejection names only one."""
    t.network.add(end_waits_at_once)
    send_on_at_the_first_run(t, target_in_a_full_budget(t, max_messages=1), ["send", "publish"])


@case("allowance")
def handler_exceeds_two_limits_after_its_allowance(t):
    t.network.add(end_waits_at_once)
    send_on_at_the_first_run(t, target_in_a_full_budget(t, max_messages=17), ["send"], count=17)


@case()
def handler_uses_the_reserve_at_once_after_another_rejection(t):
    def watch(passing):
        if passing.is_request("SEND") and next(sends) == 0:
            return passing.reject("Paused", retry_after=1)
        for result in passing.frame.fields.get("results", ()):
            if result.get("element") == "max_total_bytes":
                rejections.append(result)
        return None

    sends, rejections = itertools.count(), []
    t.network.add(watch)
    send_on_at_the_first_run(t, target_in_a_full_budget(t), ["send"])
    assert len(rejections) == 1, "the send has waited for ordinary room"


@case()
def job_without_room_waits_and_is_charged_no_failure(t):
    def reject(passing):
        sends = any(map(passing.is_request, ("SEND", "PUBLISH", "TX")))
        return passing.reject(status, retry_after=HOUR) if sends and status else None

    t.create(max_failures=1)
    target = t.sibling("-next")
    create_with_topic(target)
    t.put(*WAYS)
    status = None
    t.network.add(reject)
    client = t.worker(3)
    for next_status in "DiskLow", "QueueFull", "RateLimited", "MemoryLow", None:
        running = [client.begun() for _ in WAYS]
        status = next_status
        for received in running:
            send_on(client, received, body_of(received), target)
    t.await_stats(acked_total=3)
    t.expect_stats(failed=0)
    target.expect_stats(ready=3)


@case()
def job_that_sends_to_a_paused_or_frozen_queue_is_charged_no_failure(t):
    t.create(max_failures=1)
    target = t.sibling("-next")
    create_with_topic(target)
    t.put(*WAYS)
    t.network.add(end_waits_at_once)
    client = t.worker(3)
    pause, resume = ("PAUSE", {"mode": 2}), ("PAUSE", {"mode": 0})
    for changes in [pause], [resume, ("FREEZE", {})], [("THAW", {})]:
        running = [client.begun() for _ in WAYS]
        for operation, fields in changes:
            t.cluster.call(operation, queue=target.queue, **fields)
        for received in running:
            send_on(client, received, body_of(received), target)
    t.await_stats(acked_total=3)
    t.expect_stats(failed=0)
    target.expect_stats(ready=3)


@case()
def handler_overfills_another_queue_after_its_wait_if_it_may(t):
    """Otherwise two workers that send to each other's full queues would wait for ever."""
    node_with_logins(t)
    t.cluster.call("TOKEN_CREATE", user="ann", name="web", hash=hashlib.sha256(TOKEN.encode()).digest())
    target = t.sibling("-next")
    target.create(max_messages=1)
    target.put("first")
    t.put("job")
    t.network.add(end_waits_at_once)
    client = t.driver(TOKEN=TOKEN)
    client.start("work", queue=t.queue, concurrency=1)
    for rights in 1, 3:  # first only to send, and then also to receive
        received = client.begun()
        target.expect_stats(ready=1)
        t.cluster.call("GRANT_SET", user="ann", scope=target.queue, rights=rights)
        send_on(client, received, "send", target)
    t.await_stats(acked_total=1)
    t.expect_stats(failed=0)
    target.expect_stats(ready=2)


@case("allowance")
def reserve_is_bounded_for_handlers_and_closed_to_producers(t):
    def reject(passing):
        is_ordinary = passing.is_request("SEND") and not passing.frame.fields.get("reserve")
        return passing.reject("DiskLow", retry_after=advice) if is_ordinary else None

    t.create()
    target, advice = t.sibling("-next"), HOUR
    target.create()
    t.network.add(reject)
    client = t.worker()
    assert client.error("send", queue=target.queue, message=message("x"))["status"] == "DiskLow"
    advice = 1
    t.put("job")
    send_on(client, client.begun(), "send", target, BODY, count=20)
    until(lambda: len(target.requests("SEND")) >= 1 + 2 * 16 + 3, "the wait for ordinary room")
    target.expect_stats(ready=16)
    advice = HOUR  # The wait ends, and the handler gets a new allowance.
    t.await_stats(acked_total=1)
    target.expect_stats(ready=20)


@case()
def failure_that_a_full_disk_rejects_does_not_hold_up_the_stream(t):
    def reject(passing):
        return passing.reject("DiskLow") if passing.is_request("SETTLE") and passing.frame.fields["kind"] == 4 else None

    t.create()
    t.put("fails")
    t.network.add(reject)
    client = t.driver(timeout_ms=HOUR)
    client.start("work", queue=t.queue, concurrency=2)
    client.finish(client.begun(), "error", reason="out of paper")
    until(lambda: t.requests("SETTLE"), "the failure")
    t.cluster.hand_over()
    t.put("next")
    assert body_of(client.begun()) == "next"
