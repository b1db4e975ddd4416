"""The jobs through Dramatiq."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor

import dramatiq
from common import CONCURRENCY, COUNT, JOB, QUEUE, Counts
from dramatiq.brokers.redis import RedisBroker

broker = RedisBroker(host="127.0.0.1", port=int(os.environ["REDIS_PORT"]))
dramatiq.set_broker(broker)


@dramatiq.actor(queue_name=QUEUE)
def count(_):
    Counts.handled += 1


with ThreadPoolExecutor(16) as pool:  # concurrent sends share a sync
    list(pool.map(count.send, [JOB] * COUNT))
broker.emit_after("process_boot")
dramatiq.Worker(broker, worker_threads=CONCURRENCY).start()
threading.Event().wait()
