"""The calls of queues, as plans. Their docstrings are those of the public methods."""

import os
from collections.abc import Iterable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal, Unpack

from ._core.call import Request
from ._error import HoldfastError, batch_error
from ._outgoing import Body, Outgoing, SendOptions, entry, hooked
from ._plan import Caller, Plan
from ._reserve import current_allowance
from ._runners import LoopRunner, ThreadRunner
from ._spec import DURATION_ATTRIBUTES, Field, Op
from ._values import Duration, Fields, id_bytes, milliseconds, pack, unix_ms
from .errors import InFlight, InvalidArgument, MessageNotFound, QueueExists, UnknownOutcome, Unsupported
from .records import (
    Error,
    ModifyKind,
    QueueAttributes,
    QueueInfo,
    RecurCatchUp,
    RecurOverlap,
    RecurSetReply,
    SendResult,
)


class Named(Caller):
    def __init__(self, runner: ThreadRunner | LoopRunner, name: str) -> None:
        super().__init__(runner)
        self.name = name

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name}>"


def produce(
    self: Named, op: int, destination: Fields, entries: list[Fields], waits_for_room: bool = True
) -> Plan[list[Fields]]:
    """Return a field map for each entry, or raise the first error."""
    if hooks := self._runner.settings.hooks:
        return _produce_hooked(hooked(hooks, self.name, entries), op, destination, waits_for_room)
    return _produce(op, destination, entries, waits_for_room)


def _produce_hooked(
    hook: AbstractContextManager[list[Fields]], op: int, destination: Fields, waits_for_room: bool
) -> Plan[list[Fields]]:
    with hook as entries:
        return (yield from _produce(op, destination, entries, waits_for_room))


def _produce(op: int, destination: Fields, entries: list[Fields], waits_for_room: bool) -> Plan[list[Fields]]:
    request = Request(op, destination, list(map(pack, entries)), waits_for_room=waits_for_room)
    if waits_for_room and (allowance := current_allowance.get()):
        results = yield from allowance.send(request)
    else:
        results = (yield request).fields[Field.RESULTS]
    for result in results:
        if isinstance(result, HoldfastError):
            raise batch_error(_decoded(results)) if op == Op.SEND else result
    return list(results)


def _decoded(results: Iterable[Fields | HoldfastError]) -> list[SendResult | HoldfastError]:
    return [result if isinstance(result, HoldfastError) else SendResult.decode(result) for result in results]


def send(self: Named, body: Body | None = None, **options: Unpack[SendOptions]) -> Plan[SendResult]:
    """Send a message, and return when a majority of the nodes has stored it. It is stored once, despite retries."""
    return SendResult.decode((yield from produce(self, Op.SEND, {Field.QUEUE: self.name}, [entry(body, options)]))[0])


def store(self: Named, body: Body, options: SendOptions, fields: Fields | None = None) -> Plan[object]:
    """`send` for the adapters, which do not need its result decoded. `fields` are added to the request."""
    return produce(self, Op.SEND, {Field.QUEUE: self.name, **(fields or {})}, [entry(body, options)])


def send_batch(self: Named, messages: Iterable[Outgoing | Body]) -> Plan[list[SendResult]]:
    """Send any number of messages, and return a result for each.

    This is not atomic. If any message fails, the first error is raised, and its `results` say which ones are stored.
    """
    if isinstance(messages, str | bytes):
        raise TypeError("a batch is a list of messages; use send for a single one")
    outgoing = [message if isinstance(message, Outgoing) else Outgoing(message) for message in messages]
    if any(message.queue not in (None, self.name) for message in outgoing):
        raise ValueError(f"a batch for {self.name} has a message for another queue")
    if not outgoing:
        return []
    results = yield from produce(self, Op.SEND, {Field.QUEUE: self.name}, [message._fields for message in outgoing])
    return list(map(SendResult.decode, results))


def _with_attributes(self: Named, attributes: Mapping[str, Any]) -> Fields:
    values = {
        name: milliseconds(value, name) if name in DURATION_ATTRIBUTES and value is not None else value
        for name, value in attributes.items()
    }
    return {Field.QUEUE: self.name, Field.ATTRIBUTES: values}


def create(self: Named, **attributes: Unpack[QueueAttributes]) -> Plan[bool]:
    """Create the queue. Returns False if it already existed, and raises `QueueExists` if its attributes differ."""
    return not (yield Request(Op.QUEUE_CREATE, _with_attributes(self, attributes))).fields.get(Field.EXISTED)


def _ensure(self: Named, fields: Fields) -> Plan[bool]:
    # Workers call this when they start, which they must be able to do in a full cluster.
    reply = yield Request(Op.QUEUE_CREATE, {**fields, Field.ENSURE: True, Field.RESERVE: True})
    return not reply.fields.get(Field.EXISTED)


def create_if_missing(self: Named, defaults: QueueAttributes) -> Plan[bool]:
    """For the adapters, whose defaults must not replace what an operator has set. Returns False if it existed."""
    return _ensure(self, _with_attributes(self, defaults))


def create_for_kinds(self: Caller, queues: Iterable[str]) -> Plan[None]:
    """Create the missing ones with a history, so that statuses and results work."""
    for name in queues:
        yield from create_if_missing(Named(self._runner, name), {"keep_finished": timedelta(days=1)})


def ensure(self: Named, **attributes: Unpack[QueueAttributes]) -> Plan[bool]:
    """Create the queue if it is missing. Otherwise set these attributes, and return False.

    If an attribute cannot be set, the error's `element` names it.
    """
    fields = _with_attributes(self, attributes)
    with suppress(Unsupported):
        return (yield from _ensure(self, {**fields, Field.UPDATE: True}))
    # The cluster is at level 10, so the attributes can only be compared.
    created = yield from _ensure(self, fields)
    if attributes and not created:
        [shown] = (yield Request(Op.QUEUE_SHOW, {Field.QUEUE: self.name})).fields[Field.QUEUE_INFOS]
        for name, value in fields[Field.ATTRIBUTES].items():
            if (name, value) not in shown[Field.ATTRIBUTES].items():
                message = (
                    f"the queue exists with another {name}, which ensure can change only at cluster level 11: "
                    "use queue set to change it"
                )
                raise QueueExists(message, Error.decode({Field.ELEMENT: name, Field.MESSAGE: message}))
    return created


def set(self: Named, *, force: bool = False, **attributes: Unpack[QueueAttributes]) -> Plan[None]:
    """Change these attributes of the queue. The others keep their values.

    Without `force`, a change that would delete stored data raises ForceRequired.
    """
    yield Request(Op.QUEUE_SET, {**_with_attributes(self, attributes), Field.FORCE: force or None})


def stats(self: Named) -> Plan[QueueInfo]:
    """The queue's counters, such as `ready`, `leased` and `scheduled`."""
    return QueueInfo.decode((yield Request(Op.STATS, {Field.QUEUE: self.name})).fields[Field.QUEUE_INFOS][0])


def receive(self: Named, max: int, wait: Duration, lease: Duration | None, filter: str | None) -> Plan[list[Fields]]:
    fields = {
        Field.QUEUES: [self.name],
        Field.MAX: max,
        Field.WAIT: milliseconds(wait, "wait"),
        Field.LEASE: None if lease is None else milliseconds(lease, "lease"),
        Field.FILTER: filter,
        Field.ATTEMPT: os.urandom(16),
    }
    return list((yield Request(Op.RECEIVE, fields)).fields.get(Field.MESSAGES, ()))


@dataclass(frozen=True)
class CancelReport:
    """What a cancel has done."""

    cancelled: int
    left: int
    """How many messages with the key are still there."""
    explanation: str
    """Why they were left."""


def target(key: str | None, id: str | None) -> Fields:
    if (key is None) == (id is None):
        raise TypeError("give either key= or id=")
    return {Field.KEY: key} if id is None else {Field.ID: id_bytes(id)}


def _modify_pages(op: int, fields: Fields) -> Plan[tuple[int, int, str]]:
    """Returns how many messages were changed, how many were left, and why."""
    count, left, explanation = 0, 0, ""
    while True:
        try:
            reply = (yield Request(op, fields)).fields
        except HoldfastError as error:
            if count == 0:
                raise
            if isinstance(error, MessageNotFound | InFlight | InvalidArgument):
                return count, left, explanation  # only the last page had nothing to change
            raise UnknownOutcome(f"only some of the messages were changed: {error}") from error
        count += int(reply.get(Field.COUNT, 0))
        left += int(reply.get(Field.SKIPPED, 0))
        explanation = reply.get(Field.EXPLANATION) or explanation
        if not reply.get(Field.MORE):
            return count, left, explanation
        fields = {**fields, Field.CURSOR: reply[Field.CURSOR]}


def modify(op: int, kind: ModifyKind, key: str | None, id: str | None, fields: Fields) -> Plan[int]:
    return (yield from _modify_pages(op, {**fields, Field.KIND: kind, **target(key, id)}))[0]


def cancel(
    self: Named, *, key: str | None = None, id: str | None = None, include_ready: bool = False, revoke: bool = False
) -> Plan[int]:
    """Remove the scheduled messages with this key or id, and return their number.

    `include_ready` also removes those that are due but were never delivered. `revoke` also removes those that are
    leased, whose handlers are cancelled, and those that are ready again after a delivery. Raises `MessageNotFound` if
    there is none, and `InFlight` if a consumer holds it.
    """
    return (yield from cancel_with_report(self, key=key, id=id, include_ready=include_ready, revoke=revoke)).cancelled


def cancel_with_report(
    self: Named, *, key: str | None = None, id: str | None = None, include_ready: bool = False, revoke: bool = False
) -> Plan[CancelReport]:
    """Like `cancel`, but also tell how many messages with the key were left, and why."""
    fields: Fields = {Field.QUEUE: self.name, Field.KIND: ModifyKind.CANCEL, Field.INCLUDE_READY: include_ready}
    if revoke:
        fields[Field.REVOKE] = True
    return CancelReport(*(yield from _modify_pages(Op.MODIFY, fields | target(key, id))))


def new_time(delay: Duration | None, deliver_at: datetime | None) -> Fields:
    return {
        Field.DELAY: None if delay is None else milliseconds(delay, "delay"),
        Field.DELIVER_AT: None if deliver_at is None else unix_ms(deliver_at, "deliver_at"),
    }


def reschedule(
    self: Named,
    *,
    key: str | None = None,
    id: str | None = None,
    delay: Duration | None = None,
    deliver_at: datetime | None = None,
) -> Plan[int]:
    """Give the scheduled messages with this key or id a new time, and return their number."""
    return modify(Op.MODIFY, ModifyKind.RESCHEDULE, key, id, {Field.QUEUE: self.name, **new_time(delay, deliver_at)})


def recur(
    self: Named,
    message: Outgoing | Body,
    *,
    key: str,
    every: Duration | None = None,
    cron: str | None = None,
    zone: str | None = None,
    catch_up: Literal["skip", "one", "all"] = "one",
    overlap: Literal["allow", "skip"] = "allow",
    until: datetime | None = None,
    count: int | None = None,
) -> Plan[RecurSetReply]:
    """Create or replace the rule `key`, which sends a message at an interval or by a cron expression."""
    if catch_up.upper() not in RecurCatchUp.__members__ or overlap.upper() not in RecurOverlap.__members__:
        raise ValueError("catch_up is skip, one or all, and overlap is allow or skip")
    fields = {
        Field.QUEUE: self.name,
        Field.KEY: key,
        Field.TEMPLATE: message._fields if isinstance(message, Outgoing) else entry(message, {}),
        Field.EVERY: None if every is None else milliseconds(every, "every"),
        Field.CRON: cron,
        Field.ZONE: zone,
        Field.CATCH_UP: RecurCatchUp[catch_up.upper()],
        Field.OVERLAP: RecurOverlap[overlap.upper()],
        Field.UNTIL: None if until is None else unix_ms(until, "until"),
        Field.COUNT: count,
    }
    return RecurSetReply.decode((yield Request(Op.RECUR_SET, fields)).fields)


def run_recurring(self: Named, *, key: str) -> Plan[str]:
    """Send the message of a rule now, and return its id. The rule's schedule stays as it is."""
    return bytes((yield Request(Op.RECUR_RUN, {Field.QUEUE: self.name, Field.KEY: key})).fields[Field.ID]).hex()


def remove_recurring(self: Named, *, key: str) -> Plan[None]:
    """Remove a rule. The messages that it has sent are kept."""
    yield Request(Op.RECUR_REMOVE, {Field.QUEUE: self.name, Field.KEY: key})


def set_push(self: Named, /, url: str, *, timeout: Duration | None = None, **settings: str | bool | None) -> Plan[None]:
    """Have the gateways POST the queue's messages to `url`. The settings are those of `holdfast push set`."""
    attributes = {**settings, "url": url} | ({} if timeout is None else {"timeout": milliseconds(timeout, "timeout")})
    yield Request(Op.PUSH_SET, {Field.QUEUE: self.name, Field.ATTRIBUTES: attributes})


def remove_push(self: Named) -> Plan[None]:
    """Stop pushing. The messages stay in the queue."""
    yield Request(Op.PUSH_REMOVE, {Field.QUEUE: self.name})
