"""A node describes an invalid argument in the protocol's terms. This restates it in those of the client's calls."""

import re

_DURATION = r"(delay|ttl|wait|lease|every)"
_TIMES = re.compile(rf"{_DURATION} (?:is -?\d+ but must be|must be from) -?\d+ to \d+(?:: use a value in this range)?")
_REPLACEMENTS = (
    (r"^(entries\[\d+\]|send|template)\.", ""),
    (r"^items\[\d+\]\.(send|cancel)\.", ""),
    (r"^keys (is .*) but must be made of strings", r"key \1 but must be a string"),
    (r"^keys has a string of (\d+ bytes), but strings must", r"key has \1, but must"),
    (r": see the field table$", ""),
)


def restate(message: str) -> str:
    for pattern, replacement in _REPLACEMENTS:
        message = re.sub(pattern, replacement, message)
    if _TIMES.fullmatch(message):
        return re.sub(r"-?\d+", lambda ms: f"{int(ms[0]) / 1000:.12g} s", message)
    return message
