#!/usr/bin/env python3
"""`holdfast bench` makes the load that its flags describe, cleans up, and prints a summary on a terminal.

usage: HOLDFAST_BUILD=build tests/cluster/bench_shapes.py [TEST...]
"""

import base64
import contextlib
import json
import os
import pty
import re
import signal
import subprocess
import sys
import unittest
import zlib
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import BUILD, OPENER, PATIENCE, enter_temporary_folder, start_cluster, until


def setUpModule():
    """One node with TLS, so that every connection of every shape needs the TLS flags."""
    enter_temporary_folder()
    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test -keyout key.pem"
    certificate += " -addext subjectAltName=IP:127.0.0.1 -out cert.pem"
    subprocess.run(["openssl", *certificate.split()], check=True, capture_output=True)
    Path("programs").mkdir()
    for program in ("holdfast", "holdfastd"):  # no gateway
        Path("programs", program).symlink_to(BUILD / program)
    tls = ["--tls-cert", Path("cert.pem").resolve(), "--tls-key", Path("key.pem").resolve()]
    start_cluster("--nodes", "1", "--", *tls, programs="programs")


def command(line):
    return [BUILD / "holdfast", *line.split(), "--tls-ca", "cert.pem", "--timeout", f"{PATIENCE}s"]


def rows(line):
    return [json.loads(row) for row in subprocess.check_output(command(line + " --json")).splitlines()]


def http_address():
    host, port = os.environ["HOLDFAST_CLUSTER"].split(":")
    return f"{host}:{int(port) + 2}"


def commands_logged():
    with OPENER.open(f"http://{http_address()}/metrics", timeout=PATIENCE) as page:
        return int(re.search(rb"^holdfast_log_commands_total\S* (\d+)", page.read(), re.M)[1])


@contextlib.contextmanager
def running(flags):
    def default_interrupt():
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell ignores it for background jobs

    line = command(f"bench --duration 1h {flags}")
    with subprocess.Popen(line, stdout=subprocess.PIPE, preexec_fn=default_interrupt) as bench:
        try:
            yield bench
        finally:
            bench.kill()


def at_terminal(flags):
    screen, terminal = pty.openpty()
    shown = b""
    with subprocess.Popen(command(f"bench --duration 100ms {flags}"), stdout=terminal) as bench:
        os.close(terminal)
        with open(screen, "rb", buffering=0) as reader, contextlib.suppress(OSError):  # EIO is the end
            while more := reader.read(4096):
                shown += more
    assert bench.returncode == 0, shown
    return shown.decode().replace("\r\n", "\n")


class Bench(unittest.TestCase):
    def tearDown(self):
        for queue in rows("stats"):
            rows(f"queue delete {queue['queue']} --force")

    def bench(self, flags):
        result = json.loads(subprocess.check_output(command(f"bench --duration 200ms {flags}")))
        self.assertGreater(result["sent"], 0)
        self.assertEqual((result["acked"], result["errors"]), (result["sent"], 0))
        self.assertEqual(rows("stats"), [])
        return result

    def test_a_message_is_three_commands_with_any_number_of_queues(self):
        for queues in (1, 40):
            before = commands_logged()
            result = self.bench(f"--queues {queues}")
            others = commands_logged() - before - 3 * result["sent"]
            # Each queue is created, deleted and perhaps swept; each connection opens and closes a session.
            self.assertIn(others, range(2 * queues, 3 * queues + 50))
            self.assertEqual((result["queues"], result["window"]), (queues, 256))
            self.assertEqual(result["round_trip_us"]["count"], result["sent"])

    def test_workers_ack_every_message_without_receive_requests(self):
        result = self.bench("--batch 1 --inflight 64 --slots 8")
        self.assertEqual((result["slots"], result["acked"]), (8, result["sent"]))
        self.assertEqual(result["receive_us"]["count"], 0)

    def test_large_receives_leave_sends_and_acks_single(self):
        result = self.bench("--batch 1 --inflight 64 --receive 64 --consumers 1")
        self.assertEqual([result[f"{call}_us"]["count"] for call in ("send", "ack")], [result["sent"]] * 2)
        self.assertLess(result["receive_us"]["count"], result["sent"] / 2)

    def test_a_schedule_is_probed_and_deleted(self):
        for flags, counted in (("--queues 3 --keys", True), ("--topic --spread 10m", False)):
            result = json.loads(subprocess.check_output(command(f"bench --scenario schedule --count 2560 {flags}")))
            self.assertEqual([step["scheduled"] for step in result["steps"]], [2560])
            self.assertEqual([result[f"{probe}_us"]["count"] for probe in ("reschedule", "cancel", "list")], [5] * 3)
            self.assertEqual("count_us" in result, counted)
            self.assertEqual(rows("stats") + rows("topic list"), [])

    def test_all_queues_are_used_and_an_interrupt_deletes_them(self):
        with running("--queues 20 --connections 12 --inflight 1") as bench:
            until(lambda: sum(queue["acked_total"] > 0 for queue in rows("stats")) == 20)
            self.assertEqual(sum(row.get("name") == "bench round trips" for row in rows("connection list")), 12)
            bench.send_signal(signal.SIGINT)
            result = json.loads(bench.communicate(timeout=PATIENCE)[0])
        self.assertEqual(bench.returncode, -signal.SIGINT)
        self.assertEqual(result["acked"], result["sent"])
        self.assertEqual(rows("stats"), [])

    def test_the_window_bounds_random_bodies_in_groups(self):
        with running("--window 48 --batch 4 --groups 3 --size 1000"):
            name = until(lambda: rows("stats"))[0]["queue"]
            rows(f"queue pause {name} --mode receive")

            def full():
                queue = rows(f"stats {name}")[0]
                self.assertLessEqual(queue["ready"] + queue["leased"], 48)
                return queue["leased"] == 0 and queue["ready"] > 44

            until(full)
            messages = rows(f"peek {name} --limit 100")
            self.assertTrue(full())
        bodies = b"".join(base64.b64decode(message["body_base64"]) for message in messages)
        self.assertEqual(len(bodies), 1000 * len(messages))
        self.assertGreater(len(zlib.compress(bodies)), 0.95 * len(bodies))
        self.assertIn(len({message["group"] for message in messages}), (2, 3))

    def test_the_default_batch_fits_large_bodies(self):
        self.assertEqual(self.bench("--size 262144 --window 8")["batch"], 4)

    def test_sizes_have_units_and_may_exceed_the_default_limit(self):
        self.assertEqual(self.bench("--size 64KiB --window 8")["size"], 65536)
        self.assertEqual(self.bench("--size 1MiB --window 2")["size"], 1 << 20)
        self.assertEqual(self.bench("--size 300k --queues 2 --window 4")["errors"], 0)

    def test_round_trips_of_batches_in_groups_end(self):
        self.bench("--queues 3 --groups 2 --batch 5 --window 40")

    def test_a_terminal_gets_a_summary(self):
        shown = at_terminal(f"--queues 2 --size 1024 --http {http_address()}")
        for line in (
            r"Queues +2",
            r"Body size +1,024 bytes",
            r"Throughput +[\d,]+ messages/s",
            r"Errors +0",
            r"From send to ack( +\d+\.\d\d){4}",
            r"CPU time +\d+\.\d microseconds",
        ):
            self.assertRegex(shown, f"(?m)^{line}$")
        self.assertRegex(at_terminal("--scenario latency"), r"(?m)^Send( +\d+\.\d\d){4}$")

    def test_a_terminal_gets_json_on_request(self):
        self.assertEqual(json.loads(at_terminal("--scenario latency --json"))["scenario"], "latency")


if __name__ == "__main__":
    unittest.main()
