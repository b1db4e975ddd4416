"""The two brokers, and the Celery programs that run on one of them."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from client.redis import redis_in
from peer import systems
from peer.host import HOST, Failure, output, wait_until


class Broker(ABC):
    name: str
    groups: list[int]  # of its processes

    @abstractmethod
    def fresh(self, timeout: int | None) -> dict[str, object]:
        """Celery's settings for an empty broker. `timeout` replaces the default lease or visibility timeout."""

    @abstractmethod
    def crash(self, seconds: float) -> None:
        """Kill the server that the clients use, and start it again after that time."""

    @abstractmethod
    def scheduler(self) -> list[str]:
        """The arguments of `celery` that make the periodic tasks fire."""


class Holdfast(Broker):
    name = "Holdfast"

    def __init__(self, cleanup: contextlib.ExitStack, work: Path, port: int, build: Path) -> None:
        self.cluster, self.prefixes = systems.Holdfast(self.name, work, port, build, build, own_tool=True), 0
        cleanup.callback(self.cluster.end)
        self.cluster.wake()
        self.groups = self.cluster.groups

    def cli(self, *words: str) -> str:
        return output(self.cluster.build / "holdfast", "--cluster", self.cluster.addresses, *words)

    def fresh(self, timeout: int | None) -> dict[str, object]:
        if self.prefixes:
            self.cli("queue", "delete", f"app{self.prefixes}/celery", "--force")
        self.prefixes += 1
        self.cli("queue", "create", f"app{self.prefixes}/celery", *([f"lease={timeout}s"] if timeout else []))
        return {"broker_url": f"holdfast://{self.cluster.addresses}/app{self.prefixes}"}

    def crash(self, seconds: float) -> None:
        command = [systems.ROOT / "deploy/local-cluster", "--dir", self.cluster.folder]
        leader = output(*command, "leader")
        output(*command, "kill", leader)
        time.sleep(seconds)
        try:
            output(*command, "start-node", leader)
        finally:
            self.groups[:] = [int(file.read_text()) for file in self.cluster.folder.glob("*/pid")]

    def scheduler(self) -> list[str]:
        return ["holdfast", "schedule"]


class Redis(Broker):
    name = "Redis"

    def __init__(self, cleanup: contextlib.ExitStack, work: Path, port: int, command: list[str]) -> None:
        self.work, self.port, self.command = work, port, command
        self.running = cleanup.enter_context(contextlib.ExitStack())

    def start(self) -> None:
        self.running.close()
        self.groups = [self.running.enter_context(redis_in(self.command, self.folder, self.port))]

    def fresh(self, timeout: int | None) -> dict[str, object]:
        self.folder = Path(tempfile.mkdtemp(dir=self.work))
        self.start()
        # By default, a worker looks for overdue tasks only every 100 s.
        short = {"visibility_timeout": timeout, "unacked_restore_interval": 1, "unacked_restore_throttle": 1}
        return {"broker_url": f"redis://{HOST}:{self.port}", "broker_transport_options": short if timeout else {}}

    def crash(self, seconds: float) -> None:
        os.killpg(self.groups[0], signal.SIGKILL)
        time.sleep(seconds)
        self.start()

    def scheduler(self) -> list[str]:
        return ["beat", "--scheduler", "celery.beat:Scheduler"]


class Setup:
    """A producer on an empty broker. It starts the other programs, and reads what their tasks wrote."""

    def __init__(self, broker: Broker, python: list[str], folder: Path, settings: dict[str, object]) -> None:
        self.broker, self.python, self.folder = broker, python, folder
        self.variables = os.environ | {"SETTINGS": json.dumps(settings), "C_FORCE_ROOT": "1"}
        self.started: list[subprocess.Popen[bytes]] = []
        (folder / "notes").touch()
        (folder / "app.py").write_text(Path(__file__).with_name("app.py").read_text())
        self.producer = self.start("app.py", pipes=True)

    def start(self, *arguments: str, pipes: bool = False) -> subprocess.Popen[bytes]:
        with (self.folder / "log").open("ab") as log:
            program = subprocess.Popen(
                [*self.python, *arguments],
                bufsize=0,
                cwd=self.folder,
                env=self.variables,
                stdin=subprocess.PIPE if pipes else subprocess.DEVNULL,
                stdout=subprocess.PIPE if pipes else log,
                stderr=log,
                start_new_session=True,
            )
        self.started.append(program)
        return program

    def celery(self, *arguments: str) -> subprocess.Popen[bytes]:
        return self.start("-m", "celery", "-A", "app", *arguments)

    def worker(self) -> subprocess.Popen[bytes]:
        """The default pool with two processes."""
        name = f"w{len(self.started)}@bench"
        worker = self.celery("worker", "--concurrency=2", "--without-mingle", "--without-gossip", f"--hostname={name}")
        wait_until(name, lambda: self.call(f"bool(app.control.ping([{name!r}], timeout=0.5))"))
        return worker

    def call(self, expression: str) -> Any:
        """Evaluate it in the producer."""
        assert self.producer.stdin and self.producer.stdout
        with contextlib.suppress(BrokenPipeError):
            self.producer.stdin.write(f"{expression}\n".encode())
        if not (line := self.producer.stdout.readline()):
            raise Failure(f"the producer ended on {self.broker.name}:\n{self.log()[-3000:]}")
        return json.loads(line)

    def kill(self, program: subprocess.Popen[bytes]) -> None:
        if program.poll() is None:
            os.killpg(program.pid, signal.SIGKILL)
            program.wait()

    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")

    def notes(self) -> list[str]:
        """One for each start of a task."""
        return (self.folder / "notes").read_text().split()


@contextlib.contextmanager
def set_up(
    broker: Broker, python: list[str], work: Path, timeout: int | None = None, **settings: object
) -> Iterator[Setup]:
    setup = Setup(broker, python, Path(tempfile.mkdtemp(dir=work)), broker.fresh(timeout) | settings)
    try:
        yield setup
    finally:
        for program in setup.started:
            setup.kill(program)
