"""`holdfast explain` and /v1/explain give the right reason, and the same sentence, in every situation."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess
import unittest

from queues import Queue, cli
from support import FUTURE_MS, FUTURE_YEAR, PATIENCE, until
from servers import PORT, ROOT, api, grant, holdfast, new_user

TRACE = 'Traceback (most recent call last):\n  File "a.py", line 1\nValueError: no such customer'
UNTIL = {"until": FUTURE_MS}
SITUATIONS = []
running = contextlib.ExitStack()


def situation(reason, **attributes):
    """The function takes a queue with these attributes. It returns the question, a pattern and expected fields."""

    def add(function):
        SITUATIONS.append((function, reason, attributes))
        return function

    return add


def start(*words, token=ROOT):
    environment = {**os.environ, "HOLDFAST_TOKEN": token}
    process = subprocess.Popen(
        ["holdfast", *words], env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    running.callback(process.wait)
    running.callback(process.kill)
    return process


def busy_worker(q, token=ROOT):
    """A worker that holds one message for as long as it lives. Returns the message's id."""
    held = q.send()
    start("worker", q.name, "--", "sh", "-c", "while kill -0 $PPID; do sleep 0.2; done", token=token)
    until(lambda: q.stats()["leased"] == 1)
    return held


def stream(q, **fields):
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=PATIENCE)
    body = json.dumps({"queue": q.name, "credit": 1, **fields})
    connection.request("POST", "/v1/subscribe", body, {"Authorization": "Bearer " + ROOT})
    response = connection.getresponse()
    running.callback(connection.close)
    running.callback(response.close)
    return response, connection


def reason_of(q, **question):
    return q.call("EXPLAIN", **question)["reason"]


@situation("scheduled", max_delay="3650d")
def scheduled(q):
    message = q.send(deliver_at=f"{FUTURE_YEAR}-01-01T00:00:00Z")
    return {"id": message}, f"scheduled for {FUTURE_YEAR}-01-01 00:00:00 UTC .*schedule fire {q.name} {message}", UNTIL


@situation("retrying")
def retrying(q):
    q.send(keys=["k"])
    message = q.settle("fail", reason=TRACE, delay="30m")
    return (
        {"key": "k"},
        r'retry at .* after 1 failure; .* "ValueError: no such customer"',
        {"id": message, "last_error": TRACE},
    )


@situation("retrying")
def postponed_jobs_are_not_among_the_failed_ones(q):
    q.call("SEND", entries=[{"body": "x"}] * 2)
    first = q.settle("release", delay="10m")
    q.settle("release", delay="30m")
    return {}, f"first of 2 scheduled messages.*schedule fire {q.name} {first}", {}


@situation("behind_group")
def behind_a_retry(q):
    q.send(group="other")
    q.settle("fail", reason="another", delay="10m")
    first = q.send(group="G")
    q.settle("fail", reason="boom", delay="30m")
    return {"id": q.send(group="G")}, f'behind message {first} of its group "G", .*retry at .*"boom"', {"behind": first}


@situation("behind_group")
def behind_a_lease(q):
    first = q.send(group="G")
    q.receive(consumer="w1")
    return {"id": q.send(group="G")}, f'{first} .* held by consumer "w1"', {"behind": first, "consumer": "w1"}


@situation("behind_group", on_group_dead="block")
def behind_a_parked_message(q):
    first = q.give_up("bad", group="G")
    return {"id": q.send(group="G")}, f'which is parked.*"bad".*failed retry {q.name} {first}', {"behind": first}


@situation("behind_group")
def behind_a_ready_message(q):
    first = q.send(group="G")
    return {"id": q.send(group="G")}, "which is ready. No consumer is connected", {"behind": first}


@situation("leased")
def held_by_a_worker(q):
    token = new_user("wanda")["secret"]
    grant("wanda", q.name, "receive")
    return (
        {"id": busy_worker(q, token)},
        r'held by consumer ".+" \(user wanda, at 127.0.0.1:\d+\) until 20',
        {"user": "wanda"},
    )


@situation("leased")
def held_through_a_gateway(q):
    token = new_user("gwen")["secret"]
    grant("gwen", q.name, "receive")
    message = q.send()
    until = api("RECEIVE", token, queues=[q.name], consumer="web-1")[1]["messages"][0]["next_visible_at"]
    return {"id": message}, r'held by consumer "web-1" \(user gwen\) until', {"consumer": "web-1", "until": until}


@situation("ready")
def ready_behind_others(q):
    busy_worker(q)
    q.call("SEND", entries=[{"body": "x"}] * 3)
    message = q.send()
    q.send()
    q.send(priority=1)
    return {"id": message}, "ready, with 4 messages ahead of it. The consumers are busy", {"ahead": 4}


@situation("ready")
def ready_for_a_busy_stream(q):
    q.send()
    stream(q)[0].readline()
    return {"id": q.send()}, "ready and next in line. The consumers are busy", {}


@situation("ready")
def ready_in_a_full_budget(q):
    busy_worker(q)
    for _ in range(10):
        q.send(body="x" * 100_000)
    cli("policy", "set", q.name, "--max-total-bytes", "1MiB")
    return {}, f"budget has little or no room left.*policy list {q.name}", {}


@situation("paused")
def paused(q):
    q.call("PAUSE", mode="receive", reason="upgrade", **UNTIL)
    return {"id": q.send()}, f'paused until {FUTURE_YEAR}-01-01 .*"upgrade".*queue resume {q.name}', UNTIL


@situation("no_consumer")
def paused_only_for_sending(q):
    message = q.send()
    q.call("PAUSE", mode="send")
    return {"id": message}, "ready and next in line, but no consumer is connected. Start", {}


@situation("inflight_limit", max_inflight=1)
def inflight_limit(q):
    q.send()
    q.receive()
    return {"id": q.send()}, r"1 leased \(max_inflight=1\)", {}


@situation("group_inflight_limit", max_inflight_per_group=2)
def group_inflight_limit(q):
    messages = [q.send(group="G") for _ in range(3)]
    q.receive(max=2)
    return {"id": messages[2]}, r'group "G" .* 2 leased \(max_inflight_per_group=2\)', {}


@situation("rate_limit", rate=1, rate_period="1h")
def rate_limit(q):
    q.send()
    q.settle("ack")
    return {"id": q.send()}, r"rate limit \(rate=1 per 1h\). The next delivery is allowed at 20", {}


@situation("group_rate_limit", group_rate=1, rate_period="1h")
def group_rate_limit(q):
    q.send(group="G")
    q.settle("ack")
    return {"id": q.send(group="G")}, r'group "G" is at its rate limit \(group_rate=1 per 1h\)', {}


@situation("group_paused", group_order="none")
def group_paused(q):
    q.send(group="G")
    q.settle("release", delay="1h", pause_group=True)
    return {"id": q.send(group="G")}, f'group "G" is paused until 20.*queue resume {q.name} --group G', {}


@situation("ready", group_order="none", max_inflight_per_group=4)
def kinds_without_a_worker(q):
    q.send(tag="old")
    stream(q, filter="old")[0].readline()
    for fields in ({"tag": "old"}, {"tag": "new"}, {"tag": "old", "group": "G"}, {"tag": "newer", "group": "G"}):
        q.send(**fields)
    return {}, 'No worker takes the kinds "new", "newer"', {"unserved": [{"tag": "new"}, {"tag": "newer"}]}


@situation("no_consumer")
def a_consumer_has_left_its_gateway(q):
    message = q.send(tag="b")
    response, connection = stream(q, filter="a")
    until(lambda: reason_of(q, id=message) == "filter_mismatch")
    response.close()
    connection.close()
    until(lambda: reason_of(q, id=message) == "no_consumer")
    return {"id": message}, "no consumer is connected; the last receive through a gateway was", {}


@situation("filter_mismatch")
def another_tag(q):
    message = q.send(tag="c")
    start("receive", q.name, "--tag", "a || b", "--wait", "60s")
    until(lambda: reason_of(q, id=message) != "no_consumer")
    return {"id": message}, r'tag "c" matches no consumer.s filter \("a \|\| b"\)', {}


@situation("ready")
def behind_a_repeated_suspect(q):
    suspect = q.send()
    for _ in range(2):
        cli("receive", q.name, "--lease", "1s")
        until(lambda: q.stats()["ready"])
    stream(q)[0].readline()
    return {"id": q.send()}, f"holds the message {suspect}.* runs alone", {}


@situation("filter_mismatch")
def no_tag(q):
    stream(q, filter="a")
    q.send()
    until(lambda: reason_of(q) != "no_consumer")
    return {}, "1 message is ready, but every consumer filters by tag", {}


@situation("single_active_consumer", single_active_consumer=True)
def single_active_consumer(q):
    q.send()
    q.receive(consumer="first")
    return {"id": q.send()}, 'single active consumer, and consumer "first".* holds 1 message', {"consumer": "first"}


def push_target(q):
    """Returns its version. No gateway has an allow-list, so nothing is ever sent to it."""
    return q.call("PUSH_SET", attributes={"url": "http://127.0.0.1:9/"})["version"]


@situation("push_no_gateway")
def push_without_a_gateway(q):
    push_target(q)
    return {"id": q.send()}, "no gateway delivers to the queue's push target", {}


@situation("push_stopped")
def push_stopped(q):
    push_target(q)
    q.call("PUSH_CONTROL", kind="stop")
    return {"id": q.send()}, f"push target is stopped.*push resume {q.name}", {}


@situation("push_held")
def push_held(q):
    version = push_target(q)
    until = q.call(
        "PUSH_CONTROL", kind="hold", version=version, http_status=503, retry_after="5m", reason="5 times 503"
    )["until"]
    return {"id": q.send()}, 'push target is on hold until .*"5 times 503"', {"until": until}


@situation("parked", max_failures=1)
def parked(q):
    return (
        {"id": q.give_up("a\x1b[2J\u202eb", "fail")},
        r'parked after 1 failure; .*"a\\x1b\[2J\\u202eb".*failed retry',
        {},
    )


@situation("dead_lettered", max_failures=1)
def dead_lettered_by_key(q):
    dead = Queue().name
    Queue(dead_letter=dead).give_up("of another queue", keys=["k"])
    q.call("QUEUE_SET", attributes={"dead_letter": dead})
    message = q.give_up(TRACE, "fail", keys=["k"])
    assert f"dead-lettered to the queue {dead}" in holdfast("schedule", "get", q.name, "--key", "k").stderr
    pattern = f"to {dead} at .* after 1 failure; .*ValueError.*failed retry {q.name} {message}"
    return {"key": "k"}, pattern, {"id": message, "moved_to": dead}


@situation("dead_lettered")
def rejected_twice(q):
    last = Queue()
    dead = Queue(dead_letter=last.name)
    q.call("QUEUE_SET", attributes={"dead_letter": dead.name})
    message = q.give_up("bad")
    dead.settle("reject", reason="worse")
    return {"id": message}, 'a consumer rejected it; its last error was "bad".$', {"moved_to": last.name}


@situation("moved")
def moved(q):
    message, target = q.send(), Queue()
    cli("queue", "move", q.name, target.name, "--wait", "1m")
    return {"id": message}, f"moved to {target.name}", {}


@situation("expired")
def expired(q):
    message = q.send(ttl=1)
    until(lambda: q.stats()["expired"])
    return {"id": message}, r"expired .* deleted at 20\S+ \d\d:\d\d UTC", {}


@situation("acked")
def acked(q):
    q.send()
    return {"id": q.settle("ack")}, r"acked at 20\S+ \d\d:\d\d UTC", {}


@situation("acked", retain_acked="1h")
def acked_and_kept(q):
    q.send()
    return {"id": q.settle("ack")}, r"acked at 20\S+ \d\d:\d\d:\d\d UTC", {}


@situation("cancelled")
def cancelled(q):
    message = q.send(delay="1h")
    q.call("MODIFY", id=message, kind="cancel")
    return {"id": message}, "cancelled at 20", {}


@situation("purged")
def purged(q):
    message = q.send()
    q.call("QUEUE_PURGE")
    assert reason_of(q, id=message) == "purged"
    # The sentence gains the time when the message has been removed in the background.
    until(lambda: "purged at" in q.call("EXPLAIN", id=message)["explanation"])
    return {"id": message}, "purged at 20", {}


@situation("purged", max_messages=1, on_full="delete_oldest")
def displaced(q):
    message = q.send()
    q.send()
    return {"id": message}, "displaced from its full queue", {}


@situation("failed", keep_finished="1h")
def acked_as_failed(q):
    q.send()
    return {"id": q.settle("ack", means="failed", last_error="boom")}, 'failed.* "boom"', {"last_error": "boom"}


@situation("continued")
def acked_as_continued(q):
    q.send()
    return {"id": q.settle("ack", means="continued")}, "sent again by its worker", {}


@situation("unreported")
def acked_without_an_outcome(q):
    q.send()
    return {"id": q.settle("ack", means="unreported")}, "unknown outcome", {}


@situation("unknown")
def unknown_id(_):
    return {"id": "0" * 20 + "f" * 12}, "no message with this id", {}


@situation("unknown")
def dead_letter_of_another_queue(_):
    return {"id": Queue(dead_letter=Queue().name).give_up("secret")}, "no message with this id", {"moved_to": None}


@situation("unknown")
def unknown_key(_):
    return {"key": "order-17"}, 'No message with the key "order-17"', {}


def group_of(q):
    """Make the queue's name that of a topic, and let `q` stand for a consumer group of it."""
    topic = q.name
    q.name += ":g"
    cli("topic", "create", topic)
    cli("group", "create", topic, "g")
    return topic


@situation("topic_timer")
def timer_of_its_topic(q):
    cli("publish", group_of(q), "x", "--key", "k", "--route-when-due", "--at", str(FUTURE_MS))
    return {"key": "k"}, f"holds the message as a timer, and routes it to its groups at {FUTURE_YEAR}", UNTIL


@situation("undecided")
def prepared_in_its_topic(q):
    cli("publish", group_of(q), "x", "--key", "k", "--prepare")
    return {"key": "k"}, "until its transaction is committed", {}


@situation("in_history")
def consumed_by_a_group(q):
    cli("publish", group_of(q), "x", "--key", "k")
    q.settle("ack")
    return {"key": "k"}, "keeps it in its history.*To deliver it again, run 'holdfast replay", {}


@situation("group_behind")
def beyond_the_room_of_a_group(q):
    topic = group_of(q)
    for key in "first", "second", "k":
        cli("publish", topic, "x", "--key", key)
        q.settle("ack")
    q.call("QUEUE_SET", attributes={"max_messages": 1})
    cli("group", "reset", topic, "g", "--to", "1970-01-02T00:00:00Z")
    return {"key": "k"}, "waits in the topic's history, because the group is behind", {}


@situation("bundle")
def final_job(q):
    q.call("BUNDLE_OPEN", bundle="import")
    part = q.send(bundle="import")
    q.call("BUNDLE_CLOSE", bundle="import", final_job={"body": "last"})
    return {"key": "import"}, f"its final job waits for its parts.*The first pending part is {part}", {}


@situation("no_consumer")
def job_with_the_name_of_a_cancelled_bundle(q):
    q.call("BUNDLE_OPEN", bundle="import")
    q.call("BUNDLE_CANCEL", bundle="import")
    return {"key": "import"}, "no consumer is connected", {"id": q.send(keys=["import"])}


@situation("empty")
def empty(q):
    q.call("QUEUE_SET", attributes={"dead_letter": Queue().name})
    q.give_up("bad")
    return {}, f"^The queue is empty. It has 1 dead letter: see 'holdfast failed list {q.name}'", {}


@situation("paused")
def queue_paused(q):
    q.call("PAUSE", mode="both")
    return {}, "^The queue is paused. To resume", {}


@situation("no_consumer")
def queue_without_consumer(q):
    q.send(group="G")
    q.send(group="G")
    return {}, "^2 messages are ready, but no consumer is connected", {}


@situation("scheduled")
def queue_with_nothing_due(q):
    q.send(delay="2h")
    return {}, "^No message is ready; the first of 2 scheduled messages is scheduled for", {"id": q.send(delay="1h")}


@situation("behind_group")
def queue_with_a_stuck_group(q):
    first = q.send(group="G")
    q.send(group="G")
    q.settle("fail", delay="1h")
    return {}, f"^The only ready message waits behind message {first}", {}


def timeless(sentence):
    return re.sub(r"\d+ (ms|s|min|h|days)\b", "", sentence.strip())


class Explain(unittest.TestCase):
    def test_situations(self):
        for function, reason, attributes in SITUATIONS:
            with self.subTest(function.__name__), running:
                q = Queue(**attributes)
                question, pattern, fields = function(q)
                words = ["explain", q.name, *(["--key"] if "key" in question else []), *question.values()]
                by_http, by_cli = q.call("EXPLAIN", **question), json.loads(cli(*words, "--json"))
                for response in by_http, by_cli:
                    self.assertEqual(response["reason"], reason, response)
                    self.assertRegex(response["explanation"], pattern)
                    self.assertEqual({name: response.get(name) for name in fields}, fields)
                sentence = cli(*words)
                self.assertEqual(timeless(sentence), timeless(by_http["explanation"]))
                if os.environ.get("HOLDFAST_SHOW"):
                    print(sentence, end="")

    def test_a_backlog_is_told_with_the_run_time_and_its_length(self):
        q = Queue()
        with running:
            q.send()
            cli("worker", q.name, "--until-empty", "--", "sleep", "0.1")
            busy_worker(q)
            q.call("SEND", entries=[{"body": "x"}] * 200)
            response = json.loads(cli("explain", q.name, "--json"))
        self.assertGreaterEqual(response["run_time"], 100)
        self.assertEqual(response["backlog_time"], 200 * response["run_time"])
        self.assertRegex(response["explanation"], "A job takes .* With 1 running at once, the backlog needs about")

    def test_every_reason_is_tried_and_documented(self):
        reasons = set(re.findall(r"X\([A-Z_]+, (\w+)\)", pathlib.Path("raftlog/machine/history/explain.h").read_text()))
        self.assertEqual({reason for _, reason, _ in SITUATIONS}, reasons)
        page = pathlib.Path("docs/troubleshooting.md").read_text()
        self.assertEqual([reason for reason in reasons if f"`{reason}`" not in page], [])

    def test_nothing_is_told_across_permissions(self):
        last = Queue()
        dead = Queue(dead_letter=last.name)
        q = Queue(dead_letter=dead.name)
        tokens = {user: new_user(user)["secret"] for user in ("viewer", "holder")}
        for user in tokens:
            grant(user, q.name, "receive")

        def ask(user, message):
            return json.dumps(api("EXPLAIN", tokens[user], queue=q.name, id=message)[1])

        message = q.give_up("card 4711")
        self.assertIn("dead_lettered", ask("viewer", message))
        self.assertNotIn("card 4711", ask("viewer", message))
        dead.settle("reject")
        self.assertNotRegex(ask("viewer", message), rf"\b{last.name}\b")
        with running:
            held = busy_worker(q, tokens["holder"])
            self.assertIn("user holder", ask("holder", held))
            self.assertNotRegex(ask("viewer", held), r"holder|127\.0\.0\.1")

    def test_bad_questions_are_errors(self):
        q = Queue()
        self.assertEqual(holdfast("explain", q.name, "order-17").returncode, 2)
        self.assertIn("QueueNotFound", holdfast("explain", "nowhere").stderr)
        self.assertEqual(api("EXPLAIN", ROOT, queue=q.name, id=q.send(), key="k")[0], "InvalidArgument")
