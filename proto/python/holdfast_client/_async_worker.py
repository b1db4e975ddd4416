"""Workers whose handlers are tasks.

Their subscriptions and leases live on another thread with a connection of its own, so a handler that blocks the event
loop costs no lease.
"""

import asyncio
import inspect
import signal
import sys
import threading
import time
import weakref
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from functools import partial

from ._core.job import Job, Policy
from ._core.worker import Verdict
from ._error import HoldfastError
from ._executor import (
    POLL,
    Executor,
    exit_forked_child,
    override_default,
    raise_first_error,
    start_together,
    stop_signals,
)
from ._io import Mailbox
from ._message import AsyncMessage
from ._reserve import Allowance, current_allowance
from ._runners import LoopRunner, ThreadRunner
from ._signals import SAME_STOP, Override, loop_handles_stop_signals, one_ctrl_c_at_a_time, raised_by_a_signal_handler
from ._spec import Field
from ._subtasks import current_job, guard_subtasks
from ._verdict import check_handler, check_result, verdict
from .records import SettleKind

AsyncHandler = Callable[[AsyncMessage], Awaitable[object]]

RELEASE: Verdict = SettleKind.RELEASE, {}
EXPIRE: Verdict = SettleKind.EXTEND, {Field.DELAY: 1}

_abandoned: weakref.WeakSet[asyncio.Task[None]] = weakref.WeakSet()


def _interrupt_abandoned_task() -> None:
    """The handler of SIGURG. A task that blocks the loop never sees its cancellation, and stops all the others."""
    with suppress(RuntimeError):
        if asyncio.current_task() in _abandoned:
            raise asyncio.CancelledError("the handler blocked the event loop beyond give_up_after")


@dataclass(frozen=True)
class AsyncConsumer:
    """A queue with a handler and its options, from `AsyncQueue.consumer`. `AsyncClient.serve` runs it."""

    _runner: LoopRunner
    _background: ThreadRunner
    _policy: Policy
    _handler: AsyncHandler

    def __post_init__(self) -> None:
        check_handler(self._handler, asynchronous=True)
        self._policy.follow(self._handler)
        if self._policy.in_processes:
            raise TypeError("processes needs a plain handler and Client; the handler can call asyncio.run")


class TaskPool(Executor):
    """The methods of `Executor` are called on the engine's thread, and everything else on the event loop."""

    def __init__(self, consumer: AsyncConsumer) -> None:
        self._runner, self._handler = consumer._runner, consumer._handler
        self._loop, self._owner = asyncio.get_running_loop(), asyncio.current_task()
        self._mailbox = Mailbox(self._loop)
        self._tasks: dict[Job, asyncio.Task[None]] = {}
        self._in_main_thread = threading.current_thread() is threading.main_thread()
        self.done = asyncio.Event()
        super().__init__(consumer._background.thread(), consumer._policy, consumer._policy.concurrency)
        self._remove_guard = guard_subtasks(self._loop)
        if hasattr(signal, "SIGURG"):
            override_default(signal.SIGURG, _interrupt_abandoned_task)

    def run(self, job: Job) -> None:
        self._queued.append(job)
        self._mailbox.post(self._start_task)

    def cancel(self, job: Job) -> None:
        self._mailbox.post(partial(self._cancel_task, job))

    def give_up(self, job: Job) -> None:
        """Another task can start at any time."""

    def abandon(self, job: Job) -> None:
        if (task := self._tasks.get(job)) and self._in_main_thread and hasattr(signal, "SIGURG"):
            if isinstance(signal.getsignal(signal.SIGURG), Override):
                _abandoned.add(task)
                signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGURG)

    def ended(self, error: HoldfastError | None) -> None:
        super().ended(error)
        self._mailbox.post(self._finish)

    def join(self) -> None:
        while self.running and self._loop.is_running():
            time.sleep(POLL)

    def _finish(self) -> None:
        for task in self._tasks.values():
            asyncio._unregister_task(task)  # or asyncio.run would wait for a task that ignores its cancellation
        self._remove_guard()
        self.done.set()

    def _cancel_task(self, job: Job) -> None:
        if task := self._tasks.get(job):
            job.saw_cancellation = True
            task.cancel()

    def _start_task(self) -> None:
        with suppress(IndexError):  # the job was withdrawn
            job = self._queued.popleft()
            task = self._tasks[job] = self._loop.create_task(self._handle(job))
            task.add_done_callback(partial(self._report, job, None))  # it may be cancelled before its first step

    def _report(self, job: Job, outcome: Verdict | None, _: object = None) -> None:
        if self._tasks.pop(job, None):
            self.io.mailbox.post(partial(self.worker.returned, job, outcome))

    async def _handle(self, job: Job) -> None:
        """Begins and reports in the handler's own steps, because another handler may block the loop in between."""
        if not self.worker.begin(job):
            return
        message, hooks = AsyncMessage(self._runner, job.fields, job), self._runner.settings.hooks
        error = None
        current_job.set(job)
        current_allowance.set(Allowance(self.policy.queue, job))
        try:
            with hooks.handling(message) if hooks else nullcontext():
                result: object = self._handler(message)
                if inspect.isawaitable(result):
                    result = await result
                if result is not None:
                    check_result(result)
        except BaseException as raised:
            error = raised
        if self.io.host.inherited:
            exit_forked_child(error)
        if error is None or isinstance(error, Exception):
            self._report(job, verdict(message, error))
        else:
            self._interrupted(job, message, error)

    def _interrupted(self, job: Job, message: AsyncMessage, error: BaseException) -> None:
        """The handler is at fault, unless the worker cancelled it or the program is ending."""
        if not self._loop.is_running():  # the garbage collector closes an abandoned handler
            raise error
        if isinstance(error, asyncio.CancelledError):
            if job.cancellation:
                return self._report(job, RELEASE)
            if self._owner and self._owner.cancelling():
                # All tasks are being cancelled. After sys.exit in an unknown task, only isolation finds the culprit.
                cause = sys.exception()
                crashed = isinstance(cause, SystemExit) and cause.code and not raised_by_a_signal_handler(cause)
                self.stop()
                return self._report(job, EXPIRE if crashed else RELEASE)
        elif raised_by_a_signal_handler(error):
            self._report(job, RELEASE)
            raise error
        self._report(job, verdict(message, error))
        if isinstance(error, KeyboardInterrupt) and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            if self._in_main_thread:  # it may come from Ctrl-C
                raise error


async def serve(consumers: Sequence[AsyncConsumer], *, until_sigterm: bool) -> None:
    if not consumers or not all(isinstance(consumer, AsyncConsumer) for consumer in consumers):
        raise TypeError("serve takes one or more results of queue.consumer(handler)")
    handler = signal.getsignal(signal.SIGTERM)
    takes_sigterm = until_sigterm and (handler == signal.SIG_DFL or isinstance(handler, Override))
    pools: list[TaskPool] = []
    with stop_signals([signal.SIGTERM] * takes_sigterm, pools) as seen, one_ctrl_c_at_a_time():
        try:
            pools.extend(map(TaskPool, consumers))
            if not seen:
                start_together(pools)
                await pools[0].done.wait()
        except GeneratorExit:  # the loop was closed, so nothing can be awaited
            for pool in pools:
                pool.stop(at_once=True)
            pools = []
            raise
        finally:
            await stop(pools)
    raise_first_error(pools)


async def stop(pools: Sequence[TaskPool]) -> None:
    """Stop the workers and wait for them. A cancellation skips the grace period, and is raised at the end."""
    cancellation, at_once = None, False
    # If the program turns signals into cancellations, an early one is only a copy of the first.
    copies_until = time.monotonic() + (SAME_STOP if loop_handles_stop_signals() else 0)
    while waiting := [pool for pool in pools if not pool.done.is_set()]:
        for pool in waiting:
            pool.stop(at_once)
        try:
            await waiting[0].done.wait()
        except asyncio.CancelledError as error:
            cancellation, at_once = error, time.monotonic() >= copies_until
    if cancellation:
        raise cancellation
