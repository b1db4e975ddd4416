#!/usr/bin/env python3
"""Each way in which a wait for a job can end, over HTTP and on three nodes.

usage: HOLDFAST_BUILD=build tests/cluster/job_waits.py [TEST...]
"""

import json
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import Gateway, api, enter_temporary_folder, finish, local_cluster, start_cluster, until

WAITING, REMOVED = 1, 8


def setUpModule():
    enter_temporary_folder()
    start_cluster()


class Waits(unittest.TestCase):
    def setUp(self):
        self.queue = self.id().rsplit(".", 1)[1]
        self.gateway = self.enterContext(Gateway())
        api("queue-create", queue=self.queue, attributes={"keep_finished": "1h"})
        api("send", queue=self.queue, entries=[{"body": "x", "keys": ["k"]}])

    def begin_wait(self, wait="1m"):
        """The second request follows the wait on the gateway's connection, so the leader has both when it returns."""
        connection = self.gateway.begin("POST", "/v1/job-wait", {"queue": self.queue, "key": "k", "wait": wait})
        self.addCleanup(connection.close)
        until(lambda: self.gateway.metric("receives_waiting") == 1, "the gateway has the wait")
        self.assertEqual(self.gateway.request("POST", "/v1/stats", {"queue": self.queue}).status, 200)
        return connection

    def response_of(self, connection):
        return json.loads(finish(connection).text)

    def ack(self):
        (message,) = api("receive", queues=[self.queue], wait="20s")["messages"]
        api("settle", queue=self.queue, kind="ack", entries=[{"receipt": message["receipt"], "result": "42"}])

    def test_a_timeout_gives_the_present_state(self):
        self.assertEqual(api("job-wait", queue=self.queue, key="k", wait="50ms")["job"]["state"], WAITING)

    def test_a_purge_ends_it(self):
        waiting = self.begin_wait()
        api("queue-purge", queue=self.queue)
        job = self.response_of(waiting)["job"]
        self.assertEqual((job["state"], job["reason"]), (REMOVED, "purged"))

    def test_a_deletion_ends_it(self):
        waiting = self.begin_wait()
        api("queue-delete", queue=self.queue, force=True)
        self.assertEqual(self.response_of(waiting)["status"], "QueueNotFound")

    def test_a_freeze_ends_it(self):
        waiting = self.begin_wait()
        api("freeze", queue=self.queue)
        self.assertEqual(self.response_of(waiting)["status"], "Frozen")

    def test_it_goes_on_after_a_failover(self):
        waiting = self.begin_wait()
        leader = str(api("node-status")["leader_id"])
        local_cluster("kill", leader)
        local_cluster("start-node", leader)
        self.ack()
        self.assertEqual(self.response_of(waiting)["job"]["result"], "42")

    def test_a_client_that_leaves_does_not_stop_the_gateway(self):
        self.begin_wait().close()
        self.assertEqual(self.gateway.request("POST", "/v1/stats", {"queue": self.queue}).status, 200)
        self.ack()
        until(lambda: self.gateway.metric("receives_waiting") == 0, "the wait has ended")

    def test_a_gateway_that_stops_reports_an_error(self):
        waiting = self.begin_wait()
        self.gateway.stop()
        self.assertEqual(finish(waiting).status, 503)


if __name__ == "__main__":
    unittest.main()
