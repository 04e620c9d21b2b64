package hosts

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxWarmChecked bounds the query for a host's warm templates. A cubelet has no more pools than this.
const maxWarmChecked = 256

func (svc *Service) serveRegister(r *http.Request, req roleapi.HostRegisterRequest) (resp roleapi.HostRegisterAnswer, err error) {
	if err := cmp.Or(checkRegistration(req), checkOrigin(req.HostOrigin)); err != nil {
		return resp, err
	}
	ctx := r.Context()
	c, err := svc.newClaim(r, registrationOf(req))
	if err != nil {
		return resp, err
	}
	var refusal error
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err := svc.admit(r, tx, c.ID); err != nil {
			return err
		}
		if refusal, err = svc.judgeClaim(ctx, tx, c); refusal != nil || err != nil {
			return err
		}
		if resp.HostMarkAnswer, err = svc.compareMark(ctx, tx, c.ID, req.HostOrigin); err != nil {
			return err
		}
		if err := volumes.HostRegistered(ctx, tx, c.ID); err != nil {
			return err
		}
		if err := sandboxdb.RestartIdleTimers(ctx, tx, c.ID, tx.Now); err != nil { // its cubelet was down
			return err
		}
		return sandboxdb.PutHost(ctx, tx, c.Registration)
	})
	if refusal == nil {
		svc.Fleet.Invalidate()
	}
	resp.Envelope = httpapi.OK(r, req.RequestID)
	return resp, cmp.Or(err, refusal)
}

func registrationOf(req roleapi.HostRegisterRequest) host.Registration {
	return host.Registration{
		ID: host.ID(req.NodeID), IP: req.HostIP, GRPCPort: req.GRPCPort, InstanceType: req.InstanceType, ClusterLabel: req.ClusterLabel, Zone: req.Zone,
		Labels: req.Labels, Capacity: req.Capacity, Allocatable: req.Allocatable, Version: req.Version, Revision: req.Revision,
		Drivers: slices.Compact(slices.Sorted(slices.Values(req.Drivers))), DefaultDriver: req.DefaultDriver, Restore: req.Restore,
		DriverCapabilities: req.DriverCapabilities, Guest: req.Guest, Machine: req.Machine, EgressProxy: req.EgressProxy, EgressForms: req.EgressForms, MicroVMCapabilities: req.MicroVMCapabilities,
		VolumeDrivers: slices.Compact(slices.Sorted(slices.Values(req.VolumeDrivers))), TemplateCache: req.TemplateCache, RunscCapabilities: req.RunscCapabilities,
	}
}

// serveHeartbeat stores a host's status and responds with its desired quota and warm templates.
func (svc *Service) serveHeartbeat(r *http.Request, req roleapi.HostStatusRequest) (resp roleapi.HostStatusAnswer, err error) {
	if err := cmp.Or(checkStatus(req), checkOrigin(req.HostOrigin)); err != nil {
		return resp, err
	}
	ctx, id, status := r.Context(), host.ID(r.PathValue("node_id")), statusOf(req)
	warm, err := svc.ResolveWarmTemplates(ctx, req.KeepWarm)
	var deleted []string
	if err == nil && len(req.Warm) > 0 {
		var names []string
		for name := range req.Warm { // collecting all keys would allocate many times the request's size
			if names = append(names, name); len(names) == maxWarmChecked {
				break
			}
		}
		deleted, err = store.Read(ctx, svc.DB, func(tx *store.Tx) ([]string, error) {
			return templatedb.DeletedAmong(ctx, tx, names)
		})
	}
	if err != nil {
		return resp, err
	}
	var f host.Record
	var mark roleapi.HostMarkAnswer
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err := svc.admit(r, tx, id); err != nil {
			return err
		}
		if f, err = sandboxdb.GetHost(ctx, tx, id); err != nil {
			return err
		}
		if f.Machine != req.Machine { // its registration decides whether it is a duplicate
			return fault.New(fault.HostUnknown, "this machine has not registered as host %s", id)
		}
		if err := sandboxdb.RestartIdleTimers(ctx, tx, id, svc.Uptime.HeardSince(tx.Now)); err != nil {
			return err
		}
		status.Usage.MetricAt = tx.Now.Add(-time.Duration(req.MetricAgeMS) * time.Millisecond)
		if err = sandboxdb.RecordHeartbeat(ctx, tx, id, status); err == nil {
			mark, err = svc.compareMark(ctx, tx, id, req.HostOrigin)
		}
		return err
	})
	if err != nil {
		return resp, err
	}
	svc.Fleet.ObserveHeartbeat(id, status)
	svc.Egress.Refresh(ctx, id, req.Secrets)
	svc.Lifecycle.PauseIdle(ctx, id, req.Idle)
	for _, t := range warm {
		if t.Refused == "" && !slices.Contains(req.Artifacts, t.ArtifactID) {
			svc.Prefetch(ctx, template.ID(t.TemplateID), id)
		}
	}
	return roleapi.HostStatusAnswer{
		Envelope: httpapi.OK(r, req.RequestID), Quota: &f.Settings.Quota, Warm: warm, DeletedTemplates: deleted, Authorities: svc.TLS.Authorities(), HostMarkAnswer: mark,
	}, nil
}

func statusOf(q roleapi.HostStatusRequest) host.Status {
	return host.Status{
		Ready: q.Ready, Reason: httpapi.Clip(q.Reason), Allocated: q.Allocated, Sandboxes: q.Sandboxes, Artifacts: q.Artifacts, CPUUtil: q.CPUUtil, CurrentAllocatable: q.Allocatable, QuotaRevision: q.QuotaRevision,
		Usage: host.Usage{
			CPUType: q.CPUType, CPULoad: q.CPULoad, MemUsedBytes: q.MemUsedMiB << 20, DataDisk: q.DataDisk, StorageDisk: q.StorageDisk, SysDisk: q.SysDisk,
			Creating: q.Creating, CreateLimit: q.CreateLimit, MaxSandboxes: q.MaxSandboxes, Revision: q.Revision,
		},
	}
}
