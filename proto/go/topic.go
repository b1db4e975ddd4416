package holdfast

import (
	"context"
	"time"

	"holdfast.example/proto/go/wire"
)

// A Topic copies each published message to the queues that subscribe to it.
type Topic struct {
	client *Client
	name   string
}

// Create creates the topic unless it exists.
func (t *Topic) Create(ctx context.Context) error {
	_, err := t.client.Ops.TopicCreate(ctx, wire.TopicCreateRequest{Topic: t.name})
	return err
}

// Subscribe makes a queue receive the messages whose tag matches filter, such as "a || b". An empty
// filter matches every message.
func (t *Topic) Subscribe(ctx context.Context, queue, filter string) error {
	if filter == "" {
		filter = "*" // A subscription keeps a filter that the request omits.
	}
	_, err := t.client.Ops.TopicSubscribe(ctx, wire.TopicSubscribeRequest{Topic: t.name, Queue: queue, Filter: filter})
	return err
}

// SubscribeWhere makes a queue receive the messages whose attributes match an expression, such as
// "region = 'eu' AND amount > 100". The expression "*" removes an earlier one. A tag filter stays.
func (t *Topic) SubscribeWhere(ctx context.Context, queue, where string) error {
	_, err := t.client.Ops.TopicSubscribe(ctx, wire.TopicSubscribeRequest{Topic: t.name, Queue: queue, Where: where})
	return err
}

// Publish stores a message in all matching queues atomically. Retries never store it twice.
func (t *Topic) Publish(ctx context.Context, body []byte, options ...SendOption) (Result, error) {
	results, err := t.PublishBatch(ctx, Outgoing{body, options})
	return results[0], err
}

// PublishBatch publishes any number of messages, and reports on them like [Queue.SendBatch].
func (t *Topic) PublishBatch(ctx context.Context, messages ...Outgoing) ([]Result, error) {
	return t.client.producer.send(ctx, destination{name: t.name, topic: true}, messages)
}

// PublishWhenDue lets the topic hold a message until its [Delay] or [DeliverAt]. The subscribers of that
// moment get it.
func (t *Topic) PublishWhenDue(ctx context.Context, body []byte, options ...SendOption) (Result, error) {
	to := destination{name: t.name, topic: true, whenDue: true}
	results, err := t.client.producer.send(ctx, to, []Outgoing{{body, options}})
	return results[0], err
}

// Cancel removes the messages of [Topic.PublishWhenDue] with a key. It returns [ErrMessageNotFound] if
// the topic holds none.
func (t *Topic) Cancel(ctx context.Context, key string) error {
	return t.modify(ctx, wire.TopicModifyRequest{Kind: wire.ModifyCancel, Key: key})
}

// Reschedule makes the messages of [Topic.PublishWhenDue] with a key due after delay.
func (t *Topic) Reschedule(ctx context.Context, key string, delay time.Duration) error {
	return t.modify(ctx, wire.TopicModifyRequest{Kind: wire.ModifyReschedule, Key: key, Delay: new(max(delay, 0))})
}

func (t *Topic) modify(ctx context.Context, request wire.TopicModifyRequest) error {
	request.Topic = t.name
	return modifyPages(func(cursor []byte) (*wire.ModifyReply, error) {
		request.Cursor = cursor
		return t.client.Ops.TopicModify(ctx, request)
	})
}

// Prepare stores a message that no queue gets until it is committed. Retries never store it twice.
func (t *Topic) Prepare(ctx context.Context, body []byte, options ...SendOption) (id ID, err error) {
	entries := []wire.SendEntry{Outgoing{body, options}.entry()}
	if hook := t.client.options.Hooks.Send; hook != nil {
		done := hook(ctx, t.name, entries)
		defer func() { done(err) }()
	}
	var reply wire.TopicPrepareReply
	err = t.client.producer.runWhole(ctx, func(n number) wire.Request {
		return withHandlersRoom(ctx, &wire.TopicPrepareRequest{
			Topic: t.name, Send: &entries[0], Session: n.session, Epoch: n.epoch, Sequence: n.sequence,
		})
	}, &reply)
	return reply.ID, err
}

// Commit publishes a prepared message. It returns [ErrAlreadyDecided] if that was rolled back.
func (t *Topic) Commit(ctx context.Context, id ID) error {
	_, err := t.client.Ops.TopicDecide(ctx, wire.TopicDecideRequest{Topic: t.name, ID: id, Kind: wire.DecisionCommit})
	return err
}

// Rollback discards a prepared message. It returns [ErrAlreadyDecided] if that was committed.
func (t *Topic) Rollback(ctx context.Context, id ID) error {
	_, err := t.client.Ops.TopicDecide(ctx, wire.TopicDecideRequest{Topic: t.name, ID: id, Kind: wire.DecisionRollback})
	return err
}

// Check returns up to limit prepared messages that are still undecided, and waits up to a minute for the
// first. Commit or roll back each by its ID. One that you leave undecided is offered again later.
func (t *Topic) Check(ctx context.Context, limit uint32, wait time.Duration) ([]wire.Message, error) {
	return t.CheckFiltered(ctx, "", limit, wait)
}

// CheckFiltered is like [Topic.Check], but takes only the messages whose tag matches filter, such as "a || b".
// Use it if several services prepare messages for one topic.
func (t *Topic) CheckFiltered(ctx context.Context, filter string, limit uint32, wait time.Duration) ([]wire.Message, error) {
	reply, err := t.client.Ops.TopicCheck(ctx, wire.TopicCheckRequest{Topic: t.name, Max: limit, Wait: wait, Filter: filter})
	if err != nil {
		return nil, err
	}
	return reply.Messages, nil
}
