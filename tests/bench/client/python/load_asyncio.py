"""The loads through the asyncio client."""

import asyncio

import common
import holdfast_client as holdfast
from common import CONCURRENCY, COUNT, MODE, Progress, tally, new_job

queue = holdfast.AsyncClient().queue(common.QUEUE)
gate = asyncio.Lock()


async def keep_sending_batches() -> None:
    while True:
        async with gate:
            while Progress.sent > Progress.counted + common.UNHANDLED:
                await asyncio.sleep(common.PAUSE)
        tally(await queue.send_batch(common.BATCH))


async def count(_: holdfast.AsyncMessage) -> None:
    Progress.counted += 1


async def send() -> None:
    job = new_job()
    await queue.send(json=job, key=job["id"], dedup_id=job["id"])


async def keep_sending() -> None:
    while True:
        await send()
        Progress.counted += 1


async def send_slowly() -> None:
    for _ in range(COUNT):
        await asyncio.sleep(common.START_INTERVAL)
        await send()


async def fill() -> None:
    while Progress.sent < COUNT:
        jobs = [new_job() for _ in range(common.BATCH_SIZE)]
        tally(await queue.send_batch([holdfast.Outgoing(json=job, key=job["id"], dedup_id=job["id"]) for job in jobs]))


async def handle(message: holdfast.AsyncMessage) -> None:
    common.handle(message.json())


async def work() -> None:
    await queue.work(handle, concurrency=CONCURRENCY, ahead=common.PREFETCH - CONCURRENCY)


async def main() -> None:
    if MODE == "lives":
        senders = (keep_sending_batches() for _ in range(common.SENDERS))
        await asyncio.gather(queue.work(count, concurrency=common.HELD), *senders)
    elif MODE == "sends":
        await asyncio.gather(*(keep_sending() for _ in range(CONCURRENCY)))
    elif MODE == "jobs":
        await fill()
        await work()
    else:
        await asyncio.gather(work(), send_slowly())


asyncio.run(main())
