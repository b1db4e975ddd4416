#!/usr/bin/python3
"""Run the code blocks of "Moving a program" and "Terraform and OpenTofu" in docs/sqs.md as they are printed.

usage: HOLDFAST_BUILD=build [HOLDFAST_LONG=1] tests/doors/sqs/moving.py [CLASS[.TEST]]...

HOLDFAST_LONG adds the SDKs for Java and for JavaScript 2. The clients come from tests/tools/install.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from pathlib import Path
from typing import ClassVar

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))

from support import BUILD, PATIENCE, ROOT, Gateway, start_cluster, until

TOOLS = Path(os.environ.get("HOLDFAST_TOOLS", ROOT / "build/tools")).resolve()
PAGE = (ROOT / "docs/sqs.md").read_text()
PYTHON = TOOLS / "celery/bin/python"
LONG = bool(os.environ.get("HOLDFAST_LONG"))
MOVING = PAGE[PAGE.index("## Moving a program") : PAGE.index("## Keys")]
BLOCKS: list[str] = re.findall(r"```\w+\n(.*?)```", PAGE, re.DOTALL)
used: set[str] = set()

REJECTED_SENDS = """
import os, boto3, botocore, tasks
sqs = boto3.client("sqs", config=botocore.config.Config(retries={"total_max_attempts": 2}))
url = sqs.get_queue_url(QueueName="celery")["QueueUrl"]
for send in (
    lambda: sqs.send_message(QueueUrl=url, MessageBody="x"),
    lambda: sqs.send_message_batch(QueueUrl=url, Entries=[{"Id": "a", "MessageBody": "x"}]),
    lambda: tasks.greet.apply_async(retry=False),
):
    try:
        send()
    except Exception as error:
        print(error)
"""

# What a configuration may set beside the page's example.
MORE_QUEUES = """
resource "aws_sqs_queue" "orders_dead" {
  name       = "orders-dead.fifo"
  fifo_queue = true
  redrive_allow_policy = jsonencode({ redrivePermission = "byQueue", sourceQueueArns = ["PREFIX:orders.fifo"] })
}

resource "aws_sqs_queue" "orders" {
  name                              = "orders.fifo"
  fifo_queue                        = true
  content_based_deduplication       = true
  deduplication_scope               = "messageGroup"
  fifo_throughput_limit             = "perMessageGroupId"
  delay_seconds                     = 5
  max_message_size                  = 2048
  message_retention_seconds         = 86400
  receive_wait_time_seconds         = 10
  visibility_timeout_seconds        = 60
  kms_master_key_id                 = "alias/aws/sqs"
  kms_data_key_reuse_period_seconds = 600
  tags                              = { team = "shop" }
  redrive_policy = jsonencode({ deadLetterTargetArn = aws_sqs_queue.orders_dead.arn, maxReceiveCount = 3 })
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = "*", Action = "sqs:SendMessage", Resource = "PREFIX:orders.fifo" }]
  })
}

resource "aws_sqs_queue" "reports" {
  name = "reports"
}

resource "aws_sqs_queue_redrive_policy" "reports" {
  queue_url      = aws_sqs_queue.reports.id
  depends_on     = [aws_sqs_queue.dead]
  redrive_policy = jsonencode({ deadLetterTargetArn = "PREFIX:dead", maxReceiveCount = 2 })
}
"""


def block(words: str) -> str:
    """The first code block of the page that contains these words."""
    found = next(text for text in BLOCKS if words in text)
    used.add(found)
    return found


def need(*tools: str) -> None:
    for tool in tools:
        if not (TOOLS / tool / "installed").exists():
            raise unittest.SkipTest(f"{tool} is not installed (tests/tools/install {tool})")


def shell(script: str) -> str:
    done = subprocess.run(["bash", "-ec", script], capture_output=True, text=True, check=False, timeout=9 * PATIENCE)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def type_in(script: str) -> None:
    """Run it as the reader's shell would, so that its variables stay set."""
    variables = json.loads(
        shell(f"{script}\n{sys.executable} -c 'import json, os; print(json.dumps({{**os.environ}}))'")
    )
    os.environ.clear()
    os.environ.update(variables)


@contextlib.contextmanager
def running(command: str) -> Iterator[Path]:
    """A program that does not end by itself. Yields the file with its output."""
    with tempfile.NamedTemporaryFile() as log:
        process = subprocess.Popen(command, shell=True, stdout=log, stderr=log, start_new_session=True)
        try:
            yield Path(log.name)
        except BaseException:
            print(Path(log.name).read_text(), file=sys.stderr)
            raise
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def enter_folder(case: type[unittest.TestCase]) -> None:
    """A folder of its own for a class, with one node whose gateway has the quick start's address."""
    environment = dict(os.environ)
    case.addClassCleanup(os.environ.update, environment)
    case.addClassCleanup(os.environ.clear)
    case.enterClassContext(contextlib.chdir(case.enterClassContext(tempfile.TemporaryDirectory())))
    os.environ["PATH"] = f"{BUILD}:{PYTHON.parent}:{TOOLS}/boto3-forms/bin:{os.environ['PATH']}"
    case.addClassCleanup(shell, f"{ROOT}/deploy/local-cluster stop --dir cluster")


class WithoutTls(unittest.TestCase):
    @classmethod
    def connect(cls) -> None:
        start_cluster("--nodes", "1", "--base-port", "7400")
        type_in(block("unset AWS_PROFILE"))

    @classmethod
    def setUpClass(cls) -> None:
        need("boto3-forms", "celery", "sqs-consumer")
        enter_folder(cls)
        cls.connect()
        type_in(block("export QUEUE_URL"))
        Path("tasks.py").write_text(block("import Celery"))

    def expect(self, body: str) -> None:
        self.assertIn(body, shell("holdfast peek mail --limit 100"))

    def test_cli(self) -> None:
        shell(block("from the CLI"))
        self.expect("from the CLI")
        self.assertIn("mail", shell(block("holdfast queue show")))

    def test_boto3(self) -> None:
        Path("send.py").write_text(block("import boto3"))
        for python in (PYTHON, TOOLS / "boto3-forms/bin/python"):
            shell(f"{python} send.py")
        self.assertEqual(shell("holdfast peek mail --limit 100").count("from boto3"), 2)

    def test_celery_runs_a_task_and_rejected_sends_raise_errors(self) -> None:
        shell("python -c 'import tasks; tasks.greet.delay()'")
        with running("exec python -m celery -A tasks worker --pool solo") as log:
            until(lambda: "from Celery" in log.read_text(), "the worker runs the task")
        Path("rejected.py").write_text(REJECTED_SENDS)
        errors = shell("holdfast queue pause celery --mode send >&2; AWS_MAX_ATTEMPTS=2 python rejected.py")
        self.assertEqual(errors.count("RequestThrottled"), 3, errors)

    def test_sqs_consumer_also_with_an_old_url(self) -> None:
        Path("consume.js").write_text(block('require("sqs-consumer")'))
        # Each has its own queue, because a killed consumer's long poll could take the next message.
        for name, old in (("new", False), ("old", True)):
            url = os.environ["QUEUE_URL"].replace("mail", name)
            url = f"https://old.invalid/123456789012/{name}" if old else url
            shell(f"holdfast queue create {name}; holdfast send {name} 'for the consumer'")
            with running(f"QUEUE_URL={url} NODE_PATH={TOOLS}/sqs-consumer/node_modules exec node consume.js") as log:
                until(lambda: "for the consumer" in log.read_text(), "the consumer gets the message")

    def test_the_other_sdks(self) -> None:
        if not LONG:
            return
        need("sqs-js2", "sqs-java")
        Path("send.js").write_text(block('require("aws-sdk")'))
        shell(f"NODE_PATH={TOOLS}/sqs-js2/node_modules node send.js")
        self.expect("from JavaScript 2")
        for words in ("from Java 2", "from Java 1"):
            Path("Send.java").write_text(block(words))
            shell(f"java -cp '{TOOLS}/sqs-java/jars/*' Send.java")
            self.expect(words)


class WithTls(WithoutTls):
    @classmethod
    def connect(cls) -> None:
        os.environ["HOLDFAST_TOKEN"] = "a-token-of-the-root-of-this-test"
        shell("""umask 077
            echo $HOLDFAST_TOKEN >root
            openssl rand -hex 32 >key-secret
            new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2'
            $new -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.crt
            $new -subj /CN=gateway -CA ca.crt -CAkey ca.key -keyout gateway.key -out gateway.crt \
                -addext subjectAltName=IP:10.0.0.1 -addext basicConstraints=CA:FALSE""")
        start_cluster(
            "--nodes", "1", "--base-port", "7400", "--", "--auth", "yes", "--root-token-file", f"{Path.cwd()}/root"
        )
        shell("holdfast user create shop --no-password; holdfast user grant shop '*' send receive manage")
        options = "--auth --tls-cert gateway.crt --tls-key gateway.key --key-secret-file key-secret"
        cls.enterClassContext(Gateway(*options.split(), listen=("10.0.0.1:7480", "off", "off")))

        # The page changes a file of the installed botocore. In these namespaces, it changes a copy.
        append = block("get_cert_path")
        bundle = shell("echo " + append.split(">>")[1]).strip()
        shell(f"cp {bundle} bundle.pem; mount --bind bundle.pem {bundle}")
        cls.addClassCleanup(shell, f"umount {bundle}")
        type_in(block("unset AWS_PROFILE") + block("export AWS_CA_BUNDLE") + append)
        if LONG and shutil.which("keytool"):
            type_in(block("keytool"))

    def test_zz_every_block_has_run(self) -> None:
        if LONG:
            self.assertEqual([text for text in BLOCKS if text in MOVING and text not in used], [])


class Terraform(unittest.TestCase):
    PLACES: ClassVar = {"eu-central-1": "aws", "cn-north-1": "aws-cn"}

    def test_an_applied_configuration_plans_no_change(self) -> None:
        need("opentofu")
        enter_folder(type(self))
        start_cluster("--nodes", "1", "--base-port", "7400")
        tofu = TOOLS / "opentofu/usr/bin/tofu"
        # conda-forge files the provider under Terraform's registry.
        source = 'aws = { source = "registry.terraform.io/hashicorp/aws" }'
        Path("source.tf").write_text(f"terraform {{\n required_providers {{\n {source}\n }}\n}}\n")
        shell(f"{tofu} init -plugin-dir={TOOLS}/opentofu/usr/plugins")
        encrypted = self.enterContext(Gateway("--encrypted-disks"))
        for region, partition in self.PLACES.items():
            printed = block('provider "aws"').replace("eu-central-1", region).replace("arn:aws:", f"arn:{partition}:")
            more = MORE_QUEUES.replace("PREFIX", f"arn:{partition}:sqs:{region}:123456789012")
            if partition == "aws":  # The page's gateway rejects a key.
                more = re.sub(r"  kms_.*\n", "", more)
            else:
                printed = printed.replace("127.0.0.1:7403", encrypted.address)
            Path("main.tf").write_text(printed + more)
            shell(f"{tofu} apply -auto-approve -no-color; {tofu} plan -detailed-exitcode -no-color")
            self.assertIn(f"arn:{partition}:sqs:{region}:", shell(f"{tofu} state show aws_sqs_queue.dead"))
            # The provider's destroy waits for minutes, to be sure that the queues have gone.
            for name in ("mail", "reports", "orders.fifo", "orders-dead.fifo", "dead"):
                shell(f"holdfast queue delete {name}")
            Path("terraform.tfstate").unlink()


if __name__ == "__main__":
    if not os.environ.get("HOLDFAST_ISOLATED"):
        isolate = Path(__file__).with_name("isolate")
        os.execv(isolate, [isolate, sys.executable, *sys.argv])
    result = unittest.main(exit=False).result
    for _, reason in result.skipped:
        print("skipped:", reason)
    sys.exit(1 if not result.wasSuccessful() else 77 if result.skipped else 0)
