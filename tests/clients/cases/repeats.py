"""What a client makes of a request that it has repeated."""

import contextlib
import socket
import subprocess
import urllib.request

from cluster import BUILD, HOST, PATIENCE, ports, until
from context import case
from driver import message
from proxy import CUT


def open_again(t, opening):
    """Deliver a SESSION_OPEN to the leader, as a slow network would."""
    t.cluster.call("SESSION_OPEN", session=opening.fields["session"])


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


def survive_late_openings(t, send):
    t.create()
    t.network.once(lambda p: p.is_request("SESSION_OPEN"), CUT)
    send("a")
    lost, repeated = t.network.requests("SESSION_OPEN")
    assert lost.fields["session"] != repeated.fields["session"]
    open_again(t, lost)
    send("b")
    open_again(t, repeated)
    send("c")
    assert t.bodies() == ["a", "b", "c"]


@case("c")
def http_sends_survive_a_late_session_open(t):
    with gateway(t) as send:
        survive_late_openings(t, send)


@case()
def session_with_a_rejected_epoch_is_replaced(t):
    client = t.driver()
    survive_late_openings(t, lambda body: client.do("send", queue=t.queue, message=message(body)))
