"""The relay's loop: read the oldest rows of a queue or topic, send them, and then delete them.

Each destination that has rows has one task, so one that is full or paused holds up no other. The relay polls for new
destinations, because a notification would make PostgreSQL commit the application's transactions one at a time.

Several relays work on a table without knowing of each other. Each sends the oldest rows in their order, the cluster
drops those that it has already, and a row is deleted only after it was confirmed. So no row overtakes an earlier one.
"""

import asyncio
import math
import time

import psycopg

from .. import errors
from .._async import AsyncClient
from .._error import HoldfastError
from .._settings import ClientOptions
from .._spec import Limit
from ._database import Settings, connect
from ._sender import Sender
from ._table import Destination, Row, Table, find_or_create, log

# The time between two polls grows from the first value to the second while no rows arrive, within SLOWS_DOWN_IN.
BUSY_POLL, IDLE_POLL, SLOWS_DOWN_IN = 0.01, 0.1, 10.0
FIRST_PAUSE, LONGEST_PAUSE = 0.05, 5.0
RECONNECT_PAUSE = 1.0
# These errors are the fault of a row. All others concern its destination or the cluster, and can pass.
BAD_ROW = errors.InvalidArgument, errors.TooLarge
DATABASE_IS_AWAY = psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction


def poll_pause(idle: float, search: float) -> float:
    """A search is slow if an old snapshot keeps many deleted rows in the index. It must not occupy the database then."""
    return max(BUSY_POLL, IDLE_POLL * min(idle / SLOWS_DOWN_IN, 1), min(2 * search, 1))


class Relay:
    """The work of a relay, for as long as its connection to the database lasts."""

    def __init__(self, table: Table, sender: Sender) -> None:
        self._table, self._sender = table, sender
        self._draining: set[Destination] = set()
        self._busy_at = -math.inf

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            while True:
                begin = time.monotonic()
                # A task may end during the search, which has then seen the rows that the task deleted.
                draining = set(self._draining)
                for to in await self._table.destinations() - draining:
                    self._busy_at = begin
                    self._draining.add(to)
                    tasks.create_task(self._drain(to))
                await asyncio.sleep(poll_pause(idle=begin - self._busy_at, search=time.monotonic() - begin))

    async def _drain(self, to: Destination) -> None:
        limit, pause, reported = Limit.BATCH, FIRST_PAUSE, ""
        while rows := await self._table.first_rows(to, limit):
            sent, error = await self._sender.send(to, rows)
            if sent:
                await self._delete(to, sent)
                self._busy_at, pause = time.monotonic(), FIRST_PAUSE
            if error is None:
                limit = min(2 * limit, Limit.BATCH)
            elif len(rows) > 1 and (sent or isinstance(error, (*BAD_ROW, errors.QueueFull))):
                limit = len(rows) // 2  # Halving finds the bad row, or the part for which there is room.
            elif await self._must_wait(to, rows[0], error):
                if error.status != reported:
                    reported = error.status
                    log.warning("the rows for %s wait: %s: %s", to, error.status, error.message)
                await asyncio.sleep(pause)
                pause = min(2 * pause, LONGEST_PAUSE)
        self._draining.remove(to)

    async def _must_wait(self, to: Destination, row: Row, error: HoldfastError) -> bool:
        """Store the error in the row, and set it aside if it is at fault. Returns whether the row is still in line."""
        text, is_bad = f"{error.status}: {error.message}", isinstance(error, BAD_ROW)
        if not await self._table.note_error(row, text, set_aside=is_bad):
            return not is_bad or await self._table.has_waiting([row])
        if is_bad:
            log.error("the row %s for %s is set aside: %s", row.id, to, text)
        return not is_bad

    async def _delete(self, to: Destination, rows: list[Row]) -> None:
        """Wait until the rows are gone, because the next read would return them again."""
        pause, longest = 0.002, 0.5  # Usually another relay is deleting them, and its commit takes a moment.
        while not await self._table.delete(rows):
            if pause < longest <= 2 * pause:
                log.warning("%s waits: a lock or a policy keeps its sent rows from being deleted", to)
            await asyncio.sleep(pause)
            pause = min(2 * pause, longest)


async def serve(database: Settings, name: list[str], cluster: str | None, login: ClientOptions) -> None:
    """Run until cancelled. An error that waiting cannot cure, such as a missing privilege, is raised."""
    async with AsyncClient(cluster, **login) as client:
        sender = Sender(client)
        while True:
            try:
                async with await connect(database) as connection:
                    name = await find_or_create(connection, name)
                    log.info("relaying the table %s", ".".join(name))
                    await Relay(Table(connection, name), sender).run()
            except* DATABASE_IS_AWAY as failures:
                log.warning("the database is not available: %s", " ".join(str(failures.exceptions[0]).split()))
            await asyncio.sleep(RECONNECT_PAUSE)
