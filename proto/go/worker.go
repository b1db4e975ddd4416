package holdfast

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

// A worker waits this long for a handler that it has cancelled.
const cancelledHandlerWait = 5 * time.Second

var errGoexit = errors.New("the handler exited its goroutine")

// A pool starts its goroutines one at a time, and each starts the next if work is left. Short jobs
// therefore share a few goroutines, while jobs that block get one each.
type pool struct {
	limit, running int
	starting       bool // the new goroutine resets it
}

func (p *pool) grow(run func()) {
	if !p.starting && p.running < p.limit {
		p.starting = true
		p.running++
		go run()
	}
}

// A worker holds up to concurrency+ahead messages, and the runs behind them. One goroutine keeps its
// subscription, one renews its leases, one pool runs the handlers, and another sends their outcomes.
type worker struct {
	workOptions
	queue   *Queue
	client  *Client
	handler Handler
	log     *slog.Logger

	accepting  context.Context // ends when the worker begins to stop
	stop       context.CancelFunc
	values     context.Context // the parent of the handlers' contexts, which never ends
	alive      context.Context // ends when Work returns
	background sync.WaitGroup  // the goroutines that end with alive

	freed      chan struct{} // the room for messages may have changed
	reschedule chan struct{} // the renewer has to look at the jobs

	// The leader has not confirmed the end of the last subscription, so a delivery may be lost. Only the goroutine that
	// subscribes uses it.
	unconfirmed bool

	mu          sync.Mutex
	jobs        map[*job]struct{}
	followers   int    // jobs that wait behind another of their run
	waiting     []*job // for a handler
	unsettled   []*job // with an outcome that was not sent
	handlers    pool
	settlers    pool
	nextCheck   time.Time     // when the renewer wakes by itself
	stream      *subscription // nil between subscriptions
	attempt     []byte        // of the first delivery that has not arrived
	offered     int           // credit in settles that have no response yet
	prefetch    bool          // the leader has said that the queue has no rate limit
	overdue     int           // handlers that are past their time limit, but not yet abandoned
	abandoned   int
	failure     error // why the worker has stopped itself
	graceIsOver bool
	pausing     []*job // they pause their groups, and the cluster has not confirmed that yet
	isolation
	sharing
}

// Work calls handler for each message until ctx ends or the client is closed. It renews the leases of the
// messages that it holds, and follows the leader through failovers.
//
// To stop, it releases the messages that were not started, lets the handlers finish within [Grace], then
// cancels them, and returns nil. The end of ctx does not itself cancel a handler.
//
// Work returns an error if it cannot start, for example because the queue does not exist or the login is
// rejected, and a [HandlersAbandonedError] if too many handlers hang. It also logs that error. Other errors
// are logged and retried, and so is an unreachable cluster.
func (q *Queue) Work(ctx context.Context, handler Handler, options ...WorkOption) (err error) {
	log := q.client.options.Logger.With("queue", q.name)
	defer func() {
		if err != nil { // a program that calls Work in a goroutine may never look at its result
			log.Error("holdfast: the worker has ended", "error", err)
		}
	}()
	settings, err := newWorkOptions(options)
	if err != nil {
		return err
	}
	if handler == nil {
		return errorf(wire.StatusInvalidArgument, "the handler is nil")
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
	values := context.WithoutCancel(ctx)
	alive, end := context.WithCancel(values)
	w := &worker{
		workOptions: settings, queue: q, client: c, handler: handler, log: log,
		accepting: accepting, stop: stop, values: values, alive: alive,
		handlers: pool{limit: settings.concurrency}, settlers: pool{limit: settings.settleRequests()},
		freed: make(chan struct{}, 1), reschedule: make(chan struct{}, 1),
		jobs: map[*job]struct{}{}, attempt: randomID(), isolation: isolation{changed: make(chan struct{}, 1)},
	}
	w.background.Go(w.renewLeases)
	defer w.leaveTurns()
	defer w.background.Wait()
	defer end()
	return w.run()
}

func (w *worker) run() error {
	stopped := make(chan time.Time, 1)
	defer context.AfterFunc(w.accepting, func() {
		stopped <- time.Now()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.dispatch()
	})()
	err := w.keepSubscribed()
	w.stop()
	stoppedAt, streamEnded := <-stopped, make(chan struct{})
	go func() {
		defer close(streamEnded)
		w.endLostStream(stoppedAt.Add(w.client.options.Timeout))
	}()
	w.awaitJobs(time.Until(stoppedAt.Add(w.grace)), false)
	w.cancelHandlers()
	w.awaitJobs(cancelledHandlerWait, false)
	w.leaveHandlers()
	<-streamEnded
	w.awaitJobs(w.client.options.Timeout, true)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		err = w.failure
	}
	return err
}

// announce wakes the goroutines that wait for jobs to end or for room. w.mu is held.
func (w *worker) announce() {
	notify(w.freed)
	if w.suspect != nil {
		notify(w.changed)
	}
}

// logAbout logs while w.mu is held. The logger is the program's code, and may block.
func (w *worker) logAbout(j *job, level slog.Level, text string) {
	w.background.Go(func() {
		w.log.Log(w.values, level, "holdfast: "+text, "id", j.message.ID.String())
	})
}

func (w *worker) holds(j *job) bool {
	_, held := w.jobs[j]
	return held
}

// awaitJobs waits until only abandoned handlers are left, or only until no job is being settled.
func (w *worker) awaitJobs(limit time.Duration, onlySettling bool) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		w.mu.Lock()
		busy := !onlySettling && w.overdue > 0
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

// cancelHandlers ends the grace period.
func (w *worker) cancelHandlers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.graceIsOver = true
	for j := range w.jobs {
		if j.running {
			j.ctx.cancel(ErrStopped)
		}
	}
}

// leaveHandlers releases the jobs whose handlers ignore the stop. They return no earlier than their leases would end.
func (w *worker) leaveHandlers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for j := range w.jobs {
		if j.running {
			w.logAbout(j, slog.LevelWarn, "the handler is still running; its job returns when its lease ends")
			j.running = false
			w.abandoned++
			w.settle(j, postponement(time.Until(j.deadline)))
		}
	}
}

// dispatch sees to it that the waiting jobs are handled, or released if the worker stops or has a suspect.
// w.mu is held.
func (w *worker) dispatch() {
	for len(w.waiting) > 0 && (w.accepting.Err() != nil || w.suspect != nil && w.suspect != w.waiting[0]) {
		w.settle(w.nextWaiting(), notStarted)
	}
	if len(w.waiting) > 0 {
		w.handlers.grow(w.serve)
	}
}

// releaseWaiting gives back some of the jobs that wait for a handler. w.mu is held.
func (w *worker) releaseWaiting(isChosen func(*job) bool) {
	for i := slices.IndexFunc(w.waiting, isChosen); i >= 0; i = slices.IndexFunc(w.waiting, isChosen) {
		j := w.waiting[i]
		w.waiting = slices.Delete(w.waiting, i, i+1)
		w.settle(j, notStarted)
	}
}

// isPaused reports whether a job of this worker is pausing the group of j. w.mu is held.
func (w *worker) isPaused(j *job) bool {
	return slices.ContainsFunc(w.pausing, func(other *job) bool { return other.message.Group == j.message.Group })
}

func (w *worker) nextWaiting() *job {
	j := w.waiting[0]
	w.waiting[0], w.waiting = nil, w.waiting[1:]
	return j
}

// serve handles one job after the other, until none is waiting or a handler has lost the slot.
func (w *worker) serve() {
	hasSharedSlot := w.slots.await(w.accepting)
	w.mu.Lock()
	defer w.mu.Unlock()
	hasSlot := true
	defer func() { // also if a handler calls runtime.Goexit
		if hasSlot {
			if hasSharedSlot {
				w.slots.free()
			}
			w.handlers.running--
			w.dispatch()
		}
	}()
	w.handlers.starting = false
	for hasSlot && hasSharedSlot && len(w.waiting) > 0 && w.accepting.Err() == nil {
		j := w.nextWaiting()
		w.dispatch()
		if w.start(j) {
			w.handle(j, &hasSlot)
			hasSharedSlot = hasSlot && w.slots.keep()
		} else {
			w.settle(j, notStarted)
		}
	}
}

// handle runs the handler, and queues its outcome however it ends. w.mu is held, except meanwhile.
func (w *worker) handle(j *job, hasSlot *bool) {
	ctx := newHandlerContext(w.values, w.queue.name)
	ctx.message = j.message
	j.ctx, j.running = ctx, true
	w.mu.Unlock()
	err := errGoexit
	defer func() {
		if value := recover(); value != nil {
			stack := string(debug.Stack())
			err = fmt.Errorf("panic: %s\n\n%s", describePanic(value), stack)
			if ctx.cause() != nil { // otherwise judge logs it
				w.log.Error("holdfast: the handler panicked", "panic", describePanic(value), "stack", stack)
			}
		}
		o := w.judge(j, err, ctx.cause())
		// Unless it is acked, the message stays in the queue, so its status shows how far it got.
		flush := o.kind != wire.SettleAck && ctx.cause() == nil && j.message.unsentProgress.Load() != nil
		ctx.cancel(nil)
		w.mu.Lock()
		if *hasSlot = j.running; j.running {
			j.running = false // The time limit no longer applies, however long the flush takes.
			if o.pauseGroup && j.message.Group != "" {
				w.pausing = append(w.pausing, j)
			}
			if flush {
				w.flushProgress(j)
			}
			w.settle(j, o)
		} else {
			w.returnedLate(j)
		}
	}()
	if hook := w.client.options.Hooks.Handle; hook != nil {
		err = hook(ctx, j.message, w.handler)
	} else {
		err = w.handler(ctx, j.message)
	}
}

// judge ignores the result of a cancelled handler, which may have returned before its work was done. But only the
// cluster knows whether a lease is lost, so the success of a handler that has not noticed is offered.
func (w *worker) judge(j *job, err, cancellation error) outcome {
	o, unexpected := outcomeOf(err)
	if unexpected != nil {
		err = unexpected
	}
	if cancellation != nil && (cancellation != ErrLeaseLost || err != nil || j.ctx.wasFoundCancelled()) {
		if cancellation != ErrCancelled {
			w.log.Warn("holdfast: the handler was cancelled", "id", j.message.ID.String(), "cause", cancellation, "error", err)
		}
		return outcome{kind: wire.SettleRelease}
	}
	if unexpected != nil && o.kind == wire.SettleRelease {
		w.log.Warn("holdfast: the job waits for the cluster, and will run again", "id", j.message.ID.String(), "error", err)
	} else if unexpected != nil {
		w.log.Warn("holdfast: the handler failed", "id", j.message.ID.String(), "error", err)
	}
	return o
}
