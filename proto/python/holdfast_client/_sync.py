"""The blocking client."""

from collections.abc import Sequence
from typing import Self, Unpack

from . import _calls as calls
from . import _job_calls as job_calls
from . import _topic_calls as topic_calls
from ._bundle import Bundle, bundles
from ._core.job import Policy, WorkOptions
from ._executor import stop_workers
from ._message import Message, tx
from ._ops import Ops
from ._plan import SyncCaller, blocking
from ._runners import ThreadRunner
from ._settings import ClientOptions, resolve
from ._sync_worker import Consumer, Worker, serve
from ._thread_pool import Handler
from ._values import Duration

_receive = blocking(calls.receive)


class Client(SyncCaller):
    """A connection to a cluster, which all threads can share and which survives `fork`.

    `cluster` names one or more nodes as "HOST:PORT,...". The default is HOLDFAST_CLUSTER, or else 127.0.0.1:7400.
    The client connects at its first call.
    """

    def __init__(self, cluster: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        super().__init__(ThreadRunner(resolve(cluster, options)))
        self.ops = Ops(self._runner)
        """Every operation of the protocol."""

    def queue(self, name: str) -> Queue:
        """A handle for a queue. This does not create it."""
        return Queue(self, name)

    def topic(self, name: str) -> Topic:
        """A handle for a topic. This does not create it."""
        return Topic(self._runner, name)

    tx = blocking(tx)

    def serve(self, *consumers: Consumer) -> None:
        """Like `Queue.work`, for several queues. If one worker ends with an error, stop all and raise it."""
        serve(consumers)

    def close(self) -> None:
        """Stop the workers gracefully, and disconnect. Calls that are still open fail."""
        stop_workers(lambda executor: self._runner.owns(executor.io))
        self._runner.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Queue(calls.Named, SyncCaller):
    """A queue, from `Client.queue`."""

    def __init__(self, client: Client, name: str) -> None:
        super().__init__(client._runner, name)

    create = blocking(calls.create)
    ensure = blocking(calls.ensure)
    set = blocking(calls.set)
    stats = blocking(calls.stats)
    send = blocking(calls.send)
    _store = blocking(calls.store)
    send_batch = blocking(calls.send_batch)
    status = blocking(job_calls.status)
    wait = blocking(job_calls.wait)
    finished = blocking(job_calls.finished)
    cancel = blocking(calls.cancel)
    cancel_with_report = blocking(calls.cancel_with_report)
    reschedule = blocking(calls.reschedule)
    recur = blocking(calls.recur)
    run_recurring = blocking(calls.run_recurring)
    remove_recurring = blocking(calls.remove_recurring)
    set_push = blocking(calls.set_push)
    remove_push = blocking(calls.remove_push)
    bundles = blocking(bundles)

    def bundle(self, name: str) -> Bundle:
        """A handle for a bundle whose final job goes to this queue. This does not open it."""
        return Bundle(self._runner, self.name, name)

    def receive(
        self, *, max: int = 1, wait: Duration = 0, lease: Duration | None = None, filter: str | None = None
    ) -> list[Message]:
        """Lease up to `max` messages, waiting up to `wait` (at most 60 s). You must settle and extend them yourself."""
        return [Message(self._runner, fields) for fields in _receive(self, max, wait, lease, filter)]

    def work(self, handler: Handler, **options: Unpack[WorkOptions]) -> None:
        """Call `handler` for each message, until SIGTERM, Ctrl-C or `Client.close`; then stop gracefully and return.

        If the handler returns, the message is acked. If it raises, the message fails and comes again later; see also
        `Retry`, `Later` and `Reject`. Signals are handled only if this is the main thread.
        """
        serve([self.consumer(handler, **options)])

    def worker(self, handler: Handler, **options: Unpack[WorkOptions]) -> Worker:
        """Like `work`, but return at once. The worker stops gracefully before the program exits or dies of SIGTERM."""
        return Worker(self.consumer(handler, **options))

    def consumer(self, handler: Handler, **options: Unpack[WorkOptions]) -> Consumer:
        """Describe a worker for `Client.serve`. This does not start it."""
        return Consumer(self._runner, Policy(self.name, options), handler)


class Topic(calls.Named, SyncCaller):
    """A topic, from `Client.topic`."""

    create = blocking(topic_calls.create)
    subscribe = blocking(topic_calls.subscribe)
    publish = blocking(topic_calls.publish)
    publish_when_due = blocking(topic_calls.publish_when_due)
    cancel = blocking(topic_calls.cancel)
    reschedule = blocking(topic_calls.reschedule)
    prepare = blocking(topic_calls.prepare)
    commit = blocking(topic_calls.commit)
    rollback = blocking(topic_calls.rollback)
    check = blocking(topic_calls.check)
