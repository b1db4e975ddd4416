// Package holdfastotel traces sends and handlers with OpenTelemetry. The trace context travels in the
// message attributes traceparent and tracestate.
//
//	client, err := holdfast.New(holdfast.Options{Hooks: holdfastotel.Hooks(nil)})
package holdfastotel

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// A later delivery begins a trace of its own, or traces would last for days.
const childWithin = time.Minute

const (
	// How many handlers in a row continue one trace.
	maxDepth = 3
	// The member of tracestate that counts them.
	depthKey = "holdfast"
)

// Hooks returns hooks that create the spans "send QUEUE" and "process QUEUE". A nil provider stands for
// the global one.
//
// A first delivery within a minute of its send is a child of the send. Any other links to it. So do
// the messages of a batch, and one whose trace has already passed through three handlers. A message that
// already has a traceparent keeps it.
func Hooks(provider trace.TracerProvider) holdfast.Hooks {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	t := tracer{provider.Tracer("holdfast.example/proto/go/otel")}
	return holdfast.Hooks{Send: t.send, Handle: t.handle}
}

type tracer struct{ trace.Tracer }

func (t tracer) send(ctx context.Context, destination string, messages []wire.SendEntry) func(error) {
	ctx, span := t.Start(ctx, "send "+destination, trace.WithSpanKind(trace.SpanKindProducer), describe("send", destination))
	if len(messages) > 1 {
		span.SetAttributes(attribute.Int("messaging.batch.message_count", len(messages)))
		ctx = trace.ContextWithSpanContext(ctx, atDepth(span.SpanContext(), maxDepth))
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	for i := range messages {
		if _, own := messages[i].Attributes["traceparent"]; own {
			continue
		}
		for name, value := range carrier {
			holdfast.Attribute(name, value)(&messages[i])
		}
	}
	return func(err error) {
		record(span, err)
		span.End()
	}
}

func (t tracer) handle(ctx context.Context, m *holdfast.Message, handler holdfast.Handler) error {
	carrier := propagation.MapCarrier{}
	for _, name := range (propagation.TraceContext{}).Fields() {
		carrier[name], _ = m.Attributes[name].(string)
	}
	sender := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer),
		describe("process", m.Queue),
		trace.WithAttributes(attribute.String("messaging.message.id", m.ID.String())),
	}
	switch {
	case !sender.IsValid():
		options = append(options, trace.WithNewRoot())
	case m.Deliveries <= 1 && m.FirstReceivedAt.Sub(m.SentAt) <= childWithin && depthOf(sender) < maxDepth:
		ctx = trace.ContextWithRemoteSpanContext(ctx, atDepth(sender, depthOf(sender)+1))
	default:
		options = append(options, trace.WithNewRoot(), trace.WithLinks(trace.Link{SpanContext: sender}))
	}
	ctx, span := t.Start(ctx, "process "+m.Queue, options...)
	defer span.End()
	returned := false
	defer func() {
		if !returned { // recovering would take the panic's stack from the worker
			fail(span, "panic", "the handler panicked or exited")
		}
	}()
	err := handler(ctx, m)
	returned = true
	if !errors.Is(err, holdfast.ErrLater) {
		record(span, err)
	}
	return err
}

func depthOf(span trace.SpanContext) int {
	depth, _ := strconv.Atoi(span.TraceState().Get(depthKey)) // 0 if it is absent
	return max(depth, 0)
}

// atDepth returns a span whose descendants inherit the depth with the rest of tracestate.
func atDepth(span trace.SpanContext, depth int) trace.SpanContext {
	state, _ := span.TraceState().Insert(depthKey, strconv.Itoa(depth)) // the key and the value are valid
	return span.WithTraceState(state)
}

func describe(operation, destination string) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("messaging.system", "holdfast"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", destination),
	)
}

func record(span trace.Span, err error) {
	if err != nil {
		span.RecordError(err)
		fail(span, errorType(err), err.Error())
	}
}

func fail(span trace.Span, errorType, description string) {
	span.SetAttributes(attribute.String("error.type", errorType))
	span.SetStatus(codes.Error, description)
}

func errorType(err error) string {
	var rejection *holdfast.Error
	switch {
	case errors.Is(err, holdfast.ErrRetry):
		return "Retry"
	case errors.Is(err, holdfast.ErrReject):
		return "Reject"
	case errors.As(err, &rejection):
		return rejection.Status.String()
	}
	return fmt.Sprintf("%T", err)
}
