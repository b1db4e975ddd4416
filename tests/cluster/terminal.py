#!/usr/bin/env python3
"""What the tool tells a person at a terminal, and that a script gets the same stdout and exit codes as ever.

usage: HOLDFAST_BUILD=build tests/cluster/terminal.py
"""

import contextlib
import json
import os
import pty
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import until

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


class Examples(unittest.TestCase):
    """Runs every example of the help, in the order of the reference page except for those in ORDER."""

    ORDER = {"push remove": 1, "queue create": -2, "export": -1, "topic delete": 1, "user delete": 1, "queue delete": 1}
    # These need more nodes, or something that is still running. They must be valid, and may be rejected.
    MAY_FAIL = r"cluster (add|promote|remove|transfer)|redrive (pause|resume|cancel)|connection close"

    def run_example(self, command, line):
        env = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", "CONNECTION_ID": "1.999999"}
        if "$RECEIPT" in line:
            tool("send mail hello")
            env["RECEIPT"] = json.loads(tool("receive mail --json").stdout)["receipt"]
        if "$REDRIVE_ID" in line:
            env["REDRIVE_ID"] = tool("redrive list mail-dead").stdout.split()[0]
        if "$MESSAGE_ID" in line:
            env["MESSAGE_ID"] = tool("publish orders hello --prepare").stdout.split()[0]
        if command != "send" and "--key order-17" in line:
            tool("send mail hello --delay 10m --key order-17")
        if command == "topic search":
            tool("topic keep-history orders")
            tool("publish orders hello --key order-17")
        if command == "job wait":
            tool("queue set mail keep_finished=1h")
            self.settle_one("ack")
        if command == "job retry":
            self.settle_one("park", key="order-19")
        if command == "job checkpoint":
            fill("long", 1)
            line = f"holdfast worker long --until-empty --check -- {line}"
        if command == "bundle release":
            tool("bundle open mail news-6")
            tool("bundle close mail news-6")
        if command == "bundle close":
            tool("send mail hello --delay 10m --bundle news-7")  # so that it can still be cancelled
        if command == "failed retry":
            self.settle_one("park", "--reason", "SMTP timeout")
        if command == "failed park":
            self.settle_one("fail", "--reason", "550 mailbox", "--delay", "10m")
        if command == "apply":  # The other examples have changed the queues since the export.
            Path("definitions.json").write_text(tool("export").stdout)
        if command == "replay":
            tool("queue set mail retain_acked=1h")
        if command == "archive run":
            self.archive_a_purge(line, env)
            return
        if "$ENTRY" in line:
            env["ENTRY"] = tool("archive events archive").stdout.split()[1]
        if command in ("queue export", "topic export"):
            _, kind, _, name, *_ = line.split()
            line = f"holdfast {kind} freeze {name} && {line} && holdfast {kind} thaw {name}"
        done = subprocess.run(["bash", "-c", line], env=env, capture_output=True, text=True)
        self.assertIn(done.returncode, (0, 1) if re.match(self.MAY_FAIL, command) else (0,), done.stderr)

    def settle_one(self, kind, *flags, key="order-18"):
        tool(f"send mail hello --key {key} --tag {key}")
        receipt = json.loads(tool(f"receive mail --tag {key} --json").stdout)["receipt"]
        tool(f"{kind} mail {receipt}", *flags)

    def archive_a_purge(self, line, env):
        with subprocess.Popen(["bash", "-c", f"exec {line}"], env=env, stderr=subprocess.DEVNULL) as archiver:
            try:
                until(lambda: any(Path("archive").glob("*/*.base")), "the archive has a base")
                fill("archived", 1)
                tool("queue purge archived")
                until(lambda: tool("archive events archive").stdout, "the purge is archived")
            finally:
                archiver.terminate()
        self.assertEqual(archiver.returncode, 0)

    def test_they_work(self):
        page = (LOCAL_CLUSTER.parents[1] / "docs/cli.md").read_text()
        examples = [
            (section.split("\n")[0], line.strip())
            for section in page.split("\n## ")
            for block in re.findall(r"\nExample:\n\n((?:    .*\n)+)", section)
            for line in block.splitlines()
        ]
        self.assertGreater(len(examples), 70)
        for name in ("password.txt", "key-secret.txt"):
            Path(name).write_text("0123456789abcdef" * 4 + "\n")
        Path("send-mail").symlink_to("/bin/true")
        fill("mail-dead", 0)
        fill("mail-v2", 0)
        fill("hooks", 0)  # it stays empty, so nothing is sent to the example's URL
        examples.sort(key=lambda example: self.ORDER.get(example[0], 0))
        for command, line in examples:
            with self.subTest(line):
                self.run_example(command, line)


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
    def test_one_that_deletes_needs_a_flag(self):
        fill("kept", 2)
        self.assertEqual(tool("queue set kept retention=1h").stdout, "kept changed\n")
        said = tool("queue set kept retention=1m", code=1).stderr
        self.assertIn("retention=1m would delete 2 messages of queue kept: repeat it with --force", said)
        self.assertEqual(tool("queue set kept retention=1m --force").stderr, "")

    def test_a_capital_m_is_rejected_in_every_duration(self):
        fill("monthly", 1)
        tool("topic create monthly")
        settings = ("retention", "keep_finished", "retain_acked", "delete_unused_after", "lease")
        for line in (
            *(f"queue set monthly {name}=6M" for name in settings),
            "policy set monthly* retention=1.5M",
            "send monthly x --ttl 1M",
            "send monthly x --delay 6M",
            "recur set monthly report x --every 1M",
            "topic keep-history monthly --keep 1M",
        ):
            self.assertIn("write 30d for a month, or 1m for a minute", tool(line, code=2).stderr, line)
        self.assertEqual(tool("queue set monthly max_bytes=2M lease=1H2m").stderr, "")

    def test_a_dry_run_checks_and_changes_nothing(self):
        fill("expired", 0)
        fill("tried", 1, "dead_letter=expired on_expire=dead_letter")
        before = json.loads(tool("queue show tried --json").stdout)["attributes"]
        self.assertIn("stays as it is", tool("queue set tried retention=1m --dry-run").stdout)
        self.assertIn("1 message", tool("queue set tried retention=1m on_expire=delete --dry-run", code=1).stderr)
        self.assertEqual(json.loads(tool("queue show tried --json").stdout)["attributes"], before)
        tool("queue set absent retention=1h --dry-run", code=1)


class Hints(unittest.TestCase):
    def test_users_without_authentication(self):
        Path("secret").write_text("0123456789abcdef" * 4 + "\n")
        for line in (
            "user create bob --no-password",
            "user grant bob * send",
            "user token bob ci",
            "user token bob ci --token-file secret",
            "user key bob sqs --key-secret-file secret",
        ):
            done = tool(line)
            self.assertIn("permissions are not enforced", done.stderr)
            self.assertEqual(done.stdout.count("\n"), 1)

    def test_attributes_without_effect(self):
        done = tool("queue create idle retry_steps=1s rate_burst=5 on_full=refuse")
        self.assertEqual(done.stdout, "idle created\n")
        self.assertEqual(
            done.stderr,
            "warning: retry_steps has no effect without retry=steps\n"
            "warning: rate_burst has no effect without rate or group_rate\n",
        )
        self.assertEqual(tool("queue set idle retry=steps group_rate=3").stderr, "")
        self.assertEqual(tool("queue set idle retry_steps=2s rate_burst=6 max_push_back=").stderr, "")
        self.assertIn("without retain_acked\n", tool("queue set idle retain_acked_bytes=1MiB").stderr)

    def test_attributes_without_effect_in_a_policy_a_group_and_a_file(self):
        lacks = "without rate or group_rate\n"
        said = tool("policy set vain-* rate_burst=5 retry=steps retry_steps=1s").stderr
        self.assertEqual(said, f"warning: rate_burst has no effect in queues {lacks}")
        self.assertEqual(tool("policy set vain-* rate_burst=5 rate=1").stderr, "")
        tool("topic create vain")
        for _ in ("new", "existing"):
            self.assertEqual(
                tool("group create vain g rate_burst=5").stderr, f"warning: rate_burst has no effect {lacks}"
            )
        burst = {"attributes": {"rate_burst": 6}}
        file = {
            "policies": [{"pattern": "void-*", **burst}],
            "queues": [{"name": n, **burst} for n in ("vain-1", "void")],
        }
        Path("vain.json").write_text(json.dumps(file))
        self.assertEqual(
            tool("apply vain.json").stderr,
            f"warning: policy void-*: rate_burst has no effect in queues {lacks}"
            f"warning: queue void: rate_burst has no effect {lacks}",
        )

    def test_filters(self):
        fill("picky", 0)
        tool("topic create picky")
        subscribe = "topic subscribe picky picky"
        for where in ("region = eu", "a > 1 AND [re-gion] <> eu"):
            self.assertIn("write 'eu' for a string", tool(subscribe, "--where", where, code=1).stderr)
        for where in ("region = 'a = eu'", "region = [eu]", "paid = TRUE", "spent > budget"):
            self.assertEqual(tool(subscribe, "--where", where).stderr, "")
        self.assertIn("--where", tool(subscribe, "--filter", "region=eu", code=1).stderr)

    def test_a_prepared_message_shows_its_next_check(self):
        tool("topic create pending")
        tool("publish pending hello --prepare")
        self.assertRegex(tool("topic undecided pending").stdout, r"  prepared, next check \d{4}-")

    def test_rejections_say_what_to_write(self):
        fill("strict", 0, "lease=5m")
        self.assertIn("lease = 5m, not 1500ms", tool("queue create strict lease=1500ms", code=1).stderr)
        self.assertIn("did you mean max_failures?", tool("queue set strict max_retries=3", code=1).stderr)
        for cron in ("30 8 * * monday", "30 8 * * mon-Friday", "0 0 1 sept *"):
            self.assertIn("three letters", tool("recur set strict r x --cron", cron, code=1).stderr)

    def test_only_a_terminal_is_told_of_an_empty_queue(self):
        fill("empty", 0)
        done = tool("receive empty")
        self.assertEqual(done.stdout + done.stderr, "")
        self.assertIn("no message is available", Screen("receive empty").finish())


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


class Screen:
    """Runs the CLI with stdout and stderr on a terminal, and keeps what it writes there."""

    def __init__(self, line, delay="0s", stdin=subprocess.DEVNULL, stderr=None):
        self.screen, terminal = pty.openpty()
        env = {**os.environ, "HOLDFAST_PROGRESS_DELAY": delay}
        self.process = subprocess.Popen(
            [TOOL, *line.split()], stdin=stdin, stdout=terminal, stderr=stderr or terminal, env=env
        )
        os.close(terminal)
        self.text = ""

    def wait_for(self, pattern):
        while not re.search(pattern, self.text):
            self.text += os.read(self.screen, 4096).decode()

    def finish(self, code=0):
        """Returns the lines that stay on the screen."""
        with contextlib.suppress(OSError):  # the terminal has no writer any more
            while piece := os.read(self.screen, 4096):
                self.text += piece.decode()
        os.close(self.screen)
        assert self.process.wait() == code, self.text
        lines = []
        for written in self.text.split("\n"):
            line = ""
            for part in written.split("\r"):
                line = part + line[len(part) :]
            lines.append(line.rstrip())
        return "\n".join(lines)


class Progress(unittest.TestCase):
    def check(self, line, shown, left, **options):
        screen = Screen(line, **options)
        self.assertRegex(screen.finish(), rf"(?s)\A{left}.*\n\Z")
        self.assertRegex(screen.text, shown)
        # The line was erased, not merely overwritten by something longer.
        self.assertRegex(screen.text, rf"\r +\r{left}")

    def send(self, queue, count):
        Path("lines").write_text("hello\n" * count)
        with open("lines") as lines:
            self.check(f"send {queue} --lines", r"\rsend: \d+ messages \(\d+%\), \d+/s", f"{count} sent", stdin=lines)

    def test_purge(self):
        fill("purged", 0)
        self.send("purged", 3000)
        self.check("queue purge purged --state ready", r"purge: \d+ of 3000 messages", "purged purged")

    def test_backup_and_restore(self):
        amount = r": [\d.]+ \w*B of [\d.]+ \w*B \(\d+%\), "
        self.check("cluster backup saved", r"\rbackup: [\d.]+ \w*B", "saved: ")
        self.check("cluster check-backup saved", "check-backup" + amount, "saved ")
        pid, screen = at_terminal("cluster restore saved --data fresh")
        with screen:
            self.assertIn(b"restore: the old cluster still has a leader", screen.readline())
            self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), 1)
        self.check("cluster restore saved --data fresh --force", "restore" + amount, "fresh ")

    def test_redrive_and_move(self):
        fill("slow-target", 0)
        for number, line in enumerate(["redrive start {} --to slow-target", "queue move {} slow-target"]):
            fill(f"slow{number}", 0)
            self.send(f"slow{number}", 1000)
            screen = Screen(line.format(f"slow{number}") + " --rate 1 --wait 1h")
            screen.wait_for(r"(redrive|move): [1-9]\d* of 1000 messages")
            tool("redrive cancel", tool(f"redrive list slow{number}").stdout.split()[0])
            self.assertRegex(screen.finish(), r"\A\d+  cancelled .*\n\Z")

    def test_it_appears_while_stdin_is_idle_and_makes_way_for_an_error(self):
        fill("fed", 0)
        tool("topic create fed")
        tool("topic subscribe fed fed")
        screen = Screen("publish fed --lines", delay="", stdin=subprocess.PIPE)
        os.write(screen.process.stdin.fileno(), b"a\nb\n")
        screen.wait_for("publish: 2 messages, ")
        tool("topic delete fed --force")
        with screen.process.stdin as lines:
            lines.write(b"c\n")
        self.assertRegex(screen.finish(code=1), r"\Aholdfast: publish fed .*\n2 sent")
        self.assertRegex(screen.text, r"\r +\rholdfast: ")

    def test_nothing_for_short_work_or_without_a_terminal(self):
        with open("stderr", "w") as stderr:
            for options in ({"delay": "1h"}, {"stderr": stderr}):
                screen = Screen("cluster backup quiet", **options)
                screen.finish()
                self.assertRegex(screen.text, r"\Aquiet: [^\r]*\r\n\Z")
        self.assertEqual(Path("stderr").read_text(), "")


class UsersText(unittest.TestCase):
    """An escape sequence, a forged line, the one-character CSI, a change of direction and a stray byte."""

    ODD = "a\x1b[31m\nforged\x9b\u202e\udce9\x7fé"
    SHOWN = "a.[31m.forged....é"

    def check(self, line, *more, times=1, code=0):
        done = subprocess.run([TOOL, *line.split(), *more], capture_output=True)
        self.assertEqual(done.returncode, code, done)
        said = (done.stdout + done.stderr).decode()
        self.assertNotRegex(said, "[\x00-\x09\x0b-\x1f\x7f-\x9f\u202e]|\nforged")
        self.assertEqual(said.count(self.SHOWN), times, said)
        return said

    def test_messages(self):
        fill("odd", 0, "single_active_consumer=true")
        odd = self.ODD
        tool("send odd body --tag", odd, "--group", odd, "--key", odd, "--attr", f"{odd}={odd}")
        self.check("peek odd", times=3)
        self.check("peek odd --json", times=0)
        receipt = self.check("receive odd", times=5).split()[3]
        tool(f"fail odd {receipt} --delay 1h --reason", odd)
        self.assertIn("\n    | a.[31m\n    | forged....é\n", self.check("schedule list odd", times=3))
        self.check("schedule cancel odd --key", odd + "?", times=0, code=1)
        self.check("schedule reschedule odd --delay 2h --key", odd)

    def test_labels_reasons_filters_and_rules(self):
        fill("labelled", 0)
        name = self.ODD.replace("\udce9", "\x01")  # a label's name is UTF-8
        tool("queue set labelled", f"label.{name}={self.ODD}")
        tool("queue pause labelled --reason", self.ODD)
        self.check("queue show labelled", times=3)
        tool("topic create odd")
        tool("topic label odd", f"{name}={self.ODD}")
        tool("topic subscribe odd labelled --filter", self.ODD)
        self.check("topic show odd", times=3)
        self.assertIn("filter_base64", json.loads(self.check("topic show odd --json", times=0))["subscriptions"][0])
        self.check("recur set labelled", self.ODD, self.ODD, "--every", "1h")
        self.check("recur list labelled", times=2)
        self.assertIn("key_base64", self.check("recur remove --json labelled", self.ODD, times=0))

    def test_a_body_is_unchanged_except_on_a_terminal(self):
        fill("bodies", 0)
        for _ in range(2):
            tool("send bodies", "one\x1b[2J\ntwo")
        self.assertTrue(tool("receive bodies").stdout.endswith("\none\x1b[2J\ntwo\n"))
        pid, screen = at_terminal("receive bodies")
        with screen:
            while screen.readline() != b"\r\n":
                pass
            self.assertEqual([screen.readline(), screen.readline()], [b"one.[2J\r\n", b"two\r\n"])
            self.assertEqual(os.waitpid(pid, 0)[1], 0)


class Transactions(unittest.TestCase):
    def test_a_received_message_is_sent_on_unchanged(self):
        fill("from", 0)
        fill("to", 0)
        odd = "caf\udce9"
        tool("send from", odd, "--tag", odd, "--key", odd, "--attr", f"{odd}=1.5", "--attr", f"bytes={odd}")
        first = json.loads(tool("receive from --json").stdout)
        items = [{**first, "do": "ack"}, {**first, "do": "send", "queue": "to"}]
        Path("items").write_text("\n".join(map(json.dumps, items)))
        tool("tx items")
        second = json.loads(tool("receive to --json").stdout)
        for name in ("body_base64", "tag_base64", "keys", "attributes", "encoded"):
            self.assertEqual(second[name], first[name])

    def test_a_transaction_keeps_values_that_json_lacks(self):
        tool("queue create rare")
        values = {"large": "18446744073709551615", "nan": "NaN", "z_z": 1.0}
        marker = {"values": {"large": "number", "nan": "number"}, "names": {"z_z": "egB6"}}
        item = {"do": "send", "queue": "rare", "body": "", "attributes": values, "encoded": marker}
        for attributes in (values, {**values, "large": {"unsigned": values["large"]}}):
            Path("items").write_text(json.dumps({**item, "attributes": attributes}))
            tool("tx items")
            message = json.loads(tool("receive rare --json").stdout)
            self.assertEqual((message["attributes"], message["encoded"]), (values, marker))


class Policies(unittest.TestCase):
    def test_the_values_that_stay_are_named(self):
        tool("policy set capped-* max_messages=5 on_full=delete_oldest")
        fill("capped-1", 0)
        said = tool("policy set capped-* max_messages=6 --existing").stdout
        self.assertRegex(said, "keep.*: on_full=delete_oldest\n")
        self.assertNotIn("keep", tool("policy set capped-* max_messages=6 on_full= --existing").stdout)
        self.assertEqual(json.loads(tool("queue show capped-1 --json").stdout)["attributes"]["on_full"], "refuse")
        self.assertEqual(json.loads(tool("policy remove capped-* --json").stdout)["kept"], {"max_messages": 6})


if __name__ == "__main__":
    unittest.main()
