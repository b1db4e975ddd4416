"""Every port of the gateway behaves the same when clients or the machine misbehave: each check in CHECKS runs on each
row of PROTOCOLS, with a gateway of its own.

usage: ports.py BUILD CONTROL_PORT WORK [NAME...]      started by ports.sh; NAME selects checks or protocols
"""

import contextlib
import ctypes
import itertools
import json
import os
import re
import resource
import signal
import socket
import struct
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import support
from protocols import BOUND_S, PROTOCOLS, Beanstalk, Http, Https, Remoting, RocketMq
from support import until

BUILD, CONTROL_PORT, WORK = Path(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3])
SO_ATTACH_FILTER = 26
SHORT_TIMEOUT = ("--client-timeout", "8s")


def control(operation, **fields):
    """A call through a gateway that is not under test."""
    with contextlib.closing(Http(CONTROL_PORT).greet()) as client:
        return client.call(operation, **fields)


def count_of(queue, name):
    return control("queue-show", queue=queue)["queue_infos"][0].get(name, 0)


def take_all(queue):
    bodies = []
    while messages := control("receive", queues=[queue], max=256, lease="1h").get("messages"):
        bodies += [message["body"] for message in messages]
    return bodies


class Gateway(support.Gateway):
    """Must exit with 0 at the end of the `with` block."""

    def __init__(self, protocol, *flags, files=None):
        first = CONTROL_PORT + 40 + 4 * PROTOCOLS.index(protocol)
        self.protocol = protocol
        self.clients = (Https if protocol.tls else Http, RocketMq, Beanstalk, Remoting)
        self.ports = {client.option: first + i for i, client in enumerate(self.clients)}
        if protocol.tls:
            flags += ("--tls-cert", WORK / "cert", "--tls-key", WORK / "key")
        *listen, remoting = (f"127.0.0.1:{port}" for port in self.ports.values())
        flags += (Remoting.option, remoting)
        super().__init__(*flags, listen=listen, files=files, program=BUILD / "holdfast-gateway")

    def __exit__(self, error, *_):
        if error:
            self.process.kill()
        elif "stopping" not in self.log():
            self.process.terminate()
        code = self.process.wait(BOUND_S)
        assert code == 0 and not error, f"exit code {code}; log:\n{self.log()}"

    def connect(self, protocol=None, **options):
        protocol = protocol or self.protocol
        return protocol(self.ports[protocol.option], **options)

    def ping(self, protocol=None):
        with contextlib.closing(self.connect(protocol).greet()) as client:
            client.ping()

    def prepare(self, name, **attributes):
        control("topic-create", topic=name)
        with contextlib.closing(self.connect().greet()) as client:
            queue = client.prepare(name)
        control("queue-create" if queue == name else "queue-set", queue=queue, attributes={"lease": "1h", **attributes})
        return queue

    def connections(self):
        """On the port under test, without the one that asks."""
        with contextlib.closing(self.connect(self.clients[0]).greet()) as client:
            text = client.get("/metrics")
        count = int(re.search(rf"^holdfast_gateway_{self.protocol.gauge} (\d+)", text, re.MULTILINE)[1])
        return count - issubclass(self.protocol, Http)

    def wait_for_pause(self, reason):
        line = f"the {self.protocol.label} port is not accepting connections: {reason}"
        until(lambda: line in self.log(), f"the log says '{line}'")
        stat = Path(f"/proc/{self.process.pid}/stat")
        until(lambda: stat.read_text().rsplit(")", 1)[1].split()[0] == "S", "the gateway sleeps, and does not spin")


def a_flood_of_connections_pauses_only_its_own_port(protocol, name):
    with Gateway(protocol, files=128) as gateway:
        queue = gateway.prepare(name)
        early = gateway.connect().greet()
        early.ping()
        flood = [gateway.connect() for _ in range(200)]
        late = gateway.connect()
        gateway.wait_for_pause("it is at its connection limit")
        for other in gateway.clients:
            if other.option != protocol.option:
                gateway.ping(other)
        early.begin_receive(name)  # needs a new connection to the cluster
        control("send", queue=queue, entries=[{"body": "served"}])
        assert early.end_receive() == ["served"]
        for client in flood:
            client.close()
        late.greet().ping()


def a_port_without_file_descriptors_pauses_and_resumes(protocol, _):
    with Gateway(protocol, files=128) as gateway:
        resource.prlimit(gateway.process.pid, resource.RLIMIT_NOFILE, (0, 128))
        waiting = gateway.connect()
        gateway.wait_for_pause("Too many open files")
        resource.prlimit(gateway.process.pid, resource.RLIMIT_NOFILE, (128, 128))
        waiting.greet().ping()


def sockets_of(client):
    """The rows of /proc/net/tcp for the client's end and the gateway's end, if these are established."""
    near, far = (f":{address[1]:04X}" for address in (client.socket.getsockname(), client.socket.getpeername()))
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    found = {(row[1][-5:], row[2][-5:]): row for row in rows if row[3] == "01"}
    return found.get((near, far)), found.get((far, near))


def drop_packets(tcp_socket):
    drop_all = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0))
    tcp_socket.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(drop_all)))


def may_drop_packets():
    """Some kernels allow a filter on a TCP socket only to root."""
    try:
        with socket.socket() as probe:
            drop_packets(probe)
    except PermissionError:
        return False
    return True


def vanish(client):
    """Drop every packet that arrives for this socket, as if its machine had lost power."""

    def is_settled():
        ends = sockets_of(client)
        return all(ends) and ends[0][4].startswith("00000000:") and ends[1][4] == "00000000:00000000"

    until(is_settled, "the request is read and acknowledged")  # retransmissions would be signs of life
    drop_packets(client.socket)


def a_vanished_client_is_noticed_and_takes_no_message(protocol, name):
    with Gateway(protocol, *SHORT_TIMEOUT) as gateway:
        queue = gateway.prepare(name)
        client = gateway.connect().greet()
        client.begin_receive(name)
        vanish(client)
        # A read of /proc/net/tcp can miss a row while other sockets come and go.
        until(lambda: not any(sockets_of(client)[1] for _ in range(3)), "the connection is dropped")
        gateway.ping()  # the gateway has had a turn since
        control("send", queue=queue, entries=[{"body": "kept"}])
        [message] = control("receive", queues=[queue], wait="60s")["messages"]
        assert (message["body"], message["deliveries"]) == ("kept", 1), message
        until(lambda: gateway.connections() == 0, "the connection is freed")


def a_client_that_vanishes_before_its_response_is_noticed(protocol, name):
    """The kernel sends no keep-alive probes while it retransmits."""
    with Gateway(protocol, *SHORT_TIMEOUT) as gateway:
        queue = gateway.prepare(name)
        client = gateway.connect().greet()
        client.begin_receive(name)
        vanish(client)
        control("send", queue=queue, entries=[{"body": "in transit"}])
        until(lambda: gateway.connections() == 0, "the connection is freed")


def a_client_that_does_not_read_is_held_back_and_then_disconnected(protocol, name):
    count = 16
    with Gateway(protocol, *SHORT_TIMEOUT) as gateway:
        queue = gateway.prepare(name, max_message_bytes=1 << 20)
        for _ in range(count):
            control("send", queue=queue, entries=[{"body": "x" * 1000000}])
        client = gateway.connect(receive_buffer=4096).greet()
        client.begin_receives(name, count)
        first = count // 2 if protocol.concurrent else 1
        until(lambda: count_of(queue, "received") >= first, "responses are waiting")
        gateway.ping()
        accepted = 0
        with contextlib.suppress(OSError):
            while accepted < 256 << 20:
                client.socket.sendall(protocol.FILLER)
                accepted += len(protocol.FILLER)
        assert accepted < 256 << 20, "the gateway went on reading"
        until(lambda: gateway.connections() == 0, "the connection is freed")
        gateway.ping()


def stop_under_load(gateway, name, queue, messages):
    """Returns the bodies that were confirmed, and those that were delivered."""
    confirmed, delivered = [], []
    numbers = itertools.count()
    stopped = threading.Event()

    def send(client):
        while not stopped.is_set():
            body = f"m{next(numbers)}"
            if client.send(name, body):
                confirmed.append(body)

    def receive(client):
        while not stopped.is_set():
            client.begin_receive(name)
            delivered.extend(client.end_receive())

    def run(work, client):
        with contextlib.closing(client), contextlib.suppress(OSError):
            work(client)

    def send_through_another_gateway():
        while not stopped.is_set():
            bodies = [f"m{next(numbers)}" for _ in range(2)]
            control("send", queue=queue, entries=[{"body": body} for body in bodies])
            confirmed.extend(bodies)

    works = [send] * 3 + [receive] * 12
    with ThreadPoolExecutor(len(works) + 1) as pool:
        try:
            tasks = [pool.submit(run, work, gateway.connect().greet()) for work in works]
            tasks.append(pool.submit(send_through_another_gateway))
            until(lambda: len(delivered) >= messages, "messages flow")
            gateway.process.send_signal(signal.SIGTERM)
            gateway.process.wait(BOUND_S)
        finally:
            stopped.set()
        for task in tasks:
            task.result()
    return confirmed, delivered


def wait_for_releases(queue, delivered):
    """The node releases what a cancelled long poll had claimed with a log entry, which can outlast the gateway."""
    until(lambda: count_of(queue, "leased") <= delivered, "no message is leased to nobody")


def sigterm_under_load_answers_every_request_and_strands_no_message(protocol, name):
    for attempt in range(40 if os.environ.get("HOLDFAST_LONG") else 6):
        with Gateway(protocol) as gateway:
            queue = gateway.prepare(f"{name}-{attempt}")
            confirmed, delivered = stop_under_load(gateway, f"{name}-{attempt}", queue, 30 + 7 * attempt)
        assert len(set(delivered)) == len(delivered) or protocol is Beanstalk, "a message was delivered twice"
        wait_for_releases(queue, len(delivered))
        found = set(delivered) | set(take_all(queue))
        assert not set(confirmed) - found, f"lost, or leased to nobody: {set(confirmed) - found}"
        assert not found - set(confirmed), f"stored, but not confirmed: {found - set(confirmed)}"


def sigterm_waits_until_a_slow_client_has_its_response(protocol, name):
    body = "x" * 100000
    with Gateway(protocol) as gateway:
        queue = gateway.prepare(name)
        control("send", queue=queue, entries=[{"body": body}])
        client = gateway.connect(receive_buffer=4096).greet()
        client.begin_receive(name)
        until(lambda: (end := sockets_of(client)[1]) and int(end[4][:8], 16) > 10000, "the response is stuck")
        idle = gateway.connect(Beanstalk).greet()
        idle.ping()
        gateway.process.terminate()
        assert idle.file.read() == b""
        client.socket.sendall(protocol.FILLER)  # input for a closed socket would reset the connection
        assert client.end_receive() == [body]


def sigterm_releases_what_a_stalled_subscriber_has_not_read(protocol, name):
    if not issubclass(protocol, Http):
        return  # only the HTTP API has subscriptions
    with Gateway(protocol) as gateway:
        queue = gateway.prepare(name)
        control("send", queue=queue, entries=[{"body": "x" * 200000}] * 4)
        subscriber = gateway.connect(receive_buffer=4096).greet()
        subscriber.request("POST /v1/subscribe", json.dumps({"queue": queue, "credit": 4}))
        until(lambda: count_of(queue, "leased") == 4, "all are leased")
        gateway.process.terminate()
        wait_for_releases(queue, 0)
        subscriber.close()


CHECKS = (
    a_flood_of_connections_pauses_only_its_own_port,
    a_port_without_file_descriptors_pauses_and_resumes,
    a_vanished_client_is_noticed_and_takes_no_message,
    a_client_that_vanishes_before_its_response_is_noticed,
    a_client_that_does_not_read_is_held_back_and_then_disconnected,
    sigterm_under_load_answers_every_request_and_strands_no_message,
    sigterm_waits_until_a_slow_client_has_its_response,
    sigterm_releases_what_a_stalled_subscriber_has_not_read,
)


def selected(table):
    return [row for row in table if row.__name__ in sys.argv[4:]] or table


def check_protocol(protocol, checks):
    for check in checks:
        check(protocol, f"{protocol.__name__}-{CHECKS.index(check)}")
        print(f"ok {protocol.__name__}: {check.__name__}", flush=True)


def main():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    checks = [check for check in selected(CHECKS) if "vanish" not in check.__name__ or may_drop_packets()]
    with ThreadPoolExecutor(len(PROTOCOLS)) as pool:
        list(pool.map(check_protocol, selected(PROTOCOLS), itertools.repeat(checks)))
    if len(checks) < len(selected(CHECKS)):
        print("skipped: simulating a vanished client needs root on this kernel")
        sys.exit(77)


if __name__ == "__main__":
    main()
