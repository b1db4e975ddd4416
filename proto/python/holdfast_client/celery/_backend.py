# mypy: allow-subclassing-any, disable-error-code="import-not-found,import-untyped"
"""The result backend.

Each member of a chord also stores a copy of its result for the chord's check, which outlasts `result_expires` and `forget()`.
"""

import math
import operator
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cached_property, partial
from typing import Any

from celery import exceptions, states
from celery.backends.base import KeyValueStoreBackend
from kombu.exceptions import EncodeError
from kombu.utils.encoding import bytes_to_str
from kombu.utils.functional import retry_over_time

from .._error import HoldfastError
from .._results import ResultStore
from ..errors import TooLarge
from ._chords import Chords, is_chord_check, token_key
from ._jobs import Jobs, Meta
from ._names import Broker, mask_login, shorten
from ._options import client_options, shared_client, warn_of_ignored
from ._transport import is_broker_of
from ._waiting import retry_in_task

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


class Backend(KeyValueStoreBackend):
    """The backend of `holdfast://` URLs."""

    supports_autoexpire = supports_native_join = supports_result_compression = True

    def __init__(self, app: Any, url: str | None = None, **options: Any) -> None:
        super().__init__(app, url=url or app.conf.broker_url, **options)
        self.thread_safe = True
        self.chord_seconds = self.prepare_expires(app.conf.get("result_chord_expires") or CHORD_SECONDS)
        broker, given = Broker.merge(self.url.split(";")), app.conf.result_backend_transport_options
        warn_of_ignored("result_backend_transport_options", given, {"global_keyprefix", "retry_policy"})
        self._retry_policy = {**self.retry_policy, **given.get("retry_policy", {})}
        self._call: Callable[[Any], Any] = operator.call if "retry_policy" in given else retry_in_task
        if app.conf.broker_url == self.url:
            given = {**app.conf.broker_transport_options, **given}
        client = shared_client(broker.cluster, {**broker.options, **client_options(given)})
        self._store = ResultStore(client, broker.prefix, "celery")
        self._jobs = Jobs(client, broker)

    @cached_property
    def chords(self) -> Chords:
        return Chords(self, self._store, is_broker_of(self.app))

    def __reduce__(self, args: object = (), kwargs: dict[str, object] | None = None) -> Any:
        return super().__reduce__(args, {**(kwargs or {}), "url": self.url, "expires": self.expires})

    def as_uri(self, include_password: bool = False) -> str:
        return str(self.url) if include_password else mask_login(self.url, "**")

    def exception_safe_to_retry(self, exc: Exception) -> bool:
        return isinstance(exc, TEMPORARY)

    def get(self, key: bytes | str) -> bytes | None:
        return self.mget([key])[0]

    def mget(self, keys: Iterable[bytes | str]) -> list[bytes | None]:
        return self._read(keys, with_copies=is_chord_check())

    def _read(self, keys: Iterable[bytes | str], with_copies: bool) -> list[bytes | None]:
        endings = (CHORD_COPY, "") if with_copies else ("",)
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
        seconds = self.chord_seconds if name.endswith(CHORD_COPY) else self.expires
        put = partial(self._store.put, shorten(name), value, seconds, dedup_id=dedup_id)
        try:
            self._call(put)
        except TooLarge as error:  # Celery fails a task whose result it cannot encode
            raise EncodeError(f"the result is too large to store: {error}") from None

    def delete(self, *keys: bytes | str) -> None:
        self._store.delete(shorten(bytes_to_str(key)) for key in keys)

    def _store_result(self, task_id: str, result: Any, state: str, traceback: Any = None, **more: Any) -> Any:
        """Some members end without `on_chord_part_return`, such as the body of an inner chord that fails."""
        request = more.get("request")
        by_another = getattr(request, "id", None) != task_id
        unusual = by_another or (state != states.SUCCESS and not getattr(request, "chord", None))
        if (unusual or getattr(request, "chord", None)) and state in states.READY_STATES:
            self.chords.member_is_ending(self._read_member(task_id)[2])
        stored = self._store_with(super()._store_result, task_id, result, state, traceback, **more)
        if unusual and state in states.READY_STATES:
            _, copy_state, tokens = self._read_member(task_id)
            if tokens and copy_state != states.SUCCESS:
                self._store_with(self._store_copy, task_id, result, state)
            self.chords.member_ended(task_id, tokens)
        return stored

    def _store_with(self, store: Any, task_id: str, result: Any, state: str, *traceback: Any, **more: Any) -> Any:
        """As on Redis, a task that ends during an outage waits to store its result."""
        try:
            return retry_over_time(store, TEMPORARY, (task_id, result, state, *traceback), more, **self._retry_policy)
        except EncodeError as error:
            if state not in states.EXCEPTION_STATES:
                raise
            return store(task_id, self.prepare_exception(error), state)

    def _store_copy(self, task_id: str, result: Any, state: str) -> None:
        meta = {**self._get_result_meta(result=result, state=state, traceback=None, request=None), "task_id": task_id}
        self.set(self.get_key_for_task(f"{task_id}{CHORD_COPY}"), self.encode(meta))

    def _read_member(self, task_id: str) -> tuple[str, str, list[bytes]]:
        """The state of a task, that of its copy, and its tokens, in one round trip."""
        names = [shorten(bytes_to_str(self.get_key_for_task(f"{task_id}{ending}"))) for ending in ("", CHORD_COPY)]
        read = partial(self._store.versions, [*names, token_key(task_id)])
        stored = retry_over_time(self._call, TEMPORARY, (read,), **self._retry_policy)
        state, copy_state = (self._state_of(self._choose(stored.get(name, []))) for name in names)
        return state, copy_state, stored.get(token_key(task_id), [])

    def _state_of(self, value: bytes | None) -> str:
        return str(self.decode(value)["status"] if value else states.PENDING)

    def apply_chord(self, header_result_args: Any, body: Any, **options: Any) -> None:
        if self.chords.can_sleep(options):
            self.chords.start(self.app.GroupResult(*header_result_args), body, **options)
        else:
            self.fallback_chord_unlock(self.app.GroupResult(*header_result_args), body, **options)

    def on_chord_part_return(self, request: Any, state: str, result: Any, **_: Any) -> None:
        """As on Redis, a chord finishes even if its members have `ignore_result`."""
        if not request.id:
            return
        stored_state, copy_state, tokens = self._read_member(request.id)
        if stored_state not in states.READY_STATES:
            self.store_result(request.id, result, state, request=request)
            tokens = tokens or self._read_member(request.id)[2]  # a check may have created them meanwhile
        if copy_state != states.SUCCESS:
            self._store_with(self._store_copy, request.id, self.encode_result(result, state), state)
        self.chords.member_ended(request.id, tokens)

    def on_own_state(self, task_id: str) -> None:
        """A task has raised `Ignore` or `Reject`. If it has stored a final state itself, its chord goes on."""
        state, copy_state, tokens = self._read_member(task_id)
        if tokens and state in states.READY_STATES:
            if copy_state != states.SUCCESS and (value := self.get(self.get_key_for_task(task_id))):
                self.set(self.get_key_for_task(f"{task_id}{CHORD_COPY}"), value)
            self.chords.member_ended(task_id, tokens)

    def unfinished(self, members: Iterable[str]) -> list[str]:
        """The members of a chord that have no final state."""
        ids = list(members)
        values = zip(ids, self._read(map(self.get_key_for_task, ids), with_copies=True), strict=True)
        return [one for one, value in values if self._state_of(value) not in states.READY_STATES]

    def forget_earlier_runs(self, members: Iterable[str]) -> None:
        """A new chord may reuse the ids of tasks that have ended. Their results must not count for it."""
        keys = (self.get_key_for_task(f"{one}{ending}") for one in members for ending in ("", CHORD_COPY))
        self._store.delete(self._store.versions(shorten(bytes_to_str(key)) for key in keys))

    def delete_copies(self, members: Iterable[str]) -> None:
        self.delete(*(self.get_key_for_task(f"{one}{CHORD_COPY}") for one in members))

    def _current(self, stored: dict[str, Meta]) -> dict[str, Meta]:
        """Corrects stored states by their jobs, and then reads the remaining failures again.

        A retry may have ended between the first read and the lookup of its job. A worker stores its result before
        it acks, so the second read finds that result. Like the lookup, it leaves a state as it is in an outage.
        """
        metas = self._jobs.correct(stored)
        if failed := [task_id for task_id, meta in metas.items() if meta["status"] == states.FAILURE]:
            with suppress(*TEMPORARY):
                for task_id, value in zip(failed, self.mget(map(self.get_key_for_task, failed)), strict=True):
                    if value:
                        metas[task_id] = self.decode_result(value)
                    if metas[task_id]["status"] != states.FAILURE:
                        self._cache.pop(task_id, None)
        return metas

    def get_task_meta(self, task_id: str, cache: bool = True) -> Any:
        return self._current({task_id: super().get_task_meta(task_id, cache)})[task_id]

    def wait_for(
        self, task_id: str, timeout: Any = None, interval: Any = 0.5, no_ack: bool = True, on_interval: Any = None
    ) -> Any:
        metas = (self.get_task_meta(task_id) for _ in _polls(timeout, interval, on_interval))
        return next(meta for meta in metas if meta["status"] in states.READY_STATES)

    def get_many(
        self, task_ids: Iterable[str], timeout: Any = None, interval: Any = 0.5, **more: Any
    ) -> Iterator[tuple[str, Any]]:
        pending, most = {*task_ids}, more.pop("max_iterations", None)
        next_look = 0.0  # Tasks without a result can be many, so their jobs are looked up only once a second.
        for count, _ in enumerate(_polls(timeout, interval, more.pop("on_interval", None)), 1):
            metas = dict(super().get_many(list(pending), interval=0, max_iterations=1, **more))
            if time.monotonic() >= next_look:
                metas = {task_id: {"status": states.PENDING} for task_id in pending} | metas
                next_look = time.monotonic() + 1
            for task_id, meta in self._current(metas).items():
                if meta["status"] in more.get("READY_STATES", states.READY_STATES):
                    pending.discard(task_id)
                    yield task_id, meta
                else:
                    self._cache.pop(task_id, None)
            if not pending or count == most:
                return
