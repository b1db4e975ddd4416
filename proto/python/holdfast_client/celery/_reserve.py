"""Lets tasks use the cluster's reserve for workers, by the rules of the client's own handlers."""

from collections.abc import Callable, Set
from typing import Any

from .._reserve import Allowance, current_allowance
from .._spec import Field
from .._values import Fields

RESERVE: Fields = {Field.RESERVE: True}

_outside_tasks = Allowance()


def overfill_for(request: Any, exchange: str, routing_key: str, worker_queues: Set[str]) -> Fields:
    """The fields for a send of the running task that has this `request`."""
    source = request.delivery_info or {}
    returns = not source.get("exchange") and routing_key == source.get("routing_key")
    # Room in the full queue of another worker does not usually depend on this task, so the task waits for that first.
    return {Field.OVERFILL: True} if exchange or routing_key in worker_queues or returns else {}


def send_as_worker(request: Any, send: Callable[[], None]) -> None:
    """Run a send of the task that has this `request`. The threads that have none share one allowance."""
    allowance = _outside_tasks if request is None else vars(request).setdefault("holdfast_allowance", Allowance())
    token = current_allowance.set(allowance)
    try:
        send()
    finally:
        current_allowance.reset(token)
