"""The attributes of a queue, read from the table in proto/queue_attributes.h."""

import re
from dataclasses import dataclass
from pathlib import Path

from .entry import SpecError

ROW = re.compile(r'X\((\w+),\s*\d+,\s*([A-Z]+),[^"]*"([^"]*)",\s*(\d+),((?:\s*"[^"]*")+)\)')


@dataclass(frozen=True)
class QueueAttribute:
    name: str
    type: str  # MS, BYTES, COUNT, PERCENT, BOOL, TEXT or ENUM
    choices: tuple[str, ...]  # of an ENUM, which travels as text
    level: int
    doc: str


def load_queue_attributes(root: Path) -> list[QueueAttribute]:
    header = root / "proto/queue_attributes.h"
    text = header.read_text(encoding="utf-8").replace("\\\n", " ")
    table = text.partition("#define QUEUE_ATTRIBUTE_MAP(X)")[2].partition("\n")[0]
    rows = ROW.findall(table)
    if not rows or len(rows) != len(re.findall(r"\bX\(", table)):
        raise SpecError(f"{header}: cannot read every row of QUEUE_ATTRIBUTE_MAP")
    return [
        QueueAttribute(
            name, kind, tuple(filter(None, choices.split("|"))), int(level), "".join(re.findall(r'"([^"]*)"', doc))
        )
        for name, kind, choices, level, doc in rows
    ]
