package durabledb

import (
	"context"
	"encoding/json"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// Runtime is a version of runsc that a master has put into the object store. Its JSON is a stored format.
type Runtime struct {
	Arch    string `json:"arch"`
	Version string `json:"version"`
	SHA256  string `json:"sha256"`
	Bytes   int64  `json:"bytes"`
	// Retired is set only in the object store's record, from which a restored database learns of the retirement.
	Retired bool `json:"retired,omitempty"`
}

// GetRuntime returns a stored runtime, if there is one.
func GetRuntime(ctx context.Context, tx *store.Tx, arch, version string) (r Runtime, found bool, err error) {
	r.Arch, r.Version = arch, version
	found, err = tx.Row(ctx, `SELECT sha256, size_bytes FROM stored_runtime WHERE arch = ? AND version = ?`, []any{arch, version}, &r.SHA256, &r.Bytes)
	return r, found, err
}

// PutRuntime adds or replaces a stored runtime.
func PutRuntime(ctx context.Context, tx *store.Tx, r Runtime) error {
	if _, err := tx.Exec(ctx, `DELETE FROM stored_runtime WHERE arch = ? AND version = ?`, r.Arch, r.Version); err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO stored_runtime (arch, version, sha256, size_bytes) VALUES (?, ?, ?, ?)`, r.Arch, r.Version, r.SHA256, r.Bytes)
}

// StoredVersions lists the versions of the stored runtimes.
func StoredVersions(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT DISTINCT version FROM stored_runtime`)
}

// RetiredVersions lists the versions that were retired for the whole installation.
func RetiredVersions(ctx context.Context, tx *store.Tx) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string], `SELECT version FROM retired_runtime ORDER BY version`)
}

// IsRetired reports whether a version was retired for the whole installation.
func IsRetired(ctx context.Context, tx *store.Tx, version string) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM retired_runtime WHERE version = ?`, []any{version}, new(int))
}

// Retire records the retirement of a version, and reports whether that is a change.
func Retire(ctx context.Context, tx *store.Tx, version string) (bool, error) {
	if retired, err := IsRetired(ctx, tx, version); retired || err != nil {
		return false, err
	}
	err := tx.Insert(ctx, store.ErrLostRace, `INSERT INTO retired_runtime (version, retired_us) VALUES (?, ?)`, version, tx.Now.UnixMicro())
	return err == nil, err
}

// SavedMemory is a current copy with memory, and the version of the runtime that saved it.
type SavedMemory struct {
	ID, Runtime string
	Kind        sandbox.Kind
}

// ListSavedMemory reads every current copy with memory.
func ListSavedMemory(ctx context.Context, tx *store.Tx) ([]SavedMemory, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (m SavedMemory, _ error) {
		var encoded []byte
		if err := r.Scan(&m.ID, &m.Kind, &encoded); err != nil {
			return m, err
		}
		var needs host.Needs
		err := json.Unmarshal(encoded, &needs)
		m.Runtime = needs.Runtime
		return m, err
	}, `SELECT c.id, c.kind, c.needs FROM durable_copy c LEFT JOIN sandbox s ON s.id = c.writer
		WHERE c.with_memory = 1 AND c.manifest <> '' AND (c.kind = 'snapshot' OR c.kind = 'sandbox' AND `+sandboxCurrent+`)`)
}
