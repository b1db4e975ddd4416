#!/usr/bin/env python3
"""`holdfast drill --watch` beside the nemesis and during a rolling upgrade, and `--local` from the portable archive.

usage: tests/upgrade/released.sh build cc && cmake --build build --target programs nemesis
       HOLDFAST_BUILD=build tests/drill/beside.py [TEST...]
"""

import os
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from drills import BUILD, PATIENT, ROOT, Drills, observed, until
from sites import run
from support import local_cluster, start_cluster

RELEASED = Path(os.environ.get("HOLDFAST_RELEASED", BUILD / "released"))


def advertised_by_children(parent):
    addresses = []
    for children in Path(f"/proc/{parent}/task").glob("*/children"):
        for child in children.read_text().split():
            words = Path(f"/proc/{child}/cmdline").read_text().split("\0")
            addresses += [words[words.index("--advertise") + 1]] if "--advertise" in words else []
    return addresses


class Beside(Drills):
    def test_the_nemesis(self):
        command = [BUILD / "nemesis", *"--duration 1h --rate 50 --seed".split(), os.environ.get("HOLDFAST_SEED", "20")]
        with open("nemesis.log", "w") as log:
            nemesis = subprocess.Popen(command, stdout=log, stderr=log, env={**os.environ, "HOLDFAST_BUILD": BUILD})
        self.addCleanup(nemesis.wait)
        self.addCleanup(nemesis.kill)
        cluster = ",".join(until(lambda: advertised_by_children(nemesis.pid), "a node starts"))

        def drill_that_starts():
            drill = self.drill("--watch", "--duration", "1m", "--cluster", cluster, "--timeout", "30s")
            until(lambda: "is healthy" in drill.told() or drill.process.poll() is not None, "the drill starts")
            return "is healthy" in drill.told() and drill

        result = until(drill_that_starts, "the cluster is healthy for a moment", 600).result("PASS")
        print(*result["summary"], sep="\n", file=sys.stderr)
        self.assertTrue(result["outages"] or result["leader_changes"])

    def test_a_rolling_upgrade(self):
        old = (ROOT / "tests/upgrade/releases").read_text().splitlines()[-1].split()[0]
        Path("programs").mkdir()
        Path("programs/holdfast").symlink_to(BUILD / "holdfast")
        Path("programs/holdfastd").symlink_to(RELEASED / old / "holdfastd")
        self.addCleanup(local_cluster, "stop")
        ports = os.environ.get("HOLDFAST_TEST_PORTS")
        start_cluster(*(["--base-port", ports.split("-")[0]] if ports else []), programs="programs")
        drill = self.drill("--watch", "--duration", "40s", "--digest", *PATIENT)
        drill.wait_for("is healthy")
        Path("programs/holdfastd").unlink()
        Path("programs/holdfastd").symlink_to(BUILD / "holdfastd")
        for node in "123":
            local_cluster("term", node)
            drill.wait_for(f"node {node} ")
            local_cluster("start-node", node)
            drill.wait_for(f"node {node} is back")
        until(lambda: subprocess.run(["holdfast", "cluster", "upgrade"]).returncode == 0, "the level is raised")
        result = drill.result("PASS")
        self.assertEqual({outage["node"] for outage in result["outages"]}, {1, 2, 3})
        self.assertEqual({node["version"] for node in result["versions"]["nodes"]}, {result["versions"]["cli"]})

    def test_the_portable_archive_as_an_ordinary_user(self):
        run("tar", "-xf", run(ROOT / "deploy/archive", "--build", BUILD, ".").stdout.strip())
        (program,) = Path.cwd().glob("holdfast-*/bin/holdfast")
        Path.cwd().chmod(0o755)
        user = {"user": "nobody", "extra_groups": []} if os.getuid() == 0 else {}
        if user:
            shutil.chown(self.temporary, "nobody")
        result = self.drill("--local", program=program, env={"TMPDIR": self.temporary}, **user).result("PASS")
        print(f"it took {result['duration_ms']} ms", file=sys.stderr)
        self.assertEqual((len(observed(result)), self.leftovers()), (5, []))


if __name__ == "__main__":
    unittest.main()
