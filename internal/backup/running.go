package backup

import (
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/livecopy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// patience is how long a backup waits for a sandbox that is starting, pausing or resuming.
const patience = time.Minute

// liveCopy has the files and volumes of a running sandbox, as of one moment.
type liveCopy struct {
	livecopy.Copy
	files   heldFiles
	volumes map[string]*lockedVolume
}

// inUse is what a backup knows of the things that it cannot simply open.
type inUse struct {
	began    time.Time        // Later sandboxes and volumes need not be in the archive.
	existed  map[string]bool  // the volumes of that time
	copies   []*liveCopy      // from the first to the latest
	failures map[string]error // why a sandbox has no copy
}

// volumeCopy returns the latest copy of a volume, or nil.
func (u *inUse) volumeCopy(id string) *lockedVolume {
	for _, c := range slices.Backward(u.copies) {
		if v := c.volumes[id]; v != nil {
			return v
		}
	}
	return nil
}

// lacks reports whether a volume that is attached must still be copied.
func (u *inUse) lacks(volumeID string) bool {
	return u.existed[volumeID] && u.volumeCopy(volumeID) == nil
}

// needsCopy reports whether b, or an attached volume of it, can only be saved by the cubelet.
func (u *inUse) needsCopy(b *box, attached []string) bool {
	wanted := !b.Throwaway && b.CreatedAt.Before(u.began)
	return !b.ended() && (wanted && !b.whole() || slices.ContainsFunc(b.Volumes, func(m volume.Mount) bool {
		return slices.Contains(attached, m.ID) && (wanted && b.live == nil || u.lacks(m.ID))
	}))
}

// copyRunning has the cubelet copy what is in use. It then locks the other volumes, and returns a scan from after that.
func (c *creator) copyRunning(s scan) (_ scan, attached []string, err error) {
	deadline := time.Now().Add(patience)
	for delays := backoff.New(minScanDelay, maxScanDelay); ; {
		if attached, err = c.lockVolumes(); err != nil {
			return s, nil, err
		}
		if s, err = c.rescan(s); err != nil {
			return s, nil, err
		}
		boxes, lacking := c.remainingWork(s, attached)
		if len(boxes)+len(lacking) == 0 || time.Now().After(deadline) {
			return s, attached, nil
		}
		c.unlockVolumes() // a sandbox that is waking may wait for one
		before := len(c.copies)
		for _, b := range boxes {
			c.failures[b.ID] = livecopy.Borrow(c.ctx, c.local(cubeletDir), b.ID, func(lent livecopy.Copy) error { return c.openCopy(b, lent) })
		}
		if len(c.copies) > before {
			deadline = time.Now().Add(patience)
		} else if err := delays.Wait(c.ctx); err != nil {
			return s, nil, err
		}
	}
}

// remainingWork returns the sandboxes and the volumes to wait for. It leaves out what has failed for good.
func (c *creator) remainingWork(s scan, attached []string) (boxes []*box, volumes []string) {
	volumes = slices.DeleteFunc(slices.Clone(attached), func(id string) bool { return !c.lacks(id) })
	for _, id := range slices.Sorted(maps.Keys(s.boxes)) {
		b := s.boxes[id]
		if err := c.failures[id]; err != nil && !errors.Is(err, fault.StateConflict) {
			volumes = slices.DeleteFunc(volumes, b.mounts)
		} else if c.needsCopy(b, attached) {
			boxes = append(boxes, b)
		}
	}
	return boxes, volumes
}

func (b *box) mounts(volumeID string) bool {
	return slices.ContainsFunc(b.Volumes, func(m volume.Mount) bool { return m.ID == volumeID })
}

// openCopy holds the files that the cubelet has lent for b.
func (c *creator) openCopy(b *box, lent livecopy.Copy) error {
	live := &liveCopy{Copy: lent, files: heldFiles{}, volumes: map[string]*lockedVolume{}}
	c.copies = append(c.copies, live)
	if lent.Dir != "" {
		dir := savedstate.Path(b.name, lent.Generation)
		live.State.Dir = path.Base(dir)
		if err := c.pool.holdTree(live.files, dir, c.local(path.Join(cubeletDir, lent.Dir))); err != nil {
			return err
		}
		delete(live.files, path.Join(dir, savedstate.MetadataFile)) // it has the name of the draft
	}
	for id, image := range lent.Volumes {
		f, err := os.Open(c.local(path.Join(cubeletDir, image)))
		if err != nil {
			return err
		}
		v := &lockedVolume{image: f, records: heldFiles{}, yielded: true}
		v.info, err = f.Stat()
		if err := errors.Join(err, c.holdRecord(v, id+volume.GenerationSuffix)); err != nil {
			return errors.Join(err, f.Close())
		}
		if superseded := c.volumeCopy(id); superseded != nil {
			superseded.close()
		}
		live.volumes[id] = v
	}
	b.live = live
	if b.source != current {
		b.useCopy()
	}
	return nil
}

// closeCopies frees the disk space of the copied volumes that keep does not have.
func (u *inUse) closeCopies(keep map[string]*lockedVolume) {
	for _, c := range u.copies {
		for id, v := range c.volumes {
			if keep[id] != v {
				v.close()
			}
		}
	}
}
