"""A real node for your tests. With pytest, use the fixture `holdfast`."""

import asyncio
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from datetime import timedelta
from typing import Self

from ._async import AsyncClient
from ._async_worker import AsyncHandler
from ._bundle import BaseBundle
from ._caller_pool import CallerPool, can_use_this_thread
from ._calls import create_for_kinds
from ._executor import stop_workers
from ._kinds.dispatch import AsyncDispatch, BlockingDispatch, is_async
from ._kinds.jobs import Jobs
from ._message import BaseMessage
from ._plan import blocking
from ._settings import ClientOptions, Redirection, redirections
from ._sync import Client
from ._test_message import make_async_message, make_message, result_of
from ._test_node import run_node
from ._test_reset import Resetter
from ._thread_pool import Handler
from ._values import AttributeValue, Duration, seconds
from ._verdict import find_verdict
from .errors import InFlight, InvalidArgument, MessageNotFound
from .records import BundleInfo, MessageState, ModifyKind

__all__ = ["VARIABLES", "Server", "make_async_message", "make_message", "result_of"]

POLL = 0.01
RESET_TIMEOUT = 60  # It only ends a test that hangs.
VARIABLES = tuple(
    "HOLDFAST_" + name
    for name in ("CLUSTER", "TLS", "TLS_CA", "TLS_CERT", "TLS_KEY", "TLS_SERVER_NAME", "USER", "PASSWORD", "TOKEN")
)
"""The variables that lead a client to a cluster."""

_outside: dict[str, str] = {}  # their values before the first redirection


@contextmanager
def _redirect(address: str, overrules: bool) -> Iterator[None]:
    """Lead the clients without an explicit address to a node. An earlier redirection stays, unless this overrules."""
    own = Redirection(address)
    if not redirections:
        _outside.clear()
        _outside.update((name, os.environ[name]) for name in VARIABLES if name in os.environ)
    _switch([*redirections, own] if overrules else [own, *redirections])
    try:
        yield
    finally:
        _switch([other for other in redirections if other is not own])


def _switch(new: list[Redirection]) -> None:
    if new[-1:] != redirections[-1:]:
        # A worker holds messages of one cluster, so it cannot move to another.
        stop_workers(lambda worker: not worker.io.host.settings.explicit, at_once=True)
        for name in VARIABLES:
            os.environ.pop(name, None)
        os.environ.update({"HOLDFAST_CLUSTER": new[-1].address} if new else _outside)
    redirections[:] = new


class _Failures:
    """Hooks that collect what handlers raise, except for their verdicts."""

    def __init__(self) -> None:
        self.errors: list[BaseException] = []

    def sending(self, destination: str, attributes: list[dict[str, AttributeValue]]) -> AbstractContextManager[object]:
        return nullcontext()

    @contextmanager
    def handling(self, message: BaseMessage) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            by_worker = isinstance(error, asyncio.CancelledError) and message._job and message._job.cancellation
            if not by_worker and find_verdict(error) is None:
                self.errors.append(error)
            raise

    def options(self, strict: bool) -> ClientOptions:
        return {"tls": False, "hooks": self} if strict else {"tls": False}

    def raise_first(self) -> None:
        if self.errors:
            raise self.errors[0]


class Server:
    """Starts a single node with an empty data directory. Until it is closed, every client without an explicit address
    uses it, even one that is already connected.

    It runs the program or command in HOLDFASTD, or else the `holdfastd` of the holdfast-server wheel or of the PATH.
    """

    _overrules = False

    def __init__(self) -> None:
        with ExitStack() as stack:
            self.address: str = stack.enter_context(run_node())
            """The node's HOST:PORT."""
            self.client = stack.enter_context(Client(self.address, tls=False))
            """A client of the node."""
            stack.enter_context(_redirect(self.address, self._overrules))
            self._resetter = Resetter(stack.enter_context(Client(self.address, tls=False, timeout=RESET_TIMEOUT)))
            self._cleanup = stack.pop_all()

    def reset(self) -> None:
        """Remove all messages, finished jobs, bundles and dedup ids. Queues, topics and subscriptions stay."""
        self._resetter.reset()

    def fire_all(self, queue: str) -> int:
        """Make the queue's scheduled messages ready, including those that wait for a retry. Returns their number."""
        ops, ids, cursor = self.client.ops, list[str](), None
        while cursor != b"":
            page = ops.peek(queue=queue, state=MessageState.SCHEDULED, cursor=cursor)
            ids += (message.id for message in page.messages)
            cursor = page.cursor
        for message_id in ids:
            with suppress(InFlight, InvalidArgument, MessageNotFound):  # it became due by itself
                ops.modify(queue=queue, kind=ModifyKind.FIRE_NOW, id=message_id)
        return len(ids)

    def drain(
        self, queue: str, handler: Handler, *, strict: bool = False, timeout: Duration = timedelta(seconds=30)
    ) -> None:
        """Run a worker until no message is ready or leased. One that fails is scheduled; see `fire_all`.

        The handler runs on the calling thread, and so inside the test's database transaction, unless that thread runs
        an event loop or gevent. With `strict`, raise the handler's first error that is not a `Retry`, `Later` or
        `Reject`.
        """
        deadline, failures = time.monotonic() + seconds(timeout, "timeout"), _Failures()
        with Client(self.address, **failures.options(strict)) if strict else nullcontext(self.client) as client:

            def is_busy() -> bool:
                return not failures.errors and self._busy(queue, deadline)

            if can_use_this_thread():
                consumer = client.queue(queue).consumer(handler, grace=0)
                CallerPool(consumer._runner, consumer._policy, handler).run_while(is_busy, deadline - time.monotonic())
            else:
                with client.queue(queue).worker(handler, grace=0):
                    while is_busy():
                        time.sleep(POLL)
        failures.raise_first()

    async def drain_async(
        self, queue: str, handler: AsyncHandler, *, strict: bool = False, timeout: Duration = timedelta(seconds=30)
    ) -> None:
        """Like `drain`, for an async handler."""
        deadline, failures = time.monotonic() + seconds(timeout, "timeout"), _Failures()
        async with AsyncClient(self.address, **failures.options(strict)) as client:
            worker = asyncio.create_task(client.queue(queue).work(handler, grace=0))
            try:
                while not (worker.done() or failures.errors) and await asyncio.to_thread(self._busy, queue, deadline):
                    await asyncio.sleep(POLL)
            finally:
                worker.cancel()
                await asyncio.wait([worker])
            if not worker.cancelled():
                worker.result()
        failures.raise_first()

    def drain_bundle(
        self,
        bundle: BaseBundle,
        handlers: Mapping[str, Handler],
        *,
        strict: bool = False,
        timeout: Duration = timedelta(seconds=30),
    ) -> BundleInfo:
        """Drain several queues in turn until all are idle, and return the bundle's status.

        `handlers` has a handler for each queue that gets parts, and one for the bundle's queue, which gets the final
        job. The bundle stays closed if a part is dead or scheduled.
        """
        deadline = time.monotonic() + seconds(timeout, "timeout")
        while busy := [queue for queue in handlers if self._busy(queue, deadline)]:
            for queue in busy:
                self.drain(queue, handlers[queue], strict=strict, timeout=max(deadline - time.monotonic(), 0))
        return self.client.queue(bundle.queue).bundle(bundle.name).status()

    async def drain_bundle_async(
        self,
        bundle: BaseBundle,
        handlers: Mapping[str, AsyncHandler],
        *,
        strict: bool = False,
        timeout: Duration = timedelta(seconds=30),
    ) -> BundleInfo:
        """Like `drain_bundle`, for async handlers."""
        deadline = time.monotonic() + seconds(timeout, "timeout")
        while busy := [queue for queue in handlers if await asyncio.to_thread(self._busy, queue, deadline)]:
            for queue in busy:
                left = max(deadline - time.monotonic(), 0)
                await self.drain_async(queue, handlers[queue], strict=strict, timeout=left)
        return await asyncio.to_thread(self.client.queue(bundle.queue).bundle(bundle.name).status)

    def drain_jobs(self, jobs: Jobs, *, strict: bool = True, timeout: Duration = timedelta(seconds=30)) -> None:
        """Like `drain`, for all kinds that have a handler, until all their queues are idle. A batch has one job."""
        deadline, kinds = time.monotonic() + seconds(timeout, "timeout"), jobs._handled()
        if all(map(is_async, kinds)):
            return asyncio.run(self.drain_jobs_async(jobs, strict=strict, timeout=timeout))
        blocking(create_for_kinds)(self.client, queues := {kind.queue for kind in kinds})
        while busy := [queue for queue in sorted(queues) if self._busy(queue, deadline)]:
            for queue in busy:
                handler = BlockingDispatch([kind for kind in kinds if kind.queue == queue], gathers=False)
                self.drain(queue, handler, strict=strict, timeout=max(deadline - time.monotonic(), 0))

    async def drain_jobs_async(
        self, jobs: Jobs, *, strict: bool = True, timeout: Duration = timedelta(seconds=30)
    ) -> None:
        """Like `drain_jobs`, in a running event loop, for async handlers. It closes that loop's client of `jobs`."""
        deadline, kinds = time.monotonic() + seconds(timeout, "timeout"), jobs._handled()
        await asyncio.to_thread(blocking(create_for_kinds), self.client, queues := {kind.queue for kind in kinds})
        try:
            while busy := [queue for queue in sorted(queues) if await asyncio.to_thread(self._busy, queue, deadline)]:
                for queue in busy:
                    handler = AsyncDispatch([kind for kind in kinds if kind.queue == queue], gathers=False)
                    await self.drain_async(queue, handler, strict=strict, timeout=max(deadline - time.monotonic(), 0))
        finally:
            await jobs.close_async()

    def _busy(self, queue: str, deadline: float) -> bool:
        stats = self.client.queue(queue).stats()
        busy = bool(stats.ready or stats.leased or stats.overdue)
        if busy and time.monotonic() > deadline:
            raise TimeoutError(f"{queue} still has {stats.ready} ready and {stats.leased} leased messages")
        return busy

    def close(self) -> None:
        """Kill the node and delete its data."""
        self._cleanup.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
