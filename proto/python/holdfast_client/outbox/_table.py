"""The outbox table, and all SQL that the relay runs on it."""

import re
from typing import Any, LiteralString, NamedTuple

from psycopg import AsyncConnection, sql
from psycopg.conninfo import conninfo_to_dict

from .._spec import Limit

Connection = AsyncConnection[tuple[Any, ...]]

BODY_BYTES_MAX = 4 << 20
LOCK_CLASS = 0x48464F42  # "HFOB": the first half of the advisory locks, which keeps them apart from the application's
IDENTIFIER = r'(?:"((?:[^"]|"")+)"|([^\W\d][\w$]*))'

# With these, the relay notices a vanished server within seconds, and finds the primary among several hosts.
CONNECTION_DEFAULTS = {
    "fallback_application_name": "holdfast-outbox",
    "target_session_attrs": "read-write",
    "connect_timeout": 5,
    "keepalives_idle": 5,
    "keepalives_interval": 2,
    "tcp_user_timeout": 10_000,
}

SCHEMA = """\
CREATE TABLE {table} (
    queue text NOT NULL,
    body text,
    body_bytes bytea,
    delay interval,
    key text,
    group_id text,
    set_aside boolean NOT NULL DEFAULT false,
    error text,
    id uuid NOT NULL DEFAULT gen_random_uuid(),
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    CONSTRAINT either_body_or_body_bytes CHECK (num_nonnulls(body, body_bytes) = 1),
    -- A database with the encoding SQL_ASCII would accept any bytes as text.
    CONSTRAINT valid_utf8 CHECK (convert_to(concat_ws(' ', queue, body, key, group_id), 'UTF8') IS NOT NULL)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000);
CREATE INDEX ON {table} (queue, position) WHERE NOT set_aside;
CREATE OR REPLACE FUNCTION {function}() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('holdfast_outbox_' || TG_RELID, '');
    RETURN NULL;
END $$;
CREATE TRIGGER wake_relay AFTER INSERT ON {table} EXECUTE FUNCTION {function}();"""

# One step in the index for each queue, however many rows it has.
QUEUES = """
WITH RECURSIVE found AS (
    (SELECT queue FROM {table} WHERE NOT set_aside ORDER BY queue LIMIT 1)
    UNION ALL
    SELECT (SELECT queue FROM {table} WHERE NOT set_aside AND queue > found.queue ORDER BY queue LIMIT 1)
    FROM found WHERE queue IS NOT NULL
)
SELECT queue FROM found WHERE queue IS NOT NULL"""

# No value of a row may make this query fail, or one bad row would stop its queue. So the due time is a plain number.
FIRST_ROWS = """
SELECT position, id::text, size,
       CASE WHEN size <= %(body_bytes_max)s THEN coalesce(body_bytes, convert_to(body, 'UTF8')) END,
       CASE WHEN delay <= '0' THEN 0 ELSE extract(epoch FROM created_at) + extract(epoch FROM delay) END::float8,
       nullif(key, ''), nullif(group_id, '')
FROM (
    SELECT *, sum(size) OVER (ORDER BY position) AS total
    FROM (
        SELECT *, coalesce(octet_length(body), octet_length(body_bytes)) AS size
        FROM {table} WHERE queue = %(queue)s AND NOT set_aside ORDER BY position LIMIT %(limit)s
    ) AS oldest
) AS summed
WHERE total <= %(batch_bytes)s OR total = size
ORDER BY position"""

# A sequence can be reset, so the position only finds a row, and the id identifies it.
THESE_ROWS = "position = ANY(%s::bigint[]) AND id = ANY(%s::uuid[])"
# All queues share one connection, so no query may wait for a row that somebody has locked.
UNLOCKED_ROWS = "position = ANY(ARRAY(SELECT position FROM {table} WHERE " + THESE_ROWS + " FOR UPDATE SKIP LOCKED))"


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


def table_name(text: str) -> list[str]:
    """Split a name by the rules of SQL, in which only a quoted part keeps its capital letters."""
    if not re.fullmatch(rf"{IDENTIFIER}(\.{IDENTIFIER})?", text.strip()) or "%" in text:
        raise ValueError(f"--table must be NAME or SCHEMA.NAME, as in SQL and without %, not {text!r}")
    return [quoted.replace('""', '"') or plain.lower() for quoted, plain in re.findall(IDENTIFIER, text)]


def schema(name: list[str]) -> sql.Composed:
    function = sql.Identifier(*name[:-1], f"wake_{name[-1]}")
    return sql.SQL(SCHEMA).format(table=sql.Identifier(*name), function=function)


async def connect(database: str) -> Connection:
    settings: dict[str, Any] = {**CONNECTION_DEFAULTS, **conninfo_to_dict(database), "client_encoding": "UTF8"}
    return await AsyncConnection.connect(autocommit=True, **settings)


def arrays_of(rows: list[Row]) -> tuple[str, str]:
    """The parameters of THESE_ROWS."""
    return "{" + ",".join(str(row.position) for row in rows) + "}", "{" + ",".join(row.id for row in rows) + "}"


class Table:
    def __init__(self, connection: Connection, name: list[str]) -> None:
        self._connection, self._name = connection, name
        self._oid = 0

    async def _query(self, query: LiteralString, parameters: Any = None) -> list[tuple[Any, ...]]:
        statement = sql.SQL(query).format(table=sql.Identifier(*self._name))
        cursor = await self._connection.execute(statement, parameters, binary=True)
        return await cursor.fetchall() if cursor.description else []

    async def _find(self) -> int:
        [(oid,)] = await self._query("SELECT to_regclass(%s)::oid", [sql.Identifier(*self._name).as_string()])
        return int(oid or 0)

    async def open(self) -> None:
        """Set up the session, and create the table if it is missing."""
        # A relay that hangs loses its session, and with it the lock. A working one runs a query every second.
        await self._query("SET idle_session_timeout = '15s'")
        # The statistics of an outbox usually say that it is empty, and a plan for that would read a whole backlog.
        await self._query("SET enable_seqscan = off")
        await self._query("SET enable_bitmapscan = off")
        await self._query("SET jit = off")
        async with self._connection.transaction():
            await self._query("SELECT pg_advisory_xact_lock(%s, 0)", [LOCK_CLASS])
            if not await self._find():
                await self._connection.execute(schema(self._name))
            self._oid = await self._find()

    async def try_lock(self) -> bool:
        """Become the table's active relay. A query that waited for the lock would hold back the database's vacuum."""
        [(locked,)] = await self._query("SELECT pg_try_advisory_lock(%s, %s::oid::int)", [LOCK_CLASS, self._oid])
        return bool(locked)

    async def listen(self, listener: Connection) -> None:
        await listener.execute("SET idle_session_timeout = 0")
        await listener.execute(sql.SQL("LISTEN {}").format(sql.Identifier(f"holdfast_outbox_{self._oid}")))

    async def queues(self) -> set[str]:
        """The queues for which rows wait."""
        return {queue for (queue,) in await self._query(QUEUES)}

    async def first_rows(self, queue: str, limit: int) -> list[Row]:
        """The oldest rows that fit into one request. There is no cursor, because transactions commit out of order."""
        bounds = {"limit": limit, "batch_bytes": Limit.BATCH_BYTES, "body_bytes_max": BODY_BYTES_MAX}
        return [Row(*values) for values in await self._query(FIRST_ROWS, {"queue": queue, **bounds})]

    async def delete(self, rows: list[Row]) -> bool:
        """Returns whether all of them are gone."""
        deleted = await self._query("DELETE FROM {table} WHERE " + UNLOCKED_ROWS + " RETURNING 1", arrays_of(rows))
        if len(deleted) == len(rows):
            return True
        return not await self._query("SELECT 1 FROM {table} WHERE " + THESE_ROWS, arrays_of(rows))

    async def note_error(self, row: Row, error: str, set_aside: bool) -> bool:
        """Returns whether the row could be changed."""
        query = "UPDATE {table} SET error = %s, set_aside = %s WHERE " + UNLOCKED_ROWS + " RETURNING 1"
        return bool(await self._query(query, (error, set_aside, *arrays_of([row]))))
