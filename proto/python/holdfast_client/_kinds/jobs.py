"""The kinds of an application, and the worker that runs them."""

import asyncio
import weakref
from collections.abc import Callable, Collection, Coroutine, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol, Unpack, cast, overload

from .._async import AsyncClient
from .._calls import create_for_kinds
from .._core.job import WorkOptions
from .._core.slots import Slots
from .._message import AsyncMessage, Message
from .._outgoing import Outgoing
from .._plan import awaitable, blocking
from .._settings import ClientOptions
from .._spec import Limit
from .._sync import Client
from .._values import Duration, seconds
from .batch import Batching, BatchJob
from .dispatch import AsyncDispatch, BlockingDispatch, Dispatch, current, is_async
from .form import BatchForm, Form
from .kind import Kind, KindOptions, send_all
from .schedules import set_schedules

CONCURRENCY = 10


class Decorator(Protocol):
    @overload
    def __call__[**P, R](self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Kind[P, R]: ...

    @overload
    def __call__[**P, R](self, function: Callable[P, R], /) -> Kind[P, R]: ...


class BatchDecorator(Protocol):
    def __call__[T](self, function: Callable[[list[BatchJob[T]]], object], /) -> Kind[[T], None]: ...


def _check_parentheses(decorator: str, positional: object) -> None:
    if positional is not None:
        raise TypeError(f'write @jobs.{decorator}() with parentheses, and options by name, such as name="send_mail"')


class Jobs:
    """The kinds of jobs of an application. It takes the arguments of `Client`, and connects at its first call."""

    def __init__(self, cluster: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self.client = Client(cluster, **options)
        """For everything else, such as transactions and statuses."""
        self._new_async_client = partial(AsyncClient, cluster, **options)
        self._async_clients = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, AsyncClient]()
        self._kinds: dict[str, Kind[..., Any]] = {}

    @property
    def async_client(self) -> AsyncClient:
        """The client of the running event loop."""
        loop = asyncio.get_running_loop()
        if loop not in self._async_clients:
            for closed in [other for other in self._async_clients if other.is_closed()]:
                del self._async_clients[closed]
            self._async_clients[loop] = self._new_async_client()
        return self._async_clients[loop]

    def kind(self, _: None = None, /, **options: Unpack[KindOptions]) -> Decorator:
        """A decorator that declares a kind by its handler, whose annotations give the types of arguments and result."""
        _check_parentheses("kind", _)
        return cast(Decorator, partial(self._add, options, Form, True))

    def declare(self, _: None = None, /, **options: Unpack[KindOptions]) -> Decorator:
        """Like `kind`, but the function is only a signature. Its handler is elsewhere, or `Kind.handle` adds it."""
        _check_parentheses("declare", _)
        return cast(Decorator, partial(self._add, options, Form, False))

    def batch(self, *, size: int, within: Duration = 1, **options: Unpack[KindOptions]) -> BatchDecorator:
        """Like `kind`, for a handler that takes up to `size` jobs at once. A job waits up to `within` for others."""
        if not (isinstance(size, int) and 1 <= size <= Limit.CREDIT):
            raise ValueError(f"size must be an integer from 1 to {Limit.CREDIT}")
        batching = Batching(size, max(seconds(within, "within"), 0))

        def decorate(function: Callable[..., object], /) -> Kind[..., Any]:
            kind = self._add(options, BatchForm, True, function)
            kind._batching = batching
            return kind

        return decorate

    def _add(self, options: KindOptions, form: type[Form], handles: bool, function: Any) -> Kind[..., Any]:
        name = options["name"] if "name" in options else function.__name__
        if name in self._kinds:
            raise ValueError(f"there are two kinds named {name}; give one of them name=")
        kind = Kind[..., Any](self, name, form(name, function), options)
        if handles:
            kind.handle(function)
        self._kinds[name] = kind
        return kind

    @staticmethod
    def current() -> Message:
        """In a handler: its job, with `load_checkpoint`, `save_checkpoint`, `set_progress`, `failures` and more."""
        if not isinstance(message := current.get(), Message):
            raise RuntimeError("only a plain handler that a worker has called has a job; see also current_async")
        return message

    @staticmethod
    def current_async() -> AsyncMessage:
        """`current` for an async handler."""
        if not isinstance(message := current.get(), AsyncMessage):
            raise RuntimeError("only an async handler that a worker has called has a job; see also current")
        return message

    def send_all(self, jobs: Iterable[Outgoing]) -> None:
        """Send the results of `Kind.job` in few requests. This is not atomic; `client.tx(send=...)` is."""
        blocking(send_all)(self.client, jobs)

    async def send_all_async(self, jobs: Iterable[Outgoing]) -> None:
        await awaitable(send_all)(self.async_client, jobs)

    def set_schedules(self, application: str) -> None:
        """Set the declared schedules, and remove the others that this call has set for the same `application`."""
        set_schedules(self.client, application, self._kinds.values())

    def work(self, *, queues: Collection[str] | None = None, **options: Unpack[WorkOptions]) -> None:
        """Run the jobs of all kinds that have a handler, or those of some `queues`, until SIGTERM or Ctrl-C.

        The options are those of `Queue.work`, but `concurrency` counts for all queues together, and its default is 10.
        """
        kinds = self._handled(queues)
        if all(map(is_async, kinds)):
            with suppress(KeyboardInterrupt):  # asyncio raises it after Ctrl-C has stopped the worker
                asyncio.run(self._work_and_close(queues, options))
            return
        workers = list(self._workers(kinds, BlockingDispatch, options))
        blocking(create_for_kinds)(self.client, {kind.queue for kind in kinds})
        self.client.serve(*(self.client.queue(queue).consumer(handler, **own) for queue, handler, own in workers))

    async def work_async(self, *, queues: Collection[str] | None = None, **options: Unpack[WorkOptions]) -> None:
        """`work` for async handlers in a running event loop. It also stops when it is cancelled."""
        kinds, client = self._handled(queues), self.async_client
        workers = list(self._workers(kinds, AsyncDispatch, options))
        await awaitable(create_for_kinds)(client, {kind.queue for kind in kinds})
        await client.serve(*(client.queue(queue).consumer(handler, **own) for queue, handler, own in workers))

    async def _work_and_close(self, queues: Collection[str] | None, options: WorkOptions) -> None:
        try:
            await self.work_async(queues=queues, **options)
        finally:
            await self.close_async()

    def close(self) -> None:
        """Stop the workers of `client` gracefully, and disconnect it."""
        self.client.close()

    async def close_async(self) -> None:
        """The same for the client of the running event loop."""
        if client := self._async_clients.pop(asyncio.get_running_loop(), None):
            await client.close()

    def _handled(self, queues: Collection[str] | None = None) -> list[Kind[..., Any]]:
        kinds = [kind for kind in self._kinds.values() if kind.handler]
        names = {kind.queue for kind in kinds} if queues is None else {queues} if isinstance(queues, str) else {*queues}
        if unused := names - {kind.queue for kind in kinds}:
            raise ValueError(f"no kind with a handler has the queue {', '.join(sorted(unused))}")
        if not names:
            raise ValueError("no kind has a handler; import the modules that declare them")
        return [kind for kind in kinds if kind.queue in names]

    @staticmethod
    def _workers[D: Dispatch](
        kinds: list[Kind[..., Any]], dispatch: type[D], options: WorkOptions
    ) -> Iterator[tuple[str, D, WorkOptions]]:
        """One for each queue, on shared slots, and one for each kind with batches."""
        if "filter" in options:
            raise TypeError("the worker filters by its kinds; use queues= to choose among them")
        if odd := [kind.name for kind in kinds if is_async(kind) != (dispatch is AsyncDispatch)]:
            raise TypeError(
                f"a worker runs either plain or async handlers, so it cannot run {', '.join(odd)}; "
                "give those their own queue and worker"
            )
        shared = options.copy()
        size = shared.setdefault("concurrency", shared.get("processes", CONCURRENCY))
        by_queue: dict[str, list[Kind[..., Any]]] = {}
        for kind in kinds:
            if kind._batching:
                own: WorkOptions = {**options, "concurrency": kind._batching.size, "ahead": 0}
                own.pop("processes", None)
                yield kind.queue, dispatch([kind]), own
            else:
                by_queue.setdefault(kind.queue, []).append(kind)
        slots = Slots(size) if len(by_queue) > 1 else None
        for queue, its_kinds in by_queue.items():
            yield queue, dispatch(its_kinds, slots), shared
