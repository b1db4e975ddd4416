"""What a client makes of a request that it has repeated."""

import contextlib
import socket
import subprocess
import urllib.request

from cluster import BUILD, HOST, PATIENCE, ports, until
from context import case
from proxy import CUT


@contextlib.contextmanager
def gateway(t):
    """Yields a function that sends a message over HTTP."""

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    def send(body):
        url = f"http://{HOST}:{port}/v1/queues/{t.queue}/messages"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(urllib.request.Request(url, body.encode(), {"Content-Type": "text/plain"}), timeout=PATIENCE)

    port = next(ports)
    command = [BUILD / "holdfast-gateway", "--cluster", ",".join(t.cluster.addresses.values())]
    command += ["--http-listen", f"{HOST}:{port}", "--grpc-listen", "off", "--beanstalk-listen", "off"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            until(listens, "the gateway")
            yield send
        finally:
            process.kill()


@case("c")
def http_sends_survive_a_late_session_open(t):
    t.create()
    t.network.once(lambda p: p.is_request("SESSION_OPEN"), CUT)
    with gateway(t) as send:
        send("first")
        for opening in t.network.requests("SESSION_OPEN"):
            t.cluster.call("SESSION_OPEN", **opening.fields)
            send("later")
    assert t.bodies() == ["first", "later", "later"]
