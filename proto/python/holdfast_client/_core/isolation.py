"""Runs a suspect alone, so that a further crash is charged to no other message.

When a suspect arrives, the worker ends its stream and gives back what it has not started. The suspect waits for the
running handlers and for its turn among the client's workers. The worker tells the cluster that it runs alone, and
starts it. Afterwards it takes one message at a time, until one arrives that needs no isolation.

Other messages wait only for a limited allowance of time. docs/clients/worker-rules.md, "Suspects", has the rest.
"""

import enum
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from .. import records
from .._spec import Field, Limit
from ..records import Suspicion
from .host import Host
from .job import Job, State

ALLOWANCE = 10.0  # seconds for which a worker's suspects keep other messages waiting
ALLOWANCE_RETURNS_AFTER = 60.0  # seconds without a suspect
DEFERRAL = 5.0  # seconds after which a suspect returns that could not run
PERSISTENT_DELIVERIES = 3  # without a failure, including the present one


class Holder(Protocol):
    """The worker that holds the suspect."""

    def make_way(self) -> None:
        """End the stream, and give back the other messages that have not started."""

    def is_ready(self, suspect: Job, alone: bool) -> bool:
        """Whether a slot is free. With `alone`, also whether nothing can arrive, and all other messages are settled."""

    def renew(self, job: Job, isolation: records.Isolation, then: Callable[[], None]) -> None:
        """Extend the lease. If it is lost, drop the job before `then`."""

    def start_handler(self, job: Job) -> None:
        """Start it, unless the worker is stopping, or other workers have all the slots that it shares."""

    def admit_ordinary(self, job: Job) -> None:
        """Start it when a slot is free."""

    def defer(self, job: Job, seconds: float) -> None:
        """Give it back unstarted, and still a suspect."""


@dataclass(slots=True)
class Turns:
    """The suspects that the workers of one client run: either one that a crash is charged to, or excused ones."""

    charged: Job | None = None
    excused: set[Job] = field(default_factory=set)

    @property
    def is_free(self) -> bool:
        return self.charged is None and not self.excused

    def leave(self, job: Job) -> None:
        self.excused.discard(job)
        if self.charged is job:
            self.charged = None


class Step(enum.Enum):
    WAITING = enum.auto()
    ANNOUNCING = enum.auto()
    RUNNING = enum.auto()
    RETRACTING = enum.auto()


def _is_persistent(job: Job) -> bool:
    """It has been excused twice. Unless it is charged from now on, a job that kills its worker late would never fail."""
    uncharged: int = job.fields.get(Field.DELIVERIES, 0) - job.fields.get(Field.FAILURES, 0)
    return job.suspicion >= Suspicion.REPEATED and uncharged >= PERSISTENT_DELIVERIES


def _stays_alone(job: Job) -> bool:
    """A crash that another message caused would make it a dead letter."""
    return _is_persistent(job) and bool(job.fields.get(Field.LAST_TRY))


class Isolation:
    def __init__(self, host: Host, turns: Turns, holder: Holder) -> None:
        self._host, self._turns, self._holder = host, turns, holder
        self.suspect: Job | None = None
        """While it is set, no other handler may start."""
        self.one_at_a_time = False
        self._step = Step.WAITING
        self._since = self._spent = 0.0
        self._last_arrival = -math.inf

    def note_arrival(self) -> None:
        """A suspect was delivered."""
        now = self._host.now()
        if now - self._last_arrival >= ALLOWANCE_RETURNS_AFTER:
            self._spent = 0.0
        self._last_arrival = now

    def consider(self, job: Job) -> None:
        """Decide what becomes of a message that could start now."""
        if self.suspect:
            return self._holder.admit_ordinary(job)  # The worker gives it back.
        self.one_at_a_time = bool(job.suspicion) and (self._spent < ALLOWANCE or self._takes_turn_anyway(job))
        if self.one_at_a_time:
            self.suspect, self._step, self._since = job, Step.WAITING, self._host.now()
            self._holder.make_way()
        else:
            self._admit_or_defer(job)

    def advance(self) -> None:
        if (job := self.suspect) is None:
            return
        used_up = self._spent + self._host.now() - self._since >= ALLOWANCE
        if job.state is State.SETTLING:
            if used_up:
                self._resume()
        elif self._step is Step.WAITING:
            if used_up and not self._takes_turn_anyway(job):
                self._resume()
                self._admit_or_defer(job)
            elif self._turns.is_free and self._holder.is_ready(job, alone=not used_up):
                self._turns.charged, self._step = job, Step.ANNOUNCING
                self._holder.renew(job, records.Isolation.BEGIN, partial(self._announced, job))
        elif self._step is Step.RUNNING and job.state is State.RUNNING and used_up and not _stays_alone(job):
            if _is_persistent(job):
                return self._resume()
            self._step = Step.RETRACTING
            job.extra_lease = min(max(job.lease, ALLOWANCE), Limit.LEASE_MAX_MS / 1000 - job.lease)
            self._holder.renew(job, records.Isolation.END, partial(self._retracted, job))

    @property
    def awaits_slot(self) -> Job | None:
        """The suspect, if it lacks only a shared slot to start."""
        job = self.suspect
        return job if job and job.state is State.WAITING and self._step is Step.RUNNING else None

    def ended(self, job: Job) -> None:
        """A suspect is settled or lost."""
        self._turns.leave(job)
        if self.suspect is job:
            self._resume(one_at_a_time=True)

    def _takes_turn_anyway(self, job: Job) -> bool:
        """Whether it can have the turn although the allowance is used up."""
        return _is_persistent(job) and self._turns.is_free

    def _admit_or_defer(self, job: Job) -> None:
        if job.suspicion:
            if self._turns.charged or _is_persistent(job):
                return self._holder.defer(job, DEFERRAL)
            self._turns.excused.add(job)
        self._holder.admit_ordinary(job)

    def _resume(self, one_at_a_time: bool = False) -> None:
        self._spent += self._host.now() - self._since
        self.suspect, self.one_at_a_time = None, one_at_a_time

    def _announced(self, job: Job) -> None:
        if self.suspect is job:
            self._step = Step.RUNNING
            self._holder.start_handler(job)

    def _retracted(self, job: Job) -> None:
        if self.suspect is job:
            self._turns.charged = None
            self._turns.excused.add(job)
            self._resume()
