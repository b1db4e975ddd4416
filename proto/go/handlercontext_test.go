package holdfast

import (
	"context"
	"testing"
)

func TestHandlerContextKnowsWhetherItWasFoundCancelled(t *testing.T) {
	// Each handler calls lose at the point where its lease is lost.
	for name, handler := range map[string]func(ctx context.Context, lose func()) (found bool){
		"only before": func(ctx context.Context, lose func()) bool {
			defer lose()
			step, end := context.WithCancel(ctx)
			defer end()
			return step.Err() != nil || ctx.Err() != nil || context.Cause(ctx) != nil
		},
		"Err": func(ctx context.Context, lose func()) bool {
			lose()
			return ctx.Err() != nil
		},
		"Cause": func(ctx context.Context, lose func()) bool {
			lose()
			return context.Cause(ctx) == ErrLeaseLost
		},
		"a kept channel": func(ctx context.Context, lose func()) bool {
			done := ctx.Done()
			lose()
			<-done
			<-done
			return true
		},
		"a derived context": func(ctx context.Context, lose func()) bool {
			step, end := context.WithCancel(ctx)
			defer end()
			lose()
			<-step.Done()
			return context.Cause(step) == ErrLeaseLost
		},
	} {
		ctx := newHandlerContext(context.Background(), "jobs")
		if found := handler(ctx, func() { ctx.cancel(ErrLeaseLost) }); found != ctx.wasFoundCancelled() {
			t.Errorf("%s: the handler has found %v, but the context says otherwise", name, found)
		}
	}
}
