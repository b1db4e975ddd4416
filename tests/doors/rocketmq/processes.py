"""Nodes and gateways for the tests that kill or replace them."""

import os
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
from support import BUILD, ROOT, Gateway, local_cluster

os.chdir(ROOT)


class Servers:
    def __init__(self, folder, *options):
        os.environ["CLUSTER_DIR"] = f"{folder}/cluster"
        self.options, self.gateways = options, {}

    def __enter__(self):
        try:
            self("start", *self.options)
        except BaseException:
            self("stop")
            raise
        os.environ["HOLDFAST_CLUSTER"] = self("addresses")
        self.port = int(self("gateway").rsplit(":", 1)[1])
        return self

    def __exit__(self, *_):
        for gateway in self.gateways.values():
            gateway.kill()
        self("stop")

    def __call__(self, *words):
        return local_cluster(*words)

    def address(self, number):
        """Of gateway 0 or 1."""
        return f"127.0.0.1:{self.port + 41 + 2 * number}"

    def kill_gateway(self, number):
        if gateway := self.gateways.pop(number, None):
            assert gateway.process.poll() is None, gateway.log()
            gateway.kill()

    def replace_gateway(self, number, programs=BUILD):
        self.kill_gateway(number)
        listen = (f"127.0.0.1:{self.port + 40 + 2 * number}", self.address(number), "off")
        self.gateways[number] = Gateway(listen=listen, program=programs / "holdfast-gateway")
