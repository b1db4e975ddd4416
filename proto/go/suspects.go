package holdfast

// A message whose last lease expired may have killed its worker. Such a suspect runs alone, so that another
// crash is charged to nothing else. docs/clients/README.md states the rules.

import (
	"log/slog"
	"time"

	"holdfast.example/proto/go/wire"
)

const (
	// A worker spends this long on isolating first suspects, until it has seen no suspect for allowanceReset.
	isolationAllowance = 10 * time.Second
	allowanceReset     = time.Minute
	// A suspect waits this long for the handlers of ordinary messages.
	ordinaryHandlerWait = 10 * time.Second
)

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
			w.background.Add(1)
			go w.isolate(j)
			return
		}
	}
	w.waiting = append(w.waiting, j)
}

func (w *worker) needsIsolation(suspect *job) bool {
	if time.Since(w.lastSuspect) > allowanceReset {
		w.spent = 0
	}
	w.lastSuspect = time.Now()
	return suspect.message.Suspect != wire.SuspectFirst || w.spent < isolationAllowance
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

// isolate looks after a suspect until it is settled, or becomes an ordinary message.
func (w *worker) isolate(j *job) {
	defer w.background.Done()
	w.mu.Lock()
	defer w.mu.Unlock()
	start := time.Now()
	var allowanceOver <-chan time.Time
	if j.message.Suspect == wire.SuspectFirst {
		timer := time.NewTimer(isolationAllowance - w.spent)
		defer timer.Stop()
		defer func() { w.spent += time.Since(start) }()
		allowanceOver = timer.C
	}

	if w.awaitTurn(j, allowanceOver) {
		w.runAlone(j, allowanceOver)
		<-w.client.isolationToken
	} else if j.lost {
		w.end(j, settled{err: ErrLeaseLost})
	} else {
		w.waiting = append(w.waiting, j) // a stopping worker releases it
		w.oneAtATime = false
	}
	w.suspect = nil
	w.dispatch()
	w.announce()
}

// awaitTurn reports whether the suspect may run alone now. The worker then has the client's token. w.mu is
// held, except meanwhile.
func (w *worker) awaitTurn(j *job, allowanceOver <-chan time.Time) bool {
	patience := time.NewTimer(ordinaryHandlerWait)
	defer patience.Stop()
	for patient, waiting := true, true; waiting && !j.lost; {
		var token chan struct{}
		if w.isQuiet(patient) {
			token = w.client.isolationToken
		}
		w.mu.Unlock()
		select {
		case token <- struct{}{}:
			w.mu.Lock()
			return true
		case <-w.changed:
		case <-patience.C:
			patient = false
		case <-allowanceOver:
			waiting = false
		case <-w.accepting.Done():
			waiting = false
		}
		w.mu.Lock()
	}
	return false
}

// isQuiet reports whether the worker holds nothing but its suspect, and no more can arrive. Once it is no longer
// patient, handlers of ordinary messages may remain if they leave a slot free.
func (w *worker) isQuiet(patient bool) bool {
	for j := range w.jobs {
		if j != w.suspect && (patient || !j.running || j.message.Suspect != wire.SuspectNone) {
			return false
		}
	}
	return len(w.jobs) <= w.concurrency && (w.stream == nil || w.stream.credit == 0 && !w.stream.uncertain)
}

// runAlone returns when the suspect is settled or no longer isolated. w.mu is held, except meanwhile.
func (w *worker) runAlone(j *job, allowanceOver <-chan time.Time) {
	w.mu.Unlock()
	w.extend([]*job{j}, wire.IsolationBegin)
	w.mu.Lock()
	if j.lost {
		w.end(j, settled{err: ErrLeaseLost})
		return
	}
	w.waiting = append(w.waiting, j)
	w.dispatch()
	for w.holds(j) && w.alive.Err() == nil {
		w.mu.Unlock()
		select {
		case <-w.changed:
		case <-w.alive.Done():
		case <-allowanceOver:
			w.extend([]*job{j}, wire.IsolationEnd)
			w.mu.Lock()
			w.oneAtATime = false
			return
		}
		w.mu.Lock()
	}
}
