"""Through a relay, no client can do what either node would refuse it.

One cluster has a node for every mix of logins, TLS and listening address. Each node leads in turn, and every kind of
client tries to create a queue through every other node. Those cases need a network namespace in which REMOTE is a
local address.
"""

import contextlib
import dataclasses
import itertools
import secrets
import socket
import ssl
import subprocess
from collections.abc import Sequence

from cases.login import certificate
from cases.relay_nodes import command, tls_client
from cluster import HOST
from context import Context, case
from support import PATIENCE, until
from wire import OK, Frame, read_frame

REMOTE = "192.0.2.1"
ROOT_TOKEN = secrets.token_hex(32)


@dataclasses.dataclass(frozen=True)
class Client:
    remote: bool
    tls: bool
    certificate: bool
    token: str | None


@dataclasses.dataclass(frozen=True)
class Node:
    auth: bool
    tls: str  # "off", "on", or "require" for client certificates
    public: bool

    def admits(self, client: Client) -> bool:
        """The node's rules, as the manual states them."""
        if (self.tls != "off" and not client.tls) or (self.tls == "require" and not client.certificate):
            return False
        if self.auth:
            return client.token == ROOT_TOKEN and (client.tls or not client.remote)
        return self.public or self.tls == "require" or not client.remote

    def clients(self) -> list[Client]:
        """The clients that can reach its port."""
        places = (False, True) if self.public else (False,)
        certificates = (False, True) if self.tls == "require" else (False,)
        mixes = itertools.product(places, certificates, (None, "wrong" * 9, ROOT_TOKEN))
        return [Client(remote, self.tls != "off", shown, token) for remote, shown, token in mixes]


def may_pass(client: Client, follower: Node, leader: Node) -> bool:
    return follower.admits(client) and leader.admits(client) and (leader.auth or not follower.auth)


def start(t: Context, nodes: dict[int, Node]) -> dict[bool, ssl.SSLContext]:
    """Returns the TLS settings of clients with and without a certificate."""
    root = t.folder / "root-token"
    root.write_text(ROOT_TOKEN + "\n")
    root.chmod(0o600)
    server, own = (certificate(t, name, "IP:" + HOST) for name in ("node", "client"))
    contexts = {False: tls_client(server), True: tls_client(server, own)}
    t.use_own_cluster(size=len(nodes), flags=["--root-token-file", root], token=ROOT_TOKEN)
    for number, node in nodes.items():
        flags = t.cluster.node_flags[number] = ["--auth"] if node.auth else []
        if node.tls != "off":
            flags += ["--tls-cert", server[0], "--tls-key", server[1]]
            t.cluster.tls[number] = contexts[True]
        if node.tls == "require":
            flags += ["--tls-ca", own[0], "--tls-client-auth", "require"]
        if node.public:
            flags += [] if node.tls == "require" or (node.auth and node.tls == "on") else ["--allow-insecure"]
            t.cluster.listen[number] = f"0.0.0.0:{t.cluster.direct[number][1]}"
            t.cluster.addresses[number] = f"{REMOTE}:{t.cluster.direct[number][1]}"
    t.cluster.heal()
    return contexts


def try_to_create(port: int, client: Client, tls: ssl.SSLContext, queue: str) -> bool:
    """Sends all requests at once, so that a refusal cannot rely on the client to stop."""
    frames = [Frame(1, "HELLO", {"version_low": 1, "version_high": 1, "relay": True})]
    frames += [Frame(2, "AUTH_TOKEN", {"token": client.token.encode()})] if client.token else []
    frames += [Frame(3, "QUEUE_CREATE", {"queue": queue})]
    host = REMOTE if client.remote else HOST
    with (
        contextlib.suppress(ConnectionError, ssl.SSLError),
        socket.create_connection((host, port), PATIENCE, (host, 0)) as plain,
        tls.wrap_socket(plain) if client.tls else plain as connection,
        connection.makefile("rb") as file,
    ):
        connection.sendall(b"".join(frame.encode() for frame in frames))
        while (reply := Frame.decode(read_frame(file))).id not in (0, 3):
            pass
        return bool(reply.status == OK)
    return False


def try_every_pair(t: Context, mixes: Sequence[Node]) -> None:
    nodes = dict(enumerate(mixes, 1))
    contexts = start(t, nodes)
    names = (f"q{number}" for number in itertools.count())
    created, wrong = set(), []
    for leading, leader in nodes.items():
        t.cluster.lead(leading)
        t.cluster.call("QUEUE_LIST")  # This waits until the leader serves.
        for number, follower in nodes.items():
            if number == leading:
                continue
            for client, queue in zip(follower.clients(), names, strict=False):
                passed = try_to_create(t.cluster.direct[number][1], client, contexts[client.certificate], queue)
                created |= {queue} if passed else set()
                if passed != may_pass(client, follower, leader):
                    wrong.append(f"{'passed' if passed else 'refused'}: {client} at {follower} to {leader}")
    assert not wrong, "\n".join([f"{len(wrong)} wrong outcomes", *wrong[:10]])
    assert {row["name"] for row in t.cluster.call("QUEUE_LIST", limit=1000)["queue_infos"]} == created


@case("by name")
def a_relay_keeps_the_rules_of_both_nodes(t: Context) -> None:
    mixes = itertools.product((False, True), ("off", "on", "require"), (False, True))
    try_every_pair(t, [Node(*mix) for mix in mixes])


@case("c", "direct")
def logins_are_turned_on_node_by_node(t: Context) -> None:
    tls = start(t, {1: Node(False, "off", False), 2: Node(False, "off", False), 3: Node(True, "off", False)})[False]
    t.cluster.lead(1)
    t.cluster.call("QUEUE_LIST")
    stranger = Client(remote=False, tls=False, certificate=False, token="wrong" * 9)
    assert not try_to_create(t.cluster.direct[3][1], stranger, tls, "refused")
    assert try_to_create(t.cluster.direct[2][1], stranger, tls, "allowed")
    assert [row["name"] for row in t.cluster.call("QUEUE_LIST")["queue_infos"]] == ["allowed"]

    def check() -> subprocess.CompletedProcess[str]:
        line = command(t.cluster.addresses[1], f"cluster status --check --token-file {t.folder}/root-token")
        return subprocess.run(line, capture_output=True, text=True, check=False)

    until(lambda: "auth is on for node 3 and off for nodes 1, 2" in check().stdout, "the difference is named")
    assert check().returncode == 1
    for node in 2, 1:
        t.cluster.kill(node)
        t.cluster.node_flags[node] = ["--auth"]
        t.cluster.heal()
    until(lambda: check().returncode == 0, "a passing check")
