#!/usr/bin/env python3
"""`holdfast apply` and `holdfast export`, on one node that requires logins.

usage: HOLDFAST_BUILD=build tests/cluster/definitions.py [TEST...]
"""

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from support import BUILD, FUTURE_YEAR, ROOT

FUTURE = f"{FUTURE_YEAR}-01-01T00:00:00Z"
PAGE = (ROOT / "docs/definitions.md").read_text()
EXAMPLE, COMMANDS, OUTPUT = (re.search(rf"```{kind}\n(.*?)```", PAGE, re.S)[1] for kind in ("json", "sh", "text"))
EMPTY = {"policies": [], "queues": [], "topics": [], "recurring": [], "push": [], "users": []}


def setUpModule():
    folder = unittest.enterModuleContext(tempfile.TemporaryDirectory())
    os.chdir(folder)
    os.umask(0o077)
    os.environ["PATH"] = f"{BUILD}:{os.environ['PATH']}"
    os.environ["HOLDFAST_TOKEN"] = "a-token-of-the-root-of-this-test"
    Path("root").write_text(os.environ["HOLDFAST_TOKEN"])
    program, place = ROOT / "deploy/local-cluster", ["--dir", folder + "/cluster"]
    unittest.addModuleCleanup(subprocess.check_output, [program, "stop", *place])
    options = ["--auth", "yes", "--root-token-file", folder + "/root"]
    if "HOLDFAST_TEST_PORTS" in os.environ:
        place = [*place, "--base-port", os.environ["HOLDFAST_TEST_PORTS"].split("-")[0]]
    subprocess.check_output([program, "start", *place, "--nodes", "1", "--build", BUILD, "--", *options])
    os.environ["HOLDFAST_CLUSTER"] = subprocess.check_output([program, "addresses", *place], text=True).strip()


def tool(line, *more, code=0, token=None, stdin=None):
    environment = {**os.environ, **({"HOLDFAST_TOKEN": token} if token else {})}
    done = subprocess.run(
        ["holdfast", *line.split(), *more], capture_output=True, text=True, env=environment, input=stdin
    )
    assert done.returncode == code, done
    return done


def rows(line, **how):
    return [json.loads(row) for row in tool(line + " --json", **how).stdout.splitlines()]


def attributes(queue):
    return rows(f"queue show {queue}")[0]["attributes"]


def export(prefix="", **how):
    return tool("export " + prefix, **how).stdout


def apply(file, flags="", **how):
    text = json.dumps(file, indent=1) if isinstance(file, dict) else file
    Path("f.json").write_bytes(text.encode() if isinstance(text, str) else text)
    return tool("apply f.json " + flags, **how)


def changes(file, flags="", **how):
    report = json.loads(apply(file, flags + " --json", **how).stdout)
    return [f"{one['action']} {one['kind']} {one['name']}" for one in report["changes"]]


def writes():
    """The audit log has a line for each request that changes a definition, even if it has no effect."""
    log = "".join(path.read_text(errors="replace") for path in Path("cluster").rglob("*log") if path.is_file())
    return len(
        re.findall(
            r"(QUEUE|TOPIC|POLICY|RECUR|PUSH|USER|GRANT)_(CREATE|SET|DELETE|REMOVE|\w*SUBSCRIBE|LABEL|LIMIT)", log
        )
    )


def empty_the_cluster():
    for one in rows("policy list"):
        tool("policy remove", one["pattern"], *["--override"] * one["override"])
    for kind in ("topic", "queue"):
        for name in tool(f"{kind} list").stdout.split():
            tool(f"{kind} delete {name} --force")
    for one in rows("user list"):
        tool("user delete", one["user"])


def queue(name, **given):
    return {"name": name, "attributes": given}


def rule(**given):
    return {"queue": "q", "key": "k", "template": {"body": "x"}, **given}


def tenant(name, *grants):
    tool(f"user create {name} --no-password")
    for grant in grants:
        tool(f"user grant {name} {grant}")
    return rows(f"user token {name} t")[0]["token"]


class Case(unittest.TestCase):
    def setUp(self):
        empty_the_cluster()

    def settles(self, file, flags="", **how):
        """Apply twice. The second run sends no write."""
        made = changes(file, flags, **how)
        before = writes()
        self.assertEqual(changes(file, flags, **how), [])
        self.assertEqual(writes(), before)
        return made

    def rejects(self, file, said, flags="", **how):
        before = writes()
        errors = apply(file, flags, code=1, **how).stderr
        self.assertRegex(errors, said)
        self.assertEqual(writes(), before)
        return errors


class Apply(Case):
    def test_the_page(self):
        Path("holdfast.json").write_text(EXAMPLE)
        said = subprocess.check_output(["sh", "-ec", COMMANDS], text=True)
        self.assertRegex(said, r"(?s)Dry run: 8 to create.*\n8 created.*\nNo changes.\n$")
        self.assertEqual([attributes("shop/mail")[name] for name in ("lease", "max_failures")], [120000, 100])
        self.assertEqual(attributes("shop/dead")["max_failures"], 0)
        tool("publish shop/orders hello --tag paid")
        self.assertEqual(rows("stats shop/mail")[0]["ready"], 1)
        self.assertEqual(apply(EXAMPLE.replace('"2m"', '"5m"')).stdout, OUTPUT)

    def test_a_dry_run_writes_nothing(self):
        before = writes()
        report = json.loads(apply(EXAMPLE, "--dry-run --json").stdout)
        apply(EXAMPLE, "--check", code=1)
        self.assertEqual(writes(), before)
        self.assertEqual(report["changes"][1]["fields"]["attributes.lease"], {"after": "2m"})
        self.assertEqual({one["applied"] for one in report["changes"]}, {False})
        self.assertEqual(len(self.settles(EXAMPLE)), 8)
        self.assertEqual(writes(), before + 8)
        apply(EXAMPLE, "--check")

    def test_an_export_rebuilds_the_cluster(self):
        for line in (
            "queue create z retry=steps retry_steps=1s,5m max_bytes=1000001 label.b=2 label.a=é\x7f",
            "queue create m dead_letter=z on_expire=dead_letter strict_receipts=true retention=36h",
            "queue create a dead_letter=m max_message_bytes=1MiB",
            "policy set * lease=2m on_full= --max-queues 2 --priority 3",
            "policy set a max_failures=4 dead_letter=z --override",
            "topic create t",
            "topic subscribe t a --filter x||y",
            "topic subscribe t m --fallback",
            "topic label t k=v --queue a",
            "topic label t owner=me",
            "recur set a k body --every 90s --count 5 --overlap skip --attr n=1 --attr f=1.0 --attr s=x --tag t --ttl 1h",
            f"recur set m é body --cron @daily --zone Asia/Tokyo --catch-up all --until {FUTURE} --key o",
            "user create ann --no-password",
            "user grant ann a* send receive",
            "user limit ann --connections 3",
        ):
            tool(line)
        Path("body").write_bytes(b"\xff\x00")
        tool(f"recur set z binary --file body --every 1h --at {FUTURE}")

        def state():
            return [[attributes(name), rows(f"recur list {name}")[0].get("body_base64")] for name in "amz"]

        first, before = export(), state()
        self.assertEqual(self.settles(first, "--prune"), [])
        empty_the_cluster()
        self.settles(first)
        self.assertEqual([export(), state()], [first, before])
        backwards = json.loads(first, object_pairs_hook=lambda pairs: dict(reversed(pairs)))
        empty_the_cluster()
        self.settles({name: part[::-1] if isinstance(part, list) else part for name, part in backwards.items()})
        self.assertEqual(export(), first)

    def test_files_that_releases_exported_keep_their_meaning(self):
        """exports/ has the files that the CLI of 0.3.0 wrote for a cluster of each release."""
        for name in "cli-0.3.0-of-0.2.0", "cli-0.3.0":
            file = (ROOT / f"tests/cluster/exports/{name}.json").read_text()
            empty_the_cluster()
            self.settles(file)
            self.assertEqual(json.loads(export()), json.loads(file))
            self.assertEqual([attributes(name)["lease"] for name in ("shop/old", "shop/mail")], [30000, 120000])

    def test_a_file_without_units_or_rules_gets_the_values_of_policies(self):
        file = (ROOT / "tests/cluster/exports/console-0.2.0.json").read_text()
        self.rejects(file, 'retention needs a unit: .* or "1209600000ms"')
        self.settles(file.replace("1209600000", '"1209600000ms"'))
        self.assertEqual([attributes(name)["lease"] for name in ("shop/old", "shop/mail")], [120000, 120000])

    def test_a_rule_keeps_its_times_and_counts(self):
        tool("queue create q")
        tool("recur set q k x --every 1s --count 1 --attr b=1 --attr a=2")
        tool("recur set q hourly x --every 1h")
        tool("receive q --wait 20s")
        before = rows("recur list q")
        once = rule(every=1000, count=1, catch_up="one", template={"body": "x", "attributes": {"a": 2, "b": 1}})
        self.assertEqual(changes({"recurring": [once, rule(key="hourly", every="60m")]}), [])
        self.assertEqual([rows("recur list q"), before[1]["fired"]], [before, 1])

    def test_a_file_without_retry_max_raises_the_minute_of_an_older_queue(self):
        tool("queue create q retry_max=1m")
        self.assertEqual(changes({"queues": [queue("q", retry_max="1m")]}), [])
        self.assertEqual(self.settles({"queues": [queue("q")]}), ["update queue q"])
        self.assertEqual(attributes("q")["retry_max"], 3600000)

    def test_a_command_keeps_the_zone_and_the_filters_that_a_file_removes(self):
        def shown():
            [rule], [subscription] = (
                json.loads(export())["recurring"],
                json.loads(export())["topics"][0]["subscriptions"],
            )
            return rule.get("zone"), subscription.get("filter"), subscription.get("where")

        for line in (
            "queue create q",
            "topic create t",
            "recur set q k x --cron @daily --zone Asia/Tokyo",
            "recur set q k y --cron @hourly",
            "topic subscribe t q --where a>1",
            "topic subscribe t q --filter paid",
        ):
            tool(line)
        self.assertEqual(shown(), ("Asia/Tokyo", "paid", "a>1"))
        self.assertIn("1 recurring rule: delete it with --force", tool("queue delete q", code=1).stderr)
        topic = {"name": "t", "subscriptions": [{"queue": "q"}]}
        self.settles({"recurring": [rule(cron="@hourly")], "topics": [topic]})
        self.assertEqual(shown(), (None, None, None))
        topic["subscriptions"][0]["where"] = "region = eu"
        self.rejects({"topics": [topic]}, "write 'eu' for a string")

    def test_a_rule_keeps_its_largest_integers(self):
        tool("queue create q")
        attributes = {"large": {"unsigned": str(2**63 + 1)}, "low": -(2**63)}
        apply({"recurring": [rule(every="1h", template={"body": "x", "attributes": attributes})]})
        self.assertEqual(json.loads(export())["recurring"][0]["template"]["attributes"], attributes)

    def test_a_removed_attribute_returns_to_the_policy_or_the_default(self):
        tool("policy set q max_failures=5")
        self.settles({"queues": [queue("q", lease="1m", max_failures=0)]})
        self.assertEqual(attributes("q")["max_failures"], 0)
        self.settles({"queues": [{"name": "q"}]})
        self.assertEqual([attributes("q")[name] for name in ("lease", "max_failures")], [30000, 5])

    def test_an_overriding_policy_wins_until_it_is_pruned(self):
        tool("queue create other")
        policy = {"pattern": "*", "override": True, "attributes": {"lease": "5m"}}
        file = {"policies": [policy], "queues": [queue("q", lease="1m")]}
        self.assertIn("update queue other", self.settles(file))
        self.assertIn("a policy overrides its lease", apply(file).stderr)
        policy["attributes"]["lease"] = "6m"
        self.settles(file)
        self.assertEqual(attributes("q")["lease"], 360000)
        self.settles({"policies": [], "queues": [*file["queues"], queue("other"), queue("new")]}, "--prune")
        self.assertEqual([attributes(name)["lease"] for name in ("q", "other", "new")], [60000, 30000, 30000])

    def test_the_report_is_true_when_one_of_two_overriding_policies_goes(self):
        weak, strong = (
            {"pattern": p, "override": True, "attributes": {"lease": v}} for p, v in (("*", "1m"), ("q*", "2m"))
        )
        self.settles({"policies": [weak, strong], "queues": [queue("q")]})
        self.assertEqual(self.settles({"policies": [weak]}, "--prune"), ["delete policy q* (override)"])
        self.assertEqual(attributes("q")["lease"], 120000)

    def test_a_limit_is_checked_first_and_raised_first(self):
        tool("policy set * --max-queues 1")
        file = {"queues": [queue("a"), queue("b")]}
        self.rejects(file, "queue b: the policy for . allows only 1")
        self.settles({**file, "policies": [{"pattern": "*", "limit": 2}]})

    def test_dead_letter_queues_can_trade_places(self):
        self.settles({"queues": [queue("a"), queue("b", dead_letter="a")]})
        self.rejects({"queues": [queue("a", dead_letter="b")]}, "cycle")
        self.settles({"queues": [queue("a", dead_letter="b"), queue("b")]})

    def test_a_failure_halfway_is_reported_and_the_next_run_finishes(self):
        # The tenant cannot see the queue that uses up the limit.
        tool("queue create other")
        tool("policy set other,shop/b --max-queues 1")
        token = tenant("shop", "shop/* manage")
        file = {"queues": [queue("shop/a"), queue("shop/b"), queue("shop/c")]}
        done = apply(file, code=1, token=token)
        self.assertEqual(done.stdout, "+ queue shop/a\n")
        self.assertRegex(done.stderr, r"f.json:7 \(queue shop/b\).*allows 1 .*\n.*stopped after 1 of 3")
        tool("queue delete other")
        self.assertEqual(self.settles(file, token=token), ["create queue shop/b", "create queue shop/c"])

    def test_a_failure_within_a_batch_is_reported_with_all_that_was_made(self):
        tool("queue create other")
        tool("policy set other,shop/q45 --max-queues 1")
        token = tenant("shop", "shop/* manage")
        file = {"queues": [queue(f"shop/q{number:02}") for number in range(100)]}
        done = apply(file, code=1, token=token)
        made = [one["name"] for one in json.loads(export("shop/"))["queues"]]
        self.assertEqual(done.stdout.splitlines(), [f"+ queue {name}" for name in made])
        self.assertIn("shop/q46", made)
        self.assertNotIn("shop/q99", made)
        self.assertRegex(done.stderr, rf"\(queue shop/q45\).*allows 1 .*\n.*stopped after {len(made)} of 100")
        tool("queue delete other")
        self.assertEqual(len(self.settles(file, token=token)), 100 - len(made))


class Prune(Case):
    def test_nothing_is_deleted_without_the_flag(self):
        apply(EXAMPLE)
        before = export()
        file = {**EMPTY, "users": [{"user": "other"}]}
        self.assertIn("    queue shop/mail\n", apply(file, "--dry-run").stdout)
        self.assertEqual(changes(EMPTY), [])
        self.assertEqual(changes({"queues": [{"name": "shop/mail", "attributes": {"lease": "2m"}}]}), [])
        self.assertEqual(changes({}, "--prune"), [])
        self.assertEqual(changes({**EMPTY, "prefix": "pay/"}, "--prune"), [])
        self.assertEqual(export(), before)
        self.settles(file, "--prune")
        self.assertEqual(json.loads(export()), {"holdfast_definitions": 1, **file})

    def test_messages_need_a_second_flag(self):
        tool("queue create q retain_acked=1h")
        tool("send q x --delay 1h")
        self.rejects(EMPTY, "queue q: .* holds 1 message.*--force", "--prune")
        tool("send q x")
        tool("ack q", rows("receive q")[0]["receipt"])
        self.rejects({"queues": [queue("q")]}, "retain_acked=0 would delete 1 acked message.*apply --force")
        tool("send q x")
        tool("park q", rows("receive q")[0]["receipt"])
        policy = {"pattern": "*", "override": True, "attributes": {"retention": "1m"}}
        self.rejects({"policies": [policy]}, "queue q: retention=1m would delete 1 message")
        self.assertEqual(changes(EMPTY, "--prune --force"), ["delete queue q"])

    def test_a_queue_that_is_still_named_stays(self):
        apply(EXAMPLE)
        file = json.loads(EXAMPLE)
        self.rejects({**file, "queues": file["queues"][:1]}, "shop/dead is not in the file", "--prune --force")
        self.rejects({**file, "queues": file["queues"][1:]}, "subscription.*shop/mail is not in the file", "--prune")

    def test_what_the_gateway_created_stays(self):
        for line in (
            "queue create tube temporary=true",
            "queue create t:.held",
            "queue create dlq:g",
            "queue create t:g dead_letter=dlq:g label.rocketmq.moving=0",
            "topic create t",
            "topic subscribe t t:g",
            "topic subscribe t t:.held",
            "queue create q label.aws:Policy=p label.team=a",
        ):
            tool(line)
        self.assertNotRegex(export(), "tube|held|moving")
        self.assertEqual(self.settles({**EMPTY, "queues": [queue("q")]}, "--prune"), ["update queue q"])
        self.assertEqual(json.loads(export("q"))["queues"], [{"name": "q", "labels": {"aws:Policy": "p"}}])
        self.settles({"queues": [{"name": "q", "labels": {"aws:Policy": None}}, queue("tube")]})
        self.assertNotIn("aws:", export())
        self.assertFalse(attributes("tube")["temporary"])

    def test_the_progress_of_an_mns_subscribe_is_neither_exported_nor_applied(self):
        for line in (
            "queue create q",
            "topic create t",
            "topic subscribe t q",
            "topic label t mns.name=s mns.pending=yes --queue q",
        ):
            tool(line)
        file = json.loads(export())
        labels = file["topics"][0]["subscriptions"][0]["labels"]
        self.assertEqual(labels, {"mns.name": "s"})
        labels["mns.pending"] = None
        self.assertEqual(changes(file, "--prune"), [])
        self.assertIn("mns.pending", tool("topic show t --json").stdout)

    def test_every_consumer_group_and_tube_stays(self):
        for line in (
            "queue create shop/dlq:g",
            "queue create shop/t:g dead_letter=shop/dlq:g",
            "queue create shop/t:own",
            "queue create shop/dlq:own",
            "topic create shop/t",
            "topic subscribe shop/t shop/t:g",
            "topic subscribe shop/t shop/t:own",
            "queue create default max_message_bytes=1052672",
            "queue create tube-of-an-older-gateway max_message_bytes=1052672",
            "queue create t:own",
            "queue create nodlq:g",
        ):
            tool(line)
        self.assertEqual(self.settles(EMPTY, "--prune"), ["delete queue nodlq:g", "delete queue t:own"])

    def test_a_labelled_queue_stays_whatever_its_name_and_attributes(self):
        for line in (
            "topic create t",
            "group create t g",
            "queue set t:g dead_letter=",
            "queue delete dlq:g",
            "queue create default lease=5m label.holdfast.created_by=beanstalk",
            "queue create changed-tube lease=5m label.holdfast.created_by=beanstalk",
            "topic create u",
            "topic subscribe u default",
        ):
            tool(line)
        deleted = ["delete subscription u default", "delete topic u", "delete queue changed-tube"]
        self.assertCountEqual(self.settles(EMPTY, "--prune"), deleted)
        self.assertEqual(self.settles({"queues": [queue("default", lease="5m")]}, "--prune"), [])

    def test_what_refers_to_a_temporary_queue_is_exported_and_pruned(self):
        for name in ("fed", "timed", "dead", "of-policy", "alone"):
            tool(f"queue create {name} temporary=true")
        for line in (
            "topic create t",
            "topic subscribe t fed",
            "recur set timed k body --every 1h",
            "queue create q dead_letter=dead",
            "policy set p* dead_letter=of-policy",
        ):
            tool(line)
        file = export()
        self.assertNotIn("alone", file)
        self.assertEqual(changes(file, "--prune"), [])
        empty_the_cluster()
        self.settles(file)
        self.assertEqual(export(), file)
        self.assertTrue(attributes("fed")["temporary"])
        self.assertEqual(len(rows("recur list timed")), 1)
        pruned = self.settles({"topics": [{"name": "t"}], "recurring": []}, "--prune")
        self.assertEqual([one.split()[1] for one in pruned], ["subscription", "rule"])


class Topics(Case):
    def test_settings_are_set_exported_and_reset(self):
        topic = {"name": "t", "check_after": 0, "check_interval": 120000, "check_max": 3, "max_held": 7}
        topic["dedup_window"] = "1d"
        self.assertEqual(self.settles({"topics": [topic]}), ["create topic t"])
        shown = rows("topic show t")[0]
        self.assertEqual((shown["check_max"], shown["max_held"]), (3, 7))
        self.assertEqual(json.loads(export())["topics"], [{**topic, "check_interval": "2m"}])
        usual = {"name": "t", "check_after": "6s", "check_max": None}
        self.assertEqual(self.settles({"topics": [usual]}), ["update topic t"])
        self.assertEqual(json.loads(export())["topics"], [{"name": "t"}])
        for name, value in (("check_max", 0), ("check_interval", "soon"), ("max_held", -1)):
            self.rejects({"topics": [{"name": "t", name: value}]}, name)

    def test_the_history_is_exported_and_stays_if_the_file_omits_it(self):
        self.settles({"topics": [{"name": "t", "keep": "9d"}]})
        self.assertEqual(self.settles({"topics": [{"name": "t", "absent_after": 0}]}), ["update topic t"])
        self.settles({"topics": [{"name": "t", "check_max": 3}]})
        self.assertEqual(
            json.loads(export())["topics"], [{"name": "t", "check_max": 3, "keep": "9d", "absent_after": 0}]
        )
        tool("publish t x")
        self.settles({"topics": [{"name": "t", "keep": "1d"}]})
        self.rejects({"topics": [{"name": "t", "keep": "1s"}]}, "would delete 1 message.*--force")
        self.rejects({"topics": [{"name": "t", "keep": "long"}]}, "keep")

    def test_topics_outside_the_file_count_towards_the_subscriptions_of_a_queue(self) -> None:
        topics = [{"name": f"t{number}", "subscriptions": [{"queue": "q"}]} for number in range(257)]
        changes({"queues": [queue("q")], "topics": topics[1:]})
        self.rejects({"prefix": "t0", "topics": topics[:1]}, "a queue 256")

    def test_held_messages_need_force(self):
        for flags in ("--prepare", "--delay 1h --route-when-due"):
            self.settles({"queues": [queue("q")], "topics": [{"name": "t", "subscriptions": [{"queue": "q"}]}]})
            tool("publish t x " + flags)
            self.rejects({"topics": []}, "holds 1 message.*--force", "--prune")
            self.assertIn("delete topic t", self.settles({"topics": []}, "--prune --force"))


class Push(Case):
    """The queues stay empty, so no gateway connects to these URLs."""

    TARGET = {"queue": "q", "url": "http://app.test/jobs?token=hidden"}

    def test_a_target_is_created_reset_and_pruned(self):
        file = {"queues": [queue("q")], "push": [{**self.TARGET, "timeout": 60000, "reject_on": 422, "breaker": False}]}
        self.assertNotIn("hidden", apply(file, "--dry-run").stdout + apply(file, "--dry-run --json").stdout)
        self.assertEqual(self.settles(file), ["create queue q", "create push target q"])
        self.assertEqual(attributes("q")["max_inflight"], 16)
        self.assertEqual(json.loads(export())["push"], [{**file["push"][0], "timeout": "1m", "reject_on": "422"}])
        self.assertEqual(self.settles({"push": [self.TARGET]}), ["update push target q"])
        self.assertEqual(json.loads(export())["push"], [self.TARGET])
        self.assertEqual(changes({"queues": [queue("q")]}, "--prune"), [])
        self.assertEqual(self.settles({"push": []}, "--prune"), ["delete push target q"])

    def test_a_url_that_was_shortened_for_display_is_rejected(self) -> None:
        self.settles({"queues": [queue("q")], "push": [self.TARGET]})
        viewer = tenant("viewer", "* view")
        self.assertIn("cannot manage any queue", tool("export", token=viewer, code=1).stderr)
        shown = [re.search(r"http://[^\s\"]+", tool("push show q", token=token).stdout)[0] for token in (viewer, None)]
        self.assertEqual(shown, ["http://app.test/...", "http://app.test/jobs?..."])
        for url in shown:
            self.rejects({"push": [{"queue": "q", "url": url}]}, r"f.json:5: .*url has .* hidden path", "--force")
            topic = {"name": "t", "subscriptions": [{"queue": "q", "labels": {"mns.endpoint": url}}]}
            self.rejects({"topics": [topic]}, r"f.json:\d+: .*mns.endpoint has .* hidden path")
        self.settles({"push": [{"queue": "q", "url": "http://app.test/.../jobs"}]})

    def test_a_stored_url_that_looks_shortened_stays(self) -> None:
        tool("queue create q")
        tool("push set q http://app.test/...")
        self.assertEqual(changes(export()), [])

    def test_an_export_keeps_an_unlimited_queue(self):
        self.settles({"queues": [queue("q", max_inflight=0)], "push": [self.TARGET]})
        file = export()
        empty_the_cluster()
        self.settles(file)
        self.assertEqual(attributes("q")["max_inflight"], 0)

    def test_mistakes_are_found_before_any_change(self):
        for given, said in (
            ({"url": "app.test"}, "http://"),
            ({"url": None}, "http://"),
            ({"format": "xml"}, "format must be"),
            ({"timeout": "2m"}, "max_lease_total"),
            ({"queue": "other"}, "no queue other"),
            ({"secret": "x"}, "unknown field"),
        ):
            self.rejects({"queues": [queue("q", max_lease_total="1m")], "push": [{**self.TARGET, **given}]}, said)


class Permissions(Case):
    def test_a_tenant_exports_and_applies_its_own_names(self):
        file = json.loads(EXAMPLE)
        apply({"policies": file["policies"], "queues": [queue("shop/dead"), queue("pay"), queue("secret")]})
        token = tenant("shop", "shop/* manage send", "pay send")
        own = {name: file[name] for name in ("queues", "topics", "recurring")}
        self.settles(own, "--prune", token=token)
        self.assertEqual(attributes("shop/mail")["max_failures"], 100)
        exported = export(token=token)
        self.assertNotRegex(exported, 'pay"|secret|pattern|grants')
        self.assertEqual(changes(exported, "--prune", token=token), [])
        self.settles({"queues": [queue("shop/mail", dead_letter="pay", max_failures=1)]}, token=token)
        self.settles(own, token=token)
        self.assertEqual(export(token=token), exported)
        for more, said in (
            ({"queues": [queue("shop/a"), queue("pay")]}, "manage on pay"),
            ({"queues": [queue("shop/a", dead_letter="secret")]}, "send on secret"),
            ({"users": file["users"]}, "cluster on"),
        ):
            self.rejects(more, r"f.json:\d+: .*lacks the permission " + said, token=token)

    def test_an_administrator_is_not_locked_out(self):
        token = tenant("boss", "* send manage cluster")
        for user in ({"user": "other"}, {"user": "boss"}, {"user": "boss", "grants": [{"scope": "*", "rights": 4}]}):
            self.rejects({"users": [user]}, "lock out user boss", "--prune", token=token)
        self.settles(EXAMPLE, token=token)
        tool("user grant boss * send manage cluster schedule")
        user = {"user": "boss", "grants": [{"scope": "*", "rights": ["manage"]}]}
        self.rejects({"users": [user]}, "lock out user boss", token=token)
        user["grants"][0]["rights"] += ["cluster", "schedule"]
        self.settles({"users": [user]}, token=token)


class Input(Case):
    def test_a_filter_in_another_syntax_needs_force(self):
        for text, said in (
            *((text, "no wildcards") for text in ("order.*", "paid || *.eu", "order.#")),
            *((text, "one tag") for text in ("paid OR refunded", "a and b", "NOT paid", "paid,refunded")),
            *((text, None) for text in ("*", "paid || refunded", "order.paid", "color", "1,5")),
        ):
            with self.subTest(text):
                topic = {"name": "t", "subscriptions": [{"queue": "q", "filter": text}]}
                file = {"queues": [queue("q")], "topics": [topic]}
                apply({"queues": [queue("q")], "topics": [{"name": "t"}]})
                if said:
                    self.rejects(file, said)
                    self.assertIn(said, tool("topic subscribe t q --filter", text, code=1).stderr)
                    self.assertEqual(apply(file, "--force").stderr, "")
                # A program that subscribes again at each start goes on working with its stored filter.
                self.assertEqual(tool("topic subscribe t q --filter", text).stderr, "")
                tool("topic subscribe t q --force --filter", "other || a|b")

    def test_each_mistake_is_named_with_its_line(self):
        def subscribed(**given):
            return {"name": "t", "subscriptions": [{"queue": "q", **given}]}

        for section, entry, field, said in (
            ("queues", {"name": "a b"}, '"a b"', "letter"),
            ("queues", {"name": 7}, "7", 'needs "name"'),
            ("queues", {"name": "a", "atributes": {}}, "atributes", "unknown field"),
            ("queues", queue("a", leas="1m"), "leas", "did you mean lease"),
            ("queues", queue("a", lease="13h"), "13h", "from 1s to 12h"),
            ("queues", queue("a", lease="soon"), "soon", "duration"),
            ("queues", queue("a", retry="often"), "often", "one of"),
            ("queues", queue("a", dead_letter="nope"), "nope", "no queue nope"),
            ("queues", queue("a", dead_letter="a"), "dead_letter", "cycle"),
            ("queues", {"name": "a", "labels": {"n": 1}}, '"n"', "must be a string"),
            ("queues", {"labels": {}, "name": "q"}, '"q"', "twice, first on line 4"),
            ("policies", {"pattern": "a b", "limit": 1}, "pattern", "a pattern has"),
            ("policies", {"pattern": "a", "limit": 1, "priority": 256}, "priority", "255"),
            ("policies", {"pattern": "a", "attributes": {"dead_letter": "nope"}}, "nope", "no queue"),
            ("topics", subscribed(queue="nope"), "nope", "no queue nope"),
            ("topics", subscribed(filter="a ||"), "filter", "tag"),
            ("topics", subscribed(fallback="yes"), "fallback", "true or false"),
            ("recurring", rule(cron="61 * * * *"), "cron", "minute"),
            ("recurring", rule(cron="0 0 30 2 *"), "cron", "matches no date"),
            ("recurring", rule(cron="@daily", zone="Europe/Atlantis"), "zone", "no time zone"),
            ("recurring", rule(every="10ms"), "every", "every"),
            ("recurring", rule(every="1h", until=1900000000), "until", "Unix seconds"),
            ("recurring", rule(every="1h", template={"body": "x" * 2000}), "body", "at most 1024 bytes"),
            ("recurring", rule(every="1h", template={"body": "x", "tga": "t"}), "tga", "unknown"),
            ("recurring", rule(every="1h", template={"body": "", "retry_policy": {"x": 1}}), "retry_policy", "retry"),
            ("users", {"user": "u", "grants": [{"scope": "a", "rights": ["read"]}]}, "rights", "send"),
            ("users", {"user": "u", "grants": [{"scope": "*a", "rights": 1}]}, "scope", "scope"),
            ("users", {"user": "u", "password": "x"}, "password", "unknown field"),
        ):
            with self.subTest(entry=str(entry)[:100]):
                file = {"queues": [queue("q", max_message_bytes=1024)]}
                file.setdefault(section, []).append(entry)
                text = json.dumps(file, indent=1)
                line = text[: text.rindex(field)].count("\n") + 1
                self.rejects(text, f"(?m)^f.json:{line}: .*{said}")

    def test_all_mistakes_are_reported_at_once(self):
        errors = self.rejects({"queues": [queue("a", lease=1, wait="1h"), queue("b c")]}, "nothing was changed")
        self.assertEqual(re.findall(r"f.json:(\d+)", errors), ["6", "7", "11"])

    def test_a_number_that_may_be_seconds_is_pointed_out(self):
        self.assertIn('write "86400s"', apply({"queues": [queue("q", delay=86400)]}, "--dry-run").stderr)
        self.rejects({"queues": [queue("q", retention=86400)]}, 'f.json:6: .*retention needs a unit: write "86400s"')
        self.rejects({"topics": [{"name": "t", "keep": 86400}]}, "keep needs a unit")

    def test_a_duration_that_may_be_months_is_rejected(self):
        self.rejects({"queues": [queue("q", retention="6M")]}, "retention is ambiguous")
        self.rejects({"queues": [queue("q", lease="6M")]}, "lease is ambiguous")
        self.rejects({"topics": [{"name": "t", "keep": "1M"}]}, "keep is ambiguous")

    def test_however_it_is_saved(self):
        expected = apply(EXAMPLE, "--dry-run").stdout
        for text in (
            "\ufeff" + EXAMPLE,
            EXAMPLE.replace("\n", "\r\n"),
            EXAMPLE.replace("\n", "\r"),
            EXAMPLE.replace("30 8", "30\xa08"),
            json.dumps(json.loads(EXAMPLE), indent="\t"),
            json.dumps(json.loads(EXAMPLE), separators=",:"),
        ):
            self.assertEqual(apply(text, "--dry-run").stdout, expected)
        self.assertEqual(tool("apply - --dry-run", stdin=EXAMPLE).stdout, expected)
        for text, said in (
            (EXAMPLE.replace('"shop/dead"}\n', '"shop/dead"},\n'), ":7: trailing comma"),
            (EXAMPLE.replace('"2m"', '"2m", ').replace("\n", "\r\n"), ":6: trailing comma"),
            (EXAMPLE.replace('"topics": [', '"topics": [ // new'), ":9: JSON has no comments"),
            ("# ours\n" + EXAMPLE, ":1: JSON has no comments"),
            (EXAMPLE.replace('"2m"', "“2m”"), ":6: curly quotes"),
            (EXAMPLE.replace('"2m"', "'2m'"), ":6: single quotes"),
            (EXAMPLE.replace(' "2m"', '\xa0"2m"'), ":6: a no-break space"),
            (EXAMPLE.replace('"2m"', '"2m", "lease": "3m"'), ":6: duplicate"),
            (EXAMPLE.replace("checkout", "café").encode("latin-1"), ":6: .*UTF-8"),
            (EXAMPLE.encode("utf-16"), "UTF-16"),
            (EXAMPLE.replace("paid ", "paid\xa0"), ":10: .*filter has a no-break space"),
            (f"```json\n{EXAMPLE}```", ":1: a Markdown code fence"),
            (EXAMPLE[:-3], "cut short"),
            ("[]", "must hold an object"),
            ("\n", "empty"),
        ):
            with self.subTest(said):
                self.rejects(text, said)


if __name__ == "__main__":
    unittest.main()
