package cubelet

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statefiles"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// install is saved state on its way onto this host.
type install struct {
	transfer
	c       *Cubelet
	request *hostpb.StateInstall
	state   statelink.State

	sandbox    *journal.Entry       // nil for other kinds
	snapshot   *statestore.Snapshot // nil unless it is a snapshot
	withMemory bool
	damaged    *statestore.Source // what a repair is for

	draft string                       // the directory for all but volumes
	paths map[*hostpb.StateFile]string // the drafts of the files to download
}

// Install receives saved state from a link. A sandbox is then paused. An older copy on the host is replaced
// only when the new one is complete, and after a crash the same install can be repeated.
func (c *Cubelet) Install(ctx context.Context, link *statelink.Link, r *hostpb.StateInstall) error {
	state, err := link.Accept()
	if err != nil {
		return err
	}
	if r.GetReadOnly() {
		return c.installVersion(ctx, link, state, r.GetName())
	}
	in := &install{c: c, request: r, state: state, draft: c.ledger.snapshots.ExportPath(), paths: map[*hostpb.StateFile]string{}}
	in.transfer = transfer{ids: []string{state.GetId()}, writes: true, abort: link.Abort, artifact: state.GetArtifactId()}
	in.wakeBytes = r.GetWakeBytes()
	if err := in.parse(); err != nil {
		return err
	}
	end, err := c.beginTransfer(ctx, &in.transfer, in.admitLocked)
	if end == nil {
		return transferError(err, state.GetId())
	}
	defer c.heartbeatSoon()
	defer end()
	receiver := statefiles.Receiver{
		Link: link, State: state, Paths: in.paths, Store: c.images.StoreClient(),
		Related: in.related(), NamingKey: config.Secret(r.GetNamingKey()),
	}
	if err = receiver.Receive(ctx); err == nil {
		err = in.commit(ctx)
	}
	for _, path := range in.paths {
		removeDraft(path)
	}
	removeDraft(in.draft)
	return transferError(err, state.GetId())
}

// stateDraft is the directory in which the files of the saved state arrive.
func (in *install) stateDraft() string { return filepath.Join(in.draft, "state") }

// related returns the directories of the states of the same family on this host. A repair trusts none of them.
func (in *install) related() (dirs []string) {
	c, family := in.c, in.state.GetId()
	if in.damaged != nil {
		return nil
	}
	if in.snapshot != nil {
		family = in.snapshot.SandboxID
	}
	for _, snap := range c.ledger.snapshots.List() {
		if snap.SandboxID == family || in.sandbox != nil && snap.ID == in.sandbox.Snapshot {
			dirs = append(dirs, snap.Path())
		}
	}
	if s, err := c.Find(family); err == nil {
		e, _, _ := s.observe()
		dirs = append(dirs, c.saved.Origin(e.BoxID()))
		if e.Saved != nil {
			dirs = append(dirs, c.saved.Source(e.BoxID(), e.Saved).Path)
		}
	}
	return dirs
}

// admitLocked reserves disk space, unless the host has the state already.
func (in *install) admitLocked(space *diskClaim) (work bool, _ error) {
	c, id, node := in.c, in.state.GetId(), in.c.cfg.Cubelet.NodeID
	in.bytes = 0 // An earlier attempt may have lacked space.
	if i := slices.IndexFunc(in.ids, c.ledger.tombstones.has); i >= 0 {
		return false, fault.New(fault.StateConflict, "%s was deleted from host %s", in.ids[i], node)
	}
	if in.request.GetRepair() {
		return in.admitRepairLocked(space)
	}
	if snap, ok := c.ledger.snapshots.GetLocked(id); ok && snap.ReadyLocked() {
		return false, nil
	} else if ok {
		return false, fault.New(fault.SnapshotNotReady, "snapshot %s is being saved or deleted on host %s", id, node)
	}
	if err := c.ledger.checkGenerationLocked(id, in.request.GetGeneration()); err != nil || in.repeatsLocked() {
		return false, err
	}
	present, err := in.planLocked()
	if err != nil || len(present) == len(in.paths) {
		return false, err
	}
	if err := cmp.Or(in.checkArtifact(), c.ledger.useVersionsLocked(in.versions)); err != nil {
		return false, err
	}
	if err := space.checkLocked(in.diskNeed()); err != nil {
		return false, err
	}
	for _, f := range present {
		delete(in.paths, f)
	}
	return true, nil
}

// repeatsLocked reports whether an earlier call has installed the same sandbox.
func (in *install) repeatsLocked() bool {
	s := in.c.ledger.sandboxes[in.state.GetId()]
	for _, id := range in.ids[1:] {
		if same, _ := in.c.compareVolumeLocked(id, in.request.GetVolumeGenerations()[id]); !same { // planLocked reports any error.
			return false
		}
	}
	return s != nil && s.state == paused && s.status.Generation == in.request.GetGeneration() &&
		s.status.Installed == in.request.GetName() && (s.status.Saved.WithMemory || !in.withMemory)
}

// planLocked returns the files of the volumes that the host has, and adds up the disk space of the rest.
func (in *install) planLocked() (present []*hostpb.StateFile, _ error) {
	var saved int64
	for f, index := range in.state.EachFile() {
		id := f.GetVolumeId()
		size, data := index.Size()
		if id == "" {
			if in.paths[f] != "" {
				saved += spaceFor(f, index)
			}
			continue
		}
		same, err := in.c.compareVolumeLocked(id, in.request.GetVolumeGenerations()[id])
		if err != nil {
			return nil, err
		}
		if holder := in.c.ledger.volumeHolderLocked(id); holder != "" && holder != in.state.GetId() && (!same || in.sandbox != nil) {
			return nil, in.c.ledger.checkVolumeFreeLocked(id)
		}
		if same { // The host's own data may have newer writes.
			present = append(present, f)
		} else {
			in.bytes += max(data, size-in.c.ledger.volumeSizes[id])
		}
	}
	if in.sandbox != nil && !in.c.ledger.reservesSaved {
		saved = max(saved, in.sandbox.Resources.DiskBytes)
	}
	in.bytes += saved
	return present, nil
}

// spaceFor returns the disk space of a file of saved state. An area also stores its zeros.
func spaceFor(f *hostpb.StateFile, index chunks.Index) int64 {
	size, data := index.Size()
	if len(f.GetArea()) > 0 {
		return size
	}
	return data
}

func (in *install) checkArtifact() error {
	if in.sandbox == nil && in.snapshot == nil {
		return nil
	}
	in.c.images.Use(in.artifact)
	switch have, want := in.c.images.SHA256(in.artifact), in.state.GetArtifactSha256(); {
	case have == "":
		return fault.New(fault.ArtifactNotFound, "artifact %s on host %s", in.artifact, in.c.cfg.Cubelet.NodeID)
	case in.withMemory && want != "" && have != want:
		return fault.New(fault.MemoryIncompatible, "artifact %s was rebuilt with other content after %s was saved",
			in.artifact, in.state.GetId())
	}
	return nil
}

// commit gives the drafts their names. A sandbox appears after its volumes.
func (in *install) commit(ctx context.Context) error {
	if err := point(ctx, "cubelet.install.received"); err != nil {
		return err
	}
	switch {
	case in.damaged != nil:
		return in.commitRepair(ctx)
	case in.snapshot != nil:
		return in.c.ledger.snapshots.Install(in.snapshot, in.stateDraft())
	case in.sandbox != nil:
		return in.commitSandbox(ctx, *in.sandbox)
	}
	return in.commitVolumes()
}

func (in *install) commitSandbox(ctx context.Context, e journal.Entry) error {
	c, staged := in.c, journal.Journal{Dir: in.draft}
	box := staged.Path(e.ID)
	path := savedstate.Path(box, e.Generation)
	e.Saved.Dir = filepath.Base(path)
	for _, step := range []func() error{
		func() error { return os.MkdirAll(box, 0o700) },
		func() error { return savedstate.Commit(e.Saved, in.stateDraft(), path, e.Saved) },
		func() error { return staged.Put(e) },
		func() error { return c.dropSandbox(ctx, e.ID, e.Generation) },
		in.commitVolumes,
		func() error { return point(ctx, "cubelet.install.volumes") },
		func() error { return c.journal.Remove(e.ID) }, // Recovery keeps a box whose entry is unreadable.
		func() error { return os.Rename(box, c.journal.Path(e.ID)) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	if err := atomicfile.SyncDir(c.journal.Dir); err != nil {
		return errors.Join(err, c.journal.Remove(e.ID))
	}
	s := c.newRunner(e, starting)
	close(s.started)
	s.recoverPaused()
	return nil
}

func (in *install) commitVolumes() error {
	c := in.c
	defer c.measureVolumes()
	for f, index := range in.state.EachFile() {
		if id := f.GetVolumeId(); id != "" && in.paths[f] != "" {
			if err := c.volumes.Install(id, in.paths[f], in.request.GetVolumeGenerations()[id]); err != nil {
				return err
			}
			c.ledger.Lock()
			c.ledger.volumeSizes[id], _ = index.Size()
			c.ledger.Unlock()
		}
	}
	return nil
}
