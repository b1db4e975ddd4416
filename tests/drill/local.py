#!/usr/bin/env python3
"""`holdfast drill --local`: every fault, interruptions, and the planted faults that it must find.

usage: HOLDFAST_BUILD=build tests/drill/local.py [TEST...]

DRILL_SEEDS is the number of seeds (default: 20). The class Planted needs a build with -DHOLDFAST_FAULTS=ON.
"""

import json
import os
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path

from drills import BUILD, ROOT, Drills, observed, reason, until

FAULTS = {"crash": "crash node", "freeze": "freeze node", "isolate": "isolate node", "wipe": "wipe its disk"}
FAULTS["crash-all"] = "crash all nodes"


class Quick(Drills):
    def test_every_fault_passes_and_leaves_nothing(self):
        meant_for_another_cluster = {"HOLDFAST_TLS": "1", "HOLDFAST_TOKEN": "x", "HOLDFASTD_AUTH": "yes"}
        flags = "--local --hold 0 --seed 1 --report report.html --history history.jsonl".split()
        result = self.drill(*flags, env={**os.environ, **meant_for_another_cluster}).result("PASS")
        self.assertCountEqual(observed(result), FAULTS)
        self.assertEqual((result["seed"], result["digests"]), (1, "same"))
        self.assertEqual({check["result"] for check in result["checks"]}, {"held"})
        self.assertEqual(self.leftovers(), [])
        events = [json.loads(line) for line in Path("history.jsonl").read_text().splitlines()]
        self.assertEqual(sum(event["event"] == "confirmed" for event in events), result["counts"]["confirmed"])
        self.assertEqual({e["kind"] for e in events if "kind" in e}, {"plain", "delayed", "grouped", "failing"})
        self.assertTrue(any(event.get("dead_letter") for event in events))
        self.assertEqual(Path("report.html").read_text().count("<rect"), len(FAULTS))

    def test_sigkill_leaves_nothing(self):
        drill = self.drill("--local")
        drill.wait_for("is healthy")
        self.assertGreater(len(self.leftovers()), 3)
        drill.kill()
        until(lambda: not self.leftovers(), "the nodes and their files are gone")

    def test_flags_that_contradict_each_other_are_rejected(self):
        for line, complaint in [
            ("--local --watch", "cannot be used with --watch"),
            ("--local --break true", "cannot be used with --watch or --local"),
            ("--local --repair true", "requires --break"),
            ("--local --fault flood", "is not crash"),
            ("--local --check=", "requires a value"),
            ("--local --report missing/report.html", "No such file"),
            ("--local --queue mail -- true", "requires --queue and --lines"),
            ("--local --queue mail --lines /dev/null -- true", "has no line"),
            ("--local --queue mail --lines /dev/null -- no-such-worker", "was not found"),
        ]:
            done = subprocess.run([BUILD / "holdfast", "drill", *line.split()], capture_output=True, text=True)
            self.assertEqual((done.returncode, done.stdout), (2, ""), line)
            self.assertIn(complaint, done.stderr)


class Long(Drills):
    def test_seeds(self):
        for seed in range(1, int(os.environ.get("DRILL_SEEDS", 20)) + 1):
            with self.subTest(f"holdfast drill --local --seed {seed}"):
                result = self.drill("--local", "--seed", seed).result("PASS")
                self.assertCountEqual(observed(result), FAULTS)
                print(f"seed {seed}: {result['duration_ms']} ms, {result['summary'][1]}", file=sys.stderr)

    def test_ctrl_c_in_each_fault(self):
        for fault, line in FAULTS.items():
            with self.subTest(fault):
                drill = self.drill("--local", "--fault", fault, "--hold", "1h")
                drill.wait_for(line)
                drill.process.send_signal(signal.SIGINT)
                self.assertEqual(reason(drill.result("INCONCLUSIVE")), "the drill was interrupted")
                self.assertEqual(self.leftovers(), [])

    def test_sigkill_while_a_node_is_frozen(self):
        drill = self.drill("--local", "--fault", "freeze", "--hold", "1h")
        drill.wait_for("freeze node")
        drill.kill()
        until(lambda: not self.leftovers(), "the nodes and their files are gone")

    def test_a_slow_leader_hands_over(self):
        drill = self.drill("--local", "--fault", "slow")
        result = drill.result("PASS")
        self.assertEqual(observed(result), ["slow"])
        self.assertRegex(drill.told(), r"handed over after .*, because it is slow")
        self.assertLess(result["faults"][0]["handover_ms"], 10000)
        self.assertNotIn("a slow leader", result["not_tested"])

    def test_max_pause(self):
        result = self.drill("--local", "--fault", "crash-all", "--max-pause", "100ms").result("FAIL")
        self.assertIn("--max-pause is 100 ms", reason(result))

    def test_a_stopped_drill_does_not_blame_the_cluster(self):
        drill = self.drill("--local", "--fault", "wipe", "--max-pause", "10s", "--recover-within", "14s")
        drill.wait_for("start node")
        drill.process.send_signal(signal.SIGSTOP)
        time.sleep(15)  # This is the stall.
        drill.process.send_signal(signal.SIGCONT)
        self.assertGreater(drill.result("PASS")["stalled_ms"], 14000)
        self.assertIn("the drill itself stalled", drill.told())


class Planted(Drills):
    @classmethod
    def setUpClass(cls):
        cls.build = Path(os.environ.get("HOLDFAST_MUTANTS", ROOT / "build-mutants"))
        if "HOLDFAST_MUTANTS" not in os.environ:
            subprocess.run(["cmake", "-S", ROOT, "-B", cls.build, "-DHOLDFAST_FAULTS=ON"], check=True)
            subprocess.run(["cmake", "--build", cls.build, "-j2", "--target", "holdfastd", "holdfast"], check=True)

    def violation(self, planted):
        environment = {**os.environ, "HOLDFAST_PLANTED": planted}
        result = self.drill("--local", program=self.build / "holdfast", env=environment).result("FAIL")
        violation = result["violation"]
        self.assertIn(f"check {violation['rule']}: message {violation['message']} ", reason(result))
        return violation["kind"], [step["text"] for step in violation["history"]]

    def test_ack_before_commit(self):
        kind, history = self.violation("ack_before_commit")
        self.assertEqual(kind, "delivered_after_ack")
        self.assertIn("the ack was confirmed", history)
        self.assertRegex(history[-1], "^delivered")

    def test_fire_early(self):
        kind, history = self.violation("fire_early")
        self.assertEqual(kind, "early")
        self.assertRegex(history[0], "^sent with a delay")


if __name__ == "__main__":
    unittest.main()
