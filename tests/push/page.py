#!/usr/bin/env python3
"""The commands and receivers of docs/push.md, with `holdfastd --dev` and the Standard Webhooks libraries.

usage: HOLDFAST_BUILD=build tests/push/page.py [TEST...]
"""

import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import rig
import support
from rig import until

TOOLS = Path(os.environ.get("HOLDFAST_TOOLS", support.ROOT / "build/tools")).resolve()
PAGE = (support.ROOT / "docs/push.md").read_text()
COMMANDS, PYTHON, JAVASCRIPT, ALLOW_LIST = (
    re.search(rf"```{kind}\n(.*?)```", PAGE, re.S)[1] for kind in ("sh", "python", "js", "text")
)

WAIT = ("--wait", "60s")  # a command returns as soon as the gateway has taken its change


class Page(unittest.TestCase):
    def start(self, *command, **how):
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **how))
        self.addCleanup(process.terminate)
        return process

    def setUp(self):
        os.chdir(self.enterContext(tempfile.TemporaryDirectory()))
        os.environ["PATH"] = f"{support.BUILD}:{os.environ['PATH']}"
        ports = [word for name in ("", "peer-", "http-", "gateway-") for word in (f"--{name}listen", "127.0.0.1:0")]
        node = self.start("holdfastd", "--dev", *ports)
        os.environ["HOLDFAST_CLUSTER"] = json.loads(node.stdout.readline())["listen"]

    def reserve_address(self):
        """No other test gets this port. A receiver can listen on it, because both set SO_REUSEADDR."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def receiver(self, command, source, secret, address):
        """Start it, and see that it refuses a request with a wrong signature."""
        Path(command[-1]).write_text(source.replace("8000", address.split(":")[1]))
        process = self.start(*command, env={**os.environ, "WEBHOOK_SECRET": secret})

        def forged_status():
            self.assertIsNone(process.poll())
            connection = http.client.HTTPConnection(address)
            try:
                connection.request("POST", "/", "{}", {"webhook-id": "1", "webhook-signature": "v1,AAAA"})
                return connection.getresponse().status
            except ConnectionRefusedError:
                return None
            finally:
                connection.close()

        self.assertEqual(until(forged_status), 401)
        return process

    def walk(self, command, source):
        address = self.reserve_address()
        script = COMMANDS.replace("127.0.0.1:8000", address) + "echo $WEBHOOK_SECRET"
        script = script.replace("push set mail", f"push set {' '.join(WAIT)} mail")
        old = subprocess.check_output(["bash", "-ec", script], text=True).split()[-1]
        receiver = self.receiver(command, source, old, address)
        self.assertEqual(receiver.stdout.readline(), "mail to ann\n")

        rig.tool("push", "rotate", "mail", *WAIT)
        new = rig.tool("push", "secret", "mail")
        self.assertNotEqual(new, old)
        rig.tool("send", "mail", '{"to": "zoë"}')
        self.assertEqual(receiver.stdout.readline(), "mail to zoë\n")

        address = self.reserve_address()
        receiver = self.receiver(command, source, new, address)
        rig.tool("push", "set", "mail", f"http://localhost:{address.split(':')[1]}/", *WAIT)
        rig.tool("send", "mail", '{"to": "bob"}')
        self.assertEqual(receiver.stdout.readline(), "mail to bob\n")

    def test_python(self):
        self.walk([TOOLS / "webhooks-python/bin/python", "-X", "utf8", "receiver.py"], PYTHON)

    def test_javascript(self):
        Path("node_modules").symlink_to(TOOLS / "webhooks-js/node_modules")
        self.walk(["node", "receiver.mjs"], JAVASCRIPT)

    def test_push_set_names_the_missing_line(self):
        """Neither the gateway of --dev nor one with the page's allow-list may reach a second loopback address."""
        Path("billing.headers").write_text("Authorization: Bearer TOKEN\n")
        rig.tool("queue", "create", "mail")
        with rig.Gateway(ALLOW_LIST, secret=False):
            said = rig.tool("push", "set", "mail", "http://127.0.0.2:8000/jobs/mail", *WAIT)
        self.assertIn("add: mail http://127.0.0.2:8000/jobs/mail addresses=127.0.0.2", said)


if __name__ == "__main__":
    for tool in ("webhooks-python", "webhooks-js"):
        if not (TOOLS / tool / "installed").exists():
            print(f"skipped: {tool} is not installed (tests/tools/install {tool})")
            sys.exit(77)
    unittest.main()
