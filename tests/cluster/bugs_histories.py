#!/usr/bin/env python3
"""Seeded histories of a bug in the state machine and the recovery from it: what docs/operations/bugs.md promises.

usage: HOLDFAST_BUILD=build tests/cluster/bugs_histories.py [--jobs N] [--cuts] [--real-watchdog] SEED|FIRST-LAST...

Each seed plants a bug on all nodes, at a place from bugs_places.py. An operator acts only if a node is down, or
if the status says that the cluster waits. With --cuts, the operator makes every recovery, and nodes are killed, or lose
their power, at one of its steps. The watchdog is a hundred times faster than usual, except with --real-watchdog.
"""

import argparse
import collections
import concurrent.futures
import dataclasses
import json
import os
import random
import re
import statistics
import subprocess
import sys
import traceback
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import (
    AVOIDED,
    BUGGY,
    BY_HAND,
    CORRECTED,
    Cluster,
    Failure,
    Node,
    Operator,
    await_status,
    cli,
    temporary_cluster,
)
from bugs_places import PLACES, QUEUES, Ledger, await_timers, frozen, short_lease, status_of
from sites import Archiver, run, tool
from support import BUILD, TIMING, api, until

CAUSES = {
    "error": "the state is inconsistent",
    "assertion": "an assertion does not hold",
    "crash": "the process crashed with SIGSEGV",
    "loop": "the process was in an endless loop",
}
CUTS = ("after the failure", "while halted", "during the commit", "before a checkpoint", "after a second failure")
HALTING = [name for name, place in PLACES.items() if not place.quarantine]
SECOND_BUG = "error PAUSE command jobs 1"


@dataclasses.dataclass(frozen=True)
class Plan:
    place: str
    how: str
    step: int
    size: int
    archive: bool
    absent: str
    """The program with which a node returns that was down during the recovery. It is empty if none was."""
    cut: str
    cuts_all: bool
    cuts_power: bool

    @classmethod
    def draw(cls, seed: int, cuts: bool) -> "Plan":
        """Consecutive seeds take the places and the cuts in turn, so that a run misses none."""
        draw = random.Random(seed)
        return cls(
            place=draw.choice(HALTING) if cuts else list(PLACES)[seed % len(PLACES)],
            how=draw.choice(list(CAUSES)),
            step=int(2 ** draw.uniform(0, 5.5)) - 1,
            size=draw.choice((3, 5)),
            archive=draw.random() < 0.25,
            absent=draw.choice(("", "", "", "", "", "", BUGGY.name, CORRECTED.name)),
            cut=CUTS[seed % len(CUTS)] if cuts else "",
            cuts_all=cuts and seed // len(CUTS) % 2 == 0,
            cuts_power=cuts and seed // len(CUTS) % 4 < 2,
        )


def check_source(failure: Failure, how: str, cut_at_once: bool) -> None:
    """A crash names an address without debug information, or if the node is killed before it has found the line."""
    lines = Path(__file__).with_name("planted_bug.c").read_text().splitlines()
    number = next(number for number, line in enumerate(lines, 1) if f"/* The {how}. */" in line)
    if how in ("crash", "loop") and re.fullmatch(r"holdfastd\+0x[0-9a-f]+", failure.source):
        assert cut_at_once or ".debug_line" not in run("readelf", "--sections", BUGGY).stdout, failure
    else:
        assert failure.source == f"tests/cluster/planted_bug.c:{number}", failure
    assert failure.cause == CAUSES[how], failure


def frozen_for(failure: Failure) -> tuple[str, str]:
    kind, _, name = failure.subject.rpartition(" ")
    return kind or "feature", name.strip('"') or failure.operation


class History:
    def __init__(self, plan: Plan, cluster: Cluster, draw: random.Random) -> None:
        self.plan = plan
        self.place = PLACES[plan.place]
        self.bug = f"{plan.how} {self.place.where} {plan.step};{SECOND_BUG}"
        self.cluster = cluster
        self.draw = draw
        self.ledger = Ledger()
        self.operator = Operator(cluster)
        self.threads = concurrent.futures.ThreadPoolExecutor()
        self.archiver: Archiver | None = None
        self.absent: Node | None = None
        self.outage_seconds = 0.0
        """The longest pause of another queue, if no operator was needed."""

    def run(self) -> None:
        try:
            self.prepare()
            if self.place.quarantine:
                with self.ledger.load():
                    self.fail_and_avoid()
                self.check_quarantine()
            else:
                with self.ledger.load():
                    provoked = self.fail_and_recover()
                self.try_again(provoked)
                self.check_recovery()
            self.bring_back_absent_node()
            self.cluster.check_digests()
            if self.archiver is not None:
                self.check_archive()
            self.thaw()
        finally:
            self.threads.shutdown(wait=False)
            if self.archiver is not None:
                self.archiver.kill()

    def prepare(self) -> None:
        cluster = self.cluster
        cluster.plant(self.bug)
        if self.place.provoke is None:
            for node in cluster.nodes:
                node.environment["HOLDFAST_CLOCK_BEHIND_S"] = "7200"
        cluster.open()
        self.ledger.fill()
        if self.plan.archive and not self.place.quarantine:
            self.archiver = Archiver()
            self.archiver.catch_up()
        self.place.prepare(self.ledger)
        if self.plan.absent:
            self.absent = self.draw.choice(cluster.nodes)
            cluster.kill([self.absent])
        until(lambda: not status_of(self.ledger.send("jobs")), "the cluster serves")

    def provoke(self) -> object:
        if self.place.provoke is not None:
            return self.place.provoke(self.ledger)
        for node in self.cluster.nodes:
            del node.environment["HOLDFAST_CLOCK_BEHIND_S"]
        return self.cluster.restart(self.cluster.running(), BUGGY)

    def fail_and_recover(self) -> concurrent.futures.Future:
        cluster, operator = self.cluster, self.operator
        for node in cluster.nodes:
            node.restarts = self.plan.cut != "after the failure"
        api("queue-create", queue="armed")  # The load may meet the bug before this is answered.
        provoked = self.threads.submit(self.provoke)
        until(lambda: any(node.has_failed() for node in cluster.nodes), "the bug is met", interval=0.02)
        self.cut_before_recovery()
        operator.watch(lambda: operator.recovered and cluster.leader(), "the cluster is recovered")
        if cluster.automatic_recoveries():
            self.watch_while(self.measure_outage)
        if self.plan.cut == "after a second failure":
            self.watch_while(until, lambda: status_of(api("pause", queue="jobs", mode=0)) == "Frozen")
        if self.plan.cut in ("before a checkpoint", "after a second failure"):
            self.cut(self.draw.choice(cluster.running()))
        return provoked

    def measure_outage(self) -> None:
        seconds = self.ledger.longest_pause()
        self.outage_seconds = 0 if self.operator.seconds else seconds

    def fail_and_avoid(self) -> None:
        """The client asks again and again, until that ends no further node."""
        cluster = self.cluster

        def is_harmless() -> bool:
            cluster.await_ready()
            starts = [len(node.starts) for node in cluster.nodes]
            response = self.provoke()
            cluster.await_ready()
            has_failed = any(node.has_failed() for node in cluster.nodes)
            is_request = self.place.quarantine[0].isupper()
            is_answered = status_of(response) == ("Frozen" if is_request else "")
            return has_failed and is_answered and starts == [len(node.starts) for node in cluster.nodes]

        api("queue-create", queue="armed")
        until(is_harmless, "the work is in quarantine", interval=0.2)
        self.measure_outage()

    def check_quarantine(self) -> None:
        self.cluster.await_ready()
        await_status(re.escape(f"{self.place.quarantine} (near entry"))
        assert frozen() == []
        for queue in set(QUEUES) - {"orders"}:
            self.ledger.check_service(queue)
        for node in self.cluster.running():
            assert node.failures() <= 1 and not node.refills() and "halts" not in node.log(), node.number
            for work, source, cause in AVOIDED.findall(node.log()):
                assert work == self.place.quarantine, work
                check_source(Failure(0, 0, work, "", source, cause), self.plan.how, False)
                assert "\nholdfast_quarantined 1" in node.get("/metrics")[1]

    def try_again(self, provoked: concurrent.futures.Future) -> None:
        """A bug that the freeze has not stopped is met again, when the client retries or the timer fires."""
        self.watch_while(provoked.result)
        if self.place.provoke is not None:
            self.watch_while(self.provoke)
        self.watch_while(await_timers, self.place.provoke is short_lease)

    def watch_while(self, work: Callable, *arguments: object) -> None:
        running = self.threads.submit(work, *arguments)
        self.operator.watch(lambda: concurrent.futures.wait([running], 2).done, "requests and timers work")
        running.result()

    def cut(self, one: Node) -> None:
        nodes = self.cluster.running() if self.plan.cuts_all else [one]
        (self.cluster.cut_power if self.plan.cuts_power else self.cluster.kill)(nodes)
        self.cluster.start(nodes)

    def cut_before_recovery(self) -> None:
        cluster = self.cluster
        if self.plan.cut == "after the failure":
            self.cut(next(node for node in cluster.nodes if node.has_failed()))
            for node in cluster.nodes:
                node.restarts = True
        elif self.plan.cut == "while halted":
            cluster.await_halt()
            self.cut(self.draw.choice(cluster.running()))
        elif self.plan.cut == "during the commit":
            self.cut_during_commit()

    def cut_during_commit(self) -> None:
        """The operator's command is killed too, as on a host that has lost its power."""
        cluster = self.cluster
        cluster.await_halt()
        failure = Failure.find(cli("cluster status").stdout)
        # The SKIP may be committed although nobody is told.
        self.operator.recovered[failure.entry, failure.command] = failure
        Path("stop-in-skip").write_text(str(int(2 ** self.draw.uniform(5, 14))))
        force = ["--force"] if self.absent else []
        with subprocess.Popen([BUILD / "holdfast", "cluster", "recover", *force], stdout=subprocess.DEVNULL) as command:
            try:
                (leader,) = until(lambda: [node for node in cluster.running() if node.is_stopped()], "a SKIP")
            finally:
                command.kill()
        self.cut(leader)

    def own_failures(self) -> list[Failure]:
        """Those of the place, without the one of SECOND_BUG."""
        return [failure for failure in self.operator.recovered.values() if failure.subject != 'queue "jobs"']

    def check_recovery(self) -> None:
        failures = self.own_failures()
        assert 1 <= len(failures) <= self.place.recoveries, failures
        for failure in failures:
            assert failure.operation == self.place.command and failure.subject in self.place.subjects, failure
            check_source(failure, self.plan.how, self.plan.cut == "after the failure")
        first = min(failures, key=lambda failure: (failure.entry, failure.command))
        is_automatic = frozen_for(first)[0] != "feature" and not self.absent and not self.plan.cut
        assert self.cluster.automatic_recoveries() == [first] * is_automatic, first
        for node in self.cluster.running():
            assert not node.refills(), f"node {node.number} was refilled"
        assert ("--force" in self.operator.flags) <= bool(self.absent)
        assert frozen() == sorted(map(frozen_for, self.operator.recovered.values())), frozen()
        for queue in QUEUES:
            if ("queue", queue) in frozen():
                assert "has been frozen since" in cli(f"send {queue} rejected --timeout 4s").stderr, queue
            else:
                self.ledger.check_service(queue)

    def bring_back_absent_node(self) -> None:
        if self.absent is None:
            return
        self.absent.program = BUILD / self.plan.absent
        self.cluster.start([self.absent])
        self.cluster.check_digests()
        assert not self.absent.refills()

    def check_archive(self) -> None:
        self.archiver.catch_up()
        self.archiver.stop()
        tool("archive verify archive")
        entry = self.own_failures()[0].entry
        environment = {**os.environ, "HOLDFAST_BUG": self.bug}
        for number, flags in enumerate((["--entry", entry], ["--entry", entry + 1], [])):
            done = run(BUGGY, "--restore", "archive", "--data", f"restored-{number}", "--json", *flags, env=environment)
            assert json.loads(done.stdout)["index"] >= entry + number, done

    def thaw(self) -> None:
        refills = [node.refills() for node in self.cluster.nodes]
        self.cluster.restart(self.cluster.nodes, CORRECTED, gracefully=self.draw.random() < 0.5)
        self.cluster.await_ready()
        for kind, name in frozen():
            tool("cluster" if kind == "feature" else kind, "thaw", name)
        for queue in QUEUES:
            self.ledger.check_service(queue)
        self.ledger.check()
        self.cluster.check_digests()
        assert [node.refills() for node in self.cluster.nodes] == refills


@dataclasses.dataclass
class Result:
    seed: int
    plan: Plan
    error: str = ""
    recoveries: int = 0
    outage_seconds: float = 0
    command_seconds: float = 0


def play(seed: int, cuts: bool, real_watchdog: bool) -> Result:
    plan = Plan.draw(seed, cuts)
    draw = random.Random(-seed)
    try:
        with temporary_cluster(plan.size, *BY_HAND * cuts, power=draw if plan.cuts_power else None) as cluster:
            if plan.how == "loop" and not real_watchdog:
                cluster.hasten_watchdog()
            history = History(plan, cluster, draw)
            history.run()
            bound = 120 if plan.how == "loop" else 15
            assert not TIMING or history.outage_seconds <= bound, history.outage_seconds
    except Exception:
        return Result(seed, plan, traceback.format_exc())
    seconds = max(history.operator.seconds, default=0)
    return Result(seed, plan, "", len(history.own_failures()), history.outage_seconds, seconds)


def summarize(results: list[Result]) -> None:
    print(f"{len(results)} histories passed")
    again = collections.Counter(result.plan.place for result in results if result.recoveries > 1)
    print(f"{again.total()} needed more than one recovery: {dict(again)}")
    for title, seconds in (
        ("unattended, after a crash", [result.outage_seconds for result in results if result.plan.how != "loop"]),
        ("unattended, after a loop", [result.outage_seconds for result in results if result.plan.how == "loop"]),
        ("of 'holdfast cluster recover'", [result.command_seconds for result in results]),
    ):
        if known := [each for each in seconds if each]:
            print(f"seconds {title}: median {statistics.median(known):.1f}, at most {max(known):.1f}, of {len(known)}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=3)
    parser.add_argument("--cuts", action="store_true")
    parser.add_argument("--real-watchdog", action="store_true")
    parser.add_argument("seeds", nargs="+")
    options = parser.parse_args()
    ranges = [[int(end) for end in text.split("-")] for text in options.seeds]
    seeds = [seed for ends in ranges for seed in range(ends[0], ends[-1] + 1)]
    passed = []
    # Each history has a process of its own, because it sets the environment and the current folder.
    with concurrent.futures.ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as pool:
        for done in concurrent.futures.as_completed(
            [pool.submit(play, seed, options.cuts, options.real_watchdog) for seed in seeds]
        ):
            result = done.result()
            print(f"seed {result.seed} {'FAILED' if result.error else 'passed'}: {result.plan}", flush=True)
            if result.error:
                print(f"{result.error}replay: {sys.argv[0]} {'--cuts ' * options.cuts}{result.seed}", flush=True)
            else:
                passed.append(result)
    if passed:
        summarize(passed)
    return len(passed) < len(seeds)


if __name__ == "__main__":
    sys.exit(main())
