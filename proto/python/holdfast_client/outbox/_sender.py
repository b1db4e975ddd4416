"""Send rows to a queue or topic, in such a way that sending them again is harmless.

The dedup id of a job is its row's random id. A row number would not do, because another table, or the same table on a
promoted replica, uses the same numbers for other jobs.

A row that is rejected must not be overtaken by a later one of its group. So a batch for a queue is one transaction. The
messages of a publish succeed or fail one by one, so a publish has at most one row of each group.
"""

import json
import math
import time
from collections.abc import Iterator
from typing import Any

from .. import errors
from .._async import AsyncClient
from .._core.call import Request
from .._error import HoldfastError
from .._plan import Caller, Plan, awaitable
from .._spec import Field, Limit, Op
from .._values import Fields, pack
from ..records import TxKind
from ._table import BODY_BYTES_MAX, Destination, Row

CHECK_EVERY = 10.0  # seconds for which the dedup settings of a destination are trusted
WINDOW_MS_MIN = 3_600_000  # The window must outlast an outage of the relays, the database or the cluster.
WINDOW_SETTING = {"queue": "dedup_window=1d", "topic": "--dedup-window 1d"}


def is_attribute_value(value: object) -> bool:
    return -(1 << 63) <= value < 1 << 64 if isinstance(value, int) else not isinstance(value, (dict, list))


def attributes_of(text: str) -> dict[str, Any]:
    """Some libraries store None as the JSON value null, so that means no attributes."""
    try:
        attributes = {} if text == "null" else json.loads(text)
    except (ValueError, RecursionError):
        attributes = None
    if not isinstance(attributes, dict) or not all(map(is_attribute_value, attributes.values())):
        raise errors.InvalidArgument("attributes must be a JSON object of strings, 64-bit numbers, booleans and nulls")
    return attributes


def entry_of(row: Row) -> Fields:
    if row.body is None:
        raise errors.TooLarge(f"the job has {row.size} bytes, and no queue accepts more than {BODY_BYTES_MAX}")
    entry: Fields = {Field.BODY: row.body, Field.DEDUP_ID: row.id}
    if row.due is not None:
        if not math.isfinite(row.due):
            raise errors.InvalidArgument("the delay must be finite")
        entry[Field.DELIVER_AT] = math.ceil(row.due * 1000)
    if row.key:
        entry[Field.KEYS] = [row.key]
    if row.group:
        entry[Field.GROUP] = row.group
    if row.tag:
        entry[Field.TAG] = row.tag
    if row.attributes and (attributes := attributes_of(row.attributes)):
        entry[Field.ATTRIBUTES] = attributes
    if row.priority is not None:
        entry[Field.PRIORITY] = row.priority
    return entry


def runs_of_distinct_groups(rows: list[Row]) -> Iterator[list[Row]]:
    run: list[Row] = []
    groups: set[str | None] = set()
    for row in rows:
        if row.group and row.group in groups:
            yield run
            run, groups = [], set()
        run.append(row)
        groups.add(row.group)
    yield run


def in_terms_of_rows(error: HoldfastError) -> HoldfastError:
    if isinstance(error, errors.NotFound) and error.element == "topic":
        return errors.NotFound("the topic does not exist: create it first")
    if isinstance(error, errors.InvalidArgument):
        if error.element == "token":  # The login is at fault, for example because its file is empty.
            return errors.AuthFailed(error.message)
        if "deliver_at" in error.message:  # The table has no such column.
            return errors.InvalidArgument("the delay exceeds the queue's max_delay")
        if error.element == "max_total_bytes":  # A budget is at fault, and not the row.
            return errors.Conflict(error.message)
    return error


@awaitable
def send_together(_: Caller, queue: str, rows: list[Row]) -> Plan[None]:
    items = [{Field.QUEUE: queue, Field.KIND: TxKind.SEND, Field.SEND: entry_of(row)} for row in rows]
    yield Request(Op.TX, {Field.ITEMS: items}, waits_for_room=False)


@awaitable
def publish(_: Caller, topic: str, rows: list[Row]) -> Plan[list[Fields | HoldfastError]]:
    entries = [pack(entry_of(row)) for row in rows]
    reply = yield Request(Op.PUBLISH, {Field.TOPIC: topic}, entries, waits_for_room=False)
    return list(reply.fields[Field.RESULTS])


class Sender:
    def __init__(self, client: AsyncClient) -> None:
        self._client = client
        self._checked: set[Destination] = set()
        self._checked_until = 0.0

    async def send(self, to: Destination, rows: list[Row]) -> tuple[list[Row], HoldfastError | None]:
        """Returns the rows that the cluster has confirmed, and the first error if there are others."""
        sent: list[Row] = []
        try:
            await self._check_dedup(to)
            if to.kind == "queue":
                await send_together(self._client, to.name, rows)
                return rows, None
            for run in runs_of_distinct_groups(rows):
                results = await publish(self._client, to.name, run)
                sent += [row for row, result in zip(run, results, strict=True) if not isinstance(result, HoldfastError)]
                for result in results:
                    if isinstance(result, HoldfastError):
                        raise result
        except HoldfastError as error:
            return sent, in_terms_of_rows(error)
        return sent, None

    async def _window_ms(self, to: Destination) -> int:
        if to.kind == "topic":
            topic = (await self._client.ops.topic_show(topic=to.name, limit=1)).topics[0]
            return round(topic.dedup_window.total_seconds() * 1000) or Limit.DEDUP_WINDOW_DEFAULT_MS
        attributes = (await self._client.ops.queue_show(queue=to.name)).queue_infos[0].attributes
        if attributes["dedup_mode"] != "window":
            raise errors.Conflict("the queue could store a row twice: set its dedup_mode to window")
        return int(attributes["dedup_window"])

    async def _check_dedup(self, to: Destination) -> None:
        if time.monotonic() > self._checked_until:
            self._checked.clear()
            self._checked_until = time.monotonic() + CHECK_EVERY
        if to in self._checked:
            return
        if await self._window_ms(to) < WINDOW_MS_MIN:
            raise errors.Conflict(
                f"the {to.kind} could store a row twice: set its dedup_window to an hour or more, as in "
                f"holdfast {to.kind} set {to.name} {WINDOW_SETTING[to.kind]}"
            )
        self._checked.add(to)
