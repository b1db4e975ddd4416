"""The calls of topics, as plans. Their docstrings are those of the public methods."""

from contextlib import nullcontext
from datetime import datetime
from typing import Unpack

from ._calls import Named, modify, new_time, produce
from ._core.call import Request
from ._message import BaseMessage
from ._outgoing import Body, SendOptions, entry, hooked
from ._plan import Plan
from ._reserve import handlers_room
from ._spec import Field, Op
from ._values import Duration, Fields, id_bytes, milliseconds
from .records import Decision, ModifyKind, PublishResult


def publish(self: Named, body: Body | None = None, **options: Unpack[SendOptions]) -> Plan[PublishResult]:
    """Put a copy of a message into each subscribed queue whose filter matches, atomically."""
    fields: Fields = {Field.TOPIC: self.name}
    return PublishResult.decode((yield from produce(self, Op.PUBLISH, fields, [entry(body, options)]))[0])


def create(self: Named) -> Plan[bool]:
    """Create the topic. Returns False if it already existed."""
    return not (yield Request(Op.TOPIC_CREATE, {Field.TOPIC: self.name})).fields.get(Field.EXISTED)


def subscribe(self: Named, queue: str, *, filter: str | None = None, where: str | None = None) -> Plan[None]:
    """Let a queue get the topic's messages, or those whose tag matches `filter` and attributes match `where`.

    If the queue already subscribes, a filter that you omit stays, and "*" removes one.
    """
    fields = {Field.TOPIC: self.name, Field.QUEUE: queue, Field.FILTER: filter, Field.WHERE: where}
    yield Request(Op.TOPIC_SUBSCRIBE, fields)


def publish_when_due(self: Named, body: Body | None = None, **options: Unpack[SendOptions]) -> Plan[PublishResult]:
    """Let the topic hold a message until its `delay` or `deliver_at`. The subscribers of that moment get it."""
    fields: Fields = {Field.TOPIC: self.name, Field.ROUTE_WHEN_DUE: True}
    return PublishResult.decode((yield from produce(self, Op.PUBLISH, fields, [entry(body, options)]))[0])


def cancel(self: Named, *, key: str | None = None, id: str | None = None) -> Plan[int]:
    """Remove the messages of `publish_when_due` with this key or id, and return their number."""
    return modify(Op.TOPIC_MODIFY, ModifyKind.CANCEL, key, id, {Field.TOPIC: self.name})


def reschedule(
    self: Named,
    *,
    key: str | None = None,
    id: str | None = None,
    delay: Duration | None = None,
    deliver_at: datetime | None = None,
) -> Plan[int]:
    """Give the messages of `publish_when_due` with this key or id a new time, and return their number."""
    fields = {Field.TOPIC: self.name, **new_time(delay, deliver_at)}
    return modify(Op.TOPIC_MODIFY, ModifyKind.RESCHEDULE, key, id, fields)


def prepare(self: Named, body: Body | None = None, **options: Unpack[SendOptions]) -> Plan[str]:
    """Store a message that no queue gets until it is committed, and return its id."""
    hooks, entries = self._runner.settings.hooks, [entry(body, options)]
    with hooked(hooks, self.name, entries) if hooks else nullcontext(entries) as ready:
        fields: Fields = {Field.TOPIC: self.name, Field.SEND: ready[0], **handlers_room(Op.TOPIC_PREPARE)}
        reply = yield Request(Op.TOPIC_PREPARE, fields)
    return bytes(reply.fields[Field.ID]).hex()


def _decide(self: Named, id: str, decision: Decision) -> Plan[None]:
    yield Request(Op.TOPIC_DECIDE, {Field.TOPIC: self.name, Field.ID: id_bytes(id), Field.KIND: decision})


def commit(self: Named, id: str) -> Plan[None]:
    """Publish a prepared message. Raises `AlreadyDecided` if it was rolled back."""
    return _decide(self, id, Decision.COMMIT)


def rollback(self: Named, id: str) -> Plan[None]:
    """Discard a prepared message. Raises `AlreadyDecided` if it was committed."""
    return _decide(self, id, Decision.ROLLBACK)


def check(self: Named, *, max: int = 1, wait: Duration = 0, filter: str | None = None) -> Plan[list[BaseMessage]]:
    """Get up to `max` prepared messages that are still undecided, waiting up to `wait` (at most 60 s).

    Commit or roll back each by its `id`. One that you leave undecided is offered again later. With a tag
    `filter`, you get only the messages that match it.
    """
    fields = {Field.TOPIC: self.name, Field.MAX: max, Field.WAIT: milliseconds(wait, "wait")}
    reply = yield Request(Op.TOPIC_CHECK, fields if filter is None else {**fields, Field.FILTER: filter})
    return [BaseMessage(self._runner, fields) for fields in reply.fields.get(Field.MESSAGES, ())]
