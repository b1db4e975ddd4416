# mypy: allow-subclassing-any, disable-error-code="import-not-found,import-untyped"
"""`manage.py holdfast_worker`."""

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from ...._core.job import WorkOptions
from ...._error import HoldfastError
from ..._backend import Backend, task_backends


class Command(BaseCommand):
    help = "Run the tasks of a Holdfast backend until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--backend", default="default", help="the name in TASKS (default: default)")
        parser.add_argument("--queue", action="append", help="a queue to serve; can be repeated (default: all QUEUES)")
        pool = parser.add_mutually_exclusive_group()
        pool.add_argument("--concurrency", type=int, help="threads for each queue (default: 1)")
        pool.add_argument("--processes", type=int, help="child processes for each queue, instead of threads")
        parser.add_argument("--grace", type=float, help="seconds for running tasks after a signal (default: 20)")
        parser.add_argument("--give-up-after", type=float, help="seconds after which a task fails (default: 12 hours)")

    def handle(self, *args: str, **given: Any) -> None:
        alias = given["backend"]
        backend = task_backends[alias] if alias in task_backends else None
        if not isinstance(backend, Backend):
            raise CommandError(f"TASKS[{alias!r}] must have the BACKEND holdfast_client.django.Backend")
        names = sorted(set(given["queue"] or backend.queues or ["default"]))
        if backend.queues and (unknown := set(names) - backend.queues):
            raise CommandError(f"the QUEUES of TASKS[{alias!r}] do not include {', '.join(sorted(unknown))}")
        options: Any = {name: given[name] for name in WorkOptions.__optional_keys__ if given.get(name) is not None}
        # Child processes must not share a connection, or a pool of them, that was opened during the start.
        for connection in connections.all(initialized_only=True):
            connection.close()
            if hasattr(connection, "close_pool"):
                connection.close_pool()
        try:
            queues = [backend.ensure_queue(name) for name in names]
            for queue in queues:
                backend.apply_retries(queue)
            consumers = [queue.consumer(backend.handle, **options) for queue in queues]
            for consumer in consumers:
                consumer._policy.interruptible = False  # a task that returns has done its work
            if given["verbosity"]:
                self.stdout.write(f"Serving {', '.join(queue.name for queue in queues)}")
                self.stdout.flush()
            backend.client.serve(*consumers)
        except (HoldfastError, ValueError) as error:
            raise CommandError(str(error)) from error
