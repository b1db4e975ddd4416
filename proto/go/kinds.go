package holdfast

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

const kindsConcurrency = 10

// Jobs has the kinds of jobs of an application. Declare them and their handlers before you use it; after that it is safe
// for concurrent use. docs/kinds.md describes the stored form of their jobs.
type Jobs struct {
	client func() (*Client, error)
	kinds  []*declaration
}

// NewJobs returns an empty set of kinds. If client is nil, its first call creates one with the default options.
func NewJobs(client *Client) *Jobs {
	return &Jobs{client: sync.OnceValues(func() (*Client, error) {
		if client != nil {
			return client, nil
		}
		return New(Options{})
	})}
}

// Client returns the client, for everything else, such as transactions and statuses.
func (j *Jobs) Client() (*Client, error) { return j.client() }

func (j *Jobs) add(kind *declaration) {
	if slices.ContainsFunc(j.kinds, func(other *declaration) bool { return other.name == kind.name }) {
		panic("holdfast: there are two kinds named " + kind.name)
	}
	j.kinds = append(j.kinds, kind)
}

// Queues returns the names of the queues that have a kind with a handler.
func (j *Jobs) Queues() (names []string) {
	for _, kind := range j.kinds {
		if kind.newHandler != nil && !slices.Contains(names, kind.Queue) {
			names = append(names, kind.Queue)
		}
	}
	return names
}

// Work runs the jobs of all kinds that have a handler, until SIGTERM or SIGINT arrives or ctx ends, as [Serve] does.
// [Concurrency] counts for all queues together, and its default is 10.
func (j *Jobs) Work(ctx context.Context, options ...WorkOption) error {
	return j.WorkOn(ctx, j.Queues(), options...)
}

// WorkOn is like [Jobs.Work], for the kinds of some queues.
func (j *Jobs) WorkOn(ctx context.Context, queues []string, options ...WorkOption) error {
	options = slices.Clip(append([]WorkOption{Concurrency(kindsConcurrency)}, options...))
	settings, err := newWorkOptions(options)
	if err != nil {
		return err
	}
	if settings.filter != "" {
		return errorf(wire.StatusInvalidArgument, "the worker filters by its kinds; use WorkOn to choose among them")
	}
	client, err := j.prepare(ctx, queues)
	if err != nil {
		return err
	}
	var workers []Worker
	slots := &sharedSlots{taken: make(chan struct{}, settings.concurrency)}
	share := func(o *workOptions) {
		if slots.workers > 1 {
			o.slots = slots
		}
	}
	for _, name := range j.Queues() {
		if !slices.Contains(queues, name) {
			continue
		}
		var single []*declaration
		for _, kind := range j.handledIn(name) {
			if kind.batch.Size == 0 {
				single = append(single, kind)
				continue
			}
			handler, own := dispatcherOf(true, kind)
			workers = append(workers, client.Queue(name).Worker(handler, append(options, own, Concurrency(kind.batch.Size), Ahead(0))...))
		}
		if len(single) > 0 {
			handler, own := dispatcherOf(true, single...)
			workers = append(workers, client.Queue(name).Worker(handler, append(options, own, share)...))
			slots.workers++
		}
	}
	return Serve(ctx, workers...)
}

// HandlerOf creates a queue of [Jobs.Queues] if it is missing, and returns the handler and the option with which a test's
// worker runs its kinds. Each batch has one job. Package holdfasttest uses it.
func (j *Jobs) HandlerOf(ctx context.Context, queue string) (Handler, WorkOption, error) {
	_, err := j.prepare(ctx, []string{queue})
	handler, option := dispatcherOf(false, j.handledIn(queue)...)
	return handler, option, err
}

func (j *Jobs) handledIn(queue string) []*declaration {
	return slices.DeleteFunc(slices.Clone(j.kinds), func(kind *declaration) bool {
		return kind.newHandler == nil || kind.Queue != queue
	})
}

// prepare checks and creates the queues of a worker.
func (j *Jobs) prepare(ctx context.Context, queues []string) (*Client, error) {
	if len(queues) == 0 {
		return nil, errorf(wire.StatusInvalidArgument, "no kind has a handler")
	}
	for _, name := range queues {
		if len(j.handledIn(name)) == 0 {
			return nil, errorf(wire.StatusInvalidArgument, "no kind with a handler has the queue %s", name)
		}
	}
	client, err := j.Client()
	if err != nil {
		return nil, err
	}
	return client, client.createForKinds(ctx, queues...)
}

// dispatcherOf returns the handler of some kinds, and the option that makes its worker take only those.
func dispatcherOf(gathers bool, kinds ...*declaration) (Handler, WorkOption) {
	handlers, declared := map[string]Handler{}, map[string]limits{}
	var names []string
	for _, kind := range kinds {
		own := limits{tries: uint32(kind.Tries)}
		if kind.TimeLimit != 0 {
			own.timeLimit = kind.TimeLimit + kind.batch.Within
		}
		handlers[kind.name], declared[kind.name], names = kind.newHandler(gathers), own, append(names, kind.name)
	}
	dispatch := func(ctx context.Context, m *Message) error { return handlers[m.Tag](ctx, m) }
	return dispatch, func(o *workOptions) { o.filter, o.limits = strings.Join(names, "||"), declared }
}

// createForKinds creates the missing queues with a history, so that statuses and results work.
func (c *Client) createForKinds(ctx context.Context, queues ...string) error {
	history := attributes([]QueueOption{WithKeepFinished(24 * time.Hour)})
	for i, name := range queues {
		if slices.Contains(queues[:i], name) {
			continue
		}
		request := wire.QueueCreateRequest{Queue: name, Attributes: history, Ensure: true, Reserve: true}
		if _, err := c.Ops.QueueCreate(ctx, request); err != nil {
			return fmt.Errorf("cannot create the queue %s: %w", name, err)
		}
	}
	return nil
}

// withQueuesOfKinds makes a call, and repeats it after creating these queues if one was missing.
func (c *Client) withQueuesOfKinds(ctx context.Context, queues []string, call func() error) error {
	if err := call(); len(queues) == 0 || !hasStatus(err, wire.StatusQueueNotFound) {
		return err
	}
	if err := c.createForKinds(ctx, queues...); err != nil {
		return err
	}
	return call()
}
