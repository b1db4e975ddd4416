#!/usr/bin/env python3
"""Push blames only the message that failed. One node and one gateway.

usage: HOLDFAST_BUILD=build [HOLDFAST_SEED=N] tests/push/blame.py [TEST...]
"""

import collections
import os
import random
import threading
import unittest

import rig
from rig import CLOSE, HANG, Endpoint, Queue, Request, until

HOUR_MS = 3_600_000


def setUpModule() -> None:
    rig.start_cluster(1)
    unittest.enterModuleContext(rig.Gateway())


class Connections(unittest.TestCase):
    def test_a_stale_connection_costs_no_try(self) -> None:
        """The endpoint answers one request on each connection, and closes it when the next one arrives."""
        for farewell in (CLOSE, (408, {"Connection": "close"}, b"")):
            used: set[object] = set()

            def respond(request: Request, used: set[object] = used, farewell: object = farewell) -> object:
                if request.handler in used:
                    return farewell
                used.add(request.handler)
                return 200

            endpoint = Endpoint(self, respond)
            queue = Queue(self, max_failures=1).push(endpoint.url)
            queue.send(*range(200))
            shown = queue.wait(ready=0, leased=0)
            self.assertEqual((shown["acked_total"], shown["failed"], shown["received"]), (200, 0, 200))
            tries = collections.Counter(endpoint.texts())
            self.assertEqual(max(tries.values()), 2)

    def test_a_message_that_breaks_the_connection_becomes_a_dead_letter(self) -> None:
        endpoint = Endpoint(self, lambda request: CLOSE if request.text == "bad" else 204)
        queue = Queue(self, max_failures=3).push(endpoint.url)
        queue.send(*range(50), "bad", *range(50))
        queue.wait(acked_total=100, parked=1, failed=3)
        self.assertIn("connection broken", queue.peek("parked")[0]["last_error"])
        self.assertLessEqual(endpoint.texts().count("bad"), 6)

    def test_a_connection_is_not_used_after_its_keep_alive_timeout(self) -> None:
        endpoint = Endpoint(self, lambda _: (200, {"Keep-Alive": "timeout=1, max=100"}, b""))
        queue = Queue(self).push(endpoint.url)
        queue.send("first")
        queue.wait(acked_total=1)
        queue.send({"body": "second", "delay": 1200})
        queue.wait(acked_total=2)
        self.assertEqual(endpoint.connections, 2)

    def test_a_refused_connection_costs_no_rate(self) -> None:
        endpoint = Endpoint(self, listen=False)
        queues = [Queue(self, rate_period=HOUR_MS, **{limit: 1}) for limit in ("rate", "group_rate")]
        for queue in queues:
            queue.push(endpoint.url).send(*[{"body": "x", "group": "g"}] * 2)
        until(lambda: all(queue.target().get("last_error") for queue in queues))
        endpoint.listen()
        for queue in queues:
            queue.wait(acked_total=1, ready=1)
        self.assertEqual(len(endpoint.requests), 2)


class BadMessages(unittest.TestCase):
    def test_a_few_probes_find_the_healthy_messages_between_bad_ones(self) -> None:
        endpoint = Endpoint(self, lambda request: 404 if request.text == "bad" else 204)
        queue = Queue(self, max_failures=3, retry_initial=HOUR_MS, retry_max=HOUR_MS, max_inflight=1)
        queue.send(*["bad"] * 20, *["ok"] * 100, *["bad"] * 20)
        queue.push(endpoint.url).wait(acked_total=100)
        self.assertLess(endpoint.texts().index("ok"), 12)

    def test_a_new_message_does_not_wait_for_a_probe_that_hangs(self) -> None:
        hangs, hanging, ended = threading.Event(), threading.Event(), threading.Event()
        self.addCleanup(ended.set)

        def respond(request: Request) -> int:
            if request.text == "bad" and hangs.is_set():
                hanging.set()
                ended.wait()
            return 404 if request.text == "bad" else 204

        queue = Queue(self, retry_initial=2000, retry_max=2000)
        queue.push(Endpoint(self, respond).url, timeout=HOUR_MS).send(*["bad"] * 5)
        until(lambda: queue.target()["holds"] >= 2)
        hangs.set()
        until(hanging.is_set)
        queue.send("ok")
        queue.wait(acked_total=1)
        until(lambda: queue.target()["state_name"] == "active")

    def test_exactly_the_bad_jobs_become_dead_letters(self) -> None:
        seed = int(os.environ.get("HOLDFAST_SEED", "41"))
        replay = f"replay: HOLDFAST_SEED={seed} tests/push/blame.py -k exactly"
        kinds = [(404, "^404"), (500, "^500"), (HANG, "^timeout: no response"), (CLOSE, "^connection broken")]
        bad = {str(job): kinds[n % 4] for n, job in enumerate(random.Random(seed).sample(range(1000), 20))}
        endpoint = Endpoint(self, lambda request: bad[request.text][0] if request.text in bad else 204)
        dead = Queue(self)
        queue = Queue(self, max_failures=3, dead_letter=dead.name).push(endpoint.url, timeout=2000)
        queue.send(*range(1000))
        shown = queue.wait(ready=0, leased=0, scheduled=0)
        self.assertEqual((shown["acked_total"], shown["dead_lettered"]), (980, 20), replay)
        letters = {letter["body"]: letter for letter in dead.peek("ready")}
        self.assertEqual(set(letters), set(bad), replay)
        for job, (_, reason) in bad.items():
            self.assertRegex(letters[job]["last_error"], reason, replay)


if __name__ == "__main__":
    unittest.main()
