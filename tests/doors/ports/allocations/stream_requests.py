"""The requests of beanstalkd's protocol, and of both protocols of RocketMQ."""

import hmac
import json
import re
import time
import zlib
from functools import partial

import frames
import remoting as codes
from protocols import Beanstalk, Remoting, RocketMq
from sweep import KEY, Retry, new_name, resolve


def beanstalk(gateway):
    def request(client, command):
        """A second command is pipelined, which begins as soon as the first has failed."""
        words = client.command(command + "\r\nlist-tubes-watched")
        body = client.file.read(int(words[-1]) + 2)[:-2] if words[0] in ("OK", "FOUND", "RESERVED") else b""
        assert client.line().split()[0] in (b"OK", b"OUT_OF_MEMORY")
        if words[0] == "OUT_OF_MEMORY":
            raise Retry
        return words[0], body

    def case(command, status, *steps):
        def prepare():
            client, values = gateway.connect(Beanstalk), {"tube": new_name()}
            for step in ("use {tube}", *steps):
                words = client.command(step.format(**values))
                if words[0] == "INSERTED":
                    values["job"] = words[1]
                elif words[0] == "RESERVED":
                    client.line()
            return partial(request, client, command.format(**values))

        gateway.sweep(repr((*steps, command)), status, prepare)

    put, delayed = "put 1 0 3600 1\r\nx", "put 1 3600 3600 1\r\nx"
    reserved = (put, "watch {tube}", "ignore default", "reserve")
    buried = (*reserved, "bury {job} 1")
    gateway.create("queue")
    gateway.sweep("connect", "USING", lambda: lambda: request(gateway.connect(Beanstalk), "list-tube-used"))
    case("stats", "OK")
    case("list-tubes", "OK")
    case("unknown", "UNKNOWN_COMMAND")
    case("use other", "USING")
    case("watch other", "WATCHING")
    case("ignore default", "WATCHING", "watch other")
    case("peek 999999", "NOT_FOUND")
    case("peek {job}", "FOUND", put)
    case("stats-job {job}", "OK", put)
    case("reserve-job {job}", "RESERVED", put)
    case("delete {job}", "DELETED", put)
    case(put, "INSERTED")
    case("reserve", "RESERVED", *reserved[:-1])
    case("reserve-with-timeout 60", "RESERVED", put, "watch {tube}")
    case("reserve-with-timeout 0", "TIMED_OUT", "watch {tube}")
    case("delete {job}", "DELETED", *reserved)
    case("release {job} 2 1", "RELEASED", *reserved)
    case("bury {job} 2", "BURIED", *reserved)
    case("touch {job}", "TOUCHED", *reserved)
    case("peek-ready", "FOUND", put)
    for state, steps in (("delayed", [delayed]), ("buried", buried)):
        case("peek-" + state, "FOUND", *steps)
        case("kick 1", "KICKED", *steps)
        case("kick-job {job}", "KICKED", *steps)
    case("stats-tube {tube}", "OK", put)
    case("pause-tube {tube} 1", "PAUSED", put)


def grpc(gateway):
    def request(name, kinds, times=1, **values):
        question, answer = (kinds + "Request", kinds + "Answer") if isinstance(kinds, str) else kinds
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        signature = hmac.digest(KEY["secret"].encode(), now.encode(), "sha1").hex()
        login = f"MQv2-HMAC-SHA1 Credential={KEY['id']}, SignedHeaders=x-mq-date-time, Signature={signature}"
        headers = {"x-mq-date-time": now, "authorization": login, "x-mq-client-id": new_name()}
        client = gateway.connect(RocketMq)
        parts = client.answer(client.begin(name, frames.framed(question, values) * times, headers=headers), answer)
        entries = [entry for part in parts for entry in (part, *part.get("entries", ()))]
        statuses = [entry["status"]["code"] for entry in entries if entry["status"]]
        if len(parts) < times or any(status == 42900 or status >= 50000 for status in statuses):
            raise Retry(parts)
        return max(statuses), parts

    def case(name, kinds, status=RocketMq.OK, **values):
        gateway.sweep(name, status, lambda: partial(request, name, kinds, **resolve(values)))

    def message(**properties):
        properties |= {"message_id": new_name(), "tag": "a", "keys": ["k"], "encoding": 1}
        return {"topic": topic, "body": b"x", "user": {"a": "b"}, "properties": properties}

    def send(**properties):
        return request("SendMessage", "Send", messages=[message(**properties)])[1][0]["entries"][0]

    def filled():
        send()
        return {"topic": topic}

    def receipt():
        parts = request("ReceiveMessage", "Receive", queue=filled(), **receive)[1]
        return next(part["message"]["properties"]["receipt"] for part in parts if part["message"])

    topic, group, hour = {"name": gateway.create("topic")}, {"name": "g"}, {"seconds": 3600}
    new_topic = {"name": partial(gateway.create, "topic")}
    later = {"seconds": int(time.time()) + 3600}
    names = {"topic": topic, "group": group}
    receive = {"group": group, "max": 1, "invisible": hour, "wait": {}}
    sql = {"type": 2, "expression": "a = 'b'"}
    request("ReceiveMessage", "Receive", queue={"topic": topic}, **receive)  # creates the group
    case("QueryRoute", "Route", topic=topic)
    case("QueryRoute", "Route", 40402, topic={"name": "missing"})
    case("QueryAssignment", "Assignment", **names)
    case("SendMessage", "Send", messages=[message, message])
    case("ReceiveMessage", "Receive", queue=filled, **receive)
    case("ReceiveMessage", "Receive", 40401, queue={"topic": new_topic}, filter=sql, **receive)
    case("AckMessage", "Ack", entries=[{"receipt": receipt}], **names)
    case("ChangeInvisibleDuration", "Invisible", receipt=receipt, invisible=hour, **names)
    case("ForwardMessageToDeadLetterQueue", ("DeadLetterRequest", "Answer"), receipt=receipt, **names)
    case("ReceiveMessage", "Receive", queue=filled, renew=True, attempt=new_name, **receive)
    for properties in ({"group": "g", "type": 2}, {"deliver_at": later, "type": 3}, {"type": 4}):
        case("SendMessage", "Send", messages=[partial(message, **properties)])
    case("RecallMessage", "Recall", topic=topic, recall=lambda: send(deliver_at=later)["recall"])
    commit = {"topic": topic, "transaction": lambda: send(type=4)["transaction"], "resolution": 1}
    case("EndTransaction", ("EndRequest", "Answer"), **commit)
    for name in ("Heartbeat", "NotifyClientTermination"):
        case(name, ("HeartbeatRequest", "Answer"), group=group)
    consumer = {"client": 2, "subscription": {"group": group, "entries": [{"topic": topic}]}}
    for settings in (consumer, {"client": 1, "publishing": {"topics": [topic]}}):
        case("Telemetry", ("Command", "Command"), times=2, settings=settings)


def remoting(gateway):
    def connect(key=None):
        client = gateway.connect(Remoting)
        client.key = key
        return client

    def outcome(frame):
        # 14 is "unavailable". Clients also repeat a pull without messages, and ask again for a lock.
        if frame.code in (codes.BUSY, 14, codes.NO_MESSAGE) or frame.body == b'{"lockOKMQSet":[]}':
            raise Retry(frame)
        # Some bodies are not strict JSON, because they have objects as keys.
        texts = dict(re.findall(rb'"(\w+)":"([^"]+)"', frame.body))
        return frame.code, frame.fields | {"body": texts or frame.body}

    def case(code, fields, body=b"", status=0, key=None):
        def prepare():
            values = resolve(fields)
            return lambda: outcome(connect(key).call(code, values, body))

        gateway.sweep(f"request {code}", status, prepare)

    def consumer_case(code, fields=(), body=None, pulled=False):
        """For a new group with one message. The fields that name its queue and its message are added."""

        def prepare():
            client, name = connect(), gateway.create("topic")
            client.heartbeat({"g": {name: "*"}})
            client.produce(name, b"x", properties)
            values = {"consumerGroup": "g", "topic": name, "queueId": 0}
            if pulled:
                [record] = codes.records(client.call(codes.PULL, values | pull).body)
                values |= {"offset": record.physical_offset, "commitOffset": record.offset + 1}
            text = json.dumps(body(name)).encode() if body else b""
            return lambda: outcome(client.call(code, values | dict(fields), text))

        gateway.sweep(f"consumer's request {code}", 0, prepare)

    def header(**more):
        return {"a": "senders", "b": topic, "i": codes.join_properties(properties | more)}

    def transaction():
        return connect().produce(topic, b"x", {"TRAN_MSG": "true"}).fields["transactionId"]

    def heartbeat():
        groups = {"g": {gateway.create("topic"): "sql:a = 'b'"}}
        return lambda: outcome(connect().heartbeat(groups))

    topic = gateway.create("topic")
    properties = {"TAGS": "a", "KEYS": "k", "a": "b"}
    pull = {"queueOffset": 0, "sysFlag": 2, "maxMsgNums": 1, "suspendTimeoutMillis": 20000}
    connect().heartbeat({"g": {topic: "*"}})
    case(codes.ROUTE, {"topic": topic}, key=(KEY["id"], KEY["secret"]))
    case(codes.ROUTE, {"topic": "missing"}, status=codes.NO_TOPIC)
    case(999, {}, status=codes.UNSUPPORTED)
    case(202, {"topic": topic})  # statistics
    case(codes.CREATE_TOPIC, {"topic": new_name, "order": "true"})
    case(codes.SEND, header() | {"f": 1}, zlib.compress(b"x"))
    case(codes.SEND, header(DELAY=18), b"x")
    case(codes.SEND_BATCH, header() | {"m": "true"}, codes.batch([(b"x", properties)] * 2))
    wanted = {"subscriptionData": {"topic": topic, "expressionType": "SQL92", "subString": "a = 'b'"}}
    case(codes.CHECK_FILTER, {}, json.dumps(wanted).encode())
    gateway.sweep("heartbeat", 0, heartbeat)
    consumer_case(codes.CONSUMERS)
    consumer_case(codes.QUERY_OFFSET)
    consumer_case(codes.PULL, pull)
    consumer_case(codes.LOCK, body=lambda name: {"consumerGroup": "g", "mqSet": [{"topic": name, "queueId": 0}]})
    consumer_case(codes.UPDATE_OFFSET, pulled=True)
    consumer_case(codes.SEND_BACK, {"group": "g", "delayLevel": -1}, pulled=True)
    consumer_case(codes.UNREGISTER, pulled=True)
    case(codes.SEND, header(TRAN_MSG="true"), b"x")
    case(codes.END_TRANSACTION, {"transactionId": transaction, "commitOrRollback": codes.COMMIT})
