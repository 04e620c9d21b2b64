// Package installdb stores the installation's identity and format, and the counters that reveal whether the
// database is the latest one of its stores and hosts.
package installdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
)

// Latest is the newest format of stored data.
const Latest = store.LatestFormat

// Installation is the row that every database has.
type Installation struct {
	ID     string
	Format int // the newest one that may be written
	// FinalizedStep is the last migration that a version must have to start on the database.
	FinalizedStep int
	// RecoveredAt is when a suspension last ended. Deadlines and unfinished work from before it may be those
	// of a backup.
	RecoveredAt time.Time
	// RewoundAt is when a rewind was last detected. Rows that were created since have lost no change.
	RewoundAt time.Time
	// DiscardBefore is an operator's intent to delete older data in stores that has no row.
	DiscardBefore time.Time
	// CountedUS is when the counters were last recounted, or 0 until a master has first done so.
	CountedUS int64
	// SummedUS is the end of the last interval that the hourly sums of usage include.
	SummedUS int64
}

// Current reports whether the upgrade to this version is finalized. It is the only gate: a format that the
// previous release cannot read is written only then.
func (i Installation) Current() bool {
	return i.Format >= Latest && i.FinalizedStep >= store.LatestStep()
}

// RequireCurrent returns fault.UpgradeNotFinalized for a feature that the previous release does not know, until the
// upgrade is finalized.
func RequireCurrent(ctx context.Context, tx *store.Tx, feature string) error {
	i, err := Get(ctx, tx)
	if err == nil && !i.Current() {
		return fault.New(fault.UpgradeNotFinalized, "the previous release may still run, and it does not know %s", feature)
	}
	return err
}

// Get returns the installation. A time that was never set is the start of 1970. Callers must not keep the
// result, because a restore can replace it under a running process.
func Get(ctx context.Context, tx *store.Tx) (Installation, error) {
	return store.Memoize(tx, Installation{}, func() (Installation, error) { return get(ctx, tx) })
}

func get(ctx context.Context, tx *store.Tx) (i Installation, _ error) {
	var recovered, rewound, discard int64
	found, err := tx.Row(ctx, `SELECT name, format, finalized_step, recovered_us, rewound_us, discard_us, counted_us, summed_us FROM installation WHERE id = 1`, nil,
		&i.ID, &i.Format, &i.FinalizedStep, &recovered, &rewound, &discard, &i.CountedUS, &i.SummedUS)
	if err == nil && !found {
		err = fault.New(fault.StoreUnavailable, "the database has no installation; a restore may be in progress")
	}
	i.RecoveredAt, i.RewoundAt, i.DiscardBefore = time.UnixMicro(recovered), time.UnixMicro(rewound), time.UnixMicro(discard)
	return i, err
}

// Finalize allows the latest format and shuts out earlier versions. It reports whether that is a change.
func Finalize(ctx context.Context, tx *store.Tx) (bool, error) {
	step := store.LatestStep()
	n, err := tx.Exec(ctx, `UPDATE installation SET format = ?, finalized_step = ? WHERE id = 1 AND format <= ? AND finalized_step <= ? AND (format < ? OR finalized_step < ?)`,
		Latest, step, Latest, step, Latest, step)
	return n > 0, err
}

// Discard sets Installation.DiscardBefore to now.
func Discard(ctx context.Context, tx *store.Tx) error {
	_, err := tx.Exec(ctx, `UPDATE installation SET discard_us = ? WHERE id = 1`, tx.Now.UnixMicro())
	return err
}

// SetCounted records a recount. It returns fault.VersionConflict if there has been another since that of was.
func SetCounted(ctx context.Context, tx *store.Tx, was Installation) error {
	return tx.ExecVersioned(ctx, `UPDATE installation SET counted_us = ? WHERE id = 1 AND counted_us = ?`, tx.Now.UnixMicro(), was.CountedUS)
}

// SetSummed sets Installation.SummedUS. It returns fault.VersionConflict if that differs from the value in was.
func SetSummed(ctx context.Context, tx *store.Tx, was Installation, us int64) error {
	return tx.ExecVersioned(ctx, `UPDATE installation SET summed_us = ? WHERE id = 1 AND summed_us = ?`, us, was.SummedUS)
}
