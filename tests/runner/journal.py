"""The record of tests/run --long: one line for each step that has ended, so that the next call can continue."""

import os
import subprocess
import zlib
from pathlib import Path
from typing import NamedTuple

from costs import STEP_SECONDS
from job import ROOT, Result


class Entry(NamedTuple):
    verdict: str
    seed: str
    commit: str
    seconds: str
    failures: str  # in this long run, so that a later pass does not hide them


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True).stdout


def current_commit() -> str:
    """With a checksum of the uncommitted changes, if there are any."""
    commit = git("rev-parse", "--short", "HEAD").decode().strip() or "unknown"
    changes = git("diff", "HEAD", "--")
    return f"{commit}+{zlib.crc32(changes):08x}" if changes else commit


class Journal:
    def __init__(self, path: Path, seed: str, commit: str) -> None:
        self.path, self.seed, self.commit = path, seed, commit
        self.entries = self.read()

    def read(self) -> dict[str, Entry]:
        lines = self.path.read_text().splitlines()[1:] if self.path.exists() else []
        return {name: Entry(*rest) for name, *rest in map(str.split, lines)}

    def left(self, names: list[str]) -> list[str]:
        return [name for name in names if name not in self.entries or self.entries[name].verdict != "passed"]

    def forget(self, names: list[str]) -> None:
        for name in names:
            self.entries.pop(name, None)
        self.save()

    def record(self, result: Result) -> None:
        self.entries = self.read()  # another call may have repeated a step meanwhile
        before = self.entries.get(result.job.name)
        failures = (int(before.failures) if before else 0) + (result.verdict == "FAILED")
        entry = Entry(result.verdict, self.seed, self.commit, f"{result.wall:.0f}", str(failures))
        self.entries[result.job.name] = entry
        self.save()

    def save(self) -> None:
        rows = [("step", *Entry._fields), *((name, *entry) for name, entry in self.entries.items())]
        new = self.path.with_suffix(".new")
        with new.open("w") as file:
            file.writelines("\t".join(row) + "\n" for row in rows)
            file.flush()
            os.fsync(file.fileno())
        new.replace(self.path)

    def remarks(self, names: list[str]) -> list[str]:
        """What the reader of a passing run should know."""
        passed = {name: self.entries[name] for name in names if not self.left([name])}
        lines = []
        for commit in sorted({entry.commit for entry in passed.values()} - {self.commit}):
            earlier = [name for name, entry in passed.items() if entry.commit == commit]
            lines.append(f"last ran on {commit}, not on {self.commit}: {' '.join(earlier)}")
        for name, entry in passed.items():
            if int(entry.failures):
                lines.append(f"passed, but failed {entry.failures} time(s) before: {name}")
            if int(entry.seconds) > STEP_SECONDS:
                lines.append(f"took more than {STEP_SECONDS // 60} minutes: {name}")
        return lines
