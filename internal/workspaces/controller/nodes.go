package controller

import (
	"context"
	"log/slog"
	"maps"

	"golang.org/x/sync/semaphore"

	pb "github.com/paddock-dev/paddock/control/controlpb"
)

// nodeID names the Node of a sandbox instance.
func nodeID(instanceID string) string { return "node-" + instanceID }

// openNode returns the node of a sandbox, and starts connecting to it if it is new. records may
// include its registered incarnation. token may be empty.
func (t *term) openNode(box *pb.SandboxRecord, records []*pb.NodeRecord, token string) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodes[box.GetId()]; n != nil {
		return n
	}
	ctx, cancel := context.WithCancel(t.ctx)
	// Executions end after the links close. A Node repeats a gateway request that a lost link cuts,
	// but passes a reset or a rejection on to git or the agent.
	executions, endExecutions := context.WithCancel(context.WithoutCancel(ctx))
	n := &node{
		term: t, id: nodeID(box.GetId()), box: box, token: token, ctx: executions, stop: cancel, record: liveRecord(box, records),
		log:     t.log.With(slog.String("workspace", box.GetWorkspaceId()), slog.String("sandbox_id", box.GetSubstrateSandboxId())),
		changed: make(chan struct{}), executions: map[string]*execution{}, copyingEgress: semaphore.NewWeighted(1),
	}
	t.nodes[box.GetId()] = n
	t.workers.Go(func() {
		defer endExecutions()
		n.run(ctx)
	})
	return n
}

func liveRecord(box *pb.SandboxRecord, records []*pb.NodeRecord) *pb.NodeRecord {
	for _, r := range records {
		if r.GetSandboxInstanceId() == box.GetId() && r.GetConnection() != pb.NodeConnection_NODE_CONNECTION_ENDED {
			return r
		}
	}
	return nil
}

// findNode returns the node of a sandbox instance, or nil.
func (t *term) findNode(instanceID string) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[instanceID]
}

func (t *term) closeNode(instanceID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodes[instanceID]; n != nil {
		n.stop()
		delete(t.nodes, instanceID)
	}
}

func (t *term) liveSandboxes(ctx context.Context) ([]*pb.LiveSandbox, error) {
	return allPages(func(token string) ([]*pb.LiveSandbox, string, error) {
		page, err := t.cloud.ListLiveSandboxes(ctx, &pb.ListLiveSandboxesRequest{Epoch: t.epoch, PageSize: pageSize, PageToken: token})
		return page.GetSandboxes(), page.GetNextPageToken(), err
	})
}

// syncNodes connects to the sandboxes that Cloud lists as live, and disconnects from all others.
func (t *term) syncNodes(ctx context.Context) error {
	t.mu.Lock()
	unlisted := maps.Clone(t.nodes) // a node that is opened after this may be newer than the list
	t.mu.Unlock()
	live, err := t.liveSandboxes(ctx)
	if err != nil {
		return err
	}
	for _, s := range live {
		box := s.GetSandbox()
		if _, known := unlisted[box.GetId()]; !known && s.GetNodeId() == nodeID(box.GetId()) && checkOwned(box) == nil {
			t.openNode(box, s.GetNodes(), "")
		}
		delete(unlisted, box.GetId())
	}
	for id := range unlisted {
		t.closeNode(id)
	}
	return nil
}
