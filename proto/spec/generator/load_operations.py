"""Loads one operation."""

from dataclasses import replace
from pathlib import Path

from .entry import Entry
from .load_audit import load_audit
from .load_plain import load_command, load_function
from .load_records import Records
from .load_repeats import load_repeat_rules, load_repeatable
from .model import Log, Member, Number, Operation, Permission, Record, Status

OPERATION_MAX = 127
KINDS = ("logged", "read", "other")
PERMISSIONS = ("view", "send", "receive", "schedule", "manage", "backup", "cluster", "prefix", "none")


def members_of(record: Record | None) -> dict[str, Member]:
    return {member.name: member for member in (record.members if record else ())}


def load_request(entry: Entry, records: Records) -> Record | None:
    if "request" not in entry.data:
        return None
    records.declare(entry.name.lower(), entry.child("request"))
    return records.get(entry, entry.name.lower(), in_request=True)


def load_reply(entry: Entry, records: Records) -> Record | None:
    name = entry.raw("reply")
    if name is None:
        return None
    if not isinstance(name, str):
        name = f"{entry.name.lower()}_reply"
        records.declare(name, entry.child("reply"))
    reply = records.get(entry, name, in_request=False)
    if entry.raw("reply") == name and not (name.endswith("_reply") and reply.section):
        entry.fail(f"'{name}' is not a shared reply: the name of one ends in _reply, and it has a 'section'")
    return reply


def with_level(entry: Entry, request: Record, level: int) -> Record:
    """A node learns the level of a request from its fields, so a required field must carry it."""
    required = [member for member in request.own if member.required]
    highest = max((member.level for member in required), default=1)
    if highest > level:
        entry.fail(f"'level' is {level}, but a required field needs level {highest}")
    if highest == level:
        return request
    if not required and request.own and all(member.level == level for member in request.own):
        return request  # `check_request` in op.c must demand one of them.
    if not required:
        entry.fail("a logged operation above level 1 needs a required field, or that level on every field")
    return replace(request, own=tuple(replace(m, level=level) if m is required[0] else m for m in request.own))


def load_log(entry: Entry, records: Records, request: Record) -> Log:
    value = entry.raw("records")
    if value is None:
        entry.fail("'records' is missing: give the most messages that one request can change, or work of that size")
    touched: Number | Member
    if isinstance(value, str) and value.islower():
        touched = entry.look_up("request field", value, members_of(request))
        if touched.type != "maps" and touched.bits != 32:
            entry.fail("the field in 'records' must be a list of maps or a uint of 32 bits")
    else:
        touched = records.limits.number(entry, value)
    needs_space = entry.raw("needs_space")
    if check := entry.text("check"):
        entry.one_of("check", check, ("queue_exists",))
        if not any(member.name == "queue" and member.required for member in request.own):
            entry.fail("'check' needs the required field 'queue'")
    return Log(
        records=touched,
        needs_space=needs_space if isinstance(needs_space, str) else entry.flag("needs_space"),
        checks_queue=bool(check),
    )


def load_permission(entry: Entry, request: Record | None) -> Permission:
    needs = tuple(entry.one_of("permission", name, PERMISSIONS) for name in entry.strings("permission"))
    if not needs:
        entry.fail(f"'permission' is missing: use one of {', '.join(PERMISSIONS)}")
    of_cluster = needs in (("cluster",), ("backup", "cluster"))
    if len(needs) > 1 and not of_cluster and not set(needs) <= {"view", "send", "receive", "schedule", "manage"}:
        entry.fail("a list in 'permission' may only combine permissions on a name, or backup and cluster")
    name = entry.text("target")
    target = entry.look_up("request field", name, members_of(request)) if name else None
    if target and target.type != "text" and (target.type, target.bits) != ("uint", 64):
        entry.fail("'target' must be a text field or a uint of 64 bits")
    permission = Permission(
        needs,
        target,
        entry.flag("or_self"),
        entry.flag("or_all"),
        entry.text("also_needs"),
        entry.flag("audited"),
        load_audit(entry, request, target),
    )
    if not (of_cluster or needs == ("none",)) or permission.or_self or permission.or_all:
        if not target or target.type != "text":
            entry.fail("'target' must name the text field that the permission applies to")
        if not target.required and needs != ("prefix",) and not permission.or_all:
            entry.fail(f"the target '{target.name}' is optional, which needs or_all = true")
    return permission


def load_operation(entry: Entry, records: Records, statuses: dict[str, Status]) -> Operation:
    entry.check_name(r"[A-Z][A-Z_]*", "QUEUE_CREATE")
    kind = entry.one_of("kind", entry.get("kind", str), KINDS)
    request = load_request(entry, records)
    reply = load_reply(entry, records)
    level = entry.integer("level", 1, 0xFFFF)
    log = None
    if kind == "logged":
        if request is None:
            entry.fail("a logged operation needs a request with at least one field")
        log = load_log(entry, records, request)
        request = with_level(entry, request, level)
    function = load_function(entry, request, reply)
    members, gone_reasons = members_of(request), records.enums["gone_reason"]
    operation = Operation(
        name=entry.name,
        number=entry.integer("number", 1, OPERATION_MAX),
        kind=kind,
        level=level,
        subject=Path(entry.file).stem,
        doc=entry.get("doc", str),
        http_doc=entry.text("http_doc"),
        request=request,
        reply=reply,
        reply_note=entry.text("reply_note"),
        permission=load_permission(entry, request),
        repeatable=load_repeatable(entry, members),
        repeat_succeeded=load_repeat_rules(entry, "repeat_succeeded", members, statuses, gone_reasons),
        repeat_certain=load_repeat_rules(entry, "repeat_certain", members, statuses, gone_reasons),
        log=log,
        function=function,
        command=load_command(entry, function),
    )
    entry.finish()
    return operation
