// The loads through the Go client.
package main

import (
	"context"
	"log"
	"sync"
	"sync/atomic"
	"time"

	holdfast "holdfast.example/proto/go"
)

const senders, held, unhandled, pause = 32, 1024, 4096, 2 * time.Millisecond

var sent atomic.Int64
var gate sync.Mutex

func sendBatches(queue *holdfast.Queue) {
	batch := make([]holdfast.Outgoing, 32)
	for i := range batch {
		batch[i] = holdfast.NewOutgoing(make([]byte, 100))
	}
	for {
		gate.Lock()
		for sent.Load() > counted.Load()+unhandled {
			time.Sleep(pause)
		}
		gate.Unlock()
		must(queue.SendBatch(context.Background(), batch...))
		sent.Add(int64(len(batch)))
	}
}

func lives(queue *holdfast.Queue) {
	for i := 0; i < senders; i++ {
		go sendBatches(queue)
	}
	count := func(context.Context, *holdfast.Message) error {
		counted.Add(1)
		return nil
	}
	log.Fatal(queue.Work(context.Background(), count, holdfast.Concurrency(held)))
}

type holdfastJobs struct{ queue *holdfast.Queue }

func optionsOf(j job) []holdfast.SendOption {
	if mode == "plain" {
		return nil
	}
	return []holdfast.SendOption{holdfast.Key(j.ID), holdfast.DedupID(j.ID)}
}

func (h holdfastJobs) send(j job) {
	must(h.queue.SendJSON(context.Background(), j, optionsOf(j)...))
}

func (h holdfastJobs) fill(batches int) {
	batch := make([]holdfast.Outgoing, batchSize)
	for ; batches > 0; batches-- {
		for i := range batch {
			j := newJob()
			batch[i] = must(holdfast.NewOutgoingJSON(j, optionsOf(j)...))
		}
		must(h.queue.SendBatch(context.Background(), batch...))
	}
}

func (h holdfastJobs) work() {
	decode := func(_ context.Context, m *holdfast.Message) error {
		var j job
		check(m.JSON(&j))
		handle(j)
		return nil
	}
	log.Fatal(h.queue.Work(context.Background(), decode, holdfast.Concurrency(concurrency)))
}

func main() {
	queue := must(holdfast.New(holdfast.Options{})).Queue(queueName)
	if mode == "lives" {
		go lives(queue)
	} else {
		go run(holdfastJobs{queue})
	}
	report()
}
