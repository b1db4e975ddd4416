#!/usr/bin/python3
"""A recall takes a message from the subscribers and from the topic's history, or from neither.

This is a row of tests/known_faults. The leader logs the cancels and the mark in the history as two commands, so a
change of leader can separate them. The client then gets UnknownOutcome, but its next attempt can come too late. The fix
is one logged command that does both.

usage: HOLDFAST_BUILD=build tests/cluster/interrupted_recall.py
"""

import signal
import socket
import sys
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "clients")]
from bugs_cluster import CORRECTED, Cluster, cli, temporary_cluster
from damaged_bodies import must, rows
from support import PATIENCE, until
from wire import Frame, read_frame
from withheld_lease import last_index

HELLO = Frame(1, "HELLO", {"version_low": 1, "version_high": 1, "actor": "test"})
RECALL = Frame(2, "TOPIC_RECALL", {"topic": "orders", "key": "order-17"})


def recall_during_handover(cluster: Cluster) -> None:
    leader = until(cluster.leader, "there is a leader", interval=0.1)
    followers = [node for node in cluster.nodes if node is not leader]
    host, port = leader.address.split(":")
    with socket.create_connection((host, int(port)), PATIENCE) as connection, connection.makefile("rb") as file:
        connection.sendall(HELLO.encode())
        read_frame(file)
        # The recall is logged before the handover begins, and is applied only afterwards.
        end = last_index(leader)
        for follower in followers:
            follower.process.send_signal(signal.SIGSTOP)
        connection.sendall(RECALL.encode())
        until(lambda: last_index(leader) > end, "the recall is logged", interval=0.01)
        connection.sendall(Frame(3, "TRANSFER", {"node": followers[0].number}).encode())
        connection.sendall(Frame(4, "PING", {}).encode())
        assert Frame.decode(read_frame(file)).id == 4
        for follower in followers:
            follower.process.send_signal(signal.SIGCONT)
        assert {Frame.decode(read_frame(file)).id for _ in range(2)} == {2, 3}


class Handover(unittest.TestCase):
    def test_the_history_agrees_with_the_subscribers(self) -> None:
        with temporary_cluster(3) as cluster:
            for node in cluster.nodes:
                node.program = CORRECTED
            cluster.start(cluster.nodes)
            cluster.await_ready()
            must("topic create orders")
            must("topic keep-history orders")
            must("queue create mail")
            must("topic subscribe orders mail")
            must("publish orders recalled --delay 15s --key order-17")
            must("publish orders later --delay 15s --key order-18")
            recall_during_handover(cluster)
            until(lambda: rows("stats mail")[0]["scheduled"] == 0, "both messages are due", interval=0.25)
            self.assertEqual(rows("stats mail")[0]["ready"], 1, "the recall has not reached the subscriber")
            search = cli("topic search orders --key order-17")
            self.assertEqual(search.returncode, 1, "the history still has the recalled message")


if __name__ == "__main__":
    unittest.main()
