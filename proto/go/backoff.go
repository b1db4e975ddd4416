package holdfast

import (
	"context"
	"math/rand/v2"
	"time"
)

// A backoff pauses for a random part of a span that doubles from 1 s to 60 s.
type backoff struct{ span time.Duration }

// wait pauses after err, and reports whether to try again. No attempt starts shortly before the
// deadline, because its response might come too late to tell what happened.
func (b *backoff) wait(ctx context.Context, err error, timeout time.Duration) bool {
	b.span = min(max(2*b.span, time.Second), time.Minute)
	pause := rand.N(b.span)
	var advised time.Duration
	if rejection := asError(err); rejection != nil {
		advised = rejection.RetryAfter
	}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline) - min(timeout/10, time.Second)
		if left <= advised {
			return false
		}
		pause = min(pause, left)
	}
	pause = max(pause, advised)
	if a, inHandler := ctx.Value(allowanceKey{}).(*allowance); inHandler {
		a.notePause(pause)
	}
	return sleep(ctx, pause)
}

// sleep reports whether the context is still alive afterwards.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
