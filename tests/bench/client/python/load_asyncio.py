"""The load through the asyncio client."""

import asyncio

import holdfast_client as holdfast
from common import BATCH, CONCURRENCY, COUNT, HELD, JOB, MODE, PAUSE, QUEUE, SENDERS, UNHANDLED, Counts, check

queue = holdfast.AsyncClient().queue(QUEUE)
gate = asyncio.Lock()


async def send():
    while True:
        async with gate:
            while Counts.sent > Counts.handled + UNHANDLED:
                await asyncio.sleep(PAUSE)
        check(await queue.send_batch(BATCH))


async def count(_):
    Counts.handled += 1


async def main():
    if MODE == "lives":
        await asyncio.gather(queue.work(count, concurrency=HELD), *(send() for _ in range(SENDERS)))
    else:
        while Counts.sent < COUNT:
            check(await queue.send_batch([holdfast.Outgoing(json=JOB)] * 1000))
        await queue.work(lambda message: count(message.json()), concurrency=CONCURRENCY, ahead=CONCURRENCY)


asyncio.run(main())
