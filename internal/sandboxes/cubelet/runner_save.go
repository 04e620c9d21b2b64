package cubelet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// saveTimeout bounds the writing of a small saved state.
const saveTimeout = 2 * time.Minute

// slowDisk is the lowest speed, in bytes per second, for which saves allow.
const slowDisk = 20 << 20

// copyTime bounds a copy of s with its volumes.
func (s *Runner) copyTime() time.Duration {
	var volumes int64
	for _, m := range s.spec.Volumes {
		volumes += m.Bytes
	}
	return saveTimeout + s.transferTime() + time.Duration(volumes/slowDisk)*time.Second
}

// transferTime is the additional time that a slow disk may take for the largest saved state of s.
func (s *Runner) transferTime() time.Duration {
	return time.Duration((2*s.spec.Writable+s.size().MemBytes)/slowDisk) * time.Second
}

// stateWriter returns the writer of the saved state of s. The caller holds s.opMu.
func (s *Runner) stateWriter() statestore.Writer {
	size := sync.OnceValue(func() footprint { return s.footprint(supervisorTimeout) })
	return statestore.Writer{
		Spec: s.currentSpec(), Box: s.box.ID, Token: s.status.AccessToken, Driver: s.driver, GPU: s.status.GPU,
		Guest: s.status.Guest, GuestPath: filepath.Join(s.guestDir(), guestfile.Path),
		FileBytes: func() int64 { return size().files }, MemoryBytes: func() int64 { return size().memory }, RaiseMemory: s.raiseMemory,
	}
}

// writtenBytes returns the disk space that the sandbox uses on top of its template.
func (s *Runner) writtenBytes() int64 {
	n, err := savedstate.DiskUsage(s.box.Dir)
	if err != nil {
		return s.spec.Writable
	}
	return n + savedstate.UnlinkedBytes(s.status.Kernel.PID, s.box.Dir)
}

// unfreeze lets s run, but leaves its memory limit raised until thaw.
func (s *Runner) unfreeze(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return s.driver.Thaw(ctx, s.box.ID)
}

// thaw unfreezes s. A sandbox must not stay frozen, so thaw kills it and returns an error if that
// fails.
func (s *Runner) thaw(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	err := s.unfreeze(ctx)
	if err == nil || !s.status.Kernel.Alive() {
		s.lowerMemory()
		return nil
	}
	return errors.Join(fmt.Errorf("failed to thaw sandbox %s: %w", s.id, err), s.group.Destroy(ctx))
}

// Under a driver with SaveHeadroom, the sandbox's kernel saves and restores its own state inside the
// sandbox's cgroup. The cgroup's limit is raised for that time.

// raiseMemory raises the memory limit of s for saving or restoring its state. lowerMemory and thaw
// undo it.
func (s *Runner) raiseMemory() error {
	limit := s.raisedMemoryLimit()
	if limit == 0 {
		return nil
	}
	if err := s.group.LimitMemory(limit); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "raising the memory limit of sandbox %s", s.id)
	}
	return nil
}

// raisedMemoryLimit is the raised limit in bytes, a whole number of MiB; 0 if s needs none.
func (s *Runner) raisedMemoryLimit() int64 {
	headroom := s.driver.SaveHeadroom(s.size().MemBytes)
	if headroom == 0 || s.size().MemBytes == 0 {
		return 0
	}
	return (s.size().MemBytes + headroom) >> 20 << 20
}

// lowerMemory restores the memory limit if this or an earlier process raised it. The host rejects
// that until the sandbox's kernel has freed its temporary memory, which takes minutes with an
// unpatched gVisor; lowerMemory then retries in the background.
func (s *Runner) lowerMemory() {
	group, kernel := s.group, s.status.Kernel
	lower := func() error {
		raised, usual := s.raisedMemoryLimit(), s.cgroupMemory() // a resize may precede a retry
		if raised == 0 || group.MemoryLimit() < raised || !kernel.Alive() {
			return nil
		}
		if err := group.LimitMemory(usual); err != nil {
			return fmt.Errorf("lowering the limit to %d MiB: %w", usual>>20, err)
		}
		return nil
	}
	if lower() == nil || !s.lowering.CompareAndSwap(false, true) {
		return
	}
	s.env.wg.Go(func() {
		s.retry("failed to lower the sandbox's memory limit after a save or restore", func(context.Context) error {
			s.opMu.Lock() // excludes the next save
			defer s.opMu.Unlock()
			err := lower()
			s.lowering.Store(err != nil)
			return err
		})
	})
}
