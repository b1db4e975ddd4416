"""A minimal client for each port of the gateway, all with the same methods.

    ping()                  one round trip that needs no cluster
    prepare(name)           what has to exist before use; returns the name of the native queue
    send(name, body)        returns whether the gateway confirmed it
    begin_receive(name)     send a long poll, and do not wait
    end_receive()           the bodies in its response
    FILLER                  input that a client may pipeline without end

A closed connection raises OSError.
"""

import http.client
import json
import socket
import ssl
import struct
import types

import frames
import remoting
from support import PATIENCE

LEASE_S = 600
WAIT_S = 60
BOUND_S = PATIENCE


class Client:
    tls = False
    concurrent = False  # the gateway runs the requests of one connection side by side

    def __init__(self, port, receive_buffer=None):
        self.socket = socket.socket()
        if receive_buffer:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(BOUND_S)
        self.socket.connect(("127.0.0.1", port))
        self.file = None

    def greet(self):
        """Until now the client has only connected, which works while the port accepts nothing."""
        if self.tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            self.socket = context.wrap_socket(self.socket)
        self.file = self.socket.makefile("rb")
        return self

    def line(self):
        line = self.file.readline()
        if not line:
            raise ConnectionError("the gateway closed the connection")
        return line

    def prepare(self, name):
        return name

    def begin_receives(self, name, count):
        """In one write. Otherwise the gateway may stop reading, because of the first responses, before it has all."""
        self.watch(name)
        connection, pieces = self.socket, []
        self.socket = types.SimpleNamespace(sendall=pieces.append)
        for _ in range(count):
            self.begin_receive(name)
        self.socket = connection
        self.socket.sendall(b"".join(pieces))

    def watch(self, name):
        """The round trips that must precede a connection's first receive."""

    def close(self):
        if self.file:
            self.file.close()
        self.socket.close()


class Http(Client):
    option, gauge, label = "--http-listen", "connections", "HTTP"
    FILLER = b"GET /healthz HTTP/1.1\r\nHost: test\r\n\r\n" * 1000

    def request(self, line, body=""):
        self.socket.sendall(f"{line} HTTP/1.1\r\nHost: test\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    def response(self):
        code = int(self.line().split()[1])
        length = int(http.client.parse_headers(self.file)["Content-Length"])
        body = self.file.read(length)
        assert len(body) == length, "the response was cut off"
        return code, body.decode()

    def get(self, path):
        self.request("GET " + path)
        code, text = self.response()
        assert code == 200, text
        return text

    def call(self, operation, **fields):
        self.request("POST /v1/" + operation, json.dumps(fields))
        code, text = self.response()
        assert code == 200, text
        return json.loads(text)

    def ping(self):
        assert self.get("/healthz") == "alive\n"

    def send(self, name, body):
        return "id" in self.call("send", queue=name, entries=[{"body": body}])["results"][0]

    def begin_receive(self, name):
        self.request("POST /v1/receive", json.dumps({"queues": [name], "wait": f"{WAIT_S}s", "lease": f"{LEASE_S}s"}))

    def end_receive(self):
        code, text = self.response()
        assert code == 200, text
        return [message["body"] for message in json.loads(text).get("messages", [])]


class Https(Http):
    tls = True


class Beanstalk(Client):
    option, gauge, label = "--beanstalk-listen", "beanstalk_connections", "beanstalkd"
    FILLER = b"list-tube-used\r\n" * 1000
    used = watched = None

    def command(self, text):
        self.socket.sendall(text.encode() + b"\r\n")
        return self.line().decode().split()

    def ping(self):
        assert self.command("list-tube-used")[0] == "USING"

    def send(self, name, body):
        if self.used != name:
            self.used = self.command("use " + name)[1]
        return self.command(f"put 1 0 {LEASE_S} {len(body)}\r\n{body}")[0] == "INSERTED"

    def watch(self, name):
        if self.watched != name:
            self.watched = name
            self.command("watch " + name)
            self.command("ignore default")

    def begin_receive(self, name):
        self.watch(name)
        self.socket.sendall(b"reserve-with-timeout %d\r\n" % WAIT_S)

    def end_receive(self):
        words = self.line().split()
        assert words[0] in (b"RESERVED", b"TIMED_OUT"), words
        return [self.file.read(int(words[2]) + 2)[:-2].decode()] if words[0] == b"RESERVED" else []


class RocketMq(Client, frames.Connection):
    option, gauge, label = "--grpc-listen", "grpc_connections", "RocketMQ"
    concurrent = True
    FILLER = (16000).to_bytes(3, "big") + b"\xf0" + bytes(5 + 16000)  # a frame of an unknown type is skipped
    OK, INITIAL_WINDOW_SIZE = 20000, 4
    address = "127.0.0.1:1"

    def greet(self):
        super().greet()
        self.data, self.ended = {}, set()
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.write(frames.SETTINGS, 0, 0, struct.pack(">HI", self.INITIAL_WINDOW_SIZE, 1 << 30))
        self.write(frames.WINDOW, 0, 0, struct.pack(">I", 1 << 30))
        return self

    def prepare(self, name):
        self.begin_receive(name, wait=0)  # creates the group
        assert self.end_receive() == []
        return name + ":readers"

    def send(self, name, body):
        message = {"topic": {"name": name}, "body": body.encode(), "properties": {"encoding": 1, "message_id": body}}
        return any(answer["status"]["code"] == self.OK for answer in self.call("Send", {"messages": [message]}))

    def begin_receive(self, name, wait=WAIT_S):
        request = {"group": {"name": "readers"}, "queue": {"topic": {"name": name}}, "max": 1}
        request |= {"filter": {"type": 1, "expression": "*"}, "wait": {"seconds": wait}}
        request |= {"invisible": {"seconds": LEASE_S}}
        self.stream = self.begin("ReceiveMessage", frames.framed("ReceiveRequest", request))

    def end_receive(self):
        parts = self.answer(self.stream, "ReceiveAnswer")
        return [part["message"]["body"].decode() for part in parts if part["message"]]


class RocketMqTls(RocketMq):
    tls = True


class Remoting(Client, remoting.Connection):
    option, gauge, label = "--remoting-listen", "remoting_connections", "RocketMQ remoting"
    concurrent = True
    FILLER = remoting.frame({"code": 0, "flag": remoting.RESPONSE}, bytes(16000))  # a response is skipped
    consumed = None

    def greet(self):
        super().greet()
        self.responses, self.requests, self.pulls, self.offset = {}, [], [], 0
        return self

    def ping(self):
        assert self.call(remoting.ROUTE, {"topic": "TBW102"}).code == 0

    def prepare(self, name):
        self.consumed = name
        self.heartbeat({"readers": {name: "*"}})  # creates the group
        return name + ":readers"

    def send(self, name, body):
        return self.produce(name, body.encode()).code == 0

    def watch(self, name):
        if self.consumed != name:
            self.prepare(name)

    def begin_receive(self, name):
        """Pulls that overlap use further queues, because a later one would replace the first."""
        self.watch(name)
        self.pulls.append(self.begin_pull("readers", name, len(self.pulls), self.offset, self.offset, 1, WAIT_S))

    def end_receive(self):
        response = self.response(self.pulls.pop())
        self.offset = int(response.fields.get("nextBeginOffset", self.offset))
        return [record.body.decode() for record in remoting.records(response.body)]


class RemotingTls(Remoting):
    tls = True


PROTOCOLS = (Http, Https, RocketMq, RocketMqTls, Beanstalk, Remoting, RemotingTls)
