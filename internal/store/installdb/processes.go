package installdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// Process is a running control role. Hosts have their own table.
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
	if _, err := tx.Exec(ctx, `DELETE FROM process WHERE heard_us < ?`, tx.Now.Add(-processRetention).UnixMicro()); err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO process (id, role, machine, version, heard_us) VALUES (?, ?, ?, ?, ?)`,
		p.ID, p.Role, store.NotNull([]byte(p.Machine)), store.NotNull([]byte(p.Version)), tx.Now.UnixMicro())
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
