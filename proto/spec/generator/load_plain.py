"""Loads the keys of a plain operation: one whose client function and CLI command are generated."""

from .entry import Entry
from .model import Command, Function, Member, Record

PARAMETER_TYPES = ("text", "bool", "uint", "int", "id")
RESULT_TYPES = ("bool", "uint", "int")


def load_function(entry: Entry, request: Record | None, reply: Record | None) -> Function | None:
    if not entry.flag("function") and "command" not in entry.data:
        return None
    parameters = tuple(member for member in (request.members if request else ()) if not member.log_only)
    results = {member.name: member for member in (reply.members if reply else ())}
    names = entry.strings("returns") if "returns" in entry.data else tuple(results)
    returns = tuple(entry.look_up("reply field", name, results) for name in names)
    for member in parameters:
        if member.type not in PARAMETER_TYPES:
            entry.fail(f"a generated function cannot take '{member.name}' ({member.type}): write it by hand")
    for member in returns:
        if member.type not in RESULT_TYPES:
            entry.fail(
                f"a generated function cannot return '{member.name}' ({member.type}): "
                "list the other fields in 'returns', or write it by hand"
            )
    return Function("hf_" + entry.get("c_function", str, entry.path.lower()), parameters, returns)


def is_word(member: Member) -> bool:
    """Required strings and ids are positional arguments. All other fields are flags."""
    return member.required and member.type in ("text", "id")


def load_command(entry: Entry, function: Function | None) -> Command | None:
    if function is None or "command" not in entry.data:
        return None
    usage = entry.get("command", str).split()
    name = " ".join(word for word in usage if word.islower())
    placeholders = [word for word in usage if not word.islower()]
    words = [member for member in function.parameters if is_word(member)]
    if not 1 <= len(name.split()) <= 2 or len(placeholders) != len(words):
        entry.fail(
            "'command' must be one or two lower-case words and an upper-case placeholder for each required "
            f"text or id field: {', '.join(member.name for member in words) or 'there is none'}"
        )
    sentence = " ".join(entry.get("doc", str).split()).partition(". ")[0].removesuffix(".")
    summary = entry.get("summary", str, sentence[:1].lower() + sentence[1:])
    if summary.endswith(".") or not summary:
        entry.fail("'summary' is a line of the help text, without a full stop")
    return Command(
        name=name,
        words=tuple(zip(placeholders, words, strict=True)),
        flags=tuple(member for member in function.parameters if not is_word(member)),
        summary=summary,
        done=entry.get("done", str, "done"),
    )
