"""Send a message if and only if a database transaction commits.

The transaction writes the message into an outbox table. A relay sends the rows and then deletes them. If it crashes
between the two steps it sends them again, and the queue drops the copies because the row id is the dedup id.
"""

import sqlite3
from datetime import timedelta

import holdfast_client as holdfast

database = sqlite3.connect(":memory:")
database.execute("CREATE TABLE users (name TEXT)")
# AUTOINCREMENT, because a row id that is used again would be dropped as a duplicate.
database.execute("CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, body TEXT)")
welcome = holdfast.Client().queue("welcome")


def sign_up(name: str) -> None:
    with database:
        database.execute("INSERT INTO users VALUES (?)", [name])
        database.execute("INSERT INTO outbox (body) VALUES (?)", [f"Welcome, {name}"])


def relay(crash: bool = False) -> None:
    rows = database.execute("SELECT id, body FROM outbox ORDER BY id LIMIT 256").fetchall()
    results = welcome.send_batch(holdfast.Outgoing(body, dedup_id=f"outbox-{row}") for row, body in rows)
    if crash:
        return
    with database:
        for (row, _), result in zip(rows, results, strict=True):
            if isinstance(result, holdfast.HoldfastError):
                print(f"row {row} stays in the outbox: {result}")
            else:
                database.execute("DELETE FROM outbox WHERE id = ?", [row])


welcome.ensure(dedup_window=timedelta(days=1))  # longer than the relay can be down
sign_up("ann")
sign_up("bob")
relay(crash=True)
relay()
print(f"{welcome.stats().ready} messages are ready")
