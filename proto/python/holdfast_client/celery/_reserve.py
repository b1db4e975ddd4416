"""Decides which tasks may use the cluster's reserve for workers.

Only acks make room in a cluster that a backlog has filled, and a task is acked only after its result and its successor
are stored. So these writes ask for the reserve. A task that sends many others may be the cause of the backlog, and
would leave no reserve for the rest. After its first sends, it therefore waits for room like any producer. If such
tasks occupied all slots, no room would come, so a task whose wait has timed out may use the reserve again.
"""

from collections.abc import Callable, Set
from typing import Any

from .._spec import Field
from .._values import Fields
from ..errors import DiskLow, QueueFull

RESERVE: Fields = {Field.RESERVE: True}
# A run of a task may use the reserve until it has reached both of these.
MOST_SENDS = 16
MOST_BYTES = 256 << 10


def room_for(request: Any, exchange: str, routing_key: str, size: int, worker_queues: Set[str]) -> Fields:
    """The fields for a send of the running task that has this `request`. The send is not counted yet."""
    sends, sent_bytes = getattr(request, "holdfast_sent", (0, 0))
    fields = dict(RESERVE) if sends < MOST_SENDS or sent_bytes + size <= MOST_BYTES else {}
    source = request.delivery_info or {}
    returns = not source.get("exchange") and routing_key == source.get("routing_key")
    # Room in the full queue of another worker does not depend on this task, so the task waits for that room.
    if exchange or routing_key in worker_queues or returns:
        fields[Field.OVERFILL] = True
    return fields


def send_counted(request: Any, size: int, send: Callable[[], None]) -> None:
    """Run a send of the task that has this `request`, and count it."""
    try:
        send()
    except (DiskLow, QueueFull):
        request.holdfast_sent = 0, 0
        raise
    sends, sent_bytes = getattr(request, "holdfast_sent", (0, 0))
    request.holdfast_sent = sends + 1, sent_bytes + size
