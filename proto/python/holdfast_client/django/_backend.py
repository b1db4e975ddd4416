# mypy: allow-subclassing-any, disable-error-code="import-not-found,import-untyped"
"""Sends Django's tasks as JSON messages, and runs them as the handler of the client's worker."""

import logging
import os
import re
import socket
import traceback
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import cache
from importlib import import_module
from typing import Any

import django
from django.conf import settings
from django.core import checks
from django.db import close_old_connections, reset_queries
from django.utils import timezone
from django.utils.module_loading import import_string

from .._message import Message
from .._outgoing import SendOptions
from .._spec import Limit
from .._sync import Client, Queue
from .._verdict import Reject, _describe, find_verdict
from ..errors import QueueNotFound

_PACKAGE = "django.tasks" if django.VERSION >= (6,) else "django_tasks"  # the backport has the same interface
tasks, signals = import_module(f"{_PACKAGE}.base"), import_module(f"{_PACKAGE}.signals")
task_backends: Any = import_module(_PACKAGE).task_backends
BaseTaskBackend: Any = import_module(f"{_PACKAGE}.backends.base").BaseTaskBackend
import_module(f"{_PACKAGE}.checks")  # the backport registers them only if it is in INSTALLED_APPS

log = logging.getLogger("holdfast")

OWN_OPTIONS = {"cluster", "prefix", "retries"}
QUEUE_NAME = r"\w[\w.:/-]{0,127}"


@cache
def _shared_client(cluster: str | None, **options: Any) -> Client:
    """Django creates a backend for each thread, but one connection serves them all."""
    return Client(cluster, **options)


def _django_time(time: datetime) -> datetime:
    return time if settings.USE_TZ else timezone.make_naive(time)


def _update(result: Any, **values: object) -> None:
    """A `TaskResult` is frozen. Django's own backends change it like this."""
    for name, value in values.items():
        object.__setattr__(result, name, value)


class Backend(BaseTaskBackend):
    """Its `OPTIONS` are `cluster`, `prefix`, `retries`, and those of `Client`."""

    supports_defer = True
    supports_priority = True
    supports_async_task = True

    @property
    def client(self) -> Client:
        cluster = self.options.get("cluster")
        options = {name: value for name, value in self.options.items() if name not in OWN_OPTIONS}
        return _shared_client(cluster if isinstance(cluster, str | None) else ",".join(cluster), **options)

    def check(self, **kwargs: object) -> list[Any]:
        """This does not connect, so management commands work without a cluster."""
        return [checks.Error(f"TASKS[{self.alias!r}]: {text}", id="holdfast.E001") for text in self._problems()]

    def _problems(self) -> Iterator[str]:
        try:
            _ = self.client
        except (TypeError, ValueError) as error:
            yield str(error)
        if type(retries := self.options.get("retries", 0)) is not int or retries < 0:
            yield f"retries must be a number of retries, not {retries!r}"
        for name in sorted(self.queues or {"default"}):
            if not re.fullmatch(QUEUE_NAME, full := self._full_name(name), re.ASCII):
                yield f"{full!r} is not a queue name: use up to 128 letters, digits and . _ - : /"

    def _full_name(self, name: str) -> str:
        return f"{self.options.get('prefix', '')}{name}"

    def ensure_queue(self, name: str) -> Queue:
        """Without `retries`, only crashes count towards `max_failures`."""
        queue, retries = self.client.queue(self._full_name(name)), self.options.get("retries")
        queue.ensure(
            max_failures=retries + 1 if retries else 20,
            max_message_bytes=4 << 20,
            max_delay=timedelta(milliseconds=Limit.DELAY_HARD_MS),
        )
        return queue

    def enqueue(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
        self.validate_task(task)
        result = self._result(task, args, kwargs)
        run_after = task.run_after
        if run_after and timezone.is_naive(run_after):
            run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
        body = {"task": task.module_path, "args": result.args, "kwargs": result.kwargs, "priority": int(task.priority)}
        options: SendOptions = {
            "json": {**body, "run_after": run_after and run_after.isoformat()},
            "attributes": {"task": task.module_path},
            "rank": 101 - int(task.priority),
            "deliver_at": run_after,
        }
        try:
            sent = self.client.queue(self._full_name(task.queue_name)).send(**options)
        except QueueNotFound:
            sent = self.ensure_queue(task.queue_name).send(**options)
        _update(result, id=sent.id, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def _result(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
        """This raises `TypeError` for arguments that are not JSON."""
        times = dict.fromkeys(("enqueued_at", "started_at", "last_attempted_at", "finished_at"))
        return tasks.TaskResult(
            task=task,
            id="",
            status=tasks.TaskResultStatus.READY,
            args=args,
            kwargs=kwargs,
            backend=self.alias,
            errors=[],
            worker_ids=[],
            **times,
        )

    def handle(self, message: Message) -> None:
        """Run a task. Like a request, it starts and ends by closing its thread's unusable database connections."""
        reset_queries()
        close_old_connections()
        try:
            self._run(self._read(message))
        finally:
            close_old_connections()

    def _read(self, message: Message) -> Any:
        try:
            body = message.json()
            task = import_string(body["task"])
            if not isinstance(task, tasks.Task):
                raise TypeError(f"{body['task']} is not a Task")
            run_after = body.get("run_after")
            task = task.using(
                backend=self.alias,
                queue_name=message.queue.removeprefix(self._full_name("")),
                priority=body.get("priority"),
                run_after=run_after and _django_time(datetime.fromisoformat(run_after)),
            )
            result = self._result(task, body.get("args", []), body.get("kwargs", {}))
        except Exception as error:
            log.error("rejecting message %s of %s, which is not a known task: %r", message.id, message.queue, error)
            raise Reject(_describe(error)) from None
        # Django counts attempts by the workers. The earlier ones are not known.
        workers = [""] * (message.deliveries - 1) + [f"{socket.gethostname()}:{os.getpid()}"]
        _update(result, id=message.id, enqueued_at=_django_time(message.sent_at), worker_ids=workers)
        return result

    def _run(self, result: Any) -> None:
        now, status = timezone.now(), tasks.TaskResultStatus
        _update(result, status=status.RUNNING, started_at=now, last_attempted_at=now)
        context = [tasks.TaskContext(task_result=result)] if result.task.takes_context else []
        try:
            signals.task_started.send(type(self), task_result=result)
            value = result.task.call(*context, *result.args, **result.kwargs)
        except BaseException as error:
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            result.errors.append(tasks.TaskError(exception_class_path=path, traceback=traceback.format_exc()))
            self._finish(result, status=status.FAILED)
            if self.options.get("retries") or find_verdict(error):
                raise
            raise Reject(_describe(error)) from None
        self._finish(result, status=status.SUCCESSFUL, _return_value=value)

    def _finish(self, result: Any, **values: object) -> None:
        """A receiver that raises is logged, and does not change what happens to the message."""
        _update(result, finished_at=timezone.now(), **values)
        signals.task_finished.send_robust(type(self), task_result=result)
