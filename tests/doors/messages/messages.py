"""The rules of docs/messages.md: awkward messages go in by every way and come out by every way.

usage: python3 tests/doors/messages/messages.py URL HOLDFAST [NAME...]
    a gateway, and the CLI with its cluster in HOLDFAST_CLUSTER; only these tests. HOLDFAST_SEED repeats a run.
"""

import gzip
import itertools
import os
import random
import re
import sys
import traceback

import ways
from ways import Binary, Decimal, Message, Rejected, Typed, spelled
from wire import encode

PER_PAIR = 12
PIECES = [
    *(b"a", b"plain text", b" ", b"\t", b"\n", b"\r", b"\r\n", b"\0", b"\x1b[31m", b"\x0c", b"\x1f", b"\x7f"),
    *(b"<a>", b"&amp;", b"]]>", b'"', b"\\", b"%41+", b"Y2Fm6Q==", b"null", b"NaN", b'{"body":"base64"}'),
    *(b"caf\xe9", b"\xff", b"\xc3", b"\xc0\x80", b"\xed\xa0\x80", b"\xf4\x90\x80\x80"),
    *(c.encode() for c in "\u00fc\u0085\u2028\ufeff\ufffd\ufffe\uffff\U0001f600"),
]
NUMBERS = [0, -7, 1724442618569203714, 2**63 - 1, -(2**63), 19.99, 0.1 + 0.2, 100.0, -0.0, 1e100, 5e-324]
# Names in one row compete for the same name after encoding.
NAMES = [
    [b"sig", b"sig_base64", b"sig_1_base64", b"sig_base64_base64"],
    [b"caf\xe9", b"caf\xe8", b"caf_", b"caf__1", b"caf\x01", b"caf__base64"],
    [b"Holdfast.Encoded", b"Holdfast.Encoded_1", b"Holdfast.Tag", b"Holdfast.Keys", b"encoded"],
    [b"AWS.Types", b"AWS.Name.0", b"AWS.Other", b"MNS.Types", b"MNS.Other"],
    [b"n" * 128, b"n" * 129, b"n" * 256, "\u00fc".encode() * 70],
    [b"a b", b"a\rb", b"a\nb", b"a\tb", b"<a&>", b'a"\\', "a\uffff".encode()],
]
# What a protocol may add for itself.
NOTES = {b"AWS.Types", b"MNS.Types", b"rocketmq", b"beanstalk.ttr"}

TESTS = []
counter = itertools.count()


def test(function):
    TESTS.append(function)
    return function


def text(most=3):
    return b"".join(rng.choices(PIECES, k=rng.randint(0, most)))


def value():
    return rng.choice(
        [text(), text(), Binary(text()), rng.choice(NUMBERS), rng.uniform(-1e6, 1e6), Decimal(b"1.50"), True, None]
    )


def awkward():
    names = {name for row in rng.sample(NAMES, 2) for name in rng.sample(row, rng.randint(0, 4))}
    m = Message(text(6), {name: value() for name in sorted(names)})
    for note in {b"AWS.Types", b"MNS.Types"} & names:
        m.attributes = {note: text()}  # a protocol's own note would have the same name
    if rng.random() < 0.2:
        m.attributes[b"rocketmq"] = b"mine" + text()
    # The groups differ, so no message waits for another.
    m.tag, m.group = (b"%d%s." % (next(counter), text(2)) * (rng.random() < 0.5) for _ in range(2))
    m.keys = [b"%d%s." % (at, text(2)) for at in range(rng.randint(0, 3))]
    if rng.random() < 0.1:
        m.body, m.gzip = gzip.compress(m.body, mtime=0), True
    return m


def new_queue():
    """A queue that every way can send to: RocketMQ does so through the topic of the same name."""
    name = f"q{next(counter)}"
    api.call("queue-create", queue=name, attributes={"lease": "10m"})
    api.call("topic-create", topic=name)
    api.call("topic-subscribe", topic=name, queue=name)
    return name


def receive_all(reader, queue):
    if reader is rocketmq:
        topic = f"t{next(counter)}"
        api.call("topic-create", topic=topic)
        assert rocketmq.receive(topic + ":readers") == []  # creates the group
        cli.holdfast("queue", "move", queue, topic + ":readers", "--wait", "60s")
        queue = topic + ":readers"
    messages = []
    while batch := reader.receive(queue):
        messages += batch
    return messages


def digits(number):
    return re.sub(rb"e.*|\D", b"", number).strip(b"0")


def check_value(sent, got, sender, reader):
    kind, got = (got.kind, got.text) if isinstance(got, Typed) else (None, got)
    if isinstance(sent, float):
        assert repr(float(got)) == repr(sent)
        assert reader is cli or digits(got) == digits(spelled(sent)), "not the shortest form"
    else:
        assert got == spelled(sent)
    expected = {int: "number", float: "number", Decimal: "number", bool: "boolean", type(None): "null"}.get(type(sent))
    stored_as_text = isinstance(sender, ways.SqsJson) or (sender is mns and type(sent) in (float, Decimal))
    if expected not in (*reader.typed, "null") or (stored_as_text and isinstance(reader, ways.Json)):
        expected = None
    assert kind == expected


def check(sent, got, sender, reader):
    assert got.body == sent.body
    if reader is beanstalk:
        return
    assert (got.tag, got.keys, got.group, got.gzip) == (sent.tag, sent.keys, sent.group, sent.gzip)
    assert set(sent.attributes) <= set(got.attributes) <= set(sent.attributes) | NOTES
    for name, one in sent.attributes.items():
        check_value(one, got.attributes[name], sender, reader)


def round_trip(reader, sends):
    """Messages of all senders share the responses, so one that spoils a response is noticed."""
    queue = new_queue()
    for sender, m in sends:
        sender.send(queue, m)
    received = receive_all(reader, queue)
    assert len(received) == len(sends), f"{type(reader).__name__} received {len(received)} of {len(sends)}"
    for (sender, m), got in zip(sends, received, strict=True):
        try:
            check(m, got, sender, reader)
        except AssertionError as error:
            raise AssertionError(f"{type(sender).__name__} to {type(reader).__name__}:\n{m}\n{got}") from error


def rejected(call, *arguments, **more):
    try:
        call(*arguments, **more)
    except Rejected as error:
        return error.args
    raise AssertionError(f"accepted: {arguments} {more}")


@test
def nothing_changes_unmarked():
    for reader in ALL:
        round_trip(reader, [(sender, sender.fit(awkward())) for _ in range(PER_PAIR) for sender in ALL])


@test
def each_piece_arrives_in_each_place():
    def everywhere(at, piece):
        field = b"%d%s." % (at, piece)
        return Message(piece, {b"text": piece, b"bytes": Binary(piece), field: 1}, field, [b"k", field], field)

    messages = list(itertools.starmap(everywhere, enumerate([b"", *PIECES])))
    sends = [(api, api.fit(m)) for m in messages] + [(api, Message(b"", {b"n": n})) for n in NUMBERS]
    for reader in ALL:
        round_trip(reader, sends)


@test
def colliding_names_stay_apart():
    sends = [
        (cli, Message(b"m", {n: b"\xff%d" % at if at % 2 == 0 else b"ok" for at, n in enumerate(row)}))
        for row in NAMES[:3]
    ]
    for reader in ALL:
        round_trip(reader, sends)


@test
def full_messages_keep_every_attribute():
    properties = {b"p%d" % at: b"%d" % at for at in range(126)} | {b"rocketmq": b"mine", b"n" * 1000: b"long"}
    sends = [(api, Message(b"m", {b"a%d" % at: at for at in range(64)})), (rocketmq, Message(b"m", properties))]
    for reader in ALL:
        round_trip(reader, sends)


@test
def a_compressed_body_is_marked():
    for reader in ALL:
        round_trip(reader, [(rocketmq, Message(gzip.compress(b"text"), gzip=True))])


@test
def forged_notes_spoil_nothing():
    long_name = {b"AWS.Name.0": b"v", b"x": b"taken"}
    notes = [
        *({b"AWS.Types": line, b"x": b"v"} for line in (b"x\tBinary\n", b"x\tString.\x01\n", b"x\tNumber", b"x\t")),
        *({b"MNS.Types": line, b"x": b"\x01"} for line in (b"x\tBINARY\n", b"x\tNUMBER\n", b"x\t\x01\n")),
        {b"MNS.Types": b"x\tNUMBER\n", b"x": b"many"},
        *({name: b"\x01"} for name in (b"AWS.Trace", b"AWS.GroupId", b"AWS.DedupId", b"MNS.Topic")),
        *({b"rocketmq": Binary(encode("Properties", {"born_host": bad}))} for bad in (b"\xff", b"a\0b")),
        {b"rocketmq": Binary(b"\xff")},
    ]
    for reader in ALL:
        round_trip(reader, [(api, Message(b"m", attributes)) for attributes in notes])
        queue = new_queue()
        api.send(queue, Message(b"m", long_name | {b"AWS.Types": b"AWS.Name.0\tString\tx\n"}))
        rocketmq.send(queue, Message(b"m"), born={"seconds": 2**60, "nanos": -1})
        assert len(receive_all(reader, queue)) == 2


@test
def sqs_marks_without_being_asked():
    for sqs in (sqs_json, sqs_form):
        for names, expected in (([], {}), (["ok"], {b"ok": b"1"}), (["caf_"], {b"caf\xe9": b"2"})):
            queue = new_queue()
            for body in (b"caf\xe9", b"Y2Fm6Q=="):
                cli.send(queue, Message(body, {b"ok": b"1", b"caf\xe9": b"2", b"a\xff": b"3"}, b"\xff"))
            assert sqs.receive(queue, names) == [Message(b"caf\xe9", expected), Message(b"Y2Fm6Q==", expected)]


@test
def ordinary_messages_have_no_marker():
    queue = new_queue()
    for _ in range(2):
        api.send(queue, Message(b"m", {b"photo_base64": b"aGk=", b"price": 19.99}))
    (shown,) = api.call("receive", queues=[queue])["messages"]
    assert "encoded" not in shown
    assert shown["attributes"] == {"photo_base64": "aGk=", "price": Typed("number", b"19.99")}
    assert set(sqs_json.shown(queue, ["All"])[0]["MessageAttributes"]) == {"photo_base64", "price"}
    cli.send(queue, Message(b"m", {b"price": 19.99}))
    assert b'"price":19.99}' in cli.holdfast("receive", queue, "--json")


@test
def sqs_and_the_api_reject_what_they_cannot_keep():
    queue = new_queue()
    for sqs, bad in itertools.product((sqs_json, sqs_form), (b"a\0b", b"a\x1bb", "a\uffff".encode())):
        for m in (Message(bad), Message(b"m", {bad: b"v"}), Message(b"m", {b"n": bad})):
            rejected(sqs.send, queue, m)
    for entry in (
        *({"body": "m", name: "\ud83e"} for name in ("body", "tag", "group")),
        *({"body": "m", "attributes": {"n": v}} for v in ("\ud83e", 2**64, {"base64": "!"}, {"hex": "00"})),
        {"body": "m", "attributes": {"a\0b": "v"}},
    ):
        rejected(api.call, "send", queue=queue, entries=[entry])
    assert receive_all(api, queue) == []


@test
def mns_rejects_unescaped_markup():
    queue = new_queue()
    for markup in ("<order><id>17</id></order>", "a<br/>b", "<!-- a -->", "<?php a ?>"):
        for inner in (
            f"<MessageBody>{markup}</MessageBody>",
            f"<MessageBody>m</MessageBody><MessageTag>{markup}</MessageTag>",
            "<MessageBody>m</MessageBody><UserProperties><PropertyValue>"
            f"<Name>n</Name><Value>{markup}</Value></PropertyValue></UserProperties>",
        ):
            code, message = rejected(mns.post, queue, inner)
            assert code == "MalformedXML" and "only text" in message
    mns.post(queue, "<!-- a --><MessageBody><![CDATA[<order/>]]></MessageBody><Unknown><Part/></Unknown>")
    assert receive_all(api, queue) == [Message(b"<order/>")]


@test
def mns_rejects_a_value_of_the_wrong_type():
    queue = new_queue()
    for kind, wrong in (("NUMBER", "many"), ("NUMBER", ""), ("BOOLEAN", "maybe"), ("BINARY", "!")):
        one = f"<PropertyValue><Name>n</Name><Value>{wrong}</Value><Type>{kind}</Type></PropertyValue>"
        inner = f"<MessageBody>m</MessageBody><UserProperties>{one}</UserProperties>"
        assert rejected(mns.post, queue, inner)[0] == "InvalidArgument"
    assert receive_all(api, queue) == []


@test
def rocketmq_rejects_what_it_cannot_keep():
    queue = new_queue()
    cases = [(40004, Message(b"m", tag=tag)) for tag in (b"a\x1fb", "a\u0085".encode())]
    cases += [(40005, Message(b"m", keys=[b"a\nb"])), (43101, Message(b"m", {b"%d" % n: b"" for n in range(129)}))]
    cases += [(40007, Message(b"m", {name: b"v"})) for name in (b"", b"UNIQ_KEY", b"TAGS")]
    for bad in (b"ab\0cd", b"caf\xe9"):
        cases += [(40007, Message(b"m", {b"n": bad})), (40007, Message(b"m", {bad: b"v"}))]
        cases += [(40004, Message(b"m", tag=bad)), (40005, Message(b"m", keys=[bad]))]
        cases += [(40006, Message(b"m", group=bad))]
        assert rejected(rocketmq.send, queue, Message(b"m"), message_id=bad)[0] == 40009
        assert rejected(rocketmq.send, queue, Message(b"m"), born_host=bad)[0] == 40000
        assert rejected(rocketmq.send, queue.encode() + bad, Message(b"m"))[0] == 40000
    for code, m in cases:
        assert rejected(rocketmq.send, queue, m)[0] == code, m
    assert receive_all(api, queue) == []


@test
def labels_reasons_and_errors_are_well_formed():
    queue = new_queue()
    sqs_json.call("TagQueue", QueueUrl=queue, Tags={"a\x01": "b\x1f\uffff"})
    cli.holdfast("queue", "set", queue, b"label.latin=caf\xe9")
    tags = sqs_form.call("ListQueueTags", QueueUrl=queue)["Tags"]
    assert tags == {"a\ufffd": "b" + "\ufffd" * 4, "latin": "caf\ufffd"}
    assert sqs_json.call("ListQueueTags", QueueUrl=queue)["Tags"] == {"a\x01": "b\x1f\uffff", "latin": "caf\ufffd"}
    assert api.call("queue-show", queue=queue)["queue_infos"][0]["labels"]["latin_base64"] == ways.b64(b"caf\xe9")

    api.send(queue, Message(b"m"))
    receipt = api.call("receive", queues=[queue])["messages"][0]["receipt"]
    cli.holdfast("fail", queue, receipt, "--reason", b"caf\xe9 au lait", "--delay", "0")
    assert api.call("receive", queues=[queue])["messages"][0]["last_error"] == "caf\ufffd au lait"

    for length in range(4):  # an error text cuts the name, sometimes inside a character
        name = "x" * length + "\x01" + "\U0001f600" * 100
        attributes = {name: {"DataType": "String", "StringValue": "v"}}
        for sqs in (sqs_json, sqs_form):
            rejected(sqs.call, "SendMessage", QueueUrl=queue, MessageBody="m", MessageAttributes=attributes)
        rejected(rocketmq.send, name, Message(b"m"))
        rejected(api.call, "send", queue=queue, **{name: 1})


@test
def protocols_label_their_own_queues_and_sqs_does_not_show_it():
    def creator(queue):
        return api.call("queue-show", queue=queue)["queue_infos"][0].get("labels", {}).get("holdfast.created_by")

    for tube in ("default", "passing"):
        beanstalk.send(tube, Message(b"m"))
    api.call("topic-create", topic="labelled")
    rocketmq.send("labelled", Message(b"m"))
    rocketmq.receive("labelled:readers")
    queues = ("default", "passing", "labelled:readers", "dlq:readers")
    assert [creator(queue) for queue in queues] == ["beanstalk", "beanstalk", "rocketmq", "rocketmq"]
    assert not sqs_json.call("ListQueueTags", QueueUrl="default").get("Tags")
    rejected(sqs_json.call, "TagQueue", QueueUrl="default", Tags={"holdfast.created_by": "me"})


seed = int(os.environ.get("HOLDFAST_SEED") or os.environ.get("HOLDFAST_RUN_SEED") or random.getrandbits(32))
print(f"HOLDFAST_SEED={seed}", flush=True)
rng = random.Random(seed)
KINDS = (ways.Cli, ways.Api, ways.SqsJson, ways.SqsForm, ways.Mns, ways.RocketMq, ways.Beanstalk)
ALL = cli, api, sqs_json, sqs_form, mns, rocketmq, beanstalk = [kind(*sys.argv[1:3]) for kind in KINDS]
failed = 0
for function in TESTS:
    if sys.argv[3:] and function.__name__ not in sys.argv[3:]:
        continue
    try:
        function()
    except Exception:
        failed += 1
        print(f"FAILED: {function.__name__}\n{traceback.format_exc()}")
sys.exit(1 if failed else 0)
