package durabledb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
)

// Runtime is a version of runsc that a master has put into the object store. Its JSON is a stored format.
type Runtime struct {
	Arch    string `json:"arch"`
	Version string `json:"version"`
	SHA256  string `json:"sha256"`
	Bytes   int64  `json:"bytes"`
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
