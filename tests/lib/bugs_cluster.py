"""A cluster whose nodes are restarted as systemd does it, and an operator who follows its advice."""

import contextlib
import dataclasses
import json
import os
import random
import re
import subprocess
import tempfile
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from support import BUILD, OPENER, PATIENCE, ROOT, TIMING, Gateway, authorization, until

BUGGY = BUILD / "holdfastd_buggy"
CORRECTED = BUILD / "holdfastd"
ADVICE = "Run 'holdfast cluster recover'"
WAITS = "does not do that by itself"
BY_HAND = ("--auto-recover", "no")
UNIT = dict(re.findall(r"^(\w+)=(\d+)$", (ROOT / "deploy/holdfastd.service").read_text(), re.MULTILINE))
AVOIDED = re.compile(r"before this start, (.*?) \(near entry \d+\) failed at (\S+): (.*?)\. The failing work")
FAILURE = re.compile(r"entry (\d+), command (\d+) \((\w+)(?: o[nf] (.*?))?\) failed at (\S+): (.*)")


def cli(line: str, program: Path = BUILD / "holdfast", **how: object) -> subprocess.CompletedProcess:
    return subprocess.run([program, *line.split()], capture_output=True, text=True, timeout=PATIENCE, **how)


def await_status(pattern: str) -> None:
    """One call is not enough, because the status omits what a node does not report in time."""
    until(lambda: re.search(pattern, cli("cluster status").stdout), f"{pattern!r} in the status", interval=0.25)


class Node:
    def __init__(self, number: int, host: str, port: int) -> None:
        self.number = number
        self.address, self.peer_address, self.http_address = (f"{host}:{port + i}" for i in range(3))
        self.folder = Path(f"n{number}").resolve()
        self.data = self.folder / "data"
        self.program = BUGGY
        self.environment: dict[str, str] = {}
        self.process: subprocess.Popen | None = None
        self.restarts = True
        self.starts: list[float] = []
        self.exited_at: float | None = None
        self.folder.mkdir()

    def log(self) -> str:
        return (self.folder / "log").read_text()

    def has_failed(self, earlier_log: str = "") -> bool:
        return self.failures(earlier_log) > 0

    def failures(self, earlier_log: str = "") -> int:
        return len(
            re.findall("the state machine has failed|the process has crashed", self.log().removeprefix(earlier_log))
        )

    def is_due_for_restart(self) -> bool:
        """By the rules of holdfastd.service, without its longer pause after many failures."""
        if not self.restarts or not self.has_exited():
            return False
        self.exited_at = self.exited_at or time.monotonic()
        return time.monotonic() - self.exited_at >= int(UNIT["RestartSec"])

    def refills(self) -> int:
        return len(re.findall("restart the node: it will resync from the others", self.log()))

    def has_exited(self) -> bool:
        return self.process is None or self.process.poll() is not None

    def is_stopped(self) -> bool:
        return "State:\tT" in Path(f"/proc/{self.process.pid}/status").read_text()

    def get(self, path: str) -> tuple[int, str]:
        """The status is 0 if the node does not listen."""
        try:
            request = urllib.request.Request(f"http://{self.http_address}{path}", headers=authorization())
            with OPENER.open(request, timeout=PATIENCE) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()
        except OSError:
            return 0, ""

    def is_halted(self) -> bool:
        return "\nholdfast_halted 1" in self.get("/metrics")[1]


class Cluster:
    """It lives in the current folder, on loopback addresses that no other process has.

    With `power`, the nodes run on the shim of tests/power, and that generator decides what a power cut loses.
    """

    def __init__(self, size: int, *flags: str, power: random.Random | None = None) -> None:
        self.net = f"127.{os.getpid() // 250 % 250 + 1}.{os.getpid() % 250 + 1}"
        self.port = int(os.environ.get("HOLDFAST_TEST_PORTS", "24000").split("-")[0])
        self.nodes = [Node(number, f"{self.net}.{number}", self.port) for number in range(1, size + 1)]
        self.flags = flags if TIMING else ("--profile", "calm", *flags)
        self.power = power
        self.gateway: Gateway | None = None
        self.lock = threading.RLock()
        self.closed = threading.Event()
        self.supervisor = threading.Thread(target=self.supervise)
        self.supervisor.start()
        os.environ["HOLDFAST_CLUSTER"] = ",".join(node.address for node in self.nodes)

    def close(self) -> None:
        self.closed.set()
        self.supervisor.join()
        self.kill(self.running())
        if self.gateway is not None:
            self.gateway.kill()
            self.gateway.file.close()

    def supervise(self) -> None:
        while not self.closed.wait(0.1):
            with self.lock:
                self.start(node for node in self.running() if node.is_due_for_restart())

    def running(self) -> list[Node]:
        """The nodes that the test has not stopped."""
        return [node for node in self.nodes if node.process is not None]

    def plant(self, bug: str, nodes: Iterable[Node] | None = None) -> None:
        for node in self.nodes if nodes is None else nodes:
            node.environment["HOLDFAST_BUG"] = bug

    def hasten_watchdog(self) -> None:
        """A loop then ends after 0.3 s of CPU time instead of 30."""
        for node in self.nodes:
            node.environment["HOLDFAST_WATCHDOG_TICK_MS"] = "10"

    def automatic_recoveries(self) -> list["Failure"]:
        found = re.findall(r"recovered automatically: (.*?)\. The cluster", "".join(node.log() for node in self.nodes))
        return list({(failure.entry, failure.command): failure for failure in map(Failure.find, found)}.values())

    def start(self, nodes: Iterable[Node]) -> None:
        peers = ",".join(f"{node.number}@{node.peer_address}" for node in self.nodes)
        with self.lock:
            for node in nodes:
                command = [node.program, "--node-id", str(node.number), "--data", node.data, "--peers", peers]
                command += ["--listen", node.address, "--peer-listen", node.peer_address, "--bootstrap"]
                command += ["--http-listen", node.http_address, *self.flags]
                environment = {**os.environ, **node.environment, **self.shim_for(node)}
                with open(node.folder / "log", "a") as log:
                    node.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
                node.starts.append(time.monotonic())
                node.exited_at = None

    def shim_for(self, node: Node) -> dict[str, str]:
        if self.power is None:
            return {}
        undo = node.folder / "undo"
        undo.mkdir(exist_ok=True)
        subprocess.run([BUILD / "power_cut", undo], check=True)
        return {
            "LD_PRELOAD": str(BUILD / "libpower_shim.so"),
            "HOLDFAST_POWER_DATA": str(node.data),
            "HOLDFAST_POWER_UNDO": str(undo),
        }

    def open(self) -> None:
        """Start all nodes and a gateway, and wait until they serve."""
        self.start(node for node in self.nodes if node.process is None)
        self.await_ready()
        listen = (f"{self.net}.100:{self.port}", "off", "off")
        self.gateway = Gateway(listen=listen, program=BUILD / "holdfast-gateway")
        os.environ["GATEWAY"] = f"http://{self.gateway.address}"

    def await_ready(self) -> None:
        until(lambda: all(node.get("/readyz")[0] == 200 for node in self.running()), "all are ready", interval=0.1)

    def kill(self, nodes: list[Node], gracefully: bool = False) -> None:
        with self.lock:
            for node in nodes:
                (node.process.terminate if gracefully else node.process.kill)()
            for node in nodes:
                node.process.wait(PATIENCE)
                node.process = None

    def cut_power(self, nodes: list[Node]) -> None:
        self.kill(nodes)
        for node in nodes:
            seed = str(self.power.getrandbits(63))
            subprocess.run([BUILD / "power_cut", node.folder / "undo", node.data, seed], check=True)

    def restart(self, nodes: list[Node], program: Path, gracefully: bool = False) -> None:
        self.kill(nodes, gracefully)
        for node in nodes:
            node.program = program
        self.start(nodes)

    def status(self) -> list[dict]:
        rows = map(json.loads, cli("cluster status --json").stdout.splitlines())
        return [row for row in rows if "id" in row]

    def leader(self) -> Node | None:
        return next((self.nodes[row["id"] - 1] for row in self.status() if row["state"] == "leader"), None)

    def describe(self) -> str:
        lines = [cli("cluster status --timeout 2s").stdout]
        for log in sorted(Path().glob("n*/log")):
            lines += [f"--- {log}", *log.read_text().splitlines()[-40:]]
        return "\n".join(lines)

    def await_halt(self) -> None:
        until(lambda: all(node.is_halted() for node in self.running()), "all nodes halt", interval=0.1)

    def check_digests(self, despite: str = "") -> None:
        """The status check may fail only for a quarantine that a node has logged, or for a finding with that text."""

        def is_expected(finding: str) -> bool:
            quarantined = re.match(r"node (\d+) keeps a request in quarantine", finding)
            if quarantined:
                return bool(AVOIDED.search(self.nodes[int(quarantined[1]) - 1].log()))
            return bool(despite) and despite in finding

        def all_agree() -> bool:
            done = cli("cluster status --check --json")
            assert "different states" not in done.stderr, done
            summary = json.loads(done.stdout.splitlines()[0]) if done.stdout else {}
            findings = summary.get("findings") if summary.get("digests") != "different" else None
            is_excused = done.returncode == 1 and findings and all(map(is_expected, findings))
            return bool(done.returncode == 0 or is_excused) and cli("cluster digest").returncode == 0

        until(all_agree, "all nodes are voters with the same digest", interval=0.2)


@contextlib.contextmanager
def temporary_cluster(size: int, *flags: str, power: random.Random | None = None) -> Iterator[Cluster]:
    """The block runs in a folder of its own. An exception gets the ends of the logs as notes."""
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        cluster = Cluster(size, *flags, power=power)
        try:
            yield cluster
        except Exception as error:
            error.add_note(cluster.describe())
            raise
        finally:
            cluster.close()


@dataclasses.dataclass(frozen=True)
class Failure:
    entry: int
    command: int
    operation: str
    subject: str
    """As the message has it, such as `queue "orders"`. It is empty if the operation itself is to blame."""
    source: str
    cause: str

    @classmethod
    def find(cls, text: str) -> "Failure":
        match = FAILURE.search(text)
        assert match, f"no failure is named in: {text}"
        return cls(int(match[1]), int(match[2]), match[3], match[4] or "", match[5], match[6])


class Operator:
    """Knows nothing about the bug, and does only what the CLI prints. It does know which nodes are down."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.recovered: dict[tuple[int, int], Failure] = {}
        self.seconds: list[float] = []
        """How long each successful `cluster recover` took."""
        self.flags: set[str] = set()

    def is_needed(self) -> bool:
        """Like an alert, this looks at the nodes first, which costs less than the status."""
        running = self.cluster.running()
        if not any("halted" in node.get("/readyz")[1] for node in running):
            return False
        status = cli("cluster status").stdout
        return ADVICE in status and (WAITS in status or running != self.cluster.nodes)

    def watch(self, done: Callable[[], object], what: str) -> None:
        def look() -> object:
            for failure in self.cluster.automatic_recoveries():
                self.recovered[failure.entry, failure.command] = failure
            if self.is_needed():
                self.recover()
                return False
            return done()

        until(look, what, interval=0.25)

    def recover(self, *flags: str) -> None:
        down = [node.number for node in self.cluster.nodes if node.process is None]
        command = [BUILD / "holdfast", "cluster", "recover", *flags]
        began = time.monotonic()
        output = ""
        self.flags.update(flags)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            for line in process.stdout:
                output += line
                if "--force" in line and any(f"node {number} does not respond" in line for number in down):
                    process.kill()
                    self.recover(*flags, "--force")
                    return
        assert process.returncode == 0 or "has halted again" in output, output
        if "The cluster skips" in output:
            failure = Failure.find(output)
            self.recovered[failure.entry, failure.command] = failure
            self.seconds.append(time.monotonic() - began)
        assert len(self.recovered) <= 4, f"recovering does not help: {self.recovered}\n{output}"
