package hosts

import (
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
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

func (svc *Service) serveRegister(r *http.Request, req roleapi.HostRegisterRequest) (resp client.Envelope, err error) {
	if err := checkRegistration(req); err != nil {
		return resp, err
	}
	err = svc.DB.UpdateWithRetry(r.Context(), func(tx *store.Tx) error {
		if err := svc.admit(r, tx, host.ID(req.NodeID)); err != nil {
			return err
		}
		if err := volumes.HostRegistered(r.Context(), tx, host.ID(req.NodeID)); err != nil {
			return err
		}
		if err := sandboxdb.RestartIdleTimers(r.Context(), tx, host.ID(req.NodeID), tx.Now); err != nil { // its cubelet was down
			return err
		}
		return sandboxdb.PutHost(r.Context(), tx, host.Registration{
			ID: host.ID(req.NodeID), IP: req.HostIP, GRPCPort: req.GRPCPort, InstanceType: req.InstanceType, ClusterLabel: req.ClusterLabel, Zone: req.Zone,
			Labels: req.Labels, Capacity: req.Capacity, Allocatable: req.Allocatable, Version: req.Version, Revision: req.Revision,
			Drivers: slices.Compact(slices.Sorted(slices.Values(req.Drivers))), DefaultDriver: req.DefaultDriver, Restore: req.Restore,
			EgressProxy: req.EgressProxy, MicroVMCapabilities: req.MicroVMCapabilities,
			VolumeDrivers: slices.Compact(slices.Sorted(slices.Values(req.VolumeDrivers))), TemplateCache: req.TemplateCache, RunscCapabilities: req.RunscCapabilities,
		})
	})
	svc.Fleet.Invalidate()
	return httpapi.OK(r, req.RequestID), err
}

// serveHeartbeat stores a host's status and responds with its desired quota and warm templates.
func (svc *Service) serveHeartbeat(r *http.Request, req roleapi.HostStatusRequest) (resp roleapi.HostStatusAnswer, err error) {
	if err := checkStatus(req); err != nil {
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
	var desired host.Settings
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err := svc.admit(r, tx, id); err != nil {
			return err
		}
		if err := sandboxdb.RestartIdleTimers(ctx, tx, id, svc.Uptime.HeardSince(tx.Now)); err != nil {
			return err
		}
		status.Usage.MetricAt = tx.Now.Add(-time.Duration(req.MetricAgeMS) * time.Millisecond)
		if err = sandboxdb.RecordHeartbeat(ctx, tx, id, status); err == nil {
			desired, err = sandboxdb.GetHostSettings(ctx, tx, id)
		}
		return err
	})
	if err != nil {
		return resp, err
	}
	svc.Fleet.ObserveHeartbeat(id, status)
	svc.Egress.Refresh(ctx, id, req.Secrets)
	for _, t := range warm {
		if t.Refused == "" && !slices.Contains(req.Artifacts, t.ArtifactID) {
			svc.Prefetch(ctx, template.ID(t.TemplateID), id)
		}
	}
	return roleapi.HostStatusAnswer{Envelope: httpapi.OK(r, req.RequestID), Quota: &desired.Quota, Warm: warm, DeletedTemplates: deleted}, nil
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
