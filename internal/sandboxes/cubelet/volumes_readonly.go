package cubelet

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statefiles"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// installVersion caches a stored copy of a volume for read-only mounts, unless the host has it intact.
func (c *Cubelet) installVersion(ctx context.Context, link *statelink.Link, state statelink.State, name string) error {
	m, files := volume.ReadOnly{ID: state.GetId(), Version: name}, state.GetFiles()
	if err := cmp.Or(sandbox.CheckVolumeID(m.ID), sandbox.CheckVolumeVersion(name)); err != nil {
		return err
	}
	if state.GetKind() != hostpb.StateKind_STATE_KIND_VOLUME || len(files) != 1 || state.Needs().Areas {
		return fault.New(fault.InvalidInput, "install of %s: it is not the copy of a volume", name)
	}
	t := &transfer{ids: []string{m.File()}, writes: true, abort: link.Abort}
	_, t.bytes = state.Index.Size()
	damage := c.ledger.versions.Verify(ctx, m, true)
	end, err := c.beginTransfer(ctx, t, func(space *diskClaim) (bool, error) {
		if c.ledger.versions.Use(m.File(), time.Now()) && damage == nil {
			return false, nil
		}
		return true, space.checkLocked(t.diskNeed())
	})
	if end == nil {
		return transferError(err, m.ID)
	}
	defer c.heartbeatSoon()
	defer end()
	draft := c.volumes.DraftPath()
	defer removeDraft(draft)
	receiver := statefiles.Receiver{
		Link: link, State: state, Paths: map[*hostpb.StateFile]string{files[0]: draft}, Store: c.images.StoreClient(),
	}
	if err = receiver.Receive(ctx); err == nil {
		err = c.volumes.Seal(ctx, m, draft)
	}
	if err == nil {
		c.ledger.Lock()
		err = c.ledger.versions.Add(m.File(), time.Now())
		c.ledger.Unlock()
	}
	return transferError(err, m.ID)
}

// useVersionsLocked keeps the versions of a new sandbox from being evicted during its admission. A missing one is
// fault.VolumeNotFound.
func (l *ledger) useVersionsLocked(mounts []volume.ReadOnly) (err error) {
	for _, m := range mounts {
		if !l.versions.Use(m.File(), time.Now()) {
			err = fault.New(fault.VolumeNotFound, "host %s does not have version %s of volume %s", l.nodeID, m.Version, m.ID)
		}
	}
	return err
}

// neededVersionsLocked returns the files of the versions that sandboxes, their installs and snapshots refer to.
func (l *ledger) neededVersionsLocked() map[string]bool {
	if l.versions.Empty() {
		return nil
	}
	mounts, needed := l.snapshots.ReadOnlyVolumesLocked(), map[string]bool{}
	for _, s := range l.sandboxes {
		if s.state != exited || s.reserved || s.status.Saved != nil {
			mounts = append(mounts, s.spec.ReadOnlyVolumes...)
		}
	}
	for _, t := range l.transfers {
		mounts = append(mounts, t.versions...)
	}
	for _, c := range l.claims {
		mounts = append(mounts, c.versions...)
	}
	for _, m := range mounts {
		needed[m.File()] = true
	}
	return needed
}

func (l *ledger) idleVersionsLocked() (next string, size int64) {
	return l.versions.Evictable(l.neededVersionsLocked(), time.Now())
}

// expireVersions removes the versions that nothing has needed for a while, and those of deleted volumes.
func (d *diskCache) expireVersions() {
	d.evictVersions(func() []string {
		return d.ledger.versions.Expired(d.ledger.neededVersionsLocked(), d.ledger.tombstones.has, time.Now())
	})
}

// evictIdleVersion removes the least recently used version that nothing needs, if there is one.
func (d *diskCache) evictIdleVersion() bool {
	return d.evictVersions(func() []string {
		if next, _ := d.ledger.idleVersionsLocked(); next != "" {
			return []string{next}
		}
		return nil
	})
}

func (d *diskCache) evictVersions(selectLocked func() []string) (evicted bool) {
	var open []*os.File // so that their blocks are freed after the lock is released
	d.ledger.Lock()
	for _, file := range selectLocked() {
		if f, err := os.Open(d.ledger.versions.Path(file)); err == nil {
			open = append(open, f)
		}
		evicted = d.evictVersionLocked(file) || evicted
	}
	d.ledger.Unlock()
	for _, f := range open {
		_ = f.Close() // it was not written
	}
	return evicted
}

func (d *diskCache) evictVersionLocked(file string) bool {
	err := d.ledger.versions.Remove(file)
	if err != nil {
		d.env.log.ErrorContext(d.env.baseCtx, "failed to evict a read-only volume", slog.String("error", err.Error()))
	}
	return err == nil
}

// attachVersion gives a sandbox a version as a read-only disk, or else binds the host's one mount of it. A bind
// keeps the file system mounted, so a sandbox that is adopted after a restart needs no reference.
func (s *Runner) attachVersion(ctx context.Context, m volume.ReadOnly) error {
	if err := s.ledger.versions.Verify(ctx, m, true); err != nil {
		return err
	}
	image := s.ledger.versions.Path(m.File())
	if s.can.Machine && m.Target != "" {
		f, err := os.Open(image)
		if err == nil {
			s.box.Disks = append(s.box.Disks, runtime.Disk{File: f, Dir: volume.DataDir, Target: m.Target, ReadOnly: true})
		}
		return err
	}
	var st unix.Stat_t
	if err := unix.Stat(image, &st); err != nil {
		return err
	}
	name := fmt.Sprint(st.Ino, ".", m.File()) // after a repair, earlier readers still mount the damaged file
	at, err := s.env.mounts.Acquire(name, image)
	if err != nil {
		return err
	}
	s.versions = append(s.versions, name)
	return s.env.roots.BindVersion(&s.box, m, at)
}

func (s *Runner) releaseVersions() error {
	for ; len(s.versions) > 0; s.versions = s.versions[1:] {
		if err := s.env.mounts.Release(s.versions[0]); err != nil {
			return err
		}
	}
	return nil
}
