"""The handlers that a worker calls for the kinds of one queue."""

import inspect
from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

from .._core.job import KindsHandler, Limits
from .._core.slots import Slots
from .._error import HoldfastError
from .._message import AsyncMessage, BaseMessage, Message
from .._verdict import Reject, check_result
from .batch import Batching, Gatherer
from .codec import Mismatch, decode, encode
from .kind import Kind

current: ContextVar[BaseMessage | None] = ContextVar("holdfast_job", default=None)


def _limits(kind: Kind[..., Any]) -> Limits:
    if kind._batching and kind._limits.time_limit:
        return replace(kind._limits, time_limit=kind._limits.time_limit + kind._batching.within)
    return kind._limits


def is_async(kind: Kind[..., Any]) -> bool:
    return inspect.iscoroutinefunction(kind.handler)


class Dispatch(KindsHandler):
    def __init__(self, kinds: Sequence[Kind[..., Any]], slots: Slots | None = None, gathers: bool = True) -> None:
        """Without `gathers`, each batch has one job."""
        self.limits, self.slots = {kind.name: _limits(kind) for kind in kinds}, slots
        self._kinds: dict[str | None, Any] = {kind.name: kind for kind in kinds}
        self._gatherers = {
            kind.name: Gatherer(kind._batching if gathers else Batching(1, 0), kind.handler)
            for kind in kinds
            if kind._batching and kind.handler
        }
        for kind in kinds:
            kind._form.check()

    def _begin(self, message: BaseMessage) -> tuple[Any, Any]:
        """The job's kind and arguments."""
        kind = self._kinds[message.tag]
        if (tries := kind._limits.tries) and message.failures >= tries:
            raise Reject(f"it has used up its tries ({tries}); its last error was: {message.details.last_error}")
        current.set(message)
        try:
            return kind, decode(kind._form.arguments, message.body.strip() or "{}")
        except Mismatch as mismatch:
            raise Reject(f"the body of {kind.name} is invalid: {mismatch}") from None

    @staticmethod
    def _finish(message: BaseMessage, result: object) -> None:
        if result is not None:
            check_result(result)
            try:
                message.set_result(encode(result))
            except (HoldfastError, TypeError, ValueError) as error:  # A retry would only repeat the work.
                raise Reject(f"{message.tag} has done its work, but its result cannot be stored: {error}") from None


class BlockingDispatch(Dispatch):
    def __call__(self, message: Message) -> None:
        kind, arguments = self._begin(message)
        if kind._batching:
            self._gatherers[kind.name].run(message, arguments)
        else:
            self._finish(message, kind.handler(**arguments))


class AsyncDispatch(Dispatch):
    async def __call__(self, message: AsyncMessage) -> None:
        kind, arguments = self._begin(message)
        if kind._batching:
            await self._gatherers[kind.name].run_async(message, arguments)
        else:
            self._finish(message, await kind.handler(**arguments))
