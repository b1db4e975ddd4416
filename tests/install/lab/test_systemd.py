"""deploy/README.md on unusual networks. tests/install/manual runs all of its commands on an ordinary one."""

import unittest

import bug
from commands import Page, sh

page = Page("deploy/README.md", "deploy/monitoring/README.md")
HEALTHY = ". /etc/holdfast/admin.env; until holdfast cluster status --check; do sleep 1; done"


class Installation(unittest.TestCase):
    def set_up(self, hosts: str) -> None:
        for host in 1, 2, 3:
            remove = "systemctl disable --now holdfastd; rm -rf /etc/holdfast /var/lib/holdfast*"
            self.addCleanup(sh, f"journalctl -u holdfastd -n 5 >&2; {remove}", host)
        sh(f"holdfast-setup begin {hosts}\n" + page("Three hosts, one command on each", 2), 1)
        for host in 2, 3:
            sh(page("Three hosts, one command on each", 3), host)
        sh(f"{HEALTHY}; holdfast queue create mail", 1)


class Bug(Installation):
    def test_a_halted_cluster_is_recovered(self) -> None:
        folder = "/etc/systemd/system/holdfastd.service.d"
        unit = f'[Service]\nEnvironment="HOLDFAST_BUG={bug.BUG}"'
        for host in 1, 2, 3:
            sh(f"mkdir -p {folder}; echo '{unit}' >{folder}/bug.conf; systemctl daemon-reload", host)
        self.set_up("10.0.0.{1,2,3}")
        sh(f"{HEALTHY}; holdfast queue delete mail", 1)
        bug.recover(lambda script: sh(script, 2), "systemd")
        self.assertIn("this is a bug in Holdfast", sh("journalctl -u holdfastd", 3))


class Hosts(Installation):
    def test_behind_nat(self) -> None:
        for host in 1, 2, 3:
            sh(f"iptables -t nat -A PREROUTING -d 10.0.1.{host} -j DNAT --to 10.0.0.{host}")
            sh(f"bridge link set dev to{host} hairpin on")
            sh("echo 10.0.1.3 public.test >>/etc/hosts", host)
        sh("iptables -t nat -A POSTROUTING -m conntrack --ctstate DNAT -j MASQUERADE")
        self.set_up("10.0.1.1 10.0.1.2 public.test")
        sh("holdfast-setup invite 1 10.0.1.1; holdfast-setup renew holdfast-1.tar", 1)

    def test_ipv6(self) -> None:
        for host in 1, 2, 3:
            sh(f"ip address add fd00::{host}/64 dev eth0 nodad", host)
        self.set_up("fd00::1 '[fd00::2]' FD00:0::3")
        sh("holdfast-setup invite 1 fd00::1; holdfast-setup renew holdfast-1.tar; holdfast-setup backup", 1)

    def test_metrics_a_separate_gateway_a_drill_and_a_late_address(self) -> None:
        self.assertIn("not an address of this host", sh("! holdfast-setup begin 10.0.0.{1,2,3} 2>&1", 2))
        self.set_up("10.0.0.{1,2,3}")
        token = sh(page("Prometheus and Grafana", 1, 2) + "cat holdfast.token", 2).split()[-1]
        scrape = f"until curl -fsS -H 'Authorization: Bearer {token}' 10.0.0.2:7402/metrics; do sleep 1; done"
        self.assertIn("holdfast_leader", sh(scrape, 4))
        sh("scp 10.0.0.1:/etc/holdfast/clients-ca.crt .\n" + page("A gateway", 1).split("\n", 1)[1], 4)
        sh(f"scp 10.0.0.1:/etc/holdfast/{{admin.env,root-token}} /etc/holdfast/; {HEALTHY}", 4)
        send = """127.0.0.1:7480/v1/send -d '{"queue": "mail", "entries": [{"body": "x"}]}'"""
        sh(f'curl -fsS -H "Authorization: Bearer $(cat /etc/holdfast/root-token)" {send}', 4)
        drills = Page("docs/failover-testing.md")("Break a node", 1)
        sh(f"{HEALTHY}\n" + drills.replace("holdfast drill", "holdfast drill --yes"), 4)
        sh("ip address del 10.0.0.3/24 dev eth0; systemctl restart --no-block holdfastd; sleep 35", 3)
        sh(f"ip address add 10.0.0.3/24 dev eth0; ip route replace default via 10.0.0.9; {HEALTHY}", 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
