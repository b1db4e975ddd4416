// Package holdfasttest starts a real Holdfast node for a test.
package holdfasttest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime/debug"
	"testing"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// patience only ends a test that hangs.
const patience = time.Minute

// A Server is an empty single-node cluster. Its methods fail the test instead of returning errors.
type Server struct {
	// Address is the value for Options.Cluster.
	Address string
	// Client is connected to the node, and is closed with it.
	Client *holdfast.Client

	t testing.TB
}

// Start runs the program or command in HOLDFASTD, or holdfastd from the PATH, until the end of the test.
//
// Meanwhile every client without Options.Cluster uses this node, whenever it was created. If several nodes are
// running, as in parallel tests, it may use any of them.
func Start(t testing.TB) *Server {
	t.Helper()
	node, err := StartNode()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Close)
	return connect(t, node.Address)
}

// NewMessage returns the first delivery of a message, to call a handler with. Set further fields as you need them.
// The methods that need a server, such as Finish, return [holdfast.ErrInvalidArgument].
func NewMessage(body []byte) *holdfast.Message {
	m := &holdfast.Message{Queue: "test", Body: body, Deliveries: 1, SentAt: time.Now()}
	_, _ = rand.Read(m.ID[:])
	return m
}

func connect(t testing.TB, address string) *Server {
	t.Helper()
	s := &Server{Address: address, t: t}
	var err error
	s.Client, err = holdfast.New(holdfast.Options{Cluster: s.Address, Timeout: patience})
	s.check(err)
	t.Cleanup(func() { s.Client.Close() })
	return s
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// FireAll makes the scheduled messages of a queue ready, including those that wait for a retry.
func (s *Server) FireAll(queue string) {
	s.t.Helper()
	ctx, ops := context.Background(), s.Client.Ops
	var ids []wire.ID
	for request := (wire.PeekRequest{Queue: queue, State: wire.MessageScheduled}); ; {
		page, err := ops.Peek(ctx, request)
		s.check(err)
		for _, m := range page.Messages {
			ids = append(ids, m.ID)
		}
		if request.Cursor = page.Cursor; len(page.Cursor) == 0 {
			break
		}
	}
	for i := range ids {
		_, err := ops.Modify(ctx, wire.ModifyRequest{Queue: queue, Kind: wire.ModifyFireNow, ID: &ids[i]})
		// The message may have become due by itself.
		if !errors.Is(err, holdfast.ErrInvalidArgument) && !errors.Is(err, holdfast.ErrInFlight) &&
			!errors.Is(err, holdfast.ErrMessageNotFound) {
			s.check(err)
		}
	}
}

// Drain runs a worker until the queue has no ready or leased messages. It ignores the handler's errors.
func (s *Server) Drain(queue string, handler holdfast.Handler, options ...holdfast.WorkOption) {
	s.t.Helper()
	s.check(s.drain(context.Background(), queue, handler, options))
}

// DrainStrict is like [Server.Drain], but fails the test if the handler panics, exits, exceeds its time limit,
// or returns any error but those of Retry, Later and Reject. The error of a handler whose job was cancelled
// does not count.
func (s *Server) DrainStrict(queue string, handler holdfast.Handler, options ...holdfast.WorkOption) {
	s.t.Helper()
	failed, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	drainErr := s.drain(failed, queue, reportFailures(handler, fail), options)
	if err := context.Cause(failed); err != nil {
		s.t.Fatalf("the handler of %s failed: %v", queue, err)
	}
	s.check(drainErr)
}

// DrainBundle drains several queues in turn until all are idle, and returns the bundle's status. It needs a handler
// for each queue that gets parts, and one for the bundle's queue, which gets the final job. It ignores their errors.
func (s *Server) DrainBundle(bundle *holdfast.Bundle, handlers map[string]holdfast.Handler) *wire.BundleInfo {
	s.t.Helper()
	return s.drainBundle(bundle, handlers, s.Drain)
}

// DrainBundleStrict is like [Server.DrainBundle], but fails the test as [Server.DrainStrict] does.
func (s *Server) DrainBundleStrict(bundle *holdfast.Bundle, handlers map[string]holdfast.Handler) *wire.BundleInfo {
	s.t.Helper()
	return s.drainBundle(bundle, handlers, s.DrainStrict)
}

func (s *Server) drainBundle(
	bundle *holdfast.Bundle, handlers map[string]holdfast.Handler,
	drain func(string, holdfast.Handler, ...holdfast.WorkOption),
) *wire.BundleInfo {
	s.t.Helper()
	drains := map[string]func(){}
	for queue, handler := range handlers {
		drains[queue] = func() { drain(queue, handler) }
	}
	s.drainAll(drains)
	status, err := s.Client.Queue(bundle.Queue()).Bundle(bundle.Name()).Status(context.Background())
	s.check(err)
	return status
}

// DrainJobs runs the jobs of all kinds that have a handler, until their queues are idle. It fails the test as
// [Server.DrainStrict] does. Each batch has one job.
func (s *Server) DrainJobs(jobs *holdfast.Jobs) {
	s.t.Helper()
	s.drainJobs(jobs, s.DrainStrict)
}

// DrainFailingJobs is like [Server.DrainJobs], but ignores the errors of the handlers.
func (s *Server) DrainFailingJobs(jobs *holdfast.Jobs) {
	s.t.Helper()
	s.drainJobs(jobs, s.Drain)
}

func (s *Server) drainJobs(jobs *holdfast.Jobs, drain func(string, holdfast.Handler, ...holdfast.WorkOption)) {
	s.t.Helper()
	drains := map[string]func(){}
	for _, queue := range jobs.Queues() {
		handler, option, err := jobs.HandlerOf(context.Background(), queue)
		s.check(err)
		drains[queue] = func() { drain(queue, handler, option) }
	}
	s.drainAll(drains)
}

// drainAll calls the function of each busy queue, until all are idle.
func (s *Server) drainAll(drains map[string]func()) {
	s.t.Helper()
	ctx, stop := context.WithTimeout(context.Background(), patience)
	defer stop()
	for wasBusy := true; wasBusy; {
		wasBusy = false
		for queue, drain := range drains {
			stats, err := s.Client.Queue(queue).Stats(ctx)
			s.check(err)
			if stats.Ready+stats.Leased > 0 {
				wasBusy = true
				drain()
			}
		}
	}
}

func reportFailures(handler holdfast.Handler, report func(error)) holdfast.Handler {
	return func(ctx context.Context, m *holdfast.Message) (err error) {
		reportTimeLimit := func() {
			if cause := context.Cause(ctx); cause == holdfast.ErrGaveUp {
				report(cause)
			}
		}
		defer context.AfterFunc(ctx, reportTimeLimit)() // the handler may never return
		err = errors.New("it exited its goroutine")
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("panic: %v\n\n%s", value, debug.Stack())
			}
			reportTimeLimit()
			if err != nil && context.Cause(ctx) != holdfast.ErrCancelled && !errors.Is(err, holdfast.ErrRetry) &&
				!errors.Is(err, holdfast.ErrLater) && !errors.Is(err, holdfast.ErrReject) {
				report(err)
			}
		}()
		return handler(ctx, m)
	}
}

func (s *Server) drain(ctx context.Context, queue string, handler holdfast.Handler, options []holdfast.WorkOption) error {
	q := s.Client.Queue(queue)
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	drained := make(chan error, 1)
	go func() {
		defer stop()
		for ; ; time.Sleep(2 * time.Millisecond) {
			if stats, err := q.Stats(ctx); err != nil || stats.Ready+stats.Leased == 0 {
				drained <- err
				return
			}
		}
	}()
	if err := q.Work(ctx, handler, options...); err != nil {
		return err
	}
	if err := <-drained; err != nil {
		return fmt.Errorf("the queue %s did not drain: %w", queue, err)
	}
	return nil
}
