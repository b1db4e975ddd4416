//go:build ignore

// The loads through River. ../prepare builds this file and common.go in the module of tests/tools/river.
package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

const connections = 32

var ctx = context.Background()

func (job) Kind() string { return "load" }

func (job) InsertOpts() river.InsertOpts {
	return river.InsertOpts{Queue: queueName, UniqueOpts: river.UniqueOpts{ByArgs: true}}
}

type riverJobs struct {
	pool   *pgxpool.Pool
	client *river.Client[pgx.Tx]
}

func (r riverJobs) send(j job) { must(r.client.Insert(ctx, j, nil)) }

func (r riverJobs) fill(batches int) {
	batch := make([]river.InsertManyParams, batchSize)
	for ; batches > 0; batches-- {
		for i := range batch {
			batch[i].Args = newJob()
		}
		must(r.client.InsertManyFast(ctx, batch))
	}
	must(r.pool.Exec(ctx, "ANALYZE river_job")) // Autovacuum would do so only after the run.
}

func (r riverJobs) work() { check(r.client.Start(ctx)) }

func main() {
	settings := must(pgxpool.ParseConfig(os.Getenv("DATABASE_URL")))
	settings.MaxConns = connections
	pool := must(pgxpool.NewWithConfig(ctx, settings))
	driver := riverpgxv5.New(pool)
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	must(must(rivermigrate.New(driver, &rivermigrate.Config{Logger: logger})).Migrate(ctx, rivermigrate.DirectionUp, nil))

	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, j *river.Job[job]) error {
		handle(j.Args)
		return nil
	}))
	client := must(river.NewClient(driver, &river.Config{
		FetchCooldown: river.FetchCooldownMin,
		Logger:        logger,
		Queues:        map[string]river.QueueConfig{queueName: {MaxWorkers: concurrency}},
		Workers:       workers,
	}))
	go run(riverJobs{pool, client})
	report()
}
