#!/usr/bin/env python3
"""The drill fails each worker of twin.py that has a flaw, and passes the same worker without it.

usage: tests/tools/install python-client python-frameworks boto3
       HOLDFAST_BUILD=build tests/drill/twins.py [TEST...]

DRILL_RUNS is the number of drills for each worker (default: 5). They run side by side.
"""

import json
import os
import unittest
from pathlib import Path

from drills import ROOT, reason
from workers import Workers

JOBS = 40
LOST = "--check exited with 1 before the replay"


class Twins(Workers):
    queue = "mail"
    line = staticmethod(str)

    def results(self, flaw, verdict):
        Path("jobs.txt").write_text("".join(f"{self.line(job)}\n" for job in range(JOBS)))
        flags = f"--local --queue {self.queue} --lines ../jobs.txt --grace 60s --recover-within 60s".split()
        flags += "--check", f"test $(ls done | wc -l) = {JOBS}"
        command = self.tool(self.packages) / "bin/python", ROOT / "tests/drill/twin.py", type(self).__name__.lower()
        drills = []
        for run in range(int(os.environ.get("DRILL_RUNS", 5))):
            Path(f"{run}/done").mkdir(parents=True)
            drills.append(self.drill(*flags, "--", *command, cwd=str(run), env=os.environ | {"FLAW": flaw}))
        return [drill.result(verdict) for drill in drills]

    def fails(self, flaw, cause):
        for result in self.results(flaw, "FAIL"):
            self.assertIn(cause, reason(result))

    def is_correct(self):
        for result in self.results("", "PASS"):
            self.assertNotIn("lost by", str(result["not_tested"]))


class Native(Twins):
    packages = "python-client"

    def test_correct(self):
        self.is_correct()

    def test_the_first_worker_stalls_at_a_failover(self):
        self.fails("stalls_1", "worker 1 acked nothing")

    def test_it_takes_a_begun_job_for_done(self):
        self.fails("marks_early", LOST)

    def test_it_repeats_an_effect(self):
        self.fails("repeats", "--check exited with 1")


class Sqs(Twins):
    packages = "boto3"

    def test_correct(self):
        self.is_correct()

    def test_the_second_worker_stalls_at_a_failover(self):
        self.fails("stalls_2", "worker 2 acked nothing")

    def test_it_deletes_first(self):
        self.fails("acks_early", LOST)

    def test_it_deletes_an_interrupted_job(self):
        self.fails("acks_at_sigterm", LOST)


class Celery(Twins):
    packages, queue = "python-frameworks", "shop/celery"

    @staticmethod
    def line(job):
        task = {"body": f"[[{job}],{{}},{{}}]", "headers": {"task": "work", "id": str(job)}}
        return json.dumps(task | {"content-type": "application/json", "properties": {"delivery_info": {}}})

    def test_correct(self):
        self.is_correct()

    def test_without_late_acks(self):
        self.fails("acks_early", LOST)

    def test_its_tasks_fail_during_a_failover(self):
        self.fails("drops_in_failover", LOST)


if __name__ == "__main__":
    unittest.main()
