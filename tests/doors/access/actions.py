"""The rows of the walk for SQS, MNS, RocketMQ and beanstalkd. The name of a row is that in the protocol's table."""

import json
import re
import time
from dataclasses import replace

from fixture import ANY, DENIED, DONE, MANAGE, RECEIVE, SCHEDULE, SEND, VIEW, Row
from servers import PORT, ROOT, Beanstalk, mns, rocketmq, root, sqs


def http_outcome(status, text):
    return DONE if status < 300 else DENIED if status == 403 and "AccessDenied" in text else (status, text)


def listing(name, status, text):
    """A list is as good as denied if it leaves the name out."""
    outcome = http_outcome(status, text)
    return DENIED if outcome == DONE and name not in text else outcome


# ---- SQS ----


def url(queue):
    return f"http://127.0.0.1:{PORT}/000000000000/{queue}"


def arn(queue):
    return f"arn:aws:sqs:us-east-1:000000000000:{queue}"


def sqs_row(action, needs, fields=lambda f: {}, audit="", prepare=lambda f: None):
    def run(f):
        status, text = sqs(action, f.token, **{"QueueUrl": url(f.queue), **fields(f)})
        failed = json.loads(text or "{}").get("Failed") if status == 200 else None
        return failed or http_outcome(status, text)

    return Row(action, run, needs, audit, prepare=prepare)


def handle(f):
    f.send()
    return {
        "ReceiptHandle": json.loads(sqs("ReceiveMessage", ROOT, QueueUrl=url(f.queue))[1])["Messages"][0][
            "ReceiptHandle"
        ]
    }


def task(f):
    assert f.redrive
    return {
        "TaskHandle": json.loads(sqs("ListMessageMoveTasks", ROOT, SourceArn=arn(f.queue))[1])["Results"][0][
            "TaskHandle"
        ]
    }


def redrive_policy(f):
    return {"Attributes": {"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn(f.other), "maxReceiveCount": 3})}}


PERMISSION = {"Label": "l", "AWSAccountIds": ["111122223333"], "Actions": ["SendMessage"]}
SQS = [
    sqs_row("SendMessage", {"queue": SEND}, lambda f: {"MessageBody": "x"}),
    sqs_row("SendMessageBatch", {"queue": SEND}, lambda f: {"Entries": [{"Id": "a", "MessageBody": "x"}]}),
    sqs_row("ReceiveMessage", {"queue": RECEIVE}),
    sqs_row("DeleteMessage", {"queue": RECEIVE}, handle),
    sqs_row("DeleteMessageBatch", {"queue": RECEIVE}, lambda f: {"Entries": [{"Id": "a", **handle(f)}]}),
    sqs_row("ChangeMessageVisibility", {"queue": RECEIVE}, lambda f: {"VisibilityTimeout": 60, **handle(f)}),
    sqs_row(
        "ChangeMessageVisibilityBatch",
        {"queue": RECEIVE},
        lambda f: {"Entries": [{"Id": "a", "VisibilityTimeout": 60, **handle(f)}]},
    ),
    sqs_row("CreateQueue", {"new": MANAGE}, lambda f: {"QueueName": f.new}, "QUEUE_CREATE"),
    sqs_row(
        "CreateQueue",
        {"new": MANAGE, "other": SEND},
        lambda f: {"QueueName": f.new, **redrive_policy(f)},
        "QUEUE_CREATE",
    ),
    sqs_row("GetQueueUrl", {"queue": ANY}, lambda f: {"QueueName": f.queue}),
    Row("ListQueues", lambda f: listing(f.queue, *sqs("ListQueues", f.token)), {"queue": ANY}),
    Row(
        "ListDeadLetterSourceQueues",
        lambda f: listing(f.origin, *sqs("ListDeadLetterSourceQueues", f.token, QueueUrl=url(f.queue))),
        {"queue": ANY, "origin": ANY},
    ),
    sqs_row("DeleteQueue", {"queue": MANAGE}, audit="QUEUE_DELETE"),
    sqs_row("PurgeQueue", {"queue": MANAGE}, audit="QUEUE_PURGE"),
    sqs_row("GetQueueAttributes", {"queue": ANY}, lambda f: {"AttributeNames": ["All"]}),
    sqs_row("SetQueueAttributes", {"queue": MANAGE, "other": SEND}, redrive_policy, "QUEUE_SET"),
    sqs_row("TagQueue", {"queue": MANAGE}, lambda f: {"Tags": {"a": "b"}}, "QUEUE_SET"),
    sqs_row("UntagQueue", {"queue": MANAGE}, lambda f: {"TagKeys": ["a"]}, "QUEUE_SET"),
    sqs_row("ListQueueTags", {"queue": ANY}),
    sqs_row("AddPermission", {"queue": MANAGE}, lambda f: PERMISSION, "QUEUE_SET"),
    sqs_row(
        "RemovePermission",
        {"queue": MANAGE},
        lambda f: {"Label": "l"},
        "QUEUE_SET",
        lambda f: sqs("AddPermission", ROOT, QueueUrl=url(f.queue), **PERMISSION),
    ),
    sqs_row(
        "StartMessageMoveTask",
        {"queue": MANAGE, "origin": SEND},
        lambda f: {"SourceArn": arn(f.queue)},
        "REDRIVE_START",
    ),
    sqs_row(
        "StartMessageMoveTask",
        {"queue": MANAGE, "origin": SEND},
        lambda f: {"SourceArn": arn(f.queue), "DestinationArn": arn(f.origin)},
        "REDRIVE_START",
    ),
    sqs_row("ListMessageMoveTasks", {"queue": VIEW}, lambda f: {"SourceArn": arn(f.queue)}),
    sqs_row("CancelMessageMoveTask", {"queue": MANAGE}, task, "REDRIVE_CONTROL"),
    sqs_row("GetCallerIdentity", {}),
]


# ---- MNS ----


def xml(name, **fields):
    inner = "".join(f"<{field}>{value}</{field}>" for field, value in fields.items())
    return f'<{name} xmlns="http://mns.aliyuncs.com/doc/v1/">{inner}</{name}>'


def mns_row(function, method, path, needs, body=None, audit="", prepare=lambda f: None):
    def run(f):
        return http_outcome(*mns(method, path(f), f.token, body(f) if callable(body) else body))

    return Row(function, run, needs, audit, prepare=prepare)


def queue(rest=""):
    return lambda f: f"/queues/{f.queue}{rest}"


def topic(rest=""):
    return lambda f: f"/topics/{f.topic}{rest}"


def received(rest=""):
    def path(f):
        f.send()
        receipt = re.search("<ReceiptHandle>(.*?)<", mns("GET", f"/queues/{f.queue}/messages", ROOT)[1])[1]
        return f"/queues/{f.queue}/messages?ReceiptHandle={receipt}{rest}"

    return path


def subscription(f):
    return xml("Subscription", Endpoint=f"acs:mns:r:1:queues/{f.queue}")


def subscribe(f):
    assert mns("PUT", f"/topics/{f.topic}/subscriptions/s", ROOT, subscription(f))[0] < 300


MESSAGE, OVERRIDE, ONE = xml("Message", MessageBody="x"), "?metaoverride=true", "/subscriptions/s"
MNS = [
    mns_row("show_account", "GET", lambda f: "/?accountmeta=true", {}),
    mns_row("change_account", "PUT", lambda f: "/?accountmeta=true", {}, xml("Account", LoggingBucket="")),
    Row("mns_queue_list", lambda f: listing(f.queue, *mns("GET", "/queues", f.token)), {"queue": ANY}),
    mns_row("mns_queue_create", "PUT", lambda f: f"/queues/{f.new}", {"new": MANAGE}, audit="QUEUE_CREATE"),
    mns_row("mns_queue_change", "PUT", queue(OVERRIDE), {"queue": MANAGE}, xml("Queue", DelaySeconds=1), "QUEUE_SET"),
    mns_row("mns_queue_show", "GET", queue(), {"queue": ANY}),
    mns_row("mns_queue_delete", "DELETE", queue(), {"queue": MANAGE}, audit="QUEUE_DELETE"),
    mns_row("mns_send", "POST", queue("/messages"), {"queue": SEND}, MESSAGE),
    mns_row("mns_receive", "GET", queue("/messages"), {"queue": RECEIVE}, prepare=lambda f: f.send()),
    mns_row("mns_receive", "GET", queue("/messages?peekonly=true"), {"queue": VIEW}, prepare=lambda f: f.send()),
    mns_row("mns_change_visibility", "PUT", received("&VisibilityTimeout=60"), {"queue": RECEIVE}),
    mns_row("mns_delete", "DELETE", received(), {"queue": RECEIVE}),
    Row("mns_topic_list", lambda f: listing(f.topic, *mns("GET", "/topics", f.token)), {"topic": ANY}),
    mns_row("mns_topic_create", "PUT", lambda f: f"/topics/{f.new}", {"new": MANAGE}, audit="TOPIC_CREATE"),
    mns_row(
        "mns_topic_change",
        "PUT",
        topic(OVERRIDE),
        {"topic": MANAGE},
        xml("Topic", MaximumMessageSize=2048),
        "TOPIC_LABEL",
    ),
    mns_row("mns_topic_show", "GET", topic(), {"topic": ANY}),
    mns_row("mns_topic_delete", "DELETE", topic(), {"topic": MANAGE}, audit="TOPIC_DELETE"),
    mns_row("mns_publish", "POST", topic("/messages"), {"topic": SEND}, MESSAGE, prepare=subscribe),
    mns_row("mns_subscription_list", "GET", topic("/subscriptions"), {"topic": ANY}, prepare=subscribe),
    mns_row("mns_subscribe", "PUT", topic(ONE), {"topic": MANAGE, "queue": MANAGE}, subscription, "TOPIC_SUBSCRIBE"),
    mns_row(
        "mns_subscription_change",
        "PUT",
        topic(ONE + OVERRIDE),
        {"topic": MANAGE, "queue": MANAGE},
        xml("Subscription", NotifyStrategy="EXPONENTIAL_DECAY_RETRY"),
        "TOPIC_SUBSCRIBE",
        subscribe,
    ),
    mns_row("mns_subscription_show", "GET", topic(ONE), {"topic": ANY}, prepare=subscribe),
    mns_row("mns_unsubscribe", "DELETE", topic(ONE), {"topic": MANAGE}, audit="TOPIC_UNSUBSCRIBE", prepare=subscribe),
]


# ---- RocketMQ ----

GROUP = {"name": "g"}
CODES = {20000: DONE, 40300: DENIED}


def rocketmq_row(name, kind, needs, values, audit="", prepare=lambda f: f.group, codes=CODES):
    kinds = (kind + "Request", kind + "Answer") if isinstance(kind, str) else kind

    def run(f):
        status = rocketmq(name, kinds, f.key, **values(f))[0]["status"]
        return codes.get(status["code"], status)

    return Row(name, run, needs, audit, prepare=prepare)


def of_topic(f):
    return {"topic": {"name": f.topic}}


def receive_request(f):
    root("PUBLISH", topic=f.topic, entries=[{"body": "x"}])
    return {"group": GROUP, "queue": of_topic(f), "max": 1, "invisible": {"seconds": 60}, "wait": {"seconds": 20}}


def take(f):
    assert f.group
    answers = rocketmq("ReceiveMessage", ("ReceiveRequest", "ReceiveAnswer"), f.key, **receive_request(f))
    f.receipt = {"receipt": answers[1]["message"]["properties"]["receipt"]}


def schedule(f):
    assert f.group and f.subscriber
    message = {**of_topic(f), "body": b"x", "properties": {"deliver_at": {"seconds": int(time.time()) + 3600}}}
    message["properties"]["message_id"] = "01" + f.prefix.encode().hex().upper().zfill(32)
    f.handle = rocketmq("SendMessage", ("SendRequest", "SendAnswer"), f.key, messages=[message])[0]["entries"][0][
        "recall"
    ]


def begin_transaction(f):
    assert f.group
    f.transaction = root("TOPIC_PREPARE", topic=f.topic, send={"body": "x"})["id"]


def settling(f, **more):
    return {"group": GROUP, **of_topic(f), **more}


def settings(f):
    return {"settings": {"client": 3, "subscription": {"group": GROUP, "entries": [of_topic(f)]}}}


HEARTBEAT = ("HeartbeatRequest", "Answer")
ROCKETMQ = [
    rocketmq_row("SendMessage", "Send", {"topic": SEND}, lambda f: {"messages": [{**of_topic(f), "body": b"x"}]}),
    rocketmq_row(
        "RecallMessage",
        "Recall",
        {"topic": SEND + SCHEDULE},
        lambda f: {**of_topic(f), "recall": f.handle},
        "TOPIC_MODIFY",
        schedule,
    ),
    rocketmq_row("ReceiveMessage", "Receive", {"topic": ANY, "group": RECEIVE}, receive_request),
    rocketmq_row("AckMessage", "Ack", {"group": RECEIVE}, lambda f: settling(f, entries=[f.receipt]), prepare=take),
    rocketmq_row(
        "ChangeInvisibleDuration",
        "Invisible",
        {"group": RECEIVE},
        lambda f: settling(f, invisible={"seconds": 60}, **f.receipt),
        prepare=take,
    ),
    rocketmq_row(
        "ForwardMessageToDeadLetterQueue",
        ("DeadLetterRequest", "Answer"),
        {"group": RECEIVE},
        lambda f: settling(f, **f.receipt),
        prepare=take,
    ),
    rocketmq_row("QueryRoute", "Route", {"topic": ANY}, of_topic),
    rocketmq_row("QueryAssignment", "Assignment", {"topic": ANY}, settling),
    rocketmq_row("Telemetry", ("Command", "Command"), {"topic": ANY, "group": ANY}, settings),
    rocketmq_row("Heartbeat", HEARTBEAT, {}, lambda f: {"group": GROUP}),
    rocketmq_row("NotifyClientTermination", HEARTBEAT, {}, lambda f: {"group": GROUP}),
    rocketmq_row(
        "EndTransaction",
        ("EndRequest", "Answer"),
        {"topic": SEND},
        lambda f: {**of_topic(f), "transaction": f.transaction, "resolution": 1},
        prepare=begin_transaction,
    ),
]


# ---- beanstalkd ----


def beanstalk_row(command, expected, needs, audit="", job=lambda f: f.send(), reserved=False):
    """The protocol has no error for a missing permission. A job that may not be seen is not found."""

    def prepare(f):
        f.connection = Beanstalk()
        f.job = int(job(f)[16:], 16)
        for words in (f"use {f.queue}", f"watch {f.queue}", "ignore default"):
            f.connection(words)
        if reserved:
            f.job = int(f.connection("reserve-with-timeout 20").split()[1])

    def run(f):
        answer = f.connection(command.format(job=f.job, tube=f.queue))
        f.connection.close()
        if re.match(expected.format(prefix=f.prefix), answer, re.DOTALL):
            return DONE
        return DENIED if answer.startswith(("INTERNAL_ERROR", "NOT_FOUND", "OK")) else answer

    return Row(command.split()[0], run, needs, audit, prepare=prepare)


def delayed(f):
    return f.send(delay=3600000)


def buried(f):
    return f.settle("park")


BEANSTALK = [
    beanstalk_row("put 1 0 60 1\r\nx", "INSERTED", {"queue": SEND}),
    beanstalk_row("reserve", "RESERVED", {"queue": RECEIVE}),
    beanstalk_row("reserve-with-timeout 20", "RESERVED", {"queue": RECEIVE}),
    beanstalk_row("reserve-job {job}", "RESERVED", {"queue": MANAGE}, "MODIFY"),
    beanstalk_row("delete {job}", "DELETED", {"queue": RECEIVE}, reserved=True),
    replace(beanstalk_row("delete {job}", "DELETED", {"queue": SCHEDULE}, "MODIFY"), besides=RECEIVE),
    beanstalk_row("release {job} 1 0", "RELEASED", {"queue": RECEIVE}, reserved=True),
    beanstalk_row("bury {job} 1", "BURIED", {"queue": RECEIVE}, reserved=True),
    beanstalk_row("touch {job}", "TOUCHED", {"queue": RECEIVE}, reserved=True),
    beanstalk_row("peek {job}", "FOUND", {"queue": VIEW}),
    beanstalk_row("peek-ready", "FOUND", {"queue": VIEW}),
    beanstalk_row("peek-delayed", "FOUND", {"queue": VIEW}, job=delayed),
    beanstalk_row("peek-buried", "FOUND", {"queue": VIEW}, job=buried),
    beanstalk_row("kick 1", "KICKED 1", {"queue": MANAGE}, "KICK", buried),
    beanstalk_row("kick-job {job}", "KICKED", {"queue": MANAGE}, "KICK", buried),
    replace(beanstalk_row("kick-job {job}", "KICKED", {"queue": SCHEDULE}, "MODIFY", delayed), besides=RECEIVE),
    beanstalk_row("pause-tube {tube} 1", "PAUSED", {"queue": MANAGE}, "PAUSE"),
    beanstalk_row("stats", "OK.*current-jobs-ready: [1-9]", {"queue": ANY}),
    beanstalk_row("stats-job {job}", "OK", {"queue": VIEW}),
    beanstalk_row("stats-tube {tube}", "OK.*current-jobs-ready: [1-9]", {"queue": ANY}),
    beanstalk_row("list-tubes", "OK.*- {prefix}other", {"other": ANY}, job=lambda f: f.send(f.other)),
    beanstalk_row("use {tube}", "USING", {}),
    beanstalk_row("watch {tube}", "WATCHING", {}),
    beanstalk_row("ignore other", "WATCHING", {}),
    beanstalk_row("list-tube-used", "USING", {}),
    beanstalk_row("list-tubes-watched", "OK", {}),
    beanstalk_row("quit", "$", {}),
]
