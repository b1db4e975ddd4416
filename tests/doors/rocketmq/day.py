"""A day of a shop, after the samples of RocketMQ's documents: a producer, a push consumer whose listener fails now and
then, and a simple consumer that forgets to ack now and then. Prints "half" when half of the messages are sent.

usage: python3 tests/doors/rocketmq/day.py ENDPOINTS KEY SECRET
"""

import os
import random
import sys
import threading
import time
from statistics import median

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
from support import PATIENCE, TIMING

MESSAGES = 300 if TIMING else 100
TOPIC = "tage"
due, pushed, fetched, wrong = {}, {}, set(), []
late_pushed, late_fetched = [], []


def see(message, late):
    body = message.body.decode()
    ms = time.time() * 1000 - due[body]
    if ms < 0:
        wrong.append(f"{body} came {-ms} ms before its time")
    if message.delivery_attempt == 1 and message.delivery_timestamp:
        late.append(ms)
    return body


class Listener(MessageListener):
    def consume(self, message):
        body = see(message, late_pushed)
        if int(body) % 10 == 0 and message.delivery_attempt == 1:
            return ConsumeResult.FAILURE
        pushed[body] = message.delivery_attempt
        return ConsumeResult.SUCCESS


def fetch(consumer):
    try:
        while len(fetched) < MESSAGES:
            messages = consumer.receive(32, 60)
            bodies = [see(message, late_fetched) for message in messages]  # all have come before the first ack
            for message, body in zip(messages, bodies):
                if int(body) % 10 != 1 or message.delivery_attempt > 1:
                    consumer.ack(message)
                    fetched.add(body)
            for message, body in zip(messages, bodies):
                if body not in fetched:  # only these get a short lease, so no ack can be late
                    consumer.change_invisible_duration(message, 1)
    except Exception as error:  # whatever it is: a program of RocketMQ would have seen it
        wrong.append(f"the simple consumer saw {error!r}")


def send(producer):
    chance = random.Random(1)
    for i in range(MESSAGES):
        message = Message()
        message.topic, message.body, message.tag, message.keys = TOPIC, str(i).encode(), f"t{i % 3}", f"k{i}"
        due[str(i)] = time.time() * 1000
        if i % 2 == 1:
            message.delivery_timestamp = int(time.time()) + chance.randint(1, 8)  # this client knows whole seconds
            due[str(i)] = message.delivery_timestamp * 1000
        producer.send(message)
        if i == MESSAGES // 2:
            print("half", flush=True)


def main(endpoints, key="", secret=""):
    # On an idle machine, a failover must fit into the default of 3 s.
    configuration = ClientConfiguration(endpoints, Credentials(key, secret), request_timeout=3 if TIMING else 30)
    push = PushConsumer(configuration, "pushed", Listener(), {TOPIC: FilterExpression()})
    push.startup()
    simple = SimpleConsumer(configuration, "fetched", {TOPIC: FilterExpression()})
    simple.startup()
    producer = Producer(configuration, (TOPIC,))
    producer.startup()
    threading.Thread(target=fetch, args=(simple,), daemon=True).start()
    send(producer)
    end = time.time() + PATIENCE
    while not wrong and (len(pushed) < MESSAGES or len(fetched) < MESSAGES):
        if time.time() > end:
            wrong.append(f"of {MESSAGES} messages {len(pushed)} were pushed and {len(fetched)} fetched")
        time.sleep(0.05)
    wrong.extend(f"{i} did not get its retry" for i in range(0, MESSAGES, 10) if not wrong and pushed[str(i)] < 2)
    if wrong:
        print(wrong[0], file=sys.stderr, flush=True)
        os._exit(1)
    print(
        f"{MESSAGES} messages came to both groups, none early; median lateness "
        f"{median(late_pushed):.0f} ms pushed, {median(late_fetched):.0f} ms fetched",
        flush=True,
    )
    os._exit(0)  # closing would wait for the long polls


if __name__ == "__main__":
    main(*sys.argv[1:])
