#!/usr/bin/env python3
"""`holdfast drill --local -- COMMAND` catches bad workers, and passes good ones and those of the manual.

usage: tests/tools/install python-client python-frameworks boto3 go-client js-client java-client
       HOLDFAST_BUILD=build tests/drill/workers.py [TEST...]
"""

import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

from drills import ROOT, Drills, reason, until

TOOLS = Path(os.environ.get("HOLDFAST_TOOLS", ROOT / "build/tools")).resolve()
STEPS = ["crash", "freeze", "sigterm", "sigkill", "replay"]
PAGE = "docs/failover-testing.md"

# Each behaves well, but for the flaw that its argument names.
NATIVE = """
import os, signal, socket, sys, threading, time
import holdfast_client as holdfast

def exit_when_closed(address):
    host, port = address.split(":")
    while True:  # A node also closes a connection that says nothing.
        with socket.create_connection((host, port)) as connection:
            connection.settimeout(1)
            try:
                connection.recv(1)
                os._exit(1)
            except TimeoutError:
                pass

def watch(address):
    try:
        exit_when_closed(address)
    finally:
        os._exit(1)

mail = holdfast.Client().queue("mail")
if sys.argv[1] == "exits":
    for address in os.environ["HOLDFAST_CLUSTER"].split(","):
        threading.Thread(target=watch, args=[address], daemon=True).start()
    mail.work(lambda message: None)
if sys.argv[1] == "ignores":
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
while True:  # It has no handler for SIGTERM.
    for message in mail.receive(wait=1):
        time.sleep(0.2)
        message.ack()
"""
SQS = """
import signal, boto3
stopping = []
signal.signal(signal.SIGTERM, lambda *_: stopping.append(1))
sqs = boto3.client("sqs")
url = sqs.get_queue_url(QueueName="mail")["QueueUrl"]
while not stopping:
    for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=2).get("Messages", []):
        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])
"""


def block(page, language, containing=""):
    blocks = re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / page).read_text(), re.M | re.S)
    return next(text for text in blocks if containing in text)


class Workers(Drills):
    def setUp(self):
        super().setUp()
        Path("jobs.txt").write_text("".join(f'{{"to": "user{n}"}}\n' for n in range(20)))
        for name in [name for name in os.environ if name.lower().endswith("_proxy") or name.startswith("AWS_")]:
            del os.environ[name]
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        os.environ["PYTHONPATH"] = str(ROOT / "proto/python")
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"

    def tool(self, name):
        if not (TOOLS / name / "installed").exists():
            self.skipTest(f"tests/tools/install {name}")
        return TOOLS / name

    def worker(self, *command, flags=(), queue="mail"):
        return self.drill("--local", "--queue", queue, "--lines", "jobs.txt", *flags, "--", *command)

    def passes(self, *command, **how):
        result = self.worker(*command, **how).result("PASS")
        self.assertEqual([step["step"] for step in result["worker"]["steps"] if step["passed"]], STEPS)
        self.assertEqual(self.leftovers(), [])
        return result


class Quick(Workers):
    def test_a_repeated_side_effect_fails_the_check(self):
        Path("jobs.txt").write_text("ann\r\n \r\nbob\r\n\r\n")
        flags = "--fault", "crash", "--hold", "0", "--check", 'test -z "$(sort charged | uniq -d)"'
        drill = self.worker(
            *"holdfast worker mail --timeout 2m -- sh -c".split(), 'echo "$(cat)" >>charged', flags=flags
        )
        result = drill.result("FAIL")
        self.assertRegex(reason(result), "^--check exited with 1")
        self.assertEqual([step["passed"] for step in result["worker"]["steps"]], [True] * 3)
        self.assertEqual(result["worker"]["jobs"], 2)
        self.assertIn("jobs lost by sigterm (too few lines)", result["not_tested"])
        self.assertEqual(set(Path("charged").read_text().split()), {"ann", "bob"})
        self.assertIn("at least twice", drill.told().splitlines()[0])

    def test_the_replay_does_not_hide_a_lost_job(self):
        work = 'mkdir -p "seen/$DRILL_WORKER"; grep -q user19 && mkdir lost || mkdir -p "done/$HOLDFAST_ID"'
        flags = "--fault", "crash", "--hold", "0", "--check", "test $(ls done | wc -l) = 20"
        result = self.worker(*"holdfast worker mail --timeout 2m -- sh -c".split(), work, flags=flags).result("FAIL")
        self.assertRegex(reason(result), "^--check exited with 1 before the replay")
        self.assertEqual((len(os.listdir("done")), sorted(os.listdir("seen"))), (19, ["1", "2"]))


class Bad(Workers):
    def fails(self, flaw, *flags):
        return reason(
            self.worker(self.tool("python-client") / "bin/python", "-c", NATIVE, flaw, flags=flags).result("FAIL")
        )

    def test_it_exits_when_its_connection_closes(self):
        self.assertIn("the worker exited with 1", self.fails("exits"))

    def test_it_ignores_sigterm(self):
        self.assertIn("did not exit within 5.0 s after SIGTERM", self.fails("ignores", "--grace", "5s"))

    def test_it_dies_at_sigterm_with_its_message(self):
        self.assertIn("left a lease to expire", self.fails("dies"))

    def test_it_rejects_a_job(self):
        result = self.worker(*"holdfast worker mail -- sh -c".split(), "! grep -q user7 || exit 65").result("FAIL")
        self.assertIn("the job of line 8 was parked", reason(result))

    def test_its_queue_does_not_keep_the_jobs_for_the_replay(self):
        Path("jobs.txt").write_text("job\n" * 400)
        flags = "--fault", "crash", "--hold", "0", "--set", "retain_acked_bytes=1"
        result = self.worker(*"holdfast worker mail -- true".split(), flags=flags).result("INCONCLUSIVE")
        self.assertIn("of 400 jobs could be delivered again", reason(result))

    def test_it_does_not_start(self):
        drill = self.worker("sh", "-c", "echo no database >&2; exit 4")
        self.assertIn("exited with 4", reason(drill.result("INCONCLUSIVE")))
        self.assertIn("no database", drill.told())

    def test_sigkill_of_the_drill_ends_the_children_of_a_worker(self):
        drill = self.worker("sh", "-c", "sleep 1000 & touch started; wait")
        until(Path("started").exists, "the worker starts")
        drill.kill()
        until(lambda: not self.leftovers(), "nothing is left")


class Good(Workers):
    def test_an_idempotent_worker_passes_the_check(self):
        work = 'mkdir -p "charged/$HOLDFAST_ID"'
        flags = "--check", "test $(ls charged | wc -l) = 20"
        self.assertTrue(self.passes(*"holdfast worker mail -- sh -c".split(), work, flags=flags)["check_passed"])

    def test_sqs(self):
        result = self.passes(self.tool("boto3") / "bin/python", "-c", SQS)
        self.assertIn("side effects were not checked", "\n".join(result["summary"]))
        self.assertIn("early acks and other lost jobs", result["not_tested"])


class Manual(Workers):
    def test_python(self):
        self.passes(self.tool("python-client") / "bin/python", "-c", block("docs/clients/python.md", "python"))

    def test_go(self):
        Path("main.go").write_text(block("docs/clients/go.md", "go"))
        os.environ.update(GOMODCACHE=str(self.tool("go-client") / "modules"), GOPROXY="off", GOSUMDB="off")
        os.environ.update(GOTOOLCHAIN="local", GOFLAGS="-buildvcs=false -mod=mod", CGO_ENABLED="0")
        os.environ.setdefault("GOCACHE", str(TOOLS / "go-build"))
        for line in "mod init shop", f"mod edit -replace holdfast.example/proto/go={ROOT}/proto/go", "build":
            subprocess.run(["go", *line.split()], check=True)
        self.passes("./shop")

    def test_javascript(self):
        shutil.copytree(ROOT / "proto/js", "node_modules/holdfast-client")
        Path("node_modules/msgpackr").symlink_to(self.tool("js-client") / "node_modules/msgpackr")
        Path("main.mjs").write_text(block("docs/clients/javascript.md", "typescript").replace("<{ to: string }>", ""))
        self.passes("node", "main.mjs")

    def test_java(self):
        Path("Mail.java").write_text(block("docs/clients/java.md", "java"))
        path = f"classes:{self.tool('java-client')}/jars/*"
        sources = [str(file) for file in (ROOT / "proto/java/src").rglob("*.java") if file.stem != "module-info"]
        subprocess.run(["javac", "-proc:none", "-d", "classes", "-cp", path, "Mail.java", *sources], check=True)
        self.passes("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", path, "Mail")

    def test_celery(self):
        Path("shop.py").write_text(block("docs/celery.md", "python"))
        Path("jobs.txt").write_text(block(PAGE, "json", "shop.remind").replace("\n ", ""))
        os.environ["CELERY_BROKER_URL"] = "holdfast:///shop"
        self.passes(
            self.tool("python-frameworks") / "bin/python", *"-m celery -A shop worker".split(), queue="shop/celery"
        )


if __name__ == "__main__":
    unittest.main()
