package lifecycle

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// inspectTimeout bounds the host call of an info request. After it, the stored state is shown.
const inspectTimeout = 2 * time.Second

// serveInfo describes a sandbox from its row and, with inspect, from what its host reports now.
func (svc *Service) serveInfo(r *http.Request) (resp client.SandboxResponse, err error) {
	ctx, q := r.Context(), r.URL.Query()
	id, tokens, inspect := q.Get("sandbox_id"), q.Get("tokens") == "true", q.Get("inspect") != "false"
	if err := spec.CheckSandboxID(id); err != nil {
		return resp, err
	}
	var s sandbox.Sandbox
	var f host.Record
	var shm int64
	var responsive bool
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id)); err != nil {
			return err
		}
		shm = shmOf(ctx, tx, s)
		if f, err = sandboxdb.GetHost(ctx, tx, s.HostID); errors.Is(err, fault.HostUnknown) {
			return nil
		}
		responsive = host.HealthOf(f, tx.Now, svc.HostStaleAfter) != host.Unknown
		return err
	})
	var exit *hostpb.StartExit
	if err == nil && inspect && responsive && slices.Contains(stable, s.State) {
		s, exit, err = svc.inspect(ctx, s, f)
	}
	if err != nil {
		return resp, err
	}
	tenant := svc.DB.TenantNamer(ctx)(s.Tenant)
	view := sandboxView(s, tenant)
	if tokens && auth.PrincipalOf(ctx).CanWrite() && CheckNotBuilding(ctx, s) == nil {
		view = ViewWithTokens(s, tenant)
		var request client.SandboxCreateRequest
		if json.Unmarshal(s.Request, &request) == nil { // An unreadable request must not hide the sandbox.
			view.Annotations = request.Annotations
		}
	}
	view.ShmBytes = shm
	view.E2B = spec.E2B(s)
	if err := svc.addStatus(ctx, &view, s); err != nil {
		return resp, err
	}
	if exit != nil {
		view.StartExit = &client.StartExit{Code: int(exit.GetExitCode()), Signal: exit.GetSignal()}
		if at := exit.GetEndedAt(); at != nil {
			view.StartExit.EndedAt = httpapi.Timestamp(at.AsTime())
		}
	}
	return client.SandboxResponse{
		Envelope: httpapi.OK(r, ""), SandboxID: id, SandboxIP: s.IP, HostID: string(s.HostID), HostIP: f.IP, Sandbox: &view,
	}, nil
}

// inspect asks the host about s and returns the current row. If the host reports that
// the sandbox is dead, the row is terminated now, ahead of the reconciler. A host
// that does not respond proves nothing.
func (svc *Service) inspect(ctx context.Context, s sandbox.Sandbox, f host.Record) (sandbox.Sandbox, *hostpb.StartExit, error) {
	client, err := svc.Hosts.Client(f)
	if err != nil {
		return s, nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	response, err := client.GetSandbox(bounded, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	reported := response.GetSandbox()
	if reported.GetState() != hostpb.SandboxState_SANDBOX_STATE_EXITED &&
		!errors.Is(hostconn.Error(ctx, err, f.ID), fault.SandboxNotFound) {
		return s, reported.GetStartExit(), nil
	}
	if err := svc.ReconcileSandbox(ctx, s, reported, s.ChangedAt); err != nil {
		return s, nil, err
	}
	s, err = svc.DB.Sandbox(ctx, s.ID)
	return s, reported.GetStartExit(), err
}

// shmOf returns the size of a sandbox's /dev/shm, or 0 if its template is gone or a
// stored request cannot be read: neither must hide the sandbox.
func shmOf(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) int64 {
	d, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
	if err != nil {
		return 0
	}
	var request client.SandboxCreateRequest
	t, err := spec.DecodeTemplate(d.Request)
	if err != nil || json.Unmarshal(s.Request, &request) != nil {
		return 0
	}
	resolved, err := spec.Resolve(template.ImageConfig{}, t, request) // The image is left out, because it sets no sizes.
	if err != nil {
		return 0
	}
	return cmp.Or(resolved.ShmBytes, spec.DefaultShmBytes)
}
