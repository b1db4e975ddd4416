"""Decide which tests a tier runs, in which build, and what must be compiled for them.

Each test has the ctest label of its layer, and may have these:

    full          not in the first tier
    subset        only in the first tier, because a test of the later ones includes it
    slow          not in CI, but in the release gate if gate.txt names it, and otherwise in the search
    unsanitized   CI runs it in the release build, because it measures costs or its time goes into other programs
"""

import os
import random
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
    GATE = 3
    SEARCH = 4
    LONG = 5


CPU_BUDGET = {Tier.QUICK: 600, Tier.ALL: 3400, Tier.GATE: 9700}  # seconds, from a fresh clone
GATE_LIST = Path(__file__).with_name("gate.txt")

# From the lowest layer, whose failure tells most.
LAYERS = ["lint", "checks", "unit", "machine", "sim", "fuzz", "cluster", "upgrade", "nemesis", "mutants"]
WITH_SERVERS = ["cluster", "upgrade", "nemesis", "mutants"]
REAL_TIME = [*WITH_SERVERS, "unit"]
# The tests in which threads meet: the client library, and a node's workers (syncs, checkpoints, exports, digests).
RACE_TESTS = """*_real_time test_checkpoint test_transfer test_disk_posix
    cluster_consumer cluster_examples""".split()
# These plant faults to test the tests. The gate runs one only if its checker has changed: see gate.py.
PLANTED_TESTS = "mutants_* sim_finds_* upgrade_levels_* drill_planted test_steps_search".split()
# These have loose bounds on durations, which CI does not check. The search repeats them in the release build.
BOUND_DURATIONS = """cluster_failover cluster_members cluster_partition cluster_rescue cluster_restart cluster_space
    bugs_halted clients_c closed_polls gateway_logins http readme rocketmq_behaviour rocketmq_clients sqs_clients
    docker_machine kubernetes_restarts systemd_hosts cluster_costly_entries push_failures""".split()
# Beyond CI, these have the machine to themselves: their bounds on durations or rates leave no room for other load.
NEED_IDLE_MACHINE = """cluster_delays* cluster_hot cluster_schedules* celery_results remoting_memory slow_nodes_*
    overload_* readme_* cluster_partition_long celery_canvas cluster_costly_* cluster_failover
    kubernetes_restarts kubernetes_upgrade push_failures""".split()
# The tests of a group share a build folder, or need much memory, disk or CPU time, so they take turns.
LOCKS = {
    "mutants": ["mutants_*", "drill_planted"],
    "machines": "kubernetes_* docker_* systemd_* packages* manual_* wheels* arm_* image archive outside".split(),
    "disk": ["cluster_full_disks*", "*_costly_*", "cluster_transfer", "cold_backlog*", "shrink_long"],
    "nemesis": """nemesis_*_disks nemesis_lasting* *nemesis_relays upgrade_nemesis_long_*
        upgrade_released_clients_*""".split(),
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
BUILDS = {Tier.QUICK: [RELEASE], Tier.ALL: [RELEASE, SANITIZE]}
BUILDS |= dict.fromkeys([Tier.GATE, Tier.SEARCH, Tier.LONG], [RELEASE, SANITIZE, THREADS])


def fresh_seed(source: random.Random) -> str:
    """A simulator tries thousands of consecutive seeds, so the time of day would repeat those of the last run."""
    return str(source.randrange(10**9, 2 * 10**9))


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

    @property
    def is_seeded(self) -> bool:
        return Path(self.test.command[0]).name == "seeded"

    @property
    def is_planted(self) -> bool:
        return self.matches(PLANTED_TESTS)

    @property
    def parts(self) -> set[str]:
        """The values of --only that select this step."""
        parts = {self.layer, self.build.name}
        if self.is_planted:
            parts.add("planted")
        return parts

    def matches(self, patterns: list[str]) -> bool:
        return any(fnmatch(self.test.name, pattern) for pattern in patterns)

    def job(self, tier: Tier, after: list[Job]) -> Job:
        properties = self.test.properties
        environment = dict(pair.split("=", 1) for pair in self.test.values("ENVIRONMENT"))
        job = Job(self.name, self.layer, self.test.command, environment, self.test.directory, after=after)
        job.timeout = float(properties.get("TIMEOUT", job.timeout))
        job.expected_failure = self.test.expected_failure
        job.real_time = self.layer in REAL_TIME
        job.alone = properties.get("RUN_SERIAL") == "ON"
        job.lock = next((lock for lock, patterns in LOCKS.items() if self.matches(patterns)), "")
        if self.build is THREADS:
            job.reports = "*"
        elif self.build is SANITIZE and self.layer in WITH_SERVERS:
            job.reports = "holdfast*"
        elif self.build is RELEASE and tier > Tier.ALL and job.real_time and self.layer != "mutants":
            job.alone |= self.matches(NEED_IDLE_MACHINE)
            # The gate keeps the cores busy, so a duration decides only the steps that run alone.
            if job.alone or tier != Tier.GATE:
                job.environment["HOLDFAST_TIMING"] = "1"
        return job


def layer_of(test: catalog.Test) -> str:
    layers = test.labels.intersection(LAYERS)
    if len(layers) != 1:
        raise SystemExit(f"tests/run: the test {test.name} needs exactly one of the labels {', '.join(LAYERS)}")
    return layers.pop()


def steps_of(tests: dict[Build, list[catalog.Test]]) -> list[Step]:
    """Every step of these builds, with the tiers that run it. A step without a tier runs only by its name."""
    steps = []
    in_release = {test.name for test in tests[RELEASE]}
    for test in tests.get(SANITIZE, []):
        if test.labels & {"lint", "checks", "subset"} or ("slow" in test.labels and test.name in in_release):
            continue
        steps.append(Step(test, SANITIZE, set() if test.labels & {"unsanitized", "slow"} else {Tier.ALL}))
    # A test on virtual time has other seeds in each build, so CI runs both.
    sanitized = {step.test.name for step in steps if Tier.ALL in step.tiers and step.layer in REAL_TIME}
    for test in tests[RELEASE]:
        tiers = set()
        if not test.labels & {"slow", "subset"} and test.name not in sanitized:
            tiers.add(Tier.ALL)
        if layer_of(test) != "lint" and not test.labels & {"full", "slow"}:
            tiers.add(Tier.QUICK)
        steps.append(Step(test, RELEASE, tiers))
    races = [Step(test, THREADS, set()) for test in tests.get(THREADS, [])]
    steps += [step for step in races if step.matches(RACE_TESTS)]
    listed = listed_for_gate(steps, list(tests))
    for step in steps:
        step.tiers |= later_tiers(step, step.name in listed or bool(step.test.expected_failure))
    return steps


def listed_for_gate(steps: list[Step], builds: list[Build]) -> set[str]:
    """The steps that gate.txt names. Every tier checks the list, so a renamed test cannot leave the gate unnoticed."""
    listed = set()
    for line in GATE_LIST.read_text().splitlines():
        for pattern in line.partition("#")[0].split():
            build = pattern.partition("@")[2] or RELEASE.name
            names = {step.name for step in steps if step.build.name == build and fnmatch(step.name, pattern)}
            unconfigured = any(other.name == build and other not in builds for other in BUILDS[Tier.GATE])
            if not names and not unconfigured:
                raise SystemExit(f"tests/run: {GATE_LIST} names '{pattern}', but no test matches it")
            listed |= names
    return listed


def later_tiers(step: Step, listed: bool) -> set[Tier]:
    """The tiers beyond CI that run the step. `listed` says whether gate.txt names it."""
    if step.is_planted:
        return {Tier.LONG}
    tiers = set()
    if listed or Tier.ALL in step.tiers:
        tiers |= {Tier.GATE, Tier.LONG}
    finds_more = "slow" in step.test.labels and (step.is_seeded or not listed)
    if finds_more or (step.build is RELEASE and step.matches(BOUND_DURATIONS)):
        tiers |= {Tier.SEARCH, Tier.LONG}
    return tiers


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
