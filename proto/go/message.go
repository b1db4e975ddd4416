package holdfast

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"sync/atomic"
	"time"

	"holdfast.example/proto/go/wire"
)

// A Message is one delivery of a message. Its most used fields are Body, ID, Attributes, Keys, Group,
// Deliveries, Failures and LastTry. Attribute values are nil, bool, int64, float64, string or []byte.
type Message struct {
	wire.Message

	client *Client
	ending atomic.Pointer[settled] // set once the delivery is settled
	// ownSettles counts the handler's own requests that may end the delivery. It falls only after they have set ending.
	ownSettles atomic.Int32

	result         atomic.Pointer[[]byte]
	unsentProgress atomic.Pointer[string]
	renewer        chan struct{}   // wakes the worker that renews the lease; nil after Receive
	stopping       <-chan struct{} // it is closed when that worker begins to stop
}

func (q *Queue) newMessage(record *wire.Message) *Message {
	m := &Message{Message: *record, client: q.client}
	m.Queue = q.name
	return m
}

// JSON decodes the body into value.
func (m *Message) JSON(value any) error { return json.Unmarshal(m.Body, value) }

// SetResult gives the job a result, which is stored with the ack, and only then. It returns [ErrTooLarge] if
// the result exceeds 64 KiB.
func (m *Message) SetResult(result []byte) error {
	if len(result) > wire.LimitResult {
		return errorf(wire.StatusTooLarge, "the result has %d bytes, but the limit is %d", len(result), wire.LimitResult)
	}
	m.result.Store(new(bytes.Clone(result)))
	return nil
}

// SetResultJSON is like [Message.SetResult], with a value as JSON.
func (m *Message) SetResultJSON(value any) error {
	result, err := json.Marshal(value)
	if err != nil {
		return errorf(wire.StatusInvalidArgument, "cannot encode the result as JSON: %w", err)
	}
	return m.SetResult(result)
}

// SetProgress reports progress as a short text, without waiting. A worker sends the latest value at most once a
// second. After [Queue.Receive], [Message.Extend] sends it.
func (m *Message) SetProgress(text string) {
	text = strings.ToValidUTF8(text[:min(len(text), wire.LimitProgress)], "")
	if m.unsentProgress.Swap(&text) == nil {
		notify(m.renewer)
	}
}

// LoadCheckpoint decodes the value that an earlier attempt of this job has saved last. If there is none, it leaves value
// as it is.
func (m *Message) LoadCheckpoint(value any) error {
	if len(m.Checkpoint) == 0 {
		return nil
	}
	return json.Unmarshal(m.Checkpoint, value)
}

// SaveCheckpoint stores a value of up to 4 KiB as JSON, which the next attempt gets, and renews the lease. Return its
// error from the handler: if the worker is stopping, that is [Later], so that the job goes on in another worker.
func (m *Message) SaveCheckpoint(ctx context.Context, value any) error {
	checkpoint, err := json.Marshal(value)
	if err != nil {
		return errorf(wire.StatusInvalidArgument, "cannot encode the checkpoint as JSON: %w", err)
	}
	lease := max(m.NextVisibleAt.Sub(m.LeasedSince), time.Millisecond)
	if err := m.settle(ctx, outcome{kind: wire.SettleExtend, delay: &lease, checkpoint: checkpoint}).err; err != nil {
		return err
	}
	select {
	case <-m.stopping:
		return Later(0)
	default:
		return nil
	}
}

// Ack deletes the message.
func (m *Message) Ack(ctx context.Context) error {
	return m.settle(ctx, outcome{kind: wire.SettleAck}).err
}

// Fail counts a failure. The queue's retry policy decides when the message is delivered again.
func (m *Message) Fail(ctx context.Context, reason string) error {
	return m.settle(ctx, outcome{kind: wire.SettleFail, reason: reason}).err
}

// Release returns the message to the queue after delay, without counting a failure.
func (m *Message) Release(ctx context.Context, delay time.Duration) error {
	return m.settle(ctx, outcome{kind: wire.SettleRelease, delay: new(max(delay, 0))}).err
}

// Reject moves the message to the dead-letter queue, or parks it if there is none.
func (m *Message) Reject(ctx context.Context, reason string) error {
	return m.settle(ctx, outcome{kind: wire.SettleReject, reason: reason}).err
}

// Extend makes the lease end after the given time from now. A worker does this by itself.
func (m *Message) Extend(ctx context.Context, lease time.Duration) error {
	return m.settle(ctx, outcome{kind: wire.SettleExtend, delay: &lease}).err
}

// An outcome says how to settle a message.
type outcome struct {
	kind      wire.SettleKind
	delay     *time.Duration
	reason    string
	untouched bool
	backoff   bool // the node cuts the delay to the queue's max_delay

	pauseGroup  bool
	maxFailures uint32
	checkpoint  []byte
}

// Settles with the same key can share a request.
type settleKey struct {
	queue     string
	kind      wire.SettleKind
	untouched bool
	backoff   bool
	isolation wire.Isolation
}

func (o outcome) key(queue string) settleKey {
	return settleKey{queue: queue, kind: o.kind, untouched: o.untouched, backoff: o.backoff}
}

func (o outcome) entry(m *Message) wire.SettleEntry {
	entry := wire.SettleEntry{Receipt: m.Receipt, Delay: o.delay, Reason: bothEnds(o.reason)}
	entry.PauseGroup, entry.MaxFailures, entry.Checkpoint = o.pauseGroup, o.maxFailures, o.checkpoint
	if result := m.result.Load(); result != nil && o.kind == wire.SettleAck {
		entry.Result = *result
	}
	if progress := m.unsentProgress.Load(); progress != nil && o.kind == wire.SettleExtend {
		entry.Progress = *progress
	}
	return entry
}

func settleBytes(entry wire.SettleEntry) int {
	return len(entry.Reason) + len(entry.Result) + len(entry.Checkpoint)
}

// settled is the cluster's response for one receipt.
type settled struct {
	state    wire.MessageState
	late     bool
	capped   bool
	deadline time.Time // of an extended lease, on the local clock
	err      error
}

// bothEnds bounds a reason. The node shortens it further, and marks the cut.
func bothEnds(reason string) string {
	const endBytes = 2048
	if len(reason) <= 2*endBytes {
		return reason
	}
	return reason[:endBytes] + reason[len(reason)-endBytes:]
}

func errNoServer() error {
	const text = "a made-up message has no server; to test this call, send the message and use Drain"
	return errorf(wire.StatusInvalidArgument, text)
}

func (m *Message) settle(ctx context.Context, o outcome) settled {
	if m.client == nil {
		return settled{err: errNoServer()}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, m.client.options.Timeout, errClientTimeout)
	defer cancel()
	m.ownSettles.Add(1)
	defer m.ownSettles.Add(-1)
	entry := o.entry(m)
	result, err := m.client.settles.do(ctx, o.key(m.Queue), entry, settleBytes(entry))
	if err != nil {
		result.err = err
	}
	if result.err == nil && o.kind != wire.SettleExtend {
		m.ending.Store(&result)
	}
	return result
}

func (c *Client) settleAll(ctx context.Context, g *gate, key settleKey, entries []wire.SettleEntry) ([]settled, error) {
	return c.settleWithOffer(ctx, g, key, entries, &offer{})
}

func (c *Client) settleWithOffer(
	ctx context.Context, g *gate, key settleKey, entries []wire.SettleEntry, o *offer,
) ([]settled, error) {
	var reply wire.SettleReply
	request := &wire.SettleRequest{
		Queue: key.queue, Kind: key.kind, Untouched: key.untouched, Isolation: key.isolation, Entries: entries,
		Backoff: key.backoff, Stream: o.prefix, Credit: uint32(o.credit),
	}
	call := &call{request: request, reply: &reply, gate: g}
	err := c.run(ctx, call)
	o.record(&reply, err)
	if err != nil {
		return nil, err
	}
	results := make([]settled, len(reply.Results))
	for i, r := range reply.Results {
		if r.ResultDropped {
			c.warnOfDroppedResults(key.queue)
		}
		err := entryError(r.Status, r.ErrorDetail)
		// An ack or an extension can be repeated. Any other retry finds its own receipt used up.
		if call.doubt && key.kind != wire.SettleAck && key.kind != wire.SettleExtend {
			if r.GivenBack && (key.kind != wire.SettleReject || r.State == wire.MessageParked) {
				err = nil
			} else if hasStatus(err, wire.StatusStaleReceipt, wire.StatusMessageNotFound) &&
				!needsPlainRelease(key.untouched, err) {
				err = unknownOutcome(err)
			}
		}
		results[i] = settled{r.State, r.Late, r.Capped, call.sentAt.Add(r.NextVisibleAt.Sub(call.clusterTime)), err}
	}
	return results, checkCount(len(results), len(entries))
}

func (c *Client) warnOfDroppedResults(queue string) {
	if _, reported := c.withoutHistory.LoadOrStore(queue, true); !reported {
		const text = "holdfast: the results of jobs are not stored, because the queue keeps no history: set its keep_finished"
		c.options.Logger.Warn(text, "queue", queue)
	}
}
