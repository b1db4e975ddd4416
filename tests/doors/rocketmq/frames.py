"""One connection of HTTP/2, frame by frame: for what curl does not do, such as streams that stay half open or are reset,
and calls without the start of a process. Headers of answers are not read."""

import os
import socket
import struct

from wire import SERVICE, decode, encode, varint

DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
CANCEL = 8
PONG = -1  # what read() calls the answer to a PING


def framed(kind, values):
    """A message as gRPC sends it."""
    body = encode(kind, values)
    return b"\0" + struct.pack(">I", len(body)) + body


def literal(text):
    """A string as HPACK writes it."""
    length = bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)
    return length + text.encode("ascii")


class Connection:
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.address = address
        self.socket = socket.create_connection((host, int(port)), int(os.environ.get("HOLDFAST_PATIENCE", 120)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.data, self.ended = {}, set()
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.write(SETTINGS, 0, 0)
        self.write(WINDOW, 0, 0, struct.pack(">I", 1 << 30))

    def write(self, kind, flags, stream, payload=b""):
        self.socket.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload)

    def read(self):
        """Take one frame; its kind."""
        head = self.file.read(9)
        if len(head) < 9:
            raise ConnectionError("the server closed the connection")
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        payload = self.file.read(int.from_bytes(head[:3], "big"))
        if kind in (SETTINGS, PING) and not flags & ACK:
            self.write(kind, ACK, 0, payload if kind == PING else b"")
        if kind == DATA:
            self.data[stream] += payload
        if kind == RESET or (kind in (DATA, HEADERS) and flags & END_STREAM):
            self.ended.add(stream)
        return PONG if kind == PING and flags & ACK else kind

    def begin(self, name, data, end=True, headers=None):
        """A call with up to 16 KiB of data; its stream."""
        stream = 2 * len(self.data) + 1
        self.data[stream] = b""
        fields = {":method": "POST", ":scheme": "http", ":path": SERVICE + name, ":authority": self.address}
        fields |= {"content-type": "application/grpc", "te": "trailers", "x-mq-client-id": "frames", **(headers or {})}
        block = b"".join(b"\0" + literal(field) + literal(value) for field, value in fields.items())
        self.write(HEADERS, END_HEADERS, stream, block)
        self.write(DATA, END_STREAM if end else 0, stream, data)
        return stream

    def answer(self, stream, kind):
        """Wait for the end of a call; its messages."""
        while stream not in self.ended:
            self.read()
        return self.take(stream, kind)

    def take(self, stream, kind):
        """The whole messages that have come on an open stream since the last time."""
        messages, data = [], self.data[stream]
        while len(data) >= (end := 5 + int.from_bytes(data[1:5], "big")):
            messages.append(decode(kind, data[5:end]))
            data = data[end:]
        self.data[stream] = data
        return messages

    def telemetry(self, topics, headers):
        """Open a producer's stream, and wait for the response to its settings. Checks follow on this stream."""
        settings = {"client": 1, "publishing": {"topics": topics}}
        stream = self.begin("Telemetry", framed("Command", {"settings": settings}), False, headers)
        self.write(WINDOW, 0, stream, struct.pack(">I", 1 << 30))
        while not self.data[stream]:
            self.read()
        return stream

    def call(self, verb, values):
        """Send, Receive or Ack."""
        return self.answer(self.begin(verb + "Message", framed(verb + "Request", values)), verb + "Answer")

    def reset(self, stream):
        self.write(RESET, 0, stream, struct.pack(">I", CANCEL))

    def ping(self):
        """Wait until the server has read all that was written."""
        self.write(PING, 0, 0, bytes(8))
        while self.read() != PONG:
            pass
