"""Conversions between Python's values and the protocol's."""

import enum
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any, Self

import msgpack

Fields = dict[int, Any]
"""A record as it travels: values by field number."""

Duration = timedelta | float
"""A timedelta, or a number of seconds."""

AttributeValue = None | bool | int | float | str | bytes

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)


class OpenEnum(enum.IntEnum):
    """An enum that also accepts the values that a later release may add."""

    @classmethod
    def _missing_(cls, value: Any) -> Self:
        member = int.__new__(cls, value)
        member._name_, member._value_ = f"UNKNOWN_{value}", value
        return member


def seconds(duration: Duration, name: str = "a duration") -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if not isinstance(duration, int | float):
        raise TypeError(f"{name} must be a timedelta or a number of seconds, not {duration!r}")
    return duration


def milliseconds(duration: Duration, name: str = "a duration") -> int:
    return round(seconds(duration, name) * 1000)


def unix_ms(time: datetime, name: str = "a time") -> int:
    if not isinstance(time, datetime):
        raise TypeError(f"{name} must be a datetime, not {time!r}")
    if time.utcoffset() is None:
        raise ValueError(f"{name} ({time}) has no time zone; use datetime.now(UTC) or astimezone()")
    return (time - _EPOCH) // _MILLISECOND


def id_bytes(id: str) -> bytes:
    try:
        return bytes.fromhex(str.replace(id, "-", ""))  # SQS shows an id with the hyphens of a UUID.
    except (TypeError, ValueError) as error:
        raise type(error)(f"id must be a string of 32 hex digits, not {id!r}") from None


@lru_cache(maxsize=16)  # the results of a batch share their times
def to_datetime(ms: int) -> datetime:
    try:
        return _EPOCH + ms * _MILLISECOND
    except OverflowError:
        raise _out_of_range(f"the time {ms} (Unix ms), which is not in the years 1 to 9999") from None


@lru_cache(maxsize=16)  # most durations are 0
def to_timedelta(ms: int) -> timedelta:
    try:
        return ms * _MILLISECOND
    except OverflowError:
        raise _out_of_range(f"a duration of {ms} ms, which is too long for a timedelta") from None


def _out_of_range(what: str) -> Exception:
    from ._error import TimeOutOfRange  # That module imports this one.

    return TimeOutOfRange(f"the cluster sent {what}")


def pack(value: object) -> bytes:
    return msgpack.Packer(unicode_errors="surrogateescape").pack(value)


def unpack(data: bytes | memoryview) -> Any:
    # Another sender's texts may not be UTF-8, and must not fail the whole frame.
    return msgpack.unpackb(data, strict_map_key=False, unicode_errors="surrogateescape")
