# mypy: allow-subclassing-any, allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"
"""The result backend. Chords use Celery's polling task, so a member that runs twice does not count twice.

Each member also stores a copy of its result for that task, which outlasts `result_expires` and `forget()`.
"""

import math
import operator
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any

from celery import exceptions, signals, states
from celery.backends.base import KeyValueStoreBackend
from kombu.exceptions import EncodeError
from kombu.utils.encoding import bytes_to_str
from kombu.utils.functional import retry_over_time

from .._error import HoldfastError
from .._results import ResultStore
from ..errors import TooLarge
from ._names import Broker, mask_login, shorten
from ._options import client_options, shared_client, warn_of_ignored
from ._workflows import is_chord_poll, retry_in_task

CHORD_COPY = ".chord-copy"  # follows the task id
CHORD_SECONDS = 30 * 86400  # for copies whose chord never ends
TEMPORARY = tuple(kind for kind in HoldfastError._by_code.values() if kind.category not in ("client", "fatal"))


def _polls(timeout: float | None, interval: float | None, on_interval: Callable[[], object] | None) -> Iterator[None]:
    """Yields for each read. Pauses are at most 50 ms for 10 s, unless reads are slow, and then grow to `interval`."""
    start = time.monotonic()
    while True:
        began = time.monotonic()
        yield
        if on_interval:
            on_interval()
        waited, reading = time.monotonic() - start, time.monotonic() - began
        left = math.inf if timeout is None else timeout - waited
        if left <= 0:
            raise exceptions.TimeoutError("The operation timed out.")
        time.sleep(min(max(min(0.005 + waited / 4, 0.05), waited / 200, reading), interval or 0.5, left))


def _member_ids(results: Any) -> Iterator[str]:
    """Each result has the form of `as_tuple`."""
    for (task_id, _), members in results:
        yield from [task_id] if members is None else _member_ids(members)


@signals.task_success.connect
def _delete_chord_copies(sender: Any, **_: object) -> None:
    if is_chord_poll() and isinstance(backend := sender.backend, Backend):
        members = _member_ids(sender.request.kwargs["result"])
        backend.delete(*(backend.get_key_for_task(f"{one}{CHORD_COPY}") for one in members))


class Backend(KeyValueStoreBackend):
    """The backend of `holdfast://` URLs."""

    supports_autoexpire = supports_native_join = supports_result_compression = True

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app, url=url or app.conf.broker_url, **options)
        self.thread_safe = True
        self._chord_seconds = self.prepare_expires(app.conf.get("result_chord_expires") or CHORD_SECONDS)
        broker, given = Broker.merge(self.url.split(";")), app.conf.result_backend_transport_options
        warn_of_ignored("result_backend_transport_options", given, {"global_keyprefix", "retry_policy"})
        self._retry_policy = {**self.retry_policy, **given.get("retry_policy", {})}
        self._call: Callable[[Any], Any] = operator.call if "retry_policy" in given else retry_in_task
        if app.conf.broker_url == self.url:
            given = {**app.conf.broker_transport_options, **given}
        client = shared_client(broker.cluster, {**broker.options, **client_options(given)})
        self._store = ResultStore(client, broker.prefix, "celery")

    def __reduce__(self, args: object = (), kwargs: dict[str, object] | None = None) -> Any:
        return super().__reduce__(args, {**(kwargs or {}), "url": self.url, "expires": self.expires})

    def as_uri(self, include_password: bool = False) -> str:
        return str(self.url) if include_password else mask_login(self.url, "**")

    def exception_safe_to_retry(self, exc: Exception) -> bool:
        return isinstance(exc, TEMPORARY)

    def get(self, key: bytes | str) -> bytes | None:
        return self.mget([key])[0]

    def mget(self, keys: Iterable[bytes | str]) -> list[bytes | None]:
        endings = (CHORD_COPY, "") if is_chord_poll() else ("",)
        names = [[shorten(bytes_to_str(key) + ending) for ending in endings] for key in keys]
        stored = self._call(partial(self._store.versions, [name for some in names for name in some]))
        return [self._choose([value for name in some for value in stored.get(name, ())]) for some in names]

    def _choose(self, values: list[bytes]) -> bytes | None:
        """The first final state, or else the first value."""
        if len(values) < 2:
            return values[0] if values else None
        return next((one for one in values if self.decode(one).get("status") in states.READY_STATES), values[0])

    def set(self, key: bytes | str, value: bytes | str) -> None:
        self._set_with_state(key, value, states.SUCCESS)

    def _set_with_state(self, key: bytes | str, value: bytes | str, state: str) -> None:
        """Celery stores RETRY after it has sent the next attempt, whose result it must not replace."""
        name = bytes_to_str(key)
        dedup_id = shorten(f"retry/{name}") if state == states.RETRY else ""
        seconds = self._chord_seconds if name.endswith(CHORD_COPY) else self.expires
        try:
            self._call(partial(self._store.put, shorten(name), value, seconds, dedup_id=dedup_id))
        except TooLarge as error:  # Celery fails a task whose result it cannot encode
            raise EncodeError(f"the result is too large to store: {error}") from None

    def delete(self, *keys: bytes | str) -> None:
        self._store.delete(shorten(bytes_to_str(key)) for key in keys)

    def _store_result(self, task_id: str, result: Any, state: str, traceback: Any = None, **more: Any) -> Any:
        """As on Redis, a task that ends during an outage waits to store its result."""
        store = super()._store_result
        try:
            return retry_over_time(store, TEMPORARY, (task_id, result, state, traceback), more, **self._retry_policy)
        except EncodeError as error:
            if state not in states.EXCEPTION_STATES:
                raise
            return store(task_id, self.prepare_exception(error), state)

    def on_chord_part_return(self, request: Any, state: str, result: Any, **_: Any) -> None:
        """As on Redis, a chord finishes even if its members have `ignore_result`."""
        if request.id:
            self.store_result(f"{request.id}{CHORD_COPY}", result, state)
        if request.id and self.get_state(request.id) not in states.READY_STATES:
            self.store_result(request.id, result, state, request=request)

    def wait_for(
        self, task_id: str, timeout: Any = None, interval: Any = 0.5, no_ack: bool = True, on_interval: Any = None
    ) -> Any:
        metas = (self.get_task_meta(task_id) for _ in _polls(timeout, interval, on_interval))
        return next(meta for meta in metas if meta["status"] in states.READY_STATES)

    def get_many(
        self, task_ids: Iterable[str], timeout: Any = None, interval: Any = 0.5, **more: Any
    ) -> Iterator[tuple[str, Any]]:
        pending, most = {*task_ids}, more.pop("max_iterations", None)
        for count, _ in enumerate(_polls(timeout, interval, more.pop("on_interval", None)), 1):
            for task_id, meta in super().get_many(list(pending), interval=0, max_iterations=1, **more):
                pending.discard(task_id)
                yield task_id, meta
            if not pending or count == most:
                return
