#!/usr/bin/env python3
"""One large bundle through failovers, a purge and a restore from the archive, and many bundles that are open at once.

usage: HOLDFAST_BUILD=build [HOLDFAST_LONG=1] tests/cluster/bundles_large.py [TEST...]

With HOLDFAST_LONG, the bundle has a million parts, and 100,000 bundles are open.
"""

import concurrent.futures
import os
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import Site, rows, tool
from support import api, local_cluster, until

IS_LONG = os.environ.get("HOLDFAST_LONG") == "1"
PARTS = 1_000_000 if IS_LONG else 6000
BUNDLES = 100_000 if IS_LONG else 300
BATCH = 250
DONE, FINISHED = 5, 3  # The states of a job and of a bundle.
QUEUES = "a", "b", "purged"
IMPORT = {"queue": "imports", "bundle": "import"}


def call(operation, **fields):
    """Repeats a request until a leader has served it."""
    return until(lambda: "status" not in (reply := api(operation, **fields)) and [reply], f"{operation} succeeds")[0]


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


def send_batch(number):
    """The dedup ids make it safe to repeat the request. Every fifth batch goes to the queue that is purged."""
    queue = QUEUES[2 if number % 5 == 0 else number % 2]
    part = {"body": "row", "bundle": "import", "bundle_queue": "imports"}
    call("send", queue=queue, entries=[{**part, "dedup_id": f"{number}-{i}"} for i in range(BATCH)])


def work(queue):
    """Acks up to one batch, and keeps each job's id as its result. Returns the ids whose ack was confirmed."""
    messages = call("receive", queues=[queue], max=BATCH).get("messages", [])
    if not messages:
        return []
    entries = [{"receipt": message["receipt"], "result": message["id"]} for message in messages]
    results = call("settle", queue=queue, kind="ack", entries=entries)["results"]
    return [message["id"] for message, result in zip(messages, results, strict=True) if "status" not in result]


def bundle():
    return call("bundle-show", **IMPORT)["bundle_info"]


def sent_to(queue):
    return rows("queue show", queue)[0]["sent"]


class Bundles(Site):
    def while_the_leader_is_killed(self, function, items):
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            futures = [pool.submit(function, item) for item in items]
            futures[len(futures) // 3].result()
            leader = str(call("node-status")["leader_id"])
            local_cluster("kill", leader)
            local_cluster("start-node", leader)
            return [future.result() for future in futures]

    def test_a_large_bundle_finishes_once(self):
        self.start(nodes=3)
        archiver = self.archiver()
        for queue in ("imports", *QUEUES):
            tool("queue create", queue, "lease=10s", "dedup_window=1h", "keep_finished=1h")
        call("bundle-open", **IMPORT)
        batches = PARTS // BATCH
        self.while_the_leader_is_killed(send_batch, range(batches))
        call("bundle-close", **IMPORT, final_job={"body": "index"})
        removed = sent_to("purged")
        self.assertEqual((bundle()["total"], removed), (PARTS, BATCH * len(range(0, batches, 5))))

        tool("queue purge purged")
        acked = self.while_the_leader_is_killed(work, ["a", "b"] * (batches // 5))
        archiver.catch_up()
        self.destroy()
        archiver.kill()
        self.rebuild("archive")
        self.regrow()
        for ids in filter(None, acked[:200:2]):
            job = call("job-status", queue="a", id=ids[-1])["job"]
            self.assertEqual((job["state"], job["result"]), (DONE, ids[-1]))

        # One part is held back, so the final job must still wait when all others have ended.
        (last,) = call("receive", queues=["a"], lease="1h")["messages"]
        self.while_the_leader_is_killed(work, ["a", "b"] * (batches // 5))
        until(lambda: work("a") + work("b") == [] and bundle()["pending"] == 1, "all other parts have ended")
        self.assertEqual(sent_to("imports"), 0)
        call("settle", queue="a", kind="ack", entries=[{"receipt": last["receipt"]}])

        (final,) = call("receive", queues=["imports"], max=10)["messages"]
        counts = [int(final["attributes"][f"bundle_{name}"]) for name in ("succeeded", "dead", "removed")]
        self.assertEqual(counts, [PARTS - removed, 0, removed])
        self.while_the_leader_is_killed(lambda _: call("bundle-close", **IMPORT, final_job={"body": "again"}), range(9))
        self.assertEqual((bundle()["state"], sent_to("imports")), (FINISHED, 1))

    def test_many_bundles_are_open_at_once(self):
        self.start(nodes=3)
        tool("queue create imports")
        in_parallel(lambda number: call("bundle-open", queue="imports", bundle=str(number)), range(BUNDLES))
        self.assertEqual(call("stats", queue="imports")["queue_infos"][0]["active_bundles"], BUNDLES)
        self.while_the_leader_is_killed(
            lambda number: call("bundle-close", queue="imports", bundle=str(number), final_job={"body": "x"}),
            range(BUNDLES),
        )
        self.assertEqual(sent_to("imports"), BUNDLES)


if __name__ == "__main__":
    unittest.main()
