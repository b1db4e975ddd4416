"""The spans of sends and handlers, and the trace context that connects them."""

from context import case
from driver import body_of, message

HOUR = 3_600_000


def next_span(client, operation, queue):
    while (span := client.next("span"))["name"] != f"{operation} {queue}":
        pass
    expected = {"system": "holdfast", "operation.name": operation, "operation.type": operation}
    for name, value in (expected | {"destination.name": queue}).items():
        assert span["attributes"].get("messaging." + name) == value, span
    assert span["error"] == bool(span["attributes"].get("error.type")), span
    return span


@case("trace")
def trace_context(t):
    t.create()
    client = t.driver()
    trace_id = client.do("send", queue=t.queue, message=message("x"), trace=True)["trace_id"]
    assert t.peek()[0]["attributes"]["traceparent"].split("-")[1] == trace_id
    t.put("y", attributes={"traceparent": f"00-{'ab' * 16}-{'cd' * 8}-01"})
    client.start("work", queue=t.queue, concurrency=1, auto=True, trace=True)
    assert [client.next("begin")["trace_id"] for _ in range(2)] == [trace_id, "ab" * 16]


@case("trace")
def own_trace_context_is_kept(t):
    """An outbox relay sends messages whose trace began elsewhere."""
    t.create()
    own = f"00-{'ab' * 16}-{'cd' * 8}-01"
    sent = message("x", attributes=[["traceparent", "text", own.encode().hex()]])
    t.driver().do("send", queue=t.queue, message=sent, trace=True)
    assert t.peek()[0]["attributes"] == {"traceparent": own}


@case("trace")
def spans_of_sends(t):
    client = t.driver()
    client.error("send", queue=t.queue, message=message("x"), trace=True)
    span = next_span(client, "send", t.queue)
    assert span["error"] and "QueueNotFound" in span["attributes"]["error.type"], span
    assert "messaging.batch.message_count" not in span["attributes"], span
    t.create()
    client.do("batch", queue=t.queue, messages=[message("x")] * 3, trace=True)
    span = next_span(client, "send", t.queue)
    assert not span["error"] and span["attributes"]["messaging.batch.message_count"] == 3, span


@case("trace")
def spans_of_handlers(t):
    t.create(retry="fixed", retry_initial=HOUR, retry_max=HOUR)
    is_error = {"ack": False, "later": False, "error": True, "retry": True, "reject": True}
    t.put(*is_error)
    client = t.worker(trace=True)
    for _ in is_error:
        received = client.begun()
        client.finish(received, body_of(received), reason="out of paper", delay_ms=HOUR)
        span = next_span(client, "process", t.queue)
        assert span["error"] == is_error[body_of(received)], (received, span)
        assert span["attributes"]["messaging.message.id"] == received["id"], span


@case("trace")
def a_chain_of_jobs_does_not_stay_in_one_trace(t):
    t.create()
    t.put("x", attributes={"traceparent": f"00-{'ab' * 16}-{'cd' * 8}-01", "tracestate": "vendor=1"})
    client, traces = t.worker(trace=True), []
    for _ in range(9):
        begin = client.next("begin")
        traces.append(begin["trace_id"])
        client.finish(begin["message"], "forward", to=t.queue, message=message("successor"))
    assert [traces.count(trace_id) for trace_id in dict.fromkeys(traces)] == [3, 4, 2], traces


@case("trace")
def each_job_of_a_batch_has_a_trace_of_its_own(t):
    t.create()
    client = t.worker(auto=True, trace=True)
    client.do("batch", queue=t.queue, messages=[message("x")] * 3, trace=True)
    assert len({client.next("begin")["trace_id"] for _ in range(3)}) == 3
