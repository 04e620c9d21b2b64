package cubelet

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// checkVolumesLocked decides whether a new sandbox may mount its volumes, and returns the total
// size of those that it has to create.
func (l *ledger) checkVolumesLocked(e journal.Entry) (newBytes int64, err error) {
	for _, m := range e.Volumes {
		if err := l.checkVolumeFreeLocked(m.ID); err != nil {
			return 0, err
		}
		_, exists := l.volumeSizes[m.ID]
		switch {
		case l.tombstones.has(m.ID):
			return 0, fault.New(fault.VolumeNotFound, "volume %s was deleted from host %s", m.ID, l.nodeID)
		case exists:
		case m.Create:
			newBytes += m.Bytes
		default:
			return 0, &fault.Error{
				Code:    fault.VolumeLost,
				Message: fmt.Sprintf("host %s does not have volume %s in %s", l.nodeID, m.ID, filepath.Join(l.dir, "volumes")),
				Remedy: "bring the host back with its data directory; or wait until the volume is LOST, " +
					"and run `paddock volume restore` if it has a durable copy",
			}
		}
	}
	return newBytes, l.useVersionsLocked(e.ReadOnlyVolumes)
}

// checkVolumeFreeLocked returns fault.VolumeInUse if a sandbox in any state has the volume. The
// master checks this too, but does not know of orphans.
func (l *ledger) checkVolumeFreeLocked(id string) error {
	if holder := l.volumeHolderLocked(id); holder != "" {
		return fault.New(fault.VolumeInUse, "volume %s is held by sandbox %s on host %s", id, holder, l.nodeID)
	}
	if l.writerLocked(id) != nil {
		return fault.New(fault.VolumeInUse, "volume %s is moving to or from host %s", id, l.nodeID)
	}
	return nil
}

// volumeHolderLocked returns the ID of the sandbox that has a volume, or "".
func (l *ledger) volumeHolderLocked(id string) string {
	for _, s := range l.sandboxes {
		if slices.ContainsFunc(s.spec.Volumes, func(m volume.Mount) bool { return m.ID == id }) {
			return s.id
		}
	}
	return ""
}

// reserveVolumesLocked counts the new volumes of e against the host's disk until DeleteVolume,
// even if the create fails.
func (l *ledger) reserveVolumesLocked(e journal.Entry) {
	for _, m := range e.Volumes {
		l.abortUploadsLocked(m.ID)
		if _, exists := l.volumeSizes[m.ID]; !exists {
			l.volumeSizes[m.ID] = m.Bytes
		}
	}
}

func (l *ledger) checkUnused(id string) error {
	l.Lock()
	defer l.Unlock()
	return l.checkUnusedLocked(id)
}

// checkUnusedLocked returns fault.TemplateInUse if a sandbox or snapshot uses the artifact.
func (l *ledger) checkUnusedLocked(id string) error {
	for _, s := range l.sandboxes {
		if s.spec.ArtifactID == id && (s.reserved || s.status.Saved != nil) {
			return fault.New(fault.TemplateInUse, "artifact %s: sandbox %s on host %s", id, s.spec.ID, l.nodeID)
		}
	}
	for _, t := range l.transfers {
		if t.artifact == id && id != "" {
			return fault.New(fault.TemplateInUse, "artifact %s: %s is moving to host %s", id, t.ids[0], l.nodeID)
		}
	}
	return l.snapshots.CheckUnusedLocked(id)
}

// neededArtifactsLocked returns the artifacts that must not be evicted: those of sandboxes, with their
// paused state and autosaves, of snapshots, and of the templates that cubelet.warm names.
func (l *ledger) neededArtifactsLocked() map[string]bool {
	return l.artifactsLocked(func(*Runner) bool { return true })
}

// artifactsLocked returns the artifacts that the host needs, if only the sandboxes for which counts is true stay.
func (l *ledger) artifactsLocked(counts func(*Runner) bool) map[string]bool {
	needed := map[string]bool{}
	maps.Copy(needed, l.warmArtifacts)
	for _, s := range l.sandboxes {
		if counts(s) && (s.state != exited || s.reserved || s.status.Saved != nil) {
			needed[s.spec.ArtifactID] = true
		}
	}
	for _, t := range l.transfers {
		needed[t.artifact] = true
	}
	for _, c := range l.claims {
		needed[c.artifact] = true
	}
	l.snapshots.MarkArtifactsLocked(needed)
	return needed
}

// busyArtifactsLocked returns the artifacts that cannot be evicted at once. Those are the needed ones, and those of
// warm sandboxes, whose removal takes time.
func (l *ledger) busyArtifactsLocked() map[string]bool {
	busy := l.neededArtifactsLocked()
	for _, w := range l.pooled {
		busy[w.spec.ArtifactID] = true
	}
	return busy
}

// writerLocked returns an install or drop of any of the objects, or nil.
func (l *ledger) writerLocked(ids ...string) *transfer {
	for _, t := range l.transfers {
		if t.writes && slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(t.ids, id) }) {
			return t
		}
	}
	return nil
}

// abortUploadsLocked stops the uploads of an object. It must precede every change to the object's saved files.
func (l *ledger) abortUploadsLocked(id string) {
	for _, t := range l.transfers {
		if !t.writes && slices.Contains(t.ids, id) {
			t.abort(fault.New(fault.StaleGeneration, "%s was used or deleted during its upload", id))
		}
	}
}

// abortInstall lets a delete win over an install in progress.
func (l *ledger) abortInstall(id string) {
	l.Lock()
	t := l.writerLocked(id)
	l.Unlock()
	if t != nil {
		t.abort(fault.Wrap(fault.StateConflict, errDeleted, "%s", id))
		<-t.done
	}
}

// checkGenerationLocked returns fault.StaleGeneration if the host has a newer copy of a sandbox.
func (l *ledger) checkGenerationLocked(id string, generation int64) error {
	if s := l.sandboxes[id]; s != nil && s.status.Generation > generation {
		return l.errNewerCopy(id, s.status.Generation, generation)
	}
	return nil
}

func (l *ledger) errNewerCopy(id string, local, requested int64) error {
	return fault.New(fault.StaleGeneration, "%s has generation %d on host %s, which is newer than %d", id, local, l.nodeID, requested)
}
