"""The record of a long run: the latest result of each step, oldest first, so that the next call can continue."""

import os
import subprocess
import time
import zlib
from pathlib import Path
from typing import NamedTuple

from costs import STEP_SECONDS
from job import ROOT, Result

ANY_CODE = "-"


class Entry(NamedTuple):
    verdict: str
    seed: str
    commit: str
    seconds: str
    failures: str  # in this long run, so that a later pass does not hide them
    fingerprint: str = ANY_CODE  # of what the step tested; see reruns.py
    elapsed: str = "0"  # seconds since the previous result of that call; their sum is the time of the run


def git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True).stdout


def current_commit() -> str:
    """With a checksum of the uncommitted changes, if there are any."""
    commit = git("rev-parse", "--short=8", "HEAD").decode().strip() or "unknown"
    changes = git("diff", "HEAD", "--")
    return f"{commit}+{zlib.crc32(changes):08x}" if changes else commit


class Journal:
    def __init__(self, path: Path, commit: str) -> None:
        self.path, self.commit = path, commit
        self.entries = self.read()
        self.fingerprints: dict[str, str] = {}
        self.last_result = time.monotonic()

    def read(self) -> dict[str, Entry]:
        lines = self.path.read_text().splitlines()[1:] if self.path.exists() else []
        return {name: Entry(*rest) for name, *rest in map(str.split, lines)}

    def current(self, name: str) -> Entry | None:
        """The step's result, unless it tested other code."""
        entry = self.entries.get(name)
        if entry and entry.fingerprint == self.fingerprints.get(name, ANY_CODE):
            return entry
        return None

    def has_passed(self, name: str) -> bool:
        entry = self.current(name)
        return entry is not None and entry.verdict == "passed"

    def left(self, names: list[str]) -> list[str]:
        return [name for name in names if not self.has_passed(name)]

    def failing_seeds(self) -> dict[str, str]:
        """A step keeps the seed with which it failed, also on other code. A luckier seed would only hide the fault."""
        return {name: entry.seed for name, entry in self.entries.items() if entry.verdict == "FAILED"}

    def forget(self, names: list[str]) -> None:
        """Forget the results of these steps, except for failures, which keep their seeds."""
        for name in set(names) - set(self.failing_seeds()):
            self.entries.pop(name, None)
        self.save()

    def record(self, result: Result) -> None:
        self.entries |= self.read()  # another call may have repeated a step meanwhile
        name, now = result.job.name, time.monotonic()
        before = self.current(name)
        failures = (int(before.failures) if before else 0) + (result.verdict == "FAILED")
        self.entries.pop(name, None)
        self.entries[name] = Entry(
            verdict=result.verdict,
            seed=result.job.seed,
            commit=self.commit,
            seconds=f"{result.wall:.0f}",
            failures=str(failures),
            fingerprint=self.fingerprints.get(name, ANY_CODE),
            elapsed=f"{now - self.last_result:.2f}",
        )
        self.last_result = now
        self.save()

    def table(self, names: list[str]) -> str:
        rows = [("step", *Entry._fields), *((name, *self.entries[name]) for name in names)]
        return "".join("\t".join(row) + "\n" for row in rows)

    def save(self) -> None:
        new = self.path.with_suffix(f".new{os.getpid()}")  # another call may be saving too
        with new.open("w") as file:
            file.write(self.table(list(self.entries)))
            file.flush()
            os.fsync(file.fileno())
        new.replace(self.path)

    def remarks(self, names: list[str]) -> list[str]:
        """What the reader of a passing run should know."""
        passed = {name: self.entries[name] for name in names if self.has_passed(name)}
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
