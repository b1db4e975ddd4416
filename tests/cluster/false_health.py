#!/usr/bin/env python3
"""Clusters that look healthy from one place, but are not: a deleted log, twin clusters, and a gateway without a login.

usage: HOLDFAST_BUILD=build tests/cluster/false_health.py [TEST...]
"""

import os
import shutil
import sys
import time
import unittest
import unittest.mock
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import CORRECTED, Cluster, cli, temporary_cluster
from sites import ROOT_TOKEN, run, tool
from support import BUILD, TIMING, Gateway, until

GIVES_WAY = "this restored node does not bootstrap a cluster"


class Health(unittest.TestCase):
    def create(self, *flags: str) -> Cluster:
        self.enterContext(unittest.mock.patch.dict(os.environ))
        cluster = self.enterContext(temporary_cluster(3, *flags))
        for node in cluster.nodes:
            node.program = CORRECTED
            node.restarts = False
        return cluster

    def restore_everywhere(self) -> Cluster:
        cluster = self.create()
        cluster.open()
        tool("queue create mail")
        tool("cluster backup backup")
        cluster.kill(cluster.nodes)
        for node in cluster.nodes:
            shutil.rmtree(node.data)
            run(CORRECTED, "--restore", "backup", "--data", node.data)
        return cluster

    def test_an_idle_leader_whose_log_is_deleted_stops(self) -> None:
        cluster = self.create()
        cluster.open()
        tool("queue create mail")
        leader = until(cluster.leader)
        shutil.rmtree(leader.data / "log")
        deleted = time.monotonic()
        until(leader.has_exited, "the leader stops")
        self.assertTrue(not TIMING or time.monotonic() - deleted < 5)
        self.assertIn("files were deleted", leader.log())
        self.assertNotEqual(cli("cluster status --check").returncode, 0)
        tool("send mail after")

    def test_one_of_three_restored_nodes_founds_a_cluster(self) -> None:
        cluster = self.restore_everywhere()
        cluster.start(cluster.nodes)
        until(lambda: sum(node.has_exited() for node in cluster.nodes) == 2, "two nodes give way")
        for node in filter(lambda node: node.has_exited(), cluster.nodes):
            self.assertIn(GIVES_WAY, node.log())
            shutil.rmtree(node.data)
            cluster.start([node])
            until(lambda node=node: cli(f"cluster add {node.number}").returncode == 0, "the node is added")
        cluster.check_digests()
        tool("send mail after")

    def test_twin_clusters_that_meet_later_say_so(self) -> None:
        cluster = self.restore_everywhere()
        late, *twins = cluster.nodes
        for node in twins:
            cluster.start([node])
            cluster.await_ready()
            self.assertIn("\nholdfast_foreign_peers 0", node.get("/metrics")[1])
            cluster.kill([node])
        cluster.start(twins)
        for node in twins:
            until(lambda node=node: "\nholdfast_foreign_peers 1" in node.get("/metrics")[1], "the metric")
            self.assertIn("clients may send to one cluster and receive from the other", node.log())
        cluster.start([late])
        until(late.has_exited, "a node with a lower id gives way to a cluster that serves")
        self.assertIn(GIVES_WAY, late.log())

    def test_a_gateway_without_a_login_knows_whether_the_cluster_serves(self) -> None:
        cluster = self.create("--auth", "yes", "--root-token-file", "root-token", "--secret", "of-the-peers")
        Path("root-token").write_text(ROOT_TOKEN)
        Path("root-token").chmod(0o600)
        cluster.open()
        tool("user create gateway --no-password --token-file root-token")
        Path("token").write_text(ROOT_TOKEN[::-1] + "x")
        listen = (f"{cluster.net}.101:{cluster.port}", "off", "off")
        other = self.enterContext(Gateway("--token-file", "token", listen=listen, program=BUILD / "holdfast-gateway"))

        def answers(status: int, text: str) -> bool:
            response = other.request("GET", "/readyz")
            return response.status == status and text in response.text

        # The user has no permission at all, which a gateway does not need.
        for name in "first", "second":
            until(lambda: answers(503, "the token is unknown, expired or revoked"), "the rejection is reported")
            self.assertEqual([other.request("GET", "/readyz").status for _ in range(2)], [503] * 2)
            Path("token").write_text(cli(f"user token gateway {name} --token-file root-token").stdout)
            until(lambda: answers(200, "ready"), "the new token is used")
            if name == "first":
                tool("user revoke-token gateway first --token-file root-token")

        def readiness() -> set[int]:
            return {gateway.request("GET", "/readyz").status for gateway in (cluster.gateway, other)}

        until(lambda: readiness() == {200}, "both are ready")
        with unittest.mock.patch.dict(os.environ, HOLDFAST_TOKEN=ROOT_TOKEN):
            leader = until(cluster.leader, "a leader")
        followers = [node for node in cluster.nodes if node is not leader]
        cluster.kill(followers[:1])
        until(lambda: all(readiness() == {200} for _ in range(5)), "both are ready five times in a row")
        cluster.kill(followers[1:])
        until(lambda: cluster.running()[0].get("/readyz")[0] == 503, "the leader steps down")
        self.assertEqual([readiness() for _ in range(2)], [{503}] * 2)
        cluster.start(followers)
        until(lambda: readiness() == {200}, "both are ready again")


if __name__ == "__main__":
    unittest.main()
