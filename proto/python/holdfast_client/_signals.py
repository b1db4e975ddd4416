"""Signal handlers that a worker installs for a while, and that a forked child does not inherit."""

import os
import signal
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import Any

STOP_SIGNALS = signal.SIGTERM, signal.SIGINT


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


def _function(handler: Any) -> Any:
    return getattr(handler, "func", handler)  # it may be a partial


def raised_by_a_signal_handler(error: BaseException) -> bool:
    codes = [getattr(_function(signal.getsignal(number)), "__code__", None) for number in signal.valid_signals()]
    return any(frame.f_code in codes for frame, _ in traceback.walk_tb(error.__traceback__))


def _belongs_to_a_loop(number: int) -> bool:
    return str(getattr(_function(signal.getsignal(number)), "__module__", "")).startswith(("asyncio.", "uvloop."))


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
