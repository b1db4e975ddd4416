"""A relay in front of one node. It counts requests, delays a chosen one, or loses its reply."""

import collections
import contextlib
import socket
import threading

import tomllib

from support import PATIENCE, ROOT

OPERATIONS = {
    table["number"]: name
    for path in (ROOT / "proto/spec/operations").glob("*.toml")
    for name, table in tomllib.loads(path.read_text()).items()
    if name.isupper()
}


def unsigned(data, at):
    """Read a MessagePack unsigned integer. Returns it and the next offset."""
    size = 1 << (data[at] - 0xCC) if data[at] > 0x7F else 0
    return int.from_bytes(data[at + 1 : at + 1 + size], "big") if size else data[at], at + 1 + size


def packed(text):
    return bytes([0xA0 + len(text)]) + text.encode()


def frames_of(connection):
    with connection.makefile("rb") as file:
        while len(head := file.read(4)) == 4:
            yield file.read(int.from_bytes(head, "big"))


def write(connection, message):
    connection.sendall(len(message).to_bytes(4, "big") + message)


class Relay:
    def __init__(self, node):
        self.node = node
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.requests = collections.Counter()
        self.before = {}  # by operation: what runs before its next request is passed on
        self.victim = self.meanwhile = None
        self.lost = threading.Event()
        self.open = threading.Event()  # new connections wait while it is cleared
        self.open.set()
        threading.Thread(target=self.accept, daemon=True).start()

    @contextlib.contextmanager
    def losing(self, operation, meanwhile=None):
        """Close the connection instead of passing on the next reply to `operation`. `meanwhile` runs just before."""
        self.lost.clear()
        self.victim, self.meanwhile = operation, meanwhile
        yield
        assert self.lost.wait(PATIENCE), f"no reply to {operation} was lost"

    def accept(self):
        while True:
            threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()

    def forward(self, client):
        self.open.wait()
        host, port = self.node.split(":")
        doomed = set()
        with client, socket.create_connection((host, int(port))) as node:
            for connection in (client, node):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = threading.Thread(target=self.backward, args=(node, client, doomed), daemon=True)
            back.start()
            with contextlib.suppress(OSError):
                for message in frames_of(client):
                    request, at = unsigned(message, 1)
                    operation = OPERATIONS[unsigned(message, at)[0]]
                    self.requests[operation] += 1
                    if action := self.before.pop(operation, None):
                        action()
                    if operation == self.victim:
                        self.victim = None
                        doomed.add(request)
                    write(node, message)
            with contextlib.suppress(OSError):
                node.shutdown(socket.SHUT_WR)
            back.join()

    def backward(self, node, client, doomed):
        with contextlib.suppress(OSError):
            for message in frames_of(node):
                if unsigned(message, 1)[0] in doomed:
                    try:
                        if self.meanwhile:
                            self.meanwhile()
                    finally:
                        client.shutdown(socket.SHUT_RDWR)
                        self.lost.set()
                    return
                write(client, message.replace(packed(self.node), packed(self.address)))
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
