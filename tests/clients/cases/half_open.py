"""The leader still believes in a connection that its client has replaced. These cases test the node, without a driver."""

import secrets
import socket

from support import PATIENCE
from context import case
from wire import OK, Frame, read_frame


class Connection:
    def __init__(self, t):
        self.socket = socket.create_connection(t.cluster.direct[t.cluster.leader()], PATIENCE)
        self.file, self.last_id, self.unread = self.socket.makefile("rb"), 0, []
        self.reply(self.send(("HELLO", {"version_low": 1, "version_high": 1})))

    def send(self, *requests):
        """Write the requests at once, and return the id of the first."""
        first, self.last_id = self.last_id + 1, self.last_id + len(requests)
        self.socket.sendall(b"".join(Frame(n, *request).encode() for n, request in enumerate(requests, first)))
        return first

    def start(self, request):
        """Return when the node has read the request."""
        number = self.send(request, ("PING", {}))
        self.reply(number + 1)
        return number

    def reply(self, number):
        """The next reply to a request, other than the empty one with which a subscription begins."""
        while True:
            for frame in self.unread:
                if frame.id == number and (frame.fields.get("messages") or not frame.fields.get("more")):
                    self.unread.remove(frame)
                    return frame
            self.unread.append(Frame.decode(read_frame(self.file)))

    def bodies(self, number):
        return [message["body"].decode() for message in self.reply(number).fields.get("messages", [])]


def queue_on_one_node(t):
    """An election would end the requests that these cases keep open."""
    t.use_own_cluster(size=1)
    t.cluster.heal()
    return t.create()


def new_stream(t):
    """Returns a function that gives the SUBSCRIBE for the stream's first attempt."""
    fields = {"queue": queue_on_one_node(t), "attempt": secrets.token_bytes(16)}
    return lambda credit: ("SUBSCRIBE", fields | {"credit": credit})


@case("c")
def replaced_stream_ends_and_leaves_the_jobs_of_its_successor(t):
    subscribe, old, new = new_stream(t), Connection(t), Connection(t)
    replaced = old.start(subscribe(2))
    t.put("lost")
    assert old.bodies(replaced) == ["lost"]
    current = new.start(subscribe(3))
    assert new.bodies(current) == ["lost"]
    t.put("a", "b")
    assert old.reply(replaced).status == "Unavailable"
    assert new.bodies(current) == ["a", "b"]
    new.reply(new.send(("UNSUBSCRIBE", {"subscription": current})))
    t.expect_stats(leased=3, received=3)


@case("c")
def delayed_subscribe_replaces_a_stream_only_if_it_is_repeated(t):
    subscribe, old, new = new_stream(t), Connection(t), Connection(t)
    current = new.start(subscribe(2))
    t.put("a", "b")
    assert new.bodies(current) == ["a", "b"]
    assert old.reply(old.start(subscribe(1))).status == "Unavailable"
    t.expect_stats(leased=2)
    assert old.bodies(old.start(subscribe(2))) == ["a", "b"]
    assert new.reply(current).status == "Unavailable"


@case("c")
def delayed_subscribe_leaves_the_jobs_of_a_stream_that_has_ended(t):
    subscribe, old, new = new_stream(t), Connection(t), Connection(t)
    current = new.start(subscribe(2))
    t.put("a", "b")
    assert new.bodies(current) == ["a", "b"]
    new.reply(new.send(("UNSUBSCRIBE", {"subscription": current})))
    status = old.reply(old.start(subscribe(1))).status
    t.expect_stats(leased=2)
    assert status == "Unavailable"
    assert old.bodies(old.start(subscribe(2))) == ["a", "b"]


@case("c")
def replaced_receive_takes_no_message(t):
    receive = "RECEIVE", {"queues": [queue_on_one_node(t)], "wait": 20_000, "attempt": secrets.token_bytes(16)}
    old, new = Connection(t), Connection(t)
    replaced, current = old.start(receive), new.start(receive)
    t.put("x")
    assert old.bodies(replaced) == [] and new.bodies(current) == ["x"]


@case("c")
def unsubscribe_releases_the_lost_deliveries_that_were_not_repeated(t):
    subscribe, old, new = new_stream(t), Connection(t), Connection(t)
    replaced = old.start(subscribe(3))
    for body in "abc":
        t.put(body)
        assert old.bodies(replaced) == [body]
    current, repeated = new.send(subscribe(3), ("UNSUBSCRIBE", {"subscription": new.last_id + 1})), 0
    while (reply := new.reply(current)).fields.get("more"):
        repeated += 1
    assert reply.status == OK
    t.expect_stats(leased=repeated, ready=3 - repeated, failed=0)
