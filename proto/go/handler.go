package holdfast

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast.example/proto/go/wire"
)

// A Handler processes one message. Returning nil acks it. An error or a panic counts as a failure, and
// the queue's retry policy applies; [Retry], [Later] and [Reject] ask for something else.
//
// The context is cancelled with the cause [ErrLeaseLost], [ErrGaveUp] or [ErrStopped]. What the handler
// returns after that is ignored, even nil: ErrGaveUp fails the message, and the others release it.
type Handler func(ctx context.Context, m *Message) error

// The causes with which a handler's context is cancelled; see context.Cause.
var (
	ErrLeaseLost = errors.New("holdfast: the lease of the message is lost")
	ErrGaveUp    = errors.New("holdfast: the handler ran longer than GiveUpAfter")
	ErrStopped   = errors.New("holdfast: the worker's grace period is over")
)

// A verdict is the error by which a handler chooses an outcome.
type verdict struct{ outcome }

func (v *verdict) Error() string { return v.reason }

// Retry returns an error that counts a failure and delivers the message again after the given time.
func Retry(after time.Duration) error {
	return &verdict{outcome{kind: wire.SettleFail, delay: wire.Ptr(max(after, 0)), reason: "retry after " + after.String()}}
}

// Later returns an error that delivers the message again after the given time, and counts no failure.
func Later(after time.Duration) error {
	return &verdict{outcome{kind: wire.SettleRelease, delay: wire.Ptr(max(after, 0)), reason: "postponed by " + after.String()}}
}

// Reject returns an error that dead-letters the message, or parks it if there is no dead-letter queue.
func Reject(reason string) error {
	return &verdict{outcome{kind: wire.SettleReject, reason: reason}}
}

// outcomeOf translates what a handler returned, and reports whether the handler chose the outcome.
func outcomeOf(err error) (o outcome, chosen bool) {
	if err == nil {
		return outcome{kind: wire.SettleAck}, true
	}
	var v *verdict
	if !errors.As(err, &v) {
		return outcome{kind: wire.SettleFail, reason: fmt.Sprintf("%v (%T)", err, err)}, false
	}
	o = v.outcome
	if o.reason = err.Error(); o.kind == wire.SettleRelease {
		o.reason = ""
	}
	return o, true
}

// A WorkOption configures [Queue.Work].
type WorkOption func(*workOptions)

type workOptions struct {
	concurrency, ahead                           int
	filter                                       string
	grace, lease, interval, minLife, giveUpAfter time.Duration
}

// Concurrency sets how many handlers run at once. The default is 1.
func Concurrency(n int) WorkOption { return func(o *workOptions) { o.concurrency = n } }

// Ahead fetches up to n messages before a handler is free, which speeds up short jobs. The default is 0.
func Ahead(n int) WorkOption { return func(o *workOptions) { o.ahead = n } }

// Filter selects messages by tag, such as "a || b".
func Filter(filter string) WorkOption { return func(o *workOptions) { o.filter = filter } }

// Grace sets how long a stopping worker waits before it cancels its handlers. The default is 20 seconds.
func Grace(d time.Duration) WorkOption { return func(o *workOptions) { o.grace = d } }

// Lease sets the length of each lease. The default is the queue's lease.
func Lease(d time.Duration) WorkOption { return func(o *workOptions) { o.lease = d } }

// Renewal extends a lease when interval plus minLife remains, and releases a message instead of starting
// it if less than minLife remains. It needs [Lease]. The defaults are a third and a sixth of the lease.
func Renewal(interval, minLife time.Duration) WorkOption {
	return func(o *workOptions) { o.interval, o.minLife = interval, minLife }
}

// GiveUpAfter cancels a handler that has run for d, and fails its message. The default is 12 hours.
func GiveUpAfter(d time.Duration) WorkOption { return func(o *workOptions) { o.giveUpAfter = d } }

func newWorkOptions(options []WorkOption) (workOptions, error) {
	o := workOptions{concurrency: 1, grace: 20 * time.Second, giveUpAfter: 12 * time.Hour}
	for _, option := range options {
		option(&o)
	}
	var problem string
	switch {
	case o.concurrency < 1 || o.ahead < 0 || o.concurrency > wire.LimitCredit-o.ahead:
		problem = fmt.Sprintf("Concurrency must be at least 1, Ahead at least 0, and their sum at most %d", wire.LimitCredit)
	case o.grace < 0 || o.lease < 0 || o.giveUpAfter <= 0:
		problem = "Grace and Lease must not be negative, and GiveUpAfter must be positive"
	case (o.interval != 0 || o.minLife != 0) && (o.interval <= 0 || o.minLife <= 0 || o.interval+o.minLife >= o.lease):
		problem = "Renewal needs two positive durations whose sum is less than Lease"
	default:
		return o, nil
	}
	return o, errorf(wire.StatusInvalidArgument, "%s", problem)
}
