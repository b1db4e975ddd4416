"""The token file of a Celery or Django worker is replaced while a task runs."""

import json
import os
import secrets
import shutil
import subprocess
from pathlib import Path

import pytest
from conftest import start_workers
from support import BUILD, local_cluster, start_cluster, until
from test_django import Project

pytestmark = pytest.mark.slow


def holdfast(line):
    command = [BUILD / "holdfast", "--token-file", "root", *line.split()]
    return subprocess.check_output(command, text=True)


@pytest.fixture
def logins(tmp_path, monkeypatch):
    """A node that requires logins, and the file `token`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CLUSTER_DIR", str(tmp_path / "cluster"))
    for name in "HOLDFAST_CLUSTER", "GATEWAY":  # start_cluster sets them, and other tests need the old values
        monkeypatch.setenv(name, "")
    (tmp_path / "root").touch(0o600)
    (tmp_path / "root").write_text(secrets.token_hex(32))
    try:
        start_cluster("--nodes", "1", "--", "--auth", "yes", "--root-token-file", tmp_path / "root")
        holdfast("user create shop --no-password")
        holdfast("user grant shop * manage")
        (tmp_path / "token").write_text(holdfast("user token shop old"))
        yield
    finally:
        local_cluster("stop")


def rotate_during_a_task(programs, queue, send):
    send()
    programs.notes(1)
    (programs.folder / "token").write_text(holdfast("user token shop new"))
    holdfast("user revoke-token shop old")
    (programs.folder / "open").touch()
    send()

    def stats():
        return json.loads(holdfast(f"stats {queue} --json"))

    until(lambda: stats()["acked_total"] == 2, "both tasks are acked")
    assert (stats()["failed"], len(programs.notes())) == (0, 2)


def test_celery(logins, programs):
    programs.variables["BROKER"] = f"holdfast://{os.environ['HOLDFAST_CLUSTER']}/shop"
    shutil.copy(Path(__file__).with_name("celery_app.py"), programs.folder)
    (programs.folder / "settings").write_text("app.conf.broker_transport_options = {'token_file': 'token'}")
    start_workers(programs, "prefork")
    send = "from celery_app import note; note.delay('x', gate='open')"
    rotate_during_a_task(programs, "shop/celery", lambda: programs.run("-c", send))


def test_django(logins, programs):
    project = Project(programs, "shop", "django.tasks")
    project.configure(token_file="token")
    project.worker()
    rotate_during_a_task(programs, "shop/default", lambda: project.shell("gated.enqueue()"))
