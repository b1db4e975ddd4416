"""Makes the cluster's recurring rules match the schedules that an application has declared."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from .._calls import create_for_kinds
from .._plan import blocking
from .._sync import Client
from ..errors import AccessDenied, QueueNotFound
from .kind import Kind

APPLICATION = re.compile(r"[A-Za-z0-9_.-]{1,48}")


def _rules(client: Client, prefix: str) -> Iterator[tuple[str, str]]:
    """The queues and keys of the rules whose keys begin with `prefix`."""
    after, more = None, True
    while more:
        page = client.ops.queue_list(after=after)
        for queue in (info for info in page.queue_infos if info.recurring):
            with suppress(AccessDenied, QueueNotFound):
                yield from ((queue.name, key) for key in _keys(client, queue.name, prefix))
        after, more = page.queue_infos[-1].name if page.queue_infos else None, page.more


def _keys(client: Client, queue: str, prefix: str) -> Iterator[str]:
    after, more = prefix, True
    while more and after.startswith(prefix):
        page = client.ops.recur_list(queue=queue, after=after)
        yield from (rule.key for rule in page.recurs if rule.key.startswith(prefix))
        after, more = page.recurs[-1].key if page.recurs else "", page.more


def set_schedules(client: Client, application: str, kinds: Iterable[Kind[..., Any]]) -> None:
    if not APPLICATION.fullmatch(application):
        raise ValueError(f"the name of an application has 1 to 48 letters, digits and . _ -, not {application!r}")
    prefix = f"kind:{application}/"
    wanted = {(kind.queue, prefix + kind.name): kind for kind in kinds if kind._options.keys() & {"every", "cron"}}
    jobs = {place: kind.job() for place, kind in wanted.items()}  # A mistake in one changes nothing.
    obsolete = set(_rules(client, prefix)) - wanted.keys()
    blocking(create_for_kinds)(client, {queue for queue, _ in wanted})
    for (queue, key), kind in wanted.items():
        every, cron, zone = kind._options.get("every"), kind._options.get("cron"), kind._options.get("zone")
        client.queue(queue).recur(jobs[queue, key], key=key, every=every, cron=cron, zone=zone)
    for queue, key in obsolete:
        client.queue(queue).remove_recurring(key=key)
