"""The code of docs/outbox.md runs as it is printed, with only the grants that the page names."""

import os
import subprocess
import sys

import psycopg
import pytest
from conftest import blocks, print_schema, take, take_messages
from holdfast_client.records import JobState

DJANGO, SQLALCHEMY, WAIT = blocks("outbox.md", "python")


@pytest.fixture(scope="module", autouse=True)
def roles(server):
    server.sql("CREATE ROLE shop LOGIN; CREATE ROLE relay LOGIN")


@pytest.fixture
def url_of_the_shop(database, start_relay):
    """A relay runs, and neither it nor the shop owns the table."""
    [grants] = (block for block in blocks("outbox.md", "sql") if "GRANT" in block)
    database.sql(f"GRANT USAGE ON SCHEMA public TO PUBLIC; {print_schema()} {grants}")  # That is the default.
    url = f"postgresql+psycopg://{{}}@/postgres?host={database.folder}"
    start_relay(url=url.format("relay"))
    return url.format("shop")


def test_the_commands(database, client, start_relay, monkeypatch):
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


def test_django_and_sqlalchemy(database, client, url_of_the_shop):
    shipments = client.queue("shipments")
    shipments.ensure(dedup_window=86400)
    connection = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "shop"}
    settings = {"default": {**connection, "HOST": str(database.folder)}}
    setup = f"import django.conf; django.conf.settings.configure(DATABASES={settings}); django.setup()\n"
    for program in setup + DJANGO, SQLALCHEMY:
        subprocess.run([sys.executable, "-c", program], env=os.environ | {"DATABASE_URL": url_of_the_shop}, check=True)
    database.await_rows(0)
    jobs = [(job.json()["order"], job.tag, job.attributes) for job in take_messages(client, shipments)]
    assert jobs == [(18, "parcel", {"region": "eu"}), (19, "parcel", {"region": "eu"})]


def test_a_wait_returns_the_result_of_its_own_job(queue, url_of_the_shop):
    def echo(message):
        message.set_result(message.body)

    page = {}
    exec(WAIT, page)
    queue.set(keep_finished=3600)
    with queue.worker(echo), psycopg.connect(url_of_the_shop.replace("+psycopg", ""), autocommit=True) as connection:
        for number in range(20):
            job = page["run_job"](connection, queue, str(number))
            assert (job.state, job.result) == (JobState.DONE, b"%d" % number)
        with pytest.raises(ValueError, match="TooLarge"):
            page["run_job"](connection, queue, "x" * (5 << 20))


def test_explain_names_the_ids_that_fill_a_budget(database, client, queue, start_relay):
    def cli(*words):
        return " ".join(subprocess.run(["holdfast", *words], capture_output=True, text=True).stdout.split())

    start_relay()
    queue.set(dedup_window=86400)
    database.insert(queue, range(1000))
    database.await_rows(0)
    take(client, queue)
    cli("policy", "set", queue.name, "--max-total-bytes", str(164 * 1000))
    explanation = cli("explain", queue.name)
    assert "dedup ids, which it keeps for 86400 s" in explanation
    assert f"holdfast queue set {queue.name} dedup_window=" in explanation
