#!/usr/bin/env python3
"""The killed cluster of each release serves the rules of the previous release from its first request.

usage: HOLDFAST_BUILD=build tests/upgrade/first_request.py [TEST...]

scenario.sh has stored two of three nodes, so one member is down in every case. FullDisks mounts file systems, and needs
a mount namespace of its own.
"""

import contextlib
import json
import os
import shutil
import signal
import sys
import time
import unittest
import unittest.mock
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import Cluster, cli, temporary_cluster
from sites import rows, run, tool
from support import PATIENCE, ROOT, until

LINES = (ROOT / "tests/upgrade/releases").read_text().splitlines()
LEVELS = {line.split()[0]: int(line.split()[2]) for line in LINES if not line.startswith("#")}
SERVED = max(LEVELS.values())
OLDER = [version for version, level in LEVELS.items() if level < SERVED]
# It needs level 10 and no disk space, and changes nothing.
FIRST_REQUEST = f"queue purge groups --group absent --timeout {PATIENCE}s"
COUNTS = "ready", "leased", "scheduled", "parked", "acked", "bytes"


def counts(stats: list[dict]) -> dict[str, dict[str, int]]:
    return {row["queue"]: {name: row[name] for name in COUNTS} for row in stats}


def expendable_queues() -> list[str]:
    """The queues whose owners let acked messages give way on a full disk."""
    lines = Path("shown").read_text().splitlines()
    return [json.loads(line)["queue"] for line in lines if '"retain_acked_low_disk":"delete"' in line]


def stored_counts() -> dict[str, dict[str, int]]:
    shown = Path("shown").read_text().partition("$ stats\n")[2].partition("\n$ ")[0]
    return counts([json.loads(line) for line in shown.splitlines()])


@contextlib.contextmanager
def stored_cluster(version: str) -> Iterator[Cluster]:
    """Node 2 has everything in its state, and node 3 in its log. Their clocks show the time when that was written."""
    with unittest.mock.patch.dict(os.environ), temporary_cluster(3) as cluster:
        run("tar", "xf", ROOT / f"tests/upgrade/stored/{version}.tar.xz")
        os.environ["HOLDFAST_CLOCK_BEHIND_S"] = str(int(time.time()) - int(Path("time").read_text()) - 5)
        shutil.move("ended", cluster.nodes[1].data)
        shutil.move("killed", cluster.nodes[2].data)
        yield cluster


class Case(unittest.TestCase):
    def assert_served(self) -> None:
        tool(FIRST_REQUEST)
        # The level rises no further, so that the cluster can go back to the previous release.
        self.assertIn(f"level {SERVED} of the cluster", cli("cluster status").stdout)

    def assert_whole(self) -> None:
        self.assert_served()
        self.assertEqual(counts(rows("stats")), stored_counts())


class MemberDown(Case):
    def test_the_two_others_serve(self) -> None:
        for version in LEVELS:
            with self.subTest(version), stored_cluster(version) as cluster:
                cluster.start(cluster.nodes[1:])
                self.assert_whole()
                cluster.start(cluster.nodes[:1])
                cluster.check_digests()

    def test_a_rule_without_catch_up_is_applied_only_once(self) -> None:
        """A file leaves out the value `one`, although the default of level 10 is `skip`."""
        with stored_cluster("0.9.0") as cluster:
            cluster.start(cluster.nodes[1:])
            self.assert_served()
            rule = {"queue": "ruled", "key": "k", "every": "1h", "template": {"body": "x"}}
            for given in rule, {**rule, "catch_up": "skip"}, rule:
                Path("f.json").write_text(json.dumps({"queues": [{"name": "ruled"}], "recurring": [given]}))
                self.assertNotEqual(rows("apply f.json")[0]["changes"], [])
                self.assertEqual(rows("apply f.json")[0]["changes"], [])
                self.assertEqual(rows("recur list ruled")[0]["catch_up"], given.get("catch_up", "one"))
            self.assert_served()


class Killed(Case):
    def test_a_kill_during_the_raise_loses_nothing(self) -> None:
        for version in OLDER:
            with self.subTest(version), stored_cluster(version) as cluster:
                nodes = cluster.nodes[1:]
                for node in nodes:
                    node.restarts = False
                with unittest.mock.patch.dict(os.environ, HOLDFAST_KILL_AT_LEVEL=str(SERVED)):
                    cluster.start(nodes)
                until(
                    lambda nodes=nodes: any(node.process.poll() == -signal.SIGKILL for node in nodes),
                    "a node is killed while it applies the raise",
                )
                cluster.kill(nodes)
                cluster.start(nodes)
                self.assert_whole()


class Halted(Case):
    def test_a_cluster_that_has_halted_at_an_old_level_is_recovered(self) -> None:
        """Both nodes replay the log of a release that could not freeze a queue, and fail at its pause of `still`."""
        with stored_cluster("0.5.0") as cluster:
            ended, killed = (node.data for node in cluster.nodes[1:])
            for state in ended.glob("state-*"):
                shutil.rmtree(state)
            for state in killed.glob("state-*"):
                shutil.copytree(state, ended / state.name)
            shutil.copy(killed / "CURRENT", ended)
            os.environ["HOLDFAST_ARMED_BY"] = "still"
            cluster.plant("error PAUSE command still 9")
            cluster.start(cluster.nodes[1:])
            cluster.await_halt()
            until(lambda: cli("cluster recover --force --accept-loss").returncode == 0, "the recovery")
            self.assert_served()
            tool("queue thaw still")
            self.assertEqual(counts(rows("stats")), stored_counts())


@contextlib.contextmanager
def full_disks(cluster: Cluster) -> Iterator[None]:
    """Each has a little more room than disk-stop-bytes, and far less than disk-refuse-bytes."""
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes[1:]:
            kept = node.data.rename(node.folder / "kept")
            node.data.mkdir()
            used = sum(file.stat().st_size for file in kept.rglob("*"))
            run("mount", "-t", "tmpfs", "-o", f"size={used + (96 << 20)},mode=700", "tmpfs", node.data)
            stack.callback(run, "umount", node.data)
            shutil.copytree(kept, node.data, dirs_exist_ok=True)
        stack.callback(lambda: cluster.kill(cluster.running()))
        yield


class FullDisks(Case):
    def test_the_raise_needs_no_room(self) -> None:
        for version in LEVELS:
            with self.subTest(version), stored_cluster(version) as cluster, full_disks(cluster):
                cluster.start(cluster.nodes[1:])
                self.assert_served()
                until(lambda: "DiskLow" in cli("send work more --timeout 1s").stderr, "a send is rejected")
                expected = stored_counts()
                for queue in expendable_queues():
                    expected[queue]["acked"] = 0
                until(lambda expected=expected: counts(rows("stats")) == expected, "only expendable messages are gone")


if __name__ == "__main__":
    unittest.main()
