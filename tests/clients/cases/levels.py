"""No client sends an operation, a field or a queue attribute that needs more than the cluster's level.

The requests come from proto/spec. The proxy reports the level that a case chooses, and answers them in the node's place.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

import msgpack

from context import Context, case
from driver import Driver, message
from proxy import CHANGED, CUT, Passing
from wire import OK, ROOT, SPEC, convert

from generator.model import Member, Operation, Record
from generator.queue_attributes import load_queue_attributes

ATTRIBUTES = load_queue_attributes(ROOT)
VALUES = {"bool": True, "text": "x", "bytes": b"x", "id": b"\1" * 16, "texts": ["x"], "map": {"x": "x"}}


class Sample(NamedTuple):
    op: Operation
    path: tuple[Member, ...]  # It leads to a field, or is empty for the operation itself.
    attribute: str
    level: int
    culprit: str  # The outermost part that needs this level.


def samples_in(outer: Sample, record: Record | None) -> Iterator[Sample]:
    def within(sample: Sample, name: str, level: int) -> Sample:
        return sample._replace(level=level, culprit=name) if level > sample.level else sample

    for member in record.own if record else ():
        if not member.log_only:
            level = outer.level if member.harmless_below else member.level
            sample = within(outer._replace(path=(*outer.path, member)), member.name, level)
            yield from [sample] * (member.level > 1 and level > 1)
            yield from samples_in(sample, member.record)
            for each in ATTRIBUTES if member.of_queue else ():
                yield from [within(sample._replace(attribute=each.name), each.name, each.level)] * (each.level > 1)


def all_samples() -> Iterator[Sample]:
    for op in SPEC.operations:
        whole = Sample(op, (), "", op.level, op.name)
        yield from [whole] * (op.level > 1)
        yield from samples_in(whole, op.request)


def fields_of(record: Record | None, path: tuple[Member, ...], attribute: str) -> dict[str, Any]:
    """The required fields of a record, and the one at which `path` begins."""
    fields: dict[str, Any] = {}
    for member in record.own if record else ():
        is_on_path = bool(path) and member.name == path[0].name
        if member.record and (is_on_path or member.required):
            inner = fields_of(member.record, path[1:] if is_on_path else (), attribute)
            # In a list, only the last element has the field.
            fields[member.name] = [fields_of(member.record, (), ""), inner] if member.type == "maps" else inner
        elif member.of_queue and attribute:
            fields[member.name] = {"lease": 1, attribute: 1}
        elif is_on_path or member.required:
            fields[member.name] = VALUES.get(member.type, 2)  # A `kind` of 1 is a cancel, which needs more.
    return fields


def typed(record: Record | None, fields: dict[str, Any]) -> dict[str, Any]:
    """The same for JSON, with each value as [type, value]."""
    result = {}
    for member in (member for member in (record.own if record else ()) if member.name in fields):
        value = fields[member.name]
        if member.type == "maps":
            value = [typed(member.record, item) for item in value]
        elif member.type == "fields":
            value = typed(member.record, value)
        result[member.name] = [member.field.unit or member.type, value.hex() if isinstance(value, bytes) else value]
    return result


def has_sample(fields: Any, sample: Sample) -> bool:
    for key in [member.name for member in sample.path] + [sample.attribute] * bool(sample.attribute):
        fields = fields[-1] if isinstance(fields, list) else fields
        if key not in fields:
            return False
        fields = fields[key]
    return True


class Mock:
    """Makes all nodes report `level`. With `in_hello` false, they do so only in NODE_STATUS, as release 0.9.0 does."""

    def __init__(self, t: Context, level: int, in_hello: bool = True) -> None:
        self.level, self.in_hello, self.answers = level, in_hello, ""
        t.network.add(self.intercept)

    def intercept(self, passing: Passing) -> str | None:
        fields = passing.frame.fields
        if passing.is_request(self.answers):
            return passing.reject("NotFound")
        if passing.frame.status != OK or passing.request.op not in ("HELLO", "NODE_STATUS") or "level" not in fields:
            return None
        fields["level"] = self.level
        if passing.request.op == "HELLO" and not self.in_hello:
            del fields["level"], fields["level_highest"]
        return CHANGED


def attempt(t: Context, client: Driver, mock: Mock, sample: Sample) -> tuple[dict[str, str], list[dict[str, Any]]]:
    """Returns the error of the call, and the requests that have arrived."""
    op = sample.op
    fields = fields_of(op.request, sample.path, sample.attribute)
    packed = msgpack.packb(convert(fields, "number")).hex()
    mock.answers, t.network.passed = op.name, []
    error = client.error("request", op=op.name.lower(), n=op.number, packed=packed, fields=typed(op.request, fields))
    return error, [frame.fields for frame in t.network.requests(op.name)]


def assert_refused(error: dict[str, str], culprit: str, needed: int, level: int) -> None:
    text = f"{culprit} needs cluster level {needed}, but the cluster is at level {level}"
    assert error["status"] == "Unsupported" and text in error["message"], (text, error)


@case()
def every_field_waits_for_its_level(t: Context) -> None:
    """The level rises under one open connection."""
    mock, client = Mock(t, 1), t.driver()
    # In these clients only a worker subscribes, which the next case tests.
    samples = [s for s in all_samples() if s.op.name != "SUBSCRIBE" or t.driver_name not in ("go", "java", "js")]
    for level in sorted({sample.level for sample in samples}):
        for mock.level in level - 1, level:
            for sample in (sample for sample in samples if sample.level == level):
                error, arrived = attempt(t, client, mock, sample)
                about = sample.op.name, [member.name for member in sample.path], sample.attribute, error, arrived
                if mock.level < level:
                    assert not arrived and error.get("element") == sample.culprit, about
                    assert_refused(error, sample.culprit, level, mock.level)
                else:
                    assert len(arrived) == 1 and has_sample(arrived[0], sample), about


@case()
def worker_does_not_subscribe_below_its_level(t: Context) -> None:
    t.create()
    Mock(t, 4)
    error = t.driver().error("work", queue=t.queue, concurrency=1)
    assert error["status"] == "Unsupported" and "the cluster is at level 4" in error["message"], error
    assert not t.network.requests("SUBSCRIBE")


@case()
def level_of_a_leader_that_does_not_serve_yet_refuses_nothing(t: Context) -> None:
    """The leader of a new cluster reports level 1 until it has logged the raise."""
    t.create()
    t.put("order")
    mock = Mock(t, 1, in_hello=False)
    refusals = [1, 1]

    def serve_late(passing: Passing) -> str | None:
        if not passing.is_request("NODE_STATUS") or not passing.frame.fields.get("want_ready"):
            return None
        if refusals:
            refusals.pop()
            return passing.reject("NotLeader")
        mock.level = t.cluster.call("NODE_STATUS")["level"]
        return None

    t.network.add(serve_late)
    t.worker().begun()
    t.driver().do("ensure", queue=t.queue, max_failures=5, lease_ms=90_000)


@case()
def ensure_only_compares_at_level_10(t: Context) -> None:
    Mock(t, 10)
    client, settings = t.driver(), {"queue": t.queue, "max_failures": 5, "lease_ms": 90_000}
    client.do("ensure", **settings)
    t.cluster.call("QUEUE_SET", queue=t.queue, attributes={"rate": 7})
    client.do("ensure", **settings)
    for name, change in ("max_failures", {"max_failures": 6}), ("lease", {"lease_ms": 90_001}):
        error = client.error("ensure", **settings | change)
        assert (error["status"], error["element"]) == ("QueueExists", name), error
    assert not any("update" in request.fields for request in t.network.requests("QUEUE_CREATE"))
    client.do("ensure", **settings)


@case()
def retry_that_finds_a_lower_level_has_an_unknown_outcome(t: Context) -> None:
    """The cluster was restored from an older backup while the reply to the first attempt was lost."""
    t.create()
    mock, client = Mock(t, t.cluster.call("NODE_STATUS")["level"]), t.driver()
    client.do("send", queue=t.queue, message=message("x", key="k", delay_ms=600_000))

    def restore(_: Passing) -> str:
        mock.level = 5  # A cancel has an attempt id, which needs level 6.
        return CUT

    t.network.once(lambda passing: passing.is_reply("MODIFY"), restore)
    assert client.error("cancel", queue=t.queue, key="k")["status"] == "UnknownOutcome"
    assert len(t.requests("MODIFY")) == 1
    assert_refused(client.error("cancel", queue=t.queue, key="k"), "attempt", 6, 5)
