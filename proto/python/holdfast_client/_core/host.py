"""What the core needs from its surroundings. All calls in both directions happen on one thread at a time."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from .link import Link


class Timer(Protocol):
    def cancel(self) -> None:
        """Do not run the function."""


class Wire(Protocol):
    """A connection, or an attempt to open one."""

    private: bool
    """It uses TLS or stays on this machine."""

    def write(self, data: bytes) -> None:
        """Queue bytes without blocking."""

    def close(self) -> None:
        """End it at once."""


class Host(Protocol):
    def now(self) -> float:
        """Monotonic seconds."""

    def soon(self, function: Callable[[], None]) -> None:
        """Run a function after the events that are already waiting."""

    def after(self, seconds: float, function: Callable[[], None]) -> Timer:
        """Run a function later."""

    def dial(self, link: "Link") -> Wire:
        """Connect to `link.address`, and report to `link.connected`, `link.received` and `link.fail` later."""
