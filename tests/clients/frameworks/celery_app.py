"""The application of the Celery tests."""

import ctypes
import os
import signal
import time
from pathlib import Path

import holdfast_client.celery
from celery import Celery
from celery.exceptions import Ignore, Reject

assert holdfast_client.celery.Transport
app = Celery("jobs", broker=os.environ["BROKER"])
app.conf.result_backend = "rpc://"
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


@app.task(name="own_state", bind=True)
def own_state(self, number):
    self.update_state(state="SUCCESS", meta=number)
    raise Ignore


@app.task(name="crash")
def crash():
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="add", ignore_result=False)
def add(*numbers):
    return sum(sum(number) if isinstance(number, list) else number for number in numbers)


@app.task(name="fail", ignore_result=False, acks_on_failure=False, acks_on_failure_or_timeout=False)
def fail(text, times=1):
    raise ValueError(text * times)


@app.task(name="length", ignore_result=False)
def length(text):
    return len(text)


@app.task(name="large", ignore_result=False)
def large():
    return "x" * (5 << 20)


@app.task(name="errback")
def errback(request, error, traceback):
    note(f"errback {type(error).__name__}")


@app.task(name="hold_gil")
def hold_gil(seconds):
    note("held")
    ctypes.PyDLL(None).sleep(seconds)


@app.task(name="now", ignore_result=False)
def now(seconds):
    time.sleep(seconds)
    return time.time()


@app.task(name="ends", bind=True, ignore_result=False)
def ends(self, how):
    if how == "retries" and not self.request.retries:
        raise self.retry(countdown=0.2)
    if how == "replaces":
        return self.replace(ends.s("raises"))
    if how != "returns":
        raise Ignore if how == "ignores" else ValueError("declined")
    return how


@app.task(name="acks_early", acks_late=False, ignore_result=False)
def acks_early():
    raise ValueError("declined")


@app.task(name="needs_file", ignore_result=False, acks_on_failure=False, acks_on_failure_or_timeout=False)
def needs_file(name):
    text = Path(name).read_text()
    note("running", gate="go on")
    return text
