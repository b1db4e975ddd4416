"""The maker's Python client raises an error for every message that a full queue rejects, also within a batch.

usage: rejections.py ENDPOINT ID SECRET      the queue "full" exists and takes one message
"""

import sys
import unittest

from mns.account import Account
from mns.mns_exception import MNSServerException
from mns.queue import Message
from mns.subscription import SubscriptionMeta
from mns.topic import TopicMessage, TopicMeta

account = Account(*sys.argv[1:4])
queue, topic = account.get_queue("full"), account.get_topic("full-topic")
topic.create(TopicMeta())
topic.get_subscription("full").subscribe(SubscriptionMeta("acs:mns:0:0:queues/full"))

for send, message in (
    (queue.batch_send_message, [Message("stored"), Message("rejected")]),
    (queue.batch_send_message, [Message("rejected"), Message("rejected")]),
    (queue.send_message, Message("rejected")),
    (topic.publish_message, TopicMessage("rejected")),
):
    with unittest.TestCase().assertRaisesRegex(MNSServerException, "QpsLimitExceeded"):
        send(message)
