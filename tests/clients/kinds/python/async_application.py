"""The application of ../README.md, for asyncio."""

import asyncio
import json
import os
import sys
from dataclasses import asdict

import holdfast_client as holdfast
from application import Echo, Entry, Item, say

jobs = holdfast.Jobs(timeout=60)


@jobs.kind(priority=3)
async def echo(order: int, to: str, items: list[Item], note: str | None = None) -> Echo:
    return Echo(order, to, sum(item.count for item in items), "asyncio")


@jobs.declare()
async def newer() -> None:
    pass


@jobs.kind(queue="reports", **({} if os.environ.get("NO_NIGHTLY") else {"cron": "0 3 * * *", "zone": "Europe/Berlin"}))
async def nightly() -> None:
    pass


@jobs.kind(queue="bad", tries=3)
async def fail() -> None:
    say(f"last try {json.dumps(jobs.current_async().last_try)}")
    raise OSError("the mail server is down")


@jobs.kind(queue="bad", tries=1, time_limit=0.3)
async def hang() -> None:
    await asyncio.Event().wait()


async def hold(name: str, wait_ms: int = 0) -> None:
    say(f"begin {name}")
    while not os.path.exists(name):
        await asyncio.sleep(0.005)
    if wait_ms and jobs.current_async().deliveries == 1:
        raise holdfast.Later(wait_ms / 1000, whole_group=True)
    say(f"end {name}")


hold_a, hold_b, hold_c = (jobs.kind(name=f"hold_{queue}", queue=queue)(hold) for queue in "abc")


@jobs.kind(queue="imports", tries=2)
async def import_rows(rows: int) -> None:
    job = jobs.current_async()
    start = job.load_checkpoint(0)
    say(f"resume {start}")
    for row in range(start, rows, 100):
        say(f"rows {row}")
        await asyncio.sleep(0.005)
        await job.save_checkpoint(row + 100)
        say(f"saved {row + 100}")


@jobs.batch(queue="search", size=5, within=float(os.environ["BATCH_WAIT"]))
async def index(batch: list[holdfast.BatchJob[Entry]]) -> None:
    say(f"batch {json.dumps(sorted(job.args.n for job in batch))}")
    for job in batch:
        if job.args.n == 3:
            job.fail(holdfast.Reject("3 is not welcome"))
    if any(job.args.n < 0 for job in batch):
        raise OSError("the index is down")


async def ask():
    sent = await echo.send_async(17, 'Zoë "<a>"', [Item("a", 2), Item("b", 3)])
    say(json.dumps(asdict(await sent.result_async())))


async def send():
    await echo.options(delay=3600, key="later", group="ann", attributes={"region": "eu"}).send_async(1, "ann", [])
    await echo.options(delay=3600, key="paid").send_async(order=2, to="bob", items=[])
    counts = [await kind.cancel_async(key="paid") for kind in (echo, echo, fail)]
    say(f"cancelled {' '.join(map(str, counts))}")
    await jobs.async_client.tx(send=[hold_a.job("in a transaction")])
    bundle = await hold_c.open_bundle_async("import")
    await jobs.send_all_async(hold_b.options(bundle=bundle).job(name) for name in ("part 1", "part 2"))
    await hold_c.close_bundle_async(bundle, "final")
    say(f"row {json.dumps(echo.outbox_row(order=3, to='eve', items=[]))}")
    cancelled = await newer.options(key="gone").send_async()
    await newer.cancel_async(key="gone")
    try:
        await cancelled.result_async()
    except holdfast.JobFailed as failure:
        say(f"failed {json.dumps(failure.job.state == holdfast.JobState.CANCELLED)}")


match sys.argv[1:]:
    case ["work", concurrency, ahead]:
        jobs.work(concurrency=int(concurrency), ahead=int(ahead))
    case ["ask"]:
        asyncio.run(ask())
    case ["send"]:
        asyncio.run(send())
    case ["schedule", application]:
        jobs.set_schedules(application)
