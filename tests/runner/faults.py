"""Read tests/known_faults, the list of open faults, and turn each row into a test that is expected to fail."""

import shlex
import tomllib
from dataclasses import dataclass
from pathlib import Path

import catalog
from job import ROOT

LIST = ROOT / "tests/known_faults"
BLOCKING_KINDS = ["loss", "false success", "halt"]
KINDS = [*BLOCKING_KINDS, "wrong result", "delay", "cost"]


@dataclass
class Fault:
    name: str
    kind: str
    fault: str
    command: str
    output: str
    layer: str
    slow: bool = False
    needs: str = ""

    def __post_init__(self) -> None:
        if self.kind not in KINDS:
            raise ValueError(f"the kind of {self.name} must be one of: {', '.join(KINDS)}")
        if not self.output:
            raise ValueError(f"the output of {self.name} must not be empty")

    def __str__(self) -> str:
        return f"open fault {self.name} ({self.kind}): {self.fault} Repeat it with: {self.command}"

    def test(self, build: Path) -> catalog.Test:
        command = [
            str(build / word.removeprefix("build/")) if word.startswith("build/") else word
            for word in shlex.split(self.command)
        ]
        properties = {
            "LABELS": f"{self.layer};{'slow' if self.slow else 'full'}",
            "ENVIRONMENT": f"HOLDFAST_BUILD={build}",
        }
        if self.needs:
            properties["REQUIRED_FILES"] = str(build / self.needs)
        return catalog.Test(f"known_fault_{self.name}", command, ROOT, properties, expected_failure=self.output)


def read() -> list[Fault]:
    try:
        return [Fault(name, **row) for name, row in tomllib.loads(LIST.read_text()).items()]
    except (TypeError, ValueError) as error:
        raise SystemExit(f"tests/run: {LIST} is not valid: {error}") from None
