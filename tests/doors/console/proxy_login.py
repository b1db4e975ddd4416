#!/usr/bin/env python3
"""The console's login from a proxy: whom the gateway believes, and as which user a person acts.

usage: HOLDFAST_BUILD=build tests/doors/console/proxy_login.py [TEST...]
"""

import http.client
import json
import os
import re
import socket
import subprocess
import sys
import unittest
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))

import support  # noqa: E402

PROXY, SECRET, ROOT_TOKEN = "127.0.0.2", "s" * 32, "r" * 32
PERSON, SECRET_HEADER = "X-Forwarded-Email", "X-Holdfast-Proxy-Secret"
NEEDED = {
    "--auth": "yes",
    "--trusted-proxies": PROXY,
    "--key-secret-file": "key-secret",
    "--proxy-login-header": PERSON,
    "--proxy-login-secret-file": "proxy-secret",
}
OPTIONS = [f"{name}={value}" for name, value in NEEDED.items()]
DEFAULT = "--proxy-login-default-user=staff"
NO_DRAIN = "--drain-time=0"


def add_user(user, rights, proxy_login=True):
    support.cli("user", "create", user, "--no-password")
    support.cli("user", "grant", user, "*", *rights.split())
    if proxy_login:
        support.cli("user", "proxy-login", user, "--key-secret-file", "key-secret")


def setUpModule():
    support.enter_temporary_folder()
    os.umask(0o077)
    for name, text in {"root": ROOT_TOKEN, "key-secret": "k" * 32, "proxy-secret": SECRET + "\r\n"}.items():
        Path(name).write_text(text)
    os.environ["HOLDFAST_TOKEN"] = ROOT_TOKEN
    flags = "--auth", "yes", "--root-token-file", Path("root").resolve(), "--trusted-gateways", "127.0.0.1"
    support.start_cluster("--nodes", "1", "--", *flags)
    support.cli("queue", "create", "mail")
    add_user("ann:example.org", "manage")
    add_user("staff", "view send")
    add_user("admin", "all", proxy_login=False)


def node_log():
    return Path("cluster/n1/log").read_text()


class Headers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.gateway = cls.enterClassContext(support.Gateway(NO_DRAIN, *OPTIONS, DEFAULT))

    def ask(self, person, path="/console/session", body=None, code=None, gateway=None, source=PROXY, **changes):
        headers = {PERSON: person.encode(), SECRET_HEADER: SECRET, "X-Holdfast-Code": code, **changes}
        headers = {name: value for name, value in headers.items() if value is not None}
        response = (gateway or self.gateway).request("GET" if body is None else "POST", path, body, headers, source)
        return response.status, json.loads(response.text)

    def sign_in(self, person):
        status, session = self.ask(person)
        self.assertEqual((status, session["signed_in"], session["person"]), (200, True, person))
        return session

    def purge(self, person, code, **changes):
        return self.ask(person, "/v1/queue-purge", {"queue": "mail"}, code, **changes)[0]

    def test_a_person_acts_as_the_user_of_that_name_on_every_gateway(self):
        session = self.sign_in("ann@example.org")
        self.assertEqual(session["user"], "ann:example.org")
        with support.Gateway(NO_DRAIN, *OPTIONS) as other:
            self.assertEqual(self.purge("ann@example.org", session["code"], gateway=other), 200)
        self.assertRegex(
            node_log(), r"user=ann:example.org .* person=ann@example.org credential=token:proxy-login op=QUEUE_PURGE"
        )
        self.assertRegex(self.gateway.log(), r"person=ann@example.org credential=proxy op=CONSOLE_SIGN_IN .*result=OK")

    def test_everybody_else_is_the_default_user_and_never_root(self):
        for person in "bob@example.org", "@root", "root", "ann:example.org", "Zoë Müller", "x" * 200:
            session = self.sign_in(person)
            self.assertEqual(session["user"], "staff")
            self.assertEqual(self.ask(person, "/v1/queue-list", {}, session["code"])[0], 200)
            self.assertEqual(self.purge(person, session["code"]), 403)
        self.assertRegex(node_log(), r"user=staff .* person=bob@example.org .*op=QUEUE_PURGE .*result=AccessDenied")
        self.assertNotIn('holdfast_rejected_logins_total{user=""', support.node_metrics())

    def test_the_default_user_cannot_change_its_tokens(self):
        for person in "bob@example.org", "staff":
            code = self.sign_in(person)["code"]
            for path, body in (
                ("/v1/token-revoke", {"user": "staff", "name": "proxy-login"}),
                ("/v1/token-create", {"user": "staff", "name": "mine", "hash": "00" * 32}),
                ("/console/key", {"user": "staff", "name": "mine"}),
            ):
                status, response = self.ask(person, path, body, code)
                self.assertEqual(status, 403, response)
                self.assertIn("a user of your own", response["message"])

    def test_without_a_default_user_a_stranger_gets_the_form(self):
        with support.Gateway(NO_DRAIN, *OPTIONS) as gateway:
            _, session = self.ask("bob@example.org", gateway=gateway)
        self.assertEqual(session, {"signed_in": False, "open": False, "person": "bob@example.org"})

    def test_the_header_needs_the_proxys_address_and_its_secret(self):
        code = self.sign_in("ann@example.org")["code"]
        for changes, cause in (
            ({"source": "127.0.0.3"}, "trusted-proxies"),
            ({"source": "127.0.0.3", "X-Forwarded-For": PROXY}, "trusted-proxies"),
            ({SECRET_HEADER: None}, "missing or wrong"),
            ({SECRET_HEADER: ""}, "missing or wrong"),
            ({SECRET_HEADER: SECRET[:-1]}, "missing or wrong"),
            ({SECRET_HEADER: SECRET + "s"}, "missing or wrong"),
        ):
            status, response = self.ask("ann@example.org", **changes)
            self.assertEqual(status, 403, changes)
            self.assertIn(cause, response["message"])
            self.assertEqual(self.purge("ann@example.org", code, **changes), 401, changes)

    def test_a_header_that_the_proxy_has_appended_to_is_rejected(self):
        self.assertEqual(self.ask("ann@example.org, bob@example.org")[0], 403)
        connection = http.client.HTTPConnection(self.gateway.address, source_address=(PROXY, 0))
        connection.putrequest("GET", "/console/session")
        for header in (PERSON, "ann@example.org"), (PERSON.lower(), "bob@example.org"), (SECRET_HEADER, SECRET):
            connection.putheader(*header)
        connection.endheaders()
        self.assertIn("several persons", support.finish(connection).text)

    def test_a_call_needs_the_code_of_its_person(self):
        """The proxy adds its headers to the requests of other sites too, which lack the code."""
        for code in None, "", self.sign_in("bob@example.org")["code"]:
            self.assertEqual(self.purge("ann@example.org", code), 401)
        self.assertEqual(self.purge("bob@example.org", self.sign_in("ann@example.org")["code"]), 401)
        headers = {PERSON: "ann@example.org", SECRET_HEADER: SECRET}
        for path in "/?Action=PurgeQueue&QueueUrl=mail", "/queues/mail/messages":
            self.assertIn(self.gateway.request("GET", path, None, headers, PROXY).status, (400, 401, 403))

    def raw(self, *lines):
        """The user whom these header lines sign in, or None."""
        host, port = self.gateway.address.split(":")
        with socket.create_connection((host, port), support.PATIENCE, (PROXY, 0)) as connection:
            connection.sendall("\r\n".join(("GET /console/session HTTP/1.0", *lines, "", "")).encode())
            with connection.makefile("rb") as response:
                found = re.search(rb'"user":"(.*?)"', response.read())
        return found and found[1].decode()

    def test_oddly_spelled_headers_sign_nobody_else_in(self):
        ann, bob, secret = f"{PERSON}: ann@example.org", f"{PERSON}: bob@example.org", f"{SECRET_HEADER}: {SECRET}"
        self.assertEqual(self.raw(ann.lower(), secret.lower()), "ann:example.org")
        for lines in (
            (ann.replace("-", "_"), secret),
            (ann, secret.replace("-", "_")),
            (ann, secret.upper()),
            (ann, f"{secret}, {SECRET}"),
            (ann, f"{SECRET_HEADER}: wrong", secret),
            (ann, f"{PERSON}:", secret),
            (f"{PERSON}:", ann, secret),
            (ann, ann, secret),
            (f"Cookie: {PERSON}=ann@example.org", secret),
        ):
            self.assertIsNone(self.raw(*lines), lines)
        for forged in ann.replace("-", "_"), ann.replace(":", " :"), ann.replace(":", "\t:"), " " + ann:
            for lines in (forged, bob), (bob, forged):
                self.assertIn(self.raw(*lines, secret), (None, "staff"), lines)
        for name in "ann%40example.org", '"ann@example.org"', "ann@example.org x", ":root":
            self.assertEqual(self.raw(f"{PERSON}: {name}", secret), "staff", name)

    def test_a_person_who_has_a_user_never_gets_the_default_user(self):
        shared = self.sign_in("cy")["code"]
        add_user("cy", "manage")
        code = self.sign_in("cy")["code"]
        self.assertEqual(self.purge("cy", code), 200)
        support.cli("user", "revoke-token", "cy", "proxy-login")
        self.assertEqual(self.purge("cy", code), 401)
        self.assertEqual(self.ask("cy", "/v1/queue-list", {}, shared)[0], 403)
        for person in "cy", "CY", "admin":
            status, response = self.ask(person)
            self.assertEqual(status, 403, response)
            self.assertIn(f"your user {person.lower()} may not sign in", response["message"])

    def test_deleting_a_user_gives_the_default_user_only_by_choice(self):
        add_user("ed", "manage")
        code = self.sign_in("ed")["code"]
        for flags in (), ("--remove-dependents",):
            done = subprocess.run(["holdfast", "user", "delete", "ed", *flags], capture_output=True, text=True)
            self.assertRegex(done.stderr, "HasDependents.*default user.*keep the dependents")
            self.assertEqual(self.purge("ed", code), 200)
        support.cli("user", "delete", "ed", "--keep-dependents")
        self.assertEqual(self.purge("ed", code), 401)
        self.assertEqual(self.sign_in("ed")["user"], "staff")

    def test_the_case_of_a_name_does_not_matter(self):
        add_user("Gus:example.org", "manage")
        self.assertEqual(self.sign_in("Gus@example.org")["user"], "Gus:example.org")
        self.assertEqual(self.sign_in("ANN@Example.org")["user"], "ann:example.org")
        support.cli("user", "disable", "Gus:example.org")
        for person in "Gus@example.org", "gus@example.org", "gUS@EXAMPLE.ORG":
            self.assert_locked_out(person)

    def test_a_session_belongs_to_the_person_who_began_it(self):
        """Dora signs out at the proxy, and Finn signs in there with the same browser."""
        with support.Gateway(NO_DRAIN, *OPTIONS) as gateway:
            headers = {PERSON: "dora@example.org", SECRET_HEADER: SECRET}
            response = gateway.request("POST", "/console/session", {"token": ROOT_TOKEN}, headers, PROXY)
            code, cookie = json.loads(response.text)["code"], response.getheader("Set-Cookie").split(";")[0]
            for person, status in ("dora@example.org", 200), ("finn@example.org", 401), ("", 401):
                self.assertEqual(self.purge(person, code, gateway=gateway, Cookie=cookie), status, person)
                self.assertEqual(self.ask(person, gateway=gateway, Cookie=cookie)[1]["signed_in"], status == 200)
            self.assertEqual(self.purge("dora@example.org", code, Cookie=cookie), 200)  # on another gateway
            as_token = {"Authorization": "Bearer " + cookie.split("=")[1]}
            self.assertEqual(gateway.request("POST", "/v1/queue-list", {}, as_token).status, 401)

    def assert_locked_out(self, person):
        status, response = self.ask(person)
        self.assertEqual(status, 403, response)
        self.assertIn("is disabled", response["message"])

    def test_a_disabled_user_locks_its_person_out(self):
        add_user("di:example.org", "manage")
        code = self.sign_in("di@example.org")["code"]
        support.cli("user", "disable", "di:example.org")
        self.assertEqual(self.purge("di@example.org", code), 401)
        self.assert_locked_out("di@example.org")
        self.assertRegex(self.gateway.log(), r"person=di@example.org .*op=CONSOLE_SIGN_IN .*result=AccessDenied")
        support.cli("user", "enable", "di:example.org")
        self.assertEqual(self.sign_in("di@example.org")["user"], "di:example.org")

    def test_a_disabled_user_also_ends_a_session_as_the_default_user(self):
        codes = {person: self.sign_in(person)["code"] for person in ("flo@example.org", "bob@example.org")}
        support.cli("user", "create", "flo:example.org", "--no-password")
        support.cli("user", "disable", "flo:example.org")
        self.assert_locked_out("flo@example.org")
        for path, body in (
            ("/v1/queue-list", {}),
            ("/v1/send", {"queue": "mail", "entries": [{"body": "x"}]}),
            ("/v1/queues/mail/messages", {}),
            ("/console/nodes", {}),
            ("/console/export", {}),
            ("/?Action=ListQueues", None),
            ("/queues", None),
        ):
            for person, allowed in ("flo@example.org", False), ("bob@example.org", True):
                headers = {PERSON: person, SECRET_HEADER: SECRET, "X-Holdfast-Code": codes[person]}
                response = self.gateway.request("GET" if body is None else "POST", path, body, headers, PROXY)
                self.assertEqual("is disabled" in response.text, not allowed, (path, response.text))
                if path != "/console/export":  # The default user lacks that permission.
                    self.assertEqual(response.status < 300, allowed, (path, response.text))

    def test_a_reused_connection_keeps_no_person(self):
        code = self.sign_in("ann@example.org")["code"]
        connection = http.client.HTTPConnection(self.gateway.address, source_address=(PROXY, 0))
        self.addCleanup(connection.close)
        for names, status in ({PERSON: "ann@example.org"}, 200), ({}, 401):
            connection.request(
                "POST", "/v1/queue-list", "{}", {SECRET_HEADER: SECRET, "X-Holdfast-Code": code, **names}
            )
            response = connection.getresponse()
            self.assertEqual((response.status, response.will_close), (status, False), response.read())

    def test_the_default_user_cannot_open_a_stream(self):
        code = self.sign_in("bob@example.org")["code"]
        status, response = self.ask("bob@example.org", "/v1/subscribe", {"queue": "mail"}, code)
        self.assertEqual(status, 403)
        self.assertIn("a user of your own", response["message"])

    def test_it_is_off_by_default(self):
        code = self.sign_in("ann@example.org")["code"]
        with support.Gateway(NO_DRAIN, *OPTIONS[:3]) as gateway:
            self.assertEqual(self.ask("ann@example.org", gateway=gateway), (200, {"signed_in": False, "open": False}))
            self.assertEqual(self.purge("ann@example.org", code, gateway=gateway), 401)


class Options(unittest.TestCase):
    def test_an_incomplete_or_weak_setup_does_not_start(self):
        Path("short").write_text("secret\n")
        cases = [[option for option in OPTIONS if option != missing] for missing in OPTIONS]
        changes = "secret-file=short", "secret-file=key-secret", "header=X-User: "
        changes += "default-user=@root", "default-user=staff:example.org"
        for options in cases + [[*OPTIONS, f"--proxy-login-{change}"] for change in changes]:
            line = ["holdfast-gateway", "--http-listen", support.free_address(), *options]
            done = subprocess.run(line, capture_output=True, text=True, timeout=support.PATIENCE)
            self.assertEqual(done.returncode, 2, options)
            self.assertIn("proxy-login", done.stderr)


if __name__ == "__main__":
    unittest.main()
