"""The relay's loop: read a queue's oldest rows, send them, and then delete them.

Each queue that has rows has one task, so a queue that is full or paused holds up no other. A notification from the
table's trigger starts the search for rows. The search also runs every second, so nothing depends on a notification.
"""

import asyncio
from contextlib import suppress

import psycopg

from .. import errors
from .._async import AsyncClient
from .._error import HoldfastError
from .._spec import Limit
from ._sender import Sender, log
from ._table import Connection, Row, Table, connect

POLL_EVERY = 1.0
FIRST_PAUSE, LONGEST_PAUSE = 0.05, 5.0
# These errors are the fault of a row. All others concern its queue or the cluster, and can pass.
BAD_ROW = errors.InvalidArgument, errors.TooLarge
DATABASE_IS_AWAY = psycopg.OperationalError, psycopg.errors.ReadOnlySqlTransaction


class Relay:
    """The work of the active relay, for as long as its connections to the database last."""

    def __init__(self, table: Table, sender: Sender) -> None:
        self._table, self._sender = table, sender
        self._draining: set[str] = set()
        self._wake = asyncio.Event()

    async def run(self, listener: Connection) -> None:
        await self._table.listen(listener)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._hear(listener))
            while True:
                self._wake.clear()
                for queue in await self._table.queues() - self._draining:
                    self._draining.add(queue)
                    tasks.create_task(self._drain(queue))
                with suppress(TimeoutError):
                    async with asyncio.timeout(POLL_EVERY):
                        await self._wake.wait()

    async def _hear(self, listener: Connection) -> None:
        async for _ in listener.notifies():
            self._wake.set()

    async def _drain(self, queue: str) -> None:
        limit, pause, reported = Limit.BATCH, FIRST_PAUSE, ""
        while rows := await self._table.first_rows(queue, limit):
            try:
                await self._sender.send(queue, rows)
            except HoldfastError as error:
                text = f"{error.status}: {error.message}"
                if len(rows) > 1 and isinstance(error, (*BAD_ROW, errors.QueueFull)):
                    limit = len(rows) // 2  # Halving finds the bad row, or the part for which there is room.
                elif isinstance(error, BAD_ROW) and await self._table.note_error(rows[0], text, set_aside=True):
                    log.error("the row %s for the queue %r is set aside: %s", rows[0].id, queue, text)
                else:
                    await self._table.note_error(rows[0], text, set_aside=False)
                    if error.status != reported:
                        reported = error.status
                        log.warning("the rows for the queue %r wait: %s", queue, text)
                    await asyncio.sleep(pause)
                    pause = min(2 * pause, LONGEST_PAUSE)
            else:
                await self._delete(queue, rows)
                limit, pause = min(2 * limit, Limit.BATCH), FIRST_PAUSE
        self._draining.remove(queue)
        self._wake.set()  # The search may have passed over a new row while this task was ending.

    async def _delete(self, queue: str, rows: list[Row]) -> None:
        """Wait until the rows are gone, because the queue's next read would return them again."""
        if not await self._table.delete(rows):
            log.warning("the queue %r waits: a lock or a policy keeps its sent rows from being deleted", queue)
            while not await self._table.delete(rows):
                await asyncio.sleep(POLL_EVERY / 4)


async def serve_one_session(database: str, name: list[str], sender: Sender) -> None:
    async with await connect(database) as connection:
        table = Table(connection, name)
        await table.open()
        if not await table.try_lock():
            log.info("another relay is active, so this one stands by")
            while not await table.try_lock():
                await asyncio.sleep(POLL_EVERY / 4)
        async with await connect(database) as listener:
            log.info("relaying the table %s", ".".join(name))
            await Relay(table, sender).run(listener)


async def serve(database: str, name: list[str], cluster: str | None) -> None:
    """Run until cancelled. An error that waiting cannot cure, such as a missing privilege, is raised."""
    async with AsyncClient(cluster) as client:
        sender = Sender(client)
        while True:
            try:
                await serve_one_session(database, name, sender)
            except* DATABASE_IS_AWAY as failures:
                log.warning("the database is not available: %s", " ".join(str(failures.exceptions[0]).split()))
            await asyncio.sleep(POLL_EVERY)
