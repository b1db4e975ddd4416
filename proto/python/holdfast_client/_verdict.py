"""How the end of a handler decides what happens to its message."""

import inspect
import logging
import traceback
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from ._core.job import EXCUSED_DELAY
from ._core.worker import Verdict, postponement
from ._room import NO_ROOM, OUTAGE
from ._spec import Field, Limit
from ._values import Duration, milliseconds
from .records import SettleKind

if TYPE_CHECKING:
    from ._message import BaseMessage

log = logging.getLogger("holdfast")

GENERATOR = "the handler is a generator, so its code would not run; remove the yield"


class Retry(Exception):
    """Raise it in a handler to count a failure, and get the message again `after` this time."""

    def __init__(self, after: Duration, reason: str = "the handler asked for a retry") -> None:
        super().__init__(after, reason)
        self._verdict: Verdict = SettleKind.FAIL, {Field.DELAY: _delay(after), Field.REASON: _reason(reason)}


class Later(Exception):
    """Raise it in a handler to get the message again `after` this time, without counting a failure.

    With `whole_group`, no worker starts another message of its group before then, as after an HTTP 429.
    """

    def __init__(self, after: Duration, *, whole_group: bool = False) -> None:
        super().__init__(after)
        self._verdict: Verdict = SettleKind.RELEASE, {Field.DELAY: _delay(after)}
        if whole_group:
            self._verdict[1][Field.PAUSE_GROUP] = True


class Reject(Exception):
    """Raise it in a handler to move the message to the dead-letter queue, or to park it if there is none."""

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self._verdict: Verdict = SettleKind.REJECT, {Field.REASON: _reason(reason)}


# Settles share requests, so an invalid value in one would reject the others too.


def _delay(after: Duration) -> int:
    return min(max(milliseconds(after, "after"), 0), Limit.DELAY_HARD_MS)


def _reason(text: object) -> str:
    """Both ends of a long text are sent. The node shortens it further, and marks the cut."""
    reason = str(text)
    if len(reason) > 2 * Limit.ERROR:
        reason = reason[: Limit.ERROR] + reason[-Limit.ERROR :]
    return reason.encode(errors="backslashreplace").decode()


def _chain(error: BaseException) -> list[BaseException]:
    """The error, and those that it wraps as a cause or as members of a group, outermost first."""
    chain, seen = [error], {id(error)}
    for outer in chain:
        for inner in (*(outer.exceptions if isinstance(outer, BaseExceptionGroup) else ()), outer.__cause__):
            if inner is not None and id(inner) not in seen:
                seen.add(id(inner))
                chain.append(inner)
    return chain


def find_verdict(error: BaseException) -> Retry | Later | Reject | None:
    """The request that an error is or wraps."""
    return next((inner for inner in _chain(error) if isinstance(inner, Retry | Later | Reject)), None)


def find_excuse(error: BaseException) -> BaseException | None:
    """The outage or lack of room that an error is or wraps. Neither is the fault of the job."""
    return next((inner for inner in _chain(error) if isinstance(inner, NO_ROOM + OUTAGE)), None)


def _describe(error: BaseException) -> str:
    return with_heading(
        ["".join(traceback.format_exception_only(inner)) for inner in _chain(error)],
        "".join(traceback.format_exception(error)),
    )


def with_heading(exceptions: list[str], trace: str) -> str:
    """The middle of a long text is not stored, so the first lines of the exceptions, outermost first, precede it."""
    lines = [next((line for line in text.splitlines() if line[:1].strip()), "") for text in exceptions]
    return "\n".join(["\ncaused by ".join(lines), trace]).strip()


def verdict(message: "BaseMessage", error: BaseException | None) -> Verdict:
    if error is None:
        if message._job and message._job.saw_cancellation:
            return SettleKind.RELEASE, {}
        return SettleKind.ACK, {} if message._result is None else {Field.RESULT: message._result}
    if message.cancel_cause == "cancelled":  # Raising is a normal way to end after a cancel, so nothing is logged.
        return SettleKind.RELEASE, {}
    reason = f"{type(error).__name__}, whose text cannot be produced"
    with suppress(BaseException):  # the error's own methods may raise anything
        if (request := find_verdict(error)) is not None:
            return request._verdict
        if (excuse := find_excuse(error)) is not None:
            log.warning(
                "message %s of %s waits for the cluster, and will run again: %s", message.id, message.queue, excuse
            )
            return postponement(EXCUSED_DELAY)
        reason = _reason(_describe(error))
    try:
        log.error("the handler of message %s of %s failed", message.id, message.queue, exc_info=error)
    except BaseException:
        with suppress(BaseException):
            log.error("the handler of message %s of %s failed: %s", message.id, message.queue, reason)
    return SettleKind.FAIL, {Field.REASON: reason}


def check_handler(handler: object, *, asynchronous: bool) -> None:
    """Reject a handler whose code a call would not run."""
    if not callable(handler):
        raise TypeError(f"the handler must be a function, not {type(handler).__name__}")
    while isinstance(handler, partial):
        handler = handler.func
    for function in handler, type(handler).__call__:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(GENERATOR)
        if inspect.iscoroutinefunction(function) and not asynchronous:
            raise TypeError("the handler must be a plain function; for an async one, use AsyncClient")


def check_result(result: object) -> None:
    """Raise a returned `Retry`, `Later` or `Reject`, and an error for a result which shows that code has not run."""
    if isinstance(result, Retry | Later | Reject):
        raise result
    if isinstance(result, type) and issubclass(result, Retry | Later | Reject):
        raise result
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(GENERATOR)
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError("the handler returned a coroutine that nothing awaits; await it, or use AsyncClient")
