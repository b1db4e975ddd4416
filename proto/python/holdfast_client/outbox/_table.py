"""The SQL that the relay runs on an outbox table."""

import logging
from typing import Any, Literal, NamedTuple

from psycopg import sql

from .._spec import Limit
from ._database import Connection, transact
from ._schema import schema

BODY_BYTES_MAX = 4 << 20
LOCK_CLASS = 0x48464F42  # "HFOB": the first half of the advisory lock, which keeps it apart from the application's

log = logging.getLogger("holdfast.outbox")

# The tables of this name in all schemas, and whether the name stands for each.
NAMESAKES = """
SELECT nspname::text, relname::text, pg_class.oid IS NOT DISTINCT FROM to_regclass(%s)
FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
WHERE relname = %s::name AND relpersistence <> 't'"""

# A table of release 0.7.0 lacks these columns. A subquery finds them here then, and in the table as soon as that has
# them. So a migration needs no restart of the relay, and no row is read without its new columns.
ABSENT_COLUMNS = "(SELECT NULL::text AS topic, NULL::text AS tag, NULL::jsonb AS attributes, NULL::int AS priority)"

# The conditions that select the two indexes.
WAITING = {"queue": "NOT set_aside", "topic": "queue IS NULL AND NOT set_aside"}

# One step in the index for each queue or topic, however many rows it has.
NAMES = """
SELECT '{kind}', name FROM {absent} AS absent, LATERAL (
    WITH RECURSIVE found(name) AS (
        (SELECT {kind}::text FROM {table} WHERE {waiting} AND {kind} IS NOT NULL ORDER BY 1 LIMIT 1)
        UNION ALL
        SELECT (SELECT {kind}::text FROM {table} WHERE {waiting} AND {kind}::text > found.name ORDER BY 1 LIMIT 1)
        FROM found WHERE name IS NOT NULL
    )
    SELECT name FROM found WHERE name IS NOT NULL
) AS names"""

# No value of a row may make this query fail, or one bad row would stop its queue. So the due time is a plain number.
FIRST_ROWS = """
SELECT position, id::text, size,
       CASE WHEN size <= %(body_bytes_max)s THEN coalesce(body_bytes, convert_to(body, 'UTF8')) END,
       CASE WHEN delay <= '0' THEN 0 ELSE extract(epoch FROM created_at) + extract(epoch FROM delay) END::float8,
       nullif(key, ''), nullif(group_id, ''), nullif(tag, ''),
       CASE WHEN size <= %(body_bytes_max)s THEN attributes END, priority
FROM (
    SELECT oldest.*, sum(size) OVER (ORDER BY position) AS total
    FROM {absent} AS absent, LATERAL (
        SELECT position, id, body, body_bytes, delay, created_at, key, group_id, tag::text, attributes::text, priority,
               coalesce(octet_length(body), octet_length(body_bytes))::bigint
                   + coalesce(octet_length(attributes::text), 0) AS size
        FROM {table} WHERE {kind} = %(name)s AND {waiting} ORDER BY position LIMIT %(limit)s
    ) AS oldest
) AS summed
WHERE total <= %(batch_bytes)s OR total = size
ORDER BY position"""

# A sequence can be reset, so the position only finds a row, and the id identifies it.
THESE_ROWS = "position = ANY(%s::bigint[]) AND id = ANY(%s::uuid[])"
# All queues share one connection, so no query may wait for a row that somebody has locked.
UNLOCKED_ROWS = "position = ANY(ARRAY(SELECT position FROM {table} WHERE " + THESE_ROWS + " FOR UPDATE SKIP LOCKED))"


class Destination(NamedTuple):
    kind: Literal["queue", "topic"]
    name: str

    def __str__(self) -> str:
        return f"the {self.kind} {self.name!r}"


class Row(NamedTuple):
    position: int
    id: str
    size: int
    body: bytes | None
    """None if it is too large for any queue."""
    due: float | None
    """In Unix seconds."""
    key: str | None
    group: str | None
    tag: str | None
    attributes: str | None
    """As JSON."""
    priority: int | None


def arrays_of(rows: list[Row]) -> tuple[str, str]:
    """The parameters of THESE_ROWS."""
    return "{" + ",".join(str(row.position) for row in rows) + "}", "{" + ",".join(row.id for row in rows) + "}"


async def find_or_create(connection: Connection, name: list[str]) -> list[str]:
    """Returns the name with its schema, because the sessions of a pool may differ in their search path."""
    parameters = sql.Identifier(*name).as_string(), name[-1]
    tables = await transact(connection, NAMESAKES, parameters)
    if not any(is_meant for *_, is_meant in tables):
        await transact(connection, f"SELECT pg_advisory_xact_lock({LOCK_CLASS}, 0); {schema(name)}")
        tables = await transact(connection, NAMESAKES, parameters)
        log.info("the table was missing, and is created")
    [found] = [table for *table, is_meant in tables if is_meant]
    if len(name) == 1 and len(tables) > 1:
        log.warning(
            "the search path selects the table %s, so this relay ignores %s: choose one with --table SCHEMA.NAME",
            ".".join(found),
            ", ".join(".".join(table) for *table, is_meant in tables if not is_meant),
        )
    return found


class Table:
    def __init__(self, connection: Connection, name: list[str]) -> None:
        self._connection = connection
        self._name = sql.Identifier(*name).as_string()
        self._destinations = " UNION ALL ".join(self._fill(NAMES, kind) for kind in WAITING)

    def _fill(self, query: str, kind: str = "queue") -> str:
        return query.format(table=self._name, absent=ABSENT_COLUMNS, kind=kind, waiting=WAITING[kind])

    async def _query(self, query: str, parameters: Any) -> list[tuple[Any, ...]]:
        return await transact(self._connection, self._fill(query), parameters)

    async def destinations(self) -> set[Destination]:
        """The queues and topics for which rows wait."""
        return {Destination(*values) for values in await transact(self._connection, self._destinations)}

    async def first_rows(self, to: Destination, limit: int) -> list[Row]:
        """The oldest rows that fit into one request. There is no cursor, because transactions commit out of order."""
        bounds = {"limit": limit, "batch_bytes": Limit.BATCH_BYTES, "body_bytes_max": BODY_BYTES_MAX}
        found = await transact(self._connection, self._fill(FIRST_ROWS, to.kind), {"name": to.name, **bounds})
        return [Row(*values) for values in found]

    async def delete(self, rows: list[Row]) -> bool:
        """Returns whether all of them are gone."""
        query = "WITH gone AS (DELETE FROM {table} WHERE " + UNLOCKED_ROWS + " RETURNING 1) SELECT count(*) FROM gone"
        return await self._query(query, arrays_of(rows)) == [(len(rows),)] or not await self.has_waiting(rows)

    async def has_waiting(self, rows: list[Row]) -> bool:
        """Whether any of them is neither deleted nor set aside, as another relay may have done."""
        query = "SELECT 1 FROM {table} WHERE " + THESE_ROWS + " AND set_aside IS NOT TRUE LIMIT 1"
        return bool(await self._query(query, arrays_of(rows)))

    async def note_error(self, row: Row, error: str, set_aside: bool) -> bool:
        """Returns whether the row could be changed."""
        query = "UPDATE {table} SET error = %s, set_aside = %s WHERE " + UNLOCKED_ROWS
        query += " AND set_aside IS NOT TRUE RETURNING 1"
        return bool(await self._query(query, (error, set_aside, *arrays_of([row]))))
