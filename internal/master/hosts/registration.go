package hosts

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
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
	registration := registrationOf(req)
	if err := roleapi.CheckPeer(r.Header, "the cubelet of host "+string(registration.ID), registration.Version); err != nil {
		return resp, err
	}
	c, err := svc.newClaim(r, registration)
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
		// The time in which its cubelet was down is not idle time.
		if err := sandboxdb.RestartIdleTimers(ctx, tx, c.ID); err != nil {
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

// serveUse says whether a host ID is in use, so that a new machine without TLS can avoid the ID of an earlier one. With
// TLS, the join tells it that.
func (svc *Service) serveUse(r *http.Request) (resp roleapi.HostUseResponse, err error) {
	id := host.ID(r.PathValue("node_id"))
	if err := svc.checkPeer(r, id); err != nil {
		return resp, err
	}
	_, err = svc.DB.Host(r.Context(), id)
	return roleapi.HostUseResponse{Envelope: httpapi.OK(r, ""), Registered: err == nil}, ignore.Error(err, fault.HostUnknown)
}

func registrationOf(req roleapi.HostRegisterRequest) host.Registration {
	return host.Registration{
		ID: host.ID(req.NodeID), IP: req.HostIP, GRPCPort: req.GRPCPort,
		InstanceType: req.InstanceType, ClusterLabel: req.ClusterLabel, Zone: req.Zone,
		Labels: req.Labels, Capacity: req.Capacity, Allocatable: req.Allocatable, Version: req.Version, Revision: req.Revision,
		Drivers: slices.Compact(slices.Sorted(slices.Values(req.Drivers))), DefaultDriver: req.DefaultDriver, Restore: req.Restore,
		DriverCapabilities: req.DriverCapabilities, Guest: req.Guest, Machine: req.Machine, GPU: req.GPU,
		EgressProxy: req.EgressProxy, EgressForms: req.EgressForms, MicroVMCapabilities: req.MicroVMCapabilities,
		TemplateCache: req.TemplateCache, RunscCapabilities: req.RunscCapabilities,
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
		// The loop stops early, because collecting all keys would allocate many times the request's size.
		for name := range req.Warm {
			if names = append(names, name); len(names) == maxWarmChecked {
				break
			}
		}
		deleted, err = store.ReadShared(ctx, svc.DB, func(tx *store.Tx) ([]string, error) {
			return templatedb.DeletedAmong(ctx, tx, names)
		})
	}
	if err != nil {
		return resp, err
	}
	retired, err := svc.RetiredRuntimes(ctx)
	if err != nil {
		return resp, err
	}
	status.Sleepers.Stay = svc.WhySleepersStay(id, req)
	var stored storedHeartbeat
	shared := installdb.WillCompare(store.WillRead(ctx, id), installdb.Host(id))
	err = masterdb.RetryConflicts(ctx, func() error {
		return svc.DB.UpdateReport(shared, func(tx *store.Tx) (err error) {
			stored, err = svc.storeHeartbeat(r, tx, id, req, status, retired)
			return err
		})
	})
	if err != nil {
		return resp, err
	}
	svc.Fleet.ObserveHeartbeat(id, unlessRetired(status, stored.Runsc, retired))
	svc.Egress.Refresh(ctx, id, req.Secrets)
	svc.Lifecycle.PauseIdle(ctx, id, req.Idle)
	if (req.Sleepers.Excess > 0 || req.DiskWanted > 0) && status.Sleepers.Stay == "" {
		svc.EvictExcess(id, req)
	}
	for _, t := range warm {
		if t.Refused == "" && !slices.Contains(stored.artifacts, t.ArtifactID) {
			svc.Prefetch(ctx, template.ID(t.TemplateID), id)
		}
	}
	return roleapi.HostStatusAnswer{
		Envelope: httpapi.OK(r, req.RequestID), Quota: &stored.Quota, ArtifactsDigest: stored.ArtifactsDigest,
		Warm: warm, DeletedTemplates: deleted, Authorities: svc.TLS.Authorities(), HostMarkAnswer: stored.mark,
		PausedDisk: svc.PausedDisk, SleepersStay: status.Sleepers.Stay, RetiredRuntimes: retired,
	}, nil
}

// storedHeartbeat is a host's row after a heartbeat.
type storedHeartbeat struct {
	sandboxdb.Reporter
	artifacts []string
	mark      roleapi.HostMarkAnswer
}

func (svc *Service) storeHeartbeat(
	r *http.Request, tx *store.Tx, id host.ID, req roleapi.HostStatusRequest, status host.Status, retired []string,
) (h storedHeartbeat, err error) {
	ctx := r.Context()
	if err := svc.admit(r, tx, id); err != nil {
		return h, err
	}
	if h.Reporter, err = sandboxdb.LockReporter(ctx, tx, id); err != nil {
		return h, err
	}
	if h.Machine != req.Machine { // This error makes the machine register, and the registration decides whether it is a duplicate.
		return h, fault.New(fault.HostUnknown, "this machine has not registered as host %s", id)
	}
	if err := roleapi.CheckPeer(r.Header, "the cubelet of host "+string(id), h.Version); err != nil {
		return h, err
	}
	if h.HeartbeatAt.Before(svc.Uptime.HeardSince(tx.Now)) {
		if err := tx.Apart(func() error { return sandboxdb.RestartIdleTimers(ctx, tx, id) }); err != nil {
			return h, err
		}
	}
	status = unlessRetired(status, h.Runsc, retired)
	// A host may send only a digest of its artifacts. If that does not match the stored list, the response makes it
	// send the whole list.
	same := req.SameArtifacts != ""
	status.Usage.MetricAt = tx.Now.Add(-time.Duration(req.MetricAgeMS) * time.Millisecond)
	if h.ArtifactsDigest, err = sandboxdb.RecordHeartbeat(ctx, tx, h.Reporter, status, same); err != nil {
		return h, err
	}
	h.artifacts = req.Artifacts
	if same && len(req.KeepWarm) > 0 {
		if h.artifacts, err = sandboxdb.ArtifactsOf(ctx, tx, id, h.ArtifactsDigest); err != nil {
			return h, err
		}
	}
	h.mark, err = svc.compareMark(ctx, tx, id, req.HostOrigin)
	return h, err
}

// unlessRetired returns a host's status, which is not ready if its installed runsc was retired for the whole
// installation.
func unlessRetired(s host.Status, installed string, retired []string) host.Status {
	if slices.Contains(retired, installed) {
		s.Ready = false
		s.Reason = "its installed runtime " + installed + " was retired for the whole installation; upgrade Paddock on this host"
	}
	return s
}

func statusOf(q roleapi.HostStatusRequest) host.Status {
	return host.Status{
		Ready: q.Ready, Reason: httpapi.Clip(q.Reason), Allocated: q.Allocated, Sandboxes: q.Sandboxes,
		Artifacts: q.Artifacts[:min(len(q.Artifacts), host.MaxArtifacts)], CPUUtil: q.CPUUtil,
		CurrentAllocatable: q.Allocatable, QuotaRevision: q.QuotaRevision,
		Sleepers: q.Sleepers, Disk: q.Disk,
		Usage: host.Usage{
			CPUType: q.CPUType, CPULoad: q.CPULoad, MemUsedBytes: q.MemUsedMiB << 20,
			DataDisk: q.DataDisk, StorageDisk: q.StorageDisk, SysDisk: q.SysDisk,
			Creating: q.Creating, CreateLimit: q.CreateLimit, MaxSandboxes: q.MaxSandboxes, Revision: q.Revision,
		},
	}
}
