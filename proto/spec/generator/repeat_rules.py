"""Turns the rules for rejected retries into boolean expressions of any client's language."""

from collections.abc import Callable
from dataclasses import dataclass

from .model import Condition, Operation, RepeatRule, Spec, Status

SUCCEEDED_DOC = "Whether this rejection of a retry shows that the first attempt succeeded."
CERTAIN_DOC = "Whether this rejection of a retry shows that the first attempt failed too."


@dataclass(frozen=True)
class Syntax:
    """The expressions compare the integer variables `status` and `gone`."""

    condition: Callable[[Operation, Condition], str]
    both: str = " && "
    either: str = " || "
    equal: str = "=="
    unequal: str = "!="
    true: str = "true"
    status: Callable[[Status], str] = lambda status: str(status.number)

    def rule(self, op: Operation, rule: RepeatRule) -> str:
        tests = [self.condition(op, test) for test in rule.conditions]
        tests += [f"status {self.equal} {self.status(rule.status)}"] if rule.status else []
        tests += [f"status {self.unequal} {self.status(rule.but)}"] if rule.but else []
        tests += [f"gone {self.equal} {rule.gone.number}"] if rule.gone else []
        return self.both.join(tests) or self.true

    def rules(self, op: Operation, rules: tuple[RepeatRule, ...]) -> str:
        tests = [self.rule(op, rule) for rule in rules]
        return self.either.join(f"({test})" if len(tests) > 1 else test for test in tests)

    def succeeded(self, spec: Spec) -> list[tuple[Operation, str]]:
        return [(op, self.rules(op, op.repeat_succeeded)) for op in spec.operations if op.repeat_succeeded]

    def certain(self, spec: Spec) -> list[tuple[Operation, str]]:
        return [(op, self.rules(op, op.repeat_certain)) for op in spec.operations if op.repeat_certain]


def statuses_on_repeat(spec: Spec, meaning: str) -> list[int]:
    """The statuses that are "certain", or "unknown", for a retry of any operation."""
    return [status.number for status in spec.statuses if status.on_repeat == meaning]


def is_read_only(op: Operation) -> bool:
    return op.kind == "read" or (op.kind == "other" and op.repeatable == ((),) and not op.permission.audited)
