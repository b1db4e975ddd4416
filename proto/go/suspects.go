package holdfast

// A message whose last lease expired may have killed its worker. Such a suspect runs alone, so that another
// crash is charged to nothing else. docs/clients/worker-rules.md states the rules.

import (
	"log/slog"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

const (
	// A worker's suspects keep other messages waiting for this long, until it has seen no suspect for allowanceReset.
	isolationAllowance = 10 * time.Second
	allowanceReset     = time.Minute
	// A suspect that could not run returns after this time.
	deferralDelay = 5 * time.Second
	// The deliveries without a failure, including the present one, that make a repeated suspect persistent.
	persistentDeliveries = 3
)

// suspectTurns has the suspects that the workers of one client run: either one that a crash is charged to, or
// excused ones.
type suspectTurns struct {
	mu      sync.Mutex
	charged *job
	excused map[*job]struct{}
}

func (t *suspectTurns) isFree() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.charged == nil && len(t.excused) == 0
}

// charge gives the job the turn, unless another suspect runs.
func (t *suspectTurns) charge(j *job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.charged == nil && len(t.excused) == 0 {
		t.charged = j
	}
	return t.charged == j
}

// excuse lets the job run beside other suspects, unless one of them has the turn.
func (t *suspectTurns) excuse(j *job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.charged != nil && t.charged != j {
		return false
	}
	t.charged, t.excused[j] = nil, struct{}{}
	return true
}

func (t *suspectTurns) leave(j *job) {
	if j.message.Suspect == wire.SuspectNone {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if delete(t.excused, j); t.charged == j {
		t.charged = nil
	}
}

// isPersistent reports whether a suspect has been excused twice. Unless it is charged from now on, a job that kills
// its worker late would never fail.
func (j *job) isPersistent() bool {
	m := j.message
	return m.Suspect >= wire.SuspectRepeated && m.Deliveries >= m.Failures+persistentDeliveries
}

// isolation is a worker's state for suspects. The worker's mutex guards it.
type isolation struct {
	suspect     *job          // it waits to run alone, or does; no other message is taken or started
	changed     chan struct{} // wakes the goroutine that looks after the suspect
	oneAtATime  bool          // the next message may be a suspect too
	spent       time.Duration // of the allowance
	lastSuspect time.Time
}

// isolating reports whether suspects limit the worker's room.
func (i *isolation) isolating() bool { return i.suspect != nil || i.oneAtATime }

// enqueue takes a job whose turn has come, and isolates it if necessary. w.mu is held.
func (w *worker) enqueue(j *job) {
	needsIsolation := j.message.Suspect != wire.SuspectNone && w.needsIsolation(j)
	if w.suspect == nil {
		if w.oneAtATime != needsIsolation {
			w.oneAtATime = needsIsolation
			w.announce()
		}
		if needsIsolation && w.accepting.Err() == nil {
			w.suspect = j
			w.logAbout(j, slog.LevelWarn, "a message runs alone, because its last lease expired; other jobs wait")
			w.releaseFollowers()
			w.announce()
			w.background.Go(func() { w.isolate(j) })
			return
		}
	}
	w.admitOrDefer(j)
}

func (w *worker) needsIsolation(suspect *job) bool {
	if time.Since(w.lastSuspect) > allowanceReset {
		w.spent = 0
	}
	w.lastSuspect = time.Now()
	return w.spent < isolationAllowance || w.takesTurnAnyway(suspect)
}

// takesTurnAnyway reports whether a suspect can have the turn although the allowance is used up.
func (w *worker) takesTurnAnyway(j *job) bool { return j.isPersistent() && w.client.suspects.isFree() }

// admitOrDefer takes a job that is not isolated. A worker that stops or has a suspect releases it. w.mu is held.
func (w *worker) admitOrDefer(j *job) {
	isKept := j.message.Suspect != wire.SuspectNone && w.suspect == nil && w.accepting.Err() == nil
	if isKept && (j.isPersistent() || !w.client.suspects.excuse(j)) {
		deferral := postponement(deferralDelay)
		deferral.untouched = true
		w.settle(j, deferral)
	} else {
		w.waiting = append(w.waiting, j)
	}
}

// releaseFollowers releases the runs behind the suspect and the running jobs. Other runs go back with their
// first message.
func (w *worker) releaseFollowers() {
	for j := range w.jobs {
		if j.next != nil && (j.running || j == w.suspect) {
			w.settle(w.detachNext(j), notStarted)
		}
	}
}

// isolate looks after a suspect for as long as it keeps other messages waiting.
func (w *worker) isolate(j *job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	start := time.Now()
	allowanceEnds := start.Add(isolationAllowance - w.spent)

	hasTurn := w.awaitTurn(j, allowanceEnds)
	if hasTurn {
		w.runAlone(j, allowanceEnds)
	}
	w.spent += time.Since(start)
	w.suspect = nil
	if !hasTurn && j.lost {
		w.end(j, settled{err: ErrLeaseLost})
	} else if !hasTurn {
		w.oneAtATime = false
		w.admitOrDefer(j)
	}
	w.dispatch()
	w.announce()
}

// awaitTurn reports whether the suspect has got the client's turn. w.mu is held, except meanwhile.
func (w *worker) awaitTurn(j *job, allowanceEnds time.Time) bool {
	for !j.lost && w.accepting.Err() == nil {
		usedUp := !time.Now().Before(allowanceEnds)
		if usedUp && !w.takesTurnAnyway(j) {
			return false
		}
		if (w.isQuiet() || usedUp && len(w.jobs) <= w.concurrency) && w.client.suspects.charge(j) {
			return true
		}
		w.awaitChange()
	}
	return false
}

// awaitChange also returns after a tick, because nothing announces the turns of other workers. w.mu is held, except
// meanwhile.
func (w *worker) awaitChange() {
	timer := time.NewTimer(tick)
	defer timer.Stop()
	w.mu.Unlock()
	defer w.mu.Lock()
	select {
	case <-w.changed:
	case <-timer.C:
	}
}

// isQuiet reports whether the worker holds nothing but its suspect, and no more can arrive.
func (w *worker) isQuiet() bool {
	return len(w.jobs) == 1 && (w.stream == nil || w.stream.credit == 0 && !w.stream.uncertain)
}

// runAlone returns when the suspect is settled, or other messages may run beside it. w.mu is held, except meanwhile.
func (w *worker) runAlone(j *job, allowanceEnds time.Time) {
	w.mark(j, wire.IsolationBegin)
	if j.lost {
		w.end(j, settled{err: ErrLeaseLost})
		return
	}
	w.waiting = append(w.waiting, j)
	w.dispatch()
	// A crash that another message caused would make such a suspect a dead letter.
	staysAlone := j.isPersistent() && j.message.LastTry
	for w.holds(j) && w.alive.Err() == nil && (staysAlone || time.Now().Before(allowanceEnds)) {
		w.awaitChange()
	}
	if !w.holds(j) || w.alive.Err() != nil {
		return
	}
	if !j.isPersistent() {
		j.extraLease.Store(int64(min(max(j.lease, isolationAllowance), wire.LimitLeaseMaxMs*time.Millisecond-j.lease)))
		if w.mark(j, wire.IsolationEnd); w.holds(j) {
			w.client.suspects.excuse(j)
		}
	}
	w.oneAtATime = false
}

// mark tells the cluster whether a crash is charged to the suspect. w.mu is held, except meanwhile.
func (w *worker) mark(j *job, isolation wire.Isolation) {
	w.mu.Unlock()
	defer w.mu.Lock()
	w.extend([]*job{j}, isolation)
}

// leaveTurns frees the client's turn from the jobs that a worker has left behind.
func (w *worker) leaveTurns() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for j := range w.jobs {
		w.client.suspects.leave(j)
	}
}
