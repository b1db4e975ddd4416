"""Runs a suspect alone, so that a further crash is charged to no other message.

When a suspect arrives, the worker ends its stream and gives back what it has not started. The suspect waits for the
running handlers and for its turn among the client's workers. The worker tells the cluster that it runs alone, and
starts it. Afterwards it takes one message at a time, until one arrives that needs no isolation.

After an ordinary crash all messages are suspects, so first suspects share a limited allowance of time.
"""

import enum
import math
from collections.abc import Callable
from functools import partial
from typing import Protocol

from .. import records
from ..records import Suspicion
from .host import Host
from .job import Job

ALLOWANCE = 10.0  # seconds that a worker spends on isolating first suspects
ALLOWANCE_RETURNS_AFTER = 60.0  # seconds without a suspect
ORDINARY_WAIT = 10.0  # seconds for which a suspect waits for the handlers of ordinary messages


class Holder(Protocol):
    """The worker that holds the suspect."""

    def make_way(self) -> None:
        """End the stream, and give back the other messages that have not started."""

    def is_quiet(self, suspect: Job, ignore_ordinary: bool) -> bool:
        """Whether nothing else can arrive, and all other messages are settled."""

    def renew(self, job: Job, isolation: records.Isolation, then: Callable[[], None]) -> None:
        """Extend the lease. If it is lost, drop the job before `then`."""

    def start_handler(self, job: Job) -> None:
        """Start it, unless the worker is stopping."""


class Step(enum.Enum):
    WAITING = enum.auto()
    ANNOUNCING = enum.auto()
    RUNNING = enum.auto()
    RETRACTING = enum.auto()


class Isolation:
    def __init__(self, host: Host, turns: list["Isolation"], holder: Holder) -> None:
        """All workers of a client share `turns`. Only the first in that list may run a suspect."""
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
        """Decide whether a message that could start now needs isolation."""
        if self.suspect:
            return
        self.one_at_a_time = job.suspicion >= Suspicion.REPEATED or bool(job.suspicion) and self._spent < ALLOWANCE
        if self.one_at_a_time:
            self.suspect, self._step, self._since = job, Step.WAITING, self._host.now()
            self._holder.make_way()

    def advance(self) -> None:
        if (job := self.suspect) is None:
            return
        elapsed = self._host.now() - self._since
        used_up = job.suspicion == Suspicion.FIRST and self._spent + elapsed >= ALLOWANCE
        if self._step is Step.RUNNING and used_up:
            self._step = Step.RETRACTING
            self._holder.renew(job, records.Isolation.END, partial(self._make_ordinary, job))
        elif self._step is Step.WAITING and used_up:
            self._make_ordinary(job)
        elif self._step is Step.WAITING and self._holder.is_quiet(job, elapsed >= ORDINARY_WAIT):
            if self not in self._turns:
                self._turns.append(self)
            if self._turns[0] is self:
                self._step = Step.ANNOUNCING
                self._holder.renew(job, records.Isolation.BEGIN, partial(self._announced, job))

    def end(self) -> None:
        """The suspect is settled or lost, or has become an ordinary message."""
        if self.suspect and self.suspect.suspicion == Suspicion.FIRST:
            self._spent += self._host.now() - self._since
        self.suspect = None
        if self in self._turns:
            self._turns.remove(self)
            if self._turns:
                self._host.soon(self._turns[0].advance)

    def _announced(self, job: Job) -> None:
        if self.suspect is job:
            self._step = Step.RUNNING
            self._holder.start_handler(job)

    def _make_ordinary(self, job: Job) -> None:
        if self.suspect is job:
            self.end()
            self.one_at_a_time = False
