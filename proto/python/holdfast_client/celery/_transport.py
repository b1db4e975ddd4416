# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""The kombu transport.

The client retries calls and follows the leader, so kombu sees an error only after the client's time limit.
"""

import os
import time
import uuid
import weakref
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cached_property, lru_cache, partial
from typing import Any

from amqp.protocol import queue_declare_ok_t
from kombu.exceptions import ChannelError
from kombu.transport import virtual
from kombu.utils import json

from .._calls import create_if_missing
from .._core.call import Request
from .._error import HoldfastError
from .._message import BaseMessage, _settle
from .._outgoing import SendOptions
from .._plan import blocking
from .._results import LARGEST_LIMITS
from .._settings import ClientOptions
from .._spec import Field, Op
from .._sync import Client, Queue
from .._values import Fields
from .._verdict import Later, Reject, verdict
from ..errors import AuthFailed, DiskLow, QueueFull, QueueNotFound
from ..records import MessageState, QueueAttributes, QueueInfo
from ._envelope import CHORD, CHORD_CHECK, DEDUP_ID, MALFORMED, Envelope, Message, Settle, eta
from ._exchanges import Exchanges, binding
from ._feed import Feed, Wakeup
from ._jobs import task_queues
from ._names import Broker, login, mask_login, shorten, without_login
from ._options import client_options, forget_clients, shared_client, warn_of_ignored, warn_once
from ._prefetch import Prefetch
from ._reserve import RESERVE, overfill_for, send_as_worker
from ._revoke import revoke, revoked_ids
from ._waiting import retry_in_task, running_task

TASK_QUEUE: QueueAttributes = {**LARGEST_LIMITS, "max_failures": 20}
AUTO_DELETE_QUEUE: QueueAttributes = {**TASK_QUEUE, "delete_unused": "if_empty", "delete_unused_after": 60}
KOMBU_OPTIONS = {
    *("max_retries", "interval_start", "interval_step", "interval_max", "connect_retries_timeout"),
    *("errback", "callback", "retry_errors", "on_revive", "body_encoding"),
    "confirm_publish",  # every send is confirmed
}
NO_ACK_PREFETCH = 256
KEPT_HANDLES = 64
LONGEST_RETENTION = 365 * 86400

_encode = json.JSONEncoder(separators=(",", ":")).encode


def _temporary_queue(expires: float | None, message_ttl: float | None) -> QueueAttributes:
    """For control commands, replies and events. A consumer that is gone must not block their publishers."""
    return {
        **TASK_QUEUE,
        "max_failures": 0,  # rpc:// requeues a result each time that it reads it
        "max_messages": 100_000,
        "on_full": "delete_oldest",
        "retention": min(max(message_ttl, 60), LONGEST_RETENTION) if message_ttl else 0,
        "delete_unused": "with_messages",
        "delete_unused_after": min(max(expires or 60, 1), LONGEST_RETENTION),
    }


def _queue_handles(client: Client, broker: Broker) -> Callable[[str], Queue]:
    """A function that gives the handle for kombu's name of a queue. It keeps the latest ones for the next sends."""
    return lru_cache(KEPT_HANDLES)(lambda name: client.queue(broker.queue(name)))


@dataclass(eq=False)
class Consumer:
    channel: Channel
    queue: str
    feed: Feed
    no_ack: bool
    callback: Callable[[Message], object]


@dataclass
class Declaration:
    """What is needed to create a queue again."""

    attributes: QueueAttributes
    exclusive: bool = False
    max_priority: int = 0
    bindings: set[tuple[str, str]] = field(default_factory=set)


class Channel(virtual.Channel):
    """It keeps its own unacked messages, because kombu's `QoS` would requeue them by publishing copies.

    It has no attribute `client`, because applications take a channel that has one for that of Redis.
    """

    supports_fanout = True
    from_transport_options = (*virtual.Channel.from_transport_options, "priority_order", "queue_order_strategy")
    priority_order = "rabbitmq"
    queue_order_strategy = "round_robin"
    on_revoked: Callable[[Message], None] | None = None
    """Gets the copies of revoked tasks, instead of the consumer."""
    event_exchange: str | None = None
    """It is set in a worker."""
    worker_queues: frozenset[str] = frozenset()
    """The queues with which this worker started."""

    def __init__(self, connection: Transport, **options: Any) -> None:
        super().__init__(connection, **options)
        if self.priority_order not in ("rabbitmq", "redis"):
            raise ValueError(f"priority_order is 'rabbitmq' or 'redis', not {self.priority_order!r}")
        self._transport, self.holdfast, self.broker = connection, connection.holdfast, connection.broker
        self._queue = _queue_handles(self.holdfast, self.broker)
        self._exchanges = Exchanges(self.holdfast, self.broker)
        self._by_tag: dict[str, Consumer] = {}
        self._feeds: list[Feed] = []  # also those of cancelled consumers that still hold messages
        self._unacked: dict[str, Message] = {}
        self._starting: list[Feed] = []
        self._prefetch: Prefetch | None = None
        self._prefetch_count = 0
        self.takes_turns = self.queue_order_strategy not in ("priority", "sorted")
        weakref.finalize(self, _stop, self._feeds).atexit = False  # rpc:// drops connections without closing them

    # Queues and bindings.

    def prepare_queue_arguments(self, arguments: dict[str, Any], **options: Any) -> dict[str, Any]:
        return {name: value for name, value in {**arguments, **options}.items() if value is not None}

    def queue_declare(self, queue: str | None = None, passive: bool = False, **options: Any) -> Any:
        queue = queue or f"amq.gen-{uuid.uuid4()}"
        if not passive:
            self._create(queue, self.describe(queue, options))
        try:
            return queue_declare_ok_t(queue, self._queue(queue).stats().ready, 0)
        except QueueNotFound as error:
            raise ChannelError(f"NOT_FOUND - {error}", (50, 10), "Channel.queue_declare", "404") from error

    def _create(self, queue: str, declaration: Declaration) -> None:
        blocking(create_if_missing)(self._queue(queue), declaration.attributes)

    def describe(self, queue: str, options: dict[str, Any]) -> Declaration:
        arguments, exclusive = options.get("arguments") or {}, bool(options.get("exclusive"))
        declaration = self._transport.declared.setdefault(queue, Declaration(TASK_QUEUE, exclusive))
        declaration.max_priority = int(arguments.get("max_priority") or arguments.get("x-max-priority") or 0)
        honoured = {"max_priority", "x-max-priority"}
        if exclusive or arguments.get("expires"):
            declaration.attributes = _temporary_queue(arguments.get("expires"), arguments.get("message_ttl"))
            honoured |= {"expires", "message_ttl"}
        elif options.get("auto_delete") and declaration.attributes is TASK_QUEUE:
            declaration.attributes = AUTO_DELETE_QUEUE
        warn_of_ignored("the arguments of a queue", arguments, honoured)
        return declaration

    def redeclare(self, queue: str) -> None:
        declaration = self._transport.declared.get(queue) or Declaration(TASK_QUEUE)
        self._create(queue, declaration)
        for exchange, key in tuple(declaration.bindings):
            self._exchanges.bind(exchange, self.broker.queue(queue), key)

    def queue_bind(self, queue: str, exchange: str | None = None, routing_key: str = "", **_: Any) -> None:
        if exchange:
            key = binding(self.typeof(exchange).type, routing_key or "")
            self._exchanges.bind(exchange, self.broker.queue(queue), key)
            self._transport.declared.setdefault(queue, Declaration(TASK_QUEUE)).bindings.add((exchange, key))

    def queue_unbind(self, queue: str, exchange: str | None = None, routing_key: str = "", **_: Any) -> None:
        if exchange:
            key = binding(self.typeof(exchange).type, routing_key or "")
            self._exchanges.unbind(exchange, self.broker.queue(queue), key)
            if declaration := self._transport.declared.get(queue):
                declaration.bindings.discard((exchange, key))

    def exchange_delete(self, exchange: str, **_: Any) -> None:
        self._exchanges.delete(exchange)
        self.state.exchanges.pop(exchange, None)

    def queue_delete(self, queue: str, if_unused: bool = False, if_empty: bool = False, **_: Any) -> None:
        with suppress(QueueNotFound):
            if if_empty and ((stats := self._queue(queue).stats()).ready or stats.scheduled or stats.leased):
                return
            self.holdfast.ops.queue_delete(queue=self.broker.queue(queue), force=True)
        self._transport.declared.pop(queue, None)

    def _purge(self, queue: str) -> int:
        """Running tasks keep their leases, and failed jobs stay."""
        states = 1 << MessageState.READY | 1 << MessageState.SCHEDULED
        count, cursor, more = 0, None, True
        with suppress(QueueNotFound):
            while more:
                step = self.holdfast.ops.queue_purge(queue=self.broker.queue(queue), states=states, cursor=cursor)
                count, cursor, more = count + step.count, step.cursor or None, step.more
        return count

    def task_queues(self) -> Iterator[QueueInfo]:
        return task_queues(self.holdfast, self.broker.prefix)

    # Publishing.

    def basic_publish(self, message: Envelope, exchange: str, routing_key: str, **_: Any) -> None:
        if exchange and exchange.endswith(".pidbox") and not exchange.startswith("reply."):
            self._apply_revoke(message)
        self._inplace_augment_message(message, exchange, routing_key)
        body, options, task = _encode(message), self.send_options(message), running_task()
        is_task = "task" in message["headers"]
        if not exchange and (dedup_id := message["properties"].get(DEDUP_ID)):
            options["dedup_id"] = shorten(dedup_id)
        store = partial(self._store, exchange, routing_key or "", body, options, is_task)
        is_control = bool(exchange) and exchange.endswith(".pidbox")
        if self.event_exchange and (is_control or exchange == self.event_exchange):
            try:
                store(RESERVE if is_control else {}, waits_for_room=False)
            except (DiskLow, QueueFull):
                warn_once(f"while the cluster is full, this worker drops its messages for {exchange}")
        elif task and is_task:
            room = overfill_for(task.request, exchange, routing_key, self.worker_queues)
            send_as_worker(task.request, partial(store, room))
        elif task and not exchange and routing_key == task.request.reply_to:  # a result of rpc://
            retry_in_task(partial(store, RESERVE))
        elif self.event_exchange and not task:  # a task's own thread, or the result or errback of a lost task
            send_as_worker(None, partial(store, {}))
        else:
            store(RESERVE if is_control else {})

    def _store(
        self,
        exchange: str,
        routing_key: str,
        body: str,
        options: SendOptions,
        is_task: bool,
        room: Fields,
        waits_for_room: bool = True,
    ) -> None:
        if exchange:
            return self._exchanges.publish(exchange, routing_key, body, options, room, waits_for_room)
        try:
            self._queue(routing_key)._store(body, options, room)
        except QueueNotFound:
            # Anything else is a reply to a client that is gone.
            if is_task or routing_key in self._transport.declared:
                self.redeclare(routing_key)
                self._queue(routing_key)._store(body, options, room)

    def send_options(self, message: Envelope) -> SendOptions:
        """A task's id is no dedup id, because a retry reuses it. Its `expires` is no ttl: the worker records that."""
        headers = message["headers"]
        is_check = headers.get("task") == CHORD_CHECK and CHORD in headers
        # Only the body of a chord should wait behind the backlog.
        rank = 1 if is_check else self._rank(message["properties"])
        options: SendOptions = {"priority": rank} if rank <= 16 else {"rank": rank}
        if "task" in headers and "id" in headers:
            options["key"] = self.broker.key(headers["id"])
            if is_check:
                options["keys"] = [self.broker.key(key) for key in (headers["id"], *headers[CHORD]["keys"])]
                del options["key"]
            options["attributes"] = {"task": shorten(str(headers["task"]))}
            if headers.get("eta"):
                options["deliver_at"] = eta(headers)
        elif "task" not in headers and (expiration := message["properties"].get("expiration")):
            options["ttl"] = timedelta(milliseconds=max(int(expiration), 1))
        return options

    def _rank(self, properties: dict[str, Any]) -> int:
        """Priorities go up to 9, or to the maximum with which the queue was declared."""
        route, declared = properties["delivery_info"], self._transport.declared
        highest = 9
        if exchange := route["exchange"]:
            targets = [one for one in declared.values() if any(exchange == name for name, _ in one.bindings)]
            highest = max([highest] + [target.max_priority for target in targets])
        elif (target := declared.get(route["routing_key"])) and target.max_priority > highest:
            highest = target.max_priority
        try:
            priority = min(max(int(given), 0), highest) if (given := properties.get("priority")) else 0
        except (TypeError, ValueError):
            priority = 0
        return 1 + (priority if self.priority_order == "redis" else highest - priority)

    def _next_delivery_tag(self) -> str:
        """A delivery gets its tag from its receipt."""
        return ""

    def _apply_revoke(self, message: Envelope) -> None:
        if ids := revoked_ids(message):
            queues = [one.name for one in self.task_queues() if one.ready + one.scheduled + one.leased + one.parked]
            revoke(self.holdfast, queues, set(map(self.broker.key, ids)))

    # Consuming.

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetch_count = prefetch_count
        if self._prefetch and not self._transport.inherited:
            self._feeds[-1].io.mailbox.post(partial(self._prefetch.resize, prefetch_count))

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[[Message], object], consumer_tag: str, **_: Any
    ) -> None:
        self._bind_to_consumer(queue, no_ack)
        runner, wake = self._transport.receiver._runner, self._transport.wakeup.set
        engine = runner.thread().engine
        if no_ack:
            feed = Feed(runner, self.broker.queue(queue), Prefetch(engine, NO_ACK_PREFETCH, True), wake)
            feed.share()
        else:
            self._prefetch = self._prefetch or Prefetch(engine, self._prefetch_count, self.takes_turns)
            feed = Feed(runner, self.broker.queue(queue), self._prefetch, wake)
        self._feeds[:] = [other for other in self._feeds if other.running] + [feed]
        self._by_tag[consumer_tag] = consumer = Consumer(self, queue, feed, no_ack, callback)
        self._transport.consumers.insert(0 if no_ack else len(self._transport.consumers), consumer)
        if no_ack:
            _start([feed])
        else:
            self._starting.append(feed)  # not before kombu has named all queues
        wake()

    def _bind_to_consumer(self, queue: str, no_ack: bool) -> None:
        """An auto_delete queue keeps its tasks for the next worker. Replies and broadcasts go with their consumer."""
        declaration = self._transport.declared.get(queue)
        if declaration and declaration.attributes is AUTO_DELETE_QUEUE:
            if no_ack or any(key.startswith("~") for _, key in declaration.bindings):
                declaration.attributes = _temporary_queue(None, None)
                with suppress(QueueNotFound):
                    self._queue(queue).set(force=True, **declaration.attributes)

    def basic_cancel(self, consumer_tag: str) -> None:
        if consumer := self._by_tag.pop(consumer_tag, None):
            self._transport.consumers.remove(consumer)
            self._starting = [feed for feed in self._starting if feed is not consumer.feed]
            consumer.feed.unsubscribe()

    def deliver(self, consumer: Consumer) -> bool:
        """Give the consumer its next message, if there is one."""
        if self._starting:
            feeds, self._starting = self._starting, []
            _start(sorted(feeds, key=lambda one: one.policy.queue) if self.queue_order_strategy == "sorted" else feeds)
        feed = consumer.feed
        if feed.error:
            raise feed.error
        if feed.missing:
            feed.missing = False
            self.redeclare(consumer.queue)
        if (taken := feed.take()) is None:
            return False
        feed, job = taken
        received = BaseMessage(self.holdfast._runner, job.fields)
        message = self._open(received, consumer.no_ack, lambda request: feed.settle(job, verdict(received, request)))
        if message:
            consumer.callback(message)
        return message is not None

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Any:
        """The lease of this message is not renewed."""
        while batch := self._queue(queue).receive():
            if message := self._open(batch[0], no_ack, partial(_settle_now, batch[0])):
                return message
        return None

    def _open(self, received: BaseMessage, no_ack: bool, settle: Settle) -> Any:
        """None if the message is not for the consumer. It is then settled."""
        try:
            message = Message(json.loads(received.body), self, received)
            exchange, routing_key = (str(message.delivery_info.get(name) or "") for name in ("exchange", "routing_key"))
        except MALFORMED as error:
            return settle(Reject(f"this is not a kombu message: {error!r}"))
        if exchange and not self._exchanges.is_routed(exchange, received.queue, routing_key):
            return settle(None)
        if message.revoked and self.on_revoked:
            self.on_revoked(message)
            return settle(None)
        if no_ack:
            settle(None)
        else:
            message.settle, self._unacked[message.delivery_tag] = settle, message
        return message

    def settle(self, delivery_tag: str, request: Exception | None) -> None:
        if message := self._unacked.pop(delivery_tag, None):
            message.settle(request)

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        tags = list(self._unacked) if multiple and delivery_tag in self._unacked else [delivery_tag]
        for tag in tags[: tags.index(delivery_tag) + 1]:
            self.settle(tag, None)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        if message := self._unacked.get(delivery_tag):
            self.settle(delivery_tag, message.rejection(requeue))

    def basic_recover(self, requeue: bool = False) -> None:
        for tag in list(self._unacked):
            self.settle(tag, Later(0))

    def close(self) -> None:
        for consumer_tag in list(self._by_tag):
            self.basic_cancel(consumer_tag)
        if not self._transport.inherited:
            with suppress(HoldfastError):  # the leases will expire
                self.basic_recover()
        _stop(self._feeds)
        for feed in self._feeds:
            feed.join()
        super().close()


def _start(feeds: list[Feed]) -> None:
    feeds[0].io.mailbox.post(partial(feeds[0].prefetch.add, feeds))


def _stop(feeds: list[Feed]) -> None:
    for feed in feeds:
        feed.stop()


def _settle_now(message: BaseMessage, request: Exception | None) -> None:
    kind, entry = verdict(message, request)
    blocking(_settle)(message, kind, 0 if Field.DELAY in entry else None, entry.get(Field.REASON, ""))


def is_broker_of(app: Any) -> bool:
    return issubclass(app.connection_for_write().get_transport_cls(), Transport)


class Transport(virtual.Transport):
    """The transport of `holdfast://` URLs."""

    Channel = Channel
    driver_type = driver_name = "holdfast"
    can_parse_url = True
    implements = virtual.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(["direct", "topic", "fanout"])
    )
    connection_errors = (
        *virtual.Transport.connection_errors,
        AuthFailed,
        *(kind for kind in HoldfastError._by_code.values() if kind.category != "client"),
    )
    channel_errors = (*virtual.Transport.channel_errors, HoldfastError)

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self.consumers: deque[Consumer] = deque()
        self.declared: dict[str, Declaration] = {}
        self._pid = os.getpid()
        self._loop: Any = None

    @property
    def inherited(self) -> bool:
        """This is a forked child, which must leave its parent's messages and queues alone."""
        return os.getpid() != self._pid

    @cached_property
    def wakeup(self) -> Wakeup:
        return Wakeup()

    @cached_property
    def receiver(self) -> Client:
        """Consumers do not use the shared client, because a connection can have only 256 streams."""
        return Client(self.broker.cluster, **self._options)

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        return uri if include_password else mask_login(uri, mask)

    def establish_connection(self) -> Transport:
        self.broker, self._pid = Broker.merge(self.client.alt or [self.client.hostname or ""]), os.getpid()
        given = self.client.transport_options
        honoured = {*KOMBU_OPTIONS, "priority_order"}
        if given.get("queue_order_strategy") in ("round_robin", "priority", "sorted"):
            honoured.add("queue_order_strategy")
        warn_of_ignored("broker_transport_options", given, honoured)
        if self.client.ssl:
            raise ValueError("broker_use_ssl does not apply; use tls=true in the URL, or the HOLDFAST_TLS variables")
        self._options: ClientOptions = {**self.broker.options, **self._take_login(), **client_options(given)}
        self.holdfast = shared_client(self.broker.cluster, self._options)
        probe = Request(Op.QUEUE_LIST, {Field.PREFIX: self.broker.prefix, Field.LIMIT: 1})
        probe.timeout = self.client.connect_timeout
        if isinstance(outcome := self.holdfast._runner.call(probe), HoldfastError):  # no cluster, or no login
            forget_clients()
            raise outcome
        super().establish_connection()
        return self

    def _take_login(self) -> ClientOptions:
        """Move it from the URL to kombu's own fields, because `celery inspect stats` shows the URL to anybody."""
        connection, given = self.client, self.broker.options
        if secret := given.get("password") or given.get("token"):
            connection.userid, connection.password = given.get("user"), secret
            connection.hostname = without_login(connection.hostname)
        return login(connection.userid, connection.password)

    def close_connection(self, connection: object) -> None:
        if self._loop and not self.inherited:
            self.unregister_from_event_loop(connection, self._loop)
        super().close_connection(connection)
        with suppress(HoldfastError):  # the cluster deletes unused ones too
            for queue, declaration in self.declared.items():
                if declaration.exclusive and not self.inherited:
                    self.holdfast.ops.queue_delete(queue=self.broker.queue(queue), force=True)
        self.declared.clear()
        if receiver := self.__dict__.pop("receiver", None):
            receiver.close()

    def register_with_event_loop(self, connection: object, loop: Any) -> None:
        self._loop = loop
        loop.add_reader(self.wakeup.fd, self._deliver_one)

    def unregister_from_event_loop(self, connection: object, loop: Any) -> None:
        self._loop = None
        loop.remove(self.wakeup.fd)

    def drain_events(self, connection: object, timeout: float | None = None) -> None:
        deadline = None if timeout is None else time.monotonic() + timeout
        while not self._deliver_one():
            if deadline is not None and time.monotonic() >= deadline:
                raise TimeoutError
            self.wakeup.wait(None if deadline is None else deadline - time.monotonic())

    def _deliver_one(self) -> bool:
        """Only one, so that Celery's loop sends its acks between the tasks of the solo pool."""
        for consumer in tuple(self.consumers):
            if consumer.channel.takes_turns:
                self.consumers.rotate(-1)
            if consumer.channel.deliver(consumer):
                return True
        self.wakeup.clear()
        if any(consumer.feed.has_news for consumer in self.consumers):
            self.wakeup.set()
        return False
