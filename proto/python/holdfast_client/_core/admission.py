"""Decides whether a send on one connection can still be confirmed in time.

All clients follow one rule: see "Overload" in docs/clients/README.md, and docs/decisions.md.
"""

import math

from .._error import HoldfastError, rejection
from .._spec import Field
from ..errors import RateLimited
from .call import Call

DAMPING = 16
RESERVE = 0.25
TOO_SLOW = "the cluster is too slow to confirm this send in time, so it was not sent"


class Admission:
    def __init__(self) -> None:
        self._open: dict[Call, tuple[float, int]] = {}  # unanswered sends: when written, and how many there were then
        self._busy_since = 0.0
        self._response, self._response_open = 0.0, 0  # of the last confirmed send
        self._reject_from = self._overloaded_until = -math.inf

    def check(self, now: float, deadline: float, timeout: float) -> HoldfastError | None:
        """The error, if the send should not be written."""
        waited, busy = now - (deadline - timeout), now - self._busy_since if self._open else 0
        growth = min(max((len(self._open) + 1 + DAMPING) / (self._response_open + DAMPING), 0.5), 2)
        needed = 1.5 * min(self._response, max(waited, busy)) * growth + min(waited / 20, RESERVE)
        if not (self._response and now + needed > deadline):
            return None
        if now > self._overloaded_until:
            self._reject_from = now + timeout / 20
        self._overloaded_until = now + timeout
        if now < self._reject_from:
            return None
        return rejection(RateLimited.code, {Field.MESSAGE: TOO_SLOW, Field.RETRY_AFTER: math.ceil(needed * 1000)})

    def enter(self, call: Call, now: float) -> None:
        if not self._open:
            self._busy_since = now
        self._open[call] = now, len(self._open) + 1

    def leave(self, call: Call, now: float, confirmed: bool) -> None:
        if (written := self._open.pop(call, None)) and (confirmed or now - written[0] > self._response):
            self._response, self._response_open = now - written[0], written[1]
