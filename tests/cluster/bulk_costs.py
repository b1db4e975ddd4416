#!/usr/bin/env python3
"""What the commands for many objects cost, in log entries and requests.

usage: HOLDFAST_BUILD=build tests/cluster/bulk_costs.py [TEST...]

HOLDFAST_LONG=1 uses ten times as many jobs and queues.
"""

import json
import os
import re
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import api, cli, enter_temporary_folder, metric, node_metrics, rows, start_cluster

SCALE = 10 if os.environ.get("HOLDFAST_LONG") == "1" else 1
BATCH = 250
JOBS = 20_000 * SCALE
QUEUES = 1000 * SCALE
RARE = (JOBS // 3, JOBS - 2)  # The numbers of the jobs with the tag `rare`.
LONG_ERROR = "no route to host\n" + "x" * 900


def setUpModule():
    enter_temporary_folder()
    start_cluster("--nodes", "1")


def requests():
    return sum(map(int, re.findall(r"^holdfast_request_seconds_count\S* (\d+)$", node_metrics(), re.M)))


def measured(*words):
    """The command's output, and the log entries and requests that it took."""
    entries_before, requests_before = metric("log_entries_total"), requests()
    output = cli(*words)
    entries, asked = metric("log_entries_total") - entries_before, requests() - requests_before
    assert asked > 0
    print(f"{' '.join(words)}: {entries:.0f} entries, {asked} requests", file=sys.stderr)
    return output, entries, asked


def job(number):
    keys = [f"order-{number}", f"customer-{number % (JOBS // 50)}"]
    return {"body": str(number), "keys": keys, "tag": "rare" if number in RARE else "usual"}


def fill(queue, **settle):
    for first in range(0, JOBS, BATCH):
        api("send", queue=queue, entries=[job(number) for number in range(first, first + BATCH)])
        messages = api("receive", queues=[queue], max=BATCH)["messages"]
        delay = {"delay": 3_600_000} if settle["kind"] == "fail" else {}
        entries = [{"receipt": message["receipt"], "reason": LONG_ERROR, **delay} for message in messages]
        assert len(api("settle", queue=queue, entries=entries, **settle)["results"]) == BATCH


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


class Definitions(unittest.TestCase):
    def test_many_queues_share_entries_and_requests(self):
        rule = {"queue": "shop/00007", "key": "report", "every": "1d", "template": {"body": "x"}}
        queues = [{"name": f"shop/{number:05}"} for number in range(QUEUES)]
        Path("file.json").write_text(json.dumps({"queues": queues, "recurring": [rule]}))
        output, entries, _ = measured("apply", "file.json")
        self.assertTrue(output.endswith(f"{QUEUES + 1} created, 0 updated, 0 deleted.\n"))
        self.assertLess(entries, QUEUES / 4)

        output, _, asked = measured("export", "shop/")
        exported = json.loads(output)
        self.assertEqual(len(exported["queues"]), QUEUES)
        self.assertEqual([one["key"] for one in exported["recurring"]], ["report"])
        self.assertLess(asked, QUEUES / 25)


if __name__ == "__main__":
    unittest.main()
