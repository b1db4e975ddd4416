package holdfasttest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/holdfasttest"
	"holdfast.example/proto/go/wire"
)

func TestTestsThatShareANodeSeeOnlyTheirOwnJobs(t *testing.T) {
	succeed := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	node, err := holdfasttest.StartNode()
	succeed(nil, err)
	defer node.Close()
	application, err := holdfast.New(holdfast.Options{Timeout: time.Minute})
	succeed(nil, err)
	defer application.Close()
	ops, jobs := application.Ops, application.Queue("jobs")
	succeed(ops.QueueCreate(ctx, wire.QueueCreateRequest{Queue: "jobs", Attributes: map[string]any{"keep_finished": 60000}}))
	succeed(ops.TopicCreate(ctx, wire.TopicCreateRequest{Topic: "events"}))
	succeed(ops.TopicSubscribe(ctx, wire.TopicSubscribeRequest{Topic: "events", Queue: "jobs"}))

	for run := range 3 {
		server := node.Reset(t)
		stats, err := jobs.Stats(ctx)
		succeed(nil, err)
		if stats.Ready+stats.Finished+stats.ActiveBundles > 0 {
			t.Fatalf("the reset left %+v", stats)
		}
		succeed(jobs.Send(ctx, []byte("sent"), holdfast.DedupID("same")))
		succeed(application.Topic("events").Publish(ctx, []byte("published"), holdfast.DedupID("other")))
		var seen []string
		server.DrainStrict("jobs", func(_ context.Context, m *holdfast.Message) error {
			seen = append(seen, string(m.Body))
			return nil
		})
		if !slices.Equal(seen, []string{"sent", "published"}) {
			t.Fatalf("run %d saw %v", run, seen)
		}
		succeed(ops.BundleOpen(ctx, wire.BundleOpenRequest{Queue: "jobs", Bundle: "import"}))
		succeed(jobs.Send(ctx, []byte("left behind")))
		succeed(nil, ops.Pause(ctx, wire.PauseRequest{Queue: "jobs", Mode: wire.PauseBoth}))
	}
}

func TestAMadeUpMessageNeedsNoServer(t *testing.T) {
	m := holdfasttest.NewMessage([]byte("17"))
	m.SetProgress("half")
	var order int
	if err := errors.Join(m.JSON(&order), m.SetResult(nil)); err != nil || order != 17 {
		t.Fatal(order, err)
	}
	for _, err := range []error{m.Ack(context.Background()), m.Finish(context.Background())} {
		if !errors.Is(err, holdfast.ErrInvalidArgument) {
			t.Fatal(err)
		}
	}
}
