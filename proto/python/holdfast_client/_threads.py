"""Threads and waits that also work after gevent has patched the standard library, in any order of imports.

The engine always runs on a thread of the operating system. As a greenlet, it would show its event loop to the whole
program, and would stop whenever a handler computes. The application's greenlets wait for it without blocking others.
"""

import importlib
import sys
import threading
from _queue import SimpleQueue  # gevent replaces the one in `queue`
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

Join = Callable[[float], object]
"""Waits for the end of a thread, at most for this many seconds."""


def patched(module: str) -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched(module))


def original(module: str, name: str) -> Any:
    """A member of a module of the standard library, as it is without gevent."""
    if patched(module):
        return sys.modules["gevent.monkey"].get_original(module, name)
    return getattr(importlib.import_module(module), name)


class _Thread(threading.Thread):
    def _delete(self) -> None:
        """If gevent has patched `threading` since the start, the ending thread does not find itself."""
        with suppress(KeyError):
            super()._delete()  # type: ignore[misc]


def start_thread(function: Callable[[], object], name: str) -> Join:
    """Start a daemon thread of the operating system. Raises RuntimeError if the interpreter cannot."""
    if sys.is_finalizing():
        raise RuntimeError("the interpreter is shutting down")
    if not patched("threading"):
        thread = _Thread(target=function, name=name, daemon=True)
        thread.start()
        return thread.join
    running = original("_thread", "allocate_lock")()
    running.acquire()

    def run() -> None:
        try:
            function()
        finally:
            running.release()
            sys.modules["gevent"].get_hub().destroy()  # each thread that uses a patched socket gets a hub

    original("_thread", "start_new_thread")(run, ())
    return lambda timeout: running.acquire(timeout=timeout) and running.release()


class Inbox[T](Protocol):
    def put(self, item: T, /) -> None:
        """Safe in any thread."""

    def get(self, *, timeout: float) -> T:
        """Raises `queue.Empty` after the timeout."""


class Greenlets:
    """The greenlets of the thread that creates this object. Any thread may start another."""

    def __init__(self) -> None:
        self._gevent = sys.modules["gevent"]
        self._loop = self._gevent.get_hub().loop

    def spawn(self, function: Callable[[], object]) -> None:
        self._loop.run_callback_threadsafe(self._gevent.spawn, function)


class GreenletInbox[T]:
    def __init__(self) -> None:
        self._queue = importlib.import_module("gevent.queue").Queue()
        self._loop = sys.modules["gevent"].get_hub().loop

    def put(self, item: T, /) -> None:
        self._loop.run_callback_threadsafe(self._queue.put, item)

    def get(self, *, timeout: float) -> T:
        item: T = self._queue.get(timeout=timeout)
        return item


def inbox(for_greenlets: bool) -> Inbox[Any]:
    """A queue on which the calling thread, or its greenlets, can wait for other threads."""
    gevent = sys.modules["gevent"] if for_greenlets else None
    # The hub runs signal handlers and callbacks, and cannot yield.
    return GreenletInbox() if gevent and gevent.getcurrent() is not gevent.get_hub() else SimpleQueue()
