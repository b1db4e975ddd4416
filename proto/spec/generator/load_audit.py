"""Decides how the audit log shows each field of a request. A field is shown unless the description says otherwise."""

import re

from .entry import Entry
from .model import AuditPart, Member, Record

# Bytes are keys, hashes and cursors, and a nested record is a message. Their content must not reach a log.
NAME_ONLY = ("bool", "bytes", "fields")


def default_part(member: Member) -> AuditPart:
    if member.name == "cursor":
        return AuditPart(member, "continued", "")
    if member.type in NAME_ONLY:
        return AuditPart(member, member.name, "")
    return AuditPart(member, member.name + (".{}" if member.type == "map" else "={}"), "")


def given_part(entry: Entry, member: Member, value: object) -> AuditPart:
    texts = value if isinstance(value, list) else [value, ""]
    forms = [text for text in texts if isinstance(text, str) and re.fullmatch(r"[\w=.]*(\{\})?:?", text)]
    if len(texts) != 2 or len(forms) != 2:
        entry.fail(f"'audit.{member.name}' must be a text such as \"name={{}}\", or a list of two")
    if "{}" in forms[0] and member.type in NAME_ONLY:
        entry.fail(f"the audit log cannot show the value of '{member.name}', which has the type {member.type}")
    return AuditPart(member, forms[0], forms[1])


def load_audit(entry: Entry, request: Record | None, target: Member | None) -> tuple[AuditPart, ...]:
    """The fields of the table `audit` come first. Maps come last, so that a long one hides no other field."""
    table = entry.raw("audit") or {}
    if not isinstance(table, dict):
        entry.fail("'audit' must be a table of the request's fields")
    if not request or not (table or entry.flag("audited")):
        return ()
    members = {member.name: member for member in request.own if not member.log_only}
    given = [given_part(entry, entry.look_up("field", name, members), value) for name, value in table.items()]
    rest = [member for name, member in members.items() if name not in table and not (target and target.name == name)]
    parts = given + [default_part(member) for member in sorted(rest, key=lambda member: member.type == "map")]
    return tuple(part for part in parts if part.present)
