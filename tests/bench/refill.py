"""Refill, backup and restore of a backlog that is larger than the nodes' memory.

usage: python3 tests/bench/refill.py [--gb 4] [--memory-mib 512] [--build build] [--dir DIR]

Three nodes on this machine are filled with messages of 10 KB. Under a steady load, a wiped follower is refilled: once
undisturbed, and once while the leader is killed twice, and once while the sender is. Then a backup is taken and
restored. Each step prints a line of JSON. The disk needs room for six times the backlog.

Each node gets a memory cgroup. Where none can be created, its files are dropped from the page cache before each step.
"""

import argparse
import base64
import contextlib
import json
import os
import re
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from peer.memory import MIB, MemoryLimit, empty_page_cache, major_faults

ROOT = Path(__file__).resolve().parents[2]
NODES = (1, 2, 3)
BODY_BYTES = 10_000
PATIENCE_S = 3600


class Cluster(contextlib.ExitStack):
    """Everything that it starts ends with the `with` block."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        super().__init__()
        self.options, self.folder = options, folder
        self.limits = {node: MemoryLimit(options.memory_mib) for node in NODES}
        self.addresses = ""
        self.load: subprocess.Popen[bytes] | None = None

    def command(self, *words: object) -> list[str]:
        return [str(word) for word in (ROOT / "deploy/local-cluster", *words, "--dir", self.folder)]

    def control(self, *words: object) -> str:
        return subprocess.run(self.command(*words), check=True, stdout=subprocess.PIPE, text=True).stdout.strip()

    def cli(self, *words: object) -> list[str]:
        return [str(word) for word in (self.options.build / "holdfast", "--cluster", self.addresses, *words)]

    def enter_cgroup(self, node: int) -> Callable[[], None]:
        return lambda: self.limits[node].add([os.getpid()])

    def start(self) -> None:
        for limit in self.limits.values():
            self.callback(limit.close)
        self.callback(self.control, "stop")
        self.callback(self.stop_load)
        self.control("start", "--build", self.options.build, "--base-port", self.options.base_port)
        self.addresses = self.control("addresses")
        for node in NODES:
            self.limits[node].add([self.pid(node)])

    def start_node(self, node: int) -> None:
        command = self.command("start-node", node)
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL, preexec_fn=self.enter_cgroup(node))

    def pid(self, node: int) -> int:
        return int((self.folder / f"n{node}/pid").read_text())

    def http(self, node: int, path: str) -> str:
        """Empty if the node does not answer with 200."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        url = f"http://127.0.0.1:{self.options.base_port + 10 * node + 2}{path}"
        with contextlib.suppress(OSError), opener.open(url, timeout=10) as response:
            return str(response.read().decode())
        return ""

    def metric(self, node: int, name: str) -> float:
        found = re.search(rf"^holdfast_{name} (\S+)", self.http(node, "/metrics"), re.MULTILINE)
        return float(found[1]) if found else 0

    def votes(self, node: int) -> bool:
        status = subprocess.run(self.cli("--json", "cluster", "status"), capture_output=True, text=True, check=False)
        rows = [json.loads(line) for line in status.stdout.splitlines()]
        return any(row.get("id") == node and row.get("role") == "voter" for row in rows)

    def fill(self) -> None:
        subprocess.run(self.cli("queue", "create", "backlog"), check=True, stdout=subprocess.DEVNULL)
        command = self.cli("send", "backlog", "--lines", "--timeout", "120s")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as sender:
            assert sender.stdin is not None
            for _ in range(int(self.options.gb * 1e9) // BODY_BYTES):
                sender.stdin.write(base64.b64encode(os.urandom(BODY_BYTES * 3 // 4)) + b"\n")
        if sender.returncode != 0:
            raise SystemExit("the backlog could not be sent")

    def keep_load(self) -> None:
        if self.options.rate > 0 and (self.load is None or self.load.poll() is not None):
            command = self.cli("bench", "--rate", self.options.rate, "--size", BODY_BYTES, "--duration", "1h")
            self.load = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop_load(self) -> None:
        if self.load is not None:
            self.load.kill()
            self.load.wait()

    def cool(self) -> None:
        """Without cgroups. The nodes must stop for it, because mapped pages cannot be dropped."""
        if not self.limits[1].works:
            self.control("stop")
            empty_page_cache(self.folder)
            self.control("start")


class Meter:
    """What the nodes do from now on, summed over their restarts."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.began = cluster, time.monotonic()
        self.first: dict[int, tuple[float, int]] = {}
        self.last: dict[int, tuple[float, int]] = {}
        self.memory = 0
        self.sample()
        self.first = dict(self.last)

    def sample(self) -> None:
        if time.monotonic() - self.began > PATIENCE_S:
            raise SystemExit("the step does not end")
        for node in NODES:
            with contextlib.suppress(OSError):
                pid = self.cluster.pid(node)
                sent = max(self.cluster.metric(node, "refill_sent_bytes_total"), self.last.get(pid, (0, 0))[0])
                self.last[pid] = (sent, major_faults(pid))
                self.memory = max(self.memory, anonymous_bytes(pid))

    def sum(self, which: int) -> float:
        return sum(last[which] - self.first.get(pid, (0, 0))[which] for pid, last in self.last.items())

    def report(self, step: str, **more: object) -> None:
        self.sample()
        report(self.cluster, step, time.monotonic() - self.began, self.sum(1), self.memory, **more)


def anonymous_bytes(pid: int) -> int:
    found = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) * 1024 if found else 0


def report(cluster: Cluster, step: str, seconds: float, faults: float, memory: int, **more: object) -> None:
    figures = {
        "step": step,
        "seconds": round(seconds, 1),
        "major_faults_per_mib": round(faults / (cluster.options.gb * 1e9 / MIB), 2),
        "peak_anonymous_mib": memory // MIB,
        "cgroup": cluster.limits[1].works,
    }
    print(json.dumps(figures | more), flush=True)


def refill(cluster: Cluster, victim: str) -> None:
    """`victim` is killed at a third and at two thirds: "leader", "sender" or "nobody"."""
    backlog = cluster.options.gb * 1e9
    cluster.cool()
    cluster.keep_load()
    node = next(node for node in NODES if node != int(cluster.control("leader")))
    others = [other for other in NODES if other != node]
    cluster.control("kill", node)
    cluster.control("wipe", node)
    meter = Meter(cluster)
    cluster.start_node(node)
    kills_at = [] if victim == "nobody" else [backlog / 3, backlog * 2 / 3]
    kills = 0
    sent = {other: cluster.metric(other, "refill_sent_bytes_total") for other in others}
    while cluster.metric(node, "store_bytes") < backlog or not cluster.votes(node):
        time.sleep(0.1)
        cluster.keep_load()
        meter.sample()
        before, sent = sent, {other: cluster.metric(other, "refill_sent_bytes_total") for other in others}
        senders = [other for other in others if sent[other] > before[other]]
        if senders and kills < len(kills_at) and cluster.metric(node, "refill_received_bytes") > kills_at[kills]:
            try:
                killed = senders[0] if victim == "sender" else int(cluster.control("leader"))
            except subprocess.CalledProcessError:
                continue  # The election after the previous kill has not ended.
            meter.sample()
            cluster.control("kill", killed)
            cluster.start_node(killed)
            kills += 1
    # The receiver's count includes the log, and misses nothing that a killed sender had sent.
    received = cluster.metric(node, "peer_received_bytes_total")
    meter.report(
        "refill" if victim == "nobody" else f"refill, {victim} killed",
        kills=kills,
        sent_bytes=int(meter.sum(0)),
        sent_per_backlog=round(meter.sum(0) / backlog, 3),
        received_with_log_per_backlog=round(received / backlog, 3),
    )


def backup(cluster: Cluster, file: Path) -> None:
    cluster.cool()
    meter = Meter(cluster)
    with subprocess.Popen(cluster.cli("cluster", "backup", file), stdout=subprocess.DEVNULL) as client:
        while client.poll() is None:
            meter.sample()
            time.sleep(0.1)
    if client.returncode != 0:
        raise SystemExit("the backup failed")
    meter.report("backup", file_bytes=file.stat().st_size)


def restore(cluster: Cluster, file: Path) -> None:
    cluster.control("stop")
    cluster.control("wipe", 1)
    empty_page_cache(file.parent)
    command = [cluster.options.build / "holdfastd", "--restore", file, "--data", file.parent / "restored"]
    began, memory = time.monotonic(), 0
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, preexec_fn=cluster.enter_cgroup(1)) as process:
        # Not reaped yet, so that its counters can still be read.
        while os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is None:
            memory = max(memory, anonymous_bytes(process.pid))
            time.sleep(0.05)
        faults = major_faults(process.pid)
    if process.returncode != 0:
        raise SystemExit("the restore failed")
    report(cluster, "restore", time.monotonic() - began, faults, memory)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gb", type=float, default=4, help="size of the backlog's bodies (default: 4)")
    parser.add_argument("--memory-mib", type=int, default=512, help="per node, with its page cache (default: 512)")
    parser.add_argument("--rate", type=int, default=500, help="messages per second of the load (default: 500)")
    parser.add_argument("--build", type=lambda text: Path(text).resolve(), default=ROOT / "build")
    parser.add_argument("--dir", type=Path, default=ROOT / "build", help="on the disk to measure (default: build)")
    parser.add_argument("--base-port", type=int, default=7400)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="refill-", dir=options.dir.resolve()) as folder:
        file = Path(folder) / "backup"
        with Cluster(options, Path(folder) / "cluster") as cluster:
            cluster.start()
            cluster.fill()
            for victim in ("nobody", "leader", "sender"):
                refill(cluster, victim)
            cluster.stop_load()
            backup(cluster, file)
            restore(cluster, file)


if __name__ == "__main__":
    main()
