"""The nodes of a test cluster, each advertising the address of its proxy."""

import contextlib
import functools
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
RELAY = bool(os.environ.get("HOLDFAST_RELAY"))


class Cluster:
    def __init__(self, folder, size=3, flags=(), token=None, election_ms=1000, peer_host=HOST):
        self.folder, self.token = folder, token
        self.flags = ["--election-ms", str(election_ms), "--secret", "of-the-peers", *flags]
        self.network = proxy.Network()
        self.nodes = range(1, size + 1)
        self.direct = {node: (HOST, next(ports)) for node in self.nodes}
        self.peers = {node: f"{peer_host}:{next(ports)}" for node in self.nodes}
        self.addresses = {n: proxy.listen(self.network, n, functools.partial(self.route, n)) for n in self.nodes}
        self.programs, self.node_flags, self.tls = {}, {}, {}  # by node; `tls` has SSLContexts for direct calls
        self.listen = {}  # by node, if it differs from `direct`
        self.environment = dict(os.environ)
        self.processes, self.frozen = {}, set()
        folder.mkdir()

    def route(self, node):
        """Where a node's proxy connects. With HOLDFAST_RELAY, that of the leader leads to a follower."""
        if RELAY and node not in self.frozen and self.status(node).get("node_state") == "leader":
            node = min(set(self.processes) - self.frozen - {node}, default=node)
        return self.direct[node]

    def start(self, node):
        command = [self.programs.get(node, BUILD / "holdfastd"), *self.node_flags.get(node, ())]
        command += ["--node-id", str(node), "--data", self.folder / f"n{node}", "--bootstrap"]
        listen = self.listen.get(node, "{}:{}".format(*self.direct[node]))
        command += ["--listen", listen, "--advertise", self.addresses[node]]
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

    def ask(self, node, op, /, **fields):
        return wire.call(self.direct[node], op, self.token, tls=self.tls.get(node), **fields)

    def status(self, node):
        with contextlib.suppress(OSError):
            return self.ask(node, "NODE_STATUS").fields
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
            self.ask(old, "TRANSFER")
            return self.leader() != old

        until(moved, "another leader")

    def lead(self, node):
        def moved():
            self.ask(self.leader(), "TRANSFER", node=node)
            return self.leader() == node

        until(moved, f"node {node} as the leader")
        self.heal()

    def call(self, op, **fields):
        """Ask the leader directly, without its proxy; returns the fields of a successful reply."""

        def answered():
            reply = self.ask(self.leader(), op, **fields)
            return reply.status not in ("NotLeader", "NoLeader", "Unavailable") and reply

        reply = until(answered, "an answer to " + op)
        assert reply.status == wire.OK, (op, reply)
        return reply.fields
