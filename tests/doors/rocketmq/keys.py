"""Signed calls: the right key gets in, any other one does not, and the rights of docs/rocketmq.md are enough.

usage: python3 tests/doors/rocketmq/keys.py HOST:PORT KEY SECRET KEY_SECRET_FILE
    a gateway that checks signatures; `holdfast` is in PATH, and may make users
"""

import hashlib
import hmac
import re
import subprocess
import sys
from time import gmtime, strftime

from frames import Connection
from wire import Call, encode

OK, NO_TOPIC, UNAUTHORIZED, FORBIDDEN = 20000, 40402, 40100, 40300


def code(address, headers):
    call = Call(address, "QueryRoute", encode("RouteRequest", {"topic": {"name": "nowhere"}}), "RouteAnswer", headers)
    return call.wait()[0]["status"]["code"]


def signed(key, secret, time=None, text=str):
    time = time or strftime("%Y%m%dT%H%M%SZ", gmtime())
    signature = text(hmac.new(secret.encode(), time.encode(), hashlib.sha1).hexdigest())
    return {
        "x-mq-date-time": time,
        "authorization": f"MQv2-HMAC-SHA1 Credential={key}, SignedHeaders=x-mq-date-time, Signature={signature}",
    }


def shell(commands):
    return subprocess.run(["sh", "-ec", commands], check=True, stdout=subprocess.PIPE, text=True).stdout


def send_is_enough_for_transactions(address, keys):
    """`shop` has only `send` on the topic. `mailer` has not, names it all the same, and is shown no message."""
    topic = {"name": "orders"}
    shell("holdfast topic set orders --check-after 0 --check-interval 1s")
    streams = {}
    for user in ("mailer", "shop"):
        connection = Connection(address)
        streams[user] = connection, connection.telemetry([topic], {**signed(*keys[user]), "x-mq-client-id": user})

    def checks(user):
        connection, stream = streams[user]
        connection.ping()
        return [command["check"] for command in connection.take(stream, "Command") if command["check"]]

    def call(user, name, kinds, **values):  # in the name of the other one, which gains nothing by it
        headers = {**signed(*keys[user]), "x-mq-client-id": "mailer"}
        return Call(address, name, encode(kinds[0], values), kinds[1], headers).wait()[0]

    message = {"topic": topic, "body": b"secret", "properties": {"type": 4}}
    [sent] = call("shop", "SendMessage", ("SendRequest", "SendAnswer"), messages=[message])["entries"]
    seen = []
    while len(seen) < 2:
        seen += checks("shop")
        if len(seen) < 2:
            streams["shop"][0].read()
    assert seen[0]["transaction"] == sent["transaction"] and checks("mailer") == []
    for user, wanted in (("mailer", FORBIDDEN), ("shop", OK)):
        end = {"topic": topic, "transaction": sent["transaction"], "resolution": 1}
        assert call(user, "EndTransaction", ("EndRequest", "Answer"), **end)["status"]["code"] == wanted
    assert "secret" in shell("holdfast peek orders:mail")


def the_rights_of_the_page_are_enough(address, key_secret_file):
    """A producer comes first, then the group."""
    shell("holdfast topic create orders; for u in shop mailer; do holdfast user create $u --no-password; done")
    shell("\n".join(re.findall(r"^holdfast user grant .*", open("docs/rocketmq.md").read(), re.M)))
    keys = {
        user: re.findall(r"='?([^'\s]+)", shell(f"holdfast user key {user} one --key-secret-file {key_secret_file}"))
        for user in ("shop", "mailer")
    }

    def call(user, verb, **values):
        request = encode(verb + "Request", values)
        answers = Call(address, verb + "Message", request, verb + "Answer", signed(*keys[user])).wait()
        assert answers[0]["status"]["code"] == OK, answers
        return answers

    topic, group = {"name": "orders"}, {"name": "mail"}
    call("shop", "Send", messages=[{"topic": topic, "body": b"first", "properties": {"encoding": 1}}])
    times = {"invisible": {"seconds": 30}, "wait": {"seconds": 20}}
    got = call("mailer", "Receive", group=group, queue={"topic": topic}, max=1, **times)[1]["message"]
    assert got["body"] == b"first", got
    assert got["body"].decode() in shell("holdfast peek orders:mail --state leased")
    call("mailer", "Ack", group=group, topic=topic, entries=[{"receipt": got["properties"]["receipt"]}])
    # Now that the group is there, less will do.
    for user, right in (("shop", "send"), ("mailer", "receive")):
        shell(f"holdfast user grant {user} orders {right}")
    shell("holdfast user grant mailer orders:mail receive; holdfast user revoke mailer dlq:mail")
    subscription = {"group": group, "entries": [{"topic": topic}]}
    settings = encode("Command", {"settings": {"client": 3, "subscription": subscription}})
    [answer] = Call(address, "Telemetry", settings, "Command", signed(*keys["mailer"])).wait()
    assert answer["status"]["code"] == OK, answer
    call("shop", "Send", messages=[{"topic": topic, "body": b"second", "properties": {"encoding": 1}}])
    assert call("mailer", "Receive", group=group, queue={"topic": topic}, **times)[1]["message"]["body"] == b"second"
    send_is_enough_for_transactions(address, keys)
    # A producer that only feeds other queues need not be able to hold messages for a group.
    shell("holdfast topic create feed; holdfast queue create fed; holdfast topic subscribe feed fed")
    shell("holdfast user grant shop feed send")
    call("shop", "Send", messages=[{"topic": {"name": "feed"}, "body": b"third"}])
    assert "third" in shell("holdfast peek fed")
    half = {"topic": {"name": "feed"}, "body": b"fourth", "properties": {"type": 4}}
    [sent] = call("shop", "Send", messages=[half])[0]["entries"]
    end = encode("EndRequest", {"topic": half["topic"], "transaction": sent["transaction"], "resolution": 1})
    assert Call(address, "EndTransaction", end, "Answer", signed(*keys["shop"])).wait()[0]["status"]["code"] == OK
    assert "fourth" in shell("holdfast peek fed")


def main(address, key, secret, key_secret_file):
    the_rights_of_the_page_are_enough(address, key_secret_file)
    # Who gets in learns that there is no such topic.
    assert code(address, signed(key, secret)) == NO_TOPIC
    assert code(address, signed(key, secret, text=str.upper)) == NO_TOPIC
    for scope in ("//Rocketmq", "/cn-hangzhou/Rocketmq"):  # as the client for Go writes it
        assert code(address, signed(key + scope, secret)) == NO_TOPIC
    assert code(address, signed(key, secret + "x")) == UNAUTHORIZED
    assert code(address, signed("nobody@day", secret)) == UNAUTHORIZED
    assert code(address, {**signed(key, secret), "x-mq-date-time": "another"}) == UNAUTHORIZED
    assert code(address, {"authorization": "MQv2-HMAC-SHA1 Credential=" + key}) == UNAUTHORIZED
    print("rocketmq clients: a call gets in with its own signature only")


if __name__ == "__main__":
    main(*sys.argv[1:])
