"""OpenTelemetry tracing: `Client(hooks=Tracing())`. Needs the extra `holdfast-client[otel]`."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._message import BaseMessage
from ._values import AttributeValue
from ._verdict import Later, find_verdict

CHILD_WITHIN = timedelta(minutes=1)
MAX_DEPTH = 3  # handlers in a row that continue one trace
DEPTH = "holdfast"  # the member of `tracestate` that counts them


class Tracing:
    """Makes the spans "send QUEUE" and "process QUEUE", and connects them by the attribute `traceparent`.

    A first delivery within a minute of its send continues the sender's trace. Any other begins a new trace with a
    link to the send, so that no trace lasts for days. So do the messages of a batch, and one whose trace has already
    passed through three handlers.
    """

    def __init__(self, tracer_provider: trace.TracerProvider | None = None) -> None:
        self._tracer = trace.get_tracer("holdfast_client", tracer_provider=tracer_provider)
        self._provider = tracer_provider
        self._propagator = TraceContextTextMapPropagator()

    @contextmanager
    def sending(self, destination: str, attributes: list[dict[str, AttributeValue]]) -> Iterator[None]:
        labels = _labels("send", destination)
        if is_batch := len(attributes) > 1:
            labels["messaging.batch.message_count"] = len(attributes)
        with self._span(f"send {destination}", trace.SpanKind.PRODUCER, labels) as span:
            carrier: dict[str, str] = {}
            self._propagator.inject(carrier, _at_depth(span.get_span_context(), MAX_DEPTH) if is_batch else None)
            for own in attributes:
                if "traceparent" not in own:
                    own.update(carrier)
            yield

    @contextmanager
    def handling(self, message: BaseMessage) -> Iterator[None]:
        carrier = {name: value for name, value in message.attributes.items() if isinstance(value, str)}
        context, links = self._propagator.extract(carrier, Context()), []
        sender = trace.get_current_span(context).get_span_context()
        received_at = message.details.first_received_at or datetime.now(UTC)
        is_prompt = message.deliveries <= 1 and received_at - message.sent_at <= CHILD_WITHIN
        if sender.is_valid and is_prompt and _depth(sender) < MAX_DEPTH:
            context = _at_depth(sender, _depth(sender) + 1)
        elif sender.is_valid:
            context, links = Context(), [trace.Link(sender)]
        labels = _labels("process", message.queue) | {"messaging.message.id": message.id}
        with self._span(f"process {message.queue}", trace.SpanKind.CONSUMER, labels, context, links):
            yield

    def flush(self) -> None:
        """Export the finished spans. A worker's child process calls this before it ends."""
        if flush := getattr(self._provider or trace.get_tracer_provider(), "force_flush", None):
            flush()

    @contextmanager
    def _span(
        self,
        name: str,
        kind: trace.SpanKind,
        labels: dict[str, str | int],
        context: Context | None = None,
        links: Sequence[trace.Link] = (),
    ) -> Iterator[trace.Span]:
        with self._tracer.start_as_current_span(
            name, context, kind, labels, links, record_exception=False, set_status_on_exception=False
        ) as span:
            try:
                yield span
            except BaseException as error:
                if not isinstance(find_verdict(error), Later):
                    _record(span, error)
                raise


def _depth(span: trace.SpanContext) -> int:
    text = span.trace_state.get(DEPTH) or "0"
    return int(text) if text.isdecimal() else 0


def _at_depth(span: trace.SpanContext, depth: int) -> Context:
    """A context with this span as the parent. Its descendants inherit the depth with the rest of `tracestate`."""
    others = [(name, value) for name, value in span.trace_state.items() if name != DEPTH]
    state = trace.TraceState([(DEPTH, str(depth)), *others[:31]])  # It holds at most 32 members.
    changed = trace.SpanContext(span.trace_id, span.span_id, span.is_remote, span.trace_flags, state)
    return trace.set_span_in_context(trace.NonRecordingSpan(changed), Context())


def _record(span: trace.Span, error: BaseException) -> None:
    span.set_attribute("error.type", type(error).__qualname__)
    span.set_status(trace.StatusCode.ERROR)
    with suppress(Exception):  # the error's text may raise
        span.set_status(trace.StatusCode.ERROR, f"{type(error).__name__}: {error}")
        span.record_exception(error)


def _labels(operation: str, destination: str) -> dict[str, str | int]:
    return {
        "messaging.system": "holdfast",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": destination,
    }
