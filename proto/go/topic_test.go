package holdfast_test

import (
	"errors"
	"testing"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

func TestTopicsHoldTimersAndPreparedMessages(t *testing.T) {
	server, queue := start(t)
	orders, large := server.Client.Topic("orders"), holdfast.Attribute("amount", 200)
	prepare := func(body string) holdfast.ID {
		id, err := orders.Prepare(ctx, []byte(body), large)
		check(t, err)
		return id
	}
	check(t, orders.Create(ctx))
	for _, key := range []string{"moved", "cancelled"} {
		_, err := orders.PublishWhenDue(ctx, []byte(key), holdfast.Key(key), holdfast.Delay(time.Hour), large)
		check(t, err)
	}
	kept, dropped := prepare("kept"), prepare("dropped")
	check(t, orders.SubscribeWhere(ctx, "jobs", "amount > 100"))
	_, err := orders.Publish(ctx, []byte("small"), holdfast.Attribute("amount", 1))
	check(t, err)
	if sent := stats(t, queue).Sent; sent != 0 {
		t.Fatalf("%d messages were routed", sent)
	}

	check(t, orders.Commit(ctx, kept))
	check(t, orders.Rollback(ctx, dropped))
	if err := orders.Commit(ctx, dropped); !errors.Is(err, holdfast.ErrAlreadyDecided) {
		t.Fatalf("a commit after a rollback returned %v", err)
	}
	check(t, orders.Cancel(ctx, "cancelled"))
	check(t, orders.Reschedule(ctx, "moved", 0))
	for _, body := range []string{"kept", "moved"} {
		got, err := queue.Receive(ctx, holdfast.ReceiveOptions{Wait: time.Minute})
		if err != nil || len(got) != 1 || string(got[0].Body) != body {
			t.Fatalf("expected %s, got %v, %v", body, got, err)
		}
	}

	check(t, server.Client.Ops.TopicSet(ctx, wire.TopicSetRequest{Topic: "orders", CheckAfter: new(time.Duration(0))}))
	forgotten := prepare("forgotten")
	if got, err := orders.Check(ctx, 5, time.Minute); err != nil || len(got) != 1 || got[0].ID != forgotten {
		t.Fatalf("the check returned %v, %v", got, err)
	}
}

func TestPushTarget(t *testing.T) {
	server, queue := start(t)
	targets := func() []wire.PushTarget {
		reply, err := server.Client.Ops.PushList(ctx, wire.PushListRequest{})
		check(t, err)
		return reply.Targets
	}
	check(t, queue.SetPush(ctx, "http://127.0.0.1:9/jobs", map[string]any{"timeout": 5 * time.Second}))
	if timeout := targets()[0].Attributes["timeout"]; timeout != int64(5000) {
		t.Fatalf("the timeout is %v", timeout)
	}
	check(t, queue.RemovePush(ctx))
	if left := targets(); len(left) != 0 {
		t.Fatalf("%v are left", left)
	}
}
