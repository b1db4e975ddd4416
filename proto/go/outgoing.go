package holdfast

import (
	"bytes"
	"encoding/json"
	"strings"
	"time"

	"holdfast.example/proto/go/wire"
)

// An ID identifies a message.
type ID = wire.ID

// An Outgoing is a message for a batch, a transaction or a recurring rule.
type Outgoing struct {
	Body    []byte
	Options []SendOption
}

// NewOutgoing returns a message with the given body and options.
func NewOutgoing(body []byte, options ...SendOption) Outgoing { return Outgoing{body, options} }

var asJSON = Attribute("content-type", "application/json")

// NewOutgoingJSON returns a message whose body is value as JSON, with the attribute content-type.
func NewOutgoingJSON(value any, options ...SendOption) (Outgoing, error) {
	body, err := json.Marshal(value)
	if err != nil {
		return Outgoing{}, errorf(wire.StatusInvalidArgument, "%w", err)
	}
	return Outgoing{body, append([]SendOption{asJSON}, options...)}, nil
}

func (o Outgoing) entry() (entry wire.SendEntry) {
	o.fill(&entry)
	return entry
}

// fill writes in place, which spares a batch one allocation for each message.
func (o Outgoing) fill(entry *wire.SendEntry) {
	entry.Body = o.Body
	for _, option := range o.Options {
		option(entry)
	}
}

// A SendOption sets a property of a message.
type SendOption func(*wire.SendEntry)

// Delay makes the message ready after d, instead of the queue's delay. A negative delay counts as 0.
func Delay(d time.Duration) SendOption {
	return func(e *wire.SendEntry) { e.Delay = new(max(d, 0)) }
}

// DeliverAt makes the message ready at t, or at once if t has passed.
func DeliverAt(t time.Time) SendOption { return func(e *wire.SendEntry) { e.DeliverAt = t } }

// TTL makes the message expire d after it first becomes ready.
func TTL(d time.Duration) SendOption { return func(e *wire.SendEntry) { e.TTL = &d } }

// Key adds a key by which the message can be found, rescheduled or cancelled.
func Key(key string) SendOption { return func(e *wire.SendEntry) { e.Keys = append(e.Keys, key) } }

// Group puts the message in a group, whose messages are delivered in order.
func Group(group string) SendOption { return func(e *wire.SendEntry) { e.Group = group } }

// Tag sets the label that receivers and subscriptions filter by.
func Tag(tag string) SendOption { return func(e *wire.SendEntry) { e.Tag = tag } }

// DedupID makes the queue drop later messages with the same id, within its dedup_window.
func DedupID(id string) SendOption { return func(e *wire.SendEntry) { e.DedupID = id } }

// Priority sets the priority, from 1 (delivered first) to 16.
func Priority(priority uint32) SendOption { return func(e *wire.SendEntry) { e.Priority = priority } }

// RetryPolicy gives the message its own waits between attempts, instead of the queue's. It takes [WithRetry],
// [WithRetryInitial] and the other options whose names begin like that.
func RetryPolicy(options ...QueueOption) SendOption {
	policy := map[string]any{}
	for name, value := range attributes(options) {
		if name == "retry" {
			name = "policy"
		}
		policy[strings.TrimPrefix(name, "retry_")] = value
	}
	return func(e *wire.SendEntry) { e.RetryPolicy = policy }
}

// Attribute adds a named value: nil, a bool, a number, a string or []byte.
func Attribute(name string, value any) SendOption {
	if data, ok := value.([]byte); ok {
		value = bytes.Clone(data)
	}
	return func(e *wire.SendEntry) {
		if e.Attributes == nil {
			e.Attributes = map[string]any{}
		}
		e.Attributes[name] = value
	}
}

// entryBytes is an upper bound of what an entry counts towards the size of a batch.
func entryBytes(entry *wire.SendEntry) int {
	const overheadPerAttribute = 16
	size := len(entry.Body)
	for name, value := range entry.Attributes {
		size += len(name) + overheadPerAttribute
		switch value := value.(type) {
		case string:
			size += len(value)
		case []byte:
			size += len(value)
		}
	}
	return size
}
