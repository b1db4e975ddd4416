package holdfast

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"holdfast.example/proto/go/wire"
)

// While this many requests with one key are outstanding, further entries collect for the next one.
const flightsPerKey = 4

const (
	// The time slice of Go's scheduler. A yield that takes this long has waited for goroutines that compute.
	slowYield = 10 * time.Millisecond
	// After a slow yield, the senders do not yield for this many times as long as it took.
	yieldPauseFactor = 20
)

// A gatherer lets concurrent callers with the same key share a request. It waits for no caller that
// is not ready to run.
type gatherer[K comparable, E, R any] struct {
	client *Client
	// request returns one result for each entry, or an error for all.
	request func(ctx context.Context, g *gate, key K, entries []E) ([]R, error)
	// callers counts the goroutines in do, including those that have their result but have not run yet.
	callers atomic.Int32
	// yieldsAfter is the end of the pause after the last slow yield, or nil.
	yieldsAfter atomic.Pointer[time.Time]

	mu    sync.Mutex
	lanes map[K]*lane[E, R]
}

type lane[E, R any] struct {
	waiting []*flight[E, R]
	senders int
}

// A flight is a shared request.
type flight[E, R any] struct {
	entries []E
	bytes   int
	callers atomic.Int32
	gate    gate
	ctx     context.Context
	cancel  context.CancelFunc

	done    chan struct{}
	results []R
	err     error
}

// A gate decides the race between writing a shared request and a caller that gives up. A nil gate is
// always open.
type gate struct {
	state  atomic.Int32
	budget budget // from the first caller's start to the latest deadline
}

const (
	gateOpen    = iota // the request has had no effect
	gateEntered        // it may have
	gateShut           // it has had none, and will not be written again
)

func (g *gate) enter() bool {
	return g == nil || g.state.CompareAndSwap(gateOpen, gateEntered) || g.state.Load() == gateEntered
}

func (g *gate) leave() {
	if g != nil {
		g.state.CompareAndSwap(gateEntered, gateOpen)
	}
}

func (g *gate) shut() bool { return g.state.CompareAndSwap(gateOpen, gateShut) || g.isShut() }

func (g *gate) isShut() bool { return g.state.Load() == gateShut }

// do returns the result for one entry of about the given size. The entry may be read after do returns.
func (g *gatherer[K, E, R]) do(ctx context.Context, key K, entry E, bytes int) (result R, err error) {
	g.callers.Add(1)
	defer g.callers.Add(-1)
	deadline, _ := ctx.Deadline()
	for ctx.Err() == nil {
		f, index := g.join(key, entry, bytes, deadline)
		select {
		case <-f.done:
		case <-ctx.Done():
			if f.gate.shut() {
				f.cancel()
				continue
			}
			if f.callers.Add(-1) == 0 {
				f.cancel()
			}
			return result, unknownOutcome(ctx.Err())
		}
		switch {
		case f.err == nil:
			return f.results[index], nil
		case f.gate.isShut():
			// Another caller withdrew the request before it had any effect.
		case len(f.entries) > 1 && blamesOneEntry(f.err):
			results, err := g.request(ctx, nil, key, []E{entry})
			if err != nil {
				return result, err
			}
			return results[0], nil
		default:
			return result, f.err
		}
	}
	return result, g.client.finder.explain(ctx)
}

// blamesOneEntry reports whether a whole request may have been rejected for a fault in one entry.
func blamesOneEntry(err error) bool {
	var rejection *Error
	return hasStatus(err, wire.StatusInvalidArgument, wire.StatusTooLarge, wire.StatusUnsupported) ||
		errors.As(err, &rejection) && rejection.Element == "bundle_queue"
}

func (g *gatherer[K, E, R]) join(key K, entry E, bytes int, deadline time.Time) (f *flight[E, R], index int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	l := g.lanes[key]
	if l == nil {
		if g.lanes == nil {
			g.lanes = map[K]*lane[E, R]{}
		}
		l = &lane[E, R]{}
		g.lanes[key] = l
	}
	if n := len(l.waiting); n > 0 {
		f = l.waiting[n-1]
	}
	if f == nil || !fitsBatch(len(f.entries)+1, f.bytes+bytes) || f.gate.isShut() {
		f = &flight[E, R]{done: make(chan struct{})}
		f.gate.budget.began = time.Now()
		f.ctx, f.cancel = context.WithCancel(context.Background())
		l.waiting = append(l.waiting, f)
		if l.senders < flightsPerKey {
			l.senders++
			go g.send(key, l)
		}
	}
	if deadline.After(f.gate.budget.deadline) {
		f.gate.budget.deadline = deadline
	}
	f.entries = append(f.entries, entry)
	f.bytes += bytes
	f.callers.Add(1)
	return f, len(f.entries) - 1
}

func fitsBatch(entries, bytes int) bool {
	return entries <= wire.LimitBatch && bytes <= wire.LimitBatchBytes
}

func (g *gatherer[K, E, R]) send(key K, l *lane[E, R]) {
	for f := g.next(key, l); f != nil; f = g.next(key, l) {
		f.results, f.err = g.request(f.ctx, &f.gate, key, f.entries)
		f.cancel()
		close(f.done)
	}
}

// yieldToCallers lets the callers that one response has woken run, because they often call again at once. If the
// first of them took a request for itself, the others would wait for a second commit. But while the program keeps all
// processors busy, a yield waits for whole time slices, and costs more than that commit.
func (g *gatherer[K, E, R]) yieldToCallers() {
	if g.callers.Load() <= 1 {
		return
	}
	began := time.Now()
	if after := g.yieldsAfter.Load(); after != nil && began.Before(*after) {
		return
	}
	runtime.Gosched()
	if took := time.Since(began); took >= slowYield {
		after := began.Add(yieldPauseFactor * took)
		g.yieldsAfter.Store(&after)
	}
}

func (g *gatherer[K, E, R]) next(key K, l *lane[E, R]) *flight[E, R] {
	g.yieldToCallers()
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(l.waiting) == 0 {
		if l.senders--; l.senders == 0 {
			delete(g.lanes, key)
		}
		return nil
	}
	f := l.waiting[0]
	l.waiting[0], l.waiting = nil, l.waiting[1:]
	return f
}
