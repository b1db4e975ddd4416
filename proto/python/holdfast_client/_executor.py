"""What the workers on threads, tasks and processes share, and how they stop when their process ends."""

import atexit
import os
import signal
import sys
import time
import traceback
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import NoReturn

from ._core.job import Job, Policy
from ._core.worker import Worker
from ._error import HoldfastError
from ._runners import EngineThread
from ._signals import Override, StopSignals, on_fork, remove_loop_handlers

POLL = 0.01


class Executor(ABC):
    """The base of the implementations of `_core.worker.Executor`, whose methods run on the engine's thread."""

    def __init__(self, io: EngineThread, policy: Policy, slots: int) -> None:
        self.io, self.policy, self.slots = io, policy, slots
        self.worker = Worker(io.engine, policy, self)
        self.error: HoldfastError | None = None
        self.peers: Sequence[Executor] = ()
        """They stop when this worker ends."""
        self._queued: deque[Job] = deque()
        self._ended = False
        _process.add(self)

    @property
    def running(self) -> bool:
        return not (self._ended or self.io.host.inherited)

    def stop(self, at_once: bool = False) -> None:
        """Safe in any thread and in a signal handler."""
        if self.running:
            self.io.mailbox.post(partial(self.worker.stop, at_once))

    def join(self) -> None:
        while self.running:
            time.sleep(POLL)

    @abstractmethod
    def run(self, job: Job) -> None: ...

    @abstractmethod
    def cancel(self, job: Job) -> None: ...

    @abstractmethod
    def give_up(self, job: Job) -> None: ...

    @abstractmethod
    def abandon(self, job: Job) -> None: ...

    def withdraw(self) -> list[Job]:
        jobs = []
        with suppress(IndexError):
            while True:
                jobs.append(self._queued.popleft())
        return jobs

    def ended(self, error: HoldfastError | None) -> None:
        self.error = error
        _process.remove(self)
        self._ended = True
        for peer in self.peers:
            peer.stop()


def start_together(executors: Sequence[Executor]) -> None:
    for executor in executors:
        executor.peers = executors
    for executor in executors:
        executor.io.mailbox.post(executor.worker.start)


def raise_first_error(executors: Sequence[Executor]) -> None:
    for executor in executors:
        if executor.error:
            raise executor.error


@contextmanager
def stop_signals(numbers: Sequence[int], executors: Sequence[Executor]) -> Iterator[list[int]]:
    """In the main thread, let these signals stop the workers, a second stop at once. Gives the signals seen."""
    seen: list[int] = []
    stops = StopSignals()

    def on_signal(number: int) -> None:
        seen.append(number)
        if stops.is_new_stop():
            for executor in executors:
                executor.stop(at_once=stops.count > 1)

    overrides = [Override(number, partial(on_signal, number)) for number in numbers]
    try:
        yield seen
    finally:
        for override in overrides:
            override.remove()
        restore_signals()


def exit_forked_child(error: BaseException | None) -> NoReturn:
    """End a child that a handler forked and that has left the handler. It must not go on as the worker."""
    code = 1
    try:
        if error is None or isinstance(error, SystemExit) and isinstance(error.code, int | None):
            code = int(getattr(error, "code", None) or 0)
        else:
            traceback.print_exception(error)
        flush_output()
    finally:
        os._exit(code)


def flush_output() -> None:
    for stream in sys.stdout, sys.stderr:
        with suppress(AttributeError, OSError, RuntimeError, ValueError):
            stream.flush()


def _die_of_sigterm() -> NoReturn:
    with suppress(ImportError, AttributeError):
        import ctypes  # signal.signal works only in the main thread

        ctypes.pythonapi.PyOS_setsig(signal.SIGTERM, None)
        os.kill(os.getpid(), signal.SIGTERM)
    os._exit(128 + signal.SIGTERM)  # the first process of a container ignores the signal


class Process:
    """The running workers of this process. They stop gracefully before it exits or dies of SIGTERM."""

    def __init__(self) -> None:
        self.executors: set[Executor] = set()
        self.overrides: list[Override] = []
        self._stops = StopSignals()

    def add(self, executor: Executor) -> None:
        self.executors.add(executor)
        if self._stops.count:
            executor.stop()
        else:
            override_default(signal.SIGTERM, self._terminate)
        # Exit functions run in reverse order, so the handlers can still use what was set up before their worker.
        atexit.unregister(stop_workers)
        atexit.register(stop_workers)

    def remove(self, executor: Executor) -> None:
        self.executors.discard(executor)
        self._die_if_done()

    def _terminate(self) -> None:
        if self._stops.is_new_stop() and self._stops.count > 1:
            _die_of_sigterm()
        for executor in self.executors.copy():
            executor.stop()
        self._die_if_done()

    def _die_if_done(self) -> None:
        if self._stops.count and not self.executors:
            flush_output()
            _die_of_sigterm()

    def forget_parent(self) -> None:
        if self.executors:
            remove_loop_handlers()
        self.executors, self.overrides, self._stops = set(), [], StopSignals()


_process = Process()
on_fork(_process.forget_parent)


def override_default(number: int, action: Callable[[], object]) -> None:
    """Handle a signal while workers run, unless the program does."""
    if signal.getsignal(number) == signal.SIG_DFL:
        override = Override(number, action)
        if override.installed:
            _process.overrides.append(override)


def restore_signals() -> None:
    """Undo `override_default` if no worker is left. This has an effect only in the main thread."""
    if not _process.executors:
        _process.overrides = [override for override in _process.overrides if not override.remove()]


def running_workers() -> set[Executor]:
    return _process.executors.copy()


def stop_workers(chosen: Callable[[Executor], bool] = lambda _: True, at_once: bool = False) -> None:
    """Stop the workers of this process, and wait for them."""
    executors = list(filter(chosen, running_workers()))
    for executor in executors:
        executor.stop(at_once)
    for executor in executors:
        executor.join()
    restore_signals()
