"""The relay's delay and rate, on three nodes. Run it with: tests/clients/outbox/check -s bench_outbox.py"""

import statistics
import time
from queue import SimpleQueue

from support import PATIENCE, until

SAMPLES = 500
BACKLOG = 200_000


def test_delay_from_the_commit_to_the_handler(database, queue, start_relay):
    start_relay()
    started, delays_ms = SimpleQueue(), []
    with queue.worker(lambda _: started.put(time.monotonic())), database.connect() as connection:
        for _ in range(SAMPLES):
            connection.execute("INSERT INTO holdfast_outbox (queue, body) VALUES (%s, repeat('x', 200))", [queue.name])
            begin = time.monotonic()
            connection.commit()
            delays_ms.append((started.get(timeout=PATIENCE) - begin) * 1000)
            time.sleep(0.02)  # Each job finds an idle relay.
    percentiles = statistics.quantiles(delays_ms, n=100)
    print(f"\nfrom COMMIT to the handler: median {percentiles[49]:.1f} ms, p99 {percentiles[98]:.1f} ms")


def test_rate_of_one_relay(database, queue, start_relay):
    start_relay()
    query = "INSERT INTO holdfast_outbox (queue, body) SELECT %s, repeat('x', 200) FROM generate_series(1, %s)"
    database.sql(query, queue.name, BACKLOG)
    begin = time.monotonic()
    until(lambda: queue.stats().ready == BACKLOG, "all jobs", interval=0.1)
    print(f"\none relay moves {BACKLOG / (time.monotonic() - begin):.0f} rows a second")
