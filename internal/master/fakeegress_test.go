package master_test

import (
	"context"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// recordSecrets keeps the newest secrets of each sandbox.
func (h *fakeHost) recordSecrets(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	resp, err := next(ctx, req)
	if q, ok := req.(interface {
		GetSandboxId() string
		GetSecrets() *hostpb.EgressSecrets
	}); ok && err == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		if q.GetSecrets().GetVersion() >= h.secretsOf(q.GetSandboxId()).GetVersion() {
			h.secrets.Store(q.GetSandboxId(), q.GetSecrets())
		}
	}
	return resp, err
}

func (h *fakeHost) secretsOf(id string) *hostpb.EgressSecrets {
	held, _ := h.secrets.Load(id)
	s, _ := held.(*hostpb.EgressSecrets)
	return s
}

func (h *fakeHost) GetEgressLog(context.Context, *hostpb.GetEgressLogRequest) (*hostpb.GetEgressLogResponse, error) {
	return &hostpb.GetEgressLogResponse{Entries: []*hostpb.EgressLogEntry{{AllowOut: "a.example"}, {AllowOut: "$(id).example"}, {AllowOut: "*.example"}}}, nil
}
