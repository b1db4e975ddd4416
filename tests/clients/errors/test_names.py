"""The real errors of popular libraries form one group each, which is named after the exception.

In each language, some errors differ only in a later line, which release 0.8.0 grouped by, and others only in the first
line or the cause, which 0.9.0 grouped by. Deleting one group must leave all others.
"""

import http.server
import os
import pathlib
import re
import shlex
import subprocess
import sys
import threading
import unittest

from support import api, enter_temporary_folder, start_cluster, until

HERE = pathlib.Path(__file__).resolve().parent
NUMBERS = 7, 4711, 1234567  # Each way to fail gets one job for each.

HTTPX = r"httpx.HTTPStatusError: \w+ error '%d "
SQLALCHEMY = r"sqlalchemy.exc.\w+Error: \(sqlite3.\w+\) "
PYDANTIC = r"pydantic_core\S+ValidationError: \S+ validation error for Invoice ... "
# A command's traceback loses its middle, so these are all that `holdfast worker` can tell apart.
PLAIN_PYTHON = {
    **{str(status): HTTPX % status for status in (401, 404, 503)},
    "column": SQLALCHEMY + r"no such column: plan ... \[SQL: SELECT ",
    "statement": SQLALCHEMY + r"no such column: plan ... \[SQL: DELETE ",
    "duplicate": SQLALCHEMY + "UNIQUE constraint failed: orders.id ... ",
    "null": SQLALCHEMY + "NOT NULL constraint failed: orders.amount ... ",
    "pydantic": PYDANTIC + "amount$",
    "missing": PYDANTIC + "email$",
    "group": HTTPX % 429,
}
COMMAND = PLAIN_PYTHON | {
    "404": HTTPX % 404 + "(?!.* ... the )",
    "mail": HTTPX % 404 + ".* ... the mail server is down$",
    "card": HTTPX % 404 + ".* ... the card was declined$",
}
PYTHON = PLAIN_PYTHON | {
    "long": SQLALCHEMY + "no such table: items( ... |$)",
    **{f"wrapped{status}": "RuntimeError: sync failed; caused by " + HTTPX % status for status in (404, 503)},
}
# Celery replaces an exception that it cannot pickle, by a base class or by a wrapper.
CELERY = PYTHON | {
    **{str(status): rf"httpx.HTTPError: \w+ error '{status} " for status in (401, 404, 503)},
    "group": r"celery\S+UnpickleableExceptionWrapper: ExceptionGroup.*'429 ",
}
AXIOS = "AxiosError: Request failed with status code %d$"
JAVASCRIPT = {
    **{str(status): AXIOS % status for status in (404, 503)},
    **{f"wrapped{status}": "Error: sync failed; caused by " + AXIOS % status for status in (404, 503)},
    "zod": 'ZodError: .*"amount"',
    "missing": 'ZodError: .*"email"',
    "assertion": r"AssertionError: Expected values to be strictly equal: \* !== \*$",
    "unpaid": "AssertionError: Expected values to be strictly deep-equal:.*paid",
    "unsent": "AssertionError: Expected values to be strictly deep-equal:.*sent",
    "aggregate": "AggregateError: All promises were rejected; caused by " + AXIOS % 401,
}
JAVA_HTTP = "java.io.UncheckedIOException: sync failed; caused by java.io.IOException: Server .* code: %d "
JAVA = {
    **{f"wrapped{status}": JAVA_HTTP % status for status in (401, 503)},
    "future": "java.util.concurrent.CompletionException: " + JAVA_HTTP % 429,
    "column": 'org.h2.jdbc.JdbcSQLSyntaxErrorException: Column "PLAN" not found.* SELECT plan',
    "otherStatement": 'org.h2.jdbc.JdbcSQLSyntaxErrorException: Column "PLAN" not found.* DELETE FROM',
    "null": r"org.h2.jdbc.JdbcSQLIntegrity\w+: NULL not allowed",
    "jackson": r"com.fasterxml.jackson.databind.exc.InvalidFormatException: Cannot deserialize",
}
GO = {
    **{str(status): rf"sync failed: order \*: status {status}: " for status in (404, 503)},
    "yaml": "yaml: unmarshal errors:",
    "joined": r"open /missing/\*: no such file.*rollback failed",
    "unlocked": r"open /missing/\*: no such file.*unlock failed",
    "panic": r".*panic.*no order \*",
}


class Service(http.server.BaseHTTPRequestHandler):
    """Responds with the status that the path begins with, and with a page of several lines."""

    def do_GET(self):
        self.send_error(int(self.path.split("/")[1]))

    def log_message(self, *_):
        pass


def setUpModule():
    enter_temporary_folder()
    start_cluster("--nodes", "1")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    os.environ["SERVICE"] = f"http://127.0.0.1:{server.server_port}"


def jobs_for(names):
    return [f"{way} {number}" for way in names for number in NUMBERS]


class Names(unittest.TestCase):
    def expect_names(self, queue, names, *worker):
        with open("worker.log", "wb") as log:
            process = subprocess.Popen(worker, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)

        def all_are_dead():
            self.assertIsNone(process.poll(), pathlib.Path("worker.log").read_text())
            return api("stats", queue=queue)["queue_infos"][0]["dead"] == len(jobs_for(names))

        until(all_are_dead, interval=0.1)
        groups = until(lambda: self.settled_groups(queue))
        summaries = [group["summary"] for group in groups]
        self.assertEqual([group["count"] for group in groups], [len(NUMBERS)] * len(names), summaries)
        for name in names.values():
            named = [group for group in groups if re.match(name, group["summary"])]
            self.assertEqual(len(named), 1, (name, summaries))
            self.assertEqual(api("failed-delete", queue=queue, error_id=named[0]["error_id"])["count"], len(NUMBERS))

    def settled_groups(self, queue):
        """Celery rejects a task first, and may add its error afterwards."""
        groups = api("failed-list", queue=queue, by_error=True)["errors"]
        return "did not finish" not in str(groups) and groups

    def expect_of_worker(self, names, *worker):
        queue = self.id()
        api("queue-create", queue=queue, attributes={"max_failures": 1})
        api("send", queue=queue, entries=[{"body": job} for job in jobs_for(names)])
        self.expect_names(queue, names, *(queue if word == "QUEUE" else word for word in worker))

    def expect_of_tasks(self, names, module, send, queue, *worker):
        program = f"from {module} import fail\nfor job in {jobs_for(names)}: fail.{send}(job)"
        subprocess.run([sys.executable, "-c", program], check=True)
        self.expect_names(queue, names, sys.executable, *worker)

    def test_python(self):
        self.expect_of_worker(PYTHON, sys.executable, HERE / "failing.py", "QUEUE")

    def test_python_as_a_command(self):
        self.expect_of_worker(COMMAND, "holdfast", "worker", "QUEUE", "--", sys.executable, HERE / "failing.py")

    def test_celery(self):
        self.expect_of_tasks(
            CELERY, "celery_shop", "delay", "shop/celery", "-m", "celery", "-A", "celery_shop", "worker", "-c1"
        )

    def test_django(self):
        worker = "import django_shop, django.core.management as m; m.call_command('holdfast_worker')"
        self.expect_of_tasks(PYTHON, "django_shop", "enqueue", "django/default", "-c", worker)

    def test_javascript(self):
        self.expect_of_worker(JAVASCRIPT, *shlex.split(os.environ["JS_WORKER"]), "QUEUE")

    def test_java(self):
        self.expect_of_worker(JAVA, *shlex.split(os.environ["JAVA_WORKER"]), "QUEUE")

    def test_go(self):
        self.expect_of_worker(GO, os.environ["GO_WORKER"], "QUEUE")


if __name__ == "__main__":
    unittest.main()
