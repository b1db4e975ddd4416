"""How the members of a record are stored in its C struct."""

import re

from .entry import SpecError
from .model import Member, Record

SIMPLE_KINDS = {"bool": "BOOL", "text": "TEXT", "bytes": "BYTES", "map": "MAP", "maps": "RECORDS", "fields": "RECORD"}
C_TYPES = {
    "U32": "uint32_t ",
    "U64": "uint64_t ",
    "I64": "int64_t ",
    "BOUND": "int64_t ",
    "BOOL": "bool ",
    "OPTIONAL_MS": "struct optional_ms ",
    "ID": "struct message_id ",
    "OPTIONAL_ID": "struct message_id ",
    "TEXTS": "struct slice *",
}


def kind(member: Member) -> str:
    """Return the value of enum field_kind, without KIND_."""
    match member.type:
        case "uint":
            return "STATUS" if member.c_member == "error.status" else f"U{member.bits}"
        case "int" if member.keep_zero:
            return "OPTIONAL_MS" if member.field.unit else "BOUND"
        case "int":
            return "I64"
        case "id":
            return "OPTIONAL_ID" if member.keep_zero else "ID"
        case "texts":
            return "TEXTS" if member.is_name else "TEXTS_RAW"
    return SIMPLE_KINDS[member.type]


def flag(member: Member) -> str | None:
    """Return the bool that tells whether the member is present, if it has one."""
    return member.c_flag if member.keep_zero and kind(member) != "OPTIONAL_MS" else None


def count(member: Member) -> str | None:
    """Return the uint32_t that holds the length of the member's array, if it has one."""
    return member.c_count if kind(member) in ("TEXTS", "RECORDS") else None


def union_member(reply: Record) -> str:
    return reply.name.removesuffix("_reply")


def c_type(member: Member) -> str:
    if member.record:
        return f"struct op_{member.record.name} *"
    return f"enum {member.enum.name} " if member.enum else C_TYPES.get(kind(member), "struct slice ")


def note(member: Member) -> str:
    parts = [member.doc]
    if kind(member) in ("MAP", "TEXTS_RAW"):
        parts.append("raw msgpack")
    if member.range:
        low, high = member.range
        unit = " bytes" if member.type in ("text", "bytes") else ""
        parts.append((str(high) if low == high else f"{low}..{high}") + unit)
    if member.default:
        parts.append(f"default {member.default}")
    return "; ".join(parts) + (f" ({member.c_note})" if member.c_note else "")


def struct_members(record: Record) -> list[tuple[str, str]]:
    """Return the declaration and the comment of each member of the struct, in order."""
    found: dict[str, tuple[str, str]] = {}

    def add(name: str, code: str, text: str = "") -> None:
        if name in found:
            raise SpecError(f"record {record.name}: two C members are named '{name}': set c_member or c_count")
        found[name] = code, text

    if record.inherited:
        add("error", "struct op_error error;", "status HF_OK, or why this entry was rejected")
    for member in record.own:
        if (present := flag(member)) and found.get(present) != (f"bool {present};", ""):
            add(present, f"bool {present};")
        add(member.c_member, f"{c_type(member)}{member.c_member};", note(member))
        if length := count(member):
            add(length, f"uint32_t {length};")
    for code in record.c_extra:
        add(re.split(r"\W", code.partition(";")[0])[-1], code)
    for name in record.c_order:
        if name not in found or record.c_order.count(name) > 1:
            raise SpecError(f"record {record.name}: '{name}' in c_order is not a C member, or is listed twice")
    return [found.pop(name) for name in record.c_order] + list(found.values())
