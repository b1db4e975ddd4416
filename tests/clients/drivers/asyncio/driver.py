"""The conformance driver of the asyncio client. ../../README.md describes the protocol."""

import asyncio
import signal
from contextlib import nullcontext, suppress
from functools import partial

import common
import holdfast_client as holdfast
from holdfast_client._plan import awaitable
from common import emit, message_arguments, ms, outgoing

clients = common.Clients(holdfast.AsyncClient)
received = {}  # by receipt
orders = {}  # the `finish` commands for each running handler, by receipt
tasks = {}  # the running "work", and the "cancellable" call


async def flood(target, lanes, count):
    errors = []

    async def lane(number):
        for index in range(count):
            try:
                await target.send(f"{number}:{index}")
            except holdfast.HoldfastError as error:
                errors.append(error.status)

    await asyncio.gather(*map(lane, range(lanes)))
    return {"errors": errors}


async def ignore_cancellations(inbox):
    while True:
        with suppress(asyncio.CancelledError):
            return await inbox.get()


async def ack_after_outage(message):
    while True:
        with suppress(holdfast.NoLeader, holdfast.Unavailable, holdfast.Timeout, holdfast.UnknownOutcome):
            return await message.ack()


async def handle(command, message):
    receipt = message.receipt.hex()
    inbox = orders[receipt] = asyncio.Queue()
    received[receipt] = message
    emit(event="begin", message=common.describe(message), last_try=message.last_try, **common.trace_id(command))
    if command.get("auto"):
        return
    try:
        order = await inbox.get()
    except asyncio.CancelledError:
        cause = "unchecked" if message.body == b"swallows" else message.cancel_cause
        emit(event="cancelled", receipt=receipt, cause=cause)
        order = await ignore_cancellations(inbox)
        if command.get("carries_on"):
            await ack_after_outage(message)
    if order["outcome"] == "odd" and order["n"] == len(common.ODD):
        asyncio.current_task().cancel()
        await asyncio.Event().wait()
    common.act(order)
    for call in common.sends(order, message):
        await call


def consumer(client, worker):
    return client.queue(worker["queue"]).consumer(partial(handle, worker), **common.work_options(worker))


async def run(command):
    client = clients.of(command)
    target = client.queue(command.get("queue"))
    if command.get("cancellable"):
        tasks["cancellable"] = asyncio.current_task()
    match command["do"]:
        case "create" | "ensure" | "set":
            await getattr(target, command["do"])(**common.attributes(command))
        case "stats":
            stats = await target.stats()
            return {"ready": stats.ready, "leased": stats.leased, "scheduled": stats.scheduled}
        case "send":
            with clients.tracer.start_as_current_span("test") if command.get("trace") else nullcontext():
                sent = await target.send(**message_arguments(command["message"]))
                return {"id": sent.id, **common.trace_id(command)}
        case "abort":
            tasks["cancellable"].cancel()
        case "batch":
            try:
                return common.describe_batch(await target.send_batch(map(outgoing, command["messages"])))
            except holdfast.HoldfastError as error:
                return common.describe_failed_batch(error)
        case "publish":
            await client.topic(command["topic"]).publish(**message_arguments(command["message"]))
        case "prepare":
            await client.topic(command["topic"]).prepare(**message_arguments(command["message"]))
        case "request":
            await awaitable(common.request)(client.ops, command)
        case "operation":
            await common.operation(client, command)
        case "check":
            return common.describe_checks(await client.topic(command["topic"]).check(**common.check_arguments(command)))
        case "flood":
            return await flood(target, command["lanes"], command["count"])
        case "receive":
            messages = await target.receive(max=command["max"], wait=ms(command["wait_ms"]))
            received.update((message.receipt.hex(), message) for message in messages)
            return {"messages": list(map(common.describe, messages))}
        case "ack":
            await common.set_outputs(received[command["receipt"]], command).ack()
        case "result" | "progress":
            common.set_outputs(received[command["receipt"]], command)
        case "status":
            return common.describe_job(await target.status(**common.target(command)))
        case "wait":
            return common.describe_job(await target.wait(**common.target(command), timeout=ms(command["timeout_ms"])))
        case "finished":
            jobs = await target.finished(**common.finished_arguments(command))
            return {"jobs": list(map(common.describe_job, jobs))}
        case "bundle":
            return common.describe_bundle(command["action"], await common.call_bundle(target, command))
        case "tx":
            await client.tx(ack=[received[command["receipt"]]], send=[outgoing(command["message"], command["to"])])
        case "reschedule":
            await target.reschedule(key=command["key"], delay=ms(command["delay_ms"]))
        case "cancel" if command.get("report"):
            return vars(await target.cancel_with_report(**common.cancel_arguments(command)))
        case "cancel":
            await target.cancel(**common.cancel_arguments(command))
        case "run_recurring":
            return {"id": await target.run_recurring(key=command["key"])}
        case "recur":
            await target.recur(outgoing(command["message"]), key=command["key"], every=ms(command["every_ms"]))
        case "work":
            tasks["work"] = asyncio.current_task()
            with suppress(asyncio.CancelledError):
                await target.work(partial(handle, command), **common.work_options(command))
        case "serve":
            tasks["work"] = asyncio.current_task()
            with suppress(asyncio.CancelledError):
                await client.serve(*(consumer(client, worker) for worker in command["workers"]))
        case "finish":
            orders[command["receipt"]].put_nowait(command)
        case "stop":
            tasks["work"].cancel()
        case other:
            raise NotImplementedError(other)


async def answer(command):
    try:
        emit(id=command["id"], result=await run(command))
    except asyncio.CancelledError:
        emit(id=command["id"], error={"status": "Cancelled", "message": ""})
    except Exception as error:
        emit(id=command["id"], error=common.describe_error(error))


async def main():
    loop, commands = asyncio.get_running_loop(), asyncio.Queue()

    def on_sigterm():
        tasks["work"].add_done_callback(lambda _: commands.put_nowait(None))
        tasks["work"].cancel()

    loop.add_signal_handler(signal.SIGTERM, on_sigterm)
    common.read_commands(partial(loop.call_soon_threadsafe, commands.put_nowait))
    async with asyncio.TaskGroup() as group:
        while command := await commands.get():
            group.create_task(answer(command))
        for client in clients.all:
            await client.close()


asyncio.run(main())
common.exit_if_anything_is_left()
