"""Signal handlers that a worker installs for a while, and that a forked child does not inherit."""

import os
import signal
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

STOP_SIGNALS = signal.SIGTERM, signal.SIGINT
SAME_STOP = 1.0  # seconds


class StopSignals:
    """Counts stops. A supervisor may signal every process of a service, and a launcher then forwards a second copy."""

    def __init__(self) -> None:
        self.count = 0
        self._first_at = 0.0

    def is_new_stop(self) -> bool:
        """Call this once for each signal."""
        if not self.count:
            self._first_at = time.monotonic()
        elif time.monotonic() - self._first_at < SAME_STOP:
            return False
        self.count += 1
        return True


class Override:
    """A signal handler. It is installed only in the main thread, because Python allows no other."""

    def __init__(self, number: int, action: Callable[[], object]) -> None:
        self._number, self._action = number, action
        previous = signal.getsignal(number)
        self._previous = signal.SIG_DFL if previous is None else previous
        if threading.current_thread() is threading.main_thread():
            with suppress(ValueError):  # a subinterpreter
                signal.signal(number, self)

    def __call__(self, *_: object) -> None:
        self._action()

    @property
    def installed(self) -> bool:
        return signal.getsignal(self._number) == self

    def remove(self) -> bool:
        """Restore the previous handler. False if another was installed since, or if this is not the main thread."""
        with suppress(ValueError):
            if self.installed:
                signal.signal(self._number, self._previous)
                return True
        return False


class _WithoutCopies(Override):
    """Passes on each stop to the previous handler once."""

    def __init__(self, number: int, previous: Callable[..., object]) -> None:
        self.func, stops = _function(previous), StopSignals()
        super().__init__(number, lambda: stops.is_new_stop() and previous(number, None))


@contextmanager
def one_ctrl_c_at_a_time() -> Iterator[None]:
    """`asyncio.run` cancels all tasks at a second SIGINT, so it must not see the copy of the first."""
    handler, override = signal.getsignal(signal.SIGINT), None
    if callable(handler) and not isinstance(handler, Override):
        if getattr(_function(handler), "__module__", "") == "asyncio.runners":
            override = _WithoutCopies(signal.SIGINT, handler)
    try:
        yield
    finally:
        if override:
            override.remove()


def _function(handler: Any) -> Any:
    return getattr(handler, "func", handler)  # it may be a partial


def raised_by_a_signal_handler(error: BaseException) -> bool:
    codes = [getattr(_function(signal.getsignal(number)), "__code__", None) for number in signal.valid_signals()]
    return any(frame.f_code in codes for frame, _ in traceback.walk_tb(error.__traceback__))


def _belongs_to_a_loop(number: int) -> bool:
    return str(getattr(_function(signal.getsignal(number)), "__module__", "")).startswith(("asyncio.", "uvloop."))


def loop_handles_stop_signals() -> bool:
    return _belongs_to_a_loop(signal.SIGTERM)


def remove_loop_handlers() -> None:
    """In a forked child: the handlers of the parent's event loop would do nothing here, or signal the parent."""
    for number in filter(_belongs_to_a_loop, STOP_SIGNALS):
        signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)
        signal.set_wakeup_fd(-1)


_forking = threading.local()


def _block() -> None:
    """Python discards the signals that a child gets during the fork. Blocked ones wait for the restored handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def on_fork(in_child: Callable[[], None]) -> None:
    """Let each forked child remove the overrides and call `in_child`, before it can get a signal."""

    def reset() -> None:
        try:
            for number in (*STOP_SIGNALS, signal.SIGURG):
                if isinstance(handler := signal.getsignal(number), Override):
                    while isinstance(handler, Override):
                        handler = handler._previous
                    signal.signal(number, handler)
            in_child()
        finally:
            _unblock()

    if hasattr(os, "register_at_fork"):
        os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=reset)
