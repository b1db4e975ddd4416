"""What programs written for Alibaba MNS see, asked with nothing but HTTP: one function per rule in README.md.

usage: python3 tests/doors/mns/behaviour.py URL [NAME...]      a gateway; only these functions
"""

import base64
import hashlib
import http.client
import json
import sys
import time
import traceback
import urllib.parse
import xml.etree.ElementTree as xml
from xml.sax.saxutils import escape

from support import PATIENCE, until

NAMESPACE = "http://mns.aliyuncs.com/doc/v1"


class Refused(Exception):
    def __init__(self, code, status, text):
        super().__init__(f"{code} ({status}): {text}")
        self.code, self.status = code, status


def element(name, fields):
    """An element of others: of a dict, of a list of pairs, or of a text."""
    if isinstance(fields, dict):
        fields = list(fields.items())
    inner = (
        escape(str(fields), {"\r": "&#13;"})
        if not isinstance(fields, list)
        else "".join(element(n, f) for n, f in fields)
    )
    return f"<{name}>{inner}</{name}>"


def md5(text):
    return hashlib.md5(text.encode()).hexdigest().upper()


class Mns:
    """A program's connection."""

    def __init__(self, url):
        self.host = urllib.parse.urlsplit(url).netloc
        self.connection = http.client.HTTPConnection(self.host, timeout=PATIENCE)

    def raw(self, method, path, body=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        self.connection.request(method, path, body, {"x-mns-version": "2015-06-06", **headers})
        answer = self.connection.getresponse()
        text = answer.read()
        assert answer.headers["x-mns-request-id"], path
        if answer.status >= 400:
            root = xml.fromstring(text)
            if root.tag != f"{{{NAMESPACE}}}Error":
                return answer, root
            code = {child.tag.split("}")[1]: child.text for child in root}
            assert list(code) == ["Code", "Message", "RequestId", "HostId"], code
            raise Refused(code["Code"], answer.status, code["Message"])
        if answer.status == 204:
            assert text == b""
        return answer, xml.fromstring(text) if text else None

    def __call__(self, method, path, root=None, fields=None, **headers):
        """Status and elements of the answer: a dict, or a list of them."""
        body = None
        if root is not None:
            body = f'<?xml version="1.0" encoding="UTF-8"?>{element(root, fields or {})}'
            body = body.replace(f"<{root}>", f'<{root} xmlns="{NAMESPACE}/">', 1).encode()
        answer, root = self.raw(method, path, body, **headers)
        return answer.status, shown(root)


def shown(root):
    if root is None or len(root) == 0:
        return None if root is None else root.text
    names = [child.tag.split("}")[1] for child in root]
    if root.tag.split("}")[1] in ("Messages", "Queues", "Topics", "Subscriptions", "Errors", "UserProperties"):
        return [shown(child) for child in root]
    return dict(zip(names, (shown(child) for child in root)))


def refused(code, call, *args, **members):
    try:
        answer = call(*args, **members)
    except Refused as refusal:
        assert refusal.code == code, f"{refusal} instead of {code}"
        return refusal
    raise AssertionError(f"not refused with {code}: {answer}")


class Queue:
    def __init__(self, mns, name, **attributes):
        self.mns, self.path = mns, f"/queues/{name}"
        assert mns("PUT", self.path, "Queue", attributes)[0] == 201

    def send(self, body, **fields):
        status, message = self.mns("POST", self.path + "/messages", "Message", {"MessageBody": body, **fields})
        assert status == 201 and message["MessageBodyMD5"] == md5(body)
        return message["MessageId"]

    def receive(self, query=""):
        return self.mns("GET", f"{self.path}/messages{query}")[1]

    def delete(self, message):
        return self.mns("DELETE", f"{self.path}/messages?ReceiptHandle={message['ReceiptHandle']}")[0]


RULES = {}


def rule(function):
    RULES[function.__name__] = function
    return function


# ---- queues ----


@rule
def a_queue_is_made_again_with_equal_attributes(mns):
    fields = {"VisibilityTimeout": 20, "PollingWaitSeconds": 30}
    answer, _ = mns.raw("PUT", "/queues/again", element("Queue", fields).encode())
    assert (answer.status, answer.headers["Location"]) == (201, f"http://{mns.host}/queues/again")
    answer, _ = mns.raw("PUT", "/queues/again", element("Queue", fields).encode())
    assert (answer.status, answer.headers["Location"]) == (204, f"http://{mns.host}/queues/again")
    assert mns("PUT", "/queues/again", "Queue")[0] == 204
    refusal = refused("QueueAlreadyExist", mns, "PUT", "/queues/again", "Queue", {"VisibilityTimeout": 21})
    assert refusal.status == 409


@rule
def attributes_of_a_queue(mns):
    queue = Queue(mns, "attributes")
    status, attributes = mns("GET", queue.path)
    times = [int(attributes.pop(name)) for name in ("CreateTime", "LastModifyTime")]
    assert all(abs(at - time.time()) < PATIENCE for at in times), times
    assert (status, attributes) == (200, {
        "QueueName": "attributes", "DelaySeconds": "0", "MaximumMessageSize": "65536",
        "MessageRetentionPeriod": "345600", "VisibilityTimeout": "30", "PollingWaitSeconds": "0",
        "ActiveMessages": "0", "InactiveMessages": "0", "DelayMessages": "0", "LoggingEnabled": "False",
    })  # fmt: skip
    assert mns("PUT", queue.path + "?metaoverride=true", "Queue", {"DelaySeconds": 7})[0] == 204
    queue.send("later")
    queue.send("now", DelaySeconds=0)
    queue.receive()
    attributes = mns("GET", queue.path)[1]
    assert [attributes[n] for n in ("DelaySeconds", "VisibilityTimeout")] == ["7", "30"]
    assert [attributes[n + "Messages"] for n in ("Active", "Inactive", "Delay")] == ["0", "1", "1"]
    assert mns("PUT", queue.path + "?metaoverride=true", "Queue", {"MessageRetentionPeriod": 60})[0] == 204


@rule
def wrong_values_and_names_are_refused(mns):
    for name, value in (
        ("VisibilityTimeout", 0),
        ("DelaySeconds", 604801),
        ("PollingWaitSeconds", 31),
        ("MaximumMessageSize", "x"),
    ):
        refusal = refused("InvalidArgument", mns, "PUT", "/queues/wrong", "Queue", {name: value})
        assert name in str(refusal)
    refused("InvalidQueueName", mns, "PUT", "/queues/a%20b", "Queue")
    refused("QueueNameLengthError", mns, "PUT", "/queues/" + "a" * 129, "Queue")
    refused("QueueNotExist", mns, "GET", "/queues/nowhere")
    refused("QueueNotExist", mns, "PUT", "/queues/nowhere?metaoverride=true", "Queue", {"DelaySeconds": 1})
    refused("QueueNotExist", mns, "POST", "/queues/nowhere/messages", "Message", {"MessageBody": "x"})
    refused("QueueNotExist", mns, "GET", "/queues/nowhere/messages")
    refused("InvalidRequestURL", mns, "POST", "/queues/nowhere")


@rule
def queues_are_listed_in_pages(mns):
    for name in "abc":
        Queue(mns, "list-" + name)
    urls, marker = [], {}
    while True:
        page = mns("GET", "/queues", x_mns_prefix="list-", x_mns_ret_number="2", **marker)[1]
        urls += [one["QueueURL"] for one in page if isinstance(one, dict)]
        if isinstance(page[-1], dict):
            break
        marker = {"x_mns_marker": page[-1]}
    assert urls == [f"http://{mns.host}/queues/list-{name}" for name in "abc"]
    page = mns("GET", "/queues", x_mns_prefix="list-b", x_mns_with_meta="true")[1]
    assert page[0]["QueueName"] == "list-b" and page[0]["ActiveMessages"] == "0"


@rule
def a_native_queue_is_found_at_its_listed_url(mns):
    mns.connection.request("POST", "/v1/queue-create", '{"queue": "shop/orders:mail"}')
    mns.connection.getresponse().read()
    [queue] = mns("GET", "/queues", x_mns_prefix="shop/")[1]
    name = queue["QueueURL"].rsplit("/", 1)[1]  # as the clients take it
    assert mns("GET", "/queues/" + name)[1]["QueueName"] == "shop/orders:mail"


@rule
def a_queue_is_deleted_with_its_messages(mns):
    queue = Queue(mns, "deleted")
    queue.send("x")
    assert [mns("DELETE", queue.path)[0] for _ in range(2)] == [204, 204]
    refused("QueueNotExist", queue.receive)


# ---- messages ----


@rule
def a_message_comes_as_it_was_sent(mns):
    queue = Queue(mns, "messages")
    text = "ünï <&> \"'\r\n\t 消息 ]]>"
    number = queue.send(text, Priority=3)
    message = queue.receive()
    assert list(message) == [
        "MessageId", "ReceiptHandle", "MessageBody", "MessageBodyMD5", "EnqueueTime", "NextVisibleTime",
        "FirstDequeueTime", "DequeueCount", "Priority",
    ]  # fmt: skip
    assert (message["MessageId"], message["MessageBody"], message["MessageBodyMD5"]) == (number, text, md5(text))
    assert (message["DequeueCount"], message["Priority"]) == ("1", "3")
    assert abs(int(message["EnqueueTime"]) / 1000 - time.time()) < PATIENCE
    assert 25000 < int(message["NextVisibleTime"]) - int(message["FirstDequeueTime"]) <= 30000
    assert len(number) == 32 and number == number.upper()


@rule
def an_empty_queue_is_an_error(mns):
    queue = Queue(mns, "empty")
    for query in ("", "?numOfMessages=16", "?peekonly=true", "?peekonly=true&numOfMessages=2", "?waitseconds=0"):
        assert refused("MessageNotExist", queue.receive, query).status == 404


@rule
def several_messages_at_once(mns):
    queue = Queue(mns, "several")
    messages = [("Message", {"MessageBody": str(i)}) for i in range(16)]
    status, sent = mns("POST", queue.path + "/messages", "Messages", messages)
    assert status == 201 and [one["MessageBodyMD5"] for one in sent] == [md5(str(i)) for i in range(16)]
    received = queue.receive("?numOfMessages=16&waitseconds=1")
    assert [one["MessageBody"] for one in received] == [str(i) for i in range(16)]
    receipts = [("ReceiptHandle", one["ReceiptHandle"]) for one in received]
    assert mns("DELETE", queue.path + "/messages", "ReceiptHandles", receipts[:15])[0] == 204
    status, errors = mns("DELETE", queue.path + "/messages", "ReceiptHandles", receipts[14:])
    assert (status, [one["ErrorCode"] for one in errors]) == (404, ["MessageNotExist"])
    assert errors[0]["ReceiptHandle"] == receipts[14][1]
    refused("InvalidArgument", mns, "POST", queue.path + "/messages", "Messages", messages + messages[:1])
    refused("InvalidArgument", queue.receive, "?numOfMessages=17")


@rule
def one_of_several_that_is_too_large_fails_alone(mns):
    queue = Queue(mns, "sizes", MaximumMessageSize=1024)
    messages = [("Message", {"MessageBody": "x" * size}) for size in (1000, 2000)]
    status, sent = mns("POST", queue.path + "/messages", "Messages", messages)
    assert (
        status == 500 and list(sent[0]) == ["MessageId", "MessageBodyMD5"] and sent[1]["ErrorCode"] == "InvalidArgument"
    )
    refused("InvalidArgument", queue.send, "x" * 2000)


@rule
def a_peek_changes_nothing(mns):
    queue = Queue(mns, "peeks")
    queue.send("a")
    queue.send("b")
    message = queue.receive("?peekonly=true")
    assert "ReceiptHandle" not in message and "NextVisibleTime" not in message
    assert (message["MessageBody"], message["DequeueCount"], message["FirstDequeueTime"]) == ("a", "0", "0")
    assert [one["MessageBody"] for one in queue.receive("?peekonly=true&numOfMessages=5")] == ["a", "b"]
    assert queue.receive()["DequeueCount"] == "1"


@rule
def a_receipt_works_once(mns):
    queue = Queue(mns, "receipts", VisibilityTimeout=600)
    queue.send("x")
    message = queue.receive()
    changed = mns("PUT", f"{queue.path}/messages?receiptHandle={message['ReceiptHandle']}&visibilityTimeout=1")
    assert changed[0] == 200 and list(changed[1]) == ["ReceiptHandle", "NextVisibleTime"]
    again = queue.receive("?waitseconds=30")
    assert again["DequeueCount"] == "2"
    refused("MessageNotExist", queue.delete, message)
    assert queue.delete(again) == 204
    refused("MessageNotExist", queue.delete, again)
    refused("ReceiptHandleError", queue.delete, {"ReceiptHandle": "nonsense"})
    refused("MissingReceiptHandle", mns, "DELETE", queue.path + "/messages")
    refused("MissingVisibilityTimeout", mns, "PUT", f"{queue.path}/messages?ReceiptHandle={again['ReceiptHandle']}")
    assert set(again["ReceiptHandle"]) <= set("0123456789abcdef")  # programs do not escape it in URLs


@rule
def only_a_transaction_queue_expires_undecided_messages(mns):
    for name, retention in ("undecided", {"MessageRetentionPeriod": 169200}), ("week", {}):
        for status in 201, 204:
            assert mns("PUT", f"/queues/{name}", "Queue", {"DelaySeconds": 604800, **retention})[0] == status
        mns.connection.request("POST", "/v1/queue-show", json.dumps({"queue": name}))
        assert (b"holdfast.expire_undecided" in mns.connection.getresponse().read()) == bool(retention)


@rule
def a_delayed_message_has_a_receipt(mns):
    queue = Queue(mns, "prepared", DelaySeconds=172800, MessageRetentionPeriod=169200)
    path = queue.path + "/messages"

    def change(message, seconds):
        return mns("PUT", f"{path}?ReceiptHandle={message['ReceiptHandle']}&VisibilityTimeout={seconds}")[1]

    taken_back = mns("POST", path, "Message", {"MessageBody": "taken back"})[1]
    assert queue.delete(taken_back) == 204
    refused("MessageNotExist", queue.delete, taken_back)
    refused("MessageNotExist", change, taken_back, 1)
    committed, dropped = mns("POST", path, "Messages", [("Message", {"MessageBody": body}) for body in "ab"])[1]
    assert change(committed, 0)["ReceiptHandle"] == committed["ReceiptHandle"]
    refused("MessageNotExist", queue.delete, committed)  # it is ready
    received = queue.receive()
    assert received["MessageBody"] == "a"
    refused("MessageNotExist", change, committed, 60)  # a consumer has it
    receipts = [one["ReceiptHandle"] for one in (committed, dropped, received)] + ["delayed-1"]
    status, errors = mns("DELETE", path, "ReceiptHandles", [("ReceiptHandle", text) for text in receipts])
    assert status == 404 and [(one["ErrorCode"], one["ReceiptHandle"]) for one in errors] == [
        ("MessageNotExist", receipts[0]),
        ("ReceiptHandleError", receipts[3]),
    ]
    counts = mns("GET", queue.path)[1]
    assert [counts[name + "Messages"] for name in ("Active", "Inactive", "Delay")] == ["0", "0", "0"]
    assert "ReceiptHandle" not in mns("POST", path, "Message", {"MessageBody": "now", "DelaySeconds": 0})[1]


@rule
def a_receive_waits_as_it_or_its_queue_says(mns):
    queue = Queue(mns, "waits", PollingWaitSeconds=10)
    for query in ("", "?waitseconds=10", "?WaitSeconds=10"):
        begun = time.monotonic()
        queue.send("x", DelaySeconds=1)
        assert queue.receive(query)["MessageBody"] == "x"
        assert 0.99 < time.monotonic() - begun
    refused("MessageNotExist", queue.receive, "?waitseconds=0")


@rule
def urgent_messages_go_first(mns):
    queue = Queue(mns, "priorities")
    for priority in (16, 8, 1):
        queue.send(str(priority), Priority=priority)
    queue.send("none")
    assert [queue.receive()["MessageBody"] for _ in range(4)] == ["1", "8", "none", "16"]
    refused("InvalidArgument", queue.send, "x", Priority=17)


@rule
def a_message_that_was_not_deleted_waits_its_turn(mns):
    queue = Queue(mns, "turns", VisibilityTimeout=1)
    for body in "bad", "worse", "healthy":
        queue.send(body)
    assert [queue.receive()["MessageBody"] for _ in range(2)] == ["bad", "worse"]
    until(lambda: mns("GET", queue.path)[1]["ActiveMessages"] == "3", "the end of the timeouts")
    assert [queue.receive()["MessageBody"] for _ in range(3)] == ["healthy", "bad", "worse"]


@rule
def properties_come_back(mns):
    queue = Queue(mns, "properties")
    given = [("a", "ü<", "STRING"), ("n", "1.50", "NUMBER"), ("i", "7", "NUMBER"), ("b", "True", "BOOLEAN"),
             ("c", "true", "BOOLEAN"), ("d", base64.b64encode(b"\0\1").decode(), "BINARY")]  # fmt: skip
    values = [{"Name": name, "Value": value, "Type": kind} for name, value, kind in given]
    queue.send("x", UserProperties=[("PropertyValue", value) for value in values],
               SystemProperties=[("SystemPropertyValue", values[0])])  # fmt: skip
    # The PHP SDK needs the system properties first, and white space after each field.
    peeked = mns.raw("GET", queue.path + "/messages?peekonly=true")[1]
    assert [name for name in shown(peeked) if "Properties" in name] == ["SystemProperties", "UserProperties"]
    assert [field.tail for field in peeked.findall("*/*/*")] == ["\n"] * 3 * (len(values) + 1)
    message = queue.receive()
    assert sorted(message["UserProperties"], key=str) == sorted(values, key=str)
    assert message["SystemProperties"]["SystemPropertyValue"] == values[0]
    wrong = {"Name": "a", "Value": "x", "Type": "COLOUR"}
    refused("InvalidArgument", queue.send, "x", UserProperties=[("PropertyValue", wrong)])


@rule
def what_is_no_xml_is_refused(mns):
    queue = Queue(mns, "xml")
    for body in (b"<Message><MessageBody>a & b</MessageBody></Message>", b"{}",
                 b'<!DOCTYPE a [<!ENTITY b "c">]><Message><MessageBody>&b;</MessageBody></Message>'):  # fmt: skip
        refused("MalformedXML", mns.raw, "POST", queue.path + "/messages", body)
    refused("InvalidArgument", mns, "POST", queue.path + "/messages", "Message", {"DelaySeconds": 1})
    body = b"<Message><MessageBody>a</MessageBody></Message>"
    digest = hashlib.md5(body)
    for good in (digest.digest(), digest.hexdigest().encode()):
        mns.raw("POST", queue.path + "/messages", body, Content_MD5=base64.b64encode(good).decode())
    refused("InvalidDegist", mns.raw, "POST", queue.path + "/messages", body, Content_MD5="AAAA")


# ---- topics ----


def subscribe(mns, topic, queue, name, **fields):
    endpoint = f"acs:mns:0:127:queues/{queue}"
    return mns("PUT", f"/topics/{topic}/subscriptions/{name}", "Subscription", {"Endpoint": endpoint, **fields})


def publish(mns, topic, text, **fields):
    status, message = mns("POST", f"/topics/{topic}/messages", "Message", {"MessageBody": text, **fields})
    assert status == 201 and message["MessageBodyMD5"] == md5(text)
    return message["MessageId"]


@rule
def a_topic_brings_its_messages_to_queues(mns):
    a, b = Queue(mns, "sub-a"), Queue(mns, "sub-b")
    answer, _ = mns.raw("PUT", "/topics/news", element("Topic", {}).encode())
    assert (answer.status, answer.headers["Location"]) == (201, f"http://{mns.host}/topics/news")
    publish(mns, "news", "to nobody")
    assert subscribe(mns, "news", "sub-a", "first", NotifyContentFormat="SIMPLIFIED")[0] == 201
    assert subscribe(mns, "news", "sub-b", "second", NotifyContentFormat="SIMPLIFIED", FilterTag="red")[0] == 201
    publish(mns, "news", "plain <text>")
    publish(mns, "news", "tagged", MessageTag="red")
    assert [a.receive()["MessageBody"] for _ in range(2)] == ["plain <text>", "tagged"]
    assert b.receive()["MessageBody"] == "tagged"
    refused("MessageNotExist", b.receive)
    refused("TopicNotExist", publish, mns, "nowhere", "x")
    assert [mns("DELETE", "/topics/news")[0] for _ in range(2)] == [204, 204]
    refused("TopicNotExist", mns, "GET", "/topics/news")


@rule
def notices_say_where_a_message_comes_from(mns):
    as_xml, as_json = Queue(mns, "notice-xml"), Queue(mns, "notice-json")
    mns("PUT", "/topics/notices", "Topic")
    subscribe(mns, "notices", "notice-xml", "x")
    subscribe(mns, "notices", "notice-json", "j", NotifyContentFormat="JSON")
    number = publish(mns, "notices", "ü<&>", MessageTag="t")
    notice = xml.fromstring(as_xml.receive()["MessageBody"])
    found = {child.tag.split("}")[1]: child.text for child in notice}
    expected = {"TopicName": "notices", "SubscriptionName": "x", "MessageId": number, "MessageMD5": md5("ü<&>"),
                "Message": "ü<&>", "MessageTag": "t"}  # fmt: skip
    assert {name: found.get(name) for name in expected} == expected
    found = json.loads(as_json.receive()["MessageBody"])
    assert {name: found.get(name) for name in expected} == {**expected, "SubscriptionName": "j"}


def native(mns, operation, **fields):
    mns.connection.request("POST", "/v1/" + operation, json.dumps(fields))
    response = mns.connection.getresponse()
    assert response.status == 200, response.read()
    return json.load(response)


@rule
def a_notice_is_fixed_at_the_publish(mns):
    queue, dead = Queue(mns, "fixed"), Queue(mns, "fixed-dead")
    native(mns, "queue-set", queue="fixed", attributes={"dead_letter": "fixed-dead", "max_failures": 1})
    mns("PUT", "/topics/fixed", "Topic")
    for name, form in (("j", "JSON"), ("p", "SIMPLIFIED"), ("x", "XML")):
        subscribe(mns, "fixed", "fixed", name, NotifyContentFormat=form)
        publish(mns, "fixed", "as " + form)
        native(mns, "publish", topic="fixed", entries=[{"body": "native"}])
        assert mns("DELETE", "/topics/fixed/subscriptions/" + name)[0] == 204
    subscribe(mns, "fixed", "fixed", "later", NotifyContentFormat="XML")
    peeked = [m["MessageBody"] for m in queue.receive("?peekonly=true&numOfMessages=16")]
    assert [json.loads(body)["Message"] for body in peeked[:2]] == ["as JSON", "native"], peeked
    assert json.loads(peeked[0])["SubscriptionName"] == "j" and peeked[2:4] == ["as SIMPLIFIED", "native"], peeked
    assert xml.fromstring(peeked[4]).findtext("{*}SubscriptionName") == "x", peeked
    mns("DELETE", "/topics/fixed")
    received = queue.receive("?numOfMessages=16")
    assert [m["MessageBody"] for m in received] == peeked
    for m in received:
        mns("PUT", f"{queue.path}/messages?ReceiptHandle={m['ReceiptHandle']}&VisibilityTimeout=1")
    letters = [dead.receive("?waitseconds=30")["MessageBody"] for _ in peeked]
    assert sorted(letters) == sorted(peeked)


@rule
def a_body_of_the_full_size_is_published(mns):
    plain, wrapped = Queue(mns, "full-plain"), Queue(mns, "full-json")
    mns("PUT", "/topics/full", "Topic")
    subscribe(mns, "full", "full-plain", "p", NotifyContentFormat="SIMPLIFIED")
    subscribe(mns, "full", "full-json", "j", NotifyContentFormat="JSON")
    publish(mns, "full", "x" * 65536)
    assert plain.receive()["MessageBody"] == json.loads(wrapped.receive()["MessageBody"])["Message"] == "x" * 65536
    refused("InvalidArgument", publish, mns, "full", "x" * 65537)


@rule
def subscriptions_are_kept_with_their_fields(mns):
    Queue(mns, "fields-a")
    Queue(mns, "fields-b")
    mns("PUT", "/topics/fields", "Topic")
    fields = {"NotifyStrategy": "EXPONENTIAL_DECAY_RETRY", "NotifyContentFormat": "SIMPLIFIED", "FilterTag": "t"}
    assert [subscribe(mns, "fields", "fields-a", "s", **fields)[0] for _ in range(2)] == [201, 204]
    refused("SubscriptionAlreadyExist", subscribe, mns, "fields", "fields-a", "s")
    refused("SubscriptionAlreadyExist", subscribe, mns, "fields", "fields-a", "other")
    subscription = mns("GET", "/topics/fields/subscriptions/s")[1]
    assert subscription["Endpoint"].endswith(":queues/fields-a") and subscription["TopicName"] == "fields"
    assert {name: subscription[name] for name in fields} == fields
    assert set(subscription) >= {"SubscriptionName", "TopicOwner", "CreateTime", "LastModifyTime"}
    path = "/topics/fields/subscriptions/s?metaoverride=true"
    assert mns("PUT", path, "Subscription", {"NotifyStrategy": "BACKOFF_RETRY"})[0] == 204
    assert mns("GET", "/topics/fields/subscriptions/s")[1]["NotifyStrategy"] == "BACKOFF_RETRY"
    assert mns("PUT", path, "Subscription", {"Endpoint": subscription["Endpoint"]})[0] == 204
    refused("InvalidArgument", mns, "PUT", path, "Subscription", {"Endpoint": "acs:mns:0:127:queues/fields-b"})
    subscribe(mns, "fields", "fields-b", "r")
    page = mns("GET", "/topics/fields/subscriptions")[1]
    assert [one["SubscriptionName"] for one in page] == ["r", "s"]
    assert [mns("DELETE", "/topics/fields/subscriptions/s")[0] for _ in range(2)] == [204, 204]
    refused("SubscriptionNotExist", mns, "GET", "/topics/fields/subscriptions/s")
    endpoint = {"Endpoint": "mail:directmail:ann@example.org"}
    refused("EndpointInvalid", mns, "PUT", "/topics/fields/subscriptions/h", "Subscription", endpoint)


@rule
def a_path_may_end_with_a_slash(mns):
    for path in ("/queues/slash/", "/queues/slash%2F"):
        assert mns("PUT", path, "Queue")[0] == 201
    assert mns("GET", "/queues/slash%2F")[1]["QueueName"] == "slash/"
    mns("POST", "/queues/slash/messages/", "Message", {"MessageBody": "x"})
    assert mns("GET", "/queues/slash/messages")[1]["MessageBody"] == "x"


@rule
def topics_have_attributes(mns):
    assert mns("PUT", "/topics/size", "Topic", {"MaximumMessageSize": 2048})[0] == 201
    assert mns("PUT", "/topics/size", "Topic")[0] == 204
    refused("TopicAlreadyExist", mns, "PUT", "/topics/size", "Topic", {"MaximumMessageSize": 1024})
    assert mns("PUT", "/topics/size?metaoverride=true", "Topic", {"MaximumMessageSize": 4096})[0] == 204
    topic = mns("GET", "/topics/size")[1]
    assert set(topic) == {"TopicName", "CreateTime", "LastModifyTime", "MaximumMessageSize", "MessageRetentionPeriod",
                          "MessageCount", "LoggingEnabled"}  # fmt: skip
    assert topic["MaximumMessageSize"] == "4096"
    page = mns("GET", "/topics", x_mns_prefix="size")[1]
    assert page == [{"TopicURL": f"http://{mns.host}/topics/size"}]


@rule
def the_account_has_no_settings(mns):
    assert mns("GET", "/?accountmeta=true")[1] == {"LoggingBucket": None}
    assert mns("PUT", "/?accountmeta=true", "Account", {"LoggingBucket": "b"})[0] == 204


@rule
def a_wrong_receipt_of_several_fails_alone(mns):
    queue = Queue(mns, "wrong-receipts")
    queue.send("x")
    for receipts in (["nonsense"], ["nonsense", queue.receive()["ReceiptHandle"]]):
        status, [error] = mns(
            "DELETE", queue.path + "/messages", "ReceiptHandles", [("ReceiptHandle", r) for r in receipts]
        )
        assert (status, error["ErrorCode"], error["ReceiptHandle"]) == (404, "ReceiptHandleError", "nonsense"), error
    assert mns("GET", queue.path)[1]["InactiveMessages"] == "0"


@rule
def an_endpoint_may_have_a_path(mns):
    Queue(mns, "below").send("x")
    assert mns("GET", "/mns/queues/below/messages")[1]["MessageBody"] == "x"
    queue = mns("GET", "/mns/queues/below")[1]
    assert queue["LastModifyTime"] == queue["CreateTime"], queue
    assert mns("GET", "/mns/?accountMeta=true")[0] == 200


@rule
def a_change_keeps_what_it_does_not_name(mns):
    Queue(mns, "unchanged")
    topic = "/topics/unchanged"
    mns("PUT", topic, "Topic", {"MaximumMessageSize": 2048})
    mns("PUT", topic + "?metaoverride=true", "Topic", {"LoggingEnabled": "True"})
    assert mns("GET", topic)[1]["MaximumMessageSize"] == "2048"
    assert mns("GET", topic + "/subscriptions") == (200, None)
    fields = {"Endpoint": "acs:mns:cn-hangzhou:1234:queues/unchanged", "FilterTag": "订" * 16}
    mns("PUT", topic + "/subscriptions/s", "Subscription", fields)
    mns("PUT", topic + "/subscriptions/s?metaoverride=true", "Subscription", {"NotifyStrategy": "BACKOFF_RETRY"})
    assert fields.items() <= mns("GET", topic + "/subscriptions/s")[1].items()


@rule
def an_unclear_query_takes_nothing(mns):
    queue = Queue(mns, "unclear")
    queue.send("x")
    for query in ("?peekonly=1", "?peekonly", "?peekonly=false&PeekOnly=true", "?=5", "?waitseconds=0&waitseconds=1"):
        assert refused("InvalidQueryString", queue.receive, query).status == 400
    assert queue.receive("?peekonly=False&unknown=1&")["DequeueCount"] == "1"


def main(url, names):
    failed = 0
    for name in names or RULES:
        try:
            RULES[name](Mns(url))
        except Exception:  # whatever it is, the next rule is tried
            failed += 1
            print(f"FAILED {name}\n{traceback.format_exc()}", file=sys.stderr)
    print(f"mns: {len(names or RULES) - failed} rules hold, {failed} do not")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
