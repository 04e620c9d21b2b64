package recovery

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const errNoRows = refusal("neither the database nor the copy has its settings, as with copies from version 0.3.0")

// adoption gives one object the rows that a backup would have had right after its upload. If a host is
// further ahead, the reconciler then follows that host.
type adoption struct {
	*run
	tx   *store.Tx
	done []adoptedCopy
}

type adoptedCopy struct {
	copies.Record
	note string
}

func (a *adoption) adopt(ctx context.Context, r copies.Record) error {
	if err := durabledb.Lock(ctx, a.tx, r.Object); err != nil {
		return err
	}
	if err := checkNewer(ctx, a.tx, r); err != nil {
		return err
	}
	if err := adoptDependencies(ctx, a.tx, r); err != nil {
		return err
	}
	switch r.Object.Kind {
	case sandbox.KindSandbox:
		return a.adoptSandbox(ctx, r)
	case sandbox.KindSnapshot:
		return a.adoptSnapshot(ctx, r)
	}
	return a.adoptFreeVolume(ctx, r)
}

// holder returns the host with the latest data that is no older than r, and that data's version. Failing that,
// the first of the likely hosts that is registered but silent may still have it.
func (a *adoption) holder(r copies.Record, likely ...host.ID) (best host.ID, version int64) {
	version = r.Copy.Generation
	for _, id := range slices.Concat(likely, slices.Sorted(maps.Keys(a.hosts))) {
		held, ok := a.hosts[id][r.Object.ID]
		if ok && !held.Ended && (held.Version > version || best == "" && (held.Version == version || held.Kind == sandbox.KindSnapshot)) {
			best = id
			version = max(version, held.Version)
		}
	}
	for _, id := range likely {
		if has, registered := a.hosts[id]; best == "" && registered && has == nil {
			best = id
		}
	}
	return best, version
}

// isLatest reports whether nothing is known to have followed r.
func (a *adoption) isLatest(r copies.Record, version int64) bool {
	for _, has := range a.hosts {
		version = max(version, has[r.Object.ID].Version)
		for _, v := range r.Copy.Volumes {
			if has[v.ID].Version > v.Generation {
				return false
			}
		}
	}
	return !r.Autosave && version == r.Copy.Generation && !a.blocked[r.Object.ID]
}

func (a *adoption) adoptSandbox(ctx context.Context, r copies.Record) error {
	row, err := sandboxdb.GetSandbox(ctx, a.tx, sandbox.ID(r.Object.ID))
	ended := row.State == sandbox.Terminating || row.State == sandbox.Terminated
	switch {
	case ignore.Error(err, fault.SandboxNotFound) != nil:
		return err
	case ended && row.Cause() == sandbox.CauseRequest:
		return errDeleted
	case row.ID == "" && r.Sandbox.ID == "":
		return errNoRows
	}
	on, version := a.holder(r, r.Sandbox.HostID, row.HostID)
	s, latest := row, a.isLatest(r, version)
	onHost := row.HostID != "" && !ended
	if onHost && row.HostID != on && row.State.Runs() && a.hosts[row.HostID][r.Object.ID].Kind != "" && row.ChangedAt.After(r.At) {
		return errBypassed
	} else if onHost && row.HostID == on && int64(row.Lifecycle.Generation) >= r.Copy.Generation &&
		row.State != sandbox.Starting { // The row has caught up.
		latest = latest && row.State == sandbox.Paused && int64(row.Lifecycle.Generation) == version
	} else {
		s = restoredSandbox(r, row, on, version)
		if err := sandboxdb.ReplaceSandbox(ctx, a.tx, s); err != nil {
			return err
		}
		if err := a.Lifecycle.Routing.Enqueue(ctx, a.tx, s.ID); err != nil {
			return err
		}
	}
	c := sandbox.Copy{Writer: s.ID, Generation: sandbox.NoGeneration}
	if latest {
		c.Generation = s.Lifecycle.Generation
	}
	if err := a.publish(ctx, r, c, on); err != nil {
		return err
	}
	if err := a.noteName(ctx, s); err != nil {
		return err
	}
	for _, part := range r.Copy.Volumes {
		if err := a.adoptHeldVolume(ctx, part.Name, part.ID, c, on); err != nil {
			return err
		}
	}
	return nil
}

// noteName adds to the report of the sandbox that was just published whether it has its name again.
func (a *adoption) noteName(ctx context.Context, s sandbox.Sandbox) error {
	row, err := sandboxdb.GetSandbox(ctx, a.tx, s.ID)
	last := &a.done[len(a.done)-1]
	last.Object.Name = row.Name
	if row.Name != s.Name {
		last.note = strings.TrimPrefix(last.note+"; a later sandbox has its name, "+s.Name, "; ")
	}
	return err
}

// restoredSandbox returns the row of a sandbox that is paused on a host, or on none. It has no deadline, so
// that it waits for its owner.
func restoredSandbox(r copies.Record, row sandbox.Sandbox, on host.ID, version int64) sandbox.Sandbox {
	s := r.Sandbox
	if s.ID == "" || row.Lifecycle.Revision > s.Lifecycle.Revision {
		s = row
	}
	s.State = sandbox.Paused
	s.Version = max(s.Version, row.Version)
	s.HostID = on
	s.IP = ""
	s.Reason = ""
	s.ExpiresAt = time.Time{}
	l := &s.Lifecycle
	l.Pending = sandbox.Transition{}
	l.WithMemory = r.Copy.WithMemory
	l.SavedBytes = r.Copy.Bytes
	l.Generation = max(l.Generation, sandbox.Generation(version))
	return s
}

func (a *adoption) adoptSnapshot(ctx context.Context, r copies.Record) error {
	row, err := sandboxdb.GetSnapshot(ctx, a.tx, sandbox.SnapshotID(r.Object.ID))
	if ignore.Error(err, fault.SnapshotNotFound) != nil {
		return err
	}
	n := r.Snapshot
	if n.ID == "" {
		n = row
	}
	if n.ID == "" {
		return errNoRows
	}
	n.HostID, _ = a.holder(r, row.HostID, n.HostID)
	n.Error = ""
	if err := sandboxdb.ReplaceSnapshot(ctx, a.tx, n); err != nil {
		return err
	}
	return a.publish(ctx, r, sandbox.Copy{}, n.HostID)
}

// adoptHeldVolume adopts a volume with the sandbox whose copy is c.
func (a *adoption) adoptHeldVolume(ctx context.Context, name, id string, c sandbox.Copy, on host.ID) error {
	r := a.records[name]
	err := checkNewer(ctx, a.tx, r)
	if r.Object.ID == "" || a.adopted[id] != "" || a.deleted(id) || errors.Is(err, errSuperseded) || errors.Is(err, errDeleted) {
		return refusal("its volume " + id + " has since been used, deleted or lost")
	}
	if err != nil {
		return err
	}
	v, err := a.volumeRow(ctx, r)
	if err == nil && v.Holder != c.Writer {
		err = a.checkFree(ctx, a.tx, v)
	}
	if err != nil {
		return err
	}
	if on == "" && c.Generation == sandbox.NoGeneration { // The volume may have survived its sandbox.
		on, _ = a.holder(r)
	}
	return a.placeVolume(ctx, r, v, c, on)
}

func (a *adoption) adoptFreeVolume(ctx context.Context, r copies.Record) error {
	v, err := a.volumeRow(ctx, r)
	if err != nil {
		return err
	}
	on, version := a.holder(r, r.Volume.HostID, v.HostID)
	c := sandbox.Copy{Generation: sandbox.NoGeneration}
	if a.blocked[string(r.Volume.Holder)] && !a.req.Discard {
		return refusal("it belongs to the copy of sandbox " + string(r.Volume.Holder))
	}
	if err := a.checkFree(ctx, a.tx, v); err != nil {
		if _, refused := reasonOf(err); !refused || on != v.HostID || a.hosts[on] == nil {
			return err
		}
		c.Writer = v.Holder // It is in use where its latest state is.
	} else if a.isLatest(r, version) {
		c.Generation = sandbox.AnyGeneration
	}
	return a.placeVolume(ctx, r, v, c, on)
}

// volumeRow returns the row of r's volume, which it adds if necessary. If another volume has the name, this one
// is named after its ID.
func (a *adoption) volumeRow(ctx context.Context, r copies.Record) (sandbox.Volume, error) {
	v := r.Volume
	rows, err := sandboxdb.ListVolumes(ctx, a.tx, sandboxdb.VolumeFilter{ID: sandbox.VolumeID(r.Object.ID)})
	if err != nil {
		return v, err
	}
	for _, row := range rows {
		if row.State != sandbox.VolumeDeleting {
			return row, nil
		}
		if row.Name != sandboxdb.DiscardedPrefix+r.Object.ID {
			return v, errDeleted
		}
		// The backup shows its first mount unfinished.
		if _, err := sandboxdb.MoveVolume(ctx, a.tx, row, sandbox.OnVolumeRemoved); err != nil {
			return v, err
		}
	}
	if v.ID == "" {
		return v, errNoRows
	}
	switch named, err := sandboxdb.GetVolume(ctx, a.tx, v.Tenant, v.Name); {
	case errors.Is(err, fault.VolumeNotFound):
	case err != nil:
		return v, err
	case named.State == sandbox.VolumeUnplaced, a.req.DryRun && a.deleted(string(named.ID)):
		named.ID = v.ID
		named.Bytes = v.Bytes
		return named, nil
	default:
		v.Name = string(v.ID)
	}
	return sandboxdb.AddVolume(ctx, a.tx, v)
}

func (a *adoption) placeVolume(ctx context.Context, r copies.Record, v sandbox.Volume, c sandbox.Copy, on host.ID) error {
	v.HostID = on
	v.State = sandbox.VolumeReady
	if on == "" && c.Generation == sandbox.NoGeneration {
		v.State = sandbox.VolumeLost
	}
	if err := sandboxdb.ReplaceVolume(ctx, a.tx, v, c.Writer); err != nil {
		return err
	}
	r.Object = v.Object()
	return a.publish(ctx, r, c, on)
}

// publish makes r the copy of its object. c has the writer and the generation.
func (a *adoption) publish(ctx context.Context, r copies.Record, c sandbox.Copy, on host.ID) error {
	c.Object = r.Object
	c, err := copies.Describing(c, r.Copy)
	if err != nil {
		return err
	}
	m := r.Manifest(durabledb.Published)
	m.ChangedAt = r.At
	if claimed, err := durabledb.ClaimUnknown(ctx, a.tx, m); !claimed {
		return cmp.Or(err, errSuperseded)
	}
	if err := durabledb.Put(ctx, a.tx, c); err != nil {
		return err
	}
	if err := durabledb.ForgetSpare(ctx, a.tx, c.ID, on); err != nil {
		return err
	}
	note := ""
	if c.Generation == sandbox.NoGeneration {
		note = "it changed after this copy, which is OUTDATED"
		if on != "" {
			note = "it continues from its state on host " + string(on)
		}
	}
	a.done = append(a.done, adoptedCopy{r, note})
	return audit.Record(audit.For(ctx, c.Tenant), a.tx, audit.ActionStateAdopt, cmp.Or(c.Name, c.ID),
		"kind", string(c.Kind), "as_of", httpapi.Timestamp(c.AsOf), "host", string(on))
}
