"""Send rows to a queue, in such a way that sending them again is harmless.

The dedup id of a job is its row's random id. A row number would not do, because another table, or the same table on a
promoted replica, uses the same numbers for other jobs. A batch is one transaction, so that a row which is rejected
cannot be overtaken by a later one of its group.
"""

import logging
import math
import time

from .. import errors
from .._async import AsyncClient
from .._core.call import Request
from .._plan import Caller, Plan, awaitable
from .._spec import Field, Op
from .._values import Fields
from ..records import TxKind
from ._table import BODY_BYTES_MAX, Row

CHECK_EVERY = 10.0  # seconds for which a queue's dedup settings are trusted
WINDOW_MS_MIN = 60_000  # A standby must be able to take over within the window.
WINDOW_MS_ADVISED = 3_600_000

log = logging.getLogger("holdfast.outbox")


def entry_of(row: Row) -> Fields:
    if row.body is None:
        raise errors.TooLarge(f"the body has {row.size} bytes, and no queue accepts more than {BODY_BYTES_MAX}")
    entry: Fields = {Field.BODY: row.body, Field.DEDUP_ID: row.id}
    if row.due is not None:
        if not math.isfinite(row.due):
            raise errors.InvalidArgument("the delay must be finite")
        entry[Field.DELIVER_AT] = math.ceil(row.due * 1000)
    if row.key:
        entry[Field.KEYS] = [row.key]
    if row.group:
        entry[Field.GROUP] = row.group
    return entry


@awaitable
def send_together(_: Caller, queue: str, rows: list[Row]) -> Plan[None]:
    items = [{Field.QUEUE: queue, Field.KIND: TxKind.SEND, Field.SEND: entry_of(row)} for row in rows]
    yield Request(Op.TX, {Field.ITEMS: items}, waits_for_room=False)


class Sender:
    def __init__(self, client: AsyncClient) -> None:
        self._client = client
        self._checked: set[str] = set()
        self._checked_until = 0.0
        self._warned: set[str] = set()

    async def send(self, queue: str, rows: list[Row]) -> None:
        """Store all rows or none."""
        if time.monotonic() > self._checked_until:
            self._checked.clear()
            self._checked_until = time.monotonic() + CHECK_EVERY
        if queue not in self._checked:
            await self._check_dedup(queue)
            self._checked.add(queue)
        try:
            await send_together(self._client, queue, rows)
        except errors.InvalidArgument as error:
            if "deliver_at" in error.message:  # The table has no such column.
                raise errors.InvalidArgument("the delay exceeds the queue's max_delay") from error
            raise

    async def _check_dedup(self, queue: str) -> None:
        attributes = (await self._client.ops.queue_show(queue=queue)).queue_infos[0].attributes
        window_ms = attributes["dedup_window"]
        if attributes["dedup_mode"] != "window" or window_ms < WINDOW_MS_MIN:
            raise errors.Conflict(
                "the queue would store a row twice after a crash of the relay: "
                "set its dedup_mode to window, and its dedup_window to a minute or more"
            )
        if window_ms < WINDOW_MS_ADVISED and queue not in self._warned:
            self._warned.add(queue)
            log.warning(
                "the queue %r has a dedup_window of %d s, so a longer outage can repeat a few jobs: set it to 1d",
                queue,
                window_ms // 1000,
            )
