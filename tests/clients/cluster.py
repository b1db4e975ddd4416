"""The nodes of a test cluster, each advertising the address of its proxy."""

import contextlib
import itertools
import os
import pathlib
import shutil
import signal
import subprocess

import proxy
import wire

from support import until

BUILD = pathlib.Path(os.environ["HOLDFAST_BUILD"])
# A loopback address that no other process uses, so that fixed ports are free.
HOST = "127.{}.{}.{}".format(*(os.getpid() + (1 << 22)).to_bytes(3, "big"))
ports = itertools.count(7300)


class Cluster:
    def __init__(self, folder, size=3, flags=(), token=None, election_ms=1000):
        self.folder, self.token = folder, token
        self.flags = ["--election-ms", str(election_ms), *flags]
        self.network = proxy.Network()
        self.nodes = range(1, size + 1)
        self.direct = {node: (HOST, next(ports)) for node in self.nodes}
        self.peers = {node: f"{HOST}:{next(ports)}" for node in self.nodes}
        self.addresses = {node: proxy.listen(self.network, node, self.direct[node]) for node in self.nodes}
        self.environment = dict(os.environ)
        self.processes, self.frozen = {}, set()
        folder.mkdir()

    def start(self, node):
        command = [BUILD / "holdfastd", "--node-id", str(node), "--data", self.folder / f"n{node}", "--bootstrap"]
        command += ["--listen", "{}:{}".format(*self.direct[node]), "--advertise", self.addresses[node]]
        command += ["--peer-listen", self.peers[node], "--http-listen", "off"]
        command += ["--peers", ",".join(f"{other}@{address}" for other, address in self.peers.items())]
        with open(self.folder / f"n{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(
                command + self.flags, stderr=log, stdin=subprocess.DEVNULL, env=self.environment
            )

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def replace(self, node):
        """Like a new machine, which takes over the node's id with an empty disk."""
        self.kill(node)
        shutil.rmtree(self.folder / f"n{node}")
        self.start(node)

    def freeze(self, node):
        self.frozen.add(node)
        self.processes[node].send_signal(signal.SIGSTOP)

    def heal(self):
        """Start or resume every node, and wait until all follow one leader."""
        while self.frozen:
            self.processes[self.frozen.pop()].send_signal(signal.SIGCONT)
        for node in set(self.nodes) - set(self.processes):
            self.start(node)

        def agreed():
            leaders = {self.status(node).get("leader_id") for node in self.nodes}
            return len(leaders) == 1 and None not in leaders

        until(agreed, f"a healthy cluster in {self.folder}")

    def stop(self):
        for node in list(self.processes):
            self.kill(node)

    def status(self, node):
        with contextlib.suppress(OSError):
            return wire.call(self.direct[node], "NODE_STATUS", self.token).fields
        return {}

    def leader(self):
        def leading():
            running = set(self.processes) - self.frozen
            return next((node for node in running if self.status(node).get("node_state") == "leader"), None)

        return until(leading, "a leader")

    def followers(self):
        return sorted(set(self.nodes) - {self.leader()})

    def hand_over(self):
        old = self.leader()

        def moved():
            wire.call(self.direct[old], "TRANSFER", self.token)
            return self.leader() != old

        until(moved, "another leader")

    def call(self, op, **fields):
        """Ask the leader directly, without its proxy; returns the fields of a successful reply."""

        def answered():
            reply = wire.call(self.direct[self.leader()], op, self.token, **fields)
            return reply.status not in ("NotLeader", "NoLeader", "Unavailable") and reply

        reply = until(answered, "an answer to " + op)
        assert reply.status == wire.OK, (op, reply)
        return reply.fields
