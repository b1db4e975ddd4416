"""The protocol description after loading: resolved, validated and immutable. Emitters read nothing else.

Attributes that begin with c_ concern the C structs only. ../README.md explains the keys that the attributes come from.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Number:
    """An integer, with its name if the description refers to a limit."""

    value: int
    name: str | None = None

    def __str__(self) -> str:
        return self.name or str(self.value)


@dataclass(frozen=True)
class Field:
    name: str
    number: int
    type: str
    unit: str | None


@dataclass(frozen=True)
class EnumValue:
    name: str
    number: int
    doc: str
    shown: str  # its name in the HTTP API


@dataclass(frozen=True)
class Enum:
    name: str
    doc: str
    values: tuple[EnumValue, ...]
    c_prefix: str


@dataclass(frozen=True)
class Status:
    name: str
    number: int
    category: str
    doc: str
    c_name: str
    on_repeat: str  # "certain", "unknown", or "" if the operation decides
    excuse: str  # "no_room", "outage", or "" if a job that ends with it is charged a failure


@dataclass(frozen=True)
class Member:
    """A field as it is used in one record."""

    field: Field
    doc: str
    range: tuple[Number, Number] | None  # of the value, the length or the count
    default: Number | None
    level: int
    harmless_below: bool
    not_logged: bool
    of_queue: bool
    required: bool
    always: bool
    keep_zero: bool
    is_name: bool
    cut: bool
    cut_middle: bool
    too_large: bool
    log_only: bool
    range_by_kind: bool
    sum: bool
    json: str  # "always", "optional" or "never"
    bits: int
    enum: Enum | None
    words: tuple[str, ...]
    values: tuple[str, ...]
    item_bytes: Number | None
    record: Record | None
    c_member: str
    c_count: str
    c_flag: str
    c_note: str

    @property
    def name(self) -> str:
        return self.field.name

    @property
    def type(self) -> str:
        return self.field.type


@dataclass(frozen=True)
class Record:
    """A map of fields: a request, a reply or a part of one."""

    name: str
    own: tuple[Member, ...]
    inherited: tuple[Member, ...]  # with_error: `status` and the members of the record `error`
    section: str
    intro: str
    remarks: str
    c_note: str
    c_order: tuple[str, ...]
    c_extra: tuple[str, ...]

    @property
    def members(self) -> tuple[Member, ...]:
        """All members, in the order in which they are encoded."""
        return self.own + self.inherited

    def walk(self) -> Iterator[Record]:
        """Yield the nested records, innermost first, and then this one."""
        for member in self.own:
            if member.record:
                yield from member.record.walk()
        yield self


@dataclass(frozen=True)
class AuditPart:
    """How the audit log shows a field of a request."""

    member: Member
    present: str  # {} stands for the value
    absent: str


@dataclass(frozen=True)
class Permission:
    needs: tuple[str, ...]  # any one of them is enough; or just "none", or just "prefix"
    target: Member | None
    or_self: bool
    or_all: bool
    also_needs: str
    audited: bool
    audit: tuple[AuditPart, ...]


@dataclass(frozen=True)
class Condition:
    """A test of one request field: whether it is present, or whether it has one of some values."""

    member: Member
    present: bool = True
    values: tuple[int, ...] = ()


@dataclass(frozen=True)
class RepeatRule:
    """Matches the rejection of a retry if all of its parts do."""

    conditions: tuple[Condition, ...]
    status: Status | None
    but: Status | None  # the key `except`
    gone: EnumValue | None


@dataclass(frozen=True)
class Log:
    """What the leader must know about a logged operation."""

    records: Number | Member
    needs_space: bool | str
    checks_queue: bool  # all that must hold before it is applied is that its queue exists


@dataclass(frozen=True)
class Function:
    """A client function that sends one request and hands out numbers from its reply."""

    c_name: str
    parameters: tuple[Member, ...]
    returns: tuple[Member, ...]


@dataclass(frozen=True)
class Command:
    """A CLI command that calls such a function."""

    name: str
    words: tuple[tuple[str, Member], ...]  # placeholder and field
    flags: tuple[Member, ...]
    summary: str
    done: str


@dataclass(frozen=True)
class Operation:
    name: str
    number: int
    kind: str
    level: int
    subject: str  # the name of its file
    doc: str
    http_doc: str
    request: Record | None
    reply: Record | None
    reply_note: str
    permission: Permission
    # A request may be repeated if all conditions of any one alternative hold. () is never, ((),) is always.
    repeatable: tuple[tuple[Condition, ...], ...]
    repeat_succeeded: tuple[RepeatRule, ...]
    repeat_certain: tuple[RepeatRule, ...]
    log: Log | None
    function: Function | None
    command: Command | None


@dataclass(frozen=True)
class Spec:
    """Fields, statuses and operations are sorted by number."""

    fields: tuple[Field, ...]
    enums: tuple[Enum, ...]
    statuses: tuple[Status, ...]
    operations: tuple[Operation, ...]
    error: Record

    @property
    def records(self) -> list[Record]:
        """Every record once, each after the records that it contains."""
        tops = [self.error] + [op.request for op in self.operations] + [op.reply for op in self.operations]
        return list({record.name: record for top in tops if top for record in top.walk()}.values())
