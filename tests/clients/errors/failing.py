"""A job that fails in the way that its text names, for each way to run Python. See test_names.py."""

import asyncio
import os
import sys
import traceback

import httpx
import pydantic
import sqlalchemy


class Invoice(pydantic.BaseModel):
    amount: int
    email: str


def get(status, number):
    httpx.get(f"{os.environ['SERVICE']}/{status}/{number}", trust_env=False).raise_for_status()


def sync(status, number):
    try:
        get(status, number)
    except httpx.HTTPError as error:
        raise RuntimeError("sync failed") from error


def execute(statement):
    with sqlalchemy.create_engine("sqlite://").begin() as database:
        database.exec_driver_sql("CREATE TABLE orders (id INT PRIMARY KEY, amount INT NOT NULL)")
        database.exec_driver_sql(statement)


async def in_task_group(number):
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.to_thread(get, 429, number))


WAYS = {
    "401": lambda number: get(401, number),
    "404": lambda number: get(404, number),
    "503": lambda number: get(503, number),
    "column": lambda number: execute(f"SELECT plan FROM orders WHERE id = {number}"),
    "statement": lambda number: execute(f"DELETE FROM orders WHERE plan = {number}"),
    "duplicate": lambda number: execute(f"INSERT INTO orders VALUES ({number}, 1), ({number}, 2)"),
    "null": lambda number: execute(f"INSERT INTO orders VALUES ({number}, NULL)"),
    "long": lambda number: execute(f"SELECT {'amount, ' * 500} id FROM items WHERE id = {number}"),
    "pydantic": lambda number: Invoice(amount=f"x{number}", email="ann@example.org"),
    "missing": lambda number: Invoice(amount=number),
    "wrapped404": lambda number: sync(404, number),
    "wrapped503": lambda number: sync(503, number),
    "group": lambda number: asyncio.run(in_task_group(number)),
}


def log_and_exit(number, complaint):
    """A command logs an exception, goes on, and fails for another reason."""
    try:
        get(404, number)
    except httpx.HTTPError:
        traceback.print_exc()
    sys.exit(complaint)


WAYS["mail"] = lambda number: log_and_exit(number, "the mail server is down")
WAYS["card"] = lambda number: log_and_exit(number, "the card was declined")


def fail(text):
    way, number = text.split()
    WAYS[way](number)


if __name__ == "__main__" and sys.argv[1:]:
    import holdfast_client

    holdfast_client.Client().queue(sys.argv[1]).work(lambda message: fail(message.text()))
elif __name__ == "__main__":
    fail(sys.stdin.read())
