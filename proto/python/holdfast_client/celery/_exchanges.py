"""Exchanges as topics, and bindings as subscriptions, so that all processes see them.

An exchange has as many numbered topics as its queues need. A subscription lists its bindings in labels: `=KEY` for an
exact routing key, and `~PATTERN` for one with wildcards. A tag filter has no wildcards, so a queue with a pattern gets
every message, and its consumers drop those that match no binding.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress

from .._calls import produce
from .._error import HoldfastError
from .._outgoing import SendOptions, entry
from .._plan import blocking
from .._spec import Field, Op
from .._sync import Client
from .._values import Fields
from ..errors import NotFound
from ..records import TopicInfo
from ._names import Broker, digest, tag

SUBSCRIBERS = 256  # a topic allows this many with a filter
LABEL = "kombu."


def binding(exchange_type: str, routing_key: str) -> str:
    if exchange_type == "fanout":
        return "~#"
    return ("~" if exchange_type == "topic" and {"*", "#"} & set(routing_key.split(".")) else "=") + routing_key


def _words_match(pattern: Sequence[str], words: Sequence[str]) -> bool:
    """As in AMQP, `*` is one word, and `#` is any number of words."""
    if not pattern:
        return not words
    if pattern[0] == "#":
        return any(_words_match(pattern[1:], words[skip:]) for skip in range(len(words) + 1))
    return bool(words) and pattern[0] in ("*", words[0]) and _words_match(pattern[1:], words[1:])


def _matches(bindings: Iterable[str], routing_key: str) -> bool:
    words = routing_key.split(".")
    return any(_words_match(b[1:].split("."), words) if b[0] == "~" else b[1:] == routing_key for b in bindings)


def _filter(bindings: set[str]) -> str:
    return "*" if any(b[0] == "~" for b in bindings) else " || ".join(sorted(tag(b[1:]) for b in bindings))


class Exchanges:
    """Its methods take kombu's name of an exchange, and the cluster's name of a queue."""

    def __init__(self, client: Client, broker: Broker) -> None:
        self._client, self._broker = client, broker
        self._known: dict[tuple[str, str], set[str]] = {}

    def publish(
        self, exchange: str, routing_key: str, body: str, options: SendOptions, room: Fields, waits_for_room: bool
    ) -> None:
        """Nothing is written if no queue is bound, which is usual for the workers' heartbeats."""
        options = {**options, "tag": tag(routing_key)}
        for topic in self._topics(exchange):
            if topic.subscribers:
                target, entries = self._client.topic(topic.name), [entry(body, options)]
                fields = {Field.TOPIC: topic.name, Field.FORCE: True, **room}  # The last listener may just have left.
                blocking(produce)(target, Op.PUBLISH, fields, entries, waits_for_room)

    def bind(self, exchange: str, queue: str, new: str) -> None:
        # Read again after each change, because another process may have replaced the filter at the same time.
        while True:
            topic, bindings, current = self._subscription(exchange, queue)
            if new in bindings and current.replace(" ", "") == _filter(bindings).replace(" ", ""):
                return
            target = topic or self._topic_with_room(exchange)
            labels = {LABEL + digest(new): new}
            try:
                self._client.ops.topic_subscribe(
                    topic=target, queue=queue, filter=_filter(bindings | {new}), labels=labels, reserve=True, force=True
                )
            except HoldfastError:
                if topic or self._topic_with_room(exchange) == target:  # otherwise others have just filled it
                    raise

    def unbind(self, exchange: str, queue: str, old: str) -> None:
        topic, bindings, _ = self._subscription(exchange, queue)
        if topic and old in bindings:
            bindings.remove(old)
            if bindings:
                labels = {LABEL + digest(old): None}
                self._client.ops.topic_subscribe(
                    topic=topic, queue=queue, filter=_filter(bindings), labels=labels, force=True
                )
            else:
                with suppress(NotFound):
                    self._client.ops.topic_unsubscribe(topic=topic, queue=queue)

    def delete(self, exchange: str) -> None:
        for topic in self._topics(exchange):
            self._client.ops.topic_delete(topic=topic.name, force=True)

    def is_routed(self, exchange: str, queue: str, routing_key: str) -> bool:
        """Before it says no, this asks the cluster: a newer worker may have added a binding."""
        if _matches(self._known.get((exchange, queue), ()), routing_key):
            return True
        _, bindings, current = self._subscription(exchange, queue)
        return current != "*" or not bindings or _matches(bindings, routing_key)

    def _topics(self, exchange: str) -> list[TopicInfo]:
        return self._client.ops.topic_list(prefix=self._broker.topics(exchange), limit=1000).topics

    def _topic_with_room(self, exchange: str) -> str:
        taken = {topic.name: topic.subscribers for topic in self._topics(exchange)}
        names = (f"{self._broker.topics(exchange)}{number}" for number in range(len(taken) + 1))
        name = next(name for name in names if taken.get(name, 0) < SUBSCRIBERS)
        if name not in taken:
            self._client.ops.topic_create(topic=name, reserve=True)
        return name

    def _subscription(self, exchange: str, queue: str) -> tuple[str | None, set[str], str]:
        """The queue's topic, bindings and tag filter."""
        for topic in self._topics(exchange):
            for found in self._client.ops.topic_show(topic=topic.name, limit=0).topics[0].subscriptions:
                if found.queue == queue:
                    bindings = {value for name, value in found.labels.items() if name.startswith(LABEL)}
                    self._known[exchange, queue] = bindings
                    return topic.name, bindings, found.filter or "*"
        return None, set(), ""
