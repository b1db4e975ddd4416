"""Heartbeats keep no message that the consumer never received. Most of these cases test the node, without a driver."""

import contextlib
import secrets
import socket

from support import PATIENCE, until
from context import case
from proxy import DROP
from wire import Frame, read_frame


class Consumer:
    """Its connections share a session and an attempt id."""

    def __init__(self, t):
        self.t, self.session, self.attempt = t, secrets.token_bytes(16), secrets.token_bytes(15) + b"\0"

    @contextlib.contextmanager
    def connect(self, op, **fields):
        """Send one request. Gives a function that reads the bodies of the next response with messages."""
        early = []  # A delivery may come before the response to the PING.

        def bodies():
            while not (messages := (early.pop(0) if early else Frame.decode(read_frame(file))).fields.get("messages")):
                pass
            return [message["body"].decode() for message in messages]

        address = self.t.cluster.direct[self.t.cluster.leader()]
        with socket.create_connection(address, PATIENCE) as connection, connection.makefile("rb") as file:
            requests = [("HELLO", {"version_low": 1, "version_high": 1})]
            requests += [(op, {"session": self.session, "attempt": self.attempt} | fields), ("PING", {})]
            for number, request in enumerate(requests, 1):
                connection.sendall(Frame(number, *request).encode())
            while (frame := Frame.decode(read_frame(file))).id != len(requests):  # the request is in line
                early.append(frame)
            yield bodies

    def subscribe(self, credit, **fields):
        return self.connect("SUBSCRIBE", queue=self.t.queue, credit=credit, **fields)

    def lose(self, *responses, **fields):
        """Returns the ids of the messages."""
        ids = []
        with self.subscribe(10, **fields) as bodies:
            for response in responses:
                ids += self.t.put(*response)
                assert bodies() == list(response)
        return ids

    def extended(self):
        return self.t.cluster.call("HEARTBEAT", session=self.session).get("extended", 0)


def revoke(t, message_id):
    t.cluster.call("MODIFY", queue=t.queue, kind=1, id=message_id, revoke=True)


@case("c")
def resuming_after_a_revocation(t):
    t.create()
    consumer = Consumer(t)
    revoke(t, consumer.lose("abc")[0])
    with consumer.subscribe(10) as bodies:
        assert bodies() == ["b", "c"]


@case("c")
def resuming_after_a_whole_response_was_revoked(t):
    t.create()
    consumer = Consumer(t)
    revoke(t, consumer.lose("a", "b")[0])
    with consumer.subscribe(10) as bodies:
        assert bodies() == ["b"]


@case("c")
def resuming_with_less_credit(t):
    t.create()
    consumer = Consumer(t)
    consumer.lose("abc", "d", "e", session=None)
    with consumer.subscribe(2, session=None) as bodies:
        assert bodies() == ["a", "b"]
        t.await_stats(leased=2, ready=3)
    assert [(m["body"], m.get("deliveries", 0)) for m in t.peek()] == [(b"c", 0), (b"d", 0), (b"e", 0)]


@case("c")
def heartbeats_drop_a_receive_that_timed_out(t):
    t.create()
    t.put("unseen")
    consumer = Consumer(t)
    t.network.once(lambda p: p.is_reply("RECEIVE"), DROP)
    client = t.driver(timeout_ms=4000)
    error = client.error("receive", queue=t.queue, max=1, wait_ms=0, session=consumer.session.hex())
    assert error["status"] == "UnknownOutcome"
    until(lambda: consumer.extended() == 0, "the end of the lease")
    t.expect_stats(ready=1, failed=0)
