"""The ways into and out of a queue. Each reader parses strictly, checks digests and undoes what the marker lists.

A way's fit() reduces a message to what its protocol accepts. An attribute's value is bytes (text, though maybe not
UTF-8), Binary, Decimal, int, float, bool or None. Readers return text as bytes and leave typed values as Typed.
"""

import base64
import dataclasses
import hashlib
import http.client
import json
import re
import socket
import struct
import subprocess
import urllib.parse
import xml.etree.ElementTree as xml
from xml.sax.saxutils import escape

from frames import Connection
from support import PATIENCE

MARKER = "Holdfast.Encoded"
NOT_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")


class Binary(bytes):
    pass


class Decimal(bytes):
    """A number that SQS and MNS keep as it was spelled."""


class Rejected(Exception):
    pass


@dataclasses.dataclass
class Typed:
    kind: str  # number, boolean or null
    text: bytes


@dataclasses.dataclass
class Message:
    body: bytes
    attributes: dict = dataclasses.field(default_factory=dict)
    tag: bytes = b""
    keys: list = dataclasses.field(default_factory=list)
    group: bytes = b""
    gzip: bool = False

    def only(self, body, name, value, field, fields=("tag", "keys", "group")):
        """Without the parts that fail these tests."""
        return Message(
            self.body if body(self.body) else b"plain",
            {n: v for n, v in self.attributes.items() if name(n) and value(v)},
            self.tag if "tag" in fields and field(self.tag) else b"",
            [key for key in self.keys if "keys" in fields and field(key)],
            self.group if "group" in fields and field(self.group) else b"",
        )


def anything(_):
    return True


def is_utf8(data):
    return data.decode(errors="ignore").encode() == data


def is_xml(data):
    return is_utf8(data) and not NOT_XML.search(data.decode())


def no_nul(data):
    return b"\0" not in data


def b64(data):
    return base64.b64encode(data).decode()


def unb64(text):
    return base64.b64decode(text, validate=True)


def md5(data):
    return hashlib.md5(data).hexdigest()


def spelled(value):
    return value if isinstance(value, bytes) else json.dumps(value).encode()


def unique(pairs):
    pairs = list(pairs)
    assert len(dict(pairs)) == len(pairs), f"a name occurs twice: {pairs}"
    return dict(pairs)


def strict_json(data):
    """Numbers keep their digits."""

    def number(text):
        return Typed("number", text.encode())

    def constant(text):
        raise ValueError(text)

    return json.loads(
        data.decode(), object_pairs_hook=unique, parse_int=number, parse_float=number, parse_constant=constant
    )


def strict_xml(data):
    root = xml.fromstring(data)
    for element in root.iter():
        element.tag = element.tag.split("}")[-1]
    return root


def restore(shown, marker=None, suffix=""):
    """Undo the marker. `shown` has attribute names as str."""
    if marker is None:
        marker = json.loads(shown.attributes.pop(MARKER, b"{}"))
        shown.tag = shown.attributes.pop("Holdfast.Tag", shown.tag)
        if "Holdfast.Keys" in shown.attributes:
            shown.keys = [key.encode() for key in json.loads(shown.attributes.pop("Holdfast.Keys"))]
    assert set(marker) <= {"body", "tag", "group", "compression", "keys", "values", "names"}, marker
    for field in {"body", "tag", "group"} & set(marker):
        assert marker[field] == "base64"
        setattr(shown, field, unb64(getattr(shown, field)))
    for at in marker.get("keys", []):
        shown.keys[at] = unb64(shown.keys[at])
    shown.gzip = shown.gzip or marker.get("compression") == "gzip"
    values, names = marker.get("values", {}), marker.get("names", {})
    assert {*values, *names} <= set(shown.attributes), "the marker names an attribute that is not there"
    attributes = {}
    for name, value in shown.attributes.items():
        how, original = values.get(name), name
        if how == "base64":
            assert name.endswith(suffix)
            value, original = unb64(value), name.removesuffix(suffix)
        elif how:
            value = Typed(how, value)
        # RocketMQ's note comes after a property of the same name.
        original = unb64(names[name]) if name in names else original.encode()
        if original not in attributes or (name not in names and not how):
            attributes[original] = value
    shown.attributes = attributes
    return shown


class Way:
    typed = ()  # the kinds of Typed that its reader can tell from text

    def __init__(self, url, tool):
        self.tool = tool
        self.host, port = urllib.parse.urlsplit(url).netloc.split(":")
        self.port = int(port)
        self.http = http.client.HTTPConnection(self.host, self.port, timeout=PATIENCE)

    def request(self, method, path, body=None, headers=None):
        self.http.request(method, path, body, headers or {})
        response = self.http.getresponse()
        return response.status, response.read()

    def holdfast(self, *arguments, stdin=b""):
        done = subprocess.run([self.tool, *arguments], input=stdin, capture_output=True, check=False)
        if done.returncode != 0:
            raise Rejected(done.stderr)
        return done.stdout


class Json(Way):
    typed = ("number", "boolean", "null")

    def read(self, m):
        def content(name):
            return unb64(m[name + "_base64"]) if name + "_base64" in m else (m.get(name) or "").encode()

        def value(v):
            if isinstance(v, (str, Typed)):
                return v if isinstance(v, Typed) else v.encode()
            return Typed("null" if v is None else "boolean", spelled(v))

        attributes = {name: value(v) for name, v in m.get("attributes", {}).items()}
        keys = [key.encode() for key in m.get("keys", [])]
        marker = m.get("encoded", {})
        if "keys" in marker:
            marker["keys"] = [int(at.text) for at in marker["keys"]]
        return restore(Message(content("body"), attributes, content("tag"), keys, content("group")), marker, "_base64")


class Cli(Json):
    def fit(self, m):
        def value(v):
            # The CLI sends a number as text if a float would change its spelling.
            return type(v) in (int, bool) or v == 19.99 or (type(v) is bytes and no_nul(v))

        return m.only(anything, lambda name: no_nul(name) and len(name) <= 128, value, no_nul)

    def send(self, queue, m):
        flags = [b"--tag", m.tag] * bool(m.tag) + [b"--group", m.group] * bool(m.group)
        for key in m.keys:
            flags += [b"--key", key]
        for name, value in m.attributes.items():
            flags += [b"--attr", name + b"=" + (b'"%s"' % value if isinstance(value, bytes) else spelled(value))]
        self.holdfast("send", queue, "--file", "-", *flags, stdin=m.body)

    def receive(self, queue):
        lines = self.holdfast("receive", queue, "--max", "256", "--json").split(b"\n")[:-1]
        return [self.read(strict_json(line)) for line in lines]


class Api(Json):
    def call(self, operation, **fields):
        status, body = self.request("POST", "/v1/" + operation, json.dumps(fields))
        response = strict_json(body)
        if status != 200:
            raise Rejected(response)
        return response

    def fit(self, m):
        def value(v):
            return isinstance(v, Binary) or not isinstance(v, bytes) or (type(v) is bytes and is_utf8(v))

        fitted = m.only(anything, lambda name: is_utf8(name) and no_nul(name) and len(name) <= 128, value, anything)
        return dataclasses.replace(fitted, keys=list(filter(is_utf8, m.keys)))

    def send(self, queue, m):
        def value(v):
            return {"base64": b64(v)} if isinstance(v, Binary) else v.decode() if isinstance(v, bytes) else v

        entry = {"attributes": {n.decode(): value(v) for n, v in m.attributes.items()}}
        entry["keys"] = [key.decode() for key in m.keys]
        for name, data in (("body", m.body), ("tag", m.tag), ("group", m.group)):
            if data or name == "body":
                entry |= {name: data.decode()} if is_utf8(data) else {name + "_base64": b64(data)}
        self.call("send", queue=queue, entries=[entry])

    def receive(self, queue):
        return [self.read(m) for m in self.call("receive", queues=[queue], max=256).get("messages", [])]


def sqs_digest(attributes):
    def counted(data):
        return struct.pack(">I", len(data)) + data

    text = b""
    for name, value in sorted(attributes.items(), key=lambda pair: pair[0].encode()):
        binary = value["DataType"].startswith("Binary")
        raw = unb64(value["BinaryValue"]) if binary else value["StringValue"].encode()
        text += counted(name.encode()) + counted(value["DataType"].encode()) + bytes([1 + binary]) + counted(raw)
    return md5(text) if attributes else None


class SqsJson(Way):
    typed = ("number",)

    def call(self, operation, **members):
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS." + operation}
        status, body = self.request("POST", "/", json.dumps(members), headers)
        response = strict_json(body)
        if status != 200:
            raise Rejected(response)
        return response

    def fit(self, m):
        def name(n):
            return is_utf8(n) and re.fullmatch(r"(?!AWS\.)[\w.-]+", n.decode())

        def value(v):
            return v != b"" and (isinstance(v, Binary) or is_xml(spelled(v))) and type(v) not in (bool, type(None))

        return m.only(lambda body: body and is_xml(body), name, value, anything, ())

    def send(self, queue, m):
        def value(v):
            if isinstance(v, Binary):
                return {"DataType": "Binary.raw", "BinaryValue": b64(v)}
            return {"DataType": "String" if type(v) is bytes else "Number", "StringValue": spelled(v).decode()}

        attributes = {name.decode(): value(v) for name, v in m.attributes.items()}
        sent = self.call("SendMessage", QueueUrl=queue, MessageBody=m.body.decode(), MessageAttributes=attributes)
        assert (sent["MD5OfMessageBody"], sent.get("MD5OfMessageAttributes")) == (md5(m.body), sqs_digest(attributes))

    def shown(self, queue, names):
        asked = {"MessageAttributeNames": names, "AttributeNames": ["All"]} if names else {}
        messages = self.call("ReceiveMessage", QueueUrl=queue, MaxNumberOfMessages=10, **asked).get("Messages", [])
        for m in messages:
            assert m["MD5OfBody"] == md5(m["Body"].encode())
            assert m.get("MD5OfMessageAttributes") == sqs_digest(m.get("MessageAttributes", {})), m
        return messages

    def receive(self, queue, names=("All",)):
        def value(v):
            if v["DataType"].startswith("Binary"):
                return unb64(v["BinaryValue"])
            text = v["StringValue"].encode()
            assert is_xml(text)
            return Typed("number", text) if v["DataType"].startswith("Number") else text

        return [
            restore(
                Message(
                    m["Body"].encode(),
                    {name: value(v) for name, v in m.get("MessageAttributes", {}).items()},
                    group=m.get("Attributes", {}).get("MessageGroupId", "").encode(),
                )
            )
            for m in self.shown(queue, list(names))
        ]


class SqsForm(SqsJson):
    def call(self, operation, **members):
        """Takes and returns the members of the JSON protocol."""
        fields = {"Action": operation}
        for name, member in members.items():
            if name == "MessageAttributes":
                for at, (key, value) in enumerate(member.items(), 1):
                    fields[f"MessageAttribute.{at}.Name"] = key
                    fields |= {f"MessageAttribute.{at}.Value.{part}": text for part, text in value.items()}
            elif isinstance(member, list):
                fields |= {f"{name[:-1]}.{at}": text for at, text in enumerate(member, 1)}
            else:
                fields[name] = member
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        status, body = self.request("POST", "/", urllib.parse.urlencode(fields), headers)
        root = strict_xml(body)
        if status != 200:
            raise Rejected(body)
        return self.members(root[0])

    def members(self, element):
        def pairs(name, key, value):
            return unique((e.findtext(key), value(e.find("Value"))) for e in element.findall(name))

        return {e.tag: e.text or "" for e in element} | {
            "Messages": [self.members(e) for e in element.findall("Message")],
            "MessageAttributes": pairs("MessageAttribute", "Name", self.members),
            "Attributes": pairs("Attribute", "Name", lambda e: e.text),
            "Tags": pairs("Tag", "Key", lambda e: e.text),
        }


class Mns(Way):
    typed = ("number", "boolean")

    def post(self, queue, inner):
        status, body = self.request("POST", f"/queues/{queue}/messages", f"<Message>{inner}</Message>".encode())
        root = strict_xml(body)
        if status != 201:
            raise Rejected(root.findtext("Code"), root.findtext("Message"))
        return root

    def fit(self, m):
        def name(n):
            return is_xml(n) and len(n) <= 128 and not re.search(rb"^MNS\.|[\t\n]", n)

        def value(v):
            return v is not None and (isinstance(v, Binary) or is_xml(spelled(v)))

        return m.only(is_xml, name, value, is_xml, ("tag", "group"))

    def send(self, queue, m):
        def element(name, data):
            return f"<{name}>{escape(data.decode(), {chr(13): '&#13;'})}</{name}>"

        inner = ""
        for name, v in m.attributes.items():
            kind = {Binary: b"BINARY", bytes: b"STRING", bool: b"BOOLEAN"}.get(type(v), b"NUMBER")
            text = b64(v).encode() if isinstance(v, Binary) else spelled(v)
            parts = element("Name", name) + element("Value", text) + element("Type", kind)
            inner += f"<PropertyValue>{parts}</PropertyValue>"
        fields = element("MessageBody", m.body) + element("MessageTag", m.tag) + element("MessageGroupId", m.group)
        sent = self.post(queue, f"{fields}<UserProperties>{inner}</UserProperties>")
        assert sent.findtext("MessageBodyMD5") == md5(m.body).upper()

    def read(self, m):
        def value(e):
            kind, text = e.findtext("Type"), e.findtext("Value").encode()
            return unb64(text) if kind == "BINARY" else text if kind == "STRING" else Typed(kind.lower(), text)

        body, tag, group = (m.findtext(name, "").encode() for name in ("MessageBody", "MessageTag", "MessageGroupId"))
        assert m.findtext("MessageBodyMD5") == md5(body).upper()
        attributes = unique((e.findtext("Name"), value(e)) for e in m.findall("UserProperties/PropertyValue"))
        return restore(Message(body, attributes, tag, [], group))

    def receive(self, queue):
        status, body = self.request("GET", f"/queues/{queue}/messages?numOfMessages=16")
        root = strict_xml(body)
        assert status == 200 or root.findtext("Code") == "MessageNotExist", body
        return [self.read(m) for m in root.findall("Message")] if status == 200 else []


class RocketMq(Way):
    """Sends to the topic of a queue's name, and reads the queue TOPIC:GROUP. wire.py decodes strings strictly."""

    def __init__(self, url, tool):
        super().__init__(url, tool)
        self.grpc = Connection(f"{self.host}:{self.port + 1}")

    def fit(self, m):
        def string(data):
            return type(data) is bytes and is_utf8(data) and no_nul(data)

        def field(data):
            return is_utf8(data) and not CONTROL.search(data.decode())

        return dataclasses.replace(m.only(bool, string, string, field), gzip=m.gzip)

    def send(self, queue, m, **more):
        properties = {"message_id": "01AB", "encoding": 1 + m.gzip, "tag": m.tag, "keys": m.keys, "group": m.group}
        message = {"topic": {"name": queue}, "body": m.body, "user": m.attributes, "properties": properties | more}
        status = self.grpc.call("Send", {"messages": [message]})[0]["status"]
        if status["code"] != 20000:
            raise Rejected(status["code"], status["message"])

    def read(self, m):
        p = m["properties"]
        assert p["digest"]["checksum"] == md5(m["body"]).upper()
        for time in filter(None, (p["born"], p["stored"], p["deliver_at"])):
            assert 0 <= time["seconds"] <= 253402300799 and 0 <= time["nanos"] < 10**9, time
        assert m["user"].pop("__SHARDINGKEY", "") == p["group"]
        attributes = {name: value.encode() for name, value in m["user"].items()}
        keys = [key.encode() for key in p["keys"]]
        return restore(Message(m["body"], attributes, p["tag"].encode(), keys, p["group"].encode(), p["encoding"] == 2))

    def receive(self, queue):
        topic, group = queue.split(":")
        request = {"group": {"name": group}, "queue": {"topic": {"name": topic}}, "max": 32, "wait": {}}
        response = self.grpc.call("Receive", request | {"invisible": {"seconds": 600}})
        assert response[0]["status"]["code"] in (20000, 40401), response
        return [self.read(part["message"]) for part in response if part["message"]]


class Beanstalk(Way):
    def __init__(self, url, tool):
        super().__init__(url, tool)
        self.socket = socket.create_connection((self.host, self.port + 2), PATIENCE)
        self.file = self.socket.makefile("rb")

    def ask(self, command):
        self.socket.sendall(command + b"\r\n")
        return self.file.readline().split()

    def fit(self, m):
        return Message(m.body)

    def send(self, queue, m):
        assert self.ask(b"use " + queue.encode())[0] == b"USING"
        # 8 is the default priority of the other ways, so the order of the sends is kept.
        assert self.ask(b"put 8 0 600 %d\r\n%s" % (len(m.body), m.body))[0] == b"INSERTED"

    def receive(self, queue):
        assert self.ask(b"watch " + queue.encode())[0] == b"WATCHING"
        words = self.ask(b"reserve-with-timeout 0")
        if words == [b"TIMED_OUT"]:
            return []
        assert words[0] == b"RESERVED", words
        body = self.file.read(int(words[2]))
        assert self.file.read(2) == b"\r\n"
        assert self.ask(b"delete " + words[1]) == [b"DELETED"]
        return [Message(body)]
