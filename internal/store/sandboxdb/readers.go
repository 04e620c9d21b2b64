package sandboxdb

import (
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// LiveReaders selects the rows r of the sandboxes and snapshots that still need a version of a volume. Like a
// volume's holder, that is derived from their state.
const LiveReaders = `SELECT r.reader_id FROM volume_reader r
	LEFT JOIN sandbox rs ON rs.id = r.reader_id LEFT JOIN snapshot rn ON rn.id = r.reader_id
	WHERE (rs.state <> '` + string(sandbox.Terminated) + `' OR rn.state IN ('` +
	string(sandbox.SnapCreating) + `', '` + string(sandbox.SnapReady) + `'))`

// VersionsRead returns the versions of volumes that the stored request of a sandbox or snapshot mounts.
func VersionsRead(request []byte) (versions []string) {
	for _, m := range sandbox.ReadOptions(request).Volumes {
		if sandbox.CheckVolumeVersion(m.Version) == nil && !slices.Contains(versions, m.Version) {
			versions = append(versions, m.Version)
		}
	}
	return versions
}

// addReader accompanies every new row of a sandbox or snapshot, so that a recovered one keeps its versions too.
func addReader(ctx context.Context, tx *store.Tx, id string, request []byte) error {
	if err := forgetReader(ctx, tx, id, request); err != nil {
		return err
	}
	for _, version := range VersionsRead(request) {
		err := tx.Insert(ctx, store.ErrLostRace, `INSERT INTO volume_reader (reader_id, manifest) VALUES (?, ?)`, id, version)
		if err != nil {
			return err
		}
	}
	return nil
}

func forgetReader(ctx context.Context, tx *store.Tx, id string, request []byte) (err error) {
	if len(VersionsRead(request)) > 0 {
		_, err = tx.Exec(ctx, `DELETE FROM volume_reader WHERE reader_id = ?`, id)
	}
	return err
}

// IsRead reports whether a sandbox or snapshot needs a version.
func IsRead(ctx context.Context, tx *store.Tx, version string) (bool, error) {
	return tx.Row(ctx, LiveReaders+` AND r.manifest = ? LIMIT 1`, []any{version}, new(string))
}

const versionsOf = `(SELECT name FROM durable_manifest WHERE object_id = ?)`

// AnyReader returns the ID of a sandbox or snapshot that needs any version of a placed volume, or "".
func AnyReader(ctx context.Context, tx *store.Tx, id sandbox.VolumeID) (reader string, err error) {
	_, err = tx.Row(ctx, LiveReaders+` AND r.manifest IN `+versionsOf+` LIMIT 1`, []any{string(id)}, &reader)
	return reader, err
}

// ReaderHosts returns the last hosts of the sandboxes that have read a placed volume.
func ReaderHosts(ctx context.Context, tx *store.Tx, id sandbox.VolumeID) ([]host.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[host.ID],
		`SELECT DISTINCT s.host_id FROM volume_reader r JOIN sandbox s ON s.id = r.reader_id
		WHERE LENGTH(s.host_id) > 0 AND r.manifest IN `+versionsOf, string(id))
}
