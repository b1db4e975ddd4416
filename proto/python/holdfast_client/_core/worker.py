"""A worker: starts handlers, renews their leases, settles their outcomes, and stops gracefully.

A job keeps its place from its delivery until its settle is answered. The settle carries the credit for that place, so
the node leases the next message in the same commit, and delivers it right after the response.
A job that waits behind another of its run takes no place, so that free slots are filled from other groups.
"""

import logging
import math
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from .. import records
from .._error import HandlersAbandoned, HoldfastError
from .._spec import Field, Limit
from .._values import Fields
from ..errors import DiskLow, LeaseCapReached, MessageNotFound, QueueNotFound, StaleReceipt
from ..records import GoneReason, MessageState, SettleKind
from .call import Outcome, Reply
from .engine import Engine
from .host import Timer
from .isolation import Isolation
from .job import AFTER_CANCEL, EXCUSED_DELAY, Cancellation, Job, Policy, State
from .settler import Flags, Settler
from .slots import patience
from .subscription import Subscription

log = logging.getLogger("holdfast")

LEASE_TICK = 0.1
PROGRESS_INTERVAL = 1.0  # seconds between the renewals that are sent early to report progress
MOST_HELD = 17  # times the capacity, for nodes that do not limit the length of a run
FAILOVER_GRACE = Limit.GRACE_MS / 1000  # a new leader prolongs leases, so an overdue one may still be valid
SETTLE_RETRY = 0.25  # seconds before a settle that has timed out begins again
REMEMBERED = 4096  # verdicts that may have come too late
GONE = (StaleReceipt, MessageNotFound, QueueNotFound)

Verdict = tuple[SettleKind, Fields]
"""How to settle a message: the kind, and the entry without its receipt."""


def postponement(seconds: float) -> Verdict:
    """A release that the worker itself chooses. With BACKOFF, the node cuts its delay to the queue's `max_delay`."""
    return SettleKind.RELEASE, {Field.DELAY: max(round(seconds * 1000), 0), Field.BACKOFF: True}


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

    def give_up(self, job: Job) -> None:
        """A cancelled handler has exceeded its time limit. Its slot belongs to the next job."""

    def abandon(self, job: Job) -> None:
        """That handler has still not ended, and nothing waits for it any longer."""

    def ended(self, error: HoldfastError | None) -> None:
        """The worker has stopped, or could not start."""


def _identity(job: Job) -> tuple[object, ...]:
    """The same for each delivery of a message, until it is replaced, replayed or retried by hand."""
    return job.fields[Field.ID], job.fields.get(Field.VERSION), job.fields.get(Field.FIRST_RECEIVED_AT)


class Worker:
    def __init__(self, engine: Engine, policy: Policy, executor: Executor) -> None:
        dispatcher = engine.dispatcher
        self._host, self._policy, self._executor = dispatcher.host, policy, executor
        fields = {**policy.subscription, Field.REPORT_CANCELS: policy.hears_cancels or None}
        self._finder = dispatcher.finder
        self._subscription = Subscription(dispatcher, fields, self)
        self._settler = Settler(dispatcher, policy.queue, self)
        self._jobs: dict[bytes, Job] = {}  # by receipt
        self._startable: deque[Job] = deque()
        self._running = self._followers = 0
        self._slots = policy.slots
        self._starved_since = math.inf  # since when jobs have waited for a shared slot, and none has got one
        self._pausing: dict[Job, str] = {}  # the groups that these jobs pause, until the cluster has confirmed that
        self._isolation = Isolation(self._host, engine.isolation_turns, self)
        self._overdue: dict[Job, Timer] = {}  # handlers past their time limit that are not abandoned yet
        self._abandoned: set[Job] = set()
        self._finished: dict[object, tuple[int, Verdict]] = {}  # deliveries and verdict, by `_identity`
        self._lease_timer: Timer | None = None
        self._stop_timer: Timer | None = None
        self._stopping = self._unsubscribed = self._cancelled = self._ended = False
        self._error: HoldfastError | None = None

    def start(self, on_missing: Callable[[], None] | None = None) -> None:
        """`on_missing` runs whenever the worker finds that its queue has been deleted."""
        self._subscription.on_missing = on_missing
        if self._slots:
            self._slots.join(self)
        self._subscription.refill()

    def stop(self, at_once: bool = False) -> None:
        """Take no more messages, and cancel the handlers after the grace period, or `at_once`."""
        if not self._stopping:
            self._stopping = True
            self._stop_timer = self._host.after(self._policy.grace, self._cancel_all)
            for job in self._jobs.values():
                job.is_stopping = True
            self._withdraw()
            self._subscription.stop(self._subscription_ended)
        if at_once and not self._cancelled and not self._ended:
            self._cancel_all()

    def begin(self, job: Job) -> bool:
        """Whether the handler may start now. The executor calls this on the handler's thread."""
        now = self._host.now()
        if self._stopping or job.cancellation or job.expires_at - now < job.lease * self._policy.min_life_share:
            return False
        if self._isolation.suspect not in (None, job):
            return False
        if self._pausing and job.fields.get(Field.GROUP) in self._pausing.copy().values():
            return False
        job.give_up_at = now + self._policy.time_limit(job.fields)
        return True

    def will_return(self, job: Job, verdict: Verdict | None) -> None:
        """An executor that queues jobs calls this on the handler's thread, before that begins another."""
        if verdict and Field.PAUSE_GROUP in verdict[1] and Field.GROUP in job.fields and job.state is State.RUNNING:
            self._pausing[job] = job.fields[Field.GROUP]

    def returned(self, job: Job, verdict: Verdict | None) -> None:
        """Without a verdict, the handler was not started."""
        if job.state is not State.RUNNING:
            # It exceeded its time limit, or a stop has released its message.
            self._abandoned.discard(job)
            self._pausing.pop(job, None)
            if timer := self._overdue.pop(job, None):
                timer.cancel()
            return self.advance()
        self._running -= 1
        self.will_return(job, verdict)
        if job.result is not None:
            self._settled(job, Reply(job.result))
            return self.advance()
        if verdict is None:
            self._release(job)
            return self._start_handlers()
        if not self._policy.interruptible:
            self._remember(job, verdict)
        elif job.cancellation and (job.cancellation is not Cancellation.LEASE_LOST or verdict[0] != SettleKind.ACK):
            verdict = SettleKind.RELEASE, {}  # Only the cluster knows whether a lease is lost, so a success is offered.
        if verdict[0] != SettleKind.ACK and job.progress != job.stored_progress and not job.cancellation:
            job.state = State.SETTLING  # The message stays in the queue, so its status shows how far it got.
            self.renew(job, then=partial(self._settle, job, verdict))
        else:
            self._settle(job, verdict)
        self._start_handlers()

    # The subscription calls these seven.

    def room(self, freed: int = 0) -> int:
        policy, held = self._policy, len(self._jobs) - freed
        capacity = policy.concurrency if self._subscription.rate_limited else policy.capacity
        room = min(capacity - held + self._followers, MOST_HELD * capacity - held)
        if self._slots:
            room = min(room, self._slots.room(self, capacity) + freed)
        if self._isolation.one_at_a_time:
            return 0 if self._isolation.suspect else min(room, 1)
        return room

    def deliver(self, messages: list[Fields], reply: Reply) -> None:
        previous, now = None, self._host.now()
        for fields in messages:
            if fields[Field.RECEIPT] in self._jobs:
                previous = self._jobs[fields[Field.RECEIPT]]
                continue
            ends = fields[Field.NEXT_VISIBLE_AT]
            lease_ms = ends - fields.get(Field.LEASED_SINCE, reply.cluster_ms)
            job = Job(fields, lease_ms / 1000, reply.host_time(ends), arrived_at=now)
            self._jobs[fields[Field.RECEIPT]] = job
            if (tries := self._policy.tries(fields)) and fields.get(Field.FAILURES, 0) + 1 >= tries:
                fields[Field.LAST_TRY] = True
            if not self._policy.interruptible and fields.get(Field.DELIVERIES, 0) > 1 and (held := self._resume(job)):
                previous = held
                continue
            if fields.get(Field.SUSPECT):
                job.suspicion = fields[Field.SUSPECT]
                self._isolation.note_arrival()
            if previous and fields.get(Field.FOLLOWS):
                previous.follower, job.follows = job, True
                self._followers += 1
            else:
                self._admit(job)
            previous = job
        if self._lease_timer is None:
            self._lease_timer = self._host.after(LEASE_TICK, self._watch_leases)
        self.advance()

    def cancelled(self, ids: set[bytes]) -> None:
        for job in [job for job in self._jobs.values() if job.fields[Field.ID] in ids]:
            self._revoke(job)

    def subscribed(self) -> None:
        for job in self._jobs.values():
            job.unverified = True
        self._check_leases()

    def keeps_trying(self) -> bool:
        # A framework's stop has no grace period that would end the attempts.
        return bool(self._jobs) and not self._cancelled and self._policy.interruptible

    def fail(self, error: HoldfastError) -> None:
        log.error("the worker of %s is ending: %s: %s", self._policy.queue, error.status, error)
        self._error = error
        self.stop()

    def advance(self) -> None:
        if (suspect := self._isolation.suspect) and not self._stopping:
            for job in self._in_state(State.WAITING):
                if job is not suspect:
                    self._release(job)
        self._isolation.advance()
        self._start_handlers()
        self._subscription.refill()
        if self._unsubscribed and not self._jobs and not self._overdue and not self._ended:
            self._ended = True
            for timer in filter(None, (self._lease_timer, self._stop_timer)):
                timer.cancel()
            self._executor.ended(self._error)

    # The settler calls these three.

    def has_prefetched(self) -> bool:
        return self._running + len(self._startable) > self._policy.concurrency

    def offer_credit(self, settle: Fields, jobs: Sequence[Job | None]) -> int:
        if self._isolation.one_at_a_time:
            return 0
        places = sum(1 for job in jobs if job and job.follower is None)  # A follower takes the place of its job.
        return self._subscription.offer(settle, places)

    def settle_answered(self, offered: int, outcome: Outcome) -> None:
        if offered:
            self._subscription.close_offer(offered, outcome)
        self.advance()

    # The shared slots use these three.

    @property
    def running(self) -> int:
        return self._running

    @property
    def places(self) -> int:
        return len(self._jobs) - self._followers

    def start_next(self) -> bool:
        before = self._running
        if suspect := self._isolation.awaits_slot:
            self.start_handler(suspect)
        while self._startable and self._running == before < self._executor.slots and not self._isolation.suspect:
            self.start_handler(self._startable.popleft())
        return self._running > before

    # The isolation calls these six.

    def make_way(self) -> None:
        if suspect := self._isolation.suspect:
            log.warning("%s runs alone, because its last lease expired; other jobs wait", self._name(suspect))
        self._subscription.interrupt()
        self._withdraw()

    def is_ready(self, suspect: Job, alone: bool) -> bool:
        if self._stopping or self._running >= self._policy.concurrency:
            return False
        return not alone or self._subscription.quiet and all(job is suspect for job in self._jobs.values())

    def renew(
        self, job: Job, isolation: records.Isolation | None = None, then: Callable[[], None] | None = None
    ) -> None:
        def answered(outcome: Outcome) -> None:
            if entry[Field.RECEIPT] == job.fields[Field.RECEIPT]:
                self._renewed(job, outcome, extra)
            if isinstance(outcome, Reply) or outcome.category == "client":
                job.stored_progress = progress
            if then:
                then()

        job.renewing, job.unverified, progress = True, False, job.progress
        extra = job.extra_lease
        entry = {Field.RECEIPT: job.fields[Field.RECEIPT], Field.DELAY: round((job.lease + extra) * 1000)}
        if progress != job.stored_progress:
            entry[Field.PROGRESS] = progress
            job.next_progress_at = self._host.now() + PROGRESS_INTERVAL
        self._settler.settle(SettleKind.EXTEND, entry, answered, ((Field.ISOLATION, isolation),) if isolation else ())

    def start_handler(self, job: Job) -> None:
        if job.state is State.WAITING and not self._stopping and (not self._slots or self._slots.has_free):
            job.state, self._starved_since = State.RUNNING, math.inf
            self._running += 1
            self._executor.run(job)

    def admit_ordinary(self, job: Job) -> None:
        self._startable.append(job)

    def defer(self, job: Job, seconds: float) -> None:
        self._settle(job, postponement(seconds), untouched=True)

    # A handler that holds the GIL stops the renewals. If it cannot be cancelled, its message must not run again.

    def _remember(self, job: Job, verdict: Verdict) -> None:
        if verdict[0] in (SettleKind.ACK, SettleKind.REJECT):
            self._finished[_identity(job)] = job.fields.get(Field.DELIVERIES, 0), verdict
            if len(self._finished) > REMEMBERED:
                del self._finished[next(iter(self._finished))]

    def _resume(self, new: Job) -> Job | None:
        """If this worker has finished or is running the message of a new delivery, the job that now has its lease."""
        identity = _identity(new)
        if (finished := self._finished.get(identity)) and finished[0] < new.fields[Field.DELIVERIES]:
            self._settle(new, finished[1])
            return new
        for job in self._jobs.values():
            if job.fields[Field.ID] == identity[0] and job.state is State.RUNNING and _identity(job) == identity:
                self._jobs[new.fields[Field.RECEIPT]] = self._jobs.pop(job.fields[Field.RECEIPT])
                job.fields, job.expires_at, job.renewable, job.renewing = new.fields, new.expires_at, True, False
                return job
        return None

    # Starting and settling.

    def _admit(self, job: Job) -> None:
        """No message of its group is before it."""
        if (job.suspicion or self._isolation.one_at_a_time) and not self._stopping:
            self._isolation.consider(job)
        else:
            self._startable.append(job)

    def _start_handlers(self) -> None:
        if self._slots:
            return self._slots.fill()
        while self._startable and self._running < self._executor.slots and not self._isolation.suspect:
            self.start_handler(self._startable.popleft())

    def _release_starved(self) -> None:
        """The handlers of other queues have the slots, perhaps for hours."""
        now, suspect = self._host.now(), self._isolation.awaits_slot
        if self._startable or suspect:
            self._starved_since = min(self._starved_since, now)
        since = now - patience(now - self._starved_since)
        if suspect and max(suspect.arrived_at, self._starved_since) <= since:
            self._release(suspect)
        while self._startable and max(self._startable[0].arrived_at, self._starved_since) <= since:
            if (job := self._startable.popleft()).state is State.WAITING:
                self._release(job)

    def _release_group(self, group: str) -> None:
        """Its pause has begun, so nothing more of it arrives."""
        for job in reversed(self._executor.withdraw()):
            job.state = State.WAITING
            self._running -= 1
            self._startable.appendleft(job)
        for job in self._in_state(State.WAITING):
            if job.fields.get(Field.GROUP) == group and not job.follows:
                self._release(job)

    def _withdraw(self) -> None:
        for job in self._executor.withdraw():
            self.returned(job, None)

    def _release(self, job: Job) -> None:
        """Give back a message that was not started, without counting its delivery."""
        self._settle(job, (SettleKind.RELEASE, {}), untouched=True)

    def _settle(self, job: Job, verdict: Verdict, untouched: bool = False) -> None:
        def answered(outcome: Outcome) -> None:
            if isinstance(outcome, HoldfastError):
                if self._should_settle_again(job, outcome):
                    self._host.after(SETTLE_RETRY, partial(self._settle, job, verdict, untouched))
                    return
                # The cluster does not take back a delivery that it has repeated after a lost connection.
                leased = isinstance(outcome, StaleReceipt) and outcome.details.message_state == MessageState.LEASED
                if untouched and leased:
                    return self._settle(job, verdict)
                started = job.give_up_at < math.inf
                # Celery deletes a reply queue without awaiting its acks.
                deleted = isinstance(outcome, QueueNotFound) and not self._policy.interruptible
                expected = deleted or outcome.details.gone == GoneReason.CANCELLED
                if not isinstance(outcome, GONE) or started and not job.cancellation and not expected:
                    log.warning("the %s of %s was not confirmed: %s", kind.name.lower(), self._name(job), outcome)
            elif self._finished and self._host.now() < job.expires_at:
                self._finished.pop(_identity(job), None)
            self._settled(job, outcome)

        job.state, kind = State.SETTLING, verdict[0]
        entry = {Field.RECEIPT: job.fields[Field.RECEIPT], **verdict[1]}
        if kind == SettleKind.FAIL and (tries := self._policy.tries(job.fields)):
            entry[Field.MAX_FAILURES] = tries
        flags: Flags = ((Field.UNTOUCHED, True),) if untouched else ()
        if kind == SettleKind.ACK and not self._policy.interruptible:
            flags = ((Field.ANY_DELIVERY, True),)
        elif entry.pop(Field.BACKOFF, False):
            flags += ((Field.BACKOFF, True),)
        # An untouched release may need a second request, and a full disk can reject a failure for a long time.
        frees_place = kind in (SettleKind.ACK, SettleKind.RELEASE) and not untouched and not job.follows
        self._settler.settle(kind, entry, answered, flags, job if frees_place else None)

    def _should_settle_again(self, job: Job, error: HoldfastError) -> bool:
        """A lease outlasts an outage of any length. On a full disk it does end, which counts the failure."""
        if error.category not in ("retriable", "unknown") or self._stopping and not self.keeps_trying():
            return False
        return not isinstance(error, DiskLow) or self._host.now() < job.expires_at

    def _settled(self, job: Job, outcome: Outcome | None) -> None:
        self._drop(job)
        if self._pausing and job in self._pausing:
            self._release_group(self._pausing[job])
            del self._pausing[job]
        if job.follower is None or job.follower.state is not State.WAITING:
            return
        if isinstance(outcome, Reply):
            state = outcome.fields.get(Field.STATE, MessageState.DELETED)
            if state == MessageState.DELETED and not outcome.fields.get(Field.LATE):
                job.follower.follows = False
                self._followers -= 1
                return self._admit(job.follower)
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
        self._followers -= job.follows
        if job.suspicion:
            self._isolation.ended(job)

    def _name(self, job: Job) -> str:
        return f"message {job.fields[Field.ID].hex()} of {self._policy.queue}"

    # Leases. They are renewed by receipt: a heartbeat would also keep alive deliveries that never arrived.

    def _watch_leases(self) -> None:
        self._lease_timer = self._host.after(LEASE_TICK, self._watch_leases) if self._jobs else None
        self._check_leases()
        if self._slots and not self._slots.has_free:
            self._release_starved()
        self.advance()

    def _check_leases(self) -> None:
        now = self._host.now()
        for job in list(self._jobs.values()):
            if job.state is State.RUNNING and now >= job.give_up_at:
                self._give_up(job)
            elif job.state not in (State.WAITING, State.RUNNING) or job.result is not None:
                continue
            elif job.cancellation is Cancellation.CANCELLED:
                continue
            else:
                self._check_lease(job, now)

    def _check_lease(self, job: Job, now: float) -> None:
        if now >= job.expires_at and not self._outlives_lease(job):
            if not job.renewable:
                return self._lose(job)
            if now >= job.expires_at + FAILOVER_GRACE and job.state is State.RUNNING and not job.self_settling:
                self._cancel(job, Cancellation.LEASE_LOST)  # Another worker may have it, but the renewals go on.
        if not job.renewing and self._needs_renewal(job, now):
            self.renew(job)

    def _needs_renewal(self, job: Job, now: float) -> bool:
        if job.unverified or job.progress != job.stored_progress and now >= job.next_progress_at:
            return job.renewable or job.cancellation is not Cancellation.LEASE_LOST
        due_share = self._policy.interval_share + self._policy.min_life_share
        return job.renewable and job.expires_at - now <= job.lease * due_share

    def _outlives_lease(self, job: Job) -> bool:
        """Its handler cannot be cancelled. After an outage, a late renewal or ack still prevents a second delivery."""
        return job.state is State.RUNNING and not self._policy.interruptible

    def _renewed(self, job: Job, outcome: Outcome, extra_lease: float) -> None:
        job.renewing = False
        if isinstance(outcome, Reply):
            job.expires_at = outcome.host_time(outcome.fields[Field.NEXT_VISIBLE_AT])
            if outcome.fields.get(Field.CAPPED):
                job.renewable = False
            else:
                job.expires_at -= extra_lease
        elif outcome.details.gone == GoneReason.CANCELLED and self._policy.hears_cancels:
            self._revoke(job)
        elif isinstance(outcome, GONE):
            self._lose(job)
        elif job.state in (State.WAITING, State.RUNNING):
            if not isinstance(outcome, LeaseCapReached):
                log.warning("cannot renew the lease of %s: %s", self._name(job), outcome)
            if outcome.category == "client" or outcome.category == "fatal" and self._outlives_lease(job):
                job.renewable = False

    def _lose(self, job: Job) -> None:
        if job.state is State.WAITING:
            self._forget_run(job)
        elif job.state is State.RUNNING and not job.self_settling:
            job.renewable = False
            if not self._outlives_lease(job):
                self._cancel(job, Cancellation.LEASE_LOST)

    def _revoke(self, job: Job) -> None:
        """The job was cancelled. One that waits stays until its turn, because the rest of its run is still leased."""
        if job.state is State.WAITING:
            job.cancellation = Cancellation.CANCELLED
        elif job.state is State.RUNNING and job.result is None:
            self._cancel(job, Cancellation.CANCELLED)

    def _cancel(self, job: Job, reason: Cancellation) -> None:
        if job.cancellation is None:
            level = logging.INFO if reason is Cancellation.CANCELLED else logging.WARNING
            log.log(level, "cancelling the handler of %s: %s", self._name(job), reason.value)
            job.cancellation = reason
            self._executor.cancel(job)

    # The time limit.

    def _give_up(self, job: Job) -> None:
        reason = self._policy.overdue_reason(job.fields)
        is_excused = self._host.now() < job.waits_until or self._finder.leader is None
        if is_excused:
            log.warning("%s will run again: %s while it waited for the cluster", self._name(job), reason)
        else:
            log.error("giving up on %s: %s", self._name(job), reason)
        if job.cancellation is None:
            job.cancellation = Cancellation.GAVE_UP
            self._executor.cancel(job)
        self._running -= 1
        self._overdue[job] = self._host.after(AFTER_CANCEL, partial(self._abandon, job))
        self._executor.give_up(job)
        if job.result is not None:
            self._settled(job, Reply(job.result))
        elif job.cancellation is Cancellation.LEASE_LOST and not job.renewable:
            self._settled(job, None)
        else:
            self._settle(job, postponement(EXCUSED_DELAY) if is_excused else (SettleKind.FAIL, {Field.REASON: reason}))

    def _abandon(self, job: Job) -> None:
        log.warning("abandoning the handler of %s, which ignores its cancellation", self._name(job))
        del self._overdue[job]
        self._abandoned.add(job)
        self._executor.abandon(job)
        if len(self._abandoned) >= self._policy.concurrency and not self._stopping:
            problem = f"all slots of {self._policy.queue} were lost to handlers that still run after give_up_after"
            self.fail(HandlersAbandoned(f"{problem}; restart the process"))
        self.advance()

    # Stopping.

    def _subscription_ended(self) -> None:
        self._unsubscribed = True
        for job in self._in_state(State.WAITING):
            self._release(job)
        self.advance()

    def _cancel_all(self) -> None:
        self._cancelled = True
        if self._stop_timer:
            self._stop_timer.cancel()
        self._stop_timer = self._host.after(AFTER_CANCEL, self._leave_all)
        for job in self._in_state(State.RUNNING):
            self._cancel(job, Cancellation.STOPPING)

    def _leave_all(self) -> None:
        for job in self._in_state(State.RUNNING):
            log.warning("the handler of %s is still running; its job returns when its lease ends", self._name(job))
            self._settle(job, postponement(job.expires_at - self._host.now()))
        self.advance()

    def _in_state(self, state: State) -> list[Job]:
        return [job for job in self._jobs.values() if job.state is state]
