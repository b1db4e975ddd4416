package holdfast

import (
	"context"
	"sync/atomic"
	"time"
)

// A handlerContext is the context of a handler. It carries the handler's allowance, and notes when the handler looks
// for its cancellation. That tells a handler that has obeyed from one that has finished its work.
type handlerContext struct {
	context.Context
	cancel    context.CancelCauseFunc
	allowance allowance
	watched   atomic.Bool
	noticedAt atomic.Pointer[time.Time] // when the handler last saw its cancellation
}

func newHandlerContext(parent context.Context, queue string) *handlerContext {
	c := &handlerContext{allowance: allowance{ownQueue: queue}}
	c.Context, c.cancel = context.WithCancelCause(parent)
	return c
}

func (c *handlerContext) Done() <-chan struct{} {
	c.watched.Store(true)
	if c.Context.Err() != nil {
		c.notice()
	}
	return c.Context.Done()
}

func (c *handlerContext) Err() error {
	err := c.Context.Err()
	if err != nil {
		c.notice()
	}
	return err
}

func (c *handlerContext) Value(key any) any {
	if key == (allowanceKey{}) {
		return &c.allowance
	}
	value := c.Context.Value(key)
	if value == any(c.Context) { // This is how context.Cause looks.
		c.Done()
	}
	return value
}

func (c *handlerContext) notice() {
	now := time.Now()
	c.noticedAt.Store(&now)
}

// stop cancels the handler. One that has asked for the Done channel may be waiting on it. w.mu is held.
func (c *handlerContext) stop(cause error) {
	if c.cause() == nil {
		if c.cancel(cause); c.watched.Load() {
			c.notice()
		}
	}
}

func (c *handlerContext) cause() error { return context.Cause(c.Context) }

// obeyed reports whether a handler that returns now does so because it was told to, with its work perhaps half done.
// w.mu is held.
func (c *handlerContext) obeyed() bool {
	noticedAt := c.noticedAt.Load()
	return noticedAt != nil && time.Since(*noticedAt) < cancelledHandlerWait
}
