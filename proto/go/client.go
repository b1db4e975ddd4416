// Package holdfast is the Go client of the Holdfast message broker.
//
// A [Client] finds the cluster's leader, follows it through failovers, and retries sends so that each is
// stored once. [Queue.Work] runs a handler for each message and renews its lease meanwhile.
package holdfast

import (
	"context"
	"crypto/rand"
	"sync"

	"holdfast.example/proto/go/wire"
)

// A Client holds one connection to the leader. It is safe for concurrent use; a program needs only one.
type Client struct {
	// Ops has a method for each operation of the protocol.
	Ops Ops

	options  Options
	finder   *finder
	producer *producer
	settles  gatherer[settleKey, wire.SettleEntry, settled]

	withoutHistory sync.Map // the names of the queues whose dropped results have been reported

	suspects suspectTurns

	mu        sync.Mutex // orders the start of a worker and Close
	closing   context.Context
	stopWork  context.CancelFunc
	workers   sync.WaitGroup
	closeOnce sync.Once
}

// Ops gives access to the operations that have no method on [Queue] or [Topic]. A request is retried
// after a lost response only if the protocol says that this is safe.
type Ops struct{ client *Client }

// New checks the options and returns a client. It connects at the first call.
func New(options Options) (*Client, error) {
	dialer := &dialer{defaultCluster: options.Cluster == "", defaultTLS: options.TLS == nil}
	if err := options.setDefaults(); err != nil {
		return nil, errorf(wire.StatusInvalidArgument, "%w", err)
	}
	addresses, err := parseAddresses(options.Cluster)
	if err != nil {
		return nil, errorf(wire.StatusInvalidArgument, "%w", err)
	}
	c := &Client{options: options, suspects: suspectTurns{excused: map[*job]struct{}{}}}
	c.Ops = Ops{c}
	dialer.options = &c.options
	if dialer.defaultTLS {
		dialer.files = tlsFilesFromEnvironment()
	}
	c.finder = newFinder(dialer, addresses)
	c.producer = newProducer(c)
	c.settles = gatherer[settleKey, wire.SettleEntry, settled]{client: c, request: c.settleAll}
	c.closing, c.stopWork = context.WithCancel(context.Background())
	return c, nil
}

// Close stops the client's workers gracefully and waits for them. It then closes the connection, which
// ends the calls in progress. It always returns nil.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		c.mu.Lock()
		c.stopWork()
		c.mu.Unlock()
		c.workers.Wait()
		c.producer.close()
		c.finder.close()
	})
	return nil
}

// Queue returns a handle for a queue, which need not exist yet.
func (c *Client) Queue(name string) *Queue { return &Queue{c, name} }

// Topic returns a handle for a topic, which need not exist yet.
func (c *Client) Topic(name string) *Topic { return &Topic{c, name} }

func errClientClosed() error { return errorf(wire.StatusClosed, "the client is closed") }

func randomID() []byte {
	id := make([]byte, 16)
	rand.Read(id) // It never fails.
	return id
}

// notify wakes the goroutine that reads a channel of capacity 1.
func notify(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
