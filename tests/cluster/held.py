#!/usr/bin/env python3
"""Timers and transactions of topics through the CLI and the HTTP API, on three nodes; the commands of docs/topics.md.

usage: HOLDFAST_BUILD=build tests/cluster/held.py [TEST...]
"""

import concurrent.futures
import functools
import json
import os
import re
import subprocess
import sys
import unittest
import unittest.mock
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import (
    BUILD,
    PATIENCE,
    ROOT,
    api,
    enter_temporary_folder,
    local_cluster,
    node_metrics,
    start_cluster,
    until,
)


def setUpModule():
    enter_temporary_folder()
    start_cluster()


def tool(line, code=0, stdin=None):
    command = ["holdfast", *line.split(), "--timeout", f"{PATIENCE}s"]
    done = subprocess.run(command, capture_output=True, text=True, input=stdin)
    assert done.returncode == code, done
    return done


def rows(line, **how):
    return [json.loads(row) for row in tool(line + " --json", **how).stdout.splitlines()]


def wait_for_a_waiter():
    until(lambda: re.search(r"^holdfast_waiters [1-9]", node_metrics(), re.M))


class Held(unittest.TestCase):
    def setUp(self):
        self.name = self.id().rsplit(".", 1)[1]
        tool(f"topic create {self.name}")

    def subscribe(self):
        """The queue has the name of the topic."""
        tool(f"queue create {self.name}")
        tool(f"topic subscribe {self.name} {self.name}")

    def bodies(self):
        return [message["body"] for message in rows(f"receive {self.name} --max 256 --ack")]

    def test_page(self):
        blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "docs/topics.md").read_text(), re.S)
        subprocess.run(["bash", "-eo", "pipefail", "-c", "".join(blocks)], check=True, capture_output=True)
        bodies = [message["body"] for message in rows("peek billing --limit 100")]
        numbered = [body for body in bodies if re.fullmatch(r"\w+ \d", body)]
        self.assertEqual(numbered, ["order 1", "order 2", "remind 1", "order 3"])
        self.assertEqual(rows("topic show orders")[0]["dedup_window"], 86_400_000)
        self.assertEqual(rows("queue show review")[0]["received"], 1)
        self.assertEqual(rows("topic undecided orders") + rows("schedule list orders --topic"), [])

    def test_timers(self):
        t = self.name
        tool(f"publish {t} --lines --delay 1h --route-when-due --key many", stdin="x\n" * 300)
        first = rows(f"publish {t} one --delay 2h --route-when-due --dedup-id d")[0]["topic_message_id"]
        self.assertTrue(rows(f"publish {t} one --delay 2h --route-when-due --dedup-id d")[0]["duplicate"])
        self.subscribe()
        self.assertEqual(rows(f"schedule list {t}"), [])
        self.assertEqual(len(rows(f"schedule list {t} --topic --limit 1000")), 301)
        self.assertEqual(rows(f"schedule get {t} {first} --topic")[0]["body"], "one")
        self.assertIn("force", tool(f"topic delete {t}", code=1).stderr)
        self.assertEqual(rows(f"schedule cancel {t} --topic --key many")[0]["messages"], 300)
        due = rows(f"schedule reschedule {t} {first} --topic --delay 200ms")[0]["due_at"]
        got = rows(f"receive {t} --wait {PATIENCE}s")[0]
        self.assertEqual(got["topic_message_id"], first)
        self.assertGreaterEqual(got["first_received_at"], due)
        self.assertIn("routed", tool(f"schedule cancel {t} {first} --topic", code=1).stderr)

    def test_recall(self):
        t, entries = self.name, [{"body": "x", "delay": 3600000, "keys": ["k"]}]
        self.subscribe()
        api("publish", topic=t, entries=entries)
        self.assertGreater(api("publish", topic=t, entries=entries, route_when_due=True)["results"][0]["due"], 0)
        answers = [api("topic-recall", topic=t, key="k") for _ in range(3)]
        self.assertEqual([(a["count"], a.get("more", False)) for a in answers], [(1, True), (1, False), (0, False)])

    def test_one_recall_reaches_the_history(self):
        t = self.name
        tool(f"topic keep-history {t}")
        for group, left in ("first", 1), ("second", 2):
            api("publish", topic=t, entries=[{"body": "x", "delay": 3600000, "keys": [k]} for k in ("k", "other")])
            self.assertEqual(api("topic-recall", topic=t, key="k")["count"], 1)
            tool(f"group create {t} {group}")
            show = functools.partial(api, "queue-show", queue=f"{t}:{group}")
            until(lambda show=show: not show()["queue_infos"][0].get("lag"))
            self.assertEqual(show()["queue_infos"][0]["scheduled"], left)
        last = api("topic-recall", topic=t, key="k")
        self.assertEqual((last["count"], last.get("more", False)), (0, False))

    def test_a_waiting_consumer_gets_a_reset_without_room_in_order(self):
        t, group, bodies = self.name, f"{self.name}:g", [f"{n:02}" * 20000 for n in range(12)]
        tool(f"topic keep-history {t}")
        tool(f"group create {t} g max_messages=2")
        for n, body in enumerate(bodies):
            api("publish", topic=t, entries=[{"body": body, "group": "one"}])
            if n < 10:
                api("queue-purge", queue=group)
        tool(f"group reset {t} g --to 0")
        got = [rows(f"receive {group} --ack --wait {PATIENCE}s")[0]["body"][:2] for _ in bodies]
        self.assertEqual(got, [body[:2] for body in bodies])

    def test_a_new_group_retains_its_acked_messages_only_on_request(self):
        t, group = self.name, f"{self.name}:g"
        tool(f"group create {t} g retain_acked=1d")
        tool(f"group create {t} usual")
        tool(f"publish {t} body")
        tool(f"receive {t}:usual --ack --wait {PATIENCE}s")
        self.assertEqual(rows(f"peek {t}:usual --state acked"), [])
        [message] = rows(f"receive {group} --ack --wait {PATIENCE}s")
        self.assertEqual([row["id"] for row in rows(f"peek {group} --state acked")], [message["id"]])
        self.assertIn("done", rows(f"job status {group} {message['id']}")[0].values())
        tool(f"replay {group} {message['id']}")
        self.assertEqual(rows(f"receive {group}")[0]["id"], message["id"])

    def test_decisions_outlive_the_leader(self):
        t = self.name
        kept, dropped, later = (api("topic-prepare", topic=t, send={"body": body})["id"] for body in "abc")
        self.subscribe()
        self.assertEqual(api("topic-decide", topic=t, id=kept, kind="commit")["count"], 1)
        tool(f"topic rollback {t} {dropped}")
        leader = local_cluster("leader")
        local_cluster("kill", leader)
        self.addCleanup(local_cluster, "start-node", leader)
        self.assertTrue(rows(f"topic commit {t} {kept}")[0]["already"])
        self.assertIn("was committed", tool(f"topic rollback {t} {kept}", code=1).stderr)
        conflict = api("topic-decide", topic=t, id=dropped, kind="commit")
        self.assertEqual((conflict["status"], conflict["gone_name"]), ("AlreadyDecided", "rolled back"))
        tool(f"topic commit {t} {later}")
        self.assertEqual(self.bodies(), ["a", "c"])

    def test_a_waiting_check_gets_the_first_message_and_ends_with_its_topic(self):
        t = self.name
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(api, "topic-check", topic=t, wait=60_000, max=5)
            wait_for_a_waiter()
            prepared = rows(f"publish {t} x --prepare --check-after 0")[0]["id"]
            self.assertEqual([(m["id"], m["deliveries"]) for m in waiting.result()["messages"]], [(prepared, 1)])
            tool(f"topic rollback {t} {prepared}")
            waiting = pool.submit(api, "topic-check", topic=t, wait=60_000)
            wait_for_a_waiter()
            tool(f"topic delete {t}")
            self.assertEqual(waiting.result()["status"], "NotFound")

    def test_a_rollback_frees_the_dedup_id(self):
        t = self.name
        self.subscribe()
        tool(f"topic rollback {t} {rows(f'publish {t} first --prepare --dedup-id d')[0]['id']}")
        again = rows(f"publish {t} second --prepare --dedup-id d")[0]["id"]
        tool(f"topic commit {t} {again}")
        self.assertEqual(rows(f"publish {t} third --prepare --dedup-id d")[0]["id"], again)
        self.assertEqual(self.bodies(), ["second"])

    def test_the_repeat_of_a_cancelled_timer_is_not_called_held(self):
        line = f"publish {self.name} x --delay 1h --route-when-due --key k --dedup-id d"
        self.assertIn("held", tool(line).stdout)
        tool(f"schedule cancel {self.name} --topic --key k")
        self.assertNotIn("held", tool(line).stdout)

    def test_parked(self):
        t = self.name
        self.subscribe()
        tool(f"topic set {t} --check-after 0 --check-interval 1s --check-max 1")
        parked = rows(f"publish {t} x --prepare")[0]["id"]
        tool(f"publish {t} y --prepare --check-after 1h")
        self.assertEqual(len(rows(f"topic check {t} --max 5")), 1)
        until(lambda: rows(f"topic show {t}")[0]["parked"] == 1)
        self.assertEqual([m["state"] for m in rows(f"topic undecided {t}")], ["parked", "scheduled"])
        self.assertIn(f'holdfast_topic_messages{{topic="{t}",state="parked"}} 1\n', node_metrics())
        self.assertEqual(rows(f"topic check {t}"), [])
        tool(f"topic commit {t} {parked}")
        self.assertEqual(self.bodies(), ["x"])

    def test_unrouted_messages_are_counted_once(self):
        def unrouted():
            return sum(map(int, re.findall(r"^holdfast_unrouted_total (\d+)", node_metrics(), re.M)))

        t, before = self.name, unrouted()
        self.assertIn("no queue subscribes", tool(f"publish {t} x", code=1).stderr)
        self.subscribe()
        tool(f"topic subscribe {t} {t} --filter other")
        for decision in ("rollback", "commit"):
            tool(f"topic {decision} {t} {rows(f'publish {t} x --prepare')[0]['id']}")
        tool(f"publish {t} x --delay 1ms --route-when-due")
        until(lambda: rows(f"topic show {t}")[0].get("unrouted") == 2)
        self.assertEqual(unrouted() - before, 2)

    def test_bench(self):
        result = rows("bench --scenario timers --count 500")[0]
        self.assertEqual((result["routed"], result["early"]), (500, 0))

    def test_wrong_flags(self):
        for flags in ("--prepare --delay 1s", "--prepare --route-when-due", "--check-after 1s"):
            self.assertIn("--prepare", tool(f"publish {self.name} x {flags}", code=2).stderr)
        tool(f"send {self.name} x --prepare", code=2)
        self.assertIn("topic", tool("publish nowhere x --prepare", code=1).stderr)


class Space(unittest.TestCase):
    """One node of its own, whose map cannot hold all the copies at once."""

    TIMERS, QUEUES = 6000, 40

    def setUp(self):
        folder, line = os.getcwd() + "/small", [ROOT / "deploy/local-cluster"]
        self.addCleanup(subprocess.check_output, [*line, "stop", "--dir", folder])
        start = ["start", "--dir", folder, "--nodes", "1", "--build", BUILD, "--", "--map-bytes", "16MiB"]
        subprocess.check_output([*line, *start])
        address = subprocess.check_output([*line, "addresses", "--dir", folder], text=True).strip()
        self.enterContext(unittest.mock.patch.dict(os.environ, HOLDFAST_CLUSTER=address))
        self.log = Path(folder, "n1/log")

    def rejection(self, line):
        """The status with which the command is rejected, or "" if it succeeds."""
        done = subprocess.run(["holdfast", *line.split(), "--timeout", f"{PATIENCE}s"], capture_output=True, text=True)
        status = "".join(re.findall("DiskLow|MessageNotFound", done.stderr))
        self.assertTrue(status or done.returncode == 0, done)
        return status

    def fire(self):
        return self.rejection("schedule fire t --topic --key k")

    def test_timers_wait_for_space(self):
        queues = [f"q{i}" for i in range(self.QUEUES)]
        tool("topic create t")
        prepared = rows("publish t x --prepare")[0]["id"]
        tool("publish t --lines --delay 1h --route-when-due --key k", stdin="x\n" * self.TIMERS)
        topic = {"name": "t", "subscriptions": [{"queue": name} for name in queues]}
        tool("apply -", stdin=json.dumps({"queues": [{"name": name} for name in queues], "topics": [topic]}))
        self.fire()
        until(lambda: "due timers wait" in self.log.read_text())
        self.assertGreater(rows("topic show t")[0]["scheduled"], 0)
        for name in queues[1:]:
            tool(f"queue delete {name} --force")
        until(lambda: self.fire() == "MessageNotFound")
        until(lambda: self.rejection(f"topic commit t {prepared}") == "")  # deleted queues free their space gradually
        self.assertEqual(rows("queue show q0")[0]["ready"], self.TIMERS + 1)


if __name__ == "__main__":
    unittest.main()
