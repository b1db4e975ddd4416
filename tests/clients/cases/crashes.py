"""A job that kills its worker stops nobody, under a supervisor whose restarts take longer than the lease."""

import math
import time

from context import case, first_queue_settings
from driver import body_of
from promises import judge
from support import PATIENCE, until

LEASE_MS = 3000
# They double up to a limit, as those of Kubernetes do.
RESTART_DELAYS_S = (3.5, 7, 14)
SEND_EVERY_S = 0.5
MOST_KILLS = 5


class Supervisor:
    """Plays a producer of healthy jobs, the handlers, and the supervisor. The fatal job kills after `fuse_s`."""

    def __init__(self, t, settings, fuse_s):
        self.t, self.settings, self.fuse_s = t, settings, fuse_s
        self.client, self.kills, self.sent = None, 0, 0
        self.start_at = self.send_at = 0
        self.kill_at = math.inf
        t.create(lease=LEASE_MS, **settings)
        [self.fatal] = t.put("fatal")

    def is_set_aside(self):
        """A suspect that a worker has deferred is scheduled too, but has fewer crashes."""
        stored = self.t.peek("parked" if self.settings else "scheduled")
        return any((job["id"], job.get("crashes")) == (self.fatal, 3) for job in stored)

    def step(self):
        """Returns whether the fatal job is out of the way, and every healthy job is done."""
        now, is_set_aside = time.monotonic(), self.is_set_aside()
        if now >= self.send_at and not is_set_aside:
            self.t.put("healthy")
            self.sent, self.send_at = self.sent + 1, now + SEND_EVERY_S
        if now >= self.kill_at:
            self.client.kill()
            self.start_at = now + RESTART_DELAYS_S[min(self.kills, len(RESTART_DELAYS_S) - 1)]
            self.client, self.kills, self.kill_at = None, self.kills + 1, math.inf
        if self.client is None and now >= self.start_at:
            self.client = self.t.worker(4)
        while self.client and not self.client.inbox("begin").empty():
            received = self.client.begun()
            if body_of(received) == "fatal":
                self.kill_at = now + self.fuse_s
            else:
                self.client.try_finish(received)
        assert self.kills <= MOST_KILLS, f"{self.kills} workers are dead, with {dict(self.t.stats())}"
        return is_set_aside and self.t.stats()["acked_total"] == self.sent

    def expect_it_to_be_named(self):
        call, queue = self.t.cluster.call, self.t.queue
        assert f"{self.fatal.hex()} has crashed its worker 3 times" in call("EXPLAIN", queue=queue)["explanation"]
        [error] = call("FAILED_LIST" if self.settings else "RETRYING_LIST", queue=queue, by_error=True)["errors"]
        assert "crashed its worker" in error["summary"], error


def with_both_settings(t, fuse_s):
    both = Supervisor(t, first_queue_settings(), fuse_s), Supervisor(t.sibling("-plain"), {}, fuse_s)
    until(lambda: sum(each.step() for each in both) == len(both), "the healthy jobs", 3 * PATIENCE, interval=0.1)
    for each in both:
        print(f"        {each.settings}: {each.kills} kills, and all {each.sent} healthy jobs are done", flush=True)
        each.expect_it_to_be_named()


@case()
def healthy_jobs_go_on_beside_a_fatal_job_with_slow_restarts(t):
    with_both_settings(t, fuse_s=0.2)


@case("long")
def healthy_jobs_go_on_beside_a_job_that_kills_after_its_isolation(t):
    with_both_settings(t, fuse_s=12)


def is_in_first_run(t, body):
    return any(job["body"].decode() == body and not job.get("failures") for job in t.peek("leased"))


@case()
def healthy_job_waits_for_no_later_retry(t):
    """The queue has no attributes. While the lease of the fatal job runs out, the earlier retries become due."""
    t.cluster.call("QUEUE_CREATE", queue=t.queue)
    bodies = [f"fails {number}" for number in range(20)] + ["fatal", "overruns", "healthy"]
    t.put(*bodies)
    history = [judge.Accepted(body) for body in bodies]
    options = {"lease_ms": LEASE_MS, "give_up_after_ms": 1000}
    client, body = t.worker(**options), None
    while body != "healthy":
        received = client.begun()
        body = body_of(received)
        history.append(judge.Began(t.queue, body, received["failures"]))
        if body == "fatal" and not received["failures"]:
            client.kill()
            t.await_stats(leased=0, scheduled=0)
            client = t.worker(**options)
        elif body == "overruns" and not received["failures"]:
            until(lambda: not is_in_first_run(t, "overruns"), "the time limit")
            client.try_finish(received, "error")
        else:
            client.try_finish(received, "error" if body.startswith("fails") else "ack")
    assert judge.judge(history) == []


@case()
def long_job_survives_two_deploys_by_sigkill(t):
    t.create(lease=LEASE_MS, **first_queue_settings())
    t.put("long")
    for _ in range(2):
        client = t.worker()
        client.begun()
        client.kill()
        t.await_stats(ready=1)
    client = t.worker()
    client.finish(client.begun())
    t.await_stats(acked_total=1)
