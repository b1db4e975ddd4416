"""Minimal clients of the servers that access.sh starts, and their audit lines."""

import contextlib
import hashlib
import hmac
import http.client
import json
import os
import pathlib
import re
import socket
import subprocess
import time

from generator.load import load
from support import PATIENCE
from wire import Call, encode

SPEC = load(pathlib.Path.cwd())
WORK, PORT, ROOT = pathlib.Path(os.environ["WORK"]), int(os.environ["PORT"]), os.environ["HOLDFAST_TOKEN"]
NODE = ("127.0.0.1", int(os.environ["HOLDFAST_CLUSTER"].rsplit(":", 1)[1]))
CLIENT = "127.0.0.2"  # where clients connect from; the gateway connects from 127.0.0.1
FIELDS = {field.name: field.number for field in SPEC.fields}
OPERATIONS = {op.name: op for op in SPEC.operations}
STATUSES = {status.number: status.name for status in SPEC.statuses}


def connect(address):
    return socket.create_connection(address, PATIENCE, (CLIENT, 0))


def request(method, path, token, body=None, **headers):
    """The status and the body; of a stream, only the status."""
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=PATIENCE, source_address=(CLIENT, 0))
    connection.request(method, path, body, {"Authorization": "Bearer " + token, **headers})
    with connection.getresponse() as response:
        text = "" if path == "/v1/subscribe" and response.status == 200 else response.read().decode()
    connection.close()
    return response.status, text


def api(op, token, **fields):
    """The name of the status, and the response."""
    path = "/v1/" + op.lower().replace("_", "-")
    status, text = request("POST", path, token, json.dumps(fields, default=bytes.hex))
    response = json.loads(text or "{}")
    return ("OK" if status < 300 else response["status"]), response


def root(op, **fields):
    status, response = api(op, ROOT, **fields)
    assert status == "OK", (op, response)
    return response


def grant(user, scope, *rights):
    total = sum(2 ** RIGHTS.index(right) for right in rights)
    root("GRANT_SET", user=user, scope=scope, rights=total, on_dependents="keep")


RIGHTS = ("send", "receive", "manage", "cluster", "schedule", "backup", "view")


class Text(dict):
    """A map whose keys are strings on the wire too."""


def pack(value):
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    if isinstance(value, int):
        return b"\xcf" + value.to_bytes(8, "big")
    if isinstance(value, (str, bytes)):
        kind, data = (b"\xda", value.encode()) if isinstance(value, str) else (b"\xc5", value)
        return kind + len(data).to_bytes(2, "big") + data
    if isinstance(value, list):
        return bytes([0x90 + len(value)]) + b"".join(map(pack, value))
    key = str if isinstance(value, Text) else FIELDS.get
    return bytes([0x80 + len(value)]) + b"".join(pack(key(name)) + pack(item) for name, item in value.items())


@contextlib.contextmanager
def native_kept_open(op, token, **fields):
    """Like native, but the connection stays open in the `with` block."""
    hello = {"version_low": 1, "version_high": 1}
    with connect(NODE) as connection, connection.makefile("rb") as file:
        for name, values in (("HELLO", hello), ("AUTH_TOKEN", {"token": token.encode()}), (op, fields)):
            message = pack([1, OPERATIONS[name].number, values])
            connection.sendall(len(message).to_bytes(4, "big") + message)
            status = file.read(int.from_bytes(file.read(4), "big"))[2]  # after the array's head and the id
            if status != 0:
                break
        yield STATUSES[status]


def native(op, token, **fields):
    """The name of the status of one request on a connection of its own, or that of a failed login."""
    with native_kept_open(op, token, **fields) as status:
        return status


def sqs(action, token, **fields):
    headers = {"X-Amz-Target": "AmazonSQS." + action, "Content-Type": "application/x-amz-json-1.0"}
    return request("POST", "/", token, json.dumps(fields), **headers)


def mns(method, path, token, body=None):
    return request(method, path, token, body, **{"x-mns-version": "2015-06-06"})


def rocketmq(name, kinds, key, client=None, **values):
    """The code of the first response. `kinds` names the request and the response in rocketmq.proto."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    signature = hmac.new(key["secret"].encode(), now.encode(), hashlib.sha1).hexdigest()
    authorization = f"MQv2-HMAC-SHA1 Credential={key['id']}, SignedHeaders=x-mq-date-time, Signature={signature}"
    headers = {"x-mq-date-time": now, "authorization": authorization, "x-mq-client-id": client or key["id"]}
    return Call(f"127.0.0.1:{PORT + 2}", name, encode(kinds[0], values), kinds[1], headers).wait()


class Beanstalk:
    def __init__(self):
        self.socket = connect(("127.0.0.1", PORT + 1))
        self.file = self.socket.makefile("rb")

    def __call__(self, command):
        self.socket.sendall(command.encode() + b"\r\n")
        line = self.file.readline().decode()
        if line.startswith(("OK", "FOUND", "RESERVED")):
            line += self.file.read(int(line.split()[-1]) + 2).decode()
        return line

    def close(self):
        self.file.close()
        self.socket.close()


def holdfast(*words, token=ROOT, **variables):
    environment = {**os.environ, "HOLDFAST_TOKEN": token, **variables}
    if not token:
        del environment["HOLDFAST_TOKEN"]
    return subprocess.run(["holdfast", *words], env=environment, capture_output=True, text=True, input="", check=False)


def new_user(user, name="walk"):
    """Returns its access key, whose secret is also a token."""
    root("USER_SET", user=user)
    return json.loads(holdfast("user", "key", user, name, "--key-secret-file", str(WORK / "keys"), "--json").stdout)


class Audit:
    """Parses a log as docs/operations/access.md says. A line is written before its request is answered."""

    def __init__(self, path="cluster/n1/log"):
        self.path = WORK / path
        self.position = self.path.stat().st_size

    def new(self, **wanted):
        """The lines since the last call that have these fields."""
        with self.path.open("rb") as file:
            file.seek(self.position)
            data = file.read()
        data = data[: data.rfind(b"\n") + 1]
        self.position += len(data)
        lines = []
        for words in (line.split(" ") for line in data.decode().splitlines()):
            if words[2:3] == ["audit:"]:
                fields = dict(word.split("=", 1) for word in words[3:])
                assert len(fields) == len(words) - 3, words
                assert {"user", "from", "credential", "op", "target", "result"} <= set(fields), words
                lines.append(fields)
        return [line for line in lines if wanted.items() <= line.items()]


def table(path, pattern):
    """The names in a table of the gateway's source."""
    return set(re.findall(pattern, pathlib.Path("broker/gateway/doors", path).read_text(), re.MULTILINE))
