# mypy: allow-subclassing-any, disable-error-code="import-not-found,import-untyped"
"""Sends Django's tasks as JSON messages, and runs them as the handler of the client's worker."""

import json
import logging
import os
import re
import socket
import time
import traceback
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import asdict, replace
from datetime import datetime
from functools import cache, partial
from importlib import import_module
from typing import Any

import django
from django.conf import settings
from django.core import checks
from django.db import DEFAULT_DB_ALIAS, close_old_connections, connections, reset_queries
from django.utils import timezone
from django.utils.module_loading import import_string

from .. import records
from .._caller_pool import on_test_thread
from .._calls import create_if_missing
from .._core.call import Request
from .._core.job import Cancellation
from .._error import HoldfastError
from .._message import Message
from .._outgoing import Outgoing
from .._plan import blocking
from .._results import LARGEST_LIMITS, ResultStore, found
from .._room import NO_ROOM, OUTAGE
from .._spec import Field, Op
from .._sync import Client, Queue
from .._values import seconds
from .._verdict import Reject, _describe, find_excuse, find_verdict
from ..errors import AccessDenied, QueueNotFound, TooLarge
from ..records import AckMeaning, MessageState, QueueAttributes

_PACKAGE = "django.tasks" if django.VERSION >= (6,) else "django_tasks"  # the backport has the same interface
tasks, signals = import_module(f"{_PACKAGE}.base"), import_module(f"{_PACKAGE}.signals")
task_backends: Any = import_module(_PACKAGE).task_backends
BaseTaskBackend: Any = import_module(f"{_PACKAGE}.backends.base").BaseTaskBackend
exceptions = import_module(f"{_PACKAGE}.exceptions")
TaskResultDoesNotExist: Any = exceptions.TaskResultDoesNotExist
InvalidTask: Any = exceptions.InvalidTask if django.VERSION >= (6,) else exceptions.InvalidTaskError
normalize_json: Any = tasks.normalize_json
Status: Any = tasks.TaskResultStatus
import_module(f"{_PACKAGE}.checks")  # the backport registers them only if it is in INSTALLED_APPS

log = logging.getLogger("holdfast")

LIMIT_LABEL = "django.max_failures"  # The value that a backend has last given to the queue.
OWN_OPTIONS = {"cluster", "prefix", "retries", "on_commit", "result_ttl"}
TIMES = ("enqueued_at", "started_at", "last_attempted_at", "finished_at")
KEPT_ERRORS = 20  # of earlier attempts
STORE_PAUSE = 1.0  # seconds between the attempts to store a result
QUEUE_NAME = r"\w[\w.:/-]{0,127}"


@cache
def _shared_client(cluster: str | None, **options: Any) -> Client:
    """Django creates a backend for each thread, but one connection serves them all."""
    return Client(cluster, **options)


@cache
def _warn_once(text: str) -> None:
    log.warning("%s", text)


def _aware(time: datetime | None) -> datetime | None:
    return timezone.make_aware(time, timezone.get_default_timezone()) if time and timezone.is_naive(time) else time


def _time_text(time: datetime | None) -> str | None:
    return aware.isoformat() if (aware := _aware(time)) else None


def _django_time(given: datetime | str | None) -> Any:
    time = datetime.fromisoformat(given) if isinstance(given, str) else given
    return time if settings.USE_TZ or time is None else timezone.make_naive(time, timezone.get_default_timezone())


def _body(result: Any) -> dict[str, Any]:
    task = result.task
    call = {"task": task.module_path, "args": result.args, "kwargs": result.kwargs}
    return {**call, "priority": int(task.priority), "run_after": _time_text(task.run_after)}


def _task_error(error: BaseException) -> Any:
    path = f"{type(error).__module__}.{type(error).__qualname__}"
    return tasks.TaskError(exception_class_path=path, traceback="".join(traceback.format_exception(error)))


def _was_cancelled(message: Message) -> bool:
    """Reading `cancel_cause` would count as the task having noticed a stop, and its job would be released."""
    return message._job is not None and message._job.cancellation is Cancellation.CANCELLED


def _update(result: Any, **values: object) -> None:
    """A `TaskResult` is frozen. Django's own backends change it like this."""
    for name, value in values.items():
        object.__setattr__(result, name, value)


class Backend(BaseTaskBackend):
    """Its `OPTIONS` are `OWN_OPTIONS` and those of `Client`."""

    supports_defer = True
    supports_priority = True
    supports_async_task = True

    @property
    def client(self) -> Client:
        cluster = self.options.get("cluster")
        options = {name: value for name, value in self.options.items() if name not in OWN_OPTIONS}
        return _shared_client(cluster if isinstance(cluster, str | None) else ",".join(cluster), **options)

    @property
    def supports_get_result(self) -> bool:
        return self._result_ttl > 0

    @property
    def _result_ttl(self) -> float:
        return seconds(self.options.get("result_ttl", 86400), "result_ttl")

    @property
    def _results(self) -> ResultStore:
        return ResultStore(self.client, self._full_name(""), "django")

    @property
    def _database(self) -> Any:
        """The alias of the database whose commit sends the tasks."""
        return DEFAULT_DB_ALIAS if (chosen := self.options.get("on_commit")) is True else chosen

    def check(self, **kwargs: object) -> list[Any]:
        """This does not connect, so management commands work without a cluster."""
        return [checks.Error(f"TASKS[{self.alias!r}]: {text}", id="holdfast.E001") for text in self._problems()]

    def _problems(self) -> Iterator[str]:
        try:
            _ = self.client, self._result_ttl
        except (TypeError, ValueError) as error:
            yield str(error)
        if type(retries := self.options.get("retries", 0)) is not int or retries < 0:
            yield f"retries must be a number of retries, not {retries!r}"
        if self._database and self._database not in list(connections):
            yield f"on_commit must be True, False or a name in DATABASES, not {self._database!r}"
        for name in sorted(self.queues or {"default"}):
            if not re.fullmatch(QUEUE_NAME, full := self._full_name(name), re.ASCII):
                yield f"{full!r} is not a queue name: use up to 128 letters, digits and . _ - : /"

    def _full_name(self, name: str) -> str:
        return f"{self.options.get('prefix', '')}{name}"

    def _max_failures(self) -> int:
        """Without `retries`, only crashes count towards it."""
        retries: int = self.options.get("retries") or 0
        return retries + 1 if retries else 20

    def ensure_queue(self, name: str) -> Queue:
        queue, limit = self.client.queue(self._full_name(name)), self._max_failures()
        attributes: QueueAttributes = {**LARGEST_LIMITS, "max_failures": limit}
        if blocking(create_if_missing)(queue, attributes):
            self.apply_retries(queue)
        return queue

    def apply_retries(self, queue: Queue) -> None:
        """Let the queue's `max_failures` follow `retries`, unless somebody else has set it."""
        wanted = actual = self._max_failures()
        with suppress(HoldfastError):  # Tasks must also run without the permission or the room for this.
            [shown] = self.client.ops.queue_show(queue=queue.name).queue_infos
            actual, ours = shown.attributes["max_failures"], shown.labels.get(LIMIT_LABEL)
            if ours != str(wanted) and str(actual) in (ours, str(wanted)):
                self.client.ops.queue_set(
                    queue=queue.name, attributes={"max_failures": wanted}, labels={LIMIT_LABEL: str(wanted)}
                )
                return
        if actual != wanted and self.options.get("retries"):
            _warn_once(
                f"retries has no effect on {queue.name}, which has max_failures={actual}. "
                f"To apply it, run: holdfast queue set {queue.name} max_failures={wanted}"
            )

    def enqueue(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
        self.validate_task(task)
        result = self._result(task, args, kwargs)
        connection = connections[self._database] if self._database else None
        if connection and connection.in_atomic_block:
            _update(result, id=str(uuid.uuid4()))  # the message has no id yet
            connection.on_commit(partial(self._send, result, self._message(result)))
            return result
        if self._database is None and any(one.in_atomic_block for one in connections.all(initialized_only=True)):
            _warn_once(
                "a task that is enqueued in a transaction can run before the commit; "
                f"set on_commit to True or False in the OPTIONS of TASKS[{self.alias!r}]"
            )
        self._send(result, self._message(result))
        return result

    def _message(self, result: Any) -> Outgoing:
        """This rejects what it can before the commit."""
        task = result.task
        message = Outgoing(
            json=_body(result) | ({"id": result.id} if result.id else {}),
            key=result.id or None,
            attributes={"task": task.module_path},
            rank=101 - int(task.priority),
            deliver_at=_aware(task.run_after),
        )
        if (size := len(message._fields[Field.BODY])) > (LARGEST_LIMITS["max_message_bytes"] or 0):
            raise TooLarge(f"the arguments of {task.module_path} have {size} bytes; the limit is 4 MiB")
        return message

    def _send(self, result: Any, message: Outgoing) -> None:
        try:
            [sent] = self.client.queue(self._full_name(result.task.queue_name)).send_batch([message])
        except QueueNotFound:
            [sent] = self.ensure_queue(result.task.queue_name).send_batch([message])
        _update(result, id=result.id or sent.id, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)

    def _result(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
        """This raises `TypeError` for arguments that are not JSON."""
        return tasks.TaskResult(
            task=task,
            id="",
            status=Status.READY,
            args=args,
            kwargs=kwargs,
            backend=self.alias,
            errors=[],
            worker_ids=[],
            **dict.fromkeys(TIMES),
        )

    def _from_body(self, body: dict[str, Any], queue: str) -> Any:
        try:
            task = import_string(body["task"])
            if not isinstance(task, tasks.Task):
                raise TypeError(f"{body['task']} is not a Task")
            task = task.using(
                backend=self.alias,
                queue_name=queue.removeprefix(self._full_name("")),
                priority=body.get("priority"),
                run_after=_django_time(body.get("run_after")),
            )
        except (ImportError, InvalidTask, TypeError) as error:  # a `TaskResult` needs a valid `Task`
            raise TaskResultDoesNotExist(f"the task cannot be loaded: {error}") from error
        return self._result(task, body.get("args", []), body.get("kwargs", {}))

    def _from_message(self, message: Message | records.Message, queue: str) -> Any:
        body = json.loads(message.body)
        result = self._from_body(body, queue)
        result_id = body["id"] if body.get("id") in message.keys else message.id  # other senders may have their own id
        _update(result, id=result_id, enqueued_at=_django_time(message.sent_at))
        _update(result, worker_ids=[""] * message.deliveries)  # Django counts attempts by their workers
        return result

    # Results. Only the end of an attempt is stored. Until then, the state of the message is that of the task.

    def get_result(self, result_id: str) -> Any:
        if not self.supports_get_result:
            return super().get_result(result_id)
        if not re.fullmatch(r"[0-9a-f]{32}|[0-9a-f-]{36}", result_id := str(result_id)):
            raise TaskResultDoesNotExist(result_id)
        if (stored := self._load(result_id)) and stored.status == Status.SUCCESSFUL:
            return stored
        # A worker stores before it settles, so in this order one of the two is found.
        located, stored = self._locate(result_id), self._load(result_id)
        if stored and (stored.status == Status.SUCCESSFUL or not located):
            return stored
        if not located:
            raise TaskResultDoesNotExist(result_id)
        message, queue = located
        result = stored or self._from_message(message, queue)
        if message.queue != queue or message.state == MessageState.PARKED:
            cause = message.last_error or " ".join(move.last_error or move.reason for move in message.dead_letters[-1:])
            _update(result, status=Status.FAILED, errors=result.errors or [_task_error(RuntimeError(cause))])
        elif message.state == MessageState.LEASED:
            _update(result, status=Status.RUNNING, finished_at=None, started_at=_django_time(message.first_received_at))
            _update(result, last_attempted_at=_django_time(message.leased_since))
        else:
            _update(result, status=Status.READY, finished_at=None)
        return result

    def _locate(self, result_id: str) -> tuple[records.Message, str] | None:
        """The task's message and its queue. The message may be in the dead-letter queue of that queue."""
        by: dict[int, object] = {Field.KEY: result_id} if "-" in result_id else {Field.ID: bytes.fromhex(result_id)}
        ops, sources = self.client.ops, []
        for name in self.queues:
            with suppress(QueueNotFound):
                sources += ops.queue_show(queue=self._full_name(name)).queue_infos
        if not self.queues:  # any name is allowed
            sources = ops.queue_list(prefix=self._full_name(""), limit=1000).queue_infos
        own = {info.name for info in sources} - {self._results.name}
        dead = {name for info in sources if (name := info.attributes["dead_letter"])}
        for outcome in self.client._runner.call_all(
            [Request(Op.GET, {Field.QUEUE: one, **by}) for one in [*own, *dead]]
        ):
            for message in map(records.Message.decode, found(outcome)):
                if message.state != MessageState.ACKED:
                    moved = message.queue in dead and message.dead_letters
                    return message, message.dead_letters[-1].queue if moved else message.queue
        return None

    def _load(self, result_id: str) -> Any:
        if not (stored := self._results.versions([result_id])):
            return None
        record = json.loads(stored[result_id][0])
        result = self._from_body(record, record["queue"])
        _update(result, id=result_id, status=Status(record["status"]), _return_value=record["value"])
        _update(result, errors=[tasks.TaskError(**error) for error in record["errors"]], worker_ids=record["workers"])
        _update(result, **{name: _django_time(record[name]) for name in TIMES})
        return result

    def _store(self, result: Any) -> None:
        record = _body(result) | {name: _time_text(getattr(result, name)) for name in TIMES}
        record |= {"queue": self._full_name(result.task.queue_name), "workers": result.worker_ids}
        record |= {"status": result.status, "value": normalize_json(result._return_value)}
        record["errors"] = [asdict(error) for error in result.errors]
        text = json.dumps(record, separators=(",", ":"))
        while True:  # The task has run, so it keeps its place until its result is stored.
            try:
                return self._results.put(result.id, text, self._result_ttl)
            except OUTAGE + NO_ROOM as error:
                log.warning("cannot store the result %s, trying again: %s", result.id, error)
                time.sleep(STORE_PAUSE)

    # The worker.

    def handle(self, message: Message) -> None:
        """Run a task. Like a request, it starts and ends by closing its thread's unusable database connections."""
        owns_connections = not on_test_thread.get()  # Closing a test's connection would end its transaction.
        if owns_connections:
            reset_queries()
            close_old_connections()
        try:
            result, earlier = self._read(message), None
            if message.deliveries > 1 and self.supports_get_result:
                with suppress(HoldfastError):
                    earlier = self._load(result.id)
            # A worker may have died between the result and the ack. A replay of an acked task starts a new count.
            if not (earlier and earlier.status == Status.SUCCESSFUL and len(earlier.worker_ids) < message.deliveries):
                result.errors.extend(earlier.errors[-KEPT_ERRORS:] if earlier else ())
                self._run(result, message)
        finally:
            if owns_connections:
                close_old_connections()

    def _read(self, message: Message) -> Any:
        try:
            result = self._from_message(message, message.queue)
        except Exception as error:
            cause = error.__cause__ if isinstance(error, TaskResultDoesNotExist) and error.__cause__ else error
            log.error("rejecting message %s of %s, which is not a known task: %r", message.id, message.queue, cause)
            raise Reject(_describe(cause)) from None
        result.worker_ids[-1] = f"{socket.gethostname()}:{os.getpid()}"
        return result

    def _run(self, result: Any, message: Message) -> None:
        now = timezone.now()
        _update(result, status=Status.RUNNING, started_at=now, last_attempted_at=now)
        context = [tasks.TaskContext(task_result=result)] if result.task.takes_context else []
        try:
            signals.task_started.send(type(self), task_result=result)
            value = result.task.call(*context, *deepcopy(result.args), **deepcopy(result.kwargs))
        except BaseException as error:
            if find_excuse(error) and not find_verdict(error):
                raise  # The task has not failed: the worker runs it again.
            result.errors.append(_task_error(error))
            self._finish(result, status=Status.FAILED)
            if self.options.get("retries") or find_verdict(error):
                raise
            log.exception("the task %s (%s) failed", result.task.module_path, result.id)
            raise Reject(_describe(error)) from None
        if _was_cancelled(message):  # Its ack will be rejected, so it must not look successful.
            result.errors.append(_task_error(RuntimeError("the task was cancelled while it ran")))
            self._finish(result, status=Status.FAILED)
        elif problem := self._finish(result, status=Status.SUCCESSFUL, _return_value=value):
            ack = records.SettleEntry(receipt=message.receipt, means=AckMeaning.FAILED, last_error=str(problem))
            self.client.ops.settle(queue=message.queue, kind=records.SettleKind.ACK, entries=[ack])

    def _finish(self, result: Any, **values: object) -> Exception | None:
        """Returns why the result was stored as FAILED instead, if it was. Nothing here makes the task run again."""
        problem = None
        _update(result, finished_at=timezone.now(), **values)
        try:
            if self.supports_get_result:
                problem = self._store_or_fail(result)
        except AccessDenied as error:
            _warn_once(f"results are not stored: {error}. Grant the permission, or set result_ttl to 0")
        except Exception as error:  # reading a lazy return value can raise anything
            log.error("cannot store the result of the task %s (%s): %s", result.task.module_path, result.id, error)
        signals.task_finished.send_robust(type(self), task_result=result)
        return problem

    def _store_or_fail(self, result: Any) -> Exception | None:
        """Only the stored copy fails. It omits the arguments, which may be what is too large."""
        try:
            self._store(result)
        except (RecursionError, TooLarge, TypeError, ValueError) as error:
            problem = ValueError(f"the result is {'too large' if isinstance(error, TooLarge) else 'not JSON'}: {error}")
            _warn_once(f"results of {result.task.module_path} that are too large or not JSON are stored as FAILED")
            self._store(replace(result, status=Status.FAILED, args=[], kwargs={}, errors=[_task_error(problem)]))
            return problem
        return None
