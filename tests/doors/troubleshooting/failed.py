"""Dead letters are counted, grouped, retried and deleted; their errors keep both ends."""

import itertools
import json
import os
import pathlib
import re
import subprocess
import unittest

from queues import Queue, cli
from servers import PORT, ROOT, WORK, api, holdfast, root

MARK = "\n[... truncated ...]\n"
LONG = "first line\n" + "  é🐰\n" * 2000 + "Error: last line"
# More than one request visits. HOLDFAST_LONG tries the size that the design is meant for.
MANY = 100000 if os.environ.get("HOLDFAST_LONG") else 17000


def lines(*words):
    return [json.loads(line) for line in cli(*words, "--json").splitlines()]


def errors(q):
    return {row["summary"]: row["count"] for row in lines("failed", "list", q.name)}


class Failed(unittest.TestCase):
    def setUp(self):
        self.dead = Queue()
        self.q, self.other = Queue(dead_letter=self.dead.name), Queue(dead_letter=self.dead.name)

    def counts(self):
        listed = {q["name"]: q for q in root("QUEUE_LIST", limit=1000)["queue_infos"]}
        return listed[self.q.name]["dead"], listed[self.other.name]["dead"], listed[self.dead.name]["dead_held"]

    def test_tasks_are_shown_as_calls_and_selected_by_name(self):
        def task(name, body):
            return {"body": json.dumps(body), "attributes": {"task": name}}

        def celery(name, args, kwargs="{}"):
            return task(name, {"body": "gASV", "headers": {"task": name, "argsrepr": args, "kwargsrepr": kwargs}})

        q = self.q
        for _ in range(2):
            q.call("SEND", entries=[celery("shop.mail", "()")] * 150)
            receipts = [m["receipt"] for m in root("RECEIVE", queues=[q.name], max=150)["messages"]]
            q.call("SETTLE", kind="reject", entries=[{"receipt": one, "reason": "timeout"} for one in receipts])
        q.give_up("timeout", **celery("shop.charge", "(17,)", "{'note': '\x1b[2J'}"))
        q.give_up("declined", **task("shop.charge", {"args": [2**60, "a"], "kwargs": {}}))
        q.give_up("timeout", **task("shop.recharge", "no call"))
        q.give_up("timeout")
        listed = cli("failed", "list", q.name, "--task", "charge")
        self.assertEqual(
            re.findall(r"shop\..*\)", listed), ["shop.charge(17, {'note': '.[2J'})", f'shop.charge({2**60}, "a")']
        )
        self.assertIn("no call", cli("failed", "list", q.name, "--task", "re*"))
        self.assertIn("there are more", holdfast("failed", "list", q.name, "--task", "mail").stderr)
        self.assertEqual(holdfast("failed", "delete", q.name, "--task", "mail", "--all").returncode, 2)
        self.assertEqual(cli("failed", "retry", q.name, "--task", "shop.mail"), "300 retried\n")
        self.assertEqual(cli("failed", "retry", q.name, "--task", "charge", "--error", "timeout"), "1 retried\n")
        self.assertEqual(len(lines("peek", q.name, "--task", "charge")), 1)
        self.assertEqual(cli("peek", q.name, "--task", "mail", "--limit", "3").count("shop.mail()"), 3)
        self.assertEqual(cli("failed", "delete", q.name, "--task", "*"), "2 deleted\n")
        self.assertEqual(errors(q), {"timeout": 1})
        receipts = [m["receipt"] for m in root("RECEIVE", queues=[q.name], max=10)["messages"]]
        q.call("SETTLE", kind="fail", entries=[{"receipt": one, "delay": 0} for one in receipts])
        self.assertEqual(cli("failed", "park", q.name, "--task", "shop.*"), "10 parked\n")

    def test_a_shared_queue_is_told_apart(self):
        q = self.q
        foreign = self.other.give_up("timeout")
        self.dead.send()
        timeouts = [q.give_up(f"request {i}\ntimeout") for i in range(3)] + [q.give_up("timeout", "park")]
        bad, silent = q.give_up("bad", group="G"), q.give_up("")
        self.assertEqual(self.counts(), (6, 1, 6))
        self.assertEqual(lines("stats", q.name)[0]["dead"], 6)
        self.assertIn("dead letters of other queues (6)", holdfast("failed", "list", self.dead.name).stderr)
        self.assertIn("name the queue in which", holdfast("failed", "retry", self.dead.name, "--all").stderr)
        self.assertEqual(errors(q), {"timeout": 4, "bad": 1, "": 1})
        error_id = q.call("FAILED_LIST", by_error=True)["errors"][0]["error_id"]
        for error in "timeout", error_id:
            self.assertCountEqual([m["id"] for m in lines("failed", "list", q.name, "--error", error)], timeouts)
        self.assertEqual(
            [m["id"] for m in q.call("FAILED_LIST", last_error="request 1\ntimeout")["messages"]], [timeouts[1]]
        )
        self.assertEqual([m["id"] for m in q.call("FAILED_LIST", last_error="")["messages"]], [silent])

        done = holdfast("failed", "retry", q.name, bad, foreign, bad)
        self.assertEqual((done.returncode, done.stdout), (1, "1 retried\n"))
        self.assertIn("2 skipped, the last because it is not a dead letter", done.stderr)
        self.assertEqual(q.settle("ack"), bad)
        self.assertEqual(cli("failed", "retry", q.name, "--error", error_id), "4 retried\n")
        ready = q.call("PEEK")["messages"]
        self.assertCountEqual([(m["id"], m["deliveries"]) for m in ready], [(i, 0) for i in timeouts])
        self.assertEqual(q.call("FAILED_DELETE", all=True)["count"], 1)
        self.assertEqual((self.counts(), self.dead.stats()["ready"], q.stats()["ready"]), ((0, 1, 1), 2, 4))

    def test_tag_key_and_group_select_alone_and_together(self):
        q = self.q
        jobs = {}
        for tag, key, error in itertools.product(("mail", "mail2"), ("ann", "bob"), ("timeout", "bad")):
            kind = "park" if key == "ann" else "reject"
            jobs[q.give_up(error, kind, tag=tag, keys=["k", key], group=f"{key}-{tag}")] = {tag, key, error}
        q.give_up("timeout")

        def listed(*flags):
            return {m["id"] for m in lines("failed", "list", q.name, *flags)}

        def having(*facts):
            return {id for id, all_facts in jobs.items() if all_facts >= set(facts)}

        self.assertEqual(listed("--tag", "mail"), having("mail"))
        self.assertEqual(listed("--key", "bob", "--error", "bad"), having("bob", "bad"))
        self.assertEqual(listed("--group", "ann-mail2", "--key", "k"), having("ann", "mail2"))
        self.assertEqual([row["count"] for row in lines("failed", "list", q.name, "--key=ann", "--by-error")], [2, 2])
        for flags in ("--tag", ""), ("--key", "k" * 129), ("--tag", "mail", next(iter(jobs))):
            self.assertEqual(holdfast("failed", "delete", q.name, *flags).returncode, 2)
        done = holdfast("failed", "delete", q.name, "--tag", "mai", "--key", "ann")
        self.assertEqual((done.returncode, "no dead letters with this tag and this key" in done.stderr), (1, True))
        self.assertEqual(q.call("FAILED_DELETE", tag="mail", last_error="bad")["count"], 2)
        self.assertEqual(cli("failed", "delete", q.name, "--group", "bob-mail2"), "2 deleted\n")
        self.assertEqual(cli("failed", "retry", q.name, "--tag", "mail", "--rate", "1000"), "2 retried\n")
        self.assertEqual({m["id"] for m in q.call("PEEK")["messages"]}, having("mail", "timeout"))
        self.assertEqual(listed("--key", "k"), having("ann", "mail2"))

    def test_waiting_retries_are_selected_by_tag_and_show_when_they_began_to_fail(self):
        q = self.q
        q.send(tag="old")
        q.settle("fail", reason="timeout", delay=0)
        began = q.call("PEEK")["messages"][0]["first_received_at"]
        q.settle("fail", reason="timeout", delay="1h")
        for tag in "new", "new", "other":
            q.send(tag=tag)
            q.settle("fail", reason="timeout", delay="1h")
        [row] = lines("failed", "list", q.name, "--retrying")
        self.assertEqual(row["first_failed_at"], began)
        self.assertEqual(cli("failed", "park", q.name, "--tag", "old"), "1 parked\n")
        self.assertEqual(cli("failed", "retry", q.name, "--retrying", "--tag", "new", "--rate", "100"), "2 retried\n")
        listed = [(m["tag"], m["state"]) for m in q.call("RETRYING_LIST")["messages"]]
        self.assertEqual(listed, [("other", 3), ("new", 1), ("new", 1)])  # scheduled, and ready

    def test_retries_that_are_due_are_listed_and_parked_too(self):
        q = self.q
        q.send()
        q.settle("fail", reason="timeout", delay="1h")
        q.send(tag="due")
        q.settle("fail", reason="timeout", delay="1h")
        self.assertEqual(cli("failed", "retry", q.name, "--retrying", "--tag", "due"), "1 retried\n")
        q.send()
        cli("queue", "pause", q.name, "--mode", "receive")
        self.assertEqual([row["count"] for row in lines("failed", "list", q.name, "--retrying")], [2])
        done = holdfast("failed", "park", q.name, "--all")
        self.assertEqual((done.returncode, done.stdout, done.stderr), (0, "2 parked\n", ""))
        self.assertEqual((errors(q), q.stats()["ready"]), ({"timeout": 2}, 1))

    def test_since_takes_a_time_or_a_duration(self):
        q = self.q
        q.give_up("stolen")
        [old] = q.call("FAILED_LIST", by_error=True)["errors"]
        while root("NODE_STATUS")["cluster_ms"] <= old["failed_at"]:
            pass
        q.give_up("timeout")
        after = old["failed_at"] + 1
        for since, found in ("1h", 2), ("2001-01-01T00:00:00Z", 2), (str(after - 1), 2), (str(after), 1):
            self.assertEqual(len(lines("failed", "list", q.name, "--since", since)), found, since)
        for since in "", "7", "yesterday", "2027-13-01":
            self.assertEqual(holdfast("failed", "delete", q.name, "--all", "--since", since).returncode, 2, since)
        done = holdfast("failed", "delete", q.name, "--since", "2999-01-01T00:00:00Z")
        self.assertEqual((done.returncode, "no dead letters that failed since 2999" in done.stderr), (1, True))
        self.assertEqual(q.call("FAILED_DELETE", since=after)["count"], 1)
        self.assertEqual(errors(q), {"stolen": 1})

    def test_a_dry_run_only_counts(self):
        q = self.q
        dead = q.give_up("timeout")
        q.send()
        q.settle("fail", reason="timeout", delay="1h")
        before = q.call("PEEK", state="scheduled"), self.dead.call("PEEK")
        for words, said in (
            (("retry", "--all"), "retried"),
            (("retry", "--all", "--rate", "1"), "retried"),
            (("retry", "--all", "--retrying"), "retried"),
            (("park", "--all"), "parked"),
            (("delete", dead), "deleted"),
            (("delete", "--since", "1h", "--retrying"), "deleted"),
        ):
            self.assertEqual(cli("failed", words[0], q.name, *words[1:], "--dry-run"), f"1 would be {said}\n")
        self.assertEqual(q.call("FAILED_DELETE", all=True, dry_run=True)["count"], 1)
        self.assertEqual((q.call("PEEK", state="scheduled"), self.dead.call("PEEK")), before)

    def test_a_peek_and_a_purge_select_by_tag(self):
        q = self.q
        parked = q.give_up("timeout", "park", tag="resize")
        for _ in range(5):  # More than one step of either passes over.
            q.call("SEND", entries=[{"body": "other", "tag": "resize2"}] * 250)
        ready = [q.send(tag="resize"), q.send(tag="resize", group="G")]
        q.send(tag="resize", delay="1h")
        q.send()
        self.assertEqual([m["id"] for m in lines("peek", q.name, "--tag", "resize")], ready)
        self.assertEqual([m["id"] for m in lines("peek", q.name, "--tag", "resize", "--group", "G")], ready[1:])
        self.assertEqual([m["id"] for m in lines("peek", q.name, "--tag", "resize", "--state", "parked")], [parked])
        for flags in ("--tag", ""), ("--tag", "resize", "--dry-run"), ("--tag", "resize", "--group", "G"):
            self.assertEqual(holdfast("queue", "purge", q.name, *flags).returncode, 2)
        self.assertEqual(lines("queue", "purge", q.name, "--tag", "resize", "--state", "parked")[0]["messages"], 1)
        self.assertEqual(lines("queue", "purge", q.name, "--tag", "resize")[0]["messages"], 3)
        self.assertEqual([q.stats()[state] for state in ("ready", "scheduled", "parked")], [1251, 0, 0])

    def test_a_redrive_names_the_parked_messages_that_it_leaves(self):
        self.q.give_up("timeout")
        self.q.give_up("timeout", "park")
        for source in self.q, self.dead:
            done = holdfast("redrive", "start", source.name, "--rate", "5", "--dry-run")
            self.assertEqual(done.returncode, 0)
            self.assertIn(f"'holdfast failed retry {self.q.name} --all --rate 5'", done.stderr)

    def test_a_plain_pause_stops_only_the_deliveries(self):
        done = holdfast("queue", "pause", self.q.name)
        self.assertEqual((done.stdout, done.stderr), (f"{self.q.name} paused\n", ""))
        self.q.send()
        self.assertEqual(root("RECEIVE", queues=[self.q.name], wait=0).get("messages", []), [])
        [shown] = lines("queue", "show", self.q.name)
        self.assertEqual((shown["paused"], shown["ready"]), ("receive", 1))

    def test_waiting_retries_are_grouped_and_changed_by_a_part_of_their_error(self):
        q = self.q
        q.send(delay="1h")
        for error in [*(f"550 mailbox user{i}@example.org unavailable" for i in range(3)), "HTTP 503", "HTTP 404"]:
            q.send()
            q.settle("fail", reason=error, delay="1h")
        self.assertEqual(
            {row["summary"]: row["count"] for row in lines("failed", "list", q.name, "--retrying")},
            {"550 mailbox * unavailable": 3, "HTTP 503": 1, "HTTP 404": 1},
        )
        self.assertIn("wait for a retry (5): add --retrying", holdfast("failed", "retry", q.name, "--all").stderr)
        for verb, error, advice in ("retry", "551", "no waiting retries"), ("delete", "404", "--partial"):
            done = holdfast("failed", verb, q.name, "--retrying", "--error", error)
            self.assertEqual((done.returncode, advice in done.stderr), (1, True), done.stderr)
        self.assertEqual(cli("failed", "delete", q.name, "--retrying", "--error", "404", "--partial"), "1 deleted\n")
        self.assertEqual(cli("failed", "retry", q.name, "--retrying", "--error", "550 mailbox"), "3 retried\n")
        self.assertEqual([m["failures"] for m in q.call("PEEK")["messages"]], [1, 1, 1])
        self.assertEqual(cli("failed", "park", q.name, "--error", "503"), "1 parked\n")
        self.assertIn("whose retry is due: add --retrying", holdfast("failed", "list", q.name).stderr)
        self.assertEqual((errors(q), q.stats()["scheduled"]), ({"HTTP 503": 1}, 1))
        self.assertEqual(cli("failed", "park", q.name, "--all"), "3 parked\n")
        self.assertEqual(cli("failed", "retry", q.name, "--error", "503"), "1 retried\n")

    def test_a_cancel_by_key_says_what_it_left(self):
        q = self.q
        for _ in range(4):
            q.send(keys=["k"])
        q.receive()
        q.settle("release")
        done = holdfast("schedule", "cancel", q.name, "--key", "k", "--include-ready")
        self.assertEqual((done.returncode, done.stdout), (1, "3 messages of key k: cancelled, 1 left\n"))
        self.assertRegex(done.stderr, "holds needs revoke")
        self.assertEqual(cli("schedule", "cancel", q.name, "--key", "k", "--revoke"), "1 message of key k: cancelled\n")

    def test_a_replay_says_how_many_unique_jobs_it_skipped(self):
        q = Queue(dedup_mode="until_done", retain_acked="1h")
        for _ in range(3):
            q.send(dedup_id="a")
            q.settle("ack")
        done = holdfast("replay", q.name, "--from", "1970-01-01T00:00:01Z")
        self.assertEqual((done.returncode, q.stats()["ready"]), (1, 1), done.stderr)
        self.assertIn("2 skipped because another message in the queue has the same dedup id", done.stderr)

    def test_a_rule_runs_now_and_keeps_its_schedule(self):
        q = self.q
        due = q.call("RECUR_SET", key="report", every="1h", overlap="skip", template={"body": "x"})["due"]
        [sent] = lines("recur", "run", q.name, "report")
        self.assertIn("not done yet", holdfast("recur", "run", q.name, "report").stderr)
        self.assertEqual((q.settle("ack"), q.call("RECUR_LIST")["recurs"][0]["due"]), (sent["id"], due))

    def test_a_token_file_may_have_spaces_around_the_token(self):
        path = WORK / "spaced-token"
        path.write_text(f" {ROOT}  \t\n")
        done = holdfast("failed", "list", self.q.name, "--token-file", str(path), token="")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_what_cannot_move_stays(self):
        for _ in range(4):
            self.q.give_up("x")
        self.dead.receive()
        self.q.call("QUEUE_SET", attributes={"max_messages": 2})
        done = self.q.call("FAILED_RETRY", all=True)
        self.assertEqual((done["count"], done["skipped"], done["explanation"]), (2, 2, "the queue is full"))
        done = self.q.call("FAILED_DELETE", all=True)
        self.assertEqual((done["count"], done["skipped"], self.counts()[0]), (1, 1, 1))

    def test_a_selection_is_required(self):
        self.q.give_up("x")
        self.assertEqual(holdfast("failed", "delete", self.q.name).returncode, 2)
        for fields in (
            {},
            {"all": False},
            {"entries": []},
            {"all": True, "last_error": "x"},
            {"all": True, "cursor": "00"},
        ):
            self.assertEqual(api("FAILED_DELETE", ROOT, queue=self.q.name, **fields)[0], "InvalidArgument", fields)
        self.assertEqual(self.counts()[0], 1)

    def reject_all(self):
        number = 0
        while messages := root("RECEIVE", queues=[self.q.name], max=250).get("messages"):
            entries = [{"receipt": m["receipt"], "reason": f"e{(number + i) % 4}"} for i, m in enumerate(messages)]
            self.q.call("SETTLE", kind="reject", entries=entries)
            number += len(messages)
        return number

    def test_many(self):
        q = self.q
        for _ in range(MANY // 250):
            q.call("SEND", entries=[{"body": "x"}] * 250)
        self.reject_all()
        self.assertEqual(self.counts(), (MANY, 0, MANY))
        self.assertIn("cursor", q.call("FAILED_LIST", by_error=True))
        self.assertEqual(errors(q), {f"e{i}": MANY // 4 for i in range(4)})
        self.assertEqual(cli("failed", "delete", q.name, "--error", "e0"), f"{MANY // 4} deleted\n")

        # Messages that fail again during a retry are not retried a second time.
        step = q.call("FAILED_RETRY", all=True)
        retried = step["count"]
        self.assertEqual(again := self.reject_all(), retried)
        while "cursor" in step:
            step = q.call("FAILED_RETRY", all=True, cursor=step["cursor"])
            retried += step["count"]
        self.assertEqual((retried, q.stats()["ready"], q.stats()["dead"]), (MANY * 3 // 4, retried - again, again))

    def check_shortened(self, error):
        head, tail = error.split(MARK)
        self.assertTrue(LONG.startswith(head) and LONG.endswith(tail), error)
        self.assertIn(len(error.encode()), range(2040, 2049))

    def test_an_error_keeps_its_ends(self):
        q = self.q
        q.give_up(LONG)
        q.send()
        cli("reject", q.name, q.receive()["receipt"], "--reason", LONG)
        q.send()
        root(
            "TX",
            items=[{"queue": q.name, "kind": "reject", "settle": {"receipt": q.receive()["receipt"], "reason": LONG}}],
        )
        q.send()
        cli("worker", q.name, "--until-empty", "--", "sh", "-c", 'echo "$0" >&2; exit 65', LONG)
        messages = q.call("FAILED_LIST")["messages"]
        self.assertEqual(len(messages), 4)
        for message in messages:
            self.check_shortened(message["last_error"])
            self.check_shortened(message["dead_letters"][0]["last_error"])
        self.assertEqual(errors(q), {"Error: last line": 4})

    def test_an_error_cannot_forge_output(self):
        self.q.give_up("a\x1b[2J\r\nid 123\rb\x1b]0;x\x07")
        self.q.send()
        subprocess.run(
            ["holdfast", "reject", self.q.name, self.q.receive()["receipt"], "--reason", b"a\xff"], check=True
        )
        for words in ("failed", "list", self.q.name, "--all"), ("peek", self.dead.name), ("receive", self.dead.name):
            self.assertIn("last error:\n    | a.[2J\n    | id 123.b.]0;x.\n", cli(*words))
        self.assertNotIn("\x1b", cli("failed", "list", self.q.name))
        self.assertEqual(len(lines("failed", "list", self.q.name)), 2)
        self.assertEqual(len(self.q.call("FAILED_LIST", by_error=True)["errors"]), 2)

    def test_the_commands_of_the_manual(self):
        page = pathlib.Path("docs/troubleshooting.md").read_text().replace(":7403/", f":{PORT}/")
        prelude = 'curl() { command curl --fail -H "Authorization: Bearer $HOLDFAST_TOKEN" "$@"; }\n'

        def general(text):
            return re.sub(r"[0-9a-f]{32}|\d{4}-[-\d]+[ T][\d:.]+|\d+ m?s ago", "", text).split()

        steps = re.findall(r"^\$ (.*)\n((?:[^$`].*\n)*)", page, re.MULTILINE)
        self.assertGreater(len(steps), 5)
        for command, expected in steps:
            done = subprocess.run(["bash", "-c", prelude + command], capture_output=True, text=True, check=True)
            if expected:
                self.assertEqual(general(done.stdout), general(expected), command)
