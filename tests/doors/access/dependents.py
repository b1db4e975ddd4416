"""What a revoke, a disable and a delete do with the routes that would outlast them. console/lockout.py shows the
messages stop."""

import contextlib
import itertools
import json
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import tenants
from servers import NODE, OPERATIONS, ROOT, WORK, Audit, Text, api, connect, grant, holdfast, native, pack, root
from support import PATIENCE, until

URL = "http://app.test/jobs"
REMOVE, KEEP = "--remove-dependents", "--keep-dependents"


def is_awaited(queue: str) -> bool:
    connections = root("CONNECTION_LIST", limit=1000)["connections"]
    return any(use.get("queue") == queue and use["credit"] for one in connections for use in one.get("uses", []))


class Dependents(tenants.Tenant):
    def setUp(self) -> None:
        super().setUp()
        grant(self.user, self.b("*"), "manage")

    def listed(self, code: int, *words: str) -> list[tuple[str, str, str, bool]]:
        result = holdfast("user", words[0], self.user, *words[1:], "--json")
        self.assertEqual(result.returncode, code, result.stderr)
        self.assertEqual("HasDependents" in result.stderr, code == 1, result.stderr)
        found = json.loads(result.stdout).get("dependents", [])
        return sorted((one["kind"], one["source"], one["target"], one["removed"]) for one in found)

    def rights(self) -> dict[str, int]:
        return {one["scope"]: one["rights"] for one in root("GRANT_LIST", user=self.user)["grants"]}

    def subscribe(self, topic: str, queue: str) -> None:
        root("TOPIC_CREATE", topic=topic)
        root("QUEUE_CREATE", queue=queue)
        root("TOPIC_SUBSCRIBE", topic=topic, queue=queue)

    def subscribers(self, topic: str) -> list[str]:
        return [one["queue"] for one in root("TOPIC_SHOW", topic=topic)["topics"][0].get("subscriptions", [])]

    def push(self, queue: str) -> None:
        root("QUEUE_CREATE", queue=queue, ensure=True)
        self.done("push", "set", queue, URL + "?token=hidden", "--wait", "0")

    def test_a_revoke_needs_a_choice(self) -> None:
        a, b = self.a, self.b
        for name in (a("out"), b("in")):
            root("QUEUE_CREATE", queue=name)
        self.subscribe(b("news"), b("sub"))
        self.subscribe(b("news"), a("sub"))
        root("QUEUE_SET", queue=b("sub"), attributes={"dead_letter": b("in")})
        root("SEND", queue=a("out"), entries=[{"body": "x"}] * 200)
        self.done("queue", "set", a("out"), "dead_letter=" + b("in"))
        self.done("redrive", "start", a("out"), "--to", b("in"), "--rate", "1")
        routes = [
            ("dead_letter", a("out"), b("in")),
            ("redrive", a("out"), b("in")),
            ("subscription", b("news"), a("sub")),
        ]
        before = self.rights()
        self.assertIn((*routes[2], False), self.listed(1, "grant", b("*"), "view"))
        self.assertEqual(self.listed(1, "grant", b("*"), "send"), [(*routes[2], False)])
        self.assertEqual(self.listed(1, "revoke", b("*")), [(*route, False) for route in routes])
        self.assertEqual(native("GRANT_SET", ROOT, user=self.user, scope=b("*"), rights=0), "HasDependents")
        self.assertEqual(self.rights(), before)
        self.assertEqual(self.listed(0, "revoke", b("*"), KEEP), [(*route, False) for route in routes])
        self.assertEqual(list(self.rights()), [a("*")])
        audit = Audit()
        self.assertEqual(self.listed(0, "revoke", b("*"), REMOVE), [(*route, True) for route in routes])
        logged = sorted(line["op"] for line in audit.new(user="@root", result="OK"))
        self.assertEqual(logged, ["GRANT_SET", "QUEUE_SET", "REDRIVE_CONTROL", "TOPIC_UNSUBSCRIBE"])
        self.assertEqual(self.listed(0, "revoke", b("*")), [])
        self.assertEqual(self.subscribers(b("news")), [b("sub")])

    def test_routes_that_give_nothing_need_no_choice(self) -> None:
        b = self.b
        self.subscribe(b("news"), b("sub"))
        self.dead_letter(b("jobs"), b("dead"))
        for rights in ("send", "receive"), ("receive",), ("view",):
            self.listed(0, "grant", b("*"), *rights)
        self.listed(0, "revoke", b("*"))
        self.subscribe(b("news"), self.a("sub"))
        grant(self.user, b("news*"), "receive")
        grant(self.user, b("news"), "manage")
        self.listed(0, "revoke", b("news"))  # The other grant still lets the user read the topic.
        root("USER_SET", user=self.user, disabled=True)
        root("USER_REMOVE", user=self.user)
        self.assertEqual(len(self.subscribers(b("news"))), 2)

    def test_only_the_users_own_push_targets_count(self) -> None:
        b = self.b
        for name in (b("mine"), b("theirs"), self.a("own")):
            root("QUEUE_CREATE", queue=name)
            root("PUSH_SET", queue=name, attributes={"url": "http://other.test/"})
        audit = Audit()
        for name in (b("mine"), self.a("own")):
            self.push(name)
        api("PUSH_SET", self.token, queue=b("theirs"), attributes={"timeout": "1m"})
        api("PUSH_SET", self.token, queue=b("theirs"), attributes={"url": "http://ann:hidden@app.test/"})
        api("PUSH_CONTROL", self.token, queue=b("mine"), kind="hold")
        changes = [line["change"] for line in audit.new(user=self.user)]
        self.assertEqual(changes, [f"url={URL}"] * 2 + ["timeout=60000", "url"])
        self.assertEqual(self.listed(0, "grant", b("*"), "receive", REMOVE), [("push_target", b("mine"), URL, True)])
        self.assertEqual(self.listed(1, "delete"), [("push_target", self.a("own"), URL, False)])
        self.assertEqual(native("PING", self.token), "OK")
        self.assertEqual(self.listed(0, "delete", REMOVE), [("push_target", self.a("own"), URL, True)])
        left = {json.loads(line)["queue"] for line in self.done("push", "list", "--json", token=ROOT).splitlines()}
        self.assertEqual(left & {b("mine"), b("theirs"), self.a("own")}, {b("theirs")})

    def test_a_kept_push_target_still_reads_its_queue(self) -> None:
        self.subscribe(self.b("news"), self.a("relay"))
        self.push(self.a("relay"))
        root("GRANT_SET", user=self.user, scope=self.a("*"), rights=0, on_dependents="keep")
        self.assertEqual(
            self.listed(1, "revoke", self.b("*")), [("subscription", self.b("news"), self.a("relay"), False)]
        )

    def test_a_disable_locks_out_even_if_it_fails(self) -> None:
        self.push(self.a("q"))
        for _ in range(2):
            status, response = api("USER_SET", ROOT, user=self.user, disabled=True)
            self.assertEqual((status, native("PING", self.token)), ("HasDependents", "AuthFailed"))
            self.assertIn(f"is disabled, but keeps access through the push target {URL} of", response["message"])
        (WORK / "password").write_text("a long enough password")
        self.done("user", "password", self.user, "--new-password-file", str(WORK / "password"), token=ROOT)
        self.assertEqual(len(self.listed(0, "disable", KEEP)), 1)
        root("USER_SET", user=self.user, disabled=True, on_dependents="remove")
        self.assertEqual(self.listed(0, "disable"), [])

    def test_a_route_that_cannot_be_removed_is_named(self) -> None:
        for name in self.a("dead"), self.b("q"):
            root("QUEUE_CREATE", queue=name)
        attributes = {"dead_letter": self.a("dead")}
        root("POLICY_SET", pattern=self.b("*"), attributes=attributes, override=True, existing=True)
        self.addCleanup(root, "POLICY_SET", pattern=self.b("*"), attributes={})
        status, response = api("GRANT_SET", ROOT, user=self.user, scope=self.b("*"), rights=0, on_dependents="remove")
        self.assertEqual(status, "HasDependents")
        self.assertRegex(response["message"], f"{self.b('q')}: it cannot be removed .*policy")
        self.assertIn(self.b("*"), self.rights())

    def test_a_receive_that_waits_gets_nothing_afterwards(self) -> None:
        endings: tuple[tuple[str, dict[str, object]], ...] = (
            ("GRANT_SET", {"scope": self.b("*"), "rights": 0}),
            ("TOKEN_REVOKE", {"name": "walk"}),
            ("USER_SET", {"disabled": True}),
        )
        for operation, fields in endings:
            queue, token = self.b(operation), tenants.new_user(self.user)["secret"]
            grant(self.user, self.b("*"), "receive")
            root("QUEUE_CREATE", queue=queue)
            with ThreadPoolExecutor(1) as pool:
                waiting = pool.submit(api, "RECEIVE", token, queues=[queue], wait="20s")
                until(lambda queue=queue: is_awaited(queue), "the receive waits")
                root(operation, user=self.user, **fields)
                root("SEND", queue=queue, entries=[{"body": "new"}])
                self.assertNotIn("messages", waiting.result()[1], operation)

    def apply(self, users: list[dict[str, Any]], *flags: str) -> int:
        (WORK / "users.json").write_text(json.dumps({"users": users}))
        return holdfast("apply", str(WORK / "users.json"), *flags).returncode

    def test_a_file_disables_all_its_users_and_enables_only_by_name(self) -> None:
        self.push(self.a("q"))
        second = tenants.new_user(self.user + "2")["secret"]
        users = [{"user": name, "disabled": True} for name in (self.user, self.user + "2")]
        self.assertEqual([self.apply(users), self.apply(users), self.apply(users, KEEP)], [1, 1, 0])
        self.assertEqual(self.apply([{"user": self.user}], "--check"), 0)
        self.assertEqual([native("PING", token) for token in (self.token, second)], ["AuthFailed"] * 2)
        self.assertEqual(self.apply([{"user": self.user, "disabled": False}]), 0)
        self.assertEqual(native("PING", self.token), "OK")

    def test_a_file_removes_no_dependent_that_it_declares(self) -> None:
        a, b = self.a, self.b
        self.subscribe(b("news"), a("sub"))
        root("QUEUE_CREATE", queue=b("in"))
        self.done("queue", "set", a("sub"), "dead_letter=" + b("in"))
        self.push(a("hook"))
        grants = [{"scope": a("*"), "rights": ["manage", "send", "receive"]}, {"scope": b("*"), "rights": ["view"]}]
        narrowed, disabled = {"user": self.user, "grants": grants}, {"user": self.user, "disabled": True}
        before = self.rights()[b("*")]
        for user, declared in (
            (narrowed, {"topics": [{"name": b("news"), "subscriptions": [{"queue": a("sub")}]}]}),
            (narrowed, {"queues": [{"name": a("sub"), "attributes": {"dead_letter": b("in")}}]}),
            (disabled, {"push": [{"queue": a("hook"), "url": URL + "?token=hidden"}]}),
        ):
            (WORK / "users.json").write_text(json.dumps({"users": [user], **declared}))
            result = holdfast("apply", str(WORK / "users.json"), REMOVE)
            self.assertEqual(
                (result.returncode, result.stderr.count("take this out of the file")), (1, 1), result.stderr
            )
            self.assertEqual((self.subscribers(b("news")), self.rights()[b("*")]), ([a("sub")], before))
        self.assertEqual(native("PING", self.token), "AuthFailed")
        self.assertEqual(self.apply([narrowed], REMOVE), 0)
        self.assertEqual(self.subscribers(b("news")), [])

    @contextlib.contextmanager
    def repeating(self, operation: str, **fields: object) -> Iterator[None]:
        """The user always has such a request on its way to the log."""

        def frame(name: str, number: int, values: dict[str, object]) -> bytes:
            message = pack([number, OPERATIONS[name].number, values])
            return len(message).to_bytes(4, "big") + message

        def repeat() -> None:
            with contextlib.suppress(OSError), connect(NODE) as connection, connection.makefile("rb") as file:
                hello = frame("HELLO", 1, {"version_low": 1, "version_high": 1})
                connection.sendall(hello + frame("AUTH_TOKEN", 2, {"token": self.token.encode()}))
                connection.sendall(b"".join(frame(operation, number, fields) for number in range(3, 50)))
                for number in itertools.count(50):
                    if stop.is_set() or not file.read(int.from_bytes(file.read(4), "big")):
                        break
                    connection.sendall(frame(operation, number, fields))
                    if number == 100:
                        running.set()

        running, stop = threading.Event(), threading.Event()
        thread = threading.Thread(target=repeat)
        thread.start()
        try:
            self.assertTrue(running.wait(PATIENCE))
            yield
        finally:
            stop.set()
            thread.join()
            root("QUEUE_CREATE", queue=self.a("last"))  # It follows all that the user has proposed.

    def test_a_request_in_flight_does_not_enable_its_user(self) -> None:
        for _ in range(5):
            root("USER_SET", user=self.user)
            with self.repeating("USER_SET", user=self.user):
                root("USER_SET", user=self.user, disabled=True)
            self.assertEqual(native("PING", self.token), "AuthFailed")

    def test_a_request_in_flight_adds_no_route(self) -> None:
        root("QUEUE_CREATE", queue=self.b("q"))
        for _ in range(5):
            grant(self.user, self.b("*"), "manage")
            with self.repeating("PUSH_SET", queue=self.b("q"), attributes=Text(url=URL)):
                root("GRANT_SET", user=self.user, scope=self.b("*"), rights=0, on_dependents="remove")
            self.assertEqual(root("GRANT_DEPENDENTS", user=self.user), {})
