#!/usr/bin/env python3
"""What docs/operations/full.md promises, on real nodes, and the unused time of a queue across leader changes.

usage: HOLDFAST_BUILD=build tests/cluster/full.py [TEST...]
"""

import itertools
import os
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import api, enter_temporary_folder, local_cluster, start_cluster, until

MIB = 1 << 20
JOB_BYTES = 400_000


def setUpModule():
    enter_temporary_folder()
    start_cluster()


def status_of(response):
    statuses = [one.get("status", "OK") for one in (response, *response.get("results", ()))]
    return next((status for status in statuses if status != "OK"), "OK")


def must(operation, **fields):
    response = api(operation, **fields)
    assert status_of(response) == "OK", response
    return response


def send(queue, size, count=1, **fields):
    return status_of(api("send", queue=queue, entries=[{"body": "x" * size}] * count, **fields))


def fill(queue, size, **fields):
    """Return the status of the first send that fails."""
    return next(status for _ in range(500) if (status := send(queue, size, **fields)) != "OK")


def receipts(queue, count):
    return [one["receipt"] for one in must("receive", queues=[queue], max=count).get("messages", ())]


def shown(queue):
    return must("queue-show", queue=queue)["queue_infos"][0]


def logs():
    return "".join(path.read_text() for path in Path("cluster").glob("n*/log"))


class Budget(unittest.TestCase):
    teams = itertools.count()

    def setUp(self):
        self.team = f"team{next(self.teams)}-"
        must("policy-set", pattern=self.team + "*", attributes={}, max_total_bytes=MIB)

    def queue(self, name, **attributes):
        must("queue-create", queue=self.team + name, attributes=attributes)
        return self.team + name

    def budget(self):
        return must("policy-list", queue=self.team + "any")["policies"][0]

    def run_jobs(self, queue, size, **report):
        self.assertEqual(send(queue, size, 4), "OK")
        must("settle", queue=queue, kind="ack", entries=[{"receipt": one, **report} for one in receipts(queue, 4)])

    def gave_way(self, what):
        until(lambda: self.budget()["total_bytes"] <= MIB, "the use is within the budget")
        self.assertGreater(self.budget()["total_bytes"], 0.8 * MIB)
        until(lambda: f"the budget of {self.team}* is full: deleting the oldest {what}" in logs(), "the leader warns")

    def test_an_idle_history_makes_room_and_a_small_one_stays(self):
        small, large = self.queue("small", keep_finished="30d"), self.queue("large", keep_finished="30d")
        self.run_jobs(small, 1, result="paid")
        before = shown(small)["history_bytes"]
        for _ in range(12):
            self.run_jobs(large, 1, result="r" * 20_000)
        self.assertEqual(send(self.queue("mail"), 60_000, 10), "OK")
        self.gave_way(f"finished jobs from the history of {large}")
        self.assertEqual(shown(small)["history_bytes"], before)

    def test_consumed_messages_never_stop_a_producer(self):
        queue = self.queue("group", retain_acked="3d", retain_acked_low_disk="delete")
        for _ in range(30):
            self.run_jobs(queue, 20_000)
        self.gave_way(f"acked messages of {queue}")

    def test_ended_bundles_are_history(self):
        queue = self.queue("bundles")
        for name in ("open", "ended"):
            must("bundle-open", queue=queue, bundle=name)
        must("bundle-cancel", queue=queue, bundle="ended")
        until(lambda: self.budget().get("expendable_bytes", 0) > 500, "the bundle has ended")
        must("queue-purge", queue=queue, history=True)
        until(lambda: status_of(api("bundle-show", queue=queue, bundle="ended")) == "NotFound", "it is forgotten")
        self.assertEqual(self.budget().get("expendable_bytes", 0), 0)
        must("bundle-show", queue=queue, bundle="open")

    def test_explain_names_the_limits_and_what_uses_them(self):
        short, mail = self.queue("short", max_messages=1), self.queue("mail")
        self.assertEqual([fill(short, 1), fill(mail, 50_000)], ["QueueFull"] * 2)
        self.assertRegex(
            must("explain", queue=short)["explanation"],
            rf"holds 1 \(max_messages=1\).*budget of {self.team}\* rejects sends at 1.0 MiB.*belongs to {mail}",
        )


class Leaders(unittest.TestCase):
    def test_an_unused_queue_goes_although_no_leader_lasts_for_its_period(self):
        must("queue-create", queue="unused", attributes={"delete_unused_after": "5s"})
        must("queue-create", queue="clock")
        for _ in range(12):
            api("receive", queues=["clock"], wait="2s")
            if status_of(api("queue-show", queue="unused")) == "QueueNotFound":
                return
            api("transfer", node=int(local_cluster("leader")) % 3 + 1)
        self.fail("each leader began the period anew")


class Quota(unittest.TestCase):
    def setUp(self):
        self.addCleanup(os.environ.update, {"CLUSTER_DIR": "cluster", **os.environ})
        os.environ["CLUSTER_DIR"] = "small"
        self.addCleanup(local_cluster, "stop")
        start_cluster("--nodes", "1", "--", "--quota-bytes", "16MiB")

    def finish(self, source, target, count):
        ack = {"queue": source, "kind": "ack", "settle": {"receipt": receipts(source, 1)[0]}}
        sends = [{"queue": target, "kind": "send", "send": {"body": "x" * JOB_BYTES}}] * count
        return status_of(api("tx", items=[*sends, ack]))

    def test_a_later_stage_goes_on_when_an_earlier_one_has_used_up_the_reserve(self):
        for queue in ("pages", "rows", "mails"):
            must("queue-create", queue=queue, attributes={"max_message_bytes": MIB})
        self.assertEqual(fill("pages", JOB_BYTES), "DiskLow")
        self.assertEqual(self.finish("pages", "pages", 2), "OK")
        self.assertEqual(fill("rows", JOB_BYTES, reserve=True), "DiskLow")
        self.assertEqual(send("mails", 1), "DiskLow")
        self.assertEqual(send("mails", JOB_BYTES, 2, reserve=True), "OK")
        self.assertEqual(self.finish("pages", "rows", 2), "DiskLow")
        self.assertEqual(self.finish("rows", "rows", 1), "OK")
        self.assertEqual(self.finish("rows", "mails", 2), "OK")
        self.assertRegex(must("explain", queue="rows")["explanation"], "cluster is full.*quota-bytes.*belongs to rows")
        must("session-open", session="ab" * 16)
        must("queue-create", queue="mails", attributes={"max_message_bytes": MIB})


if __name__ == "__main__":
    unittest.main()
