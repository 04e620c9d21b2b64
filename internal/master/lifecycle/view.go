package lifecycle

import (
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sandboxResponse is the response to a call that changed a sandbox, or failed with err.
func (svc *Service) sandboxResponse(r *http.Request, id string, s sandbox.Sandbox, err error, warnings ...string) (client.SandboxResponse, error) {
	if err != nil {
		return client.SandboxResponse{}, err
	}
	view := sandboxView(s, svc.DB.TenantNamer(r.Context())(s.Tenant))
	if view.Durable, err = svc.Durable.Describe(r.Context(), string(s.ID)); err != nil {
		return client.SandboxResponse{}, err
	}
	err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
		heard, registered, err := sandboxdb.LastHeartbeat(r.Context(), tx, s.HostID)
		view.Unreachable = registered && s.State != sandbox.Terminated && tx.Now.Sub(heard) > svc.HostStaleAfter
		return err
	})
	if err != nil {
		return client.SandboxResponse{}, err
	}
	return client.SandboxResponse{Envelope: httpapi.OK(r, id, warnings...), SandboxID: string(s.ID), SandboxIP: s.IP, HostID: string(s.HostID), Sandbox: &view}, nil
}

func sandboxView(s sandbox.Sandbox, tenant string) client.Sandbox {
	l := s.Lifecycle
	view := client.Sandbox{
		Generation: int64(l.Generation), Timeout: spec.NoTimeout, OnTimeout: string(l.OnTimeout), AutoResume: l.AutoResume, Driver: l.Driver, SnapshotID: string(l.Snapshot), Memory: l.WithMemory, SavedBytes: l.SavedBytes,
		EndAt: httpapi.OptionalTimestamp(s.ExpiresAt), SandboxID: string(s.ID), Tenant: tenant, Status: roleapi.SandboxStatus.WireName(s.State), HostID: string(s.HostID), TemplateID: string(s.TemplateID), SandboxIP: s.IP,
		MilliCPU: s.Resources.MilliCPU, MemBytes: s.Resources.MemBytes, DiskBytes: s.Resources.DiskBytes, Labels: s.Metadata, Reason: s.Reason, CreatedAt: httpapi.Timestamp(s.CreatedAt),
	}
	view.NamedVolumes, view.Moving = spec.NamedVolumes(s), s.Moving()
	if l.Timeout > 0 {
		view.Timeout = int64(l.Timeout / time.Second)
	}
	if n, err := spec.DecodeNetwork(s); err == nil { // omit a policy that cannot be decoded
		view.Network, view.Ports = n.Config, n.Ports
	}
	return view
}

// ViewWithTokens returns the API view of a sandbox, including its tokens.
func ViewWithTokens(s sandbox.Sandbox, tenant string) client.Sandbox {
	view := sandboxView(s, tenant)
	view.AccessToken, view.TrafficToken = s.Lifecycle.AccessToken, s.Lifecycle.TrafficToken
	return view
}
