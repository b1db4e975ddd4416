# mypy: disable-error-code="import-not-found,import-untyped"
"""Lets a running task wait for the cluster.

Celery fails a task that cannot send its successor or store its result, and acks it, which ends its chain for good.
"""

import logging
import time
from collections.abc import Callable
from typing import Any

from celery._state import _task_stack
from kombu.exceptions import OperationalError

from .._error import HoldfastError
from .._room import NO_ROOM, OUTAGE

AWAITED = OUTAGE + NO_ROOM


def running_task() -> Any:
    """The task that a worker runs on this thread, if any, also while it calls another task directly."""
    for task in reversed(_task_stack.stack):
        if not task.request.called_directly and not task.request.is_eager:
            return task
    return None


def is_awaited(error: BaseException) -> bool:
    """Whether the error ends by itself, or when an operator resumes a queue or adds room."""
    return isinstance(error.__cause__ if isinstance(error, OperationalError) else error, AWAITED)


def retry_in_task[T](call: Callable[[], T]) -> T:
    """In a running task, repeat the call for as long as it fails with an awaited error."""
    while True:
        try:
            return call()
        except (HoldfastError, OperationalError) as error:
            if not is_awaited(error) or not (task := running_task()):
                raise
            logging.getLogger("holdfast").warning("%s[%s] waits for the cluster: %s", task.name, task.request.id, error)
            time.sleep(1)
