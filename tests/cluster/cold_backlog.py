#!/usr/bin/env python3
"""What three nodes read from disk, and on which thread, when their state is not in the page cache.

usage: HOLDFAST_BUILD=build tests/cluster/cold_backlog.py [TEST...]
"""

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "bench")]
from peer.memory import MIB, empty_page_cache, major_faults, read_bytes
from support import PATIENCE, enter_temporary_folder, local_cluster, start_cluster, until

MESSAGES = 6000
STATE_MIB = MESSAGES * 3 * 4096 // MIB
HELLO = 1, b"\x82\x25\x01\x26\x01"


def setUpModule():
    enter_temporary_folder()
    start_cluster()


def holdfast(line):
    return ["holdfast", *line.split(), "--timeout", f"{PATIENCE}s"]


def restart_cold():
    """Returns the pids of the nodes."""
    local_cluster("stop")
    for state in Path("cluster").glob("n?/data/state*"):
        empty_page_cache(state)
    start_cluster()
    return [int(file.read_text()) for file in sorted(Path("cluster").glob("n?/pid"))]


def pipeline(connection, *requests):
    """Send pairs of an operation and its encoded fields at once. Returns the responses in the same order."""
    frames = [bytes([0x93, number, op]) + fields for number, (op, fields) in enumerate(requests, 1)]
    connection.write(b"".join(len(frame).to_bytes(4, "big") + frame for frame in frames))
    connection.flush()
    return sorted(connection.read(int.from_bytes(connection.read(4), "big")) for _ in frames)


def receive(most):
    return 22, b"\x82\x11\x91\xa4line\x12" + bytes([most])


class ColdBacklog(unittest.TestCase):
    def test_status_backup_and_drain_do_not_wait_for_each_page(self):
        line = holdfast(f"bench --drain --pause --count {MESSAGES} --size 10000 --queues 20 --inflight 2")
        pipe = subprocess.PIPE
        bench = self.enterContext(subprocess.Popen(line, stdin=pipe, stdout=pipe, stderr=pipe, text=True))
        self.addCleanup(bench.kill)
        self.assertIn("the backlog is complete", bench.stderr.readline())
        pids = restart_cold()

        before = read_bytes(pids)
        subprocess.run(holdfast("cluster status"), check=True, capture_output=True)
        self.assertLess(read_bytes(pids) - before, MIB)

        before, faults = read_bytes(pids), sum(map(major_faults, pids))
        subprocess.run(holdfast("cluster backup backup"), check=True, capture_output=True)
        if read_bytes(pids) == before:
            self.skipTest("the file system is in memory")
        self.assertLess(sum(map(major_faults, pids)) - faults, 16 * STATE_MIB)

        before, faults = read_bytes(pids), [major_faults(pid, main_thread_only=True) for pid in pids]
        print(file=bench.stdin, flush=True)
        result = json.loads(bench.stdout.readline())
        self.assertEqual((result["acked"], result["errors"]), (MESSAGES, 0))
        self.assertGreater(read_bytes(pids) - before, STATE_MIB * MIB)  # the backup has left nothing cached
        for pid, old in zip(pids, faults, strict=True):
            # Without preloads the leader has 300 for 100 messages. Some are for the program's own pages.
            self.assertLess(major_faults(pid, main_thread_only=True) - old, 5 * MESSAGES // 100)
        self.assertEqual(bench.wait(PATIENCE), 0)

    def test_a_small_receive_does_not_overtake_one_that_waits_for_the_disk(self):
        # More than SMALL_STATE_BYTES: a smaller state is preloaded only from the tick after its first page fault.
        lines = "".join(f"<<{number:04}>>{'x' * 9000}\n" for number in range(4000))
        subprocess.run(holdfast("queue create line"), check=True, capture_output=True)
        subprocess.run(holdfast("send line --lines"), input=lines, text=True, check=True, capture_output=True)
        restart_cold()
        host, port = os.environ["HOLDFAST_CLUSTER"].split(",")[int(local_cluster("leader")) - 1].split(":")
        with socket.create_connection((host, int(port)), PATIENCE) as link, link.makefile("rwb") as connection:
            pipeline(connection, HELLO)
            responses = [pipeline(connection, receive(1))[0] for _ in range(5)]  # now a few are read ahead
            responses += pipeline(connection, receive(100), receive(1))
        self.assertEqual(list(map(int, re.findall(rb"<<(\d{4})>>", b"".join(responses)))), list(range(106)))


class Operations(unittest.TestCase):
    """On the loop of each node, at most one major fault for 100 messages."""

    COUNT = 4000

    def run_tool(self, line, **options):
        return subprocess.run(holdfast(line), text=True, check=True, capture_output=True, **options).stdout

    @contextlib.contextmanager
    def cold(self, what, messages):
        pids = restart_cold()
        before = [major_faults(pid, main_thread_only=True) for pid in pids]
        yield
        until(lambda: len(set(re.findall(r'"applied":(\d+)', self.run_tool("cluster status --json")))) == 1, "applying")
        faults = [major_faults(pid, main_thread_only=True) - old for pid, old in zip(pids, before, strict=True)]
        print(f"{what} of {messages} messages: {faults} faults")
        with self.subTest(what):
            self.assertLessEqual(max(faults), messages // 100)

    def test_lookup_redrive_filter_and_cancel(self):
        for queue in ("old", "new"):
            self.run_tool(f"queue create {queue}")
        for label in "ab":
            self.run_tool(f"send old --lines --tag {label} --key {label}", input=("x" * 10000 + "\n") * self.COUNT)
        with self.cold("a lookup", self.COUNT):
            self.assertEqual(self.run_tool("schedule get old --key b --json").count("x" * 10000), self.COUNT)
        with self.cold("a redrive", 2 * self.COUNT):
            self.run_tool("redrive start old --to new")
            until(lambda: '"done"' in self.run_tool("redrive list --json"), "the redrive")
        with self.cold("a filtered receive", self.COUNT):
            for _ in range(self.COUNT // 100):
                self.assertEqual(self.run_tool("receive new --tag b --max 100 --ack --json").count("x" * 10000), 100)
        with self.cold("a cancel", self.COUNT):
            self.run_tool("schedule cancel new --key a --include-ready")
        self.run_tool("queue delete new")  # which must be empty


if __name__ == "__main__":
    unittest.main()
