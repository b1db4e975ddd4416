package main

import (
	"context"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	holdfast "holdfast.example/proto/go"
	holdfastotel "holdfast.example/proto/go/otel"
	"holdfast.example/proto/go/wire"
)

// hooks trace only the commands that ask for it.
func (d *driver) hooks(provider trace.TracerProvider) holdfast.Hooks {
	tracing := holdfastotel.Hooks(provider)
	return holdfast.Hooks{
		Send: func(ctx context.Context, to string, entries []wire.SendEntry) func(error) {
			if trace.SpanContextFromContext(ctx).IsValid() {
				return tracing.Send(ctx, to, entries)
			}
			return func(error) {}
		},
		Handle: func(ctx context.Context, m *holdfast.Message, handler holdfast.Handler) error {
			if d.traceHandlers.Load() {
				return tracing.Handle(ctx, m, handler)
			}
			return handler(ctx, m)
		},
	}
}

type spanPrinter struct{ *driver }

func (p spanPrinter) ExportSpans(_ context.Context, spans []sdk.ReadOnlySpan) error {
	for _, span := range spans {
		attributes := object{}
		for _, a := range span.Attributes() {
			attributes[string(a.Key)] = a.Value.AsInterface()
		}
		p.print(object{"event": "span", "name": span.Name(), "error": span.Status().Code == codes.Error, "attributes": attributes})
	}
	return nil
}

func (spanPrinter) Shutdown(context.Context) error { return nil }
