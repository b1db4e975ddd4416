#!/usr/bin/env python3
"""--break with the manual's nftables rules and with kills, on three hosts with TLS and logins.

usage: HOLDFAST_BUILD=build tests/drill/hosts.py [TEST...]

The hosts are network namespaces on a bridge. The test first moves into namespaces of its own, so it needs root, and
touches no network of this machine. A script named ssh enters a host's namespace. Install nftables first.
"""

import os
import re
import shlex
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

from drills import BUILD, ROOT, Drills, observed, until
from sites import ROOT_TOKEN, rows, run, tool

HOSTS = {node: f"10.0.0.{node}" for node in (1, 2, 3)}
CLIENT = "10.0.0.4"
PAGE = (ROOT / "docs/failover-testing.md").read_text()


def setUpModule():
    assert os.getpid() == 1, "this must run in namespaces of its own"
    lines = ["link set lo up", "link add net type bridge", "address add 10.0.0.9/24 dev net", "link set net up"]
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    for n, host in enumerate([*HOSTS.values(), CLIENT]):
        lines += [f"netns add {host}", f"link add to{n} type veth peer name eth0 netns {host}"]
        lines += [f"link set to{n} master net up", f"-n {host} address add {host}/24 dev eth0"]
        lines += [f"-n {host} link set eth0 up", f"-n {host} link set lo up"]
    for line in lines:
        run("ip", *line.split())


def script(name, text):
    Path(name).write_text(f"#!/bin/sh\n{text}\n")
    Path(name).chmod(0o755)


class Hosts(Drills):
    def setUp(self):
        super().setUp()
        names = ",".join(f"IP:{host}" for host in HOSTS.values())
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout node.key -out node.crt -subj /CN=node"
        run("openssl", "req", "-x509", *key.split(), "-addext", f"subjectAltName={names}")
        for name in "root-token", "secret", "password":
            Path(name).write_text(f"{name}-{ROOT_TOKEN}")
            Path(name).chmod(0o600)
        peers = ",".join(f"{node}@{host}:7401" for node, host in HOSTS.items())
        flags = f"--node-id $1 --data data$1 --listen 10.0.0.$1:7400 --peer-listen 10.0.0.$1:7401 --peers {peers}"
        flags += " --bootstrap --cluster shop --auth yes --root-token-file root-token --secret-file secret"
        flags += " --tls-cert node.crt --tls-key node.key"
        flags += " --peer-tls-cert node.crt --peer-tls-key node.key --peer-tls-ca node.crt"
        script("start-node", f"{BUILD}/holdfastd {flags} >>log$1 2>&1 & echo $! >pid$1")
        script("ssh", 'host=$1; shift; exec ip netns exec "$host" sh -c "$*"')
        os.environ["PATH"] = f"{os.getcwd()}:{os.environ['PATH']}"
        os.environ["HOLDFAST_CLUSTER"] = ",".join(HOSTS.values())
        os.environ.update(HOLDFAST_TLS_CA="node.crt", HOLDFAST_TOKEN=Path("root-token").read_text())
        for node, host in HOSTS.items():
            run("ssh", host, "start-node", node)
            self.addCleanup(self.stop, node)
        self.await_health()
        tool("user create ann --new-password-file password")
        tool("user grant ann drill/* send receive manage")
        self.login = "--yes", "--user", "ann", "--password-file", "password"

    def stop(self, node):
        run("sh", "-c", f"kill -KILL $(cat pid{node})")
        until(lambda: not run("ssh", HOSTS[node], "ss -Htl").stdout, "the node has ended")

    def test_nftables_names_a_client_that_reaches_only_the_old_leader(self):
        Path("isolate.nft").write_text(re.search(r"```text\n(table inet.*?)```", PAGE, re.S)[1])
        command = re.search(r"holdfast drill (--break 'ssh \$DRILL_HOST nft.*?')\n(?!\s*--)", PAGE, re.S)[1]
        leader = HOSTS[rows("cluster status")[0]["leader"]]
        for host in set(HOSTS.values()) - {leader}:
            run("ssh", CLIENT, f"ip route add prohibit {host}")
        tool("queue create invoices")
        worker = subprocess.Popen(["ssh", CLIENT, "exec holdfast worker invoices -- true"], stderr=subprocess.DEVNULL)
        self.addCleanup(worker.wait)
        self.addCleanup(worker.kill)
        until(lambda: rows("connection list invoices"), "the worker subscribes")
        tool("user grant ann * cluster")
        result = self.drill(*self.login, *shlex.split(command.replace("\\\n", "")), "--digest").result("PASS")
        self.assertEqual((observed(result), result["cluster"], result["digests"]), (["break"], "shop", "same"))
        self.assertEqual([(c["host"], c["queue"]) for c in result["other_clients"]["missing"]], [(CLIENT, "invoices")])
        self.assertEqual(run("ssh", leader, "nft list ruleset").stdout, "")

    def test_kills_with_permissions_on_the_drills_queues_only(self):
        commands = "--break", "ssh $DRILL_HOST kill -KILL $(cat pid$DRILL_NODE)"
        commands += "--repair", "ssh $DRILL_HOST start-node $DRILL_NODE"
        result = self.drill(*self.login, *commands).result("PASS")
        self.assertEqual(observed(result), ["break"])
        self.assertIn("other clients: not checked", "\n".join(result["summary"]))
        self.assertEqual(self.drill_queues(), [])


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:
        unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        if not shutil.which("nft") or subprocess.run([*unshare, "true"]).returncode != 0:
            print("skipped: it needs nftables, and the permission to create namespaces")
            sys.exit(77)
        os.execvp("unshare", [*unshare, sys.executable, __file__, "--inside", *sys.argv[1:]])
    unittest.main(argv=[__file__, *sys.argv[2:]])
