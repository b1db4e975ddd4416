"""What the drivers `python` and `asyncio` share: the driver protocol's values, and the calls that need no waiting."""

import asyncio
import json
import os
import stat
import sys
import threading
import time
from contextlib import suppress
from dataclasses import astuple
from datetime import UTC, datetime, timedelta

import holdfast_client as holdfast
from holdfast_client._core.call import Request
from holdfast_client._values import unpack

PARSERS = {
    "nil": lambda _: None,
    "bool": "true".__eq__,
    "int": int,
    "float": float,
    "text": lambda digits: bytes.fromhex(digits).decode(),
    "bytes": bytes.fromhex,
}
printing = threading.Lock()


def emit(**line):
    with printing:
        print(json.dumps(line), flush=True)


def operation(client, command):
    fields = {name: bytes.fromhex(value) if name == "session" else value for name, value in command["fields"].items()}
    return getattr(client.ops, command["op"])(**fields)


def request(_, command):
    """A plan like those behind `client.ops`."""
    yield Request(command["n"], unpack(bytes.fromhex(command["packed"])))


def ms(count):
    return timedelta(milliseconds=count)


def message_arguments(message):
    arguments = {name: message.get(name) for name in ("tag", "key", "group", "dedup_id", "priority")}
    if "delay_ms" in message:
        arguments["delay"] = ms(message["delay_ms"])
    if "retry_ms" in message:
        arguments["retry_policy"] = {"policy": "fixed", "initial": ms(message["retry_ms"])}
    if "bundle" in message:
        queue, name = message["bundle"]
        arguments["bundle"] = Clients.plain.queue(queue).bundle(name)
    if "attributes" in message:
        arguments["attributes"] = {name: PARSERS[kind](value) for name, kind, value in message["attributes"]}
    return arguments | {"body": bytes.fromhex(message["body"])}


def outgoing(message, queue=None):
    return holdfast.Outgoing(queue=queue, **message_arguments(message))


def describe_attribute(name, value):
    if isinstance(value, str):
        return [name, "text", value.encode(errors="surrogateescape").hex()]
    if isinstance(value, bytes):
        return [name, "bytes", value.hex()]
    return [name, "nil", ""] if value is None else [name, type(value).__name__, str(value).lower()]


def describe(message):
    described = {
        "id": message.id,
        "receipt": message.receipt.hex(),
        "body": message.body.hex(),
        "attributes": [describe_attribute(*pair) for pair in message.attributes.items()],
        "deliveries": message.deliveries,
        "failures": message.failures,
    }
    if message.bundle:
        described["bundle"] = [message.bundle.queue, message.bundle.name]
    if message.bundle_counts:
        described["bundle_counts"] = astuple(message.bundle_counts)
    return described


def call_bundle(queue, command):
    """Make the call of the command `bundle`. With asyncio, the caller awaits what this returns."""
    bundle = queue.bundle(command["name"])
    match command["action"]:
        case "open" if command.get("on_dead") == "require_success":
            return bundle.open(require_success=True)
        case "open":
            close_within = ms(command["close_within_ms"]) if "close_within_ms" in command else None
            return bundle.open(on_dead=command.get("on_dead", "wait"), close_within=close_within)
        case "close" if "message" in command:
            return bundle.close(**message_arguments(command["message"]))
        case "parts":
            return bundle.parts(limit=command["limit"])
        case "list":
            return queue.bundles(after=command["name"], limit=command["limit"])
    return getattr(bundle, command["action"])()


def describe_bundle(action, value):
    match action:
        case "open":
            return {"created": value}
        case "parts":
            return {"parts": [[part.id, part.queue, part.is_dead] for part in value]}
        case "list":
            return {"bundles": [describe_bundle("status", each) for each in value]}
        case "status":
            counts = [value.total, value.pending, value.succeeded, value.dead, value.removed]
            return {"name": value.bundle, "state": value.state.name.lower(), "counts": counts}
    return None


def describe_job(job):
    texts = {"result": job.result.decode(), "progress": job.progress}
    return {"id": job.id, "state": job.state.name.lower(), "attempts": len(job.attempts), **texts}


def target(command):
    return {"key": command.get("key"), "id": command.get("job")}


def finished_arguments(command):
    arguments = {name: command[name] for name in ("key", "limit") if name in command}
    if "state" in command:
        arguments["state"] = holdfast.JobState[command["state"].upper()]
    if "before_ms" in command:
        arguments["before"] = datetime.fromtimestamp(0, UTC) + ms(command["before_ms"])
    return arguments


def cancel_arguments(command):
    return {name: command[name] for name in ("key", "include_ready", "revoke") if name in command}


def set_outputs(message, command):
    if "result" in command:
        message.set_result(command["result"])
    if "progress" in command:
        message.set_progress(command["progress"])
    return message


def describe_error(error):
    return {"status": type(error).__name__, "message": str(error), "element": getattr(error, "element", "")}


def describe_failed_batch(error):
    return describe_batch(error.results) | {"failure": describe_error(error)}


def describe_batch(results):
    return {"results": [{"error": describe_error(r)} if isinstance(r, Exception) else {"id": r.id} for r in results]}


def work_options(command):
    names = ("grace", "give_up_after", "lease")
    durations = {name: ms(command[name + "_ms"]) for name in names if name + "_ms" in command}
    return durations | {name: command[name] for name in ("concurrency", "ahead", "isolate_suspects") if name in command}


def attributes(command):
    return {"max_failures": command["max_failures"], "lease": ms(command["lease_ms"])}


def check_arguments(command):
    return {"filter": command["filter"], "max": command["max"], "wait": ms(command["wait_ms"])}


def describe_checks(messages):
    return {"bodies": [message.body.hex() for message in messages]}


class Unprintable(Exception):
    def __str__(self):
        raise SystemExit("no text")


class Hostile(Exception):
    def __getattribute__(self, name):
        raise RuntimeError("no " + name)


ODD = [asyncio.CancelledError, KeyboardInterrupt, BaseException, GeneratorExit, StopIteration, Unprintable, Hostile]


def sends(order, message):
    """Make the calls of an outcome that sends, one at a time. With asyncio, the caller awaits each."""
    for _ in range(order.get("count", 1)):
        match order["outcome"]:
            case "forward":
                yield message.finish(send=[outgoing(order["message"], order["to"])])
            case "send":
                yield Clients.plain.queue(order["to"]).send(**message_arguments(order["message"]))
            case "publish":
                yield Clients.plain.topic(order["to"]).publish(**message_arguments(order["message"]))
            case "timer":
                yield Clients.plain.topic(order["to"]).publish_when_due(**message_arguments(order["message"]))
            case "prepare":
                yield Clients.plain.topic(order["to"]).prepare(**message_arguments(order["message"]))
            case "bundle":
                bundle = Clients.plain.queue(order["to"]).bundle("next")
                yield bundle.open()
                yield bundle.close(**message_arguments(order["message"]))


def act(order):
    """End a handler as a `finish` command says, unless its outcome is one of `sends`."""
    end = time.monotonic() + order.get("burn_ms", 0) / 1000
    while time.monotonic() < end:
        pass
    match order["outcome"]:
        case "error":
            error = RuntimeError(order["reason"])
        case "retry":
            error = holdfast.Retry(ms(order["delay_ms"]))
        case "later":
            error = holdfast.Later(ms(order["delay_ms"]))
        case "reject":
            error = holdfast.Reject(order["reason"])
        case "exit":
            sys.exit(2)
        case "odd":
            raise ODD[order["n"] % len(ODD)]
        case _:
            return
    raise ExceptionGroup("in a task group", [error]) if order.get("wrapped") else error


class Clients:
    """The plain client, and one with tracing that is made on demand, because OpenTelemetry is slow to import."""

    def __init__(self, kind):
        self.kind, self.timeout = kind, ms(int(sys.argv[-1]))
        Clients.plain = kind(timeout=self.timeout, token_file=os.environ.get("HOLDFAST_DRIVER_TOKEN_FILE"))
        self.all = [Clients.plain]

    def of(self, command):
        if command.get("trace") and len(self.all) == 1:
            from holdfast_client.otel import Tracing
            from opentelemetry.sdk.trace import TracerProvider

            provider = TracerProvider()
            provider.add_span_processor(span_printer())
            self.tracer = provider.get_tracer("driver")
            self.all.append(self.kind(timeout=self.timeout, hooks=Tracing(provider)))
        return self.all[bool(command.get("trace"))]


def span_printer():
    from opentelemetry.sdk.trace import SpanProcessor

    class Printer(SpanProcessor):
        def on_end(self, span):
            emit(event="span", name=span.name, error=not span.status.is_ok, attributes=dict(span.attributes))

    return Printer()


def trace_id(command):
    if not command.get("trace"):
        return {}
    from opentelemetry import trace

    return {"trace_id": f"{trace.get_current_span().get_span_context().trace_id:032x}"}


def exit_if_anything_is_left(abandoned=()):
    threads = set(threading.enumerate()) - set(abandoned)
    left = [thread.name for thread in threads if thread.name.startswith("holdfast")]
    for name in os.listdir("/proc/self/fd"):
        with suppress(OSError):
            left += ["a socket"] * (int(name) > 2 and stat.S_ISSOCK(os.fstat(int(name)).st_mode))
    if left:
        sys.exit(f"the client left behind: {left}")


def read_commands(deliver):
    """Pass each command to `deliver` on a daemon thread, and None at the end."""

    def read():
        # Not sys.stdin, whose lock would be held when the interpreter exits.
        for line in open(0, "rb", closefd=False):
            deliver(json.loads(line))
        deliver(None)

    threading.Thread(target=read, daemon=True).start()
