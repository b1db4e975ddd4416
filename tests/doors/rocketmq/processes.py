"""Nodes and gateways for the tests that kill or replace them."""

import os
import socket
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BUILD = Path(os.environ.get("HOLDFAST_BUILD", "build")).resolve()
os.chdir(ROOT)  # wire.py reads the protocol from here


class Cluster:
    def __init__(self, folder, *options):
        self.folder, self.gateways = folder, {}
        self.options = options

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
            gateway.wait()
        self("stop")

    def __call__(self, *words):
        command = [ROOT / "deploy/local-cluster", *words, "--dir", f"{self.folder}/cluster"]
        return subprocess.check_output(command, text=True).strip()

    def address(self, number):
        """Of gateway 0 or 1."""
        return f"127.0.0.1:{self.port + 4 + 2 * number}"

    def kill_gateway(self, number):
        if gateway := self.gateways.pop(number, None):
            assert gateway.poll() is None, Path(self.folder, f"gateway-{number}").read_text()
            gateway.kill()
            gateway.wait()

    def replace_gateway(self, number, programs=BUILD):
        self.kill_gateway(number)
        port = self.port + 4 + 2 * number
        listen = ["--http-listen", f"127.0.0.1:{port - 1}", "--grpc-listen", self.address(number)]
        command = [programs / "holdfast-gateway", *listen, "--beanstalk-listen", "off"]
        log = Path(self.folder, f"gateway-{number}")
        with log.open("w") as errors:
            gateway = subprocess.Popen([*command, "--cluster", os.environ["HOLDFAST_CLUSTER"]], stderr=errors)
        self.gateways[number] = gateway
        while True:
            assert gateway.poll() is None, log.read_text()
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    return
            time.sleep(0.02)
