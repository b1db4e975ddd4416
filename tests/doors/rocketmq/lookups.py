#!/usr/bin/env python3
"""A message is looked up and delivered again by what its producer knows, on one node and without a RocketMQ client.

usage: HOLDFAST_BUILD=build tests/doors/rocketmq/lookups.py [Lookups.test_NAME]...
"""

import contextlib
import os
import random
import re
import subprocess
import sys
import time
import unittest
import urllib.request
from datetime import UTC, datetime
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
import frames
import remoting
import support
from remoting_rules import MANUAL, Consumer, address, bodies, count, logged, other_gateway
from support import api, cli, rows, until

QUERY_MESSAGE, VIEW_MESSAGE, NOT_FOUND = 12, remoting.VIEW_MESSAGE, 22
STEP = 1024  # The messages that one request visits.
OF_RELEASE_0_7 = ("retain_acked=3d", "retain_acked_bytes=1GiB", "retain_acked_low_disk=delete")
dice = random.Random(int(os.environ.get("HOLDFAST_SEED", "1")))


def setUpModule() -> None:
    support.enter_temporary_folder()
    support.start_cluster("--nodes", "1")
    cli("cluster", "upgrade")


def new_id(digits: int = 32) -> str:
    return f"7F000001{dice.getrandbits(4 * digits - 32):0{digits - 8}X}"


def failure(*words: str) -> str:
    done = subprocess.run(["holdfast", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 1, done
    return done.stderr


def consume(queue: str, kind: str = "ack", **entry: object) -> list[str]:
    got = []
    while messages := api("receive", queues=[queue], max=256).get("messages"):
        api("settle", queue=queue, kind=kind, entries=[{"receipt": one["receipt"], **entry} for one in messages])
        got += [one["body"] for one in messages]
    return got


class Lookups(unittest.TestCase):
    def setUp(self) -> None:
        self.topic = self.id().rsplit(".test_", 1)[1][:60]
        self.queue = self.topic + ":g"
        api("topic-create", topic=self.topic)
        cli("group", "create", self.topic, "g")
        self.connection = self.enterContext(contextlib.closing(remoting.Connection(address())))

    def send(self, body: str, **properties: object) -> tuple[str, str]:
        """Returns the two ids of a SendResult."""
        unique = new_id()
        response = self.connection.produce(self.topic, body.encode(), {"UNIQ_KEY": unique, **properties})
        self.assertEqual(response.code, 0, response)
        return unique, response.fields["msgId"]

    def send_by_grpc(self, body: str, **properties: object) -> str:
        properties["message_id"] = "01" + new_id()
        message = {"topic": {"name": self.topic}, "body": body.encode(), "properties": properties}
        connection = frames.Connection(address(1))
        with connection.socket:
            [answer] = connection.call("Send", {"messages": [message]})
        return answer["entries"][0]["message_id"]

    def fill(self, total: int) -> None:
        for _ in range(total // 128):
            api("publish", topic=self.topic, entries=[{"body": "filler"}] * 128)

    def search(self, *words: str) -> list[str]:
        return [row["body"] for row in rows("topic", "search", self.topic, *words)]

    def reason(self, *words: str, queue: str = "") -> str:
        return rows("explain", queue or self.queue, *words)[0]["reason"]

    def query(self, key: str, **fields: object) -> remoting.Frame:
        usual = {"topic": self.topic, "key": key, "maxNum": 32, "beginTimestamp": 0, "endTimestamp": 2**63 - 1}
        return self.connection.call(QUERY_MESSAGE, usual | fields)

    def test_a_consumed_message_is_shown_and_delivered_again_to_one_group(self) -> None:
        cli("group", "create", self.topic, "old", *OF_RELEASE_0_7)
        Consumer(self.connection, self.topic, "own")
        queues = [f"{self.topic}:{group}" for group in ("g", "old", "own")]
        self.fill(STEP + 128)
        soon = {"seconds": int(time.time()) + 2}
        unique, offset = self.send("remoting", KEYS="a order-1")
        ways = {
            "remoting": [[unique], [unique.lower()], [f" {offset}\n"], ["--key", "order-1"]],
            "grpc": [[self.send_by_grpc("grpc", keys=["order-2"])], ["--key", "order-2"]],
            "timer": [[self.send_by_grpc("timer", keys=["order-3"], deliver_at=soon)], ["--key", "order-3"]],
            "delayed": [[one] for one in self.send("delayed", TIMER_DELAY_MS=100)],
            "ninth": [["--key", "k9"]],
        }
        self.send("ninth", KEYS=" ".join(f"k{n}" for n in range(10)))
        until(lambda: api("topic-show", topic=self.topic)["topics"][0]["history_messages"] == STEP + 128 + 5)
        for queue in queues:
            got: list[str] = []
            until(lambda got=got, queue=queue: got.extend(consume(queue)) or len(got) == STEP + 128 + 5)
        for body, questions in ways.items():
            for words in questions:
                self.assertEqual(self.search(*words), [body], words)
                self.assertIn(f"\n{body}\n", cli("topic", "search", self.topic, *words))
                self.assertEqual(self.reason(*words), "in_history", words)
                self.assertEqual(self.reason(*words, queue=queues[1]), "acked", words)
                for queue in queues:
                    cli("group", "resend", *queue.split(":"), *words)
                    self.assertIn(self.reason(*words, queue=queue), ("ready", "no_consumer"), words)
                    self.assertEqual([consume(other) for other in queues], [[body] * (q == queue) for q in queues])
        self.assertEqual(rows("topic", "search", self.topic, "--key", "a")[0]["producer_id"], unique)

    def test_a_message_that_is_resent_keeps_its_id_and_properties(self) -> None:
        consumer = Consumer(self.connection, self.topic, orderly=True)
        unique, _ = self.send("x" * 100_000, KEYS="k", TAGS="paid", colour="red")
        [first] = consumer.take(1)
        consumer.update(consumer.offset)
        until(lambda: self.reason(unique) == "in_history")
        advice = re.search("'holdfast (replay .*)'", cli("explain", self.queue, unique))
        cli(*advice[1].split())
        [again] = consumer.take(1)
        self.assertEqual(again.body, first.body)
        self.assertEqual(again.properties | {"POP_CK": ""}, first.properties | {"POP_CK": ""})

    def test_a_consumer_gets_the_offset_id_of_the_producer(self) -> None:
        consumers = [Consumer(self.connection, self.topic, group) for group in ("fails", "succeeds")]
        self.assertEqual(self.connection.heartbeat({one.group: {self.topic: "*"} for one in consumers}).code, 0)
        _, offset = self.send("x")
        records = [consumer.take(1)[0] for consumer in consumers]
        self.assertEqual([record.physical_offset for record in records], [int(offset[16:], 16)] * 2)
        response = self.connection.call(VIEW_MESSAGE, {"topic": self.topic, "offset": records[0].physical_offset})
        self.assertEqual(bodies(remoting.records(response.body)), ["x"])
        consumers[0].send_back(records[0], level=18)  # Both groups share the connection, and now the number too.
        queues = [f"{self.topic}:{consumer.group}" for consumer in consumers]
        self.assertEqual([self.reason(offset, queue=queue) for queue in queues], ["retrying", "leased"])

    def test_a_failure_counts_for_the_latest_delivery_of_a_message(self) -> None:
        """The first delivery has lost its lease. If that one took the failure, a commit would ack the second."""
        consumer = Consumer(self.connection, self.topic)
        unique, _ = self.send("x")
        consumer.take(1)
        api("reclaim", queue=self.queue, id=rows("explain", self.queue, unique)[0]["id"])
        [again] = consumer.take(1)
        consumer.send_back(again, level=18)
        self.assertEqual(self.reason(unique), "retrying")

    def test_an_id_that_a_producer_has_numbered_is_not_taken_for_another_message(self) -> None:
        number = self.send("other")[1][16:]
        for start in "0" * 16, "7F00000100000000":
            self.send(start, UNIQ_KEY=start + number)
            self.assertEqual(self.search(start + number), [start])
            found = rows("explain", self.queue, start + number)[0]["id"]
            self.assertEqual(api("get", queue=self.queue, id=found)["messages"][0]["body"], start)
        self.send("like an offset id", UNIQ_KEY="0A00000100002A9F" + number)
        self.assertIn("2 messages match", failure("group", "resend", self.topic, "g", "0A00000100002A9F" + number))

    def test_the_history_is_read_by_time_and_in_pages(self) -> None:
        for number in range(7):
            self.send(str(number))
            time.sleep(0.002)  # Each message needs a millisecond of its own.
        times = [one["acked_at"] for one in api("topic-search", topic=self.topic)["messages"]]
        self.assertEqual(self.search("--from", str(times[2]), "--to", str(times[5])), ["2", "3", "4"])
        self.assertEqual(self.search("--limit", "2"), ["6", "5"])
        self.assertEqual(self.search("--to", str(times[5]), "--limit", "2"), ["4", "3"])
        pages, page = [], {"cursor": None}
        while "cursor" in page:
            page = api("topic-search", topic=self.topic, limit=3, cursor=page["cursor"])
            pages.append("".join(one["body"] for one in page["messages"]))
        self.assertEqual((pages, page["since"], page["history_messages"]), (["012", "345", "6"], times[0], 7))

    def test_a_limit_keeps_the_newest_matches(self) -> None:
        numbers = [str(number) for number in range(100)]
        for number in numbers:
            self.send(number, KEYS="order-17")
        self.assertEqual(bodies(remoting.records(self.query("order-17", maxNum=1).body)), ["99"])
        self.assertEqual(bodies(remoting.records(self.query("order-17", maxNum=100).body)), numbers[36:])
        self.assertEqual(
            self.search("--key", "order-17", "--from", "1970-01-02T00:00:00Z", "--limit", "2"), ["99", "98"]
        )
        consume(self.queue, "reject")
        dead = self.query("order-17", topic="%DLQ%g", maxNum=40)
        self.assertEqual(bodies(remoting.records(dead.body)), numbers[60:])

    def test_the_newest_timers_come_first(self) -> None:
        self.send("routed", KEYS="k")
        for number in range(4):
            self.send(str(number), KEYS="k", TIMER_DELAY_SEC=3600)
            self.fill(128)
        self.assertEqual(self.search("--key", "k"), ["3", "2", "1", "0", "routed"])
        self.assertEqual(bodies(remoting.records(self.query("k", maxNum=2).body)), ["2", "3"])

    def test_the_latest_message_is_found_in_the_first_request(self) -> None:
        self.fill(2 * STEP)
        unique, offset = self.send("last", KEYS="k")
        for terms in {"key": "k"}, {"producer_id": unique}, {"producer_id": offset}:
            page = api("topic-search", topic=self.topic, newest_first=True, **terms)
            self.assertEqual([one["body"] for one in page["messages"]], ["last"], terms)

    def test_a_search_skips_what_cannot_match(self) -> None:
        unique, offset = self.send("first", KEYS="k")
        self.fill(4 * STEP)
        for terms in {"key": "k"}, {"producer_id": unique}, {"producer_id": offset}:
            page = api("topic-search", topic=self.topic, newest_first=True, **terms)
            self.assertEqual(([one["body"] for one in page["messages"]], "cursor" in page), (["first"], False), terms)

    def test_explain_describes_the_newest_of_several_matches(self) -> None:
        self.send("created", KEYS="order-17 once")
        self.send("refunded", KEYS="order-17")
        consume(self.queue)
        newest = rows("topic", "search", self.topic, "--key", "order-17")[0]
        [explained] = rows("explain", self.queue, "--key", "order-17")
        self.assertEqual((newest["body"], explained["id"]), ("refunded", newest["id"]))
        self.assertIn("Several messages match", cli("explain", self.queue, "--key", "order-17"))
        self.assertNotIn("Several", cli("explain", self.queue, "--key", "once"))

    def test_a_request_visits_only_a_step_and_does_not_call_that_the_end(self) -> None:
        self.fill(2 * STEP)
        unique, _ = self.send("last", KEYS="k")
        page = api("topic-search", topic=self.topic, key="k")
        self.assertEqual((page["searched"], page.get("messages", []), "cursor" in page), (STEP, [], True))
        first = api("explain", queue=self.queue, id=unique)
        self.assertRegex(first["explanation"], "the search is not complete")
        self.assertEqual((first["searched"], self.reason(unique)), (STEP, "no_consumer"))
        for _ in range(200):  # No cursor may harm the node, or lead into another queue.
            cursor = bytes([dice.randrange(20)]) + dice.randbytes(dice.choice((0, 7, 8, 24, 24, 24)))
            page = api("topic-search", topic=self.topic, cursor=cursor.hex(), newest_first=dice.random() < 0.5)
            self.assertLessEqual({one["queue"] for one in page.get("messages", [])}, {self.topic})
            api("explain", queue=self.queue, key="k2", cursor=cursor.hex())
        self.assertEqual(self.search(unique), ["last"])

    def test_explain_follows_the_id_of_a_producer_through_every_state(self) -> None:
        unique, offset = self.send("x", TIMER_DELAY_SEC=3600, KEYS="k")

        def reasons() -> set[str]:
            return {self.reason(unique), self.reason(offset), self.reason("--key", unique), self.reason("--key", "k")}

        self.assertEqual(reasons(), {"topic_timer"})
        self.assertEqual(self.search(unique) + self.search(offset), ["x", "x"])
        self.assertIn("is scheduled for", failure("group", "resend", self.topic, "g", unique))
        cli(*re.search("'holdfast (schedule fire .*)'", cli("explain", self.queue, unique))[1].split())
        self.assertEqual(reasons(), {"no_consumer"})
        [message] = api("receive", queues=[self.queue])["messages"]
        self.assertEqual(reasons(), {"leased"})
        api("settle", queue=self.queue, kind="fail", entries=[{"receipt": message["receipt"], "delay": "1h"}])
        self.assertEqual(reasons(), {"retrying"})
        cli("schedule", "fire", self.queue, message["id"])
        consume(self.queue, "reject")
        self.assertEqual(reasons(), {"dead_lettered"})
        self.assertEqual(self.reason(unique, queue="dlq:g"), "no_consumer")
        self.assertEqual(self.reason(self.send("y", TRAN_MSG="true")[0]), "undecided")

    def test_explain_finds_what_waits_for_a_group_that_rests(self) -> None:
        with contextlib.closing(remoting.Connection(address())) as c:
            self.assertEqual(c.heartbeat({"absent": {self.topic: "*"}}).code, 0)
        cli("topic", "keep-history", self.topic, "--absent-after", "1s")
        until(lambda: api("topic-show", topic=self.topic)["topics"][0]["subscribers"] == 1)
        self.send("first")
        unique, _ = self.send("second")
        self.assertEqual(self.reason(unique, queue=self.topic + ":absent"), "group_behind")

    def test_explain_says_where_it_has_looked(self) -> None:
        self.send("x")
        for words in [new_id()], [new_id(34)], ["--key", "none"]:
            text = cli("explain", self.queue, *words)
            self.assertRegex(text, "dead letters. The topic .* not in the topic's history, which begins at")
            self.assertNotIn("never", text)
            self.assertIn("which begins at", failure("topic", "search", self.topic, *words))

    def test_explain_takes_the_ids_of_the_other_protocols(self) -> None:
        def post(path: str, body: str, **headers: str) -> str:
            request = urllib.request.Request(os.environ["GATEWAY"] + path, body.encode(), headers)
            with support.OPENER.open(request) as response:
                return re.search(r"MessageId\W+([-\w]+)", response.read().decode())[1]

        message = "<Message><MessageBody>x</MessageBody></Message>"
        for name in "one", "two":
            api("queue-create", queue=name)
        api("topic-create", topic="news")
        ids = [post("/queues/one/messages", message), post("/", "Action=SendMessage&QueueUrl=/0/one&MessageBody=x")]
        for name in "one", "two":  # A publish with only one copy is stored in another way.
            api("topic-subscribe", topic="news", queue=name)
            ids += [post("/topics/news/messages", message), cli("publish", "news", "x").split()[0]]
        explained = [rows("explain", "one", one)[0].get("id") for one in ids]
        self.assertEqual(explained, [one["id"] for one in api("peek", queue="one")["messages"]])

    def test_a_resend_is_rejected_unless_it_is_certain(self) -> None:
        self.send("a", KEYS="twice")
        unique, _ = self.send("b", KEYS="twice")
        self.assertIn("2 messages match", failure("group", "resend", self.topic, "g", "--key", "twice"))
        self.assertIn("no such message", failure("group", "resend", self.topic, "g", "--key", "never"))
        cli("queue", "set", self.queue, "max_messages=2")
        self.assertIn("QueueFull", failure("group", "resend", self.topic, "g", unique))
        kept = rows("topic", "search", self.topic, unique)[0]["id"]
        for name, subscription in ("stranger", None), ("filtered", {"filter": "paid"}):
            queue = f"{self.topic}:{name}"
            api("queue-create", queue=queue)
            if subscription:
                api("topic-subscribe", topic=self.topic, queue=queue, **subscription)
                # The history's latest messages count as ready until the filter has skipped them.
                until(lambda queue=queue: count(queue, "ready") == 0)
            self.assertIn("must be a consumer group", failure("group", "resend", self.topic, name, unique))
            self.assertEqual(api("replay", queue=queue, id=kept)["status"], "InvalidArgument")
            self.assertEqual((count(queue, "ready"), self.reason(unique, queue=queue)), (0, "unknown"))

    def test_a_resend_is_never_early_and_brings_no_recalled_message_back(self) -> None:
        api("publish", topic=self.topic, entries=[{"body": "later", "delay": "1h", "keys": ["k"]}])
        kept = rows("topic", "search", self.topic, "--key", "k")[0]["id"]
        cli("replay", self.queue, kept)
        self.assertEqual((count(self.queue, "ready"), count(self.queue, "scheduled")), (0, 2))
        self.assertEqual(api("topic-recall", topic=self.topic, key="k")["count"], 2)
        self.assertEqual(api("replay", queue=self.queue, id=kept)["status"], "MessageNotFound")
        self.assertEqual(self.search(), [])

    def test_a_client_queries_and_views_messages(self) -> None:
        self.fill(STEP + 128)
        unique, offset = self.send("first", KEYS="k other")
        self.send("second", KEYS="k", TIMER_DELAY_SEC=3600)
        self.assertEqual(sorted(bodies(remoting.records(self.query("k").body))), ["first", "second"])
        self.assertEqual(len(remoting.records(self.query("k", maxNum=1).body)), 1)
        self.assertEqual([self.query("k", endTimestamp=1).code, self.query("none").code], [NOT_FOUND] * 2)
        for key in unique, offset:
            response = self.query(key, _UNIQUE_KEY_QUERY="true", beginTimestamp=support.FUTURE_MS)
            [record] = remoting.records(response.body)
            self.assertEqual((record.body, record.properties["UNIQ_KEY"], record.topic), (b"first", key, self.topic))
        place = {"offset": int(offset[16:], 16)}
        [record] = remoting.records(self.connection.call(VIEW_MESSAGE, place | {"topic": self.topic}).body)
        self.assertEqual((record.properties["UNIQ_KEY"], record.physical_offset), (unique, place["offset"]))
        api("topic-create", topic="without-history")
        self.assertIn("keeps no history", self.query("k", topic="without-history").remark)
        self.assertTrue(logged("a lookup has failed", "topic=without-history"))

    def test_a_view_without_a_topic_finds_the_message_in_any_topic(self) -> None:
        for topic in self.topic, "space%of-a-namespace":
            for properties in {}, {"TIMER_DELAY_SEC": 3600}:
                unique = new_id()
                offset = self.connection.produce(topic, b"x", properties | {"UNIQ_KEY": unique}).fields["msgId"]
                response = self.connection.call(VIEW_MESSAGE, {"offset": int(offset[16:], 16)})
                [record] = remoting.records(response.body)
                self.assertEqual((record.topic, record.properties["UNIQ_KEY"]), (topic, unique))
        self.assertIn("no such message", self.connection.call(VIEW_MESSAGE, {"offset": 2**40}).remark)

    def test_an_offset_id_has_the_advertised_address(self) -> None:
        """The client 4.9 connects to that address for a view."""
        with other_gateway("--remoting-advertise", "127.0.0.9:77"):
            self.connection = self.enterContext(contextlib.closing(remoting.Connection(address(4))))
            _, offset = self.send("x", KEYS="k")
            self.assertEqual([offset[:16], self.query("k").body[64:72].hex().upper()], ["7F0000090000004D"] * 2)

    def test_a_query_by_id_returns_every_copy(self) -> None:
        unique, _ = self.send("first")
        self.fill(2 * STEP)
        self.send("second", UNIQ_KEY=unique)
        response = self.query(unique, _UNIQUE_KEY_QUERY="true")
        self.assertEqual(bodies(remoting.records(response.body)), ["first", "second"])

    def test_a_query_by_id_does_not_visit_a_long_history_without_filters_for_more_copies(self) -> None:
        """A message with this many keys has no filter, like one from before level 11."""
        unique, _ = self.send("first")
        unfiltered = remoting.batch([(b"x", {"KEYS": " ".join(map(str, range(240)))})] * 128)
        for _ in range(3 * STEP // 128):
            self.assertEqual(self.connection.produce(self.topic, unfiltered, m="true").code, 0)
        self.assertEqual(bodies(remoting.records(self.query(unique, _UNIQUE_KEY_QUERY="true").body)), ["first"])
        self.send("second", UNIQ_KEY=unique)
        self.assertEqual(bodies(remoting.records(self.query(unique, _UNIQUE_KEY_QUERY="true").body)), ["second"])

    def test_a_timer_with_many_keys_is_cancelled_by_its_seventh(self) -> None:
        self.send("many", KEYS=" ".join(f"k{n}" for n in range(10)), TIMER_DELAY_SEC=3600)
        self.assertEqual(self.search("--key", "k6"), ["many"])
        self.assertEqual(api("topic-modify", topic=self.topic, kind="cancel", key="k6")["count"], 1)
        self.assertEqual(self.reason("--key", "k6"), "unknown")

    def test_a_timer_is_found_by_each_of_seven_keys_and_by_a_long_one(self) -> None:
        messages = {"long": ["short", "k" * 200], "few": list("abcdefg")}
        for body, keys in messages.items():
            self.send(body, KEYS=" ".join(keys), TIMER_DELAY_SEC=3600)
        for body, keys in messages.items():
            for key in keys:
                self.assertEqual((self.search("--key", key), self.reason("--key", key)), ([body], "topic_timer"), key)
        self.assertEqual(self.reason("--key", "k10"), "unknown")

    def test_explain_takes_a_key_that_no_index_has(self) -> None:
        key = "k" * 16384
        self.send("x", KEYS=key)
        self.assertEqual([self.reason("--key", key), self.reason("--key", key[1:])], ["no_consumer", "unknown"])
        consume(self.queue, "reject")
        self.assertEqual(self.reason("--key", key, queue="dlq:g"), "no_consumer")

    def test_a_scheduled_message_is_stored_when_it_is_due(self) -> None:
        consumer = Consumer(self.connection, self.topic)
        due_ms = int(time.time() * 1000) + 1500
        self.send("x", KEYS="k", TIMER_DELIVER_MS=due_ms)
        [delivered] = consumer.take(1)
        [found] = remoting.records(self.query("k").body)
        self.assertGreaterEqual(min(delivered.stored, found.stored), due_ms)
        self.assertEqual(self.query("k", beginTimestamp=found.stored, endTimestamp=found.stored).code, 0)

    def test_a_client_queries_the_retries_of_its_group_in_all_topics(self) -> None:
        unique = {}
        for self.topic, group in ("pay", "till"), ("refund", "till"), ("stock", "untill"), ("space/pay", "till"):
            cli("topic", "create", self.topic)
            cli("group", "create", self.topic, group)
            queue, self.topic = f"{self.topic}:{group}", self.topic.replace("/", "%")
            unique[self.topic], _ = self.send(self.topic, KEYS="k")
            consume(queue, "fail", delay="1h")
            self.send("has not failed", KEYS="k")

        def retries(group: str, key: str, **fields: object) -> list[tuple[bytes, int]]:
            found = remoting.records(self.query(key, topic=f"%RETRY%{group}", **fields).body)
            return sorted((record.body, record.failures) for record in found)

        self.assertEqual(retries("till", "k"), [(b"pay", 1), (b"refund", 1)])
        self.assertEqual(retries("space%till", "k"), [(b"space%pay", 1)])
        self.assertEqual(retries("till", unique["pay"], _UNIQUE_KEY_QUERY="true"), [(b"pay", 1)])
        self.assertEqual(retries("till", "k", endTimestamp=1) + retries("nobody", "k"), [])

    def test_a_client_queries_dead_letters(self) -> None:
        self.fill(STEP + 128)
        unique, _ = self.send("poison", KEYS="dead")
        consume(self.queue, "reject")
        for key, is_unique in ("dead", "false"), (unique, "true"):
            response = self.query(key, topic="%DLQ%g", _UNIQUE_KEY_QUERY=is_unique)
            self.assertEqual([(one.body, one.failures) for one in remoting.records(response.body)], [(b"poison", 1)])
            self.assertEqual(self.query(new_id(), topic="%DLQ%g", _UNIQUE_KEY_QUERY=is_unique).code, NOT_FOUND)
        self.assertEqual(self.query("dead", topic="%DLQ%g", endTimestamp=1).code, NOT_FOUND)

    def test_the_commands_of_the_manual_work(self) -> None:
        self.topic = "orders"
        cli("topic", "create", "orders")
        cli("group", "create", "orders", "mail")
        self.send("ship it", KEYS="order-17")
        consume("orders:mail")
        outputs = [cli(*line.split()) for line in re.findall(r"(?m)^\$ holdfast (.*)", MANUAL.read_text())]
        self.assertEqual(["ship it" in output for output in outputs], [True, True, False, False])
        self.assertEqual(consume("orders:mail"), ["ship it"])

    def test_a_reset_to_now_skips_retries_too(self) -> None:
        self.send("failed")
        consume(self.queue, "fail", delay="1h")
        self.send("waiting")
        self.send("timer", TIMER_DELAY_SEC=3600)
        time.sleep(0.002)  # The messages must be older than the reset's millisecond.
        [result] = rows("group", "reset", self.topic, "g", "--to", "now", "--skip-older")
        self.assertEqual((result["skipped"], count(self.queue, "ready"), count(self.queue, "scheduled")), (2, 0, 0))
        words = ["holdfast", "group", "reset", self.topic, "g", "--to", "2020-01-01T00:00:00Z"]
        self.assertIn(f"the history of {self.topic} begins at", subprocess.getoutput(" ".join(words)))

    def test_a_reset_to_now_skips_postponed_messages_but_no_delayed_one(self) -> None:
        self.send("postponed")
        consume(self.queue, "release", delay="1h")
        cli("send", self.queue, "delayed", "--delay", "1h")
        time.sleep(0.002)  # The messages must be older than the reset's millisecond.
        [result] = rows("group", "reset", self.topic, "g", "--to", "now", "--skip-older")
        self.assertEqual((result["skipped"], count(self.queue, "postponed"), count(self.queue, "scheduled")), (1, 0, 1))

    def test_a_reset_keeps_the_retry_of_a_message_that_was_due_later(self) -> None:
        cli("queue", "set", self.queue, "retain_acked=1h")
        cli("send", self.queue, "due later", "--delay", "1h", "--key", "later")
        time.sleep(0.002)  # The message must be older than the reset's millisecond.
        to = datetime.now(UTC).isoformat(timespec="milliseconds")
        cli("schedule", "fire", self.queue, "--key", "later")
        self.assertEqual(consume(self.queue, "fail", delay="1h"), ["due later"])
        [result] = rows("group", "reset", self.topic, "g", "--to", to, "--skip-older")
        self.assertEqual(result["skipped"], 0)
        self.assertEqual(count(self.queue, "scheduled"), 1)


if __name__ == "__main__":
    unittest.main()
