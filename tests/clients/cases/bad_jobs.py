"""Bad jobs end as dead letters and harm no others, under a supervisor that restarts the worker."""

import contextlib
import os
import queue
import random
import re
import time

from support import PATIENCE
from context import LEASE_MS, case
from driver import body_of

HOUR = 3_600_000
FIRE_NOW = 3
REASONS = {"hang": "give_up_after", "crash": "lease_expired", "exit": "(?i)exit", "throw": "out of paper"}


def supervise(t, is_done, **options):
    """Play the handlers, which do what the first word of the body says. Returns the messages that they began."""
    begun, client, deadline = [], None, time.monotonic() + 3 * PATIENCE
    while True:
        assert time.monotonic() < deadline, f"timed out with {dict(t.stats())}"
        client = client or t.worker(**options)
        try:
            begun.append(client.inbox("begin").get(timeout=0.1)["message"])
        except queue.Empty:
            assert client.process.poll() is None, "the driver ended by itself"
            if is_done():
                return begun
            with contextlib.suppress(queue.Empty):
                ending = client.inbox(client.work).get_nowait()
                assert "restart" in ending["error"]["message"].lower(), ending
                client.kill()
                client = None
            continue
        kind = body_of(begun[-1]).split()[0]
        if kind == "crash":
            client.kill()
            client = None
        elif kind != "hang":
            outcome = {"ok": "ack", "throw": "error", "exit": "exit"}[kind]
            client.start("finish", receipt=begun[-1]["receipt"], outcome=outcome, reason="out of paper")


def dead_letters(t):
    return {m["body"].decode(): m["dead_letters"][0] for m in t.peek(suffix="-dead")}


def is_idle(t):
    stats = t.stats()
    return stats["ready"] + stats["leased"] == 0


@case()
def only_the_killer_collects_further_failures(t):
    t.create(lease=LEASE_MS, max_failures=3, dead_letter=t.create("-dead"))
    t.put("crash", *["ok"] * 3)
    options = {} if "ahead" in t.lacks else {"ahead": 10}
    begun = supervise(t, lambda: is_idle(t), concurrency=4, **options)
    t.expect_stats(acked_total=3, dead_lettered=1)
    assert [m["failures"] for m in begun if body_of(m) == "crash"] == [0, 1, 2]
    assert all(m["failures"] <= 1 for m in begun if body_of(m) == "ok"), begun


@case()
def bad_jobs(t):
    """Retries wait until nothing else is left. A crash could otherwise end the last try of another bad job."""

    def is_done():
        if not is_idle(t):
            return False
        for stored in t.peek("scheduled"):
            t.cluster.call("MODIFY", queue=t.queue, kind=FIRE_NOW, id=stored["id"])
        stats = t.stats()
        return stats["acked_total"] + stats["dead_lettered"] == len(bodies)

    seed = int(os.environ.get("HOLDFAST_SEED", 41))
    print(f"        HOLDFAST_SEED={seed}", flush=True)
    kinds = [kind for kind in REASONS if kind not in t.lacks]
    bad = [f"{kinds[number % len(kinds)]} {number}" for number in range(20)]
    bodies = bad + [f"ok {number}" for number in range(980)]
    random.Random(seed).shuffle(bodies)
    retry = {"retry": "fixed", "retry_initial": HOUR, "retry_max": HOUR}
    # Each crash costs a lease. A good job may lose one, too, because it has three tries.
    t.create(lease=3000, max_failures=3, dead_letter=t.create("-dead"), **retry)
    for at in range(0, len(bodies), 250):
        t.put(*bodies[at : at + 250])

    supervise(t, is_done, concurrency=8, give_up_after_ms=2000)
    dead = dead_letters(t)
    assert sorted(dead) == sorted(bad), set(dead) ^ set(bad)
    t.expect_stats(acked_total=980)
    for body, letter in dead.items():
        assert letter["failures"] == 3 and re.search(REASONS[body.split()[0]], letter["last_error"]), (body, letter)
