"""One address is enough: a client that cannot reach the leader asks a follower to relay."""

import itertools

from cases.login import PASSWORD, node_with_logins, rejected
from cluster import Cluster
from context import case
from driver import body_of, message
from proxy import CUT, DROP
from support import until


def reach_only(t, node, verdict=CUT):
    t.network.add(lambda passing: verdict if passing.link.port != node else None)


def send(t, client, body):
    """Returns the connection on which the send was confirmed."""
    client.do("send", queue=t.queue, message=message(body))
    return next(passing.link for passing in t.network.passed[::-1] if passing.is_reply("SEND"))


@case("direct")
def relay_until_the_leader_is_reachable(t):
    t.create()
    near, far = t.cluster.followers()
    reach_only(t, near, DROP)
    client = t.driver([near])
    send(t, client, "a")
    client.start("work", queue=t.queue, concurrency=2)
    first = client.begun()
    t.cluster.lead(far)
    send(t, client, "b")
    second = client.begun()
    t.network.faults.clear()
    numbers = itertools.count()
    until(lambda: not send(t, client, str(next(numbers))).relay, "a direct connection", interval=0.2)
    assert t.bodies() == [str(number) for number in range(next(numbers))]
    for received in first, second:
        client.finish(received)
    t.await_stats(acked_total=2)
    assert (body_of(first), body_of(second)) == ("a", "b")


@case("direct")
def a_balancer_that_never_picks_the_leader(t):
    t.create()
    turns = itertools.count()

    def pick():
        running = [node for node in t.cluster.followers() if node in t.cluster.processes]
        return t.cluster.direct[running[next(turns) % len(running)]]

    t.network.routes[1] = pick
    reach_only(t, 1)
    client = t.driver([1])
    send(t, client, "a")
    t.cluster.kill(t.cluster.leader())
    send(t, client, "b")
    assert t.bodies() == ["a", "b"]


def misroute_the_leader(t):
    """Its address leads to the leader of another cluster, which has the same queue."""
    other = Cluster(t.folder / "other", size=1)
    t.own_clusters.append(other)
    other.heal()
    other.call("QUEUE_CREATE", queue=t.queue)
    t.network.routes[t.cluster.leader()] = lambda: other.direct[1]


@case("direct")
def the_leaders_address_leads_to_another_cluster(t):
    t.use_own_cluster()  # Its term is as low as the other's.
    t.cluster.heal()
    t.create()
    misroute_the_leader(t)
    send(t, t.driver(t.cluster.followers()[:1]), "x")
    assert t.bodies() == ["x"]


@case("direct")
def login_through_a_relay(t):
    node_with_logins(t, 3)
    near, applied = t.cluster.followers()[0], t.cluster.call("NODE_STATUS")["applied"]
    until(lambda: t.cluster.status(near)["applied"] >= applied, "the user on the follower")
    reach_only(t, near)
    assert rejected(t, t.driver([near], USER="ann", PASSWORD="wrong"))["status"] == "AuthFailed"
    client = t.driver([near], USER="ann", PASSWORD=PASSWORD)
    send(t, client, "x")
    assert client.error("send", queue="other", message=message("x"))["status"] == "AccessDenied"
