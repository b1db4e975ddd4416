# mypy: disable-error-code="import-not-found,import-untyped"
"""Applies Celery's `revoke` to the stored tasks, so that it holds even if no worker hears the broadcast."""

import json
import logging
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from kombu import serialization
from kombu.exceptions import DecodeError
from kombu.utils.functional import maybe_list

from .._sync import Client
from ..errors import InFlight, MessageNotFound, QueueNotFound
from ..records import Message, MessageState, ModifyKind

LONG_AGO = "1970-01-01T00:00:00+00:00"


def revoked_ids(broadcast: dict[str, Any]) -> list[object]:
    """The tasks that a control command revokes on all workers. This process has encoded it, with `task_serializer`."""
    try:
        command = serialization.loads(
            broadcast["body"], broadcast["content-type"], broadcast["content-encoding"], force=True
        )
    except DecodeError as error:  # the auth serializer needs the sender's own certificate
        logging.getLogger("holdfast").warning("cannot read a control command, so no stored task is revoked: %s", error)
        return []
    if command.get("method") != "revoke" or command.get("destination") or command.get("pattern"):
        return []
    return list(maybe_list(command["arguments"].get("task_id")) or ())


def revoke(client: Client, queue: str, key: str) -> None:
    """This also removes a leased task, because its worker may be dead or shutting down."""
    for message in _find(client, queue, key):
        notice = _expired_copy(message)
        if notice and message.state == MessageState.LEASED:
            continue  # its worker reports it, and a chord must not count it twice
        with suppress(MessageNotFound, InFlight, QueueNotFound):
            client.ops.modify(
                queue=queue,
                kind=ModifyKind.CANCEL,
                id=message.id,
                include_ready=True,
                include_returned=True,
                revoke=not notice,
            )
            if notice:
                client.queue(queue).send(notice, attributes=message.attributes, priority=1, delay=0)


def _find(client: Client, queue: str, key: str) -> Iterator[Message]:
    cursor = None
    with suppress(MessageNotFound, QueueNotFound):
        while cursor != b"":
            page = client.ops.get(queue=queue, key=key, cursor=cursor)
            yield from (message for message in page.messages if message.state != MessageState.ACKED)
            cursor = page.cursor


def _expired_copy(message: Message) -> str | None:
    """A chord waits for each member of its group. A worker reports this copy as revoked, and does not run it."""
    with suppress(KeyError, TypeError, ValueError):
        envelope = json.loads(message.body)
        if envelope["headers"]["group"]:
            envelope["headers"].update(expires=LONG_AGO, eta=None)
            return json.dumps(envelope)
    return None
