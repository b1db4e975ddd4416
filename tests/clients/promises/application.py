"""An application on the drivers of the conformance suite. It writes down what it sees, and judges nothing.

A job's body begins with its name, such as `page-17-flaky`: its kind, a number, and how its handler behaves. A job of
the kind `page` is in the queue `app-page`.
"""

import collections
import contextlib
import itertools
import pathlib
import queue
import random
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import wire
from cluster import Cluster
from context import LEASE_MS, first_queue_settings
from driver import Driver, body_of, message
from promises import judge
from support import PATIENCE, until

KINDS = ("page", "record", "mail", "order", "row", "import", "news", "video")
KINDS += ("poll", "payment", "refund", "invoice", "receipt", "copy")
NEXT_STAGE = {"page": "record", "record": "mail", "payment": "receipt", "refund": "receipt", "invoice": "receipt"}
POLL_ROUNDS = 3
# A video's next run ends at once. A long job that meets more crashes may stop its queue: see tests/known_faults.
VIDEO_RUNS = 3
INVOICE_LIMIT_MS = 7000  # The handler's calls wait for 10 s.
# After these errors, a worker runs the job again without a failure.
TEMPORARY = "DiskLow Frozen MemoryLow NoLeader Paused QueueFull RateLimited Timeout Unavailable UnknownOutcome".split()
GRACE_MS = 3000
HOUR_MS = 3_600_000
LARGE_BYTES = 20_000


class Stopped(Exception):
    """The cluster no longer serves, so the episode cannot go on."""


def allow_time_for(condition: Callable[[], object], seconds: float = 3) -> None:
    """Wait for something that makes an episode more telling, but that nobody has promised."""
    with contextlib.suppress(AssertionError):
        until(condition, patience=seconds, interval=0.02)


def name_of(received: dict) -> str:
    return body_of(received).rstrip()


def kind_of(name: str) -> str:
    return name.partition("-")[0]


@dataclass
class Manual:
    """What the manual of a source tree advises."""

    recipe: str  # The first one, which cancels the timeout of an order.
    limits: dict[str, int]  # The attributes of the README's first queue.


def manual_of(source: pathlib.Path) -> Manual:
    return Manual((source / "docs/recipes.md").read_text().split("\n## ")[1], first_queue_settings(source))


@dataclass
class Import:
    name: str
    rows: list[str]
    has_final_job: bool
    is_closed: bool = False


class Program(Driver):
    """A driver whose events go to a function, and whose log goes to a file."""

    def __init__(self, app: "Application", timeout_ms: int, on_event: Callable | None = None) -> None:
        self.log_path = app.cluster.folder / f"program{len(app.programs)}.log"
        super().__init__({"HOLDFAST_CLUSTER": ",".join(app.cluster.addresses.values())}, timeout_ms, app.command)
        app.programs.append(self)
        if on_event:
            threading.Thread(target=self.pass_events, args=(on_event,), daemon=True).start()

    def copy_log(self) -> None:
        with open(self.log_path, "wb", buffering=0) as file:
            file.writelines(self.process.stderr)

    def inbox(self, key: str | int) -> queue.Queue:
        return super().inbox("events" if isinstance(key, str) else key)

    def read(self) -> None:
        with contextlib.suppress(ValueError):  # A killed driver may leave half a line.
            super().read()
        self.inbox("events").put(None)

    def pass_events(self, on_event: Callable) -> None:
        for line in iter(self.inbox("events").get, None):
            on_event(self, line)

    def end_handler(self, received: dict, outcome: str, **arguments: object) -> None:
        with contextlib.suppress(BrokenPipeError):
            self.start("finish", receipt=received["receipt"], outcome=outcome, reason="planned", **arguments)

    def attempt(self, command: str, **arguments: object) -> dict | None:
        """The result, or None after an error."""
        line = self.next(self.start(command, **arguments))
        return None if "error" in line else line.get("result") or {}

    def error_of(self, command: str, **arguments: object) -> str:
        """The status, or an empty text after a success. The end of the driver counts as an unknown outcome."""
        try:
            return self.next(self.start(command, **arguments)).get("error", {}).get("status", "")
        except (AssertionError, BrokenPipeError):
            return "UnknownOutcome"

    def await_exit(self) -> None:
        self.process.wait(PATIENCE)


class Application:
    def __init__(self, cluster: Cluster, command: str, settings: dict[str, str], seed: int, manual: Manual) -> None:
        """A handler that cancels a timeout ignores the errors that the manual's recipe names."""
        self.manual = manual
        self.lease_ms = LEASE_MS
        self.cluster, self.command, self.settings, self.rng = cluster, command, settings, random.Random(seed)
        self.history: list = []
        self.note = self.history.append
        self.numbers = itertools.count(1)
        self.programs: list[Program] = []
        self.imports: list[Import] = []
        self.names: dict[str, str] = {}  # by message id
        self.tried: set[str] = set()  # the ids that a handler has ended
        self.is_fixed = False  # The jobs that always failed now succeed.
        self.runs: collections.Counter[str] = collections.Counter()  # that have begun, by name
        self.lock = threading.RLock()
        self.slow_kinds = {"video"}  # Their handlers run until `finish_slow_jobs`.
        self.slow_jobs: set[str] = set()  # further jobs whose handlers do not end by themselves
        self.running: dict[str, tuple[Program, dict]] = {}  # those handlers, by receipt

    # ---- the cluster, as an operator sees it ----

    def check_nodes(self) -> None:
        for node, process in list(self.cluster.processes.items()):
            if process.poll() is not None:
                last_line = (self.cluster.folder / f"n{node}.log").read_text().splitlines()[-1]
                raise Stopped(f"a node has exited: {last_line}")

    def wait_for(self, condition: Callable[[], Any], what: str) -> Any:
        try:
            return until(lambda: self.check_nodes() or condition(), what, interval=0.05)
        except AssertionError as error:
            raise Stopped(f"the cluster does not serve: {error}") from error

    def ask(self, op: str, also_fine: str = "", **fields: object) -> wire.Frame | None:
        for node in self.cluster.nodes:
            with contextlib.suppress(OSError):
                if (reply := self.cluster.ask(node, op, **fields)).status in (wire.OK, also_fine):
                    return reply
        return None

    def read(self, op: str, **fields: object) -> dict:
        return self.wait_for(lambda: self.ask(op, **fields), op).fields

    def backlog(self) -> dict[str, int]:
        infos = [info for info in self.read("STATS")["queue_infos"] if info["name"].startswith("app-")]
        counts = {i["name"]: sum(i.get(state, 0) for state in ("ready", "leased", "scheduled")) for i in infos}
        return {name: count for name, count in counts.items() if count}

    def limits(self) -> dict[str, int]:
        if self.settings["max_failures"] == "manual":
            return self.manual.limits | {"retry_max": 20}  # or a broken job would take days
        return {"max_failures": int(self.settings["max_failures"])}

    def attributes(self, kind: str) -> dict[str, object]:
        settings = self.settings
        attributes = {"lease": self.lease_ms, "retry_initial": 20, **self.limits()}
        if settings["history"] != "off":
            attributes[settings["history"]] = HOUR_MS
        if settings["history"] == "retain_acked":
            attributes["retain_acked_low_disk"] = "delete"
        if settings["dead_jobs"] == "consumed":
            attributes["dead_letter"] = "app-dead"
        if settings["limit"] == "queue" and kind in ("page", "record", "mail"):
            attributes["max_messages"] = 40
        dedup = {"poll": "until_done", "copy": "window"}.get(kind, settings["dedup"])
        if dedup == "short_window":
            attributes["dedup_window"] = 1
        if dedup == "until_done":
            attributes["dedup_mode"] = "until_done"
        return attributes

    def start(self) -> None:
        call = self.cluster.call
        call("QUEUE_CREATE", queue="bystander")
        call("SEND", queue="bystander", entries=[{"body": b"x"}] * 200)
        call("QUEUE_CREATE", queue="app-dead", attributes={"lease": LEASE_MS})
        for kind in KINDS:
            call("QUEUE_CREATE", queue="app-" + kind, attributes=self.attributes(kind))
        call("QUEUE_CREATE", queue="timeouts")
        for name in "app-news", "app-copy":
            call("TOPIC_CREATE", topic=name)
            call("TOPIC_SUBSCRIBE", topic=name, queue=name)
        self.caller = Program(self, 10_000, self.on_dead_letter)
        self.caller.start("work", queue="app-dead", concurrency=2)
        self.start_producer()
        self.start_worker()

    # ---- workers ----

    def start_worker(self) -> None:
        options = {"concurrency": 4, "ahead": int(self.settings["ahead"]), "grace_ms": GRACE_MS}
        self.worker = Program(self, 10_000, self.on_job)
        limits = {"invoice": {"give_up_after_ms": INVOICE_LIMIT_MS}}
        workers = [{"queue": "app-" + kind, **options, **limits.get(kind, {})} for kind in KINDS]
        self.worker.start("serve", workers=workers)
        self.wait_for(lambda: self.worker.attempt("stats", queue="app-page"), "the start of a worker")

    def on_dead_letter(self, program: Program, line: dict) -> None:
        if line["event"] == "begin":
            self.see(line["message"]["id"], name_of(line["message"]), failures=1)
            program.end_handler(line["message"], "ack")

    def see(self, id: str, name: str, failures: int) -> None:
        self.names[id] = name
        self.note(judge.Charged(id, name, failures, "app-" + kind_of(name)))

    def on_job(self, worker: Program, line: dict) -> None:
        with self.lock:
            if line["event"] == "begin":
                self.begin(worker, line["message"])
            elif self.settings["long_jobs"] == "stoppable" and self.running.pop(line["receipt"], None):
                worker.end_handler(line, "error")  # It gives up because it was told to, which is not its failure.

    def begin(self, worker: Program, received: dict) -> None:
        name = name_of(received)
        self.see(received["id"], name, received["failures"])
        if kind_of(name) == "import":
            _, succeeded, *others = received["bundle_counts"]
            self.note(judge.FinalJob(name, received["id"], succeeded, sum(others)))
        if kind_of(name) == "copy":
            self.note(judge.Arrived(received["id"], name))
        self.runs[name] += 1
        if name.endswith("-overruns") and self.runs[name] == 1:
            self.note(judge.Handled("app-invoice", received["id"], name, False))
            threading.Timer(INVOICE_LIMIT_MS / 1000 + 1, worker.end_handler, (received, "error")).start()
        elif self.is_slow(name):
            self.running[received["receipt"]] = worker, received
        elif kind_of(name) in ("payment", "refund"):
            threading.Thread(target=self.call_and_handle, args=(worker, received), daemon=True).start()
        else:
            self.handle(worker, received)

    def is_slow(self, name: str) -> bool:
        is_nearly_done = kind_of(name) == "video" and (name.endswith("-urgent") or self.runs[name] > VIDEO_RUNS)
        return name in self.slow_jobs or kind_of(name) in self.slow_kinds and not is_nearly_done

    def call_and_handle(self, worker: Program, received: dict) -> None:
        """A payment first cancels its timeout, and a refund first publishes an event. Both do so in every run."""
        name = name_of(received)
        if kind_of(name) == "payment":
            error = worker.error_of("cancel", queue="timeouts", key=name)
            error = "" if error in self.manual.recipe else error
        else:
            copy = self.offer(name.replace("refund", "copy"), dedup_id=name)
            error = worker.error_of("publish", topic="app-copy", message=copy)
        with self.lock:
            if not error:
                self.handle(worker, received)
            elif error in TEMPORARY or worker is not self.worker:
                worker.end_handler(received, "later", delay_ms=1000)
            else:
                worker.end_handler(received, "error")  # Its own work has not failed, so this is no cause of a failure.

    def handle(self, worker: Program, received: dict) -> None:
        id, name = received["id"], name_of(received)
        kind = kind_of(name)
        always_fails = name.endswith(("-broken", "-poison")) and not self.is_fixed
        fails = always_fails or (name.endswith("-flaky") and id not in self.tried)
        self.tried.add(id)
        self.note(judge.Handled("app-" + kind, id, name, not fails))
        if kind == "poll":
            self.poll_again(worker, received)
            return
        if fails or kind not in NEXT_STAGE:
            worker.end_handler(received, "error" if fails else "ack")
            return
        size = len(body_of(received)) if self.settings["next_stage"] == "same_size" else 0
        self.forward(worker, received, self.offer(name.replace(kind, NEXT_STAGE[kind]), size))

    def forward(self, worker: Program, received: dict, successor: dict) -> None:
        self.note(judge.Forwarded(name_of(received), name_of(successor)))
        worker.end_handler(received, "forward", to="app-" + kind_of(name_of(successor)), message=successor)

    def poll_again(self, worker: Program, received: dict) -> None:
        """The name of a poll ends with its round. All rounds have the same dedup id."""
        poll, _, done = name_of(received).rpartition("-")
        if int(done) < POLL_ROUNDS:
            self.forward(worker, received, self.offer(f"{poll}-{int(done) + 1}", dedup_id=poll))
        else:
            worker.end_handler(received, "ack")

    def running_jobs(self) -> dict[str, dict]:
        """The slow jobs that the present worker runs, by name."""
        with self.lock:
            return {name_of(received): received for worker, received in self.running.values() if worker is self.worker}

    def finish_slow_jobs(self) -> None:
        with self.lock:
            self.slow_kinds.clear()
            while self.running:
                worker, received = self.running.popitem()[1]
                if worker is self.worker:
                    self.handle(worker, received)

    # ---- producers ----

    def start_producer(self) -> None:
        """Its timeout is short, because it retries for that long whenever something is full."""
        self.producer = Program(self, 1500)
        self.wait_for(lambda: self.producer.attempt("stats", queue="app-page"), "the start of a producer")

    def new_name(self, kind: str, may_fail: bool = False) -> str:
        behaviour = self.rng.choice(["good"] * 4 + ["flaky", "broken"]) if may_fail else "good"
        return f"{kind}-{next(self.numbers)}-{behaviour}"

    def offer(self, name: str, size: int = 0, **fields: object) -> dict:
        self.note(judge.Offered(name))
        if self.settings["order"] == "groups":
            fields["group"] = str(int(name.split("-")[1]) % 5)
        return message(name.ljust(size), **fields)

    def send(self, messages: list[dict], bundle: str = "") -> bool:
        """Returns whether all were confirmed."""
        names = [name_of(each) for each in messages]
        batch = self.producer.attempt("batch", queue="app-" + kind_of(names[0]), messages=messages) or {"results": []}
        confirmed = [(name, sent["id"]) for name, sent in zip(names, batch["results"], strict=False) if "id" in sent]
        for name, id in confirmed:
            self.names[id] = name
            self.note(judge.Accepted(name, bundle))
        return len(confirmed) == len(names)

    def send_alone(self, kind: str, behaviour: str) -> str | None:
        """Send a job that is in no group. Returns its name, unless it is rejected."""
        name = f"{kind}-{next(self.numbers)}-{behaviour}"
        self.note(judge.Offered(name))
        self.slow_jobs |= {name} if behaviour == "poison" else set()
        return name if self.send([message(name)]) else None

    def send_urgent_jobs(self) -> None:
        """The handlers of both queues have a free slot, because an episode has fewer than four videos."""
        names = [name for kind in ("mail", "video") if (name := self.send_alone(kind, "urgent"))]

        def waiting() -> list[str]:
            return [name for name in names if not self.runs[name]]

        allow_time_for(lambda: not waiting(), PATIENCE)
        for name in waiting():
            self.note(judge.Starved(name))

    def send_later(self, kind: str) -> None:
        self.producer.start("send", queue="app-" + kind, message=self.offer(self.new_name(kind)))

    def new_import(self) -> Import:
        may_fail = self.rng.random() < 0.5
        rows = [self.new_name("row", may_fail) for _ in range(6)]
        self.imports.append(Import(self.new_name("import"), rows, has_final_job=self.rng.random() < 0.75))
        return self.imports[-1]

    def run_import(self, job: Import, stop_after: int | None = None) -> bool:
        """Open, send and close, from the beginning. Returns whether the import is closed."""
        bundle = {"queue": "app-import", "name": job.name}
        options = {"on_dead": "continue"} if self.settings["on_dead"] == "continue" else {}
        if self.producer.attempt("bundle", action="open", **bundle, **options) is None:
            return False
        parts = [self.offer(row, dedup_id=row, bundle=list(bundle.values())) for row in job.rows[:stop_after]]
        if self.send(parts, job.name) and stop_after is None:
            final = {"message": self.offer(job.name)} if job.has_final_job else {}
            job.is_closed = self.producer.attempt("bundle", action="close", **bundle, **final) is not None
        return job.is_closed

    def do_business(self) -> None:
        """A little of everything that the application does."""
        self.send([self.offer(self.new_name("video"))])
        self.send([self.offer(self.new_name("page", may_fail=True)) for _ in range(5)])
        paid, unpaid = self.new_name("order"), self.new_name("order", may_fail=True)
        self.send([self.offer(order, key=order, delay_ms=300) for order in (paid, unpaid)])
        self.note(judge.Withdrawn(paid))
        self.producer.attempt("cancel", queue="app-order", key=paid)
        news = self.new_name("news", may_fail=True)
        if self.producer.attempt("publish", topic="app-news", message=self.offer(news)) is not None:
            self.note(judge.Accepted(news))
        poll = f"poll-{next(self.numbers)}"
        self.send([self.offer(poll + "-1", dedup_id=poll)])
        self.run_import(self.new_import())
        allow_time_for(self.running_jobs)

    def fill(self) -> bool:
        """Send faster than the first stage works. Returns whether that ended with a rejection."""
        self.slow_kinds.add("page")
        batches = ([self.offer(self.new_name("page"), LARGE_BYTES) for _ in range(8)] for _ in range(100))
        return not all(self.send(batch) for batch in batches)

    # ---- callers ----

    def use_other_queue(self) -> None:
        """This only consumes, because a full cluster may reject the sends of all queues."""

        def consume() -> bool:
            got = self.caller.attempt("receive", queue="bystander", max=1, wait_ms=0)
            receipts = [received["receipt"] for received in got["messages"]] if got else []
            return any(self.caller.attempt("ack", queue="bystander", receipt=each) is not None for each in receipts)

        self.wait_for(consume, "a message of another queue")

    def look_at_parked_jobs(self) -> None:
        for kind in KINDS:
            for parked in self.read("PEEK", queue="app-" + kind, state=4, limit=250).get("messages", []):
                self.see(parked["id"].hex(), parked["body"].decode().rstrip(), parked.get("failures", 1))

    def deploy_fix(self) -> None:
        """Deploy a fix, and retry the jobs that have crashed workers, which would otherwise wait for 15 minutes."""
        self.is_fixed = True
        if crashed := [{"id": bytes.fromhex(id)} for id, name in list(self.names.items()) if name.endswith("-poison")]:
            self.read("RETRYING_CHANGE", queue="app-mail", kind=1, entries=crashed)

    def drain(self) -> bool:
        """Wait while the backlog changes. Returns whether it is empty."""
        if "max_failures" not in self.limits():  # Such a queue never gives a job up.
            self.deploy_fix()
        seen, deadline = [], 0.0
        for polls in itertools.count(1):
            left = self.backlog()
            if left not in seen:
                seen.append(left)
                deadline = time.monotonic() + PATIENCE
            if not left or time.monotonic() > deadline:
                break
            if polls % 75 == 0:
                self.look_at_parked_jobs()
                if judge.judge(self.history[:]):
                    return False  # The episode has failed, and the rest of the backlog might take long to die.
            time.sleep(0.2)
        self.note(judge.Drained(left))
        return not left

    def state_of(self, queue: str, **job: str) -> str:
        return self.wait_for(lambda: self.caller.attempt("status", queue=queue, **job), "a status")["state"]

    def ask_about_jobs(self) -> None:
        """Ask for the status of jobs, sometimes in the wrong queue, and for that of the imports."""
        for number, (id, name) in enumerate(list(self.names.items())[:200]):
            for kind in [kind_of(name)] + ([KINDS[number // 10 % len(KINDS)]] if number % 10 == 0 else []):
                self.note(judge.Reported("app-" + kind, id, name, self.state_of("app-" + kind, job=id)))
        for job in self.imports:
            if not job.has_final_job:
                self.note(judge.BundleReported(job.name, self.state_of("app-import", key=job.name)))
