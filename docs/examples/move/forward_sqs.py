"""Move all messages of an SQS queue to a queue at another endpoint, and end when the first one is empty.

docs/moving.md says when to run it. It needs boto3. Each side takes its credentials from a profile of the AWS CLI.
For a FIFO queue, it records the dedup ids that it has used in a file of the current folder.

usage: python3 forward_sqs.py FROM_PROFILE FROM_QUEUE_URL TO_PROFILE TO_QUEUE_URL
"""

import sqlite3
import sys
from typing import Any
from urllib.parse import urlsplit

import boto3  # type: ignore[import-not-found]

COUNTS = [f"ApproximateNumberOfMessages{state}" for state in ("", "NotVisible", "Delayed")]
JOURNAL = "forward_sqs.db"


def client_for(profile: str, queue_url: str) -> Any:
    parts = urlsplit(queue_url)
    return boto3.Session(profile_name=profile).client("sqs", endpoint_url=f"{parts.scheme}://{parts.netloc}")


def dedup_id_of(message: dict[str, Any], journal: sqlite3.Connection) -> str:
    """Its own dedup id, unless another forwarded message had that: the target could then drop it as a duplicate.

    A message gets the same id each time, so a FIFO queue drops a repeat after a crash.
    """
    message_id: str = message["MessageId"]
    dedup_id: str = message["Attributes"].get("MessageDeduplicationId", message_id)
    with journal:
        journal.execute("CREATE TABLE IF NOT EXISTS owners (dedup_id TEXT PRIMARY KEY, message_id TEXT)")
        journal.execute("INSERT OR IGNORE INTO owners VALUES (?, ?)", (dedup_id, message_id))
    [owner] = journal.execute("SELECT message_id FROM owners WHERE dedup_id = ?", (dedup_id,)).fetchone()
    return dedup_id if owner == message_id else message_id


def copy_of(message: dict[str, Any], journal: sqlite3.Connection | None) -> dict[str, Any]:
    """The arguments of the send. There is a journal if the target is a FIFO queue."""
    copy = {"MessageBody": message["Body"], "MessageAttributes": message.get("MessageAttributes", {})}
    if group := message["Attributes"].get("MessageGroupId"):
        copy["MessageGroupId"] = group
    if trace := message["Attributes"].get("AWSTraceHeader"):
        copy["MessageSystemAttributes"] = {"AWSTraceHeader": {"DataType": "String", "StringValue": trace}}
    return copy | ({"MessageDeduplicationId": dedup_id_of(message, journal)} if journal else {"DelaySeconds": 0})


def forward(from_profile: str, from_url: str, to_profile: str, to_url: str) -> int:
    source, target = client_for(from_profile, from_url), client_for(to_profile, to_url)
    journal = sqlite3.connect(JOURNAL) if to_url.endswith(".fifo") else None
    forwarded = 0
    while True:
        messages = source.receive_message(
            QueueUrl=from_url,
            MaxNumberOfMessages=10,
            WaitTimeSeconds=2,
            VisibilityTimeout=60,
            AttributeNames=["All"],
            MessageAttributeNames=["All"],
        ).get("Messages", [])
        for message in messages:
            # An error ends the program before the delete, so the message stays where it is.
            target.send_message(QueueUrl=to_url, **copy_of(message, journal))
            source.delete_message(QueueUrl=from_url, ReceiptHandle=message["ReceiptHandle"])
            forwarded += 1
        if not messages:
            counts = source.get_queue_attributes(QueueUrl=from_url, AttributeNames=COUNTS)["Attributes"]
            if not any(int(counts[name]) for name in COUNTS):
                return forwarded


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    print(f"forwarded {forward(*sys.argv[1:])} messages")
