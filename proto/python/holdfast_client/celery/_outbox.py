"""Lets a worker go on when the cluster has no room for what it writes.

Only acks make room in a cluster that a backlog has filled. A task that waited there for room for its result or its
successor would never end, and would block the removal of the backlog. So a worker's process keeps such a write in
memory, and a thread repeats it until it succeeds. Later writes line up behind it, because their order matters: a chord
must not learn that a member has ended before that member's result is stored.

A process waits for its writes before it exits, but one that is killed loses them. That is why a task first waits for
`PATIENCE`, which is enough if other workers make room, and why it adds a write only while the first one lacks room.
During a pause or an outage, and at `MOST_BYTES`, tasks wait.
"""

import logging
import os
import threading
import time
from collections import deque
from collections.abc import Callable
from functools import partial

from .._results import LARGEST_LIMITS
from ..errors import DiskLow, QueueFull
from ._waiting import is_awaited, running_task

log = logging.getLogger("holdfast")

NO_ROOM = DiskLow, QueueFull
PATIENCE = 5.0  # seconds
PATIENT_AGAIN_AFTER = 60.0  # seconds; a cluster that is being drained is full again and again
RETRY_EVERY = 0.2  # seconds
MOST_BYTES = 64 << 20
OVERHEAD_BYTES = 1024  # of each write

Write = Callable[[], object]
"""It can be repeated, and run on another thread."""
Errors = tuple[type[Exception], ...]


class Outbox:
    """Outside a worker, it is not enabled, and only calls each write."""

    def __init__(self, contents: str) -> None:
        self.enabled, self._contents = False, contents
        self._reset()
        os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._changed = threading.Condition()
        self._writes: deque[tuple[Write, int, Errors]] = deque()
        self._lacks_room = False
        self._bytes, self._last_kept = 0, float("-inf")

    def submit(self, write: Write, size: int = 0, no_room: Errors = NO_ROOM) -> None:
        """Write now, or else later. A write that is too large is never kept, so that its caller gets the error."""
        if not self.enabled or size > (LARGEST_LIMITS["max_message_bytes"] or 0):
            write()
            return
        if self._writes and running_task():
            with self._changed:
                self._changed.wait_for(lambda: self._lacks_room or not self._writes)
        start, reason = time.monotonic(), None
        patience = PATIENCE if running_task() and start > self._last_kept + PATIENT_AGAIN_AFTER else 0
        while not self._writes:
            try:
                write()
                return
            except no_room as error:
                reason = error
            if time.monotonic() >= start + patience:
                break
            time.sleep(RETRY_EVERY)
        self.keep(write, reason, size, no_room)

    def keep(self, write: Write, reason: Exception | None, size: int = 0, no_room: Errors = NO_ROOM) -> None:
        """Write later."""
        with self._changed:
            if reason and time.monotonic() > self._last_kept + PATIENT_AGAIN_AFTER:
                log.warning("this process keeps %s until there is room: %s", self._contents, reason)
            if self._bytes >= MOST_BYTES:
                log.warning("this process cannot keep more %s, so it waits; add room", self._contents)
                self._changed.wait_for(lambda: self._bytes < MOST_BYTES)
            self._writes.append((write, size + OVERHEAD_BYTES, no_room))
            self._bytes += size + OVERHEAD_BYTES
            self._last_kept = time.monotonic()
            if len(self._writes) == 1:
                threading.Thread(target=self._drain, name="holdfast-outbox", daemon=True).start()

    def flush(self, timeout: float | None = None) -> None:
        """Wait until nothing is kept."""
        with self._changed:
            if self._writes:
                log.warning("this process exits when there is room for the %s that it keeps", self._contents)
            if not self._changed.wait_for(lambda: not self._writes, timeout):
                log.error("%d writes of %s are lost", len(self._writes), self._contents)

    def _drain(self) -> None:
        while True:
            write, _, no_room = self._writes[0]
            try:
                write()
            except Exception as error:
                if is_awaited(error):
                    with self._changed:
                        self._lacks_room = isinstance(error, (DiskLow, *no_room))
                        self._changed.notify_all()
                    time.sleep(RETRY_EVERY)
                    self._lacks_room = False
                    continue
                log.exception("one of the %s that this process kept is lost", self._contents)
            with self._changed:
                self._bytes -= self._writes.popleft()[1]
                self._changed.notify_all()
                if not self._writes:
                    return


outbox = Outbox("results and tasks")
overflow = Outbox("tasks for its own full queue")
"""They have a line of their own, because the cluster has room for results meanwhile."""
postponed = Outbox("declarations of queues")
"""A worker starts without the queues that it cannot create, such as that of remote control. No exit waits for them."""


def submit_in_order(write: Write, size: int = 0) -> None:
    """Write after all that this process keeps, including the tasks for its own full queue."""
    outbox.submit(partial(overflow.submit, write, size, (QueueFull,)), size, (DiskLow,))
