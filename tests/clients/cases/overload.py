"""With more load than the disk allows, most stored sends are confirmed, and the others fail unsent."""

import collections
import concurrent.futures
import fcntl
import os
import resource
import time
import urllib.error

from cases.repeats import gateway
from cluster import BUILD
from context import case
from driver import message

BODY = "x" * 40_000
SECONDS = 30
RATE = int(os.environ.get("HOLDFAST_OVERLOAD_RATE", 200))


def start_node(t):
    t.use_own_cluster(size=1)
    t.cluster.addresses[1] = "{}:{}".format(*t.cluster.direct[1])  # the proxy would keep every frame
    t.cluster.programs[1] = BUILD / "slow_sync"
    t.cluster.environment |= {"SLOW_SYNC_PROGRAM": str(BUILD / "holdfastd"), "SLOW_SYNC_DIR": str(t.folder)}
    t.cluster.heal()
    t.create()


def measure(t, start, status_of):
    assert status_of(start()) is None
    delay = t.folder / f"sync-delay.{t.cluster.processes[1].pid}"
    delay.write_text("500")
    began, sends = time.monotonic(), []
    for n in range(RATE * SECONDS):
        time.sleep(max(0, began + n / RATE - time.monotonic()))
        sends.append(start())
    seconds, stored_meanwhile = time.monotonic() - began, t.stats()["sent"]
    statuses = collections.Counter(map(status_of, sends))
    delay.unlink()
    assert status_of(start()) is None
    stored, confirmed = t.stats()["sent"] - 2, statuses.pop(None, 0)
    print(f"offered {len(sends) / seconds:.0f}/s, stored {stored_meanwhile / seconds:.0f}/s")
    print(f"confirmed {confirmed} of {stored} stored; errors: {dict(statuses)}")
    assert len(sends) >= 2 * stored_meanwhile, "the load was too low: raise HOLDFAST_OVERLOAD_RATE"
    assert confirmed <= stored <= confirmed + statuses["UnknownOutcome"]
    assert confirmed >= 0.8 * stored and stored_meanwhile >= 25 * seconds


@case("by name")
def overload(t):
    start_node(t)
    client, sent = t.driver(timeout_ms=10_000), message(BODY)
    fcntl.fcntl(client.process.stdin, fcntl.F_SETPIPE_SZ, 1 << 20)  # one command exceeds the default
    measure(
        t,
        lambda: client.start("send", queue=t.queue, message=sent),
        lambda number: client.next(number).get("error", {}).get("status"),
    )


@case("by name", "c")
def overload_of_the_gateway(t):
    def post():
        try:
            return send(BODY)
        except urllib.error.HTTPError as error:
            with error:
                return {429: "RateLimited", 504: "UnknownOutcome"}.get(error.code, error.code)

    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    start_node(t)
    with gateway(t) as send, concurrent.futures.ThreadPoolExecutor(11 * RATE) as pool:
        measure(t, lambda: pool.submit(post), lambda future: future.result())
