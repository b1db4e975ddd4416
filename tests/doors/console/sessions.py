"""A console session works on every gateway, and ends on all of them. sessions.sh runs this."""

import hashlib
import hmac
import itertools
import json
import os
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import Gateway, cli, finish, local_cluster

ROOT = {"token": os.environ["HOLDFAST_TOKEN"]}
PATH = "/console/session"
NUMBERS = itertools.count()


def holdfast(*words, text=None):
    subprocess.run(["holdfast", *words], input=text, check=True, stdout=subprocess.DEVNULL, text=True)


def create_user():
    login = {"user": f"user-{next(NUMBERS)}", "password": "correct horse"}
    holdfast("user", "create", login["user"], "--new-password-file", "/dev/stdin", text=login["password"])
    return login


def verifier(password):
    salt = os.urandom(16)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 4096)
    client, server = (hmac.digest(salted, text, "sha256") for text in (b"Client Key", b"Server Key"))
    keys = {"stored_key": hashlib.sha256(client).hexdigest(), "server_key": server.hex()}
    return {"salt": salt.hex(), "iterations": 4096, **keys}


def main_thread_ticks(gateway):
    """Processor time of the event loop, and of the whole process."""

    def ticks(path):
        with open(path) as file:
            return sum(map(int, file.read().split()[13:15]))

    pid = gateway.process.pid
    return ticks(f"/proc/{pid}/task/{pid}/stat"), ticks(f"/proc/{pid}/stat")


class Sessions(unittest.TestCase):
    def setUp(self):
        self.one, self.other = (self.enterContext(Gateway("--auth")) for _ in range(2))

    def sign_in(self, login, gateway=None, **keywords):
        response = (gateway or self.one).request("POST", PATH, login, **keywords)
        self.assertEqual(response.status, 200, response.text)
        cookie = response.headers["Set-Cookie"].split(";")[0]
        return {"Cookie": cookie, "X-Holdfast-Code": json.loads(response.text)["code"]}

    def call(self, session, operation, **fields):
        return self.other.request("POST", "/v1/" + operation, fields, session).status

    def statuses(self, session):
        return [g.request("POST", "/v1/node-status", {}, session).status for g in (self.one, self.other)]

    def assert_ended(self, session):
        with ThreadPoolExecutor(2) as pool:  # a rejected login is retried only after a pause
            described = pool.submit(self.other.request, "GET", PATH, None, session)
            self.assertEqual(self.statuses(session), [401, 401])
        self.assertFalse(json.loads(described.result().text)["signed_in"])

    def with_token(self, user):
        token = f"the secret of {user}"
        digest = hashlib.sha256(token.encode()).hexdigest()
        self.assertEqual(self.call(self.sign_in(ROOT), "token-create", user=user, name="t", hash=digest), 200)
        return {"token": token}

    def create_user_with_a_quick_hash(self):
        """A gateway hashes one password at a time. On a busy machine, a few usual hashes outlast its time limit."""
        login = create_user()
        fields = {"user": login["user"], **verifier(login["password"])}
        self.assertEqual(self.call(self.sign_in(ROOT), "user-set", **fields), 200)
        return login

    def test_a_session_works_everywhere_until_it_is_signed_out(self):
        login = create_user()
        for credential in (login, self.with_token(login["user"]), ROOT):
            session, second = self.sign_in(credential), self.sign_in(credential)
            self.assertEqual(self.statuses(session), [200, 200])
            balanced = {"Cookie": session["Cookie"], "Host": self.one.address}  # The URL stays the same.
            described = json.loads(self.other.request("GET", PATH, None, balanced).text)
            self.assertEqual(described["code"], session["X-Holdfast-Code"])
            self.assertEqual(described["user"], "@root" if credential is ROOT else login["user"])
            self.assertEqual(self.statuses({**session, "X-Holdfast-Code": second["X-Holdfast-Code"]}), [401, 401])
            self.assertEqual(self.other.request("PUT", PATH, None, session).status, 200)
            self.assertEqual(self.other.request("DELETE", PATH, None, session).status, 200)
            self.assert_ended(session)
            self.assertEqual(self.statuses(second), [200, 200])
        user = login["user"]
        self.assertRegex(
            self.one.log(), rf"user={user} from=127.0.0.1:\d+ credential=password op=CONSOLE_SIGN_IN .*=OK"
        )
        self.assertRegex(self.other.log(), rf"user={user} from=127.0.0.1:\d+ .*op=CONSOLE_SIGN_OUT .*result=OK")

    def test_a_session_ends_with_its_credential(self):
        root = self.sign_in(ROOT)

        def new_password(user):
            self.assertEqual(self.call(root, "user-set", user=user, **verifier("another")), 200)

        def disable_and_enable(user):
            for disabled in (True, False):
                self.assertEqual(self.call(root, "user-set", user=user, disabled=disabled), 200)

        def remove_and_create(user):
            for operation in ("user-remove", "user-set"):
                self.assertEqual(self.call(root, operation, user=user), 200)

        def revoke(user):
            self.assertEqual(self.call(root, "token-revoke", user=user, name="t"), 200)

        for end in (new_password, disable_and_enable, remove_and_create, revoke):
            login = create_user()
            session = self.sign_in(self.with_token(login["user"]) if end is revoke else login)
            self.assertEqual(self.statuses(session), [200, 200])
            end(login["user"])
            self.assert_ended(session)

    def test_a_session_may_do_what_its_credential_may(self):
        login = create_user()
        user = login["user"]
        by_token, by_password = self.sign_in(self.with_token(user)), self.sign_in(login)
        self.assertEqual(self.call(by_password, "queue-create", queue="q"), 403)
        self.assertEqual(self.call(by_token, "user-set", user=user, **verifier("stolen")), 403)
        self.assertEqual(self.call(by_password, "token-create", user=user, name="mine", hash="ab" * 32), 200)
        forged = by_password["Cookie"].replace(user, "@root").split("=")[1]
        self.assertEqual(self.call({"Authorization": "Bearer " + forged}, "node-status"), 401)

    def test_two_consoles_on_one_host_keep_their_own_sessions(self):
        logins = [create_user(), create_user()]
        first = self.sign_in(logins[0])["Cookie"]
        self.assertFalse(json.loads(self.other.request("GET", PATH, None, {"Cookie": first}).text)["signed_in"])
        second = self.sign_in(logins[1], self.other)["Cookie"]
        self.assertNotEqual(first.split("=")[0], second.split("=")[0])
        for gateway, login in zip((self.one, self.other), logins, strict=True):
            described = gateway.request("GET", PATH, None, {"Cookie": f"{first}; {second}"})
            self.assertEqual(json.loads(described.text)["user"], login["user"])

    def test_cookies_are_matched_by_their_whole_name(self):
        session = self.sign_in(ROOT)
        for cookies in ("my_holdfast=1; %s", "a=holdfast=1;%s ; b=2", "holdfast=old; %s", "holdfast-0=old; %s"):
            self.assertEqual(self.statuses({**session, "Cookie": cookies % session["Cookie"]}), [200, 200], cookies)
        for cookies in ("my_%s", "a=%s"):
            self.assertEqual(self.statuses({**session, "Cookie": cookies % session["Cookie"]}), [401, 401], cookies)

    def test_an_import_that_fails_halfway_says_how_much_it_has_done(self):
        login = create_user()
        holdfast("user", "grant", login["user"], "few/*", "manage")
        holdfast("queue", "create", "unseen")  # The user cannot see the queue that uses up the limit.
        holdfast("policy", "set", "unseen,few/b", "--max-queues", "1")
        file = {"queues": [{"name": f"few/{name}"} for name in "abc"]}
        response = self.one.request("POST", "/console/import", file, self.sign_in(login))
        self.assertIn("after 1 of 3 changes", response.text)

    def test_an_import_rejects_a_url_whose_path_is_hidden(self) -> None:
        file = {"queues": [{"name": "pushed"}], "push": [{"queue": "pushed", "url": "http://app.test/..."}]}
        response = self.one.request("POST", "/console/import", file, self.sign_in(ROOT))
        self.assertIn("in place of a hidden path", response.text)
        self.assertEqual(cli("queue", "list", "pushed"), "")

    def test_definitions_are_exported_and_imported_with_the_permissions_of_the_session(self):
        login = create_user()
        holdfast("user", "grant", login["user"], "own/*", "manage")
        holdfast("queue", "create", "foreign")
        session = self.sign_in(login)
        for path in ("/console/export", "/console/import"):
            self.assertEqual(self.one.request("POST", path, {}).status, 401)
            self.assertEqual(self.one.request("POST", path, {}, self.sign_in(create_user())).status, 403)
        for more in ({"queues": [{"name": "own/a"}, {"name": "other"}]}, {"users": [{"user": "eve"}]}):
            refused = self.one.request("POST", "/console/import", {"topics": [{"name": "own/t"}], **more}, session)
            self.assertIn(f"user {login['user']} lacks the permission", refused.text)
        done = self.one.request("POST", "/console/import", {"queues": [{"name": "own/b"}]}, session)
        self.assertEqual(json.loads(done.text)["created"], {"queues": 1})
        file = json.loads(
            json.loads(self.one.request("POST", "/console/export", {"users": True}, session).text)["file"]
        )
        self.assertEqual((file["queues"], file["topics"], file["users"]), ([{"name": "own/b"}], [], []))

    def test_an_import_leaves_what_exists(self):
        root, user = self.sign_in(ROOT), create_user()["user"]
        first = {"queues": [{"name": "kept/q", "attributes": {"lease": "2m"}}], "topics": [{"name": "kept/t"}]}
        second = {
            "queues": [{"name": "kept/q", "labels": {"a": "b"}}, {"name": "kept/r"}],
            "topics": [{"name": "kept/t", "subscriptions": [{"queue": "kept/q"}]}],
            "users": [{"user": user, "grants": [{"scope": "*", "rights": ["cluster"]}]}],
        }
        for file in (first, second):
            done = self.one.request("POST", "/console/import", file, root)
        self.assertEqual(json.loads(done.text)["created"], {"queues": 1})
        exported = self.one.request("POST", "/console/export", {"prefix": "kept/", "users": True}, root)
        file = json.loads(json.loads(exported.text)["file"])
        self.assertEqual((file["queues"], file["topics"]), ([*first["queues"], {"name": "kept/r"}], first["topics"]))
        self.assertIn({"user": user}, file["users"])

    def test_a_gateway_serves_and_stops_during_an_import(self):
        root = self.sign_in(ROOT)
        queues = [{"name": f"long/{i:05}"} for i in range(20000)]
        running = self.one.begin("POST", "/console/import", {"queues": queues}, root)
        while self.one.request("POST", "/v1/queue-show", {"queue": "long/00001"}, root).status != 200:
            pass
        while self.one.process.poll() is None and "stopped" not in self.one.log():
            self.one.process.terminate()  # a second signal ends the wait for open requests
            time.sleep(0.01)
        self.assertEqual(self.one.process.wait(), 0)
        self.assertNotEqual(self.call(root, "queue-show", queue=queues[-1]["name"]), 200)
        running.close()

    def test_many_sign_ins_end_only_the_same_users_sessions(self):
        administrator, login = self.sign_in(ROOT), create_user()
        first = self.sign_in(login)
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda _: self.sign_in(login), range(300)))
        self.assertEqual(self.statuses(administrator), [200, 200])
        self.assertEqual(self.statuses(self.sign_in(login)), [200, 200])
        self.assert_ended(first)

    def test_failures_are_throttled_for_their_address_alone(self):
        login, begun = self.create_user_with_a_quick_hash(), time.monotonic()
        before = main_thread_ticks(self.one)
        guesses = [self.one.begin("POST", PATH, {**login, "password": f"guess {i}"}) for i in range(40)]
        responses = [finish(guess) for guess in guesses]
        codes = [response.status for response in responses]
        self.assertEqual(set(codes), {401, 429})
        self.assertLessEqual(codes.count(401), 5 + (time.monotonic() - begun) // 10)
        self.assertIn("Retry-After", responses[codes.index(429)].headers)
        self.sign_in(login, source="127.0.0.2")
        self.sign_in(create_user())
        self.assertRegex(self.one.log(), rf"user={login['user']} from=127.0.0.1:.* op=CONSOLE_SIGN_IN .*=AuthFailed")

        begun = time.monotonic()
        names = [
            self.one.begin("POST", PATH, {"user": f"u{i}", "password": "x"}, source="127.0.0.3") for i in range(60)
        ]
        codes = [finish(name).status for name in names]
        self.assertLessEqual(60 - codes.count(429), 30 + (time.monotonic() - begun) // 2)
        self.assertIn(429, codes)
        loop, process = (after - earlier for after, earlier in zip(main_thread_ticks(self.one), before, strict=True))
        print(f"processor ticks of the event loop: {loop}, of the process: {process}")
        self.assertLess(loop, process / 2)

    def test_without_a_leader_a_session_is_local_to_its_gateway(self):
        login = self.create_user_with_a_quick_hash()
        for node in ("1", "2"):
            local_cluster("term", node)
            self.addCleanup(local_cluster, "start-node", node)
        wrong = self.one.begin("POST", PATH, {**login, "password": "wrong"})
        session = self.sign_in(login)
        self.assertEqual(finish(wrong).status, 401)
        codes = [g.request("POST", "/console/nodes", {}, session).status for g in (self.one, self.other)]
        self.assertEqual(codes, [200, 401])
        self.assertEqual(self.one.request("DELETE", PATH, None, session).status, 200)
        self.assertEqual(self.one.request("POST", "/console/nodes", {}, session).status, 401)


if __name__ == "__main__":
    unittest.main(warnings="ignore")
