// The application of ../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

type item struct {
	SKU   string `json:"sku"`
	Count int    `json:"count"`
}

type order struct {
	Order int     `json:"order"`
	To    string  `json:"to"`
	Items []item  `json:"items"`
	Note  *string `json:"note,omitempty"`
}

type answer struct {
	Order int    `json:"order"`
	To    string `json:"to"`
	Count int    `json:"count"`
	By    string `json:"by"`
}

type holding struct {
	Name   string `json:"name"`
	WaitMs int    `json:"wait_ms,omitempty"`
}

type (
	file    struct{ Rows int }
	entry   struct{ N int }
	nothing struct{}
)

var (
	client = must(holdfast.New(holdfast.Options{Timeout: time.Minute}))
	jobs   = holdfast.NewJobs(client)
	echo   = holdfast.NewKindWithResult[order, answer](jobs, "echo", holdfast.KindOptions{Priority: 3})
	newer  = holdfast.NewKind[nothing](jobs, "newer", holdfast.KindOptions{})
	fail   = holdfast.NewKind[nothing](jobs, "fail", holdfast.KindOptions{Queue: "bad", Tries: 3})
	holdA  = holdfast.NewKind[holding](jobs, "hold_a", holdfast.KindOptions{Queue: "a"})
	holdB  = holdfast.NewKind[holding](jobs, "hold_b", holdfast.KindOptions{Queue: "b"})
	holdC  = holdfast.NewKind[holding](jobs, "hold_c", holdfast.KindOptions{Queue: "c"})
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func hold(ctx context.Context, args holding) error {
	fmt.Println("begin", args.Name)
	for _, err := os.Stat(args.Name); err != nil; _, err = os.Stat(args.Name) {
		time.Sleep(5 * time.Millisecond)
	}
	if args.WaitMs != 0 && holdfast.CurrentJob(ctx).Deliveries == 1 {
		return holdfast.LaterWithGroup(time.Duration(args.WaitMs) * time.Millisecond)
	}
	fmt.Println("end", args.Name)
	return nil
}

func importRows(ctx context.Context, args file) error {
	job, row := holdfast.CurrentJob(ctx), 0
	check(job.LoadCheckpoint(&row))
	fmt.Println("resume", row)
	for ; row < args.Rows; row += 100 {
		fmt.Println("rows", row)
		time.Sleep(5 * time.Millisecond)
		if err := job.SaveCheckpoint(ctx, row+100); err != nil {
			return err
		}
		fmt.Println("saved", row+100)
	}
	return nil
}

func index(_ context.Context, batch []*holdfast.BatchJob[entry]) error {
	var numbers []int
	for _, job := range batch {
		if numbers = append(numbers, job.Args.N); job.Args.N == 3 {
			job.Err = holdfast.Reject("3 is not welcome")
		}
	}
	slices.Sort(numbers)
	fmt.Printf("batch %s\n", must(json.Marshal(numbers)))
	if numbers[0] < 0 {
		return errors.New("the index is down")
	}
	return nil
}

func declareHandlers() {
	echo.HandleWithResult(func(_ context.Context, args order) (answer, error) {
		result := answer{Order: args.Order, To: args.To, By: "go"}
		for _, each := range args.Items {
			result.Count += each.Count
		}
		return result, nil
	})
	reports := holdfast.KindOptions{Queue: "reports"}
	if os.Getenv("NO_NIGHTLY") == "" {
		reports.Schedule = holdfast.Schedule{Cron: "0 3 * * *", Zone: "Europe/Berlin"}
	}
	holdfast.NewKind[nothing](jobs, "nightly", reports).Handle(func(context.Context, nothing) error { return nil })
	fail.Handle(func(ctx context.Context, _ nothing) error {
		fmt.Println("last try", holdfast.CurrentJob(ctx).LastTry)
		return errors.New("the mail server is down")
	})
	limited := holdfast.KindOptions{Queue: "bad", Tries: 1, TimeLimit: 300 * time.Millisecond}
	holdfast.NewKind[nothing](jobs, "hang", limited).Handle(func(ctx context.Context, _ nothing) error {
		<-ctx.Done()
		return ctx.Err()
	})
	holdA.Handle(hold)
	holdB.Handle(hold)
	holdC.Handle(hold)
	holdfast.NewKind[file](jobs, "import_rows", holdfast.KindOptions{Queue: "imports", Tries: 2}).Handle(importRows)
	batches := holdfast.BatchOptions{Size: 5, Within: must(time.ParseDuration(os.Getenv("BATCH_WAIT") + "s"))}
	holdfast.NewKind[entry](jobs, "index", holdfast.KindOptions{Queue: "search"}).HandleBatch(batches, index)
}

func send(ctx context.Context) {
	later, paid := holdfast.Delay(time.Hour), holdfast.ByKey("paid")
	must(echo.Send(ctx, order{Order: 1, To: "ann", Items: []item{}}, later, holdfast.Key("later"), holdfast.Group("ann"),
		holdfast.Attribute("region", "eu")))
	must(echo.Send(ctx, order{Order: 2, To: "bob"}, later, holdfast.Key("paid")))
	fmt.Println("cancelled", must(echo.Cancel(ctx, paid)), must(echo.Cancel(ctx, paid)), must(fail.Cancel(ctx, paid)))
	must(client.Tx(ctx, holdA.TxSend(holding{Name: "in a transaction"})))
	bundle := must(holdC.OpenBundle(ctx, "import", holdfast.BundleOptions{}))
	check(holdB.SendAll(ctx, []holding{{Name: "part 1"}, {Name: "part 2"}}, holdfast.PartOf(bundle)))
	check(holdC.CloseBundle(ctx, bundle, holding{Name: "final"}))
	row := must(echo.OutboxRow(order{Order: 3, To: "eve", Items: []item{}}))
	columns := map[string]any{"queue": row.Queue, "tag": row.Tag, "body": row.Body, "priority": row.Priority}
	fmt.Printf("row %s\n", must(json.Marshal(columns)))
	cancelled := must(newer.Send(ctx, nothing{}, holdfast.Key("gone")))
	must(newer.Cancel(ctx, holdfast.ByKey("gone")))
	var failure *holdfast.JobFailedError
	_, err := cancelled.Result(ctx)
	fmt.Println("failed", errors.As(err, &failure) && failure.Job.State == wire.JobCancelled)
}

func main() {
	declareHandlers()
	switch ctx := context.Background(); os.Args[1] {
	case "work":
		check(jobs.Work(ctx, holdfast.Concurrency(must(strconv.Atoi(os.Args[2]))), holdfast.Ahead(must(strconv.Atoi(os.Args[3])))))
	case "ask":
		sent := must(echo.Send(ctx, order{Order: 17, To: `Zoë "<a>"`, Items: []item{{"a", 2}, {"b", 3}}}))
		fmt.Printf("%s\n", must(json.Marshal(must(sent.Result(ctx)))))
	case "send":
		send(ctx)
	case "schedule":
		check(jobs.SetSchedules(ctx, os.Args[2]))
	}
}
