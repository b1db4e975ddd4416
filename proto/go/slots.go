package holdfast

// The workers of several queues can share their slots. docs/clients/worker-rules.md, "Several queues", has the rules.

import (
	"context"
	"sync/atomic"
	"time"
)

// A job that gets no slot is released after this time, so that an idle worker can take it.
const shortestSlotWait, longestSlotWait = 200 * time.Millisecond, 10 * time.Second

// sharedSlots limits the handlers of several workers together. A nil pointer sets no limit.
type sharedSlots struct {
	// It has a value for each running handler. Each worker has one goroutine waiting to send, so they take turns.
	taken   chan struct{}
	workers int
	places  atomic.Int64 // the jobs of all workers that do not wait behind another of their run
}

// await reports whether it has taken a slot before the end of ctx.
func (s *sharedSlots) await(ctx context.Context) bool {
	if s == nil {
		return true
	}
	select {
	case s.taken <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *sharedSlots) free() {
	if s != nil {
		<-s.taken
	}
}

// keep reports whether the caller still has its slot. It loses it if another goroutine is waiting.
func (s *sharedSlots) keep() bool {
	if s == nil {
		return true
	}
	s.free()
	select {
	case s.taken <- struct{}{}:
		return true
	default:
		return false
	}
}

// sharing is a worker's state for shared slots. The worker's mutex guards it.
type sharing struct {
	countedPlaces int       // its part of sharedSlots.places
	starvedSince  time.Time // since when jobs have waited for a slot, and none has got one
}

// countPlaces returns the places of all workers. w.mu is held.
func (w *worker) countPlaces() int {
	own := len(w.jobs) - w.followers
	all := w.slots.places.Add(int64(own - w.countedPlaces))
	w.countedPlaces = own
	return int(all)
}

// sharedRoom gives a worker the places that the others leave, and always an equal share, so that none starves.
// w.mu is held.
func (w *worker) sharedRoom(capacity int) int {
	all := w.countPlaces()
	return max(capacity-all, max(capacity/w.slots.workers, 1)-w.countedPlaces)
}

// releaseStarved gives jobs back while the handlers of other queues have the slots, perhaps for hours. Their wait grows
// while the queue gets no slot, because each release costs a command. w.mu is held.
func (w *worker) releaseStarved(now time.Time) {
	if len(w.waiting) > 0 && w.starvedSince.IsZero() {
		w.starvedSince = now
	}
	since := now.Add(-min(max(now.Sub(w.starvedSince)/2, shortestSlotWait), longestSlotWait))
	w.releaseWaiting(func(j *job) bool {
		return j.arrivedAt.Before(since) && w.starvedSince.Before(since)
	})
}
