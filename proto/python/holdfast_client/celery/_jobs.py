# mypy: disable-error-code="import-not-found,import-untyped"
"""Makes the state of a task agree with the status of its job.

Only workers store results. So a stored state is outdated if an operator has removed a task, or has retried one that had
failed. The backend does not know the queue of a task, so it asks all queues of the prefix for the task's key.
"""

import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from celery import states
from celery.exceptions import TaskRevokedError

from .._core.call import Reply, Request
from .._spec import Field, Op
from .._sync import Client
from ..errors import AccessDenied
from ..records import Job, JobState, QueueInfo
from ._names import Broker

QUEUES_KEPT_SECONDS = 2.0

Meta = dict[str, Any]


def task_queues(client: Client, prefix: str) -> Iterator[QueueInfo]:
    """All queues of the prefix, except for temporary ones and those of a longer prefix."""
    after = None
    while True:
        page = client.ops.queue_list(prefix=prefix, after=after)
        for info in page.queue_infos:
            temporary = info.attributes["delete_unused_after"] and info.attributes["delete_unused"] != "if_empty"
            if "/" not in info.name.removeprefix(prefix) and not temporary:
                yield info
        if not page.more:
            return
        after = page.queue_infos[-1].name


def _was_retried(job: Job) -> bool:
    """The retry of a dead job resets its failures, and keeps its error."""
    return job.state in (JobState.WAITING, JobState.RUNNING) and job.failures == 0 and bool(job.last_error)


def _was_removed(job: Job) -> bool:
    return job.state in (JobState.CANCELLED, JobState.EXPIRED, JobState.REMOVED) and job.reason != "moved"


def _corrected(task_id: str, meta: Meta, jobs: list[Job]) -> Meta:
    if meta["status"] == states.FAILURE:
        return {**meta, "status": states.RETRY} if any(map(_was_retried, jobs)) else meta
    if not all(map(_was_removed, jobs)):
        return meta
    error = TaskRevokedError(jobs[0].reason or jobs[0].state.name.lower())
    return {"task_id": task_id, "traceback": None, "children": [], **meta, "status": states.REVOKED, "result": error}


class Jobs:
    def __init__(self, client: Client, broker: Broker) -> None:
        self._client, self._broker = client, broker
        self._queues: list[QueueInfo] = []
        self._next_listing = 0.0

    def _queues_for(self, state: str) -> list[str]:
        """The queues that may know better than this stored state. Only a history remembers a removal."""
        if state in (states.SUCCESS, states.REVOKED):
            return []
        if time.monotonic() >= self._next_listing:
            with suppress(AccessDenied):
                queues = list(task_queues(self._client, self._broker.prefix))
                for_dead_letters = {info.attributes["dead_letter"] for info in queues}
                self._queues = [info for info in queues if info.name not in for_dead_letters]
            self._next_listing = time.monotonic() + QUEUES_KEPT_SECONDS
        return [
            info.name
            for info in self._queues
            if state == states.FAILURE or info.attributes.get("keep_finished") or info.attributes["retain_acked"]
        ]

    def correct(self, metas: dict[str, Meta]) -> dict[str, Meta]:
        """Takes and returns states by task id. A state stays as it is if its job cannot be looked up."""
        asked = [(task_id, queue) for task_id, meta in metas.items() for queue in self._queues_for(meta["status"])]
        if not asked:
            return metas
        outcomes = self._client._runner.call_all(
            [Request(Op.JOB_STATUS, {Field.QUEUE: queue, Field.KEY: self._broker.key(one)}) for one, queue in asked]
        )
        found: dict[str, list[Job]] = {}
        for (task_id, _), outcome in zip(asked, outcomes, strict=True):
            if isinstance(outcome, Reply) and (job := Job.decode(outcome.fields.get(Field.JOB, {}))).id:
                found.setdefault(task_id, []).append(job)
        return metas | {task_id: _corrected(task_id, metas[task_id], jobs) for task_id, jobs in found.items()}
