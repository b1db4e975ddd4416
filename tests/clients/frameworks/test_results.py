"""Celery with Holdfast as its broker and its result backend."""

import os
import pickle
import re
import time
import uuid
from contextlib import contextmanager, suppress
from datetime import timedelta
from pathlib import Path
from statistics import median
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from celery import Celery, chord, group
from celery.app.task import Context
from celery.app.trace import build_tracer
from celery.exceptions import ChordError, TimeoutError, WorkerLostError
from conftest import CELERY, await_stats, blocks, kill_leader, start_workers
from holdfast_client import Client, Outgoing
from holdfast_client.celery._reserve import send_as_worker
from holdfast_client.celery._waiting import running_task
from holdfast_client.errors import AccessDenied, QueueFull
from holdfast_client.records import ModifyKind, PauseMode, SendEntry
from kombu.exceptions import EncodeError, OperationalError
from support import PATIENCE, TIMING, local_cluster, node_metrics, until


@pytest.fixture
def app(app, programs):
    setting = blocks("celery.md", "python")[2]
    exec(setting, {"app": app})
    (programs.folder / "settings").write_text(setting + "app.conf.result_chord_retry_interval = 0.2\n")
    return app


def configure(programs, settings):
    with (programs.folder / "settings").open("a") as file:
        file.write(f"app.conf.update({settings})\n")


def test_a_channel_does_not_look_like_that_of_redis(app):
    with app.connection() as connection:
        assert not hasattr(connection.channel(), "client")


def test_results_are_replaced_forgotten_and_expire_without_being_ready(app, client, prefix):
    backend, stored, name = app.backend, client.queue(f"{prefix}/results/celery"), "ü" * 200
    with pytest.raises(TimeoutError):
        app.AsyncResult(name).get(timeout=0.05)
    backend.mark_as_started(name)
    backend.mark_as_done(name, [1])
    assert pickle.loads(pickle.dumps(backend)).get_result(name) == [1]
    await_stats(stored, scheduled=1, ready=0)
    backend.forget(name)
    backend.expires = 0.1
    backend.mark_as_done("brief", 1)
    await_stats(stored, scheduled=0, ready=0, expired=1)
    assert backend.get_state(name) == backend.get_state("brief") == "PENDING"


@pytest.mark.parametrize("final", ["SUCCESS", "FAILURE"])
def test_a_late_retry_state_does_not_hide_the_result(app, monkeypatch, final):
    backend = app.backend
    backend.mark_as_started("1")
    backend.mark_as_retry("1", ValueError())
    before = backend.get_task_meta("1")
    assert before["status"] == "RETRY"
    backend.store_result("1", ValueError() if final == "FAILURE" else "x" * (3 << 20), final)
    with monkeypatch.context() as patch:
        patch.setattr(backend, "_get_task_meta_for", lambda _: before)  # it read before the next attempt ended
        backend.mark_as_retry("1", ValueError())
    assert backend.get_state("1") == final
    backend.forget("1")
    assert backend.get_state("1") == "PENDING"


def test_a_recovered_state_does_not_hide_a_later_one(app, client, prefix):
    app.backend.store_result("1", None, "NEW")
    client.queue(f"{prefix}/results/celery").send(json={"status": "OLD"}, key="celery-task-meta-1", delay=3600)
    assert app.backend.get_state("1") == "NEW"


@pytest.mark.slow
def test_a_chord_outlasts_the_results_of_its_members(app, programs, client, prefix):
    with (programs.folder / "settings").open("a") as settings:
        settings.write("app.conf.result_expires = 0.1")
    members = [app.signature("add", [1]), app.signature("note", ["slow"], {"gate": "open"})]
    chord(members)(app.signature("note", ["body"], immutable=True))
    app.backend.mark_as_done("other", 1)
    start_workers(programs, "prefork")
    await_stats(stored := client.queue(f"{prefix}/results/celery"), expired=1)
    (programs.folder / "open").touch()
    assert programs.notes(2) == ["slow", "body"]
    await_stats(stored, scheduled=2)  # "other", and the marker of the chord's end


@pytest.mark.slow
@pytest.mark.parametrize("nested", [False, True])
def test_a_poll_that_runs_twice_starts_the_body_once(app, programs, queue, nested):
    body = app.signature("note", ["body"], immutable=True)
    chord([app.signature("add", [1])])(chord([app.signature("add")], body) if nested else body)
    await_stats(queue, ready=2)
    for message in queue.receive(max=2, lease=0.1):
        if message.attributes["task"] == "celery.chord_unlock":
            queue.send(message.body)  # as if its worker had died before the ack
    start_workers(programs, "prefork")
    await_stats(queue, ready=0, leased=0, scheduled=0)
    assert programs.notes() == ["body"]


def test_chords_in_workflows_sleep_until_their_last_member_ends(app, programs, queue, client, prefix):
    """No check is due by itself during this test, so each of them was woken."""

    def call(name, *args, **options):
        return app.signature(name, args, **options)

    crowd(queue)
    configure(programs, "task_annotations={'*': {'max_retries': 0}}")
    app.conf.task_annotations = {"*": {"expires": 0.001}}
    waiting = chord([call("add", 1), call("add", 2, queue="later")])(call("add"))
    revoked = chord([call("add", queue="never")])(call("add"))
    inner = chord([call("add", 1), call("fail", "declined")], call("add"))
    failing = chord([call("add", 1), inner])(call("add"))
    revoked.revoke()
    start_workers(programs, "prefork")
    assert isinstance(failing.get(PATIENCE, propagate=False), ChordError)
    until(lambda: revoked.state == "REVOKED")
    await_stats(queue, scheduled=1001, ready=0, leased=0)
    [member] = client.queue(f"{prefix}/later").receive()
    wake_check(client, queue, waiting)
    await_stats(queue, scheduled=1001, ready=0, leased=0)
    queue.send(member.body)
    assert waiting.get(PATIENCE) == 3
    await_stats(queue, scheduled=1000, ready=0, leased=0)


@pytest.mark.slow
@pytest.mark.parametrize("expires", [86400, 0.001])
def test_a_check_that_returns_after_its_chord_has_ended_does_nothing(app, programs, queue, client, expires):
    configure(programs, f"result_expires={expires}")
    queue.create(dedup_window=0)
    result = chord([app.signature("note", ["member"])])(app.signature("note", ["body"], immutable=True))
    [check] = client.ops.get(queue=queue.name, key=f"chord/{result.parent.id}").messages
    [worker] = start_workers(programs, "solo")
    programs.notes(2)
    programs.stop(worker)
    queue.send(check.body)
    start_workers(programs, "solo")
    await_stats(queue, ready=0, leased=0, scheduled=0)
    assert programs.notes() == ["member", "body"]


@pytest.mark.slow
def test_a_chord_that_reuses_the_ids_of_its_members_waits_for_their_new_results(app, programs, queue, client, prefix):
    def start(number, **options):
        return chord([app.signature("add", [number], task_id=name, **options) for name in "ab"])(app.signature("add"))

    crowd(queue)
    start_workers(programs, "solo")
    assert start(1).get(PATIENCE) == 2
    again = start(100, queue="later")
    wake_check(client, queue, again)
    until(lambda: queue.stats().acked_total >= 5, "the check")
    for member in client.queue(f"{prefix}/later").receive(max=2):
        queue.send(member.body)
    assert again.get(PATIENCE) == 200


@pytest.mark.parametrize("stores_result", [True, False])
def test_a_member_that_dies_before_the_wake_up_delays_its_chord_by_a_minute(
    app, queue, client, monkeypatch, stores_result
):
    crowd(queue)
    result = chord([app.signature("add", task_id="member")])(body := app.signature("add"))
    monkeypatch.setattr(app.backend.chords, "member_ended", Mock(side_effect=SystemExit))
    with pytest.raises(SystemExit):
        app.backend.mark_as_done("member", 1, Context(id="member", chord=body), store_result=stores_result)
    [check] = client.ops.get(queue=queue.name, key=f"chord/{result.parent.id}").messages
    assert check.next_visible_at.timestamp() < time.time() + 65


def test_a_check_that_starts_a_chord_twice_keeps_the_results_of_its_members(app, monkeypatch):
    check = SimpleNamespace(name="celery.chord_unlock", request=Context(id="check"))
    monkeypatch.setattr("holdfast_client.celery._chords.running_task", lambda: check)
    for state in "PENDING", "SUCCESS":  # The first result is that of an earlier chord.
        app.backend.mark_as_done("member", 1)
        app.backend.apply_chord(("group", [app.AsyncResult("member")]), app.signature("add"))
        assert app.backend.get_state("member") == state


def test_a_chord_whose_check_is_rejected_leaves_no_tokens(app, queue, client, prefix):
    queue.create(max_message_bytes=4096)
    with pytest.raises(Exception, match="4096"):
        chord([app.signature("add") for _ in range(300)])(app.signature("add"))
    assert client.queue(f"{prefix}/results/celery").stats().scheduled == 0


@pytest.mark.slow
def test_a_chord_of_60000_members_finishes(app, programs, client, prefix):
    """The test stores the members' results itself, because running them would take many minutes."""
    backend, stored = app.backend, client.queue(f"{prefix}/results/celery")
    ids, body = [str(uuid.uuid4()) for _ in range(60_000)], app.signature("add")
    result = body.freeze()
    backend.apply_chord(("large", [app.AsyncResult(one) for one in ids]), body)
    value = backend.encode({"status": "SUCCESS", "result": 1})
    for first in range(0, len(ids), 1000):
        stored.send_batch(Outgoing(value, key=f"celery-task-meta-{one}", delay=86400) for one in ids[first:][:1000])
    start_workers(programs, "solo")
    assert result.get(5 * PATIENCE) == len(ids)
    await_stats(stored, scheduled=len(ids) + 2)  # with the body's result, and the marker of the chord's end


def crowd(queue):
    """With this many scheduled messages, a check sleeps for more than an hour."""
    queue.create()
    queue.send_batch(Outgoing("another chord", delay=86400) for _ in range(1000))


def wake_check(client, queue, result):
    [check] = client.ops.get(queue=queue.name, key=f"chord/{result.parent.id}").messages
    client.ops.modify(queue=queue.name, kind=ModifyKind.RESCHEDULE, id=check.id, delay=timedelta())


@pytest.mark.slow
def test_a_redelivered_check_that_finds_no_tokens_keeps_its_chord(app, programs, queue, client, prefix):
    crowd(queue)
    result = chord([app.signature("add", [1], queue="later")])(app.signature("add"))
    client.ops.queue_delete(queue=f"{prefix}/results/celery", force=True)
    wake_check(client, queue, result)
    assert queue.receive(lease=0.1)  # by a worker that is killed
    start_workers(programs, "solo")
    until(lambda: queue.stats().acked_total)
    queue.send(client.queue(f"{prefix}/later").receive()[0].body)
    assert result.get(PATIENCE) == 1


@pytest.mark.slow
def test_a_check_releases_the_tokens_that_members_left_behind(app, programs, queue, client, prefix):
    crowd(queue)
    result = chord([app.signature("add", queue="never"), app.signature("add", [2], queue="later")])(
        app.signature("add")
    )
    member = result.parent[0].id
    app.backend.mark_as_done(member, 1, request=Context(id=member))  # like an old worker, this keeps the token
    wake_check(client, queue, result)
    start_workers(programs, "solo")
    await_stats(queue, acked_total=1)
    queue.send(client.queue(f"{prefix}/later").receive()[0].body)
    assert result.get(PATIENCE) == 3


@pytest.mark.slow
def test_a_member_that_stores_its_own_state_wakes_the_check(app, programs, queue):
    crowd(queue)
    result = chord([app.signature("own_state", [7])])(app.signature("add"))
    start_workers(programs, "solo")
    assert result.get(PATIENCE) == 7


@pytest.mark.slow
def test_a_producer_that_may_not_store_results_starts_a_chord(app, programs, queue, monkeypatch):
    crowd(queue)
    monkeypatch.setattr(app.backend._store, "put_all", Mock(side_effect=AccessDenied("no right to send")))
    result = chord([app.signature("add", [1])])(app.signature("add"))
    start_workers(programs, "solo")
    assert result.get(PATIENCE) == 1


@pytest.mark.slow
def test_a_chord_whose_member_is_lost_fails_in_the_end(app, programs, monkeypatch):
    long_ago = time.time() - 31 * 86400
    with monkeypatch.context() as patch:
        patch.setattr("holdfast_client.celery._chords.time", SimpleNamespace(time=lambda: long_ago))
        result = chord([app.signature("add", queue="never")])(app.signature("add"))
    start_workers(programs, "solo")
    assert "has not ended within 31 days" in str(result.get(PATIENCE, propagate=False))


@pytest.mark.slow
@pytest.mark.parametrize("released_client", ["0.5.0"], indirect=True)
def test_workflows_of_release_050_mix_with_new_ones(app, programs, queue, released_client):
    programs.variables["PYTHONPATH"] = released_client
    send = "chord([add.s(1), add.s(2).set(queue='later')])(add.s()).id"
    old = programs.run("-c", f"from celery import chord; from celery_app import *; print({send})").split()[-1]
    [worker] = start_workers(programs, "solo")
    assert chord([app.signature("add", [1])])(app.signature("add", [1])).get(PATIENCE) == 2
    programs.stop(worker)
    del programs.variables["PYTHONPATH"]
    queue.send_batch(Outgoing("another chord", delay=86400) for _ in range(1000))
    [worker] = start_workers(programs, "solo")
    until(lambda: "Retry in" in worker.log(), "the takeover")
    programs.variables["PYTHONPATH"] = released_client  # this worker does not wake the check
    start_workers(programs, "solo", options=("--without-mingle", "-Qlater"))
    assert app.AsyncResult(old).get(PATIENCE) == 3


@pytest.mark.slow
def test_workflows_pass_through_a_named_exchange(app, programs):
    with (programs.folder / "settings").open("a") as settings:
        settings.write("app.conf.task_default_exchange_type = 'topic'")
    start_workers(programs, "prefork")
    assert (app.signature("add", [1]) | app.signature("add", [2]))().get(PATIENCE) == 3


@pytest.mark.slow
def test_workflows_continue_after_an_outage(app, programs):
    with (programs.folder / "settings").open("a") as settings:
        settings.write("app.conf.update(broker_connection_timeout=1, broker_transport_options={'timeout': 3})")
    gated, last = (app.signature("note", [text], {"gate": "open"}, immutable=True) for text in ("first", "last"))
    [worker] = start_workers(programs, "prefork")
    first = (gated.clone() | last.clone())().parent
    [member] = chord([gated.clone().set(ignore_result=True)])(last.clone()).parent.results
    programs.notes(2)
    for node in "123":
        local_cluster("kill", node)
    try:
        (programs.folder / "open").touch()
        for task in first, member:
            until(lambda task=task: any(f"{task.id}] {word}" in worker.log() for word in ("waits", "raised")))
    finally:
        for node in "123":
            local_cluster("start-node", node)
    assert programs.notes(4) == ["first", "first", "last", "last"]


def store_bytes():
    with suppress(OSError):  # a node is still starting
        return max(map(int, re.findall(r"^holdfast_store_bytes (\d+)", node_metrics(), re.MULTILINE)))


@contextmanager
def quota(client, size):
    def restart(text):
        flags.write_text(text)
        for node in "123":
            local_cluster("kill", node)
            local_cluster("start-node", node)
        client.ops.queue_list(limit=1)  # waits for a leader

    flags = Path(os.environ["CLUSTER_DIR"], "settings")
    usual = flags.read_text()
    try:
        restart(usual + f"flag=--quota-bytes={size}\n")
        yield
    finally:
        restart(usual)


@pytest.mark.slow
def test_a_worker_that_is_killed_in_a_full_cluster_loses_no_result_and_no_next_step(app, programs, queue, client):
    result = (app.signature("add", [1]) | app.signature("add", [2], queue="next"))()
    with quota(client, max(until(store_bytes) - (8 << 20), 1)):
        [worker] = start_workers(programs, "prefork")
        await_stats(queue, acked_total=1)
        programs.kill(worker)
        assert result.parent.state == "SUCCESS"
        start_workers(programs, "solo", options=("--without-mingle", "-Qnext"))
        assert result.get(PATIENCE) == 3


@pytest.mark.slow
def test_a_task_waits_unacked_when_the_reserve_is_used_up(app, programs, queue, client, prefix):
    configure(programs, "broker_transport_options={'timeout': 1}")
    ballast = client.queue(f"{prefix}/ballast")
    ballast.create(max_message_bytes=1 << 20)
    before = until(store_bytes)
    ballast_mib = 96  # A queue without a backlog may exceed a small quota by 64 MiB.
    for _ in range(ballast_mib):
        ballast.send(bytes(1 << 20))
    result = (app.signature("note", ["began"], {"gate": "open"}) | app.signature("add", [3], immutable=True))()
    [worker] = start_workers(programs, "prefork")
    programs.notes(1)
    # The size is read again, because the data of earlier tests may have been swept meanwhile.
    with quota(client, max(until(store_bytes) - (ballast_mib << 20), 1)):
        (programs.folder / "open").touch()
        until(lambda: re.search(rf"{result.parent.id}\] waits.*quota-bytes", worker.log()), "the rejection")
        assert queue.stats().acked_total == 0
        client.ops.queue_delete(queue=ballast.name, force=True)
        assert result.get(PATIENCE) == 3
        until(lambda: store_bytes() < before + (4 << 20), "the sweep")


def test_a_task_that_is_called_directly_sends_on_behalf_of_its_caller():
    local = Celery(set_as_current=False)

    @local.task(shared=False)
    def inner():
        return running_task().request.id

    @local.task(shared=False)
    def outer():
        return inner(), inner.apply().result

    run_as_a_worker = build_tracer(outer.name, local.tasks[outer.name], app=local)
    assert run_as_a_worker("job", (), {}, {"id": "job"}).retval == ("job", "job")
    assert running_task() is None


@pytest.mark.parametrize("sender", [Context(), None], ids=["task", "thread"])
def test_a_worker_that_has_waited_in_vain_overfills_the_queue_of_another(client, prefix, sender):
    """The conformance suite tests the bound of the allowance, which these sends share with the client's handlers."""
    full = client.queue(f"{prefix}/full")
    full.create(max_messages=1)
    full.send("first")
    with Client(timeout=2 if TIMING else 6) as impatient:
        send_as_worker(sender, lambda: impatient.queue(full.name).send("second"))
        with pytest.raises(QueueFull):
            impatient.queue(full.name).send("of a producer")
    assert full.stats().ready == 2


@pytest.mark.slow
@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_a_new_worker_drains_the_workflows_that_filled_the_cluster(app, programs, queue, client, pool):
    app.conf.update(broker_transport_options={"timeout": 3}, task_publish_retry=False)
    text, results = "x" * 20_000, []
    total = chord([app.signature("length", [text]) for _ in range(10)])(app.signature("add"))
    with quota(client, until(store_bytes) + (3 << 20)):
        client.ops.pause(queue=queue.name, mode=PauseMode.RECEIVE)  # nothing makes room before the worker is ready
        with pytest.raises(OperationalError, match="quota-bytes"):
            while True:
                results.append((app.signature("length", [text]) | app.signature("add", [1]))())
        [worker] = start_workers(programs, pool, options=("-E",))
        until(lambda: app.control.ping(limit=1))
        client.ops.pause(queue=queue.name, mode=PauseMode.NONE)
        assert {result.get(PATIENCE) for result in results} == {len(text) + 1}
        assert total.get(PATIENCE) == 10 * len(text)
        programs.stop(worker)


@pytest.mark.slow
@pytest.mark.parametrize("obstacle", ["pause", "limit"])
def test_workflows_wait_for_a_queue_that_rejects_sends(app, programs, client, prefix, obstacle):
    """With a timeout of 1 s, a few seconds are as long as minutes. HOLDFAST_PAUSE sets a real duration."""
    seconds, following = float(os.environ.get("HOLDFAST_PAUSE", 0)), client.queue(f"{prefix}/next")
    if not seconds:
        configure(programs, "broker_transport_options={'timeout': 1}")
    following.create(max_messages=1)
    if obstacle == "pause":
        client.ops.pause(queue=following.name, mode=PauseMode.BOTH)
    else:
        following.send("in the way")
        for _ in range(4):  # A worker may exceed the limit by 1,024 messages, so that room is taken too.
            client.ops.send(
                queue=following.name, entries=[SendEntry(body=b"", delay=timedelta(hours=1))] * 256, overfill=True
            )
    [worker] = start_workers(programs, "prefork")
    result = (app.signature("add", [1]) | app.signature("add", [2], queue="next"))()
    until(lambda: worker.log().count(f"{result.parent.id}] waits") >= 2 or result.parent.ready(), patience=5 * PATIENCE)
    time.sleep(seconds)
    assert not result.parent.ready()
    client.ops.pause(queue=following.name, mode=PauseMode.NONE)
    following.set(max_messages=0)
    start_workers(programs, "solo", options=("--without-mingle", "-Qnext"))
    assert result.get(PATIENCE) == 3


@pytest.mark.slow
@pytest.mark.parametrize("exchange", [False, True])
def test_workflows_pass_through_their_own_full_queue(app, programs, queue, exchange):
    if exchange:  # the first steps arrive directly, so no routing key names the queue
        configure(programs, "task_default_exchange_type='topic', task_default_routing_key='step'")
    queue.create(max_messages=4)
    results = [(app.signature("add", [number]) | app.signature("add", [1]))() for number in range(4)]
    start_workers(programs, "prefork")
    assert [result.get(PATIENCE) for result in results] == [1, 2, 3, 4]


def test_a_report_of_the_settings_has_no_secret(app):
    app.conf.result_backend = "holdfast://ann:s3cret@a,b,c/shop"
    assert "s3cret" not in app.backend.as_uri() + app.bugreport()


@pytest.mark.slow
def test_workflows_finish_and_every_task_gets_a_final_state(app, programs, queue):
    def call(name, *args, **options):
        return app.signature(name, args, **options)

    queue.create(max_failures=2)
    revoked = call("add", 1).apply_async(countdown=600)
    revoked.revoke()
    seen = []
    with app.connection() as connection:
        events = app.events.Receiver(
            connection, handlers={"*": lambda one: seen.append((one["type"], one.get("uuid")))}
        )
        with events.consumer_context(wakeup=False) as (listener, _, _):
            start_workers(programs, "prefork", options=("--without-mingle", "-E"))
            killer = chord([call("add", 1), call("crash")], call("add").on_error(call("errback")))()
            while not {("task-revoked", revoked.id), ("task-failed", killer.parent[1].id)} <= set(seen):
                listener.drain_events(timeout=PATIENCE)
                assert len(seen) < 100 * PATIENCE
    assert isinstance(killer.get(PATIENCE, propagate=False), ChordError)
    assert isinstance(killer.parent[1].result, WorkerLostError) and revoked.state == "REVOKED"
    members = group(call("add", number, ignore_result=bool(number)) for number in range(3))
    assert (call("add", 1) | call("add", 2) | members | call("add"))().get(PATIENCE) == 12
    with pytest.raises(EncodeError, match="too large.*4194304"):
        call("large").delay().get(PATIENCE)
    with pytest.raises(ValueError, match="declined"):
        call("fail", "declined").delay().get(PATIENCE)
    assert programs.notes() == ["errback ChordError"]


@pytest.mark.slow
@pytest.mark.parametrize("moves", [False, True])
def test_a_task_that_killed_its_worker_is_reported_once(app, programs, queue, client, prefix, moves):
    client.queue(f"{prefix}/dead").create()
    queue.create(lease=1, max_failures=1, dead_letter=f"{prefix}/dead" if moves else "")
    result = app.send_task("crash", link_error=app.signature("errback"))
    programs.run(*CELERY, "worker", "-Psolo", "--without-mingle", code=-9)
    await_stats(queue, dead=1)
    workers = start_workers(programs, "prefork", "threads")
    assert isinstance(result.get(PATIENCE, propagate=False), WorkerLostError)
    for worker in workers:
        programs.stop(worker)
    later = app.send_task("crash")
    queue.receive()
    await_stats(queue, dead=2)
    start_workers(programs, "solo")
    assert isinstance(later.get(PATIENCE, propagate=False), WorkerLostError)
    await_stats(queue, dead=2)
    assert programs.notes() == ["errback WorkerLostError"]
    assert len(client.ops.failed_list(queue=queue.name, last_error="lease_expired").messages) == 2


@pytest.mark.slow
def test_an_exception_that_is_too_large_still_ends_its_task(app):
    app.backend.mark_as_failure("1", ValueError("x" * (5 << 20)))
    assert "too large" in str(app.AsyncResult("1").result)


@pytest.mark.slow
def test_a_chord_of_1000_finishes_once_across_a_failover(app, programs, queue):
    members = [app.signature("note", [str(n)], {"gate": "open" if n >= 500 else None}) for n in range(1000)]
    result = chord(members)(app.signature("note", ["body"], immutable=True) | app.signature("add", [7], immutable=True))
    start_workers(programs, "prefork", "threads")
    programs.notes(400)
    (programs.folder / "open").touch()
    kill_leader()
    assert result.get(PATIENCE) == 7
    await_stats(queue, ready=0, leased=0, scheduled=0)
    assert sorted(programs.notes()) == sorted([*map(str, range(1000)), "body"])


@pytest.mark.slow
def test_reads_are_fast_among_a_million_results(app, programs, client, prefix):
    backend, stored, ids = app.backend, client.queue(f"{prefix}/results/celery"), []
    backend.mark_as_done("first", 1)
    value = backend.get(backend.get_key_for_task("first"))
    for _ in range(1000):
        keys = [f"celery-task-meta-{uuid.uuid4()}" for _ in range(1000)]
        stored.send_batch(Outgoing(value, key=key, dedup_id=key, delay=86400, ttl=0.001) for key in keys)
        ids.append(keys[0][-36:])
    await_stats(stored, scheduled=1_000_001)
    reads = []
    for task_id in ids:
        start = time.monotonic()
        assert app.AsyncResult(task_id).result == 1
        reads.append(time.monotonic() - start)
    start_workers(programs, "prefork")
    lags = [-app.send_task("now", [step / 20]).get(PATIENCE) + time.time() for step in range(21)][1:]
    print(
        f"read: median {median(reads) * 1e3:.2f} ms; get(): median {median(lags) * 1e3:.0f}, max {max(lags) * 1e3:.0f}"
    )
    client.ops.queue_delete(queue=stored.name, force=True)
    assert not TIMING or (median(reads) < 0.005 and max(lags) < 0.1)


@pytest.mark.slow
def test_workers_and_tasks_of_release_040_mix_with_new_ones(app, programs, queue, released_client):
    """Release 0.4.0 has no result backend."""
    (programs.folder / "settings").unlink()
    programs.variables["PYTHONPATH"] = released_client
    send = "from celery_app import *\nfor n in range(20): note.apply_async([f'old {n}'], {'gate': 'open'}, countdown=n % 2)"
    programs.run("-c", f"assert not hasattr(__import__('holdfast_client.celery').celery, '_options')\n{send}")
    app.send_task("note", ["revoked"], countdown=600).revoke()
    [old] = start_workers(programs, "prefork")
    programs.await_log(old, "Discarding revoked task")
    del programs.variables["PYTHONPATH"]
    start_workers(programs, "prefork")
    programs.notes(4)  # two on each worker
    (programs.folder / "open").touch()
    for number in range(20):
        app.send_task("note", [f"new {number}"], {"gate": "later"})
    until(lambda: sum(note.startswith("new") for note in programs.notes()) == 4)
    (programs.folder / "later").touch()
    await_stats(queue, acked_total=41, failed=0)
    assert sorted(programs.notes()) == sorted(f"{age} {n}" for age in ("old", "new") for n in range(20))
