"""One producer, two workers with boto3: every task is done, and no call raises an error.

usage: day.py NAME      prints "half" when half of the tasks are done
"""

import functools
import os
import sys
import threading

import boto3
from support import TIMING

TASKS = 400 if TIMING else 200
QUEUE = "day-" + sys.argv[1]

# The older ones do not read the endpoint from the environment.
client = functools.partial(boto3.client, "sqs")
if sys.argv[1] == "old":
    client = functools.partial(client, endpoint_url=os.environ["AWS_ENDPOINT_URL_SQS"])

done = set()
lock = threading.Lock()
errors = []


def produce(url):
    sqs = client()
    for i in range(0, TASKS, 4):
        if i % 8 == 0:
            entries = [{"Id": str(k), "MessageBody": f"task {i + k}"} for k in range(4)]
            assert "Failed" not in sqs.send_message_batch(QueueUrl=url, Entries=entries)
        else:
            for k in range(4):
                sqs.send_message(QueueUrl=url, MessageBody=f"task {i + k}")


def work(url):
    sqs = client()
    while len(done) < TASKS:
        answer = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=3, WaitTimeSeconds=1)
        for message in answer.get("Messages", []):
            sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
            with lock:
                before = len(done)
                done.add(message["Body"])
                if before < TASKS // 2 <= len(done):
                    print("half", flush=True)


def guarded(function, url):
    try:
        function(url)
    except Exception as error:  # the day is lost, whatever it is
        errors.append(error)
        done.update(range(TASKS))  # ends the others


def main():
    sqs = client()
    url = sqs.create_queue(QueueName=QUEUE, Attributes={"VisibilityTimeout": "5"})["QueueUrl"]
    threads = [threading.Thread(target=guarded, args=(f, url)) for f in (produce, work, work)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    assert done == {f"task {i}" for i in range(TASKS)}
    print(f"{TASKS} tasks with boto3 {boto3.__version__}")


main()
