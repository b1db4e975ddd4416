package holdfast

// Each job of a batch has an ordinary handler, with its own lease and outcome. That of the first job gathers the batch
// and makes the call, and the others wait for it.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

var errBatchAborted = errors.New("the handler of the batch panicked, or exited its goroutine")

// BatchOptions configure [Kind.HandleBatch].
type BatchOptions struct {
	// Size is the most jobs in one call.
	Size int
	// Within is how long a job waits for others. The default is a second.
	Within time.Duration
}

// A BatchJob is one job of a batch.
type BatchJob[A any] struct {
	Args A
	ID   ID
	// The handler sets Err to end only this job as if it had returned that error.
	Err error

	ctx context.Context
}

// HandleBatch gives the kind a handler that takes many jobs at once. Its error is that of all jobs without their own.
// Its context is that of the first job.
func (k Kind[A, R]) HandleBatch(options BatchOptions, handler func(ctx context.Context, jobs []*BatchJob[A]) error) {
	if options.Size < 1 || options.Size > wire.LimitCredit || options.Within < 0 {
		panic(fmt.Sprintf("holdfast: the batches of %s need a Size of 1 to %d, and no negative time", k.name, wire.LimitCredit))
	}
	if options.Within == 0 {
		options.Within = time.Second
	}
	k.handle(func(gathers bool) func(context.Context, *Message, A) error {
		g := &batcher[A]{BatchOptions: options, handler: handler}
		if !gathers {
			g.Size = 1
		}
		return g.run
	})
	k.batch = options
}

type jobBatch[A any] struct {
	jobs       []*BatchJob[A]
	full, done chan struct{}
}

type batcher[A any] struct {
	BatchOptions
	handler func(context.Context, []*BatchJob[A]) error

	mu   sync.Mutex
	open *jobBatch[A]
}

func (g *batcher[A]) run(ctx context.Context, m *Message, args A) error {
	job := &BatchJob[A]{Args: args, ID: m.ID, ctx: ctx}
	b, isFirst := g.join(job)
	if isFirst {
		g.lead(ctx, m, b)
	}
	<-b.done
	return job.Err
}

func (g *batcher[A]) join(job *BatchJob[A]) (b *jobBatch[A], isFirst bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if isFirst = g.open == nil; isFirst {
		g.open = &jobBatch[A]{full: make(chan struct{}), done: make(chan struct{})}
	}
	b = g.open
	if b.jobs = append(b.jobs, job); len(b.jobs) == g.Size {
		g.open = nil
		close(b.full)
	}
	return b, isFirst
}

func (g *batcher[A]) lead(ctx context.Context, first *Message, b *jobBatch[A]) {
	timer := time.NewTimer(g.Within)
	defer timer.Stop()
	select {
	case <-b.full:
	case <-timer.C:
	case <-first.stopping:
	case <-ctx.Done():
	}
	g.mu.Lock()
	if g.open == b {
		g.open = nil
	}
	g.mu.Unlock()

	err := errBatchAborted
	defer func() {
		for i, job := range b.jobs {
			if i > 0 && ctx.Err() != nil { // The call may have ended early, through no fault of this job.
				job.Err = Later(0)
			} else if job.Err == nil {
				job.Err = err
			}
		}
		close(b.done)
	}()
	// The call leaves out the cancelled jobs. The first job's cancellation would be the call's own.
	var jobs []*BatchJob[A]
	for _, job := range b.jobs {
		if job.ctx.Err() != nil || ctx.Err() != nil {
			job.Err = Later(0)
		} else {
			jobs = append(jobs, job)
		}
	}
	if len(jobs) > 0 {
		err = g.handler(ctx, jobs)
	}
}
