"""What an application saw. It prints `begin CONSUMER BODY` and `end CONSUMER BODY` around each job.

A body is KEY:NUMBER:MILLISECONDS:RESULT, and the numbers of a key increase.
"""

import collections
import os
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
from support import ROOT

TOOLS = Path(os.environ.get("HOLDFAST_TOOLS", ROOT / "build/tools"))
PROGRAMS = Path(__file__).resolve().parent / "remoting_clients"
JAVA_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g"]


class Faults(NamedTuple):
    lost: int
    repeated: int
    reordered: int
    overlapped: int


class Jobs:
    """Those of one consumer group, or of one consumer that broadcasts."""

    def __init__(self, ordered: bool) -> None:
        self.ordered = ordered
        self.runs: collections.Counter[str] = collections.Counter()
        self.began: dict[str, float] = {}
        self.running: collections.Counter[str] = collections.Counter()
        self.highest: dict[str, int] = {}
        self.reordered = self.overlapped = 0

    def note(self, event: str, body: str) -> None:
        key, number = body.split(":")[:2]
        self.running[key] += 1 if event == "begin" else -1
        if event == "begin":
            self.overlapped += self.ordered and self.running[key] > 1
            if body not in self.began:
                self.reordered += self.ordered and int(number) < self.highest.get(key, 0)
                self.highest[key] = int(number)
                self.began[body] = time.time()
            self.runs[body] += 1

    def faults(self, expected: Iterable[str]) -> Faults:
        runs = [self.runs[body] for body in expected]
        return Faults(runs.count(0), sum(n - 1 for n in runs if n), self.reordered, self.overlapped)


def tool(name: str) -> Path:
    if not (TOOLS / name / "installed").exists():
        print(f"skipped: run tests/tools/install {name}")
        sys.exit(77)
    return TOOLS / name


def java(name: str, *sources: str) -> list[str]:
    """The command for programs with the jars of this tool. Compiles into the current folder."""
    path = f"{name}:{tool(name)}/jars/*"
    if sources:
        javac = ["javac", *(f"-J{option}" for option in JAVA_OPTIONS), "-proc:none", "-d", name, "-cp", path]
        javac += ["--release", "17"]  # The Spring of RocketMQ's starters cannot read the class files of Java 25.
        subprocess.run([*javac, *(PROGRAMS / source for source in sources)], check=True)
    return ["java", *JAVA_OPTIONS, f"-Duser.home={Path.cwd()}", "-cp", path]
