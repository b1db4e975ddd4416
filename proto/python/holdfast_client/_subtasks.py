"""Turns `sys.exit` in a task that a handler has started into an ordinary error of that task.

asyncio ends the whole event loop when any task raises SystemExit, and `gather`, `wait_for` and `TaskGroup` all start
tasks. So a task factory wraps the coroutines of a handler's tasks. A program's own factory stays in place, because
libraries inspect it; the process then ends, as in a crash.
"""

import asyncio
from collections.abc import Callable, Coroutine, Generator
from contextvars import ContextVar
from typing import Any

from ._core.job import Job, State
from ._signals import raised_by_a_signal_handler

current_job: ContextVar[Job | None] = ContextVar("holdfast_job", default=None)


class _Guarded(Coroutine[Any, Any, Any]):
    """Not an async function, which would hide the name and frame of the coroutine, and might never start it."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any], job: Job) -> None:
        self._coroutine, self._job = coroutine, job

    def __getattr__(self, name: str) -> Any:
        return getattr(self._coroutine, name)

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._coroutine.__await__()

    def send(self, value: Any) -> Any:
        return self._step(self._coroutine.send, value)

    def throw(self, *error: Any) -> Any:
        return self._step(self._coroutine.throw, *error)

    def close(self) -> None:
        self._coroutine.close()

    def _step(self, method: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return method(*arguments)
        except SystemExit as error:
            # A task that outlives its handler belongs to the program.
            if self._job.state is not State.RUNNING or raised_by_a_signal_handler(error):
                raise
            raise RuntimeError("a task of the handler called sys.exit") from error


class _Factory:
    def __init__(self) -> None:
        self.workers = 0

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, /, **options: Any) -> asyncio.Task[Any]:
        if (job := current_job.get()) and isinstance(coroutine, Coroutine):
            coroutine = _Guarded(coroutine, job)
        return asyncio.Task(coroutine, loop=loop, **options)


def guard_subtasks(loop: asyncio.AbstractEventLoop) -> Callable[[], None]:
    """Returns the function to call when the worker has ended."""
    factory = loop.get_task_factory() or _Factory()
    if not isinstance(factory, _Factory):
        return lambda: None
    loop.set_task_factory(factory)
    factory.workers += 1

    def remove() -> None:
        factory.workers -= 1
        if factory.workers == 0 and loop.get_task_factory() is factory:
            loop.set_task_factory(None)

    return remove
