#!/usr/bin/env python3
"""The runner hides no fault. These tests run a copy of it on a small CMake project whose tests have known faults."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import schedule
from costs import Cost, Slowdown
from job import Job, Result

TESTS = Path(__file__).resolve().parents[1]


class Project(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast runner ")))
        shutil.copytree(TESTS / "runner", self.root / "tests/runner")
        for table in "runner/gate.txt", "runner/reruns.toml", "known_faults":
            (self.root / "tests" / table).write_text("")
        (self.root / "tests/tools").mkdir()
        (self.root / "tests/tools/install").symlink_to(shutil.which("true"))
        self.cmake("cmake_minimum_required(VERSION 3.22)\nproject(small NONE)\nenable_testing()")
        self.cmake("add_custom_target(programs)\nadd_custom_target(rocketmq_messages)")

    def cmake(self, text):
        with open(self.root / "CMakeLists.txt", "a") as file:
            print(text, file=file)

    def given(self, name, script="", labels="cluster", properties="", wrapper=""):
        head = f'set -e; . "{TESTS}/lib/harness.sh"; echo {name}:${{PWD##*/}} >>../started; cd ..'
        (self.root / f"tests/{name}.sh").write_text(f"{head}\n{script}\n")
        self.cmake(f"add_test(NAME {name} COMMAND {wrapper} bash ${{CMAKE_SOURCE_DIR}}/tests/{name}.sh)")
        self.cmake(f'set_tests_properties({name} PROPERTIES LABELS "{labels}" {properties})')

    def known_fault(self, kind, script):
        row = f"kind = '{kind}'\nfault = 'It is late.'\ncommand = 'sh -c \"{script}\"'\noutput = 'late'\nlayer = 'sim'"
        (self.root / "tests/known_faults").write_text(f"[late]\n{row}\n")

    def start(self, *arguments):
        (self.root / "started").write_text("")
        command = [sys.executable, "-B", self.root / "tests/runner/main.py", *arguments]
        environment = os.environ | {"HOLDFAST_CLUSTER": "of the user", "HOLDFAST_TIMING": "", "TMPDIR": self.root}
        return subprocess.Popen(command, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def expect(self, code, *arguments):
        """Run it, and return the tests that it started."""
        process = self.start(*arguments)
        self.output = process.communicate()[0]
        self.assertEqual(process.returncode, code, self.output)
        return sorted((self.root / "started").read_text().replace(":build", "").split())


class Runner(Project):
    def test_every_kind_of_failure_fails_the_run_without_a_retry(self):
        scripts = [
            "exit 1",
            "kill -KILL $$",
            "kill -KILL $PPID",
            'echo "[  FAILED  ] 77 test(s)"; exit 77',
            "skip_part absent; false; finish",
            "true & wait; wait_started $! server false",
        ]
        for i, script in enumerate(scripts):
            self.given(f"t{i}", script)
        self.cmake("add_test(NAME absent COMMAND /absent)\nset_tests_properties(absent PROPERTIES LABELS unit)")
        names = [f"t{i}" for i in range(len(scripts))]
        self.assertEqual(self.expect(1), names)
        for name in *names, "absent":
            self.assertIn(f"FAILED: {name}:", self.output)

    def test_the_summary_shows_the_first_failure(self):
        self.given("leaks", "seq 100; echo '[  ERROR   ] the cause'; seq 100; false")
        self.expect(1)
        self.assertIn("the cause", self.output.partition("FAILED: leaks:")[2])

    def test_a_test_that_hangs_fails(self):
        self.given("hangs", "sleep 600", properties="TIMEOUT 0.1")
        self.expect(1)
        self.assertIn("hangs: it did not end", self.output)

    def test_one_failure_among_repeats_counts(self):
        self.given("flaky", '[ "$(wc -l <started)" != 2 ]')
        self.assertEqual(self.expect(1, "--repeat", "3", "--loaded", "fla*"), ["flaky"] * 3)

    def test_a_skip_is_listed_and_fails_the_later_tiers(self):
        scripts = [
            "need absent",
            "can_use absent || true; finish",
            'echo "[  SKIPPED ] absent"',
            "echo skipped: absent",
        ]
        for i, script in enumerate(scripts):
            self.given(f"t{i}", script)
        self.expect(0)
        for i in range(len(scripts)):
            self.assertIn(f"skipped: t{i}: absent", self.output)
        self.expect(1, "--all")
        self.expect(1, "--long")
        self.assertIn("t0-sanitize", self.expect(1, "--long"))

    def test_a_skipped_python_case_fails_a_test_of_a_later_tier_that_is_run_by_name(self):
        self.given("unittest", "echo 'OK (skipped=1)'", "cluster;full")
        self.given("pytest", "echo '3 passed, 1 skipped, 2 deselected in 0.5s'", "cluster;full")
        self.expect(1, "unittest")
        self.expect(1, "pytest")

    def test_the_sanitizer_report_of_a_server_fails_a_passing_test(self):
        self.given("passes", 'echo overflow >"${ASAN_OPTIONS##*log_path=}.holdfastd.1"')
        self.expect(1, "--all")
        self.assertIn("overflow", self.output)

    def test_a_known_fault_must_fail_in_the_stated_way(self):
        for code, script in (0, "echo late; false"), (1, "echo late"), (1, "echo other; false"):
            self.known_fault("delay", script)
            self.expect(code, "--all")
            self.assertIn(": known_fault_late: ", self.output)
        self.known_fault("harmless", "echo late; false")
        self.expect(1, "--all")

    def test_tiers(self):
        self.given("quick", '[ -z "$HOLDFAST_CLUSTER" ]; echo "$HOLDFAST_RUN_SEED,$HOLDFAST_TIMING" >>settings')
        self.given("full", labels="cluster;full")
        self.given("costs", labels="cluster;full;unsanitized")
        self.given("slow", '[ "$HOLDFAST_TIMING" = 1 ]', "cluster;slow")
        self.assertEqual(self.expect(0), ["quick"])
        self.assertEqual(self.expect(0, "--all"), ["costs", "full-sanitize", "quick-sanitize"])
        self.assertEqual(self.expect(0, "--long"), ["costs", "full-sanitize", "quick-sanitize", "slow"])
        self.assertRegex((self.root / "settings").read_text(), r"^20,\n20,\n\d{10},\n$")
        self.assertEqual(self.expect(0, "*"), ["costs", "full", "quick"])
        self.assertEqual(self.expect(2, "quick", "misspelled"), [])

    def test_tests_with_a_lock_or_tight_bounds_do_not_overlap(self):
        for name in "mutants_a", "mutants_b", "overload_a":
            self.given(name, "mkdir taken; sleep 0.2; rmdir taken", "cluster;slow")
        self.assertEqual(len(self.expect(0, "--long")), 3)

    def test_a_test_without_a_layer_is_an_error(self):
        self.given("lost", labels="full")
        self.expect(1)

    def test_lint_comes_first(self):
        self.given("other")
        self.given("lint", "false", "lint")
        self.assertEqual(self.expect(1, "--all"), ["lint"])

    def test_only_needed_programs_are_built_and_a_failed_build_runs_no_stale_test(self):
        self.cmake("add_custom_target(broken ALL false)")
        self.given("needs_it", labels="unit", properties="REQUIRED_FILES ${CMAKE_BINARY_DIR}/broken")
        self.given("other")
        self.assertEqual(self.expect(0, "other"), ["other"])
        self.assertEqual(self.expect(1), ["other"])

    def test_the_long_run_continues_after_an_interruption_and_leaves_no_process(self):
        os.mkfifo(self.root / "pipe")
        in_order = "cluster;slow", "RUN_SERIAL ON"
        self.given("a", "", *in_order)
        self.given("b", "[ -e pipe ] || exit 0; setsid sleep 600 >pipe & wait", *in_order)
        self.given("c", "[ -e repaired ]", *in_order)
        self.assertEqual(self.expect(3, "--long", "--for", "5m"), [])
        for number in signal.SIGINT, signal.SIGKILL:
            with self.start("--long") as process, open(self.root / "pipe") as pipe:
                process.send_signal(number)
                pipe.read()  # ends when the detached process does
            self.assertNotEqual(process.returncode, 0)
        (self.root / "pipe").unlink()
        self.assertEqual(self.expect(1, "--long"), ["b", "c"])
        (self.root / "repaired").touch()
        self.assertEqual(self.expect(0, "--long"), ["c"])
        self.assertIn("failed 1 time(s) before: c", self.output)
        self.assertEqual(self.expect(0, "--long"), [])
        self.assertEqual(self.expect(0, "--long", "--restart"), ["a", "b", "c"])


class Gate(Project):
    def setUp(self) -> None:
        super().setUp()
        self.result = self.root / "build/release-result.txt"
        (self.root / ".gitignore").write_text("/build*\n/started\n/holdfast-*\n")
        (self.root / "docs").mkdir()
        self.git("init")

    def git(self, *arguments: str) -> str:
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
        return subprocess.run(command, cwd=self.root, check=True, capture_output=True, text=True).stdout

    def commit(self, path: str, line: str = "# changed") -> None:
        with open(self.root / path, "a") as file:
            print(line, file=file)
        self.git("add", ".")
        self.git("commit", "-m", path)

    def release(self) -> None:
        (self.root / "tests/upgrade").mkdir()
        self.commit("tests/upgrade/releases", f"0.1.0 {self.git('rev-parse', 'HEAD').strip()} 1")

    def test_it_runs_ci_and_the_listed_steps_and_times_only_those_that_run_alone(self) -> None:
        self.given("ci")
        self.given("listed", '[ -z "$HOLDFAST_TIMING" ]', "cluster;slow")
        self.given("overload_a", '[ "$HOLDFAST_TIMING" = 1 ]', "cluster;slow")
        self.given("variant", labels="cluster;slow")
        self.given("sim_finds_a", labels="sim;slow")
        self.commit("tests/runner/gate.txt", "listed overload_*  # variant")
        self.release()
        self.assertEqual(self.expect(0, "--release", "listed"), ["listed"])
        self.assertFalse(self.result.exists())
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "overload_a"])
        self.assertIn(f"commit {self.git('rev-parse', 'HEAD')}All 3 steps passed", self.result.read_text())
        self.assertEqual(self.expect(0, "--only", "planted"), ["sim_finds_a"])
        self.commit("tests/runner/gate.txt", "renamed")
        self.expect(1)
        self.assertIn("names 'renamed'", self.output)

    def test_the_search_repeats_the_real_time_tests_that_have_changed(self) -> None:
        self.given("variant", "skip enough", "sim;slow")
        self.given("virtual", labels="sim")
        for name in "same", "sound":
            self.given(name, labels="cluster;unsanitized")
        self.given("unlucky", "[ $(grep -c unlucky started) != 3 ]", "cluster;unsanitized")
        self.commit("product.c")
        self.release()
        for name in "virtual", "sound", "unlucky":
            self.commit(f"tests/{name}.sh")
        self.assertEqual(self.expect(1, "--search", "--for", "9h"), ["sound"] * 20 + ["unlucky"] * 3 + ["variant"])
        self.assertIn("1 of 2 changed real-time tests", self.output)
        self.assertIn("tests/run --long --repeat 20 --loaded unlucky", self.output)
        self.assertEqual(self.expect(1, "--search", "--for", "9h"), ["unlucky"] * 3 + ["variant"])
        self.commit("tests/sound.sh", "false")
        self.assertIn("sound", self.expect(1, "--search", "--for", "9h"))

    def test_it_refuses_a_tree_that_is_not_a_commit(self) -> None:
        self.given("a")
        self.assertEqual(self.expect(2, "--release"), [])
        self.commit("product.c")
        for name in "untracked.c", "product.c":
            (self.root / name).write_text("other")
            self.assertEqual(self.expect(2, "--release"), [])
            self.assertIn(name, self.output)

    def given_a_release(self) -> None:
        self.given("ci")
        for name in "client", "model", "mutants_by_model":
            self.given(name, labels="sim;slow")
        self.commit("tests/runner/gate.txt", "client model")
        self.commit("tests/runner/reruns.toml", "[[row]]\nfiles = 'client.*'\nsteps = 'client'")
        self.commit("tests/runner/reruns.toml", "[[row]]\nfiles = 'model.c'\nsteps = 'model'\nplanted = 'mutants_*'")
        self.commit("tests/runner/reruns.toml", "[[row]]\nfiles = 'docs/* tests/*'")
        self.release()

    def pass_a_whole_gate(self) -> None:
        self.given_a_release()
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "client", "model"])

    def test_a_change_reruns_ci_and_the_steps_of_its_row(self) -> None:
        self.pass_a_whole_gate()
        self.assertEqual(self.expect(0, "--release"), [])
        self.commit("client.go")
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "client"])
        self.assertRegex(self.result.read_text(), "last ran on .*: model")
        self.commit("docs/page.md")
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize"])
        self.commit("tests/model.sh")
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "model"])
        self.commit("without_a_row.c")
        self.assertEqual(self.expect(3, "--release", "--for", "1s"), [])
        self.assertFalse(self.result.exists())
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "client", "model"])
        self.commit("tests/runner/reruns.toml", "steps = 'renamed'")
        self.expect(1, "--release")
        self.assertIn("names 'renamed'", self.output)

    def test_a_changed_checker_reruns_its_users_and_its_planted_faults(self) -> None:
        self.pass_a_whole_gate()
        self.commit("model.c")
        self.assertEqual(self.expect(0, "--release"), ["ci-sanitize", "model", "mutants_by_model"])
        self.commit("model.c")
        self.expect(3, "--release", "--restart", "--for", "1s")
        self.assertIn("mutants_by_model", self.expect(0, "--release"))

    def test_a_checker_that_changed_before_the_gate_began_runs_its_planted_faults(self) -> None:
        self.given_a_release()
        self.commit("model.c")
        self.assertIn("mutants_by_model", self.expect(0, "--release"))

    def test_the_result_lists_open_faults_and_a_loss_forbids_the_release(self) -> None:
        self.known_fault("delay", "echo late; false")
        self.commit("product.c")
        self.expect(0, "--release")
        self.assertIn("open fault late (delay): It is late.", self.result.read_text())
        self.known_fault("loss", "echo late; false")
        self.commit("product.c")
        self.expect(1, "--release")
        self.assertFalse(self.result.exists())

    def test_a_step_does_not_count_if_the_tree_changed_while_it_ran(self) -> None:
        self.given("a", "[ -e build/once ] || echo other >product.c; touch build/once")
        self.commit("product.c")
        self.expect(1, "--release")
        self.git("checkout", "product.c")
        self.assertEqual(self.expect(0, "--release"), ["a-sanitize"])

    def test_a_skip_qualifies_nothing(self) -> None:
        self.given("a", "need absent")
        self.commit("product.c")
        for _ in range(2):
            self.assertEqual(self.expect(1, "--release"), ["a-sanitize"])
            self.assertFalse(self.result.exists())

    def test_a_failed_step_keeps_its_seed_until_it_passes(self) -> None:
        self.given("a", "echo $HOLDFAST_RUN_SEED >>build/seeds; grep repaired product.c")
        for code, line in (1, "wrong"), (0, "repaired"), (0, "more"):
            self.commit("product.c", line)
            self.expect(code, "--release", "--restart")
        failed, repaired, later = (self.root / "build/seeds").read_text().split()
        self.assertEqual(failed, repaired)
        self.assertNotEqual(repaired, later)


class Search(Project):
    """A step leaves the search when it fails or is skipped. These searches end that way, and not by the clock."""

    def test_it_tries_fresh_seeds_and_says_how_to_repeat_a_failure(self) -> None:
        script = 'echo $HOLDFAST_RUN_SEED >>seeds; [ "$(sed -n 6p seeds)" != $HOLDFAST_RUN_SEED ]'
        self.given("random", script, "sim;slow", wrapper=f'"{TESTS}/lib/seeded" 0')
        self.given("ci", "false")
        for name in "listed", "mutants_a":
            self.given(name, "false", "cluster;slow")
        (self.root / "tests/runner/gate.txt").write_text("random listed")
        self.assertEqual(set(self.expect(1, "--search", "--for", "9h")), {"random"})
        seeds = (self.root / "seeds").read_text().split()
        self.assertEqual(len(set(seeds)), len(seeds))
        self.assertIn(f"HOLDFAST_SEED={seeds[5]} tests/run --long random", self.output)
        self.assertTrue((self.root / f"build/search-failures/random-{seeds[5]}.log").exists())
        with mock.patch.dict(os.environ, HOLDFAST_SEED=seeds[5]):
            self.expect(1, "--long", "random")

    def test_it_begins_with_the_step_that_has_waited_longest(self) -> None:
        for name in "a", "b":
            self.given(name, f'[ "$(grep -c ^{name} started)" = 1 ] || skip enough', "cluster;slow", "RUN_SERIAL ON")
        for recent, other in ("a", "b"), ("b", "a"):
            self.expect(0, "--search", "--for", "9h", recent)
            self.expect(0, "--search", "--for", "9h")
            self.assertEqual((self.root / "started").read_text()[0], other)

    def test_it_needs_enough_time_for_a_step(self) -> None:
        self.given("a", labels="cluster;slow")
        self.expect(2, "--search")
        self.assertEqual(self.expect(3, "--search", "--for", "1s"), [])


class Scheduling(unittest.TestCase):
    def room_after(self, layer, cpu):
        """How many tests may run at once after jobs of this layer took `cpu` seconds, where 1 is recorded."""
        earlier = [Job(f"earlier{i}", layer, ["true"]) for i in range(3)]
        tests = [Job(f"test{i}", "cluster", [], real_time=True) for i in range(20)]
        costs = {job.name: Cost(wall=8, cpu=1) for job in earlier + tests}
        with mock.patch.multiple(
            schedule, slowdown=Slowdown(), REAL_TIME_CORES=1.5, judge=lambda job, _: Result(job, "passed", cpu=cpu)
        ):
            schedule.run(earlier, costs, lambda _: None)
            return sum(schedule.fits(test, tests[:i], costs) for i, test in enumerate(tests))

    def test_fewer_real_time_tests_run_at_once_on_a_slow_machine(self):
        self.assertEqual([self.room_after("lint", cpu) for cpu in (0.5, 1, 2, 3, 100)], [12, 12, 6, 4, 4])

    def test_a_build_says_nothing_about_the_speed(self):
        self.assertEqual(self.room_after("build", 3), 12)


unittest.main(warnings="ignore")
