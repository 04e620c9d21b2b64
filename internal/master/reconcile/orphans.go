package reconcile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// orphan is something that a host has and the database does not list there.
type orphan struct {
	client.HostItem
	sandbox  *hostpb.Sandbox  // nil for other kinds
	snapshot *hostpb.Snapshot // nil unless it is a snapshot
	version  int64            // see holders.Found
	asOf     time.Time        // the database's time at which no move was bringing it to the host
	// disposable is set if it has no data, or its row shows that it was meant to go. Every other
	// orphan is quarantined: only an operator deletes it.
	disposable bool
	// superseded is set for a sandbox whose row lives on without this host.
	superseded bool
}

type orphanKey struct {
	host host.ID
	id   string
}

func (o orphan) key(f host.Record) orphanKey { return orphanKey{f.ID, o.ID} }

// sightings contains what the sweep remembers of each orphan.
type sightings map[orphanKey]*sighting

type sighting struct {
	since   time.Time // start of the grace period
	audited bool
}

func quarantined(orphans []orphan) []orphan {
	return slices.DeleteFunc(slices.Clone(orphans), func(o orphan) bool { return o.disposable })
}

// classify drops the candidates that have a row by now, and marks the disposable ones.
func (rc *Reconciler) classify(ctx context.Context, f host.Record, candidates []orphan) ([]orphan, error) {
	if len(candidates) == 0 {
		return nil, nil
	}
	return store.Read(ctx, rc.DB, func(tx *store.Tx) (orphans []orphan, _ error) {
		volumes, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{HostID: f.ID})
		if err != nil {
			return nil, err
		}
		spares, err := spareIDs(ctx, tx, f.ID)
		if err != nil {
			return nil, err
		}
		for _, o := range candidates {
			var known bool
			switch o.Kind {
			case client.HostItemSandbox:
				row, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID))
				if ignore.Error(err, fault.SandboxNotFound) != nil {
					return nil, err
				}
				known = row.HostID == f.ID && row.State != sandbox.Terminated
				o.disposable = isDisposable(o.sandbox, f.ID, row)
				o.superseded = row.Detached()
				known = known || o.superseded && o.disposable // It is left alone until its row has a host.
			case client.HostItemSnapshot:
				row, err := sandboxdb.GetSnapshot(ctx, tx, sandbox.SnapshotID(o.ID))
				if ignore.Error(err, fault.SnapshotNotFound) != nil {
					return nil, err
				}
				ended := row.State == sandbox.SnapFailed || row.State == sandbox.SnapGone
				known = row.HostID == f.ID && !ended
				o.disposable = ended && sandbox.ReadEnding(row.Error) != sandbox.CauseLost && (row.HostID == f.ID || row.Error == "")
			default:
				known = slices.ContainsFunc(volumes, func(v sandbox.Volume) bool { return string(v.ID) == o.ID })
			}
			if !known && !spares[o.ID] {
				o.asOf = tx.Now
				orphans = append(orphans, o)
			}
		}
		return orphans, nil
	})
}

// isDisposable decides orphan.disposable for a sandbox. row is zero if there is none.
func isDisposable(s *hostpb.Sandbox, on host.ID, row sandbox.Sandbox) bool {
	switch s.GetState() {
	case hostpb.SandboxState_SANDBOX_STATE_UNSPECIFIED, hostpb.SandboxState_SANDBOX_STATE_STARTING,
		hostpb.SandboxState_SANDBOX_STATE_STOPPING, hostpb.SandboxState_SANDBOX_STATE_EXITED:
		return true
	case hostpb.SandboxState_SANDBOX_STATE_RUNNING:
		// An automatic termination covers only what the row knew of.
		meant := row.Cause() == sandbox.CauseRequest || row.HostID == on && row.Cause() != sandbox.CauseLost
		return sandbox.IsValidation(s.GetSandboxId()) || row.State == sandbox.Terminated && meant
	default:
		return sandbox.IsValidation(s.GetSandboxId())
	}
}

// countQuarantined stores the size of a host's quarantine for its status.
func (rc *Reconciler) countQuarantined(ctx context.Context, f host.Record, n int) error {
	if n == f.Settings.Quarantined {
		return nil
	}
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		current, err := sandboxdb.GetHost(ctx, tx, f.ID)
		if err != nil {
			return err
		}
		current.Settings.Quarantined = n
		return sandboxdb.PutHostSettings(ctx, tx, current)
	})
}

// handleOrphan acts after the grace period: it removes a disposable orphan, and reports any other and
// pauses it if it runs.
func (rc *Reconciler) handleOrphan(ctx context.Context, f host.Record, o orphan) error {
	seen := cmp.Or(rc.seen[o.key(f)], &sighting{since: time.Now()})
	rc.seen[o.key(f)] = seen
	grace := rc.OrphanGrace
	if sandbox.IsValidation(o.ID) { // A trial sandbox never has a row, and may still be running its probe.
		grace = max(grace, rc.TrialGrace)
	}
	if time.Since(seen.since) < grace && (seen.audited || !o.superseded) {
		return nil
	}
	ctx = audit.AsComponent(ctx, "reconciler")
	if o.disposable {
		if allowed, err := rc.mayDelete(ctx, f); !allowed {
			return err
		}
		return rc.remove(ctx, f, o)
	}
	if !seen.audited {
		rc.Log.WarnContext(ctx, "quarantined data that the database lacks; see `paddock host quarantine list`",
			slog.String("kind", o.Kind), slog.String("id", o.ID), slog.String("host_id", string(f.ID)))
		if err := rc.audit(ctx, audit.ActionOrphanQuarantine, f, o); err != nil {
			return err
		}
		seen.audited = true
	}
	if o.sandbox.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING {
		return nil
	}
	seen.since = time.Now()                                                    // This delays the next attempt.
	if !o.superseded && !f.CapabilitiesOf(o.sandbox.GetDriver()).SavesMemory { // The pause would end its processes.
		if allowed, err := rc.mayDelete(ctx, f); !allowed {
			return err
		}
	}
	_, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.PauseSandbox, &hostpb.PauseSandboxRequest{
		SandboxId: o.ID, Generation: o.sandbox.GetGeneration() + 1,
		WithMemory: f.CapabilitiesOf(o.sandbox.GetDriver()).SavesMemory, Reason: "quarantined",
	})
	return ignore.Error(err, fault.Unsupported)
}

func (rc *Reconciler) mayDelete(ctx context.Context, f host.Record) (bool, error) {
	verdict, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (deletion.Verdict, error) { return rc.Deletion.Check(ctx, tx, f.ID) })
	return verdict.Allowed(), err
}

// livesOn reports whether an orphan is a sandbox or volume whose row has not ended.
func livesOn(ctx context.Context, tx *store.Tx, o orphan) (bool, error) {
	switch o.Kind {
	case client.HostItemSandbox:
		row, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(o.ID))
		return err == nil && !row.Ended(), ignore.Error(err, fault.SandboxNotFound)
	case client.HostItemVolume:
		rows, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{ID: sandbox.VolumeID(o.ID)})
		return len(rows) > 0 && rows[0].State != sandbox.VolumeDeleting, err
	default:
		return false, nil
	}
}

func (rc *Reconciler) remove(ctx context.Context, f host.Record, o orphan) error {
	mayReturn, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (bool, error) { return livesOn(ctx, tx, o) })
	if err != nil {
		return err
	}
	rc.Log.WarnContext(ctx, "removing an orphan", slog.String("kind", o.Kind),
		slog.String("id", o.ID), slog.String("host_id", string(f.ID)))
	if mayReturn && f.Restore != nil {
		err = rc.drop(ctx, f, o)
	} else {
		err = rc.delete(ctx, f, o)
	}
	if err != nil {
		return err
	}
	return rc.audit(ctx, audit.ActionOrphanRemove, f, o)
}

// drop removes an orphan and allows its return, unless the host cannot read its generation.
func (rc *Reconciler) drop(ctx context.Context, f host.Record, o orphan) error {
	generation := o.version
	if o.Kind == client.HostItemVolume {
		generation = o.asOf.UnixMicro() // A volume's generation is the time of its move.
	}
	_, err := hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.DropState,
		&hostpb.DropStateRequest{Id: o.ID, Generation: generation})
	if o.Kind == client.HostItemVolume && errors.Is(err, fault.DataDirUnusable) {
		return rc.delete(ctx, f, o)
	}
	return err
}

// delete removes an orphan. The host then refuses to install that sandbox or volume for a while.
func (rc *Reconciler) delete(ctx context.Context, f host.Record, o orphan) (err error) {
	switch o.Kind {
	case client.HostItemSandbox:
		err = rc.Lifecycle.RemoveFromHost(ctx, sandbox.ID(o.ID), f.ID, "orphaned")
	case client.HostItemSnapshot:
		_, err = hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.DeleteSnapshot, &hostpb.DeleteSnapshotRequest{SnapshotId: o.ID})
	default:
		_, err = hostconn.Call(ctx, rc.Hosts, f, hostpb.HostServiceClient.DeleteVolume, &hostpb.DeleteVolumeRequest{VolumeId: o.ID})
	}
	return err
}

func (rc *Reconciler) audit(ctx context.Context, action string, f host.Record, o orphan) error {
	return rc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return audit.Record(ctx, tx, action, o.ID, "host", string(f.ID)) })
}
