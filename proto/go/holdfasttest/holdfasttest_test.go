package holdfasttest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/holdfasttest"
)

var ctx = context.Background()

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAClientWithoutAnAddressUsesTheTestNode(t *testing.T) {
	production, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer production.Close()
	t.Setenv("HOLDFAST_CLUSTER", production.Addr().String())
	t.Setenv("HOLDFAST_TLS", "1")
	global, err := holdfast.New(holdfast.Options{Timeout: time.Minute})
	check(t, err)
	defer global.Close()
	go func() {
		if connection, err := production.Accept(); err == nil {
			t.Error("the client has connected to the cluster of the environment")
			connection.Close()
			global.Close()
		}
	}()

	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			server := holdfasttest.Start(t)
			check(t, global.Queue("mail").Ensure(ctx))
			_, err := global.Queue("mail").Send(ctx, nil)
			check(t, err)
			if stats, err := server.Client.Queue("mail").Stats(ctx); err != nil || stats.Ready != 1 {
				t.Errorf("the test node has %+v: %v", stats, err)
			}
		})
	}
}

// A recorder keeps a failure from the real test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatal(args ...any)                 { r.failure += fmt.Sprint(args...) }
func (r *recorder) Fatalf(format string, args ...any) { r.failure += fmt.Sprintf(format, args...) }

func TestDrainStrictReportsOnlyUnexpectedEndings(t *testing.T) {
	r := &recorder{TB: t}
	server := holdfasttest.Start(r)
	for i, c := range []struct {
		report string
		end    func(context.Context) error
	}{
		{"", func(context.Context) error { return nil }},
		{"", func(context.Context) error { return holdfast.Retry(time.Hour) }},
		{"", func(context.Context) error { return holdfast.Later(time.Hour) }},
		{"", func(context.Context) error { return fmt.Errorf("order 17: %w", holdfast.Reject("invalid")) }},
		{"no paper", func(context.Context) error { return errors.New("no paper") }},
		{"panic: no ink", func(context.Context) error { panic("no ink") }},
		{"exited", func(context.Context) error { runtime.Goexit(); return nil }},
		{"GiveUpAfter", func(ctx context.Context) error { <-ctx.Done(); return nil }},
	} {
		queue := server.Client.Queue(fmt.Sprint("q", i))
		check(t, queue.Create(ctx))
		_, err := queue.Send(ctx, nil)
		check(t, err)
		limit := time.Hour
		if c.report == "GiveUpAfter" {
			limit = time.Millisecond
		}
		r.failure = ""
		handler := func(ctx context.Context, _ *holdfast.Message) error { return c.end(ctx) }
		server.DrainStrict(queue.Name(), handler, holdfast.GiveUpAfter(limit))
		if !strings.Contains(r.failure, c.report) || c.report == "" && r.failure != "" {
			t.Errorf("handler %d: reported %q instead of %q", i, r.failure, c.report)
		}
	}
}
