"""A push consumer and a simple consumer of RocketMQ's Python client with an SQL filter.

usage: python3 tests/doors/rocketmq/filters.py ENDPOINTS KEY SECRET
"""

import os
import sys
import time
import traceback

from rocketmq import (
    ClientConfiguration,
    ConsumeResult,
    Credentials,
    FilterExpression,
    Message,
    MessageListener,
    Producer,
    PushConsumer,
    SimpleConsumer,
)
from rocketmq.grpc_protocol import FilterType
from support import PATIENCE

TOPIC = "sql-python"
WANTED = {4, 6, 8, 10}
pushed, fetched = set(), set()


class Listener(MessageListener):
    def consume(self, message):
        pushed.add(int(message.body))
        return ConsumeResult.SUCCESS


def run(endpoints, key, secret):
    configuration = ClientConfiguration(endpoints, Credentials(key, secret), request_timeout=30)
    subscription = {TOPIC: FilterExpression("region = 'eu' AND price BETWEEN 3 AND 10", FilterType.SQL)}
    PushConsumer(configuration, "pushed", Listener(), subscription).startup()
    simple = SimpleConsumer(configuration, "fetched", subscription, await_duration=1)
    simple.startup()
    producer = Producer(configuration, (TOPIC,))
    producer.startup()
    for price in range(1, 11):
        message = Message()
        message.topic, message.body = TOPIC, str(price).encode()
        message.add_property("region", "us" if price % 2 else "eu")
        message.add_property("price", str(price))
        producer.send(message)
    end = time.time() + PATIENCE
    while not (pushed >= WANTED and fetched >= WANTED) and time.time() < end:
        for message in simple.receive(16, 60):
            fetched.add(int(message.body))
            simple.ack(message)
    print(f"SQL filters in Python: pushed {sorted(pushed)}, fetched {sorted(fetched)}", flush=True)


if __name__ == "__main__":
    try:
        run(*sys.argv[1:])
    except Exception:  # the client's threads would keep the process alive
        traceback.print_exc()
    os._exit(0 if pushed == fetched == WANTED else 1)  # closing would wait for the long polls
