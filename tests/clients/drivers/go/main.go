// The conformance driver of the Go client. See ../../README.md.
package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

type driver struct {
	client        *holdfast.Client
	tracer        trace.Tracer
	working       context.Context
	stop          func()
	terminated    context.Context
	sending       context.Context
	abort         func()
	workers       sync.RWMutex // each worker holds a read lock
	received      sync.Map     // receipt: *holdfast.Message
	handlers      sync.Map     // receipt: chan command
	printing      sync.Mutex
	traceHandlers atomic.Bool
}

func main() {
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	d := &driver{}
	provider := sdk.NewTracerProvider(sdk.WithSyncer(spanPrinter{d}))
	timeout := millis(must(strconv.Atoi(os.Args[len(os.Args)-1]))).duration()
	tokenFile := os.Getenv("HOLDFAST_DRIVER_TOKEN_FILE")
	d.client = must(holdfast.New(holdfast.Options{Timeout: timeout, TokenFile: tokenFile, Hooks: d.hooks(provider)}))
	bundleClient = d.client
	d.tracer = provider.Tracer("driver")
	d.working, d.stop = context.WithCancel(context.Background())
	d.terminated = terminated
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
// Abandoned handlers are exempt.
func exitIfLeaking() {
	buffer := make([]byte, 1<<20)
	for start := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		stacks := string(buffer[:runtime.Stack(buffer, true)])
		if !slices.ContainsFunc(strings.Split(stacks, "\n\n"), func(stack string) bool {
			return strings.Contains(stack, "holdfast.example/proto/go.") && !strings.Contains(stack, "(*driver).handle(")
		}) {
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
	if c.Cancellable {
		ctx = d.sending
	}
	if c.Trace && c.Do != "work" {
		ctx, _ = d.tracer.Start(ctx, "test")
	}
	switch c.Do {
	case "create", "ensure", "set":
		call := map[string]func(context.Context, ...holdfast.QueueOption) error{
			"create": queue.Create, "ensure": queue.Ensure, "set": queue.Set,
		}[c.Do]
		err = call(ctx, holdfast.WithMaxFailures(c.MaxFailures), holdfast.WithLease(c.Lease.duration()))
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
		result = batch(ctx, queue, c.Messages)
	case "publish":
		_, err = d.client.Topic(c.Topic).Publish(ctx, c.Message.body(), c.Message.options()...)
	case "prepare":
		_, err = d.client.Topic(c.Topic).Prepare(ctx, c.Message.body(), c.Message.options()...)
	case "check":
		var messages []wire.Message
		messages, err = d.client.Topic(c.Topic).CheckFiltered(ctx, c.Filter, c.Max, c.Wait.duration())
		bodies := []string{}
		for _, m := range messages {
			bodies = append(bodies, hex.EncodeToString(m.Body))
		}
		result["bodies"] = bodies
	case "request":
		err = sendPacked(ctx, d.client.Ops, c.Op, c.Packed)
	case "operation":
		err = operation(ctx, d.client.Ops, c.Op, c.Fields)
	case "flood":
		result["errors"] = flood(ctx, queue, c.Lanes, c.Count)
	case "receive":
		return d.receive(ctx, queue, c)
	case "ack":
		if c.Result != "" {
			err = d.message(c.Receipt).SetResult([]byte(c.Result))
		}
		if err == nil {
			err = d.message(c.Receipt).Ack(ctx)
		}
	case "result":
		err = d.message(c.Receipt).SetResult([]byte(c.Result))
	case "progress":
		d.message(c.Receipt).SetProgress(c.Progress)
	case "status":
		return describeJob(queue.Status(ctx, c.target()))
	case "wait":
		return describeJob(queue.Wait(ctx, c.target(), c.Timeout.duration()))
	case "finished":
		return finished(ctx, queue, c)
	case "bundle":
		return runBundle(ctx, queue, c)
	case "tx":
		_, err = d.client.Tx(ctx, d.message(c.Receipt).TxAck(), d.forward(c))
	case "reschedule":
		err = queue.Reschedule(ctx, c.Key, c.Delay.duration())
	case "cancel":
		return cancel(ctx, queue, c)
	case "run_recurring":
		var id holdfast.ID
		id, err = queue.RunRecurring(ctx, c.Key)
		result["id"] = id.String()
	case "recur":
		err = queue.Recur(ctx, c.Key, holdfast.Schedule{Every: c.Every.duration()}, c.Message.body(), c.Message.options()...)
	case "work":
		err = d.work(queue, c)
	case "serve":
		err = d.serve(c.Workers)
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
	sent, err := queue.Send(ctx, c.Message.body(), c.Message.options()...)
	return object{"id": sent.ID.String(), "trace_id": trace.SpanContextFromContext(ctx).TraceID()}, err
}

func batch(ctx context.Context, queue *holdfast.Queue, messages []message) object {
	var described []object
	var outgoing []holdfast.Outgoing
	for _, m := range messages {
		outgoing = append(outgoing, holdfast.NewOutgoing(m.body(), m.options()...))
	}
	results, err := queue.SendBatch(ctx, outgoing...)
	for _, result := range results {
		if result.Err != nil {
			described = append(described, object{"error": describeError(result.Err)})
		} else {
			described = append(described, object{"id": result.ID.String()})
		}
	}
	if err != nil {
		return object{"results": described, "failure": describeError(err)}
	}
	return object{"results": described}
}

func flood(ctx context.Context, queue *holdfast.Queue, lanes, count int) []any {
	results := make(chan error, lanes*count)
	for lane := range lanes {
		go func(lane int) {
			for n := range count {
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
