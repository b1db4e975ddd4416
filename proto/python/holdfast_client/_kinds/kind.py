"""A kind of job, and the calls of its producers."""

import copy
import re
from collections.abc import Callable, Coroutine, Iterable
from typing import TYPE_CHECKING, Any, Literal, Self, TypedDict, Unpack, cast
from uuid import uuid4

from .. import _calls as calls
from .. import _job_calls as job_calls
from .._bundle import AsyncBundle, BaseBundle, Bundle, close_with, open_bundle
from .._core.job import Limits
from .._error import HoldfastError
from .._outgoing import Outgoing, SendOptions
from .._plan import Caller, Plan, awaitable, blocking
from .._spec import Field, Limit, Op
from .._values import Duration, Fields, seconds
from .._verdict import check_handler
from ..errors import MessageNotFound, QueueNotFound, Timeout
from ..records import Job, JobState, ModifyKind, SendResult
from .codec import Mismatch, decode
from .form import Form

if TYPE_CHECKING:
    from .batch import Batching
    from .jobs import Jobs

OnDead = Literal["wait", "continue"]

NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/-]*")
MOST_TRIES = 1_000_000


class KindOptions(TypedDict, total=False):
    """The keyword arguments of `Jobs.kind`."""

    name: str
    """It is stored with each job, so keep it when you rename the function. Default: the function's name."""
    queue: str
    """Default: "default"."""
    tries: int
    """A job that has failed this often becomes a dead letter. Default: it is retried for ever."""
    time_limit: Duration
    """A handler that runs for this long is cancelled, and its attempt fails. Default: 12 hours."""
    priority: int
    """From 1, which runs first, to 16."""
    every: Duration
    """`Jobs.set_schedules` has the cluster send a job at this interval."""
    cron: str
    """A cron expression, instead of `every`."""
    zone: str
    """The time zone of `cron`. Default: UTC."""


class JobFailed(HoldfastError):
    """A job has ended without a result, or the queue does not know it."""

    def __init__(self, job: Job, message: str) -> None:
        super().__init__(message)
        self.job = job
        """Its status."""

    @property
    def status(self) -> str:
        return type(self).__name__


def _send(queue: calls.Named, job: Outgoing) -> Plan[SendResult]:
    try:
        results = yield from calls.produce(queue, Op.SEND, {Field.QUEUE: queue.name}, [job._fields])
    except QueueNotFound:
        yield from calls.create_for_kinds(queue, [queue.name])
        results = yield from calls.produce(queue, Op.SEND, {Field.QUEUE: queue.name}, [job._fields])
    return SendResult.decode(results[0])


def send_all(client: Caller, jobs: Iterable[Outgoing]) -> Plan[None]:
    by_queue: dict[str, list[Outgoing]] = {}
    for job in jobs:
        if not isinstance(job, Outgoing) or not job.queue:
            raise TypeError("send_all takes the results of kind.job(...)")
        by_queue.setdefault(job.queue, []).append(job)
    yield from calls.create_for_kinds(client, by_queue)
    for name, own in by_queue.items():
        yield from calls.send_batch(calls.Named(client._runner, name), own)


def _cancel(queue: calls.Named, tag: str, key: str | None, id: str | None) -> Plan[int]:
    fields: Fields = {Field.QUEUE: queue.name, Field.INCLUDE_READY: True, Field.REVOKE: True}
    if id is None:
        fields[Field.TAG] = tag
    try:
        return (yield from calls.modify(Op.MODIFY, ModifyKind.CANCEL, key, id, fields))
    except (QueueNotFound, MessageNotFound):
        return 0


def _open(bundle: BaseBundle, on_dead: OnDead) -> Plan[bool]:
    yield from calls.create_for_kinds(bundle, [bundle.queue])
    return (yield from open_bundle(bundle, on_dead=on_dead))


def _result(queue: calls.Named, form: Form, id: str, timeout: Duration | None) -> Plan[Any]:
    job = yield from job_calls.wait(queue, id=id, timeout=timeout)
    if job.state in job_calls.UNFINISHED:
        raise Timeout(f"the job {id} of {queue.name} is still {JobState(job.state).name.lower()}")
    if job.state == JobState.UNKNOWN:
        raise JobFailed(job, f"{queue.name} does not know the job {id}; its keep_finished says how long it remembers")
    if job.state != JobState.DONE:
        problem = f"the job {id} of {queue.name} is {JobState(job.state).name.lower()}"
        raise JobFailed(job, f"{problem}: {job.last_error}" if job.last_error else problem)
    try:
        return decode(form.result, job.result or "null")
    except Mismatch as mismatch:
        raise TypeError(f"the job {id} of {queue.name} is done, but its result is invalid: {mismatch}") from None


_send_now, _send_soon = blocking(_send), awaitable(_send)


class Sent[R]:
    """A job that was sent."""

    def __init__(self, kind: Kind[..., R], id: str) -> None:
        self._kind = kind
        self.id = id

    def result(self, timeout: Duration | None = None) -> R:
        """Wait for the job, and return what its handler has returned.

        Raises `JobFailed` or `Timeout`, and `TypeError` if the result does not have the declared type.
        """
        return cast(R, blocking(_result)(self._kind._queue, self._kind._form, self.id, timeout))

    async def result_async(self, timeout: Duration | None = None) -> R:
        """`result` for asyncio."""
        return cast(R, await awaitable(_result)(self._kind._async_queue, self._kind._form, self.id, timeout))


class Kind[**P, R]:
    """A kind of job, from `Jobs.kind`. The methods whose names end with `_async` are for asyncio."""

    def __init__(self, jobs: "Jobs", name: str, form: Form, options: KindOptions) -> None:
        if unknown := options.keys() - KindOptions.__optional_keys__:
            raise TypeError(f"unknown option: {', '.join(sorted(unknown))}")
        if not NAME.fullmatch(name) or len(name) > Limit.TAG:
            raise ValueError(f"the name of a kind has 1 to {Limit.TAG} letters, digits and . _ - : /, not {name!r}")
        tries, limit = options.get("tries"), options.get("time_limit")
        time_limit = None if limit is None else seconds(limit, "time_limit")
        if tries is not None and not (isinstance(tries, int) and 1 <= tries <= MOST_TRIES):
            raise ValueError(f"tries must be an integer from 1 to {MOST_TRIES}")
        if time_limit is not None and time_limit <= 0:
            raise ValueError("time_limit must be positive")
        self.name, self.queue = name, options.get("queue", "default")
        self.handler: Callable[..., Any] | None = None
        """The function, which a test can call by itself. None in a program that only sends the kind."""
        self._jobs, self._form, self._options, self._limits = jobs, form, options, Limits(tries, time_limit)
        self._batching: Batching | None = None
        self._send_options: SendOptions = {"priority": options.get("priority")}

    def __repr__(self) -> str:
        return f"<Kind {self.name} of {self.queue}>"

    @property
    def _queue(self) -> calls.Named:
        return self._jobs.client.queue(self.queue)

    @property
    def _async_queue(self) -> calls.Named:
        return self._jobs.async_client.queue(self.queue)

    def handle(self, function: Callable[P, R] | Callable[P, Coroutine[Any, Any, R]]) -> Callable[P, Any]:
        """A decorator that gives a kind of `Jobs.declare` its handler."""
        if self.handler:
            raise ValueError(f"the kind {self.name} already has a handler")
        check_handler(function, asynchronous=True)
        self.handler = function
        return function

    def options(self, **options: Unpack[SendOptions]) -> Self:
        """The same kind, but its jobs get these options of a send, such as `delay`, `key`, `group` and `bundle`."""
        if taken := options.keys() & {"json", "tag"}:
            raise TypeError(f"a kind sets {' and '.join(sorted(taken))} itself")
        changed = copy.copy(self)
        changed._send_options = {**self._send_options, **options}
        if options.get("rank") is not None and "priority" not in options:
            changed._send_options["priority"] = None
        return changed

    def job(self, /, *args: P.args, **kwargs: P.kwargs) -> Outgoing:
        """A job that is not sent yet: for `Jobs.send_all`, a transaction, or `finish`."""
        options = self._send_options.copy()
        options["tag"] = self.name
        options["attributes"] = {"content-type": "application/json", **(options.get("attributes") or {})}
        job = Outgoing(self._form.body(args, kwargs), queue=self.queue, **options)
        job._is_of_a_kind = True
        return job

    def send(self, /, *args: P.args, **kwargs: P.kwargs) -> Sent[R]:
        """Send a job, and return when a majority of the nodes has stored it."""
        return Sent(self, _send_now(self._queue, self.job(*args, **kwargs)).id)

    async def send_async(self, /, *args: P.args, **kwargs: P.kwargs) -> Sent[R]:
        return Sent(self, (await _send_soon(self._async_queue, self.job(*args, **kwargs))).id)

    def sent(self, id: str) -> Sent[R]:
        """The job with this id, which another process may have sent."""
        return Sent(self, id)

    def cancel(self, *, key: str | None = None, id: str | None = None) -> int:
        """Cancel the kind's jobs with this key, or the job with this id, even running ones. Returns their number."""
        return blocking(_cancel)(self._queue, self.name, key, id)

    async def cancel_async(self, *, key: str | None = None, id: str | None = None) -> int:
        return await awaitable(_cancel)(self._async_queue, self.name, key, id)

    def open_bundle(self, name: str | None = None, *, on_dead: OnDead = "wait") -> Bundle:
        """Open a bundle whose final job is of this kind, by default with a random name. Parts join it by `options`."""
        bundle = self._jobs.client.queue(self.queue).bundle(name or uuid4().hex)
        blocking(_open)(bundle, on_dead)
        return bundle

    async def open_bundle_async(self, name: str | None = None, *, on_dead: OnDead = "wait") -> AsyncBundle:
        bundle = self._jobs.async_client.queue(self.queue).bundle(name or uuid4().hex)
        await awaitable(_open)(bundle, on_dead)
        return bundle

    def close_bundle(self, bundle: Bundle, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Close a bundle with a job of this kind, which runs once, when all parts are done."""
        blocking(close_with)(bundle, self._final_job(bundle, self.job(*args, **kwargs)))

    async def close_bundle_async(self, bundle: AsyncBundle, /, *args: P.args, **kwargs: P.kwargs) -> None:
        await awaitable(close_with)(bundle, self._final_job(bundle, self.job(*args, **kwargs)))

    def _final_job(self, bundle: BaseBundle, job: Outgoing) -> Any:
        if bundle.queue != self.queue:
            raise ValueError(f"the final job of {bundle.name} goes to {bundle.queue}, but {self.name} to {self.queue}")
        return job._fields

    def outbox_row(self, /, *args: P.args, **kwargs: P.kwargs) -> dict[str, Any]:
        """The columns of a job for the outbox table. Add the others, such as `key` or `delay`, yourself."""
        if self._send_options.keys() != {"priority"}:
            raise TypeError("a row of the outbox has columns instead of options")
        row = {"queue": self.queue, "tag": self.name, "body": self._form.body(args, kwargs), **self._send_options}
        return {column: value for column, value in row.items() if value is not None}
