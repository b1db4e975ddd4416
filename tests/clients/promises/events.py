"""What can happen to the application and its cluster. Each event ends with a healthy cluster and a running worker."""

import contextlib
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import BinaryIO

from context import LEASE_MS
from driver import message
from promises.application import GRACE_MS, HOUR_MS, Application, Program, allow_time_for, name_of
from promises.judge import Began, Handled, Offered, Starved, WorkerLost
from proxy import DROP, Link
from support import PATIENCE
from wire import Frame, read_frame

PAUSE_SENDS = 2
RETURN_S = 40  # enough for a job to run again after its lease has expired, and after its wait as a suspect
RESTARTS = 8
TIME_LIMIT_MS = 1000
EVENTS: dict[str, Callable[[Application], None]] = {}


def event(function: Callable[[Application], None]) -> Callable[[Application], None]:
    EVENTS[function.__name__] = function
    return function


def worker_links(app: Application) -> set[Link]:
    """The connections on which a worker takes the first stage of the pipeline."""
    return {
        link
        for link in list(app.cluster.network.links)
        if any(r.op == "SUBSCRIBE" and r.fields["queue"] == "app-page" for r in list(link.requests.values()))
    }


@contextlib.contextmanager
def interruption(app: Application) -> Iterator[None]:
    """A brief interruption excuses no failure. If a busy machine has drawn it out, the worker was cut off."""
    start = time.monotonic()
    yield
    app.cluster.call("STATS", limit=1)
    if time.monotonic() - start > GRACE_MS / 1000:
        app.note(WorkerLost())
    app.cluster.heal()


@contextlib.contextmanager
def responses_in_flight(app: Application) -> Iterator[None]:
    """The fault in this block strikes while responses are on their way to the worker, and those are lost."""
    links, lost = worker_links(app), []

    def lose(passing):
        if passing.link in links and passing.frame.status is not None:
            lost.append(passing)
            return DROP
        return None

    with interruption(app):
        app.cluster.network.add(lose)
        app.send_later("page")
        allow_time_for(lambda: any("messages" in passing.frame.fields for passing in lost), seconds=0.5)
        yield
        for link in links:
            link.cut()


@event
def deploy(app: Application) -> None:
    old = app.worker
    app.start_worker()
    old.process.terminate()
    old.await_exit()


@event
def worker_crash(app: Application) -> None:
    kill_worker(app)
    app.start_worker()


def kill_worker(app: Application) -> None:
    links = worker_links(app)
    app.worker.kill()
    allow_time_for(lambda: not links & worker_links(app))
    app.note(WorkerLost())


def await_long_job(app: Application) -> None:
    def is_back() -> bool:
        return any(name.startswith("video") for name in app.running_jobs()) or "app-video" not in app.backlog()

    allow_time_for(is_back, RETURN_S)


@event
def killed_deploys(app: Application) -> None:
    """Twice, the supervisor's SIGKILL comes before the end of the worker's grace period."""
    for _ in range(2):
        await_long_job(app)
        app.worker.process.terminate()
        allow_time_for(lambda: app.worker.process.poll() is not None, GRACE_MS / 3000)
        worker_crash(app)
    await_long_job(app)
    app.send_urgent_jobs()


@event
def poison_job(app: Application) -> None:
    """A job kills its worker in its first two runs. Afterwards it only fails."""
    if (name := app.send_alone("mail", "poison")) is None:
        return
    for _ in range(min(2, app.limits().get("max_failures", 2))):
        allow_time_for(lambda: name in app.running_jobs(), RETURN_S)
        if received := app.running_jobs().get(name):
            app.note(Handled("app-mail", received["id"], name, False))
            worker_crash(app)
    app.slow_jobs.clear()
    await_long_job(app)
    app.send_urgent_jobs()


@event
def fatal_job(app: Application) -> None:
    """A job kills its worker in every run, and each restart takes longer than the lease. Healthy jobs keep coming."""
    if (name := app.send_alone("mail", "poison")) is None:
        return
    healthy = []
    for _ in range(RESTARTS):
        allow_time_for(lambda: name in app.running_jobs() or "app-mail" not in app.backlog(), RETURN_S)
        if (received := app.running_jobs().get(name)) is None:
            break
        app.note(Handled("app-mail", received["id"], name, False))
        kill_worker(app)
        healthy.append(app.send_alone("mail", "urgent"))
        allow_time_for(lambda: not app.read("STATS", queue="app-mail")["queue_infos"][0].get("leased"), RETURN_S)
        app.start_worker()
    else:  # It is still killing. The last healthy job has had no chance yet.
        for job in healthy[:-1]:
            if job and not app.runs[job]:
                app.note(Starved(job))
    app.slow_jobs.clear()


class SmallQueue:
    """A further queue, whose worker has one slot. Its jobs misbehave as their names say, until `is_mended` is set."""

    def __init__(self, app: Application) -> None:
        self.app, self.kind = app, f"sync{next(app.numbers)}"
        self.name = "app-" + self.kind
        self.begun: set[str] = set()
        self.is_mended = threading.Event()

    def start_worker(self) -> Program:
        worker = Program(self.app, 10_000, self.on_job)
        worker.start("work", queue=self.name, concurrency=1, lease_ms=LEASE_MS, give_up_after_ms=TIME_LIMIT_MS)
        return worker

    def on_job(self, worker: Program, line: dict) -> None:
        if line["event"] != "begin":
            worker.end_handler(line, "error")
            return
        received = line["message"]
        name = name_of(received)
        behaviour = name.rpartition("-")[2]
        if self.is_mended.is_set() or (name in self.begun and behaviour in ("overruns", "poison")):
            behaviour = "good"
        self.app.note(Began(self.name, name, received["failures"]))
        self.app.note(Handled(self.name, received["id"], name, behaviour == "good"))
        self.begun.add(name)
        if behaviour == "poison":
            worker.kill()
        elif behaviour != "overruns":
            worker.end_handler(received, "ack" if behaviour == "good" else "error")

    def is_all_ready(self) -> bool:
        info = self.app.read("STATS", queue=self.name)["queue_infos"][0]
        return not info.get("leased") and not info.get("scheduled")


def fail_before_a_healthy_job(app: Application, attributes: dict[str, str], **fields: str) -> None:
    """Jobs fail, time out and kill their worker. Its successor finds all their retries due, and a healthy job."""
    queue = SmallQueue(app)
    if not app.ask("QUEUE_CREATE", queue=queue.name, attributes=attributes):
        return
    behaviours = ["broken"] * 20 + ["overruns", "poison", "good"]
    names = [f"{queue.kind}-{next(app.numbers)}-{behaviour}" for behaviour in behaviours]
    for name in names:
        app.note(Offered(name))
    if app.send([message(name, **fields) for name in names]):
        worker = queue.start_worker()
        allow_time_for(lambda: worker.process.poll() is not None, PATIENCE)
        worker.kill()
        allow_time_for(queue.is_all_ready, RETURN_S)
        queue.start_worker()
        allow_time_for(lambda: names[-1] in queue.begun, PATIENCE)
        queue.is_mended.set()
    else:
        queue.is_mended.set()
        queue.start_worker()
    allow_time_for(lambda: queue.name not in app.backlog(), RETURN_S)


@event
def failing_jobs(app: Application) -> None:
    fail_before_a_healthy_job(app, {})


@event
def failing_jobs_of_a_customer(app: Application) -> None:
    fail_before_a_healthy_job(app, {"group_order": "none", "fair": "group"}, group="customer")


@event
def next_queue_paused(app: Application) -> None:
    """Handlers that cancel, publish or have a time limit cannot finish, and so run again. One more overruns."""
    payment, *others = (app.new_name(kind) for kind in ("payment", "refund", "invoice"))
    if app.producer.attempt("send", queue="timeouts", message=message("", key=payment, delay_ms=HOUR_MS)) is None:
        return
    app.cluster.call("PAUSE", queue="app-receipt", mode=PAUSE_SENDS)
    sent = [name for name in (payment, *others) if app.send([app.offer(name)])]
    app.send_alone("invoice", "overruns")
    allow_time_for(lambda: all(app.runs[name] > 1 for name in sent), seconds=15)
    app.cluster.call("PAUSE", queue="app-receipt", mode=0)


@event
def producer_restart(app: Application) -> None:
    """The producer dies in the middle of an import, and its successor begins that import again."""
    job = app.new_import()
    app.run_import(job, stop_after=app.rng.randrange(1, len(job.rows) + 1))
    app.producer.kill()
    app.start_producer()
    app.run_import(job)


@event
def overlapping_imports(app: Application) -> None:
    """Two imports have some rows in common, which therefore have the same dedup ids."""
    first, second = app.new_import(), app.new_import()
    second.rows += first.rows[:2]
    app.run_import(first)
    app.run_import(second)


@event
def handover(app: Application) -> None:
    with interruption(app):
        app.cluster.hand_over()


@event
def follower_crash(app: Application) -> None:
    with interruption(app):
        app.cluster.kill(app.rng.choice(app.cluster.followers()))


@event
def leader_crash(app: Application) -> None:
    with responses_in_flight(app):
        app.cluster.kill(app.cluster.leader())


@event
def connections_reset(app: Application) -> None:
    with responses_in_flight(app):
        app.cluster.network.cut_all()


@event
def deploy_in_a_failover(app: Application) -> None:
    with responses_in_flight(app):
        app.worker.process.terminate()
        app.cluster.kill(app.cluster.leader())
    app.worker.await_exit()
    app.start_worker()


@event
def connection_forgotten(app: Application) -> None:
    """A firewall forgets the worker's connection and tells neither side. A quiet time follows."""
    links = worker_links(app)
    for link in links:
        link.cut = lambda: None
    app.cluster.network.add(lambda passing: DROP if passing.link in links else None)
    app.wait_for(lambda: worker_links(app) - links, "a new connection of the worker")
    time.sleep(app.rng.uniform(0, 8))


@contextlib.contextmanager
def paused(process: subprocess.Popen) -> Iterator[None]:
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def write(stream: BinaryIO, data: bytes) -> None:
    stream.write(data)
    stream.flush()


def publish_at_once(app: Application, subscribers: int, publishers: int, batch: int) -> None:
    """Another application publishes from many connections, and later deletes its queues. Rejections are fine."""
    cluster, topic = app.cluster, app.new_name("other")
    queues = [f"{topic}-{number}" for number in range(subscribers)]
    entries = [{"body": bytes(100), "keys": ["key"]}] * batch
    request = Frame(2, "PUBLISH", {"topic": topic, "entries": entries}).encode()
    leader = cluster.leader()

    def attempt(op: str, **fields: object) -> None:
        with contextlib.suppress(OSError):
            cluster.ask(leader, op, **fields)

    def subscribe(queue: str) -> None:
        attempt("QUEUE_CREATE", queue=queue)
        attempt("TOPIC_SUBSCRIBE", topic=topic, queue=queue)

    def connect(cleanup: contextlib.ExitStack) -> BinaryIO:
        connection = cleanup.enter_context(socket.create_connection(cluster.direct[leader], PATIENCE))
        stream = cleanup.enter_context(connection.makefile("rwb"))
        write(stream, Frame(1, "HELLO", {"version_low": 1, "version_high": 1}).encode())
        read_frame(stream)
        return stream

    def delete(queue: str) -> None:
        app.wait_for(lambda: app.ask("QUEUE_DELETE", "QueueNotFound", queue=queue, force=True), "a deletion")

    attempt("TOPIC_CREATE", topic=topic)
    with ThreadPoolExecutor(publishers) as pool:
        list(pool.map(subscribe, queues))
        with contextlib.suppress(OSError), contextlib.ExitStack() as cleanup:
            streams = [connect(cleanup) for _ in range(publishers)]
            with paused(cluster.processes[leader]):  # for a moment, so that it finds all requests at once
                for stream in streams:
                    write(stream, request)
            app.use_other_queue()
            for stream in streams:
                read_frame(stream)
        list(pool.map(delete, queues))


@event
def burst(app: Application) -> None:
    publish_at_once(app, subscribers=16, publishers=8, batch=16)


@event
def burst_at_the_limits(app: Application) -> None:
    publish_at_once(app, subscribers=1024, publishers=24, batch=64)
