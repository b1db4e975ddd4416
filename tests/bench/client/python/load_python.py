"""The load through the blocking Python client."""

import threading
import time

import holdfast_client as holdfast
from common import BATCH, CONCURRENCY, COUNT, HELD, JOB, MODE, PAUSE, QUEUE, SENDERS, UNHANDLED, Counts, check

queue = holdfast.Client().queue(QUEUE)
gate = threading.Lock()


def send():
    while True:
        with gate:
            while Counts.sent > Counts.handled + UNHANDLED:
                time.sleep(PAUSE)
        check(queue.send_batch(BATCH))


def count(_):
    Counts.handled += 1


if MODE == "lives":
    for _ in range(SENDERS):
        threading.Thread(target=send, daemon=True).start()
    queue.work(count, concurrency=8, ahead=HELD - 8)
else:
    while Counts.sent < COUNT:
        check(queue.send_batch([holdfast.Outgoing(json=JOB)] * 1000))
    queue.work(lambda message: count(message.json()), concurrency=CONCURRENCY, ahead=CONCURRENCY)
