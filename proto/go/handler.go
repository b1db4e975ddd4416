package holdfast

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast.example/proto/go/wire"
)

// A Handler processes one message. Returning nil acks it. An error or a panic counts as a failure, and
// the queue's retry policy applies; [Retry], [Later] and [Reject] ask for something else.
//
// The context is cancelled with the cause [ErrCancelled], [ErrLeaseLost], [ErrGaveUp] or [ErrStopped]. What
// the handler returns after that is ignored, even nil. With ErrGaveUp the message is already settled, and with
// ErrCancelled it is gone; the others release it. After ErrLeaseLost, a handler that has not found its context
// cancelled is still acked, if no other worker has its message. Any other handler can call
// [Message.Ack] with a new context.
//
// Pass the context to the handler's sends, so that they can use the reserve of a full cluster. An error that wraps
// [ErrQueueFull], [ErrDiskLow], [ErrRateLimited], [ErrPaused] or that of an outage, such as [ErrNoLeader], counts no
// failure: the message is delivered again.
type Handler func(ctx context.Context, m *Message) error

// The causes with which a handler's context is cancelled; see context.Cause.
var (
	ErrLeaseLost = errors.New("holdfast: the lease of the message is lost")
	ErrGaveUp    = errors.New("holdfast: the handler ran longer than GiveUpAfter")
	ErrStopped   = errors.New("holdfast: the worker's grace period is over")
)

// ErrCancelled is the cause if the job itself was cancelled, with [Revoke]. That also ends its lease, so errors.Is
// matches it with [ErrLeaseLost] too.
var ErrCancelled error = cancelledError{}

type cancelledError struct{}

func (cancelledError) Error() string { return "holdfast: the job was cancelled" }

func (cancelledError) Unwrap() error { return ErrLeaseLost }

// With errors.Is, these match the errors that [Retry], [Later] and [Reject] return. They are meant for hooks and
// tests. A handler that returns one of them has simply failed.
var (
	ErrRetry  = errors.New("holdfast: the handler asked for a retry")
	ErrLater  = errors.New("holdfast: the handler postponed the message")
	ErrReject = errors.New("holdfast: the handler rejected the message")
)

// A verdict is the error by which a handler chooses an outcome.
type verdict struct {
	outcome
	sentinel error
}

func (v *verdict) Error() string { return v.reason }

func (v *verdict) Is(target error) bool { return target == v.sentinel }

// Retry returns an error that counts a failure and delivers the message again after the given time.
func Retry(after time.Duration) error {
	delay := max(after, 0)
	return &verdict{outcome{kind: wire.SettleFail, delay: &delay, reason: "retry after " + after.String()}, ErrRetry}
}

// Later returns an error that delivers the message again after the given time, and counts no failure.
func Later(after time.Duration) error {
	delay := max(after, 0)
	return &verdict{outcome{kind: wire.SettleRelease, delay: &delay, reason: "postponed by " + after.String()}, ErrLater}
}

// LaterWithGroup is like [Later], but no worker starts another message of the same group before then, as after an
// HTTP 429.
func LaterWithGroup(after time.Duration) error {
	later := Later(after).(*verdict)
	later.pauseGroup = true
	return later
}

// Reject returns an error that dead-letters the message, or parks it if there is no dead-letter queue.
func Reject(reason string) error {
	return &verdict{outcome{kind: wire.SettleReject, reason: reason}, ErrReject}
}

// outcomeOf translates what a handler returned. Unless the handler chose the outcome, it also returns an error
// that is safe to log.
func outcomeOf(err error) (o outcome, unexpected error) {
	if err == nil {
		return outcome{kind: wire.SettleAck}, nil
	}
	defer func() {
		if value := recover(); value != nil { // as the methods of a nil pointer do
			unexpected = fmt.Errorf("a method of the handler's error (%T) panicked: %s", err, describePanic(value))
			o = outcome{kind: wire.SettleFail, reason: unexpected.Error()}
		}
	}()
	v, isVerdict := errors.AsType[*verdict](err)
	if !isVerdict {
		if lacksRoom(err) || isOutage(err) {
			return postponement(excusedDelay), err
		}
		return outcome{kind: wire.SettleFail, reason: withCauses(describeError(err), err)}, err
	}
	o = v.outcome
	if o.reason = withCauses(err.Error(), err); o.kind == wire.SettleRelease {
		o.reason = ""
	}
	return o, nil
}

// isOutage leaves out an ErrTimeout that is due to the handler's own deadline, because that job may just be too slow.
func isOutage(err error) bool {
	for _, kind := range outageErrors {
		if kind == ErrTimeout {
			kind = errClientTimeout
		}
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

// describeError ends a text of several lines with a summary, because the cluster names an error without a stack trace
// after its last line. That alone might be the end of an HTML page, and the first alone might be shared by several
// joined errors. So the summary has the first line, and the last that is not indented.
func describeError(err error) string {
	text := strings.TrimSpace(err.Error())
	if first, rest, isLong := strings.Cut(text, "\n"); isLong {
		last := ""
		for line := range strings.SplitSeq(rest, "\n") {
			if line != "" && line[0] > ' ' {
				last = fmt.Sprintf(" ... %.200s", strings.TrimSpace(line))
			}
		}
		text += "\n" + strings.TrimSpace(first) + last
	}
	return fmt.Sprintf("%s (%T)", text, err)
}

// withCauses appends the errors that err wraps, unless text already contains them.
func withCauses(text string, err error) string {
	const limit = 32
	for errs, i := []error{err}, 0; i < min(len(errs), limit); i++ {
		if errs[i] == nil {
			continue
		}
		if cause := errs[i].Error(); !strings.Contains(text, cause) {
			text += fmt.Sprintf("\ncaused by: %s (%T)", cause, errs[i])
		}
		switch wrapper := errs[i].(type) {
		case interface{ Unwrap() error }:
			errs = append(errs, wrapper.Unwrap())
		case interface{ Unwrap() []error }:
			errs = append(errs, wrapper.Unwrap()...)
		}
	}
	return text
}

// describePanic does not panic, whatever the methods of value do.
func describePanic(value any) (text string) {
	text = fmt.Sprintf("a value of type %T", value)
	defer func() { _ = recover() }()
	text = fmt.Sprint(value)
	if err, ok := value.(error); ok {
		text = withCauses(text, err)
	}
	return text
}

// A WorkOption configures [Queue.Work].
type WorkOption func(*workOptions)

type workOptions struct {
	concurrency, ahead                           int
	filter                                       string
	grace, lease, interval, minLife, giveUpAfter time.Duration
	isolateSuspects                              bool
	// These two are set by [Jobs].
	limits map[string]limits // by tag
	slots  *sharedSlots
}

// limits are what a kind has declared. A zero leaves the limit to the queue and the worker.
type limits struct {
	tries     uint32
	timeLimit time.Duration
}

// Concurrency sets how many handlers run at once. The default is 1.
func Concurrency(n int) WorkOption { return func(o *workOptions) { o.concurrency = n } }

// Ahead fetches up to n messages before a handler is free, which speeds up short jobs. It does not apply
// to a queue with a rate limit. The default is 0.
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

// GiveUpAfter fails the message of a handler that has run for d, cancels the handler, and gives its slot to the
// next message. If the handler is waiting for room or for a leader, the message is released instead. The default is
// 12 hours. See also [HandlersAbandonedError].
func GiveUpAfter(d time.Duration) WorkOption { return func(o *workOptions) { o.giveUpAfter = d } }

// IsolateSuspects sets whether a message whose last lease expired runs alone, so that no other is blamed if it
// kills the process. The default is true.
func IsolateSuspects(on bool) WorkOption { return func(o *workOptions) { o.isolateSuspects = on } }

func newWorkOptions(options []WorkOption) (workOptions, error) {
	o := workOptions{concurrency: 1, grace: 20 * time.Second, giveUpAfter: 12 * time.Hour, isolateSuspects: true}
	for _, option := range options {
		option(&o)
	}
	var problem string
	switch {
	case o.concurrency < 1:
		problem = fmt.Sprintf("Concurrency is %d, but must be at least 1", o.concurrency)
	case o.ahead < 0:
		problem = fmt.Sprintf("Ahead is %d, but must not be negative", o.ahead)
	case o.concurrency > wire.LimitCredit-o.ahead:
		problem = fmt.Sprintf("Concurrency plus Ahead must be at most %d messages", wire.LimitCredit)
	case o.grace < 0:
		problem = fmt.Sprintf("Grace is %v, but must not be negative", o.grace)
	case o.lease < 0:
		problem = fmt.Sprintf("Lease is %v, but must not be negative", o.lease)
	case o.giveUpAfter <= 0:
		problem = fmt.Sprintf("GiveUpAfter is %v, but must be positive", o.giveUpAfter)
	case (o.interval != 0 || o.minLife != 0) && (o.interval <= 0 || o.minLife <= 0 || o.interval+o.minLife >= o.lease):
		problem = "Renewal needs two positive durations whose sum is less than Lease"
	default:
		return o, nil
	}
	return o, errorf(wire.StatusInvalidArgument, "%s", problem)
}
