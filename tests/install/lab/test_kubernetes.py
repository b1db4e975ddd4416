"""The pages of deploy/kubernetes on real Kubernetes. The tests of a class share one installation."""

import contextlib
import json
import os
import re
import runpy
import ssl
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import bug
import commands
import holdfast_client as holdfast
from driver import Driver
from load import NODES, steady_load
from support import PATIENCE, ROOT, until

page = commands.Page("deploy/kubernetes/README.md", "deploy/kubernetes/operations.md")
os.environ["KUBECTL_REMOTE_COMMAND_WEBSOCKETS"] = "false"  # With them, a busy kubectl can drop a command's output.


def sh(script: str) -> str:
    return commands.sh(script.replace("NAMESPACE", "default"), prelude=page("Installing on Kubernetes", 2))


def get(what: str, path: str) -> str:
    return sh(f"kubectl get {what} -o 'jsonpath={{{path}}}'")


def cli(words: str) -> list[Any]:
    return [json.loads(line) for line in sh(f"admin holdfast --timeout 1m --json {words}").splitlines()]


def await_health(voters: int = 3) -> None:
    sh(
        f"until admin holdfast cluster status --check >status && [ $(grep -cw voter status) = {voters} ]; "
        "do sleep 2; done; kubectl rollout status deployment/holdfast-gateway"
    )


def leader() -> int:
    return int(cli("cluster status")[0]["leader"])


def install(**values: Any) -> None:
    Path("values.json").write_text(json.dumps(values))
    sh(page("Installing on Kubernetes", 1).replace("--wait", "--wait -f values.json"))
    sh("admin cat /etc/holdfast/ca.crt >trusted.crt")
    sh("while kubectl get jobs -o 'jsonpath={..status.active}' | grep .; do sleep 2; done")
    await_health()


def lose_volumes(*pods: int) -> None:
    names = " ".join(f"{kind}holdfast-{pod}" for kind in ("pvc/data-", "pod/") for pod in pods)
    old = "|".join(get(f"pod/holdfast-{pod}", ".metadata.uid") for pod in pods)
    sh(page("Lost volumes", 1).replace("pvc/data-holdfast-1 pod/holdfast-1", names))
    sh(f"while kubectl get pods -o 'jsonpath={{..uid}}' | grep -E '{old}'; do sleep 2; done")


def crash_command(pod: str) -> list[str]:
    machine = get(f"pod/{pod}", ".spec.nodeName").removeprefix("m")
    container = get(f"pod/{pod}", ".status.containerStatuses[0].containerID").removeprefix("containerd://")
    return f"on {machine} ctr -n k8s.io tasks kill -s KILL {container}".split()


def await_waiting_node() -> None:
    """The first node reaches the others, and has decided not to create a cluster."""
    for pod in 1, 2:
        sh(f"until kubectl exec holdfast-{pod} -- timeout 2 wget -qO- holdfast-0.holdfast:7402/healthz; do :; done")
    sh("sleep 15; kubectl logs holdfast-0 --since 11s | grep 'will not bootstrap'")


@contextlib.contextmanager
def load(name: str, voters: int = 3, scheme: str = "https") -> Iterator[None]:
    token = sh("secret holdfast root-token")
    tls = ssl.create_default_context(cafile="trusted.crt")
    with holdfast.Client(",".join(f"{node}:7400" for node in NODES), token=token, tls=tls) as client:
        gateway = get("service/holdfast-gateway", ".spec.clusterIP")
        with steady_load(name, f"{scheme}://{gateway}:7480", client, token):
            yield
            await_health(voters)


def use_new_connections() -> None:
    """Open connections outlive a certificate. Every node must serve the new one, and a restarted one must be trusted."""
    wanted = Path("tls.crt").read_text()
    for address in get("pods -l app=holdfast", "..status.podIP").split():
        until(lambda at=address: ssl.get_server_certificate((at, 7400)) == wanted, "the new certificate", interval=1)
    sh(f"kubectl delete pod holdfast-{leader() - 1}")


class Installation(unittest.TestCase):
    values: dict[str, Any] | None = {}

    @classmethod
    def setUpClass(cls) -> None:
        cls.addClassCleanup(cls.remove)
        if cls.values is not None:
            install(**cls.values)

    @staticmethod
    def remove() -> None:
        print(sh("kubectl get pods -o wide; kubectl logs -l app --all-containers --prefix --tail 40 || true"))
        sh("kubectl delete sts,deploy,cronjob,job,pod,pdb,netpol,secret,cm,sa,pvc --all --grace-period 1")
        sh("kubectl delete service -l app")

    def refused(self, command: str, reason: str) -> None:
        self.assertIn(reason, sh(f"! {command} 2>&1"))

    def has(self, *bodies: str, voters: int = 3) -> None:
        await_health(voters)
        self.assertEqual(tuple(message["body"] for message in cli("peek kept")), bodies)

    def lost_volumes_start_no_second_cluster(self) -> None:
        lose_volumes(0)
        self.has("first")
        lose_volumes(0, 1, 2)
        await_waiting_node()


class Chart(Installation):
    values = None

    def test_settings_a_drill_and_resizing(self) -> None:
        sh(page("Certificates", 2) + "kubectl create secret tls holdfast-ca --cert ca.crt --key ca.key")
        labels = {"note": "it's $(NAME) $$"}
        install(
            definitions={"queues": [{"name": "shop/mail", "labels": labels}]},
            nodes={"separateMachines": False, "separateZones": True, "resources": {"requests": {"cpu": "300m"}}},
        )
        sh("diff -B ca.crt trusted.crt")
        self.assertEqual(sorted(get("pods -l app=holdfast", "..spec.nodeName").split()), ["m1", "m2", "m3"])
        self.assertEqual(json.loads(sh("admin holdfast export shop/"))["queues"][0]["labels"], labels)
        sh(page("Connect", 1))
        for name in "holdfast", "holdfast-client", "holdfast-0.holdfast":
            for host in name, f"{name}.default.svc", f"{name}.default.svc.cluster.local":
                sh(f"holdfast --cluster {host}:7400 --tls-ca ca.crt --token-file shop.token send shop/mail x")
        gateway = "--cacert gateway-ca.crt https://holdfast-gateway:7480"
        self.assertEqual(sh(f"curl -s {gateway}/readyz"), "ready")
        self.assertEqual(sh(f"curl -so body -w '%{{http_code}}' {gateway}/v1/send -d '{{}}'"), "401")
        for target in gateway, "holdfast-0.holdfast:7402":
            login = '-H "Authorization: Bearer $(secret holdfast-metrics token)"'
            sh(f"until curl -fso body {login} {target}/metrics; do sleep 2; done")
        sh("""eval "$(admin holdfast user key shop sqs --key-secret-file /etc/holdfast/key-secret)"
            curl -f --aws-sigv4 aws:amz:eu-central-1:sqs --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \\
                -s --cacert gateway-ca.crt https://holdfast-gateway:7480 -d Action=ListQueues""")
        files = sh("kubectl exec deployment/holdfast-gateway -- ls /etc/holdfast")
        self.assertEqual(files.split(), ["ca.crt", "key-secret", "tls.crt"])
        self.assertIn("PodMonitor", sh("helm template deploy/kubernetes/chart --set monitoring.podMonitor=true"))
        self.assertRegex(sh(page("Run a drill", 1)), "(?s)PASS.*node 1 is back.*PASS")
        pods = get("pods -l app=holdfast", ".items[*].metadata.uid")
        with load("resize"):
            sh(page("Resize", 1))
            await_health(5)
            sh(page("Resize", 2))
        self.assertEqual(get("pods -l app=holdfast", ".items[*].metadata.uid"), pods)


class Restarts(Installation):
    def test_a_rollout(self) -> None:
        with load("rollout"):
            sh("kubectl rollout restart statefulset/holdfast deployment/holdfast-gateway")
            sh("kubectl rollout status statefulset/holdfast")

    def test_draining_each_machine(self) -> None:
        with load("drain"):
            for machine in "m1", "m2", "m3":
                sh(f"kubectl drain {machine} --delete-emptydir-data; kubectl uncordon {machine}")

    def test_no_dns(self) -> None:
        restarts = get("pods", "..restartCount")
        with load("no-dns"):
            sh("kill -STOP $(cat coredns.pid); sleep 90; kill -CONT $(cat coredns.pid)")
        self.assertEqual(get("pods", "..restartCount"), restarts)

    def test_the_loss_of_the_leaders_volume(self) -> None:
        with load("lost-volume"):
            lose_volumes(leader() - 1)


class Bug(Installation):
    def test_a_halted_cluster_is_recovered(self) -> None:
        sh(f"kubectl set env statefulset/holdfast 'HOLDFAST_BUG={bug.BUG}'")
        sh("kubectl rollout status statefulset/holdfast")
        bug.recover(sh, "kubernetes")
        await_health()


class Certificates(Installation):
    def test_a_new_certificate_and_a_new_ca(self) -> None:
        with load("new-certificate"):
            sh(page("Certificates", 1, 3, 4))
            use_new_connections()
        sh(page("Certificates", 2, 3) + "cat ca.crt >>trusted.crt")
        with load("new-ca"):
            sh(page("Certificates", 5))
            use_new_connections()
        sh(page("Backups", 1) + "admin holdfast archive status /srv/archive --check --max-lag 10s")


class Disasters(Installation):
    def test_lost_volumes_and_an_uninstall(self) -> None:
        sh("admin holdfast queue create kept; admin holdfast send kept first")
        sh(page("Backups", 1))
        sh("admin sh -c 'cat /backups/*day' >saved; admin holdfast send kept second")
        await_health()
        lose_volumes(0, 1)
        sh(page("Lost volumes", 2, 3, 5))
        self.has("first", "second")

        sh("admin holdfast send kept third")
        # The rescued cluster has a folder of its own.
        sh("until admin holdfast archive status /srv/archive --check --max-lag 2s; do sleep 2; done")
        folder = Path(sh("until admin grep -rl third /srv/archive; do sleep 2; done").split()[-1]).parent
        lose_volumes(0, 1, 2)
        await_waiting_node()
        self.assertEqual(set(get("pods -l app=holdfast-gateway", "..containerStatuses[0].ready").split()), {"false"})
        sh(page("Lost volumes", 2, 4, 5).replace("/srv/archive", str(folder)))
        self.has("first", "second", "third")

        sh(page("Backups", 1) + "helm uninstall holdfast --wait --cascade foreground")
        install()
        self.has("first", "second", "third")
        kept = sh("admin sh -c 'ls -tr /backups/*day*'").split()[0]
        sh(f"admin cat {kept} | cmp - saved")
        sh(page("Lost volumes", 2, 4, 5).replace("/srv/archive", kept))
        self.has("first")


class FiveNodes(Installation):
    """A cluster that has outgrown the values with which it was installed. The tests run in the order of their names."""

    small = {"requests": {"cpu": "50m"}}
    values = {
        "nodes": {"separateMachines": False, "resources": small},
        "gateway": {"replicas": 1, "resources": small},
        "podLabels": {"team": 2026},
        # They are too long for the argument of a command.
        "definitions": {"queues": [{"name": f"q{i}", "labels": {"note": "x" * 100}} for i in range(900)]},
    }
    upgrade = "helm upgrade holdfast deploy/kubernetes/chart"

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        sh(page("Resize", 1))
        await_health(5)
        sh("admin holdfast queue create kept; admin holdfast send kept first")

    def test_1_changes_that_would_lose_members_are_refused(self) -> None:
        sh("admin holdfast stats q899")
        pods = get("pods -l app=holdfast,team=2026", ".items[*].metadata.uid")
        self.assertEqual(len(pods.split()), 5)
        reason = page.settings["Upgrade"]
        self.refused(f"{self.upgrade} -f values.json --set nodes.resources.requests.cpu=60m --wait", reason.strip())
        self.refused("helm rollback holdfast 1", reason.strip())
        sh(page("Upgrade", 1))
        sh("kubectl get secret holdfast-gateway -o yaml >gateway.yaml; kubectl delete secret holdfast-gateway")
        self.refused(f"{self.upgrade} --reuse-values", "now serve HTTPS")
        sh("kubectl create -f gateway.yaml")
        self.assertEqual(get("statefulset/holdfast", ".spec.replicas"), "5")
        self.assertEqual(get("pods -l app=holdfast", ".items[*].metadata.uid"), pods)
        sh(f"{self.upgrade} --reuse-values --set nodes.size=20480Mi; helm test holdfast")

    def test_2_volumes_grow(self) -> None:
        self.refused(f"{self.upgrade} --reuse-values --set nodes.size=50Gi", "Grow the volumes")
        pods = get("pods -l 'app in (holdfast,holdfast-admin)'", ".items[*].metadata.uid")
        claim = get("pvc/data-holdfast-1", ".metadata.uid")
        with load("grow", voters=5):
            sh(page("Grow the volumes", 1, 2, 4))
            self.assertEqual(get("pods -l 'app in (holdfast,holdfast-admin)'", ".items[*].metadata.uid"), pods)
            sh(page("Grow the volumes", 3))
            self.assertNotEqual(get("pvc/data-holdfast-1", ".metadata.uid"), claim)
        self.assertEqual(get("pvc", "..requests.storage").split(), ["150Gi", *["50Gi"] * 5, "200Gi"])

    def test_3_five_nodes_are_rescued_as_five(self) -> None:
        """Two volumes survive, and the admin pod's list of addresses has neither of their nodes."""
        lose_volumes(0, 1, 2)
        sh(page("Lost volumes", 2, 3, 5).replace("first=holdfast-2", "first=holdfast-4"))
        self.has("first", voters=5)

    def test_4_five_nodes_are_rebuilt_from_copies_alone(self) -> None:
        sh(page("Connect", 1) + "admin holdfast queue create shop/mail; admin holdfast send kept second")
        sh("until admin holdfast archive status /srv/archive --check --max-lag 2s; do sleep 2; done")
        folder = Path(sh("until admin grep -rl second /srv/archive; do sleep 2; done").split()[-1]).parent.name
        sh(page("Backups", 1, 2) + "holdfast cluster check-backup copies/backups/*day")
        self.remove()
        sh(page("If the namespace is lost", 1))
        sh(page("Lost volumes", 2, 4, 5).replace("/srv/archive", f"/backups/saved/{folder}"))
        self.has("first", "second", voters=5)
        sh("holdfast --cluster holdfast-client:7400 --tls-ca ca.crt --token-file shop.token send shop/mail x")
        sh("helm test holdfast")


class Upgrade(Installation):
    values = None

    def test_from_the_manifest_of_0_4_0(self) -> None:
        old = commands.Page(Path("deploy/0.4.0/README.md").resolve())
        sh(old("Holdfast on Kubernetes", 1).replace("deploy/kubernetes", "deploy/0.4.0"))
        sh("cp tls.crt trusted.crt; kubectl rollout status deployment/holdfast-gateway")
        sh(page("Certificates", 2, 3) + "cat ca.crt >>trusted.crt")
        cli_of_node = "kubectl exec holdfast-0 -- holdfast --token-file /etc/holdfast/root-token"  # no admin pod yet
        sh(f"{cli_of_node} queue create kept; {cli_of_node} send kept first")
        # Nodes of that release cannot run beside the current ones.
        sh("kubectl scale statefulset/holdfast --replicas=0")
        sh("while kubectl get pods -o name | grep -x 'pod/holdfast-[0-9]'; do sleep 2; done")
        sh(page("Gateway settings", 1) + page("Upgrade", 2) + "kubectl rollout status statefulset/holdfast-admin")
        self.has("first")
        self.assertNotIn("0.4.0", sh("admin holdfast cluster upgrade >&2; admin holdfast cluster status"))
        with load("first-ca"):
            sh(page("Certificates", 5))
            use_new_connections()
        with load("to-helm"):
            sh(page("Upgrade", 3) + "helm test holdfast")
        sh(page("Backups", 1))


class OldChart(Installation):
    values = None

    def test_an_upgrade_from_the_last_release_and_lost_volumes(self) -> None:
        last = (ROOT / "tests/upgrade/releases").read_text().splitlines()[-1].split()[0]
        sh(f"helm install holdfast deploy/{last}/chart --set nodes.separateMachines=false --wait")
        sh("admin cat /etc/holdfast/ca.crt >trusted.crt")
        sh("admin holdfast queue create kept; admin holdfast send kept first")
        upgrade = "helm upgrade holdfast deploy/kubernetes/chart --set nodes.separateMachines=false"
        with load("upgrade-chart", scheme="http"):
            self.refused(upgrade, "now serve HTTPS")
            sh(f"{upgrade} --set 'gateway.args={{--allow-insecure}}'")
            sh("kubectl rollout status statefulset/holdfast; kubectl rollout status statefulset/holdfast-admin")
        self.assertNotIn(last, sh("admin holdfast cluster upgrade >&2; admin holdfast cluster status"))
        plain = sh("kubectl get pods -l app=holdfast-gateway -o name").split()
        sh(page("Gateway settings", 1) + upgrade)
        until(lambda: set(plain).isdisjoint(sh("kubectl get pods -o name").split()), "new gateways", interval=2)
        await_health()
        with load("with-tls"):
            self.assertEqual(get("jobs", "..metadata.name"), "")
            sh("helm test holdfast")
        self.lost_volumes_start_no_second_cluster()


class FirstHour(Installation):
    """The installation's permission to create a cluster has not expired yet."""

    values = None

    @classmethod
    def setUpClass(cls) -> None:
        """A backup is due before any pod has a machine, so it meets the admin pod at their unbound claim."""
        super().setUpClass()
        sh("kubectl cordon m1 m2 m3; helm install holdfast deploy/kubernetes/chart")
        sh("kubectl create job early --from=cronjob/holdfast-backup")
        sh("until [ $(kubectl get pods -o name | grep -cE 'early|admin') = 2 ]; do sleep 1; done")
        sh("kubectl uncordon m1 m2 m3; kubectl rollout status statefulset/holdfast-admin")
        await_health()

    def test_a_backup_during_the_installation(self) -> None:
        sh("kubectl wait --for=condition=Complete --timeout=10m job/early")
        sh("admin sh -c 'holdfast cluster check-backup /backups/*day'")

    def test_lost_volumes(self) -> None:
        sh("admin holdfast queue create kept; admin holdfast send kept first")
        # A rollback creates the Job again.
        sh("helm upgrade holdfast deploy/kubernetes/chart; helm rollback holdfast 1")
        sh("kubectl wait --for=condition=Complete --timeout=2m job/holdfast-bootstrap-1")
        self.lost_volumes_start_no_second_cluster()


class Manifest(Installation):
    values = None

    def test_it_is_generated(self) -> None:
        sh(f"helm lint deploy/kubernetes/chart; deploy/kubernetes/generate; diff -r {{.,{ROOT}}}/deploy/kubernetes")

    def test_with_a_kustomize_prefix(self) -> None:
        sh("""cp -r deploy/kubernetes base
            echo '{namePrefix: our-, resources: [holdfast.yaml, backups.yaml]}' >base/kustomization.yaml""")
        steps = page("Certificates", 2, 3).replace("holdfast", "our-holdfast") + page("Gateway settings", 1)
        steps += page("Without Helm", 1)
        steps = re.sub("apply -f .*", "apply -k base", steps)
        sh(re.sub("(exec |statefulset/)", r"\1our-", steps) + "kubectl rollout status deployment/our-holdfast-gateway")
        sh("kubectl exec our-holdfast-admin-0 -- holdfast queue create mail")
        sh("sed -i 's/, backups.yaml//' base/kustomization.yaml; kubectl delete -k base")
        self.assertEqual(len(get("pvc", ".items[*].metadata.name").split()), 5)
        self.assertEqual(get("pvc", "..deletionTimestamp"), "")


class Outside(Installation):
    """The clients cannot reach the pods. The certificate is in a Secret of its own, like cert-manager's."""

    values = None

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        sh(page("Certificates", 2, 3).replace("IP:127.0.0.1", "IP:127.0.0.1,IP:10.0.0.2"))
        sh("kubectl create secret generic issued --type kubernetes.io/tls --from-file=ca.crt,tls.crt,tls.key")
        install(nodes={"serviceType": "NodePort"}, tls={"secretName": "issued"})
        sh(page("Connect", 1).replace("secret holdfast", "secret issued").replace("shop/", "at-address-"))
        rule = "OUTPUT -d 10.244.0.0/16 -p tcp --dport 7400 -j DROP"
        sh(f"iptables -A {rule}")
        cls.addClassCleanup(sh, f"iptables -D {rule}")

    def across_a_failover(self, address: str) -> None:
        at_address = runpy.run_path(str(ROOT / "tests/clients/at-address"))
        settings = {"HOLDFAST_CLUSTER": address, "HOLDFAST_TLS_CA": "ca.crt", "HOLDFAST_TOKEN": sh("cat shop.token")}
        self.enterContext(mock.patch.dict(os.environ, settings))
        clients = [at_address["Client"]("cli")]
        for name in "c", "python", "go", "js", "java":
            driver = Driver(dict(os.environ), PATIENCE * 100, Path(os.environ["LAB"], "drivers", name).read_text())
            self.addCleanup(driver.kill)
            clients.append(at_address["Client"](name, driver))
        at_address["send_around"](clients, crash_command(f"holdfast-{leader() - 1}"))
        for client in clients:
            client.check()
        await_health()
        sh("holdfast cluster status --check")

    def test_one_node_port(self) -> None:
        self.across_a_failover("10.0.0.2:" + get("service/holdfast-client", "..nodePort"))

    def test_a_port_forward_to_a_follower(self) -> None:
        line = ["kubectl", "port-forward", f"holdfast-{leader() % 3}", "7400"]
        forward = self.enterContext(subprocess.Popen(line, stdout=subprocess.PIPE))
        self.addCleanup(forward.terminate)
        forward.stdout.readline()
        self.across_a_failover("127.0.0.1:7400")


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="ignore")
