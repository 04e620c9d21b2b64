package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

// RecoverSandbox stores a running or paused sandbox that its host already has, in place of a row that
// is terminated or on no host. s.Version is that row's. Otherwise it returns fault.AlreadyExists. The sandbox
// loses its name if a later one has that.
func RecoverSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	return replaceSandbox(ctx, tx, s, func(old sandbox.Sandbox) bool { return old.State == sandbox.Terminated || old.Detached() })
}

func replaceSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, replaces func(old sandbox.Sandbox) bool) error {
	rows, err := readSandboxes(ctx, tx, []sandbox.ID{s.ID}, tx.ForUpdate())
	if err != nil {
		return err
	}
	old, found := rows[s.ID]
	if found && replaces(old) {
		count(tx, old, -1)
		if _, err := tx.Exec(ctx, `DELETE FROM sandbox WHERE id = ?`, string(s.ID)); err != nil {
			return err
		}
		if holdsName(old) {
			if err := tx.DeleteKeys(ctx, "sandbox_name", "entry", []string{nameEntry(old.Tenant, old.Name)}); err != nil {
				return err
			}
		}
	}
	if s.Name, err = reclaimName(ctx, tx, s); err != nil {
		return err
	}
	added, err := insertSandbox(ctx, tx, s)
	if err == nil {
		err = eventdb.Add(ctx, tx, sandboxEvent(s, string(s.State), "", "recovered"))
	}
	if err != nil {
		return err
	}
	tx.LogTransition("sandbox", string(s.ID), "recovered", "", string(s.State))
	err = tx.ExecVersioned(ctx, `UPDATE sandbox SET state = ?, version = ?, created_us = ?, running_since_us = ? WHERE id = ?`,
		string(s.State), s.Version+1, s.CreatedAt.UnixMicro(), micros(runningSinceAfter(tx, added, s.State)), string(s.ID))
	if err != nil {
		return err
	}
	added.State = s.State
	added.CreatedAt = s.CreatedAt
	added.Stored = storedOf(added)
	count(tx, added, 1)
	return reindex(ctx, tx, old, added)
}

// RecoverSnapshot stores a ready snapshot, in place of a row that is failed, deleted or on no host.
func RecoverSnapshot(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) error {
	if _, err := execOnSnapshot(ctx, tx, n.ID, `DELETE FROM snapshot WHERE id = ? AND (state IN (?, ?) OR LENGTH(host_id) = 0)`,
		string(n.ID), string(sandbox.SnapFailed), string(sandbox.SnapGone)); err != nil {
		return err
	}
	n, err := AddSnapshot(ctx, tx, n)
	if err == nil {
		_, err = moveSnapshot(ctx, tx, n, sandbox.OnSnapSaved)
	}
	return err
}

// SetGeneration writes a sandbox's generation and address. It returns fault.VersionConflict if s is stale.
func SetGeneration(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	_, err := updateSandbox(ctx, tx, s, `generation = ?, ip = ?`, int64(s.Lifecycle.Generation), []byte(s.IP))
	return err
}

// ReplaceSandbox stores a recovered sandbox in place of its row, whatever state that has.
func ReplaceSandbox(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	return replaceSandbox(ctx, tx, s, func(sandbox.Sandbox) bool { return true })
}

// ReplaceSnapshot stores a recovered snapshot in place of its row, whatever state that has. It keeps the time of
// creation.
func ReplaceSnapshot(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) error {
	if _, err := execOnSnapshot(ctx, tx, n.ID, `DELETE FROM snapshot WHERE id = ?`, string(n.ID)); err != nil {
		return err
	}
	if err := RecoverSnapshot(ctx, tx, n); err != nil {
		return err
	}
	return tx.ExecVersioned(ctx, `UPDATE snapshot SET created_us = ? WHERE id = ?`, n.CreatedAt.UnixMicro(), string(n.ID))
}

// ReplaceVolume overwrites a row that a restore has outdated. A row that has changed is fault.VersionConflict.
func ReplaceVolume(ctx context.Context, tx *store.Tx, v sandbox.Volume, holder sandbox.ID) error {
	tx.LogTransition("volume", v.Name, "recovered", "", string(v.State))
	return writeVolume(ctx, tx, v,
		`UPDATE volume`+tx.ByKey("volume")+` SET version = version + 1, state = ?, id = ?, host_id = ?, size_bytes = ?, sandbox_id = ?`,
		string(v.State), string(v.ID), []byte(v.HostID), v.Bytes, string(holder))
}
