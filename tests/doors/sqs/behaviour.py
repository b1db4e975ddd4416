"""What programs written for Amazon SQS see, asked with nothing but HTTP: one function per rule in README.md.

usage: python3 tests/doors/sqs/behaviour.py URL [NAME...]      a gateway; only these functions

The rules on encryption start a second gateway, so they need HOLDFAST_CLUSTER, and holdfast-gateway in PATH.
"""

import base64
import hashlib
import http.client
import json
import os
import struct
import sys
import time
import traceback
import urllib.parse
import xml.etree.ElementTree as xml
from concurrent.futures import ThreadPoolExecutor

from support import PATIENCE, Gateway, until

NAMESPACE = "{http://queue.amazonaws.com/doc/2012-11-05/}"


class Refused(Exception):
    """A refusal: its type (JSON) or code (XML), and its HTTP status."""

    def __init__(self, kind, status, text, code=None):
        super().__init__(f"{kind} ({status}): {text}")
        self.kind, self.status, self.code = kind, status, code


class Sqs:
    """A program's connection."""

    def __init__(self, url):
        self.host = urllib.parse.urlsplit(url).netloc
        self.connection = http.client.HTTPConnection(self.host, timeout=PATIENCE)

    def request(self, method, path, body=None, headers=None):
        self.connection.request(method, path, body, headers or {})
        answer = self.connection.getresponse()
        return answer, answer.read()

    def __call__(self, operation, path="/", **members):
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS." + operation}
        answer, body = self.request("POST", path, json.dumps(members), headers)
        output = json.loads(body)
        if answer.status != 200:
            kind = output["__type"].split("#")[1]
            code = answer.headers["x-amzn-query-error"].split(";")[0]
            raise Refused(kind, answer.status, output["message"], code)
        return output

    def form(self, action, path="/", **members):
        """The older protocol. `__` in a name stands for a dot."""
        fields = {name.replace("__", "."): value for name, value in members.items()}
        body = urllib.parse.urlencode({"Action": action, "Version": "2012-11-05", **fields})
        answer, text = self.request("POST", path, body, {"Content-Type": "application/x-www-form-urlencoded"})
        root = xml.fromstring(text)
        if answer.status != 200:
            code = root.find(f"{NAMESPACE}Error/{NAMESPACE}Code").text
            raise Refused(code, answer.status, text)
        assert root.tag == f"{NAMESPACE}{action}Response", root.tag
        return root.find(f"{NAMESPACE}{action}Result")


def refused(kind, call, *args, **members):
    """The call must be refused with this type, or code."""
    try:
        answer = call(*args, **members)
    except Refused as refusal:
        assert refusal.kind == kind, f"{refusal} instead of {kind}"
        return refusal
    raise AssertionError(f"not refused with {kind}: {answer}")


def md5(data):
    return hashlib.md5(data if isinstance(data, bytes) else data.encode()).hexdigest()


def attributes_md5(attributes):
    def counted(data):
        return struct.pack(">I", len(data)) + data

    text = b""
    for name in sorted(attributes, key=str.encode):
        kind, value = attributes[name]["DataType"], attributes[name]
        binary = kind.startswith("Binary")
        raw = base64.b64decode(value["BinaryValue"]) if binary else value["StringValue"].encode()
        text += counted(name.encode()) + counted(kind.encode()) + (b"\2" if binary else b"\1") + counted(raw)
    return md5(text)


class Queue:
    """A queue of its own for each rule."""

    def __init__(self, sqs, name, **attributes):
        self.sqs, self.name = sqs, name
        if name.endswith(".fifo"):
            attributes["FifoQueue"] = "true"
        self.url = sqs("CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"]

    def __call__(self, operation, **members):
        return self.sqs(operation, QueueUrl=self.url, **members)

    def send(self, body, **members):
        return self("SendMessage", MessageBody=body, **members)

    def receive(self, count=10, **members):
        return self("ReceiveMessage", MaxNumberOfMessages=count, **members).get("Messages", [])

    def bodies(self, count=10, **members):
        return [m["Body"] for m in self.receive(count, **members)]

    def delete(self, message):
        self("DeleteMessage", ReceiptHandle=message["ReceiptHandle"])

    def get(self, *names):
        return self("GetQueueAttributes", AttributeNames=list(names) or ["All"]).get("Attributes", {})

    @property
    def arn(self):
        return self.get("QueueArn")["QueueArn"]


RULES = {}


def rule(function):
    RULES[function.__name__] = function
    return function


# ---- the two protocols ----


@rule
def both_protocols_say_the_same(sqs):
    sent = sqs.form("CreateQueue", QueueName="forms", Attribute__1__Name="DelaySeconds", Attribute__1__Value="0")
    url = sent.find(f"{NAMESPACE}QueueUrl").text
    assert url == Queue(sqs, "forms").url
    answer = sqs.form(
        "SendMessage",
        QueueUrl=url,
        MessageBody="a < b & c\r\n\U0001f600",
        MessageAttribute__1__Name="n",
        MessageAttribute__1__Value__DataType="Number",
        MessageAttribute__1__Value__StringValue="7",
    )
    assert answer.find(f"{NAMESPACE}MD5OfMessageAttributes").text == "3a734e6fc44468814b287b503a526bff"
    received = sqs.form("ReceiveMessage", QueueUrl=url, MessageAttributeName__1="All", AttributeName__1="All")
    message = received.find(f"{NAMESPACE}Message")
    assert message.find(f"{NAMESPACE}Body").text == "a < b & c\r\n\U0001f600"
    assert message.find(f"{NAMESPACE}MessageAttribute/{NAMESPACE}Value/{NAMESPACE}StringValue").text == "7"
    names = [a.find(f"{NAMESPACE}Name").text for a in message.findall(f"{NAMESPACE}Attribute")]
    assert "ApproximateReceiveCount" in names, names
    receipt = message.find(f"{NAMESPACE}ReceiptHandle").text
    answer = sqs.form(
        "DeleteMessageBatch",
        QueueUrl=url,
        DeleteMessageBatchRequestEntry__1__Id="a",
        DeleteMessageBatchRequestEntry__1__ReceiptHandle=receipt,
        DeleteMessageBatchRequestEntry__2__Id="b",
        DeleteMessageBatchRequestEntry__2__ReceiptHandle="nonsense",
    )
    assert answer.find(f"{NAMESPACE}DeleteMessageBatchResultEntry/{NAMESPACE}Id").text == "a"
    assert answer.find(f"{NAMESPACE}BatchResultErrorEntry/{NAMESPACE}Code").text == "ReceiptHandleIsInvalid"
    assert len(sqs.form("ReceiveMessage", QueueUrl=url)) == 0


@rule
def forms_carry_empty_values(sqs):
    queue = Queue(sqs, "empties", Policy="{}")
    sqs.form("TagQueue", QueueUrl=queue.url, Tag__1__Key="a", Tag__1__Value="", Tag__2__Key="A", Tag__2__Value="")
    assert queue("ListQueueTags") == {"Tags": {"a": "", "A": ""}}
    sqs.form("SetQueueAttributes", QueueUrl=queue.url, Attribute__1__Name="Policy", Attribute__1__Value="")
    assert queue.get("Policy") == {}
    refused("InvalidParameterValue", sqs.form, "SendMessage", QueueUrl=queue.url, MessageBody="x", MessageGroupId="")
    # An SDK writes an empty list as its name without a value.
    for name in ("Entries", "SendMessageBatchRequestEntry"):
        empty = "AWS.SimpleQueueService.EmptyBatchRequest"
        refused(empty, sqs.form, "SendMessageBatch", QueueUrl=queue.url, **{name: ""})
    assert len(sqs.form("GetQueueAttributes", QueueUrl=queue.url, AttributeName="")) == 0


@rule
def lists_need_no_numbers(sqs):
    url = Queue(sqs, "unnumbered").url
    sqs.form("TagQueue", QueueUrl=url, Tags__1__Key="a", Tags__1__Value="b")
    assert sqs("ListQueueTags", QueueUrl=url) == {"Tags": {"a": "b"}}
    sqs.form("SetQueueAttributes", QueueUrl=url, Attribute__Name="DelaySeconds", Attribute__Value="7")
    answer = sqs.form("GetQueueAttributes", QueueUrl=url, AttributeName="DelaySeconds")
    assert answer.find(f"{NAMESPACE}Attribute/{NAMESPACE}Value").text == "7"


@rule
def a_refusal_has_its_type_and_code(sqs):
    refusal = refused("QueueDoesNotExist", sqs, "GetQueueUrl", QueueName="nowhere")
    assert (refusal.code, refusal.status) == ("AWS.SimpleQueueService.NonExistentQueue", 400)
    refused("AWS.SimpleQueueService.NonExistentQueue", sqs.form, "GetQueueUrl", QueueName="nowhere")
    refused("InvalidAction", sqs.form, "Dance")


@rule
def the_path_of_a_queue_names_it(sqs):
    path = urllib.parse.urlsplit(Queue(sqs, "by-path").url).path
    sqs("SendMessage", path=path, MessageBody="x")
    assert sqs("ReceiveMessage", path=path)["Messages"][0]["Body"] == "x"
    sqs.form("SendMessage", path="/queue/by-path", MessageBody="y")
    assert sqs("ReceiveMessage", path="/queue/eu-west-1/000000000000/by-path")["Messages"][0]["Body"] == "y"
    refused("InvalidAction", sqs, "ListQueues", path=path)
    answer, body = sqs.request("GET", path)
    assert answer.status == 404 and b"UnknownOperationException" in body
    answer, _ = sqs.request("GET", path + "?Action=GetQueueAttributes&AttributeName.1=All")
    assert answer.status == 200


@rule
def old_urls_and_bare_names_find_the_queue(sqs):
    Queue(sqs, "moved")
    for url in ("https://sqs.eu-west-1.amazonaws.com/123456789012/moved", "http://old:9324/queue/moved", "moved"):
        sqs("SendMessage", QueueUrl=url, MessageBody="x")


@rule
def what_is_empty_is_absent(sqs):
    queue = Queue(sqs, "absent")
    assert queue("ReceiveMessage") == {}
    assert queue("GetQueueAttributes") == {}
    assert queue("ListQueueTags") == {}
    assert sqs("ListQueues", QueueNamePrefix="no-such-queue") == {}
    assert queue("ReceiveMessage", AttributeNames=[], MessageAttributeNames=None) == {}


# ---- queues ----


@rule
def a_queue_is_made_again_with_equal_attributes(sqs):
    queue = Queue(sqs, "again", VisibilityTimeout="40")
    assert Queue(sqs, "again").url == queue.url
    assert Queue(sqs, "again", VisibilityTimeout="40").url == queue.url
    refused("QueueNameExists", Queue, sqs, "again", VisibilityTimeout="41")
    queue("SetQueueAttributes", Attributes={"VisibilityTimeout": "41"})
    Queue(sqs, "again", VisibilityTimeout="41")
    refused("QueueNameExists", Queue, sqs, "again", VisibilityTimeout="40")


@rule
def names_have_rules(sqs):
    for name in ("a b", "a.b", "x" * 81, "ä", ".fifo", "a/b"):
        refused("InvalidParameterValueException", sqs, "CreateQueue", QueueName=name)
    refused("InvalidParameterValueException", sqs, "CreateQueue", QueueName="x.fifo")
    refused("InvalidParameterValueException", sqs, "CreateQueue", QueueName="x", Attributes={"FifoQueue": "true"})
    refused("MissingRequiredParameterException", sqs, "CreateQueue")
    sqs("CreateQueue", QueueName="x" * 80)


@rule
def attributes_of_a_queue(sqs):
    queue = Queue(sqs, "attributes")
    shown = queue.get()
    assert shown["VisibilityTimeout"] == "30" and shown["MaximumMessageSize"] == "1048576"
    assert shown["MessageRetentionPeriod"] == "345600" and shown["ReceiveMessageWaitTimeSeconds"] == "0"
    assert shown["QueueArn"].endswith(":000000000000:attributes")
    assert abs(int(shown["CreatedTimestamp"]) - time.time()) < 120
    assert shown["LastModifiedTimestamp"] == shown["CreatedTimestamp"]
    assert "Policy" not in shown and "FifoQueue" not in shown
    change = {"DelaySeconds": "5", "Policy": '{"Version":"2012-10-17"}', "ReceiveMessageWaitTimeSeconds": "3"}
    queue("SetQueueAttributes", Attributes=change)
    assert queue.get(*change) == change
    queue("SetQueueAttributes", Attributes={"Policy": ""})
    assert "Policy" not in queue.get()
    queue("SetQueueAttributes", Attributes={"VisibilityTimeout": "0"})
    assert queue.get("VisibilityTimeout") == {"VisibilityTimeout": "0"}


@rule
def a_queue_is_encrypted_in_one_way(_):
    with Gateway("--encrypted-disks") as gateway:
        change_encryption(Sqs(f"http://{gateway.address}"))


@rule
def encryption_needs_encrypted_disks(sqs):
    key, managed = "KmsMasterKeyId", "SqsManagedSseEnabled"
    queue = Queue(sqs, "unencrypted", **{managed: "false"})
    for wanted in {managed: "true"}, {key: "alias/mine"}:
        assert "--encrypted-disks" in str(refused("InvalidAttributeValue", Queue, sqs, "secret", **wanted))
        refused("InvalidAttributeValue", queue, "SetQueueAttributes", Attributes=wanted)
        with Gateway("--encrypted-disks") as gateway:
            Sqs(f"http://{gateway.address}")("SetQueueAttributes", QueueUrl=queue.url, Attributes=wanted)
        assert queue.get(key, managed) == {managed: "false"}
    assert Queue(sqs, "unasked").get(key, managed) == {managed: "false"}


@rule
def a_policy_cannot_deny(sqs):
    allow, deny = ({"Effect": effect, "Principal": "*", "Action": "sqs:SendMessage"} for effect in ("Allow", "Deny"))
    queue = Queue(sqs, "allowing", Policy=json.dumps({"Statement": [allow]}))
    for statement in deny, [allow, deny]:
        policy = {"Policy": json.dumps({"Statement": statement})}
        assert "Deny" in str(refused("InvalidAttributeValue", Queue, sqs, "denying", **policy))
        refused("InvalidAttributeValue", queue, "SetQueueAttributes", Attributes=policy)
    assert json.loads(queue.get("Policy")["Policy"]) == {"Statement": [allow]}


def change_encryption(sqs):
    key, managed, reuse = "KmsMasterKeyId", "SqsManagedSseEnabled", "KmsDataKeyReusePeriodSeconds"
    queue = Queue(sqs, "encrypted", **{reuse: "60"})
    assert Queue(sqs, "encrypted", **{reuse: "60"}).get(key, managed, reuse) == {managed: "true"}
    queue("SetQueueAttributes", Attributes={key: "alias/mine", reuse: "60"})
    assert queue.get(key, managed, reuse) == {key: "alias/mine", managed: "false", reuse: "60"}
    refused("InvalidAttributeName", queue, "SetQueueAttributes", Attributes={key: "alias/mine", managed: "true"})
    queue("SetQueueAttributes", Attributes={key: ""})
    assert queue.get(key, managed) == {managed: "false"}
    queue("SetQueueAttributes", Attributes={key: "alias/mine"})
    queue("SetQueueAttributes", Attributes={managed: "true"})
    assert queue.get(key, managed, reuse) == {managed: "true"}


@rule
def a_retention_is_shortened_although_messages_wait(sqs):
    queue = Queue(sqs, "shortened")
    queue.send("waits")
    queue("SetQueueAttributes", Attributes={"MessageRetentionPeriod": "60"})
    assert queue.get("MessageRetentionPeriod") == {"MessageRetentionPeriod": "60"}


@rule
def wrong_attributes_are_refused(sqs):
    queue = Queue(sqs, "wrong")
    for name, value in (
        ("VisibilityTimeout", "43201"),
        ("DelaySeconds", "901"),
        ("MaximumMessageSize", "1023"),
        ("MessageRetentionPeriod", "59"),
        ("ReceiveMessageWaitTimeSeconds", "x"),
    ):
        refused("InvalidAttributeValue", queue, "SetQueueAttributes", Attributes={name: value})
    refused("InvalidAttributeName", queue, "SetQueueAttributes", Attributes={"Colour": "blue"})
    refused("InvalidAttributeName", queue, "SetQueueAttributes", Attributes={"FifoQueue": "false"})
    refused("InvalidAttributeName", queue, "GetQueueAttributes", AttributeNames=["Colour"])
    refused("InvalidAttributeName", Queue, sqs, "wrong-too", ContentBasedDeduplication="true")


@rule
def queues_are_listed_in_pages(sqs):
    urls = [Queue(sqs, f"page-{i}").url for i in range(5)]
    assert sqs("ListQueues", QueueNamePrefix="page-") == {"QueueUrls": urls}
    page = sqs("ListQueues", QueueNamePrefix="page-", MaxResults=3)
    assert page["QueueUrls"] == urls[:3]
    page = sqs("ListQueues", QueueNamePrefix="page-", MaxResults=3, NextToken=page["NextToken"])
    assert page == {"QueueUrls": urls[3:]}


@rule
def a_deleted_queue_frees_its_name(sqs):
    queue = Queue(sqs, "short-lived")
    queue.send("x")
    queue("DeleteQueue")
    refused("QueueDoesNotExist", queue, "ReceiveMessage")
    assert Queue(sqs, "short-lived").receive() == []


@rule
def a_purge_takes_everything(sqs):
    queue = Queue(sqs, "purged")
    for i in range(5):
        queue.send(str(i), DelaySeconds=900 if i == 4 else 0)
    held = queue.receive(2)
    queue("PurgeQueue")
    shown = queue.get()
    assert [shown["ApproximateNumberOfMessages" + of] for of in ("", "NotVisible", "Delayed")] == ["0"] * 3
    queue.delete(held[0])
    queue.send("after")
    assert queue.bodies() == ["after"]


@rule
def tags_are_kept(sqs):
    queue = Queue(sqs, "tagged")
    queue("TagQueue", Tags={"team": "blue", "Team": "", "ü": "ß"})
    queue("TagQueue", Tags={"team": "red"})
    assert queue("ListQueueTags") == {"Tags": {"team": "red", "Team": "", "ü": "ß"}}
    queue("UntagQueue", TagKeys=["Team", "unknown"])
    refused("InvalidParameterValueException", queue, "TagQueue", Tags={f"t{i}": "" for i in range(49)})
    assert queue("ListQueueTags") == {"Tags": {"team": "red", "ü": "ß"}}
    sqs("CreateQueue", QueueName="tagged-at-once", tags={"a": "b"})
    assert sqs("ListQueueTags", QueueUrl="tagged-at-once") == {"Tags": {"a": "b"}}


@rule
def permissions_are_kept_in_the_policy(sqs):
    queue = Queue(sqs, "permitted")
    permission = {"Label": "one", "AWSAccountIds": ["123456789012"], "Actions": ["SendMessage"]}
    queue("AddPermission", **permission)
    refused("InvalidParameterValueException", queue, "AddPermission", **permission)
    statement = json.loads(queue.get("Policy")["Policy"])["Statement"][0]
    assert (statement["Sid"], statement["Action"]) == ("one", "SQS:SendMessage")
    queue("RemovePermission", Label="one")
    refused("InvalidParameterValueException", queue, "RemovePermission", Label="one")
    assert queue.get("Policy") == {}


# ---- messages ----


@rule
def bodies_come_back_byte_for_byte(sqs):
    queue = Queue(sqs, "bodies")
    for body in ('{"a": "&quot;<x>"}', "\ttab, CR \r and LF \n", "\U0001f600 ü", " "):
        sent = queue.send(body)
        assert sent["MD5OfMessageBody"] == md5(body)
        message = queue.receive()[0]
        assert (message["Body"], message["MD5OfBody"]) == (body, md5(body))
        assert message["MessageId"] == sent["MessageId"]
        queue.delete(message)
    for body in ("\x00", "a\x0b", "\ufffe"):
        refused("InvalidMessageContents", queue.send, body)
    refused("MissingRequiredParameterException", queue.send, "")


@rule
def a_message_may_have_the_largest_size(sqs):
    queue = Queue(sqs, "large")
    queue.send("x" * 1048576)
    assert len(queue.bodies()[0]) == 1048576
    refused("InvalidParameterValueException", queue.send, "x" * 1048577)
    seven = {"n": {"DataType": "Number", "StringValue": "7"}}  # 8 bytes: the name, the type and the value
    queue.send("x" * 1048568, MessageAttributes=seven)
    refused("InvalidParameterValueException", queue.send, "x" * 1048569, MessageAttributes=seven)
    small = Queue(sqs, "small", MaximumMessageSize="1024")
    small.send("x" * 1024)
    refused("InvalidParameterValueException", small.send, "x" * 1025)


@rule
def attributes_of_a_message(sqs):
    queue = Queue(sqs, "message-attributes")
    attributes = {
        "n": {"DataType": "Number", "StringValue": "7"},
        "raw": {"DataType": "Binary", "BinaryValue": base64.b64encode(b"\x00\xff").decode()},
        "tenant": {"DataType": "String", "StringValue": "blue"},
    }
    assert queue.send("x", MessageAttributes=attributes)["MD5OfMessageAttributes"] == "abed783d24352ae04c4aa1ebaf6023c6"
    message = queue.receive(MessageAttributeNames=["All"], VisibilityTimeout=0)[0]
    assert message["MessageAttributes"] == attributes
    assert message["MD5OfMessageAttributes"] == "abed783d24352ae04c4aa1ebaf6023c6"
    message = queue.receive(MessageAttributeNames=["ten.*"], VisibilityTimeout=0)[0]
    assert list(message["MessageAttributes"]) == ["tenant"]
    message = queue.receive(MessageAttributeNames=["nothing", "?"], VisibilityTimeout=0)[0]
    assert "MessageAttributes" not in message and "MD5OfMessageAttributes" not in message
    message = queue.receive(MessageAttributeNames=["tenant"], VisibilityTimeout=0)[0]
    assert message["MD5OfMessageAttributes"] == "1581845c2e7751f4a30d351436b8b12b"
    assert "MessageAttributes" not in queue.receive()[0]
    typed = {
        "Zulu": {"DataType": "String.iso", "StringValue": "ü"},
        "alpha": {"DataType": "Number.int", "StringValue": "-1"},
        "ü" * 256: {"DataType": "String", "StringValue": "a long name"},
    }
    assert queue.send("y", MessageAttributes=typed)["MD5OfMessageAttributes"] == attributes_md5(typed)
    assert queue.receive(MessageAttributeNames=["*"])[0]["MessageAttributes"] == typed


@rule
def wrong_message_attributes_are_refused(sqs):
    queue = Queue(sqs, "wrong-attributes")
    text = {"DataType": "String", "StringValue": "x"}
    for attributes in (
        {"AWS.x": text},
        {".x": text},
        {"a b": text},
        {"x": {"DataType": "Colour", "StringValue": "x"}},
        {"x": {"DataType": "String", "StringValue": ""}},
        {"x": {"DataType": "String"}},
        {"x": {"StringValue": "x"}},
        {f"x{i}": text for i in range(11)},
    ):
        refused("InvalidParameterValueException", queue.send, "x", MessageAttributes=attributes)


@rule
def names_of_attributes_have_letters_of_any_script(sqs):
    queue, value = Queue(sqs, "scripts"), {"DataType": "String", "StringValue": "x"}
    queue.send("x", MessageAttributes={"größe": value, "名前": value})
    for name in ("a§", "€", "\U0001f600"):
        refused("InvalidParameterValueException", queue.send, "x", MessageAttributes={name: value})


@rule
def system_attributes(sqs):
    queue = Queue(sqs, "system-attributes")
    trace = {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=1-5759e988"}}
    sent = queue.send("x", MessageSystemAttributes=trace, MessageGroupId="g")
    assert sent["MD5OfMessageSystemAttributes"] == attributes_md5(trace)
    before = queue.receive(AttributeNames=["All"], VisibilityTimeout=0)[0]["Attributes"]
    shown = queue.receive(MessageSystemAttributeNames=["All"])[0]["Attributes"]
    assert (before["ApproximateReceiveCount"], shown["ApproximateReceiveCount"]) == ("1", "2")
    assert shown["AWSTraceHeader"] == "Root=1-5759e988" and shown["MessageGroupId"] == "g"
    assert abs(int(shown["SentTimestamp"]) / 1000 - time.time()) < 120
    assert before["ApproximateFirstReceiveTimestamp"] == shown["ApproximateFirstReceiveTimestamp"]
    assert "SequenceNumber" not in shown


@rule
def delays(sqs):
    queue = Queue(sqs, "delays", DelaySeconds="900")
    queue.send("later")
    queue.send("now", DelaySeconds=0)
    assert queue.bodies(VisibilityTimeout=600) == ["now"]
    began = time.monotonic()
    queue.send("soon", DelaySeconds=1)
    assert queue.bodies(WaitTimeSeconds=20) == ["soon"] and time.monotonic() - began >= 0.99
    refused("InvalidParameterValueException", queue.send, "x", DelaySeconds=901)
    refused("InvalidParameterValueException", queue.send, "x", DelaySeconds=-1)


@rule
def a_batch_has_its_rules(sqs):
    queue = Queue(sqs, "batch")

    def batch(*entries):
        return queue("SendMessageBatch", Entries=[{"Id": i, "MessageBody": b} for i, b in entries])

    answer = batch(("a", "1"), ("b", "\x01"), ("c", "3"))
    assert [e["Id"] for e in answer["Successful"]] == ["a", "c"]
    assert answer["Successful"][0]["MD5OfMessageBody"] == md5("1")
    failed = answer["Failed"][0]
    assert (failed["Id"], failed["Code"], failed["SenderFault"]) == ("b", "InvalidMessageContents", True)
    refused("EmptyBatchRequest", queue, "SendMessageBatch", Entries=[])
    refused("TooManyEntriesInBatchRequest", batch, *((str(i), "x") for i in range(11)))
    refused("BatchEntryIdsNotDistinct", batch, ("a", "x"), ("a", "y"))
    refused("InvalidBatchEntryId", batch, ("a b", "x"))
    refused("BatchRequestTooLong", batch, ("a", "x" * 600000), ("b", "x" * 600000))
    assert queue.bodies() == ["1", "3"]


@rule
def a_batch_counts_only_what_its_sender_gave(sqs):
    def batch(queue, sizes, **members):
        entries = [{"Id": str(i), "MessageBody": str(i) * size, **members} for i, size in enumerate(sizes)]
        return len(queue("SendMessageBatch", Entries=entries)["Successful"])

    fifo, standard = Queue(sqs, "full-batch.fifo", ContentBasedDeduplication="true"), Queue(sqs, "full-batch")
    tenths = [2**20 // 10] * 10
    assert batch(fifo, tenths, MessageGroupId="g") == 10
    assert batch(standard, tenths, MessageGroupId="tenant") == 10
    typed = {"a": {"DataType": "String.custom", "StringValue": "b"}}  # These are 15 bytes.
    assert batch(standard, [2**19 - 15] * 2, MessageAttributes=typed) == 2
    refused("BatchRequestTooLong", lambda: batch(standard, [2**19 - 15, 2**19 - 14], MessageAttributes=typed))


@rule
def receives_have_bounds(sqs):
    queue = Queue(sqs, "bounds")
    for members in (
        {"MaxNumberOfMessages": 0},
        {"MaxNumberOfMessages": 11},
        {"WaitTimeSeconds": 21},
        {"VisibilityTimeout": 43201},
        {"VisibilityTimeout": "x"},
    ):
        refused("InvalidParameterValueException", queue, "ReceiveMessage", **members)


@rule
def a_long_poll_keeps_its_time(sqs):
    queue = Queue(sqs, "polls", ReceiveMessageWaitTimeSeconds="1")
    begun = time.monotonic()
    assert queue.receive() == [] and time.monotonic() - begun >= 0.99
    begun = time.monotonic()
    assert queue.receive(WaitTimeSeconds=2) == [] and time.monotonic() - begun >= 1.99
    queue.send("x", DelaySeconds=1)
    assert queue.bodies(WaitTimeSeconds=20) == ["x"]


@rule
def visibility(sqs):
    queue = Queue(sqs, "visibility", VisibilityTimeout="1")
    queue.send("x")
    began = time.monotonic()
    first = queue.receive()[0]
    again = queue.receive(WaitTimeSeconds=20, VisibilityTimeout=600)[0]
    assert time.monotonic() - began >= 0.99
    assert queue.receive() == []
    assert again["ReceiptHandle"] != first["ReceiptHandle"]

    def change(message, seconds):
        queue("ChangeMessageVisibility", ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=seconds)

    for seconds in (100, 200, 100):
        change(again, seconds)
    assert queue.get("ApproximateNumberOfMessagesNotVisible") == {"ApproximateNumberOfMessagesNotVisible": "1"}
    change(again, 0)
    third = queue.receive(VisibilityTimeout=100)[0]
    refused("InvalidParameterValueException", change, third, 43201)
    queue.delete(third)
    refused("InvalidParameterValueException", change, third, 10)
    queue.delete(third)
    queue.delete(first)
    for operation in ("DeleteMessage", "ChangeMessageVisibility"):
        refused("ReceiptHandleIsInvalid", queue, operation, ReceiptHandle="nonsense", VisibilityTimeout=1)


@rule
def a_queue_may_hide_nothing(sqs):
    queue = Queue(sqs, "unhidden", VisibilityTimeout="0")
    assert queue.get("VisibilityTimeout") == {"VisibilityTimeout": "0"}
    queue.send("x")
    for count in "123":
        [message] = queue.receive(AttributeNames=["All"])
        assert message["Attributes"]["ApproximateReceiveCount"] == count
    queue.delete(message)
    assert queue.receive() == []
    queue("SetQueueAttributes", Attributes={"VisibilityTimeout": "1"})
    assert queue.get("VisibilityTimeout") == {"VisibilityTimeout": "1"}


@rule
def a_message_that_was_not_deleted_waits_its_turn(sqs):
    queues = [(Queue(sqs, "turns"), {}), (Queue(sqs, "turns-of-a-tenant"), {"MessageGroupId": "tenant"})]
    for queue, members in queues:
        for body in "bad", "worse", "healthy":
            queue.send(body, **members)
        assert [queue.bodies(1, VisibilityTimeout=1) for _ in range(2)] == [["bad"], ["worse"]]
    for queue, _ in queues:
        until(lambda queue=queue: queue.get()["ApproximateNumberOfMessages"] == "3", "the end of the timeouts")
        got = [queue.bodies(1) for _ in range(3)]
        assert got == [["healthy"], ["bad"], ["worse"]], (queue.name, got)


@rule
def a_late_change_hides_again(sqs):
    queue = Queue(sqs, "hidden-again")
    queue.send("x")
    [message] = queue.receive(VisibilityTimeout=0)
    queue("ChangeMessageVisibility", ReceiptHandle=message["ReceiptHandle"], VisibilityTimeout=600)
    assert queue.receive() == []


@rule
def a_late_delete_counts(sqs):
    queue = Queue(sqs, "late", VisibilityTimeout="1")
    queue.send("x")
    message = queue.receive()[0]
    until = time.monotonic() + PATIENCE
    while queue.get("ApproximateNumberOfMessages")["ApproximateNumberOfMessages"] != "1":
        assert time.monotonic() < until
    queue.delete(message)
    assert queue.receive() == []


# ---- FIFO ----


def send_group(queue, *bodies):
    """a1: body a1 in group a."""
    return [queue.send(body, MessageGroupId=body[0], MessageDeduplicationId=body) for body in bodies]


@rule
def fifo_sends_need_their_ids(sqs):
    queue = Queue(sqs, "ids.fifo")
    refused("MissingRequiredParameterException", queue.send, "x", MessageDeduplicationId="1")
    refused("InvalidParameterValueException", queue.send, "x", MessageGroupId="g")
    refused("InvalidParameterValueException", queue.send, "x", MessageGroupId="a b", MessageDeduplicationId="1")
    refused("InvalidParameterValueException", queue.send, "x", MessageGroupId="g", MessageDeduplicationId="1" * 129)
    entries = [{"Id": "a", "MessageBody": "x", "MessageGroupId": "g", "MessageDeduplicationId": "1"}]
    entries.append({"Id": "b", "MessageBody": "x", "MessageDeduplicationId": "2"})
    refused("InvalidParameterValueException", queue, "SendMessageBatch", Entries=entries)
    refused(
        "InvalidParameterValueException",
        queue.send,
        "x",
        MessageGroupId="g",
        MessageDeduplicationId="3",
        DelaySeconds=1,
    )


@rule
def a_dedup_id_is_stored_once(sqs):
    queue = Queue(sqs, "dedup.fifo")
    first = send_group(queue, "a1")[0]
    again = queue.send("other", MessageGroupId="b", MessageDeduplicationId="a1")
    assert (again["MessageId"], again["SequenceNumber"]) == (first["MessageId"], first["SequenceNumber"])
    queue.delete(queue.receive()[0])
    send_group(queue, "a1")
    assert queue.receive() == []
    scoped = Queue(sqs, "scoped.fifo", DeduplicationScope="messageGroup", ContentBasedDeduplication="true")
    for group in "aab":
        scoped.send("same", MessageGroupId=group)
    messages = scoped.receive(AttributeNames=["All"])
    assert [m["Attributes"]["MessageGroupId"] for m in messages] == ["a", "b"]
    assert messages[0]["Attributes"]["MessageDeduplicationId"] == hashlib.sha256(b"same").hexdigest()
    numbers = [m["Attributes"]["SequenceNumber"] for m in messages]
    assert numbers == sorted(numbers)


@rule
def a_purge_forgets_dedup_ids(sqs):
    queue = Queue(sqs, "purged.fifo")
    first = send_group(queue, "a1")[0]
    queue("PurgeQueue")
    assert send_group(queue, "a1")[0]["MessageId"] != first["MessageId"]
    assert queue.bodies() == ["a1"]


@rule
def groups_keep_their_order(sqs):
    queue = Queue(sqs, "order.fifo")
    send_group(queue, "a1", "b1", "a2", "a3")
    messages = queue.receive(3)
    assert [m["Body"] for m in messages] == ["a1", "a2", "a3"]
    send_group(queue, "a4")
    other = queue.receive()
    assert [m["Body"] for m in other] == ["b1"]
    for message in messages[:2]:
        queue.delete(message)
    assert queue.receive() == []
    queue.delete(messages[2])
    assert queue.bodies() == ["a4"]


@rule
def one_receive_takes_several_groups(sqs):
    queue = Queue(sqs, "groups.fifo")
    send_group(queue, "a1", "b1", "a2", "a3")
    assert queue.bodies() == ["a1", "a2", "a3", "b1"]


@rule
def a_failed_message_comes_first_again(sqs):
    queue = Queue(sqs, "failed.fifo")
    send_group(queue, "a1", "a2")
    first = queue.receive(1)[0]
    queue("ChangeMessageVisibility", ReceiptHandle=first["ReceiptHandle"], VisibilityTimeout=0)
    assert queue.bodies() == ["a1", "a2"]


def filled_fifo(sqs, name, bodies, **attributes):
    """The first letter of a body is its group."""
    queue = Queue(sqs, name + ".fifo", ContentBasedDeduplication="true", **attributes)
    for body in bodies.split():
        queue.send(body, MessageGroupId=body[0])
    return queue


@rule
def an_expired_fifo_handle_is_refused(sqs):
    queue = Queue(sqs, "strict.fifo", VisibilityTimeout="1")
    send_group(queue, "a1")
    message = queue.receive()[0]
    until = time.monotonic() + PATIENCE
    while queue.get("ApproximateNumberOfMessages")["ApproximateNumberOfMessages"] != "1":
        assert time.monotonic() < until
    refused("InvalidParameterValueException", queue.delete, message)
    message = queue.receive(WaitTimeSeconds=5, VisibilityTimeout=100)[0]
    queue.delete(message)
    queue.delete(message)


@rule
def an_attempt_is_answered_the_same(sqs):
    queue = Queue(sqs, "attempt.fifo")
    send_group(queue, "a1", "a2")
    first = queue.receive(1, ReceiveRequestAttemptId="try")
    assert queue.receive(1, ReceiveRequestAttemptId="try") == first
    assert queue.receive(1, ReceiveRequestAttemptId="other") == []


# ---- dead letters ----


def with_dead_letters(sqs, name, count=1):
    dead = Queue(sqs, name + "-dead")
    policy = json.dumps({"deadLetterTargetArn": dead.arn, "maxReceiveCount": str(count)})
    return Queue(sqs, name, RedrivePolicy=policy), dead


@rule
def failed_messages_move_on(sqs):
    queue, dead = with_dead_letters(sqs, "failing", 2)
    assert json.loads(queue.get("RedrivePolicy")["RedrivePolicy"])["maxReceiveCount"] == 2
    sent = queue.send("x", MessageAttributes={"a": {"DataType": "String", "StringValue": "b"}})
    first = queue.receive(VisibilityTimeout=0, AttributeNames=["All"])[0]["Attributes"]
    assert queue.bodies(VisibilityTimeout=0) == ["x"]
    assert queue.receive() == []
    message = dead.receive(AttributeNames=["All"], MessageAttributeNames=["All"])[0]
    assert message["Attributes"]["ApproximateFirstReceiveTimestamp"] == first["ApproximateFirstReceiveTimestamp"]
    assert (message["MessageId"], message["Body"]) == (sent["MessageId"], "x")
    assert message["Attributes"]["ApproximateReceiveCount"] == "3"
    assert message["Attributes"]["DeadLetterQueueSourceArn"] == queue.arn
    assert message["MessageAttributes"]["a"]["StringValue"] == "b"
    assert dead("ListDeadLetterSourceQueues") == {"queueUrls": [queue.url]}
    assert dead("ListDeadLetterSourceQueues", MaxResults=1) == {"queueUrls": [queue.url]}
    assert queue("ListDeadLetterSourceQueues") == {"queueUrls": []}


@rule
def wrong_policies_are_refused(sqs):
    arn = Queue(sqs, "policy-dead").arn
    for policy in (
        {"deadLetterTargetArn": arn},
        {"maxReceiveCount": 1},
        {"deadLetterTargetArn": arn, "maxReceiveCount": 0},
    ):
        refused("InvalidParameterValueException", Queue, sqs, "policy", RedrivePolicy=json.dumps(policy))
    for name, target in (("policy", arn + "-missing"), ("policy.fifo", arn)):
        policy = json.dumps({"deadLetterTargetArn": target, "maxReceiveCount": 1})
        refused("InvalidParameterValueException", Queue, sqs, name, RedrivePolicy=policy)


@rule
def a_queue_says_whose_dead_letters_it_takes(sqs):
    dead = Queue(sqs, "choosy", RedriveAllowPolicy='{"redrivePermission": "denyAll"}')
    policy = json.dumps({"deadLetterTargetArn": dead.arn, "maxReceiveCount": 1})
    refused("InvalidParameterValueException", Queue, sqs, "chosen", RedrivePolicy=policy)
    allow = {"redrivePermission": "byQueue", "sourceQueueArns": [dead.arn.replace("choosy", "chosen")]}
    dead("SetQueueAttributes", Attributes={"RedriveAllowPolicy": json.dumps(allow)})
    Queue(sqs, "chosen", RedrivePolicy=policy)
    refused("InvalidParameterValueException", Queue, sqs, "not-chosen", RedrivePolicy=policy)
    for wrong in ({}, {"redrivePermission": "byQueue"}, {**allow, "redrivePermission": "allowAll"}):
        wrong = {"RedriveAllowPolicy": json.dumps(wrong)}
        refused("InvalidParameterValueException", dead, "SetQueueAttributes", Attributes=wrong)


@rule
def dead_letters_are_moved_back(sqs):
    queue, dead = with_dead_letters(sqs, "moving")
    for i in range(3):
        queue.send(str(i))
    assert len(queue.receive(VisibilityTimeout=0)) == 3
    refused("InvalidParameterValueException", sqs, "StartMessageMoveTask", SourceArn=queue.arn)
    refused("ResourceNotFoundException", sqs, "StartMessageMoveTask", SourceArn=dead.arn + "-missing")
    handle = sqs("StartMessageMoveTask", SourceArn=dead.arn)["TaskHandle"]
    assert json.loads(base64.b64decode(handle))["sourceArn"] == dead.arn
    until = time.monotonic() + PATIENCE
    while (task := sqs("ListMessageMoveTasks", SourceArn=dead.arn)["Results"][0])["Status"] == "RUNNING":
        assert time.monotonic() < until
    assert (task["Status"], task["ApproximateNumberOfMessagesMoved"]) == ("COMPLETED", 3)
    assert "TaskHandle" not in task
    assert sorted(queue.bodies()) == ["0", "1", "2"]
    refused("InvalidParameterValueException", sqs, "CancelMessageMoveTask", TaskHandle="nonsense")


@rule
def a_move_can_be_cancelled(sqs):
    queue, dead = with_dead_letters(sqs, "cancelled")
    for i in range(20):
        queue.send(str(i))
    while queue.receive(VisibilityTimeout=0):
        pass
    task = {"SourceArn": dead.arn, "MaxNumberOfMessagesPerSecond": 1}
    handle = sqs("StartMessageMoveTask", **task)["TaskHandle"]
    refused("InvalidParameterValueException", sqs, "StartMessageMoveTask", **task)
    moved = sqs("CancelMessageMoveTask", TaskHandle=handle)["ApproximateNumberOfMessagesMoved"]
    assert moved < 20
    assert sqs("ListMessageMoveTasks", SourceArn=dead.arn)["Results"][0]["Status"] == "CANCELLED"


@rule
def a_move_fails_without_its_destination(sqs):
    _, dead = with_dead_letters(sqs, "orphans")
    target = Queue(sqs, "orphans-target")
    for _ in range(6):
        dead("SendMessageBatch", Entries=[{"Id": str(i), "MessageBody": "x"} for i in range(10)])
    given = {"SourceArn": dead.arn, "DestinationArn": target.arn, "MaxNumberOfMessagesPerSecond": 1}
    handle = sqs("StartMessageMoveTask", **given)["TaskHandle"]
    target("DeleteQueue")
    end = time.monotonic() + PATIENCE
    while (task := sqs("ListMessageMoveTasks", SourceArn=dead.arn)["Results"][0])["Status"] == "RUNNING":
        assert time.monotonic() < end, task
        time.sleep(0.05)
    assert (task["Status"], task["FailureReason"]) == ("FAILED", "AWS.SimpleQueueService.NonExistentQueue"), task
    assert given.items() <= task.items() and "TaskHandle" not in task, task
    assert task["ApproximateNumberOfMessagesToMove"] == 60, task
    for strange in ("x" * 36, "1"):
        text = base64.b64encode(json.dumps({"taskId": strange, "sourceArn": dead.arn}).encode()).decode()
        refused("ResourceNotFoundException", sqs, "CancelMessageMoveTask", TaskHandle=text)
    dead("DeleteQueue")
    assert "SourceArn" in str(refused("ResourceNotFoundException", sqs, "CancelMessageMoveTask", TaskHandle=handle))


@rule
def a_fifo_group_goes_on_behind_a_dead_letter(sqs):
    dead = Queue(sqs, "behind-dead.fifo")
    policy = json.dumps({"deadLetterTargetArn": dead.arn, "maxReceiveCount": 1})
    queue = filled_fifo(sqs, "behind", "a1 a2", RedrivePolicy=policy)
    [before] = queue.receive(1, VisibilityTimeout=0, AttributeNames=["All"])
    assert queue.bodies() == ["a2"]
    [after] = dead.receive(AttributeNames=["All"])
    for name in ("SentTimestamp", "MessageGroupId"):
        assert after["Attributes"][name] == before["Attributes"][name], (before, after)


@rule
def a_quiet_tenant_passes_noisy_ones(sqs):
    queue = Queue(sqs, "tenants", VisibilityTimeout="3600")
    total = 100_000 if os.environ.get("HOLDFAST_LONG") else 400
    senders = 20

    def fill(first):
        own = Sqs("http://" + sqs.host)
        for batch in range(first, total // 10, senders):
            entries = [
                {"Id": str(i), "MessageBody": "noise", "MessageGroupId": f"noisy-{batch % 3}"} for i in range(10)
            ]
            assert "Failed" not in own("SendMessageBatch", QueueUrl=queue.url, Entries=entries)

    with ThreadPoolExecutor(senders) as pool:
        list(pool.map(fill, range(senders)))
    assert queue.get()["ApproximateNumberOfMessages"] == str(total)
    assert [len(queue.receive()) for _ in range(10)] == [10] * 10  # A tenant has no limit in flight.
    queue.send("quiet", MessageGroupId="quiet")
    for _ in range(2):  # The second time, it has come back.
        got = [queue.receive(1, AttributeNames=["MessageGroupId"])[0] for _ in range(4)]
        [quiet] = [message for message in got if message["Body"] == "quiet"]
        assert quiet["Attributes"] == {"MessageGroupId": "quiet"}
        queue("ChangeMessageVisibility", ReceiptHandle=quiet["ReceiptHandle"], VisibilityTimeout=0)
    queue("DeleteQueue")


@rule
def a_tenant_has_no_order_in_the_dead_letter_queue(sqs):
    dead = Queue(sqs, "tenant-dead")
    queue = Queue(sqs, "tenant", RedrivePolicy=json.dumps({"deadLetterTargetArn": dead.arn, "maxReceiveCount": 1}))
    for body in "abc":
        queue.send(body, MessageGroupId="t")
    assert queue.bodies(VisibilityTimeout=0) == list("abc")
    assert [dead.bodies(1) for _ in range(3)] == [["a"], ["b"], ["c"]]


def main(url, names):
    failed = 0
    for name in names or RULES:
        try:
            RULES[name](Sqs(url))
        except Exception:  # whatever it is, the next rule is tried
            failed += 1
            print(f"FAILED {name}: {RULES[name]}\n{traceback.format_exc()}", file=sys.stderr)
    print(f"sqs: {len(names or RULES) - failed} rules hold, {failed} do not")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
