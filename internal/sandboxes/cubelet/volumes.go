package cubelet

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// checkVolumesLocked decides whether a new sandbox may mount its volumes, and returns the total
// size of those that it has to create.
func (c *Cubelet) checkVolumesLocked(e journal.Entry) (newBytes int64, err error) {
	for _, m := range e.Volumes {
		if err := c.checkVolumeFreeLocked(m.ID); err != nil {
			return 0, err
		}
		_, exists := c.volumeSizes[m.ID]
		switch {
		case c.tombstones.has(m.ID):
			return 0, fault.New(fault.VolumeNotFound, "volume %s was deleted from host %s", m.ID, c.cfg.Cubelet.NodeID)
		case exists:
		case m.Create:
			newBytes += m.Bytes
		default:
			return 0, fault.New(fault.VolumeLost, "host %s does not have volume %s in %s", c.cfg.Cubelet.NodeID, m.ID, c.volumes.Dir)
		}
	}
	return newBytes, nil
}

// checkVolumeFreeLocked returns fault.VolumeInUse if a sandbox in any state has the volume. The
// master checks this too, but does not know of orphans.
func (c *Cubelet) checkVolumeFreeLocked(id string) error {
	if holder := c.volumeHolderLocked(id); holder != "" {
		return fault.New(fault.VolumeInUse, "volume %s is held by sandbox %s on host %s", id, holder, c.cfg.Cubelet.NodeID)
	}
	if c.writerLocked(id) != nil {
		return fault.New(fault.VolumeInUse, "volume %s is moving to or from host %s", id, c.cfg.Cubelet.NodeID)
	}
	return nil
}

// volumeHolderLocked returns the ID of the sandbox that has a volume, or "".
func (c *Cubelet) volumeHolderLocked(id string) string {
	for _, s := range c.sandboxes {
		if slices.ContainsFunc(s.spec.Volumes, func(m volume.Mount) bool { return m.ID == id }) {
			return s.id
		}
	}
	return ""
}

// reserveVolumesLocked counts the new volumes of e against the host's disk until DeleteVolume,
// even if the create fails.
func (c *Cubelet) reserveVolumesLocked(e journal.Entry) {
	for _, m := range e.Volumes {
		c.abortUploadsLocked(m.ID)
		if _, exists := c.volumeSizes[m.ID]; !exists {
			c.volumeSizes[m.ID] = m.Bytes
		}
	}
}

// attachVolumes creates and attaches the volumes of s.
func (c *Cubelet) attachVolumes(ctx context.Context, s *Instance) error {
	for _, m := range s.spec.Volumes {
		if m.Create && s.source == nil { // a resume must not replace a lost volume with an empty one
			if err := c.volumes.Create(m.ID, m.Bytes); err != nil {
				return savedstate.OrDiskFault(fault.Wrap(fault.DataDirUnusable, err, "volume %s", m.ID))
			}
			c.measureVolumes()
		}
		if err := c.volumes.CheckVersion(ctx, m.ID, m.MinVersion); err != nil {
			return err
		}
		if err := c.attachVolume(ctx, s, m); err != nil {
			return err
		}
		if err := point(ctx, "cubelet.volume.attached"); err != nil {
			return err
		}
	}
	return nil
}

// attachVolume lends a volume to a virtual machine until that exits. For other sandboxes it mounts the volume
// among their bind mounts, so release unmounts it.
func (c *Cubelet) attachVolume(ctx context.Context, s *Instance, m volume.Mount) error {
	if !s.isMachine() {
		return c.roots.AttachVolume(ctx, &s.box, c.volumes, m)
	}
	image, err := c.volumes.Lend(ctx, m.ID)
	if err == nil {
		s.box.Disks = append(s.box.Disks, runtime.Disk{File: image, Dir: volume.DataDir, Target: m.Target})
	}
	return err
}

// closeDisks leaves the lent volumes to the runtime.
func (s *Instance) closeDisks() {
	for _, disk := range s.box.Disks {
		_ = disk.File.Close() // Lend has synced its writes
	}
}

// DeleteVolume removes a volume's data, unless a sandbox holds it. It succeeds if there is no such
// volume.
func (c *Cubelet) DeleteVolume(id string) error {
	c.abortInstall(id)
	c.mu.Lock()
	err := c.checkVolumeFreeLocked(id)
	if err == nil {
		c.tombstones.add(id)
		c.abortUploadsLocked(id)
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	return c.removeVolume(id)
}

func (c *Cubelet) removeVolume(id string) error {
	if err := c.volumes.Remove(id); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "volume %s", id)
	}
	c.measureVolumes()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.volumeSizes, id)
	c.bumpRevisionLocked()
	c.heartbeatSoon()
	return nil
}
