"""The loads through Dramatiq."""

import os
from concurrent.futures import ThreadPoolExecutor

import dramatiq
from common import CONCURRENCY, PREFETCH, QUEUE, Job, handle, run
from dramatiq.brokers.redis import RedisBroker

LONGEST_POLL_PAUSE_MS = 2

broker = RedisBroker(host="127.0.0.1", port=int(os.environ["REDIS_PORT"]))
dramatiq.set_broker(broker)
actor = dramatiq.actor(handle, queue_name=QUEUE)


def send_many(jobs: list[Job]) -> None:
    with ThreadPoolExecutor(16) as pool:  # concurrent sends share a sync
        list(pool.map(actor.send, jobs))


def work() -> None:
    broker.emit_after("process_boot")
    worker = dramatiq.Worker(broker, worker_threads=CONCURRENCY, worker_timeout=LONGEST_POLL_PAUSE_MS)
    worker.queue_prefetch = PREFETCH
    worker.start()


run(actor.send, send_many, work)
