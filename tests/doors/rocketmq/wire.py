"""Calls of RocketMQ's protocol without its clients: gRPC by curl, messages by the door's own rocketmq.proto.

Messages are dicts by the names of that file; what is not there is 0, "" or empty.
"""

import re
import struct
import subprocess
import tempfile
from pathlib import Path

PROTO = str(Path(__file__).resolve().parents[3] / "broker/gateway/doors/rocketmq/rocketmq.proto")
SERVICE = "/apache.rocketmq.v2.MessagingService/"


def read_proto(path=PROTO):
    """{message: {number: (name, type, repeated)}}"""
    messages = {}
    text = re.sub(r"//[^\n]*", "", open(path).read())
    text = re.sub(r"oneof \w+ \{([^}]*)\}", r"\1", text)
    for name, fields in re.findall(r"message (\w+) \{([^}]*)\}", text):
        messages[name] = {}
        for repeated, kind, field, number in re.findall(r"(repeated )?(map<.*?>|\w+) (\w+) = (\d+);", fields):
            messages[name][int(number)] = (field, kind, bool(repeated) or kind.startswith("map"))
    messages["Pair"] = {1: ("key", "string", False), 2: ("value", "string", False)}
    return messages


MESSAGES = read_proto()


def varint(number):
    number &= (1 << 64) - 1
    out = b""
    while number > 127:
        out += bytes([number & 127 | 128])
        number >>= 7
    return out + bytes([number])


def encode(kind, values):
    out = b""
    fields = {name: (number, type_, repeated) for number, (name, type_, repeated) in MESSAGES[kind].items()}
    for name, value in values.items():
        number, type_, repeated = fields[name]
        if type_.startswith("map"):
            type_, value = "Pair", [{"key": k, "value": v} for k, v in value.items()]
        for one in value if repeated else [value]:
            if type_ in ("int32", "int64", "bool"):
                out += varint(number << 3) + varint(int(one))
                continue
            data = one if isinstance(one, bytes) else one.encode() if isinstance(one, str) else encode(type_, one)
            out += varint(number << 3 | 2) + varint(len(data)) + data
    return out


def decode(kind, data):
    values, at = {}, 0

    def number():
        nonlocal at
        result = shift = 0
        while True:
            byte = data[at]
            at += 1
            result |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return result

    for name, type_, repeated in MESSAGES[kind].values():
        single = None if type_ in MESSAGES else {"string": "", "bytes": b""}.get(type_, 0)
        values[name] = {} if type_.startswith("map") else [] if repeated else single
    while at < len(data):
        tag = number()
        name, type_, repeated = MESSAGES[kind].get(tag >> 3, (None, "bytes", False))
        if tag & 7 == 0:
            value = number()
            value -= (value >> 63) << 64
        elif tag & 7 == 5:
            value = struct.unpack("<f", data[at : at + 4])[0]
            at += 4
        else:
            length = number()
            value, at = data[at : at + length], at + length
            if repeated and tag & 7 == 2 and type_ in ("int32", "int64"):  # packed
                packed, here, rest = value, at, data
                data, at = packed, 0
                value = []
                while at < len(packed):
                    value.append(number())
                data, at = rest, here
                values[name] += value
                continue
            if type_.startswith("map"):
                pair = decode("Pair", value)
                values[name][pair["key"]] = pair["value"]
                continue
            value = value.decode() if type_ == "string" else decode(type_, value) if type_ in MESSAGES else value
        if name is None:
            continue
        if repeated:
            values[name].append(value)
        else:
            values[name] = value
    return values


class Call:
    """A call that is under way."""

    def __init__(self, address, name, body, answer, headers=None, scheme="http", raw=None):
        self.answer, self.headers = answer, tempfile.NamedTemporaryFile()
        message = raw if raw is not None else b"\0" + struct.pack(">I", len(body)) + body
        command = [
            "curl",
            "-sk",
            "--http2-prior-knowledge" if scheme == "http" else "--http2",
            "--data-binary",
            "@-",
            "-D",
            self.headers.name,
            "-H",
            "content-type: application/grpc",
            "-H",
            "te: trailers",
        ]
        for header, value in (headers or {}).items():
            command += ["-H", f"{header}: {value}"]
        self.process = subprocess.Popen(
            command + [f"{scheme}://{address}{SERVICE}{name}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        try:
            self.process.stdin.write(message)
            self.process.stdin.close()
        except BrokenPipeError:
            pass  # it was refused before it was read
        self.process.stdin = None

    def leave(self):
        self.process.kill()
        self.process.wait()
        self.process.stdout.close()

    def wait(self):
        """The messages of the answer; self.status is gRPC's."""
        data = self.process.stdout.read()
        self.process.stdout.close()
        self.process.wait()
        found = re.findall(r"(?mi)^grpc-status: (\d+)", open(self.headers.name).read())
        self.status = int(found[-1]) if found else None
        messages = []
        while data:
            length = struct.unpack(">I", data[1:5])[0]
            messages.append(decode(self.answer, data[5 : 5 + length]))
            data = data[5 + length :]
        return messages
