package cubelet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ledger knows what uses the host's capacity, and decides whether more fits. It starts and removes nothing.
//
// Its lock is the host's lock. That also guards the state of every Runner, the warm pools and the startup
// checkpoints, so that one critical section admits a create, claims a warm sandbox and references a snapshot.
type ledger struct {
	sync.Mutex
	nodeID      string
	dir         string
	concurrency int64 // the configured limit of concurrent creates
	cache       droppable

	heartbeatSoon func()

	minFreePercent int64 // the share of the disk that must stay free

	sandboxes      map[string]*Runner
	pooled         map[string]*Runner // the members of the warm pools, by box ID
	transitions    map[string]*transition
	transfers      []*transfer
	snapshots      statestore.Snapshots
	volumeSizes    map[string]int64 // by ID, including those that a create has reserved
	volumesWritten int64            // the bytes that volumes have written, as last measured
	versions       volume.Cache     // the cached versions of read-only volumes
	warmArtifacts  map[string]bool  // the images of the templates that cubelet.warm names
	tombstones     tombstones
	rescheduled    tombstones // sandboxes whose create went to another host

	reservesSaved bool         // A paused sandbox reserves only its saved state.
	claims        []*diskClaim // the claims that lack disk space, the oldest first

	defaultAllocatable host.Resources // from the machine and the configuration
	quota              host.Quota     // the operator's override
	allocatable        host.Resources // in effect: defaultAllocatable with the quota and the measured disk
	createLimit        int64          // caps concurrent creates; 0 means no limit
	revision           revisionCounter
	closing            bool
}

// droppable is the host's caches, whose space a claim may take. See diskCache.
type droppable interface {
	droppableLocked() int64
	unneededTemplatesLocked() int64
	sleeperTemplatesLocked() int64
	dropOne(context.Context) bool
}

func newLedger(cfg config.Cubelet, dir string) *ledger {
	return &ledger{
		nodeID: cfg.NodeID, dir: dir, concurrency: int64(cfg.CreateConcurrency), minFreePercent: int64(cfg.MinFreeDiskPercent),
		sandboxes: map[string]*Runner{}, pooled: map[string]*Runner{}, transitions: map[string]*transition{},
	}
}

// freeLocked returns the capacity that admitted sandboxes leave.
func (l *ledger) freeLocked() host.Resources { return l.allocatable.Sub(l.usedLocked()) }

// checkAdmissionLocked decides whether the host has the CPU, the memory and a slot to start e, which has no reservation
// of those yet. The caller claims the disk. It returns fault.InsufficientCapacity without enough capacity, and
// fault.HostBusy if creates are throttled by the concurrency limit. Both carry the host's usage.
func (l *ledger) checkAdmissionLocked(e journal.Entry) error {
	if l.closing {
		return fault.New(fault.HostUnreachable, "host %s is shutting down", l.nodeID)
	}
	if l.revision.exhausted() {
		return fault.New(fault.DataDirUnusable, "host %s cannot write its revision counter to %s", l.nodeID, l.revision.path)
	}
	need, free := e.Resources, l.freeLocked()
	need.DiskBytes = 0
	free.DiskBytes = max(0, free.DiskBytes)
	if !need.Fits(free) {
		return l.withUsageLocked(fault.New(fault.InsufficientCapacity, "sandbox %s requests %s; host %s has %s free of %s",
			e.ID, formatResources(e.Resources), l.nodeID, formatResources(free), formatResources(l.allocatable)))
	}
	if limit := l.createLimit; limit > 0 && l.creatingLocked() >= limit {
		return l.withUsageLocked(fault.New(fault.HostBusy, "sandbox %s: host %s has reached its limit of %d concurrent creates",
			e.ID, l.nodeID, limit))
	}
	return nil
}

// withUsageLocked attaches the host's usage to an admission error, which saves the scheduler a
// query.
func (l *ledger) withUsageLocked(err error) error { return serve.WithHostUsage(err, l.usageLocked()) }

func (l *ledger) usedLocked() host.Resources {
	var used host.Resources
	for _, s := range l.sandboxes {
		used = used.Add(s.reservation())
	}
	used.DiskBytes += l.snapshots.BytesLocked() + l.incomingLocked()
	for _, size := range l.volumeSizes {
		used.DiskBytes += size
	}
	return used
}

// creatingLocked returns the number of creates in progress.
func (l *ledger) creatingLocked() (n int64) {
	for _, s := range l.sandboxes {
		if s.state == starting {
			n++
		}
	}
	return n
}

// bootingLocked reports whether a create, or a resume in a standby, is booting. One that only waits for
// its readiness probe does not count.
func (l *ledger) bootingLocked() bool {
	for _, s := range l.sandboxes {
		if inStandby := s.status.Phase == journal.Resuming && s.status.Runtime != ""; (s.state == starting || inStandby) && !s.guestReady {
			return true
		}
	}
	return false
}

// bumpRevisionLocked records that the host's usage has changed.
func (l *ledger) bumpRevisionLocked() { l.revision.next++ }

func (l *ledger) usageLocked() *hostpb.HostTruth {
	sleepers, wanted := l.refreshDiskLocked()
	t := &hostpb.HostTruth{
		Revision: l.revision.next, Allocated: protoResources(l.usedLocked()),
		Allocatable: protoResources(l.allocatable), Creating: int32(l.creatingLocked()),
	}
	for _, s := range l.sandboxes {
		if s.reserved {
			t.Sandboxes++
		}
	}
	t.DiskWanted = wanted
	t.AwaitsEvictions = true
	if sleepers != (host.Sleepers{}) {
		t.Sleepers = &hostpb.Sleepers{
			WakeRoom: sleepers.WakeRoom, Bytes: sleepers.Bytes, Excess: sleepers.Excess, Margin: sleepers.Margin, Vacant: sleepers.Vacant,
		}
	}
	return t
}

// replaceLocked makes n the current runner of the sandbox. Code that still has s reaches n through s.next.
func (l *ledger) replaceLocked(s, n *Runner) {
	s.next = n
	l.sandboxes[s.id] = n
	l.bumpRevisionLocked()
}

func (l *ledger) runners() []*Runner {
	l.Lock()
	defer l.Unlock()
	return slices.AppendSeq(make([]*Runner, 0, len(l.sandboxes)), maps.Values(l.sandboxes))
}

// countSandboxesLocked returns the number of running and of paused sandboxes.
func (l *ledger) countSandboxesLocked() (active, saved int) {
	for _, s := range l.sandboxes {
		switch s.state {
		case paused:
			saved++
		case running, pausing, resuming, rollingBack:
			active++
		}
	}
	return active, saved
}

// usesResources reports whether any sandbox uses more than disk space.
func (l *ledger) usesResources() bool {
	return slices.ContainsFunc(l.runners(), func(s *Runner) bool { return !s.pausedAndReleased() })
}

// inUse returns the boxes and networks of sandboxes that use resources, including those whose
// removal is in progress.
func (l *ledger) inUse() (ids map[string]bool, nets []network.Network) {
	l.Lock()
	defer l.Unlock()
	ids = map[string]bool{}
	for _, s := range l.sandboxes {
		if s.reserved {
			ids[s.boxID] = true
			ids[s.box.ID] = true
			nets = append(nets, s.status.Network)
		}
	}
	return ids, nets
}

// secretVersionsLocked returns, by sandbox ID, the version of the secrets that each running sandbox has.
func (l *ledger) secretVersionsLocked() map[string]int64 {
	versions := map[string]int64{}
	for _, s := range l.sandboxes {
		if s.state == running && s.entry().NeedsCA() {
			versions[s.id] = s.spec.Secrets.Current().GetVersion()
		}
	}
	return versions
}

func (l *ledger) sharesPreloadLocked(s *Runner) bool {
	for _, other := range l.sandboxes {
		if other != s && other.reserved && !other.removingLocked() && other.spec.PreloadKey == s.spec.PreloadKey {
			return true
		}
	}
	return false
}

func formatResources(r host.Resources) string {
	text := fmt.Sprintf("%dm CPU, %d MiB memory, %d MiB disk, %d slots", r.MilliCPU, r.MemBytes>>20, r.DiskBytes>>20, r.Slots)
	if r.GPUs != 0 {
		text += fmt.Sprintf(", %d GPUs", r.GPUs)
	}
	return text
}
