"""What the Python load programs share. ../README.md describes their arguments and output."""

import os
import sys
import threading

MODE, QUEUE = sys.argv[1:3]
COUNT, CONCURRENCY = map(int, sys.argv[3:] or (0, 0))
JOB = "x" * 100
BATCH = [JOB.encode()] * 32
SENDERS, HELD, UNHANDLED, PAUSE = 32, 1024, 4096, 0.002


class Counts:
    sent = handled = 0


def check(results):
    for result in results:
        if isinstance(result, Exception):
            raise result
    Counts.sent += len(results)


def report():
    for _ in sys.stdin:
        print(Counts.handled, flush=True)
    os._exit(0)


def exit_with(crash):
    sys.excepthook(crash.exc_type, crash.exc_value, crash.exc_traceback)
    os._exit(1)


threading.excepthook = exit_with
threading.Thread(target=report, daemon=True).start()
