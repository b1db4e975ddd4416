package holdfast_test

// What is particular to Go. The behaviour that all clients share is tested in tests/clients.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/holdfasttest"
	"holdfast.example/proto/go/wire"
)

var ctx = context.Background()

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, options ...holdfast.QueueOption) (*holdfasttest.Server, *holdfast.Queue) {
	server := holdfasttest.Start(t)
	queue := server.Client.Queue("jobs")
	check(t, queue.Create(ctx, options...))
	return server, queue
}

func stats(t *testing.T, queue *holdfast.Queue) *wire.QueueInfo {
	t.Helper()
	info, err := queue.Stats(ctx)
	check(t, err)
	return info
}

func TestFireAllAndDrain(t *testing.T) {
	server, queue := start(t)
	_, err := queue.SendJSON(ctx, map[string]string{"to": "ann"}, holdfast.Delay(time.Hour))
	check(t, err)
	server.FireAll("jobs")
	var mail struct{ To string }
	server.Drain("jobs", func(_ context.Context, m *holdfast.Message) error {
		if m.Attributes["content-type"] != "application/json" || m.FirstReceivedAt.Before(m.SentAt) {
			t.Errorf("received %+v", m.Message)
		}
		return m.JSON(&mail)
	})
	if mail.To != "ann" {
		t.Errorf("received %+v", mail)
	}
}

func TestAChangeThatDeletesMessagesNeedsForce(t *testing.T) {
	_, queue := start(t)
	_, err := queue.Send(ctx, []byte("waits"))
	check(t, err)
	if err := queue.Set(ctx, holdfast.WithRetention(time.Minute)); !errors.Is(err, holdfast.ErrForceRequired) {
		t.Fatalf("the change returned %v", err)
	}
	check(t, queue.ForceSet(ctx, holdfast.WithRetention(time.Minute)))
}

func TestPanicsAndWrappedVerdicts(t *testing.T) {
	server, queue := start(t, holdfast.WithMaxFailures(1))
	for _, body := range []string{"panic", "exited", "invalid"} {
		_, err := queue.Send(ctx, []byte(body))
		check(t, err)
	}
	server.Drain("jobs", func(_ context.Context, m *holdfast.Message) error {
		switch string(m.Body) {
		case "panic":
			panic("no paper")
		case "exited":
			runtime.Goexit()
		}
		return fmt.Errorf("order 17: %w", holdfast.Reject("invalid"))
	})
	parked, err := server.Client.Ops.Peek(ctx, wire.PeekRequest{Queue: "jobs", State: wire.MessageParked})
	check(t, err)
	for _, m := range parked.Messages {
		if !strings.Contains(m.LastError, string(m.Body)) {
			t.Errorf("%s failed with %q", m.Body, m.LastError)
		}
	}
	if len(parked.Messages) != 3 {
		t.Errorf("%d messages are parked", len(parked.Messages))
	}
}

func TestAnInvalidMessageDoesNotFailItsNeighbours(t *testing.T) {
	_, queue := start(t)
	options := []holdfast.SendOption{holdfast.Priority(1), holdfast.Priority(17), holdfast.Attribute("a", struct{}{})}
	expect := func(i int, err error) {
		if valid := i%3 == 0; valid != (err == nil) || !valid && !errors.Is(err, holdfast.ErrInvalidArgument) {
			t.Errorf("message %d: %v", i, err)
		}
	}
	var batch []holdfast.Outgoing
	var senders sync.WaitGroup
	for i := range 60 {
		batch = append(batch, holdfast.NewOutgoing(nil, options[i%3]))
		senders.Add(1)
		go func(i int) {
			defer senders.Done()
			_, err := queue.Send(ctx, nil, options[i%3])
			expect(i, err)
		}(i)
	}
	senders.Wait()
	results, _ := queue.SendBatch(ctx, batch...)
	for i, result := range results {
		expect(i, result.Err)
	}
	if ready := stats(t, queue).Ready; ready != 40 {
		t.Errorf("%d messages are stored", ready)
	}
}

func TestALargeBatchAndAKeyWithManyMessages(t *testing.T) {
	_, queue := start(t)
	batch := make([]holdfast.Outgoing, 600)
	for i := range batch {
		batch[i] = holdfast.NewOutgoing(bytes.Repeat([]byte("x"), 5000), holdfast.Key("k"), holdfast.Delay(time.Hour))
	}
	_, err := queue.SendBatch(ctx, batch...)
	check(t, err)
	before := stats(t, queue).Scheduled
	check(t, queue.Cancel(ctx, "k"))
	if after := stats(t, queue).Scheduled; before != 600 || after != 0 {
		t.Errorf("%d messages before the cancel and %d after it", before, after)
	}
}

// Callers that share a request give up at different moments, and each has to be told the truth.
func TestOnlyUnknownOutcomeMayHaveStored(t *testing.T) {
	server, queue := start(t)
	errs := make([]error, 600)
	var senders sync.WaitGroup
	for i := range errs {
		senders.Add(1)
		go func(i int) {
			defer senders.Done()
			limit := time.Duration(i) * 50 * time.Microsecond
			if i%2 == 0 {
				limit = time.Hour
			}
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			_, errs[i] = queue.SendJSON(ctx, i)
		}(i)
	}
	senders.Wait()
	stored := make([]atomic.Int32, len(errs))
	server.Drain("jobs", func(_ context.Context, m *holdfast.Message) error {
		var i int
		err := m.JSON(&i)
		stored[i].Add(1)
		return err
	}, holdfast.Concurrency(8), holdfast.Ahead(100))
	for i, err := range errs {
		n := stored[i].Load()
		if n > 1 || err == nil && n == 0 || err != nil && (i%2 == 0 || n == 1 && !errors.Is(err, holdfast.ErrUnknownOutcome)) {
			t.Errorf("message %d was stored %d times, with the error %v", i, n, err)
		}
	}
}

func TestCloseStopsWorkersFirst(t *testing.T) {
	server, queue := start(t)
	_, err := queue.Send(ctx, nil)
	check(t, err)
	client, err := holdfast.New(holdfast.Options{Cluster: server.Address, Timeout: time.Minute})
	check(t, err)
	closed := make(chan error)
	check(t, client.Queue("jobs").Work(ctx, func(ctx context.Context, _ *holdfast.Message) error {
		go func() { closed <- client.Close() }()
		<-ctx.Done()
		if cause := context.Cause(ctx); cause != holdfast.ErrStopped {
			t.Errorf("cancelled by %v", cause)
		}
		return ctx.Err()
	}, holdfast.Grace(0)))
	check(t, <-closed)
	if info := stats(t, queue); info.Ready != 1 || info.Failed != 0 {
		t.Errorf("after the stop: %+v", info)
	}
	if _, err := client.Queue("jobs").Send(ctx, nil); !errors.Is(err, holdfast.ErrClosed) {
		t.Errorf("a send after Close returned %v", err)
	}
}

func TestInvalidOptions(t *testing.T) {
	for _, cluster := range []string{",", "localhost", "127.0.0.1:http", "http://127.0.0.1:7400"} {
		if _, err := holdfast.New(holdfast.Options{Cluster: cluster}); !errors.Is(err, holdfast.ErrInvalidArgument) {
			t.Errorf("%q: %v", cluster, err)
		}
	}
	_, queue := start(t)
	handler := func(context.Context, *holdfast.Message) error { return nil }
	for text, option := range map[string]holdfast.WorkOption{
		"Concurrency is 0": holdfast.Concurrency(0), "Ahead": holdfast.Ahead(10000), "Renewal": holdfast.Renewal(1, 1),
		"GiveUpAfter is -1s": holdfast.GiveUpAfter(-time.Second),
	} {
		err := queue.Work(ctx, handler, option)
		if !errors.Is(err, holdfast.ErrInvalidArgument) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestAWorkerLogsWhyItEnded(t *testing.T) {
	var log bytes.Buffer
	client, err := holdfast.New(holdfast.Options{
		Cluster: holdfasttest.Start(t).Address, Timeout: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	check(t, err)
	defer client.Close()
	_ = client.Queue("mial").Work(ctx, func(context.Context, *holdfast.Message) error { return nil })
	if !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), "QueueNotFound") {
		t.Errorf("the log has %q", &log)
	}
}

func TestErrorsNameTheOptionAndItsUnit(t *testing.T) {
	_, queue := start(t)
	for pattern, option := range map[string]holdfast.SendOption{
		`^TTL is -1000 but must be \d+ to \d+ ms`: holdfast.TTL(-time.Second),
		`^DedupID has 5000 bytes`:                 holdfast.DedupID(strings.Repeat("x", 5000)),
	} {
		var rejection *holdfast.Error
		_, err := queue.Send(ctx, nil, option)
		if !errors.As(err, &rejection) || !regexp.MustCompile(pattern).MatchString(rejection.Message) {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}

func TestErrorsOfFinishCountTheCallersStepsFromZero(t *testing.T) {
	server, queue := start(t)
	_, err := queue.Send(ctx, nil)
	check(t, err)
	received, err := queue.Receive(ctx, holdfast.ReceiveOptions{})
	check(t, err)
	m, good := received[0], queue.TxSend(nil)
	expect := func(err error, element string, item int64) {
		t.Helper()
		var rejection *holdfast.Error
		if !errors.As(err, &rejection) || !strings.HasPrefix(rejection.Element, element) ||
			rejection.Item != nil && *rejection.Item != item {
			t.Errorf("expected %s, got %+v", element, rejection)
		}
	}
	expect(m.Finish(ctx, good, server.Client.Queue("missing").TxSend(nil)), "items[1]", 1)
	expect(m.Finish(ctx, queue.TxSend(nil, holdfast.TTL(-time.Second)), good), "items[0]", 0)
	check(t, m.Reject(ctx, "so that the ack fails"))
	expect(m.Finish(ctx, good, good), "items[2]", 2)
}

func TestDrainBundleRunsAddedPartsAndTheFinalJob(t *testing.T) {
	server, queue := start(t)
	rows, bundle := server.Client.Queue("rows"), queue.Bundle("import")
	check(t, rows.Create(ctx))
	_, err := bundle.Open(ctx, holdfast.BundleOptions{})
	check(t, err)
	_, err = rows.Send(ctx, []byte("folder"), holdfast.PartOf(bundle))
	check(t, err)
	check(t, bundle.Close(ctx, []byte("final")))
	var counts holdfast.BundleCounts
	status := server.DrainBundleStrict(bundle, map[string]holdfast.Handler{
		"jobs": func(_ context.Context, m *holdfast.Message) error {
			counts, _ = m.BundleCounts()
			return nil
		},
		"rows": func(ctx context.Context, m *holdfast.Message) error {
			if string(m.Body) != "folder" {
				return nil
			}
			return m.Finish(ctx, rows.TxSend([]byte("file"), holdfast.PartOf(m.PartOf())))
		},
	})
	if status.State != wire.BundleFinished || counts != (holdfast.BundleCounts{Bundle: "import", Succeeded: 2}) {
		t.Fatalf("the bundle is %v, and its final job got %+v", status.State, counts)
	}
}
