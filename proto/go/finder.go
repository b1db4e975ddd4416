package holdfast

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast.example/proto/go/internal/testnode"
	"holdfast.example/proto/go/wire"
)

// The watchdog counts ticks and not time, so a pause of this process is not held against the leader.
const (
	tick             = 50 * time.Millisecond
	ticksToPing      = 3
	ticksToPingPolls = 20 // if only long polls are pending
	ticksToSearch    = 2  // after the ping
	ticksToDrain     = 30 // for the last replies of a former leader
	ticksToRefresh   = 600
	ticksToTryDirect = 100 // on a relay
)

// A finder keeps the connection to the leader, and starts a search when it is lost or silent.
type finder struct {
	dialer  *dialer
	ctx     context.Context // ends when the client is closed
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	given   []string
	current *conn
	search  *search
	members []string
	// The ids that the given addresses have reported.
	clusters map[uint64]bool
}

func newFinder(d *dialer, addresses []string) *finder {
	f := &finder{dialer: d, given: addresses, clusters: map[uint64]bool{}}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

func (f *finder) close() {
	f.mu.Lock()
	f.cancel()
	f.mu.Unlock()
	f.running.Wait()
}

func (f *finder) hasLeader() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current != nil && f.current.failure() == nil
}

// leader returns the connection to the leader, and waits for one if necessary.
func (f *finder) leader(ctx context.Context) (*conn, error) {
	for {
		f.mu.Lock()
		if f.ctx.Err() != nil {
			f.mu.Unlock()
			return nil, errClientClosed()
		}
		if f.dialer.defaultCluster {
			f.preferTestNode()
		}
		if c := f.current; c != nil && c.failure() == nil {
			f.mu.Unlock()
			return c, nil
		}
		f.current = nil
		s := f.startSearch(0, searchPatience)
		s.waiters++
		f.mu.Unlock()

		select {
		case <-s.ctx.Done():
		case <-ctx.Done():
		}
		f.mu.Lock()
		s.waiters--
		rejection := s.rejection
		f.mu.Unlock()
		if rejection != nil {
			return nil, rejection
		}
		if ctx.Err() != nil {
			return nil, f.explain(ctx)
		}
	}
}

// preferTestNode leaves the cluster for good if holdfasttest is running a node. f.mu is held.
func (f *finder) preferTestNode() {
	node := testnode.Choose(f.given[0])
	if node == "" || node == f.given[0] {
		return
	}
	if f.current != nil {
		go f.current.close(errors.New("a test node has started")) // closing TLS can block
	}
	if f.search != nil {
		f.search.end()
	}
	f.given, f.members, f.current = []string{node}, nil, nil
}

// explain returns the error of a call whose context ended although no request of it is outstanding.
func (f *finder) explain(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.search != nil && f.current == nil {
		return errorf(wire.StatusNoLeader, "found no leader (%s): %w", f.search.report(), ctx.Err())
	}
	reason := ctx.Err()
	if context.Cause(ctx) == errClientTimeout {
		reason = errClientTimeout
	}
	return errorf(wire.StatusTimeout, "no response in time: %w", reason)
}

// retire stops using a connection whose node no longer leads. Its pending requests can still be answered.
func (f *finder) retire(c *conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == c {
		f.current = nil
	}
}

func (f *finder) connected() *conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// adopt makes c the connection to the leader. f.mu is held.
func (f *finder) adopt(c *conn, status *wire.NodeStatusReply) {
	if silent := f.current; silent != nil {
		go silent.close(errors.New("the leader stopped responding")) // closing TLS can block
	}
	f.current = c
	c.noteLevel(status)
	f.setMembers(status)
	f.running.Go(func() {
		defer c.closeAndWait()
		f.watch(c, status)
	})
}

// setMembers replaces the learned addresses. f.mu is held.
func (f *finder) setMembers(status *wire.NodeStatusReply) {
	f.members = f.members[:0]
	for _, member := range status.Members {
		f.members = append(f.members, member.ClientAddress)
	}
}

// watch returns when the connection is no longer of use.
func (f *finder) watch(c *conn, status *wire.NodeStatusReply) {
	term := status.Term
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	var silent, sincePing, retired int
	patience := searchPatience
	for age := 1; ; age++ {
		select {
		case <-ticker.C:
		case <-c.done:
			return
		case <-f.ctx.Done():
			return
		}
		pending, urgent := c.load()
		if f.connected() != c {
			if retired++; pending == 0 || retired > ticksToDrain {
				return
			}
			continue
		}
		heard := c.heard.Swap(false)
		if urgent == 0 {
			patience = idlePatience
		} else if heard {
			patience = searchPatience
		}
		switch silent++; {
		case heard || pending == 0:
			if sincePing > ticksToSearch {
				f.suspect(c, term, false, patience)
			}
			silent, sincePing = 0, 0
		case sincePing > 0:
			if sincePing++; sincePing > ticksToSearch {
				f.suspect(c, term, true, patience)
			}
		case silent >= ticksToPingPolls || urgent > 0 && silent >= ticksToPing:
			c.post(&wire.PingRequest{})
			sincePing = 1
		}
		if age%ticksToRefresh == 0 {
			f.refreshMembers(c)
		}
		if c.relay && age%ticksToTryDirect == 0 {
			f.running.Go(func() { f.tryDirect(c, status) })
		}
	}
}

// tryDirect retires a relay if its leader answers directly. The next search then finds it there.
func (f *finder) tryDirect(relay *conn, leader *wire.NodeStatusReply) {
	_ = f.dialer.inspect(f.ctx, leader.Leader, false, func(_ *conn, status *wire.NodeStatusReply) bool {
		if status.ClusterID == leader.ClusterID && status.Node == leader.Node {
			f.retire(relay)
		}
		return false
	})
}

// suspect starts or ends the search for a successor of a silent leader.
func (f *finder) suspect(c *conn, term uint64, silent bool, patience time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.current != c:
	case silent:
		f.startSearch(term, patience)
	case f.search != nil:
		f.search.end()
	}
}

func (f *finder) refreshMembers(c *conn) {
	fields, _ := wire.Encode(&wire.NodeStatusRequest{}) // it has no values that could fail
	// If the connection has ended, the next search brings the members.
	_, _ = c.start(wire.OpNodeStatus, fields, listener{receive: func(reply *wire.Reply) bool {
		var status wire.NodeStatusReply
		if reply != nil && decodeReply(reply, &status) == nil {
			c.noteLevel(&status)
			f.mu.Lock()
			defer f.mu.Unlock()
			f.setMembers(&status)
		}
		return false
	}})
}
