"""Signed calls: the right key gets in, any other one does not.

usage: python3 tests/rocketmq/keys.py HOST:PORT KEY SECRET      a gateway that checks signatures
"""

import hashlib
import hmac
import sys

from wire import Call, encode

NO_TOPIC, UNAUTHORIZED = 40402, 40100


def code(address, headers):
    call = Call(address, "QueryRoute", encode("RouteRequest", {"topic": {"name": "nowhere"}}), "RouteAnswer", headers)
    return call.wait()[0]["status"]["code"]


def signed(key, secret, time="20261224T120000Z", text=str):
    signature = text(hmac.new(secret.encode(), time.encode(), hashlib.sha1).hexdigest())
    return {
        "x-mq-date-time": time,
        "authorization": f"MQv2-HMAC-SHA1 Credential={key}, SignedHeaders=x-mq-date-time, Signature={signature}",
    }


def main(address, key, secret):
    # Who gets in learns that there is no such topic.
    assert code(address, signed(key, secret)) == NO_TOPIC
    assert code(address, signed(key, secret, text=str.upper)) == NO_TOPIC
    assert code(address, signed(key, secret + "x")) == UNAUTHORIZED
    assert code(address, signed("nobody@day", secret)) == UNAUTHORIZED
    assert code(address, {**signed(key, secret), "x-mq-date-time": "another"}) == UNAUTHORIZED
    assert code(address, {"authorization": "MQv2-HMAC-SHA1 Credential=" + key}) == UNAUTHORIZED
    print("rocketmq clients: a call gets in with its own signature only")


if __name__ == "__main__":
    main(*sys.argv[1:])
