"""A stream of messages from one queue, which continues across failovers and errors.

The stream also reports cancelled jobs. So a consumer without room subscribes too, with no credit.

Credit goes to the node in a CREDIT request, or as an offer in a settle. An offer counts only when the settle's response
reports it, which happens before any message uses it. The next stream begins only when no offer is open, so that it has
the credit to get a lost delivery again.

A stop needs the leader to confirm the end of the stream. If the stream is lost instead, one more without credit makes
the leader release what was on its way.
"""

import logging
import os
from collections.abc import Callable
from typing import Protocol

from .._error import HoldfastError
from .._spec import Field, Op
from .._values import Fields
from ..errors import NotLeader, QueueNotFound, Timeout
from .call import Call, Outcome, Reply, Request, backoff, ignore
from .dispatcher import Dispatcher
from .host import Timer
from .link import Lost

log = logging.getLogger("holdfast")

STOP_RETRY = 0.05  # seconds between the attempts to end a lost stream


class Consumer(Protocol):
    def room(self, freed: int = 0) -> int:
        """How many more messages it can hold, once `freed` of its places have become free."""

    def deliver(self, messages: list[Fields], reply: Reply) -> None:
        """Take messages, which use up room."""

    def cancelled(self, ids: set[bytes]) -> None:
        """These messages were cancelled. Other consumers may hold some of them."""

    def subscribed(self) -> None:
        """Cancels are reported from now on, but earlier ones were missed."""

    def advance(self) -> None:
        """The stream has ended after `interrupt`."""

    def keeps_trying(self) -> bool:
        """Whether its stop is still waiting for jobs, so that there is time to wait for the cluster too."""

    def fail(self, error: HoldfastError) -> None:
        """The first attempt to subscribe failed for a lasting reason. There is no other."""


class Subscription:
    def __init__(self, dispatcher: Dispatcher, fields: Fields, consumer: Consumer) -> None:
        self._dispatcher, self._fields, self._consumer = dispatcher, fields, consumer
        self._call: Call | None = None
        self._timer: Timer | None = None
        self._on_end: Callable[[], None] | None = None
        self._confirmed = self._ever_confirmed = self._ending = False
        self.rate_limited = True
        """What the latest reply said. Until the first, the queue may have a rate limit."""
        self.on_missing: Callable[[], None] | None = None
        """Runs before each retry that is due to a deleted queue."""
        self._credit = 0  # given and not yet seen to be used
        self._offered = 0  # credit in settles that have no response yet
        self._unconfirmed = False  # a stream has ended without the leader's word that nothing was lost
        self._stop_by = 0.0
        self._failures = 0
        self._listens = bool(fields.get(Field.REPORT_CANCELS))
        # Each delivery is an attempt. Subscribing with the first unseen one brings back what was lost on the way.
        self._attempt_prefix, self._attempt = os.urandom(8), 1

    @property
    def quiet(self) -> bool:
        """No message can arrive."""
        return self._credit <= 0 and not self._offered and not self._ending

    def refill(self) -> None:
        """Give credit for all of the consumer's room, subscribing first if necessary."""
        more = max(self._consumer.room() - self._credit, 0)
        if self._on_end or self._timer or not more and (self._call or not self._listens):
            return
        if self._call is None and not self._offered:
            self._subscribe(more, self._dispatcher.deadline())
        elif self._confirmed:
            self._credit += more
            self._tell(Op.CREDIT, {Field.CREDIT: more})

    def offer(self, settle: Fields, places: int) -> int:
        """Add credit to the fields of a settle that frees `places`. Pass the result to `close_offer` unless it is 0."""
        credit = min(places, self._consumer.room(places) - self._credit)
        if credit <= 0 or not self._confirmed or self._ending:
            return 0
        self._offered += credit
        settle[Field.STREAM], settle[Field.CREDIT] = self._attempt_prefix, credit
        return credit

    def close_offer(self, offered: int, outcome: Outcome) -> None:
        """Call this when the consumer has dropped the settled messages, and before the next `refill`."""
        self._offered -= offered
        if isinstance(outcome, Reply):
            self._credit += outcome.fields.get(Field.CREDIT, 0)
        elif outcome.category == "unknown":
            self._end_stream()  # The node may have added the credit, so only a new stream has a known amount.

    def stop(self, on_end: Callable[[], None]) -> None:
        """End the stream. Messages may still be delivered until `on_end` runs."""
        self._on_end, self._stop_by = on_end, self._dispatcher.deadline()
        if self._timer and not self._ending:
            self._timer.cancel()
        self._end_stream()
        if not self._ending:
            self._resume()

    def interrupt(self) -> None:
        """Take back the unused credit. A later `refill` subscribes again."""
        if self._credit > 0 or self._offered:
            self._end_stream()

    def _subscribe(self, credit: int, deadline: float) -> None:
        self._credit = credit
        attempt = self._attempt_prefix + self._attempt.to_bytes(8)
        request = Request(Op.SUBSCRIBE, {**self._fields, Field.CREDIT: credit, Field.ATTEMPT: attempt})
        self._call = Call(request, self._ended, deadline, on_more=self._pushed)
        self._dispatcher.start(self._call)

    def _end_stream(self) -> None:
        call = self._call
        if call is None or self._ending:
            return
        if call.link is None:
            self._call, self._credit = None, 0
            return self._dispatcher.abandon(call)
        self._ending = True
        if self._confirmed:
            self._tell(Op.UNSUBSCRIBE, {})
        link = call.link
        self._timer = self._dispatcher.host.after(self._dispatcher.timeout, lambda: link.fail(Timeout("no response")))

    def _tell(self, op: int, fields: Fields) -> None:
        if self._call and self._call.link:
            self._call.link.send(Request(op, {Field.SUBSCRIPTION: self._call.request_id, **fields}), ignore)

    def _pushed(self, reply: Reply) -> None:
        first, self._confirmed, self._ever_confirmed, self._failures = not self._confirmed, True, True, 0
        self.rate_limited = bool(reply.fields.get(Field.RATE_LIMITED))
        if first and self._ending:
            self._tell(Op.UNSUBSCRIBE, {})
        elif first and self._on_end:
            self._end_stream()
        if first and self._listens:
            self._consumer.subscribed()
        if messages := reply.fields.get(Field.MESSAGES):
            self._attempt += 1
            self._credit -= len(messages)
            self._consumer.deliver(messages, reply)
        if cancelled := reply.fields.get(Field.CANCELLED):
            self._consumer.cancelled({job[Field.ID] for job in cancelled})
        self.refill()

    def _ended(self, outcome: Outcome) -> None:
        was_confirmed = self._confirmed
        if isinstance(outcome, Reply) or outcome.category == "client" or self._dispatcher.closed:
            self._unconfirmed = False
        elif self._call and self._call.request_id:
            self._unconfirmed = True
        self._call, self._confirmed, self._credit = None, False, 0
        if self._ending:
            if self._timer:
                self._timer.cancel()
            self._timer, self._ending = None, False
            if isinstance(outcome, Reply):  # nothing was lost, and the node has released what it had not sent
                self._attempt_prefix = os.urandom(8)
            if not self._on_end:
                return self._consumer.advance()
        pause = 0.0
        if self._on_end:
            pause = STOP_RETRY if self._unconfirmed else 0
        elif isinstance(outcome, HoldfastError) and not isinstance(outcome, Lost | NotLeader):
            if outcome.category in ("client", "fatal") and not self._ever_confirmed:
                return self._consumer.fail(outcome)
            if isinstance(outcome, QueueNotFound) and self.on_missing:
                self.on_missing()
            if not was_confirmed:
                log.warning("cannot receive from %s, trying again: %s", self._fields[Field.QUEUE], outcome)
                pause, self._failures = backoff(self._failures, outcome), self._failures + 1
        self._timer = self._dispatcher.host.after(pause, self._resume)

    def _resume(self) -> None:
        self._timer, now = None, self._dispatcher.now()
        if not self._on_end:
            self.refill()
        elif self._unconfirmed and (now < self._stop_by or self._consumer.keeps_trying()):
            self._subscribe(0, self._stop_by if now < self._stop_by else self._dispatcher.deadline())
        else:
            self._on_end()
