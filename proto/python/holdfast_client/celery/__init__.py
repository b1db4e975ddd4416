# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""Importing this module lets Celery and kombu use `holdfast://` URLs. Its manual is docs/celery.md."""

import logging
from typing import Any

from celery import signals
from celery.app.backends import BACKEND_ALIASES
from kombu.transport import TRANSPORT_ALIASES

from ._transport import Transport

__all__ = ["Transport"]

TRANSPORT_ALIASES["holdfast"] = "holdfast_client.celery:Transport"
BACKEND_ALIASES["holdfast"] = "holdfast_client.celery._backend:Backend"


@signals.worker_init.connect
def _extend_worker(sender: Any, **_: object) -> None:
    from celery.worker.consumer.mingle import Mingle  # producers do not need the worker's modules

    from ._worker import Reporter
    from ._workflows import protect_workflows

    Mingle.compatible_transports.add(Transport.driver_type)  # new workers learn which tasks are revoked
    sender.app.steps["consumer"].add(Reporter)
    protect_workflows(sender.app)


@signals.worker_ready.connect
def _recommend_late_acks(sender: Any, **_: object) -> None:
    missing = [name for name in ("task_acks_late", "task_reject_on_worker_lost") if not sender.app.conf[name]]
    if missing and isinstance(sender.connection.transport, Transport):
        logging.getLogger("holdfast").warning("a crash loses running tasks unless you set %s", " and ".join(missing))
