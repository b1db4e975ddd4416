"""Emits, for the node and each client, the statuses that excuse a job and the requests that can ask for more room.

A request can ask for more room if it has the field `reserve` or `overfill`.
"""

from .c_text import c_file
from .emit_go import WIRE, camel, go_file, status_name
from .emit_java import block, constant, java_file, pascal
from .emit_js import module_file
from .emit_python import python_file
from .model import Member, Operation, Spec, Status
from .output import Output

FIELDS = "reserve", "overfill"
ABOUT = "The statuses that excuse a job, and the requests that can ask for more room."
NO_ROOM_DOC = "The queue, the budget or the disk is full."
OUTAGE_DOC = "The cluster or a queue cannot serve a request for the time being."
ASK_DOC = "Sets those of the two fields that are wanted, and that the operation has."


def statuses(spec: Spec, excuse: str) -> list[Status]:
    return [status for status in spec.statuses if status.excuse == excuse]


def room_members(op: Operation) -> list[Member]:
    return [member for member in op.request.members if member.name in FIELDS] if op.request else []


def operations(spec: Spec, field: str) -> list[Operation]:
    return [op for op in spec.operations if any(member.name == field for member in room_members(op))]


def c_function(doc: str, head: str, subject: str, cases: list[tuple[str, str]], otherwise: str) -> str:
    text = f"/* {doc} */\nstatic inline {head}\n{{\n    switch ({subject}) {{\n"
    text += "".join(f"    case {label}:\n        return {result};\n" for label, result in cases)
    return text + f"    default:\n        return {otherwise};\n    }}\n}}\n"


def c_header(spec: Spec) -> Output:
    def status_test(doc: str, excuse: str) -> str:
        cases = [(status.c_name, "true") for status in statuses(spec, excuse)]
        return c_function(doc, f"bool reserve_status_is_{excuse}(int status)", "status", cases, "false")

    def members(field: str, prefix: str) -> list[tuple[str, str]]:
        return [(f"OP_{op.name}", f"{prefix}r->{op.name.lower()}.{field}") for op in operations(spec, field)]

    parts = [
        status_test(NO_ROOM_DOC, "no_room"),
        status_test(OUTAGE_DOC, "outage"),
        c_function(
            "Whether the request has `reserve`, and it is set.",
            "bool reserve_is_asked_for(const struct op_request *r)",
            "r->op",
            members("reserve", ""),
            "false",
        ),
    ]
    for field in FIELDS:
        doc = f"The request's `{field}`, or NULL if its operation has none."
        head = f"bool *reserve_field_{field}(struct op_request *r)"
        parts.append(c_function(doc, head, "r->op", members(field, "&"), "NULL"))
    return c_file("proto/reserve.gen.h", ABOUT, ['"proto/op.h"'], parts)


def go_source(spec: Spec) -> Output:
    def errors(doc: str, name: str, excuse: str) -> str:
        items = "".join(f"\tErr{status_name(status.name)},\n" for status in statuses(spec, excuse))
        return f"// {name}: {doc}\nvar {name} = []error{{\n{items}}}"

    ask = f"// askForRoom: {ASK_DOC}\nfunc askForRoom[R wire.Request](request R, reserve, overfill bool) R {{\n"
    ask += "\tswitch r := any(request).(type) {\n"
    for op in filter(room_members, spec.operations):
        ask += f"\tcase *wire.{camel(op.name)}Request:\n"
        ask += "".join(f"\t\tr.{camel(member.name)} = {member.name}\n" for member in room_members(op))
    parts = [errors(NO_ROOM_DOC, "noRoomErrors", "no_room"), errors(OUTAGE_DOC, "outageErrors", "outage")]
    return go_file("reserve.gen.go", f"import {WIRE}", [*parts, ask + "\t}\n\treturn request\n}"])


def java_source(spec: Spec) -> Output:
    def array(doc: str, excuse: str) -> str:
        items = [f"Wire.Status.{constant(status.name)}," for status in statuses(spec, excuse)]
        return f"/** {doc} */\n" + block(f"static final Wire.Status[] {excuse.upper()} =", items, "\n") + ";"

    steps = [
        block(f"if ({field} && request instanceof Wire.{pascal(op.name)}Request r)", [f"r.{field}(true);"])
        for field in FIELDS
        for op in operations(spec, field)
    ]
    head = "static <R extends Request<?>> R askForRoom(R request, boolean reserve, boolean overfill)"
    ask = f"/** {ASK_DOC} */\n" + block(head, [*steps, "return request;"], "\n")
    parts = [array(NO_ROOM_DOC, "no_room"), array(OUTAGE_DOC, "outage"), "private Reserve() {}", ask]
    imports = ["example.holdfast.wire.Request", "example.holdfast.wire.Wire"]
    return java_file("Reserve", imports, f"/** {ABOUT} */\n" + block("final class Reserve", parts))


def js_source(spec: Spec) -> Output:
    def array(doc: str, excuse: str) -> str:
        items = "".join(f"  errors.{status.name},\n" for status in statuses(spec, excuse))
        return f"/** {doc} */\nexport const {excuse.upper()} = [\n{items}];\n"

    def having(field: str) -> str:
        items = "".join(f"  Op.{op.name}.number,\n" for op in operations(spec, field))
        return f"/** The operations with `{field}`. */\nexport const WITH_{field.upper()} = new Set([\n{items}]);\n"

    imports = 'const errors = require("./errors.js");\nconst { Op } = require("./spec.js");\n'
    parts = [imports, array(NO_ROOM_DOC, "no_room"), array(OUTAGE_DOC, "outage"), *map(having, FIELDS)]
    return module_file("reserve.js", parts)


def python_source(spec: Spec) -> Output:
    def errors(doc: str, excuse: str) -> str:
        items = "".join(f"    errors.{status.name},\n" for status in statuses(spec, excuse))
        return f"# {doc}\n{excuse.upper()} = (\n{items})\n"

    def having(field: str) -> str:
        items = "".join(f"    Op.{op.name},\n" for op in operations(spec, field))
        return f"# The operations with `{field}`.\nWITH_{field.upper()} = frozenset({{\n{items}}})\n"

    imports = "from . import errors\nfrom ._spec import Op\n"
    parts = [imports, errors(NO_ROOM_DOC, "no_room"), errors(OUTAGE_DOC, "outage"), *map(having, FIELDS)]
    return python_file("_room", ABOUT, parts)


def emit(spec: Spec) -> list[Output]:
    return [c_header(spec), go_source(spec), java_source(spec), js_source(spec), python_source(spec)]
