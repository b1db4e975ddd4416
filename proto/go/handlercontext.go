package holdfast

import (
	"context"
	"sync"
	"sync/atomic"
)

// A handlerContext is the context of a handler. It carries the handler's allowance, and notes whether the handler
// has found it cancelled. Such a handler can return nil with its work half done.
type handlerContext struct {
	context.Context
	cancelInner context.CancelCauseFunc
	allowance   allowance
	message     *Message
	// The cancellation puts one value into this channel before it closes it. The first receive takes that value.
	done    chan struct{}
	closing sync.Once
	// Err or context.Cause has reported the cancellation.
	reported atomic.Bool
}

type jobKey struct{}

// CurrentJob returns the message of the handler that has this context, or nil outside a worker.
func CurrentJob(ctx context.Context) *Message {
	m, _ := ctx.Value(jobKey{}).(*Message)
	return m
}

func newHandlerContext(parent context.Context, queue string) *handlerContext {
	c := &handlerContext{allowance: allowance{ownQueue: queue}, done: make(chan struct{}, 1)}
	c.Context, c.cancelInner = context.WithCancelCause(parent)
	return c
}

func (c *handlerContext) cancel(cause error) {
	c.cancelInner(cause)
	c.closeDone()
}

func (c *handlerContext) closeDone() {
	c.closing.Do(func() {
		c.done <- struct{}{}
		close(c.done)
	})
}

// isCancelled does not count as a look of the handler. If it returns true, Done is closed.
func (c *handlerContext) isCancelled() bool {
	if c.Context.Err() == nil {
		return false
	}
	c.closeDone()
	return true
}

func (c *handlerContext) Done() <-chan struct{} { return c.done }

func (c *handlerContext) Err() error {
	if !c.isCancelled() {
		return nil
	}
	c.reported.Store(true)
	return c.Context.Err()
}

// AfterFunc spares each derived context a goroutine. One that is still in use at the cancellation then calls Err.
func (c *handlerContext) AfterFunc(f func()) (stop func() bool) {
	return context.AfterFunc(c.Context, f)
}

func (c *handlerContext) Value(key any) any {
	if key == (allowanceKey{}) {
		return &c.allowance
	}
	if key == (jobKey{}) {
		return c.message
	}
	value := c.Context.Value(key)
	if value == any(c.Context) && c.Err() == nil { // context.Cause looks for the inner context, and must not bypass Err.
		return nil
	}
	return value
}

func (c *handlerContext) cause() error { return context.Cause(c.Context) }

func (c *handlerContext) wasFoundCancelled() bool {
	return c.isCancelled() && (c.reported.Load() || len(c.done) == 0)
}
