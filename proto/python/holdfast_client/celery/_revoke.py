# mypy: disable-error-code="import-not-found,import-untyped"
"""Applies Celery's `revoke` to the stored tasks, so that it holds even if no worker hears the broadcast."""

import json
import logging
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from kombu import serialization
from kombu.exceptions import DecodeError
from kombu.utils.functional import maybe_list

from .._core.call import Reply, Request
from .._error import HoldfastError
from .._outgoing import entry
from .._results import find_all
from .._spec import Field, Op
from .._sync import Client
from .._values import Fields, pack
from ..errors import InFlight, MessageNotFound, QueueNotFound
from ..records import MessageState, ModifyKind
from ._envelope import MALFORMED, REVOKED

LONG_AGO = "1970-01-01T00:00:00+00:00"
WAITING = MessageState.READY, MessageState.SCHEDULED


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


def revoke(client: Client, queues: Iterable[str], keys: set[str]) -> None:
    """This also removes a leased task, because its worker may be dead or shutting down. A live one reports it."""
    requests = [Request(Op.GET, {Field.QUEUE: queue, Field.KEY: key}) for queue in queues for key in keys]
    messages = [message for _, message in find_all(client, requests)]
    outcomes = client._runner.call_all(list(map(_cancel, messages)))
    notices = []
    for message, outcome in zip(messages, outcomes, strict=True):
        if isinstance(outcome, Reply) and outcome.fields.get(Field.STATE_BEFORE, message[Field.STATE]) in WAITING:
            with suppress(*MALFORMED):
                notices.append(_notice(message))
    for sent in client._runner.call_all(notices):
        if isinstance(result := sent.fields[Field.RESULTS][0] if isinstance(sent, Reply) else sent, HoldfastError):
            logging.getLogger("holdfast").warning("a revoked task is removed, but no worker will report it: %s", result)
    for outcome in outcomes:
        if isinstance(outcome, HoldfastError) and not isinstance(outcome, MessageNotFound | InFlight | QueueNotFound):
            raise outcome


def _cancel(message: Fields) -> Request:
    """A leased member of a group stays, because its chord waits until some worker reports it."""
    fields = {Field.QUEUE: message[Field.QUEUE], Field.KIND: ModifyKind.CANCEL, Field.ID: message[Field.ID]}
    fields |= dict.fromkeys((Field.INCLUDE_READY, Field.INCLUDE_RETURNED, Field.REVOKE), True)
    with suppress(*MALFORMED):
        fields[Field.REVOKE] = not json.loads(message[Field.BODY])["headers"]["group"]
    return Request(Op.MODIFY, fields)


def _notice(message: Fields) -> Request:
    """Sends a copy that a worker only reports as revoked."""
    envelope = json.loads(message[Field.BODY])
    envelope["headers"].update(expires=LONG_AGO, eta=None)
    attributes = {**message.get(Field.ATTRIBUTES, {}), "revoked": True}
    copy = entry(json.dumps({**envelope, REVOKED: True}), {"attributes": attributes, "priority": 1, "delay": 0})
    return Request(Op.SEND, {Field.QUEUE: message[Field.QUEUE]}, [pack(copy)])
