"""Named bounds. proto/limits.h holds every limit of the product, so the description refers to it."""

import re
from pathlib import Path

from .entry import Entry
from .model import Number

INTEGER_LIMITS = {"INT64_MIN": -(2**63), "INT64_MAX": 2**63 - 1, "UINT32_MAX": 2**32 - 1}
DEFINE = re.compile(r"^#define (LIMIT_\w+) +\(?(\d+)[ul]*(?: << (\d+)\))? *(?:/\*.*)?$", re.MULTILINE)


class Limits:
    def __init__(self, header: Path) -> None:
        found = DEFINE.findall(header.read_text(encoding="utf-8"))
        self.values = INTEGER_LIMITS | {name: int(base) << int(shift or 0) for name, base, shift in found}

    def number(self, entry: Entry, value: object) -> Number:
        if isinstance(value, str):
            return Number(entry.look_up("limit", value, self.values), value)
        if not isinstance(value, int) or isinstance(value, bool):
            entry.fail(f"{value!r} is neither an integer nor the name of a limit")
        return Number(value)
