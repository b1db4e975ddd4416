"""The two ways to run the core: on a thread of its own, and on the caller's event loop."""

import asyncio
import atexit
import math
import os
import select
import selectors
import sys
import threading
import weakref
from collections.abc import Callable, Iterable
from functools import partial
from typing import cast

from ._core.call import LONG_POLLS, Outcome, Request
from ._core.engine import Engine
from ._handover import Handover
from ._io import LoopHost
from ._loan import PAUSE_CALLS, Loan
from ._reserve import note_handler
from ._settings import Redirection, Settings
from ._spec import Limit
from ._threads import Join, original, start_thread
from .errors import Closed

ENGINE_SLACK = 2.0  # seconds beyond its time limit for which a caller waits for the engine to end a call
CLOSE_WAIT = 5.0


def _selector(offer: Callable[[Iterable[int], float], bool]) -> selectors.BaseSelector:
    """Not epoll or kqueue, whose state a forked child would share, and not gevent's poll.

    `offer` may take the place of a wait that has a time limit.
    """
    if not hasattr(select, "poll"):
        return selectors.SelectSelector()

    class Selector(selectors.PollSelector):
        _selector_cls = staticmethod(original("select", "poll"))

        def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
            if timeout and offer(cast("Iterable[int]", self.get_map()), timeout):
                timeout = 0
            return super().select(timeout)

    return Selector()


class EngineThread:
    """An engine on a private event loop in a daemon thread."""

    def __init__(self, settings: Settings) -> None:
        self.redirection = settings.redirection()
        self.loop = asyncio.SelectorEventLoop(_selector(self._offer))
        self.loop.set_debug(False)  # That mode rejects the calls of a borrower.
        self.host = LoopHost(self.loop, settings.redirected(self.redirection))
        self.engine = Engine(self.host, self.host.settings)
        self.mailbox = self.host.mailbox
        self.loan = Loan(self.host, self.engine)
        self.resuming: set[Handover] = set()
        """The callers that have their outcomes, but have not run since."""
        self._join: Join | None = None

    @property
    def is_current(self) -> bool:
        return asyncio._get_running_loop() is self.loop

    def start(self) -> None:
        try:
            self._join = start_thread(self._run, "holdfast-io")
        except RuntimeError:
            self._release()
            raise
        _threads.add(self)

    def call_once(self, request: Request) -> Outcome:
        """Instead of `start`: make one call on the caller's thread, and close."""
        outcomes: list[Outcome] = []

        def done(outcome: Outcome) -> None:
            outcomes.append(outcome)
            self.close()

        self.engine.start(request, done)
        self._run()
        return outcomes[0]

    def _offer(self, descriptors: Iterable[int], seconds: float) -> bool:
        waited = self.loan.offer(descriptors, seconds)
        if waited and self.loan.broken:
            self.host.discard()
        return waited

    def _run(self) -> None:
        self.loop.run_forever()
        self.loop.run_until_complete(self.host.wait_closed())
        self._release()

    def _release(self) -> None:
        self.loop.close()
        self.loan.close()

    def close(self, abort: bool = False, wait: bool = True) -> None:
        if self.host.inherited:
            return
        if not self.loan.broken:  # A broken engine ends by itself.
            self.mailbox.post(partial(self.engine.abort if abort else self.engine.close, self.loop.stop))
        # The garbage collector or a signal handler may call this in the middle of the engine's work.
        if wait and self._join and not (self.is_current or self.loan.is_interrupted_here):
            self._join(CLOSE_WAIT)


_threads: weakref.WeakSet[EngineThread] = weakref.WeakSet()
_exiting = False


@atexit.register
def close_engines() -> None:
    """Close the clients that the program left open. Each later call connects by itself."""
    global _exiting
    _exiting = True
    for thread in list(_threads):
        thread.close()


class ThreadRunner:
    """Blocking calls, from any thread. The engine starts at the first call, and again in a forked child."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._thread: EngineThread | None = None
        self._replaced: set[EngineThread] = set()  # Each only finishes the call of its borrower.
        self._finalizer: weakref.finalize[[], ThreadRunner]  # closes the engine of a client that is collected
        self._locks: dict[int, threading.RLock] = {}  # by process, since a child may inherit a held lock
        self._closed = False

    def _lock(self) -> threading.RLock:
        return self._locks.get(os.getpid()) or self._locks.setdefault(os.getpid(), threading.RLock())

    def _is_stale(self, thread: EngineThread) -> bool:
        return thread.host.inherited or thread.loan.broken or thread.redirection is not self.settings.redirection()

    def thread(self) -> EngineThread:
        """The engine for a worker. It stays on its own thread from now on."""
        with self._lock():
            return self._share(self._current_thread(), math.inf)

    def _share(self, thread: EngineThread, calls: float) -> EngineThread:
        """Pause the lending of the current engine, or else of a new one."""
        if not thread.loan.pause(calls):
            self._finalizer.detach()
            self._replaced.add(thread)
            self._thread = None
            thread = self._current_thread()
            thread.loan.pause(calls)
        return thread

    def _current_thread(self) -> EngineThread:
        if self._closed:
            raise Closed("the client is closed")
        thread = self._thread
        if thread and self._is_stale(thread):
            self._finalizer.detach()
            thread.close(abort=True)
            thread = self._thread = None
        if thread is None:
            thread = EngineThread(self.settings)
            thread.start()
            self._thread, self._finalizer = thread, weakref.finalize(self, thread.close)
            self._finalizer.atexit = False
        return thread

    def call(self, request: Request) -> Outcome:
        note_handler(request)
        return self._call([request])[0]

    def call_all(self, requests: list[Request]) -> list[Outcome]:
        """Make many calls without waiting for each reply in turn."""
        batches = (requests[at : at + Limit.BATCH] for at in range(0, len(requests), Limit.BATCH))
        return [outcome for batch in batches for outcome in self._call(batch)]

    def _call(self, requests: list[Request]) -> list[Outcome]:
        limit = self.settings.timeout + requests[0].wait() + ENGINE_SLACK
        thread, handover, is_alone = None, None, False
        try:
            with self._lock():  # so that the calls reach the engine before a close does
                if thread := self._thread_for_call():
                    handover = Handover(requests, thread.engine, thread.mailbox, thread.resuming)
                    thread.loan.enter(handover)
                    is_alone = thread.loan.lends
                    handover.submit()
            if thread and handover:
                if is_alone and LONG_POLLS.isdisjoint(request.op for request in requests):
                    thread.loan.borrow(handover)
                return handover.wait(limit)
        except BaseException:  # also KeyboardInterrupt
            if handover:
                handover.abandon()
            raise
        finally:
            if thread and handover:
                thread.loan.callers.discard(handover)
                if is_alone and not thread.loan.lends:
                    self._close_if_replaced(thread)
        return [EngineThread(self.settings).call_once(request) for request in requests]

    def _close_if_replaced(self, thread: EngineThread) -> None:
        with self._lock():
            if thread in self._replaced:
                self._replaced.remove(thread)
                thread.close(wait=False)

    def _thread_for_call(self) -> EngineThread | None:
        """None if the interpreter is exiting, or cannot start a thread."""
        if _exiting and not self._closed:
            return None
        try:
            thread = self._current_thread()
            if thread.loan.callers:
                thread = self._share(thread, PAUSE_CALLS)
        except RuntimeError:
            return None
        if thread.is_current:
            if (patcher := sys.modules.get("eventlet.patcher")) and patcher.is_monkey_patched("thread"):
                raise RuntimeError("the Holdfast client does not support eventlet; use gevent or threads instead")
            raise RuntimeError("a log handler or finalizer on the client's own thread cannot call that client")
        return thread

    def owns(self, thread: EngineThread) -> bool:
        return self._thread is thread

    def close(self) -> None:
        with self._lock():
            thread, self._thread, self._closed = self._thread, None, True
            replaced, self._replaced = self._replaced, set()
        if thread:
            self._finalizer.detach()
            thread.close()
        for thread in replaced:
            thread.close()


class LoopRunner:
    """Calls from coroutines. The engine runs on the loop of the first call."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self._started: tuple[LoopHost, Engine] | None = None
        self._redirection: Redirection | None = None
        self._closed = False

    def _current(self) -> tuple[LoopHost, Engine] | None:
        if self._started and (self._started[0].inherited or self._started[0].loop.is_closed()):
            self._started = None
        if self._started and self._redirection is not self.settings.redirection():
            (host, engine), self._started = self._started, None
            host.loop.call_soon_threadsafe(engine.abort)
        if self._started and self._started[0].loop is not asyncio.get_running_loop():
            raise RuntimeError("this AsyncClient belongs to another event loop")
        return self._started

    async def call(self, request: Request) -> Outcome:
        if self._closed:
            raise Closed("the client is closed")
        if (started := self._current()) is None:
            self._redirection = self.settings.redirection()
            host = LoopHost(asyncio.get_running_loop(), self.settings.redirected(self._redirection))
            started = self._started = host, Engine(host, host.settings)
        host, engine = started
        note_handler(request)
        future: asyncio.Future[Outcome] = host.loop.create_future()
        call = engine.start(request, lambda outcome: None if future.done() else future.set_result(outcome))
        try:
            return await future
        except asyncio.CancelledError:
            engine.abandon(call)
            raise

    async def close(self) -> None:
        started, self._started, self._closed = self._current(), None, True
        if started:
            host, engine = started
            closed = asyncio.Event()
            engine.close(closed.set)
            await closed.wait()
            await host.wait_closed()
