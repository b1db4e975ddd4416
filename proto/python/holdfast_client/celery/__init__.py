# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""Importing this module lets Celery and kombu use `holdfast://` URLs. Its manual is docs/celery.md."""

import logging
from typing import Any

from celery import signals
from kombu.transport import TRANSPORT_ALIASES

from ._transport import Message, Transport

__all__ = ["Transport"]

TRANSPORT_ALIASES["holdfast"] = "holdfast_client.celery:Transport"


@signals.worker_init.connect
def _enable_mingle(**_: object) -> None:
    """New workers learn from the others which tasks are revoked."""
    from celery.worker.consumer.mingle import Mingle  # producers do not need the worker's modules

    Mingle.compatible_transports.add(Transport.driver_type)


@signals.worker_ready.connect
def _recommend_late_acks(sender: Any, **_: object) -> None:
    missing = [name for name in ("task_acks_late", "task_reject_on_worker_lost") if not sender.app.conf[name]]
    if missing and isinstance(sender.connection.transport, Transport):
        logging.getLogger("holdfast").warning("a crash loses running tasks unless you set %s", " and ".join(missing))


@signals.task_received.connect
def _restore_eta(request: Any, **_: object) -> None:
    """The worker has seen no `eta`, but the task can still read it in `self.request`."""
    if isinstance(request.message, Message) and request.message.eta:
        request.request_dict["eta"] = request.message.eta
