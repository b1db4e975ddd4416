"""Clusters of Holdfast and of etcd on loopback, whose syncs, reads, CPU and links can be slowed down."""

import asyncio
import base64
import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
import urllib.error
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any, Self

import holdfast_client
from support import BUILD, OPENER, PATIENCE, free_address, until

SENDS_PER_SECOND = 50
BODY = b"m" * 1000
Reader, Writer = asyncio.StreamReader, asyncio.StreamWriter


def fetch(address: str, path: str, body: object = None, timeout: float = 5) -> tuple[int, str]:
    """The status is 0 without a response."""
    try:
        with OPENER.open(f"http://{address}{path}", None if body is None else json.dumps(body).encode(), timeout) as r:
            return r.status, r.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError:
        return 0, ""


class System:
    """A cluster with default options. Nodes are numbered from 1. Only a `relayed` one can have slow links."""

    def __init__(self, count: int = 3, relayed: bool = False) -> None:
        self.nodes = range(1, count + 1)
        self.stack = contextlib.ExitStack()
        self.folder = Path(self.stack.enter_context(tempfile.TemporaryDirectory()))
        free: set[str] = set()
        while len(free) < 4 * count:
            free.add(free_address())
        self.client, self.peer, self.http, relays = ({n: free.pop() for n in self.nodes} for _ in range(4))
        self.dialled = relays if relayed else self.peer
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.link_delays: dict[int, float] = {}
        self.ended = threading.Event()
        self.latencies: list[tuple[float, Future[float]]] = []

    def command(self, node: int) -> list[str]:
        raise NotImplementedError

    def view(self, node: int) -> tuple[bool, int]:
        """Whether the node leads, and its term."""
        raise NotImplementedError

    def send(self) -> bool:
        raise NotImplementedError

    def connect(self) -> None:
        until(self.send, "the first send")

    def __enter__(self) -> Self:
        try:
            if self.dialled is not self.peer:
                self.background(lambda: asyncio.run(self.relay()))
            for node in self.nodes:
                self.start(node)
            self.leader()
            self.connect()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for node in list(self.processes):
            self.kill(node)
        self.stack.close()

    def background(self, work: Any) -> None:
        thread = threading.Thread(target=work)
        thread.start()
        self.stack.callback(thread.join)

    def start(self, node: int) -> None:
        program, *words = self.command(node)
        environment = {"PATH": os.environ["PATH"], "SLOW_SYNC_PROGRAM": program, "SLOW_SYNC_DIR": str(self.folder)}
        with open(self.folder / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen([BUILD / "slow_sync", *words], env=environment, stderr=log)

    def kill(self, node: int, how: int = signal.SIGKILL) -> None:
        process = self.processes.pop(node)
        process.send_signal(how)
        process.wait(PATIENCE)

    def leader(self) -> int:
        return int(until(lambda: next((n for n in self.processes if self.view(n)[0]), 0), "a leader", interval=0.1))

    def follower(self) -> int:
        return self.leader() % len(self.nodes) + 1

    def term(self) -> int:
        return max(self.view(node)[1] for node in self.processes)

    def logs(self) -> str:
        return "".join((self.folder / f"{node}.log").read_text()[-3000:] for node in self.nodes)

    def memory_mib(self) -> int:
        """Of the largest node, without mapped files."""
        text = "".join(Path(f"/proc/{p.pid}/status").read_text() for p in self.processes.values())
        return max(map(int, re.findall(r"RssAnon:\s*(\d+)", text))) >> 10

    def seconds_to_send(self, since: float, limit: float = 60) -> float:
        while not self.send() and time.monotonic() - since < limit and not self.ended.wait(0.02):
            pass
        return time.monotonic() - since

    def start_load(self) -> None:
        """Sends begin at a fixed rate, however long earlier ones take."""

        def run() -> None:
            with ThreadPoolExecutor(100) as pool:
                while not self.ended.wait(1 / SENDS_PER_SECOND):
                    self.latencies.append((time.monotonic(), pool.submit(self.seconds_to_send, time.monotonic())))
                pool.shutdown(wait=False, cancel_futures=True)

        self.background(run)

    def p99_ms(self, seconds: float) -> int:
        start = time.monotonic()
        time.sleep(seconds)
        values = sorted(result.result() for began, result in list(self.latencies) if began >= start)
        return round(1000 * values[len(values) * 99 // 100])

    def slow_syncs(self, node: int, ms: int = 150) -> None:
        (self.folder / f"sync-delay.{self.processes[node].pid}").write_text(str(ms))

    def slow_cpu(self, node: int) -> None:
        """The process runs for 10 ms in every 200."""
        process = self.processes[node]

        def run() -> None:
            while not self.ended.wait(0.01):
                process.send_signal(signal.SIGSTOP)
                time.sleep(0.19)
                process.send_signal(signal.SIGCONT)

        self.background(run)

    def slow_links(self, node: int) -> None:
        self.link_delays[node] = 0.05

    @contextlib.contextmanager
    def slow_reads(self, node: int) -> Iterator[None]:
        """Cap the node's reads at 1 MB/s, in a cgroup below that of this process. Raises OSError without one."""
        groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        parent = Path("/sys/fs/cgroup" + ("/blkio" + groups["blkio"] if "blkio" in groups else groups[""]))
        name, key = ("blkio.throttle.read_bps_device", "") if "blkio" in groups else ("io.max", "rbps=")
        device = self.folder.stat().st_dev
        group = parent / f"holdfast-slow-{os.getpid()}"
        group.mkdir()
        try:
            (group / name).write_text(f"{os.major(device)}:{os.minor(device)} {key}1000000")
            (group / "cgroup.procs").write_text(str(self.processes[node].pid))
            yield
        finally:
            self.kill(node)
            group.rmdir()

    async def relay(self) -> None:
        async def copy(source: Reader, target: Writer, ends: set[int]) -> None:
            later = asyncio.get_running_loop().call_later
            with contextlib.suppress(OSError):
                while data := await source.read(65536):
                    delay = max(self.link_delays.get(node, 0) for node in ends)
                    later(delay, lambda piece: target.is_closing() or target.write(piece), data)

        async def serve(reader: Reader, writer: Writer) -> None:
            port, origin = (writer.get_extra_info(side)[1] for side in ("sockname", "peername"))
            node = next(n for n in self.nodes if self.dialled[n].endswith(f":{port}"))
            with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
                back, forth = await asyncio.open_connection(*self.peer[node].split(":"))
                with contextlib.closing(forth):
                    ends = {node, *self.owners(origin)}
                    copies = map(asyncio.create_task, (copy(reader, forth, ends), copy(back, writer, ends)))
                    await asyncio.wait(list(copies), return_when=asyncio.FIRST_COMPLETED)

        servers = [await asyncio.start_server(serve, *self.dialled[node].split(":")) for node in self.nodes]
        await asyncio.to_thread(self.ended.wait)
        for server in servers:
            server.close()

    def owners(self, port: int) -> Iterator[int]:
        """The node that has a socket on this local port."""
        rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines())
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        for node, process in list(self.processes.items()):
            for descriptor in Path(f"/proc/{process.pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(descriptor) in sockets:
                        yield node


class Holdfast(System):
    body = BODY

    def command(self, node: int) -> list[str]:
        peers = ",".join(f"{n}@{self.dialled[n]}" for n in self.nodes)
        words = f"""--node-id {node} --listen {self.client[node]} --peer-listen {self.peer[node]}
            --http-listen {self.http[node]} --peers {peers} --bootstrap"""
        return [str(BUILD / "holdfastd"), "--data", str(self.folder / str(node)), *words.split()]

    def view(self, node: int) -> tuple[bool, int]:
        code, text = fetch(self.http[node], "/api/status")
        status = json.loads(text) if code == 200 else {}
        return status.get("state") == "leader", status.get("term", 0)

    def connect(self) -> None:
        self.library = holdfast_client.Client(",".join(self.client.values()))
        self.queue = self.library.queue("q")
        self.queue.ensure()
        super().connect()

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        if hasattr(self, "library"):
            self.library.close()
        super().__exit__()

    def send(self) -> bool:
        try:
            self.queue.send(self.body)
        except holdfast_client.HoldfastError:
            return False
        return True

    def cli(self, line: str) -> subprocess.CompletedProcess[str]:
        command = [BUILD / "holdfast", "--cluster", ",".join(self.client.values()), *line.split()]
        return subprocess.run(command, capture_output=True, text=True, check=False)


class Etcd(System):
    target = 1  # The node that gets the requests.

    def command(self, node: int) -> list[str]:
        peers = ",".join(f"n{n}=http://{self.dialled[n]}" for n in self.nodes)
        words = f"""--name n{node} --initial-cluster {peers} --listen-peer-urls http://{self.peer[node]}
            --initial-advertise-peer-urls http://{self.dialled[node]} --listen-client-urls http://{self.client[node]}
            --advertise-client-urls http://{self.client[node]}"""
        return ["etcd", "--data-dir", str(self.folder / str(node)), *words.split()]

    def view(self, node: int) -> tuple[bool, int]:
        code, text = fetch(self.client[node], "/v3/maintenance/status", {})
        if code != 200:
            return False, 0
        status = json.loads(text)
        return status.get("leader") == status["header"]["member_id"], int(status["raftTerm"])

    def connect(self) -> None:
        self.target = self.leader()
        super().connect()

    def send(self) -> bool:
        if self.target not in self.processes:  # A follower would forward to the dead leader, and wait.
            self.target = next((n for n in list(self.processes) if self.view(n)[0]), self.target)
        put = {"key": "cQ==", "value": base64.b64encode(BODY).decode()}
        return fetch(self.client[self.target], "/v3/kv/put", put, 10)[0] == 200
