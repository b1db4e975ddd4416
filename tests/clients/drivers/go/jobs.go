package main

import (
	"context"
	"slices"
	"time"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/wire"
)

// By the numbers of wire.JobState.
var jobStates = []string{"unknown", "waiting", "running", "retrying", "dead", "done", "cancelled", "expired", "removed"}

func (c command) target() holdfast.Target {
	if c.Job != "" {
		return holdfast.ByID(must(wire.ParseID(c.Job)))
	}
	return holdfast.ByKey(c.Key)
}

func describeJob(job *wire.Job, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	return object{
		"id": job.ID.String(), "state": jobStates[job.State], "result": string(job.Result), "progress": job.Progress,
		"attempts": len(job.Attempts),
	}, nil
}

func finished(ctx context.Context, queue *holdfast.Queue, c command) (object, error) {
	state := wire.JobState(max(slices.Index(jobStates, c.State), 0))
	options := holdfast.FinishedOptions{Key: c.Key, State: state, Limit: c.Limit}
	if c.Before != 0 {
		options.Before = time.UnixMilli(c.Before)
	}
	jobs, err := queue.Finished(ctx, options)
	described := []object{}
	for i := range jobs {
		described = append(described, must(describeJob(&jobs[i], nil)))
	}
	return object{"jobs": described}, err
}

func cancel(ctx context.Context, queue *holdfast.Queue, c command) (object, error) {
	var options []holdfast.CancelOption
	if c.IncludeReady {
		options = append(options, holdfast.IncludeReady())
	}
	if c.Revoke {
		options = append(options, holdfast.Revoke())
	}
	if !c.Report {
		return object{}, queue.Cancel(ctx, c.Key, options...)
	}
	report, err := queue.CancelWithReport(ctx, c.target(), options...)
	return object{"cancelled": report.Cancelled, "left": report.Left, "explanation": report.Explanation}, err
}
