#!/usr/bin/env python3
"""Whenever `archive status --check` passes, the bucket alone restores the cluster's state, whatever operators did.

usage: HOLDFAST_BUILD=build tests/cluster/accidents.py [--seed 1] [--histories 4] [--parallel 8]

Each history has its own cluster, archive hosts and buckets. It mixes sends and purges with accidents, and notes the
cluster's digest after every step. A seed fixes the steps, but not their timing. After the last accident, the check
must pass again by itself. Histories mostly wait, so they run side by side.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from sites import now_ms, run
from support import BUILD, PATIENCE, free_address, until

ACCIDENTS_PER_HISTORY = 5
# As in object storage, a file appears whole or not at all.
HOOK = (
    "test ! -e hang || sleep 800; test ! -e fail && "
    'install -D "$ARCHIVE_FILE" "{0}/$ARCHIVE_NAME.$$" && exec mv "{0}/$ARCHIVE_NAME.$$" "{0}/$ARCHIVE_NAME"'
)


@dataclasses.dataclass
class State:
    """The cluster had it before `seen_ms`. Each rollback begins a new era."""

    era: int
    index: int
    digest: str
    seen_ms: int


@dataclasses.dataclass
class Host:
    archive: Path
    process: subprocess.Popen | None = None


def end(process: subprocess.Popen | None, how: int = signal.SIGKILL) -> None:
    if process:
        process.send_signal(how)
        process.wait(PATIENCE)


def copy(source: Path, target: Path) -> None:
    shutil.rmtree(target, ignore_errors=True)
    run("cp", "-a", "--sparse=always", source, target)


class History:
    def __init__(self, seed: int, folder: Path, ports: list[str]) -> None:
        self.draw, self.folder, self.ports = random.Random(seed), folder, ports
        self.ips = [f"127.{1 + seed // 250 % 250}.{seed % 250}.{n}" for n in range(1, 4 if seed % 4 == 0 else 2)]
        self.cluster = ",".join(f"{ip}:{ports[0]}" for ip in self.ips)
        self.nodes: list[subprocess.Popen] = []
        self.hosts = [Host(folder / "first")]
        self.bucket = folder / "bucket"
        self.era = 0
        self.states: list[State] = []
        self.steps: list[str] = []
        self.counts: collections.Counter = collections.Counter()

    def ask(self, *words: object) -> subprocess.CompletedProcess:
        line = [BUILD / "holdfast", "--cluster", self.cluster, "--timeout", f"{PATIENCE}s", "--json", *words]
        return subprocess.run(line, capture_output=True, text=True)

    def spawn(self, log: Path, *command: object) -> subprocess.Popen:
        with log.open("a") as file:
            return subprocess.Popen(command, cwd=self.folder, stdout=file, stderr=file)

    def start_cluster(self) -> None:
        (self.folder / "disks").mkdir(exist_ok=True)
        peers = ",".join(f"{n}@{ip}:{self.ports[1]}" for n, ip in enumerate(self.ips, 1))
        for n, ip in enumerate(self.ips, 1):
            flags = f"--node-id {n} --data disks/{n} --peers {peers} --bootstrap --election-ms 1000 --heartbeat-ms 200"
            flags += " --listen {0}:{1} --peer-listen {0}:{2} --http-listen {0}:{3}".format(ip, *self.ports)
            self.nodes.append(self.spawn(self.folder / f"node{n}.log", BUILD / "holdfastd", *flags.split()))
        done = self.ask("queue", "create", "q")
        assert done.returncode == 0, done
        self.observe()

    def stop_cluster(self) -> None:
        while self.nodes:
            end(self.nodes.pop())

    def start(self, host: Host) -> None:
        log = host.archive.with_suffix(".log")
        log.touch()
        before = log.read_text().count("following cluster")
        flags = f"--cluster {self.cluster} --close-after 1s --keep 8s --base-every {self.draw.choice(['4s', '1h'])}"
        command = "archive", "run", host.archive, *flags.split(), "--on-close", HOOK.format(self.bucket.name)
        host.process = self.spawn(log, BUILD / "holdfast", *command)
        until(lambda: log.read_text().count("following cluster") > before, "the archiver starts", interval=0.1)

    def stop(self, host: Host) -> None:
        end(host.process, self.draw.choice([signal.SIGTERM, signal.SIGKILL]))

    def observe(self) -> None:
        def of_leader() -> dict | None:
            nodes = map(json.loads, self.ask("cluster", "status").stdout.splitlines())
            return next((node for node in nodes if node.get("state") == "leader" and node.get("digest")), None)

        node = until(of_leader, "a digest", interval=0.2)
        self.states.append(State(self.era, node["digest_index"], node["digest"], now_ms()))

    def work(self, steps: int = 2) -> None:
        """A change of leader may leave an outcome unknown, so only the digest says what has happened."""
        for _ in range(steps):
            self.ask(*self.draw.choice([("queue", "purge", "q")] + 3 * [("send", "q", str(self.draw.random()))]))
            self.observe()

    def go_on(self) -> None:
        """The pause only varies where the next accident hits."""
        self.work()
        time.sleep(self.draw.uniform(0, 3))
        for host in self.hosts:
            self.check(host)

    # ---- the property ----

    def restore(self, source: Path, *flags: object) -> dict:
        with tempfile.TemporaryDirectory(dir=self.folder) as parent:
            command = BUILD / "holdfastd", "--restore", source, "--data", f"{parent}/data", "--json", *flags
            return json.loads(run(*command).stdout)

    def judge(self, restored: dict, copied_ms: int) -> bool:
        """It must be the state of that time or a later one. False: it lies between two observed states."""
        self.counts["restores"] += 1
        first = max((i for i, state in enumerate(self.states) if state.seen_ms < copied_ms), default=0)
        allowed, index = self.states[first:], restored["index"]
        if any((state.index, state.digest) == (index, restored["digest"]) for state in allowed):
            self.counts["equal digests"] += 1
            return True
        eras = {state.era for state in allowed} - {state.era for state in allowed if state.index == index}
        assert eras - ({allowed[0].era} if index < allowed[0].index else set()), f"{restored} is none of {allowed}"
        return False

    def check(self, host: Host, since_ms: int = 0) -> bool:
        done = self.ask("archive", "status", host.archive, "--check")
        if done.returncode != 0:
            return False
        status = json.loads(done.stdout)
        if status.get("copied", 0) < since_ms:
            return False
        restored = self.restore(self.bucket)
        if "copied_entry" in status:  # Release 0.4.0 names none.
            named = self.restore(self.bucket / status["copied_folder"], "--entry", status["copied_entry"])
            self.judge(named, status["copied"])
        if restored["index"] > self.states[-1].index:
            self.observe()
        return self.judge(restored, status.get("copied", 0))

    # ---- accidents ----

    def roll_back(self, disks: list[Host]) -> None:
        paths = [self.folder / "disks"] + [host.archive for host in disks]
        away = disks or self.draw.choice([[], self.hosts])
        for forward in True, False:
            for host in away:
                self.stop(host)
            self.stop_cluster()
            for path in paths:
                copy(*(path, path.with_suffix(".snapshot"))[:: 1 if forward else -1])
            self.era += not forward
            self.start_cluster()
            self.work(0 if forward else self.draw.choice([0, 2, 5]))
            for host in away:
                self.start(host)
            if forward:
                self.go_on()

    def nodes_rolled_back(self, _: Host) -> None:
        self.roll_back([])

    def all_disks_rolled_back(self, _: Host) -> None:
        self.roll_back(self.hosts)

    def new_bucket(self, _: Host) -> None:
        self.bucket = self.folder / f"bucket{len(self.steps)}"
        for host in self.hosts:
            self.stop(host)
            self.start(host)

    def replaced_host(self, host: Host) -> None:
        for each in self.hosts:
            self.stop(each)
        shutil.rmtree(host.archive)
        if self.draw.random() < 0.5 and self.bucket.exists():
            copy(self.bucket, host.archive)
        for each in self.hosts:
            self.start(each)

    def second_archiver(self, _: Host) -> None:
        for host in self.hosts:
            self.stop(host)
        self.hosts[1:] = [Host(self.folder / f"second{len(self.steps)}")]
        if self.draw.random() < 0.5:
            copy(self.hosts[0].archive, self.hosts[1].archive)
        for host in self.hosts:
            self.start(host)

    def failing_copies(self, _: Host) -> None:
        (self.folder / "fail").touch()

    def hanging_copies(self, _: Host) -> None:
        (self.folder / "hang").touch()

    def failing_bases(self, host: Host) -> None:
        for folder in host.archive.iterdir():
            with contextlib.suppress(OSError):  # It is no folder, or a download is under way.
                (folder / "base.partial").mkdir()

    def signalled(self, host: Host) -> None:
        self.stop(host)
        self.go_on()
        self.start(host)

    def repair(self) -> None:
        for name in "fail", "hang":
            (self.folder / name).unlink(missing_ok=True)
        for folder in [folder for host in self.hosts for folder in host.archive.iterdir()]:
            with contextlib.suppress(OSError):
                (folder / "base.partial").rmdir()

    def play(self) -> None:
        accidents = [self.nodes_rolled_back, self.all_disks_rolled_back, self.new_bucket, self.replaced_host]
        accidents += self.second_archiver, self.failing_copies, self.hanging_copies, self.failing_bases, self.signalled
        self.start_cluster()
        self.start(self.hosts[0])
        self.settle()
        for accident in self.draw.choices(accidents, k=ACCIDENTS_PER_HISTORY):
            self.steps.append(accident.__name__)
            accident(self.draw.choice(self.hosts))
            self.go_on()
            if self.draw.random() < 0.6:
                self.repair()
        self.repair()
        self.settle()

    def settle(self) -> None:
        self.work(1)
        since_ms = now_ms() + 1
        for host in self.hosts:
            until(lambda host=host: self.check(host, since_ms), "the check passes", 2 * PATIENCE, interval=1)


def play(seed: int, ports: list[str]) -> collections.Counter:
    with tempfile.TemporaryDirectory() as folder:
        history = History(seed, Path(folder), ports)
        try:
            history.play()
        except (AssertionError, subprocess.TimeoutExpired):
            logs = "".join(f"{log.name}:\n{log.read_text()[-2000:]}" for log in Path(folder).glob("*.log"))
            print(f"{logs}{traceback.format_exc()}FAILED: --seed {seed} --histories 1: {history.steps}", flush=True)
            history.counts["failed"] += 1
        finally:
            for host in history.hosts:
                end(host.process)
            history.stop_cluster()
            shutil.rmtree(folder, ignore_errors=True)  # A copy command may still be ending.
        return history.counts + collections.Counter(history.steps)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in ("--seed", 1), ("--histories", 4), ("--parallel", 8):
        parser.add_argument(name, type=int, default=default)
    options = parser.parse_args()
    port = int(os.environ.get("HOLDFAST_TEST_PORTS", free_address().split(":")[1]).split("-")[0])
    seeds = range(options.seed, options.seed + options.histories)
    with concurrent.futures.ThreadPoolExecutor(options.parallel) as pool:
        counts = sum(pool.map(lambda seed: play(seed, [str(port + i) for i in range(3)]), seeds), collections.Counter())
    print(f"{len(seeds)} histories: {dict(counts)}")
    return int(counts["failed"] > 0)


if __name__ == "__main__":
    sys.exit(main())
