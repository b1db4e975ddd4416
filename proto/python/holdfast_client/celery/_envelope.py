# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""A received message. Its body is kombu's usual JSON envelope."""

import sys
import uuid
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

from kombu.transport import virtual

from .. import records
from .._message import BaseMessage
from .._spec import Field
from .._verdict import Reject, Retry, _reason
from ..records import AckMeaning, SettleKind

Envelope = dict[str, Any]
Settle = Callable[[Exception | None], None]
"""Acks a message, or applies a `Retry` or `Reject`."""

MALFORMED = (AttributeError, KeyError, TypeError, ValueError)
RECURRING = "holdfast_recurring"
"""Marks the envelope of a recurring rule. Its value has the task's `expires` in seconds."""
REVOKED = "holdfast_revoked"
"""Marks the copy of a revoked task, which a worker only reports."""
DEDUP_ID = "holdfast_dedup_id"
"""A property of the tasks that a running task sends."""
CHORD_CHECK = "celery.chord_unlock"
CHORD = "holdfast_chord"
"""A header of a chord's check, with further keys for its message and the time at which the chord started."""
UNFINISHED = " [task did not finish]"
"""Ends the error of a task for which Celery has recorded no result."""


def eta(headers: dict[str, Any]) -> datetime | None:
    """Like Celery, this takes a time without a zone for UTC. The worker reports an invalid one."""
    try:
        time = datetime.fromisoformat(headers["eta"]) if "task" in headers and headers.get("eta") else None
    except (TypeError, ValueError):
        return None
    return time.replace(tzinfo=UTC) if time and time.tzinfo is None else time


class NoSuccess(Reject):
    """Acks the message, but its job's status does not become `done`."""

    def __init__(self, meaning: AckMeaning, error: str) -> None:
        super().__init__(error)
        self._verdict = SettleKind.ACK, {Field.MEANS: meaning, **({Field.LAST_ERROR: _reason(error)} if error else {})}


class Message(virtual.Message):
    settle: Settle
    error = ""
    """Why its task failed."""
    reported = False
    """Celery has recorded that failure, even if it requeues the task."""
    meaning: AckMeaning | None = AckMeaning.UNREPORTED
    """What a worker's ack says about its task. None means that it has succeeded."""

    def __init__(self, envelope: Envelope, channel: Any, received: BaseMessage | records.Message) -> None:
        headers, properties = envelope.get("headers") or {}, envelope["properties"]
        properties.pop(DEDUP_ID, None)  # or a copy that the consumer publishes would be dropped
        properties["delivery_tag"] = received.receipt.hex()
        properties["delivery_info"]["redelivered"] = received.deliveries > 1
        if (rule := envelope.get(RECURRING)) is not None:
            headers["id"] = headers["root_id"] = properties["correlation_id"] = str(uuid.UUID(received.id))
            if rule["expires"] is not None and received.sent_at:
                headers["expires"] = (received.sent_at + timedelta(seconds=rule["expires"])).isoformat()
        # The task is due. If the worker saw its eta, it would raise its prefetch count, and take a whole burst.
        self.eta: str | None = headers.pop("eta") if eta(headers) else None
        self.revoked = REVOKED in envelope
        self._decode_error: Exception | None = None
        super().__init__(envelope, channel=channel)

    def decode(self) -> Any:
        try:
            return super().decode()
        except Exception as error:
            self._decode_error = error
            raise

    def ack(self, multiple: bool = False) -> None:
        """Celery acks a task that it cannot decode. Keep it as a failed job instead."""
        if error := self.errors[0][1] if self.errors else self._decode_error:
            self.channel.settle(self.delivery_tag, Reject(self._unfinished(f"cannot decode the message: {error!r}")))
        elif self.meaning and self.channel.on_revoked and "task" in self.headers:  # This is a worker of Celery.
            from celery.worker.state import revoked  # It also has the tasks that have expired.

            is_skipped = self.meaning == AckMeaning.UNREPORTED and self.headers.get("id") in revoked
            self.channel.settle(
                self.delivery_tag, NoSuccess(AckMeaning.SKIPPED if is_skipped else self.meaning, self.error)
            )
        super().ack(multiple)

    def rejection(self, requeue: bool) -> Exception:
        """Celery rejects an unknown or invalid task while it handles the exception."""
        cause, task = None if self.error else sys.exception(), self.headers.get("task")
        if isinstance(cause, KeyError) and cause.args == (task,) and not requeue:
            return Reject(f"NotRegistered: the worker does not know the task {task}")
        reason = self.error or (f"{type(cause).__name__}: {cause}" if cause else "rejected by the consumer")
        if requeue:
            return Retry(0, self._unfinished(reason))
        return Reject(self._unfinished(reason) if cause else reason)

    def _unfinished(self, reason: str) -> str:
        return reason + UNFINISHED if "task" in self.headers and not self.reported else reason
