"""Emits, for each client, the tables with which it checks a request against the cluster's level.

Table 0 has a rule for each operation, and the others for the fields of a record or for the queue attributes. A rule is
left out if neither it nor anything in it needs more than what contains it. Each client has a short function, written by
hand, that walks an encoded request beside these tables.
"""

import textwrap
from pathlib import Path
from typing import NamedTuple

from .c_text import c_file
from .emit_go import go_file
from .emit_java import block, java_file
from .emit_js import module_file
from .emit_python import python_file
from .model import Record, Spec
from .output import Output
from .queue_attributes import QueueAttribute, load_queue_attributes

ABOUT = "The cluster levels that operations, fields and queue attributes need."


class Rule(NamedTuple):
    key: int  # The number of the operation or field. A queue attribute has 0, because its name is its key.
    name: str
    level: int
    highest: int  # The highest level of this rule and of those in its table.
    table: int  # The rules for what it contains; 0 if there are none.


class Tables:
    def __init__(self, spec: Spec, attributes: list[QueueAttribute]) -> None:
        self.all: list[list[Rule]] = [[]]
        self.attributes = [Rule(0, each.name, each.level, each.level, 0) for each in attributes if each.level > 1]
        for op in spec.operations:
            self.all[0] += self.rule(op.number, op.name, op.level, 1, self.fields(op.request, op.level))

    def fields(self, record: Record | None, known: int) -> list[Rule]:
        """The rules of a record in something that needs the level `known`."""
        rules = []
        for member in record.own if record else ():
            if not member.log_only and not member.harmless_below:
                inner = self.attributes if member.of_queue else self.fields(member.record, 1)
                rules += self.rule(member.field.number, member.name, member.level, known, inner)
        return rules

    def rule(self, key: int, name: str, level: int, known: int, inner: list[Rule]) -> list[Rule]:
        highest = max([level, *(rule.highest for rule in inner)])
        if highest <= known:
            return []
        if inner and inner not in self.all[1:]:
            self.all.append(inner)
        return [Rule(key, name, level, highest, self.all.index(inner, 1) if inner else 0)]


def rows(tables: list[list[Rule]], table_form: str, rule_form: str, indent: str = "    ") -> str:
    """The forms have %s where the rules, or the values of a rule, belong. Lines break only between rules."""
    text = ""
    for table in tables:
        rules = (rule_form % f'{r.key}, "{r.name}", {r.level}, {r.highest}, {r.table}' for r in table)
        line = table_form % ", ".join(rule.replace(" ", "~") for rule in rules)
        text += textwrap.fill(line, 112, initial_indent=indent, subsequent_indent=indent * 2).replace("~", " ") + "\n"
    return text


def emit(spec: Spec, root: Path) -> list[Output]:
    tables = Tables(spec, load_queue_attributes(root)).all
    needed = max(rule.highest for rule in tables[0])
    c = [
        f"const uint32_t level_needed = {needed};\n",
        "const struct level_rule *const level_tables[] = {\n"
        + rows(tables, "(const~struct~level_rule[]){%s, {0}},", "{%s}")
        + "};\n",
    ]
    go = [
        f"const levelNeeded = {needed}",
        "var levelTables = [][]levelRule{\n" + rows(tables, "{%s},", "{%s}", "\t") + "}",
    ]
    js = [
        f"export const LEVEL_NEEDED = {needed};\n",
        "/** @type {[key: number, name: string, level: number, highest: number, table: number][][]} */\n"
        f"export const LEVEL_TABLES = [\n{rows(tables, '[%s],', '[%s]')}];\n",
    ]
    java = [
        f"static final int NEEDED = {needed};",
        f"static final Rule[][] TABLES = {{\n{rows(tables, '{%s},', 'new Rule(%s)')}}};",
        "private LevelTables() {}",
    ]
    python = [
        f"LEVEL_NEEDED = {needed}\n",
        f"LEVEL_TABLES: list[list[tuple[int, str, int, int, int]]] = [\n{rows(tables, '[%s],', '(%s)')}]\n",
    ]
    return [
        c_file("proto/client/level_check.gen.c", ABOUT, ['"proto/client/level_check.h"'], c),
        go_file("levels.gen.go", "", go),
        module_file("levels.js", js),
        java_file(
            "LevelTables",
            ["example.holdfast.Levels.Rule"],
            f"/** {ABOUT} */\n" + block("final class LevelTables", java),
        ),
        python_file("_levels", ABOUT, python),
    ]
