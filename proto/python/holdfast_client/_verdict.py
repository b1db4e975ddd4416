"""How the end of a handler decides what happens to its message."""

import logging
import traceback

from ._core.worker import Verdict
from ._message import BaseMessage
from ._spec import Field, Limit
from ._values import Duration, milliseconds
from .records import SettleKind

log = logging.getLogger("holdfast")


class Retry(Exception):
    """Raise it in a handler to count a failure, and get the message again `after` this time."""

    def __init__(self, after: Duration, reason: str = "the handler asked for a retry") -> None:
        super().__init__(after, reason)
        self._verdict: Verdict = SettleKind.FAIL, {Field.DELAY: _delay(after), Field.REASON: _reason(reason)}


class Later(Exception):
    """Raise it in a handler to get the message again `after` this time, without counting a failure."""

    def __init__(self, after: Duration) -> None:
        super().__init__(after)
        self._verdict: Verdict = SettleKind.RELEASE, {Field.DELAY: _delay(after)}


class Reject(Exception):
    """Raise it in a handler to move the message to the dead-letter queue, or to park it if there is none."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self._verdict: Verdict = SettleKind.REJECT, {Field.REASON: _reason(reason)}


# Settles share requests, so an invalid value in one would reject the others too.


def _delay(after: Duration) -> int:
    return min(max(milliseconds(after), 0), Limit.DELAY_HARD_MS)


def _reason(text: object) -> str:
    """Both ends of a long text are sent. The node shortens it further, and marks the cut."""
    reason = str(text)
    if len(reason) > 2 * Limit.ERROR:
        reason = reason[: Limit.ERROR] + reason[-Limit.ERROR :]
    return reason.encode(errors="backslashreplace").decode()


def _describe(error: BaseException) -> str:
    """The exception comes first as well, because older clusters keep only the start."""
    return "".join([*traceback.format_exception_only(error), *traceback.format_exception(error)]).strip()


def verdict(message: BaseMessage, error: BaseException | None) -> Verdict:
    if error is None:
        return SettleKind.ACK, {}
    if isinstance(error, Retry | Later | Reject):
        return error._verdict
    log.error("the handler of message %s of %s failed", message.id, message.queue, exc_info=error)
    return SettleKind.FAIL, {Field.REASON: _reason(_describe(error))}
