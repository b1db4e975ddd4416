"""Celery's known faults. Each function provokes one, and returns what happened."""

import sys
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager

from peer.host import PATIENCE_SECONDS, Failure, own_memory_mib, wait_until

from .setups import Setup

SetUp = Callable[..., AbstractContextManager[Setup]]
SHORT = 3  # seconds of the lease or visibility timeout, where its default would take too long
DELAYED_TASKS = 100_000


def runs(setup: Setup, text: str) -> str:
    count = setup.notes().count(text)
    return {0: "never runs", 1: "runs once", 2: "runs twice"}.get(count, f"runs {count} times")


def countdown(set_up: SetUp) -> str:
    """A countdown of four times the timeout"""
    with set_up(SHORT) as setup:
        setup.worker()
        setup.call(f"note.apply_async(['late'], countdown={4 * SHORT})")
        wait_until("the task", lambda: "late" in setup.notes())
        time.sleep(SHORT)
        return runs(setup, "late")


def long_task(set_up: SetUp) -> str:
    """A task that takes four times the timeout"""
    with set_up(SHORT) as setup:
        for _ in range(2):
            setup.worker()
        setup.call(f"note.delay('long', {4 * SHORT})")
        time.sleep(5 * SHORT)
        return runs(setup, "long")


def memory(set_up: SetUp) -> str:
    """The memory of a worker's main process with 100,000 delayed tasks"""
    with set_up() as setup:
        worker = setup.worker()
        before = own_memory_mib(worker.pid)
        setup.call(f"send({DELAYED_TASKS}, 8, countdown=86400)")
        setup.call("note.delay('last')")
        while "last" not in setup.notes() and worker.poll() is None:  # on Redis, it takes all others first
            time.sleep(0.5)
        return f"from {before:.0f} to {own_memory_mib(worker.pid):.0f} MiB"


def kill_a_running_task(setup: Setup, seconds: int) -> str:
    worker = setup.worker()
    setup.call("note.delay('killed', 600)")
    wait_until("the task", lambda: "killed" in setup.notes())
    time.sleep(0.5)  # for an early ack
    setup.kill(worker)
    killed = time.monotonic()
    setup.worker()
    while (waited := time.monotonic() - killed) < seconds:
        if setup.notes().count("killed") > 1:
            return f"runs again after {waited:.0f} s"
        time.sleep(0.1)
    return f"has not run again after {seconds} s"


def killed_worker(set_up: SetUp) -> str:
    """The task of a killed worker, with the default timeouts"""
    with set_up() as setup:
        return kill_a_running_task(setup, 120)


def early_ack(set_up: SetUp) -> str:
    """The task of a killed worker, without late acks"""
    with set_up(SHORT, task_acks_late=False) as setup:
        return kill_a_running_task(setup, 5 * SHORT)


def broker_crash(set_up: SetUp) -> str:
    """Redis or the leader is killed for 5 s, while 200 tasks are sent and run"""
    with set_up() as setup, ThreadPoolExecutor(1) as pool:
        setup.worker()
        crash, confirmed = None, []
        for number in range(200):
            if number == 50:
                crash = pool.submit(setup.broker.crash, 5)
            if setup.call(f"try_to_send('{number}', 0.05)"):
                confirmed.append(str(number))
            time.sleep(0.02)
        assert crash
        crash.result()
        setup.call("note.delay('last')")
        try:
            wait_until("the worker to continue", lambda: "last" in setup.notes())
        except Failure:
            print(setup.log()[-3000:], file=sys.stderr)
            return f"failed sends: {200 - len(confirmed)}, and the worker runs no task for {PATIENCE_SECONDS} s"
        time.sleep(SHORT)
        counts, reconnects = Counter(setup.notes()), setup.log().count("Connection to broker lost")
        missing, repeated = sum(not counts[text] for text in confirmed), sum(count > 1 for count in counts.values())
        return (
            f"failed sends: {200 - len(confirmed)}, missing: {missing}, repeated: {repeated}, reconnects: {reconnects}"
        )


def revoke(set_up: SetUp) -> str:
    """A task that is revoked while no worker runs"""
    with set_up() as setup:
        setup.call("note.delay('revoked').revoke(), note.delay('last')")
        setup.worker()
        wait_until("the next task", lambda: "last" in setup.notes())
        time.sleep(1)
        return runs(setup, "revoked")


def schedulers(set_up: SetUp) -> str:
    """Firings of a one-second schedule in 10 s: with two schedulers, and after they have ended"""
    with set_up(beat_schedule={"tick": {"task": "note", "args": ["tick"], "schedule": 1}}) as setup:

        def firings() -> int:
            time.sleep(SHORT + 0.5)  # away from the moment of a firing
            before = len(setup.notes())
            time.sleep(10)
            return len(setup.notes()) - before

        setup.worker()
        programs = [setup.celery(*setup.broker.scheduler()) for _ in range(2)]
        wait_until("the first firing", lambda: bool(setup.notes()))
        with_two = firings()
        for program in programs:
            setup.kill(program)
        return f"{with_two}, then {firings()}"


def exception(set_up: SetUp) -> str:
    """A task that raises an exception: by default, and with `task_acks_on_failure_or_timeout=False`"""
    outcomes = []
    for acks in True, False:
        with set_up(task_acks_on_failure_or_timeout=acks) as setup:
            setup.worker()
            setup.call("note.delay('raises', fails=True)")
            wait_until("the exception", lambda: "ValueError" in setup.log())
            time.sleep(1)
            outcomes.append("kept" if setup.call("stored_tasks()") else "gone")
    return ", and ".join(outcomes)


FAULTS = [countdown, long_task, memory, killed_worker, broker_crash, revoke, schedulers, early_ack, exception]
