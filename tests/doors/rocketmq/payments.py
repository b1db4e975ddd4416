"""Transactions of RocketMQ's Python client: two that the program ends, and two that its checker ends.

usage: python3 tests/doors/rocketmq/payments.py ENDPOINTS KEY SECRET
"""

import os
import sys
import time
import traceback

from rocketmq import (
    ClientConfiguration,
    Credentials,
    FilterExpression,
    Message,
    Producer,
    SimpleConsumer,
    TransactionChecker,
    TransactionResolution,
)
from support import PATIENCE

TOPIC = "payments-python"
OPEN = {b"open, failed": TransactionResolution.ROLLBACK, b"open, paid": TransactionResolution.COMMIT}
checked, fetched = set(), []


class Checker(TransactionChecker):
    def check(self, message):
        checked.add(message.body)
        return OPEN.get(message.body, TransactionResolution.TRANSACTION_RESOLUTION_UNSPECIFIED)


def run(endpoints, key, secret):
    configuration = ClientConfiguration(endpoints, Credentials(key, secret), request_timeout=30)
    producer = Producer(configuration, (TOPIC,), checker=Checker())
    producer.startup()
    for body in (b"failed", b"paid", *OPEN):
        message, transaction = Message(), producer.begin_transaction()
        message.topic, message.body = TOPIC, body
        producer.send(message, transaction)
        if body == b"paid":
            transaction.commit()
        elif body == b"failed":
            transaction.rollback()
    consumer = SimpleConsumer(configuration, "fetched", {TOPIC: FilterExpression()}, await_duration=1)
    consumer.startup()
    end = time.time() + PATIENCE
    while not (len(fetched) >= 2 and checked >= set(OPEN)) and time.time() < end:
        fetched.extend(message.body for message in consumer.receive(16, 600))
    fetched.extend(message.body for message in consumer.receive(16, 600))
    print(f"transactions in Python: checked {sorted(checked)}, fetched {fetched}", flush=True)
    return checked >= set(OPEN) and set(fetched) == {b"paid", b"open, paid"}


if __name__ == "__main__":
    good = False
    try:
        good = run(*sys.argv[1:])
    except Exception:  # the client's threads would keep the process alive
        traceback.print_exc()
    os._exit(0 if good else 1)  # closing would wait for the long polls
