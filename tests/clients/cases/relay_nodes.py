"""What the nodes do for a relayed connection, and the programs that are built on the C library."""

import contextlib
import json
import os
import random
import socket
import ssl
import subprocess

from cases.login import PASSWORD, certificate, node_with_logins, use_cluster_with_logins
from cases.relay import misroute_the_leader, reach_only, send
from cluster import BUILD, HOST, ports
from context import case
from support import PATIENCE, ROOT, Gateway, until
from wire import OK, Frame, read_frame


class Relayed:
    """A connection that asks a follower to relay."""

    def __init__(self, t, node, source="127.0.0.1", tls=None, **hello):
        self.socket = socket.create_connection(t.cluster.direct[node], PATIENCE, (source, 0))
        self.socket = tls.wrap_socket(self.socket) if tls else self.socket
        self.file = self.socket.makefile("rb")
        self.hello = self.call("HELLO", version_low=1, version_high=1, relay=True, actor=t.queue, **hello)

    def post(self, op, **fields):
        self.socket.sendall(Frame(1, op, fields).encode())

    def read(self):
        """None at the end of the connection."""
        with contextlib.suppress(ConnectionError):
            return Frame.decode(read_frame(self.file))

    def call(self, op, **fields):
        self.post(op, **fields)
        return self.read()

    def close(self):
        self.file.close()
        self.socket.close()


def listed(t):
    return [row for row in t.cluster.call("CONNECTION_LIST")["connections"] if row.get("actor") == t.queue]


def command(address, line):
    return [BUILD / "holdfast", *line.split(), "--cluster", address, "--timeout", f"{PATIENCE}s"]


def cli(address, line):
    done = subprocess.run(command(address, line + " --json"), capture_output=True, text=True)
    assert done.returncode == 0, done
    return [json.loads(row) for row in done.stdout.splitlines()]


@case("c", "direct")
def relayed_leases_are_released(t):
    t.create(retry_initial=0)
    t.put("x")
    for end in None, t.cluster.kill, t.cluster.freeze:
        near = t.cluster.followers()[0]
        client = Relayed(t, near, release_on_close=True)
        assert client.call("RECEIVE", queues=[t.queue]).fields["messages"]
        end(near) if end else client.close()
        t.await_stats(ready=1, leased=0)
        t.cluster.heal()


@case("c", "direct")
def a_relay_ends_with_its_leader(t):
    for end in t.cluster.freeze, lambda _: t.cluster.hand_over():
        leader = t.cluster.leader()
        client = Relayed(t, t.cluster.followers()[0])
        assert client.hello.fields["node"] == leader
        end(leader)
        assert client.read() is None
        t.cluster.heal()


@case("c", "direct")
def a_relayed_client_that_does_not_read(t):
    t.create(max_message_bytes=4 << 20)
    near, body = t.cluster.followers()[0], random.Random(1).randbytes(1 << 20)
    slow, other = Relayed(t, near), Relayed(t, near)
    sent = slow.call("SEND", queue=t.queue, entries=[{"body": body}]).fields["results"][0]
    for _ in range(40):
        slow.post("GET", queue=t.queue, id=sent["id"])
    for _ in range(40):  # As much passes through the same follower meanwhile.
        assert other.call("GET", queue=t.queue, id=sent["id"]).status == OK
    assert listed(t)[0]["bytes_out"] < 20 * len(body)  # The sockets' buffers take a few MiB.
    for _ in range(40):
        assert body in read_frame(slow.file)


@case("c", "direct")
def a_half_close_loses_no_relayed_response(t):
    """A stopping gateway ends its long polls in this way."""
    t.create(max_message_bytes=4 << 20)
    client, body = Relayed(t, t.cluster.followers()[0]), bytes(3 << 20)
    assert client.call("SEND", queue=t.queue, entries=[{"body": body}]).status == OK
    client.post("RECEIVE", queues=[t.queue])
    assert client.file.peek(1)  # Most of the response is still on the leader.
    client.post("PING")
    client.socket.shutdown(socket.SHUT_WR)
    assert client.read().fields["messages"][0]["body"] == body
    assert client.read().status == OK
    assert client.read() is None


@case("c", "direct")
def the_leader_sees_the_relayed_address(t):
    use_cluster_with_logins(t, 3)
    t.cluster.flags += ["--max-connections-per-address", "8"]
    t.cluster.heal()
    near, far = t.cluster.followers()
    clients = [Relayed(t, near, "127.0.0.9") for _ in range(8)]
    assert Relayed(t, far, "127.0.0.9").hello is None
    assert Relayed(t, far, "127.0.0.8").hello.status == OK
    addresses = ["{}:{}".format(*client.socket.getsockname()) for client in clients]
    assert [row["client_address"] for row in listed(t)][:8] == addresses
    assert clients[0].call("QUEUE_CREATE", queue=t.queue).status == "AuthFailed"
    assert [clients[1].call("AUTH_TOKEN", token=b"wrong" * 9).status for _ in range(3)] == ["AuthFailed"] * 3
    assert clients[1].read() is None
    assert clients[2].call("AUTH_TOKEN", token=t.cluster.token.encode()).status == OK
    assert clients[2].call("QUEUE_CREATE", queue=t.queue).status == OK
    log = t.cluster.folder / f"n{t.cluster.leader()}.log"
    until(lambda: any(addresses[2] in line and "QUEUE_CREATE" in line for line in log.read_text().splitlines()))
    assert clients[3].call("SEND", queue=t.queue, entries=[{"body": bytes(5000)}]).status == "ProtocolError"


def tls_client(server, own=None):
    context = ssl.create_default_context(cafile=server[0])
    context.check_hostname = False
    if own:
        context.load_cert_chain(*own)
    return context


@case("c", "direct")
def a_lenient_follower_does_not_weaken_tls(t):
    node, good, bad = (certificate(t, name, "IP:" + HOST) for name in ("node", "good", "bad"))
    both = t.folder / "both.pem"
    both.write_text(good[0].read_text() + bad[0].read_text())
    t.use_own_cluster()
    for number, ca, demand in (1, good[0], "require"), (2, both, "request"):
        flags = "--tls-cert", node[0], "--tls-key", node[1], "--tls-ca", ca, "--tls-client-auth", demand
        t.cluster.node_flags[number], t.cluster.tls[number] = flags, tls_client(node, good)
    t.cluster.heal()
    t.cluster.lead(1)
    client = Relayed(t, 2, tls=tls_client(node, good))
    assert client.call("QUEUE_CREATE", queue=t.queue).status == OK
    assert listed(t)[0]["tls"].startswith("TLSv1.3 ")
    for own in bad, None:
        assert "requires a client certificate" in Relayed(t, 2, tls=tls_client(node, own)).hello.fields["message"]
    assert "requires TLS" in Relayed(t, 3).hello.fields["message"]


@case("c", "direct")
def status_through_one_address(t):
    leader, (near, far) = t.cluster.leader(), t.cluster.followers()
    address = "{}:{}".format(*t.cluster.direct[near])

    def expect(given, answered):
        summary, *nodes = cli(given, "cluster status")
        assert (summary["leader"], summary["nodes"], summary["answered"]) == (leader, 3, answered), summary
        assert [(node["id"], node["role"]) for node in nodes] == [(1, "voter"), (2, "voter"), (3, "voter")], nodes

    misroute_the_leader(t)
    expect(address, 3)
    t.network.routes = dict.fromkeys(t.cluster.nodes, lambda: t.cluster.direct[near])
    expect(address, 2)
    reach_only(t, None)
    expect(",".join("{}:{}".format(*each) for each in t.cluster.direct.values()), 3)
    check = command(address, "cluster status --check")
    until(lambda: subprocess.run(check, capture_output=True).returncode == 0, "a passing check")
    t.cluster.kill(far)
    until(lambda: subprocess.run(check, capture_output=True).returncode == 1, "a failing check")


@case("c", "direct")
def gateway_backup_and_archive_through_one_address(t):
    t.use_own_cluster()
    t.cluster.heal()
    t.create()
    address = "{}:{}".format(*t.cluster.direct[t.cluster.followers()[0]])
    reach_only(t, None)
    with Gateway("--cluster", address, program=BUILD / "holdfast-gateway") as gateway:
        response = gateway.request("POST", "/v1/send", {"queue": t.queue, "entries": [{"body": "x"}]})
        assert response.status == 200 and t.bodies() == ["x"], response.text
        until(lambda: gateway.request("GET", "/readyz").status == 200, "a ready gateway")
    cli(address, f"cluster backup {t.folder}/any")
    cli(address, f"cluster backup {t.folder}/leader --node {t.cluster.leader()}")
    with subprocess.Popen(command(address, f"archive run {t.folder}/archive"), stderr=subprocess.DEVNULL) as archiver:
        try:
            until(lambda: t.cluster.call("NODE_STATUS").get("archived_at"), "a complete archive")
        finally:
            archiver.kill()


@case("by name")
def a_token_is_not_relayed_in_plain_text(t):
    """Needs a network namespace in which 192.0.2.1 is a local address."""
    node_with_logins(t, 3, peer_host="192.0.2.1")
    near = t.cluster.followers()[0]
    client = Relayed(t, near)
    assert listed(t)[0]["client_address"].startswith("192.0.2.1:")
    assert "peer-tls-cert" in client.call("AUTH_TOKEN", token=t.cluster.token.encode()).fields["message"]
    reach_only(t, near)
    assert "peer-tls-cert" in t.driver([near], 3000, TOKEN=t.cluster.token).error("stats", queue=t.queue)["message"]
    assert send(t, t.driver([near], USER="ann", PASSWORD=PASSWORD), "x").relay


@case("by name")
def all_clients_at_a_follower_with_tls(t):
    cert, key = files = certificate(t, "node", "IP:" + HOST)
    use_cluster_with_logins(t, 3, election_ms=300)
    for prefix in "--tls", "--peer-tls":
        t.cluster.flags += [f"{prefix}-cert", cert, f"{prefix}-key", key, f"{prefix}-ca", cert]
    t.cluster.flags += ["--tls-client-auth", "require"]
    t.cluster.tls = dict.fromkeys(t.cluster.nodes, tls_client(files, files))
    t.cluster.addresses = {node: f"{HOST}:{next(ports)}" for node in t.cluster.nodes}  # Nobody listens there.
    t.cluster.heal()
    address = "{}:{}".format(*t.cluster.direct[t.cluster.followers()[0]])
    variables = {"CLUSTER": address, "TOKEN": t.cluster.token, "TLS_CA": cert, "TLS_CERT": cert, "TLS_KEY": key}
    failover = f"kill -KILL {t.cluster.processes[t.cluster.leader()].pid}"
    environment = os.environ | {"HOLDFAST_" + name: str(value) for name, value in variables.items()}
    subprocess.run([ROOT / "tests/clients/at-address", "--", "sh", "-c", failover], env=environment, check=True)
