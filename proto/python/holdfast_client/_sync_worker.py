"""A worker whose handlers run on threads."""

import inspect
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import Self

from ._core import worker as core
from ._core.job import Job, Policy
from ._error import HoldfastError
from ._message import Message
from ._runners import ThreadRunner
from ._verdict import check_handler, check_result, verdict

Handler = Callable[[Message], object]


def handle(runner: ThreadRunner, handler: Handler, message: Message) -> core.Verdict:
    hooks = runner.settings.hooks
    try:
        with hooks.handling(message) if hooks else nullcontext():
            if (result := handler(message)) is not None:
                check_result(result)
                if inspect.isawaitable(result):
                    raise TypeError("the handler is asynchronous; use AsyncClient")
    except BaseException as error:  # even sys.exit() must not end the thread without a verdict
        return verdict(message, error)
    return verdict(message, None)


class ThreadPool:
    """The worker's executor. Its methods run on the engine's thread, except for `_serve` and `join`.

    It queues the messages that were fetched ahead, so that a thread goes on to the next without waiting for the engine.
    """

    def __init__(self, runner: ThreadRunner, policy: Policy, handler: Handler) -> None:
        self._runner, self._handler = runner, handler
        self.slots, self._concurrency = policy.capacity, policy.concurrency
        self.io = runner.thread()
        self.worker = core.Worker(self.io.engine.dispatcher, policy, self)
        self.done = threading.Event()
        self.error: HoldfastError | None = None
        self.threads: list[threading.Thread] = []
        self._running: dict[Job, Message] = {}
        self._tasks: SimpleQueue[tuple[Job, Message] | None] = SimpleQueue()

    def run(self, job: Job) -> None:
        message = self._running[job] = Message(self._runner, job.fields, job)
        self._tasks.put((job, message))
        if len(self.threads) < min(len(self._running), self._concurrency):
            # A daemon, so that a handler that ignores its cancellation cannot keep the process alive.
            self.threads.append(threading.Thread(target=self._serve, name="holdfast-handler", daemon=True))
            self.threads[-1].start()

    def withdraw(self) -> list[Job]:
        jobs = []
        with suppress(Empty):
            while task := self._tasks.get_nowait():
                del self._running[task[0]]
                jobs.append(task[0])
        return jobs

    def cancel(self, job: Job) -> None:
        self._running[job].cancelled.set()

    def ended(self, error: HoldfastError | None) -> None:
        for _ in self.threads:
            self._tasks.put(None)
        self.error = error
        self.done.set()

    def join(self) -> None:
        if not self._running:
            for thread in self.threads:
                thread.join()

    def _serve(self) -> None:
        while task := self._tasks.get():
            job, message = task
            outcome = handle(self._runner, self._handler, message) if self.worker.begin(job) else None
            self.io.mailbox.post(partial(self._returned, job, outcome))

    def _returned(self, job: Job, outcome: core.Verdict | None) -> None:
        del self._running[job]
        self.worker.returned(job, outcome)


class Worker:
    """A worker that runs in the background. As a context manager, it stops and waits at the end of the block."""

    def __init__(self, runner: ThreadRunner, policy: Policy, handler: Handler) -> None:
        check_handler(handler, asynchronous=False)
        self._pool = ThreadPool(runner, policy, handler)
        self._pool.io.mailbox.post(self._pool.worker.start)

    @property
    def running(self) -> bool:
        return not (self._pool.done.is_set() or self._pool.io.host.inherited)

    def stop(self, *, at_once: bool = False) -> None:
        """Begin a graceful stop; `at_once` skips the grace period. Safe in any thread and in a signal handler."""
        if self.running:
            self._pool.io.mailbox.post(partial(self._pool.worker.stop, at_once))

    def wait(self) -> None:
        """Block until the worker has stopped. If it could not start, raise the reason."""
        self._join()
        if self._pool.error:
            raise self._pool.error

    def _join(self) -> None:
        if threading.current_thread() in self._pool.threads:
            raise RuntimeError("a handler cannot wait for its own worker; call the worker's stop()")
        # In steps, because a signal that another thread receives does not interrupt a wait.
        while self.running:
            self._pool.done.wait(0.2)
        self._pool.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.wait()


@contextmanager
def stop_signals(workers: list[Worker]) -> Iterator[list[int]]:
    """In the main thread, let SIGTERM and SIGINT stop the workers, the second one at once. Gives the signals seen."""
    seen: list[int] = []

    def on_signal(number: int, _: object) -> None:
        seen.append(number)
        for worker in workers:
            worker.stop(at_once=len(seen) > 1)

    numbers = (signal.SIGTERM, signal.SIGINT) if threading.current_thread() is threading.main_thread() else ()
    previous = {number: signal.signal(number, on_signal) for number in numbers}
    try:
        yield seen
    finally:
        for number, handler in previous.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)
