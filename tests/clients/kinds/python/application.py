"""The application of ../README.md, with plain handlers."""

import json
import os
import sys
import time
from dataclasses import asdict, dataclass
from datetime import timedelta

import holdfast_client as holdfast

jobs = holdfast.Jobs(timeout=60)


@dataclass
class Item:
    sku: str
    count: int


@dataclass
class Echo:
    order: int
    to: str
    count: int
    by: str


@dataclass
class Entry:
    n: int


def say(line):
    os.write(1, f"{line}\n".encode())


@jobs.kind(priority=3)
def echo(order: int, to: str, items: list[Item], note: str | None = None) -> Echo:
    return Echo(order, to, sum(item.count for item in items), "python")


@jobs.declare()
def newer() -> None:
    pass


@jobs.kind(queue="reports", **({} if os.environ.get("NO_NIGHTLY") else {"cron": "0 3 * * *", "zone": "Europe/Berlin"}))
def nightly() -> None:
    pass


@jobs.kind(queue="bad", tries=3)
def fail() -> None:
    say(f"last try {json.dumps(jobs.current().last_try)}")
    raise OSError("the mail server is down")


@jobs.kind(queue="bad", tries=1, time_limit=0.3)
def hang() -> None:
    jobs.current().cancelled.wait()


def hold(name: str, wait_ms: int = 0) -> None:
    say(f"begin {name}")
    while not os.path.exists(name):
        time.sleep(0.005)
    if wait_ms and jobs.current().deliveries == 1:
        raise holdfast.Later(wait_ms / 1000, whole_group=True)
    say(f"end {name}")


hold_a, hold_b, hold_c = (jobs.kind(name=f"hold_{queue}", queue=queue)(hold) for queue in "abc")


@jobs.kind(queue="imports", tries=2)
def import_rows(rows: int) -> None:
    job = jobs.current()
    start = job.load_checkpoint(0)
    say(f"resume {start}")
    for row in range(start, rows, 100):
        say(f"rows {row}")
        time.sleep(0.005)
        job.save_checkpoint(row + 100)
        say(f"saved {row + 100}")


@jobs.batch(queue="search", size=5, within=timedelta(seconds=float(os.environ["BATCH_WAIT"])))
def index(batch: list[holdfast.BatchJob[Entry]]) -> None:
    say(f"batch {json.dumps(sorted(job.args.n for job in batch))}")
    for job in batch:
        if job.args.n == 3:
            job.fail(holdfast.Reject("3 is not welcome"))
    if any(job.args.n < 0 for job in batch):
        raise OSError("the index is down")


def send():
    echo.options(delay=3600, key="later", group="ann", attributes={"region": "eu"}).send(1, "ann", [])
    echo.options(delay=3600, key="paid").send(order=2, to="bob", items=[])
    say(f"cancelled {echo.cancel(key='paid')} {echo.cancel(key='paid')} {fail.cancel(key='paid')}")
    jobs.client.tx(send=[hold_a.job("in a transaction")])
    bundle = hold_c.open_bundle("import")
    jobs.send_all(hold_b.options(bundle=bundle).job(name) for name in ("part 1", "part 2"))
    hold_c.close_bundle(bundle, "final")
    say(f"row {json.dumps(echo.outbox_row(order=3, to='eve', items=[]))}")
    cancelled = newer.options(key="gone").send()
    newer.cancel(key="gone")
    try:
        cancelled.result()
    except holdfast.JobFailed as failure:
        say(f"failed {json.dumps(failure.job.state == holdfast.JobState.CANCELLED)}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["work", concurrency, ahead]:
            slots = "processes" if os.environ.get("PROCESSES") else "concurrency"
            jobs.work(**{slots: int(concurrency)}, ahead=int(ahead))
        case ["ask"]:
            say(json.dumps(asdict(echo.send(17, 'Zoë "<a>"', [Item("a", 2), Item("b", 3)]).result())))
        case ["send"]:
            send()
        case ["schedule", application]:
            jobs.set_schedules(application)
