"""gevent, and Flask and Django under gunicorn. The programs run with the packages of tests/tools/python-web."""

import os
import re
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import await_stats
from support import PATIENCE, until
from test_tls import cluster

PYTHON = os.environ["HOLDFAST_WEB_PYTHON"]
PATCH = "from gevent import monkey; monkey.patch_all()\n"
IMPORT = "import holdfast_client as holdfast\nclient = holdfast.Client()\njobs = client.queue('jobs')\n"
ORDERS = {
    "patch first": PATCH + IMPORT,
    "import first": IMPORT + PATCH,
    "connect first": IMPORT + "jobs.stats()\n" + PATCH,
}

DJANGO = """
import django
from django.conf import settings
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(DATABASES={"default": database}, ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test")
django.setup()
def query():
    from django.db import connection
    connection.cursor().execute("SELECT 1")
"""
APPLICATIONS = {
    "flask": """
import flask
application = flask.Flask(__name__)
application.get("/")(lambda: jobs.send("x").id)
""",
    "django": DJANGO
    + """
import os
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
def view(request):
    sent = jobs.send("x")
    if not os.environ["PATCHED_LATE"]:  # Django's own connections cannot cope with that
        query()
    return HttpResponse(sent.id)
urlpatterns = [path("", view)]
application = get_wsgi_application()
""",
}


@pytest.mark.parametrize("preload", [[], ["--preload"]], ids=["plain", "preload"])
@pytest.mark.parametrize("kind", ["sync", "gevent"])
@pytest.mark.parametrize("framework", APPLICATIONS)
def test_a_message_per_request_under_gunicorn(jobs, run, tmp_path, framework, kind, preload):
    (tmp_path / "shop.py").write_text(IMPORT + "jobs.ensure()\n" + APPLICATIONS[framework])
    options = ["--chdir", tmp_path, "--bind", "127.0.0.1:0", "--workers", "2", "--worker-class", kind, *preload]
    late = "yes" if preload and kind == "gevent" else ""
    server = run(["-m", "gunicorn", *options, "shop"], python=PYTHON, HOME=str(tmp_path), PATCHED_LATE=late)
    url = until(lambda: re.search(r"Listening at: (\S+)", server.log))[1]

    def get(_):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=PATIENCE) as response:
            return response.read()

    with ThreadPoolExecutor(4) as pool:
        assert len(set(pool.map(get, range(12)))) == jobs.stats().ready == 12
    assert "Traceback" not in server.log


@pytest.mark.parametrize("order", ORDERS)
def test_calls_under_gevent(holdfast, jobs, run, order):
    source = f"""
import gevent
poll = gevent.spawn(jobs.receive, wait=60)
gevent.sleep(0)
with holdfast.Client("{holdfast.address.replace("127.0.0.1", "localhost")}") as second:
    gevent.joinall([gevent.spawn(second.queue("jobs").send, "x") for _ in range(20)], raise_error=True)
assert len(poll.get()) == 1
query()
"""
    program = run(DJANGO + source, prelude=ORDERS[order], python=PYTHON)
    program.ends()
    assert jobs.stats().sent == 20 and "Traceback" not in program.log


@pytest.mark.parametrize("order", ORDERS)
def test_workers_under_gevent(jobs, run, order):
    """Three handlers must overlap, and a fourth must see its cancellation."""
    jobs.send_batch(["meet", "meet", "meet", "hang"])
    source = """
import threading
meeting = threading.Barrier(3)
def handle(message):
    if message.text() == "hang":
        return print("cancelled", message.cancelled.wait())
    meeting.wait()
    query()
    message.finish(send=[holdfast.Outgoing("next", delay=3600)])
with jobs.worker(handle, concurrency=3, filter="none"):
    jobs.work(handle, concurrency=3, give_up_after=3)
"""
    program = run(DJANGO + source, prelude=ORDERS[order], python=PYTHON)
    assert program.await_line("cancelled") == "True"
    await_stats(jobs, acked_total=3, failed=1, scheduled=4)
    program.process.terminate()
    program.ends()
    assert "Traceback" not in program.log


def test_a_backlog_of_handlers_that_compute_lets_other_greenlets_run(jobs, run):
    """Each handler keeps the thread until the engine has queued another job."""
    jobs.send_batch(["x"] * 20)
    source = """
import gevent
events, pause = [], monkey.get_original("time", "sleep")
def handle(_):
    events.append("job")
    gevent.spawn(events.append, "other")
    while not worker._executor._queued and events.count("job") < 20:
        pause(0.001)
with jobs.worker(handle, concurrency=1, ahead=2) as worker:
    while events.count("job") < 20:
        gevent.sleep(0.01)
print(events.index("other"))
"""
    (jobs_before,) = run(source, prelude=ORDERS["patch first"], python=PYTHON).ends()
    assert int(jobs_before) <= 3


def test_tls_and_a_login_under_gevent(tmp_path, monkeypatch, run):
    with cluster(tmp_path, monkeypatch):
        for prelude in ORDERS.values():
            run("jobs.send('x'); holdfast.Client().queue('jobs').send('x')", prelude=prelude, python=PYTHON).ends()


def test_processes_under_gevent_are_refused(jobs, run):
    program = run("jobs.work(print, processes=2)", prelude=ORDERS["patch first"], python=PYTHON)
    program.ends(1)
    assert "processes cannot be used with gevent" in program.log
