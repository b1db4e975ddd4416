"""What is particular to Python, and so not in the conformance suite."""

import asyncio
import pickle
import signal
import socket
import sys
import threading
import time
from datetime import datetime, timedelta

import holdfast_client as hf
import pytest
from support import PATIENCE
from holdfast_client.otel import Tracing
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


def test_mistakes_are_named_before_anything_is_sent(holdfast):
    with hf.Client(holdfast.address) as client:
        queue = client.queue("jobs")

        async def coroutine(_):
            pass

        for text, mistake in {
            "use json=": lambda: queue.send({"a": 1}),
            "either a body or json": lambda: queue.send(b"", json=1),
            "unknown option: dealy": lambda: queue.send(b"", dealy=1),
            "no time zone": lambda: queue.send(b"", deliver_at=datetime(2030, 1, 1)),
            "timedelta or a number": lambda: queue.send(b"", delay="3d"),
            "either key= or id=": queue.cancel,
            "use AsyncClient": lambda: queue.work(coroutine),
            "at least 1": lambda: queue.work(print, concurrency=0),
            "longer than interval": lambda: queue.work(print, lease=3, interval=3),
            "HOST:PORT": lambda: hf.Client("http://localhost:7400"),
        }.items():
            with pytest.raises((TypeError, ValueError), match=text):
                mistake()
    with pytest.raises(hf.Closed):
        queue.stats()


def test_errors_name_the_argument_and_its_unit(jobs):
    for text, mistake in {
        "^key is an integer but must be a string$": lambda: jobs.send("x", key=17),
        "^key has 999 bytes": lambda: jobs.send("x", key="k" * 999),
        "max_message_bytes.* 262144 bytes|262144 bytes.*max_message_bytes": lambda: jobs.send(bytes(300_000)),
        "^delay is -1 s but must be 0 s to": lambda: jobs.send("x", delay=-1),
        "^wait is 100 s but must be 0 s to 60 s": lambda: jobs.receive(wait=100),
        "^ttl must be a timedelta or a number of seconds": lambda: jobs.send("x", ttl="3d"),
        "^id must be": lambda: jobs.cancel(id="order-17"),
        "^give_up_after must be": lambda: jobs.work(print, give_up_after="1s"),
        "^concurrency must be an integer": lambda: jobs.work(print, concurrency="2"),
        "leave out concurrency": lambda: jobs.work(print, processes=2, concurrency=8),
    }.items():
        with pytest.raises((TypeError, ValueError, hf.InvalidArgument, hf.TooLarge), match=text):
            mistake()


def test_a_node_that_is_down_is_named_in_the_error():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        with hf.Client(address, timeout=0.5) as client, pytest.raises(hf.NoLeader, match=address):
            client.queue("jobs").send("x")


def test_a_batch_is_split_and_an_invalid_message_fails_alone(jobs):
    messages = [hf.Outgoing(str(n), priority=99 if n == 300 else None) for n in range(600)] + [bytes(250_000)] * 6
    with pytest.raises(hf.InvalidArgument, match="priority .* stored 605 of its 606 messages") as raised:
        jobs.send_batch(messages)
    results = pickle.loads(pickle.dumps(raised.value)).results  # as a process pool does
    assert [n for n, result in enumerate(results) if isinstance(result, hf.HoldfastError)] == [300]
    assert isinstance(results[300], hf.InvalidArgument) and jobs.stats().ready == 605


def test_a_batch_for_a_missing_queue_raises(holdfast):
    with pytest.raises(hf.QueueNotFound) as raised:
        holdfast.client.queue("missing").send_batch([b"x"] * 600)
    copy = pickle.loads(pickle.dumps(raised.value))  # as a process pool does
    assert (type(copy), str(copy), copy.details) == (hf.QueueNotFound, str(raised.value), raised.value.details)


def test_cancel_visits_all_messages_of_a_key(jobs):
    jobs.send_batch([hf.Outgoing("x", key="k", delay=3600)] * 600)
    assert jobs.cancel(key="k") == 600


def test_topics_and_generated_operations(holdfast, jobs):
    news = holdfast.client.topic("news")
    assert (news.create(), news.create()) == (True, False)
    news.subscribe("jobs", filter="a")
    assert [news.publish(json=None, tag=tag).count for tag in "ab"] == [1, 0]
    [stored] = holdfast.client.ops.peek(queue="jobs").messages
    assert (stored.body, stored.attributes) == (b"null", {"content-type": "application/json"})


def test_manual_settles(jobs):
    jobs.send_batch("a b c d".split())
    a, b, c, d = jobs.receive(max=4)
    a.extend(600)
    a.ack()
    b.fail("broken")
    c.release()
    d.reject("invalid")
    stats = jobs.stats()
    assert (stats.acked_total, stats.scheduled, stats.ready, stats.parked) == (1, 1, 1, 1)
    with pytest.raises(hf.StaleReceipt):
        c.extend(1)


def test_no_exit_of_a_handler_acks_by_accident(holdfast, jobs):
    def handle(message):
        if message.text() == "exit":
            sys.exit(1)
        if message.text() == "future":
            return loop.create_future()
        raise ValueError("\ud800" * 1000)

    loop = asyncio.new_event_loop()
    jobs.send_batch(["exit", "future", "odd text"])
    holdfast.drain("jobs", handle)
    loop.close()
    assert (jobs.stats().failed, jobs.stats().acked_total) == (3, 0)


def test_a_cancelled_handler_that_returns_is_not_acked(jobs):
    begun = threading.Event()
    jobs.send("x")
    with jobs.worker(lambda message: (begun.set(), message.cancelled.wait()), grace=0):
        assert begun.wait(PATIENCE)
    assert (jobs.stats().ready, jobs.stats().failed) == (1, 0)


def test_work_restores_signal_handlers(holdfast):
    before = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)
    with pytest.raises(hf.QueueNotFound):
        holdfast.client.queue("missing").work(print)
    assert (signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGINT)) == before


def test_a_handler_that_settles_by_itself_continues_its_run(holdfast, jobs):
    seen = []

    async def handle(message):
        seen.append(message.text())
        await message.ack()

    jobs.send_batch(hf.Outgoing(body, group="g") for body in "abc")
    asyncio.run(holdfast.drain_async("jobs", handle))
    assert seen == ["a", "b", "c"] and jobs.stats().received == 3


def test_a_cancelled_receive_gives_its_messages_back(jobs):
    async def main():
        async with hf.AsyncClient() as client:
            queue = client.queue("jobs")
            await queue.stats()
            receive = asyncio.create_task(queue.receive(wait=60, lease=3600))
            await asyncio.sleep(0)
            receive.cancel()
            await queue.send("x")
            return await queue.receive(wait=60)

    assert [message.deliveries for message in asyncio.run(main())] == [1]


def test_a_blocked_loop_does_not_use_up_the_time_limit(jobs):
    async def main():
        async with hf.AsyncClient(timeout=4) as client:
            send = asyncio.create_task(client.queue("jobs").send("x"))
            await asyncio.sleep(0)
            time.sleep(4.5)
            await send

    asyncio.run(main())
    assert jobs.stats().ready == 1


def test_a_redelivery_begins_a_new_trace_with_a_link(jobs):
    exporter, provider, done = InMemorySpanExporter(), TracerProvider(), threading.Event()
    provider.add_span_processor(SimpleSpanProcessor(exporter))

    def handle(message):
        if message.deliveries == 1:
            raise hf.Later(0)
        done.set()

    with hf.Client(hooks=Tracing(provider)) as client:
        client.queue("jobs").send("x")
        client.queue("jobs").worker(handle)
        assert done.wait(PATIENCE)
    send, first, second = exporter.get_finished_spans()
    assert (send.name, first.name, first.attributes["messaging.system"]) == ("send jobs", "process jobs", "holdfast")
    assert first.parent.span_id == send.context.span_id and first.status.is_ok
    assert second.parent is None and second.links[0].context.span_id == send.context.span_id


def test_topics_hold_timers_and_prepared_messages(holdfast, jobs):
    orders = holdfast.client.topic("orders")
    orders.create()
    for key in "moved", "cancelled":
        orders.publish_when_due(key, key=key, delay=3600, attributes={"amount": 200})
    kept, dropped = (orders.prepare(body, attributes={"amount": 200}) for body in ("kept", "dropped"))
    orders.subscribe("jobs", where="amount > 100")
    orders.publish("small", attributes={"amount": 1})
    assert jobs.stats().sent == 0

    orders.commit(kept)
    orders.rollback(dropped)
    with pytest.raises(hf.AlreadyDecided):
        orders.commit(dropped)
    assert orders.cancel(key="cancelled") == orders.reschedule(key="moved", delay=0) == 1
    assert [jobs.receive(wait=60)[0].text() for _ in range(2)] == ["kept", "moved"]

    holdfast.client.ops.topic_set(topic="orders", check_after=timedelta(0))
    forgotten = orders.prepare("forgotten")
    assert [message.id for message in orders.check(max=5, wait=60)] == [forgotten]


def test_push_target(holdfast, jobs):
    jobs.set_push("http://127.0.0.1:9/jobs", timeout=5, breaker=False)
    assert holdfast.client.ops.push_list().targets[0].attributes["timeout"] == 5000
    jobs.remove_push()
    assert not holdfast.client.ops.push_list().targets


def test_a_producer_that_slept_for_an_hour_begins_a_new_session(holdfast, jobs, monkeypatch):
    """The cluster has forgotten the old one, in which a repeated send would have an unknown outcome."""
    producer, sessions, now = holdfast.client._runner.thread().engine._producer, [], time.time()
    for slept in 0, 60, 3660:
        monkeypatch.setattr(time, "time", lambda slept=slept: now + slept)
        jobs.send("x")
        sessions.append(producer._session.id)
    assert sessions[0] == sessions[1] != sessions[2]
