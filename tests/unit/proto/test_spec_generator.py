#!/usr/bin/env python3
"""The generator of proto/spec, run on copies of the description to which a test adds something."""

import contextlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[3]
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "proto/spec"))

from generator.load import load  # noqa: E402
from generator.main import main  # noqa: E402
from generator.model import Record  # noqa: E402

OPERATIONS = "proto/spec/operations/probe.toml"
FIELDS = "proto/spec/fields.toml"
STATUSES = "proto/spec/statuses.toml"

PROBE = """
[PROBE]
number = 126
kind = "logged"
level = 99
records = 1
permission = "manage"
target = "queue"
repeatable = true
command = "queue probe Q"
check = "queue_exists"
doc = "A probe."
request.queue = { required = true }
"""

EVERY_PLAIN_TYPE = """
request.reason = { range = [0, "LIMIT_REASON"], doc = "a \\"text\\" */" }
request.force = { doc = "a bool" }
request.count = { required = true, range = [1, 9], doc = "a number" }
request.limit = { bits = 32, range = [1, 9], default = 5, doc = "a number with a default" }
request.mode = { enum = "pause_mode", range = [1, 2], words = ["receive", "send"], doc = "a word" }
request.until = { keep_zero = true, range = [0, "LIMIT_TIME_MAX_MS"], doc = "a time" }
request.every = { range = [1, 1000], doc = "a duration" }
request.rank = { keep_zero = true, range = [0, 9], doc = "a number that may be 0" }
request.id = { keep_zero = true, doc = "an id" }
request.probe_wide = { doc = "a field above 255" }
reply.count = { doc = "a result with the name of a parameter" }
reply.existed = { doc = "a bool" }
reply.due = { doc = "a time" }
"""

# Each row replaces a part of PROBE, and names what the error must say after the file and the entry.
WRONG_OPERATIONS = [
    ("number = 126", "number = 1", "PROBE: number 1 is already used by HELLO in proto/spec/operations/"),
    ("number = 126", "number = 128", "PROBE: 'number' is 128 and must be 1 to 127"),
    ("number = 126", 'number = "127"', "PROBE: 'number' must be an integer"),
    ("number = 126", "number = = 127", "Invalid value (at line 3"),
    ("[PROBE]", "[PING]", "PING: the operation is already defined in"),
    ("[PROBE]", "[probe]", "probe: the name must have the form of QUEUE_CREATE"),
    ('"logged"', '"loged"', "PROBE: unknown kind 'loged'"),
    ('"logged"', '"read"', "PROBE: unknown or misplaced key 'records'"),
    ("records = 1", "", "PROBE: 'records' is missing"),
    ("level = 99", "", "PROBE: 'level' is missing"),
    ('permission = "manage"', "", "PROBE: 'permission' is missing"),
    ('"manage"', '"admin"', "PROBE: unknown permission 'admin'"),
    ('"manage"', '["manage", "none"]', "PROBE: a list in 'permission' may only combine"),
    ('target = "queue"', "", "PROBE: 'target' must name the text field"),
    ('target = "queue"', 'target = "topic"', "PROBE: unknown request field 'topic'"),
    ("repeatable = true", "", "PROBE: 'repeatable' is missing"),
    ("repeatable = true", 'repeatable = [{ key = "present" }]', "PROBE.repeatable: unknown request field 'key'"),
    ("repeatable = true", "repeatable = true\naudits = true", "PROBE: unknown or misplaced key 'audits' (did you mean"),
    ("repeatable = true", "repeatable = true\naudit = true", "PROBE: 'audit' must be a table of the request's fields"),
    ("repeatable = true", "repeatable = false\nrepeat_certain = true", "PROBE: 'repeat_certain' needs an operation"),
    ("repeatable = true", "repeatable = true\nrepeat_succeeded = true", "PROBE: each alternative of"),
    ("repeatable = true", 'repeatable = true\nrepeat_certain = [{ except = "Gone" }]', "PROBE.repeat_certain: unknown"),
    ("probe Q", "probe", "PROBE: 'command' must be"),
    ("request.queue", "request.qeue", "PROBE.request.qeue: unknown field 'qeue' (did you mean 'queue'?)"),
    ("required = true", "requierd = true", "PROBE.request.queue: unknown or misplaced key 'requierd'"),
    ("required = true", "", "PROBE: 'check' needs the required field 'queue'"),
    ("required = true", "required = true, level = 100", "PROBE: 'level' is 99, but a required field needs level 100"),
]

# Each row is added to PROBE.
WRONG_ADDITIONS = [
    ("request.force = {}", "PROBE.request.force: 'doc' is missing"),
    ('request.force = { range = [0, 1], doc = "x" }', "PROBE.request.force: 'range' does not apply"),
    ('request.tag = { doc = "x" }', "PROBE.request.tag: a field of type text needs 'range'"),
    ('request.tag = { range = [2, 1], doc = "x" }', "PROBE.request.tag: 'range' is empty"),
    ('request.tag = { range = [0, "LIMIT_NO"], doc = "x" }', "PROBE.request.tag: unknown limit 'LIMIT_NO'"),
    ('request.until = { range = [0, 9], doc = "x" }', "PROBE.request.until: a time in a request"),
    ('request.count = { required = true, doc = "x" }', "PROBE.request.count: a required field that may be 0"),
    ('request.mode = { enum = "no", doc = "x" }', "PROBE.request.mode: unknown enum 'no'"),
    ('request.body = { range = [0, 9], doc = "x" }', "PROBE: a generated function cannot take 'body'"),
    ('reply = "no_reply"', "PROBE: unknown record 'no_reply'"),
    ('reply = "count_reply"', "PROBE: a generated function cannot return 'cursor'"),
    ('[record.spare]\nforce = { doc = "x" }', "record.spare: no operation uses this record"),
    (
        'reply.send = { record = "loop", doc = "x" }\n[record.loop]\nsend = { record = "loop", doc = "x" }',
        "record.loop.send: the record 'loop' contains itself",
    ),
]


class Generator(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "proto/spec", self.root / "proto/spec")
        shutil.copytree(ROOT / "proto/python", self.root / "proto/python")
        for folder in (
            "docs",
            "proto/client",
            "proto/go/wire",
            "proto/js/generated",
            "proto/java/src/main/java/example/holdfast/wire",
            "raftlog/machine",
            "broker/tool",
            "broker/daemon/request",
            "broker/gateway/doors/api",
        ):
            (self.root / folder).mkdir(parents=True)
        headers = ("proto/holdfast.h", "proto/limits.h", "proto/queue_attributes.h", "raftlog/level.h")
        for file in ("docs/protocol.md", *headers):
            shutil.copy(ROOT / file, self.root / file)

    def append(self, file, text):
        with open(self.root / file, "a", encoding="utf-8") as out:
            out.write(text + "\n")

    def generate(self, *options):
        """Return the exit code and everything that was printed."""
        said = io.StringIO()
        with mock.patch("sys.argv", ["generate", "--root", str(self.root), *options]):
            with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said):
                return main(), said.getvalue()

    def assert_rejected(self, start):
        code, said = self.generate()
        self.assertEqual((code, said[: len(start)]), (2, start), said)
        self.assertFalse((self.root / "proto/op.gen.h").exists())

    def test_a_wrong_operation_is_rejected_with_file_and_entry(self):
        cases = [(PROBE.replace(old, new), error) for old, new, error in WRONG_OPERATIONS]
        for text, error in cases + [(PROBE + line, error) for line, error in WRONG_ADDITIONS]:
            with self.subTest(error):
                (self.root / OPERATIONS).write_text(text)
                self.assert_rejected(f"{OPERATIONS}: {error}")

    def test_a_field_number_is_used_once(self):
        self.append(FIELDS, 'sample = { number = 1, type = "uint" }')
        self.assert_rejected(f"{FIELDS}: sample: number 1 is already used by queue")

    def test_a_field_number_has_16_bits(self):
        self.append(FIELDS, 'sample = { number = 65536, type = "uint" }')
        self.assert_rejected(f"{FIELDS}: sample: 'number' is 65536 and must be 1 to 65535")

    def test_a_status_number_is_used_once(self):
        self.append(STATUSES, 'Probe = { number = 9, class = "client", doc = "x" }')
        self.assert_rejected(f"{STATUSES}: Probe: number 9 is already used by QueueFull")

    def test_a_missing_marker_is_reported(self):
        page = self.root / "docs/protocol.md"
        page.write_text(page.read_text().replace("<!-- END statuses -->", ""))
        self.assert_rejected("docs/protocol.md: expected one pair of comment lines")

    def test_stale_files_are_named_with_the_command_that_rewrites_them(self):
        self.assertEqual(self.generate()[0], 0)
        self.assertEqual(self.generate("--check"), (0, ""))
        self.append(STATUSES, 'ProbeStatus = { number = 63, class = "client", doc = "x" }')
        for _ in range(2):  # --check repairs nothing
            code, said = self.generate("--check")
            self.assertEqual(code, 1)
            self.assertIn("proto/status.gen.h, proto/holdfast.h, docs/protocol.md", said)
            self.assertIn("proto/python/holdfast_client/errors.py", said)
            self.assertIn("run: tests/regenerate", said)
        self.assertEqual(self.generate()[0], 0)
        self.assertEqual(self.generate("--check"), (0, ""))
        self.assertIn("HF_E_PROBE_STATUS = -63\n", (self.root / "proto/holdfast.h").read_text())

    def test_a_plain_operation_with_every_type_compiles(self):
        self.append(FIELDS, 'probe_wide = { number = 65535, type = "bool" }')
        self.append(OPERATIONS, PROBE + EVERY_PLAIN_TYPE)
        self.assertEqual(self.generate()[0], 0)
        self.assertIn("HF_API int hf_probe(", (self.root / "proto/holdfast.h").read_text())
        self.assertIn("### PROBE (126)", (self.root / "docs/protocol.md").read_text())
        self.assertIn("FIELD_QUEUE_NAME | FIELD_FROM_LEVEL(99)", (self.root / "proto/records.gen.c").read_text())
        sources = [*self.root.rglob("*.gen.c"), ROOT / "broker/tool/tool_command.c"]
        flags = (
            "-fsyntax-only -std=gnu2x -D_GNU_SOURCE -Wall -Wextra -Wshadow -Wconversion -Wmissing-prototypes -Werror"
        )
        compiler = [os.environ.get("CC", "cc"), *flags.split(), f"-I{self.root}", f"-I{ROOT}"]
        subprocess.run([*compiler, *sources], check=True)


class Levels(unittest.TestCase):
    LIST_FIELDS = """import json, pathlib, generator.load
spec = generator.load.load(pathlib.Path("../.."))
records = {op.name: list(op.request.walk()) if op.request else [] for op in spec.operations}
print(json.dumps({op: [f"{r.name}.{m.name}" for r in each for m in r.own] for op, each in records.items()}))"""

    def released_fields(self, commit: str) -> dict[str, list[str]]:
        """The fields of each operation's request, as the generator of that release reads them."""
        git = ["git", "-c", "safe.directory=*", "-C", ROOT, "archive", commit, "proto/spec", "proto/limits.h"]
        archive = subprocess.run(git, capture_output=True, check=False)
        if archive.returncode != 0:
            self.skipTest("this clone lacks the commit of the last release")
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        tarfile.open(fileobj=io.BytesIO(archive.stdout)).extractall(folder)
        return json.loads(subprocess.check_output([sys.executable, "-c", self.LIST_FIELDS], cwd=folder / "proto/spec"))

    def test_what_the_last_release_would_skip_has_a_higher_level(self) -> None:
        _, commit, level = (ROOT / "tests/upgrade/releases").read_text().splitlines()[-1].split()
        released = self.released_fields(commit)
        unknown = []

        def search(op: str, record: Record | None) -> None:
            for member in record.own if record else ():
                if member.level <= int(level):
                    name = f"{record.name}.{member.name}"
                    unknown.extend([] if name in released[op] else [f"{op}: {name}"])
                    search(op, member.record)

        for op in load(ROOT).operations:
            if op.level <= int(level) and op.name not in released:
                unknown.append(op.name)
            elif op.level <= int(level) and op.name not in ("HELLO", "NODE_STATUS"):
                search(op.name, op.request)
        self.assertEqual(unknown, [], f"give these a level above {level} in proto/spec")


if __name__ == "__main__":
    unittest.main()
