"""deploy/containers.md and the quick start on real Docker."""

import re
import sys
import unittest
from pathlib import Path

import bug
import commands
import msgpack
from support import ROOT

page = commands.Page("deploy/containers.md")
COMPOSE = "docker compose -f deploy/compose.yaml"
# Holdfast is not installed on these hosts, and Compose finds no BuildKit.
PRELUDE = "cd clone; programs=$LAB/stage/usr/local/bin; PATH=${PATH/$programs:/}; export DOCKER_BUILDKIT=0\n"


def sh(machine: int, script: str) -> str:
    return commands.sh(script, machine, PRELUDE + page("Three hosts", 4))


class Machine(unittest.TestCase):
    def setUp(self) -> None:
        self.addCleanup(sh, 1, f"{COMPOSE} logs --tail 10 >&2; {COMPOSE} down --volumes; docker rmi holdfast")

    def test_programs_on_the_host_and_in_containers_whichever_node_leads(self) -> None:
        self.assertIn("leader", sh(1, page("One machine", 1)))
        example = re.search(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.S)[1]
        Path("m1/clone/host.py").write_text(example)
        Path("m1/clone/container.py").write_text(example.replace("127.0.0.1:7410", "node1:7400"))
        sh(1, f"cp -r {ROOT}/proto/python/holdfast_client {msgpack.__path__[0]} .")
        # The container borrows the host's Python.
        python = Path(sys.executable).resolve()
        volumes = " ".join(f"-v {folder}:{folder}:ro" for folder in sorted({"/usr", sys.base_prefix}))
        inside = f"docker run --rm --network deploy_default {volumes} -v $PWD:/app:ro --entrypoint '' holdfast"
        for leader in 1, 2, 3:
            sh(1, f"{COMPOSE} exec gateway holdfast cluster transfer {leader}")
            for command in f"{python} -u host.py", f"{inside} {python} -u /app/container.py":
                wait = "until grep 'received invoice 17' out; do kill -0 $!; sleep 0.5; done"
                sh(1, f": >out; {command} >out & {wait}; kill $!; wait $!")
            for service in "node1", "gateway":
                sh(1, f"{COMPOSE} exec {service} holdfast cluster status --check")
            send = """/v1/send -d '{"queue": "default", "entries": [{"body": "x"}]}'"""
            sh(1, f"curl -fsS 127.0.0.1:7403{send}; {inside} /usr/bin/curl -fsS gateway:7403{send}")
        self.assertIn("<title>", sh(1, "curl -fsSL -H 'Accept: text/html' 127.0.0.1:7403/"))
        drills = commands.Page("docs/failover-testing.md")("Break a node", 2)
        sh(1, drills.replace("holdfast drill", "$programs/holdfast --cluster 127.0.0.1:7410 drill --yes"))

    def test_the_quick_start_without_debian(self) -> None:
        self.assertRegex(sh(1, "rm /etc/os-release; deploy/quickstart"), "(?s)PASS.*127.0.0.1:7403")
        sh(1, "curl -fsS 127.0.0.1:7403/readyz")


class Hosts(unittest.TestCase):
    def recover(self, emptied: tuple[int, ...], steps: str, *bodies: str) -> None:
        for host in emptied:
            sh(host, page("Restore or rescue", 1))
        sh(1, steps)
        for host in 1, 2, 3:
            sh(host, page("Restore or rescue", 4))
        sh(1, page("Restore or rescue", 5))
        self.assertEqual(re.findall(r'"body": ?"(\w+)"', sh(1, "admin holdfast peek kept --json")), list(bodies))

    def test_renewal_a_reboot_and_recoveries(self) -> None:
        healthy = "until admin holdfast cluster status --check; do sleep 2; done"
        sh(1, page("Three hosts", 1))
        commands.sh("for i in 2 3; do mv m1/clone/holdfast-$i.tar m$i/clone; done")
        for host in 1, 2, 3:
            sh(host, page("Holdfast in containers", 1) + page("Three hosts", *((3,) if host == 1 else (2, 3))))
        sh(1, f"{healthy}; admin holdfast queue create kept; admin holdfast send kept first")
        sh(1, "admin holdfast recur set kept r x --cron '0 0 8 29 2 *' --zone Europe/Berlin")
        sh(1, "admin holdfast recur remove kept r")
        backup = Path(sh(1, page("Backups and the archive", 1)).split()[0]).name

        sh(1, "deploy/holdfast-setup invite 3 10.0.0.3; deploy/holdfast-setup archive")
        commands.sh("mv m1/clone/holdfast-*.tar m3/clone")
        sh(3, "deploy/holdfast-setup renew holdfast-3.tar")
        served = "{ openssl s_client -connect 10.0.0.3:7400 2>&1 || true; } | openssl x509"
        sh(3, f"until {served} | cmp -s - /etc/holdfast/clients.crt; do sleep 1; done")
        commands.sh("lab off 3; lab boot 3")
        sh(1, f"{healthy}; admin holdfast send kept second")
        sh(3, page("Backups and the archive", 2) + "compose stop archiver")
        commands.sh("cp -r m3/srv/archive m1/backups/holdfast/")

        self.recover((2, 3), page("Restore or rescue", 2), "first", "second")
        self.recover((1, 2, 3), page("Restore or rescue", 3).replace("NAME", backup), "first")
        self.recover((1, 2, 3), page("Restore or rescue", 3).replace("NAME", "archive"), "first", "second")


class Bug(unittest.TestCase):
    def test_on_one_machine(self) -> None:
        self.addCleanup(sh, 1, f"{COMPOSE} logs --tail 10 >&2; {COMPOSE} down --volumes; docker rmi holdfast")
        sh(1, f"sed -i '/^x-options:/a\\  HOLDFAST_BUG: {bug.BUG}' deploy/compose.yaml")
        sh(1, page("One machine", 1))
        bug.recover(lambda script: sh(1, script), "docker machine")

    def test_on_three_hosts(self) -> None:
        sh(1, page("Three hosts", 1))
        commands.sh("for i in 2 3; do mv m1/clone/holdfast-$i.tar m$i/clone; done")
        for host in 1, 2, 3:
            sh(host, f"echo 'ENV HOLDFAST_BUG=\"{bug.BUG}\"' >>deploy/Dockerfile")
            sh(host, page("Holdfast in containers", 1) + page("Three hosts", *((3,) if host == 1 else (2, 3))))
        bug.recover(lambda script: sh(2, script), "docker hosts")


if __name__ == "__main__":
    unittest.main(verbosity=2)
