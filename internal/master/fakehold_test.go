package master_test

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (h *fakeHost) HoldSandbox(q *hostpb.HoldSandboxRequest, stream hostpb.HostService_HoldSandboxServer) error {
	if h.stateOf(q.GetSandboxId()) != boxRunning {
		return serve.GRPCError(fault.New(fault.SandboxNotReady, "sandbox %s is not running", q.GetSandboxId()))
	}
	if err := stream.Send(&hostpb.HoldSandboxResponse{}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}

// fallAsleep reports a sandbox as idle, and waits for its idle pause.
func (r *rig) fallAsleep(h *fakeHost, id string) {
	r.t.Helper()
	idle := map[string]int64{id: r.info(id).Generation}
	h.set(func(h *fakeHost) { h.report = func(q *roleapi.HostStatusRequest) { q.Idle = idle } })
	r.stands(id, client.SandboxPaused)
}
