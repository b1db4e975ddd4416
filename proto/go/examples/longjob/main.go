// A job outlasts its lease. The worker renews the lease, and cancels the context if it is lost.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	holdfast "holdfast.example/proto/go"
)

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
	videos := client.Queue("videos")
	if err := videos.Ensure(ctx, holdfast.WithLease(3*time.Second)); err != nil {
		return err
	}
	if _, err := videos.Send(ctx, []byte("holiday.mp4")); err != nil {
		return err
	}

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	return videos.Work(ctx, func(ctx context.Context, m *holdfast.Message) error {
		select {
		case <-time.After(5 * time.Second): // the work
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		fmt.Printf("%s encoded in delivery %d\n", m.Body, m.Deliveries)
		stop()
		return nil
	}, holdfast.GiveUpAfter(time.Hour))
}
