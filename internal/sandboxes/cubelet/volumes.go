package cubelet

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// attachVolumes creates and attaches the volumes of s.
func (s *Runner) attachVolumes(ctx context.Context) error {
	for _, m := range s.spec.Volumes {
		if m.Create && s.source == nil { // a resume must not replace a lost volume with an empty one
			owner, err := volume.OwnerAt(s.box.RootFS, m.Target) // A recording covers no directory, so root owns it.
			if err != nil {
				return fault.Wrap(fault.RuntimeFailed, err, "volume %s", m.ID)
			}
			if err := s.env.volumes.Create(m.ID, m.Bytes, owner); err != nil {
				return savedstate.OrDiskFault(fault.Wrap(fault.DataDirUnusable, err, "volume %s", m.ID))
			}
			s.env.measureVolumes()
		}
		if err := s.env.volumes.CheckVersion(ctx, m.ID, m.MinVersion); err != nil {
			return err
		}
		if err := s.attachVolume(ctx, m); err != nil {
			return err
		}
		if err := point(ctx, "cubelet.volume.attached"); err != nil {
			return err
		}
	}
	for _, m := range s.spec.ReadOnlyVolumes {
		if err := s.attachVersion(ctx, m); errors.Is(err, fault.VolumeRejected) {
			return err
		} else if err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "read-only volume %s", m.ID)
		}
	}
	return nil
}

// attachVolume lends a volume to a virtual machine until that exits. For other sandboxes, and for a recording, it mounts
// the volume among their bind mounts, so release unmounts it.
func (s *Runner) attachVolume(ctx context.Context, m volume.Mount) error {
	if !s.can.Machine || m.Target == "" {
		return s.env.roots.AttachVolume(ctx, &s.box, s.env.volumes, m)
	}
	image, err := s.env.volumes.Lend(ctx, m.ID)
	if err == nil {
		s.box.Disks = append(s.box.Disks, runtime.Disk{File: image, Dir: volume.DataDir, Target: m.Target})
	}
	return err
}

// copyVolumes copies each writable volume of the frozen sandbox s to a draft, which take must remove.
func (s *Runner) copyVolumes(ctx context.Context, frozen *frozenCopy, take func(id, draft string) error) error {
	for _, m := range s.spec.Volumes {
		draft, at := s.env.volumes.DraftPath(), s.env.roots.VolumePath(s.box.ID, m.ID)
		if s.can.Machine && m.Target != "" {
			at = "" // the host has not mounted it
		}
		copyVolume := func() error {
			return s.env.volumes.CopyAttached(ctx, m.ID, at, draft, func(bytes int64) error { return frozen.claim(ctx, bytes) })
		}
		var err error
		if m.Target == "" { // The egress proxy finishes a download even while its sandbox is frozen.
			err = volume.WhileUnchanged(at, copyVolume)
		} else {
			err = copyVolume()
		}
		if err != nil {
			removeDraft(draft)
			return err
		}
		if err := take(m.ID, draft); err != nil {
			return err
		}
	}
	return nil
}

// closeDisks leaves the lent volumes to the runtime.
func (s *Runner) closeDisks() {
	for _, disk := range s.box.Disks {
		_ = disk.File.Close() // Lend has synced its writes
	}
}

// DeleteVolume removes a volume's data, unless a sandbox holds it. It succeeds if there is no such
// volume.
func (c *Cubelet) DeleteVolume(id string) error {
	c.ledger.abortInstall(id)
	c.ledger.Lock()
	err := c.ledger.checkVolumeFreeLocked(id)
	if err == nil {
		c.ledger.tombstones.add(id)
		c.ledger.abortUploadsLocked(id)
	}
	c.ledger.Unlock()
	if err != nil {
		return err
	}
	c.cache.expireVersions()
	return c.removeVolume(id)
}

func (c *Cubelet) removeVolume(id string) error {
	if err := c.volumes.Remove(id); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "volume %s", id)
	}
	c.measureVolumes()
	c.ledger.Lock()
	defer c.ledger.Unlock()
	delete(c.ledger.volumeSizes, id)
	c.ledger.bumpRevisionLocked()
	c.heartbeatSoon()
	return nil
}
