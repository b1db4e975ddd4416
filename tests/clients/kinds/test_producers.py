"""What the producers of each language store, and that each language runs the jobs of each other."""

import json
from datetime import timedelta

from conftest import COMMANDS, put
from holdfast_client.records import MessageState

DAY_MS = 24 * 3600 * 1000


def without_nulls(body):
    return {name: value for name, value in json.loads(body).items() if value is not None}


def test_each_language_gets_the_result_of_each_other(holdfast, run, start, language):
    worker = start("work", 2, 0)
    for producer in [run(*command, "ask") for command in COMMANDS.values()]:
        assert json.loads(producer.ends()[0]) == {"order": 17, "to": 'Zoë "<a>"', "count": 5, "by": language}
    worker.stop()


def test_every_way_to_send(client, start):
    client.queue("b").create(keep_finished=timedelta(hours=1))
    client.queue("bad").create()
    other_kind = put(client, "bad", "hang", {}, key="paid")
    cancelled, row, failed = start("send").ends()
    assert client.queue("bad").cancel(id=other_kind, include_ready=True) == 1
    client.ops.queue_delete(queue="bad")
    assert (cancelled, failed) == ("cancelled 1 0 0", "failed true")
    row = json.loads(row.removeprefix("row "))
    assert without_nulls(row.pop("body")) == {"order": 3, "to": "eve", "items": []}
    assert row == {"queue": "default", "tag": "echo", "priority": 3}

    [later] = client.ops.peek(queue="default", state=MessageState.SCHEDULED).messages
    assert without_nulls(later.body) == {"order": 1, "to": "ann", "items": []}
    assert (later.tag, later.keys, later.group, later.priority) == ("echo", ["later"], "ann", 3)
    assert later.attributes == {"content-type": "application/json", "region": "eu"}

    def ready(queue):
        return [(job.tag, without_nulls(job.body)) for job in client.ops.peek(queue=queue).messages]

    assert ready("a") == [("hold_a", {"name": "in a transaction"})]
    assert ready("b") == [("hold_b", {"name": "part 1"}), ("hold_b", {"name": "part 2"})]
    assert ready("c") == []
    client.tx(ack=client.queue("b").receive(max=2))
    [final] = client.queue("c").receive(wait=60)
    assert (final.tag, without_nulls(final.body), final.bundle_counts.succeeded) == ("hold_c", {"name": "final"}, 2)

    histories = {queue.name: queue.attributes["keep_finished"] for queue in client.ops.queue_list().queue_infos}
    assert histories == {"default": DAY_MS, "a": DAY_MS, "b": DAY_MS // 24, "c": DAY_MS}


def test_schedules_replace_only_those_of_the_same_application(client, start):
    def rules():
        queues = [queue.name for queue in client.ops.queue_list().queue_infos]
        return {(queue, rule.key): rule for queue in queues for rule in client.ops.recur_list(queue=queue).recurs}

    client.queue("old").create()
    for key in "kind:shop/moved", "kind:shop2/nightly", "nightly":
        client.queue("old").recur("{}", key=key, every=3600)
    others = {("old", "kind:shop2/nightly"), ("old", "nightly")}

    start("schedule", "shop").ends()
    assert rules().keys() == others | {("reports", "kind:shop/nightly")}
    rule = rules()["reports", "kind:shop/nightly"]
    assert (rule.cron, rule.zone) == ("0 3 * * *", "Europe/Berlin")
    assert (rule.template.tag, rule.template.body) == ("nightly", b"{}")

    start("schedule", "shop", NO_NIGHTLY="1").ends()
    assert rules().keys() == others
