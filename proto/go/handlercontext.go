package holdfast

import (
	"context"
	"sync/atomic"
)

// A handlerContext is the context of a handler. It carries the handler's allowance, and notes whether the handler
// may have seen its cancellation. Such a handler can return nil with its work half done.
type handlerContext struct {
	context.Context
	cancel    context.CancelCauseFunc
	allowance allowance
	// The handler has found the context cancelled, or has asked for the Done channel, whose use cannot be observed.
	watched atomic.Bool
}

func newHandlerContext(parent context.Context, queue string) *handlerContext {
	c := &handlerContext{allowance: allowance{ownQueue: queue}}
	c.Context, c.cancel = context.WithCancelCause(parent)
	return c
}

func (c *handlerContext) Done() <-chan struct{} {
	c.watched.Store(true)
	return c.Context.Done()
}

func (c *handlerContext) Err() error {
	err := c.Context.Err()
	if err != nil {
		c.watched.Store(true)
	}
	return err
}

func (c *handlerContext) Value(key any) any {
	if key == (allowanceKey{}) {
		return &c.allowance
	}
	value := c.Context.Value(key)
	if value == any(c.Context) { // This is how context.Cause looks.
		c.watched.Store(true)
	}
	return value
}

func (c *handlerContext) cause() error { return context.Cause(c.Context) }
