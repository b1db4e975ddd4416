"""Runs a worker's handlers in child processes. Each thread of the pool passes its job to a child and waits.

The parent keeps the leases and settles the messages. A child that dies fails only its own message, and the next job
gets a new one.
"""

import math
import os
import signal
import threading
import time
from contextlib import suppress
from functools import partial
from multiprocessing.connection import Connection, wait
from queue import SimpleQueue
from typing import NoReturn

from ._core.job import AFTER_CANCEL, Cancellation, Job, Policy
from ._core.worker import Verdict
from ._error import HoldfastError
from ._executor import exit_forked_child, flush_output
from ._fork_server import Child, ForkServer, kill_own_group
from ._message import Message
from ._runners import ThreadRunner, close_engines
from ._spec import Field
from ._thread_pool import Handler, ThreadPool, call_handler
from ._threads import patched, start_thread
from ._values import Fields
from ._verdict import verdict
from .records import SettleKind

PROGRESS_DELAY = 0.1  # seconds
CHECK_EVERY = 0.05  # how often a waiting thread looks for a cancellation
KILL_AFTER_CANCEL = AFTER_CANCEL - 1  # early enough for a stop to release the message
EXIT_WITHIN = 5.0  # for an idle child, when the worker ends
STOPPING = "stopping"  # tells a child that the worker has begun to stop


class ProcessDied(Exception):
    """The process of a handler ended before the handler did."""


def _describe(code: int | None) -> str:
    if code is None:
        return "the handler's process was lost, because the process that started it was killed"
    if code >= 0:
        return f"the handler's process exited with code {code}"
    name = next((known.name for known in signal.Signals if known == -code), "a signal")
    return f"the handler's process was killed by {name} (signal {-code})"


class ProcessPool(ThreadPool):
    def __init__(self, runner: ThreadRunner, policy: Policy, handler: Handler) -> None:
        if patched("threading") or patched("socket"):
            raise ValueError("processes cannot be used with gevent, whose greenlets would run in each child as well")
        self._server = ForkServer(partial(_child_main, runner, handler))
        self._idle: list[Child] = []
        self._children: dict[Job, Child] = {}
        try:
            super().__init__(runner, policy, handler)
        except BaseException:
            self._server.close()
            raise

    def give_up(self, job: Job) -> None:
        if child := self._children.get(job):
            child.kill()
        super().give_up(job)

    def ended(self, error: HoldfastError | None) -> None:
        end = partial(self._end_children, error)
        try:
            start_thread(end, "stopping-holdfast-processes")
        except RuntimeError:
            end()

    def _end_children(self, error: HoldfastError | None) -> None:
        deadline = time.monotonic() + EXIT_WITHIN
        for child in self._idle:
            with suppress(OSError):
                child.channel.send(None)
        for child in self._idle:
            wait([child.watch], max(0, deadline - time.monotonic()))
            child.close()
        self._server.close()
        super().ended(error)

    def _handle(self, job: Job, message: Message) -> Verdict:
        try:
            return self._run_in_child(job)
        except (ProcessDied, OSError) as error:
            # The hooks in the child could not record this.
            failure = call_handler(self._runner.settings.hooks, partial(_raise, error), message) or error
            return (SettleKind.RELEASE, {}) if job.cancellation else verdict(message, failure.with_traceback(None))

    def _run_in_child(self, job: Job) -> Verdict:
        while True:
            try:
                child, new = self._idle.pop(), False
            except IndexError:
                child, new = self._server.fork(), True
            self._children[job] = child
            try:
                started, outcome = self._exchange(job, child)
            finally:
                del self._children[job]
            if outcome and not _is_given_up(job):
                self._idle.append(child)
                return outcome
            code = child.close()
            if started or new or job.cancellation:  # otherwise it died while it was idle, through no fault of this job
                raise ProcessDied(_describe(code))

    def _exchange(self, job: Job, child: Child) -> tuple[bool, Verdict | None]:
        """Whether the handler has started, and its verdict. Without one, the child has died or must be killed."""
        started, knows_of_stop, cancelled_at = False, False, math.inf
        with suppress(EOFError, OSError):
            child.channel.send(fields := job.fields)  # a second delivery replaces them
            while not _is_given_up(job):
                ready = wait([child.channel, child.watch], CHECK_EVERY)
                if child.channel in ready:
                    receipt, outcome, settling, result, progress, waits_until = child.channel.recv()
                    if receipt == fields[Field.RECEIPT]:
                        job.progress, job.waits_until = progress, waits_until
                        if outcome:
                            return True, outcome
                        started = True
                        job.report(settling, result)
                elif ready:
                    break
                if job.is_stopping and not knows_of_stop:
                    knows_of_stop = True
                    child.channel.send(STOPPING)
                if job.cancellation and cancelled_at == math.inf:
                    cancelled_at = time.monotonic()
                    child.channel.send(job.cancellation)
                if job.cancellation is Cancellation.STOPPING and time.monotonic() > cancelled_at + KILL_AFTER_CANCEL:
                    break
        return started, None


def _is_given_up(job: Job) -> bool:
    return job.cancellation is not None and time.monotonic() >= job.give_up_at


def _raise(error: BaseException, _: Message) -> NoReturn:
    raise error


class ParentsJob(Job):
    """In a child: the parent's job, to which it passes on what happens to the message."""

    def __init__(self, fields: Fields, channel: Connection, sending: threading.Lock) -> None:
        super().__init__(fields, 0, 0)
        self._channel, self._sending = channel, sending
        self._settling = False
        self._is_progress_unsent = False

    def report(self, settling: bool, result: Fields | None = None, outcome: Verdict | None = None) -> None:
        with self._sending:
            self._settling, self._is_progress_unsent = settling, False
            self._send(outcome, result)

    def note_pause(self, ends_at: float) -> None:
        super().note_pause(ends_at)
        with self._sending:
            self._send()

    def set_progress(self, text: str) -> None:
        """A handler may call this in a loop, so a timer sends the latest text."""
        self.progress = text
        if not self._is_progress_unsent:
            self._is_progress_unsent = True
            timer = threading.Timer(PROGRESS_DELAY, self._send_progress)
            timer.daemon = True
            timer.start()

    def _send_progress(self) -> None:
        with self._sending:
            if self._is_progress_unsent:  # Otherwise another report has carried it, perhaps with the outcome.
                self._is_progress_unsent = False
                self._send()

    def _send(self, outcome: Verdict | None = None, result: Fields | None = None) -> None:
        receipt = self.fields[Field.RECEIPT]
        self._channel.send((receipt, outcome, self._settling, result, self.progress, self.waits_until))


def _child_main(runner: ThreadRunner, handler: Handler, channel: Connection) -> None:
    """Handlers run on the main thread. Another thread listens to the parent."""
    work: SimpleQueue[tuple[ParentsJob, Message] | None] = SimpleQueue()
    pid, hooks, sending = os.getpid(), runner.settings.hooks, threading.Lock()

    def listen() -> None:
        try:
            while (order := channel.recv()) is not None:
                if isinstance(order, dict):
                    job = ParentsJob(order, channel, sending)
                    message = Message(runner, order, job)
                    work.put((job, message))
                elif order == STOPPING:
                    job.is_stopping = True
                else:
                    job.cancellation = order
                    message.cancelled.set()
        except (EOFError, OSError):
            kill_own_group()
        work.put(None)

    start_thread(listen, "holdfast-parent")
    while task := work.get():
        job, message = task
        job.report(False)  # the first report tells the parent that the handler starts
        error = call_handler(hooks, handler, message)
        if os.getpid() != pid:
            exit_forked_child(error)
        outcome = verdict(message, error)
        flush_output()
        job.report(job.self_settling, outcome=outcome)
    if flush := getattr(hooks, "flush", None):
        flush()
    close_engines()
