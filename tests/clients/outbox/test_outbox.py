"""Each committed row gives one job, and no other row gives any."""

import contextlib
import os
import random
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from conftest import Postgres
from holdfast_client.records import PauseMode
from support import ROOT, until


def blocks(page, language):
    return re.findall(rf"```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.S)


def take(client, queue):
    """Ack all ready jobs, and return their bodies."""
    bodies = []
    while messages := queue.receive(max=256, wait=0):
        bodies += [message.body for message in messages]
        client.tx(ack=messages)
    return bodies


def assert_once_and_in_order(bodies, numbers):
    for group in range(4):
        assert [n for n in map(int, bodies) if n % 4 == group] == [n for n in numbers if n % 4 == group]


def await_blocked(database):
    until(lambda: database.sql("SELECT pid FROM pg_locks WHERE NOT granted"), "a blocked query", interval=0.1)


@contextlib.contextmanager
def between_send_and_delete(database, client, queue, numbers):
    """The relay has sent these rows, and is kept from deleting them."""
    client.ops.pause(queue=queue.name, mode=PauseMode.SEND)
    database.insert(queue, numbers)
    with contextlib.closing(database.connect()) as blocker:
        blocker.execute("SELECT FROM holdfast_outbox FOR KEY SHARE")
        client.ops.pause(queue=queue.name, mode=PauseMode.NONE)
        until(lambda: queue.stats().ready >= len(numbers), "the jobs")
        yield


def test_the_page(database, client, start_relay, monkeypatch):
    monkeypatch.setenv("DATABASE_URL", database.url)
    [commands] = blocks("outbox.md", "sh")
    relay = start_relay(command=["bash", "-ec", commands.replace("holdfast-outbox", "exec holdfast-outbox")])
    database.sql("CREATE TABLE orders (id int, paid boolean)")
    for statements in blocks("outbox.md", "sql"):
        database.sql(statements)
    database.await_rows(0)
    assert take(client, client.queue("shipments")) == [b'{"order": 17}']
    relay.terminate()
    assert relay.wait() == 0
    assert "WARNING" not in relay.log()


def test_columns_and_two_tables_for_one_queue(database, client, queue, start_relay):
    other = 'public."Odd; name"'
    database.sql(subprocess.check_output(["holdfast-outbox", "--print-schema", "--table", other], text=True))
    relay = start_relay()
    start_relay("--table", other)
    for table, numbers in ("holdfast_outbox", range(100)), (other, range(100, 140)):
        database.insert(queue, numbers, table)
        database.await_rows(0, table)
    assert_once_and_in_order(take(client, queue), range(140))
    assert "dedup_window of 300 s" in relay.log()

    text, large = '{"a": "\\"é\\x41 %s\r\n"}', b"\0\xff" * 100_000
    insert = "INSERT INTO holdfast_outbox (queue, body, body_bytes, delay, key) VALUES (%s, %s, %s, %s, %s)"
    rows = [(text, None, None, ""), ("", None, "-1 day", None), ("later", None, "1 hour", "k")]
    with database.connect() as connection:
        for row in rows + [(None, large, None, None)] * 8:
            connection.execute(insert, (queue.name, *row))
    database.await_rows(0)
    assert take(client, queue) == [text.encode(), b""] + [large] * 8
    assert queue.cancel(key="k") == 1


def test_transactions_that_commit_out_of_order_or_roll_back(database, client, queue, start_relay):
    start_relay()
    with database.connect() as late, database.connect() as undone:
        for connection, body in (late, "late"), (undone, "undone"):
            connection.execute("INSERT INTO holdfast_outbox (queue, body) VALUES (%s, %s)", (queue.name, body))
        database.insert(queue, [1])
        database.await_rows(0)
        assert take(client, queue) == [b"1"]
        undone.rollback()
    database.await_rows(0)
    assert take(client, queue) == [b"late"]


def test_bad_rows_are_set_aside_and_blocked_queues_hold_up_no_other(database, client, queue, start_relay):
    start_relay()
    missing, unique, full = (client.queue(f"{queue.name}-{name}") for name in ("missing", "unique", "full"))
    unique.create(dedup_mode="until_done")
    full.create(max_messages=7)
    for blocked in missing, unique, full:
        database.insert(blocked, range(20))
    database.sql(
        f"""INSERT INTO holdfast_outbox (queue, body, key, delay) VALUES
        ('{queue.name}', 'first', NULL, NULL), ('{queue.name}', repeat('x', 2000000), NULL, NULL),
        ('{queue.name}', 'long key', repeat('k', 200), NULL), ('{queue.name}', 'far', NULL, '100000000 years'),
        ('', 'no name', NULL, NULL), ('{queue.name}', 'last', NULL, NULL),
        ('{queue.name}', repeat('x', 7000000), NULL, NULL)"""
    )
    query = "SELECT split_part(error, ':', 1), set_aside FROM holdfast_outbox WHERE error <> '' ORDER BY position"
    expected = [(status, False) for status in ("QueueNotFound", "Conflict", "QueueFull")]
    expected += [(status, True) for status in ("TooLarge", *["InvalidArgument"] * 3, "TooLarge")]
    until(lambda: database.sql(query) == expected, f"the errors {expected}", interval=0.1)
    until(lambda: queue.stats().ready >= 2, "the jobs of the good rows")
    assert take(client, queue) == [b"first", b"last"]

    missing.create()
    unique.set(dedup_mode="window")
    full.set(max_messages=20)
    database.sql("UPDATE holdfast_outbox SET key = NULL, set_aside = false WHERE body = 'long key'")
    database.await_rows(4)
    assert take(client, queue) == [b"long key"]
    for blocked in missing, unique, full:
        assert_once_and_in_order(take(client, blocked), range(20))


def test_locked_rows_hold_up_only_their_own_queue(database, client, queue, start_relay):
    relay, other = start_relay(), client.queue(f"{queue.name}-other")
    other.create()
    with between_send_and_delete(database, client, queue, range(5)):
        until(lambda: "from being deleted" in relay.log(), "the warning")
        database.insert(other, [7])
        database.await_rows(5)
        assert take(client, other) == [b"7"]
    database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(5))


def test_crashes_between_the_send_and_the_delete(database, client, queue, start_relay):
    active, standby = start_relay(), start_relay()
    assert "stands by" in standby.log()
    with between_send_and_delete(database, client, queue, range(50)):
        bodies = take(client, queue)
        active.kill()
        until(lambda: "from being deleted" in standby.log(), "the second send")
    database.await_rows(0)
    with between_send_and_delete(database, client, queue, range(50, 100)):
        bodies += take(client, queue)
        database.crash()
    database.start()
    database.await_rows(0)
    assert_once_and_in_order(bodies, range(100))
    assert take(client, queue) == []


def test_killed_relays_leaders_and_databases_under_load(nodes, database, client, queue, start_relay):
    seed = int(os.environ.get("HOLDFAST_RUN_SEED", "20"))
    print(f"repeat it with HOLDFAST_RUN_SEED={seed}")
    chance = random.Random(seed)
    relays = [start_relay(), start_relay()]
    count = 0
    for victim in chance.sample(["relay", "leader", "database"] * 2, 6):
        database.insert(queue, range(count, count + 2000))
        goal = count + chance.randrange(1, 1000)
        count += 2000
        until(lambda goal=goal: queue.stats().ready >= goal, "some jobs")
        if victim == "relay":
            for relay in relays:
                relay.kill()
            relays = [start_relay(), start_relay()]
        elif victim == "leader":
            nodes.kill(nodes.leader())
            nodes.heal()
        else:
            database.crash()
            database.start()
    database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(count))


def test_a_promoted_replica_repeats_rows_and_row_numbers(database, client, queue, start_relay, request):
    database.sql(subprocess.check_output(["holdfast-outbox", "--print-schema"], text=True))
    database.insert(queue, range(50))
    replica = Postgres(primary=database)
    request.addfinalizer(replica.remove)
    start_relay(url=f"host={replica.folder},{database.folder} user=test dbname=postgres")
    database.insert(queue, range(50, 250))
    database.await_rows(0)
    bodies = take(client, queue)
    database.crash()
    request.addfinalizer(database.start)
    replica.run("pg_ctl", "promote")
    replica.insert(queue, range(250, 500))
    replica.await_rows(0)
    assert_once_and_in_order(bodies + take(client, queue), range(500))


def test_a_mistake_in_the_command_ends_it_with_one_error(nodes, database):
    database.sql("CREATE TABLE orders (id int)")
    for words, error in ([database.url, "--table", "orders"], '"queue"'), (["shop"], "shop"), (["--table=a b"], "NAME"):
        result = subprocess.run(["holdfast-outbox", *words], capture_output=True, text=True)
        assert result.returncode == 1 and error in result.stderr and "Traceback" not in result.stderr, result


def test_the_checker_of_prepared_messages_agrees_with_the_transaction(database):
    create, record, check = (block.replace("$1", "%s") for block in blocks("topics.md", "sql"))
    database.sql(create)
    for message_id, commits in ("slow", True), ("undone", False):
        with ThreadPoolExecutor() as checker, database.connect() as producer:
            producer.execute(record, [message_id])
            decision = checker.submit(database.sql, check, message_id)
            await_blocked(database)
            if not commits:
                producer.rollback()
        assert decision.result() == database.sql(check, message_id) == [(commits,)]
    assert database.sql(check, "not begun") == [(False,)]
    with pytest.raises(psycopg.errors.UniqueViolation):
        database.sql(record, "not begun")
