"""Hands the requests of blocking callers to the engine's thread, and their outcomes back.

Switches between threads cost more than the calls themselves. One reply often answers several callers, which then get
the GIL one after another, and make their next calls. The engine's thread would have to queue for the GIL too, so it is
woken only once, when the last of them has resumed. It then writes all their sends as one request.
"""

from functools import partial
from queue import Empty
from typing import Any

from ._core.call import Call, Outcome, Request
from ._core.engine import Engine
from ._core.producer import Send
from ._core.repeat import unknown
from ._io import Mailbox
from ._threads import Inbox, inbox, patched
from .errors import Timeout

WAIT_STEP = 0.5
RESUME_WAIT = 0.005  # seconds for which a call waits for other callers to resume; a signal handler can hold one up


class Handover:
    """Requests for whose outcomes one caller waits. `resuming` is shared by all callers of the engine."""

    def __init__(self, requests: list[Request], engine: Engine, mailbox: Mailbox, resuming: set[Handover]) -> None:
        self._requests, self._engine, self._mailbox = requests, engine, mailbox
        for_greenlets = patched("socket")
        self._finished: Inbox[list[Outcome]] = inbox(for_greenlets)
        # A greenlet resumes only when the others yield, so nobody waits for it.
        self._resuming = set() if for_greenlets else resuming
        self._open = len(requests)
        self._outcomes: list[Any] = [None] * len(requests)
        self._started: list[Call | Send] = []

    def submit(self) -> None:
        """Queue the requests. `wait` wakes the engine for them, so that no lock is held during that system call."""
        self._mailbox.put(self.start)

    @property
    def finished(self) -> bool:
        return not self._open

    def wait(self, limit: float) -> list[Outcome]:
        if self._resuming:
            try:
                return self._resume_within(RESUME_WAIT)
            except Empty:
                self._resuming.clear()
        self._mailbox.wake()
        # The engine ends the calls in time, unless it is blocked. Counting steps omits a stop of the process.
        while limit > 0:
            try:
                return self._resume_within(WAIT_STEP)
            except Empty:
                limit -= WAIT_STEP
                self._mailbox.wake_again()
        raise unknown(Timeout("the client's background thread is blocked"))

    def abandon(self) -> None:
        self._mailbox.post(self._abandon)

    def _resume_within(self, seconds: float) -> list[Outcome]:
        outcomes = self._finished.get(timeout=seconds)
        self._resuming.discard(self)
        if not self._resuming:
            self._mailbox.wake()
        return outcomes

    # The remaining methods run on the engine's thread, or on that of a caller who has borrowed the engine.

    def start(self) -> None:
        for index, request in enumerate(self._requests):
            self._started.append(self._engine.start(request, partial(self._done, index)))

    def _abandon(self) -> None:
        self._resuming.discard(self)
        self._resuming = set()  # An outcome may still come, but this caller will not resume.
        for call in self._started:
            self._engine.abandon(call)

    def _done(self, index: int, outcome: Outcome) -> None:
        self._outcomes[index] = outcome
        self._open -= 1
        if not self._open:
            self._started = []  # or a cycle would keep the bodies until the next collection
            self._resuming.add(self)
            self._finished.put(self._outcomes)
