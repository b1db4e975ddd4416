"""How three nodes of each system start on loopback, rest between their turns, and end."""

import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path

from . import cloud
from .host import HOST, Failure, cpu_seconds, listening, live_processes, need_free, output, wait_until
from .scenarios import Scenario

ROOT = Path(__file__).resolve().parents[3]
NODES = range(3)
PORTS_EACH = 40
CLUSTERS = ("plain", "tls", "new")  # of each build of Holdfast
IDLE_LOOK_SECONDS = 0.15
IDLE_CORES = 0.15


def worker_command(system: str, address: str, scenario: Scenario, seconds: int) -> list[object]:
    python = ROOT / "build/tools/peer-clients/bin/python"
    if not python.exists():
        raise Failure("the client libraries are missing: run tests/tools/install peer-clients")
    program = ["env", f"PYTHONPATH={ROOT / 'proto/python'}", python, "-B", Path(__file__).with_name("worker.py")]
    return [*program, system, address, seconds, scenario.slots]


class System(ABC):
    """A cluster that owns a folder and PORTS_EACH ports from `port` on."""

    def __init__(self, name: str, work: Path, port: int) -> None:
        self.name = name
        self.folder = work / str(port)
        self.port = port
        self.description = ""  # the version, and what an answer promises
        self.groups: list[int] = []  # each server leads a process group
        self.in_cloud = False
        self.limits = contextlib.ExitStack()

    def node_folder(self, node: int) -> Path:
        return self.folder / str(node)

    def disks(self) -> list[Path]:
        return [self.node_folder(node) for node in NODES] if self.in_cloud else [self.folder]

    def between_nodes(self) -> list[str]:
        """The options of iptables that match the packets between nodes."""
        return [f"-m multiport --ports {self.port + 10}:{self.port + 12}"]

    @abstractmethod
    def start(self) -> None:
        """Return when all nodes serve."""

    @abstractmethod
    def load_command(self, scenario: Scenario, seconds: int) -> list[object]:
        """The command prints a line of JSON before it deletes its queue."""

    @abstractmethod
    def runs(self, scenario: Scenario) -> bool:
        """Whether this cluster is meant for the scenario."""

    @abstractmethod
    def reports_setup(self, scenario: Scenario) -> bool:
        """Whether the load prints a line on stderr when it has created its queues and connected."""

    def spent_by(self, scenario: Scenario) -> bool:
        """Whether the cluster ends after a run: what many deleted queues leave behind would slow later runs."""
        return scenario.queues > 1 or scenario.purge > 0 or scenario.backlog

    def send_signal(self, number: int) -> None:
        for group in self.groups:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, number)

    def wake(self) -> None:
        if self.groups:
            self.send_signal(signal.SIGCONT)
            return
        for port in range(self.port, self.port + PORTS_EACH):
            need_free(port)
        self.folder.mkdir()
        if self.in_cloud:
            for limit in *map(cloud.disk, self.disks()), *map(cloud.delayed, self.between_nodes()):
                self.limits.enter_context(limit)
        self.start()

    def idle(self) -> bool:
        before = cpu_seconds(self.groups)
        time.sleep(IDLE_LOOK_SECONDS)
        return cpu_seconds(self.groups) - before <= IDLE_LOOK_SECONDS * IDLE_CORES

    def rest(self) -> None:
        if self.in_cloud:
            self.end()  # its disks take memory
        self.send_signal(signal.SIGSTOP)

    def end(self) -> None:
        self.send_signal(signal.SIGKILL)
        wait_until(f"the end of {self.name}", self.ended)
        self.groups = []
        self.limits.close()
        shutil.rmtree(self.folder, ignore_errors=True)

    def ended(self) -> bool:
        return live_processes(self.groups) == 0


class Holdfast(System):
    def __init__(
        self, name: str, work: Path, port: int, build: Path, first_build: Path, own_tool: bool, kind: str = "plain"
    ) -> None:
        super().__init__(name, work, port)
        self.kind = kind
        self.build = build
        self.first_build = first_build
        self.own_tool = own_tool
        self.addresses = ""

    def node_folder(self, node: int) -> Path:
        return self.folder / f"n{node + 1}"

    def between_nodes(self) -> list[str]:
        return [f"-m multiport --ports {self.port + 11},{self.port + 21},{self.port + 31}"]

    def start(self) -> None:
        cluster = [ROOT / "deploy/local-cluster", "--dir", self.folder]
        programs = self.folder / "programs"  # without the gateway, which would be started too
        programs.mkdir()
        for program in ("holdfast", "holdfastd"):
            (programs / program).symlink_to(self.build / program)
        flags = self.make_certificate() if self.kind == "tls" else []
        try:
            output(*cluster, "start", "--base-port", self.port, "--build", programs, "--", *flags)
        finally:
            self.groups = [int(pid) for file in self.folder.glob("*/pid") for pid in file.read_text().split()]
        self.addresses = output(*cluster, "addresses")
        self.description = f"{output(self.build / 'holdfastd', '--version')}; synced by a majority before the answer"

    def make_certificate(self) -> list[object]:
        """Returns the flags of the nodes. One self-signed certificate serves both ports, and is its own CA."""
        cert, key = self.folder / "cert.pem", self.folder / "key.pem"
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=bench"
        output(*request.split(), "-addext", f"subjectAltName=IP:{HOST}", "-keyout", key, "-out", cert)
        peer_flags = ["--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", cert]
        return ["--tls-cert", cert, "--tls-key", key, *peer_flags]

    def runs(self, scenario: Scenario) -> bool:
        """Runs that differ only in the number of queues all get a new cluster, so that they have the same history."""
        new = scenario.connections or scenario.neighbour or scenario.purge or scenario.backlog
        return self.kind == ("tls" if scenario.tls else "new" if new else "plain")

    def reports_setup(self, scenario: Scenario) -> bool:
        return scenario.connections > 0 or scenario.slots > 0

    def spent_by(self, scenario: Scenario) -> bool:
        return self.kind == "new"

    def tool(self, build: Path) -> list[object]:
        tls = ["--tls-ca", self.folder / "cert.pem"] if self.kind == "tls" else []
        return ["stdbuf", "-oL", build / "holdfast", "--cluster", self.addresses, "--json", *tls]

    def acked(self) -> int:
        """Of the busiest queue."""
        queues = output(*self.tool(self.build), "stats").splitlines()
        return max((json.loads(line)["acked_total"] for line in queues), default=0)

    def applied(self) -> set[int]:
        status = output(*self.tool(self.build), "cluster", "status")
        return {json.loads(line).get("applied", -1) for line in status.splitlines()[1:]}

    def idle(self) -> bool:
        """The sweep of a deleted queue may need little processor time, but it goes through the log."""
        try:
            before = self.applied()
            return super().idle() and len(before | self.applied()) == 1
        except Failure:
            if live_processes(self.groups) < len(self.groups):
                raise
            return False  # an election after the rest

    def load_command(self, scenario: Scenario, seconds: int) -> list[object]:
        if scenario.slots:
            return worker_command("holdfast", self.addresses, scenario, seconds)
        newer = {
            "--rate": scenario.rate,
            "--window": scenario.window,
            "--receive": scenario.receive,
            "--slots": scenario.inflight if scenario.streams else 0,
            "--groups": scenario.groups,
            "--connections": scenario.connections,
        }
        flags = newer | {"--size": scenario.size, "--batch": scenario.batch, "--duration": f"{seconds}s"}
        if scenario.connections:
            flags |= {"--queues": scenario.queues, "--inflight": 0 if scenario.window else scenario.inflight}
        else:
            flags |= {"--producers": scenario.producers, "--consumers": scenario.consumers}
            flags |= {"--inflight": scenario.inflight, "--scenario": "lifecycle" if scenario.consumers else "send"}
        own = self.own_tool and scenario.batch and not scenario.gather and not any(newer.values())
        command = [*self.tool(self.build if own else self.first_build), "bench"]
        command += ["--gather"] if scenario.gather else []
        return command + [word for flag, value in flags.items() if value for word in (flag, value)]

    def probe_command(self, seconds: int) -> list[object]:
        return [*self.tool(self.first_build), "bench", "--connections", 1, "--inflight", 1, "--duration", f"{seconds}s"]


class Peer(System):
    """Another broker. Node i serves clients at port + i."""

    queues_max = 100  # a thousand replicated queues take a minute or more to create

    def __init__(self, name: str, work: Path, port: int) -> None:
        super().__init__(name, work, port)
        server = shutil.which(f"{name}-server") or shutil.which(f"/usr/sbin/{name}-server")
        if server is None:
            raise Failure(f"{name}-server is not in PATH")
        self.server = Path(server).absolute()
        self.children: list[subprocess.Popen[bytes]] = []
        self.load = work / "build" / f"bench_{name}"
        if not self.load.parent.exists():
            output("cmake", "-S", ROOT, "-B", self.load.parent)
        output("cmake", "--build", self.load.parent, "--target", self.load.name)

    def runs(self, scenario: Scenario) -> bool:
        """None of them has message groups, and their TLS is not set up."""
        only_holdfast = scenario.batch != 1 or scenario.gather or scenario.receive or scenario.groups or scenario.tls
        return not only_holdfast and scenario.queues <= self.queues_max

    def reports_setup(self, scenario: Scenario) -> bool:
        return True

    def load_command(self, scenario: Scenario, seconds: int) -> list[object]:
        if scenario.slots:
            return worker_command(self.name, f"{HOST}:{self.port}", scenario, seconds)
        threads = [scenario.producers, scenario.consumers, scenario.inflight]
        return [self.load, self.port, seconds, *threads, scenario.rate, scenario.size, scenario.queues, scenario.window]

    def spawn(self, *command: object, env: dict[str, str] | None = None) -> None:
        with open(self.folder / "log", "ab") as log:
            child = subprocess.Popen(
                [str(word) for word in command],
                cwd=self.folder,
                env=env,
                stdout=log,
                stderr=log,
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )
        self.children.append(child)
        self.groups.append(child.pid)

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        def alive_and_true() -> bool:
            if any(child.poll() is not None for child in self.children):
                raise Failure("a server ended:\n" + (self.folder / "log").read_text(errors="replace")[-2000:])
            return condition()

        wait_until(what, alive_and_true)

    def ended(self) -> bool:
        self.children = [child for child in self.children if child.poll() is None]
        return not self.children and super().ended()


class Redis(Peer):
    queues_max = 1000
    replica_address = "127.0.0.2"  # replicas use the clients' port

    def between_nodes(self) -> list[str]:
        return [f"-s {self.replica_address}", f"-d {self.replica_address}"]

    def start(self) -> None:
        for node in NODES:
            self.node_folder(node).mkdir(exist_ok=True)
            self.spawn(
                self.server,
                "--bind",
                HOST,
                "--bind-source-addr",
                self.replica_address,
                "--port",
                self.port + node,
                "--dir",
                node,
                "--save",
                "",
                "--appendonly",
                "yes",
                "--appendfsync",
                "always",
                "--repl-diskless-sync-delay",
                0,
                "--client-output-buffer-limit",
                "replica 0 0 0",  # a replica that falls behind with large bodies stays connected
                "--repl-timeout",
                86400,  # longer than a rest
                *(["--replicaof", HOST, self.port] if node else []),
            )
            self.wait_for("a server's port", lambda: listening(self.port + node))
        self.wait_for("two replicas", lambda: self.info(0).count("state=online") == 2)
        version = output(self.server, "--version").partition(" sha=")[0].replace("server v=", "")
        self.description = (
            f"{version}, a stream, two replicas, `appendfsync always`, `WAIT 1`; synced by the primary "
            "and received by one replica before the answer"
        )

    def info(self, node: int) -> str:
        with socket.create_connection((HOST, self.port + node), timeout=5) as link, link.makefile() as answer:
            link.sendall(b"INFO\r\nQUIT\r\n")
            return answer.read()

    def idle(self) -> bool:
        return super().idle() and all("aof_rewrite_in_progress:0" in self.info(node) for node in NODES)


class Nats(Peer):
    def start(self) -> None:
        version = output(self.server, "--version").rpartition(" v")[2]
        syncs = [int(part) for part in version.split(".")[:2]] >= [2, 10]
        routes = ", ".join(f'"nats://{HOST}:{self.port + 10 + node}"' for node in NODES)
        for node in NODES:
            config = self.folder / f"{node}.conf"
            config.write_text(
                f"""
                server_name: "{self.port + node}"
                listen: "{HOST}:{self.port + node}"
                max_pending: 512MB
                http: "{HOST}:{self.port + 20 + node}"
                jetstream {{ store_dir: "{self.node_folder(node)}"{", sync_interval: always" if syncs else ""} }}
                cluster {{ name: bench, listen: "{HOST}:{self.port + 10 + node}", routes: [{routes}] }}
            """
            )
            self.spawn(self.server, "--config", config)
        self.wait_for("JetStream's leader", self.led)
        promise = "synced (`sync_interval: always`)" if syncs else "**not synced** (this version cannot)"
        self.description = f"NATS {version}, a work queue in files, three replicas; {promise} before the answer"

    def followers(self, node: int) -> int:
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port + 20 + node, timeout=5)) as link:
            link.request("GET", "/jsz")
            cluster = json.load(link.getresponse()).get("meta_cluster", {})
        if cluster.get("leader") != str(self.port + node):
            return 0
        return sum(replica["current"] and not replica.get("offline") for replica in cluster.get("replicas", []))

    def led(self) -> bool:
        return any(self.followers(node) == 2 for node in NODES)

    def idle(self) -> bool:
        return super().idle() and self.led()

    def rest(self) -> None:
        """A new cluster is ready sooner than a stopped one has held its elections."""
        self.end()


class RabbitMQ(Peer):
    def environment(self, node: int) -> dict[str, str]:
        """No setting, file or port is shared with an installed service."""
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("RABBITMQ_", "ERL_"))}
        return inherited | {
            "HOME": str(self.folder),
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_EPMD_PORT": str(self.port + 9),
            "ERL_FLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1} "
            f"inet_dist_listen_min {self.port + 20} inet_dist_listen_max {self.port + 29}",
            "RABBITMQ_NODENAME": f"bench{node}@localhost",
            "RABBITMQ_NODE_IP_ADDRESS": HOST,
            "RABBITMQ_NODE_PORT": str(self.port + node),
            "RABBITMQ_DIST_PORT": str(self.port + 10 + node),
            "RABBITMQ_CTL_DIST_PORT_MIN": str(self.port + 20),
            "RABBITMQ_CTL_DIST_PORT_MAX": str(self.port + 29),
            "RABBITMQ_CONF_ENV_FILE": f"{self.folder}/rabbitmq-env.conf",
            "RABBITMQ_CONFIG_FILE": f"{self.folder}/rabbitmq.conf",
            "RABBITMQ_CONFIG_FILES": f"{self.folder}/conf.d",
            "RABBITMQ_ADVANCED_CONFIG_FILE": f"{self.folder}/advanced.config",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.folder}/plugins",
            "RABBITMQ_MNESIA_BASE": str(self.node_folder(node)),
            "RABBITMQ_LOG_BASE": f"{self.folder}/logs",
        }

    def start(self) -> None:
        # Debian's /usr/sbin has a wrapper that is for the system's service only.
        wrapped = self.server.parent.resolve() == Path("/usr/sbin")
        programs = Path("/usr/lib/rabbitmq/bin") if wrapped else self.server.parent
        (self.folder / "rabbitmq.conf").write_text(
            "cluster_formation.peer_discovery_backend = classic_config\n"
            + "".join(f"cluster_formation.classic_config.nodes.{node + 1} = bench{node}@localhost\n" for node in NODES)
            + "cluster_formation.discovery_retry_limit = 1\n"
        )
        self.spawn("epmd", env=self.environment(0))
        self.wait_for("epmd", lambda: listening(self.port + 9))
        for node in NODES:
            self.spawn(programs / "rabbitmq-server", env=self.environment(node))
            self.wait_for("the first node", lambda: listening(self.port))
        self.wait_for("all nodes", lambda: all(listening(self.port + node) for node in NODES))
        status = json.loads(
            output(programs / "rabbitmqctl", "cluster_status", "--formatter", "json", env=self.environment(0))
        )
        if len(status["running_nodes"]) != len(NODES):
            raise Failure(f"the cluster has only {status['running_nodes']}")
        version = status["versions"]["bench0@localhost"]["rabbitmq_version"]
        self.description = (
            f"RabbitMQ {version}, a quorum queue; synced by a majority before the confirm; " "acks are not answered"
        )


PEERS: dict[str, type[Peer]] = {"rabbitmq": RabbitMQ, "nats": Nats, "redis": Redis}
