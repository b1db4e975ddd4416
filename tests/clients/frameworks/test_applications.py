"""Real applications on PostgreSQL, configured as the manual says, across a failover and a restart of their workers."""

import json
import os
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
from conftest import await_stats, blocks, kill_leader
from support import OPENER, PATIENCE, ROOT, free_address, until

pytestmark = pytest.mark.application
TOOLS = Path(os.environ["HOLDFAST_TOOLS"])


def manual(page, language, index, prefix):
    text = blocks(page, language)[index]
    return text.replace("127.0.0.1:7400", os.environ["HOLDFAST_CLUSTER"]).replace("shop", prefix)


def fetch(url):
    with suppress(OSError), OPENER.open(url, timeout=PATIENCE) as response:
        return json.load(response)
    return {}


def django_project(programs, postgres, apps, settings):
    programs.python = TOOLS / "django-applications/bin/python"
    programs.variables["DJANGO_SETTINGS_MODULE"] = "settings"
    common = f"SECRET_KEY = 'test'\nINSTALLED_APPS = {apps}\nDATABASES = {dict(default=postgres.django)}\n"
    (programs.folder / "settings.py").write_text(common + settings)
    programs.run("-m", "django", "migrate")


PAGES = """
import os, time
from wagtail.models import Page
home = Page.objects.get(depth=2)
for number in range(30):
    while number % 10 == 0 and not os.path.exists(f"from-{number}"):
        time.sleep(0.01)
    home.add_child(instance=Page(title=f"Walrus {number}"))
    print("added", number)
while not os.path.exists("search"):
    time.sleep(0.01)
print("found", Page.objects.search("walrus").count(), "pages")
"""


def test_wagtail_finds_every_new_page(programs, postgres, client, prefix):
    apps = [f"django.contrib.{name}" for name in ("auth", "contenttypes", "postgres")]
    apps += ["taggit", "wagtail", "wagtail.search", "wagtail.users"]
    django_project(programs, postgres, apps, "STATIC_URL = '/static/'\n" + manual("django.md", "python", 0, prefix))
    queue, work = client.queue(f"{prefix}/default"), ["-m", "django", *blocks("django.md", "sh")[0].split()[2:]]
    worker, editor = programs.start(*work), programs.start("-m", "django", "shell", "-c", PAGES)
    programs.await_log(worker, "Serving")
    for first, event in (0, lambda: None), (10, kill_leader), (20, lambda: programs.stop(worker)):
        (programs.folder / f"from-{first}").touch()
        event()
        programs.await_log(editor, f"added {first + 9}")
    programs.start(*work)
    sent = queue.stats().sent
    assert sent >= 30
    await_stats(queue, acked_total=sent, failed=0)
    (programs.folder / "search").touch()
    programs.await_log(editor, "found 30 pages")
    assert queue.stats().received == sent


SHOP = """
from celery import Celery
app = Celery("shop")
app.config_from_object("django.conf:settings", namespace="CELERY")

@app.task(bind=True)
def tick(self):
    with open("notes", "a") as notes:
        notes.write(self.request.id + "\\n")
    return "ticked"
"""
SCHEDULE = """
from django_celery_beat.models import IntervalSchedule, PeriodicTask
interval = IntervalSchedule.objects.create(every=1, period="seconds")
PeriodicTask.objects.create(name="tick", task="shop.tick", interval=interval)
"""


def test_beat_runs_the_schedules_of_the_database_and_flower_shows_them(programs, postgres, queue, prefix):
    django_project(programs, postgres, ["django_celery_beat"], manual("celery.md", "python", 3, prefix))
    (programs.folder / "shop.py").write_text(SHOP)
    programs.run("-m", "django", "shell", "-c", SCHEDULE)
    celery, address = ("-m", "celery", "-A", "shop"), free_address()
    assert "keep beat running" in programs.run(*celery, "holdfast", "schedule", "--dry-run")
    programs.variables["FLOWER_UNAUTHENTICATED_API"] = "true"
    programs.start(*celery, "flower", "--address=127.0.0.1", f"--port={address.split(':')[1]}")
    work = *celery, "worker", "-E", "-c2", "-nw@h"
    worker = programs.start(*work)
    until(lambda: fetch(f"http://{address}/api/workers?status=1").get("w@h"), interval=0.5)
    beat = programs.start(*celery, "beat", "-lINFO", "-S", "django")
    programs.notes(2)
    kill_leader()
    programs.notes(len(programs.notes()) + 2)
    programs.stop(worker)
    programs.start(*work)
    programs.notes(len(programs.notes()) + 2)
    programs.stop(beat)
    await_stats(queue, ready=0, leased=0)
    notes = programs.notes()
    assert len(notes) == len(set(notes)) == queue.stats().sent >= beat.log().count("Sending due task tick") - 1
    until(lambda: fetch(f"http://{address}/api/task/info/{notes[-1]}").get("state") == "SUCCESS", interval=0.5)
    assert {fetch(f"http://{address}/api/task/result/{one}")["result"] for one in notes} == {"ticked"}


DAG = """
import datetime, os, time
from airflow.sdk import DAG, task

@task
def step(number):
    with open(FOLDER + "/notes", "a") as notes:
        notes.write(f"{number}\\n")
    while not os.path.exists(FOLDER + "/open"):
        time.sleep(0.1)

with DAG("shop", schedule="@once", start_date=datetime.datetime(2020, 1, 1), is_paused_upon_creation=False):
    [step(0), step(1), step(2)] >> step(3)
"""


def test_airflow_runs_each_task_once(programs, postgres, client, prefix):
    folder, address = programs.folder, free_address()
    (folder / "dags").mkdir()
    (folder / "dags/shop.py").write_text(f"FOLDER = {str(folder)!r}{DAG}")
    (folder / "airflow.cfg").write_text(manual("celery.md", "ini", 0, prefix))
    settings = {
        "CORE__EXECUTOR": "CeleryExecutor",
        "CORE__LOAD_EXAMPLES": "False",
        "CORE__DAGBAG_IMPORT_TIMEOUT": str(PATIENCE),
        "CORE__EXECUTION_API_SERVER_URL": f"http://{address}/execution/",
        "DATABASE__SQL_ALCHEMY_CONN": f"postgresql+psycopg2://test@/postgres?host={postgres.folder}",
        "API_AUTH__JWT_SECRET": "test" * 16,
        "WORKERS__EXECUTION_API_TIMEOUT": str(PATIENCE),
        "USAGE_DATA_COLLECTION__ENABLED": "False",
    }
    programs.python = TOOLS / "airflow/bin/airflow"
    programs.variables |= {f"AIRFLOW__{name}": value for name, value in settings.items()}
    programs.variables |= {"AIRFLOW_HOME": str(folder), "SCARF_ANALYTICS": "false", "DO_NOT_TRACK": "1"}
    programs.run("db", "migrate")
    programs.start("api-server", "--apps=execution", "--workers=1", "--host=127.0.0.1", "-p", address.split(":")[1])
    work = "celery", "worker", "--concurrency=2", "--skip-serve-logs"
    worker = programs.start(*work)
    programs.run("dags", "reserialize")
    until(lambda: fetch(f"http://{address}/execution/health"), interval=0.5)
    programs.start("scheduler", "--skip-serve-logs")
    programs.notes(2)
    kill_leader()
    worker.terminate()
    programs.await_log(worker, "Warm shutdown")
    (folder / "open").touch()
    worker.wait(PATIENCE)
    programs.start(*work)
    until(lambda: postgres.rows("SELECT 1 FROM dag_run WHERE state IN ('success', 'failed')"), interval=1)
    assert postgres.rows("SELECT state, try_number FROM task_instance") == [("success", 1)] * 4
    assert sorted(programs.notes()) == list("0123")
    await_stats(client.queue(f"{prefix}/default"), sent=4, acked_total=4, failed=0)


CANVAS_PLUGIN = """
import holdfast_client.celery
from celery.app.control import Inspect

pytest_plugins = ["celery.contrib.pytest"]

# Only real tasks have a route, and the worker consumes only their queue, which is not the default one.
def route(name, *_, **__):
    return None if name in ("celery.chain", "celery.group", "celery.chord", "celery.chord_unlock") else "celery"

# After each test, the suite asks whether its one worker is idle, and would wait a second for further workers.
Inspect.active = lambda self: Inspect(app=self.app, limit=1, timeout=60)._request("active")

# The suite expects these to fail on Redis too. One sends a property that is not JSON; the other is Celery's issue 6437.
EXCLUDED = "test_chord_header_id_duplicated_on_rabbitmq_msg_duplication", "test_error_propagates_from_chord"

def pytest_collection_modifyitems(items):
    items[:] = [item for item in items if item.originalname not in EXCLUDED]
"""


def test_canvas_tests_of_celery_pass(programs, client, prefix):
    """Some of them record their calls in Redis, whatever the broker and the backend."""
    url, port = f"holdfast://{os.environ['HOLDFAST_CLUSTER']}/{prefix}", free_address().split(":")[1]
    [archive] = TOOLS.glob("celery-tests/celery-*.tar.gz")
    subprocess.run(["tar", "-xf", archive, "--strip-components=1"], cwd=programs.folder, check=True)
    (programs.folder / "plugin.py").write_text(CANVAS_PLUGIN)
    settings = {
        "result_chord_retry_interval": 0.2,
        "task_default_queue": "unread",
        "task_queues": {"celery": {"exchange": "celery", "routing_key": "celery"}},
        "task_routes": ["plugin.route"],
    }
    (programs.folder / "integration-tests-config.json").write_text(json.dumps(settings))
    [packages] = TOOLS.glob("celery-tests/lib/*/site-packages")
    programs.variables |= {"TEST_BROKER": url, "TEST_BACKEND": url, "REDIS_HOST": "127.0.0.1", "REDIS_PORT": port}
    programs.variables["PYTHONPATH"] = f"{os.environ['PYTHONPATH']}:{packages}"
    redis = subprocess.check_output(
        [ROOT / "tests/bench/client/prepare", "redis", programs.folder / "redis"], text=True
    )
    python, programs.python = programs.python, "sh"
    programs.start("-c", f"exec {redis.strip()} --bind 127.0.0.1 --port {port} --save ''")
    programs.python = python
    suite = programs.start("-m", "pytest", "-q", "-pplugin", "--tb=short", "t/integration/test_canvas.py")
    assert suite.wait(10 * PATIENCE) == 0
    received = {info.name: info.received for info in client.ops.stats(after=prefix).queue_infos}
    assert received[f"{prefix}/celery"] and not received.get(f"{prefix}/unread")
    print(suite.log().splitlines()[-1])
