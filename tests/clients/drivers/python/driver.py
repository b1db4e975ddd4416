"""The conformance driver of the blocking Python client. ../../README.md describes the protocol."""

import os
import queue
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial

import common
import holdfast_client as holdfast
from holdfast_client._plan import blocking
from common import emit, message_arguments, ms, outgoing

clients = common.Clients(holdfast.Client)
received = {}  # by receipt
orders = {}  # the `finish` commands for each running handler, by receipt
waiting = set()  # the threads of those handlers
stop_requested = threading.Event()


def flood(target, lanes, count):
    errors = []

    def lane(number):
        for index in range(count):
            try:
                target.send(f"{number}:{index}")
            except holdfast.HoldfastError as error:
                errors.append(error.status)

    with ThreadPoolExecutor(min(lanes, 200)) as pool:
        list(pool.map(lane, range(lanes)))
    return {"errors": errors}


def send_from_child(target, message):
    if child := os.fork():
        assert os.waitpid(child, 0)[1] == 0, "the child failed"
        return
    code = 1
    try:
        target.send(**message_arguments(message))
        code = 0
    finally:
        os._exit(code)


def handle(command, message):
    receipt = message.receipt.hex()
    inbox = orders[receipt] = queue.SimpleQueue()
    received[receipt] = message
    emit(event="begin", message=common.describe(message), last_try=message.last_try, **common.trace_id(command))
    if command.get("auto"):
        return
    waiting.add(threading.current_thread())
    while inbox.empty() and not command.get("carries_on"):
        if message.cancelled.wait(0.02):
            emit(event="cancelled", receipt=receipt, cause=message.cancel_cause)
            break
    order = inbox.get()
    waiting.remove(threading.current_thread())
    common.act(order)
    list(common.sends(order, message))


def consumer(client, worker):
    return client.queue(worker["queue"]).consumer(partial(handle, worker), **common.work_options(worker))


def run(command):
    client = clients.of(command)
    target = client.queue(command.get("queue"))
    match command["do"]:
        case "create" | "ensure" | "set":
            getattr(target, command["do"])(**common.attributes(command))
        case "stats":
            stats = target.stats()
            return {"ready": stats.ready, "leased": stats.leased, "scheduled": stats.scheduled}
        case "send":
            with clients.tracer.start_as_current_span("test") if command.get("trace") else nullcontext():
                return {"id": target.send(**message_arguments(command["message"])).id, **common.trace_id(command)}
        case "batch":
            try:
                return common.describe_batch(target.send_batch(map(outgoing, command["messages"])))
            except holdfast.HoldfastError as error:
                return common.describe_failed_batch(error)
        case "publish":
            client.topic(command["topic"]).publish(**message_arguments(command["message"]))
        case "prepare":
            client.topic(command["topic"]).prepare(**message_arguments(command["message"]))
        case "request":
            blocking(common.request)(client.ops, command)
        case "operation":
            common.operation(client, command)
        case "check":
            return common.describe_checks(client.topic(command["topic"]).check(**common.check_arguments(command)))
        case "flood":
            return flood(target, command["lanes"], command["count"])
        case "fork":
            send_from_child(target, command["message"])
        case "receive":
            messages = target.receive(max=command["max"], wait=ms(command["wait_ms"]))
            received.update((message.receipt.hex(), message) for message in messages)
            return {"messages": list(map(common.describe, messages))}
        case "ack":
            common.set_outputs(received[command["receipt"]], command).ack()
        case "result" | "progress":
            common.set_outputs(received[command["receipt"]], command)
        case "status":
            return common.describe_job(target.status(**common.target(command)))
        case "wait":
            return common.describe_job(target.wait(**common.target(command), timeout=ms(command["timeout_ms"])))
        case "finished":
            jobs = target.finished(**common.finished_arguments(command))
            return {"jobs": list(map(common.describe_job, jobs))}
        case "bundle":
            return common.describe_bundle(command["action"], common.call_bundle(target, command))
        case "tx":
            client.tx(ack=[received[command["receipt"]]], send=[outgoing(command["message"], command["to"])])
        case "reschedule":
            target.reschedule(key=command["key"], delay=ms(command["delay_ms"]))
        case "cancel" if command.get("report"):
            return vars(target.cancel_with_report(**common.cancel_arguments(command)))
        case "cancel":
            target.cancel(**common.cancel_arguments(command))
        case "run_recurring":
            return {"id": target.run_recurring(key=command["key"])}
        case "recur":
            target.recur(outgoing(command["message"]), key=command["key"], every=ms(command["every_ms"]))
        case "work":
            target.work(partial(handle, command), **common.work_options(command))
        case "serve":
            client.serve(*(consumer(client, worker) for worker in command["workers"]))
        case "finish":
            orders[command["receipt"]].put(command)
        case "stop":
            stop_requested.set()
            os.kill(os.getpid(), signal.SIGINT)
        case other:
            raise NotImplementedError(other)


def answer(command):
    try:
        emit(id=command["id"], result=run(command))
        return True
    except Exception as error:
        emit(id=command["id"], error=common.describe_error(error))
        return False


def close():
    for client in clients.all:
        client.close()


def main():
    """`work` and `serve` run on the main thread, where they handle signals. Any other command gets a thread."""
    for_main = queue.SimpleQueue()

    def deliver(command):
        if command is None:
            close()
        if command is None or command["do"] in ("work", "serve"):
            for_main.put(command)
        else:
            threading.Thread(target=answer, args=(command,)).start()

    common.read_commands(deliver)
    while command := for_main.get():
        if answer(command) and not stop_requested.is_set():
            break
        stop_requested.clear()
    close()
    common.exit_if_anything_is_left(abandoned=waiting)


main()
