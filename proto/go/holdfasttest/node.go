package holdfasttest

import (
	"context"
	"errors"
	"testing"

	holdfast "holdfast.example/proto/go"
	"holdfast.example/proto/go/internal/testnode"
	"holdfast.example/proto/go/wire"
)

const (
	pageSize     = 100
	allButLeased = 2 + 8 + 16 + 32 // see QUEUE_PURGE in docs/protocol.md
)

// A Node serves many tests, one after the other.
type Node struct {
	// Address is the value for Options.Cluster.
	Address string

	stop, unlist func()
	purged       map[string]sends // for each queue, at its last purge
}

type sends struct {
	createdAt int64
	count     uint64
}

// StartNode is like [Start], but the node runs until it is closed. Call it in TestMain, before you set up the
// application.
func StartNode() (*Node, error) {
	address, stop, err := runNode()
	if err != nil {
		return nil, err
	}
	return &Node{Address: address, stop: stop, unlist: testnode.Add(address), purged: map[string]sends{}}, nil
}

// Close kills the node and deletes its data.
func (n *Node) Close() {
	n.unlist()
	n.stop()
}

// Reset removes all messages, finished jobs, bundles and dedup ids, and returns the server for this test. Queues,
// topics and subscriptions stay.
func (n *Node) Reset(t testing.TB) *Server {
	t.Helper()
	// Each write waits for the disk, so the queues and topics that were not used are left out.
	s := connect(t, n.Address)
	for _, topic := range s.topics() {
		if topic.Published+topic.Scheduled+topic.Undecided+topic.Parked+topic.Unrouted > 0 {
			s.recreateTopic(topic.Name)
		}
	}
	// Bundles end first, because the removal of their parts would send their final jobs.
	for _, queue := range s.queues() {
		if queue.ActiveBundles > 0 {
			s.cancelBundles(queue.Name)
		}
	}
	for _, queue := range s.queues() {
		s.purgeMessages(queue, n.purged)
	}
	for _, queue := range s.queues() {
		s.purgeHistory(queue)
	}
	return s
}

// listAll gives pageAfter the last item of the previous page, or at first the zero value.
func listAll[T any](pageAfter func(last T) []T) (all []T) {
	var last T
	for {
		page := pageAfter(last)
		if all = append(all, page...); len(page) < pageSize {
			return all
		}
		last = page[pageSize-1]
	}
}

func (s *Server) topics() []wire.TopicInfo {
	return listAll(func(last wire.TopicInfo) []wire.TopicInfo {
		page, err := s.Client.Ops.TopicList(context.Background(), wire.TopicListRequest{After: last.Name, Limit: pageSize})
		s.check(err)
		return page.Topics
	})
}

func (s *Server) queues() []wire.QueueInfo {
	return listAll(func(last wire.QueueInfo) []wire.QueueInfo {
		page, err := s.Client.Ops.QueueList(context.Background(), wire.QueueListRequest{After: last.Name, Limit: pageSize})
		s.check(err)
		return page.QueueInfos
	})
}

func (s *Server) bundles(queue string) []wire.BundleInfo {
	return listAll(func(last wire.BundleInfo) []wire.BundleInfo {
		request := wire.BundleListRequest{Queue: queue, After: last.Bundle, Limit: pageSize}
		page, err := s.Client.Ops.BundleList(context.Background(), request)
		s.check(err)
		return page.Bundles
	})
}

func (s *Server) cancelBundles(queue string) {
	for _, bundle := range s.bundles(queue) {
		if bundle.State < wire.BundleFinished {
			err := s.Client.Queue(queue).Bundle(bundle.Bundle).Cancel(context.Background())
			if !errors.Is(err, holdfast.ErrBundleEnded) {
				s.check(err)
			}
		}
	}
}

func (s *Server) purgeMessages(queue wire.QueueInfo, purged map[string]sends) {
	ctx, ops := context.Background(), s.Client.Ops
	if queue.Paused != wire.PauseNone {
		s.check(ops.Pause(ctx, wire.PauseRequest{Queue: queue.Name, Mode: wire.PauseNone}))
	}
	now := sends{queue.CreatedAt.UnixMilli(), queue.Sent}
	messages := queue.Ready + queue.Leased + queue.Scheduled + queue.Parked + queue.Acked
	if messages > 0 {
		s.endMessages(queue.Name)
	}
	if messages > 0 || queue.Sent > 0 && purged[queue.Name] != now {
		_, err := ops.QueuePurge(ctx, wire.QueuePurgeRequest{Queue: queue.Name}) // This also forgets the dedup ids.
		s.check(err)
		purged[queue.Name] = now
	}
}

// endMessages is needed because after a purge of the whole queue, its messages would enter the history only later.
func (s *Server) endMessages(queue string) {
	ctx, ops := context.Background(), s.Client.Ops
	for count := pageSize; count == pageSize; {
		page, err := ops.Peek(ctx, wire.PeekRequest{Queue: queue, State: wire.MessageLeased, Limit: pageSize})
		s.check(err)
		count = len(page.Messages)
		for _, m := range page.Messages {
			_, err = ops.Reclaim(ctx, wire.ReclaimRequest{Queue: queue, ID: new(m.ID)})
			// These errors mean that its lease has just ended.
			if !errors.Is(err, holdfast.ErrInvalidArgument) && !errors.Is(err, holdfast.ErrMessageNotFound) {
				s.check(err)
			}
		}
	}
	s.purgeInSteps(wire.QueuePurgeRequest{Queue: queue, States: allButLeased})
}

func (s *Server) purgeHistory(queue wire.QueueInfo) {
	if queue.Finished+queue.HistoryBytes > 0 || len(s.bundles(queue.Name)) > 0 {
		s.purgeInSteps(wire.QueuePurgeRequest{Queue: queue.Name, History: true})
	}
}

func (s *Server) purgeInSteps(request wire.QueuePurgeRequest) {
	for more := true; more; {
		step, err := s.Client.Ops.QueuePurge(context.Background(), request)
		s.check(err)
		more, request.Cursor = step.More, step.Cursor
	}
}

// recreateTopic is needed because no operation purges a topic's timers, prepared messages and dedup ids.
func (s *Server) recreateTopic(name string) {
	ctx, ops := context.Background(), s.Client.Ops
	shown, err := ops.TopicShow(ctx, wire.TopicShowRequest{Topic: name, Limit: new(uint32(0))})
	s.check(err)
	old := shown.Topics[0]
	s.check(ops.TopicDelete(ctx, wire.TopicDeleteRequest{Topic: name, Force: true}))
	_, err = ops.TopicCreate(ctx, wire.TopicCreateRequest{Topic: name})
	s.check(err)
	s.check(ops.TopicSet(ctx, wire.TopicSetRequest{
		Topic: name, CheckAfter: &old.CheckAfter, CheckInterval: old.CheckInterval, CheckMax: old.CheckMax,
		MaxHeld: &old.MaxHeld, Access: old.Access, DedupWindow: old.DedupWindow,
	}))
	if len(old.Labels) > 0 {
		s.check(ops.TopicLabel(ctx, wire.TopicLabelRequest{Topic: name, Labels: old.Labels}))
	}
	for _, sub := range old.Subscriptions {
		_, err = ops.TopicSubscribe(ctx, wire.TopicSubscribeRequest{
			Topic: name, Queue: sub.Queue, Filter: sub.Filter, Where: sub.Where, Fallback: sub.Fallback, Labels: sub.Labels,
			Force: true,
		})
		s.check(err)
	}
}
