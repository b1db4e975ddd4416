"""Runs a worker's handlers on the thread of a test, so that they are inside the test's database transaction."""

import asyncio
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from queue import Empty

from ._core.job import Job
from ._error import HoldfastError
from ._executor import raise_first_error, restore_signals, start_together
from ._signals import Override, raised_by_a_signal_handler
from ._thread_pool import JOIN_WAIT, ThreadPool, call_handler
from ._threads import patched, start_thread
from ._verdict import verdict

POLL = 0.002

on_test_thread: ContextVar[bool] = ContextVar("holdfast_on_test_thread", default=False)
"""Tells an adapter that the thread's database connections belong to the test."""


def can_use_this_thread() -> bool:
    """A handler would block a running event loop, and could not start one. gevent needs its hub to cancel a handler."""
    return asyncio._get_running_loop() is None and not patched("threading")


class CallerPool(ThreadPool):
    """It has no threads. The engine queues the jobs and renews their leases, and `run_while` calls the handlers."""

    _current: Job | None = None
    _interruptible = False

    def run_while(self, is_busy: Callable[[], bool], timeout: float) -> None:
        """Raises `TimeoutError` if a handler was still running at the end of `timeout`."""
        self._late, finished = threading.Event(), threading.Event()
        self._idents.add(threading.get_ident())
        token = on_test_thread.set(True)
        start_together([self])
        # Not a `threading.Timer`, because the test may have mocked that class or `Thread`.
        join_timer = start_thread(partial(self._stop_after, timeout, finished), "holdfast-drain")
        try:
            with self._interruptions():
                while is_busy() and not self.error:
                    self._run_next()
        finally:
            finished.set()
            join_timer(JOIN_WAIT)
            on_test_thread.reset(token)
            self._idents.clear()
            self.stop()
            self.join()
            restore_signals()
        raise_first_error([self])

    def ended(self, error: HoldfastError | None) -> None:
        """A handler that ignores its cancellation would hang the test. Only the main thread can be interrupted."""
        super().ended(error)
        if self._current and self._interruptible:
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGURG)

    def _add_thread(self) -> None:
        """The caller of `run_while` is the only thread."""

    def _stop_after(self, timeout: float, finished: threading.Event) -> None:
        if not finished.wait(min(timeout, threading.TIMEOUT_MAX)):
            self._late.set()
            self.stop()

    @contextmanager
    def _interruptions(self) -> Iterator[None]:
        if not hasattr(signal, "pthread_kill"):  # Windows
            yield
            return
        override = Override(signal.SIGURG, self._interrupt)
        self._interruptible = override.installed
        try:
            yield
        finally:
            self._interruptible = False
            override.remove()

    def _interrupt(self) -> None:
        if self._current and self._current.cancellation:
            raise asyncio.CancelledError  # A handler's `except Exception` does not catch it.

    def _run_next(self) -> None:
        try:
            self._wakeups.get(timeout=POLL)
            job = self._queued.popleft()
        except (Empty, IndexError):  # the job may have been withdrawn
            return
        message, outcome, error = self._messages[job], None, None
        try:
            if self.worker.begin(job):
                self._current = job
                error = call_handler(self._runner.settings.hooks, self._handler, message)
                self._current = None
                self._end_forked_child(error)
                outcome = verdict(message, error)
        finally:
            self.io.mailbox.post(partial(self._returned, job, outcome))
        # What a signal raises, such as the failure of pytest-timeout, is meant for the test.
        if error is not None and (isinstance(error, KeyboardInterrupt) or raised_by_a_signal_handler(error)):
            raise error
        if self._late.is_set():
            raise TimeoutError(f"the handler of {self.policy.queue} was still running at the end of the timeout")
