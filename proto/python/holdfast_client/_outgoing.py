"""A message that is to be sent."""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import Any, Literal, Protocol, TypedDict, Unpack

from ._hooks import Hooks
from ._spec import Field
from ._values import AttributeValue, Duration, Fields, milliseconds, unix_ms

Body = bytes | bytearray | memoryview | str


class BundleName(Protocol):
    """What a send needs of a `Bundle` or an `AsyncBundle`."""

    queue: str
    name: str


class RetryPolicy(TypedDict, total=False):
    """The waits between the attempts of one job. The keys stand for the queue attributes `retry` and `retry_...`."""

    policy: Literal["exponential", "fixed", "linear", "steps"]
    initial: Duration
    multiplier: int
    max: Duration
    jitter: int
    steps: Sequence[Duration]


class SendOptions(TypedDict, total=False):
    """The keyword arguments that describe a message. Except for `json`, None is the same as leaving one out."""

    json: Any
    """The body as a value to encode, instead of `body`. It also sets the attribute `content-type`."""
    attributes: Mapping[str, AttributeValue] | None
    delay: Duration | None
    """The time until the message becomes ready. Default: the queue's `delay`."""
    deliver_at: datetime | None
    """When it becomes ready, instead of `delay`. It must have a time zone."""
    key: str | None
    """Your own id for the message, by which you can cancel or reschedule it."""
    keys: Sequence[str] | None
    """Several such ids."""
    group: str | None
    """Messages of one group are delivered in order."""
    dedup_id: str | None
    """A later message with the same id is dropped; see the queue's `dedup_window` and `dedup_mode`."""
    tag: str | None
    """A label that receivers can filter by."""
    priority: int | None
    """From 1, which is delivered first, to 16."""
    rank: int | None
    """A 32-bit priority, instead of `priority`. The lowest is delivered first."""
    ttl: Duration | None
    """The time until the message expires, counted from when it first becomes ready."""
    retry_policy: RetryPolicy | None
    """Overrides the queue's retry policy, as in `{"policy": "fixed", "initial": 30}`."""
    bundle: BundleName | None
    """The bundle that the message becomes a part of, from `Queue.bundle` or `Message.bundle`."""


_PLAIN = {
    "group": Field.GROUP,
    "dedup_id": Field.DEDUP_ID,
    "tag": Field.TAG,
    "priority": Field.PRIORITY,
    "rank": Field.RANK,
}
_DURATIONS = {"delay": Field.DELAY, "ttl": Field.TTL}
_encode_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


def encode_body(body: Body | None, options: Mapping[str, Any], what: str = "a message") -> bytes:
    """The bytes of `body`, or of the option `json`."""
    if (body is None) != ("json" in options):
        raise TypeError(f"{what} needs either a body or json=")
    if body is None:
        return _encode_json(options["json"]).encode()
    if isinstance(body, str):
        return body.encode()
    if isinstance(body, bytes | bytearray | memoryview):
        return bytes(body)
    raise TypeError(f"a body is bytes or str, not {type(body).__name__}; use json= to send other values")


def _retry_setting(name: str, value: Any) -> object:
    if name == "steps" and not isinstance(value, str):
        return [milliseconds(step, name) for step in value]
    return milliseconds(value, name) if name in ("initial", "max") else value


def entry(body: Body | None, options: SendOptions) -> Fields:
    """The message as an entry of SEND."""
    fields: Fields = {Field.BODY: encode_body(body, options)}
    if body is None:
        fields[Field.ATTRIBUTES] = {"content-type": "application/json"}
    given: Mapping[str, Any] = options
    for name, value in given.items():
        if name not in SendOptions.__optional_keys__:
            raise TypeError(f"unknown option: {name}")
        if value is None:
            continue
        if name in _PLAIN:
            fields[_PLAIN[name]] = value
        elif name in _DURATIONS:
            fields[_DURATIONS[name]] = milliseconds(value, name)
        elif name == "deliver_at":
            fields[Field.DELIVER_AT] = unix_ms(value, name)
        elif name == "retry_policy":
            if not isinstance(value, Mapping):
                raise TypeError(f'retry_policy is a dict, such as {{"policy": "fixed", "initial": 30}}, not {value!r}')
            fields[Field.RETRY_POLICY] = {key: _retry_setting(key, setting) for key, setting in value.items()}
        elif name == "bundle":
            if isinstance(value, str):
                raise TypeError(f"bundle is a handle, such as queue.bundle({value!r}), not a name")
            fields[Field.BUNDLE], fields[Field.BUNDLE_QUEUE] = value.name, value.queue
        elif name == "attributes":
            fields.setdefault(Field.ATTRIBUTES, {}).update(value)
        elif name in ("key", "keys"):
            fields.setdefault(Field.KEYS, []).extend([value] if name == "key" or isinstance(value, str) else value)
    return fields


class Outgoing:
    """A message for a batch or a transaction. It takes the arguments of `Queue.send`."""

    __slots__ = ("queue", "_fields", "_is_of_a_kind")

    def __init__(self, body: Body | None = None, *, queue: str | None = None, **options: Unpack[SendOptions]) -> None:
        self.queue = queue
        """In a transaction: the queue to send it to."""
        self._fields = entry(body, options)
        self._is_of_a_kind = False  # Then a missing queue is created.


@contextmanager
def hooked(hooks: Hooks, destination: str, entries: list[Fields]) -> Iterator[list[Fields]]:
    """Enter the hook around a send, and give copies of the entries with the attributes that it added."""
    attributes = [dict(fields.get(Field.ATTRIBUTES, ())) for fields in entries]
    with hooks.sending(destination, attributes):
        yield [{**fields, Field.ATTRIBUTES: own or None} for fields, own in zip(entries, attributes, strict=True)]
