"""Receives that wait over HTTP: what they cost a gateway, and what other calls notice of them.

usage: HOLDFAST_BUILD=build python3 tests/bench/waiting.py [RECEIVES] [SECONDS] [api|sqs|mns]
       (HOLDFAST_BASE_PORT chooses the ports of the cluster)

It starts three nodes and a gateway, and prints a line of JSON: memory and CPU of the gateway while nothing but waiting
goes on, and the latency of sends before and meanwhile, each over SECONDS.
"""

import http.client
import json
import os
import re
import resource
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def cluster(folder, command, *flags):
    command = [ROOT / "deploy/local-cluster", command, "--dir", folder, *flags]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def memory(pid):
    """Bytes that are the process's own."""
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) * 1024


def cpu(pid):
    """Seconds."""
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


class Gateway:
    def __init__(self, url, pid):
        self.host, self.pid = url.removeprefix("http://"), pid
        self.connection = http.client.HTTPConnection(self.host)

    def call(self, operation, **fields):
        self.connection.request("POST", "/v1/" + operation, json.dumps(fields))
        answer = self.connection.getresponse()
        text = answer.read()
        assert answer.status == 200, text

    def waiting(self):
        self.connection.request("GET", "/metrics")
        text = self.connection.getresponse().read().decode()
        return int(float(re.search(r"^holdfast_gateway_receives_waiting (\S+)", text, re.MULTILINE)[1]))

    def receive_request(self, door):
        """A receive that waits as long as this door allows."""
        line, header, fields = {
            "api": ("POST /v1/receive", "Accept: */*", {"queues": ["crowd"], "wait": "1m"}),
            "mns": ("GET /queues/crowd/messages?waitseconds=30", "x-mns-version: 2015-06-06", None),
            "sqs": (
                "POST /",
                "X-Amz-Target: AmazonSQS.ReceiveMessage",
                {
                    "QueueUrl": f"http://{self.host}/000000000000/crowd",
                    "AttributeNames": ["All"],
                    "MessageAttributeNames": ["All"],
                    "MaxNumberOfMessages": 10,
                    "WaitTimeSeconds": 20,
                },
            ),
        }[door]
        body = json.dumps(fields) if fields else ""
        return f"{line} HTTP/1.1\r\nHost: {self.host}\r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

    def wait_for(self, count, door):
        """Their sockets. Each has had a request before, as those of real programs have."""
        host, port = self.host.split(":")
        request = self.receive_request(door)
        sockets = []
        for _ in range(count):
            sockets.append(socket.create_connection((host, int(port))))
            sockets[-1].sendall(b"GET /healthz HTTP/1.1\r\nHost: bench\r\n\r\n")
            sockets[-1].recv(4096)
            sockets[-1].sendall(request)
        end = time.monotonic() + 20
        while self.waiting() < count:
            assert time.monotonic() < end, "the first receives ended before the last began"
            time.sleep(0.1)
        return sockets

    def latencies(self, seconds):
        """Of sends, one after the other: p50 and p99 in microseconds."""
        taken = []
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            begun = time.perf_counter()
            self.call("send", queue="other", entries=[{"body": "x"}])
            taken.append(time.perf_counter() - begun)
        taken.sort()
        return [round(taken[int(len(taken) * part)] * 1e6) for part in (0.5, 0.99)]


def main(count=10000, seconds=5.0, door="api"):
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with tempfile.TemporaryDirectory() as folder:
        folder += "/cluster"
        try:
            build = (ROOT / os.environ.get("HOLDFAST_BUILD", "build")).resolve()
            ports = ["--base-port", os.environ["HOLDFAST_BASE_PORT"]] if "HOLDFAST_BASE_PORT" in os.environ else []
            cluster(folder, "start", "--build", build, *ports)
            pid = int(Path(folder, "gateway/pid").read_text())
            gateway = Gateway(cluster(folder, "gateway"), pid)
            for queue in ("crowd", "other"):
                gateway.call("queue-create", queue=queue)
            alone = gateway.latencies(seconds)
            bytes_before = memory(pid)
            sockets = gateway.wait_for(count, door)
            grown, cpu_before = memory(pid) - bytes_before, cpu(pid)
            time.sleep(seconds)  # nothing but waiting
            busy = (cpu(pid) - cpu_before) / seconds
            meanwhile = gateway.latencies(seconds)
            result = {
                "scenario": "waiting",
                "door": door,
                "receives": len(sockets),
                "waiting_at_end": gateway.waiting(),
                "memory_mib": round(grown / 2**20, 1),
                "core_percent": round(busy * 100, 2),
                "send_us": dict(zip(("p50", "p99"), alone)),
                "send_us_meanwhile": dict(zip(("p50", "p99"), meanwhile)),
            }
            print(json.dumps(result))
        finally:
            cluster(folder, "stop")


if __name__ == "__main__":
    main(*(kind(given) for kind, given in zip((int, float, str), sys.argv[1:])))
