package holdfast

// A goroutine cannot be killed. A handler that exceeds GiveUpAfter therefore loses its message and its slot,
// and the worker only counts it until it returns.

import (
	"fmt"
	"log/slog"
	"time"

	"holdfast.example/proto/go/wire"
)

// A HandlersAbandonedError ends a worker when as many handlers as its [Concurrency] have ignored their
// cancellation after [GiveUpAfter]. Only the end of the process frees what they hold.
type HandlersAbandonedError struct {
	Queue    string
	Handlers int
}

func (e *HandlersAbandonedError) Error() string {
	return fmt.Sprintf("holdfast: %d handler(s) of the queue %s are still running after give_up_after (GiveUpAfter); "+
		"restart the process", e.Handlers, e.Queue)
}

func (w *worker) timeLimit(j *job) time.Duration {
	if own := w.limits[j.message.Tag].timeLimit; own != 0 {
		return own
	}
	return w.giveUpAfter
}

// giveUp frees the slot of a running handler. Its message fails, unless it waits for the cluster. w.mu is held.
func (w *worker) giveUp(j *job) {
	limit := "give_up_after"
	if w.limits[j.message.Tag].timeLimit != 0 {
		limit = "the time limit of its kind"
	}
	reason := fmt.Sprintf("the handler exceeded %s (%v)", limit, w.timeLimit(j))
	j.running = false
	j.ctx.cancel(ErrGaveUp)
	w.overdue++
	j.abandonment = time.AfterFunc(cancelledHandlerWait, func() { w.abandon(j) })
	ending := outcome{kind: wire.SettleFail, reason: reason}
	if j.ctx.allowance.isWaiting() || !w.client.finder.hasLeader() {
		ending = postponement(excusedDelay)
		w.logAbout(j, slog.LevelWarn, "the job will run again: "+reason+" while it waited for the cluster")
	} else {
		w.logAbout(j, slog.LevelError, reason)
	}

	if j.lost {
		w.end(j, settled{err: ErrLeaseLost})
	} else {
		w.settle(j, ending)
	}
	w.slots.free()
	w.handlers.running--
	w.dispatch()
	w.announce()
}

func (w *worker) abandon(j *job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if j.abandonment == nil { // it has just returned
		return
	}
	j.abandonment = nil
	w.overdue--
	if w.abandoned++; w.abandoned >= w.concurrency && w.accepting.Err() == nil {
		w.failure = &HandlersAbandonedError{w.queue.name, w.abandoned}
		w.stop()
	}
	w.announce()
}

// returnedLate ends the count of a handler that the worker has given up on. w.mu is held.
func (w *worker) returnedLate(j *job) {
	if j.abandonment == nil {
		w.abandoned--
		return
	}
	j.abandonment.Stop()
	j.abandonment = nil
	w.overdue--
	w.announce()
}
