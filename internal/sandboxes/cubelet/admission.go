package cubelet

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// admit performs admission for a create: it checks capacity and reserves resources for e in one
// critical section, or joins an identical create that was admitted earlier. If owner is true, the
// caller must start the create.
func (c *Cubelet) admit(e journal.Entry) (s *Instance, owner bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.images.Use(e.ArtifactID)
	if c.tombstones.has(e.ID) {
		return nil, false, fault.Wrap(fault.SandboxNotReady, errDeleted, "sandbox %s", e.ID)
	}
	if s, ok := c.sandboxes[e.ID]; ok {
		if !sameRequest(s.entry(), e) {
			return nil, false, fault.New(fault.AlreadyExists, "sandbox %s was created by a different request", e.ID)
		}
		s.waiters++
		return s, false, nil
	}
	if c.writerLocked(e.ID) != nil {
		return nil, false, fault.New(fault.AlreadyExists, "sandbox %s is being moved", e.ID)
	}
	if err := checkShm(e); err != nil {
		return nil, false, err
	}
	if err := c.checkDriver(e); err != nil {
		return nil, false, err
	}
	newBytes, err := c.checkVolumesLocked(e)
	if err != nil {
		return nil, false, err
	}
	withVolumes := e
	withVolumes.Resources.DiskBytes += newBytes
	if err := c.checkAdmissionLocked(withVolumes, host.Resources{}); err != nil {
		return nil, false, err
	}
	if _, err := os.Stat(c.images.Path(e.ArtifactID)); err != nil {
		return nil, false, fault.New(fault.ArtifactNotFound, "artifact %s on host %s", e.ArtifactID, c.cfg.Cubelet.NodeID)
	}
	source, err := c.restoreSourceLocked(e)
	if err != nil {
		return nil, false, err
	}
	var w *Instance
	pool, pooled := c.poolFor(e.Spec, source)
	if pooled {
		w = c.warm.takeLocked(pool)
	}
	if w != nil {
		e.Box, e.Network = w.id, w.status.Network
	} else if e.Network, err = c.reserveNetworkLocked(e.ID); err != nil {
		return nil, false, err
	}
	s = c.newInstance(e)
	if w != nil {
		s.warm, s.guest = w, w.guest.WithToken(e.AccessToken)
	}
	s.waiters = 1
	s.source = source
	if e.Snapshot != "" {
		c.snapshots.RefLocked(e.Snapshot)
	}
	c.sandboxes[e.ID] = s
	if pooled {
		c.warm.recordDemandLocked(pool, c.restoringLocked(pool))
	}
	c.reserveVolumesLocked(e)
	c.warm.evictForCapacityLocked(time.Now())
	c.bumpRevisionLocked()
	c.metrics.sandboxes.Set(float64(len(c.sandboxes)))
	return s, true, nil
}

// sameRequest reports whether two create requests describe the same sandbox.
func sameRequest(a, b journal.Entry) bool {
	return a.TemplateID == b.TemplateID && a.ArtifactID == b.ArtifactID && a.Resources == b.Resources && a.Writable == b.Writable &&
		a.Hostname == b.Hostname && a.User == b.User && a.PreferredUser == b.PreferredUser && a.WorkingDir == b.WorkingDir && reflect.DeepEqual(a.Command, b.Command) && reflect.DeepEqual(a.Probe, b.Probe) &&
		maps.Equal(a.Envs, b.Envs) && maps.Equal(a.Metadata, b.Metadata) &&
		reflect.DeepEqual(a.Egress, b.Egress) && reflect.DeepEqual(a.Resolver, b.Resolver) && a.OpenFiles == b.OpenFiles && a.AccessToken == b.AccessToken && a.Snapshot == b.Snapshot &&
		reflect.DeepEqual(a.Privileges, b.Privileges) && slices.Equal(a.HostMounts, b.HostMounts) && a.Driver == b.Driver && a.Shm == b.Shm &&
		slices.Equal(a.Volumes, b.Volumes)
}

// admitNextLocked admits the next generation of s, which has saved state, and returns its new
// instance with a full reservation. The status of s does not change.
func (c *Cubelet) admitNextLocked(s *Instance, phase journal.Phase, generation int64) (*Instance, error) {
	if s.reserved && s.state == paused {
		return nil, fault.New(fault.SandboxNotReady, "sandbox %s is still being paused", s.id)
	}
	e := s.entry()
	if err := c.checkDriver(e); err != nil {
		return nil, err
	}
	if err := c.checkAdmissionLocked(e, s.reservation()); err != nil {
		return nil, err
	}
	if s.state == paused {
		if err := c.checkResumeSpace(s); err != nil {
			return nil, err
		}
	}
	nw, err := c.reserveNetworkLocked(e.ID)
	if err != nil {
		return nil, err
	}
	e.Network, e.Released, e.Kernel, e.Steps, e.Phase, e.Generation, e.Failed = nw, false, runtime.Process{}, nil, phase, generation, nil
	n := c.newInstance(e)
	n.state = map[journal.Phase]state{journal.Resuming: resuming, journal.RollingBack: rollingBack}[phase]
	c.replaceLocked(s, n)
	c.warm.evictForCapacityLocked(time.Now())
	return n, nil
}

// checkAdmissionLocked decides whether the host can start e, counting the resources that the
// sandbox already holds as free. It returns fault.InsufficientCapacity without enough capacity and
// fault.HostBusy if creates are throttled by the concurrency limit; both carry the host's usage.
func (c *Cubelet) checkAdmissionLocked(e journal.Entry, held host.Resources) error {
	if c.closing {
		return fault.New(fault.HostUnreachable, "host %s is shutting down", c.cfg.Cubelet.NodeID)
	}
	if err := c.rulesFault(); err != nil {
		return err
	}
	if c.revision.exhausted() {
		return fault.New(fault.DataDirUnusable, "host %s cannot write its revision counter to %s", c.cfg.Cubelet.NodeID, c.revision.path)
	}
	used := c.usedLocked()
	c.reclaimDiskLocked(used.DiskBytes-held.DiskBytes+e.Resources.DiskBytes, e.ArtifactID)
	free := c.allocatable.Sub(used).Add(held)
	free.DiskBytes = max(free.DiskBytes, held.DiskBytes) // a paused sandbox keeps its disk when the capacity falls
	if !e.Resources.Fits(free) {
		return c.withUsageLocked(fault.New(fault.InsufficientCapacity, "sandbox %s requests %s; host %s has %s free of %s", e.ID, formatResources(e.Resources), c.cfg.Cubelet.NodeID, formatResources(free), formatResources(c.allocatable)))
	}
	if limit := c.createLimit; limit > 0 && c.creatingLocked() >= limit {
		return c.withUsageLocked(fault.New(fault.HostBusy, "sandbox %s: host %s has reached its limit of %d concurrent creates", e.ID, c.cfg.Cubelet.NodeID, limit))
	}
	return nil
}

// withUsageLocked attaches the host's usage to an admission error, which saves the scheduler a
// query.
func (c *Cubelet) withUsageLocked(err error) error { return serve.WithHostUsage(err, c.usageLocked()) }

// reserveNetworkLocked reserves a network address. If none is free, it evicts a warm sandbox and
// returns an *evictionPending.
func (c *Cubelet) reserveNetworkLocked(id string) (network.Network, error) {
	n, err := c.nets.Reserve(id)
	if err == nil {
		return n, nil
	}
	if evicted := c.warm.evictForAddressLocked(time.Now()); evicted != nil {
		return n, &evictionPending{evicted, err}
	}
	return n, c.withUsageLocked(fault.Wrap(fault.InsufficientCapacity, err, "network of sandbox %s", id))
}

// reservation returns the host capacity that s holds.
func (s *Instance) reservation() host.Resources {
	switch {
	case s.reserved:
		return s.spec.Resources.Add(s.overhead())
	case s.status.Saved != nil:
		return host.Resources{DiskBytes: max(s.spec.Resources.DiskBytes, s.status.Saved.Bytes)}
	}
	return host.Resources{}
}

// overhead is what a virtual machine takes beyond its request. The scheduler cannot know it in advance, so
// it counts only once the sandbox is admitted.
func (s *Instance) overhead() (r host.Resources) {
	if d, ok := s.driver.(runtime.Machine); ok {
		r.MemBytes = d.Overhead(s.spec.Resources.MemBytes)
	}
	return r
}

func (c *Cubelet) usedLocked() host.Resources {
	var used host.Resources
	for _, s := range c.sandboxes {
		used = used.Add(s.reservation())
	}
	used.DiskBytes += c.snapshots.BytesLocked() + c.incomingLocked()
	for _, size := range c.volumeSizes {
		used.DiskBytes += size
	}
	return used
}

// creatingLocked returns the number of creates in progress.
func (c *Cubelet) creatingLocked() (n int64) {
	for _, s := range c.sandboxes {
		if s.state == starting {
			n++
		}
	}
	return n
}

func formatResources(r host.Resources) string {
	return fmt.Sprintf("%dm CPU, %d MiB memory, %d MiB disk, %d slots", r.MilliCPU, r.MemBytes>>20, r.DiskBytes>>20, r.Slots)
}
