"""Lets each call be written once for both clients.

A plan is a generator that yields requests and is sent their replies; a failed request raises at its `yield`.
`blocking` and `awaitable` turn a function that returns a plan into a method with the same signature.
"""

import functools
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Concatenate, cast

from ._core.call import Reply, Request
from ._runners import LoopRunner, ThreadRunner

type Plan[T] = Generator[Request, Reply, T]


class Caller:
    """An object whose methods make requests."""

    __slots__ = ("_runner",)

    def __init__(self, runner: ThreadRunner | LoopRunner) -> None:
        self._runner = runner


class SyncCaller(Caller):
    __slots__ = ()
    _runner: ThreadRunner


class AsyncCaller(Caller):
    __slots__ = ()
    _runner: LoopRunner


def blocking[C: Caller, **P, T](function: Callable[Concatenate[C, P], Plan[T]]) -> Callable[Concatenate[C, P], T]:
    @functools.wraps(function)
    def method(self: C, /, *args: P.args, **kwargs: P.kwargs) -> T:
        plan, runner = function(self, *args, **kwargs), cast(ThreadRunner, self._runner)
        try:
            request = next(plan)
            while True:
                try:
                    outcome = runner.call(request)
                except BaseException as error:
                    request = plan.throw(error)
                else:
                    request = plan.send(outcome) if isinstance(outcome, Reply) else plan.throw(outcome)
        except StopIteration as end:
            return cast(T, end.value)

    return method


def awaitable[C: Caller, **P, T](
    function: Callable[Concatenate[C, P], Plan[T]],
) -> Callable[Concatenate[C, P], Coroutine[Any, Any, T]]:
    @functools.wraps(function)
    async def method(self: C, /, *args: P.args, **kwargs: P.kwargs) -> T:
        plan, runner = function(self, *args, **kwargs), cast(LoopRunner, self._runner)
        try:
            request = next(plan)
            while True:
                try:
                    outcome = await runner.call(request)
                except BaseException as error:
                    request = plan.throw(error)
                else:
                    request = plan.send(outcome) if isinstance(outcome, Reply) else plan.throw(outcome)
        except StopIteration as end:
            return cast(T, end.value)

    return method
