"""A queue as a key-value store for the results of tasks.

A value is a message whose key and dedup id are its name, so a later one replaces it. It stays scheduled for its whole
life, and expires when it becomes due. So it never counts as waiting for a consumer.
"""

from collections.abc import Iterable
from contextlib import suppress
from datetime import timedelta

from ._core.call import Outcome, Request
from ._error import HoldfastError
from ._outgoing import SendOptions
from ._spec import Field, Limit, Op
from ._sync import Client
from ._values import Fields
from .errors import MessageNotFound, QueueNotFound
from .records import QueueAttributes

LONGEST_DELAY = timedelta(milliseconds=Limit.DELAY_HARD_MS)
LARGEST_LIMITS: QueueAttributes = {"max_message_bytes": 4 << 20, "max_delay": LONGEST_DELAY}


def found(outcome: Outcome) -> list[Fields]:
    """The messages that a GET returned."""
    if isinstance(outcome, MessageNotFound | QueueNotFound):
        return []
    if isinstance(outcome, HoldfastError):
        raise outcome
    return list(outcome.fields.get(Field.MESSAGES, ()))


class ResultStore:
    """The console and deploy/monitoring/alerts.yml recognize the queue by its name."""

    def __init__(self, client: Client, prefix: str, framework: str) -> None:
        self.name = f"{prefix}results/{framework}"
        self._client, self._queue = client, client.queue(self.name)

    def put(self, key: str, value: bytes | str, seconds: float | None, waits_for_room: bool = True) -> None:
        """Without `seconds`, it is kept for as long as the cluster allows."""
        life = min(timedelta(seconds=seconds), LONGEST_DELAY) if seconds and seconds > 0 else LONGEST_DELAY
        options: SendOptions = {"key": key, "dedup_id": key, "delay": life, "ttl": 0.001}
        try:
            self._queue._store(value, options, waits_for_room)
        except QueueNotFound:
            attributes: QueueAttributes = {**LARGEST_LIMITS, "dedup_mode": "replace", "on_expire": "delete"}
            self._queue.ensure(**attributes)
            self._queue._store(value, options, waits_for_room)

    def get(self, keys: Iterable[str]) -> list[bytes | None]:
        requests = [Request(Op.GET, {Field.QUEUE: self.name, Field.KEY: key}) for key in keys]
        return [one[-1].get(Field.BODY) if one else None for one in map(found, self._client._runner.call_all(requests))]

    def delete(self, key: str) -> None:
        with suppress(MessageNotFound, QueueNotFound):
            self._queue.cancel(key=key, include_ready=True)
