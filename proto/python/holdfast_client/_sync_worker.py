"""The workers of the blocking client: in the background, or served until a signal."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from ._core.job import Policy
from ._executor import Executor, raise_first_error, restore_signals, start_together, stop_signals
from ._runners import ThreadRunner
from ._signals import STOP_SIGNALS
from ._thread_pool import Handler, ThreadPool
from ._verdict import check_handler


@dataclass(frozen=True)
class Consumer:
    """A queue with a handler and its options, from `Queue.consumer`. `Client.serve` runs it."""

    _runner: ThreadRunner
    _policy: Policy
    _handler: Handler

    def __post_init__(self) -> None:
        check_handler(self._handler, asynchronous=False)
        self._policy.follow(self._handler)

    def _executor(self) -> Executor:
        if not self._policy.in_processes:
            return ThreadPool(self._runner, self._policy, self._handler)
        from ._process_pool import ProcessPool  # multiprocessing is slow to import

        return ProcessPool(self._runner, self._policy, self._handler)


class Worker:
    """A worker that runs in the background. As a context manager, it stops and waits at the end of the block."""

    def __init__(self, consumer: Consumer) -> None:
        self._executor = consumer._executor()
        start_together([self._executor])

    @property
    def running(self) -> bool:
        return self._executor.running

    def stop(self, *, at_once: bool = False) -> None:
        """Begin a graceful stop; `at_once` skips the grace period. Safe in any thread and in a signal handler."""
        self._executor.stop(at_once)

    def wait(self) -> None:
        """Block until the worker has stopped. If it ended with an error, raise that."""
        self._executor.join()
        restore_signals()
        raise_first_error([self._executor])

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.wait()


def serve(consumers: Sequence[Consumer]) -> None:
    if not consumers or not all(isinstance(consumer, Consumer) for consumer in consumers):
        raise TypeError("serve takes one or more results of queue.consumer(handler)")
    executors: list[Executor] = []
    with stop_signals(STOP_SIGNALS, executors) as seen:
        try:
            executors.extend(consumer._executor() for consumer in consumers)
            if not seen:
                start_together(executors)
                executors[0].join()
        finally:
            for executor in executors:
                executor.stop()
            for executor in executors:
                executor.join()
    raise_first_error(executors)
