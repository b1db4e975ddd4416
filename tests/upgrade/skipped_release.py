#!/usr/bin/env python3
"""Nodes that are two releases apart reject each other, and say why.

usage: HOLDFAST_BUILD=build HOLDFAST_RELEASE=VERSION tests/upgrade/skipped_release.py

VERSION is older than the previous release. Needs released.sh to have run.
"""

import os
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import CORRECTED, Cluster, Node, cli, temporary_cluster
from sites import rows, tool
from support import BUILD, until

OLD = BUILD / "released" / os.environ["HOLDFAST_RELEASE"]


class Skipped(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster: Cluster = self.enterContext(temporary_cluster(3))
        for node in self.cluster.nodes:
            node.program = OLD / "holdfastd"
        self.cluster.start(self.cluster.nodes)
        self.cluster.await_ready()
        self.with_old_cli("queue create q")
        self.with_old_cli("send q before")

    def with_old_cli(self, line: str) -> None:
        done = cli(line, OLD / "holdfast")
        self.assertEqual(done.returncode, 0, done)

    def await_rejection(self, new: Node, old: Node) -> None:
        until(lambda: "that node's release is too old" in new.log(), "the new node names the reason")
        until(lambda: "run a later version of holdfastd" in old.log(), "the old node names the reason")

    def test_one_node_is_rejected_and_goes_back(self) -> None:
        new, old, _ = self.cluster.nodes
        self.cluster.restart([new], CORRECTED)
        self.await_rejection(new, old)
        self.with_old_cli("send q meanwhile")
        self.assertNotEqual(new.get("/readyz")[0], 200)
        self.cluster.restart([new], OLD / "holdfastd", gracefully=True)
        until(lambda: cli("cluster status --check", OLD / "holdfast").returncode == 0, "the node is back")
        self.assertEqual(new.refills(), 0)

    def test_a_majority_raises_the_level_and_the_last_node_follows(self) -> None:
        *new, old = self.cluster.nodes
        self.cluster.restart(new, CORRECTED)
        tool(f"queue set q max_crashes=3 --cluster {new[0].address},{new[1].address}")
        self.await_rejection(new[0], old)
        self.cluster.restart([old], CORRECTED)
        self.cluster.check_digests()
        self.assertEqual([row["body"] for row in rows("peek q")], ["before"])


if __name__ == "__main__":
    unittest.main()
