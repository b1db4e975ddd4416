# mypy: disable-error-code="import-not-found,import-untyped"
"""Keeps chains, retries and chords going when a worker loses its connection or is killed.

Celery fails a task that cannot send its successor or store its result, and acks it. So a task waits for the cluster.
"""

import logging
import time
import uuid
from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from celery._state import get_current_task
from kombu.exceptions import OperationalError

from .._error import HoldfastError
from .._results import OUTAGE
from ..errors import DiskLow, MemoryLow, RateLimited
from ._envelope import DEDUP_ID
from ._transport import Transport

T = TypeVar("T")

CHORD_POLL = "celery.chord_unlock"
# Not QueueFull: only the waiting workers could make room in their queue.
AWAITED = *OUTAGE, DiskLow, MemoryLow, RateLimited


def running_task() -> Any:
    """The task that a worker runs on this thread, if any."""
    task = get_current_task()
    return task if task and not task.request.called_directly and not task.request.is_eager else None


def is_chord_poll() -> bool:
    return bool((task := running_task()) and task.name == CHORD_POLL)


def retry_in_task(call: Callable[[], T]) -> T:
    """In a running task, repeat the call for as long as the cluster is unreachable, full or overloaded."""
    while True:
        try:
            return call()
        except (HoldfastError, OperationalError) as error:
            cause = error.__cause__ if isinstance(error, OperationalError) else error
            if not isinstance(cause, AWAITED) or not (task := running_task()):
                raise
            logging.getLogger("holdfast").warning("%s[%s] waits for the cluster: %s", task.name, task.request.id, error)
            time.sleep(1)


def protect_workflows(app: Any) -> None:
    """Call this before the worker starts its pool."""
    if issubclass(app.connection_for_write().get_transport_cls(), Transport):
        amqp, create = app.amqp, app.amqp._create_task_sender
        amqp._create_task_sender = lambda: partial(_send, create())  # creating it now could add the default queue
        if "send_task_message" in vars(amqp):
            amqp.send_task_message = partial(_send, amqp.send_task_message)
        app.tasks[CHORD_POLL].acks_late = app.tasks[CHORD_POLL].reject_on_worker_lost = True


def _send(send: Callable[..., T], producer: Any, name: str, message: Any, **options: Any) -> T:
    call = partial(send, producer, name, message, **options)
    if not (task := running_task()) or not isinstance(producer.connection.transport, Transport):
        return call()
    headers, properties, body, _ = message
    properties[DEDUP_ID] = _dedup_id(task.request.id, headers, body)
    retry = task.app.conf.task_publish_retry if options.get("retry") is None else options["retry"]
    return retry_in_task(call) if retry and not options.get("retry_policy") else call()


def _dedup_id(sender: str, headers: dict[str, Any], body: Any) -> str:
    """A poll that is delivered twice sends its next poll, or the body, once. Other tasks may reuse ids on purpose."""
    if not is_chord_poll() or "id" not in headers:
        return uuid.uuid4().hex
    target = body[0][0] if headers["task"] == CHORD_POLL else headers["id"]  # only a poll's group id is stable
    return f"{sender}/{target}/{headers['retries']}"
