"""A send is stored once and in order, or its error says what is known."""

import collections
import dataclasses
import time

from support import PATIENCE, TIMING, until
from context import case
from driver import body_of, message
from proxy import CUT, DROP


def send_reply(passing):
    return passing.is_reply("SEND")


def send_request(passing):
    return passing.is_request("SEND")


def expect_flood(t, result, lanes, count):
    assert not result["errors"], collections.Counter(result["errors"])
    stored = collections.defaultdict(list)
    for body in t.bodies():
        lane, number = map(int, body.split(":"))
        stored[lane].append(number)
    assert stored == {lane: list(range(count)) for lane in range(lanes)}


def flood_with_fault(t, fault):
    t.create()
    fired = t.network.once(send_request, lambda _: fault(), nth=60)
    expect_flood(t, t.driver().do("flood", queue=t.queue, lanes=25, count=200), 25, 200)
    assert fired.is_set()


@case()
def lost_reply(t):
    t.create()
    fired = t.network.once(send_reply, CUT, nth=3)
    expect_flood(t, t.driver().do("flood", queue=t.queue, lanes=1, count=5), 1, 5)
    assert fired.is_set()


@case()
def lost_replies_of_receive_and_ack(t):
    t.create()
    t.put("x")
    faults = [t.network.once(lambda p, op=op: p.is_reply(op), CUT) for op in ("RECEIVE", "SETTLE")]
    client = t.driver()
    [received] = client.do("receive", queue=t.queue, max=1, wait_ms=0)["messages"]
    assert (body_of(received), received["deliveries"]) == ("x", 1)
    client.do("ack", queue=t.queue, receipt=received["receipt"])
    assert all(fired.is_set() for fired in faults)


@case()
def leader_killed(t):
    flood_with_fault(t, lambda: t.cluster.kill(t.cluster.leader()))


@case()
def leader_frozen(t):
    flood_with_fault(t, lambda: t.cluster.freeze(t.cluster.leader()))


@case()
def leader_hands_over(t):
    flood_with_fault(t, t.cluster.hand_over)


@case()
def two_thousand_sends_at_once_share_requests(t):
    t.create()
    expect_flood(t, t.driver().do("flood", queue=t.queue, lanes=2000, count=2), 2000, 2)
    assert max(len(request.fields["entries"]) for request in t.network.requests("SEND")) > 1


@case()
def publishes_at_once_share_only_cheap_requests(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    for number in range(64):
        t.cluster.call("TOPIC_SUBSCRIBE", topic=t.queue, queue=t.create(f"-{number}"))
    client, bodies = t.driver(), [f"{number:02}" for number in range(60)]
    for call in [client.start("publish", topic=t.queue, message=message(body)) for body in bodies]:
        client.result(call)
    assert max(len(request.fields["entries"]) for request in t.network.requests("PUBLISH")) <= 16
    assert sorted(t.bodies(suffix="-0")) == bodies


@case()
def rejected_entries_get_a_new_number(t):
    def make_room(_):
        t.cluster.call("QUEUE_SET", queue=t.queue, attributes={"max_messages": 0})

    t.create(max_messages=2, max_message_bytes=4)
    t.network.once(send_reply, make_room)
    bodies = ["a", "too large", "b", "c", "d"]
    results = t.driver().do("batch", queue=t.queue, messages=list(map(message, bodies)))["results"]
    assert [result.get("error", {}).get("status") for result in results] == [None, "TooLarge", None, None, None]
    assert t.bodies() == ["a", "b", "c", "d"]


@case()
def a_batch_fails_if_any_message_does(t):
    def statuses(queue, *bodies):
        """The status of the call, and those of its messages."""
        done = client.do("batch", queue=queue, messages=list(map(message, bodies)))
        assert all(("id" in result) != ("error" in result) for result in done["results"]), done
        return done.get("failure", {}).get("status"), [one.get("error", {}).get("status") for one in done["results"]]

    t.create(max_message_bytes=4)
    client = t.driver()
    assert statuses(t.queue, "a", "b") == (None, [None, None])
    assert statuses(t.queue, "c", "too large", "d") == ("TooLarge", [None, "TooLarge", None])
    assert statuses(t.queue + "-missing", "e", "f") == ("QueueNotFound", ["QueueNotFound"] * 2)
    assert t.bodies() == ["a", "b", "c", "d"]


@case()
def full_queue(t):
    """The last attempt has only a tenth of the timeout, so the proxy answers the repeats without waiting for a sync."""
    t.create(max_messages=1)
    t.put("first")
    client, rejections = t.driver(timeout_ms=5000), []

    def replay_the_rejection(passing):
        if send_reply(passing):
            rejections.append(passing.frame)
        elif passing.is_request("SEND") and rejections:
            passing.link.to_client(dataclasses.replace(rejections[0], id=passing.frame.id).encode())
            return DROP
        return None

    t.network.add(replay_the_rejection)
    assert client.error("send", queue=t.queue, message=message("x"))["status"] == "QueueFull"


@case()
def numbers_stay_within_the_window(t):
    """While one send is unanswered, the others must not push its number out of what the cluster remembers."""
    t.create()
    t.create("-slow")
    dropped = t.network.once(send_reply, DROP)
    client = t.driver(timeout_ms=PATIENCE * 1000)  # The first send must outlast a thousand others.
    slow = client.start("send", queue=t.queue + "-slow", message=message("slow"))
    until(dropped.is_set, "the first send")
    flood = client.start("flood", queue=t.queue, lanes=1, count=1100)
    seen = 0
    while seen < (seen := len(t.network.requests("SEND"))):  # until the client waits, or has sent everything
        time.sleep(0.5)
    t.network.cut_all()
    client.result(slow)
    expect_flood(t, client.result(flood), 1, 1100)
    assert t.bodies(suffix="-slow") == ["slow"]


@case()
def session_forgotten_before_a_send(t):
    t.create()
    t.network.once(send_request, lambda p: p.reject("SequenceTooOld"), nth=2)
    expect_flood(t, t.driver().do("flood", queue=t.queue, lanes=1, count=3), 1, 3)
    assert len(t.network.requests("SESSION_OPEN")) >= 2


@case()
def session_forgotten_after_a_lost_reply(t):
    t.create()
    t.network.once(send_reply, CUT)
    t.network.once(send_request, lambda p: p.reject("SequenceTooOld"), nth=2)
    client = t.driver()
    assert client.error("send", queue=t.queue, message=message("a"))["status"] == "UnknownOutcome"
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]


@case()
def session_forgotten_after_a_lost_reply_and_other_rejections(t):
    """A rejection that is made without looking at the session says nothing about the first attempt."""
    t.create()
    rejections = ["NotLeader", "RateLimited", "SequenceTooOld"]
    lost = t.network.once(send_reply, CUT)
    t.network.add(lambda p: p.reject(rejections.pop(0)) if send_request(p) and lost.is_set() and rejections else None)
    assert t.driver().error("send", queue=t.queue, message=message("a"))["status"] == "UnknownOutcome"
    assert t.bodies() == ["a"]


@case()
def session_forgotten_after_a_lost_publish(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    t.cluster.call("TOPIC_SUBSCRIBE", topic=t.queue, queue=t.create())
    t.network.once(lambda p: p.is_reply("PUBLISH"), CUT)
    t.network.once(lambda p: p.is_request("PUBLISH"), lambda p: p.reject("SequenceTooOld"), nth=2)
    assert t.driver().error("publish", topic=t.queue, message=message("a"))["status"] == "UnknownOutcome"
    assert t.bodies() == ["a"]


@case()
def lost_reply_to_a_prepare(t):
    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    t.network.once(lambda p: p.is_reply("TOPIC_PREPARE"), CUT)
    t.driver().do("prepare", topic=t.queue, message=message("a"))
    assert len(t.cluster.call("TOPIC_PEEK", topic=t.queue, prepared=True)["messages"]) == 1


@case()
def session_open_that_arrives_late(t):
    """The first attempt is delayed in the network, and reaches the leader after its retry."""
    t.create()
    t.network.once(lambda p: p.is_request("SESSION_OPEN"), CUT)
    client = t.driver()
    client.do("send", queue=t.queue, message=message("a"))
    t.cluster.call("SESSION_OPEN", **t.network.requests("SESSION_OPEN")[0].fields)
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]
    assert len(t.network.requests("SEND")) == 2, "the late attempt has ended the session"


@case()
def session_with_a_newer_epoch_is_replaced(t):
    t.create()
    client = t.driver()
    client.do("send", queue=t.queue, message=message("a"))
    t.cluster.call("SESSION_OPEN", session=t.requests("SEND")[0]["session"])
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"] and "session" in t.requests("SEND")[-1]


@case()
def no_session_left(t):
    t.create()
    t.network.add(lambda p: p.reject("RateLimited") if p.is_request("SESSION_OPEN") else None)
    expect_flood(t, t.driver().do("flood", queue=t.queue, lanes=1, count=3), 1, 3)


@case()
def unnumbered_send_is_not_repeated(t):
    t.create()
    t.network.add(lambda p: p.reject("RateLimited") if p.is_request("SESSION_OPEN") else None)
    t.network.once(send_reply, CUT)
    assert t.driver().error("send", queue=t.queue, message=message("x"))["status"] == "UnknownOutcome"
    assert t.bodies() == ["x"]


@case("c")
def refused_session_is_tried_again(t):
    def is_numbered():
        client.do("send", queue=t.queue, message=message("x"))
        return "session" in t.network.requests("SEND")[-1].fields

    t.create()
    t.network.once(lambda p: p.is_request("SESSION_OPEN"), lambda p: p.reject("RateLimited", element="session"))
    client = t.driver()
    assert not is_numbered()
    until(is_numbered, "a numbered send")


@case()
def session_lasts_from_first_send_to_close(t):
    t.create()
    client = t.driver()
    client.do("stats", queue=t.queue)
    assert not t.network.requests("SESSION_OPEN")
    client.do("send", queue=t.queue, message=message("x"))
    client.close()
    session = t.network.requests("SEND")[-1].fields["session"]
    until(lambda: any(r.fields["session"] == session for r in t.network.requests("SESSION_CLOSE")), "SESSION_CLOSE")


@case()
def timeout_after_the_write(t):
    t.create()
    client = t.driver(timeout_ms=5000)
    client.do("send", queue=t.queue, message=message("a"))
    t.network.add(lambda p: DROP if send_reply(p) else None)
    assert client.error("send", queue=t.queue, message=message("b"))["status"] == "UnknownOutcome"
    t.network.faults.clear()
    client.do("send", queue=t.queue, message=message("c"))
    assert t.bodies() == ["a", "b", "c"]


@case("abort")
def cancelled_after_the_write(t):
    t.create()
    dropped = t.network.once(send_reply, DROP)
    client = t.driver()
    send = client.start("send", queue=t.queue, message=message("a"), cancellable=True)
    until(dropped.is_set, "the send")
    client.do("abort")
    assert client.next(send)["error"]["status"] in ("UnknownOutcome", "Cancelled")
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]


@case("fork")
def forked_child_has_its_own_session(t):
    t.create()
    client = t.driver()
    for command, body in (("send", "a"), ("fork", "b"), ("send", "c"), ("fork", "d")):
        client.do(command, queue=t.queue, message=message(body))
    assert t.bodies() == ["a", "b", "c", "d"]


@case()
def send_gives_its_job_a_retry_policy(t):
    t.create(retry_initial=0)
    client = t.worker()
    client.do("send", queue=t.queue, message=message("x", retry_ms=3_600_000))
    client.finish(client.begun(), "error", reason="out of paper")
    [stored] = until(lambda: t.peek("scheduled"), "the retry")
    assert round((stored["next_visible_at"] - stored["sent_at"]) / 3_600_000) == 1, stored


@case()
def send_after_a_silently_dropped_idle_connection(t):
    t.create()
    client = t.driver(timeout_ms=2000 if TIMING else 5000)
    until(lambda: "error" not in client.next(client.start("stats", queue=t.queue)), "the start of the driver")
    client.do("send", queue=t.queue, message=message("before"))
    time.sleep(1)  # The connection is idle.
    t.network.drop_silently()
    client.do("send", queue=t.queue, message=message("after"))
    assert t.bodies() == ["before", "after"]


@case("abort")
def cancelled_receive_takes_no_message(t):
    t.create(max_failures=1)
    client = t.driver()
    receive = client.start("receive", queue=t.queue, max=5, wait_ms=20_000, cancellable=True)
    until(lambda: t.network.requests("RECEIVE"), "the receive")

    def overtake(_):
        t.put("on its way")
        until(lambda: any(passing.is_reply("RECEIVE") for passing in list(t.network.passed)), "the delivery")

    withdrawn = t.network.once(lambda passing: passing.is_request("RECEIVE_WITHDRAW"), overtake)
    client.do("abort")
    assert "error" in client.next(receive)
    until(withdrawn.is_set, "the withdrawal")
    t.put("later")
    t.await_stats(ready=2, received=0)
