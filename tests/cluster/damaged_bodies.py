#!/usr/bin/env python3
"""A changed bit in a stored body never spreads, and the message survives while one node has a sound copy.

usage: HOLDFAST_BUILD=build tests/cluster/damaged_bodies.py [TEST...]

"""

import contextlib
import itertools
import json
import random
import re
import shutil
import sys
import time
import unittest
from pathlib import Path
from unittest import mock

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from bugs_cluster import CORRECTED, cli, temporary_cluster
from support import until

# Each stored form has a queue of its name, and a body of this size.
FORMS = {
    "inline": 100,
    "fragments": 5000,
    "pages": 60000,
    "parts": 1000000,
    "shared": 3000,
    "retained": 300,
    "held": 70000,
    "frozen": 200,
}
BODIES = {form: random.Random(form).randbytes(size // 2).hex() for form, size in FORMS.items()}
NAMED = "is damaged: the checksum of"


def must(line, **how):
    done = cli(line, **how)
    assert done.returncode == 0, done
    return done.stdout


def rows(line):
    return [json.loads(row) for row in must(line + " --json").splitlines()]


class Scene:
    """A cluster with one message in each stored form."""

    def __init__(self, cluster, program):
        self.cluster = cluster
        self.nodes = cluster.nodes
        for node in self.nodes:
            node.program = program
        self.start(self.nodes)
        assert not any("\nholdfast_problem 1" in node.get("/metrics")[1] for node in self.nodes)
        for queue in (*FORMS, "second", "filler"):
            must(f"queue create {queue} max_message_bytes=4194304")
        must("queue set retained retain_acked=1d")
        for topic in ("shared", "held"):
            must(f"topic create {topic}")
            must(f"topic subscribe {topic} {topic}")
        must("topic subscribe shared second")
        for form in FORMS:
            if form not in ("shared", "held"):
                must(f"send {form} --file -", input=BODIES[form])
        must("publish shared --file -", input=BODIES["shared"])
        self.held_id = json.loads(must("publish held --prepare --file - --json", input=BODIES["held"]))["id"]
        must("receive retained --ack")
        must("queue freeze frozen")

    def start(self, nodes):
        self.cluster.start(nodes)
        self.cluster.await_ready()

    def status(self):
        """Unlike `cluster status`, this computes no digest, which would find the damage."""
        answers = (node.get("/api/status") for node in self.cluster.running())
        return [json.loads(text) if code == 200 else {} for code, text in answers]

    def cut_logs(self):
        """Afterwards, a node that is empty or was down needs a snapshot."""
        end = max(row["applied"] for row in self.status())

        def are_cut():
            must("send filler --file -", input="x" * 1000000)
            must("receive filler --ack")
            return all(row["first_index"] > end + 1 for row in self.status())

        until(are_cut, "the logs are cut", interval=0.1)

    def damage(self, forms_of, leader=None):
        until(lambda: len({row["applied"] for row in self.status()}) == 1, "all nodes have all messages")
        running = self.cluster.running()
        self.cluster.kill(running, gracefully=True)
        for node, forms in forms_of.items():
            (path,) = node.data.glob("state*/data.mdb")
            data = path.read_bytes()
            for form in forms:
                ends = (BODIES[form][-at:][:24].encode() for at in (24, 48, 72))
                sound = next(end for end in ends if end in data)
                data = data.replace(sound, bytes([sound[0] ^ 1]) + sound[1:])
            path.write_bytes(data)
        self.start(running)
        self.cut_logs()
        if leader:
            self.lead(leader)

    def lead(self, node):
        def leads():
            cli(f"cluster transfer {node.number}")
            return json.loads(node.get("/api/status")[1])["state"] == "leader"

        until(leads, f"node {node.number} leads", interval=0.1)

    def refill(self, node):
        installed = node.log().count("installed the snapshot")
        self.cluster.kill([node])
        shutil.rmtree(node.data)
        self.cluster.start([node])
        until(lambda: node.log().count("installed the snapshot") > installed, "the refill", interval=0.1)

    def back_up(self, node):
        """Returns the result of check-backup, or None if the node gave no backup."""
        Path("backup").unlink(missing_ok=True)
        if cli(f"cluster backup backup --node {node.number}").returncode != 0:
            assert not Path("backup").exists()
            return None
        return cli("cluster check-backup backup")

    def await_refills(self, damaged):
        until(lambda: all(node.refills() for node in damaged), "the damaged nodes are refilled", interval=0.1)
        self.cluster.check_digests()

    def check_blame(self, damaged):
        for node in self.nodes:
            assert (NAMED in node.log(), node.refills()) == (node in damaged, int(node in damaged)), node.number

    def check_loss_costs_one_message(self, queue):
        """The queue holds a lost message, and then one with the body `sound`."""
        got = until(lambda: rows(f"receive {queue} --max 10 --wait 1s --ack"), "the sound message")
        assert [row["body"] for row in got] == ["sound"], got

        def is_parked():
            assert not rows(f"receive {queue} --wait 1s")
            return rows(f"stats {queue}")[0]["parked"] == 1

        until(is_parked, "the lost message is parked")
        assert rows(f"peek {queue} --state parked") == []
        checked = cli("cluster status --check")
        assert checked.returncode == 1 and "no node has a sound copy" in checked.stdout, checked
        assert any("\nholdfast_problem 1" in node.get("/metrics")[1] for node in self.cluster.running())
        logs = "".join(node.log() for node in self.nodes)
        (number,) = set(re.findall(rf"message (\d+) in queue \W*{queue}\W* is parked", logs))
        must(f"job cancel {queue} {number}")

    def check_bodies(self, lost=()):
        must("queue thaw frozen")
        must(f"topic commit held {self.held_id}")
        for form in FORMS.keys() - set(lost):
            (row,) = rows("peek retained --state acked" if form == "retained" else f"receive {form}")
            assert row["body"] == BODIES[form], form
        assert not any(node.has_failed() for node in self.nodes)


@contextlib.contextmanager
def scene(size=3, program=CORRECTED):
    with temporary_cluster(size, "--checkpoint-bytes", "1MiB", "--trailing-bytes", "1MiB") as cluster:
        yield Scene(cluster, program)


def run_order(order, damaged_count, damaged_leads):
    """Node 3 is always sound, and the operator wipes node 2."""
    with scene() as s:
        damaged = s.nodes[:damaged_count]
        s.damage(dict.fromkeys(damaged, FORMS), leader=s.nodes[0 if damaged_leads else 2])
        for step in order:
            if step == "refill":
                # An operator wipes a node only while the cluster can do without it.
                if NAMED in s.nodes[0].log():
                    s.await_refills([node for node in damaged if NAMED in node.log()])
                damaged = [node for node in damaged if node.number != 2 or node.refills()]
                s.refill(s.nodes[1])
            elif step == "backup":
                checked = s.back_up(s.nodes[0])
                assert checked is None or checked.returncode == 0, checked
            else:
                assert "report this as a bug" not in cli("cluster digest").stderr
        s.await_refills(damaged)
        s.check_blame(damaged)
        assert f"{NAMED} {len(FORMS)} messages" in s.nodes[0].log()
        s.check_bodies()


class Quick(unittest.TestCase):
    def test_a_damaged_leader_does_not_pass_its_damage_to_a_wiped_node(self):
        run_order(("refill", "backup", "compare"), damaged_count=1, damaged_leads=True)

    def test_two_nodes_with_the_same_damage_do_not_outvote_the_sound_one(self):
        with scene() as s:
            s.damage(dict.fromkeys(s.nodes[:2], FORMS), leader=s.nodes[0])
            self.assertRegex(cli("cluster digest").stdout, r"the checksum of \d+ messages? failed on node [12]")
            s.await_refills(s.nodes[:2])
            s.check_blame(s.nodes[:2])
            s.check_bodies()

    def test_a_cluster_without_a_sound_copy_still_refills_backs_up_and_restores(self):
        with scene() as s:
            s.damage({node: ["parts"] for node in s.nodes}, leader=s.nodes[0])
            s.refill(s.nodes[1])
            s.cluster.check_digests(despite="no node has a sound copy")
            checked = until(lambda: s.back_up(s.nodes[2]), "a backup", interval=0.2)
            self.assertEqual(checked.returncode, 1)
            self.assertIn("holds 1 damaged message", checked.stderr)
            restored = cli("cluster restore backup --data restored --force")
            self.assertEqual(restored.returncode, 0, restored)
            self.assertIn("holds 1 damaged message", restored.stderr)
            loss = r"no node has a sound copy of message \d+ in queue \W*parts"
            until(lambda: re.search(loss, s.nodes[0].log()), "node 1 names the loss, whether or not it leads")
            self.assertEqual([node.refills() for node in s.nodes], [0, 0, 0])
            s.check_bodies(lost=["parts"])

    def test_a_delivery_repairs_its_message_and_the_queue_works_on_every_leader(self):
        with scene() as s:
            s.damage({s.nodes[0]: ["inline"]}, leader=s.nodes[0])
            (row,) = until(lambda: rows("receive inline --wait 20s --ack"), "the message")
            self.assertEqual((row["body"], row["deliveries"], row["failures"]), (BODIES["inline"], 1, 0))
            s.await_refills(s.nodes[:1])
            s.lead(s.nodes[0])
            must("send inline sound")
            self.assertEqual(rows("receive inline")[0]["body"], "sound")
            self.assertFalse(any(node.has_failed() for node in s.nodes))

    def test_a_new_leader_waits_before_it_lets_a_node_discard_its_state(self):
        """The former leader may just have told another node to do that, and that node still counts as alive."""
        with scene() as s:
            s.damage({s.nodes[0]: ["inline"]}, leader=s.nodes[0])
            before_handover = time.monotonic()
            cli("receive inline --wait 1s")
            until(s.nodes[0].refills, "the former leader discards its state", interval=0.1)
            self.assertGreater(time.monotonic() - before_handover, 5)

    def test_a_lost_message_ends_no_leader_and_holds_up_no_other_message(self):
        with scene() as s:
            s.damage({node: ["inline"] for node in s.nodes})
            must("send inline sound")
            s.check_loss_costs_one_message("inline")
            s.cluster.check_digests()
            self.assertFalse(any(node.has_failed() or node.refills() for node in s.nodes))


class Rare(unittest.TestCase):
    def test_each_node_has_the_last_sound_copy_of_some_message(self):
        with scene() as s:
            s.damage({node: FORMS.keys() - list(FORMS)[i::3] for i, node in enumerate(s.nodes)})
            self.assertIsNone(s.back_up(s.nodes[0]))
            s.await_refills(s.nodes)
            s.check_bodies()

    def test_the_last_sound_copy_is_on_a_node_that_is_down_and_then_needs_a_snapshot(self):
        with scene() as s:
            s.cluster.kill(s.nodes[2:], gracefully=True)
            s.damage(dict.fromkeys(s.nodes[:2], FORMS))
            for node in s.nodes[:2] * 2:
                self.assertIsNone(s.back_up(node))
            s.cluster.start(s.nodes[2:])
            s.await_refills(s.nodes[:2])
            s.check_bodies()

    def test_a_repaired_node_keeps_its_state_while_the_third_node_is_rolled_back(self):
        with scene() as s:
            leader, repaired, old = s.nodes
            s.cluster.kill([old], gracefully=True)
            shutil.copytree(old.data, "copy")
            s.start([old])
            s.damage({repaired: ["inline"]}, leader=leader)
            s.cluster.kill([old], gracefully=True)
            shutil.rmtree(old.data)
            shutil.move("copy", old.data)
            with mock.patch.object(s.cluster, "flags", (*s.cluster.flags, "--auto-rejoin", "no")):
                s.cluster.start([old])
            until(lambda: "is older than what this node reported" in old.log(), "the old disk is noticed")
            self.assertIsNone(s.back_up(repaired))
            until(lambda: "(1 repaired" in repaired.log(), "the repair")
            end = time.monotonic() + 10  # The leader has several occasions to dismiss the repaired node.
            while time.monotonic() < end:
                cli("receive filler --wait 500ms")
                self.assertEqual(repaired.refills(), 0)
            s.cluster.restart([old], CORRECTED)
            s.await_refills([old, repaired])
            s.check_bodies()

    def test_a_group_waits_for_the_repair_of_its_first_message(self):
        with scene() as s:
            must("queue create ordered")
            must("send ordered --group g --file -", input=BODIES["inline"])
            must("send ordered --group g second")
            must("receive inline --ack")
            s.damage({s.nodes[0]: ["inline"]}, leader=s.nodes[0])
            got = until(lambda: rows("receive ordered --max 2 --wait 20s"), "the group")
            self.assertEqual([(row["body"], row["deliveries"]) for row in got], [(BODIES["inline"], 1), ("second", 1)])

    def test_a_lost_message_of_a_topic_costs_only_its_copies(self):
        for size in (1, 3):
            with self.subTest(size=size), scene(size) as s:
                s.damage({node: ["held", "shared"] for node in s.nodes})
                must(f"topic commit held {s.held_id}")
                for topic in ("held", "shared"):
                    must(f"publish {topic} sound")
                for queue in ("held", "shared", "second"):
                    s.check_loss_costs_one_message(queue)
                s.cluster.check_digests()
                self.assertFalse(any(node.has_failed() or node.refills() for node in s.nodes))

    def test_a_held_message_that_is_committed_on_a_damaged_node_is_repaired(self):
        with scene() as s:
            s.damage({s.nodes[0]: ["held"]}, leader=s.nodes[0])
            must(f"topic commit held {s.held_id}")
            self.assertEqual(until(lambda: rows("receive held --wait 20s"), "the copy")[0]["body"], BODIES["held"])
            s.await_refills(s.nodes[:1])
            s.check_blame(s.nodes[:1])
            self.assertFalse(s.nodes[0].has_failed())

    def test_a_single_node_says_what_it_has_lost_and_then_gives_a_backup(self):
        with scene(size=1) as s:
            s.damage({s.nodes[0]: ["inline"]})
            self.assertIn("state is damaged", cli("cluster backup backup").stderr)
            self.assertEqual(until(lambda: s.back_up(s.nodes[0]), "a backup").returncode, 1)
            self.assertIn("1 lost", cli("cluster digest").stdout)
            must("send inline sound")
            (number,) = re.findall(r"no node has a sound copy of message (\d+)", s.nodes[0].log())
            must(f"job cancel inline {number}")
            self.assertEqual([row["body"] for row in rows("receive inline")], ["sound"])
            until(lambda: s.back_up(s.nodes[0]).returncode == 0, "an intact backup", interval=0.2)
            s.check_bodies(lost=["inline"])


class Orders(unittest.TestCase):
    def test_every_order_of_a_refill_a_backup_and_a_comparison(self):
        orders = itertools.permutations(("refill", "backup", "compare"))
        for order, (count, leads) in itertools.product(orders, ((1, True), (1, False), (2, True))):
            with self.subTest(order=order, damaged_count=count, damaged_leads=leads):
                run_order(order, count, leads)


if __name__ == "__main__":
    unittest.main()
