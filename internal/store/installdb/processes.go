package installdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// Process is a running control role, or a cubelet that is too old to register. Other hosts have their own table.
type Process struct {
	ID      string // new for each start
	Role    string
	Machine string
	Version string
	HeardAt time.Time
}

// processRetention is how long the row of a process outlives its last report.
const processRetention = 24 * time.Hour

// PutProcess records that p runs now. Its first report also deletes the rows of long-dead processes.
func PutProcess(ctx context.Context, tx *store.Tx, p Process) error {
	if n, err := tx.Exec(ctx, `UPDATE process SET heard_us = ? WHERE id = ?`, tx.Now.UnixMicro(), p.ID); err != nil || n > 0 {
		return err
	}
	if _, err := tx.Exec(ctx, `DELETE FROM process WHERE heard_us < ? AND id <> ?`, tx.Now.Add(-processRetention).UnixMicro(), Unreported); err != nil {
		return err
	}
	return insertProcess(ctx, tx, p, tx.Now.UnixMicro())
}

func insertProcess(ctx context.Context, tx *store.Tx, p Process, heard int64) error {
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO process (id, role, machine, version, heard_us) VALUES (?, ?, ?, ?, ?)`,
		p.ID, p.Role, store.NotNull([]byte(p.Machine)), store.NotNull([]byte(p.Version)), heard)
}

// DeleteProcess records that a process has stopped.
func DeleteProcess(ctx context.Context, tx *store.Tx, id string) error {
	_, err := tx.Exec(ctx, `DELETE FROM process WHERE id = ?`, id)
	return err
}

// Processes returns all recorded processes, including those that were killed.
func Processes(ctx context.Context, tx *store.Tx) ([]Process, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (p Process, err error) {
		var heard int64
		err = r.Scan(&p.ID, &p.Role, &p.Machine, &p.Version, &heard)
		p.HeardAt = time.UnixMicro(heard)
		return p, err
	}, `SELECT id, role, machine, version, heard_us FROM process ORDER BY role, machine, id`)
}

// Unreported is the ID of the row that stands for the masters and cloud roles of version 0.3.0.
const Unreported = "unreported"

// DetectUnreported updates the row Unreported if such a process has swept since the last call. Those
// processes do not report, but they prune a marker that later versions leave alone.
func DetectUnreported(ctx context.Context, tx *store.Tx) error {
	if placed, err := tx.PlacePruneMarker(ctx); !placed {
		return err
	}
	if n, err := tx.Exec(ctx, `UPDATE process SET heard_us = ? WHERE id = ?`, tx.Now.UnixMicro(), Unreported); err != nil || n > 0 {
		return err
	}
	// The first marker proves nothing.
	return insertProcess(ctx, tx, Process{ID: Unreported, Role: "master or cloud", Version: "0.3.0"}, 0)
}
