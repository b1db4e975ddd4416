"""What programs of RocketMQ 5 see, asked without its clients: one function per rule in README.md.

usage: python3 tests/doors/rocketmq/behaviour.py HOST:PORT HOLDFAST [NAME...]
    the gRPC port of a gateway, and the tool with its cluster in HOLDFAST_CLUSTER; only these functions
    OTHER_GATEWAY is the gRPC port of a second gateway that rejects unknown groups; GATEWAY_LOG is the first one's log
"""

import hmac
import json
import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
import time
import traceback
import urllib.request

from frames import DATA, END_STREAM, PING, Connection, framed
from support import PATIENCE, TIMING, until
from wire import Call, encode

OK, MANY, BAD = 20000, 30000, 40000
TOPIC, GROUP, TAG, MESSAGE_GROUP, ID = 40002, 40003, 40004, 40006, 40009
FILTER, INVISIBLE, TIME, RECEIPT = 40010, 40011, 40012, 40013
TOO_LARGE, TOO_MANY = 41301, 42900
NO_MESSAGE, NO_TOPIC, NO_BODY, TOO_MANY_PROPERTIES, NOT_THERE = 40401, 40402, 41302, 43101, 50100
NO_GROUP = 40403
SQL = 2
PRODUCER, PUSH, SIMPLE = 1, 2, 3

address, tool = "", ""
RULES = {}


def rule(function):
    RULES[function.__name__] = function
    return function


def holdfast(*args):
    return subprocess.run([tool, *args], check=True, capture_output=True, text=True).stdout


def begin(name, request, answer, values, client="a-client", **more):
    return Call(address, name, encode(request, values), answer, {"x-mq-client-id": client}, **more)


def ask(name, request, answer, who="a-client", **values):
    call = begin(name, request, answer, values, who)
    messages = call.wait()
    assert call.status == 0, (name, call.status)
    return messages[0]


def stamp(seconds):
    return {"seconds": int(seconds), "nanos": int(seconds * 1000) % 1000 * 1000000}


def now():
    return time.time()


def logged(*words):
    """The lines of the gateway's log that have all these words."""
    with open(os.environ["GATEWAY_LOG"]) as log:
        return [line for line in log if all(word in line for word in words)]


def shown(queue):
    return json.loads(holdfast("queue", "show", queue, "--json"))


def shown_topic(topic):
    return json.loads(holdfast("topic", "show", topic, "--json"))


def until_waiting(count):
    """Until the leader holds that many receives. A node's HTTP port is two above its clients'."""
    end = now() + PATIENCE
    waiting = 0
    while waiting < count:
        assert now() < end, f"{waiting} receives wait, not {count}"
        waiting = 0
        for node in os.environ["HOLDFAST_CLUSTER"].split(","):
            host, port = node.rsplit(":", 1)
            with urllib.request.urlopen(f"http://{host}:{int(port) + 2}/metrics", timeout=PATIENCE) as answer:
                waiting += int(re.search(r"^holdfast_waiters (\d+)", answer.read().decode(), re.MULTILINE)[1])


class Topic:
    """A topic of its own for each rule, with one group."""

    def __init__(self, name, group="readers"):
        self.name = {"name": name.replace("_", "-")}
        self.group = {"name": group}
        holdfast("topic", "create", self.name["name"])

    def hold(self):
        """Leave the topic as a gateway did below cluster level 8, before its first group came."""
        holdfast("queue", "create", self.name["name"] + ":.held", "retention=7d", "max_message_bytes=4MiB")
        holdfast("topic", "subscribe", self.name["name"], self.name["name"] + ":.held")

    def settings(self, kind=SIMPLE, group=None, client="a-client", filter="*", topic=None, filter_kind=1, **more):
        entry = {"topic": topic or self.name, "filter": {"type": filter_kind, "expression": filter}}
        settings = {"client": kind, "subscription": {"group": group or self.group, "entries": [entry]}, **more}
        return ask("Telemetry", "Command", "Command", client, settings=settings)

    def message(self, body, **properties):
        user = properties.pop("user", {})
        properties.setdefault("message_id", f"01{abs(hash(body)):032X}")
        return {"topic": self.name, "body": body.encode(), "properties": {"encoding": 1, **properties}, "user": user}

    def send(self, *bodies, **properties):
        answer = ask(
            "SendMessage", "SendRequest", "SendAnswer", messages=[self.message(body, **properties) for body in bodies]
        )
        assert answer["status"]["code"] == OK, answer
        return answer["entries"]

    def refused(self, code, body="x", **properties):
        answer = ask("SendMessage", "SendRequest", "SendAnswer", messages=[self.message(body, **properties)])
        assert answer["status"]["code"] == code, answer

    def request(
        self, count=16, wait=0, invisible=30, filter="*", kind=1, renew=False, attempt="", group=None, topic=None
    ):
        values = {
            "group": group or self.group,
            "queue": {"topic": topic or self.name},
            "max": count,
            "renew": renew,
            "filter": {"type": kind, "expression": filter},
            "wait": stamp(wait),
            "attempt": attempt,
        }
        if not renew:
            values["invisible"] = stamp(invisible)
        return values

    def answer(self, client="a-client", **asked):
        call = begin("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", self.request(**asked), client)
        messages = call.wait()
        assert call.status == 0 and messages[-1]["at"] is not None, messages
        return messages

    def refused_receive(self, code, **asked):
        answer = ask("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", **self.request(**asked))
        assert answer["status"]["code"] == code, answer

    def receive(self, client="a-client", **asked):
        answer = self.answer(client, **asked)
        messages = [m["message"] for m in answer if m["message"] is not None]
        assert answer[0]["status"]["code"] == (OK if messages else NO_MESSAGE), answer[0]
        return messages

    def bodies(self, **asked):
        return [m["body"].decode() for m in self.receive(**asked)]

    def ack(self, *messages, group=None, topic=None):
        entries = [
            {"message_id": m["properties"]["message_id"], "receipt": m["properties"]["receipt"]} for m in messages
        ]
        return ask(
            "AckMessage",
            "AckRequest",
            "AckAnswer",
            group=group or self.group,
            topic=topic or self.name,
            entries=entries,
        )

    def invisible(self, message, seconds):
        return ask(
            "ChangeInvisibleDuration",
            "InvisibleRequest",
            "InvisibleAnswer",
            group=self.group,
            topic=self.name,
            receipt=message["properties"]["receipt"],
            invisible=stamp(seconds),
        )

    def recall(self, handle):
        return ask("RecallMessage", "RecallRequest", "RecallAnswer", topic=self.name, recall=handle)["status"]["code"]


# ---- clients find their way ----


@rule
def clients_are_sent_back_to_where_they_came_from():
    t = Topic("routes")
    here = {"scheme": 1, "addresses": [{"host": "192.0.2.1", "port": 8081}, {"host": "192.0.2.2", "port": 8081}]}
    answer = ask("QueryRoute", "RouteRequest", "RouteAnswer", topic=t.name, endpoints=here)
    assert answer["status"]["code"] == OK
    [queue] = answer["queues"]
    assert queue["broker"]["endpoints"] == here and queue["broker"]["id"] == 0, queue
    assert queue["permission"] == 4 and queue["accepts"] == [1, 2, 3, 4], queue
    answer = ask("QueryAssignment", "AssignmentRequest", "AssignmentAnswer", topic=t.name, group=t.group)
    own = answer["assignments"][0]["queue"]["broker"]["endpoints"]["addresses"]
    assert f"{own[0]['host']}:{own[0]['port']}" == address, own


@rule
def a_topic_is_made_beforehand():
    global address
    own, address = address, os.environ["OTHER_GATEWAY"]  # it creates no topics
    missing = {"name": "nowhere"}
    for name in ("nowhere", "%DLQ%nowhere"):
        assert ask("QueryRoute", "RouteRequest", "RouteAnswer", topic={"name": name})["status"]["code"] == NO_TOPIC
    entry = {"topic": missing, "filter": {"type": 1, "expression": "*"}}
    command = {"client": SIMPLE, "subscription": {"group": {"name": "g"}, "entries": [entry]}}
    assert ask("Telemetry", "Command", "Command", settings=command)["status"]["code"] == NO_TOPIC
    message = {"topic": missing, "body": b"x"}
    assert ask("SendMessage", "SendRequest", "SendAnswer", messages=[message])["status"]["code"] == NO_TOPIC
    address = own


@rule
def names_have_rules():
    for name in ("a%b", "a|b", "a:b", "", "dlq", "x" * 200):
        answer = ask("QueryRoute", "RouteRequest", "RouteAnswer", topic={"name": name})
        assert answer["status"]["code"] == TOPIC, (name, answer)
    t = Topic("names")
    for group in ("a%b", "", "x" * 125):
        t.refused_receive(GROUP, group={"name": group})


@rule
def a_namespace_is_the_beginning_of_the_names():
    holdfast("topic", "create", "blue/orders")
    t = Topic("orders")
    t.name, t.group = {"space": "blue", "name": "orders"}, {"space": "blue", "name": "readers"}
    t.settings()
    t.send("blue one")
    assert "blue/orders:readers" in holdfast("queue", "list")
    assert t.bodies() == ["blue one"]
    t.send("blue two")
    asked = encode("ReceiveRequest", t.request(topic={"name": "orders"}))
    answer = Call(address, "ReceiveMessage", asked, "ReceiveAnswer", {"x-mq-namespace": "blue"}).wait()
    assert answer[1]["message"]["body"] == b"blue two", answer


@rule
def settings_have_all_that_clients_need():
    t = Topic("settings")
    producer = ask(
        "Telemetry",
        "Command",
        "Command",
        settings={"client": PRODUCER, "publishing": {"topics": [t.name]}, "timeout": stamp(3)},
    )["settings"]
    assert producer["publishing"]["max_body"] > 4000000 and producer["publishing"]["check_type"] == 1, producer
    assert producer["retry"]["attempts"] == 3 and producer["retry"]["exponential"]["multiplier"] == 2, producer
    assert producer["timeout"]["seconds"] == 3, producer
    push = t.settings(PUSH)["settings"]
    assert push["subscription"]["max"] == 32 and push["subscription"]["wait"]["seconds"] == 20, push
    assert push["retry"]["attempts"] == 17, push
    assert [s["seconds"] for s in push["retry"]["steps"]["next"]][:3] == [10, 30, 60], push
    idle = ask("Telemetry", "Command", "Command", settings={"client": PUSH, "subscription": {"group": t.group}})
    assert idle["settings"]["retry"] == push["retry"], idle
    holdfast("queue", "set", "settings:readers", "retry=exponential", "retry_initial=2s", "max_failures=5")
    push = t.settings(PUSH)["settings"]
    assert push["retry"]["attempts"] == 5 and push["retry"]["exponential"]["initial"]["seconds"] == 2, push


@rule
def the_commands_of_the_page_work():
    pages = open("docs/rocketmq.md").read() + open("docs/rocketmq-reference.md").read()
    lines = re.findall(r"```sh\n(.*?)```", pages, re.S)
    lines = [text for text in lines if "user grant" not in text]  # keys.py types those
    typed = {
        "shell": True,
        "check": True,
        "env": {**os.environ, "PATH": os.path.dirname(tool) + ":" + os.environ["PATH"]},
    }
    subprocess.run("set -e\n" + lines[0] + lines[1], stdout=subprocess.DEVNULL, **typed)
    Topic("unprepared", "mail").settings()
    made, prepared = (json.loads(holdfast("queue", "show", t + ":mail", "--json")) for t in ("unprepared", "orders"))
    assert made["attributes"] == prepared["attributes"], (made, prepared)
    Topic("unprepared-too", "others").settings()
    made, prepared = (json.loads(holdfast("queue", "show", "dlq:" + g, "--json")) for g in ("others", "mail"))
    assert made["attributes"] == prepared["attributes"], (made, prepared)
    orders = {"name": "orders"}
    entry = {"topic": orders, "filter": {"type": 1, "expression": "*"}}
    subscription = {"group": {"name": "mail"}, "entries": [entry]}
    for command in (None, lines[2]):
        if command is not None:
            subprocess.run("set -e\n" + command, stdout=subprocess.DEVNULL, **typed)
        settings = ask("Telemetry", "Command", "Command", settings={"client": PUSH, "subscription": subscription})[
            "settings"
        ]
    assert settings["retry"]["attempts"] == 100, settings
    assert settings["retry"]["exponential"]["initial"]["seconds"] == 60, settings
    assert settings["subscription"]["fifo"] == 1, settings
    subprocess.run("set -e\n" + "".join(lines[3:]), stdout=subprocess.DEVNULL, **typed)


# ---- messages ----


@rule
def a_message_comes_back_as_it_was_sent():
    t = Topic("messages")
    t.settings()
    born = stamp(1700000000)
    [sent] = t.send(
        "hello", tag="a", keys=["k1", "k2"], user={"x": "y", "leer": ""}, born=born, born_host="there", trace="t"
    )
    [message] = t.receive()
    p = message["properties"]
    assert message["body"] == b"hello" and message["user"] == {"x": "y", "leer": ""}, message
    assert (p["message_id"], p["tag"], p["keys"], p["born"], p["born_host"], p["trace"]) == (
        sent["message_id"],
        "a",
        ["k1", "k2"],
        born,
        "there",
        "t",
    ), p
    assert p["encoding"] == 1 and p["attempt"] == 1 and p["receipt"] and p["invisible"]["seconds"] == 30, p
    assert message["topic"]["name"] == "messages" and sent["transaction"] == sent["message_id"]
    assert t.ack(message)["status"]["code"] == OK


@rule
def several_messages_are_sent_at_once():
    t = Topic("several")
    t.settings()
    assert len({sent["message_id"] for sent in t.send("a", "b", "c")}) == 3
    assert t.bodies() == ["a", "b", "c"]
    t.send(*map(str, range(40)))
    assert [len(t.receive(count=50)) for _ in range(2)] == [32, 8]


@rule
def a_batch_is_stored_once_if_a_part_reaches_no_queue():
    for tags in ("AB", "BA", "ABABBA"):
        t = Topic("partly-" + tags)
        queue = t.name["name"] + ":g"
        holdfast("queue", "create", queue)
        holdfast("topic", "subscribe", t.name["name"], queue, "--filter", "B")
        messages = [t.message(str(n), tag=tag) for n, tag in enumerate(tags)]
        answer = ask("SendMessage", "SendRequest", "SendAnswer", messages=messages)
        assert answer["status"]["code"] == OK, answer
        assert [sent["message_id"] for sent in answer["entries"]] == [m["properties"]["message_id"] for m in messages]
        assert shown(queue)["ready"] == tags.count("B"), tags


@rule
def sends_at_the_same_time_have_ends_of_their_own():
    t = Topic("crowd")
    t.settings()
    holdfast("queue", "set", "crowd:readers", "max_message_bytes=1000")
    bodies = [str(i) if i % 5 else "x" * 2000 for i in range(40)]
    calls = [begin("SendMessage", "SendRequest", "SendAnswer", {"messages": [t.message(body)]}) for body in bodies]
    codes = [call.wait()[0]["status"]["code"] for call in calls]
    assert codes == [OK if i % 5 else TOO_LARGE for i in range(40)], codes
    assert sorted(t.bodies(count=64)) == sorted(body for body in bodies if len(body) < 3)


@rule
def wrong_messages_are_refused():
    t = Topic("wrong")
    t.settings()
    t.refused(NO_BODY, body="")
    t.refused(TAG, tag="a|b")
    t.refused(TOO_MANY_PROPERTIES, tag="x" * 16385)
    t.refused(MESSAGE_GROUP, group="x" * 129)
    t.refused(ID, message_id="x" * 129)
    t.refused(TOO_MANY_PROPERTIES, user={str(i): "" for i in range(129)})
    t.refused(TOO_MANY_PROPERTIES, keys=["k" * 16385])
    t.refused(TIME, deliver_at={"seconds": -1})
    t.refused(NOT_THERE, type=5)
    t.send("at the edge", tag="x" * 64, user={str(i): "" for i in range(128)}, keys=["k"] * 20)
    assert t.bodies() == ["at the edge"]


@rule
def native_programs_take_part():
    t = Topic("native")
    t.settings()
    holdfast("publish", "native", "from the tool", "--tag", "a", "--key", "k")
    [message] = t.receive()
    p = message["properties"]
    assert message["body"] == b"from the tool" and p["tag"] == "a" and p["keys"] == ["k"], message
    assert len(p["message_id"]) == 32 and p["born"]["seconds"] > 0, p
    t.ack(message)
    t.send("to the tool")
    assert "to the tool" in holdfast("receive", "native:readers")


# ---- time ----


@rule
def a_scheduled_message_comes_at_its_time():
    t = Topic("later")
    t.settings()
    t.send("past", deliver_at=stamp(now() - 100))
    assert t.bodies() == ["past"]
    due = now() + 1.5
    t.send("later", deliver_at=stamp(due))
    [message] = t.receive(wait=20)
    assert int(due * 1000) / 1000 <= now() < due + (1 if TIMING else PATIENCE), now() - due
    assert message["properties"]["deliver_at"] == stamp(due), message


@rule
def a_scheduled_message_is_recalled():
    t = Topic("recalled")
    t.settings()
    [never] = t.send("never", deliver_at=stamp(now() + 3600))
    t.send("kept", deliver_at=stamp(now() + 3600))
    t.send("never", deliver_at=stamp(now() + 3600))  # as a client repeats it after a timeout
    assert shown_topic("recalled")["scheduled"] == 2
    assert never["recall"] and not t.send("now")[0]["recall"]
    assert t.recall(never["recall"]) == OK
    assert t.recall(never["recall"]) == NO_MESSAGE
    assert t.bodies() == ["now"]
    [soon] = t.send("soon", deliver_at=stamp(now() + 0.2))
    assert t.bodies(wait=20) == ["soon"]
    assert t.recall(soon["recall"]) == NO_MESSAGE
    scheduled = holdfast("schedule", "list", "recalled", "--topic", "--json")
    assert [json.loads(line)["body"] for line in scheduled.splitlines()] == ["kept"], scheduled


@rule
def a_scheduled_message_goes_to_the_groups_of_its_due_time():
    """Also if a mistyped group comes first. The tool brings the time forward, so that no step can be too slow."""
    t = Topic("when-due")
    [sent] = t.send("timer", deliver_at=stamp(now() + 3600), type=3, tag="a", keys=["k"], user={"x": "y"})
    groups = [{"name": name} for name in ("typo", "first", "second")]
    for group in groups:
        assert t.bodies(group=group) == [] and shown("when-due:" + group["name"])["scheduled"] == 0
    due = now() + 1
    holdfast("schedule", "reschedule", "when-due", "--topic", "--key", sent["recall"], "--delay", "1s")
    for group in groups:
        [message] = t.receive(group=group, wait=20)
        p = message["properties"]
        assert (p["message_id"], p["tag"], p["keys"], p["type"]) == (sent["message_id"], "a", ["k"], 3), p
        assert now() >= due and message["user"] == {"x": "y"} and t.bodies(group=group) == [], message


@rule
def a_scheduled_message_is_held_if_it_is_due_before_any_group():
    t = Topic("due-alone")
    t.settings()
    t.send("for a group that goes")
    holdfast("queue", "delete", "due-alone:readers", "--force")
    t.send("timer", deliver_at=stamp(now() + 3600), keys=["k"])
    holdfast("schedule", "fire", "due-alone", "--topic", "--key", "k")
    assert t.bodies(wait=20) == ["for a group that goes", "timer"]


@rule
def one_send_may_have_scheduled_and_other_messages():
    t = Topic("mixed-times")
    t.settings()
    later, century = {"deliver_at": stamp(now() + 3600)}, {"deliver_at": stamp(now() + 100 * 365 * 86400)}
    messages = [t.message("a"), t.message("b", **later), t.message("c", **later), t.message("d", **century)]
    messages.append(t.message("e", message_id=messages[1]["properties"]["message_id"], **later))  # no repeat
    answer = ask("SendMessage", "SendRequest", "SendAnswer", messages=messages)
    assert answer["status"]["code"] == OK, answer
    assert [e["message_id"] for e in answer["entries"]] == [m["properties"]["message_id"] for m in messages]
    assert t.bodies() == ["a", "d"] and shown_topic("mixed-times")["scheduled"] == 3
    c = Connection(address)  # sends of one turn
    sends = [{"messages": [t.message(str(n), **(later if n % 3 else {}))]} for n in range(30)]
    for stream in [c.begin("SendMessage", framed("SendRequest", send)) for send in sends]:
        assert c.answer(stream, "SendAnswer")[0]["status"]["code"] == OK
    assert shown("mixed-times:readers")["ready"] == 10 and shown_topic("mixed-times")["scheduled"] == 23


@rule
def old_and_new_messages_of_one_receive_all_come():
    t = Topic("mixed")
    t.hold()
    t.send("older")
    t.settings(PUSH)
    t.ack(*t.receive(wait=20))
    holdfast("send", "mixed:.held", "old")  # as one that could not move
    t.send("a1", "a2", group="a")
    messages = t.receive(renew=True)
    assert [m["body"] for m in messages] == [b"old", b"a1"], messages
    t.ack(*messages)
    assert t.bodies(renew=True, wait=20) == ["a2"]
    holdfast("queue", "delete", "mixed:.held", "--force")
    t.send("newer")
    assert t.bodies() == ["newer"]


@rule
def a_message_group_goes_on_after_a_repeated_receive():
    t = Topic("repeated")
    t.settings(PUSH)
    t.send("a1", "a2", "a3", group="a")
    # The first try, whose answer a dying leader did not send. The HTTP port is one below.
    host, port = address.rsplit(":", 1)
    first = {"queues": ["repeated:readers"], "max": 16, "lease": "1h", "attempt": "ab" * 16}
    with urllib.request.urlopen(f"http://{host}:{int(port) - 1}/v1/receive", json.dumps(first).encode()) as answer:
        assert len(json.load(answer)["messages"]) == 3
    [message] = t.receive(renew=True, attempt=first["attempt"])
    t.ack(message)
    assert t.bodies(renew=True, wait=20) == ["a2"]


@rule
def the_first_group_gets_what_was_sent_before_it():
    t = Topic("before")
    t.send("old")
    t.send("scheduled", deliver_at=stamp(now() + 1))
    [taken_back] = t.send("taken back", deliver_at=stamp(now() + 3600))
    t.settings()
    t.settings()
    t.send("new")
    assert t.recall(taken_back["recall"]) == OK
    seen = []
    while len(seen) < 3:
        messages = t.receive(wait=20)
        assert t.ack(*messages)["status"]["code"] == OK
        seen += [m["body"].decode() for m in messages]
    assert sorted(seen) == ["new", "old", "scheduled"], seen
    second = {"name": "second"}
    t.settings(group=second)
    t.send("newer")
    assert t.bodies(group=second) == [*seen, "newer"]
    assert t.bodies() == ["newer"]
    by_hand = Topic("before-by-hand")
    by_hand.send("old")
    holdfast("queue", "create", "before-by-hand:readers")
    by_hand.settings()
    assert by_hand.bodies() == ["old"]


@rule
def messages_are_held_although_other_queues_subscribe():
    for name, options, gets in (("some", ["--filter", "audit"], 1), ("all", [], 2), ("rest", ["--fallback"], 2)):
        t = Topic("beside-" + name)
        holdfast("queue", "create", "audit-" + name)
        holdfast("topic", "subscribe", t.name["name"], "audit-" + name, *options)
        t.send("first", tag="audit")
        t.send("second", tag="paid")
        assert shown("audit-" + name)["ready"] == gets
        assert t.bodies(wait=20) == ["first", "second"], name


@rule
def held_messages_do_not_block_other_subscribers():
    holdfast("policy", "set", "bounded*", "max_messages=2")
    t = Topic("bounded")
    holdfast("queue", "create", "reads-bounded")
    holdfast("topic", "subscribe", "bounded", "reads-bounded")
    for body in "abc":
        t.send(body)
    assert shown("reads-bounded")["ready"] == 3
    messages = t.receive(wait=20)  # The group's queue has room for two at a time.
    t.ack(*messages)
    assert [m["body"].decode() for m in messages] + t.bodies(wait=20) == ["a", "b", "c"]
    holdfast("policy", "remove", "bounded*")


@rule
def a_restarted_gateway_waits_for_the_other_filters():
    global address
    t = Topic("restarted")
    t.settings(client="A", filter="a")
    t.settings(client="B", filter="b")
    t.send("for B", tag="b")
    t.send("for A", tag="a")
    first = address
    host, port = os.environ["OTHER_GATEWAY"].rsplit(":", 1)
    address = f"{host}:{int(port) + 2}"
    listen = ["--http-listen", f"{host}:{int(port) + 1}", "--grpc-listen", address]
    with subprocess.Popen([tool + "-gateway", *listen], stderr=subprocess.DEVNULL) as gateway:
        try:
            while True:
                assert gateway.poll() is None
                with socket.socket() as probe:
                    if probe.connect_ex((host, int(port) + 2)) == 0:
                        break
                time.sleep(0.02)
            assert t.bodies(client="A", filter="a", wait=10) == ["for A"]
            assert t.bodies(client="B", filter="b", wait=10) == ["for B"]
        finally:
            address = first
            gateway.kill()


@rule
def scheduled_messages_that_were_held_are_recalled_or_delivered():
    """Before topics had timers, each queue got its copy at once, with the recall handle as its key."""
    t = Topic("held-timers")
    t.hold()
    for key in "before", "after", "kept":
        holdfast("send", "held-timers:.held", key, "--key", key, "--delay", "1h")
    t.send("now")
    assert t.recall("before") == OK
    assert t.bodies(wait=20) == ["now"]
    assert [t.recall(key) for key in ("before", "after")] == [NO_MESSAGE, OK]
    holdfast("schedule", "fire", "held-timers:readers", "--key", "kept")
    assert t.bodies(wait=20) == ["kept"]
    assert shown("held-timers:readers")["scheduled"] == 0


@rule
def groups_get_what_was_kept_for_a_new_topic():
    """Before topics had a history, a gateway subscribed .new at their creation, and .held at the first send."""
    for name, old in ("kept-used", ["a", "b"]), ("kept-unused", []):
        t = Topic(name)
        limits = "max_messages=10000", "on_full=delete_oldest", "delete_unused_after=10m", "delete_unused=with_messages"
        holdfast("queue", "create", name + ":.new", *limits)
        holdfast("topic", "subscribe", name, name + ":.new")
        t.hold()
        if not old:
            holdfast("topic", "unsubscribe", name, name + ":.held")
        for body in old:
            holdfast("publish", name, body)
        t.send("c")
        for group in "first", "second":
            t.group, seen = {"name": group}, []
            while "c" not in seen and "nothing" not in seen:
                seen += t.bodies(wait=20) or ["nothing"]
            assert seen + t.bodies() == [*old, "c"], (name, group, seen)


@rule
def taking_over_deletes_nothing():
    t = Topic("kept")
    t.hold()
    t.send("a", "b", "c")
    holdfast("queue", "set", "kept:.held", "retention=0")
    limits = ["--set", "max_messages=1", "--set", "on_full=delete_oldest", "--set", "retention=1m"]
    holdfast("queue", "create", "kept:readers", "--set", "max_failures=3", "--set", "rate=100", *limits)
    before = shown("kept:.held")["attributes"]
    assert sorted(t.bodies(wait=20)) == ["a", "b", "c"]
    assert shown("kept:.held")["attributes"] == {**before, "max_failures": 3, "rate": 100}


@rule
def a_message_group_keeps_its_order_when_the_first_group_comes():
    """The move of the backlog takes longer than the calls behind it; another gateway receives."""
    t, c = Topic("takeover"), Connection(os.environ["OTHER_GATEWAY"])
    t.hold()
    t.send("1", "2", "3", group="g")
    lines = {"input": b"x\n" * 50000, "check": True, "capture_output": True}
    subprocess.run([tool, "send", "takeover:.held", "--lines", "--delay", "1h"], **lines)
    t.settings()
    t.send("4", "5", group="g")
    for number in b"12345":
        [message] = until(lambda: [m["message"] for m in c.call("Receive", t.request(wait=20)) if m["message"]])
        assert message["body"] == bytes([number]), message
        t.ack(message)
    assert "rocketmq.moving" not in holdfast("queue", "show", "takeover:readers")


@rule
def a_group_is_made_by_hand_after_the_first_send():
    t = Topic("late", "mail")
    t.send("old")
    holdfast("group", "create", "late", "mail")
    t.send("new")
    seen = []
    while len(seen) < 2:
        seen += t.bodies(wait=20) or ["nothing"]
    assert sorted(seen) == ["new", "old"] and t.bodies() == [], seen


@rule
def what_cannot_move_comes_all_the_same():
    t = Topic("unmoved")
    t.hold()
    t.send("x" * 2000)
    holdfast("queue", "create", "unmoved:readers", "--set", "max_message_bytes=1024")
    assert t.bodies(wait=20) == ["x" * 2000]


@rule
def a_deleted_group_is_made_again():
    t = Topic("anew")
    t.settings()
    assert t.bodies() == []
    holdfast("queue", "delete", "anew:readers", "--force")
    assert t.bodies() == []
    t.send("work")
    assert t.bodies() == ["work"]


# ---- receive ----


@rule
def tags_are_filtered():
    t = Topic("tags")
    t.settings()
    for tag in ("a", "b", "c"):
        t.send("with " + tag, tag=tag)
    assert t.bodies(filter="a || c") == ["with a", "with c"]
    t.refused_receive(FILTER, filter="a", kind=3)
    t.refused_receive(FILTER, filter=" || ")
    many = " || ".join(f"tag-number-{n:03}" for n in range(100))
    for expression, wanted in (
        ("a || b ||", ["a", "b"]),
        ("||a||||b", ["a", "b"]),
        ("\ta ||\r\n b\n", ["a", "b"]),
        ("b||*", ["b", "*"]),
        (many + "||a", ["a", "tag-number-099"]),
        ("x" * 100 + "||a", ["a"]),
        (" * ", ["a", "b", "*", "tag-number-099", ""]),
    ):
        messages = [t.message("m" + tag, tag=tag) for tag in ("a", "b", "*", "tag-number-099", "")]
        ask("SendMessage", "SendRequest", "SendAnswer", messages=messages)
        assert t.settings(filter=expression)["status"]["code"] == OK, expression
        assert t.bodies(filter=expression, invisible=3600) == ["m" + tag for tag in wanted], expression


@rule
def sql_filters_see_properties_tag_and_keys():
    t = Topic("sql")
    t.settings()
    many = {f"p{n}": str(n) for n in range(128)}
    sent = {
        "cheap": {"user": {"price": "10", "region": "eu"}, "tag": "a"},
        "dear": {"user": {"price": "30.5", "order.id": "7"}, "tag": "b" * 100, "group": "g"},
        "text": {"user": {"price": "x"}, "keys": [f"k{n}" for n in range(12)]},
        "many": {"user": many},
    }
    for expression, wanted in (
        ("TRUE", [*sent, "native"]),
        ("price > 20", ["dear", "native"]),
        ("(price BETWEEN 10 AND 100) AND region IS NOT NUll", ["cheap"]),
        ("region <> 'eu'", []),
        ("TAGS IN ('a', '" + "b" * 100 + "') AND rocketmq IS NULL", ["cheap", "dear"]),
        ("KEYS ENDSWITH 'k10 k11' OR KEYS = 'n1 n2'", ["text", "native"]),
        ("[order.id] = 7 AND __SHARDINGKEY = 'g'", ["dear"]),
        (" AND ".join(f"{name} = {value}" for name, value in many.items()), ["many"]),
    ):
        ask("SendMessage", "SendRequest", "SendAnswer", messages=[t.message(body, **p) for body, p in sent.items()])
        holdfast("publish", "sql", "native", "--attr", "price=21", "--key", "n1", "--key", "n2")
        assert t.settings(filter=expression, filter_kind=SQL)["status"]["code"] == OK, expression
        messages = t.receive(filter=expression, kind=SQL)
        assert [m["body"].decode() for m in messages] == wanted, expression
        if messages:
            t.ack(*messages)
    for wrong in ("", "*", "price >", "price > 20 price"):
        t.refused_receive(FILTER, filter=wrong, kind=SQL)
    holdfast("queue", "set", "sql:readers", "label.rocketmq.unmatched=keep")
    assert t.settings(filter="TRUE", filter_kind=SQL)["status"]["code"] == FILTER


@rule
def an_sql_filter_passes_over_a_backlog_but_not_a_retry():
    t = Topic("sql-retry")
    t.settings()
    for _ in range(3):
        t.send(*map(str, range(200)), user={"a": "0"})
    t.send("wanted", user={"a": "1"})
    [message] = t.receive(filter="a = 1", kind=SQL, count=1, wait=20, renew=True)
    assert message["body"] == b"wanted" and t.invisible(message, 0)["status"]["code"] == OK
    assert t.bodies(filter="a = 2", kind=SQL, wait=20) == ["wanted"]
    assert t.bodies() == []


@rule
def unknown_groups_are_logged_or_rejected():
    global address
    t = Topic("strict")
    own, address = address, os.environ["OTHER_GATEWAY"]
    try:
        status = t.settings(PUSH)["status"]
        assert status["code"] == NO_GROUP and "holdfast group create strict readers" in status["message"], status
        t.refused_receive(NO_GROUP)
        assert "strict" not in holdfast("queue", "list")
        holdfast("group", "create", "strict", "readers", "--fifo", "max_failures=3")
        settings = t.settings(PUSH)["settings"]
        assert settings["subscription"]["fifo"] and settings["retry"]["attempts"] == 3, settings
    finally:
        address = own
    for group in ("readers", "typo", "typo"):
        t.settings(group={"name": group})
    assert [line.split()[-1] for line in logged("created a consumer group", "topic=strict ")] == ["group=typo"]
    holdfast("topic", "create", "shop/strict")
    holdfast("group", "create", "shop/strict", "readers")
    assert shown("shop/strict:readers")["attributes"]["dead_letter"] == "shop/dlq:readers"


@rule
def a_group_is_reset_to_a_point_in_time():
    t = Topic("reset")
    t.settings()
    attributes = shown("reset:readers")["attributes"]
    assert attributes["retain_acked"] == 0, attributes  # The history is the only retained copy.
    for body in ("before", "at", "after"):
        t.send(body)
    messages = t.receive()
    t.ack(*messages)  # all are consumed after that time
    stored = messages[1]["properties"]["stored"]
    at = str(stored["seconds"] * 1000 + stored["nanos"] // 1000000)
    for _ in range(2):
        holdfast("group", "reset", "reset", "readers", "--to", at)
        messages = t.receive()
        assert [(m["body"], m["properties"]["attempt"]) for m in messages] == [(b"at", 1), (b"after", 1)], messages
        t.ack(*messages)
    t.send("backlog")
    later = str(int(now() * 1000) + 60000)
    for flags, left in (([], 1), (["--skip-older"], 0)):
        holdfast("group", "reset", "reset", "readers", "--to", later, *flags)
        assert shown("reset:readers")["ready"] == left


@rule
def the_largest_message_is_scheduled_retried_and_dead_lettered():
    t = Topic("largest", group="large")
    body, tag = "x" * (4 << 20), "t" * 8000
    user = {f"p{n:03}": "v" * 60 for n in range(127)} | {"rocketmq.tag": "mine"}
    t.send(body, tag=tag, user=user, deliver_at=stamp(now() + 1), type=3)  # before the group exists
    t.send("other", tag=tag + "t")
    holdfast("group", "create", "largest", "large", "max_failures=2")
    t.refused(TOO_LARGE, body + "x")
    t.refused(TOO_MANY_PROPERTIES, body, tag=tag, user=user, keys=["k" * 400])

    def whole(**asked):
        [message] = t.receive(wait=20, **asked)
        assert message["body"] == body.encode() and message["properties"]["tag"] == tag and message["user"] == user
        return message

    for _ in range(2):
        assert t.invisible(whole(renew=True, filter=tag), 0)["status"]["code"] == OK
    letters = {"name": "%DLQ%large"}
    holdfast("release", "dlq:large", whole(topic=letters)["properties"]["receipt"][2:])
    holdfast("redrive", "start", "dlq:large", "--wait", "60s")
    with tempfile.TemporaryDirectory() as folder:
        holdfast("cluster", "backup", folder + "/backup")
        holdfast("cluster", "check-backup", folder + "/backup")
    assert t.ack(whole(filter=tag))["status"]["code"] == OK


@rule
def what_a_filter_does_not_take_is_passed_over():
    t = Topic("backlog")
    t.settings(filter="paid")
    holdfast("queue", "set", "backlog:readers", "max_messages=700", "keep_finished=1h")
    for _ in range(2):
        for _ in range(3):
            t.send(*map(str, range(200)), tag="viewed")
        t.send("first", "second", tag="paid")
        for body in (b"first", b"second"):
            [message] = t.receive(filter="paid", count=1, wait=20)
            assert message["body"] == body and message["properties"]["attempt"] == 1, message
            t.ack(message)
    t.send("last", tag="viewed", keys=["last"])
    assert t.bodies(filter="paid") == [] and shown("backlog:readers")["ready"] == 0
    assert t.bodies(filter="*") == []
    status = json.loads(holdfast("job", "status", "backlog:readers", "--key", "last", "--json"))
    assert (status["state"], status["reason"]) == ("cancelled", "skipped"), status


@rule
def what_another_consumer_wants_is_not_passed_over():
    t = Topic("disagree")
    waiting = begin("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", t.request(wait=20, filter="a"), "first")
    until_waiting(1)
    t.settings(client="second", filter="b")
    for tag in ("b", "c", "a"):
        t.send(tag, tag=tag)
    assert waiting.wait()[1]["message"]["body"] == b"a"
    [message] = t.receive("second", filter="b", wait=20)
    assert message["body"] == b"b" and message["properties"]["attempt"] == 1, message
    assert logged("different filters", "topic=disagree group=readers")
    ask("NotifyClientTermination", "HeartbeatRequest", "Answer", "second", group=t.group)
    assert t.bodies(client="first", filter="a") == [] and shown("disagree:readers")["ready"] == 0

    holdfast("queue", "set", "disagree:readers", "label.rocketmq.unmatched=keep")
    t.settings(client="first", filter="a")
    t.send("kept", tag="b")
    assert t.bodies(client="first", filter="a ||") == []
    t.refused_receive(FILTER, filter="a||*")
    assert t.bodies(client="first", filter="b") == ["kept"]


@rule
def a_consumer_that_cannot_work_does_not_start():
    t, other = Topic("unfit"), Topic("unfit-too")
    entries = [{"topic": other.name}, {"topic": t.name, "filter": {"type": 2, "expression": "a LIKE '1'"}}]
    settings = {"client": PUSH, "subscription": {"group": t.group, "entries": entries}}
    for _ in range(3):
        assert ask("Telemetry", "Command", "Command", settings=settings)["status"]["code"] == FILTER
    assert len(logged("SQL", "position 3", "topic=unfit group=readers")) == 1
    assert t.settings(PUSH, filter="||", group={"name": "bars"})["status"]["code"] == FILTER
    assert t.settings(PUSH, group={"name": "g" * 123})["status"]["code"] == GROUP
    assert logged("127", "topic=unfit group=" + "g" * 123)
    assert "unfit" not in holdfast("queue", "list")
    assert t.settings(PUSH, group={"name": "g" * 122})["status"]["code"] == OK


@rule
def a_filter_passes_over_messages_of_a_message_group():
    for fifo, unmatched in (("no", "keep"), ("no", "pass"), ("yes", "keep"), ("yes", "pass")):
        t = Topic(f"passed-{fifo}-{unmatched}")
        queue = t.name["name"] + ":readers"
        holdfast("queue", "create", queue, "--set", "label.rocketmq.fifo=" + fifo)
        holdfast("queue", "set", queue, "label.rocketmq.unmatched=" + unmatched)
        t.settings()
        t.send("no group", tag="made")
        waiting = begin("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", t.request(1, wait=20, filter="paid"))
        until_waiting(1)
        for number, tag in enumerate(("made", "made", "paid", "made", "paid", "made", "paid", "made")):
            t.send(str(number), tag=tag, group="order")
        got, bodies = [waiting.wait()[1]["message"]], []
        while got:
            assert len(got) == 1 or fifo == "yes", got
            bodies += [m["body"].decode() for m in got]
            for message in got:
                t.ack(message)
            got = t.receive(filter="paid", wait=1)
        assert bodies == ["2", "4", "6"], bodies
        assert t.bodies() == (["no group"] if unmatched == "keep" else [])


@rule
def a_long_poll_ends_with_the_message():
    t = Topic("waits")
    t.settings()
    began = now()
    waiting = begin("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", t.request(wait=20))
    until_waiting(1)
    t.send("at last")
    assert waiting.wait()[1]["message"]["body"] == b"at last" and now() - began < (10 if TIMING else PATIENCE)
    began = now()
    assert t.bodies(wait=1) == [] and 0.9 < now() - began < (10 if TIMING else PATIENCE)


@rule
def a_client_holds_its_messages_under_its_own_name():
    t = Topic("holders")
    t.settings()
    t.send("one", "two")
    for client in ("host@1@hung", "host@2@healthy"):
        assert len(t.receive(client, count=1, wait=10, invisible=600)) == 1
    holdfast("reclaim", "holders:readers", "--consumer", "127.0.0.1 host@1@hung")
    assert t.bodies(wait=10) == ["one"]


@rule
def a_client_that_left_takes_no_message():
    t = Topic("left")
    t.settings()
    waiting = [begin("ReceiveMessage", "ReceiveRequest", "ReceiveAnswer", t.request(wait=20)) for _ in range(3)]
    until_waiting(3)
    for call in waiting:
        call.leave()
    t.send("for others")
    [message] = t.receive(wait=10)
    assert message["properties"]["attempt"] == 1, message


@rule
def a_message_comes_again_when_its_time_is_over():
    t = Topic("again")
    t.settings()
    t.send("work")
    [first] = t.receive(invisible=1)
    [second] = t.receive(wait=10)
    assert second["properties"]["attempt"] == 2, second
    assert t.ack(first)["status"]["code"] == RECEIPT
    assert t.ack(second)["status"]["code"] == OK
    assert t.ack(second)["status"]["code"] == OK


@rule
def a_message_that_was_not_acked_waits_its_turn():
    t = Topic("turns")
    t.settings()
    t.send("bad", "worse", "healthy")
    assert [t.bodies(count=1, wait=10, invisible=1) for _ in range(2)] == [["bad"], ["worse"]]
    until(lambda: shown("turns:readers")["ready"] == 3, "the end of the invisible times", interval=0.2)
    assert t.bodies(count=1) == ["healthy"]


@rule
def the_invisible_time_is_changed():
    t = Topic("longer")
    t.settings()
    t.send("work")
    [message] = t.receive(invisible=60)
    changed = t.invisible(message, 3600)
    assert changed["status"]["code"] == OK and changed["receipt"] == message["properties"]["receipt"], changed
    leased = json.loads(holdfast("peek", "longer:readers", "--state", "leased", "--json"))
    assert leased["next_visible_at"] / 1000 > now() + 3000 and t.bodies() == [], leased
    refused = t.invisible(message, 13 * 3600)
    assert refused["status"]["code"] == INVISIBLE and refused["receipt"] == changed["receipt"], refused
    assert t.invisible(message, 0)["status"]["code"] == OK
    assert t.bodies(wait=20) == ["work"]
    for seconds in (0, 13 * 3600):
        t.refused_receive(INVISIBLE, invisible=seconds)


@rule
def several_are_acked_at_once():
    t = Topic("acks")
    t.settings()
    t.send("a", "b")
    a, b = t.receive()
    t.ack(a)
    wrong = {"properties": {"message_id": "x", "receipt": "sq00"}}
    answer = t.ack(a, b, wrong, {"properties": {"message_id": "y", "receipt": "nonsense"}})
    assert [entry["status"]["code"] for entry in answer["entries"]] == [OK, OK, RECEIPT, RECEIPT], answer
    assert answer["status"]["code"] == MANY
    assert t.ack(wrong)["status"]["code"] == RECEIPT


@rule
def an_attempt_is_answered_the_same():
    t = Topic("attempts")
    t.settings()
    t.send("once")
    attempt = "6ba7b810-9dad-11d1-80b4-00c04fd430c8"
    [first] = t.receive(attempt=attempt)
    [second] = t.receive(attempt=attempt)
    assert first["properties"]["receipt"] == second["properties"]["receipt"]
    assert t.bodies() == []


# ---- push consumers ----


@rule
def a_listener_that_fails_gets_its_retry():
    t = Topic("retries")
    t.settings(PUSH)
    t.send("hard")
    [message] = t.receive(renew=True)
    assert t.invisible(message, 1)["status"]["code"] == OK
    assert t.bodies(renew=True) == []
    [message] = t.receive(renew=True, wait=10)
    assert message["properties"]["attempt"] == 2
    assert "failures" in holdfast("peek", "retries:readers", "--state", "leased", "--json")


class Pushed:
    """A push consumer that has asked for the one message of its topic, and has read nothing."""

    def __init__(self, name, body="long work"):
        self.name, self.topic, self.connection = name, Topic(name), Connection(address)
        self.topic.settings(PUSH)
        self.topic.send(body)
        poll = framed("ReceiveRequest", self.topic.request(renew=True))
        self.stream = self.connection.begin("ReceiveMessage", poll, headers={"x-mq-client-id": name})

    def until(self):
        return json.loads(holdfast("peek", self.name + ":readers", "--state", "leased", "--json"))["next_visible_at"]

    def say(self, name, client=None, gateway=None, kind=PUSH):
        beat = encode("HeartbeatRequest", {"group": self.topic.group, "client": kind})
        [answer] = Call(gateway or address, name, beat, "Answer", {"x-mq-client-id": client or self.name}).wait()
        assert answer["status"]["code"] == OK

    def is_kept(self, **how):
        """Does a heartbeat extend the lease?"""
        before = self.until()
        self.say("Heartbeat", **how)
        return self.until() > before  # the start of two processes lies between the ends

    def close(self):
        self.connection.socket.shutdown(socket.SHUT_WR)
        self.connection.file.read()


@rule
def messages_of_a_push_consumer_are_kept_by_its_heartbeats():
    p = Pushed("hearts")
    assert p.connection.answer(p.stream, "ReceiveAnswer")[1]["message"]["body"] == b"long work"
    assert p.connection.read() == PING
    # A gateway may die before it has passed the message on. Then no other one must keep it for the client.
    assert not p.is_kept(gateway=os.environ["OTHER_GATEWAY"])
    assert not p.is_kept(client="somebody-else")
    assert p.is_kept()
    assert p.is_kept(kind=SIMPLE)  # as the push consumer for Go calls itself
    p.close()
    assert p.is_kept()


@rule
def a_push_consumer_that_ends_may_finish_its_work():
    p = Pushed("ending")
    assert p.connection.answer(p.stream, "ReceiveAnswer")[1]["message"]["body"] == b"long work"
    before = p.until()
    p.say("NotifyClientTermination")
    assert p.until() == before


@rule
def a_push_that_may_be_lost_is_not_kept():
    for name, body in (("closed", "x"), ("crossed", "x"), ("cut", "x" * 100000)):
        p = Pushed("push-" + name, body)
        while p.connection.read() != DATA:
            pass
        assert p.is_kept()
        if name == "closed":
            p.close()
        else:  # the answer has left whole, or waits for a window
            p.connection.reset(p.stream)
            p.connection.ping()
        assert not p.is_kept(), name


@rule
def a_lost_push_ends_no_session_of_another_client():
    def slot(client):  # in the gateway's table of sessions
        return int.from_bytes(hmac.digest(client.encode(), b"readers", "sha256")[:2], "big") % 4096

    neighbour = next(name for n in range(100000) if slot(name := f"neighbour-{n}") == slot("unlucky"))
    lost, working = Pushed("unlucky"), Pushed(neighbour)
    for p in lost, working:
        while p.connection.read() != DATA:
            pass
    lost.close()
    assert not lost.is_kept()
    assert working.is_kept()


@rule
def what_fails_too_often_is_a_dead_letter():
    t = Topic("dead", group="undertakers")
    t.settings(PUSH)
    holdfast("queue", "set", "dead:undertakers", "max_failures=2")
    t.send("poison", "given up")
    for _ in range(2):
        for message in t.receive(renew=True, wait=20):
            if message["body"] == b"poison":
                assert t.invisible(message, 0)["status"]["code"] == OK
            else:
                moved = ask(
                    "ForwardMessageToDeadLetterQueue",
                    "DeadLetterRequest",
                    "Answer",
                    group=t.group,
                    topic=t.name,
                    receipt=message["properties"]["receipt"],
                )
                assert moved["status"]["code"] == OK
    assert t.bodies() == []
    letters = {"name": "%DLQ%undertakers"}
    assert ask("QueryRoute", "RouteRequest", "RouteAnswer", topic=letters)["status"]["code"] == OK
    messages = t.receive(topic=letters)
    assert sorted(m["body"] for m in messages) == [b"given up", b"poison"], messages
    first = messages[0]["properties"]
    assert first["dead_letter"] == {"topic": "dead", "message_id": first["message_id"]}, first
    assert t.ack(*messages, topic=letters)["status"]["code"] == OK


@rule
def one_group_reads_the_dead_letters():
    t = Topic("letters", group="writers")
    t.settings()
    letters, alert, archive = {"name": "%DLQ%writers"}, {"name": "alert"}, {"name": "archive"}
    holdfast("send", "dlq:writers", "untagged")
    assert t.bodies(topic=letters, group=alert, filter="a") == []
    assert t.settings(topic=letters, group=archive)["status"]["code"] == GROUP
    elsewhere = Connection(os.environ["OTHER_GATEWAY"]).call("Receive", t.request(topic=letters, group=archive))
    assert elsewhere[0]["status"]["code"] == GROUP, elsewhere
    t.refused_receive(GROUP, topic=letters, group=archive)
    assert logged("topic=%DLQ%writers group=archive")
    holdfast("queue", "set", "dlq:writers", "label.rocketmq.reader=archive")
    assert t.bodies(topic=letters, group=archive) == ["untagged"]
    t.refused_receive(GROUP, topic=letters, group=alert)


@rule
def of_two_groups_that_start_together_one_reads_the_dead_letters():
    connections = Connection(address), Connection(os.environ["OTHER_GATEWAY"])
    for n in range(20):
        t = Topic("rivals", group=f"rivals-{n}")
        t.settings()
        letters = {"name": f"%DLQ%rivals-{n}"}
        polls = [framed("ReceiveRequest", t.request(topic=letters, group={"name": name})) for name in "ab"]
        streams = [c.begin("ReceiveMessage", poll) for c, poll in zip(connections, polls)]
        codes = [c.answer(stream, "ReceiveAnswer")[0]["status"]["code"] for c, stream in zip(connections, streams)]
        assert codes.count(GROUP) == 1, codes


# ---- order ----


@rule
def a_group_gets_one_of_a_message_group_at_a_time():
    t = Topic("lanes")
    t.settings()
    t.send("a1", "a2", "a3", group="a")
    t.send("b1", group="b")
    messages = t.receive()
    assert sorted(m["body"] for m in messages) == [b"a1", b"b1"], messages
    assert t.bodies() == []
    t.ack(*messages)
    [message] = t.receive()
    assert message["body"] == b"a2" and message["properties"]["attempt"] == 1, message


@rule
def an_ordered_group_gets_them_together():
    t = Topic("order")
    assert t.settings(PUSH)["settings"]["subscription"]["fifo"] == 0
    holdfast("queue", "set", "order:readers", "label.rocketmq.fifo=yes")
    assert t.settings(PUSH)["settings"]["subscription"]["fifo"] == 1
    t.send("1", "2", "3", group="a")
    assert t.bodies() == ["1", "2", "3"]


# ---- the wire ----


@rule
def tls_and_plain_text_are_one_port():
    t = Topic("tls")
    call = begin("QueryRoute", "RouteRequest", "RouteAnswer", {"topic": t.name}, scheme="https")
    assert call.wait()[0]["status"]["code"] == OK and call.status == 0


@rule
def unknown_calls_are_unimplemented():
    call = begin("PullMessage", "Answer", "Answer", {})
    assert call.wait() == [] and call.status == 12
    assert ask("NotifyClientTermination", "Answer", "Answer")["status"]["code"] == OK


@rule
def what_is_no_message_is_refused():
    for raw, status in ((b"\1\0\0\0\0", 12), (b"\0\xff\xff\xff\xff", 8), (b"\0\0\0\0\5x", 3)):
        call = begin("QueryRoute", "RouteRequest", "RouteAnswer", {}, raw=raw)
        assert call.wait() == [] and call.status == status, (raw, call.status)
    call = begin("QueryRoute", "RouteRequest", "RouteAnswer", {}, raw=b"\0\0\0\0\2\x0a\x7f")
    assert call.wait()[0]["status"]["code"] == BAD


@rule
def a_reset_long_poll_takes_no_message():
    t, c = Topic("reset"), Connection(address)
    t.settings()
    poll = framed("ReceiveRequest", t.request(wait=20))
    streams = [c.begin("ReceiveMessage", poll, end) for end in (True, False)]
    until_waiting(2)
    for stream in streams:
        c.reset(stream)
    c.ping()
    t.send("for others")
    message = c.call("Receive", t.request(wait=10))[1]["message"]
    assert message["properties"]["attempt"] == 1, message


@rule
def half_open_streams_cost_no_message():
    t, c = Topic("halves"), Connection(address)
    t.settings()
    sends = {body: framed("SendRequest", {"messages": [t.message(body)]}) for body in ("slow", "cut", "reset", "open")}
    slow, cut, reset = (c.begin("SendMessage", sends[body][:-1], end=False) for body in ("slow", "cut", "reset"))
    c.write(DATA, END_STREAM, cut)
    c.reset(reset)
    assert c.answer(cut, "SendAnswer") == []
    assert c.answer(c.begin("SendMessage", sends["open"], end=False), "SendAnswer")[0]["status"]["code"] == OK
    c.write(DATA, END_STREAM, slow, sends["slow"][-1:])
    assert c.answer(slow, "SendAnswer")[0]["status"]["code"] == OK
    assert t.bodies() == ["open", "slow"]


@rule
def a_long_poll_ends_before_its_deadline():
    t, c = Topic("deadline"), Connection(address)
    poll = framed("ReceiveRequest", t.request(wait=60))  # longer than the connection waits
    for timeout in ("600m", "600000u"):
        stream = c.begin("ReceiveMessage", poll, headers={"grpc-timeout": timeout})
        assert c.answer(stream, "ReceiveAnswer")[0]["status"]["code"] == NO_MESSAGE


@rule
def a_receive_that_names_no_wait_leaves_half_of_the_request_timeout():
    """With a deadline of 60 s the gateway would otherwise wait for 20 s, longer than this connection."""
    t, c = Topic("older"), Connection(address)
    t.settings(client="frames", timeout=stamp(120))
    request = t.request()
    del request["wait"]
    c.socket.settimeout(19)
    stream = c.begin("ReceiveMessage", framed("ReceiveRequest", request), headers={"grpc-timeout": "60S"})
    assert c.answer(stream, "ReceiveAnswer")[0]["status"]["code"] == NO_MESSAGE


@rule
def waiting_receives_leave_room_for_an_ack():
    t, c = Topic("flood"), Connection(address)
    t.send("work")
    [message] = t.receive(wait=20)
    poll = framed("ReceiveRequest", t.request(1, wait=60))
    streams = [c.begin("ReceiveMessage", poll) for _ in range(1000)]
    for stream in streams[900:]:
        assert c.answer(stream, "ReceiveAnswer")[0]["status"]["code"] == TOO_MANY
    entries = [{"receipt": message["properties"]["receipt"]}]
    assert c.call("Ack", {"group": t.group, "topic": t.name, "entries": entries})[0]["status"]["code"] == OK
    assert not c.ended & set(streams[:900])
    c.reset(streams[0])
    assert c.call("Receive", t.request(wait=0.01))[0]["status"]["code"] == NO_MESSAGE
    for _ in range(4):  # each poll gets a message, so that none waits when the next rule counts them
        t.send(*map(str, range(225)))
    c.socket.close()


@rule
def clients_of_other_protocols_are_told_so():
    def reply_to(first):
        host, port = address.rsplit(":", 1)
        with socket.create_connection((host, int(port)), PATIENCE) as one:
            one.sendall(first)
            return one.makefile("rb").read()

    as_json = json.dumps({"code": 105, "flag": 0, "opaque": 7, "extFields": {"topic": "t"}}).encode()
    for form, header in ((0, as_json), (1, struct.pack(">HBHIIII", 105, 9, 317, 7, 0, 0, 0))):
        reply = reply_to(struct.pack(">II", len(header) + 4, form << 24 | len(header)) + header)
        assert struct.unpack(">II", reply[:8]) == (len(reply) - 4, len(reply) - 8), reply
        said = json.loads(reply[8:])
        assert (said["code"], said["flag"], said["opaque"]) == (3, 1, 7) and "gRPC" in said["remark"], said
    assert reply_to(b"AMQP\0\0\x09\x01") == b""
    assert logged("remoting protocol", "from=127.0.0.1") and logged("AMQP")


@rule
def a_call_with_bad_headers_is_reset_and_sends_nothing():
    t, c = Topic("headers"), Connection(address)
    t.settings()
    many = {f"x-{n}": "y" * 120 for n in range(110)}  # fits a frame, but 32 bytes more count for each
    for headers in ({"x-mq-client-id": "a\0b"}, {"authorization": "a\r\nb"}, many):
        send = framed("SendRequest", {"messages": [t.message("bad")]})
        assert c.answer(c.begin("SendMessage", send, headers=headers), "SendAnswer") == [], headers
    assert c.call("Send", {"messages": [t.message("good")]})[0]["status"]["code"] == OK
    assert t.bodies() == ["good"]


@rule
def noise_hurts_nobody():
    host, port = address.rsplit(":", 1)
    half = []
    for noise in (
        b"GET / HTTP/1.1\r\n\r\n",
        b"\x16\x03\x01\xff\xff" + b"x" * 70000,
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0" * 99,
        b"PRI",
        b"\x16",
        b"",
    ):
        one = socket.create_connection((host, int(port)))
        half.append(one)
        try:
            one.sendall(noise)
        except OSError:
            pass  # it was closed already
    clients_are_sent_back_to_where_they_came_from()
    for one in half:
        one.close()


def main(names):
    failed = 0
    for name in names or RULES:
        try:
            RULES[name]()
        except Exception:  # whatever it is, the next rule is tried
            failed += 1
            print(f"FAILED {name}\n{traceback.format_exc()}", file=sys.stderr)
    print(f"rocketmq: {len(names or RULES) - failed} rules hold, {failed} do not")
    return 1 if failed else 0


if __name__ == "__main__":
    address, tool = sys.argv[1], os.path.abspath(sys.argv[2])
    sys.exit(main(sys.argv[3:]))
