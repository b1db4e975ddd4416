"""Clusters with TLS and logins, as `deploy/holdfast-setup` makes them."""

import os
import re
import socket
import ssl
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

import holdfast_client as hf
import pytest
from conftest import ROOT
from support import PATIENCE

HOSTS = ["127.0.98.1", "127.0.98.2", "127.0.98.3"]
BUILD = Path(os.environ["HOLDFASTD"]).parent


def shell(command, folder, **variables):
    environment = os.environ | {"PATH": f"{BUILD}:{os.environ['PATH']}"} | variables
    subprocess.run(["bash", "-ec", command], cwd=folder, env=environment, check=True, stdout=subprocess.DEVNULL)


def free_port():
    with socket.socket() as reserved:
        reserved.bind((HOSTS[0], 0))
        return str(reserved.getsockname()[1])


@contextmanager
def cluster(folder, monkeypatch):
    """Three nodes and the user ann. The environment names them. Gives the file of the clients' CA."""
    ports = {"7400": free_port(), "7401": free_port()}
    with ExitStack() as stack:
        for number in 1, 2, 3:
            places = {f"HOLDFAST_{name.upper()}": f"{folder}/{number}/{name}" for name in ("etc", "data", "backups")}
            step = f"begin --no-start {' '.join(HOSTS)}" if number == 1 else f"join --no-start holdfast-{number}.tar"
            shell(f"mkdir -p {number}; {ROOT}/deploy/holdfast-setup {step}", folder, **places)
            file = folder / f"{number}/etc/holdfastd.conf"
            text = re.sub(r"(?<=:)740[01]\b", lambda port: ports[port[0]], file.read_text())
            file.write_text(text.replace("127.0.0.1:7402", "off").replace(f"{folder}/1/", f"{folder}/{number}/"))
            node = stack.enter_context(subprocess.Popen([BUILD / "holdfastd", "--config", file]))
            stack.callback(node.kill)
        ca = folder / "1/etc/clients-ca.crt"
        monkeypatch.setenv("HOLDFAST_CLUSTER", ",".join(f"{host}:{ports['7400']}" for host in HOSTS))
        monkeypatch.setenv("HOLDFAST_TLS_CA", str(ca))
        with hf.Client(token_file=folder / "1/etc/root-token", timeout=PATIENCE) as root:
            root.queue("jobs").create()
        commands = "holdfast user create ann --new-password-file password; holdfast user grant ann jobs send receive"
        token = (folder / "1/etc/root-token").read_text().strip()
        shell(f"echo a-long-password >password; {commands}", folder, HOLDFAST_TOKEN=token)
        monkeypatch.setenv("HOLDFAST_USER", "ann")
        monkeypatch.setenv("HOLDFAST_PASSWORD", "a-long-password")
        yield ca


def round_trip(**options):
    with hf.Client(timeout=PATIENCE, **options) as client:
        client.queue("jobs").send("x")
        client.queue("jobs").receive(wait=60)[0].ack()


def test_the_ca_of_the_setup_passes_strict_checks(tmp_path, monkeypatch):
    with cluster(tmp_path, monkeypatch) as ca:
        round_trip(tls=ssl.create_default_context(cafile=ca))


def test_all_kinds_of_workers_with_tls_and_a_login(tmp_path, monkeypatch, run):
    source = """
        jobs.ensure()
        jobs.send("thread", tag="thread")
        def forward(body):
            return lambda message: message.finish(send=[holdfast.Outgoing(body, tag=body)])
        with jobs.worker(forward("task"), processes=1, filter="process"), jobs.worker(forward("process"), filter="thread"):
            while jobs.stats().acked_total < 2:
                time.sleep(0.01)
        async def main():
            async with holdfast.AsyncClient() as client:
                async def handle(message):
                    await message.ack()
                    print(message.text())
                    os.kill(os.getpid(), signal.SIGTERM)
                await client.serve(client.queue("jobs").consumer(handle))
        asyncio.run(main())
        """
    with cluster(tmp_path, monkeypatch):
        assert run(source).ends() == ["task"]


def test_a_ca_without_key_usage_works_and_can_be_reissued(tmp_path, monkeypatch):
    authority = tmp_path / "1/etc/authority"
    authority.mkdir(parents=True)
    for name in "clients", "nodes":
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        shell(f"{make} -subj '/CN=holdfast {name}' -keyout {name}-ca.key -out {name}-ca.crt", authority)
    with cluster(tmp_path, monkeypatch) as ca:
        round_trip()
        with pytest.raises(hf.AuthFailed, match="key usage"):
            round_trip(tls=ssl.create_default_context(cafile=ca))
        page = (ROOT / "docs/operations/older-releases.md").read_text()
        shell(re.search(r"openssl req -x509 -key .*\n.*", page)[0], authority)
        round_trip(tls=ssl.create_default_context(cafile=authority / "clients-ca.crt"))


def test_the_ca_of_the_manual_passes_strict_checks(tmp_path):
    blocks = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs/operations/tls.md").read_text(), re.MULTILINE | re.DOTALL)
    shell("".join(blocks[:2]) + "openssl verify -x509_strict -CAfile clients-ca.crt node1-clients.crt", tmp_path)
