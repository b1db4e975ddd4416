#!/usr/bin/env python3
"""The stored archive of each release can be read, and no bad file in it goes unnoticed.

usage: HOLDFAST_BUILD=build tests/upgrade/archives.py [TEST...]
       HOLDFAST_BUILD=build tests/upgrade/archives.py make EARLIER.tar.xz OUT.tar.xz

`make` rescues a node among the stored files of an earlier release, so that the archive spans a change of level.
"""

import json
import shutil
import socket
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Site, crc32c, outcome, restored, rows, run, tool
from support import BUILD, ROOT

STORED = sorted((ROOT / "tests/upgrade/stored/archives").glob("*.tar.xz"))
FACTS = ("index", "digest", "queues", "messages")


def facts(*flags: object) -> dict:
    about = outcome("archive", *flags)
    return {key: about[key] for key in FACTS}


def make(earlier: Path, out: Path) -> None:
    site = Site()
    site.setUp()
    try:
        run("tar", "xf", earlier, "killed")
        run(BUILD / "holdfastd", "--rescue", "--confirm", "--data", "killed")
        Path("cluster/n1").mkdir(parents=True)
        Path("killed").rename("cluster/n1/data")
        site.start()
        level = rows("cluster status")[0]["level"]
        archiver = site.archiver("--close-after", "1s", "--base-every", "4s")
        archiver.catch_up()
        entries = []
        for line in (
            "queue create archived",
            "send archived before --delay 100d --key k",
            "cluster upgrade",
            "send archived after --group g",
            "queue purge archived",
            "send archived last",
        ):
            tool(line)
            entries.append(archiver.catch_up()["last_entry"])
            archiver.wait_for(
                lambda _: int(max(Path("archive").glob("*/*.open"), default=Path("0")).stem) > entries[-1],
                "a closed file",
            )
        archiver.wait_for(lambda status: status["bases"] > 1, "a second base")
        tool("send archived open")
        archiver.catch_up()
        archiver.stop()
        assert rows("cluster status")[0]["level"] > level
        Path("facts.json").write_text(
            json.dumps({"end": facts(), **{entry: facts("--entry", entry) for entry in entries}})
        )
        run("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-cJf", out, "archive", "facts.json")
    finally:
        site.doCleanups()


def with_header(data: bytes, offset: int, value: bytes) -> bytes:
    """A log file whose header is changed, and has the right checksum."""
    header = bytearray(data[: int.from_bytes(data[10:12])])
    header[offset : offset + len(value)] = value
    header[4:8] = crc32c(header[8:]).to_bytes(4)
    return bytes(header) + data[len(header) :]


def flipped(data: bytes, at: int) -> bytes:
    return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]


class Stored(Site):
    def unpack(self, stored: Path) -> Path:
        shutil.rmtree("archive", ignore_errors=True)
        run("tar", "xf", stored)
        return next(Path("archive").glob("?" * 16))

    def test_every_stored_archive_is_read(self):
        self.assertTrue(STORED)
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        no_cluster = f"--cluster 127.0.0.1:{closed.getsockname()[1]} --timeout 100ms"
        for stored in STORED:
            self.unpack(stored)
            for entry, wanted in json.loads(Path("facts.json").read_text()).items():
                self.assertEqual(facts(*(() if entry == "end" else ("--entry", entry))), wanted, stored.name)
            self.assertGreater(rows("archive verify archive --all")[0]["compared"], 0)
            # --since counts back from the present, so the CLI gets a clock from before the first release.
            events = run("faketime", "2020-01-01", BUILD / "holdfast", "archive", "events", "archive", "--json")
            (event,) = map(json.loads, events.stdout.splitlines())
            plan = rows(f"archive recover archive --entry {event['entry']} --dry-run {no_cluster}")[0]
            self.assertIsNone(plan["remaining"])
            self.assertEqual((plan["queue"], plan["messages"], plan["scheduled"]), ("archived", 2, 1))

    def test_every_stored_archive_is_served_with_the_rules_of_the_previous_release(self):
        for stored in STORED:
            with self.subTest(stored.name):
                site = Site()
                site.setUp()
                try:
                    run("tar", "xf", stored)
                    site.start(backup="archive")
                    tool("queue purge archived --group absent")  # It needs level 10.
                    self.assertEqual([row["body"] for row in rows("peek archived")], ["last", "open"])
                finally:
                    site.doCleanups()

    def test_a_bad_file_is_named_and_never_skipped(self):
        folder = self.unpack(STORED[-1])
        first, *later = sorted(folder.glob("*.base"))
        logs, (newest,) = sorted(folder.glob("*.log")), folder.glob("*.open")
        self.later = []
        self.assert_named(later[0], None, f"{later[0].name} is missing", restore=False)
        self.assert_named(later[-1], later[-1].read_bytes()[:-1], later[-1].name)
        self.later = later
        middle = logs[1].read_bytes()
        for file in first, logs[1], newest:
            data = file.read_bytes()
            for bad in flipped(data, 20), flipped(data, 130 if file != first else len(data) // 2), b"", b"text" * 100:
                self.assert_named(file, bad, file.name)
        self.assert_named(logs[1], middle[:-1], logs[1].name)
        self.assert_named(logs[1], middle[:-40], logs[1].name)  # It ends with a whole record.
        self.assert_named(logs[1], middle + bytes(1), logs[1].name)
        self.assert_named(logs[1], logs[0].read_bytes(), f"{logs[1].name} belongs to another cluster, or was renamed")
        self.assert_named(
            logs[1], with_header(middle, 12, bytes(7) + b"x"), f"{logs[1].name} belongs to another cluster"
        )
        self.assert_named(logs[1], with_header(middle, 9, b"\2"), f"{logs[1].name} was written by a later version")
        for missing, after in (logs[0], logs[1]), (logs[1], logs[2]), (logs[-1], newest):
            self.assert_named(missing, None, f"is missing before {after}")
        self.assert_named(folder / "copy of 1.log", middle, "copy of 1.log is not named like")

    def assert_named(self, file: Path, data: bytes | None, words: str, restore: bool = True) -> None:
        good = file.read_bytes() if file.exists() else None
        file.unlink() if data is None else file.write_bytes(data)
        if restore:
            # Without the later bases, a restore needs every log file.
            moved = [base.rename(base.with_suffix(".away")) for base in self.later]
            self.assertIn(words, restored("archive", code=1).stderr)
            for base in moved:
                base.rename(base.with_suffix(".base"))
        self.assertIn(words, tool("archive verify archive", code=1).stderr)
        self.assertIn("FAILED", tool("archive status archive --check", code=1).stdout)
        file.unlink() if good is None else file.write_bytes(good)


if __name__ == "__main__":
    if sys.argv[1:2] == ["make"]:
        make(*(Path(path).resolve() for path in sys.argv[2:]))
    else:
        unittest.main()
