package holdfast

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"holdfast.example/proto/go/wire"
)

// A new leader keeps expired leases for this long, so a lease that could not be extended is not lost sooner.
const failoverGrace = wire.LimitGraceMs * time.Millisecond

// The time between the renewals that are sent early to report progress.
const progressInterval = time.Second

// A job is a message that a worker holds. The worker's mutex guards the fields below the first group.
type job struct {
	message                  *Message
	lease, interval, minLife time.Duration
	arrivedAt                time.Time // only if the worker shares its slots
	// Added to each renewal of a suspect that has outlasted its isolation. After a crash, the others return first.
	extraLease atomic.Int64

	next     *job            // the next message of its run
	ctx      *handlerContext // nil until the handler starts
	outcome  outcome
	deadline time.Time // the end of the lease, on the local clock
	renewAt  time.Time
	giveUpAt time.Time // zero until the handler starts
	running  bool      // its handler has a slot
	renewing bool
	capped   bool // the lease cannot be extended further
	lost     bool
	settling bool

	unverified     bool      // it may have been cancelled while there was no subscription
	nextProgressAt time.Time // a renewal is not sent early for progress before this

	abandonment *time.Timer // while its handler is overdue
}

// hold starts to look after the lease of a delivered message. w.mu is held.
func (w *worker) hold(record *wire.Message, clock clock) *job {
	left := record.NextVisibleAt.Sub(clock.cluster)
	j := &job{message: w.queue.newMessage(record), lease: w.lease, interval: w.interval, minLife: w.minLife}
	j.message.renewer, j.message.stopping = w.reschedule, w.accepting.Done()
	if tries := w.limits[record.Tag].tries; tries != 0 && uint64(record.Failures)+1 >= uint64(tries) {
		j.message.LastTry = true
	}
	if w.slots != nil {
		j.arrivedAt = time.Now()
		w.checkBy(j.arrivedAt.Add(tick))
	}
	granted := left
	if !record.LeasedSince.IsZero() { // a repeated delivery has less than its whole lease left
		granted = record.NextVisibleAt.Sub(record.LeasedSince)
	}
	if j.lease == 0 {
		j.lease = max(granted, time.Second)
	}
	if j.interval == 0 {
		j.interval, j.minLife = j.lease/3, j.lease/6
	}
	if granted < j.lease { // max_lease_total may leave less than minLife, and no message would ever start
		j.minLife = min(j.minLife, granted/2)
	}
	j.setDeadline(clock.local.Add(left))
	w.jobs[j] = struct{}{}
	w.checkBy(j.renewAt)
	return j
}

func (j *job) setDeadline(deadline time.Time) {
	j.deadline, j.renewAt = deadline, deadline.Add(-j.interval-j.minLife)
}

// lose cancels a job whose lease has ended, with the cause ErrLeaseLost or ErrCancelled. w.mu is held.
func (w *worker) lose(j *job, cause error) {
	if j.running && !j.lost {
		if j.ctx.cancel(cause); cause != ErrCancelled {
			w.logAbout(j, slog.LevelWarn, "the lease of a running handler is lost")
		}
	}
	j.lost = true
	w.announce()
}

// revoke cancels the jobs that a subscription has reported. Other workers may hold some of them. w.mu is held.
func (w *worker) revoke(cancelled []wire.CancelledJob) {
	ids := make(map[ID]bool, len(cancelled))
	for _, each := range cancelled {
		ids[each.ID] = true
	}
	for j := range w.jobs {
		if ids[j.message.ID] {
			w.lose(j, ErrCancelled)
		}
	}
}

// verifyLeases has all leases renewed now, which shows the cancels that no subscription has reported. w.mu is held.
func (w *worker) verifyLeases() {
	for j := range w.jobs {
		j.unverified = true
	}
	notify(w.reschedule)
}

// start reports whether enough of the lease is left to run the handler. w.mu is held.
func (w *worker) start(j *job) bool {
	now := time.Now()
	if j.lost || j.deadline.Sub(now) < j.minLife || w.isPaused(j) {
		return false
	}
	j.giveUpAt, w.starvedSince = now.Add(w.timeLimit(j)), time.Time{}
	w.checkBy(j.giveUpAt)
	return true
}

// checkBy makes the renewer wake no later than t. w.mu is held.
func (w *worker) checkBy(t time.Time) {
	if t.Before(w.nextCheck) {
		w.nextCheck = t
		notify(w.reschedule)
	}
}

// renewLeases extends leases by their receipts. HEARTBEAT would also keep messages that never arrived.
func (w *worker) renewLeases() {
	for w.alive.Err() == nil {
		due, next := w.checkLeases()
		for jobs := range slices.Chunk(due, wire.LimitBatch) {
			w.background.Go(func() { w.extend(jobs, 0) })
		}
		timer := time.NewTimer(time.Until(next))
		select {
		case <-timer.C:
		case <-w.reschedule:
		case <-w.alive.Done():
		}
		timer.Stop()
	}
}

// checkLeases cancels the jobs whose time is up, and returns those to extend and when to look again.
func (w *worker) checkLeases() (due []*job, next time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	next = now.Add(time.Hour)
	reached := func(t time.Time) bool {
		if t.After(now) && t.Before(next) {
			next = t
		}
		return !t.After(now)
	}
	for j := range w.jobs {
		if j.running && j.message.ending.Load() == nil && reached(j.deadline.Add(failoverGrace)) && j.ctx.cause() == nil {
			j.ctx.cancel(ErrLeaseLost) // Another worker may have the job, but the renewals go on.
			w.logAbout(j, slog.LevelWarn, "the lease of a running handler may have ended")
		}
		switch {
		case j.running && reached(j.giveUpAt):
			w.giveUp(j)
		case j.lost || j.settling || j.message.ending.Load() != nil:
		case j.capped && reached(j.deadline):
			w.lose(j, ErrLeaseLost)
		case j.renewing:
		case j.unverified,
			j.message.unsentProgress.Load() != nil && reached(j.nextProgressAt),
			// What is nearly due comes along.
			!j.capped && (j.renewAt.Sub(now) < min(j.interval/4, tick) || reached(j.renewAt)):
			j.renewing, j.unverified = true, false
			due = append(due, j)
		}
	}
	if w.slots != nil && len(w.jobs) > 0 { // Nothing announces what the other workers do.
		w.releaseStarved(now)
		w.announce()
		reached(now.Add(2 * tick))
	}
	w.nextCheck = next
	return due, next
}

// flushProgress sends the last progress of a handler that has ended. w.mu is held, except meanwhile.
func (w *worker) flushProgress(j *job) {
	j.settling = true
	w.mu.Unlock()
	defer w.mu.Lock()
	w.extend([]*job{j}, 0)
}

func (w *worker) extend(jobs []*job, isolation wire.Isolation) {
	entries := make([]wire.SettleEntry, len(jobs))
	progress, sentAt := make([]*string, len(jobs)), time.Now()
	for i, j := range jobs {
		lease := j.lease + time.Duration(j.extraLease.Load())
		entries[i] = wire.SettleEntry{Receipt: j.message.Receipt, Delay: &lease}
		if progress[i] = j.message.unsentProgress.Swap(nil); progress[i] != nil {
			entries[i].Progress = *progress[i]
		}
	}
	ctx, cancel := context.WithTimeout(w.alive, w.client.options.Timeout)
	defer cancel()
	key := settleKey{queue: w.queue.name, kind: wire.SettleExtend, isolation: isolation}
	results, err := w.client.settleAll(ctx, nil, key, entries)
	if err != nil && w.alive.Err() == nil {
		w.log.Warn("holdfast: cannot extend leases", "error", err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	for i, j := range jobs {
		result := settled{err: err}
		if err == nil {
			result = results[i]
		}
		if j.renewing = false; progress[i] != nil {
			j.nextProgressAt = sentAt.Add(progressInterval)
		}
		// The handler's own request may have ended the lease, and its response may still be on its way.
		settlesItself := j.message.ownSettles.Load() > 0
		switch {
		case j.settling || j.message.ending.Load() != nil:
		case result.err == nil:
			if j.capped = result.capped; !j.capped {
				result.deadline = result.deadline.Add(j.lease - *entries[i].Delay) // without the extra lease
			}
			j.setDeadline(result.deadline)
		case hasStatus(result.err, wire.StatusLeaseCapReached):
			j.capped = true
		case jobWasCancelled(result.err):
			w.lose(j, ErrCancelled)
		case !settlesItself && hasStatus(result.err, wire.StatusStaleReceipt, wire.StatusMessageNotFound,
			wire.StatusQueueNotFound, wire.StatusReceiptMalformed):
			w.lose(j, ErrLeaseLost)
		default:
			j.message.unsentProgress.CompareAndSwap(nil, progress[i])
			j.renewAt = time.Now().Add(min(max(j.interval/2, 2*tick), failoverGrace/5))
		}
	}
	notify(w.reschedule)
}
