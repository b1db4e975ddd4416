package holdfast

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"holdfast.example/proto/go/wire"
)

// A call is one request with its retries.
type call struct {
	request wire.Request
	reply   wire.Record
	// impatient returns a temporary rejection instead of backing off, if nothing can have happened.
	impatient bool
	// gate is set if several callers share the request.
	gate *gate
	// budget is set for a send.
	budget *budget

	doubt       bool // an attempt may have taken effect without its reply arriving
	sentAt      time.Time
	clusterTime time.Time
}

// ask runs a request and returns its reply.
func ask[T any, P interface {
	*T
	wire.Record
}](ctx context.Context, c *Client, request wire.Request) (*T, error) {
	reply := new(T)
	if err := c.do(ctx, request, P(reply)); err != nil {
		return nil, err
	}
	return reply, nil
}

// do runs a request within the client's timeout, to which a long poll adds its wait.
func (c *Client) do(ctx context.Context, request wire.Request, reply wire.Record) error {
	timeout := c.options.Timeout
	if wait := waitOf(request); wait != nil {
		timeout += max(*wait, 0)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errClientTimeout)
	defer cancel()
	nameCancel(request)
	return c.run(ctx, &call{request: request, reply: reply})
}

// nameCancel gives a cancel an attempt id, unless it has one.
func nameCancel(request wire.Request) {
	name := func(kind wire.ModifyKind, attempt *[]byte) {
		if kind == wire.ModifyCancel && *attempt == nil {
			*attempt = randomID()
			binary.BigEndian.PutUint64(*attempt, uint64(time.Now().UnixMilli())) // nodes store them in order
		}
	}
	switch r := request.(type) {
	case *wire.ModifyRequest:
		name(r.Kind, &r.Attempt)
	case *wire.TopicModifyRequest:
		name(r.Kind, &r.Attempt)
	}
}

// run repeats a call until it has a result or the context ends.
func (c *Client) run(ctx context.Context, call *call) error {
	var pause backoff
	var lastRejection error
	for attempts := 0; ; attempts++ {
		fields, err := encodeRequest(call.request)
		if err != nil {
			return err
		}
		started := time.Now()
		conn, err := c.finder.leader(ctx)
		if err == nil && call.budget != nil && !call.doubt && ctx.Err() == nil {
			err = conn.sends.check(*call.budget)
		}
		if err == nil && (ctx.Err() != nil || !call.gate.enter()) {
			<-ctx.Done() // a gate is shut together with its context
			err = c.finder.explain(ctx)
		}
		if err != nil {
			if lastRejection != nil && errors.Is(err, context.DeadlineExceeded) {
				err = lastRejection
			}
			return call.fail(err)
		}

		reply, written, err := call.roundTrip(ctx, conn, fields)
		if err == nil {
			call.clusterTime = reply.ClusterTime
			if err = decodeReply(reply, call.reply); err == nil {
				return nil
			}
		}
		unanswered := reply == nil || reply.Status == wire.StatusUnknownOutcome
		if unanswered && written || reply != nil && reply.Status == wire.StatusOK {
			call.doubt = !call.request.ReadOnly()
		} else if !unanswered && asError(err).AttemptWindow > c.options.Timeout {
			call.doubt = false
		} else if !unanswered && call.doubt {
			if isAlreadyDone(call.request, err) {
				return nil
			}
			call.doubt = !disprovesEarlierAttempts(call.request, err)
		}
		if !call.doubt {
			call.gate.leave()
		}

		switch {
		case reply == nil && ctx.Err() != nil && !call.doubt:
			return c.finder.explain(ctx)
		case reply == nil && ctx.Err() != nil:
			return call.fail(ctx.Err())
		case unanswered && written && !call.request.Repeatable():
			return call.fail(err)
		case isLost(err) || leaderIsGone(err):
			if !isLost(err) {
				c.finder.retire(conn)
			}
			if attempts > 0 {
				sleep(ctx, tick)
			}
		case isRetriable(err) && (call.doubt || !call.impatient):
			if lastRejection = err; !pause.wait(ctx, err, c.options.Timeout) {
				return call.fail(err)
			}
		default:
			return call.fail(err)
		}
		shortenWait(call.request, time.Since(started))
	}
}

func (call *call) roundTrip(ctx context.Context, conn *conn, fields []byte) (reply *wire.Reply, written bool, err error) {
	call.sentAt = time.Now()
	if call.budget != nil {
		open := conn.sends.enter(call.sentAt)
		defer func() { conn.sends.leave(open, call.sentAt, reply != nil && reply.Status == wire.StatusOK) }()
	}
	return conn.roundTrip(ctx, call.request.Op(), fields)
}

// waitOf returns the wait of a long poll, or nil.
func waitOf(request wire.Request) *time.Duration {
	switch r := request.(type) {
	case *wire.ReceiveRequest:
		return r.Wait
	case *wire.TopicCheckRequest:
		return &r.Wait
	case *wire.JobWaitRequest:
		if r.Wait == nil {
			return new(defaultJobWait)
		}
		return r.Wait
	}
	return nil
}

func shortenWait(request wire.Request, elapsed time.Duration) {
	switch r := request.(type) {
	case *wire.ReceiveRequest:
		if r.Wait != nil {
			r.Wait = new(max(*r.Wait-elapsed, 0)) // the old value belongs to the caller
		}
	case *wire.TopicCheckRequest:
		r.Wait = max(r.Wait-elapsed, 0)
	case *wire.JobWaitRequest:
		r.Wait = new(max(*waitOf(r)-elapsed, 0))
	}
}

func (call *call) fail(err error) error {
	if call.doubt {
		return unknownOutcome(err)
	}
	return err
}

// isAlreadyDone reports whether a repeated removal was rejected because its object is gone.
func isAlreadyDone(request wire.Request, err error) bool {
	rejection := asError(err)
	return repeatSucceeded(request, rejection.Status, rejection.Gone)
}

// disprovesEarlierAttempts reports whether the rejection of a retry shows that no attempt took effect.
func disprovesEarlierAttempts(request wire.Request, err error) bool {
	status := asError(err).Status
	return repeatIsCertain(request, status) && status.Class() != wire.ClassFatal && !sessionIsGone(err)
}
