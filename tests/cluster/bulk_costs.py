#!/usr/bin/env python3
"""What the commands for many objects cost, in log entries and requests.

usage: HOLDFAST_BUILD=build tests/cluster/bulk_costs.py [TEST...]

HOLDFAST_LONG=1 uses ten times as many jobs and queues.
"""

import json
import math
import os
import re
import subprocess
import sys
import unittest
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import api, cli, enter_temporary_folder, metric, node_metrics, rows, start_cluster, until

SCALE = 10 if os.environ.get("HOLDFAST_LONG") == "1" else 1
BATCH = 250
JOBS = 20_000 * SCALE
QUEUES = 1000 * SCALE
RARE = (JOBS // 3, JOBS - 2)  # The numbers of the jobs with the tag `rare`.
PAGE = 256  # `apply` and `export` list queues and topics in pages of this size.
LONG_ERROR = "no route to host\n" + "x" * 900


def setUpModule():
    enter_temporary_folder()
    start_cluster("--nodes", "1")


def requests_by_operation():
    found = re.findall(r'^holdfast_request_seconds_count\{op="(\w+)"\} (\d+)$', node_metrics(), re.M)
    return Counter({operation: int(count) for operation, count in found})


def requests():
    return requests_by_operation().total()


def measured(*words):
    """The command's output, and the log entries and requests that it took."""
    before = metric("log_entries_total"), requests(), metric("cpu_microseconds_total")
    output = cli(*words)
    entries, asked = metric("log_entries_total") - before[0], requests() - before[1]
    cpu_ms = (metric("cpu_microseconds_total") - before[2]) / 1000
    assert asked > 0
    print(f"{' '.join(words)}: {entries:.0f} entries, {asked} requests, {cpu_ms:.0f} ms of CPU", file=sys.stderr)
    return output, entries, asked


def job(number):
    keys = [f"order-{number}", f"customer-{number % (JOBS // 50)}"]
    name = "rare" if number in RARE else "usual"
    return {"body": str(number), "keys": keys, "tag": name, "attributes": {"task": f"shop.{name}"}}


def fill_delayed(queue):
    cli("queue", "create", queue)
    for first in range(0, JOBS, BATCH):
        entries = [job(number) for number in range(first, first + BATCH)]
        api("send", queue=queue, entries=[{**one, "group": one["tag"], "delay": 3_600_000} for one in entries])


def bytes_sent_for(*words):
    """The command's output, and the bytes of the node's responses."""
    before = metric("sent_bytes_total")
    return cli(*words), metric("sent_bytes_total") - before


def fill(queue, **settle):
    for first in range(0, JOBS, BATCH):
        api("send", queue=queue, entries=[job(number) for number in range(first, first + BATCH)])
        messages = api("receive", queues=[queue], max=BATCH)["messages"]
        delay = {"delay": 3_600_000} if settle["kind"] == "fail" else {}
        entries = [{"receipt": message["receipt"], "reason": LONG_ERROR, **delay} for message in messages]
        assert len(api("settle", queue=queue, entries=entries, **settle)["results"]) == BATCH


def ended_redrive(number):
    until(lambda: rows("redrive", "status", str(number))[0]["state"] != "running", "the end of the redrive")
    return rows("redrive", "status", str(number))[0]


def ready_bodies(queue):
    return sorted(int(message["body"]) for message in api("peek", queue=queue)["messages"])


class FailedJobs(unittest.TestCase):
    def test_a_few_dead_letters_take_a_few_entries(self):
        cli("queue", "create", "dead")
        cli("queue", "create", "mail", "dead_letter=dead")
        fill("mail", kind="reject")

        output, entries, asked = measured("failed", "retry", "mail", "--key", f"order-{JOBS - 1}")
        self.assertEqual(output, "1 retried\n")
        self.assertLessEqual(entries, 5)
        self.assertLessEqual(asked, 10)

        output, entries, _ = measured("failed", "retry", "mail", "--tag", "rare")
        self.assertEqual(output, "2 retried\n")
        self.assertLessEqual(entries, 8)
        self.assertEqual(ready_bodies("mail"), [*RARE, JOBS - 1])

        output, entries, asked = measured("failed", "delete", "mail", "--key", "customer-7")
        self.assertEqual(output, "50 deleted\n")
        self.assertLessEqual(entries, 5)
        self.assertLessEqual(asked, 10)
        self.assertEqual(cli("failed", "delete", "mail", "--all"), f"{JOBS - 53} deleted\n")

    def test_a_filtered_redrive_moves_its_few_jobs(self):
        cli("queue", "create", "graves")
        cli("queue", "create", "orders", "dead_letter=graves")
        fill("orders", kind="reject")
        _, entries, _ = measured("redrive", "start", "graves", "--filter", "rare", "--wait", "10m")
        self.assertLessEqual(entries, 5)
        self.assertEqual(ready_bodies("orders"), list(RARE))

    def test_a_few_retries_take_a_few_entries(self):
        cli("queue", "create", "hooks")
        fill("hooks", kind="fail")

        output, entries, asked = measured("failed", "retry", "hooks", "--retrying", "--key", "order-17")
        self.assertEqual(output, "1 retried\n")
        self.assertLessEqual(entries, 5)
        self.assertLessEqual(asked, 10)

        output, entries, _ = measured("failed", "park", "hooks", "--tag", "rare")
        self.assertEqual(output, "2 parked\n")
        self.assertLessEqual(entries, 8)
        self.assertEqual(rows("queue", "show", "hooks")[0]["parked"], 2)

    def test_a_task_is_matched_on_the_node(self):
        cli("queue", "create", "tasks")
        fill("tasks", kind="reject")

        output, sent = bytes_sent_for("failed", "list", "tasks", "--task", "rare", "--json")
        self.assertEqual([int(json.loads(line)["body"]) for line in output.splitlines()], list(RARE))
        self.assertLess(sent, JOBS)
        self.assertEqual(rows("failed", "list", "tasks", "--task", "s*.r?re", "--by-error")[0]["count"], 2)

        output, _, asked = measured("peek", "tasks", "--state", "parked", "--task", "shop.rare", "--json")
        self.assertEqual(len(output.splitlines()), 2)
        self.assertLess(asked, JOBS / 500)

        output, sent = bytes_sent_for("failed", "delete", "tasks", "--task", "usual", "--dry-run")
        self.assertEqual(output, f"{JOBS - 2} would be deleted\n")
        self.assertLess(sent, 30 * JOBS)

        for wrong in "", "are", "shop", "rare.*":
            self.assertNotEqual(subprocess.call(["holdfast", "failed", "delete", "tasks", "--task", wrong]), 0)
        output, entries, _ = measured("failed", "retry", "tasks", "--task", "rare")
        self.assertEqual(output, "2 retried\n")
        self.assertLessEqual(entries, 5)
        self.assertEqual(ready_bodies("tasks"), list(RARE))


class Backlogs(unittest.TestCase):
    def test_a_purge_takes_entries_for_what_it_deletes(self):
        for flag in "--group", "--tag":
            queue = f"purged{flag}"
            fill_delayed(queue)
            _, entries, _ = measured("queue", "purge", queue, flag, "rare")
            self.assertLessEqual(entries, 8)
            self.assertEqual(rows("queue", "show", queue)[0]["scheduled"], JOBS - 2)

    def test_a_reclaim_takes_entries_for_what_it_takes_back(self):
        cli("queue", "create", "held", "lease=1h")
        for first in range(0, JOBS, BATCH):
            api("send", queue="held", entries=[{"body": "x"}] * BATCH)
            api("receive", queues=["held"], max=BATCH, consumer="hung" if first == JOBS // 2 else "busy")
        _, entries, _ = measured("reclaim", "held", "--consumer", "hung")
        self.assertLessEqual(entries, 6)
        self.assertEqual(rows("queue", "show", "held")[0]["ready"], BATCH)

    def test_a_dry_run_counts_as_a_task_does_without_the_log(self):
        fill_delayed("source")
        cli("queue", "create", "target", "max_message_bytes=1KiB")
        cli("recur", "set", "source", "report", "x", "--every", "1d")
        cli("send", "source", "x" * 2000, "--delay", "30m")  # The first step finds that it is too large.
        cli("send", "source", "ready")
        for fields, counts in ({}, (JOBS + 3, 1)), ({"filter": "rare"}, (2, 0)), ({"limit": 1500}, (1501, 1)):
            flags = [f"--{name}={value}" for name, value in fields.items()]
            output, entries, _ = measured("queue", "move", "source", "target", "--dry-run", "--json", *flags)
            counted = json.loads(output)
            self.assertLessEqual(entries, 2)
            self.assertEqual((counted["matched"], counted["failed"]), counts)
            started = api("redrive-start", queue="source", target="target", whole=True, dry_run=True, **fields)
            task = ended_redrive(started["redrives"][0]["redrive"])
            for name in "state", "matched", "moved", "failed", "last_error":
                self.assertEqual(counted[name], task[name])

    def test_lines_for_many_subscribers_go_in_small_publishes(self):
        names = [f"reader/{number}" for number in range(1000)]
        topic = {"name": "wide", "subscriptions": [{"queue": name} for name in names]}
        Path("wide.json").write_text(json.dumps({"queues": [{"name": name} for name in names], "topics": [topic]}))
        cli("apply", "wide.json")
        cli("topic", "create", "narrow")
        cli("topic", "subscribe", "narrow", names[0])

        def publishes(topic, lines):
            before = requests()
            subprocess.run(["holdfast", "publish", topic, "--lines"], input=b"line\n" * lines, check=True)
            return requests() - before

        self.assertGreaterEqual(publishes("wide", 100), 25)
        self.assertLess(publishes("narrow", 6400), 130)
        self.assertEqual(rows("queue", "show", names[0])[0]["ready"], 6500)


class Definitions(unittest.TestCase):
    def test_many_queues_share_entries_and_requests(self):
        rule = {"queue": "shop/00007", "key": "report", "every": "1d", "template": {"body": "x"}}
        queues = [{"name": f"shop/{number:05}"} for number in range(QUEUES)]
        Path("file.json").write_text(json.dumps({"queues": queues, "recurring": [rule]}))
        output, entries, _ = measured("apply", "file.json")
        self.assertTrue(output.endswith(f"{QUEUES + 1} created, 0 updated, 0 deleted.\n"))
        self.assertLess(entries, min(QUEUES / 4, 1000))

        output, _, asked = measured("export", "shop/")
        exported = json.loads(output)
        self.assertEqual(len(exported["queues"]), QUEUES)
        self.assertEqual([one["key"] for one in exported["recurring"]], ["report"])
        self.assertLess(asked, min(QUEUES / 25, 200))

    def test_topics_beside_a_file_take_no_requests(self):
        Path("topics.json").write_text(json.dumps({"topics": [{"name": f"news/{number}"} for number in range(200)]}))
        cli("apply", "topics.json")
        Path("one.json").write_text(json.dumps({"prefix": "one/", "topics": [{"name": "one/topic"}]}))
        # Both commands list all queues and topics of the cluster, including those of the other tests.
        pages = {kind: math.ceil(len(rows(kind, "list")) / PAGE) for kind in ("queue", "topic")}
        for words in ("apply", "one.json"), ("export", "one/"):
            before = requests_by_operation()
            self.assertIn("one/topic", measured(*words)[0])
            asked = requests_by_operation() - before
            del asked["PUSH_LIST"], asked["PUSH_REPORT"]  # The gateway sends these periodically.
            self.assertLessEqual(asked.pop("QUEUE_LIST"), max(pages["queue"], 1))
            self.assertLessEqual(asked.pop("TOPIC_LIST"), pages["topic"])
            self.assertLessEqual(asked["TOPIC_SHOW"], 1)
            self.assertLessEqual(asked.total(), 10, asked)


if __name__ == "__main__":
    unittest.main()
