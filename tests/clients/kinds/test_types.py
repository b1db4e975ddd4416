"""The type checkers find wrong kinds and arguments, and Python sends the types that programs use."""

import enum
import os
import re
import subprocess
import sys
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Literal, NewType, NotRequired, ReadOnly, TypedDict
from uuid import UUID, uuid4

import holdfast_client
import pytest
from conftest import BUILT, CLASS_PATH, HERE, JAVA, TOOLS

CLIENT = HERE.parents[2] / "proto/python"
TSC = ["node", TOOLS / "js-client/node_modules/typescript/bin/tsc", "--strict", "--skipLibCheck", "--types", "node"]
TSC += ["--module", "nodenext", "--target", "es2026", "--noEmit"]
MYPY = [TOOLS / "python-linters/bin/mypy", "--strict", "--python-executable", sys.executable, "--follow-imports"]
MYPY += ["silent", "--cache-dir", TOOLS / "python-linters/cache"]
PYRIGHT = ["node", TOOLS / "type-checkers/node_modules/pyright/index.js", "--pythonpath", sys.executable]
CHECKERS = {
    "mypy": (HERE / "python/mistakes.py", MYPY),
    "pyright": (HERE / "python/mistakes.py", PYRIGHT),
    "tsc": (BUILT / "mistakes.mts", TSC),
    "javac": (HERE / "java/Mistakes.java", ["javac", "-J-XX:TieredStopAtLevel=1", "-d", BUILT, "-cp", CLASS_PATH]),
    "go": (HERE / "go/mistakes.go", ["go", "build", "-o", BUILT / "never", "-gcflags=-e", "application.go"]),
}


@pytest.mark.parametrize("checker", CHECKERS)
def test_mistakes_are_found(checker):
    """`go vet` fails on whatever the compiler rejects, but reports only the first mistake."""
    file, command = CHECKERS[checker]
    variables = os.environ | {"MYPYPATH": str(CLIENT)}
    result = subprocess.run([*command, file.name], cwd=file.parent, env=variables, capture_output=True, text=True)
    reported = re.findall(rf"{file.name}[:(](\d+)(?![^\n]*note:)", result.stdout + result.stderr)
    marked = [number for number, line in enumerate(file.read_text().splitlines(), 1) if line.endswith(" wrong")]
    assert sorted(set(map(int, reported))) == marked, result.stdout + result.stderr


class Colour(enum.Enum):
    RED = "red"


class Address(TypedDict):
    city: str
    floor: NotRequired[int]
    door: "NotRequired[int]"  # as with `from __future__ import annotations`
    note: "ReadOnly[NotRequired[str]]"


@dataclass
class Category:
    name: str
    children: "list[Category]" = field(default_factory=list)


@dataclass
class Brand:
    name: str
    country: str


type Tree = int | list[Tree]
OrderId = NewType("OrderId", int)
VALUES = [
    (Colour, Colour.RED, "blue"),
    (Address, {"city": "Bonn"}, {"floor": 1}),
    (Category, Category("a", [Category("b")]), {"name": "a", "children": [{}]}),
    (Category | Brand, Brand("a", "fr"), {}),
    (datetime | date, date(2027, 1, 2), 5),
    (OrderId, 2**70, True),
    (Tree, [1, [2]], [["3"]]),
    (float, 0.5, float("nan")),
    (datetime, datetime(2027, 1, 2, 3, tzinfo=UTC), "soon"),
    (date | None, date(2027, 1, 2), 5),
    (Decimal, Decimal("0.10"), 0.1),
    (UUID, uuid4(), "17"),
    (Literal["a", 1], 1, "b"),
    (tuple[int, str], (1, "a"), (1,)),
    (tuple[int, ...], (1, 2), ["1"]),
    (frozenset[str], frozenset("ab"), "ab"),
    (dict[int, list[bool]], {1: [True]}, {"a": []}),
]


def test_python_types_arrive_as_they_were_sent(holdfast):
    jobs, sent = holdfast_client.Jobs(), []
    for number, (hint, value, wrong) in enumerate(VALUES):

        def identity(value):
            return value

        identity.__annotations__ = {"value": hint, "return": hint}
        kind = jobs.kind(name=f"kind-{number}")(identity)
        sent.append(kind.send(value))
        with pytest.raises(TypeError, match=f"the arguments of kind-{number} are invalid"):
            kind.send(wrong)
    holdfast.drain_jobs(jobs)
    results = [job.result() for job in sent]
    assert [(type(each), each) for each in results] == [(type(value), value) for _, value, _ in VALUES]
    jobs.close()


def test_an_annotation_may_name_a_class_that_is_defined_later(holdfast):
    jobs = holdfast_client.Jobs()

    @jobs.kind()
    def weigh(parcel: Parcel) -> int:
        return parcel.grams

    @dataclass
    class Parcel:
        grams: int

    sent = weigh.send(Parcel(5))
    holdfast.drain_jobs(jobs)
    assert sent.result() == 5
    jobs.close()


def test_a_typed_dict_whose_extra_items_would_be_dropped_is_rejected():
    class Counts(TypedDict, extra_items=int):
        total: int

    @holdfast_client.Jobs().kind()
    def count(counts: Counts):
        pass

    with pytest.raises(TypeError, match="extra_items"):
        count.job({"total": 1, "more": 2})


def test_a_decorator_without_parentheses_is_explained():
    with pytest.raises(TypeError, match="with parentheses"):
        holdfast_client.Jobs().kind(lambda: None)


def test_a_result_that_cannot_be_stored_does_not_repeat_the_work(holdfast):
    jobs = holdfast_client.Jobs()
    sent = jobs.kind(name="odd")(lambda: object()).send()
    holdfast.drain_jobs(jobs)
    with pytest.raises(holdfast_client.JobFailed, match="is dead: odd has done its work, but its result"):
        sent.result()
    jobs.close()


def test_a_result_of_another_type_raises_an_error_that_names_the_job(holdfast):
    jobs = holdfast_client.Jobs()

    @jobs.kind()
    def name() -> str:
        return None

    sent = name.send()
    holdfast.drain_jobs(jobs)
    with pytest.raises(TypeError, match=f"{sent.id} of default is done, but its result is invalid: it must be a str"):
        sent.result()
    jobs.close()


PYDANTIC = """
import holdfast_client as holdfast, pydantic, datetime
from holdfast_client.testing import Server

class Invoice(pydantic.BaseModel, strict=True, extra="forbid"):
    due: datetime.date
    total: int = pydantic.Field(gt=0, alias="Total")

    @pydantic.computed_field
    def tax(self) -> int:
        return self.total // 5

jobs = holdfast.Jobs()

@jobs.kind()
def remind(invoice: Invoice) -> Invoice:
    return invoice

with Server() as server:
    invoice = Invoice(due=datetime.date(2027, 1, 2), Total=5)
    sent = remind.send(invoice)
    invalid = jobs.client.queue("default").send(json={"invoice": {"due": "2027-01-02", "Total": 0}}, tag="remind")
    server.drain_jobs(jobs)
    print(sent.result() == invoice, jobs.client.queue("default").status(id=invalid.id).last_error)
"""


def test_pydantic_models(run):
    [line] = run(TOOLS / "fastapi/bin/python", "-c", PYDANTIC).ends()
    assert line.startswith("True the body of remind is invalid: the field invoice.Total is invalid")


JAVA_TIMES = """
import java.time.*;

class Times {
    record Visit(OffsetDateTime at, LocalDateTime local, LocalTime time) {}

    public static void main(String[] arguments) {
        var at = OffsetDateTime.parse("2027-01-02T03:00:00+01:00");
        try (var jobs = new example.holdfast.Jobs()) {
            var visit = new Visit(at, at.toLocalDateTime(), at.toLocalTime());
            System.out.println(jobs.kind("visit", Visit.class).outboxRow(visit).body());
        }
    }
}
"""


def test_java_writes_the_seconds_of_a_full_minute(holdfast, run, tmp_path):
    """Go cannot read a time without them."""
    (tmp_path / "Times.java").write_text(JAVA_TIMES)
    [line] = run(*JAVA, "-cp", CLASS_PATH, "Times.java").ends()
    assert line == '{"at":"2027-01-02T03:00:00+01:00","local":"2027-01-02T03:00:00","time":"03:00:00"}'
