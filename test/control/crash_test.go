package control_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/test/service"
)

type client = controlclient.Client

// creation is a Project that is being provisioned, at one epoch throughout.
type creation struct {
	*cloud
	project
	epoch int64
}

func (c creation) live() []*pb.LiveSandbox {
	live, err := c.ListLiveSandboxes(c.ctx, &pb.ListLiveSandboxesRequest{Epoch: c.epoch})
	check(c.t, err)
	return live.GetSandboxes()
}

// state is what reads show of the creation, with every version. Reads pass no failpoint.
func (c creation) state() string {
	pending, err := c.ListPendingDispatches(c.ctx, &pb.ListPendingDispatchesRequest{})
	check(c.t, err)
	at := tenant + "/projects/" + c.Resource.ID
	return fmt.Sprint(c.get(at), c.get(at+"/workspaces"), c.get(at+"/operations"), c.live(), pending)
}

// heartbeat keeps the Node ready, however long the restarts took.
func (c creation) heartbeat() {
	for _, sandbox := range c.live() {
		for _, n := range sandbox.GetNodes() {
			_, err := c.ReportNodeStatus(c.ctx, &pb.ReportNodeStatusRequest{
				Epoch: c.epoch, NodeInstanceId: n.GetId(), Version: n.GetVersion(), Connection: n.GetConnection(), Initialized: true,
			})
			check(c.t, err)
		}
	}
}

// throughCrashes sends one submission to three processes in turn. The first is
// killed before its commit, the second after it, and the third answers.
func throughCrashes[R, A proto.Message](c creation, rpc func(*client, context.Context, R, ...grpc.CallOption) (A, error), req R) A {
	c.t.Helper()
	crash := func() {
		if _, err := rpc(c.Client, c.ctx, req); status.Code(err) != codes.Unavailable {
			c.t.Fatalf("%T met no crash: %v", req, err)
		}
		c.ended("signal: killed")
	}
	c.heartbeat()
	before := c.state()
	c.restart("control.written=crash")
	crash()
	c.restart("control.committed=crash")
	if now := c.state(); now != before {
		c.t.Fatalf("%T left something without a commit:\n%s\n%s", req, before, now)
	}
	crash()
	c.restart("")
	committed := c.state()
	if committed == before {
		c.t.Fatalf("%T was committed and is lost", req)
	}
	answer, err := rpc(c.Client, c.ctx, req)
	check(c.t, err)
	if now := c.state(); now != committed {
		c.t.Fatalf("%T was applied twice:\n%s\n%s", req, committed, now)
	}
	return answer
}

func TestKillNineLosesAndDoublesNothing(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) { createThroughCrashes(t, newCloud(t)) })
	t.Run("mariadb", func(t *testing.T) { createThroughCrashes(t, newCloud(t, "PADDOCK_DATABASE_DSN="+service.MariaDB(t))) })
}

func createThroughCrashes(t *testing.T, server *cloud) {
	c := creation{server, server.createProject("first"), server.acquire()}
	claimed, err := c.ClaimOperation(c.ctx, &pb.ClaimOperationRequest{Epoch: c.epoch})
	check(t, err)
	op, node := claimed.GetSnapshot().GetOperation(), &pb.NodeIdentity{NodeId: "node", NodeIncarnationId: "first"}
	advance := func() {
		op = throughCrashes(c, (*client).AdvanceOperation, &pb.AdvanceOperationRequest{
			SubmissionId: op.GetStep().String(), Epoch: c.epoch, OperationId: op.GetId(), Version: op.GetVersion(),
		}).GetOperation()
	}
	planned := throughCrashes(c, (*client).PlanEffect, &pb.PlanEffectRequest{
		SubmissionId: "plan", Epoch: c.epoch, OperationId: op.GetId(), Version: op.GetVersion(),
		Kind: pb.EffectKind_EFFECT_KIND_SANDBOX_ENSURE, WorkspaceId: c.Workspace.ID,
	})
	sandbox := planned.GetEffect().GetId()
	ensured := &pb.EffectEvidence_SandboxEnsured{SandboxEnsured: &pb.SandboxEnsured{SandboxInstanceId: sandbox, NodeId: "node"}}
	op = throughCrashes(c, (*client).RecordEffectResult, &pb.RecordEffectResultRequest{
		SubmissionId: "record", Epoch: c.epoch, OperationId: op.GetId(), Version: planned.GetOperation().GetVersion(), EffectId: sandbox,
		State: pb.EffectState_EFFECT_STATE_SUCCEEDED, ExternalId: "box", Evidence: &pb.EffectEvidence{Evidence: ensured},
	}).GetOperation()
	advance()
	throughCrashes(c, (*client).RegisterNode, &pb.RegisterNodeRequest{
		SubmissionId: "register", Epoch: c.epoch, SandboxInstanceId: sandbox, Generation: 1, Node: node, ProtocolVersion: 1,
	})
	advance()
	c.acknowledge()
	throughCrashes(c, (*client).RecordDispatch, &pb.RecordDispatchRequest{
		SubmissionId: "dispatch", Epoch: c.epoch, OperationId: op.GetId(), ExecutionId: "clone", NodeId: "node",
		Input: &pb.ExecutionInput{Spec: &pb.ExecutionInput_Clone{Clone: &pb.CloneSpec{Repository: repository, Branch: "main"}}},
	})
	ready := &pb.ExecutionResult_CloneReady{CloneReady: &pb.CloneReady{Path: "/work", Commit: strings.Repeat("c", 40)}}
	throughCrashes(c, (*client).TakeOverNodeEvent, &pb.TakeOverNodeEventRequest{
		SubmissionId: "takeover", Epoch: c.epoch, OperationId: op.GetId(), ExecutionId: "clone", Sequence: 1, Event: []byte("{}"),
		Result: &pb.ExecutionResult{Node: node, Outcome: ready},
	})
	advance()
	if w := c.get(tenant + "/workspaces/" + c.Workspace.ID); !strings.Contains(w, `"observedState":"ready","runtimeGeneration":1,`) {
		t.Errorf("at the end: %s", w)
	}
}

func (c creation) acknowledge() {
	c.heartbeat()
	list, err := c.ListBindings(c.ctx, &pb.ListBindingsRequest{Epoch: c.epoch})
	check(c.t, err)
	for _, b := range list.GetBindings() {
		_, err = c.AcknowledgeBinding(c.ctx, &pb.AcknowledgeBindingRequest{
			Epoch: c.epoch, WorkspaceId: b.GetWorkspaceId(), NodeInstanceId: b.GetNodeInstanceId(),
			ControlEpoch: b.GetControlEpoch(), ControlVersion: b.GetControlVersion(),
		})
		check(c.t, err)
	}
}

func TestRestartKeepsIDsKeysAndLease(t *testing.T) {
	c := newCloud(t)
	see := func() string {
		return fmt.Sprint(c.apiKey(), c.get(tenant), c.createProject("once"), c.get(tenant+"/projects"))
	}
	before, epoch := see(), c.acquire()
	c.restart("")
	if after := see(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	_, err := c.RenewLease(c.ctx, &pb.RenewLeaseRequest{Epoch: epoch})
	check(t, err)
}
