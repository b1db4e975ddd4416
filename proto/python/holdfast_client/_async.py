"""The asyncio client."""

from collections.abc import Sequence
from typing import Self, Unpack

from . import _calls as calls
from . import _job_calls as job_calls
from . import _topic_calls as topic_calls
from ._async_worker import AsyncConsumer, AsyncHandler, TaskPool, serve, stop
from ._bundle import AsyncBundle, bundles
from ._core.job import Policy, WorkOptions
from ._executor import running_workers
from ._message import AsyncMessage, tx
from ._ops import AsyncOps
from ._plan import AsyncCaller, awaitable
from ._runners import LoopRunner, ThreadRunner
from ._settings import ClientOptions, resolve
from ._values import Duration

_receive = awaitable(calls.receive)


class AsyncClient(AsyncCaller):
    """A connection to a cluster, which all tasks of one event loop can share. It takes the arguments of `Client`.

    A call that is cancelled may still take effect.
    """

    def __init__(self, cluster: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        super().__init__(LoopRunner(resolve(cluster, options)))
        self._background = ThreadRunner(self._runner.settings)  # starts with the first worker
        self.ops = AsyncOps(self._runner)
        """Every operation of the protocol."""

    def queue(self, name: str) -> AsyncQueue:
        """A handle for a queue. This does not create it."""
        return AsyncQueue(self, name)

    def topic(self, name: str) -> AsyncTopic:
        """A handle for a topic. This does not create it."""
        return AsyncTopic(self._runner, name)

    tx = awaitable(tx)

    async def serve(self, *consumers: AsyncConsumer) -> None:
        """Like `AsyncQueue.work`, for several queues. If one worker ends with an error, stop all and raise it.

        It also stops and returns on SIGTERM, unless the program handles that signal itself.
        """
        await serve(consumers, until_sigterm=True)

    async def close(self) -> None:
        """Stop the workers gracefully, and disconnect. Calls that are still open fail."""
        await stop(
            [pool for pool in running_workers() if isinstance(pool, TaskPool) and self._background.owns(pool.io)]
        )
        self._background.close()  # it is idle and has no session, so this does not wait for the network
        await self._runner.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncQueue(calls.Named, AsyncCaller):
    """A queue, from `AsyncClient.queue`."""

    def __init__(self, client: AsyncClient, name: str) -> None:
        super().__init__(client._runner, name)
        self._client = client

    create = awaitable(calls.create)
    ensure = awaitable(calls.ensure)
    set = awaitable(calls.set)
    stats = awaitable(calls.stats)
    send = awaitable(calls.send)
    send_batch = awaitable(calls.send_batch)
    status = awaitable(job_calls.status)
    wait = awaitable(job_calls.wait)
    finished = awaitable(job_calls.finished)
    cancel = awaitable(calls.cancel)
    cancel_with_report = awaitable(calls.cancel_with_report)
    reschedule = awaitable(calls.reschedule)
    recur = awaitable(calls.recur)
    run_recurring = awaitable(calls.run_recurring)
    remove_recurring = awaitable(calls.remove_recurring)
    set_push = awaitable(calls.set_push)
    remove_push = awaitable(calls.remove_push)
    bundles = awaitable(bundles)

    def bundle(self, name: str) -> AsyncBundle:
        """A handle for a bundle whose final job goes to this queue. This does not open it."""
        return AsyncBundle(self._runner, self.name, name)

    async def receive(
        self, *, max: int = 1, wait: Duration = 0, lease: Duration | None = None, filter: str | None = None
    ) -> list[AsyncMessage]:
        """Lease up to `max` messages, waiting up to `wait` (at most 60 s). You must settle and extend them yourself."""
        return [AsyncMessage(self._runner, fields) for fields in await _receive(self, max, wait, lease, filter)]

    async def work(self, handler: AsyncHandler, **options: Unpack[WorkOptions]) -> None:
        """Run `handler` as a task for each message, until this call is cancelled or the client is closed.

        If the handler returns, the message is acked. If it raises, the message fails and comes again later; see also
        `Retry`, `Later` and `Reject`. A cancellation stops the worker gracefully before it propagates, and a second
        one skips the grace period.
        """
        await serve([self.consumer(handler, **options)], until_sigterm=False)

    def consumer(self, handler: AsyncHandler, **options: Unpack[WorkOptions]) -> AsyncConsumer:
        """Describe a worker for `AsyncClient.serve`. This does not start it."""
        return AsyncConsumer(self._runner, self._client._background, Policy(self.name, options), handler)


class AsyncTopic(calls.Named, AsyncCaller):
    """A topic, from `AsyncClient.topic`."""

    create = awaitable(topic_calls.create)
    subscribe = awaitable(topic_calls.subscribe)
    publish = awaitable(topic_calls.publish)
    publish_when_due = awaitable(topic_calls.publish_when_due)
    cancel = awaitable(topic_calls.cancel)
    reschedule = awaitable(topic_calls.reschedule)
    prepare = awaitable(topic_calls.prepare)
    commit = awaitable(topic_calls.commit)
    rollback = awaitable(topic_calls.rollback)
    check = awaitable(topic_calls.check)
