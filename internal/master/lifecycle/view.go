package lifecycle

import (
	"context"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sandboxResponse is the response to a call that changed a sandbox, or failed with err.
func (svc *Service) sandboxResponse(
	r *http.Request, id string, s sandbox.Sandbox, err error, warnings ...string,
) (client.SandboxResponse, error) {
	if err != nil {
		return client.SandboxResponse{}, err
	}
	view := sandboxView(s, svc.DB.TenantNamer(r.Context())(s.Tenant))
	if err := svc.addStatus(r.Context(), &view, s); err != nil {
		return client.SandboxResponse{}, err
	}
	return client.SandboxResponse{
		Envelope: httpapi.OK(r, id, warnings...), SandboxID: string(s.ID), SandboxIP: s.IP, HostID: string(s.HostID), Sandbox: &view,
	}, nil
}

// addStatus adds what a sandbox's row does not say: its durable copy, and whether its host is silent.
func (svc *Service) addStatus(ctx context.Context, view *client.Sandbox, s sandbox.Sandbox) error {
	return svc.DB.ViewShared(store.WillRead(store.WillRead(ctx, s.ID), s.HostID), func(tx *store.Tx) error {
		stored, err := durabledb.Get(ctx, tx, s.ID)
		if err != nil {
			return err
		}
		heard, registered, err := sandboxdb.LastHeartbeat(ctx, tx, s.HostID)
		view.Durable = copies.View(stored)
		view.Unreachable = registered && s.State != sandbox.Terminated && tx.Now.Sub(heard) > svc.HostStaleAfter
		return err
	})
}

func sandboxView(s sandbox.Sandbox, tenant string) client.Sandbox {
	l := s.Lifecycle
	view := client.Sandbox{
		Generation: int64(l.Generation), Timeout: spec.NoTimeout, OnTimeout: string(l.OnTimeout), AutoResume: l.AutoResume,
		Driver: l.Driver, SnapshotID: string(l.Snapshot), Memory: l.WithMemory, SavedBytes: l.SavedBytes,
		EndAt: httpapi.OptionalTimestamp(s.ExpiresAt), SandboxID: string(s.ID), Tenant: tenant,
		Status: roleapi.SandboxStatus.WireName(s.State), HostID: string(s.HostID), TemplateID: string(s.TemplateID), SandboxIP: s.IP,
		MilliCPU: s.Resources.MilliCPU, MemBytes: s.Resources.MemBytes, DiskBytes: s.Resources.DiskBytes,
		Labels: s.Metadata, Reason: s.Reason, CreatedAt: httpapi.Timestamp(s.CreatedAt),
	}
	view.Name = s.Name
	view.GPUs = s.Resources.GPUs
	view.NamedVolumes = spec.NamedVolumes(s)
	view.Moving = s.Moving()
	view.IdlePauseMS = s.Options.IdlePauseMS
	view.Throwaway = s.Options.Throwaway
	view.Idle = s.Idle()
	view.Phase = string(s.Phase())
	view.Evicted = s.Evicted()
	if l.Timeout > 0 {
		view.Timeout = int64(l.Timeout / time.Second)
	}
	if n, err := spec.DecodeNetwork(s); err == nil { // A policy that cannot be decoded is left out.
		view.Network = n.Config
		view.Ports = n.Ports
	}
	return view
}

// ViewWithTokens returns the API view of a sandbox, including its tokens.
func ViewWithTokens(s sandbox.Sandbox, tenant string) client.Sandbox {
	view := sandboxView(s, tenant)
	view.AccessToken = s.Lifecycle.AccessToken
	view.TrafficToken = s.Lifecycle.TrafficToken
	return view
}
