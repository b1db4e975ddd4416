"""Each committed row gives one job, and no other row gives any."""

import os
import random
import socket
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from cluster import Cluster
from conftest import (
    WINDOW,
    Postgres,
    assert_once_and_in_order,
    between_send_and_delete,
    blocks,
    print_schema,
    take,
    take_messages,
)
from support import PATIENCE, until


def await_blocked(database):
    until(lambda: database.sql("SELECT pid FROM pg_locks WHERE NOT granted"), "a blocked query", interval=0.1)


def test_columns_and_two_tables_for_one_queue(database, client, queue, start_relay):
    other = 'public."Odd; name"'
    database.sql(print_schema("--table", other))
    start_relay()
    start_relay("--table", other)
    for table, numbers in ("holdfast_outbox", range(100)), (other, range(100, 140)):
        database.insert(queue, numbers, table)
        database.await_rows(0, table)
    assert_once_and_in_order(take(client, queue), range(140))

    text, large = '{"a": "\\"é\\x41 %s\r\n"}', b"\0\xff" * 100_000
    insert = "INSERT INTO holdfast_outbox (queue, body, body_bytes, delay, key) VALUES (%s, %s, %s, %s, %s)"
    rows = [(text, None, None, ""), ("", None, "-1 day", None), ("later", None, "1 hour", "k")]
    with database.connect() as connection:
        for row in rows + [(None, large, None, None)] * 8:
            connection.execute(insert, (queue.name, *row))
    database.await_rows(0)
    assert take(client, queue) == [text.encode(), b""] + [large] * 8
    assert queue.cancel(key="k") == 1


def test_tags_attributes_and_priorities(database, client, queue, start_relay):
    start_relay()
    insert = "INSERT INTO holdfast_outbox (queue, body, tag, attributes, priority) VALUES (%s, %s, %s, %s::jsonb, %s)"
    typed = '{"text": "é", "whole": 18446744073709551615, "real": 1.5, "yes": true, "none": null}'
    bad = [("t" * 65, None, None), (None, None, 0), (None, None, 17), (None, None, -1)]
    bad += [(None, text, None) for text in ("[1]", '"x"', '{"a": {}}', '{"a": 1e30}', '{"a": 1e5000}', '{"": 1}')]
    with database.connect() as connection:
        for row in [("plain", "", "null", None), *(("bad", *values) for values in bad), ("urgent", "mail", typed, 1)]:
            connection.execute(insert, (queue.name, *row))
    database.await_rows(len(bad))
    assert database.sql("SELECT DISTINCT body, set_aside FROM holdfast_outbox") == [("bad", True)]
    urgent, plain = take_messages(client, queue)
    assert (urgent.body, urgent.tag, plain.body, plain.attributes) == (b"urgent", "mail", b"plain", {})
    assert urgent.attributes == {"text": "é", "whole": 2**64 - 1, "real": 1.5, "yes": True, "none": None}


def test_rows_for_a_topic_reach_each_subscriber_once(database, client, queue, topic, start_relays):
    start_relays()
    small = client.queue(f"{queue.name}-small")
    small.create(max_messages=7, dedup_window=WINDOW)
    topic.subscribe(small.name)
    database.sql(
        "INSERT INTO holdfast_outbox (topic, body) VALUES ('missing', 'x'), (%s, repeat('x', 2e6::int))", topic.name
    )
    database.insert(topic, range(200), to="topic")
    query = "SELECT split_part(error, ':', 1), set_aside FROM holdfast_outbox WHERE error <> '' ORDER BY position"
    expected = [("NotFound", False), ("TooLarge", True), ("QueueFull", False)]
    until(lambda: database.sql(query) == expected, f"the errors {expected}", interval=0.1)
    assert database.sql("SELECT error FROM holdfast_outbox WHERE topic = 'missing'") == [
        ("NotFound: the topic does not exist: create it first",)
    ]
    small.set(max_messages=0)
    database.await_rows(2)
    for subscriber in queue, small:
        assert_once_and_in_order(take(client, subscriber), range(200))


def test_rows_wait_for_the_first_subscription(database, client, queue, topic, start_relay):
    start_relay()
    client.ops.topic_unsubscribe(topic=topic.name, queue=queue.name)
    database.insert(topic, range(8), to="topic")
    until(lambda: database.sql("SELECT 1 FROM holdfast_outbox WHERE error LIKE 'NoSubscriber%'"), "the error")
    topic.subscribe(queue.name)
    database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(8))


def test_a_row_that_a_topic_rejects_is_not_overtaken_in_its_group(database, client, queue, topic, start_relay):
    start_relay()
    full = client.queue(f"{queue.name}-full")
    full.create(max_messages=1)
    full.send("x")
    topic.subscribe(full.name, filter="rare")
    values = "(%s, 'first', 'g', 'rare'), (%s, 'other', 'h', NULL), (%s, 'second', 'g', NULL)"
    database.sql(f"INSERT INTO holdfast_outbox (topic, body, group_id, tag) VALUES {values}", *[topic.name] * 3)
    until(lambda: database.sql("SELECT 1 FROM holdfast_outbox WHERE error LIKE 'QueueFull%'"), "the error")
    assert take(client, queue) == [b"other"]
    database.await_rows(2)  # A row that is sent does not stay until its dedup id is forgotten.
    full.set(max_messages=2)
    database.await_rows(0)
    assert take(client, queue) == [b"first", b"second"]


def test_a_relay_that_cannot_reach_the_cluster_holds_up_no_other(database, client, queue, start_relay):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(PATIENCE)
        start_relay("--cluster", "{}:{}".format(*silent.getsockname()))
        database.insert(queue, range(50))
        with silent.accept()[0]:
            start_relay()
            database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(50))


def test_an_empty_token_file_sets_no_row_aside(database, start_relay, tmp_path, request):
    token, root, own = "t" * 32, tmp_path / "root-token", tmp_path / "token"
    root.write_text(token)
    root.chmod(0o600)
    own.touch()
    cluster = Cluster(tmp_path / "cluster", size=1, flags=["--auth", "--root-token-file", root], token=token)
    request.addfinalizer(cluster.stop)
    cluster.heal()
    cluster.call("QUEUE_CREATE", queue="q", attributes={"dedup_window": WINDOW * 1000})
    start_relay("--cluster", "{}:{}".format(*cluster.direct[1]), "--token-file", own)
    database.sql("INSERT INTO holdfast_outbox (queue, body) VALUES ('q', 'x')")
    query = "SELECT split_part(error, ':', 1), set_aside FROM holdfast_outbox WHERE error <> ''"
    assert until(lambda: database.sql(query), "the error", interval=0.1) == [("AuthFailed", False)]
    own.write_text(token)
    database.await_rows(0)


def test_transactions_that_commit_out_of_order_or_roll_back(database, client, queue, start_relays):
    start_relays()
    with database.connect() as late, database.connect() as undone:
        for connection, body in (late, "late"), (undone, "undone"):
            connection.execute("INSERT INTO holdfast_outbox (queue, body) VALUES (%s, %s)", (queue.name, body))
        database.insert(queue, [1])
        database.await_rows(0)
        assert take(client, queue) == [b"1"]
        undone.rollback()
    database.await_rows(0)
    assert take(client, queue) == [b"late"]


def test_bad_rows_are_set_aside_and_blocked_queues_hold_up_no_other(database, client, queue, start_relays):
    start_relays()
    names = "missing", "unique", "full", "brief"
    missing, unique, full, brief = (client.queue(f"{queue.name}-{name}") for name in names)
    unique.create(dedup_mode="until_done", dedup_window=WINDOW)
    full.create(max_messages=7, dedup_window=WINDOW)
    brief.create(dedup_window=WINDOW - 1)
    for blocked in missing, unique, full, brief:
        database.insert(blocked, range(20))
    database.sql(f"""INSERT INTO holdfast_outbox (queue, body, key, delay) VALUES
        ('{queue.name}', 'first', NULL, NULL), ('{queue.name}', repeat('x', 2000000), NULL, NULL),
        ('{queue.name}', 'long key', repeat('k', 200), NULL), ('{queue.name}', 'far', NULL, '100000000 years'),
        ('', 'no name', NULL, NULL), ('{queue.name}', 'last', NULL, NULL),
        ('{queue.name}', repeat('x', 7000000), NULL, NULL)""")
    query = "SELECT split_part(error, ':', 1), set_aside FROM holdfast_outbox WHERE error <> '' ORDER BY position"
    expected = [(status, False) for status in ("QueueNotFound", "Conflict", "QueueFull", "Conflict")]
    expected += [(status, True) for status in ("TooLarge", *["InvalidArgument"] * 3, "TooLarge")]
    until(lambda: database.sql(query) == expected, f"the errors {expected}", interval=0.1)
    until(lambda: queue.stats().ready >= 2, "the jobs of the good rows")
    assert take(client, queue) == [b"first", b"last"]

    missing.create(dedup_window=WINDOW)
    brief.set(dedup_window=WINDOW)
    unique.set(dedup_mode="window", force=True)
    full.set(max_messages=20)
    database.sql("UPDATE holdfast_outbox SET key = NULL, set_aside = false WHERE body = 'long key'")
    database.await_rows(4)
    assert take(client, queue) == [b"long key"]
    for blocked in missing, unique, full, brief:
        assert_once_and_in_order(take(client, blocked), range(20))


def test_locked_rows_hold_up_only_their_own_queue(database, client, queue, start_relay):
    relay, other = start_relay(), client.queue(f"{queue.name}-other")
    other.create(dedup_window=WINDOW)
    with between_send_and_delete(database, client, queue, range(5)):
        until(lambda: "from being deleted" in relay.log(), "the warning")
        database.insert(other, [7])
        database.await_rows(5)
        assert take(client, other) == [b"7"]
    database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(5))


def test_crashes_between_the_send_and_the_delete(database, client, queue, start_relays):
    relays = start_relays()
    with between_send_and_delete(database, client, queue, range(50)):
        bodies = take(client, queue)
        for relay in relays:
            relay.kill()
        relays = start_relays()
        until(lambda: all("from being deleted" in relay.log() for relay in relays), "the second send")
    database.await_rows(0)
    with between_send_and_delete(database, client, queue, range(50, 100)):
        bodies += take(client, queue)
        database.crash()
    database.start()
    database.await_rows(0)
    assert_once_and_in_order(bodies, range(100))
    assert take(client, queue) == []


def test_killed_relays_leaders_and_databases_under_load(nodes, database, client, queue, start_relays):
    seed = int(os.environ.get("HOLDFAST_RUN_SEED", "20"))
    print(f"repeat it with HOLDFAST_RUN_SEED={seed}")
    chance = random.Random(seed)
    relays = start_relays()
    count = 0
    for victim in chance.sample(["relay", "leader", "database"] * 2, 6):
        database.insert(queue, range(count, count + 2000))
        goal = count + chance.randrange(1, 1000)
        count += 2000
        until(lambda goal=goal: queue.stats().ready >= goal, "some jobs")
        if victim == "relay":
            for relay in relays:
                relay.kill()
            relays = start_relays()
        elif victim == "leader":
            nodes.kill(nodes.leader())
            nodes.heal()
        else:
            database.crash()
            database.start()
    database.await_rows(0)
    assert_once_and_in_order(take(client, queue), range(count))


def test_a_promoted_replica_repeats_rows_and_row_numbers(database, client, queue, start_relay, request):
    database.sql(print_schema())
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
