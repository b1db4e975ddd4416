"""/v1/subscribe: its credit, its signs of life; and the names under which workers hold leases.

usage: see streams.sh
"""

import http.client
import json
import os
import queue as queues
import socket
import subprocess
import threading
import unittest
from urllib.parse import urlsplit

from support import PATIENCE

FIRST, SECOND, PROXY = (urlsplit(os.environ[name]).netloc for name in ("URL", "SECOND_URL", "PROXY_URL"))
TIMEOUT = PATIENCE


def request(path, body="", address=FIRST, headers=None, method="POST"):
    connection = http.client.HTTPConnection(address, timeout=TIMEOUT)
    try:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        text = response.read().decode()
        assert response.status < 300, (path, response.status, text)
        return text
    finally:
        connection.close()


def call(operation, address=SECOND, headers=None, **fields):
    """By default through the gateway that does not have the stream."""
    return json.loads(request("/v1/" + operation, json.dumps(fields), address, headers))


def run(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True, timeout=TIMEOUT).stdout


def holdfast(*arguments):
    return run(os.environ["HOLDFAST"], *arguments)


def cluster(*arguments):
    return run("deploy/local-cluster", *arguments, "--dir", os.environ["CLUSTER_DIR"]).strip()


def fill(queue, count, **attributes):
    call("queue-create", queue=queue, attributes={"lease": "10m", **attributes})
    if count:
        call("send", queue=queue, entries=[{"body": str(n)} for n in range(count)])
    return queue


def settle(kind, *messages, **entry):
    call(
        "settle", queue=messages[0]["queue"], kind=kind, entries=[{"receipt": m["receipt"], **entry} for m in messages]
    )


def holders(queue):
    return [m["consumer"] for m in call("peek", queue=queue, state="leased").get("messages", [])]


def subscribe(address=FIRST, headers=None, **fields):
    connection = http.client.HTTPConnection(address, timeout=TIMEOUT)
    connection.request("POST", "/v1/subscribe", json.dumps(fields), headers or {})
    sock = connection.sock
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return sock, response


class Stream:
    """Reads as fast as it can, so that only the credit holds messages back."""

    def __init__(self, test, **fields):
        self.sock, self.response = subscribe(**fields)
        self.messages = queues.Queue()
        self.reader = threading.Thread(target=self.read)
        self.reader.start()
        test.addCleanup(self.close)

    def read(self):
        try:
            for line in self.response:
                self.messages.put(json.loads(line))
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.messages.put(error)

    def take(self, count):
        messages = [self.messages.get(timeout=TIMEOUT) for _ in range(count)]
        assert all(isinstance(m, dict) and "receipt" in m for m in messages), messages
        return messages

    def close(self):
        if self.reader.is_alive():
            self.sock.shutdown(socket.SHUT_RDWR)
        self.reader.join()
        self.response.close()
        self.sock.close()


class Credit(unittest.TestCase):
    def assert_leased(self, queue, count):
        """A stream with credit left would claim before these commands have passed the log."""
        for _ in range(3):
            call("queue-set", queue=queue, attributes={"lease": "10m"})
        self.assertEqual(len(holders(queue)), count)

    def test_every_end_of_a_lease_returns_one_credit(self):
        queue = fill("ends", 60, retry_initial="1h")
        stream = Stream(self, queue=queue, credit=2)
        kept, message = stream.take(2)
        ends = {
            "ack": lambda m: settle("ack", m),
            "ack through the stream's gateway": lambda m: request(f"/v1/queues/{queue}/ack?receipt={m['receipt']}"),
            "ack by the CLI": lambda m: holdfast("ack", queue, m["receipt"]),
            "ack in a transaction": lambda m: call(
                "tx", items=[{"kind": "ack", "queue": queue, "settle": {"receipt": m["receipt"]}}]
            ),
            "fail": lambda m: settle("fail", m),
            "release": lambda m: settle("release", m),
            "reject": lambda m: settle("reject", m),
            "park": lambda m: settle("park", m),
            "reclaim": lambda m: call("reclaim", queue=queue, id=m["id"]),
            "revoke": lambda m: call("modify", queue=queue, kind="cancel", id=m["id"], revoke=True),
            "expiry of a shortened lease": lambda m: settle("extend", m, delay=1),
        }
        for name, end in ends.items():
            settle("extend", kept, delay="20m")  # which returns none
            self.assert_leased(queue, 2)
            end(message)
            (message,) = stream.take(1)
            self.assertTrue(stream.messages.empty(), name)
        call("queue-purge", queue=queue)
        call("send", queue=queue, entries=[{"body": "after"}] * 5)
        self.assertEqual([m["body"] for m in stream.take(2)], ["after"] * 2)
        self.assert_leased(queue, 2)

    def test_an_extended_lease_counts_beyond_its_first_deadline(self):
        queue = fill("extended", 0)
        stream = Stream(self, queue=queue, credit=2, lease="10s")
        call("send", queue=queue, entries=[{"body": "kept"}])
        (kept,) = stream.take(1)
        settle("extend", kept, delay="10m")
        call("send", queue=queue, entries=[{"body": "other"}] * 9)
        stream.take(2)  # the second comes when the first has expired, and so after the first deadline of `kept`
        for _ in range(5):
            self.assertLessEqual(len(holders(queue)), 2)

    def test_the_default_is_100(self):
        queue = fill("usual", 150)
        Stream(self, queue=queue).take(100)
        self.assertEqual(call("stats", queue=queue)["queue_infos"][0]["leased"], 100)

    def test_a_backlog_is_delivered_once_and_in_order(self):
        queue = fill("backlog", 250)
        stream = Stream(self, queue=queue, credit=25)
        bodies = []
        for _ in range(10):
            messages = stream.take(25)
            self.assertTrue(stream.messages.empty())
            bodies += [m["body"] for m in messages]
            settle("ack", *reversed(messages))
        self.assertEqual(bodies, [str(n) for n in range(250)])

    def test_it_holds_under_the_next_leader(self):
        full, idle = fill("full", 20), fill("idle", 1)
        streams = Stream(self, queue=full, credit=3), Stream(self, queue=idle, credit=3)
        messages = streams[0].take(3)
        streams[1].take(1)
        leader = cluster("leader")
        cluster("kill", leader)
        settle("ack", messages.pop())  # perhaps before the stream has found the next leader
        messages += streams[0].take(1)
        self.assert_leased(full, 3)
        call("send", queue=idle, entries=[{"body": "x"}] * 9)
        streams[1].take(2)
        self.assert_leased(idle, 3)
        settle("ack", *messages)
        streams[0].take(3)
        self.assert_leased(full, 3)
        cluster("start-node", leader)

    def test_leaving_releases_what_is_unsettled(self):
        queue = fill("leaving", 2)
        stream = Stream(self, queue=queue, credit=2)
        done, kept = stream.take(2)
        settle("ack", done)
        stream.close()
        (message,) = call("receive", queues=[queue], wait="20s")["messages"]
        self.assertEqual((message["id"], message.get("failures", 0)), (kept["id"], 0))


class SignsOfLife(unittest.TestCase):
    def check(self, queue, address):
        sock, response = subscribe(address, queue=fill(queue, 1))
        with sock, response:
            self.assertEqual(json.loads(response.readline())["body"], "0")
            self.assertEqual(response.read(1), b" ")
            call("send", queue=queue, entries=[{"body": "next"}])
            self.assertEqual(json.loads(b" " + response.readline())["body"], "next")

    def test_directly(self):
        self.check("quiet", FIRST)

    @unittest.skipUnless(PROXY, "nginx is not installed")
    def test_behind_nginx(self):
        self.check("proxied", PROXY)


class Consumers(unittest.TestCase):
    def check_two_workers(self, queue, receive):
        """Returns the name of the first worker."""
        fill(queue, 2)
        receive("hung")
        (hung,) = holders(queue)
        receive("healthy")
        (healthy,) = set(holders(queue)) - {hung}
        holdfast("reclaim", queue, "--consumer", hung)
        self.assertEqual(holders(queue), [healthy])
        return hung

    def test_receive(self):
        ways = {
            "named": (lambda who: call("receive", queues=["named"], consumer=who, filter="*"), "hung"),
            "route": (lambda who: request(f"/v1/queues/route/receive?consumer={who}%C3%A4"), "hungä"),
            "agent": (lambda who: call("receive", headers={"User-Agent": who}, queues=["agent"]), "127.0.0.1 hung"),
        }
        for queue, (receive, name) in ways.items():
            self.assertEqual(self.check_two_workers(queue, receive), name)

    def test_subscribe(self):
        Stream(self, queue=fill("streamed", 2), credit=1, consumer="one").take(1)
        Stream(self, queue="streamed", credit=1, headers={"User-Agent": "two"}).take(1)
        self.assertEqual(sorted(holders("streamed")), ["127.0.0.1 two", "one"])

    def test_sqs_with_agents_that_differ_only_at_their_end(self):
        def receive(who):
            agent = f"Boto3/1.35.0 {'md/long ' * 20}app/{who}"
            headers = {"User-Agent": agent, "X-Amz-Target": "AmazonSQS.ReceiveMessage"}
            request("/", '{"QueueUrl": "sqs"}', headers={**headers, "Content-Type": "application/x-amz-json-1.0"})

        self.assertRegex(self.check_two_workers("sqs", receive), r"^127\.0\.0\.1 Boto3/1\.35\.0 .*~[0-9a-f]{8}$")

    def test_mns(self):
        def receive(who):
            request("/queues/mns/messages", headers={"User-Agent": who, "x-mns-version": "2015-06-06"}, method="GET")

        self.assertEqual(self.check_two_workers("mns", receive), "127.0.0.1 hung")

    def test_beanstalkd(self):
        def reserve(who):
            sock = socket.create_connection(("127.0.0.1", urlsplit(os.environ["URL"]).port + 2), TIMEOUT)
            lines = sock.makefile("rb")
            self.addCleanup(sock.close)
            self.addCleanup(lines.close)
            ports[who] = sock.getsockname()[1]
            if who == "hung":
                sock.sendall(b"watch tube\r\nreserve\r\n")
            else:
                sock.sendall(b"use tube\r\npeek-ready\r\n")
                _, found, _ = (lines.readline() for _ in range(3))
                sock.sendall(b"use tube\r\nreserve-job %s\r\n" % found.split()[1])
            lines.readline()
            self.assertRegex(lines.readline(), b"^RESERVED")

        ports = {}
        self.assertEqual(self.check_two_workers("tube", reserve), f"127.0.0.1:{ports['hung']}")
        self.assertEqual(holders("tube"), [f"127.0.0.1:{ports['healthy']}"])

    def test_a_dead_letter_names_the_worker(self):
        queue = fill("failing", 1, max_failures=1, dead_letter=fill("failing-dead", 0))
        settle("fail", *call("receive", queues=[queue], consumer="worker-7")["messages"])
        (letter,) = call("peek", queue="failing-dead", state="ready")["messages"]
        self.assertEqual(letter["dead_letters"][0]["consumer"], "worker-7")


if __name__ == "__main__":
    unittest.main()
