#!/usr/bin/env python3
"""What three nodes read from disk, and on which thread, when their state is not in the page cache.

usage: HOLDFAST_BUILD=build tests/cluster/cold_backlog.py [TEST...]
"""

import json
import subprocess
import sys
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "bench")]
from peer.memory import MIB, empty_page_cache, major_faults, read_bytes
from support import PATIENCE, enter_temporary_folder, local_cluster, start_cluster

MESSAGES = 6000
STATE_MIB = MESSAGES * 3 * 4096 // MIB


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
        for pid, old in zip(pids, faults):
            # Without preloads the leader has 300 for 100 messages. Some are for the program's own pages.
            self.assertLess(major_faults(pid, main_thread_only=True) - old, 5 * MESSAGES // 100)
        self.assertEqual(bench.wait(PATIENCE), 0)


if __name__ == "__main__":
    unittest.main()
