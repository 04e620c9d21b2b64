package fakehost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	runtimeVersion = "fake"
	// maxIdle is how many idle sandboxes a cubelet reports at once.
	maxIdle = 8
)

// Reporting says how a host registers and sends its heartbeats.
type Reporting struct {
	// Master returns the receiver of the heartbeat with a number, as a load balancer would choose it.
	Master func(turn int) *roleapi.HostClient
	Every  time.Duration
	// Features has what the host registers beyond its address, capacity and origin.
	Features roleapi.HostRegisterRequest

	port int
}

// AllFeatures returns the features of a host that has gVisor, and can transfer saved state.
func AllFeatures() roleapi.HostRegisterRequest {
	drivers := []string{host.DriverRunsc}
	return roleapi.HostRegisterRequest{
		Drivers: drivers, DefaultDriver: host.DriverRunsc, TemplateCache: true, EgressProxy: true, EgressForms: true,
		DriverCapabilities: map[string]host.DriverCapabilities{
			host.DriverRunsc: {SavesFiles: true, SavesMemory: true, Volumes: true, ReadOnlyVolumes: true, IdlePause: true, Downloads: true, GPUs: true},
		},
		Restore: &host.Restore{
			Arch: runtime.GOARCH, Runtimes: []string{runtimeVersion}, Guests: true, Areas: true,
			Saves: map[string]host.Needs{host.DriverRunsc: {Arch: runtime.GOARCH, Runtime: runtimeVersion}},
		},
	}
}

// Register registers the host with some features, and a port on the loopback address.
func (h *Host) Register(ctx context.Context, master *roleapi.HostClient, port int, features roleapi.HostRegisterRequest) error {
	r := features
	r.NodeID, r.HostIP, r.GRPCPort, r.InstanceType, r.Version = string(h.o.ID), "127.0.0.1", port, "cubebox", "test"
	h.Lock()
	h.knownDigest = ""
	r.Capacity, r.Allocatable, r.Revision, r.HostOrigin = h.Capacity, h.Capacity, h.Revision, h.origin()
	h.Unlock()
	answer, err := master.RegisterWithAnswer(ctx, r)
	h.Lock()
	defer h.Unlock()
	h.Origin.Mark = cmp.Or(answer.Mark, h.Origin.Mark)
	return err
}

func (h *Host) origin() roleapi.HostOrigin {
	if h.Origin.Machine == "" { // A host that is too old to name its machine sends none of it.
		return roleapi.HostOrigin{}
	}
	origin := h.Origin
	origin.HasData = origin.Mark != host.Mark{} && len(h.Artifacts)+len(h.Sandboxes) > 0
	return origin
}

// Status returns the next heartbeat. The caller holds the lock.
func (h *Host) Status() roleapi.HostStatusRequest {
	h.Revision++ // The master recognizes a heartbeat that another has overtaken.
	u := h.usage()
	return roleapi.HostStatusRequest{
		Ready: true, Revision: h.Revision, HostOrigin: h.origin(), QuotaRevision: h.quota.Revision, Disk: string(h.o.ID),
		Allocated: u.allocated, Allocatable: &u.allocatable, Sandboxes: int(u.allocated.Slots), Sleepers: u.sleepers, DiskWanted: u.wanted,
		Artifacts: slices.Sorted(maps.Keys(h.Artifacts)), Idle: h.idleSandboxes(),
	}
}

// Report sends one heartbeat, and applies the master's answer.
func (h *Host) Report(ctx context.Context, master *roleapi.HostClient) error {
	h.Lock()
	status := h.Status().Abridged(h.knownDigest)
	h.Unlock()
	answer, err := master.Exchange(ctx, h.o.ID, status)
	h.Lock()
	defer h.Unlock()
	h.knownDigest = answer.ArtifactsDigest
	h.Origin.Mark = cmp.Or(answer.Mark, h.Origin.Mark)
	if answer.Quota != nil && answer.Quota.Revision != h.quota.Revision {
		h.quota = *answer.Quota
		h.early.Fire()
	}
	if status.DiskWanted > 0 {
		for _, l := range h.waiting {
			l.stay = answer.SleepersStay
		}
	}
	return err
}

// introduce registers the host, and sends its first heartbeat.
func (h *Host) introduce(ctx context.Context, r Reporting, master *roleapi.HostClient) error {
	if err := h.Register(ctx, master, r.port, r.Features); err != nil {
		return err
	}
	return h.Report(ctx, master)
}

func (h *Host) keepReporting(ctx context.Context, r Reporting, registered bool) {
	ticker := time.NewTicker(r.Every)
	defer ticker.Stop()
	for turn := 0; ; turn++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-h.early:
		}
		bounded, cancel := context.WithTimeout(ctx, 10*r.Every)
		master := r.Master(turn)
		if !registered || errors.Is(h.Report(bounded, master), fault.HostUnknown) {
			registered = h.introduce(bounded, r, master) == nil
		}
		cancel()
	}
}

// MarkIdle makes the host report a running sandbox as idle. The channel closes when a master has had it paused.
func (h *Host) MarkIdle(id string) <-chan struct{} {
	h.Lock()
	defer h.Unlock()
	paused := make(chan struct{})
	h.markedIdle[id] = paused
	h.early.Fire()
	return paused
}

// idleSandboxes returns the generations of some sandboxes whose idle pause is due.
func (h *Host) idleSandboxes() map[string]int64 {
	idle := map[string]int64{}
	for id := range h.markedIdle {
		if len(idle) < maxIdle {
			idle[id] = h.Sandboxes[id].GetGeneration()
		}
	}
	if h.o.Guests {
		for id, s := range h.Sandboxes {
			if s.unused() {
				idle[id] = s.GetGeneration()
			}
		}
	}
	return idle
}
