#!/usr/bin/env python3
"""Every way in which a job can end or return, with and without a history, a dead-letter queue and a bundle.

A life is an ending, or an ending, a return and a second ending. Each step says what the application knows afterwards.
The status, a wait that began before, the exit code of `job wait`, `explain` and the bundle must all agree with that.
Without HOLDFAST_LONG=1, a return is followed by one ending instead of each, and a third of the lives are run.

usage: HOLDFAST_BUILD=build tests/cluster/job_endings.py
"""

import itertools
import os
import random
import subprocess
import sys
import unittest
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import PATIENCE, api, enter_temporary_folder, start_cluster, until

REASONS_OF_EXPLAIN = {
    "done": {"acked"},
    "dead": {"parked", "dead_lettered", "failed"},
    "cancelled": {"cancelled"},
    "expired": {"expired"},
    "removed": {"purged", "cancelled", "moved", "continued"},
    "unknown": {"unreported"},
    "waiting": {"ready", "no_consumer"},
}


def setUpModule() -> None:
    enter_temporary_folder()
    start_cluster("--nodes", "1")
    call("queue-create", queue="stranger")


def call(operation: str, **fields: object) -> dict[str, Any]:
    response = api(operation, **fields)
    assert not any("status" in each for each in (response, *response.get("results", ()))), (operation, response)
    return response


def cli(*words: str) -> int:
    return subprocess.run(["holdfast", *words], capture_output=True, timeout=PATIENCE, check=False).returncode


class Job:
    """One job in a queue of its own. Each step returns the state that it leaves the job in."""

    def __init__(self, queue: str, history: str | None, has_dead_letters: bool, in_bundle: bool) -> None:
        self.queue, self.other, self.in_bundle, self.history = queue, queue + "-other", in_bundle, history
        self.grave = self.other if has_dead_letters else queue
        call("queue-create", queue=self.other)
        attributes = {"max_failures": 1, "lease": "1h"} | ({history: "1h"} if history else {})
        call(
            "queue-create",
            queue=queue,
            attributes=attributes | ({"dead_letter": self.other} if has_dead_letters else {}),
        )

    def send(self, **fields: object) -> None:
        if self.in_bundle:
            call("bundle-open", queue=self.queue, bundle="b", on_dead="continue")
            fields["bundle"] = "b"
        self.id = call("send", queue=self.queue, entries=[{"body": "x", "keys": ["k"], **fields}])["results"][0]["id"]
        if self.in_bundle:
            call("bundle-close", queue=self.queue, bundle="b")

    def receive(self, queue: str = "", **fields: object) -> str:
        (message,) = call("receive", queues=[queue or self.queue], **fields)["messages"]
        assert message["id"] == self.id
        return message["receipt"]

    def settle(self, kind: str, queue: str = "", **fields: object) -> None:
        call("settle", queue=queue or self.queue, kind=kind, entries=[{"receipt": self.receive(queue), **fields}])

    def await_count(self, counter: str, value: int, queue: str = "") -> None:
        until(
            lambda: call("stats", queue=queue or self.queue)["queue_infos"][0].get(counter, 0) == value,
            counter,
            interval=0.1,
        )

    def state(self, queue: str = "", **by: str) -> str:
        return call("job-status", queue=queue or self.queue, **by)["job"].get("state_name", "unknown")


Step = Callable[[Job], str]


def settled(kind: str, state: str, **fields: object) -> Step:
    def step(job: Job) -> str:
        job.settle(kind, **fields)
        return state

    step.__name__ = "_".join([kind, *map(str, fields.values())])
    return step


def acked_in_a_transaction(job: Job) -> str:
    call("tx", items=[{"queue": job.queue, "kind": "ack", "settle": {"receipt": job.receive()}}])
    return "done"


def released_and_acked(job: Job) -> str:
    job.settle("release")
    return acked(job)


def lease_expired(job: Job) -> str:
    job.receipt = job.receive(lease="1s")
    job.await_count("leased", 0)
    return "dead"


def acked_late(job: Job) -> str:
    call("settle", queue=job.queue, kind="ack", entries=[{"receipt": job.receipt}], any_delivery=True)
    return "done"


def cancelled(job: Job) -> str:
    assert cli("job", "cancel", job.queue, job.id) == 0
    return "cancelled"


def cancelled_while_running(job: Job) -> str:
    job.receive()
    return cancelled(job)


def cancelled_with_its_bundle(job: Job) -> str:
    assert cli("job", "cancel", job.queue, "--key", "b") == 0
    job.await_count("ready", 0)
    return "cancelled"


def purged(job: Job) -> str:
    call("queue-purge", queue=job.queue)
    return "removed"


def purged_by_state(job: Job) -> str:
    call("queue-purge", queue=job.queue, states=2)
    return "removed"


def displaced(job: Job, on_full: str = "delete_oldest") -> str:
    call("queue-set", queue=job.queue, attributes={"max_messages": 1, "on_full": on_full}, force=True)
    (newer,) = call("send", queue=job.queue, entries=[{"body": "newer"}])["results"]
    call("modify", queue=job.queue, kind="cancel", id=newer["id"], include_ready=True)
    return "removed"


def displaced_to_dead_letters(job: Job) -> str:
    displaced(job, "dead_letter_oldest")
    return "dead"


def expired(job: Job) -> str:
    job.await_count("expired", 1)
    return "expired"


def expired_to_dead_letters(job: Job) -> str:
    expired(job)
    return "dead"


def moved_and_acked_elsewhere(job: Job) -> str:
    call("redrive-start", queue=job.queue, target=job.other)
    job.await_count("ready", 1, job.other)
    job.settle("ack", job.other)
    return "removed"


def dead_letter_acked(job: Job) -> str:
    job.settle("ack", job.grave)
    return "dead"


def dead_letter_deleted(job: Job) -> str:
    call("failed-delete", queue=job.queue, all=True)
    return "removed" if job.grave == job.queue else "dead"


def dead_letter_purged(job: Job) -> str:
    call("queue-purge", queue=job.grave)
    return "removed" if job.grave == job.queue else "dead"


def retried(job: Job) -> str:
    assert cli("job", "retry", job.queue, "--key", "k") == 0
    return "waiting"


def kicked(job: Job) -> str:
    call("kick", queue=job.queue, id=job.id)
    return "waiting"


def redriven(job: Job) -> str:
    call("redrive-start", queue=job.grave)
    job.await_count("ready", 1)
    return "waiting"


def replayed(job: Job) -> str:
    call("replay", queue=job.queue, id=job.id)
    job.in_bundle = False
    return "waiting"


acked, failed = settled("ack", "done"), settled("fail", "dead")
MEANINGS = {"failed": "dead", "skipped": "cancelled", "continued": "removed", "unreported": "unknown"}
NO_SUCCESS = [settled("ack", state, means=meaning) for meaning, state in MEANINGS.items()]
DEATHS = [failed, settled("reject", "dead"), lease_expired]
ENDINGS = [acked, acked_in_a_transaction, released_and_acked, *NO_SUCCESS, *DEATHS, settled("park", "dead")]
ENDINGS += [cancelled, cancelled_while_running, purged, purged_by_state, displaced, moved_and_acked_elsewhere]


def lives(history: str | None, has_dead_letters: bool, in_bundle: bool) -> Iterator[tuple[Step, ...]]:
    rng = random.Random(f"{history} {has_dead_letters} {in_bundle}")
    deaths = [*DEATHS, expired_to_dead_letters] + [displaced_to_dead_letters] * has_dead_letters
    burials = [dead_letter_deleted, dead_letter_purged] + [dead_letter_acked] * has_dead_letters
    returns = list(itertools.product(deaths, [retried, redriven if has_dead_letters else kicked]))
    returns += [(acked, replayed), (NO_SUCCESS[0], replayed)] * (history == "retain_acked")
    yield from ((ending,) for ending in [*ENDINGS, expired] + [cancelled_with_its_bundle] * in_bundle)
    yield from itertools.product(deaths, burials)
    yield lease_expired, acked_late
    for first in returns:
        yield from (
            (*first, second) for second in (ENDINGS if os.environ.get("HOLDFAST_LONG") else rng.sample(ENDINGS, 1))
        )


def check(job: Job, state: str, step: Step) -> None:
    assert job.state(id=job.id) == state, f"the status is {job.state(id=job.id)}, not {state}"
    assert job.state(key="k") in (state, "unknown" if not job.history else state), "by key"
    assert job.state("stranger", id=job.id) == "unknown", "another queue knows the job"
    explained = call("explain", queue=job.queue, id=job.id)
    assert explained["reason"] in REASONS_OF_EXPLAIN[state], explained
    assert explained.get("job_state_name", "unknown") == state, explained
    if job.in_bundle and state != "waiting":
        # A part that is redriven stays a part, and a handler of the other queue has done its work.
        has_succeeded = state == "done" or step is moved_and_acked_elsewhere
        bundle = call("job-wait", queue=job.queue, key="b", wait="60s")["job"]["state_name"]
        assert bundle != "waiting" and (bundle == "done") == has_succeeded, f"the bundle is {bundle}"


def live(number: int, settings: tuple, steps: tuple[Step, ...]) -> None:
    job = Job(f"q{number}", *settings)
    if steps[0] is expired_to_dead_letters:
        call("queue-set", queue=job.queue, attributes={"on_expire": "dead_letter"})
    job.send(**({"ttl": "50ms"} if steps[0] in (expired, expired_to_dead_letters) else {}))
    with ThreadPoolExecutor(1) as waiter:
        waiting = waiter.submit(call, "job-wait", queue=job.queue, id=job.id, wait="60s")
        for position, step in enumerate(steps):
            state = step(job)
            check(job, state, step)
            assert position > 0 or waiting.result()["job"].get("state_name", "unknown") == state, waiting.result()
    assert cli("job", "wait", job.queue, job.id) == (0 if state == "done" else 1), "the exit code of the wait"


class Endings(unittest.TestCase):
    def test_all_reports_agree_with_what_happened(self) -> None:
        all_settings = itertools.product([None, "keep_finished", "retain_acked"], [False, True], [False, True])
        cases = [(settings, steps) for settings in all_settings for steps in lives(*settings)]
        if not os.environ.get("HOLDFAST_LONG"):
            cases = random.Random(1).sample(cases, len(cases) // 3)
        with ThreadPoolExecutor(12) as pool:
            results = [pool.submit(live, number, *case) for number, case in enumerate(cases)]
        failures = [
            f"{settings} {[step.__name__ for step in steps]}: {result.exception()!r}"
            for (settings, steps), result in zip(cases, results, strict=True)
            if result.exception()
        ]
        print(f"{len(cases)} lives, of which {len(failures)} are reported wrongly", *failures, sep="\n")
        self.assertEqual(len(failures), 0)


if __name__ == "__main__":
    unittest.main()
