package holdfast

import (
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

// An admission decides whether a send on one connection can still be confirmed in time. All clients
// follow one rule: see "Overload" in docs/clients/README.md, and docs/decisions.md.
type admission struct {
	mu           sync.Mutex
	open         int           // sends that are written and not answered
	busySince    time.Time     // since when there have been any
	response     time.Duration // of the last confirmed send
	responseOpen int           // open, when that send was written

	rejectFrom, overloadedUntil time.Time
}

// A budget is the time that a send has.
type budget struct{ began, deadline time.Time }

// check returns an error if the send should not be written.
func (a *admission) check(b budget) error {
	const damping, reserve = 16, 250 * time.Millisecond
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	waited, busy := now.Sub(b.began), time.Duration(0)
	if a.open > 0 {
		busy = now.Sub(a.busySince)
	}
	growth := min(max(float64(a.open+1+damping)/float64(a.responseOpen+damping), 0.5), 2)
	needed := time.Duration(1.5*float64(min(a.response, max(waited, busy)))*growth) + min(waited/20, reserve)
	if a.response == 0 || needed <= b.deadline.Sub(now) {
		return nil
	}
	if now.After(a.overloadedUntil) {
		a.rejectFrom = now.Add(b.deadline.Sub(b.began) / 20)
	}
	a.overloadedUntil = now.Add(b.deadline.Sub(b.began))
	if now.Before(a.rejectFrom) {
		return nil
	}
	err := errorf(wire.StatusRateLimited, "the cluster is too slow to confirm this send in time, so it was not sent")
	err.RetryAfter = needed
	return err
}

// enter counts a send that is being written. Its result is for leave.
func (a *admission) enter(now time.Time) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open++; a.open == 1 {
		a.busySince = now
	}
	return a.open
}

func (a *admission) leave(open int, sentAt time.Time, confirmed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.open--; confirmed || time.Since(sentAt) > a.response {
		a.response, a.responseOpen = time.Since(sentAt), open
	}
}
