package sandboxdb

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const snapshotColumns = `id, name, sandbox_id, template_id, artifact_id, host_id, state, version, driver, with_memory,
	size_bytes, request, error, expires_us, created_us, changed_us, tenant`

// AddSnapshot stores a new snapshot in its initial state.
func AddSnapshot(ctx context.Context, tx *store.Tx, s sandbox.Snapshot) (sandbox.Snapshot, error) {
	s.State = sandbox.SnapshotMachine.Initial()
	s.Version = 1
	s.CreatedAt = tx.Now
	s.ChangedAt = tx.Now
	s.Request = store.NotNull(s.Request)
	if err := addReader(ctx, tx, string(s.ID), s.Request); err != nil {
		return s, err
	}
	tx.Count(store.Counter{Tenant: s.Tenant, Name: counterSnapshots}, store.Amount{Objects: 1, DiskBytes: s.Bytes}, 1)
	return s, tx.Insert(ctx, fault.New(fault.AlreadyExists, "snapshot %s", s.ID),
		`INSERT INTO snapshot (`+snapshotColumns+`) VALUES (`+store.Placeholders(17)+`)`,
		string(s.ID), []byte(s.Name), string(s.SandboxID), string(s.TemplateID), string(s.ArtifactID), []byte(s.HostID),
		string(s.State), s.Version, s.Driver, s.WithMemory, s.Bytes, s.Request, []byte(s.Error), micros(s.ExpiresAt),
		s.CreatedAt.UnixMicro(), s.ChangedAt.UnixMicro(), []byte(s.Tenant))
}

func scanSnapshot(r store.Scanner) (s sandbox.Snapshot, err error) {
	var expires, created, changed int64
	err = r.Scan(&s.ID, &s.Name, &s.SandboxID, &s.TemplateID, &s.ArtifactID, &s.HostID, &s.State, &s.Version,
		&s.Driver, &s.WithMemory, &s.Bytes, &s.Request, &s.Error, &expires, &created, &changed, &s.Tenant)
	s.CreatedAt = time.UnixMicro(created)
	s.ChangedAt = time.UnixMicro(changed)
	if expires > 0 {
		s.ExpiresAt = time.UnixMicro(expires)
	}
	return s, err
}

// GetSnapshot returns a snapshot, or fault.SnapshotNotFound.
func GetSnapshot(ctx context.Context, tx *store.Tx, id sandbox.SnapshotID) (sandbox.Snapshot, error) {
	s, ok, err := store.First(ctx, tx, scanSnapshot, `SELECT `+snapshotColumns+` FROM snapshot WHERE id = ?`, string(id))
	if err == nil && (!ok || s.ID != id || !visible(ctx, s.Tenant)) { // MySQL ignores trailing spaces
		return sandbox.Snapshot{}, fault.New(fault.SnapshotNotFound, "snapshot %.128q", id)
	}
	return s, err
}

// SnapshotFilter narrows ListSnapshots. Zero fields are ignored.
type SnapshotFilter struct {
	Owners        Owners
	States        []sandbox.SnapshotState
	HostID        host.ID
	SandboxID     sandbox.ID
	Name          string // excludes the temporary snapshots of clones and commits, which no user has named
	NamePrefix    string
	TemplateID    template.ID
	ArtifactID    template.ArtifactID
	ChangedBefore time.Time
	ExpiredBy     time.Time // excludes snapshots without an expiry
	// After is the last ID of the previous page.
	After sandbox.SnapshotID
	Limit int // default 1000
}

// ListSnapshots returns snapshots ordered by ID, which is creation order.
func ListSnapshots(ctx context.Context, tx *store.Tx, f SnapshotFilter) ([]sandbox.Snapshot, error) {
	w := f.Owners.where(ctx, "tenant")
	w.AndIn("state", store.Strings(f.States))
	w.AndIf(f.HostID != "", "host_id = ?", []byte(f.HostID))
	w.AndIf(f.SandboxID != "", "sandbox_id = ?", string(f.SandboxID))
	w.AndIf(f.Name != "", "name = ? AND expires_us = 0", []byte(f.Name))
	w.AndIf(f.NamePrefix != "", "INSTR(name, ?) = 1", []byte(f.NamePrefix))
	w.AndIf(f.TemplateID != "", "template_id = ?", string(f.TemplateID))
	w.AndIf(f.ArtifactID != "", "artifact_id = ?", string(f.ArtifactID))
	w.AndIf(!f.ChangedBefore.IsZero(), "changed_us < ?", f.ChangedBefore.UnixMicro())
	w.AndIf(!f.ExpiredBy.IsZero(), "expires_us > 0 AND expires_us <= ?", f.ExpiredBy.UnixMicro())
	w.AndIf(f.After != "", "id > ?", string(f.After))
	if f.Limit <= 0 {
		f.Limit = 1000
	}
	from := "snapshot"
	if !f.ExpiredBy.IsZero() { // The order would otherwise make the database read by ID.
		from += tx.ByIndex("snapshot_due")
	} else if !f.ChangedBefore.IsZero() {
		from += tx.ByIndex("snapshot_changed")
	} else if f.Name != "" && f.SandboxID != "" { // Names have no index, so read as few rows as another one allows.
		from += tx.ByIndex("snapshot_sandbox")
	}
	return store.Collect(ctx, tx, scanSnapshot,
		`SELECT `+snapshotColumns+` FROM `+from+w.SQL()+` ORDER BY id LIMIT ?`, append(w.Args, f.Limit)...)
}

// MoveSnapshot is the only function that changes a snapshot's state. It also writes the driver, size,
// memory flag and error.
func MoveSnapshot(ctx context.Context, tx *store.Tx, s sandbox.Snapshot, on sandbox.SnapshotEvent) (sandbox.Snapshot, error) {
	s, err := moveSnapshot(ctx, tx, s, on)
	if err == nil && on == sandbox.OnSnapSaved && s.ExpiresAt.IsZero() { // One that expires is internal to a clone or a commit.
		err = addSnapshotEvent(ctx, tx, s)
	}
	return s, err
}

func moveSnapshot(ctx context.Context, tx *store.Tx, s sandbox.Snapshot, on sandbox.SnapshotEvent) (sandbox.Snapshot, error) {
	to, err := sandbox.SnapshotMachine.Step(s.State, on, fsm.None{})
	if err != nil {
		return s, fmt.Errorf("snapshot %s: %w", s.ID, err)
	}
	n, err := execOnSnapshot(ctx, tx, s.ID,
		`UPDATE snapshot`+tx.ByKey("snapshot")+
			` SET state = ?, version = version + 1, driver = ?, with_memory = ?, size_bytes = ?, error = ?, changed_us = ?
				WHERE id = ? AND state = ? AND version = ?`,
		string(to), s.Driver, s.WithMemory, s.Bytes, []byte(fault.Clip(s.Error, maxReason)),
		tx.Now.UnixMicro(), string(s.ID), string(s.State), s.Version)
	if err == nil && n == 0 {
		err = fault.VersionConflict
	}
	if err != nil {
		return s, fmt.Errorf("snapshot %s: %s: %w", s.ID, on, err)
	}
	tx.LogTransition("snapshot", string(s.ID), string(on), string(s.State), string(to))
	s.State = to
	s.Version++
	s.ChangedAt = tx.Now
	return s, nil
}

// SetSnapshotHost makes a host, or none, the holder of a snapshot. It returns fault.VersionConflict if s is stale.
func SetSnapshotHost(ctx context.Context, tx *store.Tx, s sandbox.Snapshot, to host.ID) error {
	return tx.ExecVersioned(ctx,
		`UPDATE snapshot`+tx.ByKey("snapshot")+` SET host_id = ?, version = version + 1, changed_us = ? WHERE id = ? AND version = ?`,
		[]byte(to), tx.Now.UnixMicro(), string(s.ID), s.Version)
}

// SetSnapshotSize records the size that a snapshot's host reports, unless the row has changed.
func SetSnapshotSize(ctx context.Context, tx *store.Tx, s sandbox.Snapshot, bytes int64) error {
	_, err := execOnSnapshot(ctx, tx, s.ID, `UPDATE snapshot`+tx.ByKey("snapshot")+` SET size_bytes = ?
		WHERE id = ? AND version = ?`, bytes, string(s.ID), s.Version)
	return err
}

// SetSnapshotDamage sets or clears the error of a ready snapshot, unless the row has changed.
func SetSnapshotDamage(ctx context.Context, tx *store.Tx, s sandbox.Snapshot, damage string) error {
	_, err := tx.Exec(ctx, `UPDATE snapshot`+tx.ByKey("snapshot")+` SET error = ? WHERE id = ? AND version = ?`,
		[]byte(fault.Clip(damage, maxReason)), string(s.ID), s.Version)
	return err
}

// CountSnapshots counts a host's snapshots, including those being created.
func CountSnapshots(ctx context.Context, tx *store.Tx, id host.ID) (n int, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM snapshot WHERE host_id = ? AND state <> ?`, []any{[]byte(id), string(sandbox.SnapGone)}, &n)
	return n, err
}

// PruneSnapshots deletes the rows of up to limit snapshots that were removed before the given time.
func PruneSnapshots(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int, error) {
	old, err := ListSnapshots(ctx, tx, SnapshotFilter{
		States: []sandbox.SnapshotState{sandbox.SnapGone}, ChangedBefore: before, Limit: limit,
	})
	if err != nil {
		return 0, err
	}
	for _, s := range old {
		if err := forgetReader(ctx, tx, string(s.ID), s.Request); err != nil {
			return 0, err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM snapshot WHERE id = ? AND state = ?`, string(s.ID), string(sandbox.SnapGone)); err != nil {
			return 0, err
		}
	}
	return len(old), nil
}
