"""Celery's states agree with the status of jobs."""

import pytest
from celery.exceptions import TaskRevokedError
from celery.result import GroupResult
from conftest import await_stats, start_workers
from holdfast_client.errors import NoLeader
from support import PATIENCE, until


@pytest.fixture
def app(app, programs):
    app.conf.result_backend = app.conf.broker_url
    (programs.folder / "settings").write_text("app.conf.result_backend = app.conf.broker_url")
    return app


def test_a_job_is_done_only_if_its_task_has_succeeded(app, programs, queue, client):
    queue.create(keep_finished=3600)
    expected = [
        (app.send_task("ends", ["returns"]), "SUCCESS", "DONE"),
        (app.send_task("second_try"), "SUCCESS", "DONE"),
        (app.send_task("ends", ["raises"]), "FAILURE", "DEAD"),
        (app.send_task("ends", ["retries"]), "FAILURE", "DEAD"),
        (app.send_task("ends", ["replaces"]), "FAILURE", "DEAD"),
        (app.send_task("ends", ["returns"], expires=0.001), "REVOKED", "CANCELLED"),
        (app.send_task("ends", ["ignores"]), "PENDING", "UNKNOWN"),
        (app.send_task("acks_early"), "FAILURE", "UNKNOWN"),
    ]
    first_ids = [queue.status(key=result.id).id for result, _, _ in expected]
    start_workers(programs, "prefork")
    for first_id, (result, task_state, job_state) in zip(first_ids, expected, strict=True):
        job = queue.wait(id=first_id, timeout=PATIENCE)
        assert (job.state.name, queue.status(key=result.id).state.name) == (job_state, job_state), job
        assert job_state != "DEAD" or job.last_error.endswith("ValueError: declined")
        until(lambda: result.state == task_state, task_state)  # noqa: B023

    result = app.send_task("needs_file", ["input"])
    await_stats(queue, parked=1)
    assert app.AsyncResult(result.id).state == "FAILURE"
    (programs.folder / "input").write_text("repaired")
    client.ops.failed_retry(queue=queue.name, all=True)
    assert result.state == "RETRY"
    programs.notes(1)
    assert result.state == "RETRY"
    (programs.folder / "go on").touch()
    assert result.get(timeout=PATIENCE) == "repaired"


@pytest.mark.parametrize("in_group", [False, True])
def test_a_retry_that_succeeds_during_a_read_hides_the_old_failure(app, monkeypatch, in_group):
    """The retry ends after the backend has read the stored state, and before it looks for the job."""
    app.conf.result_cache_max = 10
    correct = app.backend._jobs.correct

    def succeed_first(metas):
        app.backend.mark_as_done("retried", "repaired")
        return correct(metas)

    app.backend.mark_as_failure("retried", ValueError("declined"))
    monkeypatch.setattr(app.backend._jobs, "correct", succeed_first)
    result = app.AsyncResult("retried")
    if in_group:
        assert GroupResult(results=[result], app=app).get(timeout=PATIENCE) == ["repaired"]
    else:
        assert result.get(timeout=PATIENCE) == "repaired"
    assert app.backend._cache.get("retried", {}).get("status") != "FAILURE"


def test_a_failure_is_reported_if_an_outage_begins_during_its_read(app, monkeypatch):
    def reject(_names):
        raise NoLeader("the cluster has no leader")

    def begin_outage(metas):
        monkeypatch.setattr(app.backend._store, "versions", reject)
        return metas

    app.backend.mark_as_failure("failed", ValueError("declined"))
    monkeypatch.setattr(app.backend._jobs, "correct", begin_outage)
    with pytest.raises(ValueError, match="declined"):
        app.AsyncResult("failed").get(timeout=PATIENCE)


def test_a_task_that_an_operator_has_removed_is_revoked(app, queue):
    queue.create(keep_finished=3600)
    cancelled, purged, member = (app.send_task("add") for _ in range(3))
    queue.cancel(key=cancelled.id, include_ready=True)
    assert (cancelled.state, purged.state) == ("REVOKED", "PENDING")
    app.control.purge()
    for result in purged, GroupResult(results=[member], app=app):
        with pytest.raises(TaskRevokedError, match="purged"):
            result.get(timeout=PATIENCE)
