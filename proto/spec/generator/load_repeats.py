"""Loads the keys that say when a request may be repeated, and what the rejection of a retry means."""

from collections.abc import Mapping

from .entry import Entry
from .model import Condition, Enum, Member, RepeatRule, Status


def load_condition(entry: Entry, member: Member) -> Condition:
    words = entry.strings(member.name)
    if words in (("present",), ("absent",)):
        if member.type not in ("text", "bytes", "uint", "bool") and not member.keep_zero or member.default:
            entry.fail(f"the presence of '{member.name}' cannot be tested")
        return Condition(member, present=words == ("present",))
    if not words or not member.words or not member.range or member.sum:
        entry.fail(f'\'{member.name}\' must be "present" or "absent"')
    first = member.range[0].value
    values = (first + member.words.index(entry.one_of("value", word, member.words)) for word in words)
    return Condition(member, values=tuple(values))


def load_alternatives(entry: Entry, key: str) -> list[Entry]:
    """`true` is one alternative without conditions, and `false` is none."""
    value = entry.raw(key)
    if not isinstance(value, list):
        return [Entry(entry.file, entry.path, {})] if entry.get(key, bool) else []
    if not all(isinstance(table, dict) and table for table in value):
        entry.fail(f"'{key}' must be true, false or a list of tables with conditions")
    return [Entry(entry.file, f"{entry.path}.{key}", table) for table in value]


def load_conditions(entry: Entry, members: Mapping[str, Member]) -> tuple[Condition, ...]:
    """Every key that has not been asked for names a request field."""
    names = [name for name in entry.data if name not in entry.asked]
    return tuple(load_condition(entry, entry.look_up("request field", name, members)) for name in names)


def load_repeatable(entry: Entry, members: Mapping[str, Member]) -> tuple[tuple[Condition, ...], ...]:
    return tuple(load_conditions(inner, members) for inner in load_alternatives(entry, "repeatable"))


def load_repeat_rules(
    entry: Entry, key: str, members: Mapping[str, Member], statuses: Mapping[str, Status], gone_reasons: Enum
) -> tuple[RepeatRule, ...]:
    if entry.raw(key) is None:
        return ()
    if not entry.raw("repeatable"):
        entry.fail(f"'{key}' needs an operation that is repeatable")
    reasons = {value.name: value for value in gone_reasons.values}
    rules = []
    for inner in load_alternatives(entry, key):
        status, but = (
            inner.look_up("status", name, statuses) if (name := inner.text(part)) else None
            for part in ("status", "except")
        )
        gone = None
        if key == "repeat_succeeded":
            if not status:
                inner.fail("each alternative of 'repeat_succeeded' needs a 'status'")
            gone = inner.look_up("reason", reason, reasons) if (reason := inner.text("gone")) else None
        rules.append(RepeatRule(load_conditions(inner, members), status, but, gone))
    return tuple(rules)
