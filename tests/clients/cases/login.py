"""Passwords, tokens and TLS."""

import contextlib
import hashlib
import hmac
import secrets
import socket
import ssl
import subprocess
import time

from support import PATIENCE, TIMING, until
from context import case
from driver import message
from proxy import CHANGED, CUT
from wire import OK, Frame, read_frame

PASSWORD = "Gru\u0308ße, ﬁve=5 🙂"  # normalising would change it
TOKEN = "hft_" + secrets.token_hex(24)


def use_cluster_with_logins(t, size, **options):
    root = secrets.token_hex(32)
    file = t.folder / "root-token"
    file.write_text(root + "\n")
    file.chmod(0o600)
    t.use_own_cluster(size=size, flags=["--auth", "--root-token-file", file], token=root, **options)
    t.cluster.flags += ["--allow-insecure"] if "peer_host" in options else []


def node_with_logins(t, size=1, **options):
    use_cluster_with_logins(t, size, **options)
    t.cluster.heal()
    t.create()
    salt = secrets.token_bytes(16)
    salted = hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), salt, 4096)
    client_key, server_key = (hmac.digest(salted, name, "sha256") for name in (b"Client Key", b"Server Key"))
    stored_key = hashlib.sha256(client_key).digest()
    t.cluster.call("USER_SET", user="ann", salt=salt, iterations=4096, stored_key=stored_key, server_key=server_key)
    t.cluster.call("GRANT_SET", user="ann", scope=t.queue, rights=3)


def certificate(t, name, subject_alt_name):
    """A self-signed certificate, which is its own CA; returns its file and its key's."""
    files = t.folder / f"{name}.pem", t.folder / f"{name}.key"
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split()
    command += ["-subj", f"/CN={name}", "-addext", "subjectAltName=" + subject_alt_name]
    subprocess.run([*command, "-out", files[0], "-keyout", files[1]], check=True, capture_output=True)
    return files


def serve_tls(t, nodes, files):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*files)
    t.network.tls |= dict.fromkeys(nodes, context)


def rejected(t, client):
    error = client.error("send", queue=t.queue, message=message("x"))
    assert not t.network.requests("SEND")
    return error


@case()
def password(t):
    node_with_logins(t)
    assert rejected(t, t.driver(USER="ann", PASSWORD="wrong"))["status"] == "AuthFailed"
    assert rejected(t, t.driver())["status"] == "AuthFailed"
    assert t.driver(USER="ann", PASSWORD="wrong").error("work", queue=t.queue, concurrency=1)["status"] == "AuthFailed"
    client = t.driver(USER="ann", PASSWORD=PASSWORD)
    client.do("send", queue=t.queue, message=message("x"))
    assert client.error("send", queue="other", message=message("x"))["status"] == "AccessDenied"


@case()
def wrong_server_proof(t):
    def forge(passing):
        if passing.is_reply("AUTH_CONTINUE"):
            passing.frame.fields["payload"] = b"v=" + b"A" * 43 + b"="
            return CHANGED

    node_with_logins(t)
    t.network.add(forge)
    assert rejected(t, t.driver(USER="ann", PASSWORD=PASSWORD))["status"] == "AuthFailed"


@case()
def token(t):
    node_with_logins(t)
    t.cluster.call("TOKEN_CREATE", user="ann", name="web", hash=hashlib.sha256(TOKEN.encode()).digest())
    client = t.driver(TOKEN=TOKEN)
    client.do("send", queue=t.queue, message=message("x"))
    t.cluster.call("TOKEN_REVOKE", user="ann", name="web")
    t.network.cut_all()
    assert client.error("stats", queue=t.queue)["status"] == "AuthFailed"


@case()
def viewer(t):
    """Unlike other users who may not send, it is already denied a producer session."""
    node_with_logins(t)
    t.cluster.call("GRANT_SET", user="ann", scope=t.queue, rights=64)
    t.put("x")
    client = t.driver(USER="ann", PASSWORD=PASSWORD)
    assert client.error("send", queue=t.queue, message=message("y"))["status"] == "AccessDenied"
    assert client.error("receive", queue=t.queue, max=1, wait_ms=0)["status"] == "AccessDenied"
    assert client.do("stats", queue=t.queue)["ready"] == 1


@case()
def login_after_the_node_has_joined(t):
    """A node with an empty disk asks for no login, so its first clients have to connect again."""
    use_cluster_with_logins(t, 3)
    t.cluster.start(1)
    until(lambda: t.cluster.status(1), "the first node")
    # Of the members, the client can reach only the node that it has already asked.
    t.network.add(lambda passing: CUT if passing.link.node != 1 else None)
    client = t.driver([1], TOKEN=t.cluster.token)
    create = client.start("create", queue=t.queue, max_failures=3, lease_ms=60_000)
    until(lambda: any(passing.is_reply("HELLO") for passing in list(t.network.passed)), "the first connection")
    t.cluster.heal()
    until(lambda: t.network.requests("AUTH_TOKEN") or not client.inbox(create).empty(), "a login")
    t.network.faults.clear()
    client.result(create)


@case()
def tls(t):
    t.create()
    files = certificate(t, "node", "IP:127.0.0.1,DNS:broker.test")
    serve_tls(t, t.cluster.nodes, files)
    other_ca, _ = certificate(t, "other", "IP:127.0.0.1")
    assert rejected(t, t.driver(TLS_CA=other_ca))["status"] == "AuthFailed"
    assert rejected(t, t.driver(TLS_CA=files[0], TLS_SERVER_NAME="other.test"))["status"] == "AuthFailed"
    t.driver(TLS_CA=files[0]).do("send", queue=t.queue, message=message("a"))
    t.driver(TLS_CA=files[0], TLS_SERVER_NAME="broker.test").do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]


@case("environment")
def values_that_turn_tls_off(t):
    t.create()
    clients = [t.driver(TLS=value) for value in ("0", "no", "False", " OFF ")]
    for client in clients:
        client.do("stats", queue=t.queue)
    files = certificate(t, "node", "IP:127.0.0.1")
    serve_tls(t, t.cluster.nodes, files)
    assert rejected(t, t.driver(TLS="true"))["status"] == "AuthFailed"  # the system's CAs do not know it


@case()
def tls_name_of_a_learned_address(t):
    t.create()
    good, wrong = certificate(t, "good", "IP:127.0.0.1"), certificate(t, "wrong", "DNS:other.test")
    both = t.folder / "both.pem"
    both.write_text(good[0].read_text() + wrong[0].read_text())
    named = t.cluster.followers()[0]
    serve_tls(t, t.cluster.nodes, wrong)
    serve_tls(t, [named], good)
    t.driver([named], TLS_CA=both).do("send", queue=t.queue, message=message("x"))  # through a relay
    # Requests only: a node may still answer the long poll of an earlier case.
    assert all(passing.link.port == named for passing in list(t.network.passed) if passing.frame.status is None)


@case()
def plain_text_on_a_tls_port(t):
    files = certificate(t, "node", "IP:127.0.0.1")
    t.use_own_cluster(size=1, flags=["--tls-cert", files[0], "--tls-key", files[1]])
    t.cluster.start(1)
    error = rejected(t, t.driver())
    assert error["status"] == "ProtocolError" and "TLS" in error["message"], error


def start_with_ten_places(t, size):
    use_cluster_with_logins(t, size)
    t.cluster.flags += ["--max-connections", "10"]
    t.cluster.heal()
    for user, rights in ("leaky", 1), ("admin", 8):
        t.cluster.call("USER_SET", user=user)
        t.cluster.call("GRANT_SET", user=user, scope="*", rights=rights)
        t.cluster.call("TOKEN_CREATE", user=user, name="t", hash=hashlib.sha256((TOKEN + user).encode()).digest())


class Leak(contextlib.ExitStack):
    """Connections to one node that stay open until the end of the block."""

    def __init__(self, address, relay=False):
        super().__init__()
        self.address, self.relay = address, relay

    def connect(self, source="127.0.0.1"):
        return self.enter_context(socket.create_connection(self.address, PATIENCE, (source, 0)))

    def greet(self, connection, token=None):
        """Returns the last response."""
        frames = [Frame(1, "HELLO", {"version_low": 1, "version_high": 1, "relay": self.relay})]
        frames += [Frame(2, "AUTH_TOKEN", {"token": token.encode()})] if token else []
        connection.sendall(b"".join(frame.encode() for frame in frames))
        with connection.makefile("rb") as file:
            return [Frame.decode(read_frame(file)) for _ in frames][-1]

    def log_in(self, user):
        return self.greet(self.connect(), TOKEN + user)


@case("c", "direct")
def an_administrator_gets_past_a_connection_leak(t):
    start_with_ten_places(t, 1)
    with Leak(t.cluster.direct[1]) as leak:
        replies = [leak.log_in("leaky") for _ in range(100)]
        assert sum(reply.status == OK for reply in replies) == 10
        assert "max-connections" in replies[-1].fields["message"]
        assert sum(leak.log_in("admin").status == OK for _ in range(100)) == 16
        slow = leak.connect("127.0.0.2")
        silent = [leak.connect() for _ in range(600)]
        begun = time.monotonic()
        assert t.cluster.ask(1, "USER_SET", user="leaky", disabled=True).status == OK
        print(f"root disabled the user after {time.monotonic() - begun:.3f} s")
        assert not TIMING or time.monotonic() - begun < 2
        assert silent[0].recv(1) == b""
        assert leak.greet(slow, t.cluster.token).status == OK
        until(lambda: leak.log_in("admin").status == OK, "free places")


@case("c", "direct")
def a_follower_gives_its_places_to_relayed_logins(t):
    start_with_ten_places(t, 3)
    follower, leader = t.cluster.followers()[0], t.cluster.leader()
    until(lambda: t.cluster.status(follower)["applied"] >= t.cluster.status(leader)["applied"], "the grants")
    with Leak(t.cluster.direct[follower]) as direct, Leak(t.cluster.direct[follower], relay=True) as relayed:
        assert all(relayed.greet(relayed.connect()).fields["node"] == leader for _ in range(20))
        assert [leak.log_in("leaky").status for leak in [relayed] * 3 + [direct] * 7] == [OK] * 10
        for leak in direct, relayed:
            assert "max-connections" in leak.log_in("leaky").fields["message"]
        assert relayed.greet(relayed.connect()).fields["node"] == leader
        assert sum(relayed.log_in("admin").status == OK for _ in range(20)) == 16
        assert relayed.greet(relayed.connect(), t.cluster.token).status == OK
