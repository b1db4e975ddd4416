"""The Celery application of both brokers. As a program, it runs each line of stdin and prints the result as JSON."""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import holdfast_client.celery
from celery import Celery
from kombu.exceptions import OperationalError

assert holdfast_client.celery.Transport
app = Celery("app")
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True)
app.conf.update(json.loads(os.environ["SETTINGS"]))
notes = os.open("notes", os.O_WRONLY | os.O_APPEND | os.O_CREAT)


@app.task(name="note")
def note(text: str, seconds: float = 0, fails: bool = False) -> None:
    os.write(notes, f"{text}\n".encode())
    if seconds:
        time.sleep(seconds)
    if fails:
        raise ValueError(text)


def send(count: int, threads: int = 1, **options: object) -> None:
    def send_share(thread: int) -> None:
        for _ in range(thread, count, threads):
            note.apply_async(["x"], **options)

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(send_share, range(threads)))


def try_to_send(*arguments: object) -> bool:
    try:
        return bool(note.delay(*arguments))
    except OperationalError:
        return False


def stored_tasks() -> int:
    """In any state."""
    with app.connection() as connection:
        channel = connection.default_channel
        if connection.transport.driver_type == "redis":
            return int(channel.client.llen("celery") + channel.client.hlen("unacked"))
        return sum(queue.ready + queue.leased + queue.scheduled + queue.parked for queue in channel.task_queues())


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(eval(line), default=str), flush=True)
