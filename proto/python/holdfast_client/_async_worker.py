"""A worker whose handlers are tasks.

Its subscription and its leases live on another thread with a connection of its own, so a handler that blocks the
event loop costs no lease.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import partial

from ._core.job import Job, Policy
from ._core.worker import Verdict, Worker
from ._error import HoldfastError
from ._io import Mailbox
from ._message import AsyncMessage
from ._runners import EngineThread, LoopRunner
from ._verdict import check_handler, check_result, verdict
from .records import SettleKind

AsyncHandler = Callable[[AsyncMessage], Awaitable[object]]


async def handle(runner: LoopRunner, handler: AsyncHandler, message: AsyncMessage) -> Verdict:
    hooks = runner.settings.hooks
    try:
        with hooks.handling(message) if hooks else nullcontext():
            result: object = handler(message)
            if inspect.isawaitable(result):
                result = await result
            if result is not None:
                check_result(result)
    except Exception as error:
        return verdict(message, error)
    except asyncio.CancelledError as error:
        task = asyncio.current_task()
        if task and task.cancelling():
            raise
        return verdict(message, error)  # it came from something that the handler awaited
    return verdict(message, None)


class TaskWorker:
    """The methods of `Executor` are called on the engine's thread, and everything else on the event loop."""

    def __init__(self, runner: LoopRunner, io: EngineThread, policy: Policy, handler: AsyncHandler) -> None:
        check_handler(handler, asynchronous=True)
        self._runner, self._io, self._handler = runner, io, handler
        self.slots = policy.concurrency
        self._loop = asyncio.get_running_loop()
        self._mailbox = Mailbox(self._loop)
        self._worker = Worker(io.engine.dispatcher, policy, self)
        self._tasks: dict[Job, asyncio.Task[Verdict]] = {}
        self._error: HoldfastError | None = None
        self.done = asyncio.Event()

    async def work(self) -> None:
        self._io.mailbox.post(self._worker.start)
        cancellation: asyncio.CancelledError | None = None
        while not self.done.is_set():
            try:
                await self.done.wait()
            except asyncio.CancelledError as error:
                self.stop(at_once=cancellation is not None)
                cancellation = error
        if reason := cancellation or self._error:
            raise reason

    def stop(self, at_once: bool = False) -> None:
        self._io.mailbox.post(partial(self._worker.stop, at_once))

    def run(self, job: Job) -> None:
        self._mailbox.post(partial(self._start_task, job))

    def withdraw(self) -> list[Job]:
        return []

    def cancel(self, job: Job) -> None:
        self._mailbox.post(lambda: job in self._tasks and self._tasks[job].cancel())

    def ended(self, error: HoldfastError | None) -> None:
        self._error = error
        self._mailbox.post(self.done.set)

    def _start_task(self, job: Job) -> None:
        if not self._worker.begin(job):
            return self._io.mailbox.post(partial(self._worker.returned, job, None))
        message = AsyncMessage(self._runner, job.fields, job)
        task = self._tasks[job] = self._loop.create_task(handle(self._runner, self._handler, message))
        task.add_done_callback(partial(self._returned, job))

    def _returned(self, job: Job, task: asyncio.Task[Verdict]) -> None:
        del self._tasks[job]
        # The task was cancelled, or the program is exiting: neither is the message's fault.
        outcome = (SettleKind.RELEASE, {}) if task.cancelled() or task.exception() else task.result()
        self._io.mailbox.post(partial(self._worker.returned, job, outcome))
