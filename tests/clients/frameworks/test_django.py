"""Django Tasks with real workers: Django 6, and Django 5.2 with the backport."""

import os
from pathlib import Path

import pytest
from conftest import await_stats, blocks, expect_one_entry_for_each_job
from holdfast_client.records import MessageState
from support import PATIENCE, local_cluster, until

MANAGE = """
import os, sys
from django.core.management import execute_from_command_line
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
execute_from_command_line(sys.argv)
"""
SETTINGS = """
INSTALLED_APPS = []
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}}
"""
TASKS = """
import os, time
from django.db import connection
from django.tasks.signals import task_enqueued, task_finished, task_started

def write(*words):
    with open("notes", "a") as notes:
        notes.write(" ".join(map(str, words)) + "\\n")

def report(task_result, **_):
    if task_result.task.name == "flaky":
        write(task_result.status, task_result.id, len(task_result.errors))

for signal in task_enqueued, task_started, task_finished:
    signal.connect(report)

@task
async def note(text):
    write(text)

@task(takes_context=True)
def flaky(context, succeeds_at=None):
    if context.attempt != succeeds_at and not os.path.exists("fixed"):
        raise ValueError("out of stock")

@task(takes_context=True)
def crash(context):
    if context.attempt == 1:
        os._exit(1)

@task
def value(expression):
    return eval(expression)

@task
def gated():
    write("gated")
    while not os.path.exists("open"):
        time.sleep(0.01)

@task
def outlasts_its_cancellation():
    from holdfast_client._reserve import current_allowance
    write("started")
    while not current_allowance.get().job.cancellation:
        time.sleep(0.01)

@task
def query():
    connection.cursor().execute("SELECT 1")
"""


class Project:
    def __init__(self, programs, prefix, package):
        self.programs, self.prefix = programs, prefix
        self.settings, tasks, self.enqueue, self.unit_test = blocks("django.md", "python")
        (programs.folder / "shop").mkdir()
        (programs.folder / "shop/tasks.py").write_text((tasks + TASKS).replace("django.tasks", package))
        (programs.folder / "manage.py").write_text(MANAGE)
        self.configure()

    def configure(self, more="", **options):
        text = SETTINGS + self.settings.replace("shop/", f"{self.prefix}/")
        text += f"TASKS['default']['OPTIONS'].update({options})\n{more}"
        (self.programs.folder / "settings.py").write_text(text)

    def shell(self, code):
        return self.programs.run("manage.py", "shell", "-v0", "-c", "from shop.tasks import *\n" + code)

    def worker(self, *options):
        return self.programs.start("manage.py", "holdfast_worker", *options)


# CI runs most tests only with Django 6.
BACKPORT_IS_SLOW = pytest.mark.parametrize(
    "project", ["django.tasks", pytest.param("django_tasks", marks=pytest.mark.slow)], indirect=True
)


@pytest.fixture(params=["django.tasks", "django_tasks"])
def project(request, programs, prefix):
    if request.param == "django_tasks":
        [packages] = Path(os.environ["HOLDFAST_TOOLS"]).glob("django-5.2/lib/*/site-packages")
        programs.variables["PYTHONPATH"] = f"{packages}:{os.environ['PYTHONPATH']}"
    return Project(programs, prefix, request.param)


@pytest.fixture
def queue(client, prefix):
    return client.queue(f"{prefix}/default")


def test_the_page(project, programs, queue):
    project.shell(project.enqueue)
    [command] = blocks("django.md", "sh")
    worker = programs.start(*command.split()[1:])
    programs.await_log(worker, "confirmed order 17")
    programs.stop(worker)
    await_stats(queue, acked_total=1, sent=1)


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_the_unit_test_on_the_page(programs, prefix, database, request):
    project = Project(programs, prefix, "django.tasks")
    more = "SECRET_KEY = 'test'\nINSTALLED_APPS += ['django.contrib.auth', 'django.contrib.contenttypes']\n"
    if database == "postgres":
        more += f"DATABASES = {{'default': {request.getfixturevalue('postgres').django}}}\n"
    project.configure(more)
    test = project.unit_test.replace("shop/", f"{prefix}/")
    (programs.folder / "test_shop.py").write_text(test)
    (programs.folder / "pyproject.toml").write_text(blocks("clients/python.md", "toml")[0])
    [plugin] = Path(os.environ["HOLDFAST_TOOLS"]).glob("pytest-django/lib/*/site-packages")
    programs.variables["PYTHONPATH"] = f"{programs.folder}:{os.environ['PYTHONPATH']}:{plugin}"
    programs.variables["HOLDFASTD"] = os.environ["HOLDFAST_BUILD"] + "/holdfastd"
    assert "1 passed" in programs.run("-m", "pytest", "-q", "--ds", "settings", "test_shop.py")


@BACKPORT_IS_SLOW
def test_a_task_costs_one_log_entry(project, programs, queue, client):
    project.configure(result_ttl=0)  # A result is stored before the ack, in an entry of its own.
    project.shell("for _ in range(60): gated.enqueue()")
    project.worker()
    programs.notes(1)
    expect_one_entry_for_each_job(client, queue, 60, (programs.folder / "open").touch)


def test_priorities_delays_and_failures(project, programs, queue, client):
    flaky = project.shell(
        "import asyncio, datetime\n"
        "for priority in 0, -100, 100, 1: asyncio.run(note.using(priority=priority).aenqueue(priority))\n"
        "note.using(run_after=datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=400)).enqueue('late')\n"
        "print(flaky.using(priority=-100).enqueue().id)"
    ).strip()
    queue.send(json={"task": "shop.tasks.write", "args": ["not a task"]})
    queue.send("not JSON")
    project.worker()
    await_stats(queue, acked_total=4, parked=3, scheduled=1)
    assert programs.notes() == [f"READY {flaky} 0", "100", "1", "0", "-100", f"RUNNING {flaky} 0", f"FAILED {flaky} 1"]
    errors = {m.id: m.last_error for m in client.ops.peek(queue=queue.name, state=MessageState.PARKED).messages}
    assert errors[flaky].startswith("ValueError: out of stock") and "in flaky" in errors[flaky]
    (programs.folder / "fixed").touch()
    client.ops.failed_retry(queue=queue.name, all=True)  # what the console's button calls
    assert programs.notes(9)[-1] == f"SUCCESSFUL {flaky} 0"


@BACKPORT_IS_SLOW
def test_retries_and_crashes_in_child_processes(project, queue):
    project.configure(retries=1)
    project.shell("flaky.enqueue(succeeds_at=2); flaky.enqueue(succeeds_at=3); crash.enqueue()")
    project.worker("--processes", "2")
    await_stats(queue, acked_total=2, parked=1, received=6)


@BACKPORT_IS_SLOW
def test_changed_retries_apply_unless_an_operator_has_set_the_limit(project, programs, queue, client):
    project.shell("flaky.enqueue()")
    project.configure(retries=1)
    worker = project.worker()
    await_stats(queue, parked=1, received=2)
    programs.stop(worker)
    client.ops.queue_set(queue=queue.name, attributes={"max_failures": 7})
    programs.await_log(project.worker(), "has max_failures=7")


@BACKPORT_IS_SLOW
def test_wrong_settings_are_named(project, programs):
    assert "do not include mail" in programs.run("manage.py", "holdfast_worker", "--queue", "mail", code=1)
    project.configure(prefix="my shop/", retries="3", clutser="x", on_commit="other")
    output = programs.run("manage.py", "holdfast_worker", code=1)
    assert all(text in output for text in ("unknown option: clutser", "retries must be", "'my shop/default' is not"))
    assert "on_commit must be" in output


@pytest.mark.slow
@BACKPORT_IS_SLOW
def test_a_worker_survives_a_restart_of_postgresql(project, queue, postgres):
    database = postgres.django | {"CONN_MAX_AGE": None, "CONN_HEALTH_CHECKS": True}
    project.configure(f"DATABASES['default'] = {database}")
    project.shell("query.enqueue()")
    project.worker()
    await_stats(queue, acked_total=1)
    postgres.control("restart")
    project.shell("query.enqueue()")
    await_stats(queue, acked_total=2, failed=0)


STEPS = """
from django.db import transaction

backend, seen = value.get_backend(), []
queue = backend.ensure_queue("default")
task_finished.connect(lambda task_result, seen=seen, **_: seen.append(task_result.return_value), weak=False)
with transaction.atomic():
    value.enqueue("0")
    transaction.set_rollback(True)
with transaction.atomic():
    late = value.enqueue("[1]")
    assert queue.stats().sent == 0
assert value.get_result(late.id).status == "READY"
odd = value.enqueue("{2}")
foreign = queue.send(json={"task": "shop.tasks.value", "args": ["3"], "id": 17}, rank=101)
for message in queue.receive(max=10, lease=600):
    backend.handle(message)
    message.ack()
assert seen == [[1], {2}, 3], seen
assert (value.get_result(late.id).return_value, value.get_result(foreign.id).return_value) == ([1], 3)
assert "not JSON" in value.get_result(odd.id).errors[0].traceback
assert (queue.status(id=odd.id).state.name, queue.status(id=foreign.id).state.name) == ("DEAD", "DONE")

waiting = value.enqueue("4")
from unittest import TestCase, mock
with mock.patch.object(backend, "_locate", side_effect=TypeError), TestCase().assertRaises(TypeError):
    backend.get_result(waiting.id)
import shop.tasks
del shop.tasks.value
for removed in late, waiting:
    try:
        raise AssertionError(backend.get_result(removed.id))
    except Exception as error:
        assert type(error).__name__ == "TaskResultDoesNotExist", error
"""


@BACKPORT_IS_SLOW
def test_a_commit_sends_and_the_handler_stores_results(project):
    project.configure(timeout=PATIENCE)
    project.shell(STEPS)


@pytest.mark.slow
@BACKPORT_IS_SLOW
def test_results_use_the_reserve_and_then_wait_for_room(project, queue, client, prefix):
    def set_budget(size):
        client.ops.policy_set(pattern=f"{prefix}/*", attributes={}, max_total_bytes=size)

    project.configure(timeout=3)
    task_id = project.shell("print(query.enqueue().id)").strip()
    ballast = client.queue(f"{prefix}/ballast")
    ballast.create()
    client.queue(f"{prefix}/results/django").create()
    ballast.send_batch(["x" * 50_000] * 80)
    set_budget(1 << 20)
    worker = project.worker()
    until(lambda: "cannot store the result" in worker.log(), "the rejection")
    await_stats(queue, leased=1, acked_total=0)
    set_budget(3_900_000)  # It is still full, but its reserve is not.
    await_stats(queue, acked_total=1, received=1, failed=0)
    assert project.shell(f"print(query.get_result('{task_id}').status)").strip() == "SUCCESSFUL"


@pytest.mark.slow
@BACKPORT_IS_SLOW
def test_a_task_that_ends_during_an_outage_keeps_its_result(project, programs, queue):
    task_id = project.shell("print(gated.enqueue().id)").strip()
    worker = project.worker()
    programs.notes(1)
    for node in "123":
        local_cluster("kill", node)
    try:
        (programs.folder / "open").touch()
        programs.await_log(worker, "cannot store the result")
    finally:
        for node in "123":
            local_cluster("start-node", node)
    await_stats(queue, acked_total=1)
    assert project.shell(f"print(gated.get_result({task_id!r}).status)") == "SUCCESSFUL\n"
    assert programs.notes() == ["gated"]


RESULTS = """
import time
from django.db import transaction

def finished(result):
    while not result.is_finished:
        time.sleep(0.02)
        result.refresh()
    return result

with transaction.atomic():
    lost = value.enqueue("0")
    transaction.set_rollback(True)
with transaction.atomic():
    late = value.enqueue("[1, 'a']")
    assert not late.task.get_backend().client.ops.queue_list(prefix=PREFIX).queue_infos
direct, failing, large, odd = map(value.enqueue, ["2", "1 / 0", "'x' * (5 << 20)", "object()"])
assert value.get_result(late.id).status == value.get_result(direct.id).status == "READY"
write("enqueued")
assert (finished(late).return_value, finished(direct).return_value, late.attempts) == ([1, "a"], 2, 1)
assert finished(failing).errors[0].exception_class is ZeroDivisionError
assert "too large" in finished(large).errors[0].traceback and "not JSON" in finished(odd).errors[0].traceback
for unknown in lost.id, "0" * 32, "", "x" * 200:
    try:
        raise AssertionError(value.get_result(unknown))
    except Exception as error:
        assert type(error).__name__ == "TaskResultDoesNotExist", error
"""


@pytest.mark.slow
def test_tasks_are_sent_at_the_commit_and_their_results_are_read(project, programs, queue, prefix):
    reader = programs.start("manage.py", "shell", "-c", f"from shop.tasks import *\nPREFIX = {prefix!r}{RESULTS}")
    until(lambda: programs.notes() or reader.poll() is not None)
    worker = project.worker()
    assert reader.wait(PATIENCE) == 0
    await_stats(queue, sent=5, acked_total=4, parked=1)
    assert "ZeroDivisionError" in worker.log()


@pytest.mark.slow
@BACKPORT_IS_SLOW
@pytest.mark.parametrize("on_commit, warnings", [(None, 1), (False, 0)])
def test_without_on_commit_a_task_is_sent_at_once(project, queue, on_commit, warnings):
    project.configure(on_commit=on_commit)
    code = "from django.db.transaction import *\nwith atomic(): query.enqueue(), query.enqueue(), set_rollback(True)"
    assert project.shell(code).count("set on_commit") == warnings
    await_stats(queue, ready=2)


@pytest.mark.slow
@BACKPORT_IS_SLOW
@pytest.mark.parametrize("moves", [False, True])
def test_the_result_follows_the_message(project, queue, client, prefix, moves):
    client.queue(f"{prefix}/dead").create()
    queue.create(max_failures=1, dead_letter=f"{prefix}/dead" if moves else "")
    status = f"print(query.get_result({project.shell('print(query.enqueue().id)').strip()!r}).status)"
    [message] = queue.receive(lease=600)
    assert project.shell(status) == "RUNNING\n"
    message.fail("the worker died")
    assert project.shell(status) == "FAILED\n"
    client.ops.failed_retry(queue=queue.name, all=True)
    assert project.shell(status) == "READY\n"


@pytest.mark.slow
@BACKPORT_IS_SLOW
@pytest.mark.parametrize("pool", ["--concurrency=2", "--processes=2"])
def test_a_task_that_returns_after_its_lease_or_the_grace_period_is_acked(project, programs, queue, pool):
    queue.create(lease=2)
    project.configure(result_ttl=0)
    project.shell("""value.enqueue("write('held'), __import__('ctypes').PyDLL(None).sleep(5)"); gated.enqueue()""")
    worker = project.worker(pool, "--grace=0")
    await_stats(queue, acked_total=1)
    programs.notes(2)
    worker.terminate()
    programs.await_log(worker, "the worker is stopping")
    (programs.folder / "open").touch()
    assert worker.wait(PATIENCE) == 0
    await_stats(queue, acked_total=2)
    assert sorted(programs.notes()) == ["gated", "held"]


@pytest.mark.slow
@pytest.mark.parametrize("project", ["django.tasks"], indirect=True)
@pytest.mark.parametrize("pool", ["--concurrency=1", "--processes=1"])
def test_a_cancel_fails_the_result_of_a_running_task_but_a_stop_does_not(project, programs, queue, pool):
    enqueue = "print(outlasts_its_cancellation.enqueue().id)"
    cancelled, stopped = project.shell(f"{enqueue}; {enqueue}").split()
    worker = project.worker(pool, "--grace=0")
    programs.notes(1)
    queue.cancel(id=cancelled, revoke=True)
    programs.notes(2)
    programs.stop(worker)
    await_stats(queue, acked_total=1, ready=0, leased=0, failed=0)
    statuses = project.shell(
        f"for one in {cancelled, stopped}: print(outlasts_its_cancellation.get_result(one).status)"
    )
    assert statuses.split() == ["FAILED", "SUCCESSFUL"]


@pytest.mark.known_fault
@pytest.mark.parametrize("project", ["django.tasks"], indirect=True)
def test_a_task_from_an_outbox_waits_its_turn(project, programs, queue):
    queue.create()
    project.shell("note.enqueue('enqueued')")
    queue.send(b'{"task": "shop.tasks.note", "args": ["inserted"]}')  # as the relay sends the row of django.md
    project.worker("--concurrency=1")
    assert programs.notes(2) == ["enqueued", "inserted"], "the task from the outbox has overtaken the other"


@pytest.mark.slow
@BACKPORT_IS_SLOW
@pytest.mark.parametrize("old", ["sender", "worker"])
def test_release_040_sends_or_runs_a_task(project, programs, queue, released_client, old):
    path = programs.variables.get("PYTHONPATH", os.environ["PYTHONPATH"])  # It may begin with Django 5.2.
    for role, action in ("sender", lambda: project.shell(project.enqueue)), ("worker", project.worker):
        programs.variables["PYTHONPATH"] = f"{released_client}:{path}" if role == old else path
        project.configure("del TASKS['default']['OPTIONS']['on_commit']" if role == old else "")
        program = action()
    programs.await_log(program, "confirmed order 17")
    await_stats(queue, acked_total=1)
