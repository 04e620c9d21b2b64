package fakehost

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ResourcesOf converts the resources of a message.
func ResourcesOf(r *hostpb.Resources) host.Resources {
	return host.Resources{MilliCPU: r.GetMilliCpu(), MemBytes: r.GetMemBytes(), DiskBytes: r.GetDiskBytes(), Slots: r.GetSlots(), GPUs: r.GetGpus()}
}

func messageOf(r host.Resources) *hostpb.Resources {
	return &hostpb.Resources{MilliCpu: r.MilliCPU, MemBytes: r.MemBytes, DiskBytes: r.DiskBytes, Slots: r.Slots, Gpus: r.GPUs}
}

// share returns what a sandbox reserves on a host that keeps the whole disk of a paused one.
func (s *Sandbox) share() host.Resources {
	if s.paused() {
		return host.Resources{DiskBytes: s.disk()}
	}
	return ResourcesOf(s.GetResources())
}

// changed must follow each change of a sandbox. It keeps a sum, so that a call costs the same on a host with thousands
// of sandboxes, and a benchmark measures only the master.
func (h *Host) changed(s *Sandbox) {
	h.reserved = h.reserved.Sub(s.counted)
	s.counted = host.Resources{}
	if h.Sandboxes[s.GetSandboxId()] == s {
		s.counted = s.share()
	}
	r := h.reserved.Add(s.counted)
	h.reserved = r
	h.most = host.Resources{
		MilliCPU: max(h.most.MilliCPU, r.MilliCPU), MemBytes: max(h.most.MemBytes, r.MemBytes),
		DiskBytes: max(h.most.DiskBytes, r.DiskBytes), Slots: max(h.most.Slots, r.Slots), GPUs: max(h.most.GPUs, r.GPUs),
	}
	h.Revision++
	h.changes.Add(s.GetSandboxId())
}

// Most returns the most that the host's sandboxes have ever reserved at once.
func (h *Host) Most() host.Resources {
	h.Lock()
	defer h.Unlock()
	return h.most
}

// admit refuses a need for more CPU, memory, cards or slots than the host has left. The caller claims the disk.
func (h *Host) admit(need host.Resources) error {
	limit, _ := h.quota.Apply(h.Capacity, 0)
	free := limit.Sub(h.reserved)
	need.DiskBytes, free.DiskBytes = 0, 0
	if !need.Fits(free) {
		return serve.WithHostUsage(fault.New(fault.InsufficientCapacity, "host %s has %+v free, and not %+v", h.o.ID, free, need), h.truth())
	}
	return nil
}

// usage is what the host tells the master in its heartbeats and its responses.
type usage struct {
	allocated, allocatable host.Resources
	sleepers               host.Sleepers
	wanted                 int64 // the bytes that evictions must free for the calls that wait
}

func (h *Host) usage() usage {
	offer := h.account(nil).Offer()
	u := usage{allocated: h.reserved, sleepers: offer.Sleepers}
	u.allocatable, _ = h.quota.Apply(h.Capacity, 0)
	u.allocated.DiskBytes = offer.Allocated
	u.allocatable.DiskBytes = offer.Allocatable
	for _, l := range h.waiting {
		u.wanted = max(u.wanted, h.short(l))
	}
	u.sleepers.Excess = max(u.sleepers.Excess, u.wanted)
	return u
}

func (h *Host) truth() *hostpb.HostTruth {
	h.Revision++
	u := h.usage()
	t := &hostpb.HostTruth{
		Revision: h.Revision, Allocated: messageOf(u.allocated), Allocatable: messageOf(u.allocatable), Sandboxes: int32(u.allocated.Slots),
		DiskWanted: u.wanted, AwaitsEvictions: h.o.DiskRule == AwaitsEvictions,
	}
	if s := u.sleepers; s != (host.Sleepers{}) {
		t.Sleepers = &hostpb.Sleepers{WakeRoom: s.WakeRoom, Bytes: s.Bytes, Excess: s.Excess, Margin: s.Margin, Vacant: s.Vacant}
	}
	return t
}

// GetUsage returns the host's usage.
func (h *Host) GetUsage(context.Context, *hostpb.GetUsageRequest) (*hostpb.GetUsageResponse, error) {
	return &hostpb.GetUsageResponse{Truth: h.truth()}, nil
}
