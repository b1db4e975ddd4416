package holdfast

import (
	"context"
	"fmt"
	"strings"

	"holdfast.example/proto/go/wire"
)

// A TxItem is one step of a transaction.
type TxItem struct {
	item    wire.TxItem
	send    Outgoing
	message *Message
	ofKind  bool  // a missing queue is created
	err     error // why the step could not be made
}

// TxSend is the step that sends a message to the queue.
func (q *Queue) TxSend(body []byte, options ...SendOption) TxItem {
	return TxItem{item: wire.TxItem{Queue: q.name, Kind: wire.TxSend}, send: Outgoing{body, options}}
}

// TxCancel is the step that cancels the messages with a key, like [Queue.Cancel].
func (q *Queue) TxCancel(key string, options ...CancelOption) TxItem {
	return TxItem{item: wire.TxItem{Queue: q.name, Kind: wire.TxCancel, Cancel: newCancel(key, options)}}
}

// TxAck is the step that acks the message.
func (m *Message) TxAck() TxItem {
	return TxItem{item: wire.TxItem{Queue: m.Queue, Kind: wire.TxAck}, message: m}
}

// Finish acks the message and runs the other steps in one transaction. After it has succeeded, a worker
// ignores what the handler returns. The ack takes effect first, so a step can send a successor with the job's own
// dedup id. If a step fails, [Error].Item has its index; that of the ack is len(steps).
func (m *Message) Finish(ctx context.Context, steps ...TxItem) error {
	if m.client == nil {
		return errNoServer()
	}
	_, err := m.client.Tx(ctx, append([]TxItem{m.TxAck()}, steps...)...)
	if rejection := asError(err); rejection != nil {
		countAckLast(&rejection.ErrorDetail, int64(len(steps)))
	}
	return err
}

// countAckLast renumbers the step that an error names, so that the caller's steps begin at 0.
func countAckLast(detail *wire.ErrorDetail, steps int64) {
	const name = "items[%d]"
	given := func(sent int64) int64 { return (sent + steps) % (steps + 1) }
	if detail.Item != nil {
		detail.Item = new(given(*detail.Item))
	}
	var sent int64
	if _, err := fmt.Sscanf(detail.Element, name, &sent); err == nil {
		rename := strings.NewReplacer(fmt.Sprintf(name, sent), fmt.Sprintf(name, given(sent)))
		detail.Element, detail.Message = rename.Replace(detail.Element), rename.Replace(detail.Message)
	}
}

// Tx runs up to 256 steps atomically and once, and returns one result for each. If a step fails, nothing
// changes and [Error].Item has its index.
func (c *Client) Tx(ctx context.Context, steps ...TxItem) (results []wire.TxResult, err error) {
	items := make([]wire.TxItem, len(steps))
	var queuesOfKinds []string
	for i, step := range steps {
		if step.err != nil {
			return nil, step.err
		}
		if step.ofKind {
			queuesOfKinds = append(queuesOfKinds, step.item.Queue)
		}
		if items[i] = step.item; step.message != nil {
			step.message.ownSettles.Add(1)
			defer step.message.ownSettles.Add(-1)
			items[i].Settle = new(outcome{kind: wire.SettleAck}.entry(step.message))
		} else if step.item.Kind == wire.TxSend {
			entries := []wire.SendEntry{step.send.entry()}
			items[i].Send = &entries[0]
			if hook := c.options.Hooks.Send; hook != nil {
				done := hook(ctx, step.item.Queue, entries)
				defer func() { done(err) }()
			}
		}
	}
	build := func(n number) wire.Request {
		return &wire.TxRequest{Items: items, Session: n.session, Epoch: n.epoch, Sequence: n.sequence}
	}
	var reply wire.TxReply
	err = c.withQueuesOfKinds(ctx, queuesOfKinds, func() error { return c.producer.runWhole(ctx, build, &reply) })
	if err == nil {
		err = checkCount(len(reply.Results), len(steps))
	}
	if err != nil {
		return nil, err
	}
	for i, step := range steps {
		if step.message != nil {
			step.message.ending.Store(&settled{state: reply.Results[i].State, late: reply.Results[i].Late})
		}
	}
	return reply.Results, nil
}
