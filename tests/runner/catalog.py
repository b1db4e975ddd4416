"""Read the tests that CMake has registered in a build folder.

`ctest --show-only` omits the command of a program that is not built yet, and the commands say what must be built. So
this file reads the CTestTestfile.cmake files that CMake generates.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path

CALL = re.compile(r"^(add_test|set_tests_properties|subdirs)\((.*)\)$", re.M)
ARGUMENT = re.compile(r'\[(=*)\[(.*?)\]\1\]|"((?:\\.|[^"\\])*)"|(\S+)')
PROPERTIES = {"ENVIRONMENT", "LABELS", "REQUIRED_FILES", "RUN_SERIAL", "SKIP_RETURN_CODE", "TIMEOUT"}
IGNORED_PROPERTIES = {"COST", "PROCESSORS", "_BACKTRACE_TRIPLES"}


@dataclass
class Test:
    name: str
    command: list[str]
    directory: Path
    properties: dict[str, str] = field(default_factory=dict)
    expected_failure: str = ""  # see faults.py

    def values(self, name: str) -> list[str]:
        return [value for value in self.properties.get(name, "").split(";") if value]

    @property
    def labels(self) -> set[str]:
        return set(self.values("LABELS"))

    def targets(self, build: Path) -> set[str]:
        """The programs and libraries of the build folder that are in its command or in its REQUIRED_FILES."""
        paths = map(Path, self.command + self.values("REQUIRED_FILES"))
        names = (re.sub(r"^lib(.*)\.a$", r"\1", path.name) for path in paths if path.parent == build)
        return {name for name in names if "." not in name}


def read(folder: Path) -> list[Test]:
    tests: dict[str, Test] = {}
    below = []
    for call, text in CALL.findall((folder / "CTestTestfile.cmake").read_text()):
        name, *rest = (
            raw or re.sub(r"\\(.)", r"\1", quoted) or bare for _, raw, quoted, bare in ARGUMENT.findall(text)
        )
        if call == "subdirs":
            below += read(folder / name)
        elif call == "add_test":
            tests[name] = Test(name, rest, folder)
        else:
            if unknown := set(rest[1::2]) - PROPERTIES - IGNORED_PROPERTIES:
                raise SystemExit(f"tests/run: the test {name} has unsupported properties: {', '.join(unknown)}")
            tests[name].properties.update(zip(rest[1::2], rest[2::2], strict=True))
    return [*tests.values(), *below]
