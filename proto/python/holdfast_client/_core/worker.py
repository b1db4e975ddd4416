"""A worker: starts handlers, renews their leases, settles their outcomes, and stops gracefully.

A job keeps its place from its delivery until its settle is answered. Only then does its credit go back to the node.
"""

import logging
from collections import deque
from functools import partial
from typing import Protocol

from .._error import HoldfastError
from .._spec import Field, Limit
from .._values import Fields
from ..errors import LeaseCapReached, MessageNotFound, QueueNotFound, StaleReceipt
from ..records import MessageState, SettleKind
from .call import Outcome, Reply
from .dispatcher import Dispatcher
from .host import Timer
from .job import Cancellation, Job, Policy, State
from .settler import Settler
from .subscription import Subscription

log = logging.getLogger("holdfast")

LEASE_TICK = 0.1
AFTER_CANCEL = 5.0  # for how long a stop waits for cancelled handlers
FAILOVER_GRACE = Limit.GRACE_MS / 1000  # a new leader prolongs leases, so an overdue one may still be valid
GONE = (StaleReceipt, MessageNotFound, QueueNotFound)

Verdict = tuple[SettleKind, Fields]
"""How to settle a message: the kind, and the entry without its receipt."""


class Executor(Protocol):
    """Runs the handlers, on other threads than the worker's. It reports each to `Worker.returned`."""

    slots: int
    """How many jobs it takes at a time. If that is more than the concurrency, it queues the others."""

    def run(self, job: Job) -> None:
        """Start a handler, if `Worker.begin` agrees when its turn comes."""

    def withdraw(self) -> list[Job]:
        """Give back the queued jobs."""

    def cancel(self, job: Job) -> None:
        """Ask a handler to end."""

    def ended(self, error: HoldfastError | None) -> None:
        """The worker has stopped, or could not start."""


class Worker:
    def __init__(self, dispatcher: Dispatcher, policy: Policy, executor: Executor) -> None:
        self._host, self._policy, self._executor = dispatcher.host, policy, executor
        self._subscription = Subscription(dispatcher, policy.subscription, self)
        self._settler = Settler(dispatcher, policy.queue, self._advance)
        self._jobs: dict[bytes, Job] = {}  # by receipt
        self._startable: deque[Job] = deque()
        self._running = 0
        self._lease_timer: Timer | None = None
        self._stop_timer: Timer | None = None
        self._stopping = self._unsubscribed = self._cancelled = self._ended = False
        self._error: HoldfastError | None = None

    def start(self) -> None:
        self._subscription.refill()

    def stop(self, at_once: bool = False) -> None:
        """Take no more messages, and cancel the handlers after the grace period, or `at_once`."""
        if not self._stopping:
            self._stopping = True
            self._stop_timer = self._host.after(self._policy.grace, self._cancel_all)
            for job in self._executor.withdraw():
                self.returned(job, None)
            self._subscription.stop(self._subscription_ended)
        if at_once and not self._cancelled and not self._ended:
            self._cancel_all()

    def begin(self, job: Job) -> bool:
        """Whether the handler may start now. The executor calls this on the handler's thread."""
        now = self._host.now()
        if self._stopping or job.cancellation or job.expires_at - now < job.lease * self._policy.min_life_share:
            return False
        job.give_up_at = now + self._policy.give_up_after
        return True

    def returned(self, job: Job, verdict: Verdict | None) -> None:
        """Without a verdict, the handler was not started."""
        if job.state is not State.RUNNING:
            return  # a stop has left it to its lease
        self._running -= 1
        if job.result is not None:
            self._settled(job, Reply(job.result))
            return self._advance()
        if verdict is None:
            self._release(job)
            return self._start_handlers()
        # A cancelled handler may have returned before its work was done, so its verdict does not count.
        if job.cancellation is Cancellation.GAVE_UP:
            verdict = SettleKind.FAIL, {Field.REASON: job.cancellation.value}
        elif job.cancellation:
            verdict = SettleKind.RELEASE, {}
        self._settle(job, verdict)
        self._start_handlers()

    # The subscription calls these three.

    def room(self) -> int:
        return self._policy.capacity - len(self._jobs)

    def deliver(self, messages: list[Fields], reply: Reply) -> None:
        previous = None
        for fields in messages:
            if fields[Field.RECEIPT] in self._jobs:
                previous = self._jobs[fields[Field.RECEIPT]]
                continue
            ends = fields[Field.NEXT_VISIBLE_AT]
            lease_ms = ends - fields.get(Field.LEASED_SINCE, reply.cluster_ms)
            job = self._jobs[fields[Field.RECEIPT]] = Job(fields, lease_ms / 1000, reply.host_time(ends))
            if previous and fields.get(Field.FOLLOWS):
                previous.follower = job
            else:
                self._startable.append(job)
            previous = job
        if self._lease_timer is None:
            self._lease_timer = self._host.after(LEASE_TICK, self._watch_leases)
        self._start_handlers()

    def refused(self, error: HoldfastError) -> None:
        self._error = error
        self.stop()

    # Starting and settling.

    def _advance(self) -> None:
        self._start_handlers()
        self._subscription.refill()
        if self._unsubscribed and not self._jobs and not self._ended:
            self._ended = True
            for timer in filter(None, (self._lease_timer, self._stop_timer)):
                timer.cancel()
            self._executor.ended(self._error)

    def _start_handlers(self) -> None:
        while self._startable and self._running < self._executor.slots and not self._stopping:
            job = self._startable.popleft()
            if job.state is State.WAITING:
                job.state = State.RUNNING
                self._running += 1
                self._executor.run(job)

    def _release(self, job: Job) -> None:
        """Give back a message that was not started, without counting its delivery."""
        self._settle(job, (SettleKind.RELEASE, {}), untouched=True)

    def _settle(self, job: Job, verdict: Verdict, untouched: bool = False) -> None:
        def answered(outcome: Outcome) -> None:
            if isinstance(outcome, HoldfastError):
                temporary = outcome.category in ("retriable", "unknown")
                if temporary and not self._stopping and self._host.now() < job.expires_at:
                    return self._settle(job, verdict, untouched)
                if not (isinstance(outcome, GONE) and (untouched or job.cancellation)):
                    log.warning("the %s of %s was not confirmed: %s", kind.name.lower(), self._name(job), outcome)
            self._settled(job, outcome)

        job.state, (kind, entry) = State.SETTLING, verdict
        self._settler.settle(kind, {Field.RECEIPT: job.fields[Field.RECEIPT], **entry}, answered, untouched)

    def _settled(self, job: Job, outcome: Outcome) -> None:
        self._drop(job)
        if job.follower is None or job.follower.state is not State.WAITING:
            return
        if isinstance(outcome, Reply):
            state = outcome.fields.get(Field.STATE, MessageState.DELETED)
            if state == MessageState.DELETED and not outcome.fields.get(Field.LATE):
                return self._startable.append(job.follower)
            if state in (MessageState.READY, MessageState.SCHEDULED):
                return self._forget_run(job.follower)
        self._release(job.follower)

    def _forget_run(self, job: Job | None) -> None:
        """The cluster has taken back this message and those that follow it."""
        while job and job.state is State.WAITING:
            self._drop(job)
            job = job.follower

    def _drop(self, job: Job) -> None:
        job.state = State.ENDED
        del self._jobs[job.fields[Field.RECEIPT]]

    def _name(self, job: Job) -> str:
        return f"message {job.fields[Field.ID].hex()} of {self._policy.queue}"

    # Leases. They are renewed by receipt: a heartbeat would also keep alive deliveries that never arrived.

    def _watch_leases(self) -> None:
        self._lease_timer = self._host.after(LEASE_TICK, self._watch_leases) if self._jobs else None
        now, due_share = self._host.now(), self._policy.interval_share + self._policy.min_life_share
        for job in list(self._jobs.values()):
            if job.state not in (State.WAITING, State.RUNNING) or job.result is not None:
                continue
            if now >= job.give_up_at:
                job.renewable = False
                self._cancel(job, Cancellation.GAVE_UP)
            elif now >= job.expires_at + FAILOVER_GRACE * job.renewable:
                self._lose(job)
            elif job.renewable and not job.renewing and job.expires_at - now <= job.lease * due_share:
                job.renewing = True
                entry = {Field.RECEIPT: job.fields[Field.RECEIPT], Field.DELAY: round(job.lease * 1000)}
                self._settler.settle(SettleKind.EXTEND, entry, partial(self._renewed, job))
        self._advance()

    def _renewed(self, job: Job, outcome: Outcome) -> None:
        job.renewing = False
        if isinstance(outcome, Reply):
            job.expires_at = outcome.host_time(outcome.fields[Field.NEXT_VISIBLE_AT])
            if outcome.fields.get(Field.CAPPED):
                job.renewable = False
        elif isinstance(outcome, GONE):
            self._lose(job)
        elif job.state in (State.WAITING, State.RUNNING):
            if not isinstance(outcome, LeaseCapReached):
                log.warning("cannot renew the lease of %s: %s", self._name(job), outcome)
            if outcome.category == "client":
                job.renewable = False

    def _lose(self, job: Job) -> None:
        if job.state is State.WAITING:
            self._forget_run(job)
        elif job.state is State.RUNNING and not job.self_settling:
            job.renewable = False
            self._cancel(job, Cancellation.LEASE_LOST)

    def _cancel(self, job: Job, reason: Cancellation) -> None:
        if job.cancellation is None:
            log.warning("cancelling the handler of %s: %s", self._name(job), reason.value)
            job.cancellation = reason
            self._executor.cancel(job)

    # Stopping.

    def _subscription_ended(self) -> None:
        self._unsubscribed = True
        for job in self._in_state(State.WAITING):
            self._release(job)
        self._advance()

    def _cancel_all(self) -> None:
        self._cancelled = True
        if self._stop_timer:
            self._stop_timer.cancel()
        self._stop_timer = self._host.after(AFTER_CANCEL, self._leave_all)
        for job in self._in_state(State.RUNNING):
            self._cancel(job, Cancellation.STOPPING)

    def _leave_all(self) -> None:
        for job in self._in_state(State.RUNNING):
            log.warning("the handler of %s is still running; its lease will expire", self._name(job))
            self._drop(job)
        self._advance()

    def _in_state(self, state: State) -> list[Job]:
        return [job for job in self._jobs.values() if job.state is state]
