package holdfast

import (
	"context"
	"encoding/binary"
	"time"

	"holdfast.example/proto/go/wire"
)

// A subscription is one SUBSCRIBE on one connection. The worker's mutex guards its fields.
type subscription struct {
	credit    int // given and not yet used
	begun     bool
	abandoned bool
	ended     chan error
}

// keepSubscribed returns when the worker stops, or with an error if its first subscription is rejected.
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
	// All free credit is at least what a lost subscription had left, which a repeated delivery needs.
	s := &subscription{ended: make(chan error, 1)}
	for w.addCredit(s) == 0 {
		select {
		case <-w.freed:
		case <-w.accepting.Done():
			return false, nil
		}
	}
	ctx, cancel := context.WithTimeout(w.accepting, w.client.options.Timeout)
	conn, err := w.client.finder.leader(ctx)
	cancel()
	if err != nil {
		if leaderIsGone(err) {
			w.log.Warn("holdfast: cannot receive messages", "error", err)
		}
		return false, err
	}
	request := &wire.SubscribeRequest{Queue: w.queue.name, Credit: uint32(s.credit), Filter: w.filter, Attempt: w.attempt}
	if w.lease != 0 {
		request.Lease = &w.lease
	}
	fields, err := encodeRequest(request)
	if err != nil {
		return false, err
	}
	id, err := conn.start(wire.OpSubscribe, fields, listener{longPoll: true, receive: func(reply *wire.Reply) bool {
		more, err := w.receive(s, conn, reply)
		if !more {
			s.ended <- err
		}
		return more
	}})
	if err != nil {
		return false, err
	}
	for {
		select {
		case <-w.freed:
			if n := w.addCredit(s); n > 0 && w.accepting.Err() == nil {
				conn.post(&wire.CreditRequest{Subscription: id, Credit: uint32(n)})
			}
		case err := <-s.ended:
			if leaderIsGone(err) {
				w.client.finder.retire(conn)
			}
			return s.begun, err
		case <-w.accepting.Done():
			w.unsubscribe(s, conn, id)
			return false, nil
		}
	}
}

// unsubscribe waits for the last reply, so that the messages on their way are released.
func (w *worker) unsubscribe(s *subscription, conn *conn, id uint64) {
	conn.post(&wire.UnsubscribeRequest{Subscription: id})
	timer := time.NewTimer(w.client.options.Timeout)
	defer timer.Stop()
	select {
	case <-s.ended:
	case <-timer.C:
		conn.forget(id)
		w.mu.Lock()
		s.abandoned = true
		w.mu.Unlock()
	}
}

// addCredit assigns all free places to the subscription, and returns their number.
func (w *worker) addCredit(s *subscription) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	free := max(w.concurrency+w.ahead-len(w.jobs)-s.credit, 0)
	s.credit += free
	return free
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
	s.begun = true
	s.credit -= len(delivery.Messages)
	if len(delivery.Messages) > 0 {
		binary.BigEndian.PutUint64(w.attempt[8:], binary.BigEndian.Uint64(w.attempt[8:])+1)
	}
	var previous *job
	for i := range delivery.Messages {
		j := w.hold(&delivery.Messages[i], conn.clock)
		if previous != nil && j.message.Follows {
			previous.next = j
		} else {
			w.waiting = append(w.waiting, j)
		}
		previous = j
	}
	w.dispatch()
	return delivery.More, nil
}
