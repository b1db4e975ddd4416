#!/usr/bin/python3
"""A damaged message returns to its queue, even if the leader changes before it can release the message.

This is a row of tests/known_faults.

usage: HOLDFAST_BUILD=build tests/cluster/withheld_lease.py
"""

import json
import signal
import socket
import sys
import unittest
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "clients")]
from bugs_cluster import Node
from damaged_bodies import must, rows, scene
from support import PATIENCE, until
from wire import OK, Frame, read_frame


def last_index(node: Node) -> int:
    return json.loads(node.get("/api/status")[1])["last_index"]


class Handover(unittest.TestCase):
    def test_a_damaged_message_does_not_stay_leased(self) -> None:
        with scene() as s:
            damaged, successor, _ = s.nodes
            must("queue set inline lease=1h")
            s.damage({damaged: ["inline"]}, leader=damaged)
            host, port = damaged.address.split(":")
            with socket.create_connection((host, int(port)), PATIENCE) as connection, connection.makefile("rb") as file:
                connection.sendall(Frame(1, "HELLO", {"version_low": 1, "version_high": 1, "actor": "test"}).encode())
                read_frame(file)
                # The receive is logged before the handover begins, and is applied only afterwards.
                end = last_index(damaged)
                for follower in s.nodes[1:]:
                    follower.process.send_signal(signal.SIGSTOP)
                connection.sendall(Frame(2, "RECEIVE", {"queues": ["inline"]}).encode())
                until(lambda: last_index(damaged) > end, "the receive is logged", interval=0.01)
                connection.sendall(Frame(3, "TRANSFER", {"node": successor.number}).encode())
                connection.sendall(Frame(4, "PING", {}).encode())
                self.assertEqual(Frame.decode(read_frame(file)).id, 4)
                for follower in s.nodes[1:]:
                    follower.process.send_signal(signal.SIGCONT)
                replies = {reply.id: reply for reply in (Frame.decode(read_frame(file)) for _ in range(2))}
            self.assertEqual((replies[2].fields.get("messages", []), replies[3].status), ([], OK))
            s.await_refills([damaged])
            self.assertEqual(rows("stats inline")[0]["leased"], 0, "the message is leased to nobody")


if __name__ == "__main__":
    unittest.main()
