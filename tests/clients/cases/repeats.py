"""What a client makes of a request that it has repeated."""

import contextlib
import os
import socket
import subprocess
import sys
import urllib.request

from cluster import BUILD, HOST, ports
from support import PATIENCE, ROOT, Gateway, until
from context import case
from driver import message
from proxy import CHANGED, CUT
from wire import SPEC

ID = "01" * 16
CANCEL = COMMIT = 1
GONE = {value.name: value.number for enum in SPEC.enums if enum.name == "gone_reason" for value in enum.values}
OPERATIONS = {op.name: op for op in SPEC.operations}
STATUSES = {status.name: status for status in SPEC.statuses}
# One of each kind of rejection that ends a call at once, as a status and a reason.
REJECTIONS = [
    *((status, "unknown") for status in ("QueueNotFound", "NotFound", "InFlight", "AccessDenied", "Unsupported")),
    *(("MessageNotFound", gone) for gone in ("acked", "cancelled")),
    ("Internal", "unknown"),
]


def commands(name, receipt):
    """The driver's commands that send each operation, with the queue or topic `name`."""

    def operation(op, **fields):
        return op, "operation", {"op": op.lower(), "fields": fields}

    sent = {"queue": name, "topic": name, "message": message("x")}
    targets = ({"id": ID}, {"key": "k"})
    return [
        ("SEND", "send", sent),
        ("PUBLISH", "publish", sent),
        ("TOPIC_PREPARE", "prepare", sent),
        ("TX", "tx", sent | {"receipt": receipt, "to": name}),
        ("RECEIVE", "receive", {"queue": name, "max": 1, "wait_ms": 0}),
        ("MODIFY", "reschedule", {"queue": name, "key": "k", "delay_ms": 1}),
        *(operation("MODIFY", queue=name, kind=CANCEL, **target) for target in targets),
        *(operation("TOPIC_MODIFY", topic=name, kind=CANCEL, **target) for target in targets),
        operation("TOPIC_DECIDE", topic=name, kind=COMMIT, id=ID),
        operation("TOPIC_CHECK", topic=name),
        operation("TOPIC_SET", topic=name),  # It has no rule.
        operation("HEARTBEAT", session=ID),
        operation("QUEUE_DELETE", queue=name),
        operation("TOPIC_DELETE", topic=name),
        operation("TOPIC_UNSUBSCRIBE", topic=name, queue=name),
        operation("RECUR_REMOVE", queue=name, key="k"),
        operation("USER_REMOVE", user=name),
        operation("TOKEN_REVOKE", user=name, name="token"),
    ]


def matches(rule, fields, status, gone):
    def holds(test):
        value = fields.get(test.member.name)
        return value in test.values if test.values else bool(value) == test.present

    return (
        all(map(holds, rule.conditions))
        and rule.status in (None, status)
        and rule.but != status
        and (rule.gone is None or rule.gone.name == gone)
    )


def expected_status(op, fields, status, gone):
    """What proto/spec says that the caller gets. None is a success."""
    if any(matches(rule, fields, status, gone) for rule in op.repeat_succeeded):
        return None
    certain = status.category != "fatal" and any(matches(rule, fields, status, gone) for rule in op.repeat_certain)
    return status.name if status.on_repeat == "certain" or (certain and not status.on_repeat) else "UnknownOutcome"


@case()
def rejected_retries(t):
    """Each request is lost with its connection, and its retry is rejected."""

    def outcome(op, command, arguments, status, gone):
        t.network.faults.clear()
        t.network.once(lambda p: p.is_request(op), CUT)
        t.network.add(lambda p: p.reject(status, gone=GONE[gone]) if is_retry(p, op) else None)
        t.network.passed.clear()
        return client.next(client.start(command, **arguments)).get("error", {}).get("status")

    def is_retry(passing, op):
        return passing.is_request(op) and len(t.network.requests(op)) > 1

    t.create()
    t.put("for the transaction")
    client = t.driver()
    [received] = client.do("receive", queue=t.queue, max=1, wait_ms=0)["messages"]
    tried = commands(t.queue, received["receipt"])
    ruled = {name for name, op in OPERATIONS.items() if op.repeat_succeeded or op.repeat_certain}
    assert ruled <= {op for op, _, _ in tried}, "an operation with a rule has no command"
    wrong = []
    for op, command, arguments in tried:
        for status, gone in REJECTIONS:
            seen = outcome(op, command, arguments, status, gone)
            fields = t.network.requests(op)[0].fields
            if seen != (expected := expected_status(OPERATIONS[op], fields, STATUSES[status], gone)):
                wrong.append(f"{op} {sorted(fields)} after {status} ({gone}): {seen}, not {expected}")
    assert not wrong, "\n".join(wrong)


@contextlib.contextmanager
def gateway(t, *flags):
    """Yields a function that sends a message over HTTP."""

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    def send(body):
        url = f"http://{HOST}:{port}/v1/queues/{t.queue}/messages"
        opener.open(urllib.request.Request(url, body.encode(), {"Content-Type": "text/plain"}), timeout=PATIENCE)

    port = next(ports)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    command = [BUILD / "holdfast-gateway", "--cluster", ",".join(t.cluster.addresses.values())]
    command += ["--http-listen", f"{HOST}:{port}", "--grpc-listen", "off", *flags]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            until(listens, "the gateway")
            yield send
        finally:
            process.kill()


@case("c")
def http_sends_survive_a_late_session_open(t):
    t.create()
    t.network.once(lambda p: p.is_request("SESSION_OPEN"), CUT)
    with gateway(t) as send:
        send("first")
        for opening in t.network.requests("SESSION_OPEN"):
            t.cluster.call("SESSION_OPEN", **opening.fields)
            send("later")
    assert t.bodies() == ["first", "later", "later"]


def cancel_with_lost_reply(t, client, meanwhile=lambda: None, op="MODIFY", **fields):
    """Returns the status of the error, or None."""

    def lose(_):
        meanwhile()
        return CUT

    lost = t.network.once(lambda p: p.is_reply(op), lose)
    fields |= {"kind": CANCEL, "queue" if op == "MODIFY" else "topic": t.queue}
    line = client.next(client.start("operation", op=op.lower(), fields=fields))
    until(lost.is_set, "the lost reply")
    return line.get("error", {}).get("status")


@case()
def repeated_cancel_succeeds_only_if_it_removed_the_message(t):
    def schedule(body):
        return t.put(body, keys=["k"], delay=3_600_000)[0].hex()

    t.create()
    client = t.driver()
    first = schedule("first")
    assert cancel_with_lost_reply(t, client, lambda: schedule("second"), key="k") is None
    assert t.bodies("scheduled") == ["second"]
    assert cancel_with_lost_reply(t, client, id=first) == "MessageNotFound"
    t.cluster.call("QUEUE_PURGE", queue=t.queue)
    assert cancel_with_lost_reply(t, client, key="k") == "MessageNotFound"
    schedule("third")
    assert cancel_with_lost_reply(t, client, t.cluster.hand_over, key="k") is None

    t.cluster.call("TOPIC_CREATE", topic=t.queue)
    timer = {"body": b"x", "keys": ["k"], "delay": 3_600_000}
    t.cluster.call("PUBLISH", topic=t.queue, route_when_due=True, entries=[timer])
    assert cancel_with_lost_reply(t, client, op="TOPIC_MODIFY", key="k") is None
    assert cancel_with_lost_reply(t, client, op="TOPIC_MODIFY", key="k") == "MessageNotFound"


@case("c", "direct")
def recall_succeeds_although_its_response_is_lost(t):
    """The gateway loses its connection at that moment, as it does when the leader dies.

    The rule's first recall cancels a timer. Its second one comes too late, and goes on with TOPIC_RECALL.
    """
    addresses = ",".join(t.cluster.addresses.values())
    cuts = [t.network.once(lambda p, op=op: p.is_reply(op), CUT) for op in ("TOPIC_MODIFY", "TOPIC_RECALL")]
    with Gateway("--cluster", addresses, program=BUILD / "holdfast-gateway") as gateway:
        rules = ROOT / "tests/doors/rocketmq/behaviour.py"
        command = [sys.executable, rules, gateway.grpc, BUILD / "holdfast", "a_scheduled_message_is_recalled"]
        result = subprocess.run(command, env=os.environ | {"HOLDFAST_CLUSTER": addresses}, timeout=PATIENCE)
    assert result.returncode == 0, "a recall has not given its true result"
    assert all(cut.is_set() for cut in cuts), "no recall reached the cluster"


@case()
def repeated_cancel_is_unknown_if_the_node_ignores_attempts(t):
    t.create()
    t.network.add(lambda p: CHANGED if p.is_request("MODIFY") and p.frame.fields.pop("attempt") else None)
    assert cancel_with_lost_reply(t, t.driver(), key="k") == "UnknownOutcome"
