package lifecycle

import (
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

// answerSandbox answers a call that changed a sandbox.
func answerSandbox(w http.ResponseWriter, r *http.Request, id string, s sandbox.Sandbox, err error, said ...string) {
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	shown := sandboxView(s)
	answer := cubeapi.SandboxAnswer{Envelope: cubeapi.OK(httpapi.ResponseID(r, id)), SandboxID: string(s.ID), SandboxIP: s.IP, HostID: string(s.HostID), Sandbox: &shown}
	answer.Warnings = said
	serve.WriteJSON(w, http.StatusOK, answer)
}

func sandboxView(s sandbox.Sandbox) cubeapi.Sandbox {
	end := ""
	if !s.ExpiresAt.IsZero() {
		end = httpapi.Timestamp(s.ExpiresAt)
	}
	l := s.Life
	shown := cubeapi.Sandbox{
		Generation: int64(l.Generation), Timeout: spec.NoTimeout, OnTimeout: string(l.OnTimeout), AutoResume: l.AutoResume, Driver: l.Driver, SnapshotID: string(l.Snapshot), Memory: l.WithMemory, KeptBytes: l.KeptBytes,
		EndAt: end, SandboxID: string(s.ID), Status: cubeapi.SandboxStatus.Word(s.State), HostID: string(s.HostID), TemplateID: string(s.TemplateID), SandboxIP: s.IP,
		MilliCPU: s.Resources.MilliCPU, MemBytes: s.Resources.MemBytes, DiskBytes: s.Resources.DiskBytes, Labels: s.Metadata, Reason: s.Reason, CreatedAt: httpapi.Timestamp(s.CreatedAt),
	}
	if l.Timeout > 0 {
		shown.Timeout = int64(l.Timeout / time.Second)
	}
	if n, err := spec.DecodeNetwork(s); err == nil { // what cannot be read is not shown
		shown.Network, shown.Ports = n.Config, n.Ports
	}
	return shown
}

// ViewWithTokens is showSandbox with the tokens, for who made it or asks for them.
func ViewWithTokens(s sandbox.Sandbox) cubeapi.Sandbox {
	shown := sandboxView(s)
	shown.AccessToken, shown.TrafficToken = s.Life.AccessToken, s.Life.TrafficToken
	return shown
}
