"""A received message, and the calls that settle it."""

import json
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import datetime
from typing import Any, Literal, TypedDict, Unpack, cast

from . import records
from ._bundle import AsyncBundle, Bundle, BundleCounts
from ._calls import create_for_kinds
from ._core.call import Request
from ._core.job import Job
from ._core.repeat import unknown
from ._core.settler import warn_once_of_dropped_results
from ._error import rejection
from ._outgoing import Body, Outgoing, encode_body, hooked
from ._plan import Caller, Plan, awaitable, blocking
from ._runners import LoopRunner, ThreadRunner
from ._spec import Field, Limit, Op
from ._values import AttributeValue, Duration, Fields, milliseconds, seconds, to_datetime
from ._verdict import Later
from .errors import MessageNotFound, QueueNotFound, StaleReceipt, TooLarge
from .records import GoneReason, MessageState, SettleKind, TxKind

CancelCause = Literal["cancelled", "lease_lost", "gave_up", "stopping"]


class ResultOptions(TypedDict, total=False):
    json: Any
    """The result as a value to encode, instead of `body`."""


class BaseMessage(Caller):
    """What `Message` and `AsyncMessage` have in common."""

    __slots__ = ("_fields", "_job", "_result", "_progress")

    def __init__(self, runner: ThreadRunner | LoopRunner, fields: Fields, job: Job | None = None) -> None:
        self._runner, self._fields, self._job = runner, fields, job
        self._result: bytes | None = None
        self._progress: str | None = None

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.id} of {self.queue}, {len(self.body)} bytes>"

    @property
    def body(self) -> bytes:
        return bytes(self._fields.get(Field.BODY, b""))

    def text(self) -> str:
        """The body, decoded as UTF-8."""
        return self.body.decode()

    def json(self) -> Any:
        """The body, parsed as JSON."""
        return json.loads(self.body)

    @property
    def id(self) -> str:
        """32 hex digits, which stay the same when the message is delivered again."""
        return bytes(self._fields[Field.ID]).hex()

    @property
    def queue(self) -> str:
        return str(self._fields[Field.QUEUE])

    @property
    def receipt(self) -> bytes:
        """Identifies this delivery."""
        return bytes(self._fields[Field.RECEIPT])

    @property
    def attributes(self) -> dict[str, AttributeValue]:
        return dict(self._fields.get(Field.ATTRIBUTES, ()))

    @property
    def keys(self) -> list[str]:
        return list(self._fields.get(Field.KEYS, ()))

    @property
    def tag(self) -> str | None:
        return self._fields.get(Field.TAG)

    @property
    def group(self) -> str | None:
        return self._fields.get(Field.GROUP)

    @property
    def deliveries(self) -> int:
        """The number of deliveries, including this one."""
        return int(self._fields.get(Field.DELIVERIES, 0))

    @property
    def failures(self) -> int:
        return int(self._fields.get(Field.FAILURES, 0))

    @property
    def last_try(self) -> bool:
        """Whether this is the last attempt, by the queue's `max_failures` or the `tries` of its kind."""
        return bool(self._fields.get(Field.LAST_TRY))

    @property
    def cancel_cause(self) -> CancelCause | None:
        """Why the worker has cancelled the handler, or None if it has not."""
        if not self._job or not (cancellation := self._job.cancellation):
            return None
        self._job.saw_cancellation = True
        return cast(CancelCause, cancellation.name.lower())

    @property
    def bundle_counts(self) -> BundleCounts | None:
        """For the final job of a bundle: how its parts have ended. Otherwise None."""
        match self.attributes:
            case {
                "bundle": str(name),
                "bundle_succeeded": int(succeeded),
                "bundle_dead": int(dead),
                "bundle_removed": int(removed),
            }:
                return BundleCounts(name, succeeded, dead, removed)
        return None

    @property
    def sent_at(self) -> datetime:
        return to_datetime(self._fields.get(Field.SENT_AT, 0))

    @property
    def follows(self) -> bool:
        """After `receive`: do not process it until the previous message of the list is acked."""
        return bool(self._fields.get(Field.FOLLOWS))

    @property
    def details(self) -> records.Message:
        """All fields, such as `priority`, `last_error` and `dead_letters`."""
        return records.Message.decode(self._fields)

    def set_result(self, body: Body | None = None, **options: Unpack[ResultOptions]) -> None:
        """Give the job a result: bytes, text or `json=`. It is stored with the ack, and only then.

        Raises `TooLarge` if it exceeds 64 KiB.
        """
        result = encode_body(body, options, "a result")
        if len(result) > Limit.RESULT:
            raise TooLarge(f"the result has {len(result)} bytes, but the limit is {Limit.RESULT}")
        self._result = result

    def set_progress(self, text: str) -> None:
        """Report progress as a short text, without waiting.

        A worker sends the latest value at most once a second. After `receive`, `extend` sends it.
        """
        if not isinstance(text, str):
            raise TypeError(f"progress is a str, not {type(text).__name__}")
        self._progress = text[: Limit.PROGRESS].encode(errors="backslashreplace").decode()
        if self._job:
            self._job.set_progress(self._progress)

    def load_checkpoint(self, default: Any = None) -> Any:
        """The value that an earlier attempt of this job has saved last, or `default`."""
        saved = self._fields.get(Field.CHECKPOINT)
        return json.loads(saved) if saved else default

    def _entry(self, kind: int) -> Fields:
        """The fields of a settle that come from the message."""
        entry: Fields = {Field.RECEIPT: self.receipt}
        if kind == SettleKind.ACK and self._result is not None:
            entry[Field.RESULT] = self._result
        elif kind == SettleKind.EXTEND and self._progress is not None:
            entry[Field.PROGRESS] = self._progress
        return entry


@contextmanager
def _settling(messages: Sequence[BaseMessage], results: list[Fields]) -> Iterator[None]:
    """Tell the worker that a handler settles its message itself. The body of the block fills in `results`."""
    for job in filter(None, (message._job for message in messages)):
        job.report(True)
    try:
        yield
    finally:
        for index, message in enumerate(messages):
            if message._job:
                message._job.report(bool(results), results[index] if results else None)


def _settle(
    message: BaseMessage,
    kind: SettleKind,
    delay: Duration | None = None,
    reason: str = "",
    checkpoint: bytes | None = None,
) -> Plan[None]:
    entry = {
        **message._entry(kind),
        Field.DELAY: None if delay is None else milliseconds(delay, "delay"),
        Field.REASON: reason or None,
        Field.CHECKPOINT: checkpoint,
    }
    results: list[Fields] = []
    with _settling([] if kind == SettleKind.EXTEND else [message], results):
        reply = yield Request(Op.SETTLE, {Field.QUEUE: message.queue, Field.KIND: kind, Field.ENTRIES: [entry]})
        [result] = reply.fields[Field.RESULTS]
        if status := result.get(Field.STATUS):
            error = rejection(status, result)
            # The queue remembers acks. Any other receipt may be invalid just because the first attempt succeeded.
            ambiguous = (
                kind not in (SettleKind.ACK, SettleKind.EXTEND) or error.details.gone == GoneReason.QUEUE_DELETED
            )
            if not (reply.repeated and ambiguous and isinstance(error, StaleReceipt | MessageNotFound)):
                raise error
            parked = result.get(Field.STATE) == MessageState.PARKED
            if not result.get(Field.GIVEN_BACK) or (kind in (SettleKind.REJECT, SettleKind.PARK) and not parked):
                raise unknown(error)
        if result.get(Field.RESULT_DROPPED):
            warn_once_of_dropped_results(message.queue)
        results.append(result)


def ack(self: BaseMessage) -> Plan[None]:
    """The work is done: remove the message."""
    return _settle(self, SettleKind.ACK)


def fail(self: BaseMessage, reason: str = "", *, delay: Duration | None = None) -> Plan[None]:
    """Count a failure. The message comes again after `delay`, or by the queue's retry policy."""
    return _settle(self, SettleKind.FAIL, delay, reason)


def release(self: BaseMessage, *, delay: Duration | None = None) -> Plan[None]:
    """Give the message back without counting a failure."""
    return _settle(self, SettleKind.RELEASE, delay)


def reject(self: BaseMessage, reason: str = "") -> Plan[None]:
    """Move the message to the dead-letter queue, or park it if there is none."""
    return _settle(self, SettleKind.REJECT, reason=reason)


def extend(self: BaseMessage, lease: Duration) -> Plan[None]:
    """Keep the message for this long from now. A worker does that by itself."""
    return _settle(self, SettleKind.EXTEND, seconds(lease, "lease"))


def save_checkpoint(self: BaseMessage, value: Any) -> Plan[None]:
    """Store a value of up to 4 KiB as JSON, which the next attempt gets from `load_checkpoint`, and renew the lease.

    If the worker is stopping, it then raises `Later`, so that the job goes on in another worker.
    """
    lease_ms = self._fields.get(Field.NEXT_VISIBLE_AT, 0) - self._fields.get(Field.LEASED_SINCE, 0)
    checkpoint = encode_body(None, {"json": value})
    yield from _settle(self, SettleKind.EXTEND, max(lease_ms, 1) / 1000, checkpoint=checkpoint)
    if self._job and self._job.is_stopping:
        raise Later(0)


def finish(self: BaseMessage, *, send: Iterable[Outgoing] = ()) -> Plan[list[records.TxResult]]:
    """Ack the message and send others, atomically. Those that name no queue go to this message's queue.

    Returns a result for each message that was sent.
    """
    return (yield from _transact(self, [self], [(out.queue or self.queue, out) for out in send], ()))[1:]


def tx(
    self: Caller,
    *,
    ack: Iterable[BaseMessage] = (),
    send: Iterable[Outgoing] = (),
    cancel: Iterable[tuple[str, str]] = (),
    include_ready: bool = False,
) -> Plan[list[records.TxResult]]:
    """Ack, cancel and send messages atomically, and return their results in this order.

    `cancel` has pairs of a queue and a key, and `include_ready` applies to all of them. Each message of `send` must
    name its queue.
    """
    sends = [(outgoing.queue or "", outgoing) for outgoing in send]
    if not all(queue for queue, _ in sends):
        raise ValueError("each message of a transaction needs queue=")
    cancels = [(queue, {Field.KEY: key, Field.INCLUDE_READY: include_ready}) for queue, key in cancel]
    return _transact(self, list(ack), sends, cancels)


def _transact(
    caller: Caller, acks: list[BaseMessage], sends: list[tuple[str, Outgoing]], cancels: Iterable[tuple[str, Fields]]
) -> Plan[list[records.TxResult]]:
    items: list[Fields] = [
        {Field.QUEUE: m.queue, Field.KIND: TxKind.ACK, Field.SETTLE: m._entry(SettleKind.ACK)} for m in acks
    ]
    items += ({Field.QUEUE: queue, Field.KIND: TxKind.CANCEL, Field.CANCEL: target} for queue, target in cancels)
    hooks = caller._runner.settings.hooks
    results: list[Fields] = []
    with ExitStack() as stack:
        for queue, outgoing in sends:
            [entry] = stack.enter_context(hooked(hooks, queue, [outgoing._fields])) if hooks else [outgoing._fields]
            items.append({Field.QUEUE: queue, Field.KIND: TxKind.SEND, Field.SEND: entry})
        with _settling(acks, results):
            try:
                reply = yield Request(Op.TX, {Field.ITEMS: items})
            except QueueNotFound:
                if not (missing := {queue for queue, outgoing in sends if outgoing._is_of_a_kind}):
                    raise
                yield from create_for_kinds(caller, missing)
                reply = yield Request(Op.TX, {Field.ITEMS: items})
            results += reply.fields[Field.RESULTS]
    return [records.TxResult.decode(result) for result in results]


class _Cancelled(threading.Event):
    """An event that tells the job when its handler finds it set."""

    def __init__(self, job: Job) -> None:
        super().__init__()
        self._job = job

    def is_set(self) -> bool:
        return self._seen(super().is_set())

    def wait(self, timeout: float | None = None) -> bool:
        return self._seen(super().wait(timeout))

    def _seen(self, is_set: bool) -> bool:
        if is_set and self._job.cancellation:
            self._job.saw_cancellation = True
        return is_set


class Message(BaseMessage):
    """A message that a `Client` received."""

    __slots__ = ("_events",)

    def __init__(self, runner: ThreadRunner | LoopRunner, fields: Fields, job: Job | None = None) -> None:
        super().__init__(runner, fields, job)
        self._events: list[threading.Event] = []

    @property
    def cancelled(self) -> threading.Event:
        """A worker sets it when the handler should end. If the handler sees that and returns, nothing is acked."""
        if not self._events:  # made on demand, because that is slow; threads that race agree on the first
            self._events.append(_Cancelled(self._job) if self._job else threading.Event())
        return self._events[0]

    @property
    def bundle(self) -> Bundle | None:
        """The bundle that the message is a part of. To add a part, give it to a send as `bundle=`."""
        name = self._fields.get(Field.BUNDLE)
        return Bundle(self._runner, self._fields[Field.BUNDLE_QUEUE], name) if name else None

    ack = blocking(ack)
    fail = blocking(fail)
    release = blocking(release)
    reject = blocking(reject)
    extend = blocking(extend)
    save_checkpoint = blocking(save_checkpoint)
    finish = blocking(finish)


class AsyncMessage(BaseMessage):
    """A message that an `AsyncClient` received."""

    __slots__ = ()

    @property
    def bundle(self) -> AsyncBundle | None:
        """The bundle that the message is a part of. To add a part, give it to a send as `bundle=`."""
        name = self._fields.get(Field.BUNDLE)
        return AsyncBundle(self._runner, self._fields[Field.BUNDLE_QUEUE], name) if name else None

    ack = awaitable(ack)
    fail = awaitable(fail)
    release = awaitable(release)
    reject = awaitable(reject)
    extend = awaitable(extend)
    save_checkpoint = awaitable(save_checkpoint)
    finish = awaitable(finish)
