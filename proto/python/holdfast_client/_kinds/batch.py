"""Kinds that take many jobs in one call.

Each job has an ordinary handler, with its own lease and outcome. That of the first job gathers the batch and makes the
call, and the others wait for it.
"""

import asyncio
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any

from .._message import BaseMessage
from .._verdict import Later, check_result

STOP_CHECK = 0.1  # seconds


class BatchJob[T]:
    """One job of a batch."""

    def __init__(self, args: T, id: str = "") -> None:
        self.args, self.id = args, id
        self.error: BaseException | None = None
        """What was given to `fail`."""
        self._traceback: TracebackType | None = None

    def fail(self, error: BaseException) -> None:
        """End only this job as if its handler had raised `error`, which can also be `Retry`, `Later` or `Reject`."""
        self.error, self._traceback = error, error.__traceback__

    def _end(self) -> None:
        if self.error is not None:
            raise self.error.with_traceback(self._traceback)  # Jobs share errors, whose tracebacks would add up.


@dataclass(frozen=True)
class Batching:
    size: int
    within: float


def _is_cancelled(message: BaseMessage) -> bool:
    return bool(message._job and message._job.cancellation)


@dataclass
class _Batch[E: (threading.Event, asyncio.Event)]:
    full: E
    done: E
    closes_at: float
    jobs: list[BatchJob[Any]] = field(default_factory=list)
    messages: list[BaseMessage] = field(default_factory=list)

    def wait_left(self, first: BaseMessage) -> float:
        """0 once the call is due."""
        if self.full.is_set() or _is_cancelled(first) or first._job and first._job.is_stopping:
            return 0
        return min(max(self.closes_at - time.monotonic(), 0), STOP_CHECK)


class Gatherer:
    def __init__(self, batching: Batching, function: Callable[..., Any]) -> None:
        self._batching, self._function = batching, function
        self._open: _Batch[Any] | None = None
        self._lock = threading.Lock()

    def _join[E: (threading.Event, asyncio.Event)](
        self, job: BatchJob[Any], message: BaseMessage, event: type[E]
    ) -> _Batch[E]:
        with self._lock:
            batch = self._open = self._open or _Batch(event(), event(), time.monotonic() + self._batching.within)
            batch.jobs.append(job)
            batch.messages.append(message)
            if len(batch.jobs) == self._batching.size:
                self._open = None
                batch.full.set()
        return batch

    def _close(self, batch: _Batch[Any]) -> list[BatchJob[Any]]:
        with self._lock:
            if self._open is batch:
                self._open = None
        return batch.jobs.copy()

    def _take(self, batch: _Batch[Any]) -> list[BatchJob[Any]]:
        """The jobs for the call, without the cancelled ones. The first job's cancellation would be the call's own."""
        for job, message in zip(self._close(batch), batch.messages, strict=True):
            if _is_cancelled(message) or _is_cancelled(batch.messages[0]):
                job.fail(Later(0))
        return [job for job in batch.jobs if job.error is None]

    @contextmanager
    def _leading(self, batch: _Batch[Any], first: BaseMessage) -> Iterator[None]:
        error: BaseException | None = None
        try:
            yield
        except BaseException as raised:
            error = raised
        if _is_cancelled(first):
            # The call may have ended early, through no fault of the other jobs.
            for job in self._close(batch)[1:]:
                job.fail(Later(0))
        for job in self._close(batch):
            if error is not None and job.error is None:
                job.fail(error)
        batch.done.set()

    def run(self, message: BaseMessage, args: object) -> None:
        job = BatchJob(args, message.id)
        batch = self._join(job, message, threading.Event)
        if batch.jobs[0] is job:
            with self._leading(batch, message):
                while left := batch.wait_left(message):
                    batch.full.wait(left)
                if jobs := self._take(batch):
                    check_result(self._function(jobs))
        batch.done.wait()
        job._end()

    async def run_async(self, message: BaseMessage, args: object) -> None:
        job = BatchJob(args, message.id)
        batch = self._join(job, message, asyncio.Event)
        if batch.jobs[0] is job:
            with self._leading(batch, message):
                while left := batch.wait_left(message):
                    with suppress(TimeoutError):
                        await asyncio.wait_for(batch.full.wait(), left)
                if jobs := self._take(batch):
                    check_result(await self._function(jobs))
        await batch.done.wait()
        job._end()
