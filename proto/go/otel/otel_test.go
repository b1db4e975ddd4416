package holdfastotel

import (
	"context"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

func TestOnlyAPromptFirstDeliveryContinuesTheTrace(t *testing.T) {
	for _, c := range []struct {
		deliveries uint32
		age        time.Duration
		child      bool
	}{{1, time.Second, true}, {2, time.Second, false}, {1, time.Hour, false}} {
		recorder := tracetest.NewSpanRecorder()
		hooks := Hooks(sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder)))
		entries := make([]wire.SendEntry, 1)
		hooks.Send(context.Background(), "mail", entries)(nil)
		sentAt := time.Now()
		m := &holdfast.Message{
			Queue: "mail", Attributes: entries[0].Attributes, Deliveries: c.deliveries,
			SentAt: sentAt, FirstReceivedAt: sentAt.Add(c.age)}
		if err := hooks.Handle(context.Background(), m, func(context.Context, *holdfast.Message) error { return nil }); err != nil {
			t.Fatal(err)
		}
		send, process := recorder.Ended()[0], recorder.Ended()[1]
		child := process.Parent().SpanID() == send.SpanContext().SpanID()
		linked := len(process.Links()) == 1 && process.Links()[0].SpanContext.SpanID() == send.SpanContext().SpanID()
		if child != c.child || linked == c.child || send.Name() != "send mail" || process.Name() != "process mail" {
			t.Errorf("%+v: %q and %q, child %v, linked %v", c, send.Name(), process.Name(), child, linked)
		}
	}
}

func TestAPanicIsAnErrorOfTheSpan(t *testing.T) {
	recorder := tracetest.NewSpanRecorder()
	defer func() {
		if value, status := recover(), recorder.Ended()[0].Status(); value != "no ink" || status.Code != codes.Error {
			t.Errorf("the panic %v gave the status %+v", value, status)
		}
	}()
	hooks := Hooks(sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder)))
	_ = hooks.Handle(context.Background(), &holdfast.Message{}, func(context.Context, *holdfast.Message) error { panic("no ink") })
}
