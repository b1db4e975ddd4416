"""What the Python load programs share. ../README.md describes their arguments and output."""

import os
import random
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

Job = dict[str, Any]

MODE, QUEUE = sys.argv[1:3]
COUNT, CONCURRENCY = map(int, sys.argv[3:])
PREFETCH = 8 * CONCURRENCY  # the most jobs that a worker holds, running ones included
TEXT = "x" * 130
BATCH_SIZE, START_INTERVAL = 1000, 0.01
BATCH = [b"x" * 100] * 32
SENDERS, HELD, UNHANDLED, PAUSE = 32, 1024, 4096, 0.002


class Progress:
    sent = counted = 0
    delays: list[int] = []


def now_us() -> int:
    return time.monotonic_ns() // 1000


def new_job() -> Job:
    return {"id": f"{random.getrandbits(128):032x}", "sent_us": now_us(), "text": TEXT}


def count(_: object) -> None:
    Progress.counted += 1


def handle(job: Job) -> None:
    if MODE == "start":
        Progress.delays.append(now_us() - job["sent_us"])
    Progress.counted += 1


def tally(results: Sequence[object]) -> None:
    Progress.sent += len(results)


def run(send: Callable[[Job], object], send_many: Callable[[list[Job]], object], work: Callable[[], object]) -> None:
    """Run the load on threads, with a library's functions to send one job, to send many, and to run a worker."""

    def keep_sending() -> None:
        while True:
            send(new_job())
            Progress.counted += 1

    def send_slowly() -> None:
        for _ in range(COUNT):
            time.sleep(START_INTERVAL)
            send(new_job())

    if MODE == "sends":
        for _ in range(CONCURRENCY):
            threading.Thread(target=keep_sending, daemon=True).start()
    elif MODE == "jobs":
        for _ in range(COUNT // BATCH_SIZE):
            send_many([new_job() for _ in range(BATCH_SIZE)])
        work()
    else:
        threading.Thread(target=send_slowly, daemon=True).start()
        work()
    threading.Event().wait()


def report() -> None:
    for _ in sys.stdin:
        delays, Progress.delays = Progress.delays, []
        print(Progress.counted, *delays, flush=True)
    os._exit(0)


def exit_with(crash: threading.ExceptHookArgs) -> None:
    sys.excepthook(crash.exc_type, crash.exc_value, crash.exc_traceback)
    os._exit(1)


threading.excepthook = exit_with
threading.Thread(target=report, daemon=True).start()
