"""A settle carries the credit for its place, so a job costs one log entry. That credit is never lost or doubled."""

import contextlib
import http.server
import subprocess
import threading
from collections.abc import Iterator

from cases.repeats import gateway
from cases.suspects import expect_no_begin, expire, hold_suspects
from cases.worker import has_messages
from cluster import BUILD, HOST
from context import Context, case
from driver import Driver, body_of
from proxy import CHANGED, CUT, DROP, Passing
from support import PATIENCE

JOBS = 60


def is_offer(passing: Passing) -> bool:
    return passing.is_request("SETTLE") and "credit" in passing.frame.fields


def is_grant(passing: Passing) -> bool:
    return passing.is_reply("SETTLE") and bool(passing.frame.fields.get("credit"))


def fill(t: Context, **attributes: int) -> None:
    t.create(**attributes)
    t.put(*map(str, range(JOBS)))


@contextlib.contextmanager
def one_entry_for_each_job(t: Context, **attributes: int) -> Iterator[None]:
    """The block drains a backlog with one slot. The margin is for the cluster's own entries."""
    fill(t, **attributes)
    before = t.cluster.call("NODE_STATUS")["last_index"]
    yield
    t.await_stats(acked_total=JOBS)
    entries = t.cluster.call("NODE_STATUS")["last_index"] - before
    assert entries < 1.5 * JOBS, f"{JOBS} jobs took {entries} log entries"
    assert sum(request.get("credit", 0) for request in t.requests("SETTLE")) >= JOBS


def expect_full(t: Context, client: Driver, slots: int, acked: int) -> None:
    """The worker holds exactly one message for each slot, although more are ready."""
    t.await_stats(acked_total=acked, leased=slots)
    client.do("set", queue=t.queue, max_failures=5, lease_ms=600_000)  # It is logged behind any excess lease.
    t.expect_stats(leased=slots, failed=0)


def expect_whole_credit(t: Context, client: Driver, acked: int) -> None:
    """For a worker with two slots, one of which stays busy."""
    for more in range(3):
        received = client.begun()
        assert received["deliveries"] == 1, received
        expect_full(t, client, 2, acked + more)
        client.finish(received)


@case()
def job_costs_one_entry(t: Context) -> None:
    with one_entry_for_each_job(t):
        t.worker(auto=True)


@case("c")
def command_of_the_cli_costs_one_entry(t: Context) -> None:
    """The rate limit is never reached, but keeps the CLI from prefetching."""
    command = [BUILD / "holdfast", "--cluster", ",".join(t.cluster.addresses.values()), "worker", t.queue]
    with one_entry_for_each_job(t, rate=10_000, rate_burst=10_000):
        subprocess.run([*command, "--until-empty", "--", "true"], check=True, timeout=PATIENCE, capture_output=True)


class Endpoint(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()


@case("c")
def push_costs_one_entry(t: Context) -> None:
    with http.server.HTTPServer((HOST, 0), Endpoint) as server, contextlib.ExitStack() as stack:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        url, allowed = f"http://{HOST}:{server.server_port}/", t.folder / "allowed"
        allowed.write_text(f"* {url} addresses={HOST}\n")
        with one_entry_for_each_job(t, max_inflight=1):
            t.cluster.call("PUSH_SET", queue=t.queue, attributes={"url": url, "unsigned": True})
            stack.enter_context(gateway(t, "--push-allow", allowed))


@case()
def ack_does_not_wait_for_earlier_acks(t: Context) -> None:
    fill(t)
    client = t.worker(8)
    running = [client.begun() for _ in range(8)]
    t.network.add(lambda passing: DROP if passing.is_request("SETTLE") else None)
    for received in running:
        sent = t.network.once(lambda passing: passing.is_request("SETTLE"), DROP)
        client.finish(received)
        assert sent.wait(PATIENCE)
    assert [request.get("credit") for request in t.requests("SETTLE")] == [1] * 8


@case()
def rejected_settle_keeps_its_place(t: Context) -> None:
    def reject(passing: Passing) -> str:
        t.expect_stats(leased=2, acked_total=0)
        return passing.reject("RateLimited")

    fill(t)
    rejections = [t.network.once(is_offer, reject, nth) for nth in (1, 2)]
    client = t.worker(2)
    client.begun()
    client.finish(client.begun())
    expect_whole_credit(t, client, 1)
    assert all(rejection.is_set() for rejection in rejections)


@case()
def settle_of_a_removed_message_frees_one_place(t: Context) -> None:
    def remove(passing: Passing) -> None:
        t.cluster.call("SETTLE", queue=t.queue, kind=6, entries=passing.frame.fields["entries"])

    fill(t)
    t.network.once(is_offer, remove)
    client = t.worker(2)
    client.begun()
    client.finish(client.begun())
    expect_whole_credit(t, client, 0)


@case()
def delivery_that_is_lost_with_a_settle_comes_again(t: Context) -> None:
    def cut(_: Passing) -> str:
        t.await_stats(received=3)
        return CUT

    fill(t)
    fired = t.network.once(is_grant, cut)
    client = t.worker(2)
    client.begun()
    client.finish(client.begun())
    expect_whole_credit(t, client, 1)
    assert fired.is_set()


@case()
def credit_is_whole_after_a_settle_times_out(t: Context) -> None:
    """The node has added the credit, but the worker never learns that, and its connection stays open."""
    t.create()
    t.put("a", "b")
    t.network.once(is_grant, DROP)
    client = t.driver(timeout_ms=3000)
    client.start("work", queue=t.queue, concurrency=2)
    client.begun()
    received = client.begun()
    subscribed = t.network.once(lambda passing: passing.is_request("SUBSCRIBE"), None)
    client.finish(received)
    assert subscribed.wait(PATIENCE)
    t.put(*"cdefgh")
    expect_whole_credit(t, client, 1)


@case()
def offer_that_the_node_does_not_take_is_given_separately(t: Context) -> None:
    def ignore_offer(passing: Passing) -> str | None:
        if not is_offer(passing):
            return None
        del passing.frame.fields["stream"], passing.frame.fields["credit"]
        return CHANGED

    fill(t)
    t.network.add(ignore_offer)
    client = t.worker(2)
    client.begun()
    expect_whole_credit(t, client, 0)
    assert t.network.requests("CREDIT")


@case()
def open_offer_brings_nothing_beside_a_suspect(t: Context) -> None:
    """The suspect uses up the credit while a settle is on its way to the node with more."""
    t.create()
    held = hold_suspects(t, "suspect", repeated=True)
    t.put("first")
    client = t.worker(2)
    received = client.begun()
    delivered = t.network.once(has_messages, None)

    def overtake(_: Passing) -> None:
        expire(t, held)
        assert delivered.wait(PATIENCE)

    t.network.once(is_offer, overtake)
    client.finish(received)
    suspect = client.begun()
    t.put("later")
    expect_no_begin(t, client)
    t.expect_stats(leased=1, ready=1, acked_total=1)
    client.finish(suspect)
    assert [body_of(suspect), body_of(client.begun())] == ["suspect", "later"]
