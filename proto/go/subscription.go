package holdfast

import (
	"context"
	"encoding/binary"
	"time"

	"holdfast.example/proto/go/wire"
)

// A worker asks for runs of this length, unless it prefetches more.
const usualRun = 16

// A subscription is one SUBSCRIBE on one connection. The worker's mutex guards its fields.
type subscription struct {
	credit    int // given and not yet used
	begun     bool
	abandoned bool
	uncertain bool // its credit is unknown, so it must end
	ended     chan error
}

// keepSubscribed returns when the worker stops, or with an error if its first subscription is rejected. A
// subscription also reports cancelled jobs, so a worker without room subscribes too, with no credit.
func (w *worker) keepSubscribed() error {
	var pause backoff
	for started := false; w.accepting.Err() == nil; {
		begun, err := w.subscribe()
		if begun {
			started, pause = true, backoff{}
		}
		switch {
		case w.accepting.Err() != nil:
		case err == nil || isLost(err) || leaderIsGone(err):
			if !begun {
				sleep(w.accepting, tick)
			}
		case !started && !isRetriable(err):
			return err
		default:
			w.log.Warn("holdfast: cannot receive messages", "error", err)
			pause.wait(w.accepting, err, 0)
		}
	}
	return nil
}

// subscribe runs one subscription to its end, and reports whether the leader had accepted it.
func (w *worker) subscribe() (begun bool, err error) {
	// All free credit is at least what a lost subscription had left, which a repeated delivery needs. That
	// includes the places of open offers, so the worker waits for those.
	s := &subscription{ended: make(chan error, 1)}
	w.setStream(s)
	defer w.setStream(nil)
	for w.hasOpenOffers() {
		select {
		case <-w.freed:
		case <-w.accepting.Done():
			return false, nil
		}
	}
	w.addCredit(s)
	ctx, cancel := context.WithTimeout(w.accepting, w.client.options.Timeout)
	defer cancel()
	conn, err := w.client.finder.leader(ctx)
	if err != nil {
		if leaderIsGone(err) {
			w.log.Warn("holdfast: cannot receive messages", "error", err)
		}
		return false, err
	}
	id, err := w.startStream(ctx, s, conn)
	if err != nil {
		return false, err
	}
	for {
		select {
		case <-w.freed:
			if n := w.addCredit(s); n == 0 && w.mustEnd(s) {
				w.unsubscribe(s, conn, id)
				return true, nil
			} else if n > 0 && w.accepting.Err() == nil {
				conn.post(&wire.CreditRequest{Subscription: id, Credit: uint32(n)})
			}
		case err := <-s.ended:
			w.streamEnded(conn, err)
			return s.begun, err
		case <-w.accepting.Done():
			w.unsubscribe(s, conn, id)
			return false, nil
		}
	}
}

// startStream sends the SUBSCRIBE, and returns its id.
func (w *worker) startStream(ctx context.Context, s *subscription, conn *conn) (uint64, error) {
	request := &wire.SubscribeRequest{
		Queue: w.queue.name, Credit: uint32(s.credit), Filter: w.filter, Attempt: w.attempt, ReportCancels: true,
		Isolate: w.isolateSuspects, MaxRun: uint32(min(wire.LimitBatch, max(usualRun, 1+w.ahead))),
	}
	if w.lease != 0 {
		request.Lease = &w.lease
	}
	fields, err := encodeRequest(request)
	if err != nil {
		return 0, err
	}
	if err := conn.refreshLevelFor(ctx, wire.OpSubscribe, fields); err != nil {
		w.client.finder.retire(conn)
		return 0, lostError{err}
	}
	id, err := conn.start(wire.OpSubscribe, fields, listener{longPoll: true, receive: func(reply *wire.Reply) bool {
		more, err := w.receive(s, conn, reply)
		if !more {
			s.ended <- err
		}
		return more
	}})
	w.unconfirmed = w.unconfirmed || err == nil
	return id, err
}

// streamEnded learns from the last reply of a subscription.
func (w *worker) streamEnded(conn *conn, err error) {
	if leaderIsGone(err) {
		w.client.finder.retire(conn)
	}
	w.unconfirmed = isLost(err) || leaderIsGone(err) || isRetriable(err)
}

// endLostStream subscribes once more, without credit, which makes the leader release what was on its way to a lost
// subscription. It tries until the deadline, or for as long as the stop waits for jobs.
func (w *worker) endLostStream(deadline time.Time) {
	waitsForJobs := func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return !w.graceIsOver
	}
	for w.unconfirmed && (time.Now().Before(deadline) || waitsForJobs()) && sleep(w.alive, tick) {
		ctx, cancel := context.WithTimeout(w.alive, time.Second)
		conn, err := w.client.finder.leader(ctx)
		if err == nil {
			s := &subscription{ended: make(chan error, 1)}
			if id, err := w.startStream(ctx, s, conn); err == nil {
				w.unsubscribe(s, conn, id)
			}
		}
		cancel()
		if isRejection(err) {
			return
		}
	}
}

// unsubscribe waits for the last reply, so that the messages on their way are released.
func (w *worker) unsubscribe(s *subscription, conn *conn, id uint64) {
	conn.post(&wire.UnsubscribeRequest{Subscription: id})
	timer := time.NewTimer(w.client.options.Timeout)
	defer timer.Stop()
	select {
	case err := <-s.ended:
		w.streamEnded(conn, err)
	case <-timer.C:
		conn.forget(id)
		w.mu.Lock()
		s.abandoned = true
		w.mu.Unlock()
	}
}

func (w *worker) setStream(s *subscription) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stream = s
	w.announce()
}

// mustEnd reports whether the subscription has unknown credit, or could deliver a message beside a suspect.
func (w *worker) mustEnd(s *subscription) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return s.uncertain || w.suspect != nil && s.credit+w.offered > 0
}

// addCredit assigns all free places to the subscription, and returns their number.
func (w *worker) addCredit(s *subscription) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.uncertain || w.isolating() && w.offered > 0 {
		return 0
	}
	free := max(w.room()-s.credit, 0)
	s.credit += free
	return free
}

// room returns how many more messages the worker can take. Followers take none, so that free slots are filled
// from other groups; the second bound limits how many it holds in all. w.mu is held.
func (w *worker) room() int {
	capacity := w.concurrency
	if w.prefetch {
		capacity += w.ahead
	}
	room := min(capacity-len(w.jobs)+w.followers, (usualRun+1)*capacity-len(w.jobs))
	if w.slots != nil {
		room = min(room, w.sharedRoom(capacity))
	}
	switch {
	case w.suspect != nil:
		return 0
	case w.oneAtATime:
		return min(room, 1)
	}
	return room
}

// receive takes one reply of a subscription, on the connection's reading goroutine.
func (w *worker) receive(s *subscription, conn *conn, reply *wire.Reply) (more bool, err error) {
	if reply == nil {
		return false, lostError{conn.failure()}
	}
	var delivery wire.SubscribeReply
	if err := decodeReply(reply, &delivery); err != nil {
		if reply.Status == wire.StatusOK {
			conn.close(err) // the node would go on delivering
		}
		return false, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.abandoned {
		return false, nil
	}
	if !s.begun {
		w.verifyLeases()
	}
	s.begun = true
	s.credit -= len(delivery.Messages)
	if len(delivery.Messages) > 0 {
		binary.BigEndian.PutUint64(w.attempt[8:], binary.BigEndian.Uint64(w.attempt[8:])+1)
	}
	if delivery.More && w.prefetch == delivery.RateLimited {
		w.prefetch = !delivery.RateLimited
		w.announce()
	}
	for rest := delivery.Messages; len(rest) > 0; {
		first := w.hold(&rest[0], conn.clock)
		rest = rest[1:]
		for last := first; len(rest) > 0 && rest[0].Follows; last, rest = last.next, rest[1:] {
			last.next = w.hold(&rest[0], conn.clock)
			w.followers++
		}
		if first.next != nil {
			w.announce()
		}
		w.enqueue(first)
	}
	if len(delivery.Cancelled) > 0 {
		w.revoke(delivery.Cancelled)
	}
	if w.slots != nil {
		w.countPlaces()
	}
	w.dispatch()
	return delivery.More, nil
}
