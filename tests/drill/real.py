#!/usr/bin/env python3
"""`holdfast drill` on a cluster that it does not own: --watch, the transfer, --break and --repair.

usage: HOLDFAST_BUILD=build tests/drill/real.py [TEST...]
"""

import contextlib
import signal
import subprocess
import unittest
from pathlib import Path

from drills import BUILD, PATIENT, Drills, observed, reason, until
from sites import rows, tool
from support import PATIENCE, local_cluster


class Real(Drills):
    def consumer(self, queue):
        tool("queue create", queue, *PATIENT)
        worker = subprocess.Popen([BUILD / "holdfast", "worker", queue, *PATIENT, "--", "true"])
        self.addCleanup(worker.wait)
        self.addCleanup(worker.kill)
        until(lambda: rows("connection list", queue, *PATIENT), "the worker subscribes")
        return worker

    def breaking(self, *flags, how="kill", repair="start-node"):
        commands = "--break", self.node_command(how), "--repair", self.node_command(repair)
        return self.drill("--yes", *PATIENT, *commands, *flags)

    def passes_break(self, *flags, **commands):
        """The hold has a fixed length, and the election must end within it, also on a busy machine."""
        drill = self.breaking("--hold", f"{PATIENCE // 6}s", *flags, **commands)
        return drill, drill.result("PASS")


class Quick(Real):
    def test_break_and_repair(self):
        self.start(nodes=3, logins=True, tls=True)
        tool("queue create other", *PATIENT)
        tool("send other kept", *PATIENT)
        before = rows("peek other", *PATIENT)
        drill, result = self.passes_break("--digest")
        self.assertEqual((observed(result), result["digests"]), (["break"], "same"))
        self.assertRegex(
            drill.told(), r"(?s)DRILL_HOST=127.0.0.1 .*start-node.*break node.*leads.*repair node.*is back"
        )
        self.assertEqual(self.drill_queues(), [])
        self.assertEqual(rows("peek other", *PATIENT), before)

    def test_nothing_is_broken_without_consent_health_or_own_attributes(self):
        self.start(nodes=3)
        marks = "--break", "touch broken"
        self.assertIn("not confirmed", reason(self.drill(*marks, *PATIENT, answer="no\n").result("INCONCLUSIVE")))
        tool("policy set * max_failures=1 --override", *PATIENT)
        result = self.drill(*marks, *PATIENT, answer="yes\n").result("INCONCLUSIVE")
        self.assertIn("overrides max_failures", reason(result))
        self.assertEqual(self.drill_queues(), [])
        local_cluster("kill", "2")
        self.drill(*marks, "--yes", "--timeout", "1s").result("INCONCLUSIVE")
        self.assertFalse(Path("broken").exists())

    def test_a_purged_message_is_found_lost(self):
        self.start()
        drill = self.drill("--watch", "--duration", "1h", *PATIENT)
        drill.wait_for("is healthy")
        main = next(name for name in self.drill_queues() if name.endswith("/main"))
        until(lambda: rows("queue purge", main, "--state", "scheduled", *PATIENT)[0]["messages"] > 0, "a purge")
        drill.process.send_signal(signal.SIGINT)
        result = drill.result("FAIL", "INCONCLUSIVE")  # An interrupted drill waits only briefly for its messages.
        self.assertEqual(result["verdict"] == "FAIL", result["drained"])
        self.assertEqual(result["counts"]["lost"] > 0, result["drained"])


class Long(Real):
    def setUp(self):
        super().setUp()
        self.start(nodes=3)

    def test_a_transfer_names_the_client_that_does_not_follow(self):
        self.consumer("mail")
        stuck = self.consumer("invoices")
        stuck.send_signal(signal.SIGSTOP)
        leader = local_cluster("leader")
        result = self.drill(*PATIENT, answer="y\n").result("PASS")
        self.assertEqual((observed(result), result["digests"]), (["transfer", "transfer"], "skipped"))
        self.assertEqual(local_cluster("leader"), leader)
        summary = "\n".join(result["summary"])
        self.assertIn("other clients: 1 of 2 reconnected", summary)
        self.assertRegex(summary, rf"not seen again: \S*{stuck.pid} \(127.0.0.1\), which was receiving from invoices")

    def test_a_client_is_reported_if_the_search_for_it_is_cut_short(self):
        self.consumer("invoices").send_signal(signal.SIGSTOP)
        first = int(local_cluster("leader"))
        drill = self.drill("--watch", "--duration", "1h", *PATIENT)
        drill.wait_for("is healthy")
        tool(f"cluster transfer {first % 3 + 1}", *PATIENT)
        drill.wait_for(f"node {first % 3 + 1} leads")
        tool(f"cluster transfer {first}", *PATIENT)
        drill.process.send_signal(signal.SIGINT)
        result = drill.result("PASS", "INCONCLUSIVE")
        self.assertRegex("\n".join(result["summary"]), "other clients: (1 not checked|0 of 1 reconnected)")

    def test_a_break_without_effect_is_inconclusive(self):
        result = self.drill("--yes", "--break", "true", "--hold", "1s").result("INCONCLUSIVE")
        self.assertIn("had no effect", reason(result))

    def test_an_election_alone_is_no_effect(self):
        election = "holdfast cluster transfer $((DRILL_NODE % 3 + 1))"
        result = self.drill("--yes", "--break", election, "--hold", "1s", *PATIENT).result("INCONCLUSIVE")
        self.assertRegex(reason(result), "had no effect.*an election alone")
        self.assertEqual(observed(result), [])

    def test_a_recovery_without_a_failover_is_inconclusive(self):
        commands = "--break", "kill -STOP $(cat cluster/n?/pid); kill -KILL $(cat cluster/n$DRILL_NODE/pid)"
        commands += "--repair", "kill -CONT $(cat cluster/n?/pid); " + self.node_command("start-node")
        result = self.drill("--yes", *commands, "--hold", "1s", *PATIENT).result("INCONCLUSIVE")
        self.assertRegex(reason(result), "^no other node took over from node . before the repair")

    def test_a_node_that_its_supervisor_restarts_needs_no_repair(self):
        another_leads = f"holdfast queue list {' '.join(PATIENT)}"
        command = "; ".join([self.node_command("kill"), another_leads, self.node_command("start-node")])
        self.assertEqual(observed(self.drill("--yes", "--break", command, *PATIENT).result("PASS")), ["break"])

    def test_no_check_holds_after_a_policy_has_changed_the_queues(self):
        drill = self.drill("--watch", "--duration", "1h", *PATIENT)
        drill.wait_for("is healthy")
        main = next(name for name in self.drill_queues() if name.endswith("/main"))
        until(lambda: rows("queue show", main, *PATIENT)[0]["acked_total"] > 0, "a message is acked")
        tool("policy set * max_failures=1 --override", *PATIENT)
        drill.process.send_signal(signal.SIGINT)
        result = drill.result("INCONCLUSIVE")
        self.assertIn("overrides max_failures", reason(result))
        self.assertEqual({check["result"] for check in result["checks"]}, {"not checked"})
        self.assertIn("confirmed sends: not checked", "\n".join(result["summary"]))

    def test_with_a_node_down_the_reason_names_it(self):
        local_cluster("kill", "2")
        for flags in ["--watch"], ["--yes"]:
            self.assertIn("node 2 does not respond", reason(self.drill(*flags).result("INCONCLUSIVE")))

    def test_a_node_that_stays_down_fails(self):
        flags = "--yes", "--break", self.node_command("kill"), "--recover-within", "5s"
        drill = self.drill(*flags)
        self.assertIn("did not return within 5.0 s", reason(drill.result("FAIL")))
        self.assertIn("without a supervisor", drill.told())
        self.assertEqual(self.drill_queues(), [])

    def test_a_break_that_never_ends_is_repaired(self):
        self.passes_break(how="pause $DRILL_NODE --dir cluster; sleep 1000 #", repair="resume")

    def test_signals_run_the_repair(self):
        for number, how, repair in [
            (signal.SIGINT, "kill", "start-node"),
            (signal.SIGTERM, "pause", "resume"),
            (signal.SIGHUP, "term", "start-node"),
        ]:
            drill = self.breaking("--hold", "1h", how=how, repair=repair)
            drill.wait_for("leads; sends paused")
            drill.process.send_signal(number)
            self.assertEqual(reason(drill.result("INCONCLUSIVE")), "the drill was interrupted")
            self.await_health()
            self.assertEqual(self.drill_queues(), [])

    def test_ctrl_c_in_a_transfer(self):
        drill = self.drill("--yes", "--hold", "1h")
        drill.wait_for("transfer leadership from")
        drill.process.send_signal(signal.SIGINT)
        drill.result("INCONCLUSIVE")
        self.await_health()

    def test_the_queues_of_a_killed_drill_delete_themselves(self):
        drill = self.drill("--watch")
        drill.wait_for("is healthy")
        drill.kill()
        self.assertEqual(len(self.drill_queues()), 4)
        until(lambda: not self.drill_queues(), "the queues are gone", 240)

    def test_watch_says_that_nothing_failed_or_too_little_was_sent(self):
        self.assertIn("no node failed", "\n".join(self.drill("--watch", "--duration", "2s").result("PASS")["summary"]))
        self.assertIn("too little", reason(self.drill("--watch", "--duration", "100ms").result("INCONCLUSIVE")))

    def test_watch_measures_an_outage_that_outlasts_the_timeout(self):
        drill = self.drill("--watch", "--duration", "15s", "--timeout", "2s", "--max-pause", "3s")
        drill.wait_for("is healthy")
        for node in "123":
            local_cluster("pause", node)
        for node in "123":
            drill.wait_for(f"node {node} does not respond")
        with contextlib.suppress(subprocess.TimeoutExpired):
            drill.process.wait(4)  # This is the outage.
        for node in "123":
            local_cluster("resume", node)
        result = drill.result("FAIL")
        self.assertRegex(reason(result), r"^sends paused for .* --max-pause is 3.0 s$")
        self.assertGreater(result["counts"]["unknown"] + result["counts"]["rejected"], 0)
        self.assertEqual(len(result["outages"]), 3)


if __name__ == "__main__":
    unittest.main()
