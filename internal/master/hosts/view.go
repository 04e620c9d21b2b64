package hosts

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) hostView(ctx context.Context, tx *store.Tx, f host.Record, problems []installdb.Location) (_ client.Host, err error) {
	health := host.HealthOf(f, tx.Now, svc.HostStaleAfter)
	h := client.Host{
		NodeID: string(f.ID), HostIP: f.IP, GRPCPort: f.GRPCPort, InstanceType: f.InstanceType, Zone: f.Zone,
		ClusterLabel: f.ClusterLabel, Labels: f.Labels, OperatorLabels: f.Settings.Labels, Version: f.Registration.Version,
		Health: string(health), Quarantined: f.Settings.Quarantined, Cordoned: f.Cordoned, Capacity: client.Resources(f.Capacity),
		Allocatable: client.Resources(f.Allocatable), Allocated: client.Resources(f.Allocated),
		Sandboxes: f.Sandboxes, Artifacts: f.Artifacts,
		CPUUtil: f.CPUUtil, Revision: f.Usage.Revision, HeartbeatAt: httpapi.Timestamp(f.HeartbeatAt),
		RegisteredAt: httpapi.OptionalTimestamp(f.RegisteredAt),
		Drivers:      f.OfferedDrivers(), DefaultDriver: cmp.Or(f.DefaultDriver, host.DriverRunsc),
		RunscCapabilities: f.RunscCapabilities, MicroVMCapabilities: f.MicroVMCapabilities,
		WakeRoomBytes: f.Sleepers.WakeRoom, GPUModel: f.GPU.Model, GPUDriver: f.GPU.Driver,
		Usage: client.HostUsage{
			CPUType: f.Usage.CPUType, CPULoad: f.Usage.CPULoad, MemUsedMiB: f.Usage.MemUsedBytes >> 20,
			DataDisk: f.Usage.DataDisk, StorageDisk: f.Usage.StorageDisk, SysDisk: f.Usage.SysDisk,
			Creating: f.Usage.Creating, CreateLimit: f.Usage.CreateLimit, MaxSandboxes: f.Usage.MaxSandboxes,
		},
	}
	if f.Settings.Drain.Requested() {
		h.Drain, err = svc.drainView(ctx, tx, f)
	}
	h.Warnings = append(suspensionWarnings(f.ID, problems), duplicateWarnings(f, tx.Now)...)
	h.Reason = unschedulableReason(f, health, h.Drain, tx.Now)
	if q := f.Settings.Quota; q.Revision > 0 || f.QuotaRevision > 0 {
		h.Quota = &client.HostQuotaState{
			Desired: client.HostQuota(q), AppliedRevision: f.QuotaRevision, Drift: f.QuotaRevision != q.Revision,
		}
	}
	return h, err
}

// unschedulableReason returns why a host gets no new work, or "".
func unschedulableReason(f host.Record, health host.Health, drain *client.HostDrain, now time.Time) string {
	switch {
	case health == host.Unknown:
		return "no heartbeat for " + now.Sub(f.HeartbeatAt).Round(time.Second).String()
	case health == host.Cordoned && drain != nil:
		return drain.State + ", " + drain.Left()
	}
	return f.Reason
}

func (svc *Service) serveHost(r *http.Request) (client.HostResponse, error) {
	return store.Read(r.Context(), svc.DB, func(tx *store.Tx) (client.HostResponse, error) { return svc.hostResponse(r, tx) })
}

// hostResponse reads the host that the request's path names.
func (svc *Service) hostResponse(r *http.Request, tx *store.Tx) (client.HostResponse, error) {
	f, err := sandboxdb.GetHost(r.Context(), tx, host.ID(r.PathValue("node_id")))
	if err != nil {
		return client.HostResponse{}, err
	}
	problems, err := installdb.Problems(r.Context(), tx)
	if err != nil {
		return client.HostResponse{}, err
	}
	h, err := svc.hostView(r.Context(), tx, f, problems)
	return client.HostResponse{Envelope: httpapi.OK(r, ""), Data: &h}, err
}
