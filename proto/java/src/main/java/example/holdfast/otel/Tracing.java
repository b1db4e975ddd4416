package example.holdfast.otel;

import example.holdfast.Handler;
import example.holdfast.Hooks;
import example.holdfast.Later;
import example.holdfast.Message;
import example.holdfast.Verdict;
import example.holdfast.wire.Wire;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanBuilder;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.context.propagation.TextMapGetter;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Creates the OpenTelemetry spans "send QUEUE" and "process QUEUE". The trace context travels in the message attributes
 * traceparent and tracestate; a message that already has a traceparent keeps it. It needs
 * io.opentelemetry:opentelemetry-api.
 */
public final class Tracing implements Hooks {
    /** A later delivery begins a trace of its own with a link, or traces would last for days. */
    private static final Duration CHILD_WITHIN = Duration.ofMinutes(1);
    /** How many handlers in a row continue one trace. The messages of a batch continue none. */
    private static final int MAX_DEPTH = 3;
    /** The member of tracestate that counts them. */
    private static final String DEPTH = "holdfast";

    private static final TextMapGetter<Message> ATTRIBUTES = new TextMapGetter<>() {
        @Override
        @SuppressWarnings("deprecation") // Propagators of other formats, such as Jaeger's, still call it.
        public Iterable<String> keys(Message message) {
            return message.attributes().keySet();
        }

        @Override
        public String get(Message message, String key) {
            return message.attributes().get(key) instanceof String text ? text : null;
        }
    };

    private final Tracer tracer;

    public Tracing(OpenTelemetry openTelemetry) {
        tracer = openTelemetry.getTracer("example.holdfast");
    }

    @Override
    public Consumer<Throwable> onSend(String destination, List<Wire.SendEntry> messages) {
        Span span = describe("send", destination, SpanKind.PRODUCER).startSpan();
        if (messages.size() > 1) {
            span.setAttribute("messaging.batch.message_count", messages.size());
        }
        Context sender = messages.size() > 1 ? atDepth(span.getSpanContext(), MAX_DEPTH) : Context.root().with(span);
        for (Wire.SendEntry message : messages) {
            if (message.attributes().containsKey("traceparent")) {
                continue;
            }
            Map<String, Object> attributes = new LinkedHashMap<>(message.attributes());
            W3CTraceContextPropagator.getInstance().inject(sender, attributes, Map::put);
            message.attributes(attributes);
        }
        return error -> {
            if (error != null) {
                fail(span, error);
            }
            span.end();
        };
    }

    @Override
    public void onHandle(Message message, Handler handler) throws Exception {
        Context extracted = W3CTraceContextPropagator.getInstance().extract(Context.root(), message, ATTRIBUTES);
        SpanContext sender = Span.fromContext(extracted).getSpanContext();
        SpanBuilder builder = describe("process", message.queue(), SpanKind.CONSUMER)
                .setAttribute("messaging.message.id", message.id());
        if (sender.isValid() && isPrompt(message.details()) && depthOf(sender) < MAX_DEPTH) {
            builder.setParent(atDepth(sender, depthOf(sender) + 1));
        } else {
            builder.setNoParent().addLink(sender);
        }
        Span span = builder.startSpan();
        Scope scope = span.makeCurrent();
        try (scope) {
            handler.handle(message);
        } catch (Throwable e) {
            if (!(Verdict.find(e) instanceof Later)) {
                fail(span, e);
            }
            throw e;
        } finally {
            span.end();
        }
    }

    private static int depthOf(SpanContext span) {
        String text = span.getTraceState().get(DEPTH);
        return text != null && text.matches("[0-9]{1,9}") ? Integer.parseInt(text) : 0;
    }

    /** Returns a context with this span as the parent. Its descendants inherit the depth with the tracestate. */
    private static Context atDepth(SpanContext span, int depth) {
        TraceState state = span.getTraceState().toBuilder().put(DEPTH, Integer.toString(depth)).build();
        return Context.root().with(Span.wrap(
                SpanContext.createFromRemoteParent(span.getTraceId(), span.getSpanId(), span.getTraceFlags(), state)));
    }

    private static void fail(Span span, Throwable error) {
        span.setAttribute("error.type", error.getClass().getName()).setStatus(StatusCode.ERROR).recordException(error);
    }

    private static boolean isPrompt(Wire.Message message) {
        return message.deliveries() <= 1 && message.sentAt() != null && message.firstReceivedAt() != null
                && !message.firstReceivedAt().isAfter(message.sentAt().plus(CHILD_WITHIN));
    }

    private SpanBuilder describe(String operation, String destination, SpanKind kind) {
        return tracer.spanBuilder(operation + " " + destination).setSpanKind(kind)
                .setAttribute("messaging.system", "holdfast")
                .setAttribute("messaging.operation.name", operation)
                .setAttribute("messaging.operation.type", operation)
                .setAttribute("messaging.destination.name", destination);
    }
}
