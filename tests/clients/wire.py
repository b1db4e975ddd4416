"""Frames of the client protocol, by the names in proto/spec, and a minimal client that the cases judge with."""

import dataclasses
import pathlib
import socket
import sys

import msgpack

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "proto/spec"))

from generator.load import load  # noqa: E402

SPEC = load(ROOT)
FIELDS = {key: field for field in SPEC.fields for key in (field.name, field.number)}
OPERATIONS = {op.name: op.number for op in SPEC.operations} | {op.number: op.name for op in SPEC.operations}
STATUSES = {s.name: s.number for s in SPEC.statuses} | {s.number: s.name for s in SPEC.statuses}
OK = STATUSES[0]


def convert(fields, to):
    """Replace the keys of a field map by their `name` or `number`. Unknown keys stay."""
    result = {}
    for key, value in fields.items():
        field = FIELDS.get(key)
        if field and field.type == "maps":
            value = [convert(item, to) for item in value]
        elif field and field.type == "fields":
            value = convert(value, to)
        result[getattr(field, to) if field else key] = value
    return result


@dataclasses.dataclass
class Frame:
    """A request, or a reply if it has a status."""

    id: int
    op: str
    fields: dict
    status: str | int | None = None
    stamp: tuple = (0, 0, 0)

    @classmethod
    def decode(cls, data):
        parts = msgpack.unpackb(data[4:], strict_map_key=False, unicode_errors="surrogateescape")
        fields = convert(parts[-1], "name")
        if len(parts) == 3:
            return cls(parts[0], OPERATIONS[parts[1]], fields)
        return cls(parts[0], "", fields, STATUSES[parts[1]], parts[2])

    def encode(self):
        if self.status is None:
            middle = [OPERATIONS[self.op]]
        else:
            middle = [STATUSES[self.status] if isinstance(self.status, str) else self.status, self.stamp]
        data = msgpack.packb([self.id, *middle, convert(self.fields, "number")], unicode_errors="surrogateescape")
        return len(data).to_bytes(4, "big") + data


def read_frame(file):
    """The bytes of one frame, with its length."""
    head = file.read(4)
    body = file.read(int.from_bytes(head, "big")) if len(head) == 4 else b""
    if not body or len(body) != int.from_bytes(head, "big"):
        raise ConnectionError("the connection ended")
    return head + body


def call(address, op, token=None, timeout=30, tls=None, **fields):
    """One request on a connection of its own; returns the reply."""
    requests = [("HELLO", {"version_low": 1, "version_high": 1, "actor": "judge"})]
    requests += [("AUTH_TOKEN", {"token": token.encode()})] if token else []
    plain = socket.create_connection(address, timeout)
    with tls.wrap_socket(plain) if tls else plain as connection, connection.makefile("rb") as file:
        for name, values in [*requests, (op, fields)]:
            connection.sendall(Frame(1, name, values).encode())
            reply = Frame.decode(read_frame(file))
            if reply.status != OK:
                break
    return reply
