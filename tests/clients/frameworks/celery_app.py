"""The application of test_celery.py."""

import os
import signal
import time
from pathlib import Path

import holdfast_client.celery
from celery import Celery
from celery.exceptions import Reject

assert holdfast_client.celery.Transport
app = Celery("jobs", broker=os.environ["BROKER"], backend="rpc://")
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=2)
app.conf.update(task_ignore_result=True, control_queue_expires=2, timezone="Europe/Berlin")
if Path("settings").exists():
    exec(Path("settings").read_text())


@app.task(name="note", bind=True)
def note(self, text, seconds=0, gate=None):
    with open("notes", "a") as notes:
        notes.write(text.format(request=self.request) + "\n")
    time.sleep(seconds)
    while gate and not Path(gate).exists():
        time.sleep(0.01)


@app.task(name="second_try", bind=True, ignore_result=False)
def second_try(self):
    if not self.request.retries:
        raise self.retry(countdown=0.2)
    return self.request.retries, bool(self.request.eta)


@app.task(name="reject")
def reject():
    raise Reject(requeue=False)


@app.task(name="crash")
def crash():
    os.kill(os.getpid(), signal.SIGKILL)
