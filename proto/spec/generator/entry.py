"""Typed access to the tables of a TOML file, with errors that name the file and the entry."""

from __future__ import annotations

import difflib
import re
import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import NoReturn, TypeVar

T = TypeVar("T")

TYPE_NAMES: dict[type, str] = {str: "a string", int: "an integer", bool: "true or false", list: "a list"}


class SpecError(Exception):
    """The description is wrong. The message says where and why."""


def suggestion(name: str, known: Iterable[str]) -> str:
    close = difflib.get_close_matches(name, list(known), n=1)
    return f" (did you mean '{close[0]}'?)" if close else ""


class Entry:
    """One table. It remembers which keys were asked for, so that finish() can reject the others."""

    def __init__(self, file: str, path: str, data: Mapping[str, object]) -> None:
        self.file = file
        self.path = path
        self.data = data
        self.asked: set[str] = set()

    @classmethod
    def read(cls, root: Path, path: Path) -> Entry:
        file = str(path.relative_to(root))
        try:
            return cls(file, "", tomllib.loads(path.read_text(encoding="utf-8")))
        except (OSError, ValueError) as error:
            raise SpecError(f"{file}: {error}") from error

    @property
    def name(self) -> str:
        return self.path.rpartition(".")[2]

    def fail(self, why: str) -> NoReturn:
        raise SpecError(f"{self.file}: {self.path}: {why}" if self.path else f"{self.file}: {why}")

    def check_name(self, pattern: str, example: str) -> None:
        if not re.fullmatch(pattern, self.name):
            self.fail(f"the name must have the form of {example}")

    def raw(self, key: str) -> object:
        self.asked.add(key)
        return self.data.get(key)

    def get(self, key: str, kind: type[T], default: T | None = None) -> T:
        """Return a value of this type. Without a default the key is required."""
        value = self.raw(key)
        if value is None:
            if default is None:
                self.fail(f"'{key}' is missing")
            return default
        if not isinstance(value, kind) or type(value) is not kind:
            self.fail(f"'{key}' must be {TYPE_NAMES[kind]}")
        return value

    def flag(self, key: str) -> bool:
        return self.get(key, bool, False)

    def text(self, key: str) -> str:
        return self.get(key, str, "")

    def integer(self, key: str, low: int, high: int, default: int | None = None) -> int:
        value = self.get(key, int, default)
        if not low <= value <= high:
            self.fail(f"'{key}' is {value} and must be {low} to {high}")
        return value

    def one_of(self, what: str, value: str, known: Iterable[str]) -> str:
        if value not in known:
            self.fail(f"unknown {what} '{value}': use one of {', '.join(known)}")
        return value

    def strings(self, key: str) -> tuple[str, ...]:
        """Return a list of strings. A single string counts as a list of one."""
        value = self.raw(key)
        items = [] if value is None else value if isinstance(value, list) else [value]
        if not all(isinstance(item, str) for item in items):
            self.fail(f"'{key}' must be a string or a list of strings")
        return tuple(map(str, items))

    def look_up(self, what: str, name: str, known: Mapping[str, T]) -> T:
        if name not in known:
            self.fail(f"unknown {what} '{name}'{suggestion(name, known)}")
        return known[name]

    def child(self, key: str) -> Entry:
        value = self.raw(key)
        if value is not None and not isinstance(value, dict):
            self.fail(f"'{key}' must be a table")
        return Entry(self.file, f"{self.path}.{key}".lstrip("."), value or {})

    def children(self) -> list[Entry]:
        """Return the tables under all keys that have not been asked for, in the order of the file."""
        return [self.child(key) for key in self.data if key not in self.asked]

    def finish(self) -> None:
        for key in self.data:
            if key not in self.asked:
                self.fail(f"unknown or misplaced key '{key}'{suggestion(key, self.asked)}")
