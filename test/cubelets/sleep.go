package cubelets

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// maxIdle is how many idle sandboxes a cubelet reports at once.
const maxIdle = 8

// share returns what a sandbox takes of its host. A paused one keeps only its disk.
func share(box *hostpb.Sandbox) host.Resources {
	if box.GetState() == hostpb.SandboxState_SANDBOX_STATE_PAUSED {
		return host.Resources{DiskBytes: box.GetResources().GetDiskBytes()}
	}
	return resourcesOf(box.GetResources())
}

// Add gives the host a sandbox that no master has sent.
func (h *Host) Add(box *hostpb.Sandbox) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.boxes[box.GetSandboxId()], h.used = box, h.used.Add(share(box))
	h.changes.Add(box.GetSandboxId())
}

// Idle makes the host report a running sandbox as idle. The channel closes when a master has had it paused.
func (h *Host) Idle(id string) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	paused := make(chan struct{})
	h.idle[id] = paused
	h.early.Fire()
	return paused
}

func (h *Host) reportIdle() map[string]int64 {
	idle := map[string]int64{}
	for id := range h.idle {
		if len(idle) < maxIdle {
			idle[id] = h.boxes[id].GetGeneration()
		}
	}
	return idle
}

// move is idempotent by generation. As on a cubelet, it causes an early heartbeat.
func (h *Host) move(id string, generation int64, to hostpb.SandboxState) (*hostpb.Sandbox, *hostpb.HostTruth, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	box, ok := h.boxes[id]
	switch {
	case !ok:
		return nil, nil, serve.GRPCError(fault.New(fault.SandboxNotFound, "sandbox %s", id))
	case generation < box.GetGeneration():
		return nil, nil, serve.GRPCError(fault.New(fault.StaleGeneration, "sandbox %s", id))
	}
	h.used = h.used.Sub(share(box))
	box.State, box.Generation, box.WithMemory, box.KeptBytes = to, generation, to == hostpb.SandboxState_SANDBOX_STATE_PAUSED, 0
	if box.GetWithMemory() {
		box.KeptBytes = 1 << 20
		if paused := h.idle[id]; paused != nil {
			close(paused)
			delete(h.idle, id)
		}
	}
	h.used = h.used.Add(share(box))
	h.revision++
	h.changes.Add(id)
	h.early.Fire()
	return proto.CloneOf(box), h.truth(), nil
}

// PauseSandbox saves nothing.
func (h *Host) PauseSandbox(_ context.Context, q *hostpb.PauseSandboxRequest) (*hostpb.PauseSandboxResponse, error) {
	box, truth, err := h.move(q.GetSandboxId(), q.GetGeneration(), hostpb.SandboxState_SANDBOX_STATE_PAUSED)
	return &hostpb.PauseSandboxResponse{Sandbox: box, Truth: truth}, err
}

// ResumeSandbox always finds room.
func (h *Host) ResumeSandbox(_ context.Context, q *hostpb.ResumeSandboxRequest) (*hostpb.ResumeSandboxResponse, error) {
	box, truth, err := h.move(q.GetSandboxId(), q.GetGeneration(), hostpb.SandboxState_SANDBOX_STATE_RUNNING)
	return &hostpb.ResumeSandboxResponse{Sandbox: box, Truth: truth}, err
}

// HoldSandbox lasts until the master ends it.
func (h *Host) HoldSandbox(_ *hostpb.HoldSandboxRequest, stream grpc.ServerStreamingServer[hostpb.HoldSandboxResponse]) error {
	if err := stream.Send(&hostpb.HoldSandboxResponse{}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return nil
}
