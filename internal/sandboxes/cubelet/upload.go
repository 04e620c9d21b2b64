package cubelet

import (
	"context"
	"encoding/json"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statefiles"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// logFiles are the files in a paused sandbox's box that move with it.
var logFiles = []string{"log", egress.LogFile}

// upload collects the files and the description of saved state.
type upload struct {
	statefiles.Set
	c *Cubelet
}

// Upload sends saved state over a link. A transition, mount or delete does not wait for it, and makes it
// fail with fault.StaleGeneration.
func (c *Cubelet) Upload(ctx context.Context, link *statelink.Link, r *hostpb.StateExport) error {
	u := &upload{c: c}
	u.State = &hostpb.SavedState{Kind: r.GetKind(), Id: r.GetId(), SavedAt: timestamppb.Now()}
	u.Export = r
	u.Scratch = c.ledger.snapshots.Dir
	u.Store = c.images.StoreClient()
	var open func() error
	end, err := c.beginTransfer(ctx, &transfer{ids: []string{r.GetId()}, abort: link.Abort}, func(*diskClaim) (_ bool, err error) {
		open, err = u.selectLocked(ctx, r)
		return true, err
	})
	if err != nil {
		return err
	}
	defer end()
	defer u.Close()
	if err = open(); err == nil {
		err = u.Send(ctx, link)
	}
	return transferError(err, r.GetId())
}

// selectLocked checks that the host has the requested state, and returns the function that opens it.
func (u *upload) selectLocked(ctx context.Context, r *hostpb.StateExport) (open func() error, _ error) {
	c, id, node := u.c, r.GetId(), u.c.cfg.Cubelet.NodeID
	needed, add := paused, u.addPaused
	switch r.GetKind() {
	case hostpb.StateKind_STATE_KIND_VOLUME:
		if _, exists := c.ledger.volumeSizes[id]; !exists || c.ledger.tombstones.has(id) {
			return nil, fault.New(fault.VolumeLost, "host %s does not have volume %.128q", node, id)
		}
		return func() error { return u.addVolume(ctx, id, r.GetMinVersion()) }, c.ledger.checkVolumeFreeLocked(id)
	case hostpb.StateKind_STATE_KIND_SNAPSHOT:
		if snap, ok := c.ledger.snapshots.GetLocked(id); !ok || !snap.ReadyLocked() {
			return nil, fault.New(fault.SnapshotNotFound, "snapshot %.128q on host %s", id, node)
		}
		snap := c.ledger.snapshots.RefLocked(id)
		return func() error { return u.addSnapshot(ctx, snap) }, nil
	case hostpb.StateKind_STATE_KIND_AUTOSAVE:
		needed = running
		add = u.addAutosave
	case hostpb.StateKind_STATE_KIND_SANDBOX:
	default:
		return nil, fault.New(fault.Unsupported, "host %s cannot upload state of kind %d", node, r.GetKind())
	}
	s, ok := c.ledger.sandboxes[id]
	switch t := c.ledger.transitions[id]; {
	case !ok:
		return nil, fault.New(fault.SandboxNotFound, "sandbox %.128q on host %s", id, node)
	case s.status.Generation != r.GetGeneration():
		return nil, fault.New(fault.StaleGeneration, "sandbox %s has generation %d on host %s, not %d",
			id, s.status.Generation, node, r.GetGeneration())
	case s.state != needed:
		return nil, fault.New(fault.StateConflict, "sandbox %s is %s, not %s", id, s.state, needed)
	case t != nil && t.phase != journal.Pausing: // a pause is only releasing resources by now
		return nil, fault.New(fault.StateConflict, "sandbox %s is %s", id, t.phase)
	}
	e := s.entry()
	return func() error { return add(ctx, s, e) }, nil
}

func (u *upload) addVolume(ctx context.Context, id string, minVersion int64) error {
	if err := u.c.volumes.CheckVersion(ctx, id, minVersion); err != nil {
		return err
	}
	image, err := u.c.volumes.AwaitDetached(ctx, id)
	if err != nil {
		return err
	}
	return u.addImage(id, image)
}

func (u *upload) addImage(id, image string) error {
	version, err := volume.ImageVersion(image)
	if err != nil {
		return err
	}
	return u.Add(&hostpb.StateFile{VolumeId: id, VolumeVersion: version}, image)
}

// addSource refuses damaged state, which must not replace a copy. Packs are verified as they are read.
func (u *upload) addSource(ctx context.Context, driver string, from *statestore.Source) error {
	if err := u.c.verifySource(ctx, driver, from, savedstate.IsPacked(from.Path)); err != nil {
		return err
	}
	return u.AddState(ctx, from.Path, from.Memory, !from.NoLayer)
}

func (u *upload) addSnapshot(ctx context.Context, snap *statestore.Snapshot) error {
	defer func() {
		u.c.ledger.Lock()
		defer u.c.ledger.Unlock()
		u.c.ledger.snapshots.UnrefLocked(snap.ID)
	}()
	if err := u.addSource(ctx, snap.Driver, snap.Source()); err != nil {
		return err
	}
	u.State.SavedAt = timestamppb.New(snap.CreatedAt)
	return u.describe(snap.Spec(), snap.Source(), snap)
}

func (u *upload) addPaused(ctx context.Context, _ *Runner, e journal.Entry) error {
	source := u.c.saved.Source(e.BoxID(), e.Saved)
	if err := u.addSource(ctx, e.Driver, source); err != nil {
		return err
	}
	if len(e.Volumes) > 0 && e.Kernel.PID != 0 { // a virtual machine can write its volumes until it exits
		if err := e.Kernel.Wait(ctx); err != nil {
			return err
		}
	}
	for _, m := range e.Volumes {
		if err := u.addVolume(ctx, m.ID, 0); err != nil {
			return err
		}
	}
	for _, logFile := range logFiles {
		err := ignore.NotExist(u.Add(&hostpb.StateFile{Path: logFile}, filepath.Join(u.c.journal.Path(e.BoxID()), logFile)))
		if err != nil {
			return err
		}
	}
	return u.describeSandbox(e, source)
}

// addAutosave makes an autosave, and copies the sandbox's volumes during the same freeze.
func (u *upload) addAutosave(ctx context.Context, s *Runner, e journal.Entry) error {
	c := u.c
	s.opMu.Lock()
	defer s.opMu.Unlock()
	if _, current, replaced := s.observe(); replaced || current != running || !s.hasAutosaves() {
		return fault.New(fault.StateConflict, "sandbox %s has no autosaves", e.ID)
	}
	s.noteVolumeWrites()
	frozen := frozenCopy{s: s, kind: room.Autosave}
	addVolumes := func() error {
		return s.copyVolumes(ctx, &frozen, func(id, draft string) error {
			defer removeDraft(draft)
			return u.addImage(id, draft)
		})
	}
	// An interrupted runtime command could leave the sandbox frozen, so only the copy follows ctx.
	began := time.Now()
	err := c.writeAutosave(c.baseCtx, s, addVolumes)
	s.noteAutosave(time.Since(began))
	if err != nil {
		_ = frozen.claimForRetry(ctx) // The master repeats the upload, and err already says what is lacking.
		return err
	}
	files := c.saved.Autosave(e.BoxID())
	if err := statestore.VerifyFiles(ctx, files, savedstate.IsDir(files)); err != nil {
		return err
	}
	if err := u.AddLayer(ctx, files); err != nil {
		return err
	}
	if e.Protected && !savedstate.IsDir(files) { // It is open by now, and no base for the next one.
		if err := c.saved.RemoveAutosave(e.BoxID()); err != nil {
			return err
		}
	}
	e.Saved = &savedstate.State{Token: e.AccessToken}
	return u.describeSandbox(e, nil)
}

func (u *upload) describeSandbox(e journal.Entry, source *statestore.Source) error {
	u.State.Generation = e.Generation
	u.State.NetworkRevision = e.NetworkRevision
	return u.describe(e.Spec, source, e.Portable())
}

func (u *upload) describe(spec journal.Spec, source *statestore.Source, record any) (err error) {
	s, here := u.State, u.c.restorable()
	s.TemplateId = spec.TemplateID
	s.ArtifactId = spec.ArtifactID
	s.ArtifactSha256 = u.c.images.SHA256(spec.ArtifactID)
	s.Driver = spec.Driver
	s.WithMemory = source.WithMemory()
	s.HostMounts = len(spec.HostMounts) > 0
	s.Arch = here.Arch
	if d, ok := u.c.drivers[spec.Driver]; ok && source.WithMemory() {
		needs := d.Needs(source.MemoryPath())
		s.Runtime = needs.Runtime
		s.CpuFeatures = needs.CPUFeatures
		s.Gpu = source.GPU
		s.WithGuest = source.Guest != ""
	}
	s.Record, err = json.Marshal(record)
	return err
}
