"""A proxy in front of each node. It decodes every frame, records it, and asks the faults what to do with it.

A fault is a function of a Passing frame. It returns None to let the frame through, or one of DROP, CUT and CHANGED.
"""

import contextlib
import dataclasses
import socket
import threading

from wire import Frame, read_frame

DROP = "drop"  # the frame is lost and the connection stays open
CUT = "cut"  # the frame is lost with its connection
CHANGED = "changed"  # the fault has modified the frame


@dataclasses.dataclass
class Passing:
    frame: Frame
    request: Frame  # the frame itself, or the request that it answers
    link: "Link"

    def is_request(self, op):
        return self.frame.status is None and self.frame.op == op

    def is_reply(self, op):
        return self.frame.status is not None and self.request.op == op

    def reject(self, status, **fields):
        """Answer a request in the node's place."""
        self.link.to_client(Frame(self.frame.id, "", {"message": "injected", **fields}, status).encode())
        return DROP


class Network:
    """What the proxies of one cluster share."""

    def __init__(self):
        self.links = set()
        self.lock = threading.RLock()
        self.reset()

    def reset(self):
        for link in list(self.links):
            if link.dropped:
                link.cut()
        self.faults, self.passed = [], []
        self.piece_bytes = 0  # write replies in pieces of this size
        self.tls = {}  # node: the SSLContext with which its proxy terminates TLS
        self.routes = {}  # node: a function that gives the address to which its proxy connects instead

    def add(self, fault):
        self.faults.append(fault)

    def once(self, matches, action, nth=1):
        """Apply `action`, a verdict or a fault, to the nth matching frame. Returns an event that is set afterwards."""
        fired, seen = threading.Event(), []

        def fault(passing):
            with self.lock:
                if len(seen) >= nth or not matches(passing):
                    return None
                seen.append(passing)
                if len(seen) < nth:
                    return None
            try:
                return action(passing) if callable(action) else action
            finally:
                fired.set()

        self.add(fault)
        return fired

    def requests(self, op):
        return [passing.frame for passing in list(self.passed) if passing.is_request(op)]

    def drop_silently(self):
        """Like a firewall that forgets the open connections: nothing passes any more, not even their end."""
        for link in list(self.links):
            link.dropped = True

    def cut_all(self):
        for link in list(self.links):
            link.cut()


class Link:
    """One client connection, and the proxy's connection to the node."""

    def __init__(self, network, node, client):
        self.network, self.node, self.client, self.server = network, node, client, None
        self.requests, self.writing = {}, threading.Lock()
        self.dropped = False
        self.port, self.relay = node, False  # On a relay, `node` becomes the node that answers.

    def run(self, route):
        self.network.links.add(self)
        with contextlib.suppress(OSError):
            self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.server = socket.create_connection(self.network.routes.get(self.port, route)())
            self.server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.node in self.network.tls:
                self.client = self.network.tls[self.node].wrap_socket(self.client, server_side=True)
                self.copy_in_turn()
            else:
                replies = threading.Thread(target=self.copy, args=(self.server, self.to_client), daemon=True)
                replies.start()
                self.copy(self.client, self.server.sendall)
                replies.join()
        for side in filter(None, (self.client, self.server)):
            side.close()
        self.network.links.discard(self)

    def copy(self, source, write):
        with contextlib.suppress(OSError), source.makefile("rb") as file:
            while self.forward(read_frame(file), write):
                pass
        if not self.dropped:
            self.cut()

    def copy_in_turn(self):
        """Two threads cannot share a TLS socket, so each request waits for its one reply."""
        with self.client.makefile("rb") as requests, self.server.makefile("rb") as replies:
            while self.forward(read_frame(requests), self.server.sendall):
                self.forward(read_frame(replies), self.to_client)

    def forward(self, data, write):
        """Returns whether the connection goes on."""
        if self.dropped:
            return True
        frame = Frame.decode(data)
        if frame.status is None:
            self.requests[frame.id] = frame
        passing = Passing(frame, self.requests.get(frame.id, frame), self)
        if passing.is_reply("HELLO") and passing.request.fields.get("relay"):
            self.node, self.relay = frame.fields.get("node"), True
        self.network.passed.append(passing)
        verdicts = {fault(passing) for fault in list(self.network.faults)}
        if not verdicts & {DROP, CUT}:
            write(frame.encode() if CHANGED in verdicts else data)
        return CUT not in verdicts

    def to_client(self, data):
        size = self.network.piece_bytes or len(data)
        with self.writing:
            for at in range(0, len(data), size):
                self.client.sendall(data[at : at + size])

    def cut(self):
        for side in filter(None, (self.client, self.server)):
            with contextlib.suppress(OSError):
                socket.socket.shutdown(side, socket.SHUT_RDWR)


def listen(network, node, route):
    """Start the proxy of a node; returns its HOST:PORT."""
    listener = socket.create_server(("127.0.0.1", 0), backlog=256)

    def accept():
        while True:
            link = Link(network, node, listener.accept()[0])
            threading.Thread(target=link.run, args=(route,), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return f"127.0.0.1:{listener.getsockname()[1]}"
