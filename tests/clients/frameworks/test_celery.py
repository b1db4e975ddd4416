"""Celery with real workers."""

import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from celery import Celery, chord
from celery.exceptions import ChordError
from conftest import CELERY, await_stats, blocks, expect_one_entry_for_each_job, kill_leader, start_workers
from support import PATIENCE, until


def test_the_page(programs, client):
    module, calls, *_ = blocks("celery.md", "python")
    (programs.folder / "shop.py").write_text(module.replace("127.0.0.1:7400", os.environ["HOLDFAST_CLUSTER"]))
    work, ping, dry_run, schedule = (["-m", *line.split()] for line in "".join(blocks("celery.md", "sh")).splitlines())
    programs.run("-c", calls)
    await_stats(client.queue("shop/celery"), sent=3, ready=2, scheduled=0)  # one is the notice of the revoke
    worker = programs.start(*work)
    programs.await_log(worker, "reminder for order 16")
    assert "pong" in programs.run(*ping, "--timeout", str(PATIENCE), "-d", f"celery@{os.uname().nodename}")
    programs.stop(worker)
    assert "would set beat:shop/morning" in programs.run(*dry_run)
    assert not client.ops.recur_list(queue="shop/celery").recurs
    programs.run(*schedule)
    assert [rule.cron for rule in client.ops.recur_list(queue="shop/celery").recurs] == ["30 8 * * *"]


def test_long_tasks_and_countdowns_outlast_the_lease_in_each_pool(app, programs, client, prefix):
    queues = {pool: client.queue(f"{prefix}/{pool}") for pool in ("prefork", "threads", "solo")}
    for pool, queue in queues.items():
        queue.create(lease=8)
        programs.start(*CELERY, "worker", "-c2", "-P", pool, "-n", pool, "-Q", pool, "--without-mingle")
        app.send_task("note", [f"long {pool}", 17], queue=pool)
        app.send_task("note", [f"delayed {pool}"], queue=pool, countdown=17)
        assert queue.stats().scheduled == 1
    for queue in queues.values():
        await_stats(queue, acked_total=2)
        assert queue.stats().received == 2
    assert len(programs.notes()) == 6


def test_rejected_tasks_become_failed_jobs_and_a_retry_waits_in_the_cluster(app, programs, queue, client):
    queue.create(max_failures=2)
    for name in "reject", "unknown", "crash":
        app.send_task(name, ignore_result=True)
    app.send_task("fail", ["declined"], ignore_result=True)
    queue.send("not an envelope")
    with app.producer_or_acquire() as producer:
        headers = {"task": "note", "id": "1"}
        producer.publish("{", routing_key="celery", content_type="application/json", headers=headers)
    start_workers(programs, "prefork", options=("--without-mingle", "--max-tasks-per-child=1"))
    assert app.send_task("second_try").get(timeout=PATIENCE) == [1, True]
    await_stats(queue, parked=6, acked_total=2, sent=8, leased=0)

    def final_errors():
        errors = {one.summary: one.last_error for one in client.ops.failed_list(queue=queue.name, by_error=True).errors}
        return len(errors) == 6 and "did not finish" not in str(errors) and errors

    errors = until(final_errors)
    assert ", in fail\n" in errors["ValueError: declined"]
    assert "WorkerLostError: Worker exited prematurely: signal 9 (SIGKILL)" in errors
    assert "NotRegistered: the worker does not know the task unknown" in errors


@pytest.mark.parametrize("serializer", ["json", "pickle", "msgpack"])
def test_a_task_that_is_revoked_without_a_worker_is_gone(app, queue, serializer):
    app.conf.task_serializer = serializer  # also for control commands
    leased = app.send_task("note")
    queue.receive(lease=600)  # by a worker that is dead
    ready, delayed, _ = app.send_task("note"), app.send_task("note", countdown=60), app.send_task("note")
    app.control.revoke((leased.id, ready.id, "unknown"))
    delayed.revoke()
    stats = queue.stats()
    assert (stats.ready, stats.scheduled, stats.leased) == (3, 0, 0)
    assert [message.attributes.get("revoked") for message in queue.receive(max=3)] == [True, True, None]


def test_revoking_fails_a_chord_and_does_not_alarm_a_worker(app, programs, queue):
    results = f"file://{programs.folder}"
    (programs.folder / "settings").write_text(
        f"app.conf.update(result_backend={results!r}, task_ignore_result=False, result_chord_retry_interval=0.1)"
    )
    with Celery(broker=app.conf.broker_url, backend=results) as app:
        members = [app.signature("note", ["kept"]), app.signature("note", ["revoked"], countdown=600)]
        result = chord(members)(app.signature("note", ["body"], immutable=True))
        result.parent.results[1].revoke()
        [worker] = start_workers(programs, "prefork")
        until(result.ready)
        assert isinstance(result.result, ChordError)
        running = app.send_task("note", ["running"], {"gate": "never"})
        programs.notes(2)
        running.revoke(terminate=True)
        until(lambda: running.state == "REVOKED")
    programs.stop(worker)
    assert programs.notes() == ["kept", "running"] and "not confirmed" not in worker.log()


RECORD_WITH_DJANGO = """
from celery.signals import task_revoked
from django.db import connection

@task_revoked.connect
def record(request, **_):
    connection.cursor().execute("SELECT 1")
    note(request.args[0])
"""


def test_a_worker_reports_revoked_tasks_after_a_restart_of_djangos_database(app, programs, postgres):
    """The receiver uses Django's connection in the worker's main process, as django-celery-results does."""
    (programs.folder / "site_settings.py").write_text(f"DATABASES = {{'default': {postgres.django!r}}}")
    (programs.folder / "settings").write_text(RECORD_WITH_DJANGO)
    programs.variables["DJANGO_SETTINGS_MODULE"] = "site_settings"
    start_workers(programs, "prefork")
    app.send_task("note", ["before"], countdown=600).revoke()
    programs.notes(1)
    postgres.control("restart")
    app.send_task("note", ["after"], countdown=600).revoke()
    assert programs.notes(2) == ["before", "after"]


@pytest.mark.parametrize(("late", "queues"), [(False, "celery"), (True, "celery"), (True, "celery,other")])
def test_a_task_costs_one_log_entry(app, programs, queue, client, late, queues):
    (programs.folder / "settings").write_text(f"app.conf.update(task_acks_late={late}, worker_prefetch_multiplier=1)")
    for _ in range(60):
        app.send_task("note", ["x"], {"gate": "open"}, ignore_result=True)
    quiet = "--without-mingle", "--without-gossip", "--without-heartbeat"
    start_workers(programs, "prefork", options=("-c1", "-Q", queues, *quiet))
    programs.notes(1)
    expect_one_entry_for_each_job(client, queue, 60, (programs.folder / "open").touch)


def test_a_failover_is_invisible(app, programs, queue, client, prefix):
    (programs.folder / "settings").write_text(
        'app.conf.beat_schedule = {"tick": {"task": "note", "args": ["tick {request.id}"], "schedule": 1,'
        ' "options": {"expires": 600}}}'
    )
    programs.run(*CELERY, "holdfast", "schedule")
    [worker] = start_workers(programs, "prefork", options=["-E"])
    events = programs.start(*CELERY, "events", "--dump")
    programs.await_log(events, "heartbeat")
    for number in range(20):
        app.send_task("note", [f"task {number}"], {"gate": "open"})
    until(lambda: any(note.startswith("task") for note in programs.notes()))
    kill_leader()
    (programs.folder / "open").touch()
    last = app.send_task("note", ["last"])
    programs.await_log(events, last.id)
    assert app.control.ping(timeout=PATIENCE, limit=1)
    until(lambda: client.ops.recur_list(queue=queue.name).recurs[0].fired >= 3)
    (programs.folder / "settings").unlink()
    assert "removed beat:jobs/tick" in programs.run(*CELERY, "holdfast", "schedule")
    await_stats(queue, ready=0, leased=0)
    notes = programs.notes()
    assert len(notes) == len(set(notes)) == queue.stats().sent >= 24
    assert "mingle: all alone" in worker.log() and "re-establish" not in worker.log()


@pytest.mark.slow
def test_a_dead_worker_leaves_no_queue(app, programs, client, prefix):
    [worker] = start_workers(programs, "solo", options=())
    assert len(client.ops.queue_list(prefix=prefix).queue_infos) > 1
    programs.kill(worker)
    until(lambda: [info.name for info in client.ops.queue_list(prefix=prefix).queue_infos] == [f"{prefix}/celery"])


def test_sigterm_repeats_nothing_and_sigkill_only_the_running_tasks(app, programs, queue):
    queue.create(lease=8)
    for number in range(8):
        app.send_task("note", [str(number)], {"gate": "first" if number < 2 else "second"})
    [worker] = start_workers(programs, "prefork")
    # Celery forgets a task whose start its main process has not yet seen, and never acks it.
    until(lambda: len((app.control.inspect(timeout=PATIENCE, limit=1).active() or {}).get("w0@h", ())) == 2)
    worker.terminate()
    programs.await_log(worker, "Warm shutdown")
    (programs.folder / "first").touch()
    assert worker.wait(PATIENCE) == 0
    await_stats(queue, ready=6, acked_total=2, failed=0, sent=8)
    [worker] = start_workers(programs, "prefork")
    running = programs.notes(4)[2:]
    programs.kill(worker)
    (programs.folder / "second").touch()
    start_workers(programs, "solo")
    await_stats(queue, acked_total=8)
    assert Counter(programs.notes()) == Counter([*map(str, range(8)), *running])


def test_schedule_names_the_entries_that_need_beat_and_keeps_foreign_rules(app, programs, queue, client):
    settings = """
from celery.beat import BeatLazyFunc
from celery.schedules import crontab
app.conf.beat_schedule = {"weekly": {"task": "note", "args": ["x"], "schedule": crontab(0, 9, day_of_week="sun,mon")}}
"""
    wrong = """
app.conf.beat_schedule["friday13"] = {"task": "note", "schedule": crontab(day_of_week=5, day_of_month=13)}
app.conf.beat_schedule["lazy"] = {"task": "note", "schedule": 5, "args": [BeatLazyFunc(time.time)]}
class Locking(app.Task):
    __module__ = "celery_singleton.singleton"
    def apply_async(self, *args, **options):
        note("locked")
@app.task(name="sync", base=Locking)
def sync(): pass
app.conf.beat_schedule["sync"] = {"task": "sync", "schedule": 2}
@app.task(name="skipped", apply_async=lambda *_, **__: None)
def skipped(): pass
app.conf.beat_schedule["skipped"] = {"task": "skipped", "schedule": 2}
app.conf.beat_scheduler = "django_celery_beat.schedulers:DatabaseScheduler"
"""
    queue.create()
    queue.recur("x", key="foreign", every=3600)
    (programs.folder / "settings").write_text(settings + wrong)
    output = programs.run(*CELERY, "holdfast", "schedule", code=1)
    assert "friday13: it restricts both" in output and "lazy: its arguments" in output and "weekly" not in output
    assert "skipped: sending it does not produce" in output
    assert "sync: its task takes a lock" in output and "keep beat running" in output and not programs.notes()
    assert len(client.ops.recur_list(queue=queue.name).recurs) == 1
    (programs.folder / "settings").write_text(settings)
    programs.run(*CELERY, "holdfast", "schedule")
    rules = [(rule.key, rule.cron, rule.zone) for rule in client.ops.recur_list(queue=queue.name).recurs]
    assert rules == [("beat:jobs/weekly", "0 9 * * 0,1", "Europe/Berlin"), ("foreign", "", "")]


@pytest.mark.slow
def test_schedule_calls_an_override_of_apply_async_except_in_a_dry_run(app, programs, client, prefix):
    settings = """
class Routing(app.Task):
    def apply_async(self, *args, **options):
        note("called")
        return super().apply_async(*args, **options, queue="tenant")
@app.task(name="sync", base=Routing)
def sync(): pass
app.conf.beat_schedule = {"sync": {"task": "sync", "schedule": 3600}}
"""
    (programs.folder / "settings").write_text(settings)
    assert "would set" in programs.run(*CELERY, "holdfast", "schedule", "--dry-run") and not programs.notes()
    assert "sync overrides apply_async" in programs.run(*CELERY, "holdfast", "schedule")
    assert [rule.key for rule in client.ops.recur_list(queue=f"{prefix}/tenant").recurs] == ["beat:jobs/sync"]


def send_many(app, count, **options):
    with ThreadPoolExecutor(8) as pool:
        for _ in pool.map(lambda _: app.send_task("note", ["x"], ignore_result=True, **options), range(count)):
            pass


@pytest.mark.slow
def test_delayed_tasks_do_not_reach_a_worker(app, programs, queue):
    [worker] = start_workers(programs, "solo")

    def resident_bytes():
        return int(Path(f"/proc/{worker.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    before = resident_bytes()
    send_many(app, 100_000, countdown=86400)
    await_stats(queue, scheduled=100_000, received=0)
    assert resident_bytes() - before < 2 << 20


@pytest.mark.parametrize("count", [200, pytest.param(10_000, marks=pytest.mark.slow)])
def test_tasks_that_are_due_together_are_shared(app, programs, queue, client, count):
    """The first worker is stuck in its tasks, and must leave the burst to the second."""
    due = datetime.now(UTC) - timedelta(seconds=1)
    for _ in range(2):
        app.send_task("note", ["stuck"], {"gate": "never"}, eta=due)
    start_workers(programs, "prefork")
    programs.notes(2)
    send_many(app, count, eta=due)
    start_workers(programs, "solo")
    await_stats(queue, acked_total=count - 2, leased=4)


@pytest.mark.slow
@pytest.mark.parametrize("late", [True, False])
@pytest.mark.parametrize("pool", ["solo", "threads"])
def test_a_task_that_holds_the_gil_beyond_its_lease_runs_once(app, programs, queue, pool, late):
    (programs.folder / "settings").write_text(f"app.conf.task_acks_late = {late}")
    queue.create(lease=2)
    for _ in range(2):
        app.send_task("hold_gil", [5])
    [worker] = start_workers(programs, pool)
    await_stats(queue, acked_total=2)
    programs.stop(worker)
    assert programs.notes() == ["held"] * 2


@pytest.mark.slow
def test_rpc_results_reach_each_new_thread(app, programs):
    start_workers(programs, "solo")
    for number in range(20):
        with ThreadPoolExecutor(1) as pool:
            assert pool.submit(lambda n: app.send_task("add", [n]).get(PATIENCE), number).result() == number


@pytest.mark.slow
@pytest.mark.parametrize("released_client", ["0.9.0"], indirect=True)
def test_a_worker_of_release_090_starts_although_a_broadcast_is_waiting(app, programs, client, prefix, released_client):
    """It changes its auto-delete queue without `force`, so that the queue takes its messages with it."""
    settings = "from kombu.common import Broadcast\napp.conf.task_queues = [Broadcast('all', queue='own')]"
    (programs.folder / "settings").write_text(settings)
    programs.variables["PYTHONPATH"] = released_client
    send = "[own] = app.conf.task_queues\nown(app.connection()).declare()\nnote.apply_async(['waiting'], queue=own)"
    programs.run("-c", f"from celery_app import *\n{send}")
    queue = client.queue(f"{prefix}/own")
    await_stats(queue, ready=1)
    start_workers(programs, "prefork")
    assert programs.notes(1) == ["waiting"]
    assert client.ops.queue_show(queue=queue.name).queue_infos[0].attributes["delete_unused"] == "with_messages"
