// The conformance driver of the Go client. See ../../README.md.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	holdfast "holdfast.example/proto/go"
	holdfastotel "holdfast.example/proto/go/otel"
	"holdfast.example/proto/go/wire"
)

type driver struct {
	client   *holdfast.Client
	tracer   trace.Tracer
	working  context.Context
	stop     func()
	sending  context.Context
	abort    func()
	workers  sync.RWMutex // each worker holds a read lock
	received sync.Map     // receipt: *holdfast.Message
	handlers sync.Map     // receipt: chan command
	printing sync.Mutex
}

func main() {
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	provider := sdk.NewTracerProvider()
	hooks := holdfastotel.Hooks(provider)
	traceSend := hooks.Send
	// Only sends with `trace` may get further attributes.
	hooks.Send = func(ctx context.Context, to string, entries []wire.SendEntry) func(error) {
		if trace.SpanContextFromContext(ctx).IsValid() {
			return traceSend(ctx, to, entries)
		}
		return func(error) {}
	}
	timeout := millis(must(strconv.Atoi(os.Args[len(os.Args)-1]))).duration()
	d := &driver{client: must(holdfast.New(holdfast.Options{Timeout: timeout, Hooks: hooks})), tracer: provider.Tracer("driver")}
	d.working, d.stop = context.WithCancel(terminated)
	d.sending, d.abort = context.WithCancel(context.Background())

	finished := make(chan struct{})
	go func() {
		defer close(finished)
		for in := json.NewDecoder(os.Stdin); ; {
			var c command
			if in.Decode(&c) != nil {
				return
			}
			go d.answer(c)
		}
	}()
	select {
	case <-finished:
	case <-terminated.Done():
		d.workers.Lock()
	}
	d.client.Close()
	exitIfLeaking()
}

// exitIfLeaking fails if a goroutine of the client outlives it, since that would not keep the process alive.
func exitIfLeaking() {
	buffer := make([]byte, 1<<20)
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		if !strings.Contains(stacks, "holdfast.example/proto/go.") {
			return
		}
		if time.Since(start) > 10*time.Second {
			fmt.Fprintln(os.Stderr, stacks)
			os.Exit(1)
		}
	}
}

func (d *driver) print(line object) {
	d.printing.Lock()
	defer d.printing.Unlock()
	must(os.Stdout.Write(append(must(json.Marshal(line)), '\n')))
}

func (d *driver) answer(c command) {
	if result, err := d.run(context.Background(), c); err != nil {
		d.print(object{"id": c.ID, "error": describeError(err)})
	} else {
		d.print(object{"id": c.ID, "result": result})
	}
}

func (d *driver) run(ctx context.Context, c command) (result object, err error) {
	queue, result := d.client.Queue(c.Queue), object{}
	switch c.Do {
	case "create":
		err = queue.Create(ctx, holdfast.WithMaxFailures(c.MaxFailures), holdfast.WithLease(c.Lease.duration()))
	case "stats":
		var stats *wire.QueueInfo
		if stats, err = queue.Stats(ctx); err == nil {
			result = object{"ready": stats.Ready, "leased": stats.Leased, "scheduled": stats.Scheduled}
		}
	case "send":
		return d.send(ctx, queue, c)
	case "abort":
		d.abort()
	case "batch":
		result["results"] = batch(ctx, queue, c.Messages)
	case "publish":
		_, err = d.client.Topic(c.Topic).Publish(ctx, c.Message.body(), c.Message.options()...)
	case "prepare":
		_, err = d.client.Topic(c.Topic).Prepare(ctx, c.Message.body(), c.Message.options()...)
	case "flood":
		result["errors"] = flood(ctx, queue, c.Lanes, c.Count)
	case "receive":
		return d.receive(ctx, queue, c)
	case "ack":
		err = d.message(c.Receipt).Ack(ctx)
	case "tx":
		_, err = d.client.Tx(ctx, d.message(c.Receipt).TxAck(), d.forward(c))
	case "reschedule":
		err = queue.Reschedule(ctx, c.Key, c.Delay.duration())
	case "cancel":
		var options []holdfast.CancelOption
		if c.IncludeReady {
			options = append(options, holdfast.IncludeReady())
		}
		err = queue.Cancel(ctx, c.Key, options...)
	case "recur":
		err = queue.Recur(ctx, c.Key, holdfast.Schedule{Every: c.Every.duration()}, c.Message.body(), c.Message.options()...)
	case "work":
		err = d.work(queue, c)
	case "finish":
		orders, _ := d.handlers.Load(c.Receipt)
		orders.(chan command) <- c
	case "stop":
		d.stop()
	default:
		panic("unknown command " + c.Do)
	}
	return result, err
}

func (d *driver) send(ctx context.Context, queue *holdfast.Queue, c command) (object, error) {
	if c.Cancellable {
		ctx = d.sending
	}
	if c.Trace {
		ctx, _ = d.tracer.Start(ctx, "test")
	}
	sent, err := queue.Send(ctx, c.Message.body(), c.Message.options()...)
	return object{"id": sent.ID.String(), "trace_id": trace.SpanContextFromContext(ctx).TraceID()}, err
}

func batch(ctx context.Context, queue *holdfast.Queue, messages []message) (described []object) {
	var outgoing []holdfast.Outgoing
	for _, m := range messages {
		outgoing = append(outgoing, holdfast.NewOutgoing(m.body(), m.options()...))
	}
	results, _ := queue.SendBatch(ctx, outgoing...)
	for _, result := range results {
		if result.Err != nil {
			described = append(described, object{"error": describeError(result.Err)})
		} else {
			described = append(described, object{"id": result.ID.String()})
		}
	}
	return described
}

func flood(ctx context.Context, queue *holdfast.Queue, lanes, count int) []any {
	results := make(chan error, lanes*count)
	for lane := 0; lane < lanes; lane++ {
		go func(lane int) {
			for n := 0; n < count; n++ {
				_, err := queue.Send(ctx, fmt.Appendf(nil, "%d:%d", lane, n))
				results <- err
			}
		}(lane)
	}
	statuses := []any{}
	for i := 0; i < lanes*count; i++ {
		if err := <-results; err != nil {
			statuses = append(statuses, describeError(err)["status"])
		}
	}
	return statuses
}

func (d *driver) receive(ctx context.Context, queue *holdfast.Queue, c command) (object, error) {
	messages, err := queue.Receive(ctx, holdfast.ReceiveOptions{Max: c.Max, Wait: c.Wait.duration()})
	described := []object{}
	for _, m := range messages {
		d.received.Store(hex.EncodeToString(m.Receipt), m)
		described = append(described, describeMessage(m))
	}
	return object{"messages": described}, err
}

func (d *driver) message(receipt string) *holdfast.Message {
	m, _ := d.received.Load(receipt)
	return m.(*holdfast.Message)
}

func (d *driver) forward(c command) holdfast.TxItem {
	return d.client.Queue(c.To).TxSend(c.Message.body(), c.Message.options()...)
}

func (d *driver) work(queue *holdfast.Queue, c command) error {
	d.workers.RLock()
	defer d.workers.RUnlock()
	options := []holdfast.WorkOption{holdfast.Concurrency(c.Concurrency), holdfast.Ahead(c.Ahead)}
	if c.Lease > 0 {
		options = append(options, holdfast.Lease(c.Lease.duration()))
	}
	if c.Grace > 0 {
		options = append(options, holdfast.Grace(c.Grace.duration()))
	}
	if c.GiveUpAfter > 0 {
		options = append(options, holdfast.GiveUpAfter(c.GiveUpAfter.duration()))
	}
	return queue.Work(d.working, func(ctx context.Context, m *holdfast.Message) error {
		receipt, orders := hex.EncodeToString(m.Receipt), make(chan command, 1)
		d.handlers.Store(receipt, orders)
		d.print(object{"event": "begin", "message": describeMessage(m), "trace_id": trace.SpanContextFromContext(ctx).TraceID()})
		if c.Auto {
			return nil
		}
		defer context.AfterFunc(ctx, func() { d.print(object{"event": "cancelled", "receipt": receipt}) })()
		return d.finish(ctx, m, <-orders)
	}, options...)
}

func (d *driver) finish(ctx context.Context, m *holdfast.Message, c command) error {
	for start := time.Now(); time.Since(start) < c.Burn.duration(); {
	}
	switch c.Outcome {
	case "error":
		return errors.New(c.Reason)
	case "retry":
		return holdfast.Retry(c.Delay.duration())
	case "later":
		return holdfast.Later(c.Delay.duration())
	case "reject":
		return holdfast.Reject(c.Reason)
	case "forward":
		return m.Finish(ctx, d.forward(c))
	}
	return nil
}
