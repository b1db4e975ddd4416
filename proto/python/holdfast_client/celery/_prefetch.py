"""One prefetch limit for all queues of a channel. Everything here runs on the engine's thread.

Each stream has its own credit, so only a channel with one queue uses a stream. Several queues are read by receives that
name them in order of preference. If one receive cannot name them all, the parts are tried in turn, and wait together
only when all are empty. The receive for the places that a settle frees is sent right behind that settle, so that the
two share a commit.
"""

import logging
import os
from collections.abc import Sequence
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING

from .._core.call import Call, Outcome, Reply, Request, backoff, ignore
from .._core.engine import Engine
from .._core.job import Job
from .._core.worker import Worker
from .._error import HoldfastError
from .._spec import Field, Limit, Op
from .._values import Fields
from ..errors import QueueNotFound

if TYPE_CHECKING:
    from ._feed import Feed

RECEIVE_QUEUES = 8  # the limit of a receive
WAIT_MS = 20_000
UNLIMITED = 65_535  # for kombu's 0; the largest count of AMQP


class Prefetch:
    def __init__(self, engine: Engine, limit: int, take_turns: bool) -> None:
        self._engine, self._dispatcher = engine, engine.dispatcher
        self._limit, self._take_turns = limit, take_turns
        self._feeds: list[Feed] = []  # in order of preference
        self._leaving: list[Feed] = []  # they stop when no receive can bring them a message
        self._calls: dict[bytes, Call] = {}  # by attempt
        self._empty_parts = self._failures = 0
        self._pausing = False

    def add(self, feeds: list["Feed"]) -> None:
        self._feeds += (feed for feed in feeds if feed.running)
        self._withdraw()
        for feed in self._feeds:
            feed.worker._subscription.interrupt()
            feed.worker.start(feed.report_missing)
        self.refill()

    def remove(self, feed: "Feed") -> None:
        if feed in self._feeds:
            self._feeds.remove(feed)
        self._leaving.append(feed)
        self._withdraw()
        self.resize(self._limit)

    def resize(self, limit: int) -> None:
        self._limit = limit
        for feed in self._feeds:
            feed.worker.advance()
        self.refill()

    def credit(self, feed: "Feed", freed: int) -> int:
        return min(self._room() + freed, Limit.CREDIT) if self._feeds == [feed] else 0

    def follow_settle(self, places: int) -> None:
        """A settle that frees `places` is about to be sent. If it fails, `_deliver` releases what does not fit."""
        if places and len(self._feeds) > 1:
            self._dispatcher.host.soon(partial(self.refill, places))

    def refill(self, freed: int = 0) -> None:
        while self._leaving and not self._calls:
            self._leaving.pop().worker.stop()
        if len(self._feeds) < 2 or self._calls or self._pausing or (room := self._room() + freed) <= 0:
            return
        parts = [self._feeds[at : at + RECEIVE_QUEUES] for at in range(0, len(self._feeds), RECEIVE_QUEUES)]
        wait = WAIT_MS if len(parts) == 1 or self._empty_parts >= len(parts) else 0
        for part in parts if wait else [parts[self._empty_parts]]:
            feeds, attempt = {feed.policy.queue: feed for feed in part}, os.urandom(16)
            fields = {Field.QUEUES: list(feeds), Field.MAX: min(room, Limit.BATCH), Field.WAIT: wait}
            request = Request(Op.RECEIVE, {**fields, Field.ATTEMPT: attempt})
            done = partial(self._answered, attempt, feeds, bool(wait))
            self._calls[attempt] = Call(request, done, self._dispatcher.deadline() + request.wait())
            self._dispatcher.start(self._calls[attempt])

    def _room(self) -> int:
        return (self._limit or UNLIMITED) - sum(len(feed.worker._jobs) for feed in self._feeds)

    def _withdraw(self) -> None:
        """End the waits. Their responses may still have messages."""
        for call in self._calls.values():
            if call.link and call.request.fields[Field.WAIT]:
                call.link.send(Request(Op.RECEIVE_WITHDRAW, {Field.REQUEST_ID: call.request_id}), ignore)
            call.request.fields[Field.WAIT], call.deadline = 0, min(call.deadline, self._dispatcher.deadline())

    def _answered(self, attempt: bytes, feeds: dict[str, "Feed"], waited: bool, outcome: Outcome) -> None:
        if isinstance(outcome, HoldfastError):
            self._failed(list(feeds.values()), outcome)
        elif outcome.fields.get(Field.MESSAGES):
            self._deliver(feeds, outcome)
        elif not waited:
            self._empty_parts += 1
        del self._calls[attempt]
        self._withdraw()
        self.refill()

    def _deliver(self, feeds: dict[str, "Feed"], reply: Reply) -> None:
        self._empty_parts = self._failures = 0
        messages, room = reply.fields[Field.MESSAGES], max(self._room(), 0)
        self._engine.release(Reply({Field.MESSAGES: messages[room:]}, repeated=reply.repeated))
        for queue, batch in groupby(messages[:room], lambda message: message[Field.QUEUE]):
            feeds[queue].worker.deliver(list(batch), reply)
            if self._take_turns and feeds[queue] in self._feeds:
                self._feeds.remove(feeds[queue])
                self._feeds.append(feeds[queue])

    def _failed(self, feeds: list["Feed"], error: HoldfastError) -> None:
        def resume() -> None:
            self._pausing = False
            self.refill()

        names = ", ".join(feed.policy.queue for feed in feeds)
        logging.getLogger("holdfast").warning("cannot receive from %s, trying again: %s", names, error)
        for feed in feeds if isinstance(error, QueueNotFound) else ():
            feed.report_missing()
        self._dispatcher.host.after(backoff(self._failures, error), resume)
        self._pausing, self._failures = True, self._failures + 1


class PrefetchWorker(Worker):
    """A worker whose room is that of its channel."""

    def __init__(self, feed: "Feed") -> None:
        super().__init__(feed.io.engine, feed.policy, feed)
        self._feed = feed

    def room(self, freed: int = 0) -> int:
        return self._feed.prefetch.credit(self._feed, freed)

    def has_prefetched(self) -> bool:
        return False  # Only Celery knows whether a slot is idle.

    def offer_credit(self, settle: Fields, jobs: Sequence[Job | None]) -> int:
        self._feed.prefetch.follow_settle(sum(1 for job in jobs if job))
        return super().offer_credit(settle, jobs)

    def advance(self) -> None:
        super().advance()
        self._feed.prefetch.refill()
