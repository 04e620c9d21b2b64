package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// diskUse is the last measurement of a running sandbox.
type diskUse struct {
	files int64 // in its writable layer
	saved int64 // estimated size of its saved state, with memory
}

// savedUse is the last measurement of a paused sandbox.
type savedUse struct {
	of      *savedstate.State
	inodes  savedstate.Inodes
	counted int64 // what snapshots have too
}

// measureSaved finds out how much of the saved state of s already counts for snapshots.
func (s *Runner) measureSaved() {
	var use savedUse
	var e journal.Entry
	s.update(func() {
		use = s.savedUse
		e = s.entry()
	})
	if e.Saved == nil {
		return
	}
	if use.of != e.Saved {
		use = savedUse{of: e.Saved, inodes: savedstate.InodesOf(s.env.saved.Source(e.BoxID(), e.Saved).Path)}
	}
	s.update(func() {
		use.counted = s.ledger.snapshots.CountedLocked(use.inodes)
		s.savedUse = use
	})
}

// savedBytesLocked returns the disk space that counts for the saved state of s.
func (s *Runner) savedBytesLocked() int64 {
	if s.savedUse.of != s.status.Saved {
		return s.status.Saved.Bytes
	}
	return max(0, s.status.Saved.Bytes-s.savedUse.counted)
}

func (env *environment) measureDisk() {
	for _, s := range env.ledger.runners() {
		s.measure()
		s.measureSaved()
	}
	env.measureVolumes()
}

// unstallInterval is the interval between calls of unstall.
const unstallInterval = 3 * time.Second

// unstall continues the virtual machines that a full disk has stopped.
func (c *Cubelet) unstall(ctx context.Context) {
	for _, s := range c.ledger.runners() {
		d := s.driver
		if !s.can.Machine {
			continue
		}
		if e, current, _ := s.observe(); current == running {
			ctx, cancel := context.WithTimeout(ctx, supervisorTimeout)
			before := d.Stalled(e.RuntimeID())
			d.Unstall(ctx, e.RuntimeID())
			if before == nil && d.Stalled(e.RuntimeID()) != nil {
				c.log.ErrorContext(ctx, "a sandbox is stopped until the disk has room for its writes", slog.String("sandbox_id", s.id))
			}
			cancel()
		}
	}
}

func (s *Runner) measure() (files int64) {
	size := s.footprintIfRunning()
	if !s.can.Machine && !s.can.NoticesFullDisk { // A machine's disk is a file, whose size on the host says little about its use.
		s.noteDiskUse(size.files)
	}
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.state == running {
		s.disk = diskUse{files: size.written, saved: size.files + size.image()}
	}
	return size.files
}

func (env *environment) measureVolumes() {
	written := env.volumes.Written()
	env.ledger.Lock()
	defer env.ledger.Unlock()
	env.ledger.volumesWritten = written
}

// checkSavedMemory returns fault.DiskFull if the state k that s has just saved exceeds its reservation
// at the cost of other sandboxes' files.
func (s *Runner) checkSavedMemory(k savedstate.State) error {
	if !k.WithMemory || k.Bytes <= s.spec.Resources.DiskBytes {
		return nil
	}
	s.env.measureDisk()
	if s.ledger.diskNow(s).LeftForMemory()+s.writtenBytes() < 0 {
		return &fault.Error{
			Code: fault.DiskFull,
			Message: fmt.Sprintf("sandbox %s: with memory, its saved state of %d MiB would take "+
				"space in %s that is reserved for other sandboxes", s.id, k.Bytes>>20, s.env.dir),
			Remedy: "pause it with --memory=false, or free disk space",
		}
	}
	return nil
}
