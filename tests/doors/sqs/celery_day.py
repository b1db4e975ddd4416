"""Celery with a real worker process: every task is done, and no send raises an error.

usage: celery_day.py            prints "half" when half of the tasks are done
"""

import os
import subprocess
import sys
import tempfile
import time
from urllib.parse import quote, urlsplit

from celery import Celery
from support import PATIENCE

TASKS = 200

endpoint = urlsplit(os.environ["AWS_ENDPOINT_URL_SQS"]).netloc
key = ":".join(quote(os.environ["AWS_" + name], safe="") for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
app = Celery("celery_day", broker=f"sqs://{key}@{endpoint}")
app.conf.broker_transport_options = {"region": "eu-central-1", "is_secure": False, "wait_time_seconds": 1}
app.conf.task_acks_late = True
app.conf.worker_hijack_root_logger = False


@app.task(name="note")
def note(number):
    with open(os.environ["CELERY_DAY_NOTES"], "a") as notes:
        notes.write(f"{number}\n")


def numbers_in(path):
    with open(path) as notes:
        return {int(line) for line in notes}


def main():
    with tempfile.TemporaryDirectory() as folder:
        path = os.environ["CELERY_DAY_NOTES"] = os.path.join(folder, "notes")
        open(path, "w").close()
        arguments = ["-A", "celery_day", "worker", "--pool", "solo", "--loglevel", "WARNING"]
        arguments += ["--without-gossip", "--without-mingle"]
        worker = subprocess.Popen(
            [sys.executable, "-m", "celery", *arguments],
            cwd=os.path.dirname(os.path.abspath(__file__)),
            stdout=sys.stderr,
        )
        try:
            for number in range(TASKS):
                note.delay(number)
            half, until = False, time.monotonic() + PATIENCE
            while len(done := numbers_in(path)) < TASKS or not half:
                if not half and len(done) >= TASKS // 2:
                    half = True
                    print("half", flush=True)
                assert time.monotonic() < until, f"{len(done)} of {TASKS} tasks were done"
                assert worker.poll() is None, "the worker has ended"
                time.sleep(0.05)
        finally:
            worker.terminate()
            worker.wait()
    print(f"{TASKS} tasks with Celery")


if __name__ == "__main__":
    main()
