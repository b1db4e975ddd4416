"""The relay leaves the user's database as it is, and works with what release 0.7.0 has left there."""

import contextlib
import io
import signal
import subprocess
import sys
import tarfile
import time

import psycopg
import pytest
from conftest import Pooler, Postgres, assert_once_and_in_order, print_schema, take, take_messages
from support import PATIENCE, ROOT, TIMING, until

TRIGGERS = "SELECT tgname FROM pg_trigger WHERE tgrelid = 'holdfast_outbox'::regclass"


@pytest.fixture(scope="session")
def old_relay(tmp_path_factory):
    """The command that runs the relay of release 0.7.0."""
    releases = (ROOT / "tests/upgrade/releases").read_text().splitlines()
    [commit] = [line.split()[1] for line in releases if line.startswith("0.7.0 ")]
    git = ["git", "-c", "safe.directory=*", "-C", ROOT, "archive", f"{commit}:proto/python"]
    archive = subprocess.run(git, capture_output=True)
    if archive.returncode != 0:
        pytest.skip("this clone lacks the commit of release 0.7.0")
    folder = tmp_path_factory.mktemp("released")
    tarfile.open(fileobj=io.BytesIO(archive.stdout)).extractall(folder)
    return ["env", f"PYTHONPATH={folder}", sys.executable, "-m", "holdfast_client.outbox"]


@pytest.fixture
def old_table(database, old_relay):
    database.sql(subprocess.check_output([*old_relay, "--print-schema"], text=True))
    assert database.sql(TRIGGERS)


def states_of_the_pool(pooler):
    """The settings, locks, prepared statements and channels of each session. A DO block reveals further settings."""
    query = """SELECT pg_backend_pid(), ARRAY(
        SELECT name || '=' || setting FROM pg_settings WHERE name NOT LIKE 'plpgsql.%' OR source <> 'default'
        UNION ALL SELECT 'lock' FROM pg_locks WHERE locktype = 'advisory'
        UNION ALL SELECT name FROM pg_prepared_statements UNION ALL SELECT pg_listening_channels())"""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(psycopg.connect(pooler.url)) for _ in range(Pooler.SESSIONS)]
        return dict(connection.execute(query).fetchone() for connection in connections)


def test_relays_change_no_session_of_a_pool(database, client, queue, pooler, start_relay):
    before = states_of_the_pool(pooler)
    relays = [start_relay(url=pooler.url) for _ in range(3)]
    for first in range(0, 200, 10):
        database.insert(queue, range(first, first + 10))
        assert states_of_the_pool(pooler) == before
    database.await_rows(0)
    assert states_of_the_pool(pooler) == before
    assert_once_and_in_order(take(client, queue), range(200))
    assert not any("not available" in relay.log() for relay in relays)


def test_pooled_relays_leave_a_database_that_has_vanished(database, client, queue, pooler, start_relay, request):
    relays = [start_relay(url=pooler.url) for _ in range(2)]
    standby = Postgres(primary=database, follows=True)
    request.addfinalizer(standby.remove)
    assert len(states_of_the_pool(pooler)) == Pooler.SESSIONS
    with database.vanished():
        until(lambda: pooler.busy_sessions() == len(relays), "both relays hang")
        standby.run("pg_ctl", "promote")
        began = time.monotonic()
        standby.insert(queue, [1])
        pooler.switch_to(standby)
        until(lambda: queue.stats().ready == 1, "the job", interval=0.2)
        took = time.monotonic() - began
        until(lambda: all("has not answered a query for 30 s" in relay.log() for relay in relays), "the warnings")
    print(f"the job came after {took:.1f} s")
    assert took < 60 or not TIMING


def test_a_transaction_with_a_row_can_be_prepared(database, client, queue, start_relay):
    start_relay()
    database.sql(f"INSERT INTO holdfast_outbox (queue, body) VALUES ('{queue.name}', 'x'); PREPARE TRANSACTION 'one'")
    with psycopg.connect(database.url, autocommit=True) as connection:
        connection.execute("COMMIT PREPARED 'one'")
    database.await_rows(0)
    assert take(client, queue) == [b"x"]


def test_a_backlog_is_not_read_for_each_batch(database, client, queue, topic, start_relay):
    database.sql(print_schema() + "ANALYZE holdfast_outbox; ALTER TABLE holdfast_outbox SET (autovacuum_enabled = off)")
    for to in "queue", "topic":
        database.sql(f"INSERT INTO holdfast_outbox ({to}, body) SELECT 'missing', 'x' FROM generate_series(1, 20000)")
        database.sql(f"INSERT INTO holdfast_outbox ({to}, body) VALUES (%s, 'x')", queue.name)
    relay = start_relay()
    until(lambda: queue.stats().ready == 2 and relay.log().count(" wait: ") == 2, "both kinds of rows")
    relay.terminate()
    until(lambda: not database.sql("SELECT 1 FROM pg_stat_activity WHERE application_name = 'holdfast-outbox'"))
    query = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'holdfast_outbox'"
    [(rows_read,)] = until(lambda: database.sql(query + " AND n_tup_upd > 0"), "the relay's statistics")
    assert rows_read < 20000


def test_a_table_is_upgraded_while_old_and_new_relays_run(
    database, client, queue, topic, old_table, old_relay, start_relay
):
    old = start_relay(command=[*old_relay, database.url])
    new = start_relay()
    database.insert(queue, range(100))
    database.await_rows(0)
    file = database.sql("SELECT pg_relation_filenode('holdfast_outbox')")
    with database.connect() as slow:
        slow.execute("INSERT INTO holdfast_outbox (queue, body, group_id) VALUES (%s, 100, 0)", [queue.name])
        with pytest.raises(psycopg.errors.LockNotAvailable):
            database.sql(print_schema())
    database.sql(print_schema() * 2)
    assert database.sql(TRIGGERS) == []
    assert database.sql("SELECT pg_relation_filenode('holdfast_outbox')") == file
    assert len(database.sql("SELECT 1 FROM pg_indexes WHERE tablename = 'holdfast_outbox'")) == 3

    new.send_signal(signal.SIGSTOP)
    database.sql("INSERT INTO holdfast_outbox (topic, body, tag) VALUES (%s, 'news', 't')", topic.name)
    database.insert(queue, range(101, 200))
    database.await_rows(1)
    assert_once_and_in_order(take(client, queue), range(200))
    assert old.poll() is None
    new.send_signal(signal.SIGCONT)
    database.await_rows(0)
    assert [(message.body, message.tag) for message in take_messages(client, queue)] == [(b"news", "t")]


def test_a_table_in_another_schema_is_named(database, start_relay):
    database.sql(print_schema() + "CREATE SCHEMA other")
    relay = start_relay(url=database.url + " options=-csearch_path=other")
    database.sql("DROP SCHEMA other CASCADE")
    assert "other.holdfast_outbox, so this relay ignores public.holdfast_outbox" in relay.log()


def test_a_mistake_in_the_command_ends_it_with_one_error(nodes, database):
    database.sql("CREATE TABLE orders (id int)")
    for words, error in ([database.url, "--table", "orders"], '"queue"'), (["shop"], "shop"), (["--table=a b"], "NAME"):
        result = subprocess.run(["holdfast-outbox", *words], capture_output=True, text=True)
        assert result.returncode == 1 and error in result.stderr and "Traceback" not in result.stderr, result


def test_no_error_shows_a_password(nodes, database):
    host = f"/postgres?host={database.folder}"
    for words in (
        [f"postgresql+psycopg://test:secret@{host}&unknown=1"],
        [f"mysql://test:secret@{host}"],
        [f"postgresql://test:secret%zz@{host}"],
        ["postgresql://test:top@secret@localhost/postgres"],
        ["postgresql://test:secret/top@localhost/postgres"],
        [f"{database.url} password=top secret"],
        [*database.url.split(), "password=secret"],
        [f"--url=postgresql://test:secret@{host}"],
        ["--table", f"postgresql://test:secret@{host}"],
    ):
        result = subprocess.run(["holdfast-outbox", *words], capture_output=True, text=True, timeout=PATIENCE)
        assert result.returncode != 0 and result.stderr and "secret" not in result.stdout + result.stderr, result


def test_a_database_without_an_encoding_takes_only_utf8(database, client, queue, start_relay):
    with psycopg.connect(database.url, autocommit=True) as connection:
        connection.execute("CREATE DATABASE raw ENCODING SQL_ASCII TEMPLATE template0")
    url = database.url + " dbname=raw"
    start_relay(url=url)
    with psycopg.connect(url, autocommit=True, client_encoding="UTF8") as connection:
        insert = "INSERT INTO holdfast_outbox (queue, body, tag) VALUES (%s, 'x', convert_from(%s, 'SQL_ASCII'))"
        with pytest.raises(psycopg.errors.CharacterNotInRepertoire):
            connection.execute(insert, [queue.name, b"\xff"])
        connection.execute(insert, [queue.name, "é".encode()])
    assert [message.tag for message in until(lambda: take_messages(client, queue))] == ["é"]
