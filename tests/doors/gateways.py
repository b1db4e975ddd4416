"""Start further gateways of the cluster in HOLDFAST_CLUSTER, for tests that run with the programs in PATH."""

import http.client
import json
import os
import socket
import subprocess
import tempfile
import time


def local_cluster(*words):
    command = ["deploy/local-cluster", *words, "--dir", os.environ["CLUSTER_DIR"]]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Gateway:
    launcher = ()  # a command that runs it

    def __init__(self, *options):
        self.file = tempfile.NamedTemporaryFile("a")
        while not self.start(options):  # another test may have taken a port
            assert "cannot listen" in self.log(), self.log()

    def start(self, options):
        self.address, self.grpc = free_address(), free_address()
        ports = ("--http-listen", self.address, "--grpc-listen", self.grpc, "--beanstalk-listen", "off")
        self.file.truncate(0)
        self.process = subprocess.Popen([*self.launcher, "holdfast-gateway", *ports, *options], stderr=self.file)
        while self.process.poll() is None and "ready http" not in self.log():
            time.sleep(0.01)
        return self.process.poll() is None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
        self.file.close()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0, self.log()

    def log(self):
        with open(self.file.name) as file:
            return file.read()

    def begin(self, method, path, body=None, headers=(), source="127.0.0.1"):
        """Send a request. `finish` reads its response."""
        connection = http.client.HTTPConnection(self.address, timeout=120, source_address=(source, 0))
        body = None if body is None else json.dumps(body)
        connection.request(method, path, body, {"Content-Type": "application/json", **dict(headers)})
        return connection

    def request(self, *arguments, **keywords):
        return finish(self.begin(*arguments, **keywords))

    def metric(self, name):
        lines = self.request("GET", "/metrics").text.splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(f"holdfast_gateway_{name} "))


def finish(connection):
    response = connection.getresponse()
    response.text = response.read().decode()
    connection.close()
    return response
