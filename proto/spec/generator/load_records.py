"""Loads records and their members."""

from dataclasses import replace

from .entry import Entry
from .limits import Limits
from .model import Enum, Field, Member, Number, Record

MEMBERS_MAX = 64  # the C decoder keeps one bit for each
RECORD_KEYS = ("with_error", "section", "intro", "remarks", "c_note", "c_order", "c_extra")
VALUE_TYPES = ("nil", "bool", "int", "float", "text", "bytes", "array")

# The keys that make sense for some field types only.
TYPES_OF_KEY = {
    "range": ("uint", "int", "text", "bytes", "map", "texts", "maps"),
    "default": ("uint", "int"),
    "keep_zero": ("uint", "int", "id"),
    "is_name": ("text", "texts"),
    "cut": ("text",),
    "cut_middle": ("text",),
    "bits": ("uint",),
    "enum": ("uint",),
    "words": ("uint",),
    "sum": ("uint",),
    "values": ("map",),
    "of_queue": ("map",),
    "item_bytes": ("texts",),
    "record": ("maps", "fields"),
}
KEYS_OF_TYPE = {"map": ("range", "values"), "texts": ("range",), "maps": ("range", "record"), "fields": ("record",)}


class Records:
    """Resolves [record.NAME] tables on first use, so that they may appear in any file and order."""

    def __init__(self, limits: Limits, enums: dict[str, Enum]) -> None:
        self.limits = limits
        self.enums = enums
        self.fields: dict[str, Field] = {}
        self.request_defaults: dict[str, Entry] = {}
        self.entries: dict[str, Entry] = {}
        self.loaded: dict[str, Record] = {}
        self.started: set[str] = set()

    def declare(self, name: str, entry: Entry) -> None:
        if name in self.entries:
            entry.fail(f"the record '{name}' is already defined in {self.entries[name].file}")
        self.entries[name] = entry

    def get(self, user: Entry, name: str, in_request: bool) -> Record:
        if name not in self.loaded:
            entry = user.look_up("record", name, self.entries)
            if name in self.started:
                user.fail(f"the record '{name}' contains itself")
            self.started.add(name)
            self.loaded[name] = self.load(name, entry, in_request)
        return self.loaded[name]

    def finish(self) -> None:
        for name, entry in self.entries.items():
            if name not in self.loaded:
                entry.fail("no operation uses this record")

    def load(self, name: str, entry: Entry, in_request: bool) -> Record:
        entry.asked.update(RECORD_KEYS)
        record = Record(
            name=name,
            own=tuple(self.member(child, in_request, in_error=name == "error") for child in entry.children()),
            inherited=self.error_members(entry) if entry.flag("with_error") else (),
            section=entry.text("section"),
            intro=entry.text("intro"),
            remarks=entry.text("remarks"),
            c_note=entry.text("c_note"),
            c_order=tuple(entry.text("c_order").split()),
            c_extra=entry.strings("c_extra"),
        )
        names = [member.name for member in record.members]
        if not 1 <= len(names) <= MEMBERS_MAX:
            entry.fail(f"a record has 1 to {MEMBERS_MAX} fields, and this one has {len(names)}")
        if len(set(names)) != len(names):
            entry.fail("a field is also among those that 'with_error' adds")
        return record

    def error_members(self, entry: Entry) -> tuple[Member, ...]:
        status = Entry(entry.file, f"{entry.path}.status", {"bits": 32, "doc": "how this entry ended; absent = 0 = OK"})
        members = (self.member(status, False, in_error=True), *self.get(entry, "error", False).own)
        return tuple(replace(m, c_member=f"error.{m.c_member}", c_flag=f"error.{m.c_flag}") for m in members)

    def number(self, entry: Entry, key: str) -> Number | None:
        value = entry.raw(key)
        return None if value is None else self.limits.number(entry, value)

    def range(self, entry: Entry) -> tuple[Number, Number] | None:
        value = entry.raw("range")
        if value is None:
            return None
        if not isinstance(value, list) or len(value) != 2:
            entry.fail("'range' must be [lowest, highest]")
        low, high = (self.limits.number(entry, item) for item in value)
        if low.value > high.value:
            entry.fail(f"'range' is empty: {low} is above {high}")
        return low, high

    def member(self, entry: Entry, in_request: bool, in_error: bool) -> Member:
        field = entry.look_up("field", entry.name, self.fields)
        if in_request:
            entry.data = {**self.request_defaults[field.name].data, **entry.data}
        check_keys(entry, field)
        enum, record = entry.text("enum"), entry.text("record")
        c_member = entry.get("c_member", str, field.name)
        is_count = not in_request and not in_error and (field.type == "uint" or field.unit == "duration")
        json = "never" if entry.flag("log_only") else "always" if is_count else "optional"
        member = Member(
            field=field,
            doc=entry.get("doc", str),
            range=self.range(entry),
            default=self.number(entry, "default"),
            level=entry.integer("level", 1, 0xFFFF, 1),
            harmless_below=entry.flag("harmless_below"),
            not_logged=entry.flag("not_logged"),
            of_queue=entry.flag("of_queue"),
            required=entry.flag("required"),
            always=entry.flag("always"),
            keep_zero=entry.flag("keep_zero"),
            is_name=entry.flag("is_name"),
            cut=entry.flag("cut"),
            cut_middle=entry.flag("cut_middle"),
            too_large=entry.flag("too_large"),
            log_only=entry.flag("log_only"),
            range_by_kind=entry.flag("range_by_kind"),
            sum=entry.flag("sum"),
            json=entry.one_of("json", entry.get("json", str, json), ("always", "optional", "never")),
            bits=entry.get("bits", int, 32 if enum else 64),
            enum=entry.look_up("enum", enum, self.enums) if enum else None,
            words=entry.strings("words"),
            values=tuple(entry.one_of("value type", value, VALUE_TYPES) for value in entry.strings("values")),
            item_bytes=self.number(entry, "item_bytes"),
            record=self.get(entry, record, in_request) if record else None,
            c_member=c_member,
            c_count=entry.get("c_count", str, "count"),
            c_flag=entry.get("c_flag", str, f"has_{c_member}"),
            c_note=entry.text("c_note"),
        )
        entry.finish()
        check_member(entry, member)
        if in_request:
            check_request_member(entry, member)
        return member


def check_keys(entry: Entry, field: Field) -> None:
    for key, types in TYPES_OF_KEY.items():
        if key in entry.data and field.type not in types:
            entry.fail(f"'{key}' does not apply to a field of type {field.type}")
    for key in KEYS_OF_TYPE.get(field.type, ()):
        if key not in entry.data:
            entry.fail(f"a field of type {field.type} needs '{key}'")


def check_member(entry: Entry, member: Member) -> None:
    if member.bits not in (32, 64) or (member.enum and member.bits != 32):
        entry.fail("'bits' must be 32 or 64, and an enum has 32")
    if member.range and member.type != "int" and member.range[0].value < 0:
        entry.fail(f"'range' of a field of type {member.type} cannot be negative")
    if member.range and member.range[1].value > (2**32 if member.bits == 32 else 2**63) - 1:
        entry.fail(f"'range' is too wide for {member.bits} bits")
    if member.default and (member.required or member.keep_zero):
        entry.fail("'default' excludes 'required' and 'keep_zero'")
    if member.type == "uint" and member.bits != 32 and (member.default or member.words):
        entry.fail("a uint with 'default' or 'words' needs bits = 32")
    if member.type == "texts" and member.is_name == (member.item_bytes is not None):
        entry.fail("a field of type texts needs either 'is_name' or 'item_bytes'")
    if member.words and not member.sum:
        if not member.range or member.range[1].value - member.range[0].value + 1 != len(member.words):
            entry.fail("'words' must have one word for each value of 'range'")


def check_request_member(entry: Entry, member: Member) -> None:
    """Reject what would let a client overflow a sum of times, or make a valid request impossible to encode."""
    is_time = member.keep_zero and member.range is not None and member.range[1].name == "LIMIT_TIME_MAX_MS"
    if is_time != (member.field.unit == "time"):
        entry.fail('a time in a request, and nothing else, has keep_zero = true and range = [0, "LIMIT_TIME_MAX_MS"]')
    if member.type in ("int", "text", "bytes") and not member.range:
        entry.fail(f"a field of type {member.type} needs 'range' in a request")
    if member.required and not member.always and not member.keep_zero and member.type in ("uint", "int", "bool"):
        if not member.range or member.range[0].value <= 0:
            entry.fail("a required field that may be 0 or false needs always = true, or that value is never sent")
