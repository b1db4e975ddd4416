// A service writes its messages to an outbox table, in the same database transaction as its other changes.
// A relay sends the rows and then deletes them. The row id is the dedup id, so a relay that crashes between
// the two steps stores nothing twice.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	holdfast "holdfast.example/proto/go"
)

type row struct {
	id   int64 // must never be reused
	body string
}

// A table stands in for your database, so that the example needs no SQL driver.
type table struct {
	rows  []row
	crash bool
}

// pending is SELECT id, body FROM outbox ORDER BY id LIMIT 256.
func (t *table) pending() []row { return slices.Clone(t.rows[:min(len(t.rows), 256)]) }

// remove is DELETE FROM outbox WHERE id = $1.
func (t *table) remove(id int64) error {
	if t.crash {
		t.crash = false
		return errors.New("the database connection was lost")
	}
	t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return r.id == id })
	return nil
}

func relay(ctx context.Context, outbox *table, queue *holdfast.Queue) error {
	rows := outbox.pending()
	batch := make([]holdfast.Outgoing, len(rows))
	for i, r := range rows {
		batch[i] = holdfast.NewOutgoing([]byte(r.body), holdfast.DedupID(fmt.Sprint("outbox-", r.id)))
	}
	results, sendErr := queue.SendBatch(ctx, batch...)
	for i, result := range results {
		if result.Err == nil {
			if err := outbox.remove(rows[i].id); err != nil {
				return err
			}
		}
	}
	return sendErr
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	client, err := holdfast.New(holdfast.Options{})
	if err != nil {
		return err
	}
	defer client.Close()
	events := client.Queue("events")
	// The window has to be longer than the longest outage of the relay.
	if err := events.Ensure(ctx, holdfast.WithDedupWindow(24*time.Hour)); err != nil {
		return err
	}
	outbox := &table{rows: []row{{1, "order placed"}, {2, "order paid"}, {3, "order shipped"}}, crash: true}
	for len(outbox.pending()) > 0 {
		if err := relay(ctx, outbox, events); err != nil {
			log.Print("trying again: ", err)
			time.Sleep(time.Second)
		}
	}
	stats, err := events.Stats(ctx)
	if err == nil {
		fmt.Println(stats.Ready, "messages stored")
	}
	return err
}
