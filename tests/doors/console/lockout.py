"""Every way to end a person's access, against every way to hold it. The settings are those of the manual.

Each test gives a person all ways to read another team's messages, and shows that each of them works. It then ends the
access, sends new messages, and tries all ways again.

usage: see lockout.sh
"""

import http.client
import itertools
import json
import os
import re
import subprocess
import threading
import unittest
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import company
import support
from support import PATIENCE, cli, rows, until

COMPANY_SCRIPT = Path(__file__).resolve().with_name("company.js")
PASSWORD = "a long enough password"
REMOVE, KEEP = "--remove-dependents", "--keep-dependents"
PROXY_REFUSAL = "{}"  # The gateway ends its responses with a line feed.
NUMBERS = itertools.count(10)


class Endpoint(BaseHTTPRequestHandler):
    """The person's own web server."""

    received: list[str] = []

    def do_POST(self) -> None:
        self.received.append(self.path + " " + self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Site:
    gateway: support.Gateway
    proxy: str
    endpoint: str


def setUpModule() -> None:
    company.start_cluster()
    os.umask(0o077)
    server = ThreadingHTTPServer(("127.0.0.1", 0), Endpoint)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    Site.endpoint = f"http://127.0.0.1:{server.server_port}"
    Path("allow").write_text(f"* {Site.endpoint}/ addresses=127.0.0.1\n")
    Path("password").write_text(PASSWORD)
    Site.gateway = unittest.enterModuleContext(company.start_gateway("--push-allow=allow", "--token-file=root"))
    cli("user", "grant", "staff", "*", "receive")  # The worst case: everybody else may read everything.
    flags = re.sub(r"(--cookie-\w+ \d+)m", r"\1s", company.PROXY_FLAGS)  # Its minutes become seconds.
    provider, proxy = company.write_proxy_files(Site.gateway, flags)
    Site.proxy = f"http://{proxy}"
    servers = unittest.enterModuleContext(
        subprocess.Popen(["node", COMPANY_SCRIPT, provider, proxy], stdin=subprocess.PIPE)
    )

    def proxy_is_up() -> bool:
        assert servers.poll() is None
        return (
            subprocess.run(["curl", "-fs", "--noproxy", "*", Site.proxy + "/ping"], capture_output=True).returncode == 0
        )

    until(proxy_is_up, "oauth2-proxy starts", interval=0.1)


def attempt(*words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run the CLI, which may fail."""
    line = ["holdfast", *words]
    return subprocess.run(line, capture_output=True, text=True, env={**os.environ, **environment}, timeout=PATIENCE)


def as_root(operation: str, **fields: object) -> dict[str, Any]:
    login = {"Authorization": "Bearer " + os.environ["HOLDFAST_TOKEN"]}
    response = Site.gateway.request("POST", "/v1/" + operation, fields, login)
    assert response.status < 300, response.text
    return json.loads(response.text)


def is_awaited(queue: str) -> bool:
    connections = as_root("connection-list", limit=1000).get("connections", [])
    return any(use.get("queue") == queue and use["credit"] for one in connections for use in one.get("uses", []))


class Browser:
    """It keeps cookies, and calls the API as the console's page does."""

    def __init__(self, base: str) -> None:
        self.base, self.code = base, ""
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())

    def fetch(self, url: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> tuple[str, str]:
        """The final URL and the text, also of an error."""
        try:
            response = self.opener.open(urllib.request.Request(url, body, headers or {}), timeout=PATIENCE)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.url, response.read().decode()

    def call(self, path: str, fields: dict[str, Any] | None = None) -> str:
        """If the proxy's cookie has expired, it goes through the provider again, as a reload would."""
        headers = {"Accept": "application/json", "Content-Type": "application/json", "X-Holdfast-Code": self.code}
        request = self.base + path, None if fields is None else json.dumps(fields).encode(), headers
        while (text := self.fetch(*request)[1]) == PROXY_REFUSAL and self.base == Site.proxy:
            if not self.fetch(self.base)[0].startswith(self.base):
                break
        return text

    def load_page(self, login: dict[str, str] | None = None) -> dict[str, Any]:
        session = json.loads(self.call("/console/session", login))
        self.code = session.get("code", self.code)
        return session

    def sign_in_at_provider(self, person: str) -> "Browser":
        url, _ = self.fetch(self.base)
        for form in {"prompt": "login", "login": person, "password": "any"}, {"prompt": "consent"}:
            url, _ = self.fetch(url, urllib.parse.urlencode(form).encode())
        self.load_page()
        return self

    def peek(self, queue: str) -> str:
        return self.call("/v1/peek", {"queue": queue})

    def reload_and_peek(self, queue: str) -> str:
        self.load_page()
        return self.peek(queue)


def remove_at_provider(pages: dict[str, Browser]) -> None:
    for person in pages:
        Path("removed-" + person).touch()
    for page in pages.values():
        until(lambda page=page: page.call("/console/settings") == PROXY_REFUSAL, "the cookie expires", interval=0.2)


class Partner:
    """A person who manages its own names and, for now, those of the billing team."""

    def __init__(self, test: unittest.TestCase) -> None:
        number = next(NUMBERS)
        self.test, self.person, self.user = test, f"pat{number}@example.org", f"pat{number}:example.org"
        self.billing, self.own = f"billing{number}-", f"own{number}-"
        self.scope, self.queue = self.billing + "*", self.billing + "invoices"
        cli("user", "create", self.user, "--new-password-file", "password")
        for scope in self.scope, self.own + "*":
            cli("user", "grant", self.user, scope, "manage")
        cli("user", "proxy-login", self.user, "--key-secret-file", "key-secret")
        self.token = cli("user", "token", self.user, "laptop").strip()
        (self.key,) = rows("user", "key", self.user, "sqs", "--key-secret-file", "key-secret")
        self.set_up_routes()
        self.session = Browser(f"http://{Site.gateway.address}")
        self.session.load_page({"user": self.user, "password": PASSWORD})
        self.spellings = self.person, self.person.title()
        self.pages = [Browser(Site.proxy).sign_in_at_provider(name) for name in self.spellings]

    def begin(self, operation: str, **fields: object) -> http.client.HTTPConnection:
        connection = Site.gateway.begin("POST", "/v1/" + operation, fields, {"Authorization": "Bearer " + self.token})
        self.test.addCleanup(connection.close)
        return connection

    def call(self, operation: str, **fields: object) -> str:
        return support.finish(self.begin(operation, **fields)).text

    def set_up_routes(self) -> None:
        billing, own, topic = self.billing, self.own, self.billing + "events"
        queues = [billing + name for name in ("invoices", "sqs", "failing", "pushed")]
        steps: list[tuple[str, dict[str, object]]] = [
            *(("queue-create", {"queue": name}) for name in (*queues, own + "copy", own + "dead", own + "relay")),
            ("topic-create", {"topic": topic}),
            *(
                ("topic-subscribe", {"topic": topic, "queue": name})
                for name in (self.queue, own + "copy", own + "relay")
            ),
            ("queue-set", {"queue": billing + "failing", "attributes": {"dead_letter": own + "dead"}}),
            ("push-set", {"queue": billing + "pushed", "attributes": {"url": f"{Site.endpoint}/{own}direct"}}),
            ("push-set", {"queue": own + "relay", "attributes": {"url": f"{Site.endpoint}/{own}relay"}}),
        ]
        for operation, fields in steps:
            self.test.assertNotIn('"status"', self.call(operation, **fields))

    def by_key(self) -> str:
        form = f"Action=ReceiveMessage&QueueUrl={self.billing}sqs"
        login = ":".join(urllib.parse.quote(self.key[part], safe="") for part in ("id", "secret"))
        url = f"http://{login}@{Site.gateway.address}/"
        line = ["curl", "-s", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:sqs", "-d", form, url]
        return subprocess.check_output(line, text=True, timeout=PATIENCE)

    def by_password(self) -> str:
        login = "--user", self.user, "--password-file", "password"
        return attempt("peek", self.queue, *login, HOLDFAST_TOKEN="").stdout

    def by_push(self, path: str, queue: str) -> str:
        """Waits until the queue is empty, or else has no push target that could empty it."""
        targets = [target["queue"] for target in rows("push", "list")]
        until(lambda: queue not in targets or not rows("peek", queue) + rows("peek", queue, "--state", "leased"), queue)
        return " ".join(line for line in Endpoint.received if line.startswith(f"/{self.own}{path} "))

    def open_connections(self) -> None:
        """A receive and a stream, which wait in the node. Each gets one message, from a new queue."""
        self.awaited = poll, stream = [f"{self.billing}awaited{next(NUMBERS)}" for _ in range(2)]
        for queue in self.awaited:
            self.call("queue-create", queue=queue)
        self.poll = self.begin("receive", queues=[poll], wait="20s")
        self.stream = self.begin("subscribe", queue=stream, credit=1).getresponse()
        until(lambda: all(map(is_awaited, self.awaited)), "both wait")

    def send(self, text: str) -> None:
        """The billing team works on. Those that wait get their messages first, before any periodic check."""
        for queue in *self.awaited, *(self.billing + name for name in ("sqs", "failing", "pushed")):
            as_root("send", queue=queue, entries=[{"body": text}])
        as_root("publish", topic=self.billing + "events", entries=[{"body": text}])
        (message,) = as_root("receive", queues=[self.billing + "failing"])["messages"]
        as_root("settle", queue=self.billing + "failing", kind="reject", entries=[{"receipt": message["receipt"]}])

    def ways_that_get(self, text: str) -> set[str]:
        self.send(text)
        seen = {
            "waiting receive": support.finish(self.poll).text,
            "stream": self.stream.readline().decode(),
            "password": self.by_password(),
            "token": self.call("peek", queue=self.queue),
            "access key": self.by_key(),
            "console session": self.session.peek(self.queue),
            "open page": self.pages[0].peek(self.queue),
            "reloaded page": self.pages[0].reload_and_peek(self.queue),
            "other spelling": self.pages[1].peek(self.queue) + self.pages[1].reload_and_peek(self.queue),
            "subscription": self.call("peek", queue=self.own + "copy"),
            "dead letter": self.call("peek", queue=self.own + "dead"),
            "push": self.by_push("direct", self.billing + "pushed"),
            "subscription with push": self.by_push("relay", self.own + "relay"),
        }
        self.stream.close()
        self.seen, self.all_ways = seen, set(seen)
        return {way for way, output in seen.items() if text in output}


class Endings(unittest.TestCase):
    def setUp(self) -> None:
        self.partner = partner = Partner(self)
        self.user, self.scope = partner.user, partner.scope
        partner.open_connections()
        self.assertEqual(partner.ways_that_get("old-invoice"), partner.all_ways, partner.seen)
        partner.open_connections()

    def assert_left(self, *ways: str) -> None:
        self.assertEqual(self.partner.ways_that_get("new-invoice"), set(ways), self.partner.seen)

    def end(self, choice: str, *words: str) -> None:
        """The command fails until it has the choice."""
        self.assert_refused(*words)
        cli(*words, choice)

    def assert_refused(self, *words: str, naming: str = "push target") -> None:
        result = attempt(*words)
        self.assertEqual(result.returncode, 1, result)
        self.assertIn(naming, result.stdout + result.stderr)

    def file(self, change: Callable[[dict[str, Any]], dict[str, Any] | None]) -> str:
        """All users as they are, but with the partner's entry changed."""
        users = [change(one) if one["user"] == self.user else one for one in json.loads(cli("export"))["users"]]
        for user in filter(None, users):
            if user["user"] != self.user:
                user.pop("disabled", None)
        Path("users.json").write_text(json.dumps({"users": [user for user in users if user]}))
        return "users.json"

    def test_disable(self) -> None:
        self.end(REMOVE, "user", "disable", self.user)
        self.assert_left()

    def test_a_disable_without_a_choice_fails_but_locks_out(self) -> None:
        self.assert_refused("user", "disable", self.user)
        self.assert_left("push", "subscription with push")

    def test_an_upgrade_of_the_chart_enables_nobody(self) -> None:
        unchanged = self.file(lambda user: user)
        cli("user", "disable", self.user, REMOVE)
        cli("apply", unchanged)
        self.assert_left()

    def test_disable_in_a_file(self) -> None:
        file = self.file(lambda user: {**user, "disabled": True})
        self.assert_refused("apply", file)
        self.end(REMOVE, "apply", file)
        self.assert_left()

    def test_revoke(self) -> None:
        self.end(REMOVE, "user", "revoke", self.user, self.scope)
        self.assert_left()

    def test_revoke_and_keep(self) -> None:
        self.end(KEEP, "user", "revoke", self.user, self.scope)
        self.assert_left("subscription", "dead letter", "push", "subscription with push")

    def test_a_narrower_grant(self) -> None:
        self.end(REMOVE, "user", "grant", self.user, self.scope, "send")
        self.assert_left()

    def test_a_pruned_grant(self) -> None:
        file = self.file(lambda user: {**user, "grants": [one for one in user["grants"] if one["scope"] != self.scope]})
        self.end(REMOVE, "apply", file, "--prune")
        self.assert_left()

    def leave_the_company(self, *deletion: str) -> None:
        """Deleting the user would give the person the default user, so the manual's steps come first."""
        self.assert_refused(*deletion, REMOVE, naming="default user")
        cli("user", "disable", self.user, REMOVE)
        self.assert_refused(*deletion, naming="default user")
        remove_at_provider(dict(zip(self.partner.spellings, self.partner.pages, strict=True)))
        cli(*deletion, KEEP)
        self.assertNotIn(self.user, cli("user", "list"))
        self.assert_left()

    def test_delete(self) -> None:
        self.leave_the_company("user", "delete", self.user)

    def test_a_pruned_user(self) -> None:
        self.leave_the_company("apply", self.file(lambda user: None), "--prune")

    def test_revoking_the_proxy_login_gives_no_default_user(self) -> None:
        cli("user", "revoke-token", self.user, "proxy-login")
        self.assert_left(*self.partner.all_ways - {"open page", "reloaded page", "other spelling"})


class WithoutAUser(unittest.TestCase):
    def test_removal_at_the_provider(self) -> None:
        """No user can have this name. The default user can hold access only through the proxy."""
        page = Browser(Site.proxy).sign_in_at_provider("o'brien@example.org")
        cli("queue", "create", "payroll")
        cli("send", "payroll", "later", "--delay", "15s")
        response = page.call("/v1/receive", {"queues": ["payroll"], "wait": "20s"})
        self.assertNotRegex(response, "later|status")  # It does not wait.
        for path, fields in (
            ("/v1/token-create", {"user": "staff", "name": "mine", "hash": "11" * 32}),
            ("/console/key", {"user": "staff", "name": "mine"}),
            ("/v1/subscribe", {"queue": "payroll"}),
        ):
            self.assertIn("AccessDenied", page.call(path, fields))
        cli("send", "payroll", "old-salary")
        self.assertIn("old-salary", page.peek("payroll"))
        remove_at_provider({"o'brien@example.org": page})
        cli("send", "payroll", "new-salary")
        self.assertNotIn("new-salary", page.peek("payroll") + page.reload_and_peek("payroll"))


if __name__ == "__main__":
    unittest.main()
