# mypy: disable-error-code="import-not-found,import-untyped"
"""Changes a worker's application, so that chains, retries and chords outlast outages, pauses and killed workers."""

import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

from .._results import ResultStore
from ._chords import is_chord_check, run_check
from ._envelope import CHORD_CHECK, DEDUP_ID
from ._transport import Channel, Transport, is_broker_of
from ._waiting import retry_in_task, running_task

# The check is a step of Celery itself, so settings for all tasks must not slow it down or end it.
CHECK_SETTINGS = {
    "ignore_result": True,
    **dict.fromkeys(("max_retries", "rate_limit", "soft_time_limit", "time_limit")),
}


def protect_workflows(app: Any) -> None:
    """Call this before the worker starts its pool."""
    if not is_broker_of(app):
        return
    amqp, create = app.amqp, app.amqp._create_task_sender
    amqp._create_task_sender = lambda: partial(_send, create())  # creating it now could add the default queue
    if "send_task_message" in vars(amqp):
        amqp.send_task_message = partial(_send, amqp.send_task_message)
    _protect_check(app, app.tasks[CHORD_CHECK])
    ResultStore.uses_reserve = True
    Channel.event_exchange = app.conf.event_exchange
    Channel.worker_queues = frozenset(amqp.queues.consume_from)  # Celery 5.5 later adds each queue that it sends to


def _protect_check(app: Any, check: Any) -> None:
    own = {name for one in app.annotations or () if isinstance(one, dict) for name in one.get(CHORD_CHECK, ())}
    for name in CHECK_SETTINGS.keys() - own:
        setattr(check, name, CHECK_SETTINGS[name])
    check.acks_late = check.reject_on_worker_lost = True
    if "run" not in vars(check):
        check.run = partial(run_check, check, check.run)


def _send[T](send: Callable[..., T], producer: Any, name: str, message: Any, **options: Any) -> T:
    call = partial(send, producer, name, message, **options)
    if not (task := running_task()) or not isinstance(producer.connection.transport, Transport):
        return call()
    headers, properties, body, _ = message
    properties[DEDUP_ID] = _dedup_id(task.request.id, headers, body)
    retry = task.app.conf.task_publish_retry if options.get("retry") is None else options["retry"]
    if not retry or options.get("retry_policy"):
        return call()
    return retry_in_task(call)


def _dedup_id(sender: str, headers: dict[str, Any], body: Any) -> str:
    """A check that is delivered twice sends its successor, or the body, once. Other tasks may reuse ids on purpose."""
    if not is_chord_check() or "id" not in headers:
        return uuid.uuid4().hex
    target = body[0][0] if headers["task"] == CHORD_CHECK else headers["id"]  # only a check's group id is stable
    return f"{sender}/{target}/{headers['retries']}"
