package durabledb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// Abandoned replaces the Lock of a spare whose transfer has ended. It names no lock.
const Abandoned = "-"

// onNoHost selects the copy of the spare p if its object exists only in the object store.
const onNoHost = `SELECT 1` + copiesFrom + ` LEFT JOIN snapshot n ON n.id = c.id WHERE c.id = p.id AND (
	c.kind = 'sandbox' AND s.state = 'paused' AND LENGTH(s.host_id) = 0 OR n.state = 'ready' AND LENGTH(n.host_id) = 0 OR LENGTH(v.host_id) = 0)`

// withheld matches the data on a former holder while it is better than the copy, which is damaged or
// outdated. It stays in that host's quarantine until the object has a holder again or is deleted.
const withheld = `p.lock_name = '' AND EXISTS (` + onNoHost + ` AND (LENGTH(c.damage) > 0 OR c.kind = 'sandbox' AND NOT (` + sandboxCurrent + `)))`

const (
	selectAllSpares = `SELECT p.kind, p.id, p.host_id, p.generation, p.lock_name, p.used_us FROM durable_spare p`
	selectSpares    = selectAllSpares + ` WHERE NOT (` + withheld + `)`
)

// AllSpares returns the spares of all hosts, including the withheld ones.
func AllSpares(ctx context.Context, tx *store.Tx) ([]sandbox.Spare, error) {
	return store.Collect(ctx, tx, scanSpare, selectAllSpares)
}

// HasSpare reports whether a host is known to have data of an object that it does not hold.
func HasSpare(ctx context.Context, tx *store.Tx, id string, on host.ID) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM durable_spare WHERE id = ? AND host_id = ?`, []any{id, []byte(on)}, new(int))
}

// IsLastLocal reports whether a former holder has the data of an object that no host holds.
func IsLastLocal(ctx context.Context, tx *store.Tx, id string, on host.ID) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM durable_spare p WHERE p.id = ? AND p.host_id = ? AND p.lock_name = '' AND EXISTS (`+onNoHost+`)`, []any{id, []byte(on)}, new(int))
}

func scanSpare(r store.Scanner) (p sandbox.Spare, err error) {
	var used int64
	err = r.Scan(&p.Kind, &p.ID, &p.HostID, &p.Generation, &p.Lock, &used)
	p.UsedAt = time.UnixMicro(used)
	return p, err
}

// Spares returns the spares on a host, with sandboxes before the volumes that they may hold.
func Spares(ctx context.Context, tx *store.Tx, on host.ID) ([]sandbox.Spare, error) {
	return store.Collect(ctx, tx, scanSpare, selectSpares+` AND p.host_id = ? ORDER BY p.kind, p.id`, []byte(on))
}

// HostsWithSpares returns the registered hosts that have spares.
func HostsWithSpares(ctx context.Context, tx *store.Tx) ([]host.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[host.ID], `SELECT DISTINCT p.host_id FROM durable_spare p JOIN host h ON h.id = p.host_id`)
}

// PutSpare stores p as used now, in place of the host's earlier spare of the object.
func PutSpare(ctx context.Context, tx *store.Tx, p sandbox.Spare) error {
	if err := ForgetSpare(ctx, tx, p.ID, p.HostID); err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO durable_spare (kind, id, host_id, generation, lock_name, used_us) VALUES (?, ?, ?, ?, ?, ?)`,
		string(p.Kind), p.ID, []byte(p.HostID), p.Generation, p.Lock, tx.Now.UnixMicro())
}

// ForgetSpare removes a host's spare of an object, if it has one.
func ForgetSpare(ctx context.Context, tx *store.Tx, id string, on host.ID) error {
	_, err := tx.Exec(ctx, `DELETE FROM durable_spare WHERE id = ? AND host_id = ?`, id, []byte(on))
	return err
}

const sameSpare = ` WHERE id = ? AND host_id = ? AND generation = ? AND lock_name = ?`

// TakeSpare removes the row of p, and reports whether it was unchanged.
func TakeSpare(ctx context.Context, tx *store.Tx, p sandbox.Spare) (bool, error) {
	n, err := tx.Exec(ctx, `DELETE FROM durable_spare`+sameSpare, p.ID, []byte(p.HostID), p.Generation, p.Lock)
	return n > 0, err
}

// AbandonSpare makes p due for removal, so that its transfer can no longer make its host the holder.
// It reports whether the row was unchanged.
func AbandonSpare(ctx context.Context, tx *store.Tx, p sandbox.Spare) (sandbox.Spare, bool, error) {
	was := p.Lock
	p.Lock = Abandoned
	n, err := tx.Exec(ctx, `UPDATE durable_spare SET lock_name = ?`+sameSpare, p.Lock, p.ID, []byte(p.HostID), p.Generation, was)
	return p, n > 0, err
}

// PruneSpares forgets old spares of removed hosts. If such a host returns, they are quarantined.
func PruneSpares(ctx context.Context, tx *store.Tx, before time.Time) error {
	_, err := tx.Exec(ctx, `DELETE FROM durable_spare WHERE used_us < ? AND host_id NOT IN (SELECT id FROM host)`, before.UnixMicro())
	return err
}
