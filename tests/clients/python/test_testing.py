"""The helpers for users' tests."""

import asyncio
import os
import signal
import threading
import time
from unittest import mock

import holdfast_client as hf
import pytest
from holdfast_client.testing import Server, make_async_message, make_message, result_of

SHOP_TEST = """
import asyncio, os, subprocess, sys
import holdfast_client as hf

connected, unused, tasks = hf.Client().queue("mail"), hf.Client(tls=True).queue("mail"), hf.AsyncClient().queue("mail")
loop = asyncio.new_event_loop()
connected.send("at import")
loop.run_until_complete(tasks.stats())
worker = hf.Client().queue("idle").worker(print)
explicit = hf.Client(os.environ["HOLDFAST_CLUSTER"]).queue("mail")
os.environ.update(HOLDFAST_TLS="1", HOLDFAST_TOKEN="secret")
with_variables = hf.Client().queue("mail")

def check(holdfast):
    assert not worker.running
    connected.create()
    for queue in connected, unused, with_variables, hf.Client().queue("mail"):
        queue.send("x")
    loop.run_until_complete(tasks.send("x"))
    subprocess.run([sys.executable, "-c", "import holdfast_client as h; h.Client().queue('mail').send('x')"], check=True)
    assert (holdfast.client.queue("mail").stats().ready, explicit.stats().ready) == (6, 1)

def test_first(holdfast):
    check(holdfast)

def test_second(holdfast):
    check(holdfast)

def test_afterwards():
    assert connected.stats().ready == 1 and os.environ["HOLDFAST_TLS"] == "1"
"""


def test_the_fixture_redirects_every_client_without_an_address(holdfast, run, tmp_path):
    """The outer fixture plays the real cluster."""
    for name in "mail", "idle":
        holdfast.client.queue(name).create()
    (tmp_path / "test_shop.py").write_text(SHOP_TEST)
    plugin = ["-p", "holdfast_client._pytest_plugin"]
    arguments = ["-m", "pytest", "-q", "-p", "no:cacheprovider", *plugin, tmp_path / "test_shop.py"]
    run(arguments, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1").ends()
    assert holdfast.client.queue("mail").stats().sent == 1


def test_a_server_redirects_without_pytest(monkeypatch):
    monkeypatch.setenv("HOLDFAST_CLUSTER", "127.0.0.1:1")
    with hf.Client() as client, Server() as first, Server() as second:
        client.queue("mail").create()
        assert (first.client.queue("mail").create(), second.client.queue("mail").create()) == (False, True)
    assert os.environ["HOLDFAST_CLUSTER"] == "127.0.0.1:1"


def test_a_strict_drain_raises_unexpected_errors(holdfast, drain):
    def handle(message):
        if message.text() == "reject":
            raise hf.Reject("as planned")
        pytest.fail("a false assertion")

    jobs = holdfast.client.queue("jobs")
    jobs.create(retry_initial=0)
    jobs.send("reject")
    drain(handle, strict=True)
    jobs.send("bug")
    with pytest.raises(pytest.fail.Exception, match="a false assertion"):
        drain(handle, strict=True)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_bundle_drains_with_added_parts_and_its_final_job(holdfast, is_async):
    imports, rows = holdfast.client.queue("imports"), holdfast.client.queue("rows")
    imports.create()
    rows.create()
    bundle, counts = imports.bundle("import"), []
    bundle.open()
    rows.send("folder", bundle=bundle)
    bundle.close("final")

    def added(message):
        return [hf.Outgoing("file", bundle=message.bundle)] if message.text() == "folder" else []

    async def expand(message):
        await message.finish(send=added(message))

    handlers = {"imports": lambda job: counts.append(job.bundle_counts), "rows": lambda m: m.finish(send=added(m))}
    if is_async:
        status = asyncio.run(holdfast.drain_bundle_async(bundle, handlers | {"rows": expand}, strict=True))
    else:
        status = holdfast.drain_bundle(bundle, handlers, strict=True)
    assert (status.state, counts) == (hf.BundleState.FINISHED, [hf.BundleCounts("import", 2, 0, 0)])
    with pytest.raises(TypeError, match="not a name"):
        rows.send("x", bundle="import")


def test_drain_runs_the_handler_on_the_callers_thread(holdfast, jobs):
    threads = []
    jobs.send_batch(["one", "two"])
    holdfast.drain("jobs", lambda _: threads.append(threading.current_thread()))
    assert threads == [threading.current_thread()] * 2 and jobs.stats().acked_total == 2


def test_a_handler_can_start_an_event_loop_although_the_test_runs_one(holdfast, jobs):
    async def test():
        holdfast.drain("jobs", lambda _: asyncio.run(asyncio.sleep(0)), strict=True)

    jobs.send("x")
    asyncio.run(test())
    assert jobs.stats().acked_total == 1


@pytest.mark.parametrize("handler", [lambda message: message.cancelled.wait(), lambda _: time.sleep(3600)])
def test_the_timeout_of_drain_ends_a_handler_that_hangs(holdfast, jobs, handler):
    jobs.send("x")
    with pytest.raises(TimeoutError):
        holdfast.drain("jobs", handler, timeout=1)
    assert jobs.stats().acked_total == 0


def test_ctrl_c_in_a_handler_ends_drain(holdfast, jobs):
    def handle(_):
        raise KeyboardInterrupt

    jobs.send("x")
    with pytest.raises(KeyboardInterrupt):
        holdfast.drain("jobs", handle)


def test_a_time_limit_of_the_test_ends_drain_inside_a_handler(holdfast, jobs):
    """pytest-timeout raises its failure from a signal handler."""
    previous = signal.signal(signal.SIGUSR1, lambda *_: pytest.fail("the test took too long"))
    jobs.send("x")
    try:
        with pytest.raises(pytest.fail.Exception, match="too long"):
            holdfast.drain("jobs", lambda _: signal.raise_signal(signal.SIGUSR1))
    finally:
        signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize("name", ["Thread", "Timer"])
def test_drain_works_while_the_test_mocks_the_threads_of_its_handler(holdfast, jobs, name):
    jobs.send("x")
    with mock.patch.object(threading, name) as mocked:
        holdfast.drain("jobs", lambda _: mocked().start(), strict=True)
    mocked.assert_called_once_with()


def test_a_reset_leaves_nothing_but_the_definitions(holdfast):
    client = holdfast.client
    jobs, imports, events = client.queue("jobs"), client.queue("imports"), client.topic("events")
    jobs.create(keep_finished=3600)
    imports.create()
    events.create()
    events.subscribe("jobs", filter="a")
    client.ops.topic_set(topic="events", check_max=3)
    [original] = client.ops.topic_show(topic="events").topics
    for _ in range(3):
        jobs.send("done", dedup_id="same")
        holdfast.drain("jobs", lambda _: None)
        events.publish("leased", tag="a", dedup_id="same")
        events.publish("filtered", tag="b")
        assert [message.text() for message in jobs.receive(max=10)] == ["leased"]
        assert len(jobs.finished()) == 1
        events.publish_when_due("timer", delay=3600)
        events.prepare("undecided")
        bundle = imports.bundle("import")
        assert bundle.open()
        jobs.send("part", bundle=bundle, delay=3600)
        bundle.close("final")
        client.ops.pause(queue="jobs", mode=hf.records.PauseMode.BOTH)

        holdfast.reset()
        for stats in jobs.stats(), imports.stats():
            assert (stats.ready, stats.leased, stats.scheduled, stats.finished, stats.paused) == (0, 0, 0, 0, 0)
        [topic] = client.ops.topic_show(topic="events").topics
        assert (topic.scheduled, topic.undecided, imports.bundles()) == (0, 0, [])
        for setting in "check_after", "check_interval", "check_max", "access", "dedup_window":
            assert getattr(topic, setting) == getattr(original, setting)


SHARED_NODE_TEST = """
import holdfast_client as hf, pytest

mail = hf.Client().queue("mail")
mail.ensure()

@pytest.mark.parametrize("number", range(100))
def test_alone(holdfast, number):
    seen = []
    mail.send(str(number), dedup_id="same")
    holdfast.drain("mail", lambda message: seen.append(message.text()))
    assert seen == [str(number)]
    mail.send("left behind")
    if number == 50:
        mail.worker(print)
        holdfast.client.close()
"""


def test_tests_that_share_a_node_do_not_see_each_other(run, tmp_path):
    (tmp_path / "test_shop.py").write_text(SHARED_NODE_TEST)
    run(["-m", "pytest", "-q", "-o", "holdfast_scope=session", tmp_path / "test_shop.py"]).ends()


def test_a_made_up_message_needs_no_server():
    message = make_message(json={"to": "ann"}, key="k", tag="t", queue="mail", failures=2, last_try=True)
    assert (message.json(), message.keys, message.tag, message.queue) == ({"to": "ann"}, ["k"], "t", "mail")
    assert (message.deliveries, message.last_try, message.details.failures) == (3, True, 2)
    message.set_progress("half")
    message.set_result("done")
    assert result_of(message) == b"done" and not message.cancelled.is_set()
    with pytest.raises(RuntimeError, match="has no server"):
        message.finish()
    with pytest.raises(RuntimeError, match="has no server"):
        asyncio.run(make_async_message("x").ack())


@pytest.mark.parametrize("ms", [253402300800000, 2**63 - 1, -(2**63)])
def test_a_time_that_python_cannot_represent_is_an_error_of_the_client(ms):
    with pytest.raises(hf.HoldfastError, match=str(ms)) as caught:
        hf.records.SendEntry.decode({12: ms})
    assert isinstance(caught.value, OverflowError)  # which programs may catch


def test_a_duration_that_python_cannot_represent_is_an_error_of_the_client():
    with pytest.raises(hf.TimeOutOfRange, match=str(2**62)):
        hf.records.QueueInfo.decode({77: 2**62})
