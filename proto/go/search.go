package holdfast

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast.example/proto/go/wire"
)

const (
	// After this time a search slows down.
	searchHurry = 3 * time.Second
	// After this time a silent connection is replaced even by one to the same leader, and a search that
	// nobody waits for ends.
	searchPatience = 5 * time.Second
	// A connection that was idle is replaced sooner, because a firewall may have dropped it without a sign.
	idlePatience = 500 * time.Millisecond
	// A node is asked to relay this long after it has named the leader.
	relayAfter = 200 * time.Millisecond
	// The same for a given address that names none: a balancer may pick another node.
	redialAfter = time.Second
)

// A search asks all known nodes side by side until one says that it leads. The finder's mutex guards it.
type search struct {
	finder     *finder
	ctx        context.Context // ends with the search
	cancel     context.CancelFunc
	started    time.Time
	silentTerm uint64        // of the leader that is still connected but silent, or 0
	patience   time.Duration // with that leader's connection
	// highestTerm is the latest term with a known leader. It is not kept between searches, because a
	// restored cluster starts from a lower one.
	highestTerm uint64
	nodes       map[string]error // by address: why the node is not the leader
	waiters     int
	rejection   error
	named       map[string]chan struct{} // by address: the node has named a leader
	relayError  error
}

var (
	errNoResponse = errors.New("no response")
	errNotLeading = errors.New("not the leader")
	errForeign    = errors.New("it belongs to another cluster")
)

// startSearch returns the current search, or starts one. f.mu is held.
func (f *finder) startSearch(silentTerm uint64, patience time.Duration) *search {
	if f.search == nil {
		s := &search{finder: f, started: time.Now(), silentTerm: silentTerm, patience: patience, nodes: map[string]error{}}
		s.ctx, s.cancel = context.WithCancel(f.ctx)
		s.named = map[string]chan struct{}{}
		f.search = s
		s.add(f.given...)
		s.add(f.members...)
	}
	return f.search
}

func (s *search) end() {
	s.cancel()
	s.finder.search = nil
}

func (s *search) add(addresses ...string) {
	for _, address := range addresses {
		if _, known := s.nodes[address]; !known && address != "" {
			s.nodes[address] = errNoResponse
			s.named[address] = make(chan struct{}, 1)
			s.finder.running.Add(2)
			go s.probe(address)
			go s.seekRelay(address, s.named[address])
		}
	}
}

func (s *search) report() string {
	var lines []string
	for address, err := range s.nodes {
		lines = append(lines, fmt.Sprintf("%s: %v", address, err))
	}
	slices.Sort(lines)
	if s.relayError != nil {
		lines = append(lines, s.relayError.Error())
	}
	return strings.Join(lines, "; ")
}

// probe keeps asking one node until the search ends.
func (s *search) probe(address string) {
	defer s.finder.running.Done()
	for s.ctx.Err() == nil {
		c, err := s.finder.dialer.dial(s.ctx, address, false)
		if err == nil {
			if err = s.poll(c, address); err == nil {
				return
			}
			c.closeAndWait()
		}
		s.failed(address, err)
		if isRejection(err) {
			sleep(s.ctx, 2*time.Second)
		}
		sleep(s.ctx, s.interval())
	}
}

// seekRelay asks one node to relay a second connection, which then answers as the leader.
func (s *search) seekRelay(address string, named <-chan struct{}) {
	f := s.finder
	defer f.running.Done()
	consider := func(c *conn, status *wire.NodeStatusReply) bool { return s.consider(c, address, status) }
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-named:
			sleep(s.ctx, relayAfter)
		case <-time.After(redialAfter):
			f.mu.Lock()
			useful := slices.Contains(f.given, address) && !isRejection(s.nodes[address])
			f.mu.Unlock()
			if !useful {
				continue
			}
		}
		if err := f.dialer.inspect(s.ctx, address, true, consider); isRejection(err) {
			f.mu.Lock()
			s.relayError = fmt.Errorf("via %s: %w", address, err)
			f.mu.Unlock()
		}
	}
}

// poll returns nil when c has become the connection to the leader.
func (s *search) poll(c *conn, address string) error {
	var request wire.NodeStatusRequest
	for {
		var status wire.NodeStatusReply
		asked := time.Now()
		ctx, cancel := context.WithTimeout(s.ctx, searchPatience)
		err := c.ask(ctx, &request, &status)
		cancel()
		if err != nil {
			return err
		}
		if s.consider(c, address, &status) {
			return nil
		}
		// The node holds the next request until it knows a newer leader.
		previous := request.AfterTerm
		request.AfterTerm = status.Term
		if status.LeaderID == 0 && status.Term > 0 {
			request.AfterTerm--
		}
		if request.AfterTerm == previous {
			sleep(s.ctx, s.interval()-time.Since(asked))
		}
	}
}

func (s *search) interval() time.Duration {
	if time.Since(s.started) > searchHurry {
		return 5 * tick
	}
	return tick
}

// consider learns from a node's status, and reports whether the node was adopted as the leader.
func (s *search) consider(c *conn, address string, status *wire.NodeStatusReply) bool {
	f := s.finder
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	// A learned address, such as 127.0.0.1:7400, may lead to another cluster from here.
	if id := status.ClusterID; id != 0 && slices.Contains(f.given, address) {
		f.clusters[id] = true
	} else if id != 0 && len(f.clusters) > 0 && !f.clusters[id] {
		s.nodes[address] = errForeign
		return false
	}
	if status.LeaderID != 0 {
		s.highestTerm = max(s.highestTerm, status.Term)
	}
	replaces := f.current == nil || status.Term > s.silentTerm || time.Since(s.started) > s.patience
	if status.NodeState == "leader" && status.Term >= s.highestTerm && replaces {
		f.adopt(c, status)
		s.end()
		return true
	}
	if status.LeaderID != 0 && replaces {
		notify(s.named[address])
	}
	s.nodes[address] = errNotLeading
	s.add(status.Leader)
	for _, member := range status.Members {
		s.add(member.ClientAddress)
	}
	s.endIfUnwanted()
	return false
}

// failed ends the search with a rejection once no other node is left to try.
func (s *search) failed(address string, err error) {
	s.finder.mu.Lock()
	defer s.finder.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	s.nodes[address] = err
	var rejection error
	hope := s.finder.current != nil
	for _, state := range s.nodes {
		hope = hope || state == errNoResponse || state == errNotLeading
		if isRejection(state) {
			rejection = asError(state)
		}
	}
	if rejection != nil && !hope {
		s.rejection = rejection
		s.end()
		return
	}
	s.endIfUnwanted()
}

func (s *search) endIfUnwanted() {
	if s.waiters == 0 && s.finder.current == nil && time.Since(s.started) > searchPatience {
		s.end()
	}
}

// isRejection reports whether a node will not accept this client however often it tries.
func isRejection(err error) bool {
	return hasStatus(err, wire.StatusAuthFailed, wire.StatusAccessDenied, wire.StatusProtocolError,
		wire.StatusVersionUnsupported, wire.StatusInvalidArgument)
}
