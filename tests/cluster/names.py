#!/usr/bin/python3
"""Host names and renewed certificates, with the system's resolver and a name server in the test's own namespaces.

usage: HOLDFAST_BUILD=build [DRIVER=go] tests/cluster/names.py [CLASS[.TEST]]...

DRIVER chooses the client of the class Library; see tests/clients/README.md.
"""

import contextlib
import datetime
import ipaddress
import itertools
import os
import shlex
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.error
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[1] / path) for path in ("lib", "clients")]

from driver import Driver, message
from support import BUILD, OPENER, PATIENCE, ROOT, Gateway, until

TOKEN = "a-root-token-of-enough-characters"
TLS = "--tls-cert node.crt --tls-key node.key"
PEER_TLS = "--peer-tls-cert node.crt --peer-tls-key node.key --peer-tls-ca ca.crt"
FOREIGN_ADDRESS = "10.9.0.2"


class NameServer(threading.Thread):
    """A name without a record gets no answer until it has one. An empty record is "no such name"."""

    def __init__(self):
        super().__init__(daemon=True)
        self.records = {}
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        self.socket.settimeout(0.05)
        self.start()

    def run(self):
        waiting = []
        while True:
            with contextlib.suppress(TimeoutError):
                waiting.append(self.socket.recvfrom(512))
            waiting = [query for query in waiting if not self.answer(*query)]

    def answer(self, query, sender):
        end = query.index(0, 12) + 5
        record = self.records.get(query[13 : 13 + query[12]].decode())
        if record is None:
            return False
        kind = int.from_bytes(query[end - 4 : end - 2])
        found = [a.packed for a in map(ipaddress.ip_address, record.split()) if kind == {4: 1, 6: 28}[a.version]]
        header = query[:2] + struct.pack("!5H", 0x8180 if record else 0x8183, 1, len(found), 0, 0)
        answers = b"".join(struct.pack("!3HIH", 0xC00C, kind, 1, 0, len(data)) + data for data in found)
        self.socket.sendto(header + query[12:end] + answers, sender)
        return True


def run(line):
    result = subprocess.run(shlex.split(line), capture_output=True, text=True, check=False)
    assert result.returncode == 0, (line, result.stdout, result.stderr)
    return result.stdout


def cli(cluster, line):
    return run(f"holdfast --cluster {cluster} --timeout {PATIENCE}s {line}")


def ready(address):
    """The status and text of /readyz."""
    try:
        response = OPENER.open(f"http://{address}/readyz", timeout=PATIENCE)
    except urllib.error.HTTPError as error:
        response = error
    except OSError:
        return 0, ""
    with response:
        return response.status, response.read().decode()


def issue(name, ca):
    """Write NAME.crt and NAME.key. Returns the certificate in DER."""
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30"
    if not Path(f"{ca}.crt").exists():
        run(f"{request} -subj /CN={ca} -addext keyUsage=keyCertSign -keyout {ca}.key -out {ca}.crt")
    extensions = "-addext subjectAltName=DNS:n1.test,DNS:n2.test,DNS:n3.test -addext basicConstraints=CA:FALSE"
    run(f"{request} -subj /CN={name} {extensions} -CA {ca}.crt -CAkey {ca}.key -keyout {name}.key -out {name}.crt")
    return ssl.PEM_cert_to_DER_cert(Path(f"{name}.crt").read_text())


def sign(name, ca=None, *extensions, days=(-1, 300), curve="P-256"):
    """Write NAME.crt and NAME.key, valid between these days from now. Without `ca`, it signs itself."""
    Path("index").write_text("")
    Path("extensions").write_text("\n".join(extensions))
    Path("ca.cnf").write_text(
        "[ca]\ndefault_ca=a\n[a]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\npolicy=p\n"
        "[p]\ncommonName=supplied\n"
    )
    key = f"-newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes -keyout {name}.key"
    run(f"openssl req {key} -subj /CN={name} -out request")
    start, end = (f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(day):%Y%m%d%H%M%SZ}" for day in days)
    signer = f"-cert {ca}.crt -keyfile {ca}.key" if ca else f"-selfsign -keyfile {name}.key"
    options = f"-config ca.cnf -extfile extensions -startdate {start} -enddate {end}"
    run(f"openssl ca -batch -notext {options} {signer} -in request -out {name}.crt")
    return name


def install(port, name, *chain):
    """Make that certificate the one of a port."""
    Path(f"{port}.crt").write_text("".join(Path(f"{each}.crt").read_text() for each in (name, *chain)))
    Path(f"{port}.key").touch(0o600)
    Path(f"{port}.key").write_text(Path(f"{name}.key").read_text())


def metric(address, name):
    with OPENER.open(f"http://{address}/metrics", timeout=PATIENCE) as response:
        return next(float(line.split()[1]) for line in response if line.startswith(f"holdfast_{name} ".encode()))


def trust(*authorities, file="ca.crt"):
    """Replace a link, as Kubernetes does."""
    target = Path("+".join(authorities) + ".pem")
    target.write_text("".join(Path(f"{ca}.crt").read_text() for ca in authorities))
    Path("link").symlink_to(target)
    Path("link").replace(file)


def shown(address):
    host, port = address.split(":")
    return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((host, int(port))))


class Case(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        Path("token").touch(0o600)
        Path("token").write_text(TOKEN)
        dns.records = {f"n{node}": f"127.0.1.{node}" for node in (1, 2, 3)}
        self.nodes, self.count, self.flags = {}, 1, ""

    def launch(self, node, host=None):
        host = host or f"127.0.1.{node}"
        peers = ",".join(f"{other}@n{other}.test:7401" for other in range(1, self.count + 1))
        line = f"""holdfastd --node-id {node} --data data{node} --peers {peers} --secret {TOKEN}-of-peers --bootstrap
            --listen {host}:7400 --peer-listen {host}:7401 --http-listen {host}:7402 --advertise n{node}.test:7400
            --allow-insecure {self.flags}"""
        with open(f"log{node}", "w") as log:
            self.nodes[node] = subprocess.Popen(line.split(), stderr=log)
        self.addCleanup(self.stop, node)

    def await_ready(self, node, host=None):
        def is_ready():
            self.assertIsNone(self.nodes[node].poll(), Path(f"log{node}").read_text())
            return ready(f"{host or f'127.0.1.{node}'}:7402")[0] == 200

        until(is_ready, f"node {node} is ready")

    def await_log(self, node, text):
        until(lambda: text in Path(f"log{node}").read_text(), text)

    def start(self, count=1, flags=""):
        self.count, self.flags = count, flags
        for step, node in itertools.product((self.launch, self.await_ready), range(1, count + 1)):
            step(node)

    def stop(self, node):
        self.nodes[node].kill()
        self.nodes[node].wait()

    def restart(self, node, host=None):
        self.stop(node)
        self.launch(node, host)
        self.await_ready(node, host)

    def gateway(self, flags="", cluster="n1.test:7400", **keywords):
        return self.enterContext(Gateway("--cluster", cluster, "--drain-time", "0s", *flags.split(), **keywords))


class Names(Case):
    def test_a_cluster_works_without_its_name_server(self):
        self.start(3)
        cli("silent.test:7400,n1.test:7400", "queue create q")
        gateway = self.gateway(cluster="silent.test:7400,n1.test:7400,n2.test:7400,n3.test:7400")
        until(lambda: "found the leader" in gateway.log() or not ready(gateway.address))
        dns.records = {}
        # The restarted nodes know no address, so node 1 has to connect to them.
        self.stop(2)
        self.stop(3)
        until(lambda: "no leader could be reached" in gateway.log() or not ready(gateway.address))
        self.launch(2)
        until(lambda: ready(gateway.address)[0] == 200, "the gateway is ready again")
        self.assertEqual(gateway.request("POST", "/v1/send", {"queue": "q", "entries": [{"body": "x"}]}).status, 200)
        self.assertIn("found the leader", gateway.log().split("no leader could be reached")[-1])

    def test_errors_name_the_name_server(self):
        dns.records["gone"] = ""
        for name, cause in ("silent", "name server"), ("gone", "cannot resolve 'gone.test'"):
            with self.assertRaisesRegex(AssertionError, cause):
                run(f"holdfast --cluster {name}.test --timeout 3s queue list")

    def test_a_moved_node_is_ready_when_its_name_follows(self):
        self.start(3)
        self.stop(3)
        self.launch(3, "127.0.2.3")
        until(lambda: "is DNS out of date" in ready("127.0.2.3:7402")[1], "the node names the cause")
        dns.records["n3"] = "127.0.2.3"
        self.await_ready(3, "127.0.2.3")

    def test_programs_listen_on_every_local_address(self):
        dns.records["n1"] = f"{FOREIGN_ADDRESS} ::1 127.0.1.1 127.0.2.1"
        self.launch(1, "n1.test")
        self.await_ready(1)
        self.gateway("--allow-insecure", listen=("n1.test:7480", "off", "off"))
        for host in "[::1]", "127.0.1.1", "127.0.2.1":
            self.await_ready(1, host)
            self.assertIn("leader", cli(f"{host}:7400", "cluster status"))
            self.assertEqual(OPENER.open(f"http://{host}:7480/healthz").read().strip(), b"alive")
            with socket.create_connection((host.strip("[]"), 7401)) as peer:
                self.assertTrue(peer.recv(1))

    def test_the_status_tries_every_address(self):
        dns.records["n1"] = "::1 127.0.0.1 127.0.1.1"
        self.start()
        cli("n1.test:7400", "cluster status --check")

    def test_an_ipv4_client_of_the_ipv6_wildcard_is_local(self):
        self.flags = "--auth --root-token-file token"
        self.launch(1, "[::]")
        self.await_ready(1)
        run(f"env 'HOLDFAST_TOKEN={TOKEN}\r\n' holdfast --cluster 127.0.1.1:7400 queue create q")
        self.await_log(1, "127.0.0.1:")
        self.assertNotIn("::ffff:", Path("log1").read_text())

    def test_a_node_waits_for_its_address(self):
        self.launch(1, "10.8.0.1")
        self.await_log(1, "this machine does not have that address")
        run("ip address add 10.8.0.1/32 dev lo")
        self.await_ready(1, "10.8.0.1")


class UnusableCertificates(Case):
    """The certificates that OpenSSL loads, but that no other end would accept."""

    CA = "basicConstraints=CA:TRUE"
    NAMES = "subjectAltName=DNS:n1.test,DNS:n2.test,DNS:n3.test"
    FLAGS = (
        "--tls-cert port.crt --tls-key port.key --peer-tls-cert peer.crt --peer-tls-key peer.key --peer-tls-ca root.crt"
    )

    def setUp(self):
        super().setUp()
        sign("root", None, self.CA, days=(-1, 100))
        sign("middle", "root", self.CA)
        sign("good", "middle", self.NAMES)
        self.repair()

    def repair(self):
        for port in "port", "peer":
            install(port, "good", "middle")

    def check_config(self, prefix=""):
        line = f"holdfastd --node-id 1 --data data1 --peers 1@n1.test:7401 --advertise n1.test:7400 {self.FLAGS}"
        return subprocess.run(f"{prefix} {line} --check-config", shell=True, capture_output=True, text=True)

    def reload(self, failed):
        self.nodes[1].send_signal(signal.SIGHUP)
        until(lambda: metric("n1.test:7402", "tls_reload_failed") == failed, f"tls_reload_failed = {failed}")

    def status_check(self):
        line = f"holdfast --cluster n1.test:7400 --tls-ca root.crt --timeout {PATIENCE}s cluster status --check"
        return subprocess.run(line.split(), capture_output=True, text=True)

    def test_each_is_refused_and_named(self):
        names, both = self.NAMES, ("port", "peer")
        sign("stranger", None, self.CA)
        sign("lapsed", "root", self.CA, days=(-9, -1))
        sign("no-ca", "root", "basicConstraints=CA:FALSE")
        sign("for-servers", "root", self.CA, "extendedKeyUsage=serverAuth")
        unusable = [
            (["peer"], [sign("a", "root", names, "extendedKeyUsage=serverAuth")], "cannot be used by a client"),
            (both, [sign("b", "root", names, "extendedKeyUsage=clientAuth")], "cannot be used by a server"),
            (both, [sign("c", "root", names, "keyUsage=cRLSign")], "(CN=c) cannot be used by a"),
            (["peer"], [sign("d", "for-servers", names), "for-servers"], "(CN=for-servers) cannot be used by a client"),
            (["port"], [sign("e", "root", "subjectAltName=DNS:other.test")], "is not valid for n1.test"),
            (["peer"], [sign("f", "stranger", names)], "untrusted CA (CN=stranger)"),
            (both, [sign("g", "root", names, days=(-9, -1))], "(CN=g) expired on"),
            (both, [sign("h", "root", names, days=(1, 9))], "(CN=h) is not valid until"),
            (both, [sign("i", "lapsed", names), "lapsed"], "CA certificate (CN=lapsed) expired on"),
            (both, [sign("j", "no-ca", names), "no-ca"], "CA certificate (CN=no-ca)"),
            (both, [sign("k", "root", names, "1.2.3.4=critical,ASN1:NULL")], "unhandled critical extension"),
            (both, [sign("l", "root", names, curve="secp256k1")], "no handshake succeeds"),
            (["peer"], ["good"], "untrusted CA (CN=middle)"),
            (["port"], ["good", "stranger"], "none of the other certificates"),
        ]
        self.start(1, self.FLAGS)
        first = shown("n1.test:7400")
        for ports, chain, reason in unusable:
            for port in ports:
                with self.subTest(port=port, reason=reason):
                    install(port, *chain)
                    checked = self.check_config()
                    self.assertEqual(checked.returncode, 2)
                    self.assertIn(reason, checked.stderr)
                    self.reload(failed=1)
                    self.assertEqual(shown("n1.test:7400"), first)
                self.repair()
                self.reload(failed=0)
        self.await_log(1, "other nodes would reject peer-tls-cert: the certificate (CN=a) cannot be used by a client")

    def test_the_status_check_fails_before_a_restart_would(self):
        self.start(3, self.FLAGS)
        install("peer", sign("server", "root", "extendedKeyUsage=serverAuth"))
        until(lambda: "node 3 has TLS files that cannot be used" in self.status_check().stdout, interval=0.2)
        self.assertEqual(self.status_check().returncode, 1)
        self.repair()
        until(lambda: self.status_check().returncode == 0, "a passing check", interval=0.2)

    def test_servers_notice_what_is_missing(self):
        self.start(1, self.FLAGS)
        gateway = self.gateway("--tls-cert port.crt --tls-key port.key --cluster-tls-ca root.crt")
        install("port", "good")
        self.await_log(1, "lacks the intermediate certificate")
        until(lambda: "lacks the intermediate certificate" in gateway.log())
        Path("port.key").unlink()
        self.await_log(1, "port.key: No such file")

    def test_a_fault_that_clients_tolerate_stops_no_start_and_no_renewal(self):
        install("port", sign("unnamed", "root", "subjectAltName=DNS:other.test"))
        self.assertEqual(self.check_config().returncode, 2)
        by_systemd = self.check_config("SYSTEMD_EXEC_PID=$$ exec")
        self.assertEqual(by_systemd.returncode, 0)
        self.assertIn("is not valid for n1.test", by_systemd.stderr)
        self.start(1, self.FLAGS)
        self.await_log(1, "is not valid for n1.test")
        self.assertEqual(metric("n1.test:7402", "tls_certificate_faults"), 1)
        install("port", sign("renewed", "root", "subjectAltName=DNS:other.test"))
        self.await_log(1, "certificates reloaded")
        install("port", sign("worse", "root", "subjectAltName=DNS:other.test", "extendedKeyUsage=clientAuth"))
        self.reload(failed=1)

    def test_a_fault_that_has_passed_is_no_longer_tolerated(self):
        install("port", sign("early", sign("soon", "root", self.CA, days=(3 / 86400, 9)), self.NAMES), "soon")
        self.start(1, self.FLAGS)
        until(lambda: self.check_config().returncode == 0, "the CA is valid", interval=0.2)
        install("port", sign("late", sign("lapsed", "root", self.CA, days=(-9, -1)), self.NAMES), "lapsed")
        self.reload(failed=1)

    def test_expiry_is_that_of_the_whole_chain(self):
        self.start(1, self.FLAGS)

        def days_left():
            return round((metric("n1.test:7402", "tls_certificate_expires_seconds") - time.time()) / 86400)

        self.assertEqual(days_left(), 100)
        install("port", sign("long", sign("short", "root", self.CA, days=(-1, 3)), self.NAMES), "short")
        self.await_log(1, "expires soon")
        self.assertEqual(days_left(), 3)

    def test_a_revocation_list_is_said_to_have_no_effect(self):
        revoked = run("openssl ca -config ca.cnf -gencrl -crldays 1 -cert root.crt -keyfile root.key")
        Path("root.crt").write_text(Path("root.crt").read_text() + revoked)
        self.assertIn("the revocation list in peer-tls-ca has no effect", self.check_config().stderr)


class Certificates(Case):
    def setUp(self):
        super().setUp()
        self.first = issue("node", "old")
        trust("old")

    def test_servers_take_new_files_unless_they_are_broken(self):
        self.start(3, f"{TLS} {PEER_TLS}")
        gateway = self.gateway(f"{TLS} --cluster-tls-ca ca.crt")
        Path("node.key").write_text("-----BEGIN PRIVATE KEY-----\n")
        self.await_log(1, "keeping the current certificates")
        until(lambda: "keeping the current certificate" in gateway.log())
        self.assertEqual(shown(gateway.address), self.first)
        second = issue("node", "new")
        self.await_log(1, "other nodes would reject peer-tls-cert")
        self.assertEqual(shown("n1.test:7400"), self.first)
        trust("new")
        for address in "n1.test:7400", "n2.test:7400", gateway.address, gateway.grpc:
            until(lambda at=address: shown(at) == second, f"the new certificate on {address}", interval=0.2)
        self.restart(3)

    def test_a_gateway_that_cannot_verify_the_nodes_says_so(self):
        self.start(1, f"{TLS} --auth --root-token-file token")
        gateways = [self.gateway(f"--auth --cluster-tls-ca ca.crt {flags}") for flags in ("", "--token-file token")]
        request = "POST", "/v1/queue_list", {}, {"Authorization": f"Bearer {TOKEN}"}
        until(lambda: all(ready(gateway.address)[0] == 200 for gateway in gateways))
        issue("node", "new")
        self.await_log(1, "certificates reloaded")
        for gateway in gateways:
            self.assertEqual(gateway.request(*request).status, 503)
            self.assertEqual(ready(gateway.address)[0], 503)
            self.assertRegex(gateway.log(), "TLS to n1.test:7400 failed: .* untrusted CA")
        trust("old", "new")
        for gateway in gateways:
            self.assertEqual(gateway.request(*request).status, 200)
            until(lambda at=gateway.address: ready(at)[0] == 200)


class Library(Case):
    def connect(self, **variables):
        self.driver = Driver({"HOLDFAST_CLUSTER": "n1.test:7400", **variables}, PATIENCE * 1000)
        self.enterContext(self.driver.process)
        self.addCleanup(self.driver.process.kill)
        self.driver.do("create", queue="q", max_failures=5, lease_ms=30000)

    def reconnect(self, host=None):
        self.restart(1, host)
        self.driver.do("send", queue="q", message=message("x"))

    def test_the_last_address_serves_until_there_is_a_new_one(self):
        self.start()
        self.connect()
        for record, host in ("", None), (None, None), ("127.0.2.1", "127.0.2.1"):
            dns.records["n1"] = record
            self.reconnect(host)

    def test_every_address_is_tried(self):
        run("ip address replace 10.7.0.1/32 dev lo")
        # The resolver puts these first. One refuses, and the other drops SYNs because its backlog is full.
        self.enterContext(socket.create_server(("127.0.0.1", 7400), backlog=0))
        self.enterContext(socket.create_connection(("127.0.0.1", 7400)))
        dns.records["n1"] = "::1 127.0.0.1 10.7.0.1"
        self.launch(1, "10.7.0.1")
        self.await_ready(1, "10.7.0.1")
        self.connect()

    def test_new_files_are_used_unless_they_are_broken(self):
        def renew(ca):
            issue("node", ca)
            issue("client", ca)
            trust(ca)

        renew("old")
        self.start(1, f"{TLS} --tls-ca ca.crt --tls-client-auth require")
        self.connect(HOLDFAST_TLS_CA="ca.crt", HOLDFAST_TLS_CERT="client.crt", HOLDFAST_TLS_KEY="client.key")
        renew("new")
        self.reconnect()
        Path("client.key").write_text("")
        self.reconnect()


def enter_namespaces():
    unshare = "unshare --net --mount --pid --fork --kill-child --mount-proc".split()
    if os.getuid() != 0:
        unshare.append("--map-root-user")
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        print("skipped, this needs namespaces")
        sys.exit(77)
    driver = os.environ.get("DRIVER", "c")
    folder = BUILD if driver == "c" else BUILD / "names"  # The conformance suite may be building its own drivers.
    variables = {**os.environ, "HOLDFAST_BUILD": folder}
    (folder / "clients" / driver).mkdir(parents=True, exist_ok=True)
    try:
        command = subprocess.check_output(
            [f"tests/clients/drivers/{driver}/prepare"], cwd=ROOT, env=variables, text=True
        )
    except subprocess.CalledProcessError as error:
        print(error.output)
        sys.exit(error.returncode)
    os.environ.update(DRIVER_COMMAND=command, PATH=f"{BUILD}:{os.environ['PATH']}")
    os.execvp("unshare", [*unshare, sys.executable, __file__, "--inside", *sys.argv[1:]])


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"] or os.getpid() != 1:
        enter_namespaces()
    del sys.argv[1]
    run("ip link set lo up")
    # A lookup that blocks a program outlasts the test's patience.
    for name, text in {
        "resolv.conf": "nameserver 127.0.0.1\nsearch .\noptions timeout:30 attempts:5\n",
        "nsswitch.conf": "hosts: files dns\n",
        "hosts": f"127.0.0.1 localhost {socket.gethostname()}\n",
    }.items():
        with tempfile.NamedTemporaryFile("w", buffering=1) as file:
            file.write(text)
            run(f"mount --bind {file.name} /etc/{name}")
    dns = NameServer()
    unittest.main()
