package holdfast

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"holdfast.example/proto/go/wire"
)

// A Worker is a queue with its handler and options, for [Serve].
type Worker struct {
	queue   *Queue
	handler Handler
	options []WorkOption
}

// Worker describes a worker of this queue. [Serve] runs it.
func (q *Queue) Worker(handler Handler, options ...WorkOption) Worker {
	return Worker{q, handler, options}
}

// Serve runs workers as [Queue.Work] does, until SIGTERM or SIGINT arrives, ctx ends, or their client is closed.
// It returns when all have stopped gracefully. If one fails, it stops the others and returns that error.
func Serve(ctx context.Context, workers ...Worker) error {
	if len(workers) == 0 {
		return errorf(wire.StatusInvalidArgument, "Serve needs at least one worker")
	}
	ctx, restoreSignals := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error)
	for _, w := range workers {
		go func(w Worker) { ended <- w.queue.Work(ctx, w.handler, w.options...) }(w)
	}
	errs := make([]error, len(workers))
	for i := range errs {
		errs[i] = <-ended
		stop()
	}
	return errors.Join(errs...)
}
