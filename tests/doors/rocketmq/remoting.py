"""RocketMQ's remoting protocol without its clients. A closed connection raises OSError."""

import base64
import hmac
import io
import itertools
import json
import socket
import struct
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

SEND, PULL, QUERY_OFFSET, UPDATE_OFFSET, CREATE_TOPIC = 310, 11, 14, 15, 17
HEARTBEAT, UNREGISTER, SEND_BACK, END_TRANSACTION, CONSUMERS, CHECK, LOCK = 34, 35, 36, 37, 38, 39, 41
CHECK_FILTER, ROUTE, SEND_BATCH = 46, 105, 320
ERROR, BUSY, UNSUPPORTED = 1, 2, 3
ILLEGAL_MESSAGE, NO_PERMISSION, NO_TOPIC, NO_MESSAGE, ILLEGAL_FILTER = 13, 16, 17, 19, 23
OFFSET_MOVED, UNLOCK, RUNNING_INFO, LITE_PULL = 21, 42, 307, 361
NO_OFFSET, SEARCH_OFFSET = 22, 29
MAX_OFFSET, MIN_OFFSET, UPDATE_GROUP, TOPICS, TOPIC_CONFIGURATION = 30, 31, 200, 206, 351
VIEW_MESSAGE = 33
RESPONSE, ONE_WAY = 1, 2
COMMIT, ROLLBACK = 8, 12
NUMBERS = itertools.count(1)

Fields = Mapping[str, object]


class Frame(NamedTuple):
    code: int
    remark: str
    fields: dict[str, str]
    body: bytes


class Record(NamedTuple):
    queue: int
    flag: int
    offset: int
    physical_offset: int
    system_flag: int
    born: int
    stored: int
    failures: int
    body: bytes
    topic: str
    properties: dict[str, str]
    born_host: str


def frame(header: Fields, body: bytes = b"") -> bytes:
    text = json.dumps(header).encode()
    return struct.pack(">II", 4 + len(text) + len(body), len(text)) + text + body


def join_properties(properties: Fields) -> str:
    return "".join(f"{name}\1{value}\2" for name, value in properties.items())


def batch(messages: Iterable[tuple[bytes, Fields]]) -> bytes:
    parts = []
    for body, properties in messages:
        text = join_properties(properties).encode()
        parts += [struct.pack(">5I", 22 + len(body) + len(text), 0, 0, 0, len(body)), body]
        parts += [struct.pack(">H", len(text)), text]
    return b"".join(parts)


def records(data: bytes) -> list[Record]:
    found, file = [], io.BytesIO(data)
    while head := file.read(88):
        start = file.tell() - len(head)
        size, *numbers, length = struct.unpack(">I8xiiqqiq8xq8xi8xI", head)
        body = file.read(length)
        topic = file.read(file.read(1)[0]).decode()
        text = file.read(struct.unpack(">h", file.read(2))[0]).decode()
        assert file.tell() - start == size
        properties = dict(pair.split("\1") for pair in text.split("\2") if pair)
        host = socket.inet_ntoa(head[48:52])
        found.append(Record(*numbers, body, topic, properties, host))
    return found


class Connection:
    key: tuple[str, str] | None = None
    client_id = "test@1"

    def __init__(self, address: str, key: tuple[str, str] | None = None, timeout: float = 120) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.key = key
        self.responses: dict[int, Frame] = {}
        self.requests: list[Frame] = []  # of the gateway

    def close(self) -> None:
        self.file.close()
        self.socket.close()

    def begin(self, code: int, fields: Fields, body: bytes = b"", flag: int = 0) -> int:
        texts = {name: str(value) for name, value in fields.items()}
        if self.key:
            texts["AccessKey"] = self.key[0]
            content = "".join(texts[name] for name in sorted(texts)).encode() + body
            texts["Signature"] = base64.b64encode(hmac.digest(self.key[1].encode(), content, "sha1")).decode()
        number = next(NUMBERS)
        self.socket.sendall(frame({"code": code, "opaque": number, "flag": flag, "extFields": texts}, body))
        return number

    def read(self, size: int) -> bytes:
        data = self.file.read(size)
        if len(data) < size:
            raise ConnectionError("the gateway closed the connection")
        return data

    def read_frame(self) -> None:
        size, header_size = struct.unpack(">II", self.read(8))
        header = json.loads(self.read(header_size))
        body = self.read(size - 4 - header_size)
        got = Frame(header["code"], header.get("remark", ""), header.get("extFields", {}), body)
        if header["flag"] & RESPONSE:
            self.responses[header["opaque"]] = got
        else:
            self.requests.append(got)

    def response(self, number: int) -> Frame:
        while number not in self.responses:
            self.read_frame()
        return self.responses.pop(number)

    def call(self, code: int, fields: Fields, body: bytes = b"") -> Frame:
        return self.response(self.begin(code, fields, body))

    def produce(self, topic: str, body: bytes, properties: Fields | None = None, **fields: object) -> Frame:
        return self.call(SEND, {"a": "senders", "b": topic, "i": join_properties(properties or {}), **fields}, body)

    def heartbeat(self, groups: Mapping[str, Mapping[str, str]], **settings: object) -> Frame:
        """`groups` has the filter of each topic. One that begins with `sql:` is SQL92."""

        def subscription(topic: str, text: str) -> Fields:
            kind = "SQL92" if text.startswith("sql:") else "TAG"
            return {"topic": topic, "subString": text.removeprefix("sql:"), "expressionType": kind}

        usual = {"consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING"}
        consumers = [
            {"groupName": group, "subscriptionDataSet": [subscription(*one) for one in topics.items()], **usual}
            | settings
            for group, topics in groups.items()
        ]
        return self.call(HEARTBEAT, {}, json.dumps({"clientID": self.client_id, "consumerDataSet": consumers}).encode())

    def begin_pull(self, group: str, topic: str, queue: int, offset: int, commit: int, most: int, wait: float) -> int:
        lane = {"consumerGroup": group, "topic": topic, "queueId": queue, "queueOffset": offset}
        rest = {"commitOffset": commit, "sysFlag": 3, "maxMsgNums": most, "suspendTimeoutMillis": int(wait * 1000)}
        return self.begin(PULL, lane | rest)

    def lock(self, group: str, topic: str, queues: Iterable[int], code: int = LOCK) -> list[Any]:
        wanted = [{"topic": topic, "brokerName": "holdfast-1", "queueId": queue} for queue in queues]
        response = self.call(code, {}, json.dumps({"consumerGroup": group, "mqSet": wanted}).encode())
        return json.loads(response.body)["lockOKMQSet"] if response.body else []
