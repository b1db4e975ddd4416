#!/usr/bin/env python3
"""The archive, restoring from it, and the recovery of a queue: what docs/operations/disaster-recovery.md promises.

usage: HOLDFAST_BUILD=build [HOLDFAST_LONG=1] [SEED=N] tests/cluster/disaster.py [TEST...]
"""

import contextlib
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Site, cluster_ms, copy_to, crc32c, now_ms, outcome, restored, rfc3339, rows, run, tool
from support import BUILD, PATIENCE, api, local_cluster, node_metrics, until

LONG = "HOLDFAST_LONG" in os.environ
SEED = int(os.environ.get("SEED", 1))
KEPT = ("body", "attributes", "keys", "tag", "group", "priority")
SPARSE = 7500
RARE = (5, 2700, 5400)  # Among SPARSE messages, whole steps of a selection pass between these.


def send(queue: str, bodies: object, flags: str = "") -> None:
    tool(f"send {queue} --lines {flags}", input="".join(f"{body}\n" for body in bodies))


def messages(queue: str, state: str) -> list[dict]:
    return rows(f"peek {queue} --state {state} --limit 1000000")


def content(found: list[dict], *more: str) -> list[dict]:
    return [{key: message.get(key) for key in KEPT + more} for message in found]


def fill_sparsely(queue: str, kind: str) -> None:
    """Create a queue of messages that are settled in this way. Those in RARE have the tag and the group `rare`."""
    tool(f"queue create {queue} group_order=none")
    delay = {"delay": 3600_000} if kind == "fail" else {}
    for first in range(0, SPARSE, 250):
        names = ["rare" if number in RARE else f"usual{number}" for number in range(first, first + 250)]
        api("send", queue=queue, entries=[{"body": "x", "tag": name[:5], "group": name} for name in names])
        taken = api("receive", queues=[queue], max=250)["messages"]
        assert len(taken) == 250, len(taken)
        api("settle", queue=queue, kind=kind, entries=[{"receipt": m["receipt"], **delay} for m in taken])


def last_entry(queue: str) -> int:
    return rows(f"archive events archive --queue {queue}")[-1]["entry"]


@contextlib.contextmanager
def load(queue: str, acks: bool = False):
    """Sends numbers until the block ends. Yields the list of (number, time by which it was confirmed)."""
    confirmed, stop = [], threading.Event()

    def work() -> None:
        for first in range(0, 10**9, 20):
            numbers = range(first, first + 20)
            line = [BUILD / "holdfast", "send", queue, "--lines", "--timeout", "2s"]
            if subprocess.run(line, input="\n".join(map(str, numbers)).encode(), capture_output=True).returncode == 0:
                confirmed.extend((number, now_ms()) for number in numbers)
            if acks:
                subprocess.run([BUILD / "holdfast", "receive", queue, "--max", "15", "--ack"], capture_output=True)
            if stop.wait(0.02):
                return

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield confirmed
    finally:
        stop.set()
        thread.join()


class Recover(Site):
    def test_a_delete_is_undone_with_everything_that_belongs_to_the_queue(self):
        self.start(logins=True)
        for user, right in ("archive", "backup"), ("ann", "manage"):
            tool(f"user create {user} --no-password")
            tool(f"user grant {user} * {right}")
        narrow, ann = (tool(f"user token {user} t").stdout.split()[0] for user in ("archive", "ann"))
        archiver = self.archiver(token=narrow)
        archiver.catch_up()
        for denied in "queue create x", "cluster transfer", "user list":
            self.assertIn("permission", tool(denied, code=1, env={**os.environ, "HOLDFAST_TOKEN": narrow}).stderr)
        without = tool("archive run other", code=1, env={**os.environ, "HOLDFAST_TOKEN": ann})
        self.assertIn("no permission to backup", without.stderr)
        self.assertIn("another archiver", tool("archive run archive", code=1).stderr)

        tool("queue create q lease=1h retry_initial=1h retry_max=2h max_message_bytes=1MiB")
        tool("send q parked --group blocked")
        tool("park q", rows("receive q")[0]["receipt"])
        send("q", ["g1", "g2", "g3"], "--group g")
        tool("fail q", rows("receive q")[0]["receipt"])
        tool("send q leased --priority 1")
        self.assertEqual(rows("receive q")[0]["body"], "leased")
        tool("send q rich --attr n=7 --attr text=ü --key a --key b --tag t --priority 3 --dedup-id once")
        tool("send q --file -", input="x" * 300_000)
        tool("send q later --delay 1h --key order-7")
        tool("recur set q tick beat --every 2h --count 5")
        tool("recur set q nightly report --cron", "0 0 3 * * *", "--zone", "Europe/Berlin")
        tool("topic create news")
        tool("topic subscribe news q --filter t")
        tool("publish news published --tag t")
        ready, parked, rules, queue = (
            messages("q", "ready"),
            messages("q", "parked"),
            rows("recur list q"),
            rows("queue show q"),
        )
        later = [message for message in messages("q", "scheduled") if message["body"] == "later"]
        tool("queue delete q --force", env={**os.environ, "HOLDFAST_TOKEN": ann})
        archiver.catch_up()

        (event,) = rows("archive events archive --since 1h")
        self.assertEqual((event["by"], event["command"]), ("ann", "queue delete q"))
        recover = f"archive recover archive --entry {event['entry']}"
        self.assertIn("would recover 9 messages (1 scheduled, 1 parked) and 2", tool(recover + " --dry-run").stdout)
        tool("queue show q", code=1)
        self.assertIn(
            "is not a delete or purge", tool(f"archive recover archive --entry {event['entry'] - 1}", code=1).stderr
        )
        said = tool(recover).stdout.splitlines()
        self.assertEqual(rows("queue show q")[0]["attributes"], queue[0]["attributes"])
        self.assertEqual(content(messages("q", "parked")), content(parked))
        self.assertEqual(content(messages("q", "scheduled"), "next_visible_at"), content(later, "next_visible_at"))
        self.assertEqual(rows("recur list q"), rules)
        again = messages("q", "ready")
        self.assertEqual(content([m for m in again if m["body"] not in ("leased", "g1")]), content(ready))
        self.assertEqual([m["body"] for m in again if m.get("group") == "g"], ["g1", "g2", "g3"])
        self.assertIn("leased", [m["body"] for m in again])
        Path("definitions.json").write_text(said[-1])
        tool("apply definitions.json")
        tool("publish news anew --tag t")
        self.assertIn("anew", [m["body"] for m in messages("q", "ready")])
        self.assertIn("already recovered", tool(recover, code=1).stderr)

    def test_a_purge_in_steps_returns_only_what_it_removed_even_into_a_full_queue(self):
        self.start()
        archiver = self.archiver()
        archiver.catch_up()
        tool("queue create q")
        send("q", range(2500), "--delay 1h")
        send("q", ["kept"] * 3, "--delay 3h")
        send("q", ["ready"] * 2)
        tool("queue purge q --state scheduled --before", rfc3339(now_ms() + 2 * 3600_000))
        tool("queue create small max_messages=300")
        archiver.catch_up()
        self.assertEqual(len(rows("archive events archive")), 1)
        self.assertIn("complete up to", tool("archive events archive").stderr)
        recover = f"archive recover archive --entry {last_entry('q')} --into small"
        self.assertIn("stopped after 300 of 2500", tool(recover, code=1).stderr)
        tool("queue set small max_messages=0")
        self.assertEqual(rows(recover)[0]["messages"], 2500)
        self.assertEqual([int(m["body"]) for m in messages("small", "scheduled")], list(range(2500)))
        self.assertEqual([rows("queue show q")[0][state] for state in ("ready", "scheduled")], [2, 3])

    def test_a_purge_whose_client_repeated_a_step_returns_whole(self):
        self.start()
        archiver = self.archiver()
        archiver.catch_up()
        tool("queue create q")
        send("q", range(4500), "--delay 1h")
        purge = {"queue": "q", "states": ["scheduled"]}
        step = api("queue-purge", **purge)
        api("queue-purge", **purge, cursor=step["cursor"])  # Its answer is lost.
        while step.get("more"):
            step = api("queue-purge", **purge, cursor=step["cursor"])
        self.assertEqual(rows("queue show q")[0]["scheduled"], 0)
        archiver.catch_up()
        (about,) = rows(f"archive recover archive --entry {last_entry('q')}")
        self.assertEqual((about["messages"], about["unfinished"]), (4500, False))

    def test_a_selection_whose_idle_steps_were_not_logged_returns_whole(self):
        archiver = self.begin()
        for queue, kind, command in (
            ("a", "park", "queue purge a --tag rare"),
            ("b", "park", "queue purge b --group rare"),
            ("c", "park", "failed delete c --tag rare"),
            ("d", "fail", "failed delete d --tag rare --retrying"),
        ):
            with self.subTest(command):
                fill_sparsely(queue, kind)
                tool(command)
                archiver.catch_up()
                (about,) = rows(f"archive recover archive --entry {last_entry(queue)}")
                self.assertEqual((about["messages"], about["unfinished"]), (len(RARE), False))

    def test_the_undo_of_an_interrupted_selection_leaves_out_the_later_ones(self):
        archiver = self.begin()
        fill_sparsely("q", "park")
        self.assertEqual(api("failed-delete", queue="q", tag="rare")["count"], 1)
        tool("failed delete q --tag rare")
        tool("failed delete q --tag usual")
        archiver.catch_up()
        undos = [f"archive recover archive --entry {event['entry']}" for event in rows("archive events archive")]
        found = [(about["messages"], about["unfinished"]) for undo in undos for about in rows(undo)]
        self.assertEqual(found, [(1, True), (len(RARE) - 1, False), (SPARSE - len(RARE), False)])

    def test_killed_repeated_and_concurrent_runs_store_each_message_once_and_in_order(self):
        count, draw = 100_000 if LONG else 6_000, random.Random(SEED)
        archiver = self.begin("queue create q", "queue create other")
        send("other", range(10), "--delay 1h")
        send("q", range(count // 2), "--group g")
        send("q", range(count // 2), "--delay 1h")
        ready, scheduled, other = messages("q", "ready"), messages("q", "scheduled"), messages("other", "scheduled")
        tool("queue purge q")
        archiver.catch_up()
        archiver.stop()
        shutil.copytree("archive", "copy")
        flags = f"--entry {last_entry('q')}"

        def start() -> list[subprocess.Popen]:
            lines = ([BUILD / "holdfast", "archive", "recover", name, *flags.split()] for name in ("archive", "copy"))
            return [
                self.enterContext(subprocess.Popen(line, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE))
                for line in lines
            ]

        # The limit keeps a fast run from finishing before it is killed.
        points = sorted(draw.sample(range(1, count), 60 if LONG else 6))
        for point, limit in zip(points[::2], points[1::2], strict=True):
            tool(f"queue set q max_messages={limit}")
            runs = start()
            until(lambda point=point: rows("queue show q")[0]["sent"] >= count + point, "messages return", interval=0)
            for each in runs:
                each.kill()
                each.wait()
        tool("queue set q max_messages=0")
        runs = start()
        self.assertIn(0, [each.wait(PATIENCE) for each in runs])
        for each in runs:
            self.assertTrue(each.returncode == 0 or b"already recovered" in each.stderr.read())
        self.assertIn("already recovered", tool(f"archive recover copy {flags} --work .", code=1).stderr)
        self.assertTrue(content(messages("q", "ready")) == content(ready), f"SEED={SEED}")
        self.assertTrue(content(messages("q", "scheduled"), "next_visible_at") == content(scheduled, "next_visible_at"))
        self.assertEqual(messages("other", "scheduled"), other)
        self.assertEqual(list(Path("archive").glob("*/.holdfast-*")), [])

    def begin(self, *lines: str):
        self.start()
        for line in lines:
            tool(line)
        self.running = self.archiver()
        self.running.catch_up()
        return self.running

    def mistake(self, line: str, code: int = 0) -> str:
        """Returns the command that undoes it."""
        tool(line, code=code)
        self.running.catch_up()
        event = rows("archive events archive --all")[-1]
        self.assertEqual(event["command"], line.removesuffix(" --force"))
        return f"archive recover archive --entry {event['entry']}"

    def test_a_full_queue_keeps_the_order_and_again_continues_an_unfinished_run(self):
        self.begin("queue create q max_bytes=1000")
        group = ["a" * 600, "b"]
        send("q", group, "--group g")
        recover = self.mistake("queue purge q")
        send("q", ["c" * 600])
        self.assertIn("stopped after 0 of 2", tool(recover, code=1).stderr)
        tool("queue set q max_bytes=0 max_messages=4")
        tool(recover)
        self.assertIn("stopped after 1 of 2", tool(recover + " --again", code=1).stderr)
        tool("queue set q max_messages=0")
        tool(recover + " --again")
        self.assertEqual([m["body"] for m in messages("q", "ready") if m.get("group")], group * 2)

    def test_a_dry_run_counts_what_earlier_runs_have_left(self):
        self.begin("queue create q max_messages=3")
        send("q", "abc")
        recover = self.mistake("queue purge q")
        dry = recover + " --dry-run"
        send("q", "xy")
        self.assertIn("stopped after 1 of 3", tool(recover, code=1).stderr)
        tool("queue set q max_messages=0")
        self.assertIn("would recover the remaining 2 of 3 messages", tool(dry).stdout)
        tool(recover)
        self.assertIn("would recover 3 messages", tool(dry + " --again").stdout)
        self.assertRegex(tool(dry).stdout, "^would recover nothing: .*already recovered.*--again\n$")
        self.assertEqual([rows(dry + more)[0]["remaining"] for more in ("", " --into other")], [0, 3])
        self.assertEqual([m["body"] for m in messages("q", "ready")], list("xyabc"))

    def test_an_undo_stops_at_the_progress_file_of_an_earlier_release(self):
        self.begin("queue create q")
        send("q", "ab")
        recover = self.mistake("queue purge q")
        [folder] = (path for path in Path("archive").iterdir() if path.is_dir())
        name = f"recover-{recover.split()[-1]}-{crc32c(b'q' + bytes(1) + b'q'):08x}.progress"
        (folder / name).write_bytes(bytes(76))
        self.assertRegex(tool(recover, code=1).stderr, "(?s)progress file.*--again")
        self.assertRegex(tool(recover + " --dry-run").stdout, "^would recover nothing: .*progress file")
        self.assertEqual(messages("q", "ready"), [])
        tool(recover + " --again")
        self.assertIn("already recovered", tool(recover, code=1).stderr)
        self.assertEqual([m["body"] for m in messages("q", "ready")], list("ab"))

    def test_the_undo_of_a_failed_cancel_says_that_it_removed_nothing(self):
        self.begin("queue create q", "send q x --key k --delay 1h")
        self.assertNotIn("removed no messages", tool(self.mistake("schedule cancel q --key k")).stdout)
        tool("schedule cancel q --key other", code=1)
        self.running.catch_up()
        self.assertIn("commands that failed", tool("archive events archive --all").stderr)
        entry = rows("archive events archive --all")[-1]["entry"]
        for flag in "--dry-run", "":
            said = tool(f"archive recover archive --entry {entry} {flag}").stdout
            self.assertIn(f"Entry {entry} removed no messages", said)

    def test_an_undo_displaces_no_message_and_notices_a_replaced_queue(self):
        self.begin("queue create q max_messages=3 on_full=delete_oldest")
        send("q", "abc")
        recover = self.mistake("queue purge q")
        send("q", "xy")
        self.assertIn("stopped after 1 of 3", tool(recover, code=1).stderr)
        tool("queue set q max_messages=6")
        self.assertIn("continuing after message 1.", tool(recover).stderr)
        self.assertEqual([m["body"] for m in messages("q", "ready")], list("xyabc"))
        self.assertIn("stopped after 1 of 3", tool(recover + " --again", code=1).stderr)
        tool("queue delete q --force")
        tool("queue create q")
        self.assertIn("the queue was deleted", tool(recover, code=1).stderr)
        tool(recover + " --again")
        self.assertEqual([m["body"] for m in messages("q", "ready")], list("abc"))

    def test_another_cluster_is_named_and_does_not_use_up_the_undo(self):
        self.begin("queue create q", "send q x")
        recover = self.mistake("queue purge q")
        self.running.stop()
        local_cluster("term", "1")
        os.rename("cluster/n1", "original")
        local_cluster("start-node", "1")
        self.assertIn("go to another cluster", tool(recover, code=1).stderr)
        self.assertEqual(rows("queue list"), [])
        tool(f"{recover} --force")
        self.assertEqual(rows("stats q")[0]["ready"], 1)
        self.destroy()
        shutil.rmtree("cluster/n1")
        os.rename("original", "cluster/n1")
        local_cluster("start-node", "1")
        self.assertEqual(tool(recover).stderr, "")
        self.assertEqual(len(messages("q", "ready")), 1)

    def test_an_undo_keeps_a_pause_and_says_what_it_could_not_bring_back(self):
        self.begin("queue create dead", "queue create q dead_letter=dead rate=5 retain_acked=1h", "topic create t")
        for line in "topic subscribe t q", "publish t a", "receive q --ack", "send q b", "recur set q k x --every 1h":
            tool(line)
        tool("queue pause q --mode both --reason repair")
        (before,) = rows("queue show q")
        recover = self.mistake("queue delete q --force")
        tool("topic subscribe t dead --filter other")
        tool("publish t --lines", input="1\n2\n3\n")
        self.assertIn("recurring rules, because of --into: 1", tool(recover + " --into look").stdout)
        self.assertEqual((rows("recur list look"), len(rows("receive look"))), ([], 1))
        self.assertRegex(
            tool(recover).stdout, r"had retained: 1\n.*published to t .* up to 3 so far\nThe queue is paused"
        )
        for key in "paused", "pause_reason", "ready":
            self.assertEqual(rows("queue show q")[0][key], before[key])
        for line in "queue delete q --force", "queue create q", "send q new":
            tool(line)
        said = tool(recover + " --again").stdout
        self.assertIn("Not recovered: the pause", said)
        Path("definitions.json").write_text(said.splitlines()[-1])
        tool("apply definitions.json")
        self.assertEqual(rows("queue show q")[0]["attributes"], before["attributes"])

    def test_the_timers_of_a_topic_return_after_a_cancel_and_a_delete(self):
        self.begin("queue create q priority_default=3", "topic create t", "topic subscribe t q --filter a")
        tool("publish t --lines --route-when-due --delay 1h --key k --tag a", input="x\n" * 300)
        api("topic-prepare", topic="t", send={"body": "undecided"})
        self.assertEqual(rows(self.mistake("schedule cancel --topic t --key k"))[0]["messages"], 300)
        recover = self.mistake("topic delete t --force")
        self.assertIn("were not decided: 1", tool(recover).stdout)
        self.assertIn("already recovered", tool(recover, code=1).stderr)
        tool(recover + " --into look")
        self.assertEqual((len(messages("look", "scheduled")), messages("q", "ready")), (300, []))
        tool("schedule fire t --topic --key k")
        until(lambda: rows("queue show q")[0]["ready"] == 300, "the timers are routed")
        self.assertEqual({m["priority"] for m in messages("q", "ready")}, {3})

    def test_deleted_dead_letters_and_cancelled_messages_return(self):
        self.begin("queue create dead", "queue create q dead_letter=dead")
        send("q", range(1300))
        while taken := api("receive", queues=["q"], max=256).get("messages"):
            kind = "reject" if len(taken) == 256 else "park"
            api("settle", queue="q", kind=kind, entries=[{"receipt": m["receipt"]} for m in taken])
        tool("send dead stranger")
        tool(self.mistake("failed delete q --all"))
        tool("failed retry q --all")
        self.assertEqual(sorted(int(m["body"]) for m in messages("q", "ready")), list(range(1300)))
        tool("send q stays --key k")
        send("q", range(300), "--key k --delay 1h")
        undo = self.mistake("schedule cancel q --key k", code=1)  # It leaves the message that is ready.
        self.assertEqual(rows(undo)[0]["messages"], 300)
        self.assertEqual([int(m["body"]) for m in messages("q", "scheduled")], list(range(300)))
        self.assertEqual(len(rows("archive events archive")), 1)

    def test_a_queue_returns_as_of_a_time_and_the_time_of_a_purge_gets_a_warning(self):
        self.begin("queue create q", "send q timer --delay 1h")
        before = cluster_ms()
        self.running.catch_up()
        self.mistake("queue purge q")
        (event,) = rows("archive events archive")
        self.assertIn(f"--entry {event['entry'] - 1}", restored("archive", "--until", event["time"]).stderr)
        self.assertEqual(restored("archive", "--until", before).stderr, "")
        tool("archive recover archive --queue q --until", rfc3339(before).replace("T", " ").replace("Z", " UTC"))
        repeated = tool("archive recover archive --queue q --until", before, code=1)
        self.assertIn("these messages were already recovered", repeated.stderr)
        self.assertIn("did not exist", tool("archive recover archive --queue x --until", before, code=1).stderr)
        self.assertEqual([m["body"] for m in messages("q", "scheduled")], ["timer"])


class Verdict(Site):
    """What the status and the log say. accidents.py checks what the copy restores."""

    def test_a_rollback_in_the_same_term_begins_a_new_history_and_a_restart_does_not(self):
        self.start()
        tool("queue create q")
        archiver = self.archiver()
        archiver.catch_up()
        local_cluster("term", "1")
        shutil.copytree("cluster/n1/data", "snapshot")
        local_cluster("start-node", "1")
        tool("send q undone")
        old = archiver.catch_up()
        self.assertEqual((old["other_folders"], old["gaps"]), ([], []))
        archiver.process.send_signal(signal.SIGSTOP)
        self.destroy()
        os.rename("snapshot", "cluster/n1/data")
        local_cluster("start-node", "1")
        for _ in range(3):
            tool("send q kept")
        archiver.process.send_signal(signal.SIGCONT)
        archiver.catch_up()
        self.assertRegex(tool("archive status archive --check").stdout, f"{old['folder']}, .* rolled back")
        self.assertEqual(
            [outcome("archive", *flags)["messages"] for flags in ((), ("--until", old["complete"]))], [3, 1]
        )

    def test_everything_is_copied_at_a_stop_and_without_a_cluster(self):
        self.start()
        tool("queue create q")
        flags = "--on-close", f'test -e "archive/$ARCHIVE_NAME" && {copy_to("bucket")}'
        archiver = self.archiver(*flags)
        old = archiver.copied()
        send("q", range(50))
        archiver.stop()
        self.assertEqual(outcome("bucket")["messages"], 50)
        send("q", range(5))
        archiver = self.archiver(*flags)
        self.assertEqual(archiver.catch_up()["copied_folder"], old["copied_folder"])
        archiver.kill()
        self.destroy()
        self.archiver(*flags).wait_for(lambda status: status.get("copied_entry") == status["last_entry"], "the copy")
        self.assertEqual(outcome("bucket")["messages"], 55)

    def test_the_folder_of_a_replaced_cluster_fails_the_check_until_it_is_copied(self):
        self.start()
        tool("queue create q")
        flags = "--on-close", f"test -e go && {copy_to('bucket')}"
        archiver = self.archiver(*flags)
        old = archiver.catch_up()
        self.assertIn("no base is copied", tool("archive status archive --check", code=1).stdout)
        self.destroy()
        shutil.rmtree("cluster/n1")
        local_cluster("start-node", "1")
        self.assertIn("another folder", str(archiver.catch_up()["problems"]))
        archiver.process.terminate()
        self.assertEqual(archiver.process.wait(PATIENCE), 1)
        Path("go").touch()
        self.archiver(*flags).wait_for(lambda status: not status["problems"], "the check passes")
        self.assertEqual(outcome(next(Path("bucket").glob(old["cluster_id"] + "*")))["queues"], 1)
        for verb in "verify", "events":
            self.assertIn(old["folder"], tool(f"archive {verb} archive").stderr)

    def test_a_file_that_was_missing_when_its_turn_came_does_not_count_as_copied(self):
        self.start()
        tool("queue create q")
        flags = "--close-after", "1s", "--on-close", f"test -e go && {copy_to('bucket')}"
        archiver = self.archiver(*flags)
        folder = Path(archiver.catch_up()["folder"])
        for body in "ab":
            send("q", body)
            last = archiver.catch_up()["last_entry"]
            until(lambda last=last: any(int(f.stem) > last for f in folder.glob("*.open")), "the file is closed")
        moved = sorted(folder.glob("*.log"))[-2]
        moved.rename("aside")
        Path("go").touch()
        archiver.stop()
        os.rename("aside", moved)
        restored("bucket", code=1)
        tool("archive status archive --check", code=1)
        self.assertIn(f"delete {folder}/copied", Path("archiver.log").read_text())
        (folder / "copied").unlink()
        self.archiver(*flags).copied()
        self.assertEqual(outcome("bucket")["messages"], 2)

    def test_a_copy_that_hangs_is_ended_and_repeated(self):
        self.start()
        self.archiver("--close-after", "1s", "--on-close", f"mkdir once && sleep 800; {copy_to('bucket')}").copied()
        self.assertRegex(Path("archiver.log").read_text(), r"(?s)is still running.*timed out")

    def test_an_overdue_base_or_verification_fails_the_check(self):
        self.start()
        archiver = self.archiver()
        obstacle = Path(archiver.catch_up()["folder"], "base.partial")
        archiver.stop()
        later = run("faketime", "+49 hours", BUILD / "holdfast", "archive", "status", "archive", "--check", code=1)
        self.assertRegex(later.stdout, "a base is overdue.*\n.*not verified")
        obstacle.mkdir()
        archiver = self.archiver("--base-every", "1s")
        archiver.wait_for(lambda status: "a base is overdue" in str(status["problems"]), "bases fail")
        obstacle.rmdir()
        archiver.wait_for(lambda status: not status["problems"], "the check passes")


class Follow(Site):
    def test_every_entry_restores_to_the_digest_of_the_cluster_while_nodes_fail(self):
        draw = random.Random(SEED)
        self.start(nodes=3)
        archiver = self.archiver("--close-after", "1s", "--base-every", "4s")
        tool("queue create q lease=1s max_failures=2")
        tool("recur set q tick beat --every 1s")
        archiver.catch_up()
        digests = {}
        with load("q", acks=True) as confirmed:
            for _ in range(40 if LONG else 4):
                node = draw.choice([local_cluster("leader"), str(draw.randint(1, 3))])
                fault, cure = draw.choice([("kill", "start-node"), ("pause", "resume")])
                local_cluster(fault, node)
                for _ in range(6):
                    had = len(confirmed)
                    until(lambda had=had: len(confirmed) > had, "sends are confirmed")
                    status = until(lambda: (s := api("node-status", want_digest=True)).get("digest") and s, "a digest")
                    digests[status["digest_index"]] = status["digest"]
                local_cluster(cure, node)
        self.assertEqual(archiver.catch_up()["gaps"], [])
        for entry in draw.sample(sorted(digests), 20):
            self.assertEqual(
                outcome("archive", "--entry", entry)["digest"], digests[entry], f"SEED={SEED}, entry {entry}"
            )
        archiver.wait_for(lambda status: status["bases"] > 1 and not status["problems"], "a second base")
        self.assertGreater(rows("archive verify archive --all")[0]["compared"], 0)
        self.assertRegex(node_metrics(), r"holdfast_archive_complete_seconds [1-9]")

    def test_a_killed_archiver_a_torn_write_and_a_full_disk_leave_a_usable_archive(self):
        draw = random.Random(SEED)
        self.start()
        tool("queue create q")
        with load("q") as confirmed:
            for _ in range(20 if LONG else 3):
                archiver = self.archiver("--close-after", "1s")
                complete = archiver.catch_up()["complete"]
                archiver.kill()
                for newest in Path("archive").glob("*/*.open"):
                    with newest.open("ab") as file:  # What a power cut can leave of a write that was not synced.
                        file.write(bytes(draw.choice([0, 4096])) + draw.randbytes(draw.randint(1, 5000)))
                self.assertGreaterEqual(outcome("archive")["messages"], sum(at < complete for _, at in confirmed))
        size = max(file.stat().st_size for file in Path("archive").glob("*/*.open"))
        full = self.archiver(prefix=("prlimit", f"--fsize={size + 20_000}"))
        send("q", ["x" * 1000] * 100)
        self.assertEqual(full.process.wait(PATIENCE), 1)
        self.assertIn(".open: File too large: free space", Path("archiver.log").read_text())
        tool("archive verify archive")
        self.assertEqual(self.archiver().catch_up()["gaps"], [])
        self.assertEqual(outcome("archive")["messages"], rows("queue show q")[0]["ready"])

    def test_a_frozen_archiver_delays_nothing_and_gets_a_gap_with_both_sides_restorable(self):
        self.start("--checkpoint-bytes", "1MiB", "--trailing-bytes", "0")
        archiver = self.archiver()
        tool("queue create q")
        archiver.catch_up()
        times = []
        for _ in range(2):
            send("q", range(5))
            times.append(cluster_ms())
            status = archiver.catch_up()
        tool("archive status archive --check")
        archiver.process.send_signal(signal.SIGSTOP)
        while api("node-status")["first_index"] <= status["last_entry"] + 1:
            send("q", ["x" * 10_000] * 200)
        inside = cluster_ms()
        total = rows("queue show q")[0]["ready"]
        archiver.process.send_signal(signal.SIGCONT)
        (gap,) = archiver.wait_for(lambda status: "to" in (status["gaps"] or [{}])[0], "a base after the gap")["gaps"]
        send("q", ["after"])
        times.append(cluster_ms())
        archiver.catch_up()

        self.assertIn(
            f"gap from {rfc3339(gap['from'])} to {rfc3339(gap['to'])}",
            tool("archive status archive --check", code=1).stdout,
        )
        times += gap["from"], gap["to"]
        self.assertEqual([outcome("archive", "--until", at)["messages"] for at in times], [5, 10, total + 1, 10, total])
        self.assertIn(
            f"{rfc3339(gap['from'])} and {rfc3339(gap['to'])}", restored("archive", "--until", inside, code=1).stderr
        )
        self.assertIn(rfc3339(status["since"]), restored("archive", "--until", status["since"] - 1, code=1).stderr)
        self.assertIn("after the end", restored("archive", "--until", now_ms() + 60_000, code=1).stderr)
        tool("archive verify archive --all")

    def test_files_are_copied_in_order_and_removed_only_afterwards(self):
        self.start()
        tool("queue create q")
        hook = 'test -e go && mkdir -p "copy/${ARCHIVE_NAME%/*}" && cp "$ARCHIVE_FILE" "copy/$ARCHIVE_NAME" && echo "$ARCHIVE_NAME" >>order'
        archiver = self.archiver("--keep", "1s", "--base-every", "1s", "--close-after", "1s", "--on-close", hook)
        with load("q"):
            oldest = archiver.catch_up()["since"]
            status = archiver.wait_for(lambda status: status["bases"] >= 4, "files wait for the command")
            self.assertEqual((status["since"], status.get("copied")), (oldest, None))
            Path("go").touch()
            archiver.wait_for(lambda status: status["since"] > oldest, "the oldest base is removed")
        archiver.copied()
        archiver.stop()
        logs = [name for name in Path("order").read_text().split() if name.endswith(".log")]
        self.assertEqual(logs, sorted(set(logs)))
        self.assertEqual(outcome("copy")["messages"], rows("queue show q")[0]["ready"])
        self.assertEqual(outcome("archive", "--until", rows("archive status archive")[0]["since"])["queues"], 1)
        self.assertEqual({file.stat().st_mode & 0o777 for file in Path("archive").glob("*/*")}, {0o600})

    def test_the_base_before_a_damaged_one_outlives_its_retention(self):
        self.start()
        archiver = self.archiver("--base-every", "1s", "--close-after", "1s")
        tool("queue create q")
        with load("q"):
            archiver.wait_for(lambda status: status["bases"] >= 4, "four bases")
        archiver.stop()
        *_, previous, newest = sorted(Path("archive").glob("*/*.base"))
        data = bytearray(newest.read_bytes())
        data[len(data) // 2] ^= 1
        newest.write_bytes(data)
        self.assertIn(newest.name, tool("archive verify archive --all", code=1).stderr)
        expired = cluster_ms() + 1000
        until(lambda: cluster_ms() > expired, "every base is older than a second")
        archiver = self.archiver("--keep", "1s", "--close-after", "1s")
        with load("q"):
            archiver.wait_for(lambda status: status["bases"] <= 2, "old bases are removed")
        archiver.stop()
        self.assertEqual(sorted(Path("archive").glob("*/*.base")), [previous, newest])


class Restore(Site):
    def test_a_destroyed_cluster_returns_with_every_send_up_to_the_complete_time(self):
        self.start(nodes=3, logins=True, tls=True)
        archiver = self.archiver("--timeout", "2s")
        tool("queue create q")
        before = archiver.catch_up()
        self.assertIn("still has a leader", tool("cluster restore archive --data new", code=1).stderr)
        self.assertFalse(Path("new").exists())
        with load("q") as confirmed:
            until(lambda: len(confirmed) > 200, "sends are confirmed")
            archiver.catch_up()
            self.destroy()
        complete, began = rows("archive status archive")[0]["complete"], now_ms()
        self.rebuild("archive")
        present = {int(message["body"]) for message in messages("q", "ready")}
        print(
            f"\nlag {confirmed[-1][1] - complete} ms, restored and serving after {now_ms() - began} ms", file=sys.stderr
        )
        self.assertEqual([number for number, at in confirmed if at < complete and number not in present], [])
        self.assertGreater(max(node.get("term", 0) for node in rows("cluster status")), began // 1000 - 1)
        self.regrow()
        self.assertNotEqual(archiver.catch_up()["cluster_id"], before["cluster_id"])
        self.assertIn(before["folder"], restored("archive", code=1).stderr)
        self.assertEqual(outcome(before["folder"])["messages"], len(present))

    def test_a_restore_tells_its_consequences_and_can_pause_every_queue(self):
        self.start(logins=True)
        archiver = self.archiver()
        for line in "queue create q", "user create gone --no-password", "user create ann --no-password":
            tool(line)
        tool("user token ann leaked")
        tool("user token ann good")
        archiver.catch_up()
        send("q", ["leased", "ready"])
        tool("receive q --lease 1h")
        tool("send q far --delay 1h")
        soon = now_ms() + 4000
        tool(f"send q due --at {soon}")
        tool(f"send q expires --at {soon} --ttl 1ms")
        entry = max(node.get("applied", 0) for node in rows("cluster status"))
        tool("cluster backup backup")
        rehearsal = "cluster restore backup --data rehearsal"
        self.assertIn("still has a leader", tool(rehearsal, stdin=subprocess.DEVNULL, code=1).stderr)
        self.assertFalse(os.path.exists("rehearsal"))
        tool(f"{rehearsal} --force")
        for line in (
            "user delete gone",
            "user revoke-token ann leaked",
            "user token ann new",
            "user revoke-token ann new",
        ):
            tool(line)
        archiver.catch_up()
        until(lambda: now_ms() > soon + 1)
        self.destroy()
        about = self.rebuild("archive", "--entry", entry, "--paused")
        self.assertEqual([about[key] for key in ("messages", "due", "expired", "leased")], [5, 1, 1, 1])
        self.assertEqual(about["revived"], [{"user": "gone"}, {"user": "ann", "token": "leaked"}])
        self.assertEqual(rows("receive q"), [])
        tool("queue resume q")
        self.assertEqual(rows("receive q")[0]["body"], "ready")

    def test_a_rescue_is_refused_while_the_others_have_a_leader(self):
        self.start(nodes=3, logins=True, tls=True)
        tool("queue create q")
        until(lambda: len({node["applied"] for node in rows("cluster status") if "applied" in node}) == 1)
        local_cluster("term", "3")
        tool("send q after")
        shutil.copytree("cluster/n3/data", "survivor")
        rescue = BUILD / "holdfastd", "--rescue", "--confirm", "--paused", "--json", "--data", "survivor"
        self.assertIn("still has a leader", run(*rescue, code=1).stderr)
        about = json.loads(run(*rescue, "--force").stdout)
        self.assertEqual((about["queues"], about["paused"]), (1, True))


if __name__ == "__main__":
    unittest.main()
