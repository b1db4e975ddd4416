"""Emits the parts of the C client library: which requests may be repeated, and the functions of plain operations."""

import re

from .c_layout import flag, kind, union_member
from .c_text import c_file, comment, fill
from .model import Condition, Function, Member, Operation, Spec
from .output import Output
from .repeat_rules import Syntax

PUBLIC_TYPES = {
    "TEXT": "const char *",
    "BOOL": "int ",
    "U32": "unsigned ",
    "U64": "uint64_t ",
    "I64": "int64_t ",
    "ID": "struct hf_id ",
    "OPTIONAL_ID": "const struct hf_id *",
    "OPTIONAL_MS": "const int64_t *",
    "BOUND": "const int64_t *",
}


def condition(op: Operation, test: Condition) -> str:
    member, struct = test.member, f"r->{op.name.lower()}"
    value = f"{struct}.{member.c_member}"
    if test.values:
        return "(" + " || ".join(f"{value} == {number}" for number in test.values) + ")"
    if member.keep_zero:
        present = f"{struct}.{member.c_flag}" if flag(member) else f"{value}.set"
        return present if test.present else f"!{present}"
    length = ".len" if member.type in ("text", "bytes") else ""
    return f"{value}{length} {'!=' if test.present else '=='} 0"


def may_repeat(spec: Spec) -> str:
    text = "bool client_may_repeat(const struct op_request *r)\n{\n    switch (r->op) {\n"
    text += "".join(f"    case OP_{op.name}:\n" for op in spec.operations if op.repeatable == ((),))
    text += "        return true;\n"
    for op in spec.operations:
        if op.repeatable not in ((), ((),)):
            alternatives = [" && ".join(condition(op, test) for test in tests) for tests in op.repeatable]
            either = " ||\n               ".join(f"({each})" if " && " in each else each for each in alternatives)
            text += f"    case OP_{op.name}:\n        return {either};\n"
    return text + "    default:\n        return false;\n    }\n}\n"


def repeat_rules(spec: Spec) -> list[str]:
    def switch(cases: list[tuple[Operation, str]]) -> str:
        text = "".join(f"    case OP_{op.name}:\n        return {test};\n" for op, test in cases)
        return f"    switch (r->op) {{\n{text}    default:\n        return false;\n    }}\n}}\n"

    syntax = Syntax(condition, either=" ||\n               ", status=lambda status: status.c_name)
    certain = "bool client_repeat_is_certain(const struct op_request *r, int status)\n{\n    switch (status) {\n"
    for meaning, result in (("certain", "true"), ("unknown", "false")):
        certain += "".join(f"    case {status.c_name}:\n" for status in spec.statuses if status.on_repeat == meaning)
        certain += f"        return {result};\n"
    certain += "    default:\n        break;\n    }\n"
    succeeded = "bool client_repeat_succeeded(const struct op_request *r, int status, int gone)\n{\n"
    return [succeeded + switch(syntax.succeeded(spec)), certain + switch(syntax.certain(spec))]


def result_name(function: Function, member: Member) -> str:
    taken = any(parameter.c_member == member.c_member for parameter in function.parameters)
    return f"{member.c_member}_out" if taken else member.c_member


def signature(head: str, function: Function, tail: str) -> str:
    parameters = [PUBLIC_TYPES[kind(member)] + member.c_member for member in function.parameters]
    for member in function.returns:
        c_type = "int64_t " if member.type == "int" else PUBLIC_TYPES[kind(member)]
        parameters.append(f"{c_type}*{result_name(function, member)}")
    return fill(f"{head}(", ["struct hf_client *client", *parameters, "struct hf_error *error"], tail)


def assignment(op: Operation, member: Member) -> str:
    name, struct = member.c_member, f"call->request.{op.name.lower()}"
    value = {
        "TEXT": f"slice_text({name})",
        "BOOL": f"{name} != 0",
        "ID": f"(struct message_id){{{name}.high, {name}.low}}",
        "OPTIONAL_ID": f"(struct message_id){{{name}->high, {name}->low}}",
        "OPTIONAL_MS": f"client_optional(1, *{name})",
        "BOUND": f"*{name}",
    }.get(kind(member), f"(enum {member.enum.name}){name}" if member.enum else name)
    lines = [f"{struct}.{name} = {value};"] + ([f"{struct}.{member.c_flag} = true;"] if flag(member) else [])
    if not member.keep_zero and (member.type != "text" or (member.required and member.is_name)):
        return f"    {lines[0]}\n"
    return f"    if ({name} != NULL) {{\n" + "".join(f"        {line}\n" for line in lines) + "    }\n"


def definition(op: Operation, function: Function) -> str:
    text = signature(f"int {function.c_name}", function, ")")
    text += "{\n    struct client_call *call;\n    struct op_reply reply;\n    int rc;\n\n"
    for member in function.parameters:
        if member.required and member.is_name:
            text += f"    rc = client_check_name({member.c_member}, error);\n"
            text += "    if (rc != HF_OK) {\n        return rc;\n    }\n"
    text += f"    call = client_call_new(OP_{op.name});\n"
    text += "    if (call == NULL) {\n        return client_out_of_memory(error);\n    }\n"
    text += "    call->read = true;\n" if op.kind == "read" else ""
    text += "".join(assignment(op, member) for member in function.parameters)
    text += "    rc = client_ask_numbers(client, call, &reply, error);\n"
    for member in function.returns:
        assert op.reply is not None
        name = result_name(function, member)
        value = f"reply.{union_member(op.reply)}.{member.c_member}{'.value' if kind(member) == 'OPTIONAL_MS' else ''}"
        text += f"    if (rc == HF_OK && {name} != NULL) {{\n        *{name} = {value};\n    }}\n"
    return text + "    return rc;\n}\n"


def declaration(op: Operation, function: Function) -> str:
    notes = [op.doc]
    for member in function.parameters:
        if not member.required:
            absent = "NULL" if "*" in PUBLIC_TYPES[kind(member)] else str(member.default.value if member.default else 0)
            notes.append(f"{member.c_member} ({absent} to leave it out): {member.doc}.")
    notes += [f"*{result_name(function, member)} (may be NULL): {member.doc}." for member in function.returns]
    return comment(" ".join(notes)) + signature(f"HF_API int {function.c_name}", function, ");")


def emit(spec: Spec, header: str) -> list[Output]:
    """`header` is holdfast.h. A function that it declares by hand, beside related ones, is not declared again."""
    by_hand = re.sub(r"BEGIN functions.*END functions", "", header, flags=re.DOTALL)
    plain = [(op, op.function) for op in spec.operations if op.function]
    declarations = [declaration(op, f) for op, f in plain if f"HF_API int {f.c_name}(" not in by_hand]
    return [
        c_file(
            "proto/client/client_operations.gen.c",
            "Which requests may be repeated, and the functions of holdfast.h that send one plain request.",
            ['"proto/client/client.h"'],
            [may_repeat(spec), *repeat_rules(spec), *(definition(op, function) for op, function in plain)],
        ),
        Output("proto/holdfast.h", "\n".join(declarations), region="functions"),
    ]
