#!/usr/bin/env python3
"""The commands of docs/jobs.md and docs/bundles.md, and bundles and checkpoints through the CLI and HTTP.

usage: HOLDFAST_BUILD=build tests/cluster/jobs.py [TEST...]
"""

import json
import os
import re
import signal
import subprocess
import sys
import unittest
import urllib.error
import urllib.request
import uuid
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import (
    OPENER,
    PATIENCE,
    ROOT,
    api,
    enter_temporary_folder,
    local_cluster,
    node_metrics,
    start_cluster,
    until,
)

COUNTS = ("succeeded", "pending", "dead", "removed")


def setUpModule() -> None:
    enter_temporary_folder()
    start_cluster()


def shell(script: str, code: int = 0) -> str:
    """Return stdout, or stderr if the script is expected to fail."""
    command = ["bash", "-eo", "pipefail", "-c", script]
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=PATIENCE)
    assert done.returncode == code, done
    return done.stderr if code else done.stdout


def rows(line: str) -> list[dict[str, Any]]:
    return [json.loads(row) for row in shell(f"holdfast {line} --json").splitlines()]


def blocks_of(page: str) -> list[str]:
    return re.findall(r"```sh\n(.*?)```", (ROOT / "docs" / page).read_text(), re.S)


def states_in(output: str) -> list[str]:
    return re.findall(r"^state +(\w+)$", output, re.M)


def summary(queue: str, bundle: str) -> list[Any]:
    """The state of a bundle, and then its COUNTS."""
    (shown,) = rows(f"bundle show {queue} {bundle}")
    return [shown[field] for field in ("state", *COUNTS)]


def post(path: str, body: object) -> tuple[int, dict[str, Any]]:
    request = urllib.request.Request(f"{os.environ['GATEWAY']}/v1/{path}", json.dumps(body).encode())
    try:
        with OPENER.open(request, timeout=PATIENCE) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)


class Pages(unittest.TestCase):
    def test_jobs_page_gives_what_it_states(self) -> None:
        look_up, lists, result, wait, cancel, retry, resume, pause = blocks_of("jobs.md")
        self.assertEqual(states_in(shell(look_up)), ["waiting", "done"])
        self.assertEqual(re.findall(r" (\w+) key=(\S+)", shell(lists)), [("done", "order-4711")] * 2)
        output = shell(result)
        self.assertRegex(output, r"\nprogress +page 2 of 3\n")
        self.assertEqual(output.splitlines()[-1], "3 pages")
        self.assertEqual(states_in(shell(wait)), ["done"])
        self.assertEqual(states_in(shell(cancel)), ["cancelled"])
        self.assertEqual(states_in(shell(retry)), ["waiting"])
        self.assertIn("the job is waiting", shell("holdfast job retry reports --key order-4715", code=1))
        self.assertEqual(re.findall(r"imported row (\d)", shell(resume)), list("12345"))
        self.assertRegex(shell(pause), r"customer-7 +\(paused until 20.*\)\ngroup customer-7 of webhooks resumed")
        self.assertEqual([message["failures"] for message in rows("receive webhooks")], [0])

        (queue,) = rows("queue show reports")
        self.assertEqual(queue["finished"], 4)
        self.assertIn(f"history: 4 finished jobs, {queue['history_bytes']} bytes", shell("holdfast queue show reports"))
        self.assertGreater(queue["history_bytes"], 0)
        shell("holdfast queue purge reports --history")
        until(lambda: rows("job list reports") == [], "the history is deleted")

    def test_bundles_page_gives_what_it_states(self) -> None:
        create, progress, repair, cancel = blocks_of("bundles.md")
        shell(create)
        shell(create)
        self.assertEqual(summary("imports", "import-7"), ["closed", 0, 4, 0, 0])
        self.assertIn("active bundles: 1", shell("holdfast queue show imports"))
        wait = ["holdfast", "job", "wait", "imports", "--key", "import-7", "--wait", f"{PATIENCE}s"]
        waiter = self.enterContext(subprocess.Popen(wait, stdout=subprocess.PIPE, text=True))
        self.addCleanup(waiter.kill)

        output = shell(progress)
        self.assertEqual(summary("imports", "import-7"), ["closed", 3, 0, 1, 0])
        (dead,) = rows("peek rows --state parked")
        self.assertEqual(dead["body"], "three")
        self.assertRegex(output, rf"\ndead part +{dead['id']} in rows\n +\S")
        self.assertIn("A dead part holds the final job back", output)
        self.assertIn("last error", shell(f"holdfast job status rows {dead['id']}"))
        self.assertIsNone(waiter.poll())

        until(lambda: 'holdfast_queue_bundles_stuck{queue="imports"} 1' in node_metrics(), "the metric")
        output = shell(repair)
        self.assertRegex(output, r"^import-7 +closed .* stuck\n1 dead part retried\n")
        self.assertEqual(rows("bundle list imports --stuck"), [])
        shell(create)
        self.assertEqual(output.splitlines()[-1], "build the index")
        self.assertIn("  key import-7\n", output)
        attributes = {"bundle": "import-7", "bundle_succeeded": "4", "bundle_dead": "0", "bundle_removed": "0"}
        self.assertEqual(dict(re.findall(r"attribute (\w+) = (\S+)", output)), attributes)
        self.assertEqual(states_in(waiter.communicate()[0]), ["done"])

        self.assertRegex(shell(cancel), r"\nimport-7 +finished.*\nimport-8 +cancelled")
        until(lambda: summary("imports", "import-8") == ["cancelled", 0, 0, 0, 100], "the parts are cancelled")
        self.assertEqual(rows("peek rows") + rows("peek imports"), [])
        self.assertIn("BundleEnded", shell("holdfast send imports late --bundle import-7", code=1))


class Bundles(unittest.TestCase):
    def setUp(self) -> None:
        self.queue = self.id().rsplit(".", 1)[1]
        self.parts = self.queue + "-parts"
        shell(f"holdfast queue create {self.queue}; holdfast queue create {self.parts} max_failures=1")
        self.join = f"--bundle b --bundle-queue {self.queue}"

    def test_a_command_of_a_worker_adds_parts_to_its_bundle(self) -> None:
        shell(f"holdfast bundle open {self.queue} b --on-dead continue")
        shell(f"holdfast send {self.parts} first {self.join}; holdfast send {self.parts} ordinary")
        shell(f"holdfast bundle close {self.queue} b last --attr stage=2")
        handler = """case $(cat) in
            first) holdfast send "$HOLDFAST_QUEUE" bad \
                --bundle "$HOLDFAST_BUNDLE" --bundle-queue "$HOLDFAST_BUNDLE_QUEUE" ;;
            ordinary) [ -z "$HOLDFAST_BUNDLE$HOLDFAST_BUNDLE_QUEUE" ] ;;
            *) false ;;
            esac"""
        shell(f"holdfast worker {self.parts} --until-empty -- sh -c '{handler}'")
        self.assertEqual([message["body"] for message in rows(f"peek {self.parts} --state parked")], ["bad"])
        (final,) = rows(f"receive {self.queue}")
        expected = {"stage": 2, "bundle": "b", "bundle_succeeded": 1, "bundle_dead": 1, "bundle_removed": 0}
        self.assertEqual(final["attributes"], expected)
        self.assertEqual(rows(f"bundle show {self.queue} b")[0]["final_id"], final["id"])

    def test_a_part_with_the_name_as_its_key_does_not_stand_for_the_bundle(self) -> None:
        shell(f"holdfast queue set {self.queue} keep_finished=1h")
        shell(f"holdfast bundle open {self.queue} b --on-dead continue")
        shell(f"holdfast send {self.parts} bad {self.join}; holdfast send {self.queue} good --key b {self.join}")
        shell(f"holdfast bundle close {self.queue} b; holdfast worker {self.parts} --until-empty -- false")
        shell(f"holdfast receive {self.queue} --ack")
        self.assertIn("dead", shell(f"holdfast job wait {self.queue} --key b", code=1))

    def test_a_finished_bundle_does_not_hide_another_job_with_its_name_as_the_key(self) -> None:
        shell(f"holdfast queue set {self.queue} keep_finished=1h; holdfast bundle open {self.queue} b")
        shell(f"holdfast send {self.queue} unrelated --key b; holdfast bundle close {self.queue} b")
        self.assertEqual(rows(f"job status {self.queue} --key b")[0]["state"], "waiting")
        shell(f"holdfast queue purge {self.queue}")
        shell(f"holdfast job wait {self.queue} --key b", code=1)

    def test_a_cancel_by_name_ends_frozen_parts_at_the_thaw(self) -> None:
        shell(f"holdfast bundle open {self.queue} b")
        shell(f"holdfast send {self.parts} x {self.join}; holdfast send {self.queue} y {self.join}")
        shell(f"holdfast queue freeze {self.parts}; holdfast job cancel {self.queue} --key b")
        until(lambda: summary(self.queue, "b") == ["cancelled", 0, 1, 0, 1], "the other part is cancelled")
        shell(f"holdfast queue thaw {self.parts}")
        until(lambda: summary(self.queue, "b") == ["cancelled", 0, 0, 0, 2], "both parts are cancelled")
        shell(f"holdfast bundle cancel {self.queue} b")  # Repeating it is no error.

    def test_a_transaction_adds_a_part_with_an_ack(self) -> None:
        shell(f"holdfast bundle open {self.queue} b; holdfast send {self.parts} first {self.join}")
        shell(f"holdfast bundle close {self.queue} b")
        self.assertIn(f"bundle b of {self.queue}", shell(f"holdfast peek {self.parts}"))
        (part,) = rows(f"receive {self.parts}")
        self.assertEqual((part["bundle"], part["bundle_queue"]), ("b", self.queue))
        items = [{**part, "do": "ack"}, {**part, "do": "send", "body": "second"}]
        Path("items").write_text("".join(json.dumps(item) + "\n" for item in items))
        shell("holdfast tx items")
        self.assertEqual(summary(self.queue, "b"), ["closed", 1, 1, 0, 0])
        self.assertIn(f"  bundle b of {self.queue}\n", shell(f"holdfast receive {self.parts} --ack"))
        self.assertEqual(summary(self.queue, "b"), ["finished", 2, 0, 0, 0])
        self.assertEqual(rows(f"peek {self.queue}"), [])  # It was closed without a final job.

    def test_a_bundle_that_is_not_closed_is_abandoned(self) -> None:
        self.assertFalse(rows(f"bundle open {self.queue} b --close-within 1s")[0]["existed"])
        until(lambda: summary(self.queue, "b")[0] == "abandoned", "the bundle is abandoned")
        self.assertIn("existed already", shell(f"holdfast bundle open {self.queue} b"))
        self.assertIn("BundleEnded", shell(f"holdfast bundle close {self.queue} b last", code=1))

    def test_a_retry_takes_the_dead_parts_of_one_bundle_from_all_queues(self) -> None:
        shell(f"holdfast queue create {self.parts}-dead; holdfast queue set {self.parts} dead_letter={self.parts}-dead")
        shell(f"holdfast bundle open {self.queue} b --require-success; holdfast send {self.parts} ordinary")
        shell(f"seq 300 | holdfast send {self.parts} --lines {self.join}; holdfast send {self.queue} x {self.join}")
        for queue in self.parts, self.parts, self.queue:
            entries = [{"receipt": m["receipt"]} for m in api("receive", queues=[queue], max=256)["messages"]]
            api("settle", queue=queue, kind="reject", entries=entries)
        self.assertIn(f"job retry {self.parts} ", shell(f"holdfast explain {self.parts}-dead"))
        self.assertEqual(shell(f"holdfast job retry {self.queue} --key b"), "301 dead parts retried\n")
        self.assertEqual([message["body"] for message in rows(f"peek {self.parts}-dead")], ["ordinary"])

    def test_a_final_job_that_requires_success_waits_for_a_release(self) -> None:
        shell(f"holdfast bundle open {self.queue} b --require-success; holdfast send {self.parts} x {self.join}")
        self.assertIn("still open", shell(f"holdfast bundle release {self.queue} b", code=1))
        shell(f"holdfast bundle close {self.queue} b last")
        self.assertIn("pending parts", shell(f"holdfast bundle release {self.queue} b", code=1))
        shell(f"holdfast queue purge {self.parts}")
        until(lambda: summary(self.queue, "b") == ["closed", 0, 0, 0, 1], "the part is swept")
        self.assertIn("bundle release", shell(f"holdfast explain {self.queue} --key b"))
        self.assertIn("cannot be retried", shell(f"holdfast bundle retry {self.queue} b", code=1))
        self.assertIn("finished", shell(f"holdfast bundle release {self.queue} b"))
        self.assertEqual(rows(f"receive {self.queue}")[0]["attributes"]["bundle_removed"], 1)

    def test_http_gives_a_result_to_a_job_whose_id_has_hyphens(self) -> None:
        shell(f"holdfast queue set {self.queue} keep_finished=1h; holdfast send {self.queue} x")
        (job,) = rows(f"receive {self.queue}")
        route, as_in_sqs = f"{os.environ['GATEWAY']}/v1/queues/{self.queue}", str(uuid.UUID(job["id"]))
        OPENER.open(f"{route}/extend?receipt={job['receipt']}&lease=1m&progress=half", b"").close()
        self.assertEqual(api("job-status", queue=self.queue, id=as_in_sqs)["job"]["progress"], "half")
        OPENER.open(f"{route}/ack?receipt={job['receipt']}&result=3+pages", b"").close()
        self.assertEqual(rows(f"job status {self.queue} {as_in_sqs}")[0]["result"], "3 pages")

    def test_success_cannot_be_required_of_a_bundle_afterwards(self) -> None:
        shell(f"holdfast bundle open {self.queue} b")
        self.assertIn("cannot be added", shell(f"holdfast bundle open {self.queue} b --require-success", code=1))

    def test_a_list_has_every_page(self) -> None:
        names = [f"b{number:03}" for number in range(103)]
        for name in names:
            api("bundle-open", queue=self.queue, bundle=name)
        self.assertEqual([bundle["bundle"] for bundle in rows(f"bundle list {self.queue}")], names)

    def test_mistakes_are_explained(self) -> None:
        for line, code, words in (
            (f"bundle open {self.queue} b --on-dead ignore", 2, "wait or continue"),
            (f"bundle open {self.queue} b --close-within 0", 2, "at least 1s"),
            (f"bundle close {self.queue} b --key k", 2, "requires a BODY"),
            (f"bundle show {self.queue} b", 1, "NotFound"),
            (f"send {self.parts} x --bundle-queue {self.queue}", 2, "requires --bundle"),
            (f"send {self.parts} x {self.join}", 1, "NotFound"),
        ):
            with self.subTest(line):
                self.assertIn(words, shell(f"holdfast {line}", code))
        self.assertEqual(rows(f"peek {self.parts}"), [])

    def test_http_runs_a_bundle_and_rejects_an_ended_one_with_409(self) -> None:
        which = {"queue": self.queue, "bundle": "b"}
        route = f"queues/{self.parts}/messages?bundle=b&bundle_queue={self.queue}"
        self.assertEqual(post("bundle-show", which)[0], 404)
        self.assertEqual(api("bundle-open", **which, on_dead="wait", close_within="1h")["bundle_info"]["total"], 0)
        self.assertEqual(post(route, "part")[0], 201)
        self.assertEqual(api("bundle-close", **which, final_job={"body": "last"})["bundle_info"]["pending"], 1)
        (part,) = api("receive", queues=[self.parts])["messages"]
        self.assertEqual((part["bundle"], part["bundle_queue"]), ("b", self.queue))
        self.assertEqual(api("bundle-show", **which)["parts"], [{"id": part["id"], "queue": self.parts}])
        api("settle", queue=self.parts, kind="ack", entries=[{"receipt": part["receipt"]}])
        self.assertEqual(api("bundle-list", queue=self.queue)["bundles"][0]["state_name"], "finished")
        self.assertEqual(api("receive", queues=[self.queue])["messages"][0]["body"], "last")

        entry = {"body": "late", "bundle": "b"}
        for path, body in (
            (route, "late"),
            ("send", {"queue": self.queue, "entries": [entry]}),
            ("tx", {"items": [{"queue": self.queue, "kind": "send", "send": entry}]}),
            ("bundle-cancel", which),
        ):
            with self.subTest(path):
                code, error = post(path, body)
                self.assertEqual((code, error["status"]), (409, "BundleEnded"))


IMPORT = """
row=${HOLDFAST_CHECKPOINT:-0}
until [ -e last-row ]; do
    kill -0 $PPID
    row=$((row + 1))
    echo $row >>rows
    holdfast job checkpoint $row
done
"""


def imported() -> list[int]:
    return [int(row) for row in Path("rows").read_text().split()]


def fail_over() -> None:
    leader = local_cluster("leader")
    local_cluster("kill", leader)
    local_cluster("start-node", leader)


class LongJobs(unittest.TestCase):
    def start_import(self) -> subprocess.Popen[bytes]:
        """Return a new worker once it has saved a checkpoint."""
        before = len(imported())
        line = ["holdfast", "worker", "long", "--", "sh", "-ec", IMPORT]
        worker = self.enterContext(subprocess.Popen(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(worker.kill)
        until(lambda: len(imported()) >= before + 3, "the import goes on")
        return worker

    def test_an_import_resumes_after_deploys_crashes_and_a_failover(self) -> None:
        Path("rows").touch()
        shell("holdfast queue create long lease=1s max_failures=1 max_crashes=1 keep_finished=1d")
        shell("holdfast send long x --key import")
        for _ in range(2):
            worker = self.start_import()
            worker.send_signal(signal.SIGTERM)
            self.assertEqual(worker.wait(PATIENCE), 0)
        self.assertEqual(imported(), list(range(1, len(imported()) + 1)))
        self.assertEqual(rows("job status long --key import")[0]["checkpoint"], str(imported()[-1]))
        fail_over()
        for _ in range(2):
            worker = self.start_import()
            worker.kill()
            worker.wait()
            until(lambda: rows("job status long --key import")[0]["state"] != "running", "the lease expires")
        self.start_import()
        Path("last-row").touch()
        (job,) = rows(f"job wait long --key import --wait {PATIENCE}s")
        self.assertEqual((job["state"], job["failures"]), ("done", 0))
        self.assertEqual(set(imported()), set(range(1, imported()[-1] + 1)))
        self.assertLessEqual(len(imported()), imported()[-1] + 2)

    def test_http_saves_a_checkpoint_pauses_a_group_and_limits_the_tries(self) -> None:
        def take() -> dict[str, Any]:
            return post("queues/kinds/receive", {})[1]

        api("queue-create", queue="kinds")
        api("send", queue="kinds", entries=[{"body": "{}", "tag": 'mail"', "group": "g"}])
        receipt = take()["receipt"]
        self.assertEqual(post(f"queues/kinds/extend?receipt={receipt}&lease=1m&checkpoint=row%207", {})[0], 200)
        self.assertEqual(post(f"queues/kinds/release?receipt={receipt}&delay=1h&pause_group=true", {})[0], 200)
        self.assertEqual(post(f"queues/kinds/extend?receipt={receipt}&lease=1m&checkpoint=late", {})[0], 409)
        self.assertEqual(api("explain", queue="kinds")["reason"], "group_paused")
        api("queue-resume-group", queue="kinds", group="g")
        job = take()
        self.assertEqual(job["checkpoint"], "row 7")
        self.assertEqual(post(f"queues/kinds/fail?receipt={job['receipt']}&max_failures=1", {})[0], 200)
        self.assertEqual(api("job-status", queue="kinds", id=job["id"])["job"]["state_name"], "dead")
        (kind,) = api("queue-kinds", queue="kinds")["kinds"]
        self.assertEqual((kind["tag"], kind["succeeded"], kind["failed"]), ('mail"', 0, 1))
        self.assertIn('holdfast_kind_failed_total{queue="kinds",kind="mail%22"} 1', node_metrics())


if __name__ == "__main__":
    unittest.main()
