#!/usr/bin/env python3
"""Push while endpoints, gateways and nodes fail, and while the target changes. Three nodes.

usage: HOLDFAST_BUILD=build tests/push/troubles.py [TEST...]

With HOLDFAST_LONG=1 the outages last for two minutes.
"""

import collections
import json
import os
import random
import resource
import subprocess
import threading
import time
import unittest

import rig
import support
from rig import HANG, Endpoint, Gateway, Queue, until


def setUpModule():
    rig.start_cluster(3)


def kill_leader(test):
    leader = support.local_cluster("leader")
    support.local_cluster("kill", leader)
    test.addCleanup(support.local_cluster, "start-node", leader)


def state(queue):
    return queue.target()["state_name"]


class Breaker(unittest.TestCase):
    def setUp(self):
        self.gateway = self.enterContext(Gateway())

    def test_an_outage_uses_up_no_tries(self):
        """One endpoint answers 503, one 502, and one refuses connections."""
        status = {"busy": 503, "proxy": 502}
        endpoints = [Endpoint(self, lambda _, name=name: status[name]) for name in status] + [
            Endpoint(self, listen=False)
        ]
        queues = [Queue(self, max_failures=3, retry_initial=1000) for _ in endpoints]
        for queue, endpoint in zip(queues, endpoints, strict=True):
            queue.send(*range(200))
            queue.push(endpoint.url)
        begun = time.monotonic()
        until(lambda: all(queue.target()["holds"] >= 3 for queue in queues[:2]))
        if os.environ.get("HOLDFAST_LONG"):
            time.sleep(begun + 120 - time.monotonic())
        self.assertRegex(queues[0].target()["last_error"], "^503")
        self.assertIn("connect", queues[2].target()["last_error"])
        # What was open or on its way when the hold began, and then one request for each hold.
        for endpoint in endpoints[:2]:
            self.assertLess(len(endpoint.requests), 100)
        self.assertLess(self.gateway.history(queues[2])["outcomes"]["unsent"], 50)
        status.update(busy=204, proxy=204)
        endpoints[2].listen()
        for queue in queues:
            queue.wait(acked_total=200, dead_lettered=0)
            until(lambda q=queue: state(q) == "active")
        self.assertEqual([queue.show()["failed"] for queue in queues[::2]], [0, 0])
        self.assertEqual({request.delivery for request in endpoints[2].requests}, {1})

    def test_the_cli_shows_that_an_endpoint_refuses_connections(self):
        def said(*words):
            return subprocess.run(["holdfast", *words, queue.name], check=True, capture_output=True, text=True)

        queue = Queue(self).push(Endpoint(self, listen=False).url)
        self.assertEqual(said("push", "list").stderr, "")
        queue.send("x")
        until(lambda: "is unreachable" in (text := said("explain").stdout) and "connect" in text)
        self.assertRegex(said("push", "list").stdout, f"{queue.name} +unreachable +0 ")
        self.assertNotIn("this line in FILE", said("push", "show").stdout)
        self.assertIn(f'holdfast_push_target_state{{queue="{queue.name}"}} 5\n', support.node_metrics())
        self.assertRegex(said("push", "list").stderr, f"warning: {queue.name}: an attempt failed at .*connect")
        self.assertIn("within a minute", said("push", "resume").stderr)
        queue.push(Endpoint(self).url).wait(acked_total=1)
        self.assertEqual(said("push", "list").stderr, "")

    def test_a_target_is_unreachable_only_while_no_gateway_can_connect(self):
        endpoint = Endpoint(self, listen=False)
        queue = Queue(self).push(endpoint.url)
        queue.send("x")
        until(lambda: state(queue) == "unreachable")
        with Gateway(f"* http://127.0.0.1:* proxy={Endpoint(self).url}\n"):
            queue.wait(acked_total=1)
            until(lambda: state(queue) == "active")
        until(lambda: state(queue) == "unreachable")
        endpoint.listen()
        queue.send("y")
        until(lambda: state(queue) == "active")

    def test_bad_messages_do_not_stop_good_ones(self):
        for status in (503, 500):
            endpoint = Endpoint(self, lambda request, s=status: s if request.text == "bad" else 204)
            queue = Queue(self, retry_initial=200)
            queue.send(*["bad"] * 20, *range(1000))
            queue.push(endpoint.url).wait(acked_total=1000)
            rig.call("push-remove", queue=queue.name)

    def test_five_times_410_stop_the_target(self):
        status = [410]
        queue = Queue(self, max_inflight=1, retry_initial=600_000, retry_max=600_000)
        endpoint = Endpoint(self, lambda _: status[0])
        queue.push(endpoint.url).send(*range(20))
        until(lambda: state(queue) == "stopped")
        self.assertEqual(queue.target()["last_error"], "5 times 410")
        queue.wait(leased=0, scheduled=5, ready=15)
        status[0] = 204
        rig.call("push-control", queue=queue.name, kind="resume")
        queue.wait(acked_total=15)

    def test_retry_after_sets_the_hold(self):
        queue = Queue(self).push(Endpoint(self, lambda _: (429, {"Retry-After": "900"}, b"")).url)
        queue.send(*range(5))
        until(lambda: state(queue) == "held")
        self.assertAlmostEqual(queue.target()["until"] / 1000, time.time() + 900, delta=100)

    def test_a_group_keeps_its_order_through_failures(self):
        self.enterContext(Gateway())
        draw, done = random.Random(31), collections.defaultdict(list)

        def respond(request):
            status = draw.choice([204, 204, 204, 500, 429])
            if status == 204:
                done[request.headers["Holdfast-Group"]].append(int(request.text))
            return status

        queue = Queue(self, retry_max=5).push(Endpoint(self, respond).url)
        queue.send(*({"body": str(n), "group": group} for group in "abcd" for n in range(50)))
        self.assertGreater(queue.wait(acked_total=200)["failed"], 0)
        self.assertEqual(done, {group: list(range(50)) for group in "abcd"})

    def test_a_long_group_does_not_take_the_leases_of_others(self):
        endpoint = Endpoint(self, lambda request: HANG if request.text == "long" else 204)
        queue = Queue(self)
        queue.send(*[{"body": "long", "group": "a"}] * 30, {"body": "other", "group": "b"})
        queue.push(endpoint.url, timeout=3_600_000).wait(acked_total=1, leased=1)
        self.gateway.kill()


class Changes(unittest.TestCase):
    def under_load(self, change):
        """Send messages named `before` until the change has returned, then 100 named `after`."""
        for _ in range(2):
            self.enterContext(Gateway())
        self.queue.send(*["before"] * 1000)
        self.endpoint.wait(100)
        change()
        self.queue.send(*["after"] * 100)
        self.queue.wait(acked_total=1100, failed=0)

    def setUp(self):
        self.endpoint = Endpoint(self, lambda _: time.sleep(0.01) or 204)
        self.queue = Queue(self).push(self.endpoint.url + "/old")

    def test_a_rotation_breaks_no_receiver(self):
        old = self.queue.key
        self.under_load(lambda: self.queue.push(rotate=True))
        self.assertEqual(len(self.endpoint.requests), 1100)
        for request in self.endpoint.requests:
            self.assertTrue(request.is_signed_by(old))
            self.assertTrue(request.text == "before" or request.is_signed_by(self.queue.key))
        self.assertFalse(self.endpoint.requests[0].is_signed_by(self.queue.key))

    def test_nothing_is_leased_for_an_old_url(self):
        leased = []
        self.under_load(lambda: leased.append(self.queue.push(self.endpoint.url + "/new").show()["received"]))
        seen = collections.Counter((request.text, request.path) for request in self.endpoint.requests)
        self.assertEqual((seen.total(), seen["after", "/new"]), (1100, 100))
        self.assertLessEqual(seen["before", "/old"], leased[0])

    def test_the_concurrency_follows_max_inflight(self):
        gateway = self.enterContext(Gateway())
        self.endpoint.respond = lambda _: HANG
        self.queue.push(timeout=3_600_000).send(*range(100))
        self.endpoint.wait(16)
        rig.call("queue-set", queue=self.queue.name, attributes={"max_inflight": 40})
        self.endpoint.wait(40)
        self.queue.wait(leased=40)
        gateway.kill()


class Failures(unittest.TestCase):
    def test_a_gateway_and_the_leader_are_killed(self):
        gateways = [self.enterContext(Gateway()) for _ in range(2)]
        going = threading.Event()
        endpoint = Endpoint(self, lambda _: (len(endpoint.requests) < 3000 or going.wait()) and 204)
        self.addCleanup(going.set)
        queue = Queue(self, lease=10_000, max_inflight=32).push(endpoint.url, timeout=3_600_000)
        for gateway in gateways:
            self.assertEqual(gateway.report(queue), "active")
        queue.send(*range(10_000))
        until(lambda: len(endpoint.requests) >= 3000 and endpoint.open == 32)
        histories = [gateway.history(queue) for gateway in gateways]
        self.assertTrue(all(history["outcomes"]["ack"] for history in histories))
        gateways[histories[1]["open"] > histories[0]["open"]].kill()
        going.set()
        endpoint.wait(5000)
        kill_leader(self)
        shown = queue.wait(acked_total=10_000)
        counts = collections.Counter(endpoint.texts())
        self.assertEqual(set(counts), {str(n) for n in range(10_000)})
        # The leases of the killed gateway expire. Others do only if the machine stalls.
        self.assertIn(counts.total() - 10_000, range(16, shown["failed"] + 1))
        self.assertLessEqual(shown["failed"], 64)
        self.assertEqual(endpoint.most_open, 32)

    def test_the_rate_holds_for_push_a_worker_and_sqs_across_a_failover(self):
        rate, count = 100, 600
        endpoint = Endpoint(self)
        queue = Queue(self, rate=rate, retain_acked="1h", max_inflight=64).push(endpoint.url)
        for _ in range(2):
            self.enterContext(Gateway()).report(queue)
        worker = subprocess.Popen(
            ["holdfast", "worker", queue.name, "--", "true"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        self.addCleanup(worker.wait)
        self.addCleanup(worker.terminate)
        by_sqs, ended = [], threading.Event()

        def sqs(action, **fields):
            headers = {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"}
            url = f"http://{rig.control.address}/000000000000/{queue.name}"
            return json.loads(rig.control.request("POST", "/", {"QueueUrl": url, **fields}, headers).text or "{}")

        def consume():
            while not ended.is_set():
                for message in sqs("ReceiveMessage", WaitTimeSeconds=1).get("Messages", []):
                    by_sqs.append(message)
                    sqs("DeleteMessage", ReceiptHandle=message["ReceiptHandle"])

        consumer = threading.Thread(target=consume)
        consumer.start()
        self.addCleanup(consumer.join)
        self.addCleanup(ended.set)
        queue.send(*range(count))
        until(lambda: queue.show()["acked_total"] >= count // 3)
        kill_leader(self)
        queue.wait(acked_total=count)
        self.assertTrue(by_sqs and endpoint.requests and len(by_sqs) + len(endpoint.requests) < count)

        stamps, page = [], {}
        while len(stamps) < count:
            page = rig.call(
                "peek", queue=queue.name, state="acked", limit=100, **{k: page[k] for k in page if k == "cursor"}
            )
            stamps += [message["first_received_at"] for message in page["messages"]]
        stamps.sort()
        for first in range(count):
            for last in range(first, count):
                self.assertLessEqual(last - first + 1, 1 + (stamps[last] - stamps[first] + 20) * rate / 1000)
        if support.TIMING:
            best_rate = max(50_000 / (b - a) for a, b in zip(stamps, stamps[50:], strict=False))  # in half a second
            self.assertGreaterEqual(best_rate, 0.95 * rate)

    def test_sigterm_finishes_what_it_can_and_releases_the_rest(self):
        stopping = threading.Event()
        endpoint = Endpoint(self, lambda request: HANG if request.text == "hangs" else stopping.wait() and 204)
        self.addCleanup(stopping.set)
        gateway = self.enterContext(Gateway())
        queue = Queue(self).push(endpoint.url, timeout=3_600_000)
        queue.send("hangs", "ends")
        endpoint.wait(2)
        begun = time.monotonic()
        gateway.process.terminate()
        until(lambda: "stopping" in gateway.log())
        queue.send("late")
        stopping.set()
        self.assertEqual(gateway.process.wait(support.PATIENCE), 0)
        self.assertGreaterEqual(time.monotonic() - begun, 9.9)
        queue.wait(acked_total=1, ready=2, failed=0)
        self.assertEqual({m["body"]: m["deliveries"] for m in queue.peek("ready")}, {"hangs": 1, "late": 0})

    def test_endpoints_that_hang_leave_room_for_others(self):
        """With 1,024 file descriptors the gateway may open 192 requests. The hanging targets want 320."""
        limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit[1], limit[1]))
        gateway = self.enterContext(Gateway(files=1024))
        hanging, good = Endpoint(self, lambda _: HANG), Endpoint(self)
        queues = [Queue(self).push(hanging.url, timeout=3_600_000) for _ in range(20)]
        for queue in queues:
            queue.send(*range(20))
        until(lambda: all(gateway.history(queue)["open"] >= 2 for queue in queues))
        other = Queue(self).push(good.url)
        other.send(*range(300))
        other.wait(acked_total=300)
        self.assertIn(hanging.most_open, range(144, 193))
        for queue in queues:
            until(lambda q=queue: q.show()["leased"] == gateway.history(q)["open"])
            self.assertEqual({message["deliveries"] for message in queue.peek("ready")}, {0})
        gateway.kill()

    def test_600_targets_share_a_few_connections(self):
        endpoint = Endpoint(self)
        queues = [Queue(self).push(endpoint.url) for _ in range(600)]
        gateway = self.enterContext(Gateway(files=1024))
        for queue in queues:
            queue.send(queue.name)
        until(lambda: set(endpoint.texts()) == {queue.name for queue in queues})
        self.assertLess(gateway.metric("cluster_clients"), 10)
        self.assertEqual(gateway.report(queues[-1]), "active")
        kill_leader(self)
        self.assertEqual(gateway.report(queues[-1]), "active")
        queues[0].send("after the failover")
        queues[0].wait(acked_total=2)


if __name__ == "__main__":
    unittest.main()
