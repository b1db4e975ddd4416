"""Transactional messages, without RocketMQ's clients: one function per rule in README.md.

usage: as behaviour.py
"""

import json
import os
import queue
import socket
import sys
import threading
import time

import behaviour
from behaviour import BAD, NO_TOPIC, OK, TOO_LARGE, Topic, ask, holdfast, now, rule, shown_topic, stamp
from frames import Connection
from support import PATIENCE
from wire import Call, encode

COMMIT, ROLLBACK = 1, 2
INVALID_ID, CONFLICT = 40008, 40014
TRANSACTION = 4
OTHER = os.environ["OTHER_GATEWAY"]

behaviour.RULES.clear()


class Ledger(Topic):
    """A topic, and the checks that its producers get."""

    def __init__(self, name, *settings):
        super().__init__(name)
        self.title, self.checks, self.producers = name, queue.Queue(), {}
        if settings:
            holdfast("topic", "set", name, *settings)

    def connect(self, client, gateway=None, named=True):
        connection = Connection(gateway or behaviour.address)
        stream = connection.telemetry([self.name] if named else [], {"x-mq-client-id": client})
        connection.socket.settimeout(None)

        def listen():
            try:
                while True:
                    for command in connection.take(stream, "Command"):
                        if command["check"]:
                            self.checks.put({**command["check"], "client": client, "at": now()})
                    connection.read()
            except OSError:
                connection.socket.close()

        self.producers[client] = connection, threading.Thread(target=listen, daemon=True)
        self.producers[client][1].start()

    def disconnect(self, *clients):
        """Until the gateway has closed its side."""
        for client in clients or list(self.producers):
            connection, listener = self.producers.pop(client)
            connection.socket.shutdown(socket.SHUT_WR)
            listener.join()

    def check(self):
        return self.checks.get(timeout=PATIENCE)

    def prepare(self, body, client="sender", **properties):
        message = self.message(body, type=TRANSACTION, **properties)
        answer = ask("SendMessage", "SendRequest", "SendAnswer", client, messages=[message])
        assert answer["status"]["code"] == OK and answer["entries"][0]["status"]["code"] == OK, answer
        assert answer["entries"][0]["message_id"] == message["properties"]["message_id"], answer
        return answer["entries"][0]["transaction"]

    def begin_end(self, transaction, resolution, gateway=None):
        request = encode("EndRequest", {"topic": self.name, "transaction": transaction, "resolution": resolution})
        return Call(gateway or behaviour.address, "EndTransaction", request, "Answer")

    def status(self, *end):
        return self.begin_end(*end).wait()[0]["status"]

    def end(self, *end):
        return self.status(*end)["code"]

    def undecided(self):
        return [json.loads(line) for line in holdfast("topic", "undecided", self.title, "--json").splitlines()]


def number(check):
    return int(check["message"]["user"]["TRANSACTION_CHECK_TIMES"])


@rule
def a_commit_goes_to_the_groups_of_its_moment():
    t, second, third = Ledger("commits"), {"name": "second"}, {"name": "third"}
    t.settings()
    kept = t.prepare("kept", message_id="01AB", tag="a", keys=["k"], user={"x": "y"})
    dropped = t.prepare("dropped")
    assert t.bodies() == [] and t.bodies(group=second) == []
    assert (t.end(dropped, ROLLBACK), t.end(kept, COMMIT)) == (OK, OK)
    for group in (None, second):
        [message] = t.receive(group=group)
        p = message["properties"]
        assert (message["body"], message["user"]) == (b"kept", {"x": "y"}), message
        assert (p["message_id"], p["tag"], p["keys"], p["attempt"], p["sender"]) == ("01AB", "a", ["k"], 1, 0), p
    assert t.bodies(group=third) == ["kept"] and t.undecided() == []


@rule
def a_commit_without_a_group_is_held():
    t = Ledger("commit-first")
    assert t.end(t.prepare("early"), COMMIT) == OK
    assert t.bodies(wait=20) == ["early"]
    late = t.prepare("late")
    holdfast("queue", "delete", "commit-first:readers", "--force")
    assert t.end(late, COMMIT) == OK
    assert t.bodies(group={"name": "next"}, wait=20) == ["early", "late"]


@rule
def the_first_decision_counts():
    t = Ledger("decisions")
    t.settings()
    kept, dropped = t.prepare("kept"), t.prepare("dropped")
    calls = [t.begin_end(kept, COMMIT, gateway) for gateway in (OTHER, None) * 3]
    assert [call.wait()[0]["status"]["code"] for call in calls] == [OK] * 6
    assert [t.end(dropped, ROLLBACK, gateway) for gateway in (OTHER, None)] == [OK, OK]
    for transaction, resolution, outcome in ((kept, ROLLBACK, "was committed"), (dropped, COMMIT, "was rolled back")):
        status = t.status(transaction, resolution)
        assert status["code"] == INVALID_ID and outcome in status["message"], status
    assert t.bodies() == ["kept"]


@rule
def wrong_transactions_are_rejected():
    t, other = Ledger("wrong-ends"), Ledger("wrong-ends-too")
    t.settings()
    real = t.prepare("undecided")
    ordinary = t.send("ordinary")[0]["transaction"]
    for resolution in (COMMIT, ROLLBACK):
        for wrong in ("", "x", real + "0", "f" * 16 + real[16:], str(int(real[16:], 16)), ordinary):
            assert t.end(wrong, resolution) == INVALID_ID, wrong
        assert other.end(real, resolution) == INVALID_ID
    # An id whose decision is forgotten gets the same response, which must not claim an outcome.
    text = t.status(real[:16] + "7" * 16, COMMIT)["message"]
    assert "five minutes" in text and "committed" not in text and "rolled back" not in text, text
    assert (t.end(real, 0), t.end(real, 3)) == (BAD, BAD)
    other.name = {"name": "nowhere"}
    assert other.end(real, COMMIT) == other.end(real, ROLLBACK) == NO_TOPIC
    t.refused(CONFLICT, type=TRANSACTION, group="g")
    t.refused(CONFLICT, type=TRANSACTION, deliver_at=stamp(now() + 60))
    t.refused(BAD, type=TRANSACTION, check_after=stamp(3601))
    two = [t.message("a"), t.message("b", type=TRANSACTION)]
    assert ask("SendMessage", "SendRequest", "SendAnswer", messages=two)["status"]["code"] == BAD
    assert [m["id"] for m in t.undecided()] == [real] and t.bodies() == ["ordinary"]


@rule
def a_repeated_send_stores_one():
    t = Ledger("repeats")
    t.settings()
    first = t.prepare("once", message_id="01", born=stamp(1), user={"a": "1", "b": "2"})
    again = {"message_id": "01", "born": stamp(2), "user": {"b": "2", "a": "1"}}
    assert t.prepare("once", **again) == first and t.end(first, COMMIT) == OK
    assert t.prepare("once", **again) == first and t.undecided() == []
    for message_id in ("01", "x" * 128):  # two clients can draw the same id
        assert t.prepare("one", message_id=message_id) != t.prepare("another", message_id=message_id)
    assert t.bodies() == ["once"]


@rule
def the_first_check_comes_at_its_time():
    t = Ledger("first-checks")
    t.settings()
    settings = shown_topic(t.title)
    assert (settings["check_after"], settings["check_interval"], settings["check_max"]) == (6000, 30000, 15), settings
    t.connect("sender")
    t.prepare("in an hour", check_after=stamp(3600))
    began = now()
    own = t.prepare("own time", check_after=stamp(1), message_id="01CD", tag="a", keys=["k"], user={"x": "y"})
    usual = t.prepare("usual time")
    first, second = t.check(), t.check()
    assert (first["transaction"], second["transaction"]) == (own, usual)
    assert first["at"] >= began + 1 and second["at"] >= began + 6, (began, first, second)
    message, p = first["message"], first["message"]["properties"]
    assert message["user"] == {"x": "y", "TRANSACTION_CHECK_TIMES": "1", "__transactionId__": own}, message
    assert (message["topic"]["name"], message["body"]) == (t.title, b"own time"), message
    assert (p["message_id"], p["tag"], p["keys"], p["receipt"]) == ("01CD", "a", ["k"], ""), p
    assert t.bodies() == [] and t.end(own, COMMIT) == OK
    assert [m["user"] for m in t.receive()] == [{"x": "y"}]
    t.disconnect()


@rule
def checks_are_counted_and_then_an_operator_decides():
    t = Ledger("given-up", "--check-after", "0", "--check-interval", "1s", "--check-max", "3")
    t.settings()
    t.connect("sender")
    began = now()
    transaction = t.prepare("unknown")
    checks = [t.check() for _ in range(3)]
    assert [number(check) for check in checks] == [1, 2, 3] and checks[2]["at"] >= began + 2, checks
    while not shown_topic(t.title).get("parked"):
        assert now() < began + PATIENCE
        time.sleep(0.2)
    t.disconnect()
    assert t.checks.empty() and t.bodies() == [] and [m["id"] for m in t.undecided()] == [transaction]
    holdfast("topic", "commit", t.title, transaction)
    assert t.bodies() == ["unknown"]


@rule
def the_sender_is_asked_and_then_the_others():
    t = Ledger("turns", "--check-after", "0", "--check-interval", "1s", "--check-max", "100")
    for client in ("a", "sender", "b", "c"):
        t.connect(client)
    t.prepare("unknown")
    assert [t.check()["client"] for _ in range(2)] == ["sender"] * 2
    ask("NotifyClientTermination", "HeartbeatRequest", "Answer", "sender")
    others = []
    while len(others) < 3:
        client = t.check()["client"]
        assert client != "sender" or not others
        others += [client] * (client != "sender")
    assert sorted(others) == ["a", "b", "c"], others
    t.disconnect()


@rule
def producers_of_other_gateways_are_asked():
    t = Ledger("far", "--check-after", "0", "--check-interval", "1s", "--check-max", "100")
    t.connect("far", OTHER)
    t.connect("unnamed", named=False)
    transaction = t.prepare("unknown")
    assert [t.check()["client"] for _ in range(2)] == ["far"] * 2
    t.disconnect("far")
    ask("SendMessage", "SendRequest", "SendAnswer", "unnamed", messages=[t.message("ordinary")])
    while (check := t.check())["client"] == "far":
        pass
    assert check["transaction"] == transaction
    t.disconnect()


@rule
def nothing_counts_without_a_producer():
    t = Ledger("alone", "--check-after", "0", "--check-interval", "1s", "--check-max", "1")
    t.connect("sender")
    t.end(t.prepare("makes it a sender", check_after=stamp(3600)), ROLLBACK)
    t.disconnect()
    t.settings()  # a consumer is not asked
    t.prepare("waits", check_after=stamp(2))
    assert t.bodies(wait=4) == []
    assert [m["state"] for m in t.undecided()] == ["ready"]
    t.connect("restarted")
    assert number(t.check()) == 1
    t.disconnect()


@rule
def the_largest_message_is_checked_and_committed():
    t = Ledger("large-half")
    holdfast("topic", "create", "shop/large-half")
    t.name = {"space": "shop", "name": t.title}
    body, user = "x" * (4 << 20), {f"p{n}": "v" for n in range(128)}
    t.refused(TOO_LARGE, body + "x", type=TRANSACTION)
    t.connect("sender")
    transaction = t.prepare(body, user=user, check_after=stamp(0.001))
    message = t.check()["message"]
    assert message["topic"] == t.name and message["body"] == body.encode() and len(message["user"]) == 130
    assert t.end(transaction, COMMIT) == OK
    [message] = t.receive(wait=20)
    assert message["body"] == body.encode() and message["user"] == user
    t.disconnect()


if __name__ == "__main__":
    behaviour.address, behaviour.tool = sys.argv[1], os.path.abspath(sys.argv[2])
    sys.exit(behaviour.main(sys.argv[3:]))
