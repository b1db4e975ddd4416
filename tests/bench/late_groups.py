#!/usr/bin/env python3
"""What the history of a RocketMQ topic costs, on three nodes.

usage: HOLDFAST_BUILD=build tests/bench/late_groups.py absent [GROUPS] | late [MESSAGES] | search [MESSAGES [NODES]]
                                                       | sends OTHER_BUILD | tags [rocketmq]

absent   the bytes and the CPU time of sends to a topic with one group, without and with 2,000 absent groups
late     a new group consumes a history of a million messages, while another queue is probed
search   the requests and the time of searches by key and by each id among ten million messages. Then another queue is
         probed during searches, and a listing on a terminal is interrupted
sends    a million sends with a key and an id, in batches, to this build and to another, such as the last release
tags     ten groups with one tag each consume 20,000 messages of 200 bytes: the growth of the store, and the CPU time.
         With `rocketmq`, the same messages go to a real RocketMQ, whose store does not depend on its groups.
"""

import atexit
import contextlib
import os
import pty
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "doors/rocketmq"))
from remoting_compare import ROCKETMQ_BROKER, enter_namespace, start_rocketmq
from remoting_rules import Consumer, address, count

# isort: split
import remoting
from support import BUILD, api, cli, enter_temporary_folder, local_cluster, node_metrics, start_cluster, until

SENDS = 3000
BATCH = 1000
ROUND = 20 * BATCH
ROUNDS = 50
SEARCHES = 5
MOST_REQUESTS = 20
TAGS = 10
TAGGED = 20_000


def cpu_seconds(folder: str = "cluster") -> float:
    """Of all nodes."""
    pids = [file.read_text().strip() for file in Path(folder).glob("n*/pid")]
    threads = [file for pid in pids for file in Path(f"/proc/{pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text().split()[0]) for file in threads) / 1e9


def state_bytes() -> int:
    subprocess.run(["holdfast", "cluster", "backup", "state.backup"], check=True, capture_output=True)
    size = Path("state.backup").stat().st_size
    Path("state.backup").unlink()
    return size


def measure_sends(topic: str, groups: int) -> None:
    def start_and_end(number: int) -> None:
        with contextlib.closing(remoting.Connection(address())) as connection:
            assert connection.heartbeat({f"ended-{number}": {topic: "*"}}).code == 0

    cli("topic", "create", topic)
    cli("group", "create", topic, "live")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(start_and_end, range(groups)))
    cli("topic", "keep-history", topic, "--absent-after", "1s")
    until(lambda: api("topic-show", topic=topic)["topics"][0]["subscribers"] == 1, "the groups rest", interval=0.5)
    producer = remoting.Connection(address())
    for name in "first", "next":  # Each absent group takes one message of the first round.
        size, seconds = state_bytes(), cpu_seconds()
        for _ in range(SENDS):
            assert producer.produce(topic, os.urandom(200)).code == 0
        seconds = cpu_seconds() - seconds
        print(f"{groups} absent groups, the {name} {SENDS} sends: {state_bytes() - size} bytes, {seconds:.2f} s of CPU")
    for group in "new", "ended-0":
        consume(topic, group, 2 * SENDS)


def consume(topic: str, group: str, total: int) -> list[bytes]:
    consumer = Consumer(remoting.Connection(address()), topic, group, consumeType="CONSUME_ACTIVELY")
    bodies: list[bytes] = []
    while len(bodies) < total:
        bodies += [record.body for record in until(lambda: consumer.pull(256, wait=1), "more messages")]
        consumer.commit = consumer.offset
    return bodies


def probe(done: threading.Event, pause_seconds: float = 0.02) -> list[float]:
    times = []
    while not done.wait(pause_seconds):
        start = time.monotonic()
        assert "error" not in api("send", queue="other", entries=[{"body": "x"}])
        times.append(1000 * (time.monotonic() - start))
    return times


def measure_late_group(total: int) -> None:
    cli("queue", "create", "other")
    bodies = [b"%0100d" % number for number in range(total)]
    producer = remoting.Connection(address())
    for at in range(0, total, BATCH):
        batch = remoting.batch((body, {}) for body in bodies[at : at + BATCH])
        assert producer.produce("late", batch, m="true").code == 0
    leader, done, start = local_cluster("leader"), threading.Event(), time.monotonic()
    with ThreadPoolExecutor() as pool:
        probing = pool.submit(probe, done)
        try:
            assert consume("late", "g", total) == bodies
        finally:
            done.set()
    assert count("late:g", "lag") == 0 and local_cluster("leader") == leader
    times = probing.result()
    print(f"{total} messages came once and in order, in {time.monotonic() - start:.1f} s")
    print(f"{len(times)} sends to another queue: median {statistics.median(times):.1f} ms, slowest {max(times):.1f} ms")


def interrupt_search(*words: str) -> None:
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvpe("holdfast", ["holdfast", *words], os.environ | {"TERM": "xterm", "HOLDFAST_PROGRESS_DELAY": "0s"})
    shown = b""
    while not (line := re.search(rb"search: [^\r]*%[^\r\x1b]*", shown)):
        shown += os.read(terminal, 4096)
    os.write(terminal, b"\x03")
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    print(f"the terminal showed '{line[0].decode()}', and Ctrl-C ended the search with {status}")
    assert status != 0


def probe_during(what: str, work: Callable[[], object]) -> None:
    done, start = threading.Event(), time.monotonic()
    with ThreadPoolExecutor() as pool:
        probing = pool.submit(probe, done, 0.002)
        try:
            work()
        finally:
            done.set()
    times = probing.result()
    figures = f"median {statistics.median(times):.1f} ms, p99 {statistics.quantiles(times, n=100)[98]:.1f} ms"
    print(f"{what}: {time.monotonic() - start:.1f} s; {len(times)} sends to another queue: {figures}")


def keyed_batch(first: int) -> bytes:
    numbers = range(first, first + BATCH)
    return remoting.batch((b"%0200d" % n, {"UNIQ_KEY": f"7F{n:030X}", "KEYS": f"order-{n}"}) for n in numbers)


def search_whole_history(terms: dict[str, str]) -> tuple[int, int, float]:
    """Returns the matches, the requests and the milliseconds."""
    start = time.monotonic()
    matches, requests, page = 0, 0, {"cursor": None}
    while "cursor" in page:
        page = api("topic-search", topic="kept", newest_first=True, cursor=page["cursor"], **terms)
        matches, requests = matches + len(page.get("messages", [])), requests + 1
    return matches, requests, 1000 * (time.monotonic() - start)


def measure_search(total: int) -> None:
    cli("queue", "create", "other")
    producer = remoting.Connection(address())
    offset_ids = {total: f"{1:016X}{2**40:016X}"}
    for at in range(0, total, BATCH):
        ids = producer.produce("kept", keyed_batch(at), m="true").fields["msgId"].split(",")
        offset_ids |= {0: ids[0]} if at == 0 else {}
        offset_ids[total - 1] = ids[-1]
    assert api("topic-show", topic="kept")["topics"][0]["history_messages"] == total
    for place, number in ("the oldest", 0), ("the newest", total - 1), ("an absent one", total):
        for way, terms in (
            ("key", {"key": f"order-{number}"}),
            ("id", {"producer_id": f"7F{number:030X}"}),
            ("offset id", {"producer_id": offset_ids[number]}),
        ):
            seconds = cpu_seconds()
            matches, requests, times = zip(*(search_whole_history(terms) for _ in range(SEARCHES)), strict=True)
            cpu_ms = 1000 * (cpu_seconds() - seconds) / SEARCHES
            figures = f"median {statistics.median(times):.0f} ms, slowest {max(times):.0f} ms, {cpu_ms:.0f} ms of CPU"
            print(f"{place} by {way}: {max(requests)} requests; {figures}", flush=True)
            assert set(matches) == {int(number < total)}
            assert max(requests) <= MOST_REQUESTS
    interrupt_search("topic", "search", "kept", "--limit", str(total))
    probe_during("no search", lambda: time.sleep(5))
    probe_during("100 searches", lambda: [search_whole_history({"key": "order-0"}) for _ in range(100)])


def compare_sends(other_build: Path) -> None:
    """The two clusters take turns, so that a change of the machine's speed affects both."""
    producers, rounds = {}, {"other": [], "this": []}
    for name, programs in ("other", other_build), ("this", BUILD):
        os.environ["CLUSTER_DIR"] = name
        unittest.addModuleCleanup(local_cluster, "stop", "--dir", Path(name).resolve())
        start_cluster(programs=programs)
        cli("topic", "create", "kept")
        cli("group", "create", "kept", "g")
        producers[name] = remoting.Connection(address())
    for number in range(ROUNDS):
        batches = [keyed_batch(first) for first in range(number * ROUND, (number + 1) * ROUND, BATCH)]
        for name in sorted(rounds, reverse=number % 2 == 1):
            seconds, start = cpu_seconds(name), time.monotonic()
            for batch in batches:
                assert producers[name].produce("kept", batch, m="true").code == 0
            rounds[name].append((time.monotonic() - start, cpu_seconds(name) - seconds))
    for name, results in rounds.items():
        seconds, cpu = map(statistics.median, zip(*results, strict=True))
        print(
            f"{name} build: {ROUND / seconds:.0f} sends a second, {1e6 * cpu / ROUND:.2f} us of the nodes' CPU for each"
        )


def send_tagged(server: str) -> None:
    def send(tag: int) -> None:
        producer = remoting.Connection(server)
        for number in range(TAGGED // TAGS):
            properties = {"TAGS": f"t{tag}", "UNIQ_KEY": os.urandom(16).hex().upper(), "WAIT": "true"}
            fields = {"c": "TBW102", "d": 4, "e": number % 4, "f": 0, "g": int(time.time() * 1000), "h": 0}
            response = producer.produce("tags", os.urandom(200), properties, **fields)
            assert response.code == 0, response

    with ThreadPoolExecutor(TAGS) as pool:
        list(pool.map(send, range(TAGS)))


def store_megabytes() -> list[float]:
    """The used bytes and the data file, each of the largest node."""
    metrics = node_metrics()
    names = "store_bytes", "store_file_bytes"
    return [max(map(float, re.findall(rf"^holdfast_{name} (\S+)", metrics, re.M))) / 1e6 for name in names]


def measure_tags() -> None:
    def work(consumer: Consumer) -> None:
        for _ in range(TAGGED // TAGS // 20):
            consumer.take(20)
            consumer.commit = consumer.offset
        while count(f"tags:{consumer.group}", "acked_total") < TAGGED:
            consumer.pull(wait=0.2)

    cli("topic", "create", "tags")
    consumers = [Consumer(remoting.Connection(address()), "tags", f"g{tag}", f"t{tag}") for tag in range(TAGS)]
    time.sleep(30)  # A new gateway keeps unmatched messages for this long.
    before, seconds = store_megabytes(), cpu_seconds()
    with ThreadPoolExecutor(TAGS) as pool:
        working = pool.map(work, consumers)
        send_tagged(address())
        list(working)
    used, file = (now - then for now, then in zip(store_megabytes(), before, strict=True))
    print(
        f"the store grew by {used:.1f} MB, and its file by {file:.1f} MB; {cpu_seconds() - seconds:.1f} s of CPU",
        flush=True,
    )
    time.sleep(7 * 60)  # The cluster remembers each receive and each ack for five minutes.
    print(f"after seven minutes, {store_megabytes()[0] - before[0]:.1f} MB remain")


def measure_tags_on_rocketmq() -> None:
    def megabytes(folder: str) -> float:
        """Its files are sparse."""
        return sum(file.stat().st_blocks * 512 for file in Path(folder).rglob("*")) / 1e6

    with contextlib.ExitStack() as stack:
        home = os.environ["HOME"] = os.environ["ROCKETMQ_HOME"] = stack.enter_context(tempfile.TemporaryDirectory())
        os.chdir(home)
        start_rocketmq(stack)
        before = megabytes("store")
        send_tagged(ROCKETMQ_BROKER)
        print(
            f"the store grew by {megabytes('store') - before:.1f} MB, with {megabytes('store/index'):.1f} MB of index"
        )


def main(what: str, number: str = "", nodes: str = "3") -> None:
    if number == "rocketmq":
        enter_namespace()
        measure_tags_on_rocketmq()
        return
    other_build = Path(number).resolve()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    if what == "sends":
        compare_sends(other_build)
        return
    start_cluster("--nodes", nodes)
    cli("cluster", "upgrade")
    if what == "absent":
        measure_sends("alone", 0)
        measure_sends("crowded", int(number or 2000))
    elif what == "search":
        measure_search(int(number or 10_000_000))
    elif what == "tags":
        measure_tags()
    else:
        measure_late_group(int(number or 1_000_000))


if __name__ == "__main__":
    main(*sys.argv[1:])
