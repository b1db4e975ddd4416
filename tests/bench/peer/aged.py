"""The systems of tests/bench/aged: a cluster of Holdfast, and tables of timeouts and of jobs in PostgreSQL."""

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
BATCH = 250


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
    """One server with synced commits."""

    tuning = ""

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
        settings = f"-h {HOST} -p {self.options.base_port} -k {self.folder} {self.tuning}"
        self.run("pg_ctl", "start", "-D", self.data, "-l", self.folder / "log", "-o", settings)

    def stop(self) -> None:
        if (self.data / "postmaster.pid").exists():
            self.run("pg_ctl", "stop", "-D", self.data, "-t", 600)

    def processes(self) -> list[list[int]]:
        pid = int((self.data / "postmaster.pid").read_text().split()[0])
        return [[pid, *map(int, output("ps", "-o", "pid=", "--ppid", pid).split())]]

    def sql(self, statement: str) -> str:
        return self.run("psql", *self.client, "-At", "-c", statement, "postgres")


class Table(Postgres):
    """A server with one table, and a load on it."""

    def pgbench(self, *words: object) -> str:
        script = ["-n", "-M", "prepared", "-f", self.folder / "load.sql"]
        return self.run("pgbench", *self.client, *script, *words, "postgres")

    @abstractmethod
    def fill(self) -> None:
        """Create the table, and write the script load.sql."""

    @abstractmethod
    def load(self) -> Row:
        """Run that script for one round."""


def number_after(label: str, report: str) -> float:
    return float(report.partition(label)[2].split()[0])


class TimeoutTable(Table):
    """A send and a cancel are one transaction each, as in Holdfast."""

    def fill(self) -> None:
        count = self.options.count[-1]
        row = "md5(n::text)::uuid::text, clock_timestamp() + interval '72 hours', repeat('x', 200)::bytea"
        for statement in (
            "CREATE TABLE timeouts (id bigserial PRIMARY KEY, key text, due timestamptz, body bytea)",
            "CREATE INDEX ON timeouts (key); CREATE INDEX ON timeouts (due)",
            f"CREATE SEQUENCE sends START {count}; CREATE SEQUENCE cancels MINVALUE 0",
            f"INSERT INTO timeouts (key, due, body) SELECT {row} FROM generate_series(0, {count - 1}) n",
            "VACUUM ANALYZE",
        ):
            self.sql(statement)
        picked = f"n - n % {count} + n % {count} * 2654435761 % {count}"
        (self.folder / "load.sql").write_text(
            f"INSERT INTO timeouts (key, due, body) SELECT {row} FROM nextval('sends') n;\n"
            f"DELETE FROM timeouts WHERE key = (SELECT md5(({picked})::text)::uuid::text FROM nextval('cancels') n);\n"
        )

    def load(self) -> Row:
        return {"rate": number_after("tps = ", self.pgbench("-c", 32, "-T", self.options.seconds))}


class JobTable(Table):
    """Two connections each insert, claim and finish a batch, and then delete expired jobs. Each step is a commit.

    A finished job loses its body, as in Holdfast. The server makes up the ids and bodies, which favours it.
    """

    def __init__(self, folder: Path, options: argparse.Namespace) -> None:
        super().__init__(folder, options)
        # Statements are planned while the table is empty, and would otherwise keep scanning it.
        self.tuning = f"-c shared_buffers={options.memory // 4}MB -c autovacuum_naptime=5s -c enable_seqscan=off"

    def fill(self) -> None:
        self.sql(
            "CREATE TABLE jobs (id bigserial PRIMARY KEY, dedup_id uuid UNIQUE, key uuid, body bytea,"
            " started timestamptz, ended timestamptz);"
            "CREATE INDEX ON jobs (key);"
            "CREATE INDEX ON jobs (id) WHERE started IS NULL;"
            "CREATE INDEX ON jobs (ended) WHERE ended IS NOT NULL"
        )
        ready = f"started IS NULL ORDER BY id LIMIT {BATCH}"
        expired = f"ended < now() - interval '{self.options.period} s' ORDER BY ended LIMIT {2 * BATCH}"
        (self.folder / "load.sql").write_text(
            "INSERT INTO jobs (dedup_id, key, body) SELECT u, u, repeat('x', 200)::bytea"
            f" FROM (SELECT gen_random_uuid() u FROM generate_series(1, {BATCH})) ids ON CONFLICT DO NOTHING;\n"
            "WITH claimed AS (UPDATE jobs SET started = now()"
            f" WHERE id = ANY (ARRAY(SELECT id FROM jobs WHERE {ready} FOR UPDATE SKIP LOCKED)) RETURNING id, body)"
            " SELECT coalesce(array_agg(id), '{}') AS ids,"
            " encode(string_agg(body, ''), 'escape') AS bodies FROM claimed \\gset\n"
            "UPDATE jobs SET ended = now(), body = NULL WHERE id = ANY (:ids);\n"
            f"DELETE FROM jobs WHERE id = ANY (ARRAY(SELECT id FROM jobs WHERE {expired} FOR UPDATE SKIP LOCKED));\n"
        )

    def load(self) -> Row:
        limit = ["-R", self.options.steady_rate / BATCH] if self.options.steady_rate else []
        cpu_before, disk_before = cpu_seconds(self.processes()[0]), disk_written_bytes(self.folder)
        report = self.pgbench("-c", 2, "-j", 2, "-T", self.options.period, *limit)
        jobs = BATCH * number_after("actually processed: ", report)
        return {
            "rate": BATCH * number_after("tps = ", report),
            "cpu_us": (cpu_seconds(self.processes()[0]) - cpu_before) * 1e6 / jobs,
            "to_disk": (disk_written_bytes(self.folder) - disk_before) / jobs,
            "file_mib": int(self.sql("SELECT pg_total_relation_size('jobs')")) / MIB,
            "finished": int(self.sql("SELECT count(ended) FROM jobs WHERE ended IS NOT NULL")),
        }
