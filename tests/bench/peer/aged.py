"""The two systems of tests/bench/aged: a cluster of Holdfast, and a table of timeouts in PostgreSQL."""

import argparse
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path

from .host import HOST, Failure, cpu_seconds, group_pids, need_free, output
from .memory import (
    MIB,
    MemoryLimit,
    ReadLimit,
    disk_written_bytes,
    empty_page_cache,
    major_faults,
    read_bytes,
    written_bytes,
)
from .systems import ROOT

Row = dict[str, float]
UNLIMITED = 10**9


def run_long(*command: object) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, cwd="/")
    if done.returncode != 0:
        raise Failure(f"{command[0]}: {done.stderr}")
    return done.stdout


class Server(ABC):
    def __init__(self, folder: Path, options: argparse.Namespace) -> None:
        self.folder = folder
        self.options = options
        self.limits = contextlib.ExitStack()
        folder.mkdir()

    @abstractmethod
    def start(self) -> None:
        """Return when it serves."""

    @abstractmethod
    def stop(self) -> None:
        """It may not be running."""

    @abstractmethod
    def processes(self) -> list[list[int]]:
        """The pids of each node."""

    def restart_cold(self) -> None:
        self.stop()
        empty_page_cache(self.folder)
        self.start()
        for pids in self.processes():
            memory = MemoryLimit(self.options.memory)
            for limit in memory, ReadLimit(memory, self.folder, self.options.reads):
                self.limits.callback(limit.close)
                limit.add(pids)
                if not limit.works:
                    print(f"no cgroup can be created, so there is no {type(limit).__name__}", file=sys.stderr)

    def close(self) -> None:
        self.stop()
        self.limits.close()
        shutil.rmtree(self.folder)


class Cluster(Server):
    def __init__(self, folder: Path, options: argparse.Namespace, uses: int) -> None:
        super().__init__(folder, options)
        self.uses = uses
        self.sent = 0
        self.script = [ROOT / "deploy/local-cluster", "--dir", folder]
        self.use_daemon(options.fill_build or options.build)

    def use_daemon(self, build: Path) -> None:
        """The folder has no gateway, which would be started too."""
        programs = self.folder / "programs"
        programs.mkdir(exist_ok=True)
        for program in ("holdfast", "holdfastd"):
            (programs / program).unlink(missing_ok=True)
            (programs / program).symlink_to(build.resolve() / program)

    def start(self) -> None:
        first = ["--nodes", self.options.nodes, "--base-port", self.options.base_port]
        run_long(
            *self.script,
            "start",
            *([] if (self.folder / "n1").exists() else [*first, "--build", self.folder / "programs"]),
        )

    def stop(self) -> None:
        if self.pids():
            run_long(*self.script, "stop")

    def pids(self) -> list[int]:
        return [int(pid) for file in self.folder.glob("n*/pid") for pid in file.read_text().split()]

    def processes(self) -> list[list[int]]:
        return [group_pids([pid]) for pid in self.pids()]

    def cli(self, line: str) -> str:
        return output(self.folder / "programs/holdfast", "--cluster", output(*self.script, "addresses"), *line.split())

    def load(
        self, count: int = UNLIMITED, seconds: int = UNLIMITED, rate: int = 0, batch: int = 1, cancel_among: int = 0
    ) -> Row:
        """The counts are those of an average node."""
        pids = self.pids()
        counters: dict[str, Callable[[], float]] = {
            "written": lambda: written_bytes(pids),
            "to_disk": lambda: disk_written_bytes(self.folder),
            "read": lambda: read_bytes(pids),
            "cpu_us": lambda: cpu_seconds(pids) * 1e6,
            "faults": lambda: 100 * sum(major_faults(pid, main_thread_only=True) for pid in pids),
        }
        before = {name: counter() for name, counter in counters.items()}
        ports = re.findall(r":(\d+)", output(*self.script, "addresses"))
        program = self.options.load_build.resolve() / "bench_aged"
        result = json.loads(run_long(program, self.uses, self.sent, count, seconds, rate, batch, cancel_among, *ports))
        self.sent += result["jobs"]
        return {name: (counter() - before[name]) / len(pids) / result["jobs"] for name, counter in counters.items()} | {
            "rate": result["jobs"] * 1000 / result["ms"],
            "other_p99_ms": result["other_p99_ms"],
            "file_mib": max(path.stat().st_size for path in self.folder.glob("n*/data/*/data.mdb")) / MIB,
            "finished": json.loads(self.cli("stats aged --json")).get("finished", 0),
        }


class Postgres(Server):
    """One server with synced commits. A send and a cancel are one transaction each, as in Holdfast."""

    def __init__(self, folder: Path, options: argparse.Namespace) -> None:
        super().__init__(folder, options)
        found = shutil.which("pg_ctl") or max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None)
        if found is None:
            raise Failure("PostgreSQL is not installed")
        self.programs = Path(found).resolve().parent
        self.data = folder / "data"
        self.client = ["-h", HOST, "-p", options.base_port, "-U", "bench"]
        self.as_user = ["runuser", "-u", "nobody", "--"] if os.getuid() == 0 else []
        if self.as_user:
            folder.parent.chmod(0o711)
            shutil.chown(folder, "nobody")
        need_free(options.base_port)
        self.run("initdb", "-D", self.data, "-U", "bench", "--auth=trust", "--locale=C")
        self.name = self.run("postgres", "--version").split()[2]

    def run(self, program: str, *words: object) -> str:
        return run_long(*self.as_user, self.programs / program, *words)

    def start(self) -> None:
        settings = f"-h {HOST} -p {self.options.base_port} -k {self.folder}"
        self.run("pg_ctl", "start", "-D", self.data, "-l", self.folder / "log", "-o", settings)

    def stop(self) -> None:
        if (self.data / "postmaster.pid").exists():
            self.run("pg_ctl", "stop", "-D", self.data, "-t", 600)

    def processes(self) -> list[list[int]]:
        pid = int((self.data / "postmaster.pid").read_text().split()[0])
        return [[pid, *map(int, output("ps", "-o", "pid=", "--ppid", pid).split())]]

    def fill(self, count: int) -> None:
        row = "md5(n::text)::uuid::text, clock_timestamp() + interval '72 hours', repeat('x', 200)::bytea"
        for statement in (
            "CREATE TABLE timeouts (id bigserial PRIMARY KEY, key text, due timestamptz, body bytea)",
            "CREATE INDEX ON timeouts (key); CREATE INDEX ON timeouts (due)",
            f"CREATE SEQUENCE sends START {count}; CREATE SEQUENCE cancels MINVALUE 0",
            f"INSERT INTO timeouts (key, due, body) SELECT {row} FROM generate_series(0, {count - 1}) n",
            "VACUUM ANALYZE",
        ):
            self.run("psql", *self.client, "-c", statement, "postgres")
        picked = f"n - n % {count} + n % {count} * 2654435761 % {count}"
        (self.folder / "order.sql").write_text(
            f"INSERT INTO timeouts (key, due, body) SELECT {row} FROM nextval('sends') n;\n"
            f"DELETE FROM timeouts WHERE key = (SELECT md5(({picked})::text)::uuid::text FROM nextval('cancels') n);\n"
        )

    def load(self, seconds: int) -> Row:
        script = ["-n", "-M", "prepared", "-f", self.folder / "order.sql"]
        report = self.run("pgbench", *self.client, *script, "-c", 32, "-T", seconds, "postgres")
        return {"rate": float(report.partition("tps = ")[2].split()[0])}
