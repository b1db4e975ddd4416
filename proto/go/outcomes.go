package holdfast

import (
	"context"
	"slices"
	"time"

	"holdfast.example/proto/go/wire"
)

var notStarted = outcome{kind: wire.SettleRelease, untouched: true}

// A job returns after this time if its handler has met an outage or a lack of room.
const excusedDelay = time.Second

// postponement returns a release that the worker itself has chosen.
func postponement(delay time.Duration) outcome {
	return outcome{kind: wire.SettleRelease, delay: new(max(delay, 0)), backoff: true}
}

// settleRequests returns how many requests with outcomes may be unanswered. A slot is idle until its response, so each
// may have a request of its own, unless prefetched messages keep the slots busy.
func (o workOptions) settleRequests() int {
	if o.ahead >= o.concurrency {
		return flightsPerKey
	}
	return max(flightsPerKey, o.concurrency)
}

// settle queues the outcome of a job. Outcomes that are ready together share a request. w.mu is held.
func (w *worker) settle(j *job, o outcome) {
	if ending := j.message.ending.Load(); ending != nil {
		w.end(j, *ending)
		w.announce()
		return
	}
	if o.kind == wire.SettleFail {
		o.maxFailures = w.limits[j.message.Tag].tries
	}
	j.settling, j.outcome = true, o
	w.unsettled = append(w.unsettled, j)
	w.settlers.grow(w.sendOutcomes)
}

// sendOutcomes runs until no outcome is queued.
func (w *worker) sendOutcomes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settlers.starting = false
	for len(w.unsettled) > 0 {
		key, jobs := w.nextOutcomes()
		if len(w.unsettled) > 0 {
			w.settlers.grow(w.sendOutcomes)
		}
		credit := w.openOffer(jobs)
		w.mu.Unlock()
		results := w.requestSettles(key, jobs, &credit)
		w.mu.Lock()
		w.closeOffer(credit)
		for i, j := range jobs {
			w.settleAnswered(j, &results[i])
		}
		w.announce()
	}
	w.settlers.running--
}

// nextOutcomes takes the oldest outcome, and those that can share its request. w.mu is held.
func (w *worker) nextOutcomes() (key settleKey, jobs []*job) {
	key = w.unsettled[0].outcome.key(w.queue.name)
	jobs = make([]*job, 0, min(len(w.unsettled), wire.LimitBatch))
	rest, bytes := w.unsettled[:0], 0
	for _, j := range w.unsettled {
		more := bytes + settleBytes(j.outcome.entry(j.message))
		if len(jobs) == 0 || fitsBatch(len(jobs)+1, more) && j.outcome.key(w.queue.name) == key {
			jobs, bytes = append(jobs, j), more
		} else {
			rest = append(rest, j)
		}
	}
	clear(w.unsettled[len(rest):])
	w.unsettled = rest
	return key, jobs
}

// requestSettles returns one result for each job.
func (w *worker) requestSettles(key settleKey, jobs []*job, credit *offer) []settled {
	entries := make([]wire.SettleEntry, len(jobs))
	for i, j := range jobs {
		entries[i] = j.outcome.entry(j.message)
	}
	ctx, cancel := context.WithTimeout(w.alive, w.client.options.Timeout)
	defer cancel()
	results, err := w.client.settleWithOffer(ctx, nil, key, entries, credit)
	if err == nil {
		return results
	}
	results = make([]settled, len(jobs))
	for i := range jobs {
		if results[i].err = err; len(jobs) > 1 && blamesOneEntry(err) {
			results[i] = w.requestSettles(key, jobs[i:i+1], &offer{})[0]
		}
	}
	return results
}

// settleAnswered ends a job, or tries again until the cluster responds or the grace period is over. w.mu is held.
func (w *worker) settleAnswered(j *job, result *settled) {
	if result.err == nil {
		j.message.ending.Store(result)
		w.end(j, *result)
		return
	}
	if needsPlainRelease(j.outcome.untouched, result.err) {
		j.outcome.untouched = false
		w.settle(j, j.outcome)
		return
	}
	expected := j.lost || jobWasCancelled(result.err)
	// A lease outlasts an outage of any length. On a full disk it does end, which counts the failure.
	hopeless := w.graceIsOver || hasStatus(result.err, wire.StatusDiskLow) && time.Now().After(j.deadline)
	go func() { // the logger is the program's code, and may block
		if !expected {
			w.log.Warn("holdfast: cannot settle a message", "id", j.message.ID.String(), "error", result.err)
		}
		again := (isRetriable(result.err) || isLost(result.err)) && !hopeless && sleep(w.alive, 5*tick)
		w.mu.Lock()
		defer w.mu.Unlock()
		if again {
			w.settle(j, j.outcome)
		} else {
			w.end(j, *result)
			w.announce()
		}
	}()
}

// end frees the place of a job. Its run goes on only if the cluster has confirmed that the message is gone.
// w.mu is held.
func (w *worker) end(j *job, result settled) {
	delete(w.jobs, j)
	w.client.suspects.leave(j)
	if i := slices.Index(w.pausing, j); i >= 0 { // Nothing more of its group arrives.
		w.pausing = slices.Delete(w.pausing, i, i+1)
		w.releaseWaiting(func(other *job) bool { return other.message.Group == j.message.Group })
	}
	if j.next == nil {
		return
	}
	next := w.detachNext(j)
	if result.err == nil && result.state == wire.MessageDeleted && !result.late {
		w.enqueue(next)
		w.dispatch()
		return
	}
	wentBack := hasStatus(result.err, wire.StatusStaleReceipt) ||
		result.err == nil && (result.state == wire.MessageReady || result.state == wire.MessageScheduled)
	if !wentBack {
		w.settle(next, notStarted) // It keeps its followers, because it may have been cancelled too.
		return
	}
	// The rest of a run goes back with its first message.
	for delete(w.jobs, next); next.next != nil; {
		next = w.detachNext(next)
		delete(w.jobs, next)
	}
}

// detachNext returns the job behind j, which is then no longer a follower. w.mu is held.
func (w *worker) detachNext(j *job) *job {
	next := j.next
	j.next = nil
	w.followers--
	return next
}

// needsPlainRelease reports whether an untouched release has left its message leased. The cluster does not take back a
// delivery that it has repeated after a lost connection.
func needsPlainRelease(untouched bool, err error) bool {
	return untouched && hasStatus(err, wire.StatusStaleReceipt) && asError(err).MessageState == wire.MessageLeased
}
