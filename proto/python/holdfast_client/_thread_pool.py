"""Runs a worker's handlers on threads, or on greenlets if gevent has patched `threading`."""

import inspect
import threading
from collections.abc import Callable
from contextlib import nullcontext
from contextvars import copy_context
from functools import partial
from itertools import count
from queue import Empty

from ._core.job import Job, Policy
from ._core.worker import Verdict
from ._error import HoldfastError
from ._executor import Executor, exit_forked_child
from ._hooks import Hooks
from ._message import Message
from ._reserve import Allowance, current_allowance
from ._runners import ThreadRunner
from ._threads import Greenlets, Inbox, Join, inbox, patched, start_thread
from ._verdict import check_result, verdict

Handler = Callable[[Message], object]

IDLE_WAIT = 3600.0  # gevent takes a wait without a limit for a deadlock
JOIN_WAIT = 5.0


def call_handler(hooks: Hooks | None, handler: Handler, message: Message) -> BaseException | None:
    """Returns what the handler raised. The context variables that it sets do not reach the next job."""
    return copy_context().run(_call_in_context, hooks, handler, message)


def _call_in_context(hooks: Hooks | None, handler: Handler, message: Message) -> BaseException | None:
    """Even sys.exit() must not end the thread without a verdict."""
    current_allowance.set(Allowance(message.queue, message._job))
    try:
        with hooks.handling(message) if hooks else nullcontext():
            if (result := handler(message)) is not None:
                check_result(result)
                if inspect.isawaitable(result):
                    raise TypeError("the handler is asynchronous; use AsyncClient")
    except BaseException as error:
        return error
    return None


class ThreadPool(Executor):
    """It queues prefetched messages, so that a thread goes on to the next without waiting for the engine."""

    def __init__(self, runner: ThreadRunner, policy: Policy, handler: Handler) -> None:
        self._runner, self._handler = runner, handler
        self._greenlets = Greenlets() if patched("threading") else None
        self._wakeups: Inbox[bool] = inbox(self._greenlets is not None)  # False ends a thread
        self._messages: dict[Job, Message] = {}  # queued or running
        self._numbers = count()
        self._threads: dict[int, Join] = {}  # those that serve a slot, by number
        self._busy: dict[Job, int] = {}  # a thread keeps its slot if it removes its job before `give_up` does
        self._replaced: dict[Job, Join] = {}
        self._idents: set[int] = set()
        self._done = threading.Event()
        super().__init__(runner.thread(), policy, policy.capacity)

    def run(self, job: Job) -> None:
        self._messages[job] = Message(self._runner, job.fields, job)
        self._queued.append(job)
        self._wakeups.put(True)
        if len(self._threads) < self.policy.concurrency:
            self._add_thread()

    def withdraw(self) -> list[Job]:
        jobs = super().withdraw()
        for job in jobs:
            del self._messages[job]
        return jobs

    def cancel(self, job: Job) -> None:
        message = self._messages[job]
        self._among_handlers(lambda: message.cancelled.set())

    def give_up(self, job: Job) -> None:
        if (number := self._busy.pop(job, None)) is not None:
            self._replaced[job] = self._threads.pop(number)
            self._add_thread()

    def abandon(self, job: Job) -> None:
        """The thread is a daemon, so it cannot keep the process alive."""

    def ended(self, error: HoldfastError | None) -> None:
        for _ in self._threads:
            self._wakeups.put(False)
        super().ended(error)
        self._among_handlers(self._done.set)

    def join(self) -> None:
        if self.running and threading.get_ident() in self._idents:
            raise RuntimeError("a handler cannot wait for its own worker; call the worker's stop()")
        # In steps, because a signal that another thread receives does not interrupt a wait.
        while self.running:
            self._done.wait(0.2)
        busy = set(self._busy.copy().values())
        for number, join in self._threads.items():
            if number not in busy and not self.io.host.inherited:
                join(JOIN_WAIT)

    def _among_handlers(self, function: Callable[[], object]) -> None:
        if self._greenlets:
            self._greenlets.spawn(function)
        else:
            function()

    def _add_thread(self) -> None:
        if len(self._threads) >= len(self._messages) - len(self._replaced):
            return
        number = next(self._numbers)
        if self._greenlets:
            self._threads[number] = lambda _: None
            self._greenlets.spawn(partial(self._serve, number))
        else:
            self._threads[number] = start_thread(partial(self._serve, number), "holdfast-handler")

    def _serve(self, number: int) -> None:
        self._idents.add(threading.get_ident())
        keeps_slot = True
        while keeps_slot:
            try:
                if not self._wakeups.get(timeout=IDLE_WAIT) or self.io.host.inherited:
                    break
                job = self._queued.popleft()
            except (Empty, IndexError):  # the job may have been withdrawn
                continue
            self._busy[job] = number
            outcome = self._handle(job, self._messages[job]) if self.worker.begin(job) else None
            self.worker.will_return(job, outcome)
            keeps_slot = self._busy.pop(job, None) is not None
            self.io.mailbox.post(partial(self._returned, job, outcome))
        self._idents.discard(threading.get_ident())

    def _handle(self, job: Job, message: Message) -> Verdict:
        error = call_handler(self._runner.settings.hooks, self._handler, message)
        self._end_forked_child(error)
        return verdict(message, error)

    def _end_forked_child(self, error: BaseException | None) -> None:
        if self.io.host.inherited:
            exit_forked_child(error)

    def _returned(self, job: Job, outcome: Verdict | None) -> None:
        del self._messages[job]
        if self._replaced and (join := self._replaced.pop(job, None)):
            join(JOIN_WAIT)  # it has nothing left to do
        self.worker.returned(job, outcome)
