"""For bugs.py: a ledger of what the cluster has confirmed, and the places at which a bug can be planted."""

import collections
import contextlib
import dataclasses
import itertools
import threading
import time
import uuid
from collections.abc import Callable, Iterator

from bugs_cluster import cli
from support import api, until

# Most bugs depend on "orders". "failed" can be its dead-letter queue, and it subscribes to "events" with "copies".
QUEUES = ("orders", "failed", "copies", "mail", "jobs")
SUBSCRIBERS = ("orders", "copies")
RULE_BODY = "from a rule"


def ok(operation: str, **fields: object) -> dict:
    response = api(operation, **fields)
    assert "status" not in response, (operation, response)
    return response


def status_of(response: dict) -> str:
    """That of a request, or else of its first entry. It is empty after a success."""
    return response.get("status") or response.get("results", [{}])[0].get("status", "")


class Ledger:
    """A message is a pair of a queue and a unique body. A dead letter counts for "orders"."""

    def __init__(self) -> None:
        self.numbers = itertools.count()
        self.present: dict[tuple[str, str], bool | None] = {}
        """None means that a request had an unknown outcome."""
        self.receipts: list[str] = []
        """Of messages in "orders" that stay leased."""
        self.served_at: list[float] = []
        """When a send to "jobs" was confirmed."""

    def put(self, queues: tuple[str, ...], request: Callable[[str], dict]) -> dict:
        body = str(next(self.numbers))
        response = request(body)
        for queue in queues:
            self.present[queue, body] = {"": True, "Frozen": False}.get(status_of(response))
        if queues == ("jobs",) and not status_of(response):
            self.served_at.append(time.monotonic())
        return response

    def send(self, queue: str, **fields: object) -> dict:
        home = "orders" if queue == "failed" else queue
        return self.put((home,), lambda body: api("send", queue=queue, entries=[{"body": body, **fields}]))

    def publish(self, delay: int = 0) -> dict:
        def request(body: str) -> dict:
            return api("publish", topic="events", entries=[{"body": body, "delay": delay}], route_when_due=delay > 0)

        return self.put(SUBSCRIBERS, request)

    def consume(self, queue: str) -> bool:
        """Receive one message and ack it. Returns whether both were confirmed."""
        for message in api("receive", queues=[queue]).get("messages", []):
            response = api("settle", queue=queue, kind="ack", entries=[{"receipt": message["receipt"]}])
            home = "orders" if queue == "failed" else queue
            self.present[home, message["body"]] = None if status_of(response) else False
            return not status_of(response)
        return False

    def fill(self) -> None:
        for queue in *QUEUES, "probe":
            ok("queue-create", queue=queue)
        ok("topic-create", topic="events")
        for queue in SUBSCRIBERS:
            ok("topic-subscribe", topic="events", queue=queue)
        for fields in ({}, {"group": "a"}, {"group": "b"}, {"priority": 3}, {"ttl": "9d"}, {"tag": "t"}) * 2:
            self.send("orders", **fields)
        self.send("orders", delay="9d", keys=["later"])
        self.publish()
        assert self.consume("orders") and self.consume("orders")
        leased = ok("receive", queues=["orders"], max=3, lease="12h")["messages"]
        self.receipts = [message["receipt"] for message in leased]
        assert None not in self.present.values()

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Only a place's own requests remove messages from "orders", so that a skipped one shows if it had an effect."""
        stop = threading.Event()

        def work(queue: str) -> None:
            while not stop.wait(0.1):
                self.send(queue)
                if queue != "orders":
                    self.send(queue)
                    self.consume(queue)

        threads = [threading.Thread(target=work, args=[queue]) for queue in ("orders", "mail", "jobs")]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()

    def longest_pause(self) -> float:
        """In seconds, up to the next send that the load has confirmed."""
        count = len(self.served_at)
        until(lambda: len(self.served_at) > count, "the load is served")
        return max(later - earlier for earlier, later in itertools.pairwise(self.served_at))

    def check_service(self, queue: str) -> None:
        assert not status_of(response := self.send(queue, priority=1)), (queue, response)
        assert self.consume(queue), queue

    def check(self) -> None:
        """Timers move messages while the states are read, so only a lasting difference is an error."""
        wrong = {}

        def agrees() -> bool:
            nonlocal wrong
            found = collections.Counter(stored_messages())
            allowed = {True: {1}, False: {0}, None: {0, 1}}
            wrong = {
                key: found[key]
                for key in {*found, *self.present}
                if key[1] != RULE_BODY and found[key] not in allowed[self.present.get(key, False)]
            }
            return not wrong

        try:
            until(agrees, "the queues agree with the ledger", interval=0.5)
        except AssertionError as error:
            error.add_note(f"These messages are stored a wrong number of times: {wrong}")
            raise


def await_timers(leases: bool) -> None:
    """Wait for a delay, and perhaps a lease, so that each timer which was due within a second has fired."""
    until(lambda: not status_of(api("send", queue="probe", entries=[{"body": "x", "delay": 1100}])), "a send")
    for _ in range(2 if leases else 1):
        until(lambda: api("receive", queues=["probe"], wait="1s", lease="1s", max=9).get("messages"), "a timer")


def frozen() -> list[tuple[str, str]]:
    """Pairs such as ("queue", "orders")."""
    found = ok("frozen-list").get("frozen", [])
    return sorted((kind, row[kind]) for row in found for kind in ("queue", "topic", "feature") if kind in row)


def stored_messages() -> Iterator[tuple[str, str]]:
    for queue, state in itertools.product(QUEUES, ("ready", "leased", "scheduled", "parked")):
        cursor = {}
        while True:
            page = ok("peek", queue=queue, state=state, limit=256, **cursor)
            yield from (("orders" if queue == "failed" else queue, found["body"]) for found in page.get("messages", []))
            if not page.get("cursor"):
                break
            cursor = {"cursor": page["cursor"]}


Action = Callable[[Ledger], object]
ORDERS, FAILED, COPIES, MAIL = (f'queue "{name}"' for name in ("orders", "failed", "copies", "mail"))
EVENTS = 'topic "events"'


@dataclasses.dataclass
class Place:
    where: str
    """COMMAND FUNCTION VICTIM, as in planted_bug.c."""
    provoke: Action | None
    """None means that two hours must pass."""
    prepare: Action = lambda _: None
    subjects: tuple[str, ...] = (ORDERS,)
    """What the failure may name."""
    recoveries: int = 1
    """The most that may be needed. It is 2 if the bug can also be reached without the first subject."""
    quarantine: str = ""
    """The work that the failure names, if it is not that of a command."""

    @property
    def command(self) -> str:
        return self.where.split()[0]


def request(operation: str, **fields: object) -> Action:
    return lambda _: api(operation, **fields)


def setting(operation: str, **fields: object) -> Action:
    return lambda _: ok(operation, **fields)


def settle(kind: str, **fields: object) -> Action:
    def action(ledger: Ledger) -> dict:
        entries = [{"receipt": receipt, **fields} for receipt in ledger.receipts]
        return api("settle", queue="orders", kind=kind, entries=entries)

    return action


def modify(kind: str, **fields: object) -> Action:
    return request("modify", queue="orders", kind=kind, key="later", **fields)


def transact(ledger: Ledger) -> dict:
    ack = {"queue": "orders", "kind": "ack", "settle": {"receipt": ledger.receipts[0]}}
    return ledger.put(
        ("mail",), lambda body: api("tx", items=[{"queue": "mail", "kind": "send", "send": {"body": body}}, ack])
    )


def attributes(**values: object) -> Action:
    return setting("queue-set", queue="orders", attributes=values)


def in_turn(*actions: Action) -> Action:
    return lambda ledger: [action(ledger) for action in actions]


def with_bundle(ledger: Ledger) -> None:
    """The bundle belongs to "orders", and three other queues have a leased part each."""
    ok("bundle-open", queue="orders", bundle="b")
    ledger.receipts = []
    for queue in PART_QUEUES:
        ok("queue-create", queue=queue)
        ok("send", queue=queue, entries=[{"body": "x", "bundle": "b", "bundle_queue": "orders"}])
        ledger.receipts.append(ok("receive", queues=[queue], lease="12h")["messages"][0]["receipt"])


def ack_parts(ledger: Ledger) -> None:
    for queue, receipt in zip(PART_QUEUES, ledger.receipts, strict=True):
        api("settle", queue=queue, kind="ack", entries=[{"receipt": receipt}])


def outside(where: str, work: str, provoke: Action) -> Place:
    return Place(f"{where} orders", provoke, quarantine=f"{work} on {ORDERS}")


PART_QUEUES = ("parts-1", "parts-2", "parts-3")
SESSION = str(uuid.UUID(int=1))
with_dead_letters = attributes(dead_letter="failed", max_failures=1)
with_letters = in_turn(with_dead_letters, settle("reject"))
with_session = setting("receive", queues=["orders"], session=SESSION, attempt=str(uuid.UUID(int=2)))
with_spare = in_turn(
    setting("queue-create", queue="spare"), setting("send", queue="spare", entries=[{"body": "x"}] * 99)
)
short_lease = request("receive", queues=["orders"], max=2, lease="1s")
rule = request("recur-set", queue="orders", key="rule", every="1s", template={"body": RULE_BODY})
redrive = request("redrive-start", queue="failed", rate=1)

PLACES = {
    "send": Place("SEND command orders", lambda ledger: ledger.send("orders", group="a", keys=["k"], dedup_id="d")),
    "send's index": Place("SEND place_put orders", lambda ledger: ledger.send("orders")),
    "receive": Place("RECEIVE command orders", request("receive", queues=["orders"], max=5, session=SESSION)),
    "receive from two": Place("RECEIVE place_put orders", request("receive", queues=["failed", "orders"], max=5)),
    "ack": Place("SETTLE command orders", settle("ack")),
    "ack and keep": Place("SETTLE command orders", settle("ack"), attributes(retain_acked="1d")),
    "extend": Place("SETTLE command orders", settle("extend", delay="1h")),
    "release": Place("SETTLE command orders", settle("release")),
    "fail": Place("SETTLE command orders", settle("fail", reason="no")),
    "park": Place("SETTLE command orders", settle("park")),
    "reject": Place("SETTLE command orders", settle("reject"), with_dead_letters, (ORDERS, FAILED), 2),
    "dead letter": Place("SETTLE place_put failed", settle("fail"), with_dead_letters, (FAILED,)),
    "heartbeat": Place(
        "HEARTBEAT command orders",
        request("heartbeat", session=SESSION, queues=["orders"], lease="1h"),
        with_session,
        (ORDERS, ""),
        2,
    ),
    "transaction": Place("TX command orders", transact, subjects=(ORDERS, MAIL, "")),
    "cancel": Place("MODIFY command orders", modify("cancel")),
    "reschedule": Place("MODIFY command orders", modify("reschedule", delay="5d")),
    "kick": Place("KICK command orders", request("kick", queue="orders", count=9), settle("park")),
    "reclaim": Place(
        "RECLAIM command orders",
        request("reclaim", queue="orders", consumer="worker"),
        setting("receive", queues=["orders"], consumer="worker"),
    ),
    "purge": Place("QUEUE_PURGE command orders", request("queue-purge", queue="orders")),
    "pause": Place("PAUSE command orders", request("pause", queue="orders", mode=1)),
    "set": Place("QUEUE_SET command orders", request("queue-set", queue="orders", attributes={"fair": "group"})),
    "create": Place("QUEUE_CREATE command spare", request("queue-create", queue="spare"), subjects=("",)),
    "delete": Place(
        "QUEUE_DELETE command spare",
        request("queue-delete", queue="spare", force=True),
        with_spare,
        ('queue "spare"', ""),
        2,
    ),
    "set a rule": Place("RECUR_SET command orders", rule),
    "start a redrive": Place("REDRIVE_START command failed", redrive, with_letters, (FAILED, ORDERS), 2),
    "publish": Place("PUBLISH command events", Ledger.publish, subjects=(EVENTS, ORDERS, COPIES)),
    "copy to a subscriber": Place("PUBLISH send_copy copies", Ledger.publish, subjects=(COPIES, EVENTS)),
    "create a topic": Place("TOPIC_CREATE command news", request("topic-create", topic="news"), subjects=("",)),
    "subscribe": Place(
        "TOPIC_SUBSCRIBE command events",
        request("topic-subscribe", topic="events", queue="failed"),
        subjects=(EVENTS, FAILED),
    ),
    "prepare": Place(
        "TOPIC_PREPARE command events", request("topic-prepare", topic="events", send={"body": "x"}), subjects=(EVENTS,)
    ),
    "user": Place("USER_SET command alice", lambda _: cli("user create alice --no-password"), subjects=("",)),
    "policy": Place(
        "POLICY_SET command orders",
        request("policy-set", pattern="orders", attributes={"lease": "1m"}, existing=True),
        subjects=(ORDERS, ""),
        recoveries=2,
    ),
    "lease expiry": Place("FIRE lease_lapse orders", short_lease),
    "dead letter by expiry": Place("FIRE place_put failed", short_lease, with_dead_letters, (FAILED,)),
    "delay": Place("FIRE place_put orders", lambda ledger: ledger.send("orders", delay="200ms")),
    "ttl": Place(
        "FIRE place_expire orders", lambda ledger: ledger.send("orders", ttl="1s"), attributes(on_expire="dead_letter")
    ),
    "retention": Place("FIRE place_expire orders", None, attributes(retention="1h", on_expire="dead_letter")),
    "sweep": Place("FIRE sweep_step -", request("queue-delete", queue="spare", force=True), with_spare, ('"sweep"',)),
    "message of a rule": Place("FIRE send_message orders", rule),
    "any rule": Place("FIRE recur_fire -", rule, subjects=(ORDERS, '"recurring"'), recoveries=2),
    "redriven message": Place("FIRE place_put orders", redrive, with_letters, (ORDERS, FAILED)),
    "any redrive": Place("FIRE redrive_fire -", redrive, with_letters, (ORDERS, FAILED, '"redrive"'), 2),
    "timer of a topic": Place(
        "FIRE timers_fire events", lambda ledger: ledger.publish(200), subjects=(EVENTS, ORDERS, COPIES), recoveries=2
    ),
    "tombstones": Place("FIRE gone_sweep -", None, subjects=('"tombstones"',)),
    "attempts": Place("FIRE attempt_sweep -", None, with_session, ('"attempts"',)),
    "producer sessions": Place(
        "FIRE session_sweep -", None, setting("session-open", session=SESSION), ('"producer-sessions"',)
    ),
    "consumer sessions": Place(
        "FIRE consumer_sweep -",
        None,
        setting("receive", queues=["copies"], session=SESSION),
        ('"consumer-sessions"', COPIES),
    ),
    "parts of a bundle": Place("SETTLE bundle_store orders", ack_parts, with_bundle),
    "read by key": outside("NONE status_read", "JOB_STATUS", request("job-status", queue="orders", key="later")),
    "peek": outside("NONE delivery_describe", "PEEK", request("peek", queue="orders")),
    "statistics": outside("NONE oldest_ready", "gathering statistics", request("queue-list")),
    "response to a receive": outside(
        "RECEIVE delivery_describe", "RECEIVE", request("receive", queues=["failed", "orders"])
    ),
    "response to a send": outside("NONE propose_outcome", "SEND", lambda ledger: ledger.send("orders")),
    "check": outside("NONE check_send", "SEND", lambda ledger: ledger.send("orders")),
    "weighing": outside("NONE machine_records", "PAUSE", request("pause", queue="orders", mode=0)),
    "offer": outside("NONE machine_may_receive", "RECEIVE", request("receive", queues=["orders"])),
    "preload": Place("NONE reads_of_receives orders", request("receive", queues=["orders"]), quarantine="preloading"),
}
