package cubelet

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// admit performs admission for a create: it checks capacity and reserves resources for e in one
// critical section, or joins an identical create that was admitted earlier. If owner is true, the
// caller must start the create.
func (c *Cubelet) admit(e journal.Entry, space *diskClaim) (s *Runner, owner bool, err error) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.images.Use(e.ArtifactID)
	if c.ledger.tombstones.has(e.ID) || c.ledger.rescheduled.has(e.ID) {
		return nil, false, fault.Wrap(fault.SandboxNotReady, errDeleted, "sandbox %s", e.ID)
	}
	if s, ok := c.ledger.sandboxes[e.ID]; ok {
		if !sameRequest(s.entry(), e) {
			return nil, false, fault.New(fault.AlreadyExists, "sandbox %s was created by a different request", e.ID)
		}
		s.waiters++
		return s, false, nil
	}
	if c.ledger.writerLocked(e.ID) != nil {
		return nil, false, fault.New(fault.AlreadyExists, "sandbox %s is being moved", e.ID)
	}
	if err := checkShm(e); err != nil {
		return nil, false, err
	}
	if err := cmp.Or(c.checkDriver(e), c.rulesFault()); err != nil {
		return nil, false, err
	}
	newBytes, err := c.ledger.checkVolumesLocked(e)
	if err != nil {
		return nil, false, err
	}
	if err := c.ledger.checkAdmissionLocked(e); err != nil {
		return nil, false, err
	}
	if err := c.assignCardsLocked(&e); err != nil {
		return nil, false, err
	}
	disk := room.Claim{Kind: room.Create, Bytes: e.Resources.DiskBytes + newBytes, Disk: e.Resources.DiskBytes}
	if err := space.checkLocked(diskNeed{
		Claim: disk, what: "sandbox " + e.ID,
		artifact: e.ArtifactID, versions: e.ReadOnlyVolumes,
	}); err != nil {
		return nil, false, err
	}
	if _, err := os.Stat(c.images.Path(e.ArtifactID)); err != nil {
		return nil, false, fault.New(fault.ArtifactNotFound, "artifact %s on host %s", e.ArtifactID, c.cfg.Cubelet.NodeID)
	}
	source, err := c.restoreSourceLocked(e)
	if err != nil {
		return nil, false, err
	}
	var w *Runner
	pool, pooled := c.warm.poolFor(e.Spec, source)
	if pooled {
		w = c.warm.takeLocked(pool)
	}
	if w != nil {
		e.Box = w.id
		e.Network = w.status.Network
		e.Guest = w.status.Guest
	} else if e.Network, err = c.reserveNetworkLocked(e.ID); err != nil {
		return nil, false, err
	}
	s = c.newRunner(e, starting)
	if w != nil {
		s.warm = w
		s.guest = w.guest.WithToken(e.AccessToken)
	}
	s.waiters = 1
	s.source = source
	if e.Snapshot != "" {
		c.ledger.snapshots.RefLocked(e.Snapshot)
	}
	c.ledger.sandboxes[e.ID] = s
	if pooled {
		c.warm.recordDemandLocked(pool, c.warm.restoringLocked(pool))
	}
	c.ledger.reserveVolumesLocked(e)
	c.warm.evictForCapacityLocked(time.Now())
	c.ledger.bumpRevisionLocked()
	c.metrics.sandboxes.Set(float64(len(c.ledger.sandboxes)))
	return s, true, nil
}

// sameRequest reports whether two create requests describe the same sandbox.
func sameRequest(a, b journal.Entry) bool {
	return a.TemplateID == b.TemplateID && a.ArtifactID == b.ArtifactID && a.Resources == b.Resources && a.Writable == b.Writable &&
		a.Hostname == b.Hostname && a.User == b.User && a.PreferredUser == b.PreferredUser &&
		a.WorkingDir == b.WorkingDir && reflect.DeepEqual(a.Command, b.Command) && reflect.DeepEqual(a.Probe, b.Probe) &&
		maps.Equal(a.Envs, b.Envs) && maps.Equal(a.Metadata, b.Metadata) &&
		reflect.DeepEqual(a.Egress, b.Egress) && reflect.DeepEqual(a.Resolver, b.Resolver) &&
		a.OpenFiles == b.OpenFiles && a.AccessToken == b.AccessToken && a.Snapshot == b.Snapshot &&
		reflect.DeepEqual(a.Privileges, b.Privileges) && slices.Equal(a.HostMounts, b.HostMounts) &&
		a.Driver == b.Driver && a.Shm == b.Shm && a.IdlePause == b.IdlePause && a.Throwaway == b.Throwaway &&
		slices.Equal(a.Volumes, b.Volumes) && slices.Equal(a.ReadOnlyVolumes, b.ReadOnlyVolumes) && reflect.DeepEqual(a.Downloads, b.Downloads)
}

// admitNextLocked admits the next generation of s, which has saved state, and returns its new
// runner with a full reservation. The status of s does not change. A rollback has its disk already, and passes no claim.
func (c *Cubelet) admitNextLocked(
	s *Runner, space *diskClaim, phase journal.Phase, generation int64, filesOnly, hostGuest bool,
) (*Runner, error) {
	if err := s.checkReleasedLocked(); err != nil {
		return nil, err
	}
	e := s.entry()
	if err := cmp.Or(c.checkDriver(e), c.rulesFault()); err != nil {
		return nil, err
	}
	if err := c.ledger.checkAdmissionLocked(e); err != nil {
		return nil, err
	}
	if err := c.assignCardsLocked(&e); err != nil {
		return nil, err
	}
	if s.state == paused {
		// A disk that is really full says more than a lack of capacity.
		full := c.ledger.checkResumeSpace(s)
		if lack, ok := errors.AsType[*diskLack](space.checkLocked(s.restOfDiskLocked())); ok {
			return nil, &diskLack{cmp.Or(full, lack.error), lack.verdict}
		}
		if full != nil {
			return nil, full
		}
	}
	var w *Runner
	if phase == journal.Resuming && !filesOnly {
		w = c.warm.takeForResumeLocked(e)
	}
	var err error
	e.Runtime = ""
	if w != nil {
		e.Runtime = w.id
		e.Network = w.status.Network
		e.Guest = w.status.Guest
	} else if e.Network, err = c.reserveNetworkLocked(e.ID); err != nil {
		return nil, err
	}
	e.Released = false
	e.Kernel = runtime.Process{}
	e.Steps = nil
	e.Phase = phase
	e.Generation = generation
	e.Failed = nil
	e.HostGuest = hostGuest
	e.Reason = ""
	n := c.newRunner(e, s.state)
	n.warm = w
	n.filesOnly = filesOnly
	if phase == journal.Resuming {
		n.stepLocked(onResume)
	}
	c.ledger.replaceLocked(s, n)
	c.warm.evictForCapacityLocked(time.Now())
	return n, nil
}

// restOfDiskLocked returns the disk space that the paused sandbox s needs to run again.
func (s *Runner) restOfDiskLocked() diskNeed {
	return diskNeed{Claim: room.Claim{Kind: room.Resume, Bytes: s.size().DiskBytes - s.reservation().DiskBytes}, what: "sandbox " + s.id}
}

// admitTransition runs admitLocked as a claim for the resume or rollback t, which s has begun in the state from. If that
// fails, it cancels t. While the claim waits, retries of the request join t. It clears s.awaited, which the caller has set.
func (l *ledger) admitTransition(ctx context.Context, s *Runner, t *transition, from state, admitLocked func(*diskClaim) error) error {
	try := func(space *diskClaim) error {
		l.Lock()
		defer l.Unlock()
		if s.state != from {
			return fault.New(fault.SandboxGone, "sandbox %s is %s: %s", s.id, s.state, s.reason)
		}
		l.abortUploadsLocked(s.id)
		return admitLocked(space)
	}
	var err error
	for again := true; again; {
		again, err = awaitEviction(ctx, l.claim(ctx, try)) // A warm sandbox may have the last free address.
	}
	l.Lock()
	defer l.Unlock()
	s.awaited = ""
	if err != nil {
		l.cancelTransitionLocked(s, t, err)
	}
	return err
}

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
	return n, c.ledger.withUsageLocked(fault.Wrap(fault.InsufficientCapacity, err, "network of sandbox %s", id))
}

// reservation returns the host capacity that is reserved for s.
func (s *Runner) reservation() host.Resources {
	switch {
	case s.reserved:
		// The scheduler cannot know the overhead in advance, so it counts only once the sandbox is admitted.
		return s.size().Add(host.Resources{MemBytes: s.driver.Overhead(s.size().MemBytes)})
	case s.status.Saved != nil && s.ledger.reservesSaved && s.state != rollingBack: // A rollback passes its whole disk on.
		return host.Resources{DiskBytes: s.savedBytesLocked()}
	case s.status.Saved != nil:
		return host.Resources{DiskBytes: max(s.size().DiskBytes, s.savedBytesLocked())}
	}
	return host.Resources{}
}
