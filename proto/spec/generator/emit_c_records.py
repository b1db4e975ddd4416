"""Emits the tables that the C encoder and decoder walk."""

from .c_layout import count, flag, kind
from .c_text import c_file, fill, string
from .model import Enum, Member, Record, Spec
from .output import Output

FULL_RANGES = {
    "U32": ("0", "UINT32_MAX"),
    "STATUS": ("0", "UINT32_MAX"),
    "I64": ("INT64_MIN", "INT64_MAX"),
    "BOUND": ("INT64_MIN", "INT64_MAX"),
    "OPTIONAL_MS": ("INT64_MIN", "INT64_MAX"),
    "OPTIONAL_ID": ("INT64_MIN", "INT64_MAX"),
    "BOOL": ("0", "1"),
    "TEXT": ("0", "LIMIT_FRAME_BYTES"),
    "BYTES": ("0", "LIMIT_FRAME_BYTES"),
}

# When the encoder writes a field of each kind. A number is written if it differs from its default.
IS_PRESENT = {
    "BOOL": "{value}",
    "OPTIONAL_MS": "{value}.set",
    "BOUND": "{more}",
    "OPTIONAL_ID": "{more}",
    "TEXT": "{value}.data != NULL",
    "BYTES": "{value}.data != NULL",
    "ID": "{value}.high != 0 || {value}.low != 0",
    "MAP": "{value}.len > 0",
    "TEXTS_RAW": "{value}.len > 0",
    "TEXTS": "{more} > 0",
    "RECORDS": "{more} > 0",
    "RECORD": "{value} != NULL",
}

RECORD_MACRO = """\
#define RECORD(s, mask) \\
    {.name = #s, .fields = s##_fields, .count = sizeof s##_fields / sizeof s##_fields[0], \\
     .bytes = sizeof(struct s), .required_or_default = mask, .present = s##_present}
"""

LOOKUPS = """\
const struct record *record_of_request(unsigned op)
{
    return op < OP_NUMBERS && requests[op].name != NULL ? &requests[op] : NULL;
}

const struct record *record_of_reply(unsigned op)
{
    return op < OP_NUMBERS && replies[op].name != NULL ? &replies[op] : NULL;
}

const struct record *record_of_error(void)
{
    return &op_error_record;
}
"""


def flags(member: Member, is_logged: bool) -> str:
    chosen = {
        "FIELD_REQUIRED": member.required,
        "FIELD_ALWAYS": member.always,
        "FIELD_QUEUE_NAME": member.is_name,
        "FIELD_CUT": member.cut or member.cut_middle,
        "FIELD_CUT_MIDDLE": member.cut_middle,
        "FIELD_TOO_LARGE": member.too_large,
        "FIELD_LOG_ONLY": member.log_only,
        "FIELD_ANY": kind(member) == "U64" and not member.range,
        "FIELD_SUM": member.sum,
        "FIELD_BY_KIND": member.range_by_kind,
        "FIELD_IN_JSON": member.json == "always",
        "FIELD_NOT_JSON": member.json == "never",
        "FIELD_TIME": member.field.unit == "time",
        "FIELD_HARMLESS_BELOW": member.harmless_below,
        f"FIELD_FROM_LEVEL({member.level})": member.level > 1 and is_logged and not member.not_logged,
    }
    return " | ".join(name for name, is_set in chosen.items() if is_set)


def row(record: Record, member: Member, is_logged: bool) -> str:
    low, high = member.range or FULL_RANGES.get(kind(member), ("0", "0"))
    more = flag(member) or count(member)
    values = {
        "number": f"FIELD_{member.name.upper()}",
        "kind": f"KIND_{kind(member)}",
        "flags": flags(member, is_logged),
        "offset": f"offsetof(struct op_{record.name}, {member.c_member})",
        "offset_more": more and f"offsetof(struct op_{record.name}, {more})",
        "low": low,
        "high": high,
        "absent": member.default,
        "types": " | ".join(f"1u << PACK_{value.upper().replace('FLOAT', 'DOUBLE')}" for value in member.values),
        "item_bytes_max": member.item_bytes,
        "record": member.record and f"&op_{member.record.name}_record",
        "words": member.words and string("|".join(member.words)),
        "enumeration": member.enum and f"&{member.enum.name}_names",
        "meaning": string(member.doc),
    }
    return fill("    {", (f".{key} = {value}" for key, value in values.items() if value and str(value) != "0"), "},")


def presence(record: Record) -> str:
    """Most fields are absent, and compiled tests pass over them much faster than a walk through the table."""
    terms = [f"{sum(1 << i for i, member in enumerate(record.members) if member.always):#x}U"]
    for i, member in enumerate(record.members):
        if not member.always:
            number = "{value} != {default}" + (" || {more}" if member.keep_zero else "")
            test = IS_PRESENT.get(kind(member), number).format(
                value=f"r->{member.c_member}", more=f"r->{flag(member) or count(member)}", default=member.default or 0
            )
            terms.append(f"(uint64_t)({test}) << {i}")
    first = f"const struct op_{record.name} *r = base;" if len(terms) > 1 else "(void)base;"
    mask = " |\n           ".join(terms)
    return f"static uint64_t op_{record.name}_present(const void *base)\n{{\n    {first}\n\n    return {mask};\n}}\n"


def names(enum: Enum) -> str:
    shown = {value.number: value.shown for value in enum.values}
    text = string("|".join(shown.get(number, "") for number in range(max(shown) + 1)))
    return fill(f"static const struct enumeration {enum.name}_names = {{", [string(enum.name), text], "};")


def initializer(record: Record) -> str:
    mask = sum(1 << i for i, member in enumerate(record.members) if member.required or member.default)
    return f"RECORD(op_{record.name}, {mask:#x}U)"


def table(name: str, rows: list[tuple[str, Record | None, str]]) -> str:
    text = f"static const struct record {name}[OP_NUMBERS] = {{\n"
    for op, record, empty in rows:
        value = initializer(record) if record else f'{{.name = "{empty}"}}'
        text += f"    [OP_{op}] = {value},\n"
    return text + "};\n"


def emit(spec: Spec) -> list[Output]:
    nested = {m.record.name for record in spec.records for m in record.own if m.record} | {spec.error.name}
    logged = {record.name for op in spec.operations if op.log and op.request for record in op.request.walk()}
    enums = {m.enum.name: m.enum for record in spec.records for m in record.members if m.enum}
    parts = [
        "".join(f'_Static_assert(sizeof(enum {e.name}) == 4, "decoded as KIND_U32");\n' for e in spec.enums),
        "".join(map(names, enums.values())),
        RECORD_MACRO,
    ]
    for record in spec.records:
        rows = "".join(row(record, member, record.name in logged) for member in record.members)
        parts.append(f"static const struct field op_{record.name}_fields[] = {{\n{rows}}};\n")
        parts.append(presence(record))
        if record.name in nested:
            parts.append(f"static const struct record op_{record.name}_record = {initializer(record)};\n")
    parts.append(table("requests", [(op.name, op.request, op.name.lower()) for op in spec.operations]))
    parts.append(table("replies", [(op.name, op.reply, "nothing") for op in spec.operations]))
    includes = ['"proto/field.h"', '"proto/limits.h"', '"proto/pack.h"']
    about = "The records: the fields of each message, with their bounds and their place in its struct."
    return [c_file("proto/records.gen.c", about, includes, [*parts, LOOKUPS])]
