package holdfast

import (
	"context"
	"slices"
	"sync"
	"time"

	"holdfast.example/proto/go/wire"
)

// After the cluster has refused a session, sends go without numbers for this long.
const sessionRetryInterval = 10 * time.Second

// Half of the time for which the cluster remembers an unused session. In a forgotten session, a send whose connection
// breaks would have an unknown outcome.
const sessionIdle = 30 * time.Minute

// A producer numbers sends, publishes and transactions, so that a retry takes effect once. Calls block,
// so requests that are outstanding together have no order that a retry would have to keep.
type producer struct {
	client *Client
	sends  gatherer[destination, wire.SendEntry, Result]
	fanOut fanOut

	opening   chan struct{} // a lock that a context can interrupt; guards the next three
	session   *session
	refusedAt time.Time
	usedAt    time.Time // by the wall clock, which also runs while the machine is suspended
}

// A session hands out numbers, and stays within the window that the cluster remembers.
type session struct {
	id    []byte
	epoch uint32

	mu    sync.Mutex
	next  uint64
	open  []uint64      // unanswered numbers, ascending
	moved chan struct{} // if somebody waits: closed when the oldest number is answered
	gone  bool
}

// A number identifies a request to the cluster. The zero value is an unnumbered request.
type number struct {
	session  []byte
	epoch    uint32
	sequence uint64
}

func newProducer(c *Client) *producer {
	p := &producer{client: c, opening: make(chan struct{}, 1)}
	p.sends = gatherer[destination, wire.SendEntry, Result]{client: c, request: p.gathered}
	return p
}

// run makes a numbered call. It returns temporary rejections, so that backing off holds no number.
func (p *producer) run(ctx context.Context, g *gate, build func(number) wire.Request, reply wire.Record) error {
	b := budget{began: time.Now()}
	if b.deadline, _ = ctx.Deadline(); g != nil {
		b = g.budget
	}
	for {
		s, err := p.currentSession(ctx)
		if err != nil {
			return err
		}
		var n number
		if s != nil {
			if n = s.take(ctx); n.session == nil {
				return p.client.finder.explain(ctx)
			}
		}
		call := &call{request: build(n), reply: reply, gate: g, budget: &b, impatient: true}
		err = p.client.run(ctx, call)
		if s == nil {
			return err
		}
		// If an earlier attempt may have been stored, the error is UnknownOutcome and ends the call.
		retry := sessionIsGone(err)
		s.release(n.sequence, retry)
		if !retry {
			return err
		}
	}
}

// runWhole runs a request that succeeds or fails as a whole, and repeats it after temporary errors.
func (p *producer) runWhole(ctx context.Context, build func(number) wire.Request, reply wire.Record) error {
	ctx, cancel := context.WithTimeoutCause(ctx, p.client.options.Timeout, errClientTimeout)
	defer cancel()
	var pause backoff
	err := p.run(ctx, nil, build, reply)
	for isRetriable(err) && pause.wait(ctx, err, p.client.options.Timeout) {
		err = p.run(ctx, nil, build, reply)
	}
	return err
}

func sessionIsGone(err error) bool {
	return hasStatus(err, wire.StatusSequenceTooOld) ||
		hasStatus(err, wire.StatusInvalidArgument) && asError(err).Element == "epoch"
}

// currentSession opens a session if necessary. It returns nil if the cluster has none to spare.
func (p *producer) currentSession(ctx context.Context) (*session, error) {
	select {
	case p.opening <- struct{}{}:
		defer func() { <-p.opening }()
	case <-ctx.Done():
		return nil, p.client.finder.explain(ctx)
	}
	now := time.Now().Round(0)
	if now.Sub(p.usedAt) > sessionIdle {
		p.session = nil
	}
	p.usedAt = now
	if p.session != nil && !p.session.isGone() {
		return p.session, nil
	}
	if time.Since(p.refusedAt) < sessionRetryInterval {
		return nil, nil
	}
	for {
		// Each attempt has its own id: a delayed repeat would otherwise invalidate the epoch.
		id := randomID()
		conn, err := p.client.finder.leader(ctx)
		if err != nil {
			return nil, err
		}
		var reply wire.SessionOpenReply
		switch err := conn.ask(ctx, &wire.SessionOpenRequest{Session: id}, &reply); {
		case err == nil:
			p.session = &session{id: id, epoch: reply.Epoch, next: max(reply.NextSequence, 1)}
			return p.session, nil
		case leaderIsGone(err):
			p.client.finder.retire(conn)
		case isRetriable(err):
			p.refusedAt = time.Now()
			return nil, nil
		case !isLost(err) && ctx.Err() == nil:
			return nil, err
		}
		if !sleep(ctx, tick) {
			return nil, p.client.finder.explain(ctx)
		}
	}
}

// close frees the session if a leader is at hand. Otherwise, or if that fails, the session expires.
func (p *producer) close() {
	select {
	case p.opening <- struct{}{}:
		defer func() { <-p.opening }()
	default:
		return
	}
	if conn := p.client.finder.connected(); conn != nil && p.session != nil {
		ctx, cancel := context.WithTimeout(context.Background(), min(p.client.options.Timeout, 2*time.Second))
		defer cancel()
		_ = conn.ask(ctx, &wire.SessionCloseRequest{Session: p.session.id, Epoch: p.session.epoch}, &wire.Empty{})
	}
}

// take returns the next number, or the zero value if the context ends first.
func (s *session) take(ctx context.Context) number {
	s.mu.Lock()
	for len(s.open) > 0 && s.next-s.open[0] >= wire.LimitSessionWindow-1 {
		if s.moved == nil {
			s.moved = make(chan struct{})
		}
		moved := s.moved
		s.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
			return number{}
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	s.open = append(s.open, s.next)
	s.next++
	return number{s.id, s.epoch, s.next - 1}
}

func (s *session) release(sequence uint64, gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = s.gone || gone
	i, _ := slices.BinarySearch(s.open, sequence)
	s.open = slices.Delete(s.open, i, i+1)
	if i == 0 && s.moved != nil {
		close(s.moved)
		s.moved = nil
	}
}

func (s *session) isGone() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gone
}
