#!/usr/bin/env python3
"""One changed bit in any tree of one node costs no confirmed work, except in the moment before a leader notices it.

usage: HOLDFAST_BUILD=build tests/cluster/changed_bits.py [--jobs N] SEED|FIRST-LAST...
       HOLDFAST_BUILD=build tests/cluster/changed_bits.py Quick|Quarantine

A trial starts from the stored backup of the last release, and from queues whose contents the test knows. Together
they have records in every tree but `session_share`, whose records have expired. A trial's seed chooses the tree, the
record, the bit, and whether the damaged node leads first. The trial uses every record while a client sends and cancels
messages, changes the leader, and waits until all states agree.
"""

import argparse
import collections
import contextlib
import dataclasses
import json
import multiprocessing
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import use_client_python

use_client_python()
# ruff: noqa: E402

import holdfast_client as holdfast
import lmdb_file
from bugs_cluster import CORRECTED, cli, temporary_cluster
from holdfast_client.records import MessageState, PauseMode, SendEntry, SettleEntry, SettleKind
from support import ROOT, until

HOUR = 3600
APPLIED_INDEX_IN_META = 8
KNOWN_QUEUES = ("known/ready", "known/timers", "known/groups", "known/orders")
SCRATCH_QUEUE = "scratch"
SESSION = b"p" * 16
ATTEMPT = b"a" * 16
STATES = (MessageState.READY, MessageState.LEASED, MessageState.SCHEDULED, MessageState.PARKED)
WINDOW = re.compile(r"its responses to the requests in the entries (\d+) to (\d+) may have been wrong")
# How the damaged node has found out, by the first of these that its log has.
DISCOVERIES = {
    "chain": "it has led to another outcome",
    "checksum": "the checksum of",
    "failure": "the state machine has failed|the process has crashed",
    "start": "it cannot be loaded",
    "digest": "differs from the state of a majority|cannot be read completely",
}


def must(line):
    done = cli(line)
    assert done.returncode == 0, done
    return done.stdout


def last_release():
    return (ROOT / "tests/upgrade/releases").read_text().splitlines()[-1].split()[0]


@dataclasses.dataclass
class Ledger:
    """What the cluster has confirmed, by the bodies of the messages."""

    stored: set = dataclasses.field(default_factory=set)
    ended: set = dataclasses.field(default_factory=set)
    receipts: dict = dataclasses.field(default_factory=dict)

    def send(self, queue, body, **options):
        sent = queue.send(body, **options)
        if not sent.duplicate:
            self.stored.add(body)
        return sent

    def end(self, body, request):
        """If the request fails, the message may or may not remain."""
        self.stored.discard(body)
        request()
        self.ended.add(body)

    def find_harm(self, client):
        bodies = collections.Counter(body for queue in KNOWN_QUEUES for body in bodies_in(client, queue))
        return [
            *(f"lost {body}" for body in self.stored - bodies.keys()),
            *(f"returned {body}" for body in self.ended & bodies.keys()),
            *(f"doubled {body}" for body, count in bodies.items() if count > 1),
        ]


def bodies_in(client, queue):
    for state in STATES:
        cursor = None
        while cursor != b"":
            page = client.ops.peek(queue=queue, state=state, limit=1000, cursor=cursor)
            yield from (message.body.decode() for message in page.messages)
            cursor = page.cursor


class Rejected(Exception):
    pass


def attempt(call, *arguments, **options):
    """A damaged leader may reject anything or return a date that overflows. A lost one leaves the outcome unknown."""
    with contextlib.suppress(holdfast.HoldfastError, Rejected):
        return call(*arguments, **options)


def ack(client, queue, receipt):
    (result,) = client.ops.settle(queue=queue, kind=SettleKind.ACK, entries=[SettleEntry(receipt=receipt)]).results
    if result.status != 0:
        raise Rejected(result.message)


def fill_known_queues(client, ledger):
    ready, timers, groups, _ = queues = [client.queue(name) for name in KNOWN_QUEUES]
    for queue in queues:
        queue.create(lease=HOUR, dedup_window=HOUR, keep_finished=HOUR)
    for i in range(12):
        ledger.send(ready, f"ready {i}", dedup_id=f"dedup-id-{i:02}", tag=f"tag{i % 3}", key=f"ready{i}")
        ledger.send(timers, f"timer {i}", delay=HOUR, key=f"timer{i}")
        ledger.send(groups, f"grouped {i}", group=f"group{i % 4}")
    # The backup's tombstones, producer sessions and attempts have expired. These messages are in no ledger.
    scratch = client.queue(SCRATCH_QUEUE)
    scratch.create()
    scratch.send("cancelled", delay=HOUR, key="cancelled")
    scratch.cancel(key="cancelled")
    epoch = client.ops.session_open(session=SESSION).epoch
    client.ops.send(queue=SCRATCH_QUEUE, entries=[SendEntry(body=b"x")], session=SESSION, epoch=epoch, sequence=1)
    client.ops.receive(queues=[SCRATCH_QUEUE], attempt=ATTEMPT)
    for message in client.ops.receive(queues=[ready.name], max=6, session=b"s" * 16).messages:
        ledger.receipts[message.body.decode()] = message.receipt


def use_known_queues(client, ledger):
    """Half of the messages stay, so that a loss shows."""
    ready, timers, groups, _ = (client.queue(name) for name in KNOWN_QUEUES)
    attempt(client.ops.receive, queues=[SCRATCH_QUEUE], attempt=ATTEMPT)
    attempt(client.ops.session_open, session=SESSION)
    for i in range(12):
        attempt(ledger.send, ready, f"ready {i}", dedup_id=f"dedup-id-{i:02}")
        if i % 2 == 0:
            attempt(ledger.end, f"timer {i}", lambda i=i: timers.cancel(key=f"timer{i}"))
        else:
            attempt(timers.reschedule, key=f"timer{i}", delay=2 * HOUR)
    for body, receipt in ledger.receipts.items():
        attempt(ledger.end, body, lambda receipt=receipt: ack(client, ready.name, receipt))
    for queue in (ready, groups):
        for i, message in enumerate(attempt(queue.receive, max=20) or ()):
            if i % 2 == 0:
                attempt(ledger.end, message.text(), message.ack)


def use_restored_records(client):
    """Consume and then delete everything that came with the backup."""
    ops = client.ops
    for frozen in getattr(attempt(ops.frozen_list), "frozen", ()):
        attempt(ops.thaw, queue=frozen.queue or None, topic=frozen.topic or None, feature=frozen.feature or None)
    listed = getattr(attempt(ops.queue_list, limit=1000), "queue_infos", ())
    names = [info.name for info in listed if info.name not in KNOWN_QUEUES]
    topics = [info.name for info in getattr(attempt(ops.topic_list, limit=1000), "topics", ())]
    for name in names:
        attempt(ops.pause, queue=name, mode=PauseMode.NONE)
    for topic in topics:
        attempt(client.topic(topic).publish, "published", tag="red")
    for name in names:
        attempt(ops.reclaim, queue=name)
        attempt(ops.kick, queue=name, count=1000)
        if got := getattr(attempt(ops.receive, queues=[name], max=256), "messages", ()):
            entries = [SettleEntry(receipt=message.receipt) for message in got]
            attempt(ops.settle, queue=name, kind=SettleKind.ACK, entries=entries)
    for topic in topics:
        attempt(ops.topic_delete, topic=topic, force=True)
    for name in names:
        attempt(ops.queue_delete, queue=name, force=True)
    for user in getattr(attempt(ops.user_list), "users", ()):
        attempt(ops.user_remove, user=user.user)


@contextlib.contextmanager
def placing_orders(ledger):
    """Meanwhile, a client sends timeouts and cancels every other one by its id. Diverged ids would hit neighbours."""
    done = threading.Event()

    def place():
        with holdfast.Client(timeout=10) as client:
            orders = client.queue("known/orders")
            number = 0
            while number < 20 or not done.wait(0.005):
                number += 1
                sent = attempt(ledger.send, orders, f"order {number}", delay=HOUR)
                if sent and number % 2 == 0:
                    attempt(ledger.end, f"order {number}", lambda sent=sent: orders.cancel(id=sent.id))

    with ThreadPoolExecutor(1) as pool:
        placing = pool.submit(place)
        try:
            yield
        finally:
            done.set()
        placing.result()


def state_of(node):
    code, text = node.get("/api/status")
    return json.loads(text)["state"] if code == 200 else "down"


def shows_stale_queues(node):
    code, text = node.get("/api/queues")
    return json.loads(text)["stale"] if code == 200 else None


def has_found_out(node):
    return next((name for name, words in DISCOVERIES.items() if re.search(words, node.log())), None)


def lead(node):
    """It returns early if the node has found out that it is damaged."""

    def leads():
        cli(f"cluster transfer {node.number} --timeout 2s")
        return state_of(node) == "leader" or has_found_out(node)

    until(leads, f"node {node.number} leads", interval=0.1)


def await_agreement(damaged=None):
    """The damaged node may keep a read in quarantine, if the record at which it failed is gone before the states are
    compared. That is the row quarantine_outlasts_its_cause of tests/known_faults. Returns whether that is so."""
    findings = []

    def is_whole():
        if cli("cluster digest --timeout 3s").returncode != 0:
            return False
        done = cli("cluster status --check --json")
        findings[:] = json.loads(done.stdout.splitlines()[0]).get("findings", []) if done.stdout else []
        if done.returncode == 0 or not damaged or len(findings) != 1:
            return done.returncode == 0
        return findings[0].startswith(f"node {damaged.number} keeps a request in quarantine")

    until(is_whole, "all nodes vote and have the same state", interval=0.3)
    return bool(findings)


class Bench:
    """A stopped cluster, to whose files each trial returns."""

    def __init__(self, cluster, with_backup):
        self.cluster, self.nodes = cluster, cluster.nodes
        self.ledger = Ledger()
        self.restored = set()
        for node in self.nodes:
            node.program = CORRECTED
        if with_backup:
            self.restore()
        else:
            cluster.start(self.nodes)
        await_agreement()
        with holdfast.Client() as client:
            fill_known_queues(client, self.ledger)
        await_agreement()
        cluster.kill(self.nodes, gracefully=True)
        for node in self.nodes:
            node.data.rename(node.folder / "sound")

    def restore(self):
        subprocess.run(["tar", "xf", ROOT / f"tests/upgrade/stored/{last_release()}.tar.xz", "backup"], check=True)
        must(f"cluster restore backup --data {self.nodes[0].data}")
        self.restored = {(record.tree, record.key) for record in lmdb_file.records(self.nodes[0].data)}
        self.cluster.start(self.nodes)
        for node in self.nodes[1:]:
            until(lambda node=node: cli(f"cluster add {node.number}").returncode == 0, "the member", interval=0.3)
        await_agreement()

    def reset(self):
        """Returns the ledger of those files."""
        self.cluster.kill(self.cluster.running())
        for node in self.nodes:
            shutil.rmtree(node.data, ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", node.folder / "sound", node.data], check=True)
            (node.folder / "log").write_text("")
        return Ledger(set(self.ledger.stored), set(), self.ledger.receipts)

    def choose_record(self, node, seed, draw):
        by_tree = collections.defaultdict(list)
        for record in lmdb_file.records(node.data):
            by_tree[record.tree].append(record)
        records = by_tree[sorted(by_tree)[seed % len(by_tree)]]
        known = [record for record in records if (record.tree, record.key) not in self.restored]
        return draw.choice(known if known and draw.random() < 0.7 else records)

    def judge(self, ledger, damaged):
        """Returns the length of the window in entries, and the harm that was done in it."""
        if await_agreement(damaged):
            lead(next(node for node in self.nodes if node is not damaged))
        for node in self.nodes:
            assert node is damaged or not (has_found_out(node) or node.refills()), f"node {node.number} is accused"
        with holdfast.Client() as client:
            harm = ledger.find_harm(client)
        window = sum(int(last) - int(first) + 1 for first, last in WINDOW.findall(damaged.log()))
        # An entry holds at most one request of each of the two clients, and a request may harm two messages.
        assert len(harm) <= 4 * window, (harm, window)
        return window, harm

    def run_trial(self, seed):
        draw = random.Random(seed)
        ledger = self.reset()
        damaged, other = draw.sample(self.nodes, 2)
        leaders = draw.choice(((damaged, other), (damaged, other), (other, damaged)))
        record = self.choose_record(damaged, seed, draw)
        offset = draw.choice([*record.key_offsets, *record.value_offsets])
        lmdb_file.change_bit(damaged.data, offset, draw.randrange(8))
        self.cluster.start(self.nodes)
        lead(leaders[0])
        with holdfast.Client(timeout=3) as client, placing_orders(ledger):
            use_known_queues(client, ledger)
            use_restored_records(client)
            lead(leaders[1])
        window, harm = self.judge(ledger, damaged)
        return {
            "seed": seed,
            "tree": record.tree,
            "leads": leaders[0] is damaged,
            "found": has_found_out(damaged) or "overwritten",
            "window": window,
            "harm": harm,
        }


def run_seeds(seeds):
    results = []
    with temporary_cluster(3) as cluster:
        bench = Bench(cluster, with_backup=True)
        for seed in seeds:
            try:
                results.append(bench.run_trial(seed))
                print(json.dumps(results[-1]), flush=True)
            except Exception:
                results.append(None)
                print(f"FAILED: {sys.argv[0]} {seed}\n{traceback.format_exc()}{cluster.describe()}", flush=True)
    return results


class OnBench(unittest.TestCase):
    def setUp(self):
        self.bench = Bench(self.enterContext(temporary_cluster(3)), with_backup=False)
        self.ledger = self.bench.reset()
        self.nodes = self.bench.nodes


class Quarantine(OnBench):
    """This is a row of tests/known_faults."""

    def test_it_ends_when_the_damage_is_gone(self) -> None:
        node = self.nodes[0]
        name = next(record for record in lmdb_file.records(node.data) if record.tree == "qname" and record.key[0])
        lmdb_file.change_bit(node.data, name.value_offsets[0], 6)
        node.restarts = False
        self.bench.cluster.start(self.nodes)
        lead(node)
        cli("queue list")
        until(node.has_exited, "the node fails at the name")
        lmdb_file.change_bit(node.data, name.value_offsets[0], 6)
        self.bench.cluster.start([node])
        self.assertFalse(await_agreement(node), "the sound node still rejects the request")


class Quick(OnBench):
    def damage_dedup_id(self, node):
        """Returns the id that the node no longer knows."""
        record = next(record for record in lmdb_file.records(node.data) if record.tree == "once")
        data = (lmdb_file.state_folder(node.data) / "data.mdb").read_bytes()
        lmdb_file.change_bit(node.data, record.value_offsets[-1], 6)
        return data[: record.value_offsets.stop][-len("dedup-id-00") :].decode()

    def test_an_idle_leader_that_has_stored_a_repeat_stops_and_is_refilled(self):
        dedup_id = self.damage_dedup_id(self.nodes[0])
        self.bench.cluster.start(self.nodes)
        lead(self.nodes[0])
        with holdfast.Client() as client:
            queue = client.queue("known/ready")
            self.assertFalse(queue.send("repeat", dedup_id=dedup_id).duplicate)
            confirmed = time.monotonic()
            until(lambda: has_found_out(self.nodes[0]) == "chain", "the leader notices", interval=0.001)
            print(f"the idle leader noticed {1000 * (time.monotonic() - confirmed):.0f} ms after its wrong response")
        with placing_orders(self.ledger):
            until(self.nodes[0].refills, "the refill")
        self.assertEqual(self.bench.judge(self.ledger, self.nodes[0])[1], [])

    def test_two_nodes_that_differ_say_so_and_the_third_decides(self):
        dedup_id = self.damage_dedup_id(self.nodes[1])
        self.bench.cluster.start(self.nodes[:2])
        lead(self.nodes[0])
        with holdfast.Client() as client:
            self.assertTrue(client.queue("known/ready").send("repeat", dedup_id=dedup_id).duplicate)
        for node in self.nodes[:2]:
            until(lambda node=node: "no majority shows which state" in node.log(), "the warning")
        self.assertEqual([state_of(node) for node in self.nodes[:2]], ["leader", "follower"])
        self.assertIn("no majority shows which state", cli("cluster status").stdout)
        self.bench.cluster.start(self.nodes[2:])
        until(self.nodes[1].refills, "the refill")
        self.assertEqual(has_found_out(self.nodes[1]), "chain")
        self.assertEqual(self.bench.judge(self.ledger, self.nodes[1]), (0, []))

    def test_a_state_that_cannot_be_loaded_is_kept_until_the_others_have_a_leader(self):
        node = self.nodes[0]
        meta = next(record for record in lmdb_file.records(node.data) if (record.tree, record.key) == ("meta", b"m"))
        lmdb_file.change_bit(node.data, meta.value_offsets[APPLIED_INDEX_IN_META], 0)
        self.bench.cluster.start(self.nodes[:2])
        until(lambda: "the state cannot be loaded" in node.log(), "the node ends")
        self.assertEqual(node.refills(), 0)
        self.assertIn(meta, lmdb_file.records(node.data))
        self.bench.cluster.start(self.nodes[2:])
        until(node.refills, "the refill")
        self.assertEqual(self.bench.judge(self.ledger, node), (0, []))

    def test_a_leader_whose_transfer_has_failed_still_lets_a_node_refill(self):
        leader, node = self.nodes[:2]
        self.bench.cluster.start(self.nodes)
        await_agreement()
        lead(leader)
        node.process.send_signal(signal.SIGSTOP)
        self.assertNotEqual(cli(f"cluster transfer {node.number} --timeout 2s").returncode, 0)
        self.bench.cluster.kill([node])
        until(lambda: any(stale is False for stale in map(shows_stale_queues, self.nodes)), "current figures")
        checkpoint = lmdb_file.state_folder(node.data) / "checkpoint"
        checkpoint.write_bytes(b"\1" * checkpoint.stat().st_size)
        self.bench.cluster.start([node])
        until(node.refills, "the refill")
        self.assertEqual(self.bench.judge(self.ledger, node), (0, []))

    def test_a_damaged_majority_does_not_filter_out_a_message_for_its_damage(self):
        self.bench.cluster.start(self.nodes)
        await_agreement()
        must("topic create paid")
        must(f"topic subscribe paid {SCRATCH_QUEUE} --filter paid-tag")
        held_id = json.loads(must("publish paid sound --tag paid-tag --prepare --json"))["id"]
        await_agreement()
        self.bench.cluster.kill(self.nodes, gracefully=True)
        for node in self.nodes[1:]:
            data = (lmdb_file.state_folder(node.data) / "data.mdb").read_bytes()
            spans = (record.value_offsets for record in lmdb_file.records(node.data) if record.tree == "msg")
            lmdb_file.change_bit(node.data, max(data.find(b"paid-tag", span.start, span.stop) for span in spans), 0)
        self.bench.cluster.start(self.nodes)
        lead(self.nodes[0])
        cli(f"topic commit paid {held_id}")
        until(lambda: any(node.refills() for node in self.nodes), "the first refill")
        self.assertEqual(self.nodes[0].refills(), 0)
        await_agreement()
        self.assertIn("sound", must(f"peek {SCRATCH_QUEUE}"))

    def test_a_subscription_out_of_order_causes_no_endless_loop(self):
        leader, node = self.nodes[:2]
        queues = [f"subscriber-{number}" for number in range(12)]
        self.bench.cluster.start(self.nodes)
        must("topic create news")
        for queue in queues:
            must(f"queue create {queue}")
            must(f"topic subscribe news {queue}")
        await_agreement()
        self.bench.cluster.kill(self.nodes, gracefully=True)
        subscriptions = [record for record in lmdb_file.records(node.data) if record.tree == "queuesub"]
        lmdb_file.change_bit(node.data, subscriptions[4].key_offsets[0], 6)
        self.bench.cluster.start(self.nodes)
        lead(leader)
        for queue in queues:
            must(f"queue delete {queue} --force")
        self.assertEqual(self.bench.judge(self.ledger, node), (0, []))
        self.assertNotIn("endless loop", node.log())

    def test_two_followers_that_cannot_load_their_states_keep_their_disks(self):
        self.bench.cluster.start(self.nodes)
        await_agreement()
        lead(self.nodes[0])
        followers = self.nodes[1:]
        self.bench.cluster.kill(followers)
        for node in followers:
            checkpoint = lmdb_file.state_folder(node.data) / "checkpoint"
            checkpoint.write_bytes(b"\1" * checkpoint.stat().st_size)
        self.bench.cluster.start(followers)
        for node in followers:
            until(lambda node=node: "cannot be loaded" in node.log(), "the node ends")
            self.assertEqual(node.refills(), 0)

    def test_a_leader_in_a_dispute_keeps_its_log_for_the_node_that_decides(self):
        leader = self.nodes[0]
        dedup_id = self.damage_dedup_id(leader)
        self.bench.cluster.flags += ("--checkpoint-bytes", "1MiB", "--trailing-bytes", "1MiB")
        self.bench.cluster.start(self.nodes[:2])
        lead(leader)
        with holdfast.Client() as client:
            self.assertFalse(client.queue("known/ready").send("repeat", dedup_id=dedup_id).duplicate)
            until(lambda: "no majority shows which state" in leader.log(), "the warning")
            for _ in range(200):
                client.queue(SCRATCH_QUEUE).send(bytes(200_000))
        self.bench.cluster.start(self.nodes[2:])
        until(lambda: any(node.refills() for node in self.nodes), "the refill")
        self.assertEqual(self.bench.judge(self.ledger, leader)[1], [])


def seeds_of(word):
    first, _, last = word.partition("-")
    return range(int(first), int(last or first) + 1)


def summarize(results):
    windows = sorted(result["window"] for result in results if result["window"])
    print(f"{len(results)} trials passed, in {len({result['tree'] for result in results})} trees")
    print("found by:", dict(collections.Counter(result["found"] for result in results)))
    print("entries that a diverged leader may have confirmed:", windows)
    print("harm:", [result["harm"] for result in results if result["harm"]])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("seeds", type=seeds_of, nargs="+")
    options = parser.parse_args()
    seeds = [seed for part in options.seeds for seed in part]
    # Each process has its own loopback addresses, and so its own cluster.
    with multiprocessing.Pool(options.jobs, maxtasksperchild=1) as pool:
        parts = pool.map(run_seeds, [seeds[i :: options.jobs] for i in range(options.jobs)], chunksize=1)
    results = [result for part in parts for result in part]
    summarize([result for result in results if result])
    return os.EX_OK if all(results) else 1


if __name__ == "__main__":
    if sys.argv[1:2] and sys.argv[1].startswith(("Quick", "Quarantine")):
        unittest.main()
    sys.exit(main())
