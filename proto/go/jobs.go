package holdfast

import (
	"context"
	"time"

	"holdfast.example/proto/go/wire"
)

const (
	// One request of Wait waits for this long.
	longPoll = 30 * time.Second
	// A node waits for this long if a JOB_WAIT has no wait.
	defaultJobWait = 20 * time.Second
)

// A Target selects a job. [ByID] and [ByKey] return one.
type Target struct {
	id  *ID
	key string
	tag string // only for the cancel of a kind
}

// ByID selects the job with this id.
func ByID(id ID) Target { return Target{id: &id} }

// ByKey selects the jobs that were sent with this key. If there are several, a status is that of the oldest one that
// has not ended, or else of the one that ended last.
func ByKey(key string) Target { return Target{key: key} }

// Status returns the status of a job in any state. Its State is wire.JobUnknown if the queue knows no such job.
func (q *Queue) Status(ctx context.Context, target Target) (*wire.Job, error) {
	return jobOf(q.client.Ops.JobStatus(ctx, wire.JobStatusRequest{Queue: q.name, ID: target.id, Key: target.key}))
}

// Wait returns the status of a job when it has ended or is unknown. When timeout has passed, it returns the current
// status, so check State. With a timeout of 0, only the end of ctx limits the wait, which is an error.
func (q *Queue) Wait(ctx context.Context, target Target, timeout time.Duration) (*wire.Job, error) {
	start := time.Now()
	left := func() time.Duration {
		if timeout == 0 {
			return longPoll
		}
		return min(timeout-time.Since(start), longPoll)
	}
	job, err := q.Status(ctx, target)
	if err != nil {
		return nil, err
	}
	id := job.ID // the key may come to mean another job
	for isUnfinished(job.State) && left() > 0 {
		wait := max(left(), 0).Truncate(time.Millisecond) + time.Millisecond
		next, err := jobOf(q.client.Ops.JobWait(ctx, wire.JobWaitRequest{Queue: q.name, ID: &id, Wait: &wait}))
		if err == nil {
			job = next
		} else if !hasStatus(err, wire.StatusNoLeader, wire.StatusTimeout) || ctx.Err() != nil || left() <= 0 {
			return nil, err
		}
	}
	return job, nil
}

func isUnfinished(state wire.JobState) bool {
	return state == wire.JobWaiting || state == wire.JobRunning || state == wire.JobRetrying
}

func jobOf(reply *wire.JobReply, err error) (*wire.Job, error) {
	if err != nil {
		return nil, err
	}
	if reply.Job == nil {
		return nil, errorf(wire.StatusProtocolError, "the response has no job")
	}
	return reply.Job, nil
}

// FinishedOptions configure [Queue.Finished]. The zero value selects the latest 100 jobs.
type FinishedOptions struct {
	// Key selects the jobs that were sent with it.
	Key string
	// State selects the jobs that ended in it, such as wire.JobDead.
	State wire.JobState
	// Before selects the jobs that ended before it.
	Before time.Time
	// Limit is the largest number of jobs to return. The default is 100.
	Limit int
}

// Finished lists the jobs that have ended, newest first.
func (q *Queue) Finished(ctx context.Context, options FinishedOptions) ([]wire.Job, error) {
	if options.Limit == 0 {
		options.Limit = 100
	}
	request := wire.JobListRequest{Queue: q.name, Key: options.Key, State: options.State, Before: options.Before}
	var jobs []wire.Job
	for len(jobs) < options.Limit {
		request.Limit = uint32(min(options.Limit-len(jobs), wire.LimitList))
		page, err := q.client.Ops.JobList(ctx, request)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, page.Jobs...)
		if request.Cursor = page.Cursor; len(page.Cursor) == 0 {
			break
		}
	}
	return jobs, nil
}
