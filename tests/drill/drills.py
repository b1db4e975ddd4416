"""What the tests of `holdfast drill` share: a drill in the background, and a cluster to run it on."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Site, rows
from support import BUILD, PATIENCE, ROOT, until

CODES = {"PASS": 0, "FAIL": 1, "INCONCLUSIVE": 3}
# Requests may be slow on a busy machine, and that must not decide a test.
PATIENT = ("--timeout", f"{PATIENCE}s")


class Drill:
    def __init__(self, *words, program=BUILD / "holdfast", answer="", **how):
        def default_interrupt():
            signal.signal(signal.SIGINT, signal.SIG_DFL)  # A shell ignores it for background jobs.

        self.timeline = Path(tempfile.mkdtemp(dir="."), "timeline").resolve()
        command = [program, "drill", "--json", *map(str, words)]
        with open(self.timeline, "w") as errors:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": errors}
            self.process = subprocess.Popen(command, text=True, preexec_fn=default_interrupt, **pipes, **how)
        self.process.stdin.write(answer)
        self.process.stdin.close()

    def told(self):
        return self.timeline.read_text()

    def wait_for(self, text):
        def seen():
            ended = self.process.poll() is not None
            assert text in self.told() or not ended, self.told()
            return text in self.told()

        until(seen, text, 3 * PATIENCE)

    def result(self, *verdicts):
        with self.process.stdout as output:
            text = output.read()
        assert text, self.told()
        result = json.loads(text)
        story = self.told() + "\n".join(result["summary"])
        assert result["verdict"] in verdicts and self.process.wait() == CODES[result["verdict"]], story
        assert "power loss" in result["not_tested"]
        return result

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()


class Drills(Site):
    def setUp(self):
        super().setUp()
        self.temporary = Path("tmp").resolve()
        self.temporary.mkdir()
        os.environ["TMPDIR"] = str(self.temporary)
        os.environ["PATH"] = f"{BUILD}:{os.environ['PATH']}"

    def drill(self, *words, **how):
        drill = Drill(*words, **how)
        self.addCleanup(drill.kill)
        return drill

    def leftovers(self):
        """The files of a local drill, and the processes that have inherited its TMPDIR."""
        found = [str(path) for path in self.temporary.glob("holdfast-drill-*")]
        for environment in Path("/proc").glob("[0-9]*/environ"):
            try:
                if f"TMPDIR={self.temporary}\0".encode() in environment.read_bytes():
                    found.append(environment.with_name("cmdline").read_text())
            except OSError:
                pass  # It has ended.
        return found

    def drill_queues(self):
        return [row["queue"] for row in rows("queue list", *PATIENT) if row["queue"].startswith("drill/")]

    def node_command(self, action):
        return f"{ROOT}/deploy/local-cluster {action} $DRILL_NODE --dir cluster"

    def await_health(self):
        check = [BUILD / "holdfast", "cluster", "status", "--check"]
        until(lambda: subprocess.run(check, capture_output=True).returncode == 0, "the cluster is healthy")


def observed(result):
    return [fault["fault"] for fault in result["faults"] if fault["observed"]]


def reason(result):
    return "\n".join(result["reasons"])
