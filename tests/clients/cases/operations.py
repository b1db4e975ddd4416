"""Each hand-written operation does what it says, and its errors have their types."""

from context import case
from driver import body_of, message

DAY = 86_400_000


@case()
def create_and_stats(t):
    client = t.driver()
    client.do("create", queue=t.queue, max_failures=5, lease_ms=90_000)
    attributes = t.cluster.call("QUEUE_SHOW", queue=t.queue)["queue_infos"][0]["attributes"]
    assert (attributes["max_failures"], attributes["lease"]) == (5, 90_000)
    t.put("a", "b")
    t.put("c", delay=DAY)
    assert client.do("stats", queue=t.queue) == {"ready": 2, "leased": 0, "scheduled": 1}


@case()
def ensure_and_set(t):
    def attributes():
        shown = t.cluster.call("QUEUE_SHOW", queue=t.queue)["queue_infos"][0]["attributes"]
        return shown["max_failures"], shown["lease"]

    client, first = t.driver(), {"queue": t.queue, "max_failures": 5, "lease_ms": 90_000}
    assert client.error("set", **first)["status"] == "QueueNotFound"
    client.do("ensure", **first)
    assert attributes() == (5, 90_000)
    client.do("set", queue=t.queue, max_failures=10, lease_ms=60_000)
    assert attributes() == (10, 60_000)
    assert client.error("create", **first)["status"] == "QueueExists"
    t.cluster.call("QUEUE_SET", queue=t.queue, attributes={"rate": 7})
    client.do("ensure", **first)
    assert attributes() == (5, 90_000)
    assert t.cluster.call("QUEUE_SHOW", queue=t.queue)["queue_infos"][0]["attributes"]["rate"] == 7


@case()
def fields_of_a_send(t):
    t.create(delay=DAY)
    client = t.driver()
    fields = {"tag": "t", "group": "g", "priority": 3}
    sent = message("x", key="k", dedup_id="d", delay_ms=0, **fields)  # a delay of 0 is not an absent delay
    ids = {client.do("send", queue=t.queue, message=sent)["id"] for _ in range(2)}
    [stored] = t.peek()
    assert (fields | {"keys": ["k"]}).items() <= stored.items() and ids == {stored["id"].hex()}, (stored, ids)


@case()
def typed_errors(t):
    client = t.driver()
    error = client.error("send", queue=t.queue, message=message("x"))
    assert error["status"] == "QueueNotFound" and t.queue in error["message"], error
    t.create(max_message_bytes=4)
    error = client.error("send", queue=t.queue, message=message("too large"))
    assert error["status"] == "TooLarge" and "max_message_bytes, which is 4 bytes" in error["message"], error
    error = client.error("send", queue=t.queue, message=message("x", priority=17))
    assert error["status"] == "InvalidArgument" and "priority" in error["element"], error


@case()
def reschedule_and_cancel_by_key(t):
    t.create()
    client = t.driver()
    for key in ("kept", "cancelled"):
        client.do("send", queue=t.queue, message=message(key, key=key, delay_ms=3 * DAY))
    client.do("cancel", queue=t.queue, key="cancelled")
    assert t.bodies("scheduled") == ["kept"]
    client.do("reschedule", queue=t.queue, key="kept", delay_ms=1)
    assert list(map(body_of, client.do("receive", queue=t.queue, max=2, wait_ms=20_000)["messages"])) == ["kept"]
    assert client.error("cancel", queue=t.queue, key="unknown")["status"] == "MessageNotFound"


@case()
def cancel_takes_a_due_message_only_on_request(t):
    t.create()
    t.put("due", keys=["k"])
    client = t.driver()
    assert client.error("cancel", queue=t.queue, key="k")["status"] == "InvalidArgument"
    client.do("cancel", queue=t.queue, key="k", include_ready=True)
    t.expect_stats(ready=0)


@case()
def cancel_of_a_key_with_several_pages(t):
    """The node rejects a last page on which it can change nothing, but the call has had an effect by then."""
    t.create()
    for fields in ({"delay": DAY}, {"delay": DAY}, {}, {}):
        t.put(*["x"] * 200, keys=["k"], **fields)
    t.driver().do("cancel", queue=t.queue, key="k")
    t.expect_stats(scheduled=0, ready=400)


@case()
def recurring_rule(t):
    t.create()
    client = t.driver()
    client.do("recur", queue=t.queue, key="tick", every_ms=1000, message=message("tick"))
    assert list(map(body_of, client.do("receive", queue=t.queue, max=1, wait_ms=20_000)["messages"])) == ["tick"]
    t.cluster.call("RECUR_REMOVE", queue=t.queue, key="tick")


@case()
def publish(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    for suffix in ("", "-other"):
        t.cluster.call("TOPIC_SUBSCRIBE", topic=t.queue, queue=t.create(suffix))
    t.driver().do("publish", topic=t.queue, message=message("news"))
    assert t.bodies() == t.bodies(suffix="-other") == ["news"]


@case()
def a_handler_that_runs_five_times_publishes_once(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    for suffix in ("-billing", "-shipping"):
        t.cluster.call("TOPIC_SUBSCRIBE", topic=t.queue, queue=t.create(suffix))
    t.create()
    t.put("order")
    worker = t.worker()
    for run in range(5):
        job = worker.begun()
        worker.do("publish", topic=t.queue, message=message("placed", dedup_id=job["id"]))
        if run % 2:
            t.cluster.hand_over()
        worker.finish(job, "later" if run < 4 else "ack", delay_ms=0)
    t.await_stats(acked_total=1)
    assert t.bodies(suffix="-billing") == t.bodies(suffix="-shipping") == ["placed"]


@case()
def check_with_a_filter(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    for tag in ("billing", "shop"):
        t.cluster.call("TOPIC_PREPARE", topic=t.queue, send={"body": tag.encode(), "tag": tag}, check_after=0)
    client = t.driver()
    for tag in ("shop", "billing"):
        assert client.do("check", topic=t.queue, filter=tag, max=2, wait_ms=20_000)["bodies"] == [tag.encode().hex()]


@case()
def transaction(t):
    t.create()
    t.put("order")
    client = t.driver()
    [received] = client.do("receive", queue=t.queue, max=1, wait_ms=0)["messages"]
    step = {"queue": t.queue, "receipt": received["receipt"], "to": t.queue + "-bills", "message": message("bill")}
    assert client.error("tx", **step)["status"] == "QueueNotFound"
    t.expect_stats(leased=1)
    t.create("-bills")
    client.do("tx", **step)
    t.expect_stats(leased=0, acked_total=1)
    assert t.bodies(suffix="-bills") == ["bill"]


@case()
def long_poll_outlasts_the_timeout(t):
    t.create()
    client = t.driver(timeout_ms=3000)
    t.put("late", delay=4000)
    assert list(map(body_of, client.do("receive", queue=t.queue, max=1, wait_ms=30_000)["messages"])) == ["late"]


@case("c")
def rejected_receive_with_the_wait_of_its_queue_keeps_its_timeout(t):
    """The advice is longer than the timeout, but shorter than the longest wait of a queue."""
    t.create()
    t.put("x")
    t.network.once(lambda p: p.is_request("RECEIVE"), lambda p: p.reject("Frozen", retry_after=25_000))
    assert t.driver(timeout_ms=20_000).error("receive", queue=t.queue, max=1, wait_ms=-1)["status"] == "Frozen"
