"""Sets up a node, a gateway and oauth2-proxy as docs/operations/proxy-login.md says, and runs company_login.js.

usage: see company_login.sh
"""

import subprocess
import unittest
from pathlib import Path

import company
import support

SCRIPT = Path(__file__).resolve().with_suffix(".js")


def setUpModule():
    company.start_cluster()


class CompanyLogin(unittest.TestCase):
    def test_people_sign_in_once_and_act_as_their_users(self):
        gateway = self.enterContext(company.start_gateway())
        provider, proxy = company.write_proxy_files(gateway)
        subprocess.run(["node", SCRIPT, provider, proxy, gateway.address], check=True, timeout=3 * support.PATIENCE)
        log = Path("cluster/n1/log").read_text()
        self.assertRegex(log, r"user=ann:example.org .* person=ann@example.org .*op=PAUSE .*result=OK")
        self.assertRegex(log, r"user=staff .* person=bob@example.org .*op=QUEUE_PURGE .*result=AccessDenied")


if __name__ == "__main__":
    unittest.main()
