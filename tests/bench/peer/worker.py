"""One Python worker drains a queue with each system's own client library. README.md has the method.

usage: worker.py SYSTEM ADDRESS SECONDS SLOTS

It prints a line on stderr when the queue is filled, and a line of JSON when it is drained. It deletes the queue when
its standard input ends, so that the caller can first read what the run cost.
"""

import asyncio
import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import fmean

import holdfast_client
import nats
import pika
import redis

QUEUE = "worker"
BODY = bytes(range(100))
JOB_SECONDS = 0.002
SINGLE_SENDS = 100
FILL_BATCH = 200


class Jobs:
    """The handler that every system runs, each slot on a thread of its own."""

    def __init__(self, count):
        self.count, self.spans, self.finished = count, [], threading.Event()

    def run(self, _message=None):
        began = time.perf_counter()
        time.sleep(JOB_SECONDS)
        self.spans.append((began, time.perf_counter()))
        if len(self.spans) >= self.count:
            self.finished.set()

    def figures(self, slots):
        """The job that ends as number k frees the slot for the job that starts as number k + slots."""
        starts, ends = (sorted(times)[self.count // 10 :] for times in zip(*self.spans, strict=True))
        waits = sorted((start - end) * 1e6 for start, end in zip(starts[slots:], ends, strict=False))
        return {
            "rate": (len(ends) - 1) / (ends[-1] - ends[0]),
            "end_to_end_us": {"p50": waits[len(waits) // 2], "p99": waits[len(waits) * 99 // 100]},
            "slot_wait_us": fmean(waits),
            "sent": self.count,
            "acked": len(self.spans),
        }


class Holdfast:
    def __init__(self, address):
        self.client = holdfast_client.Client(address)
        self.queue = self.client.queue(QUEUE)
        self.queue.ensure()

    def send(self):
        self.queue.send(BODY)

    def send_batch(self):
        self.queue.send_batch([BODY] * FILL_BATCH)

    def work(self, jobs, slots):
        with self.queue.worker(jobs.run, concurrency=slots):
            jobs.finished.wait()

    def delete(self):
        self.client.ops.queue_delete(queue=QUEUE)


class RabbitMQ:
    """The node through which a queue is declared leads it."""

    def __init__(self, address):
        self.connection = pika.BlockingConnection(pika.URLParameters(f"amqp://{address}"))
        self.confirmed, self.channel = self.connection.channel(), self.connection.channel()
        self.confirmed.confirm_delivery()
        self.channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})

    def send(self):
        self.confirmed.basic_publish("", QUEUE, BODY)

    def send_batch(self):
        for _ in range(FILL_BATCH - 1):
            self.channel.basic_publish("", QUEUE, BODY)
        self.send()

    def work(self, jobs, slots):
        def run(tag):
            jobs.run()
            self.connection.add_callback_threadsafe(partial(self.channel.basic_ack, tag))

        self.channel.basic_qos(prefetch_count=slots)
        with ThreadPoolExecutor(slots) as pool:
            self.channel.basic_consume(QUEUE, lambda _channel, method, *_: pool.submit(run, method.delivery_tag))
            while not jobs.finished.is_set():
                self.connection.process_data_events(time_limit=1)

    def delete(self):
        self.channel.queue_delete(QUEUE)


class Nats:
    """A push consumer with as many pending acks as slots. A server's name is its port."""

    def __init__(self, address):
        self.loop = asyncio.new_event_loop()
        self.wait, self.host, self.client = self.loop.run_until_complete, address.partition(":")[0], None
        self.connect(address.partition(":")[2])
        info = self.wait(self.stream.add_stream(name=QUEUE, retention="workqueue", num_replicas=3))
        self.connect(info.cluster.leader)

    def connect(self, port):
        if self.client:
            self.wait(self.client.close())
        self.client = self.wait(nats.connect(f"nats://{self.host}:{port}"))
        self.stream = self.client.jetstream(timeout=60)

    def send(self):
        self.wait(self.stream.publish(QUEUE, BODY))

    def send_batch(self):
        sends = [self.loop.create_task(self.stream.publish(QUEUE, BODY)) for _ in range(FILL_BATCH)]
        self.wait(asyncio.gather(*sends))

    def work(self, jobs, slots):
        def run(message):
            jobs.run()
            asyncio.run_coroutine_threadsafe(message.ack(), self.loop)

        async def deliver(message):
            pool.submit(run, message)

        options = {"durable_name": "all", "deliver_subject": "jobs", "max_ack_pending": slots}
        self.connect(self.wait(self.stream.add_consumer(QUEUE, **options)).cluster.leader)
        with ThreadPoolExecutor(slots) as pool:
            self.wait(self.client.subscribe("jobs", cb=deliver))
            self.wait(asyncio.to_thread(jobs.finished.wait))

    def delete(self):
        self.wait(self.stream.delete_stream(QUEUE))
        self.wait(self.client.close())


class Redis:
    """Each slot has a connection, and sends its ack and its next read in one pipeline."""

    def __init__(self, address):
        self.client = redis.Redis.from_url(f"redis://{address}", protocol=2)
        self.client.xgroup_create(QUEUE, "all", mkstream=True)

    def send(self, count=1):
        pipeline = self.client.pipeline(transaction=False)
        for _ in range(count):
            pipeline.xadd(QUEUE, {"b": BODY})
        pipeline.wait(1, 0).execute()

    def send_batch(self):
        self.send(FILL_BATCH)

    def work(self, jobs, slots):
        def run_slot(number):
            pipeline = self.client.pipeline(transaction=False)
            while streams := pipeline.xreadgroup("all", number, {QUEUE: ">"}, count=1).wait(1, 0).execute()[-2]:
                [(_, [(entry, _)])] = streams
                jobs.run()
                pipeline.xack(QUEUE, "all", entry).xdel(QUEUE, entry)

        with ThreadPoolExecutor(slots) as pool:
            list(pool.map(run_slot, range(slots)))

    def delete(self):
        self.client.delete(QUEUE)


def mean_send_seconds(system):
    began = time.perf_counter()
    for _ in range(SINGLE_SENDS):
        system.send()
    return (time.perf_counter() - began) / SINGLE_SENDS


def main():
    name, address, seconds, slots = *sys.argv[1:3], *map(int, sys.argv[3:])
    system = {"holdfast": Holdfast, "rabbitmq": RabbitMQ, "nats": Nats, "redis": Redis}[name](address)
    system.send()  # The first send may also open a session or wait for an election.
    commit_seconds = mean_send_seconds(system)
    batches = int(seconds * slots / (JOB_SECONDS + 2 * commit_seconds)) // FILL_BATCH
    for _ in range(batches):
        system.send_batch()
    jobs = Jobs(1 + SINGLE_SENDS + batches * FILL_BATCH)
    print("setup is complete", file=sys.stderr, flush=True)
    system.work(jobs, slots)
    print(json.dumps(jobs.figures(slots) | {"commit_us": commit_seconds * 1e6}), flush=True)
    sys.stdin.read()
    system.delete()


if __name__ == "__main__":
    main()
