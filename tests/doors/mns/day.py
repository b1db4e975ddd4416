"""One producer, two workers with the maker's Python client: every task is done, and no call raises an error.

usage: day.py ENDPOINT ID SECRET      prints "half" when half of the tasks are done
"""

import json
import os
import sys
import threading
import time
import urllib.request

from mns.account import Account
from mns.mns_exception import MNSExceptionBase
from mns.queue import Message, QueueMeta
from mns.subscription import SubscriptionMeta
from mns.topic import TopicMessage, TopicMeta

TASKS = 300

done = set()
lock = threading.Lock()
errors = []


def account():
    return Account(*sys.argv[1:4])


def produce():
    queue = account().get_queue("day-python")
    for i in range(0, TASKS, 4):
        if i % 8 == 0:
            queue.batch_send_message([Message(f"task {i + k}") for k in range(4)])
        else:
            for k in range(4):
                queue.send_message(Message(f"task {i + k}", delay_seconds=k % 2))


def work():
    queue = account().get_queue("day-python")
    while len(done) < TASKS:
        try:
            message = queue.receive_message(1)
        except MNSExceptionBase as error:
            assert error.type == "MessageNotExist", error
            continue
        changed = queue.change_message_visibility(message.receipt_handle, 60)
        queue.delete_message(changed.receipt_handle)
        with lock:
            before = len(done)
            done.add(message.message_body.decode())  # the client gives bytes
            if before < TASKS // 2 <= len(done):
                print("half", flush=True)


def forget():
    """A message that is not deleted comes again, and not before its time."""
    queue = account().get_queue("day-python-forgotten")
    queue.create(QueueMeta(vis_timeout=2))
    queue.send_message(Message("forgotten"))
    first, second = queue.receive_message(30), queue.receive_message(30)
    assert time.time() * 1000 >= first.next_visible_time
    assert (second.message_id, second.dequeue_count) == (first.message_id, 2)


def guarded(function):
    try:
        function()
    except Exception as error:  # the day is lost, whatever it is
        errors.append(error)
        done.update(range(TASKS))  # ends the others


def topic_day():
    mine = account()
    mine.get_queue("day-python-news").create(QueueMeta())
    topic = mine.get_topic("day-python-topic")
    topic.create(TopicMeta())
    endpoint = "acs:mns:cn-hangzhou:1:queues/day-python-news"
    mine.get_subscription("day-python-topic", "news").subscribe(
        SubscriptionMeta(endpoint, notify_content_format="SIMPLIFIED")
    )
    topic.publish_message(TopicMessage("news for all"))
    queue = mine.get_queue("day-python-news")
    queue.set_encoding(False)
    assert queue.receive_message(5).message_body == "news for all"
    assert topic.get_attributes().topic_name == "day-python-topic"
    topic.delete()


def empty_body_in_a_batch():
    queue = account().get_queue("day-python-empty")
    queue.create(QueueMeta())
    queue.set_encoding(False)
    queue.send_message(Message("full"))
    send = {"queue": "day-python-empty", "entries": [{"body": ""}]}
    headers = {"Authorization": "Bearer " + os.environ["HOLDFAST_TOKEN"]}
    urllib.request.urlopen(urllib.request.Request(sys.argv[1] + "/v1/send", json.dumps(send).encode(), headers))
    assert [m.message_body for m in queue.batch_receive_message(16, 5)] == ["full", ""]


def main():
    meta = QueueMeta(vis_timeout=60, polling_wait_sec=30)
    account().get_queue("day-python").create(meta)
    threads = [threading.Thread(target=guarded, args=(f,)) for f in (forget, produce, work, work)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]
    assert done == {f"task {i}" for i in range(TASKS)}
    topic_day()
    empty_body_in_a_batch()
    print(f"{TASKS} tasks, and a topic")


main()
