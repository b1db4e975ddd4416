"""Emits the reference sections of docs/protocol.md."""

import re
import textwrap
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from .entry import SpecError
from .model import Condition, Member, Operation, Permission, Record, Spec
from .output import Output

PAGE = "docs/protocol.md"
WIDTH = 120
FIELD_HEADING = ("field", "number", "type", "values", "meaning")
COMMON_FROM = 8  # A row that at least this many requests have is shown only once.

Row = tuple[object, ...]


def table(heading: tuple[str, ...], rows: Iterable[Row]) -> str:
    lines = ["| " + " | ".join(str(cell).replace("|", "\\|") for cell in row) + " |" for row in (heading, *rows)]
    return "\n".join([lines[0], "|---" * len(heading) + "|", *lines[1:]])


def paragraph(text: str) -> str:
    """Keep the author's line breaks unless a line is too long for the page."""
    return "\n".join(
        line if line.startswith("|") else textwrap.fill(line, WIDTH, break_on_hyphens=False, break_long_words=False)
        for line in text.strip().split("\n")
    )


def bounds(member: Member) -> str:
    """Return the bounds, or nothing if the type says it all."""
    if member.type in ("bool", "id", "fields") or member.name == "status" or not member.range:
        return ""
    low, high = (number.value for number in member.range)
    if member.type in ("text", "bytes"):
        return f"{high} bytes" if low == high else f"{low} to {high} bytes"
    if member.item_bytes:
        return f"{low} to {high}, each 1 to {member.item_bytes.value} bytes"
    if (low, high) == (0, 2**32 - 1):
        return ""
    return f"{low} to {high}{' pairs' if member.type == 'map' else ''}"


def member_row(member: Member) -> Row:
    presence = "required" if member.required else f"default {member.default.value}" if member.default else ""
    values = "; ".join(part for part in (presence, bounds(member)) if part)
    return member.name, member.field.number, member.type, values, member.doc


def common_rows(spec: Spec) -> list[Row]:
    """Return the rows that many requests share, and at most one for each name."""
    requests = (op.request for op in spec.operations if op.request)
    counts = Counter(member_row(member) for request in requests for member in request.own if not member.log_only)
    by_name: dict[object, Row] = {}
    for row, count in counts.most_common():
        if count >= COMMON_FROM:
            by_name.setdefault(row[0], row)
    return list(by_name.values())


def record_blocks(record: Record, intro: str, shown: set[str], common: list[Row]) -> list[str]:
    """Return the table of a record, and of each nested record that the page has not shown yet."""
    shown.add(record.name)
    # Of the inherited members only `status` is shown, because the others have a table of their own.
    rows = [member_row(member) for member in record.own + record.inherited[:1] if not member.log_only]
    names = ", ".join(f"`{row[0]}`" for row in rows if row in common)
    own_rows = [row for row in rows if row not in common]
    marker = f"<!-- record: op_{record.name} -->"
    blocks = [
        paragraph(record.intro or intro),
        f"{marker}\n[Common fields](#common-fields): {names}." if names else marker,
        table(FIELD_HEADING, own_rows) if own_rows else "",
        paragraph(record.remarks),
    ]
    for member in record.own:
        if member.record and member.record.name not in shown:
            error = " (an entry that has failed also says [what went wrong](#what-went-wrong))"
            lead = f"{'Each of ' if member.type == 'maps' else ''}`{member.name}`"
            blocks += record_blocks(member.record, f"{lead}{error if member.record.inherited else ''}:", shown, common)
    return blocks


def permission_text(permission: Permission) -> str:
    target = f"`{permission.target.name}`" if permission.target else ""
    if permission.needs == ("none",):
        return permission.also_needs or "none"
    if permission.needs == ("prefix",):
        return f"any, on some name that begins with {target}; other names are left out"
    text = " or ".join(f"`{name}`" for name in permission.needs)
    text += "" if "cluster" in permission.needs else f" on {target}"
    text += f", or none if {target} is the caller" if permission.or_self else ""
    text += f"; without {target}, any on some name, and other names are left out" if permission.or_all else ""
    return text + (f"; also {permission.also_needs}" if permission.also_needs else "")


def condition_text(test: Condition) -> str:
    if test.values:
        return f"`{test.member.name}` is {' or '.join(map(str, test.values))}"
    return f"`{test.member.name}` is {'present' if test.present else 'absent'}"


def facts(op: Operation) -> str:
    conditions = ", or if ".join(" and ".join(map(condition_text, tests)) for tests in op.repeatable)
    repeatable = f"if {conditions}" if conditions else "yes" if op.repeatable else "no"
    return f"Permission: {permission_text(op.permission)}. Safe to repeat: {repeatable}."


def served_level(root: Path) -> int:
    header = root / "raftlog/level.h"
    found = re.search(r"#define LEVEL_SERVED +(\d+)", header.read_text(encoding="utf-8"))
    if not found:
        raise SpecError(f"{header}: LEVEL_SERVED is missing")
    return int(found[1])


def level_text(op: Operation, served: int) -> str:
    """Every cluster that serves has the level `served`, so only higher ones are worth a sentence."""
    members = (member for record in op.request.walk() for member in record.own) if op.request else ()
    text = f" Needs cluster level {op.level}." if op.level > served else ""
    checked = (member for member in members if not member.log_only and not member.harmless_below)
    names_by_level: dict[int, list[str]] = {}
    for member in checked:
        if member.level > max(served, op.level):
            names_by_level.setdefault(member.level, []).append(f"`{member.name}`")
    for level, (*others, last) in names_by_level.items():
        subject = f"{', '.join(others)} and {last} need" if others else f"{last} needs"
        text += f" {subject} cluster level {level}."
    return text


def operation_blocks(op: Operation, shown: set[str], common: list[Row], served: int) -> list[str]:
    blocks = [f"### {op.name} ({op.number})", paragraph(op.doc), paragraph(facts(op) + level_text(op, served))]
    if op.request:
        blocks += record_blocks(op.request, "Request:", shown, common)
    else:
        blocks.append(f"<!-- see: {op.name.lower()} -->\nRequest: no fields.")
    if not op.reply:
        return [*blocks, "<!-- see: nothing -->\nResponse: no fields."]
    if not op.reply.section:
        return blocks + record_blocks(op.reply, "Response:", shown, common)
    title = op.reply.section.lower()
    note = f", {op.reply_note}" if op.reply_note else ""
    return [*blocks, f"<!-- see: op_{op.reply.name} -->\nResponse: [{title}](#{title.replace(' ', '-')}){note}."]


def region(name: str, blocks: list[str]) -> Output:
    return Output(PAGE, "\n" + "".join(f"{block}\n\n" for block in blocks if block), region=name)


def emit(spec: Spec, root: Path) -> list[Output]:
    shared = [record for record in spec.records if record.section]
    # Requests and shared responses show their nested records. Other responses refer to them.
    in_requests = {r.name for op in spec.operations if op.request for r in op.request.walk()}
    shown = {r.name for record in shared for r in record.walk()} - in_requests
    served = served_level(root)
    common = common_rows(spec)
    operations = [block for op in spec.operations for block in operation_blocks(op, shown, common, served)]
    shown = set(in_requests)
    answers = [block for r in shared for block in (f"### {r.section}", *record_blocks(r, "", shown, common))]
    statuses = ((s.number, s.name, s.category, s.doc) for s in spec.statuses)
    return [
        region("statuses", [table(("number", "name", "class", "meaning"), statuses)]),
        region("error fields", record_blocks(spec.error, "", set(), common)),
        region("common fields", [table(FIELD_HEADING, common)]),
        region("operations", operations),
        region("shared responses", answers),
    ]
