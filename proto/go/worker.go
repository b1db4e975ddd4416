package holdfast

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

// A stopping worker waits this long for the handlers that it has cancelled.
const cancelledHandlerWait = 5 * time.Second

// A worker holds up to concurrency+ahead messages. One goroutine keeps its subscription, one renews its
// leases, and each run of messages has one that handles and settles them.
type worker struct {
	workOptions
	queue   *Queue
	client  *Client
	handler Handler
	log     *slog.Logger

	accepting context.Context // ends when the worker begins to stop
	handling  context.Context // the parent of the handlers' contexts
	alive     context.Context // ends when Work returns

	slots      chan struct{} // one element for each running handler
	freed      chan struct{} // a job has ended
	reschedule chan struct{} // the renewer has to look at the jobs

	mu        sync.Mutex
	jobs      map[*job]struct{}
	nextCheck time.Time // when the renewer wakes by itself
	attempt   []byte    // of the first delivery that has not arrived
}

// Work calls handler for each message until ctx ends or the client is closed. It renews the leases of the
// messages that it holds, and follows the leader through failovers.
//
// To stop, it releases the messages that were not started, lets the handlers finish within [Grace], then
// cancels them, and returns nil. The end of ctx does not itself cancel a handler.
//
// Work returns an error only if it cannot start, for example because the queue does not exist or the login
// is rejected. Later errors are logged and retried, and so is an unreachable cluster.
func (q *Queue) Work(ctx context.Context, handler Handler, options ...WorkOption) error {
	settings, err := newWorkOptions(options)
	if err != nil {
		return err
	}
	c := q.client
	c.mu.Lock()
	if c.closing.Err() != nil {
		c.mu.Unlock()
		return errClientClosed()
	}
	c.workers.Add(1)
	c.mu.Unlock()
	defer c.workers.Done()

	accepting, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(c.closing, stop)()
	alive, end := context.WithCancel(context.WithoutCancel(ctx))
	handling, cancelHandlers := context.WithCancelCause(alive)
	w := &worker{
		workOptions: settings, queue: q, client: c, handler: handler, log: c.options.Logger.With("queue", q.name),
		accepting: accepting, handling: handling, alive: alive,
		slots: make(chan struct{}, settings.concurrency), freed: make(chan struct{}, 1), reschedule: make(chan struct{}, 1),
		jobs: map[*job]struct{}{}, attempt: randomID(),
	}
	var renewals sync.WaitGroup
	renewals.Add(1)
	go w.renewLeases(&renewals)
	defer renewals.Wait()
	defer end()

	graceEnds := make(chan time.Time, 1)
	defer context.AfterFunc(accepting, func() { graceEnds <- time.Now().Add(w.grace) })()
	err = w.keepSubscribed()
	stop()
	w.awaitJobs(time.Until(<-graceEnds), false)
	cancelHandlers(ErrStopped)
	w.awaitJobs(cancelledHandlerWait, false)
	w.awaitJobs(c.options.Timeout, true)
	return err
}

// awaitJobs waits until no job is left, or only until none is being settled.
func (w *worker) awaitJobs(limit time.Duration, onlySettling bool) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		busy := false
		w.mu.Lock()
		for j := range w.jobs {
			if busy = j.settling || !onlySettling; busy {
				break
			}
		}
		w.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-w.freed:
		case <-timer.C:
			return
		}
	}
}

// process handles the messages of a run, each after the cluster has confirmed that the previous one is gone.
func (w *worker) process(run []*job) {
	for len(run) > 0 {
		result := w.settle(run[0], w.handle(run[0]))
		w.forget(run[0])
		run = run[1:]
		if result.err == nil && result.state == wire.MessageDeleted && !result.late {
			continue
		}
		// The rest of the run goes back with its first message.
		returned := hasStatus(result.err, wire.StatusStaleReceipt) ||
			result.err == nil && (result.state == wire.MessageReady || result.state == wire.MessageScheduled)
		if len(run) > 0 && !returned {
			w.settle(run[0], notStarted)
		}
		w.forget(run...)
		return
	}
}

var notStarted = outcome{kind: wire.SettleRelease, untouched: true}

// handle waits for a free slot and runs the handler, unless the worker stops or the lease runs short first.
func (w *worker) handle(j *job) outcome {
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
	case <-w.accepting.Done():
	case <-j.ctx.Done():
	}
	if w.accepting.Err() != nil || j.ctx.Err() != nil || !w.start(j) {
		return notStarted
	}
	err := w.invoke(j)
	// A cancelled handler may have returned before its work was done, so its result does not count.
	if cause := context.Cause(j.ctx); cause != nil {
		w.log.Warn("holdfast: the handler was cancelled", "id", j.message.ID.String(), "cause", cause, "error", err)
		if cause == ErrGaveUp {
			return outcome{kind: wire.SettleFail, reason: cause.Error()}
		}
		return outcome{kind: wire.SettleRelease}
	}
	o, chosen := outcomeOf(err)
	if !chosen {
		w.log.Warn("holdfast: the handler failed", "id", j.message.ID.String(), "error", err)
	}
	return o
}

// invoke gives the handler its own goroutine, so that runtime.Goexit cannot end the run.
func (w *worker) invoke(j *job) error {
	result := make(chan error, 1)
	go func() {
		err := errors.New("the handler exited its goroutine")
		defer func() {
			if value := recover(); value != nil {
				stack := string(debug.Stack())
				err = fmt.Errorf("panic: %v\n\n%s", value, stack)
				w.log.Error("holdfast: the handler panicked", "panic", value, "stack", stack)
			}
			result <- err
		}()
		if hook := w.client.options.Hooks.Handle; hook != nil {
			err = hook(j.ctx, j.message, w.handler)
		} else {
			err = w.handler(j.ctx, j.message)
		}
	}()
	return <-result
}

// settle tries until the cluster responds. A stopping worker tries for one timeout only.
func (w *worker) settle(j *job, o outcome) settled {
	if ending := j.message.ending.Load(); ending != nil {
		return *ending
	}
	w.mu.Lock()
	j.settling = true
	w.mu.Unlock()
	for {
		result := j.message.settle(w.alive, o)
		if result.err != nil && j.ctx.Err() == nil {
			w.log.Warn("holdfast: cannot settle a message", "id", j.message.ID.String(), "error", result.err)
		}
		if !(isRetriable(result.err) || isLost(result.err)) || !sleep(w.accepting, 5*tick) {
			return result
		}
	}
}

// forget ends jobs, which returns their credit.
func (w *worker) forget(jobs ...*job) {
	w.mu.Lock()
	for _, j := range jobs {
		delete(w.jobs, j)
		j.cancel(nil)
	}
	w.mu.Unlock()
	notify(w.freed)
}
