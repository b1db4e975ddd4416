#!/usr/bin/env python3
"""Scheduled and held messages on the way from a release without timers of topics to level 4.

usage: HOLDFAST_BUILD=build HOLDFAST_RELEASE=0.2.0 tests/doors/rocketmq/upgrade.py
    after tests/upgrade/released.sh
"""

import os
import tempfile
from pathlib import Path

from processes import BUILD, Servers
from remoting_rules import Consumer, bodies
from support import Gateway, free_address

# isort: split
import behaviour
import remoting
from behaviour import NO_MESSAGE, NOT_THERE, OK, Topic, ask, holdfast, now, shown, shown_topic, stamp
from frames import Connection, framed

RELEASED = BUILD / "released" / os.environ["HOLDFAST_RELEASE"]


def schedule(t, step):
    """Two messages, alone and among others. Their recall handles."""
    later = {"deliver_at": stamp(now() + 3600), "type": 3}
    messages = [t.message("now " + step), t.message("kept " + step, **later)]
    batch = ask("SendMessage", "SendRequest", "SendAnswer", messages=messages)
    assert batch["status"]["code"] == OK, batch
    [alone] = Connection(behaviour.address).call("Send", {"messages": [t.message("recalled " + step, **later)]})
    assert alone["status"]["code"] == OK, alone
    return batch["entries"][1]["recall"], alone["entries"][0]["recall"]


def below_level_4(t):
    """Scheduled sends that go together work, and transactions name what is missing."""
    before, c = shown(t.name["name"] + ":readers")["scheduled"], Connection(behaviour.address)
    sends = [{"messages": [t.message(f"{before} {n}", deliver_at=stamp(now() + 3600))]} for n in range(20)]
    streams = [c.begin("SendMessage", framed("SendRequest", send)) for send in sends]
    answers = [c.answer(stream, "SendAnswer")[0] for stream in streams]
    assert shown(t.name["name"] + ":readers")["scheduled"] == before + 20, answers
    assert t.recall(answers[0]["entries"][0]["recall"]) == OK
    for answer in (
        ask("SendMessage", "SendRequest", "SendAnswer", messages=[t.message("half", type=4)]),
        ask("EndTransaction", "EndRequest", "Answer", topic=t.name, transaction="1" * 32, resolution=1),
    ):
        assert answer["status"]["code"] == NOT_THERE and "level 4" in answer["status"]["message"], answer


def remoting_keeps_order(name):
    """On a new topic, whether or not the cluster has partitions."""
    address = free_address()
    with Gateway("--remoting-listen", address, "--auto-create-topics", program=BUILD / "holdfast-gateway"):
        connections = [remoting.Connection(address) for _ in range(2)]
        for body in b"1", b"2", b"3":
            assert connections[0].produce(name, body, e=3).code == 0
        first, second = (Consumer(connection, name, orderly=True) for connection in connections)
        assert bodies(first.take(2) + second.pull()) == ["1", "2"]
        first.update(first.offset)
        assert bodies(second.take(1)) == ["3"]
        second.update(second.offset)


def main(folder):
    programs = Path(folder)
    for name in ("holdfastd", "holdfast"):
        (programs / name).symlink_to(RELEASED / name)
    behaviour.tool = BUILD / "holdfast"
    with Servers(folder, "--nodes", "1", "--build", programs) as cluster:
        behaviour.address = cluster.address(0)
        cluster.replace_gateway(0, RELEASED)
        grouped, held, other = Topic("grouped"), Topic("held"), Topic("other")
        grouped.settings()
        other.settings()
        handles = {}

        def step(name):
            handles[name] = {t: schedule(t, name) for t in (grouped, held)}

        step("old gateway")
        cluster.replace_gateway(0)
        step("old node")
        remoting_keeps_order("old")
        below_level_4(other)
        cluster("term", "1")
        (programs / "holdfastd").unlink()
        (programs / "holdfastd").symlink_to(BUILD / "holdfastd")
        cluster("start")
        step("level 3")
        remoting_keeps_order("new")
        below_level_4(other)
        holdfast("cluster", "upgrade")
        step("level 4")

        for t, queue in ((grouped, "grouped:readers"), (held, "held:.held")):
            topic = t.name["name"]
            assert (shown(queue)["scheduled"], shown_topic(topic)["scheduled"]) == (6, 2)
            assert t.recall(handles["old node"][t][1]) == OK  # `held` has no group yet
            assert t.bodies(wait=20) == ["now " + name for name in handles]
            for name, of in handles.items():
                assert t.recall(of[t][1]) == (NO_MESSAGE if name == "old node" else OK), name
                where = [topic, "--topic"] if name == "level 4" else [topic + ":readers"]
                holdfast("schedule", "fire", *where, "--key", of[t][0])
                assert t.bodies(wait=20) == ["kept " + name]
            assert shown(topic + ":readers")["scheduled"] == 0 and not shown_topic(topic).get("scheduled")
    print("rocketmq: scheduled and held messages survive the upgrade")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        main(work)
