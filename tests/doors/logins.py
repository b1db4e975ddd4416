"""One gateway serves thousands of keys, and no user can take all its connections. logins.sh runs this."""

import hashlib
import json
import os
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import PATIENCE, TIMING, Gateway, finish, local_cluster, until

ROOT = os.environ["HOLDFAST_TOKEN"]
KEYS = 2000 if TIMING else 600
CROWD = KEYS if TIMING else 200  # Their polls must not end before the failover does.
KEYS_PER_USER = 100


def bearer(token):
    return {"Authorization": "Bearer " + token}


def call(gateway, token, operation, **fields):
    response = gateway.request("POST", "/v1/" + operation, fields, bearer(token))
    assert response.status == 200, response.text
    return json.loads(response.text)


def wait_for(gateway, token, queue):
    return gateway.begin("POST", "/v1/receive", {"queues": [queue], "wait": 60000, "lease": 600000}, bearer(token))


def bodies(polls):
    responses = [finish(poll) for poll in polls]
    assert {response.status for response in responses} == {200}, {response.text for response in responses}
    return [message["body"] for response in responses for message in json.loads(response.text).get("messages", [])]


def usage(gateway):
    """Resident MiB, open files and processor seconds."""
    with open(f"/proc/{gateway.process.pid}/stat") as file:
        stat = file.read().split()
    files = len(os.listdir(f"/proc/{gateway.process.pid}/fd"))
    return int(stat[23]) / 256, files, (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")


class Logins(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.tokens = [f"the-secret-of-key-{i}" for i in range(KEYS + 1)]

        def create(first):
            user = f"user-{first}"
            call(gateway, ROOT, "user-set", user=user)
            call(gateway, ROOT, "grant-set", user=user, scope="*", rights=3)
            for i, token in enumerate(cls.tokens[first : first + KEYS_PER_USER]):
                digest = hashlib.sha256(token.encode()).hexdigest()
                call(gateway, ROOT, "token-create", user=user, name=f"key-{i}", hash=digest)

        with Gateway("--auth") as gateway, ThreadPoolExecutor(21) as pool:
            list(pool.map(create, range(0, KEYS + 1, KEYS_PER_USER)))

    def park(self, gateway, tokens, queue):
        call(gateway, ROOT, "queue-create", queue=queue)
        polls = [wait_for(gateway, token, queue) for token in tokens]
        until(lambda: gateway.metric("receives_waiting") == len(polls))
        return polls

    def send(self, gateway, token, queue, count):
        for first in range(0, count, 100):
            entries = [{"body": str(i)} for i in range(first, min(first + 100, count))]
            call(gateway, token, "send", queue=queue, entries=entries)

    def test_many_keys_wait_through_a_failover_and_a_new_one_is_served(self):
        with Gateway("--auth") as gateway:
            empty = usage(gateway)
            polls = self.park(gateway, self.tokens[:CROWD], "crowd")
            self.assertEqual(gateway.metric("cluster_clients"), CROWD + 2)  # with its own and root's
            until(lambda: usage(gateway)[1] < 2 * CROWD + 100)  # one connection to the cluster for each
            begun = time.monotonic()
            call(gateway, self.tokens[KEYS], "peek", queue="crowd")
            print(f"a new login took {time.monotonic() - begun:.3f} s; MiB, files, s: {empty}, then {usage(gateway)}")
            leader = local_cluster("leader")
            local_cluster("kill", leader)
            local_cluster("start-node", leader)
            self.send(gateway, self.tokens[KEYS], "crowd", CROWD)
            self.assertEqual(sorted(map(int, bodies(polls))), list(range(CROWD)))

    def test_keys_that_share_their_pings_all_leave_a_frozen_leader(self):
        with Gateway("--auth") as gateway:
            polls = self.park(gateway, self.tokens[:200], "frozen")
            self.send(gateway, ROOT, "frozen", 1)
            until(lambda: gateway.metric("receives_waiting") < len(polls))
            leader = local_cluster("leader")
            local_cluster("pause", leader)
            self.addCleanup(local_cluster, "resume", leader)
            begun = time.monotonic()
            self.send(gateway, ROOT, "frozen", len(polls) - 1)
            self.assertEqual(len(bodies(polls)), len(polls))
            print(f"all had their messages {time.monotonic() - begun:.1f} s after the leader froze")

    def test_a_stop_leaves_no_message_leased_to_nobody(self):
        with Gateway("--auth") as other:
            gateway = Gateway("--auth")
            with gateway, ThreadPoolExecutor(1) as pool:
                polls = self.park(gateway, self.tokens[:150] * 2 + self.tokens[:1] * 30, "stop")
                self.send(other, ROOT, "stop", 1)
                until(lambda: gateway.metric("receives_waiting") < len(polls))
                sends = pool.submit(lambda: [self.send(other, ROOT, "stop", 2) for _ in range(100)])
                gateway.process.terminate()
                received = len(bodies(polls))
                sends.result()
                gateway.process.wait(PATIENCE)
            while left := call(other, ROOT, "receive", queues=["stop"], max=100).get("messages"):
                received += len(left)
            self.assertEqual(received, 201)

    def test_at_the_limit_idle_logins_give_way_and_waiting_ones_stay(self):
        with Gateway("--auth", "--max-logins", "256") as gateway:
            for token in self.tokens[300:600]:
                call(gateway, token, "ping")
            polls = self.park(gateway, self.tokens[:255], "full")
            response = gateway.request("POST", "/v1/ping", {}, bearer(self.tokens[KEYS]))
            self.assertEqual(response.status, 429)
            self.assertIn("max-logins", response.text)
            self.send(gateway, self.tokens[0], "full", 255)
            self.assertEqual(len(bodies(polls)), 255)
            call(gateway, self.tokens[KEYS], "ping")

    def test_one_user_cannot_take_all_connections(self):
        with Gateway("--auth", "--max-logins", "256") as gateway:
            own = self.tokens[:KEYS_PER_USER]
            for token in own:
                call(gateway, token, "ping")
            polls = self.park(gateway, own * 17, "greedy")  # each key wants a second connection
            self.assertEqual(gateway.metric("cluster_clients"), 2 + KEYS_PER_USER + 256 // 4)
            self.send(gateway, self.tokens[KEYS], "greedy", len(polls))
            self.assertEqual(len(bodies(polls)), len(polls))


if __name__ == "__main__":
    unittest.main(warnings="ignore")
