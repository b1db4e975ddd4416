"""Lends an idle engine to a lone caller, which then writes its request and reads the reply itself.

That saves the two switches between threads of each call. While the engine has no call, its thread leaves the leader's
socket alone until its next timer is due or something is posted. A caller may run the core during that time. It does so
in short steps that never block, and holds nothing while it waits for the reply. Everything else is left to the thread:
connecting, timers, and any call that is still open when the thread takes the engine back.

A signal handler can run in the middle of a step. If it raises, the state of the core is undefined, and the engine is
discarded. If it blocks or calls the client, the other calls need a new engine. Both are harmless only if the engine has
no other work. So lending pauses when calls overlap, and ends for good when a worker starts. No long poll borrows the
engine, because an interrupted receive must give its messages back.
"""

import os
import select
import threading
import time
from _queue import SimpleQueue
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import cast

from ._core.dispatcher import TICK
from ._core.engine import Engine
from ._handover import Handover
from ._io import Connection, LoopHost
from ._threads import original, patched

PAUSE_CALLS = 100  # after an overlap, this many calls must come alone
STEP_WAIT, STEP_POLL = 0.1, 0.0001  # seconds for which, and how often, another thread looks for the end of a step


def _poller(descriptors: Iterable[int]) -> Callable[[float], object]:
    """A function that waits up to the given milliseconds, and tells whether any of the descriptors is readable."""
    poll = original("select", "poll")()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    wait: Callable[[float], object] = poll.poll
    return wait


@dataclass(slots=True)
class Offer:
    connection: Connection
    await_input: Callable[[float], object]
    """It also returns when the offer ends."""


class Loan:
    """It has no lock, because signal handlers use it. Each side sets its own flag before it reads the other's."""

    def __init__(self, host: LoopHost, engine: Engine) -> None:
        self.callers: set[Handover] = set()
        """All calls, from their submission until their callers return."""
        self.broken = False
        """An exception has ended a step."""
        self._host, self._dispatcher = host, engine.dispatcher
        self._pause = 0.0  # the lone calls that must come before the engine is lent again
        self._offer: Offer | None = None
        self._borrower: int | None = None  # the thread that is in a step
        self._returned: SimpleQueue[None] = SimpleQueue()
        self._recalled, self._recall = os.pipe()  # A byte in it ends the borrower's wait.
        self._has_recalled = False

    def close(self) -> None:
        os.close(self._recalled)
        os.close(self._recall)

    @property
    def lends(self) -> bool:
        return not self._pause

    @property
    def is_interrupted_here(self) -> bool:
        """This is a signal handler or finalizer in the middle of a step, for which the engine's thread must wait."""
        return self._borrower == threading.get_ident()

    def pause(self, calls: float) -> bool:
        """Prepare the engine for more than one user. Returns False if a borrower has broken it, or is stuck in it."""
        has_lent, self._pause = self.lends, max(self._pause, calls)
        if not has_lent:
            return True
        limit = self._host.now() + STEP_WAIT
        while self._borrower is not None:
            if self.is_interrupted_here or self._host.now() > limit:
                return False
            time.sleep(STEP_POLL)
        return not self.broken

    def enter(self, handover: Handover) -> None:
        """If there are other callers, `pause` must come first."""
        if self._pause and not self.callers:
            self._pause -= 1
        self.callers.add(handover)

    def borrow(self, handover: Handover) -> None:
        """Run the lone call as far as the offer allows. `Handover.wait` then gives the outcome, as for any call."""
        offer = self._offer
        if offer is None or patched("socket"):
            return
        connection, mailbox = offer.connection, self._host.mailbox

        def start() -> None:
            if self._has_recalled:
                self._has_recalled = False
                os.read(self._recalled, 1)
            if offer.await_input(0):  # The node may have closed the connection.
                mailbox.run(connection.receive)
            mailbox.run_first()

        if mailbox.has_only(handover.start) and self._step(offer, start):
            receive = partial(mailbox.run, connection.receive)
            while not handover.finished:
                is_written = self._dispatcher.finder.leader is connection.link and not connection.unsent
                if not (is_written and offer.await_input(TICK * 1000) and self._step(offer, receive)):
                    return mailbox.post(lambda: None)  # This recalls the thread.

    def _step(self, offer: Offer, function: Callable[[], None]) -> bool:
        is_unfinished = False
        try:
            self._borrower = threading.get_ident()
            if self._offer is not offer or self._pause:
                return False
            is_unfinished = True
            function()
            offer.connection.send_unsent()
            is_unfinished = False
            return True
        finally:
            self.broken |= is_unfinished
            self._borrower = None
            if self._offer is None:
                self._returned.put(None)

    def offer(self, descriptors: Iterable[int], seconds: float) -> bool:
        """On the engine's thread, instead of its wait for these descriptors. Returns False if it has not waited."""
        leader, mailbox = self._dispatcher.finder.leader, self._host.mailbox
        if self._pause or leader is None or not self._dispatcher.idle or not mailbox.is_empty or patched("socket"):
            return False
        connection = cast(Connection, leader.wire)
        if not connection.hold_output():
            return False
        seconds, own = min(seconds, TICK), connection.stream.fileno()
        # No system call may come before the offer: the caller would get the GIL, and make its next call too early.
        await_others = _poller(descriptor for descriptor in descriptors if descriptor != own)
        self._offer = Offer(connection, _poller([own, self._recalled]))
        await_others(seconds * 1000)
        self._offer = None
        while self._borrower is not None:
            self._returned.get()
        if self.callers and not self._has_recalled:
            self._has_recalled = True
            os.write(self._recall, b"x")
        if not self.broken:
            connection.release_output()
            if not mailbox.is_empty:  # No request may be written before a closed connection is noticed.
                mailbox.put_first(connection.receive)
        return True
