"""How to run each sample that has a handler.

`program_of` knows the usual forms by itself, so a new recipe in Python or a new `holdfast worker` is covered at once.
Any other sample that may have a handler needs a row in SPECIAL or in NOT_RUN.
"""

import dataclasses
import re

from samples import SHELLS, Sample, blocks


@dataclasses.dataclass(frozen=True)
class Program:
    """Its commands run in a folder of its own, and in the shell. twice.py sets the variables that they use."""

    group: str  # the test that runs it
    start: str
    files: dict[str, str] = dataclasses.field(default_factory=dict)
    build: str = ""  # runs once
    seed: str = ""  # runs on each new node, before the program starts
    queues: tuple[str, ...] = ()  # those of its handlers, if it receives from others too
    ending: str | None = "ack"  # None: any, if both runs have the same
    prints: str = ""  # each run prints it; for a library that also acks a failed job
    judges_itself: bool = False  # it ends, and its exit code tells whether its results are right
    must_die: bool = False  # its worker would remember the first run, and only ack the second delivery
    gateway: bool = False
    gateway_flags: str = ""


def send(queue: str, body: str = "1") -> str:
    return f"holdfast queue ensure {queue}; holdfast send {queue} '{body}'"


JS_CLIENT = (
    'mkdir node_modules; cp -r "$ROOT/proto/js" node_modules/holdfast-client; '
    'ln -s "$TOOLS/js-client/node_modules/msgpackr" node_modules'
)
GO = 'go mod init shop; go mod edit -replace holdfast.example/proto/go="$ROOT/proto/go"; go build -mod=mod'
JAVA_PATH = '-cp ".:$TOOLS/java-client/jars/*"'
JAVAC = f'javac -J-XX:TieredStopAtLevel=1 -proc:none -d . {JAVA_PATH} -sourcepath "$ROOT/proto/java/src/main/java"'
CC = 'cc -I"$ROOT/proto" main.c -L"$BUILD" -Wl,-rpath,"$BUILD" -lholdfast -pthread -o main'
CELERY = "-m celery -A shop worker --pool solo --without-mingle --without-gossip --without-heartbeat"
DJANGO_SETTINGS = 'SECRET_KEY = "test"\nINSTALLED_APPS = []\n'
PUSH_FILES = "echo '* http://127.0.0.1:* addresses=127.0.0.1' >allow; umask 077; openssl rand -hex 32 >key-secret"
SECRET = "WEBHOOK_SECRET=$(holdfast push secret mail --key-secret-file key-secret)"


def python(sample: Sample) -> Program:
    text = sample.text.replace('"127.0.0.1:7410"', "")
    queues = ""
    if sample.path == "docs/recipes.md":
        page = blocks(sample.path)
        text = page[0].text + text
        creations = (line for block in page for line in re.findall(r"^holdfast queue create (\S+)", block.text, re.M))
        queues = "".join(f"holdfast queue create {name}\n" for name in creations if f'"{name}"' in text)
    return Program("python", '"$TOOLS/python-client/bin/python" main.py', {"main.py": text}, seed=queues)


def command_of_a_worker(sample: Sample) -> Program:
    """The blocks of the page that write a script come first."""
    (line,) = re.findall(r"holdfast worker (?:'[^']*'|[^'\n])*?(?= *&?$)", sample.text, re.MULTILINE)
    scripts = "".join(block.text for block in blocks(sample.path) if block.text.startswith("cat >"))
    return Program("cli", line, build=f"mkdir build\n{scripts}", seed=send(line.split()[2]), ending=None)


def usual_program(sample: Sample) -> Program | None:
    if sample.language in SHELLS:
        return command_of_a_worker(sample)
    if sample.language == "python" and re.search(r"\.(work|worker|consumer)\(", sample.text):
        return python(sample)
    if sample.language == "js" and '"holdfast-client"' in sample.text:
        return Program("js", "node main.mjs", {"main.mjs": sample.text}, JS_CLIENT)
    if sample.language == "typescript" and re.search(r"new Client\(\)", sample.text):
        return Program("js", "node main.mts", {"main.mts": sample.text}, JS_CLIENT)
    if sample.language == "go" and "package main" in sample.text:
        return Program("go", "./shop", {"main.go": sample.text}, GO)
    if sample.language == "java" and (main := re.search(r"public class (\w+)", sample.text)):
        start = f"java -XX:TieredStopAtLevel=1 {JAVA_PATH} {main[1]}"
        return Program("java", start, {f"{main[1]}.java": sample.text}, f"{JAVAC} {main[1]}.java")
    return None


def changed(**changes):
    """The usual program, with these changes. A `seed` is added to the usual one."""

    def program(sample: Sample) -> Program:
        usual = usual_program(sample)
        return dataclasses.replace(usual, **{**changes, "seed": usual.seed + changes.get("seed", "")})

    return program


def c_example(queue: str, *queues: str):
    return lambda sample: Program(
        "c",
        f'"$BUILD/examples/{sample.path.split("/")[-1][:-2]}" "$HOLDFAST_CLUSTER" {queue}',
        queues=queues,
        judges_itself=True,
    )


def celery(sample: Sample) -> Program:
    interpreter = '"$TOOLS/python-frameworks/bin/python"'
    files = {"shop.py": sample.text.replace("127.0.0.1:7400", "")}
    seed = f"{interpreter} -c 'import shop; shop.remind.delay(1)'"
    start = f"{interpreter} {CELERY}"
    return Program("frameworks", start, files, "", seed, ("shop/celery",), prints="reminder for order", must_die=True)


def django(sample: Sample) -> Program:
    settings = DJANGO_SETTINGS + next(block.text for block in blocks(sample.path) if "TASKS =" in block.text)
    settings += 'TASKS["default"]["OPTIONS"]["result_ttl"] = 0'  # A stored result would prevent the second run.
    files = {"settings.py": settings, "tasks.py": sample.text}
    start = '"$TOOLS/python-frameworks/bin/python" -m django holdfast_worker --settings settings --queue default'
    seed = send("shop/default", '{"task": "tasks.confirm", "args": [17]}')
    return Program("frameworks", start, files, "", seed, ("shop/default",), prints="confirmed order", must_die=True)


def celery_over_sqs(sample: Sample) -> Program:
    interpreter = '"$TOOLS/celery/bin/python"'
    seed = f"{interpreter} -c 'import shop; shop.greet.delay()'"
    files = {"shop.py": sample.text}
    return Program("gateway", f"{interpreter} {CELERY}", files, seed=seed, prints="from Celery", gateway=True)


def through_the_gateway(start: str, file: str, seed: str):
    return lambda sample: Program("gateway", start, {file: sample.text}, seed=seed, gateway=True)


def push_receiver(start: str, file: str, build: str = ""):
    """The start puts the test's port into the program."""
    return lambda sample: Program(
        "gateway",
        f'sed "s/8000/$PORT/" source >{file}; {SECRET} {start} {file}',
        {"source": sample.text},
        build=f"{PUSH_FILES}; {build}",
        seed=send("mail", '{"to": "ann"}') + '; holdfast push set mail "http://127.0.0.1:$PORT/"',
        gateway=True,
        gateway_flags="--push-allow allow --key-secret-file key-secret",
    )


def application(name: str):
    """applications/check builds it, and passes the command that starts it."""
    start = 'cd "$APPLICATION_FOLDER"; PORT=0 $APPLICATION'
    return lambda _: Program(name, start, seed=send("orders", '{"order": 1}'))


# The path of a sample, a text in it, and what makes its program.
SPECIAL = [
    ("docs/recipes.md", "def build_report", changed(ending="reject")),
    ("docs/recipes.md", "class ErrorTracker", changed(ending="fail", prints="reported ZeroDivisionError")),
    ("docs/jobs.md", "job checkpoint", changed(ending="ack")),  # Its first run fails on purpose.
    ("docs/customers.md", "def sync", changed(seed=send("sync/free") + "; holdfast queue create sync/pro")),
    ("docs/clients/python.md", "client.serve(", changed(seed=send("mail"))),
    ("docs/examples/job-page.mjs", "", changed(seed=send("reports", '{"pages": 2}'))),
    (
        "docs/client.md",
        ".on_message",
        lambda sample: Program(
            "c",
            f'sed "s/127.0.0.1:7410/$HOLDFAST_CLUSTER/" source >main.c; {CC}; ./main',
            {"source": sample.text},
            seed=send("labels"),
        ),
    ),
    ("docs/examples/idempotent_consumer.c", "", c_example("q", "q")),
    ("docs/examples/order_timeout.c", "", c_example("q", "q")),
    ("docs/examples/pipeline.c", "", c_example("q", "q-in")),
    ("docs/examples/pull_topic.c", "", c_example("q", "q-1", "q-2", "q-3")),
    ("docs/celery.md", "@app.task", celery),
    ("docs/django.md", "def confirm", django),
    ("docs/sqs.md", "@app.task", celery_over_sqs),
    (
        "docs/sqs.md",
        "sqs-consumer",
        through_the_gateway(
            'NODE_PATH="$TOOLS/sqs-consumer/node_modules" QUEUE_URL="$URL/123456789012/mail" node main.cjs',
            "main.cjs",
            send("mail"),
        ),
    ),
    ("docs/http-workers.md", "jobs.py", through_the_gateway("python3 jobs.py work", "jobs.py", send("invoices"))),
    ("docs/http-workers.md", "jobs.mjs", through_the_gateway("node jobs.mjs work", "jobs.mjs", send("invoices"))),
    ("docs/push.md", "do_POST", push_receiver('"$TOOLS/webhooks-python/bin/python"', "main.py")),
    ("docs/push.md", "createServer", push_receiver("node", "main.mjs", 'ln -s "$TOOLS/webhooks-js/node_modules" .')),
    ("docs/examples/fastapi/shop.py", "", application("fastapi")),
    ("docs/examples/nestjs/src/orders.worker.ts", "", application("nestjs")),
    ("docs/examples/spring-boot/src/main/java/shop/Orders.java", "", application("spring-boot")),
]

SHOPS = "python", "typescript", "go", "java"

# The path of a sample, a text in it, and why it is not run twice here.
NOT_RUN = [
    ("docs/cli.md", "holdfast worker", "The command is a placeholder."),
    ("docs/client.md", "hf_send(", "It only sends."),
    ("docs/sqs.md", "class Send", "It only sends."),
    ("docs/customers.md", "def add_endpoint", "It only creates push targets and sends."),
    ("docs/jobs.md", "--pause-group", "It only releases its job, so no run ends; cluster/jobs.py runs it."),
    ("docs/outbox.md", "def run_job", "It only sends a job, and waits for it."),
    ("docs/clients/java.md", "class OrdersTest", "It is a unit test of a handler that is not shown."),
    ("docs/clients/javascript.md", "node:test", "It is a unit test, whose handler only records."),
    ("docs/clients/javascript.md", "in Jest's setupFiles", "It prepares tests; js/loading.test.js runs it."),
    ("docs/examples/nestjs/src/orders.test.ts", "", "It is a unit test; applications/check runs it."),
    ("docs/clients/python.md", "def test_", "It is a unit test, whose handler only records."),
    ("docs/django.md", "def test_", "It is a unit test; frameworks/test_django.py runs it."),
    ("docs/examples/fastapi/test_shop.py", "", "It is a unit test; applications/check runs it."),
    ("docs/kinds.md", "def import_rows", "Its handlers only print; kinds/test_pages.py runs it."),
    *[(f"docs/start/{page}.md", "", "Its handlers only print; kinds/test_pages.py runs it.") for page in SHOPS],
    ("docs/recipes.md", "def test_", "It is a unit test of a send; twice.py runs it once."),
    ("docs/recipes.md", "def book(", "It runs its one transaction twice itself, and install/readme.sh checks that."),
    ("docs/examples/long_job.c", "", "It kills its first worker itself, and cluster/test_examples.c checks that."),
    ("docs/examples/move/Forward.java", "", "It needs two brokers, and doors/moving/from_rocketmq.py runs it."),
    ("docs/examples/move/forward_sqs.py", "", "It needs two brokers, and doors/moving/from_sqs.py runs it."),
    ("docs/examples/nestjs/src/orders.controller.ts", "", "It is a part of the application of orders.worker.ts."),
    ("docs/examples/spring-boot/src/main/java/shop/Shop.java", "", "It is a part of the application of Orders.java."),
    ("docs/examples/spring-boot/src/test/java/shop/OrdersTest.java", "", "It is a unit test; Maven runs it."),
    ("docs/examples/spring-boot/src/main/java/shop/Workers.java", "", "It only starts and stops workers."),
]


def row_of(sample: Sample, table: list[tuple]) -> tuple | None:
    return next((row for row in table if row[0] == sample.path and row[1] in sample.text), None)


def program_of(sample: Sample) -> Program | None:
    row = row_of(sample, SPECIAL)
    return row[2](sample) if row else usual_program(sample)
