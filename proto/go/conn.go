package holdfast

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast.example/proto/go/wire"
)

// A cancelled receive waits this long for each step that undoes it, because the program may be about to exit.
const cleanUpWait = 100 * time.Millisecond

// A conn multiplexes requests over one socket, with one goroutine that reads and one that writes.
type conn struct {
	socket net.Conn
	relay  bool        // the node was asked to relay it to the leader
	heard  atomic.Bool // bytes have arrived since the watchdog last looked
	wake   chan struct{}
	done   chan struct{} // closed when both goroutines have ended and every listener was told
	clock  clock         // belongs to the reading goroutine
	sends  admission

	hasTokenFile atomic.Bool   // it has logged in with a token from a file, which may hold another by now
	level        atomic.Uint32 // the cluster level that the node has last reported

	mu      sync.Mutex
	out     []byte
	lastID  uint64
	pending map[uint64]listener
	urgent  int // pending requests that are not long polls
	err     error
}

// A listener receives the replies to one request.
type listener struct {
	longPoll bool
	sentAt   time.Time
	// receive runs on the reading goroutine and must not block. It gets nil if the connection is lost,
	// and reports whether more replies will follow.
	receive func(*wire.Reply) (more bool)
}

// A lostError means that the connection ended before a request was answered.
type lostError struct{ error }

func (e lostError) Unwrap() error { return e.error }

func newConn(socket net.Conn) *conn {
	c := &conn{socket: socket, wake: make(chan struct{}, 1), done: make(chan struct{}), pending: map[uint64]listener{}}
	go func() {
		defer close(c.done)
		written := make(chan struct{})
		go func() {
			defer close(written)
			c.writeLoop()
		}()
		c.close(c.readLoop())
		c.mu.Lock()
		orphans := c.pending
		c.pending = nil
		c.mu.Unlock()
		for _, l := range orphans {
			l.receive(nil)
		}
		<-written
	}()
	return c
}

// start queues a request and returns its id. After an error, nothing was or will be written.
func (c *conn) start(op wire.Op, fields []byte, l listener) (uint64, error) {
	if err := c.checkLevel(op, fields); err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return 0, lostError{c.err}
	}
	c.lastID++
	l.sentAt = time.Now()
	c.pending[c.lastID] = l
	if !l.longPoll {
		c.urgent++
	}
	c.out = wire.AppendRequest(c.out, c.lastID, op, fields)
	notify(c.wake)
	return c.lastID, nil
}

// post sends a request whose reply does not matter. If the connection has ended, neither does the request.
func (c *conn) post(request wire.Request) {
	if fields, err := encodeRequest(request); err == nil {
		_, _ = c.start(request.Op(), fields, listener{receive: func(*wire.Reply) bool { return false }})
	}
}

// roundTrip waits for the reply to a request. written reports whether the node may have received it.
func (c *conn) roundTrip(ctx context.Context, op wire.Op, fields []byte) (reply *wire.Reply, written bool, err error) {
	if err := c.refreshLevelFor(ctx, op, fields); err != nil {
		return nil, false, err
	}
	replies := make(chan *wire.Reply, 1)
	longPoll := op == wire.OpReceive || op == wire.OpTopicCheck || op == wire.OpJobWait
	id, err := c.start(op, fields, listener{longPoll: longPoll, receive: func(reply *wire.Reply) bool {
		replies <- reply
		return false
	}})
	if err != nil {
		return nil, false, err
	}
	select {
	case reply = <-replies:
		if reply == nil {
			return nil, true, lostError{c.failure()}
		}
		return reply, true, nil
	case <-ctx.Done():
		defer c.forget(id)
		if op == wire.OpReceive || op == wire.OpTopicCheck {
			c.withdraw(id, replies)
		}
		return nil, true, ctx.Err()
	}
}

// withdraw ends a long poll that nobody waits for. After its reply, it can take no more messages.
func (c *conn) withdraw(id uint64, replies <-chan *wire.Reply) {
	c.post(&wire.ReceiveWithdrawRequest{RequestID: id})
	select {
	case <-replies:
	case <-time.After(cleanUpWait):
	}
}

// ask makes one attempt at a request.
func (c *conn) ask(ctx context.Context, request wire.Request, result wire.Record) error {
	fields, err := encodeRequest(request)
	if err != nil {
		return err
	}
	reply, _, err := c.roundTrip(ctx, request.Op(), fields)
	if err != nil {
		return err
	}
	return decodeReply(reply, result)
}

func (c *conn) forget(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, ok := c.pending[id]; ok && !l.longPoll {
		c.urgent--
	}
	delete(c.pending, id)
}

// load counts the unanswered requests, and those of them that should be answered at once.
func (c *conn) load() (pending, urgent int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending), c.urgent
}

// failure returns why the connection has ended, or nil.
func (c *conn) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

func (c *conn) close(reason error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = reason
	}
	c.mu.Unlock()
	notify(c.wake)
	c.socket.Close()
}

func (c *conn) closeAndWait() {
	c.close(net.ErrClosed)
	<-c.done
}

// Read counts part of a long frame as a sign of life.
func (c *conn) Read(buffer []byte) (int, error) {
	n, err := c.socket.Read(buffer)
	c.heard.Store(true)
	return n, err
}

func (c *conn) readLoop() error {
	in := bufio.NewReaderSize(c, 64<<10)
	for {
		reply, err := wire.ReadReply(in)
		if err != nil {
			if errors.As(err, new(wire.FormatError)) {
				return errorf(wire.StatusProtocolError, "%w", err)
			}
			return err
		}
		if reply.Status == wire.StatusAuthFailed && c.hasTokenFile.Load() {
			reply.Status = wire.StatusNotLeader // the node closes the connection, so the request gets a new login
		}
		if reply.ID == 0 && reply.Status != wire.StatusOK {
			return decodeReply(reply, nil)
		}
		c.mu.Lock()
		l, ok := c.pending[reply.ID]
		c.mu.Unlock()
		if ok && reply.Status == wire.StatusOK {
			c.clock.observe(reply.ClusterTime, l.sentAt, time.Now())
		}
		if ok && !l.receive(reply) {
			c.forget(reply.ID)
		}
	}
}

// writeLoop writes everything that was queued during the previous write at once.
func (c *conn) writeLoop() {
	var buffer []byte
	for range c.wake {
		c.mu.Lock()
		buffer, c.out = c.out, buffer[:0]
		err := c.err
		c.mu.Unlock()
		if err == nil && len(buffer) > 0 {
			_, err = c.socket.Write(buffer)
		}
		if err != nil {
			c.close(err)
			return
		}
	}
}
