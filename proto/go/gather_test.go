package holdfast

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// Each yield gives a computing goroutine a whole time slice, which the request must then wait for.
func TestRequestsRarelyYieldToGoroutinesThatCompute(t *testing.T) {
	const requests, timeSlice = 100, 10 * time.Millisecond
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	ctx := t.Context()
	var slices atomic.Int32
	go func() {
		for ; ctx.Err() == nil; runtime.Gosched() {
			slices.Add(1)
			for began := time.Now(); time.Since(began) < timeSlice; {
			}
		}
	}()

	g := gatherer[int, int, int]{request: func(_ context.Context, _ *gate, _ int, entries []int) ([]int, error) {
		return entries, nil
	}}
	g.callers.Add(1) // Another caller waits for its response.
	for i := range requests {
		if result, err := g.do(ctx, i, i, 1); result != i || err != nil {
			t.Fatalf("request %d got %d, %v", i, result, err)
		}
	}
	if n := slices.Load(); n > requests/2 {
		t.Errorf("%d requests waited for %d time slices", requests, n)
	}
}
