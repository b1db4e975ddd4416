"""One producer, two workers with greenstalk: every job is done, and no call raises an error.

usage: day.py HOST:PORT      prints "half" when half of the jobs are done
"""

import sys
import threading

import greenstalk

JOBS = 300

host, port = sys.argv[1].split(":")
done = set()
lock = threading.Lock()
errors = []


def client():
    return greenstalk.Client((host, int(port)), use="day", watch="day")


def produce():
    with client() as c:
        for i in range(JOBS):
            c.put(f"job {i}", priority=i % 5, delay=i % 2, ttr=20)


def work():
    with client() as c:
        while len(done) < JOBS:
            try:
                job = c.reserve(timeout=1)
            except greenstalk.TimedOutError:
                continue
            c.touch(job)
            c.delete(job)
            with lock:
                before = len(done)
                done.add(job.body)
                if before < JOBS // 2 <= len(done):
                    print("half", flush=True)


def guarded(function):
    try:
        function()
    except Exception as error:  # the day is lost, whatever it is
        errors.append(error)
        done.update(range(JOBS))  # ends the others


threads = [threading.Thread(target=guarded, args=(f,)) for f in (produce, work, work)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
if errors:
    raise errors[0]
assert done == {f"job {i}" for i in range(JOBS)}
print(f"{JOBS} jobs with greenstalk")
