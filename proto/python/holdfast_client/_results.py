"""A queue as a key-value store for the results of tasks.

A value is a message whose key and dedup id are its name, so a later one replaces it. It stays scheduled for its whole
life, and expires when it becomes due. So it never counts as waiting for a consumer.
"""

from collections.abc import Iterable, Iterator, Mapping
from datetime import timedelta
from functools import partial

from ._calls import create_if_missing, produce
from ._core.call import Outcome, Reply, Request
from ._error import HoldfastError
from ._outgoing import entry
from ._plan import blocking
from ._spec import Field, Limit, Op
from ._sync import Client
from ._values import Fields
from .errors import MessageNotFound, QueueNotFound
from .records import MessageState, ModifyKind, QueueAttributes

LONGEST_DELAY = timedelta(milliseconds=Limit.DELAY_HARD_MS)
LARGEST_LIMITS: QueueAttributes = {"max_message_bytes": 4 << 20, "max_delay": LONGEST_DELAY}


def found(outcome: Outcome) -> list[Fields]:
    """The messages that a GET returned."""
    if isinstance(outcome, MessageNotFound | QueueNotFound):
        return []
    if isinstance(outcome, HoldfastError):
        raise outcome
    return list(outcome.fields.get(Field.MESSAGES, ()))


def find_all(client: Client, requests: list[Request]) -> Iterator[tuple[str, Fields]]:
    """The unacked messages on all pages of these GETs, each with the key that found it."""
    while requests:
        answered, requests = zip(requests, client._runner.call_all(requests), strict=True), []
        for request, outcome in answered:
            key = request.fields[Field.KEY]
            yield from ((key, message) for message in found(outcome) if message[Field.STATE] != MessageState.ACKED)
            if isinstance(outcome, Reply) and (cursor := outcome.fields.get(Field.CURSOR)):
                requests.append(Request(Op.GET, {**request.fields, Field.CURSOR: cursor}))


class ResultStore:
    """The console and deploy/monitoring/alerts.yml recognize the queue by its name."""

    uses_reserve = False
    """A Celery worker sets this for its process, so that it can finish its tasks in a full cluster."""

    def __init__(self, client: Client, prefix: str, framework: str) -> None:
        self.name = f"{prefix}results/{framework}"
        self._client, self._queue = client, client.queue(self.name)

    def put(self, key: str, value: bytes | str, seconds: float | None, dedup_id: str = "") -> None:
        """Without `seconds`, it is kept for as long as the cluster allows. Another `dedup_id` adds a version."""
        self.put_all({dedup_id or key: [key]}, value, seconds)

    def put_all(self, keys: Mapping[str, list[str]], value: bytes | str, seconds: float | None) -> None:
        """Store the value once for each dedup id in `keys`, with the keys that it maps to."""
        life = min(timedelta(seconds=seconds), LONGEST_DELAY) if seconds and seconds > 0 else LONGEST_DELAY
        entries = [
            entry(value, {"keys": some, "dedup_id": name, "delay": life, "ttl": 0.001}) for name, some in keys.items()
        ]
        fields: Fields = {Field.QUEUE: self.name}
        if self.uses_reserve:
            fields[Field.RESERVE] = True
        send = partial(blocking(produce), self._queue, Op.SEND, fields, entries)
        try:
            if entries:
                send()
        except QueueNotFound:
            attributes: QueueAttributes = {**LARGEST_LIMITS, "dedup_mode": "replace", "on_expire": "delete"}
            blocking(create_if_missing)(self._queue, attributes)
            send()

    def has(self, key: str) -> bool:
        """This reads at most one of the key's values."""
        request = Request(Op.GET, {Field.QUEUE: self.name, Field.KEY: key, Field.LIMIT: 1})
        return any(find_all(self._client, [request]))

    def versions(self, keys: Iterable[str]) -> dict[str, list[bytes]]:
        """The values of each key that has any, latest first. An undone purge can store an old value after a new one."""
        requests = [Request(Op.GET, {Field.QUEUE: self.name, Field.KEY: key}) for key in keys]
        values: dict[str, list[bytes]] = {}
        pairs = sorted(find_all(self._client, requests), key=lambda pair: pair[1].get(Field.NEXT_VISIBLE_AT, 0))
        for key, one in reversed(pairs):
            values.setdefault(key, []).append(one.get(Field.BODY, b""))
        return values

    def delete(self, keys: Iterable[str]) -> None:
        fields = {Field.QUEUE: self.name, Field.KIND: ModifyKind.CANCEL, Field.INCLUDE_READY: True}
        for outcome in self._client._runner.call_all([Request(Op.MODIFY, {**fields, Field.KEY: key}) for key in keys]):
            if isinstance(outcome, HoldfastError) and not isinstance(outcome, MessageNotFound | QueueNotFound):
                raise outcome
