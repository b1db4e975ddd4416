"""What an outbox row costs the application. Run it with: tests/clients/outbox/check -s bench_commits.py

The manual's transaction runs from 32 connections, and inserts its job into the outbox or into a plain table with a
primary key. No relay runs, because it would compete for the same cores. The tables take turns, so that a change in the
machine's load affects both.
"""

import re
import statistics
import subprocess

import pytest
from conftest import Postgres, print_schema
from support import until

ROUNDS, SECONDS, ORDERS = 9, 2, 100_000
TRANSACTION = """\\set order random(1, {orders})
BEGIN;
UPDATE orders SET paid = true WHERE id = :order;
INSERT INTO {table} (queue, body) VALUES ('shipments', '{{"order": 17}}');
COMMIT;
"""


def rate(server, table):
    server.sql(f"TRUNCATE {table}")
    command = ["pgbench", "--no-vacuum", "--client=32", f"--time={SECONDS}", "--file=-", server.url]
    output = subprocess.check_output(command, input=TRANSACTION.format(table=table, orders=ORDERS), text=True)
    return float(re.search(r"tps = ([\d.]+)", output)[1])


@pytest.mark.parametrize("synchronous", [False, True])
def test_commits_with_an_outbox_row(request, synchronous):
    server = Postgres()
    request.addfinalizer(server.remove)
    server.sql(f"""{print_schema()}
        CREATE TABLE plain (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, queue text, body text);
        CREATE TABLE orders (id int PRIMARY KEY, paid boolean);
        INSERT INTO orders SELECT generate_series(1, {ORDERS})""")
    if synchronous:
        request.addfinalizer(Postgres(primary=server, follows=True).remove)
        (server.folder / "data/postgresql.auto.conf").write_text("synchronous_standby_names = '*'\n")
        server.run("pg_ctl", "reload")
        until(lambda: server.sql("SELECT sync_state FROM pg_stat_replication") == [("sync",)], "the standby")
    plain, outbox = zip(*((rate(server, "plain"), rate(server, "holdfast_outbox")) for _ in range(ROUNDS)), strict=True)
    shares = sorted(ours / theirs for ours, theirs in zip(outbox, plain, strict=True))
    print(
        f"\n{'with' if synchronous else 'without'} a synchronous standby: {statistics.median(outbox):.0f} commits a second "
        f"with an outbox row, and {statistics.median(plain):.0f} with a plain row; the median share is "
        f"{statistics.median(shares):.0%}, and the rounds range from {shares[0]:.0%} to {shares[-1]:.0%} (aim: 90%)"
    )
