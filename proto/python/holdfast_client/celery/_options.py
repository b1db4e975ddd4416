"""The client that Celery's settings describe, and warnings about those that have no effect."""

import logging
import os
import weakref
from collections.abc import Iterable, Mapping, Set
from functools import cache
from typing import Any, cast

from .._settings import ClientOptions
from .._sync import Client

ADVICE = {
    "global_keyprefix": "applications with the same URL share their queues; give each its own path in the URL",
    "priority_steps": 'the highest priority goes first unless you set "priority_order": "redis"',
    "visibility_timeout": "workers renew their leases, whose length is the queue attribute lease",
    "x-dead-letter-exchange": "set the queue attribute dead_letter",
}

_clients: weakref.WeakValueDictionary[str, Client] = weakref.WeakValueDictionary()


def client_options(given: Mapping[str, Any]) -> ClientOptions:
    return cast(ClientOptions, {name: given[name] for name in ClientOptions.__optional_keys__ if name in given})


def shared_client(cluster: str | None, options: ClientOptions) -> Client:
    """kombu has a connection for each thread. With one client for all, their sends share requests and syncs."""
    variables = [item for item in os.environ.items() if item[0].startswith("HOLDFAST_")]
    key = repr((cluster, sorted(options.items()), variables))
    return _clients.get(key) or _clients.setdefault(key, Client(cluster, **options))


def forget_clients() -> None:
    """New connections get a new client, which reads its certificates again."""
    _clients.clear()


def warn_of_ignored(setting: str, given: Iterable[str], honoured: Set[str]) -> None:
    for name in sorted(set(given) - honoured - ClientOptions.__optional_keys__):
        warn_once(f"Holdfast ignores {name} in {setting}" + (f": {ADVICE[name]}" if name in ADVICE else ""))


@cache
def warn_once(text: str) -> None:
    logging.getLogger("holdfast").warning("%s", text)
