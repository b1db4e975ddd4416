#!/usr/bin/env python3
"""Frozen queues, topics and features through the CLI, a worker, the HTTP API and the beanstalkd port, on three nodes.

usage: HOLDFAST_BUILD=build tests/cluster/frozen.py [TEST...]
"""

import concurrent.futures
import json
import os
import re
import socket
import subprocess
import sys
import unittest
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import PATIENCE, api, enter_temporary_folder, node_metrics, start_cluster, until


def setUpModule() -> None:
    enter_temporary_folder()
    start_cluster()


def tool(line: str, code: int = 0, timeout_s: float = PATIENCE) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(["holdfast", *line.split(), "--timeout", f"{timeout_s}s"], capture_output=True, text=True)
    assert done.returncode == code, done
    return done


def rows(line: str) -> list[dict[str, Any]]:
    return [json.loads(row) for row in tool(line + " --json").stdout.splitlines()]


def count_waiters() -> int:
    return sum(map(int, re.findall(r"^holdfast_waiters (\d+)", node_metrics(), re.M)))


class Frozen(unittest.TestCase):
    def setUp(self) -> None:
        self.name = self.id().rsplit(".", 1)[1][:28]
        tool(f"queue create {self.name}")

    def test_a_queue_is_shown_exported_and_thawed(self) -> None:
        q = self.name
        tool(f"send {q} one")
        tool(f"send {q} two --delay 1h")
        tool(f"queue export {q}", code=1)
        tool(f"queue freeze {q} --reason incident")
        self.assertRegex(tool(f"queue show {q}").stdout, r"FROZEN since .*: incident")
        self.assertIn(q, [row.get("queue") for row in rows("cluster frozen")])
        self.assertIn("holdfast cluster frozen", tool("cluster status").stdout)
        self.assertRegex(node_metrics(), r"(?m)^holdfast_frozen_queues [1-9]")
        self.assertIn(f"holdfast queue thaw {q}", tool(f"send {q} x", code=1, timeout_s=5).stderr)
        exported = [(row["body"], row["state"]) for row in rows(f"queue export {q}")]
        self.assertEqual(exported, [("one", "ready"), ("two", "scheduled")])
        tool(f"queue thaw {q}")
        self.assertEqual([row["body"] for row in rows(f"receive {q} --ack")], ["one"])

    def test_the_oldest_message_keeps_its_age(self) -> None:
        for number, fields in enumerate(({}, {"group": "g"}, {"rank": 1000})):
            q = f"{self.name}{number}"
            tool(f"queue create {q}")
            api("send", queue=q, entries=[{"body": "old", **fields}])
            before = until(lambda q=q: (age := rows(f"queue show {q}")[0]["oldest_ready_ms"]) > 200 and age)
            tool(f"send {q} young --priority 1")
            tool(f"queue freeze {q}")
            self.assertIn(rows(f"queue show {q}")[0]["oldest_ready_ms"] - before, range(int(PATIENCE * 1000)))

    def test_an_export_is_imported_exactly_and_once(self) -> None:
        q, copy = self.name, f"{self.name}2"
        tool(f"queue set {q} retain_acked=1h")
        api("send", queue=q, entries=[{"body": "acked"}])
        tool(f"receive {q} --ack")
        api("send", queue=q, entries=[{"body": "parked"}], park=True)
        awkward = [
            {"body_base64": "AP8=", "attributes": {"a": {"base64": "/w=="}, "b": {"base64": "YQ=="}, "c": 1.0}},
            {"body": "", "keys": ["k"], "tag": "t", "group_base64": "/g==", "priority": 2},
            {"body": "a\0b" * 60000, "rank": 1000},
            {"body": "later", "delay": "1h"},
        ]
        for entries in awkward, [{"body": "x"}] * 200, [{"body": "y"}] * 200:
            api("send", queue=q, entries=entries)
        tool(f"queue freeze {q}")
        exported = tool(f"queue export {q}").stdout
        tool(f"queue create {copy} max_messages=300")
        Path("export").write_text(exported[:-9])
        self.assertIn("line 406", tool(f"queue import {copy} export", code=1).stderr)
        self.assertEqual(rows(f"queue show {copy}")[0]["sent"], 0)
        Path("export").write_text(exported)
        self.assertIn("stopped after 300 of 405", tool(f"queue import {copy} export", code=1).stderr)
        tool(f"queue set {copy} max_messages=1000")
        Path("export").write_text("\ufeff" + exported.strip().replace("\n", "\r\n\r\n"))
        self.assertEqual(rows(f"queue import {copy} export"), [{"imported": 105, "imported_before": 300, "acked": 1}])
        self.assertEqual(rows(f"queue import {copy} export")[0]["imported"], 0)
        tool(f"queue freeze {copy}")
        for original, imported in zip(rows(f"queue export {q}")[1:], rows(f"queue export {copy}"), strict=True):
            for name in {*original, *imported} - {"id", "queue", "sent_at"}:
                self.assertEqual(imported.get(name), original.get(name), name)

    def test_an_import_keeps_a_group_behind_a_retry_in_order(self) -> None:
        q, copy = self.name, f"{self.name}2"
        api("send", queue=q, entries=[{"body": body, "group": "g"} for body in "12"])
        tool(f"fail {q} {rows(f'receive {q}')[0]['receipt']} --delay 1h")
        tool(f"queue freeze {q}")
        Path("export").write_text(tool(f"queue export {q}").stdout)
        tool(f"queue create {copy}")
        tool(f"queue import {copy} export")
        self.assertEqual(rows(f"receive {copy}")[0]["body"], "1")

    def test_an_error_that_is_too_long_for_the_client_keeps_its_advice(self) -> None:
        tool(f"queue freeze {self.name} --reason {'é' * 120}")
        error = tool(f"send {self.name} x", code=1, timeout_s=5).stderr
        self.assertRegex(error, rf"é\.\.\.: .*'holdfast queue thaw {self.name}'.* with --force")

    def test_a_waiting_receive_gets_the_error(self) -> None:
        q = self.name
        until(lambda: count_waiters() == 0)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(api, "receive", queues=[q], wait=20000)
            until(count_waiters)
            tool(f"queue freeze {q}")
            self.assertIn(f"queue {q} has been frozen", json.dumps(waiting.result()))
        self.assertIn("Frozen", json.dumps(api("receive", queues=[q])))
        tool(f"queue delete {q} --force")
        self.assertNotIn(q, [row.get("queue") for row in rows("cluster frozen")])

    def test_a_worker_goes_on_after_the_thaw(self) -> None:
        q = self.name
        until(lambda: count_waiters() == 0)
        command = ["holdfast", "worker", q, "--", "true"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as worker:
            try:
                until(count_waiters)
                tool(f"queue freeze {q}")
                until(lambda: count_waiters() == 0)
                tool(f"queue thaw {q}")
                tool(f"send {q} job")
                until(lambda: rows(f"queue show {q}")[0]["acked_total"] == 1)
            finally:
                worker.terminate()

    def test_beanstalkd_workers_keep_their_other_tubes(self) -> None:
        q = self.name
        tool(f"queue create {q}2")
        tool(f"send {q}2 job")
        tool(f"queue freeze {q}")
        port = int(os.environ["GATEWAY"].rsplit(":", 1)[1]) + 2
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as connection, connection.makefile("rb") as file:
            connection.sendall(f"watch {q}\r\nwatch {q}2\r\nreserve-with-timeout 20\r\n".encode())
            self.assertEqual([file.readline().split()[0] for _ in range(3)], [b"WATCHING", b"WATCHING", b"RESERVED"])

    def test_a_topic_and_a_feature(self) -> None:
        t = self.name
        tool(f"topic create {t}")
        tool(f"publish {t} timer --delay 1h --route-when-due")
        tool(f"topic freeze {t}")
        tool("cluster freeze redrive")
        self.assertIn("frozen_at", rows(f"topic show {t}")[0])
        self.assertIn("Redrives move no messages.", tool("cluster frozen").stdout)
        self.assertEqual([row["body"] for row in rows(f"topic export {t}")], ["timer"])
        tool("cluster thaw redrive")
        tool(f"topic delete {t} --force")
        self.assertEqual([row for row in rows("cluster frozen") if "queue" not in row], [])


if __name__ == "__main__":
    unittest.main()
