#!/usr/bin/env python3
"""What the tool tells a person at a terminal, and that a script gets the same stdout and exit codes as ever.

usage: HOLDFAST_BUILD=build tests/cluster/terminal.py
"""
import json
import os
import pty
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

BUILD = Path(os.environ.get("HOLDFAST_BUILD", "build")).resolve()
TOOL = str(BUILD / "holdfast")
LOCAL_CLUSTER = Path(__file__).resolve().parents[2] / "deploy/local-cluster"


def setUpModule():
    folder = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    os.chdir(folder)
    place = ["--dir", folder + "/cluster"]
    unittest.addModuleCleanup(subprocess.check_output, [LOCAL_CLUSTER, "stop", *place])
    subprocess.check_output([LOCAL_CLUSTER, "start", *place, "--nodes", "1", "--build", BUILD])
    os.environ["HOLDFAST_CLUSTER"] = subprocess.check_output([LOCAL_CLUSTER, "addresses", *place], text=True).strip()


def tool(line, *more, code=0):
    done = subprocess.run([TOOL, *line.split(), *more], capture_output=True, text=True)
    assert done.returncode == code, done
    return done


def fill(queue, count, attributes=""):
    tool(f"queue create {queue} {attributes}")
    for _ in range(count):
        tool(f"send {queue} hello")


def at_terminal(line, *more):
    """Starts the tool in a terminal of its own. Gives its process and the screen."""
    pid, screen = pty.fork()
    if pid == 0:
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
        os.execv(TOOL, [TOOL, *line.split(), *more])
    return pid, open(screen, "rb")


class Worker(unittest.TestCase):
    def test_a_command_that_prints_to_a_closed_terminal_is_acked(self):
        fill("closed", 1)
        os.mkfifo("closed")
        pid, screen = at_terminal("worker closed -- sh -ec", "test -t 1; echo begun; cat closed; seq 100000")
        with screen:
            self.assertEqual(screen.readline(), b"begun\r\n")
        Path("closed").write_text("go on\n")
        status = os.waitpid(pid, 0)[1]
        self.assertIn("received 1, acked 1, failed 0", tool("stats closed").stdout)
        self.assertEqual(status, 0)

    def test_a_terminal_shows_all_output_before_the_summary(self):
        fill("shown", 1)
        pid, screen = at_terminal("worker shown --until-empty -- seq 20000")
        with screen:
            for number in range(1, 20001):
                self.assertEqual(screen.readline(), b"%d\r\n" % number)
            self.assertIn(b"1 acked", screen.readline())
            self.assertEqual(os.waitpid(pid, 0)[1], 0)

    def test_a_command_is_acked_when_the_reader_of_stderr_is_gone(self):
        fill("piped", 1)
        reader, writer = os.pipe()
        os.close(reader)
        subprocess.run([TOOL, "worker", "piped", "--", "sh", "-c", "echo done >&2"], stderr=writer)
        os.close(writer)
        self.assertIn("received 1, acked 1, failed 0", tool("stats piped").stdout)

    def test_failures_are_told_on_stderr(self):
        fill("failing", 2, "max_failures=1")
        done = tool("worker failing --until-empty -- false")
        self.assertEqual(done.stdout, "0 acked, 2 failed, 0 rejected, 0 released, 0 lost\n")
        self.assertRegex(done.stderr, "no command succeeded.*exit code 1.*holdfast stats failing")

    def test_check_makes_a_failure_the_exit_code(self):
        fill("checked", 1, "max_failures=1")
        tool("worker checked --until-empty --check -- false", code=1)
        tool("send checked hello")
        self.assertEqual(tool("worker checked --until-empty --check -- true").stderr, "")


class Retention(unittest.TestCase):
    def test_a_shorter_one_is_warned_of(self):
        fill("kept", 2)
        done = tool("queue set kept retention=1h")
        self.assertEqual(done.stdout, "kept changed\n")
        self.assertRegex(done.stderr, "2 ready.*older than 1 h.* are deleted")

    def test_a_dry_run_warns_and_changes_nothing(self):
        fill("expired", 0)
        fill("tried", 1, "dead_letter=expired on_expire=dead_letter")
        before = json.loads(tool("queue show tried --json").stdout)["attributes"]
        self.assertIn("moved to the dead-letter queue", tool("queue set tried retention=1h --dry-run").stderr)
        self.assertEqual(json.loads(tool("queue show tried --json").stdout)["attributes"], before)
        tool("queue set absent retention=1h --dry-run", code=1)


class Redrive(unittest.TestCase):
    def setUp(self):
        fill("target", 0)

    def test_a_person_sees_what_was_moved(self):
        fill("seen", 3)
        pid, screen = at_terminal("redrive start seen --to target")
        with screen:
            self.assertRegex(screen.readline(), b"done .* moved 3")
            self.assertEqual(os.waitpid(pid, 0)[1], 0)

    def test_a_script_is_not_held_up(self):
        fill("scripted", 3)
        done = tool("redrive start scripted --to target")
        self.assertRegex(done.stdout, r"\A\d+  running .*\n\Z")
        self.assertIn("holdfast redrive status " + done.stdout.split()[0], done.stderr)

    def test_a_script_may_wait(self):
        fill("awaited", 3)
        self.assertEqual(json.loads(tool("redrive start awaited --to target --wait 1m --json").stdout)["moved"], 3)


if __name__ == "__main__":
    unittest.main()
