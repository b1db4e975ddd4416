"""Hands the messages of the client's worker to kombu's thread. That worker renews and settles their leases."""

import os
import selectors
import weakref
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from .._core.job import Job, Policy
from .._core.worker import Verdict
from .._error import HoldfastError
from .._executor import Executor
from .._runners import ThreadRunner
from ..records import SettleKind
from ._prefetch import UNLIMITED, Prefetch, PrefetchWorker

LONGEST_TASK = 12 * 3600

_siblings: weakref.WeakValueDictionary[object, deque["Feed"]] = weakref.WeakValueDictionary()


class Wakeup:
    """A pipe that is readable while a feed may have news."""

    def __init__(self) -> None:
        self.fd, self._writer = os.pipe()
        for fd in self.fd, self._writer:
            os.set_blocking(fd, False)
            weakref.finalize(self, os.close, fd).atexit = False

    def set(self) -> None:
        with suppress(BlockingIOError):
            os.write(self._writer, b"\0")

    def clear(self) -> None:
        with suppress(BlockingIOError):
            os.read(self.fd, 65536)

    def wait(self, timeout: float | None) -> None:
        with selectors.DefaultSelector() as selector:
            selector.register(self.fd, selectors.EVENT_READ)
            selector.select(timeout)


class Feed(Executor):
    """One consumer of one queue. To the worker, a job runs from its arrival until kombu acks or rejects it."""

    def __init__(self, runner: ThreadRunner, queue: str, prefetch: Prefetch, wake: Callable[[], None]) -> None:
        self._runner, io = runner, runner.thread()  # a runner that is collected ends its engine, which a stop needs
        # Suspects cannot run alone, because Celery decides when a prefetched task starts.
        super().__init__(io, Policy(queue, {"grace": LONGEST_TASK, "isolate_suspects": False}), UNLIMITED)
        self.policy.interruptible = self.policy.hears_cancels = False
        self.prefetch, self.worker = prefetch, PrefetchWorker(self)
        self._wake, self._siblings = wake, deque([self])
        self._unsettled: set[Job] = set()  # only the engine's thread uses it
        self.missing = False
        """The queue was deleted, and should be declared again."""

    # For kombu's threads. None of these blocks.

    def share(self) -> None:
        """Let any sharing feed of this queue in this process take the messages of the others.

        With rpc://, a new thread can get the reply queue of an ended one, whose consumer nobody has cancelled.
        """
        key = os.getpid(), self.policy.queue, *self._runner.settings.addresses
        self._siblings = _siblings.setdefault(key, deque())
        self._siblings.append(self)

    @property
    def has_news(self) -> bool:
        return bool(self.missing or self.error or any(feed._queued for feed in tuple(self._siblings)))

    def take(self) -> tuple[Feed, Job] | None:
        for feed in tuple(self._siblings):
            with suppress(IndexError):
                while feed._queued:
                    if feed.worker.begin(job := feed._queued.popleft()):
                        return feed, job
                    feed.settle(job, None)
        return None

    def settle(self, job: Job, verdict: Verdict | None) -> None:
        self._post(partial(self._settle, job, verdict))

    def unsubscribe(self) -> None:
        """Take no more messages. Those that kombu has keep their leases."""
        self._post(partial(self.prefetch.remove, self))

    def stop(self, at_once: bool = False) -> None:
        """Also release the messages that kombu has."""
        self.unsubscribe()
        self._post(self._release_all)

    def _post(self, function: Callable[[], object]) -> None:
        if self.running:  # never in a forked child
            self.io.mailbox.post(function)

    # For the engine's thread.

    def run(self, job: Job) -> None:
        self._unsettled.add(job)
        self._queued.append(job)
        for feed in tuple(self._siblings):
            feed._wake()

    def withdraw(self) -> list[Job]:
        jobs = super().withdraw()
        self._unsettled.difference_update(jobs)
        return jobs

    def cancel(self, job: Job) -> None:
        """A broker cannot interrupt a Celery task."""

    def give_up(self, job: Job) -> None:
        """Celery's pool has the slots."""

    def abandon(self, job: Job) -> None:
        """Celery's pool has the task."""

    def ended(self, error: HoldfastError | None) -> None:
        self._siblings.remove(self)
        super().ended(error)
        self._wake()

    def _settle(self, job: Job, verdict: Verdict | None) -> None:
        if job in self._unsettled:
            self._unsettled.remove(job)
            self.worker.returned(job, verdict)

    def _release_all(self) -> None:
        for job in self._unsettled.difference(tuple(self._queued)):
            self._settle(job, (SettleKind.RELEASE, {}))

    def report_missing(self) -> None:
        self.missing = True
        self._wake()
