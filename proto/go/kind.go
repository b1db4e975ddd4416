package holdfast

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"holdfast.example/proto/go/wire"
)

const mostTries = 1_000_000

var kindName = regexp.MustCompile(`^\w[\w.:/-]*$`)

// KindOptions configure a [Kind]. All of them are optional.
type KindOptions struct {
	// Queue is "default" if it is empty.
	Queue string
	// A job that has failed Tries times becomes a dead letter. By default it is retried for ever.
	Tries int
	// A handler that runs for TimeLimit is cancelled, and its attempt fails. The default is 12 hours.
	TimeLimit time.Duration
	// Priority is from 1, which runs first, to 16.
	Priority uint32
	// With a Schedule, [Jobs.SetSchedules] has the cluster send jobs, whose arguments are the zero value.
	Schedule Schedule
}

// NoResult is the result of a kind that has none.
type NoResult struct{}

// A declaration is a kind without its types.
type declaration struct {
	KindOptions
	jobs  *Jobs
	name  string
	batch BatchOptions
	// These two need the types. Without gathers, each batch has one job.
	newHandler   func(gathers bool) Handler
	scheduledJob func() (Outgoing, error)
}

// A Kind is a kind of job, with arguments of the type A and a result of the type R. A is a struct that encoding/json can
// handle. Each of its fields must be in a job's body, unless it can be nil or has the option omitempty.
// A nil slice or map is stored as an empty one.
type Kind[A, R any] struct{ *declaration }

// NewKind declares a kind without a result. Its name is stored with each job. It panics if the name is invalid or in
// use, or an option is invalid.
func NewKind[A any](jobs *Jobs, name string, options KindOptions) Kind[A, NoResult] {
	return NewKindWithResult[A, NoResult](jobs, name, options)
}

// NewKindWithResult is like [NewKind], for a kind whose handler is set by [Kind.HandleWithResult].
func NewKindWithResult[A, R any](jobs *Jobs, name string, options KindOptions) Kind[A, R] {
	switch {
	case !kindName.MatchString(name) || len(name) > wire.LimitTag:
		panic(fmt.Sprintf("holdfast: the name of a kind has 1 to %d letters, digits and . _ - : /, not %q", wire.LimitTag, name))
	case options.Tries < 0 || options.Tries > mostTries || options.TimeLimit < 0:
		panic(fmt.Sprintf("holdfast: the kind %s has a negative limit, or more than %d Tries", name, mostTries))
	case options.Queue == "":
		options.Queue = "default"
	}
	k := Kind[A, R]{&declaration{KindOptions: options, jobs: jobs, name: name}}
	k.scheduledJob = func() (Outgoing, error) { return k.Outgoing(*new(A)) }
	jobs.add(k.declaration)
	return k
}

// Name returns the kind's name, which is the tag of its jobs.
func (k Kind[A, R]) Name() string { return k.name }

// Handle gives the kind its handler, whose error means what that of a [Handler] does. [CurrentJob] returns its message.
// A program that only sends the kind needs no handler.
func (k Kind[A, R]) Handle(handler func(ctx context.Context, args A) error) {
	k.handle(func(bool) func(context.Context, *Message, A) error {
		return func(ctx context.Context, _ *Message, args A) error { return handler(ctx, args) }
	})
}

// HandleWithResult is like [Kind.Handle], and stores what the handler returns.
func (k Kind[A, R]) HandleWithResult(handler func(ctx context.Context, args A) (R, error)) {
	k.handle(func(bool) func(context.Context, *Message, A) error {
		return func(ctx context.Context, m *Message, args A) error {
			result, err := handler(ctx, args)
			if err != nil {
				return err
			}
			encoded, err := encodeForKind(result)
			if err == nil {
				err = m.SetResult(encoded)
			}
			if err != nil { // A retry would only repeat the work.
				return Reject(fmt.Sprintf("%s has done its work, but its result cannot be stored: %v", k.name, err))
			}
			return nil
		}
	})
}

func (k Kind[A, R]) handle(newCall func(gathers bool) func(context.Context, *Message, A) error) {
	if k.newHandler != nil {
		panic(fmt.Sprintf("holdfast: the kind %s already has a handler", k.name))
	}
	k.newHandler = func(gathers bool) Handler {
		call := newCall(gathers)
		return func(ctx context.Context, m *Message) error {
			if k.Tries != 0 && int(m.Failures) >= k.Tries {
				return Reject(fmt.Sprintf("it has used up its tries (%d); its last error was: %s", k.Tries, m.LastError))
			}
			args, err := decodeArguments[A](m.Body)
			if err != nil {
				return Reject(fmt.Sprintf("the body of %s is invalid: %v", k.name, err))
			}
			return call(ctx, m, args)
		}
	}
}

// Outgoing returns a job that is not sent yet, as for [Queue.SendBatch].
func (k Kind[A, R]) Outgoing(args A, options ...SendOption) (Outgoing, error) {
	body, err := encodeForKind(args)
	if err != nil {
		return Outgoing{}, err
	}
	if body[0] != '{' {
		return Outgoing{}, errorf(wire.StatusInvalidArgument, "the arguments of %s must be a struct", k.name)
	}
	return Outgoing{body, slices.Concat([]SendOption{asJSON, Priority(k.Priority)}, options, []SendOption{Tag(k.name)})}, nil
}

// Send sends a job, and returns when a majority of the nodes has stored it.
func (k Kind[A, R]) Send(ctx context.Context, args A, options ...SendOption) (Sent[R], error) {
	job, err := k.Outgoing(args, options...)
	if err != nil {
		return Sent[R]{}, err
	}
	var result Result
	err = k.withQueue(func(q *Queue) error {
		return q.client.withQueuesOfKinds(ctx, []string{q.name}, func() (err error) {
			result, err = q.Send(ctx, job.Body, job.Options...)
			return err
		})
	})
	return k.Sent(result.ID), err
}

// SendAll sends a job for each of args, in few requests. It is not atomic.
func (k Kind[A, R]) SendAll(ctx context.Context, args []A, options ...SendOption) (err error) {
	jobs := make([]Outgoing, len(args))
	for i := range args {
		if jobs[i], err = k.Outgoing(args[i], options...); err != nil {
			return err
		}
	}
	return k.withQueue(func(q *Queue) error {
		if err := q.client.createForKinds(ctx, q.name); err != nil {
			return err
		}
		_, err := q.SendBatch(ctx, jobs...)
		return err
	})
}

// TxSend is the step of a transaction that sends a job.
func (k Kind[A, R]) TxSend(args A, options ...SendOption) TxItem {
	job, err := k.Outgoing(args, options...)
	return TxItem{item: wire.TxItem{Queue: k.Queue, Kind: wire.TxSend}, send: job, ofKind: true, err: err}
}

// Cancel cancels the kind's jobs with a key, or the job with an id, even running ones, and returns their number.
func (k Kind[A, R]) Cancel(ctx context.Context, target Target) (int, error) {
	var report CancelReport
	if target.id == nil {
		target.tag = k.name
	}
	err := k.withQueue(func(q *Queue) (err error) {
		report, err = q.CancelWithReport(ctx, target, IncludeReady(), Revoke())
		return err
	})
	if hasStatus(err, wire.StatusMessageNotFound, wire.StatusQueueNotFound) {
		return 0, nil
	}
	return report.Cancelled, err
}

// OpenBundle opens a bundle whose final job is of this kind. An empty name stands for a random one. Send its parts with
// [PartOf].
func (k Kind[A, R]) OpenBundle(ctx context.Context, name string, options BundleOptions) (b *Bundle, err error) {
	if name == "" {
		name = hex.EncodeToString(randomID())
	}
	err = k.withQueue(func(q *Queue) error {
		b = q.Bundle(name)
		return q.client.withQueuesOfKinds(ctx, []string{q.name}, func() error {
			_, err := b.Open(ctx, options)
			return err
		})
	})
	return b, err
}

// CloseBundle closes a bundle with a job of this kind, which runs once, when all parts are done.
func (k Kind[A, R]) CloseBundle(ctx context.Context, b *Bundle, args A, options ...SendOption) error {
	if b.queue != k.Queue {
		return errorf(wire.StatusInvalidArgument, "the final job of %s goes to %s, but %s to %s", b.name, b.queue, k.name, k.Queue)
	}
	job, err := k.Outgoing(args, options...)
	if err != nil {
		return err
	}
	return b.Close(ctx, job.Body, job.Options...)
}

// An OutboxRow has the columns of a job for the outbox table.
type OutboxRow struct {
	Queue, Tag, Body string
	Priority         *uint32
}

// OutboxRow returns a job as a row of the outbox table.
func (k Kind[A, R]) OutboxRow(args A) (OutboxRow, error) {
	job, err := k.Outgoing(args)
	row := OutboxRow{Queue: k.Queue, Tag: k.name, Body: string(job.Body)}
	if k.Priority != 0 {
		row.Priority = new(k.Priority)
	}
	return row, err
}

func (d *declaration) withQueue(call func(*Queue) error) error {
	client, err := d.jobs.Client()
	if err != nil {
		return err
	}
	return call(client.Queue(d.Queue))
}

// Sent is a job that was sent.
type Sent[R any] struct {
	ID   ID
	kind *declaration
}

// Sent returns the job with this id, which another process may have sent.
func (k Kind[A, R]) Sent(id ID) Sent[R] { return Sent[R]{id, k.declaration} }

// A JobFailedError reports that a job has ended without a result, or that its queue does not know it.
type JobFailedError struct{ Job *wire.Job }

func (e *JobFailedError) Error() string {
	if e.Job.State == wire.JobUnknown {
		return "holdfast: the job is unknown; the queue's keep_finished says how long it remembers"
	}
	return fmt.Sprintf("holdfast: the job %v has ended without a result: %s %s", e.Job.ID, e.Job.Reason, e.Job.LastError)
}

// Result waits for the job until ctx ends. It returns what the handler has returned, or a [JobFailedError].
func (s Sent[R]) Result(ctx context.Context) (result R, err error) {
	if s.kind == nil {
		return result, errors.New("holdfast: the job was not sent")
	}
	err = s.kind.withQueue(func(q *Queue) error {
		job, err := q.Wait(ctx, ByID(s.ID), 0)
		switch {
		case err != nil:
			return err
		case job.State != wire.JobDone:
			return &JobFailedError{job}
		case len(job.Result) == 0:
			return nil
		}
		return json.Unmarshal(job.Result, &result)
	})
	return result, err
}
