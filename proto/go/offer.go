package holdfast

// A settle offers the subscription the credit for the places that it frees, so that the node leases the next messages
// in the same commit. The credit counts only if the response reports it.
//
// That response precedes the messages on the wire, but another goroutine handles it. If the messages are counted first,
// the subscription's credit and the worker's room are both too low by the same amount, so no extra credit is given.

import (
	"bytes"

	"holdfast.example/proto/go/wire"
)

// An offer is the credit in one SETTLE. The zero value offers nothing.
type offer struct {
	stream    *subscription
	prefix    []byte // names the subscription
	credit    int
	granted   int  // what the response has reported
	uncertain bool // no response came, so the node may have added the credit
}

// openOffer returns the offer for the request that settles these jobs. w.mu is held.
func (w *worker) openOffer(jobs []*job) offer {
	s := w.stream
	if s == nil || !s.begun || s.uncertain || w.isolating() || w.accepting.Err() != nil {
		return offer{}
	}
	places := 0
	for _, j := range jobs {
		// A follower takes the place of its job, and an untouched release may need a second request.
		// A full disk can reject a failure for a long time.
		kind := j.outcome.kind
		if j.next == nil && !j.outcome.untouched && (kind == wire.SettleAck || kind == wire.SettleRelease) {
			places++
		}
	}
	credit := min(places, w.room()+places-s.credit)
	if credit <= 0 {
		return offer{}
	}
	w.offered += credit
	return offer{stream: s, prefix: bytes.Clone(w.attempt[:8]), credit: credit}
}

// record notes how the request has ended.
func (o *offer) record(reply *wire.SettleReply, err error) {
	o.granted, o.uncertain = int(reply.Credit), hasStatus(err, wire.StatusUnknownOutcome)
}

// closeOffer counts the credit. w.mu is held, and stays held until the settled jobs have ended.
func (w *worker) closeOffer(o offer) {
	if o.credit == 0 {
		return
	}
	w.offered -= o.credit
	o.stream.credit += o.granted
	if o.uncertain {
		o.stream.uncertain = true
	}
}

func (w *worker) hasOpenOffers() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.offered > 0
}
