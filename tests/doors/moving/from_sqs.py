#!/usr/bin/env python3
"""The steps of docs/moving.md from a stand-in for SQS and back, while a producer keeps sending.

usage: HOLDFAST_BUILD=build tests/doors/sqs/isolate tests/doors/moving/from_sqs.py

The stand-in is moto, on loopback. First run: tests/tools/install moto boto3-forms
"""

import atexit
import contextlib
import json
import os
import socket
import subprocess
import threading
import time
import unittest
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from steps import Page, Producer

# isort: split
from jobs import Jobs, tool
from support import OPENER, PATIENCE, Gateway, enter_temporary_folder, free_address, start_cluster, until

QUEUE, DEAD = "orders.fifo", "orders-dead.fifo"
POISON, TWIN = "3:0:0:fail", "4:0:0:fail"  # These dead letters have the same dedup id.
ATTRIBUTES = {
    "colour": {"DataType": "String", "StringValue": "red"},
    "price": {"DataType": "Number.cents", "StringValue": "1250"},
    "seal": {"DataType": "Binary", "BinaryValue": "AP8="},
}
TRACE = {"AWSTraceHeader": {"DataType": "String", "StringValue": "Root=1-5759e988-bd862e3fe1be46a994272793"}}
TAGS = {"team": "shop", "cost centre": "a=1,b"}
DELAY_SECONDS = 2
PROFILES = "".join(
    f"[profile {name}]\nregion=us-east-1\naws_access_key_id=any\naws_secret_access_key=any\n" for name in ("old", "new")
)


class Broker:
    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint

    def call(self, action: str, queue: str = "", **fields: object) -> Any:
        if queue:
            fields["QueueUrl"] = self.call("GetQueueUrl", QueueName=queue)["QueueUrl"]
        headers = {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"}
        headers["Authorization"] = "AWS4-HMAC-SHA256 Credential=any/20270101/us-east-1/sqs/aws4_request, Signature=0"
        request = urllib.request.Request(self.endpoint + "/", json.dumps(fields).encode(), headers)
        with OPENER.open(request, timeout=PATIENCE) as response:
            return json.loads(response.read() or "{}")

    def send(self, body: str, queue: str = QUEUE, **fields: object) -> None:
        sent_at.setdefault(body, time.time())
        fields |= {"MessageAttributes": ATTRIBUTES, "MessageSystemAttributes": TRACE}
        self.call("SendMessage", queue, MessageBody=body, MessageGroupId=body[0], **fields)

    def receive(self, queue: str, **fields: object) -> list[Any]:
        wanted = {"MaxNumberOfMessages": 10, "WaitTimeSeconds": 1, "MessageAttributeNames": ["All"]}
        return self.call("ReceiveMessage", queue, **wanted, **fields).get("Messages", [])

    def settings(self) -> tuple[str, str, int]:
        found = self.call("GetQueueAttributes", QUEUE, AttributeNames=["All"])["Attributes"]
        return (
            found["DelaySeconds"],
            found["VisibilityTimeout"],
            int(json.loads(found["RedrivePolicy"])["maxReceiveCount"]),
        )

    def dead_letters(self) -> dict[str, dict[str, Any]]:
        """All that a consumer can read of each, by its body. They can be received again at once."""
        messages = self.receive(DEAD, AttributeNames=["All"])
        for one in messages:
            self.call("ChangeMessageVisibility", DEAD, ReceiptHandle=one["ReceiptHandle"], VisibilityTimeout=0)
        return {one["Body"]: one.pop("Attributes") | one for one in messages}

    @contextlib.contextmanager
    def consumer(self) -> Iterator[None]:
        stopping = threading.Event()

        def consume() -> None:
            while not stopping.is_set():
                for message in self.receive(QUEUE):
                    for event in "begin", "end":
                        jobs.note(event, message["Body"])
                    self.call("DeleteMessage", QUEUE, ReceiptHandle=message["ReceiptHandle"])

        thread = threading.Thread(target=consume, daemon=True)
        thread.start()
        yield
        stopping.set()
        thread.join()


jobs = Jobs(ordered=True)
sent_at: dict[str, float] = {}


def fill(old: Broker) -> Producer:
    """The old queue delays its messages, and has a backlog."""
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"}
    old.call("CreateQueue", QueueName=DEAD, Attributes=fifo)
    arn = old.call("GetQueueAttributes", DEAD, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 7})
    settings = {"RedrivePolicy": policy, "DelaySeconds": str(DELAY_SECONDS), "VisibilityTimeout": "300"}
    old.call("CreateQueue", QueueName=QUEUE, Attributes=fifo | settings, tags=TAGS)
    producer = Producer(old.send)
    producer.wait_for(30)
    return producer


def compare(page: Page, before: dict[str, Any], after: dict[str, Any]) -> None:
    differences = {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}
    assert "AWSTraceHeader" in before and differences <= page.differences(), (before, after)


def forward_dead_letters(page: Page, old: Broker, new: Broker) -> None:
    """The twin comes for a second run, because the old queue would drop it as a duplicate of the first."""
    before: dict[str, dict[str, Any]] = {}
    page.repeat()
    for body in POISON, TWIN:
        old.send(body, DEAD, MessageDeduplicationId="same")
        before |= old.dead_letters()
        page.run("forward_sqs.py old")
    after = new.dead_letters()
    assert not old.dead_letters() and after.keys() == {POISON, TWIN}, after
    for body in POISON, TWIN:
        compare(page, before[body], after[body])
    assert [after[body]["MessageDeduplicationId"] for body in (POISON, TWIN)] == ["same", before[TWIN]["MessageId"]]


def play(old: Broker, new: Broker) -> None:
    page = Page("From Amazon SQS", OLD=old.endpoint, NEW=new.endpoint)
    page.prelude += page.take("old()")
    producer = fill(old)
    page.run("queue pause")
    assert new.settings() == old.settings()
    assert [new.call("ListQueueTags", queue).get("Tags", {}) for queue in (QUEUE, DEAD)] == [TAGS, {}]
    with new.consumer():
        producer.move(new.send)
        # The old consumer is this late, so that every new message would overtake its backlog without the pause.
        producer.wait_for(30)
        with old.consumer():
            page.run("until")
        page.run("queue resume")
        forward_dead_letters(page, old, new)
        before = new.dead_letters()
        producer.move(old.send)
        page.run("forward_sqs.py new")
    after = old.dead_letters()
    assert not new.dead_letters() and after.keys() == {POISON, TWIN}, after
    for body in POISON, TWIN:
        compare(page, before[body], after[body])
    producer.stop()
    with old.consumer():
        until(lambda: not jobs.faults(producer.sent).lost, "every message", interval=0.2)
    faults = jobs.faults(producer.sent)
    early = [body for body in producer.sent if jobs.began[body] < sent_at[body] + DELAY_SECONDS - 0.01]
    print(f"{len(producer.sent)} ordered and delayed messages: {faults}, early: {early}")
    assert not any(faults) and not early and not page.blocks


def is_listening(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def main() -> None:
    assert os.environ.get("HOLDFAST_ISOLATED"), __doc__
    moto, clients = tool("moto").resolve(), tool("boto3-forms").resolve()
    enter_temporary_folder()
    atexit.register(unittest.doModuleCleanups)
    start_cluster("--nodes", "1")
    Path("aws").write_text(PROFILES)
    os.environ |= {"AWS_CONFIG_FILE": str(Path("aws").resolve()), "PATH": f"{clients}/bin:{os.environ['PATH']}"}
    stand_in = free_address()
    command = [moto / "bin/python", "-m", "moto.server", "-H", "127.0.0.1", "-p", stand_in.split(":")[1]]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as server:
        try:
            until(lambda: is_listening(stand_in), "moto starts")
            with Gateway("--encrypted-disks") as gateway:  # The old queues are encrypted, as at Amazon.
                play(Broker(f"http://{stand_in}"), Broker(f"http://{gateway.address}"))
        finally:
            server.kill()


if __name__ == "__main__":
    main()
