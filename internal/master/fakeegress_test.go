package master_test

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// recordSecrets keeps the newest secrets of each sandbox.
func (h *fakeHost) recordSecrets(request any) {
	q, ok := request.(interface {
		GetSandboxId() string
		GetSecrets() *hostpb.EgressSecrets
	})
	if !ok {
		return
	}
	h.Lock()
	defer h.Unlock()
	if q.GetSecrets().GetVersion() >= h.secretsOf(q.GetSandboxId()).GetVersion() {
		h.secrets.Store(q.GetSandboxId(), q.GetSecrets())
	}
}

func (h *fakeHost) secretsOf(id string) *hostpb.EgressSecrets {
	held, _ := h.secrets.Load(id)
	s, _ := held.(*hostpb.EgressSecrets)
	return s
}

func (h *fakeHost) GetEgressLog(context.Context, *hostpb.GetEgressLogRequest) (*hostpb.GetEgressLogResponse, error) {
	return &hostpb.GetEgressLogResponse{Entries: []*hostpb.EgressLogEntry{{AllowOut: "a.example"}, {AllowOut: "$(id).example"}, {AllowOut: "*.example"}}}, nil
}
