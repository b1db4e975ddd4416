"""Emits the CLI commands of plain operations. broker/tool/tool_plain.h has the code that they share."""

from .c_layout import kind
from .c_text import c_file, fill, macro, string
from .model import Command, Function, Member, Operation, Spec
from .output import Output

# The command table has a slot after the commands of each of these groups, and one for all other commands.
GROUPS = ("queue", "schedule", "recur", "redrive", "policy", "topic", "user", "connection", "cluster")
PLACEHOLDERS = {"TEXT": "TEXT", "ID": "ID", "NUMBER": "N", "TIME": "TIME", "DURATION": "DURATION", "WORD": "WORD"}
RESULT_TYPES = {"BOOL": "int", "U32": "unsigned", "U64": "uint64_t"}


def argument_type(member: Member) -> str:
    """Return the value of enum tool_plain_type, without TOOL_PLAIN_."""
    if member.words and not member.sum:
        return "WORD"
    return (member.field.unit or {"uint": "number", "int": "number"}.get(member.type, member.type)).upper()


def flag_name(member: Member) -> str:
    return string(member.name.replace("_", "-"))


def flag_table(op: Operation, command: Command) -> str:
    text = f"const struct tool_flag tool_{op.name.lower()}_flags[] = {{\n"
    for member in command.flags:
        value = "NULL" if member.type == "bool" else string(PLACEHOLDERS[argument_type(member)])
        doc = f"one of {', '.join(member.words)}" if argument_type(member) == "WORD" else member.doc
        text += fill("    {", [flag_name(member), value, "false", string(doc)], "},")
    return text + "    {NULL, NULL, false, NULL},\n};\n"


def argument(command: Command, member: Member) -> str:
    items = [f".name = {flag_name(member)}", f".type = TOOL_PLAIN_{argument_type(member)}"]
    items += [".is_flag = true"] if member in command.flags else []
    items += [".required = true"] if member.required else []
    if member.type in ("uint", "int"):
        low, high = member.range or (0, "UINT32_MAX" if member.bits == 32 else "INT64_MAX")
        items += [f".low = {low}", f".high = {high}"]
    items += [f".number = {member.default}"] if member.default else []
    items += [f".words = {string('|'.join(member.words))}"] if argument_type(member) == "WORD" else []
    return fill("        {", items, "},")


def value(index: int, member: Member) -> str:
    at = f"in[{index}]"
    return {
        "TEXT": f"{at}.text",
        "BOOL": f"{at}.text != NULL",
        "U32": f"(unsigned){at}.number",
        "U64": f"(uint64_t){at}.number",
        "I64": f"{at}.number",
        "ID": f"{at}.id",
        "OPTIONAL_ID": f"{at}.text != NULL ? &{at}.id : NULL",
    }.get(kind(member), f"{at}.text != NULL ? &{at}.number : NULL")


def definition(op: Operation, function: Function, command: Command) -> str:
    name = op.name.lower()
    text = f"int tool_{name}(struct tool *t)\n{{\n    struct tool_plain_argument in[] = {{\n"
    text += "".join(argument(command, member) for member in function.parameters) + "        {.name = NULL},\n    };\n"
    text += "".join(f"    {RESULT_TYPES.get(kind(m), 'int64_t')} out_{m.name} = 0;\n" for m in function.returns)
    text += "    struct hf_error error;\n\n"
    text += "    if (!tool_plain_read(t, in) || tool_client(t) == NULL) {\n        return TOOL_USAGE;\n    }\n"
    values = [value(index, member) for index, member in enumerate(function.parameters)]
    values += [f"&out_{member.name}" for member in function.returns]
    text += fill(f"    if ({function.c_name}(", ["tool_client(t)", *values, "&error"], ") != HF_OK) {")
    text += "        return tool_refused(t, t->word_count > 0 ? t->words[0] : NULL, &error);\n    }\n"
    text += "    const struct tool_plain_result out[] = {\n"
    for member in function.returns:
        is_bool = ", .is_bool = true" if member.type == "bool" else ""
        text += f'        {{.name = "{member.name}", .number = (int64_t)out_{member.name}{is_bool}}},\n'
    subject = string(command.words[0][1].name) if command.words else "NULL"
    text += (
        f"        {{.name = NULL}},\n    }};\n    return tool_plain_print(t, {subject}, {string(command.done)}, out);\n"
    )
    return text + "}\n"


def table_row(op: Operation, command: Command) -> str:
    name, words = op.name.lower(), str(len(command.words))
    usage = string(" ".join(placeholder for placeholder, _ in command.words))
    flags = f"tool_{name}_flags" if command.flags else "NULL"
    items = [string(command.name), usage, words, words, string(command.summary), "NULL", flags, f"tool_{name}"]
    return fill("{", items, "},")


def emit(spec: Spec) -> list[Output]:
    rows: dict[str, list[str]] = {group: [] for group in (*GROUPS, "other")}
    declarations, definitions = "", []
    for op in spec.operations:
        if op.function and op.command:
            rows.get(op.command.name.split()[0], rows["other"]).append(table_row(op, op.command))
            declarations += f"int tool_{op.name.lower()}(struct tool *t);\n"
            if op.command.flags:
                declarations += f"extern const struct tool_flag tool_{op.name.lower()}_flags[];\n"
                definitions.append(flag_table(op, op.command))
            definitions.append(definition(op, op.function, op.command))
    slots = "".join(macro(f"GENERATED_{group.upper()}_COMMANDS", items) for group, items in rows.items())
    header = "broker/tool/tool_operations.gen.h"
    includes = [f'"{header}"', '"broker/tool/tool_plain.h"', '"proto/limits.h"']
    return [
        c_file(header, "Rows for the command table.", ['"broker/tool/tool_command.h"'], [declarations, slots]),
        c_file("broker/tool/tool_operations.gen.c", "The commands of plain operations.", includes, definitions),
    ]
