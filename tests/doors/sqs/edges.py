"""The form of responses, limits, and requests that are meant for other services.

usage: python3 tests/doors/sqs/edges.py URL [NAME...]      a gateway; only these functions
"""

import json
import sys
import xml.etree.ElementTree as xml

from behaviour import RULES, Queue, main, refused, rule

RULES.clear()

VALUE = "InvalidParameterValueException"


def get(sqs, target, **headers):
    response, body = sqs.request("GET", target.removeprefix("http://" + sqs.host), headers=headers)
    return response.status, body.decode()


@rule
def the_caller_has_an_identity(sqs):
    status, body = get(sqs, "/?Action=GetCallerIdentity&Version=2011-06-15")
    sts = "{https://sts.amazonaws.com/doc/2011-06-15/}"
    shown = {e.tag.removeprefix(sts): e.text for e in xml.fromstring(body).find(sts + "GetCallerIdentityResult")}
    assert status == 200 and f"/{shown['Account']}/" in Queue(sqs, "identity").url
    assert shown["Arn"] == f"arn:aws:iam::{shown['Account']}:user/{shown['UserId']}"


@rule
def sns_is_rejected_by_name(sqs):
    for action in ("CreateTopic", "AddPermission"):
        assert "Amazon SNS" in str(refused("InvalidAction", sqs.form, action, Version="2010-03-31"))


@rule
def the_path_of_any_queue_finds_a_url(sqs):
    one, other = Queue(sqs, "path-one"), Queue(sqs, "path-other")
    status, text = get(sqs, f"{one.url}?Action=GetQueueUrl&QueueName={other.name}")
    assert status == 200 and f"<QueueUrl>{other.url}</QueueUrl>" in text, text


@rule
def a_missing_queue_is_reported_first(sqs):
    for operation, members in (
        ("SendMessageBatch", {"Entries": [{"Id": "a", "MessageBody": ""}]}),
        ("SendMessageBatch", {"Entries": [{"Id": "a", "MessageBody": "x", "DelaySeconds": -1}]}),
        ("DeleteMessageBatch", {"Entries": [{"Id": "a", "ReceiptHandle": "x"}]}),
        ("DeleteMessage", {"ReceiptHandle": "x"}),
    ):
        refused("QueueDoesNotExist", sqs, operation, QueueUrl="none", **members)


@rule
def texts_that_scripts_compare(sqs):
    queue = Queue(sqs, "texts.fifo")
    assert "<ReceiveMessageResult/>" in get(sqs, queue.url + "?Action=ReceiveMessage")[1]
    assert "does not exist for this wsdl version." in get(sqs, queue.url + "x?Action=ReceiveMessage")[1]
    queue("AddPermission", Label="l", AWSAccountIds=["123456789012"], Actions=["SendMessage"])
    assert json.loads(queue.get()["Policy"])["Version"] == "2008-10-17"
    number = queue.send("x", MessageGroupId="g", MessageDeduplicationId="1")["SequenceNumber"]
    assert len(str(int(number))) == 20 and int(number) < 2**64
    assert queue.receive(AttributeNames=["All"])[0]["Attributes"]["SequenceNumber"] == number


@rule
def a_form_may_ask_for_json(sqs):
    queue = Queue(sqs, "accept")
    queue.send('"x"\r')
    status, text = get(sqs, queue.url + "?Action=ReceiveMessage&AttributeName.1=All", Accept="application/json")
    response = json.loads(text)["ReceiveMessageResponse"]
    [message] = response["ReceiveMessageResult"]["messages"]
    assert status == 200 and message["Body"] == '"x"\r' and response["ResponseMetadata"]["RequestId"]
    assert {"Name": "ApproximateReceiveCount", "Value": "1"} in message["Attributes"]
    status, text = get(sqs, queue.url + "?Action=ListQueues", Accept="application/json")
    assert (status, json.loads(text)["Error"]["Code"]) == (400, "InvalidAction")
    assert get(sqs, "/?Action=ListQueues", Accept="application/json, text/plain, */*")[1].startswith("<?xml")


@rule
def the_size_of_a_message_counts_to_the_byte(sqs):
    for name in ("exact", "exact.fifo"):
        queue = Queue(sqs, name, MaximumMessageSize="1024")
        for kind in ("String", "Number.int"):
            members = {"MessageAttributes": {"k": {"DataType": kind, "StringValue": "7"}}, "MessageGroupId": "g" * 99}
            if name.endswith(".fifo"):
                members["MessageDeduplicationId"] = kind
            room = 1024 - len(kind) - 2
            assert "shorter than 1024 bytes" in str(refused(VALUE, queue.send, "x" * (room + 1), **members))
            queue.send("x" * room, **members)


@rule
def an_oversized_request_gets_the_error_of_its_protocol(sqs):
    large, bound = "x" * (8 << 20), "8388608 bytes"
    assert bound in str(refused(VALUE, sqs, "SendMessage", QueueUrl="q", MessageBody=large))
    assert bound in str(refused("BatchRequestTooLong", sqs, "SendMessageBatch", QueueUrl="q", Entries=[large]))
    assert bound in str(refused("InvalidParameterValue", sqs.form, "SendMessage", QueueUrl="q", MessageBody=large))
    response, body = sqs.request("POST", "/queues/q/messages", large + "x")
    assert response.status == 400 and b"<Code>InvalidArgument</Code>" in body and bound.encode() in body, body
    response, body = sqs.request("POST", "/v1/send", large + "x")
    assert response.status == 413 and bound in json.loads(body)["message"], body


@rule
def a_value_that_a_policy_overrides_is_no_difference(sqs):
    policy = {"pattern": "ruled*", "attributes": {"lease": 120000}, "override": True}
    response, body = sqs.request("POST", "/v1/policy-set", json.dumps(policy))
    assert response.status == 200, body
    for name in ("ruled", "ruled", "ruled.fifo", "ruled.fifo"):
        assert Queue(sqs, name, VisibilityTimeout="45", DelaySeconds="1").get()["VisibilityTimeout"] == "120"
    for other in ({"DelaySeconds": "2"}, {"Policy": "{}"}):
        refusal = refused("QueueNameExists", Queue, sqs, "ruled", VisibilityTimeout="45", **other)
        assert str(refusal).endswith(next(iter(other))), refusal
    Queue(sqs, "unruled", VisibilityTimeout="45")
    refusal = refused("QueueNameExists", Queue, sqs, "unruled", VisibilityTimeout="45", DelaySeconds="2")
    assert str(refusal).endswith("DelaySeconds"), refusal


def native(sqs, operation, queue, **fields):
    answer, body = sqs.request("POST", "/v1/" + operation, json.dumps({"queue": queue, **fields}))
    assert answer.status == 200, body
    return json.loads(body)


@rule
def creating_a_temporary_queue_makes_it_permanent(sqs):
    native(sqs, "queue-create", "tube", attributes={"temporary": True})
    Queue(sqs, "tube")
    assert not native(sqs, "queue-show", "tube")["queue_infos"][0]["attributes"]["temporary"]


@rule
def an_arn_reads_back_as_it_was_given(sqs):
    Queue(sqs, "own-dead")
    other = Queue(sqs, "own-other")
    for number, prefix in enumerate(("arn:aws:sqs:eu-central-1", "arn:aws-cn:sqs:cn-north-1", "arn:aws-us-gov:sqs:x")):
        arn = f"{prefix}:123456789012:own-dead"
        policy = {"deadLetterTargetArn": arn, "maxReceiveCount": 5}
        queue = Queue(sqs, f"own-{number}", RedrivePolicy=json.dumps(policy))
        assert json.loads(queue.get()["RedrivePolicy"]) == policy
        policy["deadLetterTargetArn"] = f"{prefix}:210987654321:own-dead"
        queue("SetQueueAttributes", Attributes={"RedrivePolicy": json.dumps(policy)})
        assert json.loads(queue.get()["RedrivePolicy"]) == policy
        assert queue("ListQueueTags") == {}
    destination = arn.replace("own-dead", "own-0")
    sqs("StartMessageMoveTask", SourceArn=arn, DestinationArn=destination)
    [task] = sqs("ListMessageMoveTasks", SourceArn=arn)["Results"]
    assert (task["SourceArn"], task["DestinationArn"]) == (arn, destination)
    native(sqs, "queue-set", queue.name, attributes={"dead_letter": other.name})
    assert json.loads(queue.get()["RedrivePolicy"])["deadLetterTargetArn"] == other.arn


@rule
def the_region_decides_the_partition(sqs):
    queue = Queue(sqs, "partition")
    for region, partition in (("cn-north-1", "aws-cn"), ("us-gov-west-1", "aws-us-gov"), ("eu-west-1", "aws")):
        signed = {"Authorization": f"AWS4-HMAC-SHA256 Credential=any/20260101/{region}/sqs/aws4_request"}
        text = get(sqs, f"{queue.url}?Action=GetQueueAttributes&AttributeName.1=QueueArn", **signed)[1]
        assert f">arn:{partition}:sqs:{region}:" in text, text
        assert f">arn:{partition}:iam::" in get(sqs, "/?Action=GetCallerIdentity", **signed)[1]


@rule
def a_url_may_end_with_a_slash(sqs):
    queue = Queue(sqs, "slash")
    for name in ("slash/", "slash/inner"):
        native(sqs, "queue-create", name)
        url = sqs("GetQueueUrl", QueueName=name)["QueueUrl"]
        sqs("SendMessage", QueueUrl=url, MessageBody=name)
        assert sqs("ReceiveMessage", QueueUrl=name)["Messages"][0]["Body"] == name
    sqs("SendMessage", QueueUrl=queue.url + "/", MessageBody="member")
    sqs.form("SendMessage", "/000000000000/slash/", MessageBody="path")
    assert queue.bodies() == ["member", "path"]


@rule
def a_batch_that_a_full_queue_rejects_can_be_retried(sqs):
    queue = Queue(sqs, "full")
    native(sqs, "queue-set", queue.name, attributes={"max_messages": 1})
    entries = [{"Id": name, "MessageBody": name} for name in "ab"]
    [failed] = queue("SendMessageBatch", Entries=entries)["Failed"]
    assert (failed["Id"], failed["Code"], failed["SenderFault"]) == ("b", "RequestThrottled", False)
    refused("RequestThrottled", queue, "SendMessageBatch", Entries=entries)


@rule
def what_would_be_dropped_is_rejected(sqs):
    queue = Queue(sqs, "dropped")
    value = {"DataType": "String", "StringValue": "v"}
    refused("UnsupportedOperation", queue.send, "x", MessageAttributes={"a": {**value, "StringListValues": ["w"]}})
    fields = {"Name": "a", "Value__DataType": "String", "Value__StringValue": "v", "Value__StringListValue__1": "w"}
    fields = {"MessageAttribute__1__" + name: text for name, text in fields.items()}
    code = "AWS.SimpleQueueService.UnsupportedOperation"
    refused(code, sqs.form, "SendMessage", QueueUrl=queue.url, MessageBody="x", **fields)
    refused("SerializationException", queue.send, "x", MessageAttributes=[value])
    entry = {"Id": "a", "MessageBody": "x", "MessageAttributes": "a"}
    refused("SerializationException", queue, "SendMessageBatch", Entries=[entry])
    refused("SerializationException", queue, "SetQueueAttributes", Attributes=["DelaySeconds"])
    refused("SerializationException", sqs, "CreateQueue", QueueName="dropped-tags", tags=["a"])
    queue.send("kept", MessageAttributes={"a": {**value, "StringListValues": []}}, MessageSystemAttributes=[])
    assert queue.bodies() == ["kept"]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
