"""For each everyday call, all clients send the same requests, except as DIFFERENCES says."""

from collections.abc import Iterator

from context import Context, case
from driver import Driver, message
from wire import Frame

Request = tuple[str, dict]

PRESENT = "*"
# Only their presence is compared. They differ from run to run, and a reason is in the words of its language.
VARYING = {"attempt", "epoch", "reason", "receipt", "sequence", "session"}
# A client sends these when it needs to, and not for a particular call. cases/credit.py judges the credit.
BACKGROUND = {"HELLO", "PING", "NODE_STATUS", "MEMBERS", "SESSION_OPEN", "CREDIT"}
ACK, EXTEND, RELEASE, FAIL, REJECT, TX_SEND = 1, 2, 3, 4, 5, 7
CANCEL, RESCHEDULE = 1, 2

SETTINGS = {"max_failures": 9, "lease": 600_000}
OPTIONS = {"tag": "tag", "group": "group", "dedup_id": "once", "priority": 3}


def numbered(op: str, **fields: object) -> Request:
    return op, {"session": PRESENT, "epoch": PRESENT, "sequence": PRESENT, **fields}


def send(*entries: dict) -> Request:
    return numbered("SEND", queue="Q", entries=list(entries))


def settle(kind: int, **entry: object) -> Request:
    return "SETTLE", {"queue": "Q", "kind": kind, "entries": [{"receipt": PRESENT, **entry}]}


ACK_THEN_SEND = numbered(
    "TX",
    items=[
        {"queue": "Q", "kind": ACK, "settle": {"receipt": PRESENT}},
        {"queue": "Q", "kind": TX_SEND, "send": {"body": b"next"}},
    ],
)
WITH_OPTIONS = {"body": b"full", **OPTIONS, "keys": ["key"], "delay": 60_000, "attributes": {"n": 7}}

REQUESTS = {
    "create": ("QUEUE_CREATE", {"queue": "Q", "attributes": SETTINGS}),
    "ensure": ("QUEUE_CREATE", {"queue": "Q", "attributes": SETTINGS, "ensure": True, "update": True, "reserve": True}),
    "set": ("QUEUE_SET", {"queue": "Q", "attributes": SETTINGS}),
    "stats": ("STATS", {"queue": "Q"}),
    "send": send({"body": b"a"}),
    "send with options": send(WITH_OPTIONS | {"retry_policy": {"policy": "fixed", "initial": 5000}}),
    "batch": send({"body": b"b"}, {"body": b"c"}),
    "publish": numbered("PUBLISH", topic="Q-topic", entries=[{"body": b"p", **OPTIONS}]),
    "reschedule": ("MODIFY", {"queue": "Q", "kind": RESCHEDULE, "key": "key", "delay": 70_000}),
    "status": ("JOB_STATUS", {"queue": "Q", "key": "key"}),
    "wait for an unknown job": ("JOB_STATUS", {"queue": "Q", "key": "gone"}),
    "cancel": ("MODIFY", {"queue": "Q", "kind": CANCEL, "key": "key", "include_ready": True, "attempt": PRESENT}),
    "recur": ("RECUR_SET", {"queue": "Q", "key": "rule", "every": 3_600_000, "template": {"body": b"r"}}),
    "receive": ("RECEIVE", {"queues": ["Q"], "max": 3, "wait": 0, "attempt": PRESENT}),
    "ack": settle(ACK),
    "ack with a result": settle(ACK, result=b"done"),
    "tx": ACK_THEN_SEND,
    "open a bundle": ("BUNDLE_OPEN", {"queue": "Q", "bundle": "all"}),
    "send a part": send({"body": b"part", "delay": 60_000, "bundle": "all", "bundle_queue": "Q"}),
    "close a bundle": ("BUNDLE_CLOSE", {"queue": "Q", "bundle": "all", "final_job": {"body": b"final"}}),
    "status of a bundle": ("BUNDLE_SHOW", {"queue": "Q", "bundle": "all", "limit": 1}),
    "work": ("SUBSCRIBE", {"queue": "Q", "attempt": PRESENT, "isolate": True, "max_run": 16, "report_cancels": True}),
    "handler: forward": ACK_THEN_SEND,
    "handler: ack": settle(ACK),
    "handler: later": settle(RELEASE, delay=60_000),
    "handler: retry": settle(FAIL, delay=60_000, reason=PRESENT),
    "handler: error": settle(FAIL, reason=PRESENT),
    "handler: reject": settle(REJECT, reason=PRESENT),
}

# The call, the drivers, what they send otherwise (fields, where None leaves one out, or a second request), and why.
DIFFERENCES = [
    ("stats", "c", {"limit": 1}, "hf_stats also lists queues, so its caller gives a limit."),
    ("status of a bundle", "c", {"limit": None}, "hf_bundle_show also returns the first ten parts."),
    ("handler: forward", "c", settle(ACK), "A consumer does not see hf_tx, so its owner settles the message as well."),
    ("recur", "python asyncio", {"catch_up": 2, "overlap": 1}, "Its arguments default to the protocol's defaults."),
    ("open a bundle", "python asyncio java", {"on_dead": 1}, "Their option defaults to the protocol's default."),
]


def expected(call: str, driver: str) -> list[Request]:
    (op, fields), further = REQUESTS[call], []
    for differing, drivers, addition, _ in DIFFERENCES:
        if differing == call and driver in drivers.split():
            if isinstance(addition, dict):
                fields = {name: value for name, value in (fields | addition).items() if value is not None}
            else:
                further.append(addition)
    return [(op, fields), *further]


def comparable(value: object, queue: str) -> object:
    """Without the credit, and the fields that are false or empty, which mean the same as absent ones."""
    if isinstance(value, dict):
        given = {name: each for name, each in value.items() if each is not False and each not in (None, "", [], {})}
        given = {name: each for name, each in given.items() if name not in ("credit", "stream")}
        return {name: PRESENT if name in VARYING else comparable(each, queue) for name, each in given.items()}
    if isinstance(value, list):
        return [comparable(each, queue) for each in value]
    return value.replace(queue, "Q") if isinstance(value, str) else value


def make_calls(t: Context, client: Driver) -> Iterator[str]:
    """Yields the name of each call when it has ended."""

    def call(name: str, command: str = "", /, **arguments: object) -> str:
        client.do(command or name, queue=t.queue, **arguments)
        return name

    topic = t.queue + "-topic"
    t.cluster.call("TOPIC_CREATE", topic=topic)
    for name in "create", "ensure", "set":
        yield call(name, max_failures=SETTINGS["max_failures"], lease_ms=SETTINGS["lease"])
    t.cluster.call("TOPIC_SUBSCRIBE", topic=topic, queue=t.queue, filter="none")
    yield call("stats")
    yield call("send", message=message("a"))
    full = message("full", **OPTIONS, key="key", delay_ms=60_000, retry_ms=5000, attributes=[["n", "int", "7"]])
    yield call("send with options", "send", message=full)
    yield call("batch", messages=[message("b"), message("c")])
    yield call("publish", topic=topic, message=message("p", **OPTIONS))
    yield call("reschedule", key="key", delay_ms=70_000)
    yield call("status", key="key")
    yield call("wait for an unknown job", "wait", key="gone", timeout_ms=1000)
    yield call("cancel", key="key", include_ready=True)
    yield call("recur", key="rule", every_ms=3_600_000, message=message("r"))
    first, second, third = client.do("receive", queue=t.queue, max=3, wait_ms=0)["messages"]
    yield "receive"
    yield call("ack", receipt=first["receipt"])
    yield call("ack with a result", "ack", receipt=second["receipt"], result="done")
    yield call("tx", receipt=third["receipt"], to=t.queue, message=message("next"))
    yield call("open a bundle", "bundle", action="open", name="all")
    yield call("send a part", "send", message=message("part", bundle=[t.queue, "all"], delay_ms=60_000))
    yield call("close a bundle", "bundle", action="close", name="all", message=message("final"))
    yield call("status of a bundle", "bundle", action="status", name="all")
    yield from run_handlers(t, client)


def run_handlers(t: Context, client: Driver) -> Iterator[str]:
    """The worker has one slot, so a handler's requests have ended when the next one begins."""
    client.start("work", queue=t.queue, concurrency=1)
    received = client.begun()
    yield "work"
    endings = {"forward": {"to": t.queue, "message": message("next")}, "ack": {}}
    endings |= {"later": {"delay_ms": 60_000}, "retry": {"delay_ms": 60_000}, "error": {}, "reject": {}}
    for outcome, arguments in endings.items():
        t.put("job")
        client.finish(received, outcome, reason="why", **arguments)
        received = client.begun()
        yield "handler: " + outcome


def belongs_to_a_call(frame: Frame) -> bool:
    is_renewal = frame.op == "SETTLE" and frame.fields["kind"] == EXTEND
    return frame.status is None and frame.op not in BACKGROUND and not is_renewal


@case()
def requests_of_everyday_calls(t: Context) -> None:
    t.use_own_cluster(size=1)
    t.cluster.heal()
    sent, seen = {}, 0
    for name in make_calls(t, t.driver()):
        frames = [passing.frame for passing in t.network.passed[seen:]]
        seen += len(frames)
        sent[name] = [(frame.op, comparable(frame.fields, t.queue)) for frame in filter(belongs_to_a_call, frames)]
    assert sent.keys() == REQUESTS.keys()
    wrong = [f"{name} sends {sent[name]}" for name in sent if sent[name] != expected(name, t.driver_name)]
    assert not wrong, "\n".join(wrong)
