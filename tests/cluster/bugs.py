#!/usr/bin/env python3
"""Single cases of a failure in the state machine: docs/operations/bugs.md. bugs_histories.py has the seeded ones.

usage: HOLDFAST_BUILD=build tests/cluster/bugs.py [TEST...]
"""

import concurrent.futures
import json
import os
import shutil
import signal
import sys
import time
import unittest
import unittest.mock
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import (
    ADVICE,
    BUGGY,
    BY_HAND,
    WAITS,
    CORRECTED,
    Cluster,
    Failure,
    Node,
    Operator,
    await_status,
    cli,
    temporary_cluster,
)
from bugs_places import QUEUES, Ledger, frozen
from sites import ROOT_TOKEN, rows, tool
from support import PATIENCE, api, until

# `queue resume` changes nothing in a queue that is not paused, so the ledger holds whether or not it is applied.
BUG = "error PAUSE command orders 9"
FROZEN_ORDERS = [("queue", "orders")]


class Case(unittest.TestCase):
    cluster: Cluster
    flags: tuple[str, ...] = ()

    def run(self, result: unittest.TestResult) -> unittest.TestResult:
        self.result = result
        return super().run(result)

    def tearDown(self) -> None:
        if not self.result.wasSuccessful():
            print(self.cluster.describe(), file=sys.stderr)

    def create(self, size: int, *flags: str) -> Cluster:
        self.enterContext(unittest.mock.patch.dict(os.environ))
        self.cluster = self.enterContext(temporary_cluster(size, *self.flags, *flags))
        self.ledger = Ledger()
        self.operator = Operator(self.cluster)
        return self.cluster

    def start(self, size: int, bug: str = BUG) -> Cluster:
        self.create(size).plant(bug)
        self.cluster.open()
        self.ledger.fill()
        return self.cluster

    def apply_without_the_bug(self) -> Cluster:
        """No checkpoint follows the command, so the nodes meet the bug when they restart."""
        cluster = self.create(3)
        with unittest.mock.patch.dict(os.environ, HOLDFAST_CHECKPOINT_MS="3600000"):
            cluster.start(cluster.nodes)
        cluster.open()
        self.ledger.fill()
        tool("queue create armed")
        tool("queue resume orders")
        cluster.plant(BUG)
        return cluster

    def provoke(self, queue: str = "orders") -> None:
        tool("queue ensure armed")
        logs = [node.log() for node in self.cluster.nodes]

        def is_met() -> bool:
            cli(f"queue resume {queue} --timeout 1s")
            return any(node.has_failed(since) for node, since in zip(self.cluster.nodes, logs, strict=True))

        until(is_met, "the bug is met")

    def halt(self, size: int) -> Cluster:
        self.start(size)
        self.provoke()
        self.cluster.await_halt()
        return self.cluster

    def check_whole(self, refilled: list[Node]) -> None:
        """Nothing is frozen or lost, and only these nodes were refilled."""
        until(lambda: all(node.refills() for node in refilled), "the nodes give up their states")
        self.cluster.check_digests()
        self.assertEqual(frozen(), [])
        for queue in QUEUES:
            self.ledger.check_service(queue)
        self.ledger.check()
        self.assertEqual([node for node in self.cluster.nodes if node.refills()], refilled)

    def thaw_and_check(self) -> None:
        self.assertEqual(frozen(), FROZEN_ORDERS)
        self.ledger.check_service("mail")
        tool("queue thaw orders")
        self.check_whole([])


class SomeNodes(Case):
    """The faulty nodes keep the bug, so they must get a snapshot. They could not catch up from the log."""

    def fail_on(self, leader: bool, followers: int) -> None:
        cluster = self.create(3)
        faulty = cluster.nodes[: leader + followers]
        cluster.plant(BUG, faulty)
        cluster.open()
        wanted = cluster.nodes[0 if leader else 2]
        until(lambda: cli(f"cluster transfer {wanted.number}") and cluster.leader() is wanted, "the leader moves")
        self.ledger.fill()
        with self.ledger.load():
            self.provoke()
            self.operator.watch(lambda: all(node.refills() for node in faulty), "the faulty nodes give up")
        self.assertEqual(self.operator.recovered, {})
        self.check_whole(faulty)

    def test_a_follower_is_refilled(self) -> None:
        self.fail_on(leader=False, followers=1)
        self.assertNotIn(None, self.ledger.present.values(), "the service was interrupted")
        self.assertIn("check this machine's disk and memory", self.cluster.nodes[0].log())

    def test_a_leader_is_refilled(self) -> None:
        self.fail_on(leader=True, followers=0)

    def test_two_followers_are_refilled(self) -> None:
        self.fail_on(leader=False, followers=2)

    def test_a_leader_and_a_follower_are_refilled(self) -> None:
        self.fail_on(leader=True, followers=1)


class Halted(Case):
    flags = BY_HAND

    def test_the_failure_shows_without_a_leader(self) -> None:
        cluster = self.start(3)
        self.assertIn("nothing to recover", tool("cluster recover").stdout)
        self.assertFalse(any(node.is_halted() for node in cluster.nodes))
        self.provoke()
        cluster.await_halt()
        status = until(lambda: "Nodes 1, 2 and 3 failed" in (done := cli("cluster status")).stdout and done)
        self.assertNotEqual(status.returncode, 0)
        self.assertIn("NO SERVICE: 3 of 3 nodes are halted", status.stdout)
        failure = Failure.find(status.stdout)
        self.assertEqual((failure.operation, failure.subject), ("PAUSE", 'queue "orders"'))
        for node in cluster.nodes:
            self.assertEqual(node.get("/readyz")[0], 503)
            self.assertEqual(node.get("/healthz")[0], 200)
            self.assertEqual(Failure.find(node.log().partition("before this start")[2]).entry, failure.entry)
            until(lambda node=node: ADVICE in node.log(), "the log has the advice")
        console = cluster.gateway.request("POST", "/console/nodes", {})
        shown = [node for node in json.loads(console.text) if ADVICE in node["advice"]]
        self.assertEqual([Failure.find(node["failure"]) for node in shown], [failure] * 3)

        self.assertTrue(json.loads(tool("cluster recover --json").stdout)["serves"])
        cluster.await_ready()
        self.assertFalse(any(node.is_halted() for node in cluster.nodes))
        self.thaw_and_check()

    def test_a_single_node_tries_twice_and_is_recovered(self) -> None:
        (node,) = self.halt(1).nodes
        self.assertEqual(node.log().count("the state machine has failed"), 2)
        self.operator.watch(lambda: self.operator.recovered, "the node is recovered")
        tool("queue thaw orders")
        self.provoke()
        self.operator.watch(lambda: len(self.operator.recovered) == 2, "a thaw that came too early is undone")
        self.thaw_and_check()

    def test_two_failing_commands_in_the_log_need_two_recoveries(self) -> None:
        cluster = self.start(3, f"{BUG};crash PAUSE command mail 9")
        tool("queue create armed")
        leader = cluster.leader()
        followers = [node for node in cluster.nodes if node is not leader]

        def resume(queue: str) -> None:
            until(lambda: api("pause", queue=queue, mode=0).get("status") == "Frozen", "the queue is frozen")

        # A leader that cannot commit logs both commands before it applies the first.
        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        resumes = [threads.submit(resume, queue) for queue in ("orders", "mail")]
        concurrent.futures.wait(resumes, timeout=0.3)
        for node in followers:
            node.process.send_signal(signal.SIGCONT)
        self.operator.watch(lambda: self.operator.recovered, "the first command is skipped")
        cluster.restart(cluster.nodes, BUGGY)
        self.operator.watch(lambda: len(self.operator.recovered) == 2, "the second command is skipped")
        # No checkpoint covers them yet, so a program without the bug must skip both commands too.
        cluster.restart(cluster.nodes, CORRECTED)
        cluster.await_ready()
        for resumed in resumes:
            resumed.result()
        tool("queue thaw mail")
        self.thaw_and_check()

    def test_only_an_administrator_sees_the_queue_and_recovers(self) -> None:
        cluster = self.create(1, "--auth", "yes", "--root-token-file", "root-token")
        Path("root-token").write_text(ROOT_TOKEN)
        Path("root-token").chmod(0o600)
        os.environ["HOLDFAST_TOKEN"] = ROOT_TOKEN
        cluster.plant(BUG)
        cluster.open()
        tool("queue create orders")
        logins = {}
        for user, grant in ("ann", "mail send"), ("boss", "* cluster"):
            tool(f"user create {user} --no-password")
            tool(f"user grant {user} {grant}")
            logins[user] = {**os.environ, "HOLDFAST_TOKEN": tool(f"user token {user} t").stdout.split()[0]}
        self.provoke()
        cluster.await_halt()
        self.assertIn("halted", cli("cluster status", env=logins["ann"]).stdout)
        for line in "cluster status", "cluster status --json", "cluster recover --timeout 2s":
            done = cli(line, env=logins["ann"])
            self.assertNotIn("orders", done.stdout + done.stderr)
        self.assertIn("AccessDenied", done.stderr)
        self.assertTrue(cluster.nodes[0].is_halted())
        self.assertEqual(cluster.nodes[0].get("/readyz"), (503, "this node is halted: run 'holdfast cluster status'\n"))
        self.assertIn('freezes queue "orders"', cli("cluster status", env=logins["boss"]).stdout)
        tool("cluster recover", env=logins["boss"])

    def test_a_bug_of_every_queue_turns_the_operation_off(self) -> None:
        cluster = self.start(1, f"{BUG};error PAUSE command mail 1;error PAUSE command jobs 1")
        self.provoke()
        tool("cluster recover")
        self.provoke("mail")
        cluster.await_halt()
        self.assertIn('turns off "PAUSE" for all queues', tool("cluster recover --all-queues").stdout)
        self.assertEqual(frozen(), [("feature", "PAUSE"), *FROZEN_ORDERS])
        self.assertIn("feature PAUSE has been frozen", cli("queue resume jobs --timeout 4s").stderr)
        tool("cluster thaw PAUSE")
        self.thaw_and_check()


class Unattended(Case):
    def await_obstacle(self, why: str) -> None:
        self.cluster.await_halt()
        await_status(f"{WAITS}, because {why}")

    def test_only_the_first_bug_needs_no_operator(self) -> None:
        """The first is a loop that looks like work, because it reads records."""
        cluster = self.create(3)
        cluster.plant("walk PAUSE command orders 1;crash PAUSE command mail 1")
        cluster.hasten_watchdog()
        cluster.open()
        self.ledger.fill()
        self.provoke()
        until(lambda: all("recovered automatically" in node.log() for node in cluster.nodes), "all log the recovery")
        cluster.await_ready()
        until(lambda: "\nholdfast_frozen_queues 1" in cluster.nodes[0].get("/metrics")[1], "the metric")
        self.provoke("mail")
        self.await_obstacle("something is frozen already")
        self.assertIn('freezes queue "mail"', tool("cluster recover").stdout)
        self.assertEqual(len(cluster.automatic_recoveries()), 1)

    def test_an_entry_that_an_earlier_process_confirmed_waits(self) -> None:
        cluster = self.apply_without_the_bug()
        cluster.restart(cluster.nodes, BUGGY)
        self.await_obstacle("an earlier process had that entry too")
        cluster.restart(cluster.nodes, CORRECTED)
        self.check_whole([])

    def test_a_single_node_waits(self) -> None:
        self.halt(1)
        self.await_obstacle("the cause may be a machine")

    def test_neither_a_slow_command_nor_a_pause_is_a_loop(self) -> None:
        cluster = self.create(1)
        (node,) = cluster.nodes
        cluster.plant("slow SEND command orders 1")
        cluster.hasten_watchdog()
        cluster.open()
        tool("queue create orders")
        tool("queue create armed")
        node.process.send_signal(signal.SIGSTOP)
        self.assertNotEqual(cli("send orders paused --timeout 1s").returncode, 0)
        node.process.send_signal(signal.SIGCONT)
        began = time.monotonic()

        def is_stored() -> bool:
            """On a busy machine, the command can outlast the gateway's timeout."""
            api("send", queue="orders", entries=[{"body": "x"}] * 200)
            return rows(f"queue show orders --timeout {PATIENCE}s")[0]["sent"] >= 200

        until(is_stored, "the slow send is applied")
        self.assertGreater(time.monotonic() - began, 0.6, "the command should outlast the watchdog")
        self.assertEqual(len(node.starts), 1)

    def test_a_loop_on_the_worker_of_a_preload_is_avoided(self) -> None:
        cluster = self.start(1, bug="")
        cluster.plant("loop NONE preload_run - 0")
        cluster.hasten_watchdog()
        cluster.restart(cluster.nodes, BUGGY, gracefully=True)
        until(lambda: self.ledger.consume("orders"), "a receive succeeds")
        await_status("preloading .* endless loop")
        self.check_whole([])
        self.assertEqual(cluster.nodes[0].failures(), 1)

    def test_a_read_that_fails_for_many_queues_is_rejected_for_all(self) -> None:
        cluster = self.start(1, ";".join(f"assertion NONE status_read {queue} 1" for queue in (*QUEUES, "probe")))
        tool("queue create armed")
        for queue in *QUEUES, "probe":
            until(lambda queue=queue: api("job-status", queue=queue, key="k").get("status") == "Frozen", queue)
        self.assertEqual(cluster.nodes[0].failures(), len(QUEUES))
        await_status("rejects such requests, for all queues")
        self.assertEqual(cli("cluster status --check").returncode, 1)
        self.check_whole([])


class Responses(Case):
    """Node 1 fails in the response to a receive, after it has leased a healthy job."""

    def prepare(self, size: int) -> Node:
        cluster = self.create(size)
        cluster.plant("assertion RECEIVE delivery_describe fragile 1", cluster.nodes[:1])
        cluster.open()
        tool("queue create fragile max_failures=1")
        tool("send fragile healthy")
        tool("queue create armed")
        return cluster.nodes[0]

    def check_no_failure(self) -> None:
        until(lambda: rows("queue show fragile")[0]["leased"] == 0, "the lease expires", interval=0.1)
        self.assertEqual([row["failures"] for row in rows("peek fragile --state ready")], [0])

    def test_the_job_is_not_charged_and_streams_are_in_quarantine_too(self) -> None:
        node = self.prepare(1)
        until(lambda: cli("receive fragile --lease 1s --wait 0 --timeout 1s") and node.has_failed(), "the bug is met")
        self.cluster.await_ready()
        self.check_no_failure()
        self.assertEqual(api("subscribe", queue="fragile", credit=1).get("status"), "Frozen")
        self.assertEqual(node.failures(), 1)

    def test_the_next_leader_learns_of_the_failure(self) -> None:
        """The repeated receive gets the same lease, so the test can choose when that expires."""
        node = self.prepare(3)

        def receive_from_node_1() -> dict | None:
            cli("cluster transfer 1")
            (got,) = rows("receive fragile --lease 1h --wait 20s --timeout 1m")
            if node.has_failed():
                return got
            api("settle", queue="fragile", kind="release", entries=[{"receipt": got["receipt"]}])
            return None

        node.restarts = False
        message = until(receive_from_node_1, "node 1 fails as the leader")
        node.restarts = True
        until(lambda: any("count no failure" in other.log() for other in self.cluster.nodes[1:]), "the excuse")
        api("settle", queue="fragile", kind="extend", entries=[{"receipt": message["receipt"], "delay": 1}])
        self.check_no_failure()
        self.cluster.check_digests()


class OtherWays(Case):
    flags = BY_HAND

    def test_a_corrected_program_needs_no_recovery(self) -> None:
        cluster = self.halt(3)
        cluster.restart(cluster.nodes, CORRECTED, gracefully=True)
        self.check_whole([])

    def test_one_corrected_node_refills_the_others(self) -> None:
        cluster = self.halt(3)
        cluster.restart(cluster.nodes[:1], CORRECTED, gracefully=True)
        self.check_whole(cluster.nodes[1:])

    def test_an_entry_that_was_applied_before_is_not_skipped_unasked(self) -> None:
        """An upgrade brings the bug, and the nodes meet it when they replay their logs."""
        cluster = self.apply_without_the_bug()
        leader = until(cluster.leader)
        until(lambda: cli(f"cluster transfer {leader.number % 3 + 1}") and cluster.leader() not in (None, leader))
        self.ledger.check_service("mail")
        cluster.restart(cluster.nodes, BUGGY)
        cluster.await_halt()
        self.assertIn("an earlier process applied entry", tool("cluster recover", code=1).stderr)
        self.assertIn("--accept-loss", tool("cluster recover --force", code=1).stderr)
        tool("cluster recover --accept-loss")
        self.thaw_and_check()

    def test_a_halted_survivor_is_rescued(self) -> None:
        cluster = self.halt(3)
        cluster.kill(cluster.nodes)
        survivor = cluster.nodes[0]
        environment = {**os.environ, **survivor.environment}

        def is_rescued() -> bool:
            done = cli(f"--rescue --confirm --data {survivor.data}", BUGGY, env=environment)
            self.assertEqual(Failure.find(done.stdout + done.stderr).subject, 'queue "orders"')
            return done.returncode == 0

        self.assertTrue(is_rescued() or is_rescued())
        cluster.start([survivor])
        cluster.await_ready()
        for node in cluster.nodes[1:]:
            shutil.rmtree(node.data)
            cluster.start([node])
            until(lambda node=node: cli(f"cluster add {node.number}").returncode == 0, "the node is added")
        self.thaw_and_check()

    def test_a_new_node_without_the_bug_passes_the_skipped_command(self) -> None:
        """It gets the log from the first entry on, with the command that the others have skipped."""
        cluster = self.halt(3)
        tool("cluster recover")
        cluster.await_ready()
        node = cluster.nodes[2]
        cluster.kill([node])
        shutil.rmtree(node.data)
        node.program = CORRECTED
        cluster.start([node])
        cluster.check_digests()
        self.thaw_and_check()


if __name__ == "__main__":
    unittest.main()
