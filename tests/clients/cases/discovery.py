"""Finding the leader."""

from support import until
from context import case
from driver import message
from proxy import CHANGED, DROP


@case()
def only_a_follower_is_named(t):
    t.create()
    t.driver(t.cluster.followers()[:1]).do("send", queue=t.queue, message=message("x"))
    assert t.bodies() == ["x"]


@case()
def the_named_node_is_gone_later(t):
    t.create()
    leader = t.cluster.leader()
    client = t.driver([leader])
    client.do("send", queue=t.queue, message=message("a"))
    until(lambda: any(p.is_reply("NODE_STATUS") for p in list(t.network.passed)), "the client to ask for the members")
    client.do("stats", queue=t.queue)
    t.cluster.kill(leader)
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]


@case()
def a_named_node_never_answers(t):
    t.create()
    silent = t.cluster.followers()[0]
    t.cluster.freeze(silent)
    t.driver([silent, *(node for node in t.cluster.nodes if node != silent)]).do("stats", queue=t.queue)


@case()
def an_old_leader_still_claims_to_lead(t):
    """It is cut off from the others: it answers for itself, but no request completes."""
    t.create()
    old = t.cluster.leader()
    client = t.driver()
    client.do("send", queue=t.queue, message=message("a"))
    claim = {"term": t.cluster.status(old)["term"], "leader_id": old, "leader": t.cluster.addresses[old]}

    def pretend(passing):
        if passing.link.node != old:
            return None
        if passing.is_reply("HELLO") or passing.is_reply("NODE_STATUS"):
            passing.frame.fields |= claim | ({"node_state": "leader"} if passing.is_reply("NODE_STATUS") else {})
            passing.frame.stamp = [claim["term"], *passing.frame.stamp[1:]]
            return CHANGED
        return None if passing.request.op in ("HELLO", "NODE_STATUS") else DROP

    t.network.add(pretend)
    t.cluster.hand_over()
    client.do("send", queue=t.queue, message=message("b"))
    assert t.bodies() == ["a", "b"]


@case()
def no_majority(t):
    t.create()
    survivor = t.cluster.followers()[0]
    for node in set(t.cluster.nodes) - {survivor}:
        t.cluster.kill(node)
    client = t.driver(timeout_ms=2000)
    assert client.error("send", queue=t.queue, message=message("x"))["status"] == "NoLeader"
    t.cluster.heal()
    assert t.bodies() == []


@case()
def search_waits_for_a_new_term(t):
    """With `after_term`, a node answers as soon as there is a leader. Polling would find it later."""
    t.create()
    client = t.driver()
    client.do("stats", queue=t.queue)
    # Without a majority, no election can end before the client searches.
    for node in t.cluster.leader(), t.cluster.followers()[0]:
        t.cluster.kill(node)
    send = client.start("send", queue=t.queue, message=message("x"))
    until(
        lambda: any(request.fields.get("after_term") for request in t.network.requests("NODE_STATUS")),
        "the client to wait for a new term",
    )
    t.cluster.heal()
    client.result(send)
    assert t.bodies() == ["x"]
