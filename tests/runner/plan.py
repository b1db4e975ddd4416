"""Decide which tests a tier runs, in which build, and what must be compiled for them.

Each test has the ctest label of its layer, and may have these:

    full          not in the first tier
    subset        only in the first tier, because a test of the later ones includes it
    slow          only with --long
    unsanitized   CI runs it in the release build, because it measures costs or its time goes into other programs
"""

import os
from dataclasses import dataclass
from enum import IntEnum
from fnmatch import fnmatch
from pathlib import Path

import catalog
from job import ROOT, Job
from schedule import CORES


class Tier(IntEnum):
    QUICK = 1
    ALL = 2
    LONG = 3


CPU_BUDGET = {Tier.QUICK: 600, Tier.ALL: 2700}  # seconds, from a fresh clone

# From the lowest layer, whose failure tells most.
LAYERS = ["lint", "checks", "unit", "machine", "sim", "fuzz", "cluster", "upgrade", "nemesis", "mutants"]
WITH_SERVERS = ["cluster", "upgrade", "nemesis", "mutants"]
REAL_TIME = [*WITH_SERVERS, "unit"]
# The tests in which threads meet: the client library, and a node's workers (syncs, checkpoints, exports, digests).
RACE_TESTS = """*_real_time test_checkpoint test_transfer test_disk_posix
    cluster_consumer cluster_examples""".split()
# With --long, these have the machine to themselves: their bounds on durations or rates leave no room for other load.
NEED_IDLE_MACHINE = """cluster_delays* cluster_hot cluster_schedules* celery_results remoting_memory slow_nodes_*
    overload_* readme_* cluster_partition_long celery_canvas""".split()
# The tests of a group share a build folder, or need much memory, disk or CPU time, so they take turns.
LOCKS = {
    "mutants": ["mutants_*", "drill_planted"],
    "machines": "kubernetes_* docker_* systemd_* packages* manual_* wheels* arm_* image archive outside".split(),
    "disk": ["cluster_full_disks*", "*_costly_*", "cluster_transfer", "cold_backlog*", "shrink_long"],
    "nemesis": ["nemesis_hour_*", "nemesis_relays", "upgrade_nemesis_long_*", "upgrade_released_clients_*"],
    "rocketmq": ["remoting_compare_*", "remoting_spring"],
}


@dataclass(frozen=True)
class Build:
    name: str
    folder: Path
    options: tuple[str, ...]

    def qualified(self, name: str) -> str:
        return name if self is RELEASE else f"{name}@{self.name}"

    def configure(self, tier: Tier) -> Job:
        """The first tier adds no option to those of deploy/quickstart, so it compiles nothing again."""
        strict = ["-DHOLDFAST_WERROR=ON"] if tier > Tier.QUICK else []
        command = ["cmake", "-S", ".", "-B", str(self.folder), *self.options, *strict]
        generator = {"CMAKE_GENERATOR": os.environ.get("CMAKE_GENERATOR", "Ninja")}  # only for a new folder
        return Job(self.qualified("configure"), "build", command, generator)

    def compile(self, name: str, targets: set[str], after: list[Job]) -> Job:
        command = ["cmake", "--build", str(self.folder), "-j", str(CORES), "--target", *sorted(targets)]
        return Job(self.qualified(f"build_{name}"), "build", command, after=after)


RELEASE = Build("release", ROOT / "build", ("-DCMAKE_BUILD_TYPE=Release",))
SANITIZE = Build(
    "sanitize",
    ROOT / "build-sanitize",
    ("-DCMAKE_BUILD_TYPE=Sanitize", "-DHOLDFAST_TEST_FOLDERS=machine;sim;whole;fuzz;cluster"),
)
THREADS = Build("threads", ROOT / "build-thread", ("-DCMAKE_BUILD_TYPE=Thread", "-DHOLDFAST_TEST_FOLDERS=cluster"))
BUILDS = {Tier.QUICK: [RELEASE], Tier.ALL: [RELEASE, SANITIZE], Tier.LONG: [RELEASE, SANITIZE, THREADS]}


@dataclass
class Step:
    """One test in one build."""

    test: catalog.Test
    build: Build
    tiers: set[Tier]

    @property
    def name(self) -> str:
        return self.build.qualified(self.test.name)

    @property
    def layer(self) -> str:
        return layer_of(self.test)

    def matches(self, patterns: list[str]) -> bool:
        return any(fnmatch(self.test.name, pattern) for pattern in patterns)

    def job(self, tier: Tier, after: list[Job]) -> Job:
        properties = self.test.properties
        environment = dict(pair.split("=", 1) for pair in self.test.values("ENVIRONMENT"))
        job = Job(self.name, self.layer, self.test.command, environment, self.test.directory, after=after)
        job.timeout = float(properties.get("TIMEOUT", job.timeout))
        job.real_time = self.layer in REAL_TIME
        job.alone = properties.get("RUN_SERIAL") == "ON"
        job.lock = next((lock for lock, patterns in LOCKS.items() if self.matches(patterns)), "")
        if self.build is THREADS:
            job.reports = "*"
        elif self.build is SANITIZE and self.layer in WITH_SERVERS:
            job.reports = "holdfast*"
        elif self.build is RELEASE and tier == Tier.LONG and job.real_time and self.layer != "mutants":
            job.alone |= self.matches(NEED_IDLE_MACHINE)
            job.environment["HOLDFAST_TIMING"] = "1"
        return job


def layer_of(test: catalog.Test) -> str:
    layers = test.labels.intersection(LAYERS)
    if len(layers) != 1:
        raise SystemExit(f"tests/run: the test {test.name} needs exactly one of the labels {', '.join(LAYERS)}")
    return layers.pop()


def steps_of(tests: dict[Build, list[catalog.Test]]) -> list[Step]:
    """Every step of these builds, with the tiers that run it."""
    steps = []
    for test in tests.get(SANITIZE, []):
        if not test.labels & {"lint", "checks", "subset", "slow"}:
            steps.append(Step(test, SANITIZE, {Tier.LONG} if "unsanitized" in test.labels else {Tier.ALL, Tier.LONG}))
    # A test on virtual time has other seeds in each build, so CI runs both.
    sanitized = {step.test.name for step in steps if Tier.ALL in step.tiers and step.layer in REAL_TIME}
    for test in tests[RELEASE]:
        tiers = {Tier.LONG}
        if "slow" not in test.labels and test.name not in sanitized:
            tiers.add(Tier.ALL)
        if layer_of(test) != "lint" and not test.labels & {"full", "slow"}:
            tiers.add(Tier.QUICK)
        steps.append(Step(test, RELEASE, {Tier.QUICK} if "subset" in test.labels else tiers))
    races = [Step(test, THREADS, {Tier.LONG}) for test in tests.get(THREADS, [])]
    return steps + [step for step in races if step.matches(RACE_TESTS)]


def jobs_of(steps: list[Step], tier: Tier, repeat: int) -> list[Job]:
    """The steps, and the builds that they wait for. A folder builds one layer at a time, real-time tests first, so that
    they wait for their timers while the rest compiles."""
    jobs = []
    for build in BUILDS[Tier.LONG]:
        own = [step for step in steps if step.build is build]
        scripts = [step for step in own if not step.test.targets(build.folder)]
        stages = [("headers", {"rocketmq_messages"}, [step for step in scripts if step.layer == "lint"])]
        stages.append(("programs", {"programs"}, [step for step in scripts if step.layer != "lint"]))
        for layer in dict.fromkeys(REAL_TIME + LAYERS):
            users = [step for step in own if step.layer == layer and step.test.targets(build.folder)]
            targets = {target for step in users for target in step.test.targets(build.folder)}
            stages.append((layer, targets | ({"programs"} if layer in WITH_SERVERS else set()), users))
        built: list[Job] = []
        for name, targets, users in stages:
            if users:
                built = [build.compile(name, targets, built)]
                jobs += built + [step.job(tier, built) for step in users * repeat]
    return jobs
