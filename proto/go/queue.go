package holdfast

import (
	"context"
	"maps"
	"time"

	"holdfast.example/proto/go/wire"
)

// A Queue is a handle for a named queue. It is safe for concurrent use.
type Queue struct {
	client *Client
	name   string
}

// A QueueOption sets a queue attribute. The functions whose names begin with "With" return one.
type QueueOption struct {
	name  string
	value any
}

func attributes(options []QueueOption) map[string]any {
	values := make(map[string]any, len(options))
	for _, option := range options {
		values[option.name] = option.value
	}
	return values
}

// Name returns the name of the queue.
func (q *Queue) Name() string { return q.name }

// Create creates the queue. It succeeds if the queue exists with these attributes, and returns
// [ErrQueueExists] if they differ.
func (q *Queue) Create(ctx context.Context, options ...QueueOption) error {
	_, err := q.client.Ops.QueueCreate(ctx, wire.QueueCreateRequest{Queue: q.name, Attributes: attributes(options)})
	return err
}

// Ensure creates the queue if it is missing. Otherwise it sets the given attributes, or returns an error that
// names the attribute. While nothing differs, the permission to send or receive is enough.
func (q *Queue) Ensure(ctx context.Context, options ...QueueOption) error {
	// Workers call this when they start, which they must be able to do in a full cluster.
	request := wire.QueueCreateRequest{
		Queue: q.name, Attributes: attributes(options), Ensure: true, Update: true, Reserve: true,
	}
	if _, err := q.client.Ops.QueueCreate(ctx, request); !hasStatus(err, wire.StatusUnsupported) {
		return err
	}
	// The cluster is at level 10, so the attributes can only be compared.
	request.Update = false
	reply, err := q.client.Ops.QueueCreate(ctx, request)
	if err != nil || !reply.Existed || len(options) == 0 {
		return err
	}
	return q.compare(ctx, request.Attributes)
}

// compare returns an error unless the queue has these attributes.
func (q *Queue) compare(ctx context.Context, named map[string]any) error {
	reply, err := q.client.Ops.QueueShow(ctx, wire.QueueShowRequest{Queue: q.name})
	if err != nil {
		return err
	}
	if len(reply.QueueInfos) != 1 {
		return errorf(wire.StatusProtocolError, "the response describes %d queues", len(reply.QueueInfos))
	}
	for name, value := range named {
		if duration, ok := value.(time.Duration); ok {
			value = (duration + time.Millisecond - 1).Milliseconds() // rounded up, as in the request
		}
		if reply.QueueInfos[0].Attributes[name] != value {
			differs := errorf(wire.StatusQueueExists, "the queue exists with another %s, which ensure can change "+
				"only at cluster level 11: use queue set to change it", name)
			differs.Element = name
			return differs
		}
	}
	return nil
}

// Set changes attributes of the queue. It returns [ErrForceRequired] if that would delete stored data.
func (q *Queue) Set(ctx context.Context, options ...QueueOption) error {
	return q.client.Ops.QueueSet(ctx, wire.QueueSetRequest{Queue: q.name, Attributes: attributes(options)})
}

// ForceSet changes attributes of the queue, even if that deletes stored data.
func (q *Queue) ForceSet(ctx context.Context, options ...QueueOption) error {
	return q.client.Ops.QueueSet(ctx, wire.QueueSetRequest{Queue: q.name, Attributes: attributes(options), Force: true})
}

// Stats returns the queue's counts.
func (q *Queue) Stats(ctx context.Context) (*wire.QueueInfo, error) {
	if q.name == "" { // the request would list all queues
		return nil, errorf(wire.StatusInvalidArgument, "the queue name is empty")
	}
	reply, err := q.client.Ops.Stats(ctx, wire.StatsRequest{Queue: q.name})
	if err != nil {
		return nil, err
	}
	if len(reply.QueueInfos) != 1 {
		return nil, errorf(wire.StatusProtocolError, "the response describes %d queues", len(reply.QueueInfos))
	}
	return &reply.QueueInfos[0], nil
}

// A CancelOption makes [Queue.Cancel] remove more than scheduled messages.
type CancelOption func(*wire.Cancel)

// IncludeReady also removes messages that are parked, or due but never delivered.
func IncludeReady() CancelOption { return func(c *wire.Cancel) { c.IncludeReady = true } }

// Revoke also removes messages that are ready again after a delivery, and those that a consumer holds, whose
// handlers are cancelled.
func Revoke() CancelOption { return func(c *wire.Cancel) { c.Revoke = true } }

func newCancel(key string, options []CancelOption) *wire.Cancel {
	c := &wire.Cancel{Key: key}
	for _, option := range options {
		option(c)
	}
	return c
}

// Cancel removes the scheduled messages that were sent with a key. It returns [ErrMessageNotFound],
// [ErrInFlight] or [ErrInvalidArgument] if the message is gone, leased or ready.
func (q *Queue) Cancel(ctx context.Context, key string, options ...CancelOption) error {
	_, err := q.CancelWithReport(ctx, ByKey(key), options...)
	return err
}

// A CancelReport says what a cancel has done.
type CancelReport struct {
	Cancelled int
	// Left is the number of messages with the key that are still there, and Explanation says why.
	Left        int
	Explanation string
}

// CancelWithReport is like [Queue.Cancel], but also takes an id, and tells how many messages were left.
func (q *Queue) CancelWithReport(ctx context.Context, target Target, options ...CancelOption) (CancelReport, error) {
	c := newCancel(target.key, options)
	request := wire.ModifyRequest{
		Queue: q.name, Kind: wire.ModifyCancel, ID: target.id, Key: target.key, Tag: target.tag,
		IncludeReady: c.IncludeReady, Revoke: c.Revoke,
	}
	var report CancelReport
	err := modifyPages(func(cursor []byte) (*wire.ModifyReply, error) {
		request.Cursor = cursor
		page, err := q.client.Ops.Modify(ctx, request)
		if err == nil {
			report.Cancelled += int(page.Count)
			if report.Left += int(page.Skipped); page.Explanation != "" {
				report.Explanation = page.Explanation
			}
		}
		return page, err
	})
	return report, err
}

// Reschedule makes the scheduled messages with a key ready after delay. It returns
// [ErrMessageNotFound], [ErrInFlight] or [ErrInvalidArgument] if the message is gone, leased or ready.
func (q *Queue) Reschedule(ctx context.Context, key string, delay time.Duration) error {
	return q.modify(ctx, wire.ModifyRequest{Kind: wire.ModifyReschedule, Key: key, Delay: new(max(delay, 0))})
}

// RescheduleAt is like [Queue.Reschedule], with a point in time.
func (q *Queue) RescheduleAt(ctx context.Context, key string, at time.Time) error {
	return q.modify(ctx, wire.ModifyRequest{Kind: wire.ModifyReschedule, Key: key, DeliverAt: at})
}

func (q *Queue) modify(ctx context.Context, request wire.ModifyRequest) error {
	request.Queue = q.name
	return modifyPages(func(cursor []byte) (*wire.ModifyReply, error) {
		request.Cursor = cursor
		return q.client.Ops.Modify(ctx, request)
	})
}

// modifyPages visits all pages of a key's messages.
func modifyPages(modify func(cursor []byte) (*wire.ModifyReply, error)) error {
	var cursor []byte
	for changed := false; ; {
		reply, err := modify(cursor)
		switch {
		case changed && hasStatus(err, wire.StatusMessageNotFound, wire.StatusInFlight, wire.StatusInvalidArgument):
			return nil // only the last page had nothing to change
		case changed && err != nil:
			return unknownOutcome(err)
		case err != nil || !reply.More:
			return err
		}
		changed, cursor = changed || reply.Count > 0, reply.Cursor
	}
}

// A Schedule says when a recurring message is sent. Set either Every or Cron.
type Schedule struct {
	// Every is the interval between firings, at least a second.
	Every time.Duration
	// Cron is a cron expression, and Zone its time zone, such as "Europe/Berlin". The default is UTC.
	Cron, Zone string
	// Until and Count end the rule, unless they are zero.
	Until time.Time
	Count uint64
	// CatchUp and Overlap decide about missed firings, and about firings while the last message exists.
	CatchUp wire.RecurCatchUp
	Overlap wire.RecurOverlap
}

// Recur creates or replaces the rule named key, by which the cluster sends a message repeatedly.
func (q *Queue) Recur(ctx context.Context, key string, when Schedule, body []byte, options ...SendOption) error {
	_, err := q.client.Ops.RecurSet(ctx, wire.RecurSetRequest{
		Queue: q.name, Key: key, Template: new(Outgoing{body, options}.entry()),
		Every: when.Every, Cron: when.Cron, Zone: when.Zone,
		Until: when.Until, Count: when.Count, CatchUp: when.CatchUp, Overlap: when.Overlap,
	})
	return err
}

// RunRecurring sends the message of the rule named key now, and returns its id. The rule's schedule stays as it is.
func (q *Queue) RunRecurring(ctx context.Context, key string) (ID, error) {
	reply, err := q.client.Ops.RecurRun(ctx, wire.RecurRunRequest{Queue: q.name, Key: key})
	if err != nil {
		return ID{}, err
	}
	return reply.ID, nil
}

// RemoveRecurring removes the rule named key.
func (q *Queue) RemoveRecurring(ctx context.Context, key string) error {
	return q.client.Ops.RecurRemove(ctx, wire.RecurRemoveRequest{Queue: q.name, Key: key})
}

// SetPush makes the gateways POST the queue's messages to url. The settings, which may be nil, are those
// of "holdfast push set".
func (q *Queue) SetPush(ctx context.Context, url string, settings map[string]any) error {
	values := map[string]any{}
	maps.Copy(values, settings)
	values["url"] = url
	_, err := q.client.Ops.PushSet(ctx, wire.PushSetRequest{Queue: q.name, Attributes: values})
	return err
}

// RemovePush stops pushing. The messages stay in the queue.
func (q *Queue) RemovePush(ctx context.Context) error {
	_, err := q.client.Ops.PushRemove(ctx, wire.PushRemoveRequest{Queue: q.name})
	return err
}

// ReceiveOptions configure [Queue.Receive].
type ReceiveOptions struct {
	// Max is the largest number of messages to return, up to 256. The default is 1.
	Max uint32
	// Wait is how long to wait if no message is ready, up to a minute.
	Wait time.Duration
	// Lease is how long the messages stay hidden from others. The default is the queue's lease.
	Lease time.Duration
	// Filter selects messages by tag, such as "a || b".
	Filter string
}

// Receive leases messages, and returns none if none became ready. The caller has to extend and settle
// them, and must not start one marked Follows until the previous one is acked. [Queue.Work] does all that.
func (q *Queue) Receive(ctx context.Context, options ReceiveOptions) ([]*Message, error) {
	request := wire.ReceiveRequest{
		Queues: []string{q.name}, Max: options.Max, Wait: &options.Wait, Filter: options.Filter, Attempt: randomID(),
	}
	if options.Lease != 0 {
		request.Lease = &options.Lease
	}
	reply, err := q.client.Ops.Receive(ctx, request)
	if hasStatus(err, wire.StatusUnknownOutcome) {
		q.undoReceive(request.Attempt)
	}
	if err != nil {
		return nil, err
	}
	messages := make([]*Message, len(reply.Messages))
	for i := range messages {
		messages[i] = q.newMessage(&reply.Messages[i])
	}
	return messages, nil
}

// undoReceive releases the messages of a receive whose caller did not get them. If that fails, their leases expire.
func (q *Queue) undoReceive(attempt []byte) {
	ended := make(chan error, 1)
	go func() {
		ended <- q.client.do(context.Background(), &wire.ReceiveCancelRequest{Queue: q.name, Attempt: attempt}, &wire.Empty{})
	}()
	select {
	case <-ended:
	case <-time.After(cleanUpWait):
	}
}
