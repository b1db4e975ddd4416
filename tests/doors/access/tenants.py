"""What the walk cannot show: credentials, revoked grants, a tenant's lists and CLI, forged and failed audit events."""

import json
import time
import unittest

from servers import (
    CLIENT,
    ROOT,
    WORK,
    Audit,
    Text,
    api,
    grant,
    holdfast,
    native,
    native_kept_open,
    new_user,
    request,
    rocketmq,
    root,
    sqs,
)
from support import FUTURE_MS, FUTURE_YEAR, PATIENCE, node_metrics, until

# A search finds a queue only after the next sample, so these are created before any test runs.
SEARCHED = ["mine-found", "theirs-found"]
for searched in SEARCHED:
    root("QUEUE_CREATE", queue=searched)


class DeniedConsumer(unittest.TestCase):
    def test_nobody_leaves_messages_for_it(self):
        allowed, denied = new_user("filter.allowed"), new_user("filter.denied")
        grant("filter.allowed", "filtered*", "manage")
        root("TOPIC_CREATE", topic="filtered")
        root("QUEUE_CREATE", queue="filtered:g")
        root("TOPIC_SUBSCRIBE", topic="filtered", queue="filtered:g")

        def receive(key, tags, client=None):
            values = {"group": {"name": "g"}, "queue": {"topic": {"name": "filtered"}}, "max": 16}
            values |= {"invisible": {"seconds": 60}, "wait": {"nanos": 1}, "filter": {"type": 1, "expression": tags}}
            answers = rocketmq("ReceiveMessage", ("ReceiveRequest", "ReceiveAnswer"), key, client, **values)
            return answers[0]["status"]["code"]

        def is_left():
            root("PUBLISH", topic="filtered", entries=[{"body": "x", "tag": "other"}])
            self.assertIn(receive(allowed, "paid"), (20000, 40401))
            return root("QUEUE_SHOW", queue="filtered:g")["queue_infos"][0]["ready"] > 0

        self.assertEqual(receive(denied, "*"), 40300)
        self.assertFalse(is_left())
        grant("filter.denied", "filtered*", "receive")
        self.assertNotEqual(receive(denied, "*"), 40300)
        # Nobody can make it count as denied by using its client id.
        self.assertEqual(receive(new_user("filter.twin"), "*", denied["id"]), 40300)
        self.assertTrue(is_left())


class Expiry(unittest.TestCase):
    def test_the_next_token_to_expire_is_listed_and_measured(self):
        def series():
            return [line for line in node_metrics().splitlines() if 'user="expiring"' in line]

        def listed(*flags):
            return next(line for line in holdfast("user", "list", *flags).stdout.splitlines() if "expiring" in line)

        new_user("expiring")  # its key never expires
        self.assertEqual((series(), listed()), ([], "expiring  (no password)"))
        soon_ms = FUTURE_MS + 40 * 86_400_000
        brief_ms = int(time.time() * 1000) + 3000
        for name, expires_ms in ("expired", brief_ms), ("later", soon_ms + 1000), ("soon", soon_ms):
            root("TOKEN_CREATE", user="expiring", name=name, hash=name.encode().zfill(32), expires_at=expires_ms)
        name = 'holdfast_token_expires_seconds{user="expiring",token='
        until(lambda: not any('"expired"' in line for line in series()), "the first token has expired")
        self.assertEqual(series(), [f'{name}"soon"}} {soon_ms // 1000}'])
        self.assertIn(f"a token expires {FUTURE_YEAR}-02-", listed())
        self.assertEqual(json.loads(listed("--json"))["token_expires_at"], soon_ms)
        root("TOKEN_REVOKE", user="expiring", name="soon")
        self.assertEqual(series(), [f'{name}"later"}} {soon_ms // 1000 + 1}'])
        root("USER_SET", user="expiring", disabled=True)
        self.assertEqual(series(), [])


class Overfill(unittest.TestCase):
    def test_only_a_consumer_of_the_queue_may_overfill_it(self):
        token = new_user("overfiller")["secret"]
        root("QUEUE_CREATE", queue="overfilled")
        for pattern, permission, status in ("overfilled", "send", "AccessDenied"), ("overfilled*", "receive", "OK"):
            grant("overfiller", pattern, permission)
            self.assertEqual(api("SEND", token, queue="overfilled", entries=[{"body": "x"}], overfill=True)[0], status)

    def test_a_publisher_overfills_only_subscribers_that_it_consumes(self):
        token = new_user("overpublisher")["secret"]
        root("TOPIC_CREATE", topic="overpublished")
        root("QUEUE_CREATE", queue="oversubscribed", attributes={"max_messages": 1})
        root("TOPIC_SUBSCRIBE", topic="overpublished", queue="oversubscribed")
        for name, permission, ready in ("overpublished", "send", 1), ("oversubscribed", "receive", 3):
            grant("overpublisher", name, permission)
            api("PUBLISH", token, topic="overpublished", entries=[{"body": "x"}] * 2, overfill=True)
            self.assertEqual(root("QUEUE_SHOW", queue="oversubscribed")["queue_infos"][0]["ready"], ready)

    def test_a_prepare_overfills_only_subscribers_that_its_user_consumes(self):
        token = new_user("preparer")["secret"]
        root("TOPIC_CREATE", topic="overprepared")
        root("QUEUE_CREATE", queue="prepared-for", attributes={"max_messages": 1})
        root("TOPIC_SUBSCRIBE", topic="overprepared", queue="prepared-for")
        root("SEND", queue="prepared-for", entries=[{"body": "x"}])
        for name, permission, status in ("overprepared", "send", "QueueFull"), ("prepared-for", "receive", "OK"):
            grant("preparer", name, permission)
            reply = api("TOPIC_PREPARE", token, topic="overprepared", send={"body": "x"}, overfill=True)
            self.assertEqual(reply[0], status)


class Tenant(unittest.TestCase):
    """The user `a` manages the names that self.a gives. Those of self.b are another tenant's."""

    def setUp(self):
        self.user = "a." + self._testMethodName[5:40]
        self.token = new_user(self.user)["secret"]
        grant(self.user, self.a("*"), "manage")

    def a(self, name):
        return f"{self.user}-{name}"

    def b(self, name):
        return f"b{self.user[1:]}-{name}"

    def done(self, *words, token=None, **variables):
        result = holdfast(*words, token=self.token if token is None else token, **variables)
        self.assertEqual(result.returncode, 0, (words, result.stderr))
        self.assertNotIn("AccessDenied", result.stderr, words)
        return result.stdout.strip()

    def denied(self, why, *words, token=None):
        result = holdfast(*words, token=token or self.token)
        self.assertEqual(result.returncode, 1, words)
        self.assertRegex(result.stderr, "AccessDenied.*" + why)

    def dead_letter(self, origin, dead, **fields):
        root("QUEUE_CREATE", queue=dead)
        root("QUEUE_CREATE", queue=origin, attributes={"dead_letter": dead})
        root("SEND", queue=origin, entries=[{"body": "x", **fields}])
        receipt = root("RECEIVE", queues=[origin])["messages"][0]["receipt"]
        root("SETTLE", queue=origin, kind="reject", entries=[{"receipt": receipt}])


class Tokens(Tenant):
    def test_a_token_creates_nothing_that_expires_later(self):
        grant(self.user, "*", "cluster")
        root("USER_SET", user=self.b("user"))
        short = self.done("user", "token", self.user, "short", "--expires-in", "1h", token=ROOT)
        for user in (self.user, self.b("user")):
            for kind in (["token"], ["key", "--key-secret-file", str(WORK / "keys")]):
                for name, expiry in (("x", []), ("x", ["--expires-in", "2h"]), ("short", [])):
                    self.denied("outlives", "user", *kind, user, name, *expiry, token=short)
                self.done("user", *kind, user, "x", "--expires-in", "30m", token=short)
        self.assertEqual(
            native("TOKEN_CREATE", short, user=self.user, name="x", hash=b"h" * 32, expires_at=0), "AccessDenied"
        )

    def test_a_token_sets_no_password(self):
        verifier = {"salt": b"s" * 16, "iterations": 4096, "stored_key": b"k" * 32, "server_key": b"k" * 32}
        self.assertEqual(native("USER_SET", self.token, user=self.user, **verifier), "AccessDenied")
        grant(self.user, "*", "cluster")
        self.assertEqual(api("USER_SET", self.token, user=self.b("user"), **verifier)[0], "AccessDenied")
        self.assertEqual(api("USER_SET", self.token, user=self.b("user"))[0], "OK")
        self.assertEqual(api("USER_SET", ROOT, user=self.b("user"), **verifier)[0], "OK")

    def test_a_token_takes_its_descendants_with_it(self):
        sibling = self.done("user", "token", self.user, "sibling", token=ROOT)
        child = self.done("user", "token", self.user, "child")
        grandchild = self.done("user", "token", self.user, "grandchild", token=child)
        for verb, name in (("revoke-token", "sibling"), ("token", "sibling"), ("token", "walk")):
            self.denied("only itself", "user", verb, self.user, name, token=child)
        self.done("user", "token", self.user, "spare", token=child)
        self.done("user", "revoke-token", self.user, "spare")
        self.done("user", "revoke-token", self.user, "walk", token=ROOT)
        self.assertEqual([native("PING", one) for one in (child, grandchild, sibling)], ["AuthFailed"] * 2 + ["OK"])


class Hints(Tenant):
    def test_a_hint_keeps_the_grant_on_its_scope(self):
        queue = self.b("q")
        grant(self.user, self.b("q*"), "send")
        self.denied(f"grant {self.user} '{queue}' receive[)]", "receive", queue)
        grant(self.user, queue, "send")
        self.denied(f"'{queue}' send receive[)]", "receive", queue)
        self.denied(f"'{queue}' send manage[)]", "queue", "create", queue)
        grant(self.user, "*", "receive")
        self.denied("'[*]' receive cluster[)]", "user", "list")

    def test_creating_a_queue_asks_for_manage(self):
        queue = self.b("q").replace(".", "-")
        status, text = sqs("CreateQueue", self.token, QueueName=queue)
        self.assertEqual(status, 403)
        self.assertIn(f"no permission to manage on {queue}", text)


class Names(Tenant):
    def test_push_targets_are_listed_with_receive(self):
        queue = self.b("q")
        root("QUEUE_CREATE", queue=queue)
        root("PUSH_SET", queue=queue, attributes={"url": "http://app.test/"})
        grant(self.user, queue, "send")
        before = api("PUSH_LIST", self.token)[1]
        self.assertEqual(before.get("targets", []), [])
        self.assertTrue(api("PUSH_LIST", self.token, if_version=before["version"])[1]["unchanged"])
        grant(self.user, queue, "receive")
        after = api("PUSH_LIST", self.token, if_version=before["version"])[1]
        self.assertEqual([one["queue"] for one in after["targets"]], [queue])

    def test_a_user_without_grants_cannot_report_as_a_gateway(self):
        self.assertEqual(native("PUSH_REPORT", self.token, gateway="g"), "OK")
        grant(self.user, self.a("*"))
        self.assertEqual(native("PUSH_REPORT", self.token, gateway="g"), "AccessDenied")

    def test_a_report_needs_receive_and_cannot_plant_a_secret(self):
        reports = []
        for name in (self.a("q"), self.b("q")):
            root("QUEUE_CREATE", queue=name)
            version = root("PUSH_SET", queue=name, attributes={"url": "http://app.test/"})["version"]
            reports.append({"queue": name, "version": version, "secret": "planted"})
        with native_kept_open("PUSH_REPORT", self.token, gateway="mine", reports=reports):
            own, other = (root("PUSH_LIST", queue=one["queue"])["targets"][0] for one in reports)
        self.assertEqual([own["served_by"], other["served_by"]], [1, 0])
        self.assertNotIn("planted", json.dumps(own))
        self.assertRegex(json.dumps(other), '"mine"[^}]*no permission to receive')

    def test_a_redrive_returns_only_to_permitted_queues(self):
        dead = self.a("dead")
        self.dead_letter(self.a("in"), dead, tag="mine")
        self.dead_letter(self.b("in"), dead, group="g")
        root("QUEUE_SET", queue=self.b("in"), attributes={"dead_letter": None})
        self.denied("send on " + self.b("in"), "redrive", "start", dead)
        self.assertIn("moved 1", self.done("redrive", "start", dead, "--filter", "mine", "--wait", "60s"))

    def test_a_redrive_counts_on_messages_that_return(self):
        self.dead_letter(self.b("in"), self.a("dead"))
        root("RECEIVE", queues=[self.a("dead")], lease=600000)
        self.denied("send on " + self.b("in"), "redrive", "start", self.a("dead"))

    def test_a_redrive_counts_on_a_queue_that_dead_letters_elsewhere_by_now(self):
        dead = self.a("dead")
        self.dead_letter(self.b("in"), dead)
        root("QUEUE_SET", queue=self.b("in"), attributes={"dead_letter": None})
        root("RECEIVE", queues=[dead], lease=600000)
        self.denied("send on " + self.b("in"), "redrive", "start", dead)
        root("QUEUE_PURGE", queue=dead)
        self.dead_letter(self.a("in"), dead)
        root("RECEIVE", queues=[dead], lease=600000)
        self.done("redrive", "start", dead)

    def test_a_recall_leaves_other_topics_alone(self):
        a, b = self.a, self.b
        for name in (a("topic"), b("topic")):
            root("TOPIC_CREATE", topic=name)
        for queue, topics in ((b("one"), [a("topic")]), (b("both"), [a("topic"), b("topic")])):
            root("QUEUE_CREATE", queue=queue)
            for topic in topics:
                root("TOPIC_SUBSCRIBE", topic=topic, queue=queue)
        later = {"body": "x", "keys": ["k"], "delay": 3600000}
        root("SEND", queue=b("one"), entries=[later])
        root("PUBLISH", topic=b("topic"), entries=[later])
        root("PUBLISH", topic=a("topic"), entries=[later, {"body": "x", "keys": ["k"]}])
        self.assertEqual(api("TOPIC_RECALL", self.token, topic=a("topic"), key="k")[1]["count"], 2)
        for queue in (b("one"), b("both")):
            shown = root("QUEUE_SHOW", queue=queue)["queue_infos"][0]
            self.assertEqual((shown["scheduled"], shown["ready"]), (1, 1))

    def test_the_cli_needs_no_grant_on_all_names(self):
        a, b = self.a, self.b
        for name in (a, b):
            self.dead_letter(name("in"), name("dead"))
            root("TOPIC_CREATE", topic=name("topic"))
        foreign = root("REDRIVE_START", queue=b("dead"))["redrives"][0]["redrive"]
        self.assertIn("matched 1, moved 0", self.done("redrive", "start", a("dead"), "--dry-run"))
        started = self.done("redrive", "start", a("dead"), "--wait", "60s")
        self.assertRegex(started, "done .* moved 1")
        self.assertEqual(self.done("redrive", "status", started.split()[0]), started)
        self.denied(b("dead"), "redrive", "status", str(foreign))
        self.assertIn("moved 1", self.done("queue", "move", a("in"), a("dead"), "--wait", "60s"))
        for words in (["queue", "list"], ["queue", "list", "a"], ["stats"], ["topic", "list"], ["redrive", "list"]):
            shown = self.done(*words)
            self.assertIn(a(""), shown, words)
            self.assertNotIn(b(""), shown, words)
        self.assertIn("did you mean " + a("dead"), holdfast("peek", a("daed"), token=self.token).stderr)
        self.done("user", "show", self.user)

    def test_a_search_shows_only_the_users_queues(self):
        grant(self.user, SEARCHED[0], "send")
        deadline = time.monotonic() + PATIENCE
        while len(root("QUEUE_SEARCH", contains="-found").get("queue_infos", [])) < 2:  # until the next sample
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.2)
        found = api("QUEUE_SEARCH", self.token, contains="-found")[1]["queue_infos"]
        self.assertEqual([queue["name"] for queue in found], SEARCHED[:1])


class Log(Tenant):
    def test_repeated_actions_have_a_line_each(self):
        audit = Audit()
        for i in range(40):
            for op in ("QUEUE_CREATE", "QUEUE_DELETE"):
                self.assertEqual(native(op, self.token, queue=self.a(f"q{i}")), "OK")
        self.assertEqual(len(audit.new(user=self.user, result="OK")), 80)

    def test_a_user_cannot_write_fields(self):
        audit, forged = Audit(), "x result=OK user=admin\n"
        native("POLICY_SET", self.token, pattern=forged, attributes=Text({forged: forged}))
        [line] = audit.new()
        self.assertEqual((line["user"], line["result"]), (self.user, "AccessDenied"))
        self.assertEqual(line["target"], "x%20result%3DOK%20user%3Dadmin%0A")

    def test_a_client_cannot_choose_its_address(self):
        audit = Audit()
        native("QUEUE_CREATE", self.token, queue=self.a("q"), origin="192.0.2.1")
        [line] = audit.new()
        self.assertEqual((line["from"].split(":")[0], line["claimed"], line["result"]), (CLIENT, "192.0.2.1", "OK"))
        body = json.dumps({"queue": self.a("q")})
        request("POST", "/v1/queue-purge", self.token, body, **{"X-Forwarded-For": "192.0.2.1"})
        self.assertEqual([line["from"].split(":")[0] for line in audit.new()], [CLIENT])
        self.assertEqual(api("QUEUE_PURGE", self.token, queue=self.a("q"), origin="192.0.2.1")[0], "InvalidArgument")

    def test_a_cursor_or_an_invalid_field_hides_nothing(self):
        root("QUEUE_CREATE", queue=self.a("q"))
        audit = Audit()
        native("QUEUE_PURGE", self.token, queue=self.a("q"), cursor=bytes(8))
        native("QUEUE_DELETE", self.token, queue="no name")
        self.assertEqual([line["op"] for line in audit.new(user=self.user)], ["QUEUE_PURGE", "QUEUE_DELETE"])

    def test_a_transaction_has_a_line_for_each_cancel(self):
        audit = Audit()
        native(
            "TX",
            self.token,
            items=[{"queue": name("q"), "kind": 8, "cancel": {"key": "k"}} for name in (self.a, self.b)],
        )
        self.assertEqual([line["target"] for line in audit.new(change="cancel,key=k")], [self.a("q"), self.b("q")])

    def test_logins_name_the_user_and_the_credential(self):
        audit = Audit()
        (WORK / "password").write_text("the right one\n")
        self.done("user", "password", self.user, "--new-password-file", str(WORK / "password"), token=ROOT)
        self.assertEqual(audit.new(op="USER_SET")[0]["credential"], "root-token")
        self.done("queue", "create", self.a("q"), token="", HOLDFAST_USER=self.user, HOLDFAST_PASSWORD="the right one")
        self.assertEqual(audit.new(user=self.user)[0]["credential"], "password")
        for user in (self.user, "nobody"):
            holdfast("stats", token="", HOLDFAST_USER=user, HOLDFAST_PASSWORD="wrong")
            self.assertTrue(audit.new(op="LOGIN", user=user, credential="password", result="AuthFailed"))
        root("USER_SET", user=self.user, disabled=True)
        native("PING", self.token)
        self.assertTrue(audit.new(op="LOGIN", user=self.user, credential="token:walk", result="AuthFailed"))

    def test_a_wrong_token_names_the_gateways_client(self):
        audit = Audit("gateway")
        self.assertEqual(api("STATS", "no-token-of-anybody-at-all")[0], "AuthFailed")
        self.assertEqual([line["from"].split(":")[0] for line in audit.new(result="AuthFailed")], [CLIENT])
