"""A job that outlasts its lease, and ends by queueing the next step. Stop the program with Ctrl-C."""

import asyncio
import signal
from contextlib import suppress
from datetime import timedelta

import holdfast_client as holdfast


async def encode(message: holdfast.AsyncMessage) -> None:
    await asyncio.sleep(5)  # the work; the worker renews the lease meanwhile
    await message.finish(send=[holdfast.Outgoing(message.body, queue="encoded")])
    print(f"encoded {message.text()} in delivery {message.deliveries}", flush=True)


async def main() -> None:
    async with holdfast.AsyncClient() as client:
        videos = client.queue("videos")
        await videos.ensure(lease=timedelta(seconds=3))
        await client.queue("encoded").ensure()
        await videos.send("holiday.mov")

        worker = asyncio.create_task(videos.work(encode, concurrency=4, give_up_after=timedelta(hours=1)))
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, worker.cancel)
        with suppress(asyncio.CancelledError):
            await worker


asyncio.run(main())
