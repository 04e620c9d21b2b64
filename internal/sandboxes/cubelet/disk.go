package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// diskUse is the last measurement of a running sandbox.
type diskUse struct {
	files int64 // in its writable layer
	saved int64 // estimated size of its saved state, with memory
}

// diskLocked combines the current free space with the last measurements. It leaves out the future
// needs of the sandbox without, which may be nil.
func (c *Cubelet) diskLocked(without *Instance) (a diskbudget.Account) {
	a.Free, _ = diskspace.Available(c.dir) // the heartbeat reports a failure
	var transient int64
	for _, s := range c.sandboxes {
		held, written := s.reservation().DiskBytes, s.disk.files
		if s.status.Saved != nil {
			written = s.status.Saved.Bytes
		}
		if written = min(written, held); s.removing {
			written = 0 // its files may be gone already
		}
		a.Written += written
		if s == without {
			continue
		}
		a.Unwritten += held - written
		if s.reserved && !s.removing {
			// A pause frees the writable layer only when the saved state is complete.
			a.Pauses += max(0, s.disk.saved-held)
			transient = max(transient, s.disk.files+s.disk.saved-max(held, s.disk.saved))
			a.Largest, a.WorstPause = max(a.Largest, held), max(a.WorstPause, 2*held+s.spec.Resources.MemBytes)
		}
	}
	a.Pauses += transient
	a.Unwritten += c.incomingLocked()
	a.Written += c.snapshots.BytesLocked()
	var volumes int64
	for _, size := range c.volumeSizes {
		volumes += size
	}
	written := min(volumes, c.volumesWritten)
	a.Written, a.Unwritten = a.Written+written, a.Unwritten+volumes-written
	return a
}

func (c *Cubelet) diskNow(without *Instance) diskbudget.Account {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.diskLocked(without)
}

// refreshDiskLocked brings the allocatable disk space up to date.
func (c *Cubelet) refreshDiskLocked() { c.reclaimDiskLocked(0, "") }

func (c *Cubelet) measureDisk() {
	for _, s := range c.instances() {
		c.measureSandbox(s)
	}
	c.measureVolumes()
	c.trimCheckpoints()
}

// unstallInterval is the interval between calls of unstall.
const unstallInterval = 3 * time.Second

// unstall continues the virtual machines that a full disk has stopped.
func (c *Cubelet) unstall(ctx context.Context) {
	for _, s := range c.instances() {
		d, ok := s.driver.(runtime.Machine)
		if !ok {
			continue
		}
		if e, current, _ := c.observe(s); current == running {
			ctx, cancel := context.WithTimeout(ctx, supervisorTimeout)
			before := d.Stalled(e.BoxID())
			if d.Unstall(ctx, e.BoxID()); before == nil && d.Stalled(e.BoxID()) != nil {
				c.log.ErrorContext(ctx, "a sandbox is stopped until the disk has room for its writes", slog.String("sandbox_id", s.id))
			}
			cancel()
		}
	}
}

func (c *Cubelet) measureSandbox(s *Instance) (files int64) {
	size := c.footprintOf(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.state == running {
		s.disk = diskUse{files: size.written, saved: size.files + size.image()}
	}
	return size.files
}

func (c *Cubelet) measureVolumes() {
	written := c.volumes.Written()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.volumesWritten = written
}

// checkSpare returns fault.DiskFull if need more bytes for a copy of s would take reserved space.
func (c *Cubelet) checkSpare(s *Instance, need int64) error {
	if a := c.diskNow(nil); a.Spare() < need {
		return fault.New(fault.DiskFull, "a copy of sandbox %s needs %d MiB more in %s, where %d MiB are reserved for sandboxes and their pauses",
			s.id, (need-a.Spare())>>20+1, c.dir, (a.Free-a.Spare())>>20)
	}
	return nil
}

// makeSpare is checkSpare after the eviction of unused templates. s must not be a warm sandbox.
func (c *Cubelet) makeSpare(ctx context.Context, s *Instance, need int64) error {
	for {
		if short := need - c.diskNow(nil).Spare(); short <= 0 || ctx.Err() != nil || !c.reclaimCache(ctx, short) {
			return c.checkSpare(s, need)
		}
	}
}

// checkSavedMemory returns fault.DiskFull if the state k that s has just saved exceeds its reservation
// at the cost of other sandboxes' files.
func (c *Cubelet) checkSavedMemory(s *Instance, k savedstate.State) error {
	if !k.WithMemory || k.Bytes <= s.spec.Resources.DiskBytes {
		return nil
	}
	c.measureDisk()
	if a := c.diskNow(s); a.Free+s.writtenBytes() < a.Unwritten+a.CopyRoom()+diskbudget.HostReserve {
		return &fault.Error{
			Code:    fault.DiskFull,
			Message: fmt.Sprintf("sandbox %s: with memory, its saved state of %d MiB would take space in %s that is reserved for other sandboxes", s.id, k.Bytes>>20, c.dir),
			Remedy:  "pause it with --memory=false, or free disk space",
		}
	}
	return nil
}

// checkResumeSpace returns fault.DiskFull unless the disk can hold the saved files of s once more.
// Their space is reserved, but other programs may have taken it.
func (c *Cubelet) checkResumeSpace(s *Instance) error {
	if problem := diskbudget.Problem(c.dir, diskbudget.HostReserve/2+min(s.status.Saved.Bytes, s.spec.Writable)); problem != "" {
		return fault.New(fault.DiskFull, "sandbox %s cannot resume: %s", s.id, problem)
	}
	return nil
}
