//go:build ignore

// The jobs of the Go client, declared as a kind.
package main

import (
	"context"
	"log"

	holdfast "holdfast.example/proto/go"
)

var (
	jobs = holdfast.NewJobs(nil)
	load = holdfast.NewKind[job](jobs, "load", holdfast.KindOptions{Queue: queueName})
)

type kindJobs struct{}

func (kindJobs) send(j job) {
	must(load.Send(context.Background(), j, holdfast.Key(j.ID), holdfast.DedupID(j.ID)))
}

func (kindJobs) fill(batches int) {
	batch := make([]holdfast.Outgoing, batchSize)
	for ; batches > 0; batches-- {
		for i := range batch {
			j := newJob()
			batch[i] = must(load.Outgoing(j, holdfast.Key(j.ID), holdfast.DedupID(j.ID)))
		}
		must(must(jobs.Client()).Queue(queueName).SendBatch(context.Background(), batch...))
	}
}

func (kindJobs) work() {
	load.Handle(func(_ context.Context, j job) error {
		handle(j)
		return nil
	})
	log.Fatal(jobs.Work(context.Background(), holdfast.Concurrency(concurrency)))
}

func main() {
	go run(kindJobs{})
	report()
}
