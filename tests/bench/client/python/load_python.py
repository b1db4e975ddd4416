"""The loads through the blocking Python client."""

import threading
import time

import holdfast_client as holdfast
from common import (
    BATCH,
    CONCURRENCY,
    HELD,
    MODE,
    PAUSE,
    PREFETCH,
    QUEUE,
    SENDERS,
    UNHANDLED,
    Job,
    Progress,
    tally,
    count,
    handle,
    run,
)

queue = holdfast.Client().queue(QUEUE)
gate = threading.Lock()


def keep_sending_batches() -> None:
    while True:
        with gate:
            while Progress.sent > Progress.counted + UNHANDLED:
                time.sleep(PAUSE)
        tally(queue.send_batch(BATCH))


def send(job: Job) -> None:
    queue.send(json=job, key=job["id"], dedup_id=job["id"])


def send_many(jobs: list[Job]) -> None:
    tally(queue.send_batch([holdfast.Outgoing(json=job, key=job["id"], dedup_id=job["id"]) for job in jobs]))


def work() -> None:
    queue.work(lambda message: handle(message.json()), concurrency=CONCURRENCY, ahead=PREFETCH - CONCURRENCY)


if __name__ == "__main__":
    if MODE == "lives":
        for _ in range(SENDERS):
            threading.Thread(target=keep_sending_batches, daemon=True).start()
        queue.work(count, concurrency=8, ahead=HELD - 8)
    else:
        run(send, send_many, work)
