#!/usr/bin/env python3
"""Slow and hung machines, on real processes with default options. The figures of etcd are printed beside Holdfast's.

usage: HOLDFAST_BUILD=build [HOLDFAST_TIMING=1] [HOLDFAST_SECONDS=600] tests/cluster/slow_nodes.py [CLASS[.TEST]]...

HOLDFAST_SECONDS is the length of EquallySlow and FullLoad.
"""

import contextlib
import os
import signal
import sys
import time
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[2] / path) for path in ("tests/lib", "tests/bench")]
from support import use_client_python

use_client_python()
# ruff: noqa: E402

import holdfast_client
from peer.memory import empty_page_cache
from slow_systems import Etcd, Holdfast, System, fetch
from support import BUILD, TIMING, Gateway, until

SECONDS = int(os.environ.get("HOLDFAST_SECONDS", "600"))
CURE_SECONDS = 10
NOTICE_SECONDS = 15
HANG_MS = 10**9


class Case(unittest.TestCase):
    def assert_timely(self, figure: float, limit: float) -> None:
        if TIMING:
            self.assertLessEqual(figure, limit)

    def assert_no_bug_is_suspected(self, system: Holdfast) -> None:
        """Slowness ends no process, and freezes nothing."""
        self.assertEqual([process.poll() for process in system.processes.values()], [None] * len(system.nodes))
        frozen = system.cli("cluster frozen --json")
        self.assertEqual((frozen.returncode, frozen.stdout), (0, ""))


class Elections(Case):
    def failover(self, system: System, sync_ms: int) -> float:
        with system:
            time.sleep(1)  # A node that has just started does not vote.
            for node in system.nodes:
                system.slow_syncs(node, sync_ms)
            system.send()
            leader = system.leader()
            start = time.monotonic()
            system.kill(leader)
            return system.seconds_to_send(start)

    def by_sync_time(self, count: int) -> None:
        for sync_ms, limit in ((0, 0.3), (200, 5), (500, 12), (1000, 25)):
            with self.subTest(sync_ms=sync_ms):
                ours, etcd = (self.failover(kind(count), sync_ms) for kind in (Holdfast, Etcd))
                print(f"{count} nodes, syncs of {sync_ms} ms: a send after {ours:.2f} s, etcd {etcd:.2f} s", flush=True)
                self.assertLess(ours, limit if TIMING else 60)

    def test_three_nodes(self) -> None:
        self.by_sync_time(3)

    def test_five_nodes(self) -> None:
        self.by_sync_time(5)


class OneSlowNode(Case):
    def judge(self, system: System, name: str, node: int, healthy: int) -> None:
        time.sleep(CURE_SECONDS)
        after, memory = system.p99_ms(10), system.memory_mib()
        print(f"{type(system).__name__}, {name}: p99 {healthy} ms, then {after} ms; {memory} MiB", flush=True)
        if isinstance(system, Holdfast):
            self.assertNotEqual(system.leader(), node, system.logs())
            self.assertLess(memory, 256)
            self.assert_no_bug_is_suspected(system)
            self.assert_timely(after, 2 * healthy)

    def compare(self, fault: str, words: str) -> None:
        for kind, role in ((Holdfast, "leader"), (Holdfast, "follower"), (Etcd, "leader")):
            with self.subTest(kind=kind, role=role), kind(relayed=fault == "slow_links") as system:
                system.start_load()
                healthy = system.p99_ms(10)
                node = getattr(system, role)()
                getattr(system, fault)(node)
                self.judge(system, f"{fault} of a {role}", node, healthy)
                if isinstance(system, Holdfast):
                    self.assertIn(f"node {node} is slow: {words}", system.cli("cluster status").stdout, system.logs())

    def test_syncs(self) -> None:
        self.compare("slow_syncs", "its log syncs")

    def test_cpu(self) -> None:
        self.compare("slow_cpu", "its event loop")

    def test_links(self) -> None:
        self.compare("slow_links", "its round trips")

    def test_reads(self) -> None:
        """A leader drains a backlog that has left its page cache. etcd has no such work."""
        with Holdfast() as system, contextlib.ExitStack() as stack:
            for _ in range(300):
                system.queue.send_batch([holdfast_client.Outgoing(b"m" * 8000)] * 50)
            node = system.follower()
            system.kill(node, signal.SIGTERM)
            empty_page_cache(system.folder / str(node))
            system.start(node)
            until(lambda: system.cli("cluster status --check").returncode == 0, "the node is back")
            self.assertEqual(system.cli(f"cluster transfer {node}").returncode, 0)
            system.body = b"m" * 40000
            system.start_load()
            healthy = system.p99_ms(10)
            try:
                stack.enter_context(system.slow_reads(node))
            except OSError as error:
                self.skipTest(f"reads cannot be capped: {error}")

            def drain() -> None:
                while not system.ended.wait(0.02):
                    with contextlib.suppress(holdfast_client.HoldfastError):
                        if messages := system.queue.receive(max=10):
                            system.library.tx(ack=messages)

            system.background(drain)
            self.judge(system, "slow_reads of a leader", node, healthy)


class Checks(Case):
    def hang(self, system: Holdfast, nodes: list[int]) -> None:
        cluster = ",".join(system.client.values())
        gateway = self.enterContext(Gateway("--cluster", cluster, program=BUILD / "holdfast-gateway"))
        start = time.monotonic()
        for node in nodes:
            system.slow_syncs(node, HANG_MS)
        for node in nodes:
            until(lambda n=node: fetch(system.http[n], "/readyz")[0] == 503, "the node is not ready", interval=0.2)
            self.assertEqual(fetch(system.http[node], "/healthz")[0], 200)
        check = system.cli("cluster status --check")
        print(f"{len(nodes)} hung disks were noticed after {time.monotonic() - start:.1f} s", flush=True)
        self.assert_timely(time.monotonic() - start, NOTICE_SECONDS)
        self.assertNotEqual(check.returncode, 0)
        expected = "ready" if len(nodes) == 1 else "stuck nodes block sends"
        until(lambda: fetch(gateway.address, "/readyz")[1].startswith(expected), expected, interval=0.2)
        self.assertEqual(fetch(gateway.address, "/readyz")[0], 200 if len(nodes) == 1 else 503)
        metrics = fetch(system.http[system.leader()], "/metrics")[1]
        self.assertIn("holdfast_may_fail 0", metrics)
        for node in nodes:
            self.assertIn(f"node {node} is stuck: a log sync", check.stdout)
            self.assertIn(f'holdfast_member_condition{{member="{node}",state="stuck",cause="sync"}} 1', metrics)
            system.slow_syncs(node, 0)
        self.assertIn("is stuck: a log sync", system.logs())
        until(lambda: system.cli("cluster status --check").returncode == 0, "the check passes again")
        until(lambda: fetch(gateway.address, "/readyz")[0] == 200, "the gateway is ready again")
        self.assert_no_bug_is_suspected(system)

    def test_one_idle_disk_hangs(self) -> None:
        with Holdfast() as system:
            self.hang(system, [system.follower()])

    def test_the_disks_of_both_followers_hang(self) -> None:
        with Holdfast() as system:
            self.hang(system, sorted(set(system.nodes) - {system.leader()}))

    def test_all_disks_hang(self) -> None:
        with Holdfast() as system:
            system.start_load()
            self.hang(system, list(system.nodes))


class EquallySlow(Case):
    def test_the_leader_stays(self) -> None:
        with Holdfast() as system:
            system.body = b"m" * 16000  # The log is cut every few minutes.
            term = system.term()
            for node in system.nodes:
                system.slow_syncs(node, 600)
            system.start_load()
            print(f"syncs of 600 ms: p99 {system.p99_ms(SECONDS)} ms, {system.term() - term} elections")
            self.assertLessEqual(system.term(), term + 1, system.logs())


class FullLoad(Case):
    def test_the_leader_stays(self) -> None:
        with Holdfast() as system:
            term = system.term()
            bench = system.cli(f"bench --duration {SECONDS}s")
            print(f"{bench.stdout}{system.term() - term} elections")
            self.assertEqual(bench.returncode, 0, bench.stderr)
            self.assertLessEqual(system.term(), term + 1, system.logs())


if __name__ == "__main__":
    unittest.main()
