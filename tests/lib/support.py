"""What the Python tests share: one wait with one timeout, a local cluster, the CLI, metrics, and further gateways.

harness.sh puts this folder on PYTHONPATH. A test that runs without it adds the folder to sys.path.
"""

import calendar
import http.client
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("HOLDFAST_BUILD", "build")).resolve()
PATIENCE = int(os.environ.setdefault("HOLDFAST_PATIENCE", "120"))  # seconds; only ends a test that hangs
TIMING = os.environ.get("HOLDFAST_TIMING") == "1"  # upper bounds on durations are checked
FUTURE_YEAR = time.gmtime().tm_year + 2
FUTURE_MS = calendar.timegm((FUTURE_YEAR, 1, 1, 0, 0, 0)) * 1000  # when that year begins
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def use_client_python():
    """Restart this script with the Python and the packages that holdfast_client needs. Call it before that import."""
    environment = Path(os.environ.get("HOLDFAST_TOOLS", ROOT / "build/tools")).resolve() / "python-client"
    if Path(sys.prefix) != environment:
        if not (environment / "installed").exists():
            print("skipped: python-client is not installed (tests/tools/install python-client)")
            sys.exit(77)
        python = environment / "bin/python"
        os.execv(python, [python, *sys.orig_argv[1:]])
    sys.path.append(str(ROOT / "proto/python"))


def until(condition, what="the condition", patience=PATIENCE, interval=0.01):
    """Poll until the result is true, and return it."""
    start = time.monotonic()
    while not (result := condition()):
        waited = time.monotonic() - start
        assert waited < patience, f"timed out waiting for: {what}"
        time.sleep(interval + waited / 200)
    return result


def local_cluster(command, *words):
    """Run deploy/local-cluster on the cluster in CLUSTER_DIR, or else in ./cluster."""
    if not TIMING:  # With the default election timeout, the load of other tests can depose a leader.
        os.environ.setdefault("HOLDFASTD_ELECTION_MS", "1000")
    folder = Path(os.environ.get("CLUSTER_DIR", "cluster")).resolve()
    line = [ROOT / "deploy/local-cluster", command, "--dir", folder, *words]
    return subprocess.check_output(line, text=True).strip()


def enter_temporary_folder():
    """For setUpModule. The programs get into PATH, and a cluster that starts here is stopped at the end."""
    os.chdir(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    os.environ["PATH"] = f"{BUILD}:{os.environ['PATH']}"
    unittest.addModuleCleanup(local_cluster, "stop")


def start_cluster(*options, programs=BUILD):
    local_cluster("start", "--build", programs, *options)
    os.environ["HOLDFAST_CLUSTER"] = local_cluster("addresses")
    if Path(programs, "holdfast-gateway").exists():
        os.environ["GATEWAY"] = local_cluster("gateway")


def api(operation, **fields):
    """The response of the cluster's own gateway, also if it is an error."""
    request = urllib.request.Request(f"{os.environ['GATEWAY']}/v1/{operation}", json.dumps(fields).encode())
    try:
        with OPENER.open(request, timeout=PATIENCE) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


def cli(*words):
    """The output of the `holdfast` in PATH, which must succeed."""
    return subprocess.check_output(["holdfast", *words], text=True)


def rows(*words):
    return [json.loads(line) for line in cli(*words, "--json").splitlines()]


def authorization():
    """The header with the token in HOLDFAST_TOKEN, if there is one."""
    token = os.environ.get("HOLDFAST_TOKEN", "").strip()
    return {"Authorization": f"Bearer {token}"} if token else {}


def scrape(address):
    """The metrics at this HTTP address."""
    request = urllib.request.Request(f"http://{address}/metrics", headers=authorization())
    with OPENER.open(request, timeout=PATIENCE) as response:
        return response.read().decode()


def metrics_of(node):
    """`node` is the client address. A node's HTTP port is two above its client port."""
    port = int(node.rsplit(":", 1)[1]) + 2
    return scrape(f"127.0.0.1:{port}")


def node_metrics():
    """Those of all nodes."""
    return "".join(map(metrics_of, os.environ["HOLDFAST_CLUSTER"].split(",")))


def metric(name, node=1):
    """The value on the node with this number. `name` has its labels, but not the prefix `holdfast_`."""
    lines = metrics_of(os.environ["HOLDFAST_CLUSTER"].split(",")[node - 1]).splitlines()
    return next(float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith(f"holdfast_{name} "))


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return f"127.0.0.1:{probe.getsockname()[1]}"


class Gateway:
    """A further gateway of the cluster in HOLDFAST_CLUSTER. `listen` fixes its HTTP, gRPC and beanstalkd addresses."""

    def __init__(self, *options, listen=None, files=None, program="holdfast-gateway"):
        self.file = tempfile.NamedTemporaryFile("a")
        self.command = [*(("prlimit", f"--nofile={files}") if files else ()), program, *options]
        while not self.start(listen or (free_address(), free_address(), "off")):
            assert not listen and "cannot listen" in self.log(), self.log()  # another test took a free port

    def start(self, listen):
        self.address, self.grpc, beanstalk = listen
        ports = ("--http-listen", self.address, "--grpc-listen", self.grpc, "--beanstalk-listen", beanstalk)
        self.file.truncate(0)
        self.process = subprocess.Popen([*self.command, *ports], stderr=self.file)
        until(lambda: self.process.poll() is not None or "ready http" in self.log(), "the gateway starts")
        return self.process.poll() is None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
        self.file.close()

    def stop(self):
        self.process.terminate()
        assert self.process.wait(PATIENCE) == 0, self.log()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def log(self):
        with open(self.file.name) as file:
            return file.read()

    def begin(self, method, path, body=None, headers=(), source="127.0.0.1"):
        """Send a request. `finish` reads its response."""
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE, source_address=(source, 0))
        body = None if body is None else json.dumps(body)
        connection.request(method, path, body, {"Content-Type": "application/json", **dict(headers)})
        return connection

    def request(self, *arguments, **keywords):
        return finish(self.begin(*arguments, **keywords))

    def metric(self, name):
        lines = self.request("GET", "/metrics", None, authorization()).text.splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(f"holdfast_gateway_{name} "))


def finish(connection):
    response = connection.getresponse()
    response.text = response.read().decode()
    connection.close()
    return response
