package sandboxdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// PutBacklog stores the summary of a master's waiting creates. Its first call also deletes those that are long outdated.
func PutBacklog(ctx context.Context, tx *store.Tx, master string, summary []byte) error {
	now := tx.Now.UnixMicro()
	n, err := tx.Exec(ctx, `UPDATE create_backlog SET summary = ?, heard_us = ? WHERE master = ?`, summary, now, master)
	if err != nil || n > 0 {
		return err
	}
	if _, err := tx.Exec(ctx, `DELETE FROM create_backlog WHERE heard_us < ?`, tx.Now.Add(-time.Hour).UnixMicro()); err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO create_backlog (master, summary, heard_us) VALUES (?, ?, ?)`,
		master, summary, now)
}

// OtherBacklogs returns the summaries that other masters have stored since the given time.
func OtherBacklogs(ctx context.Context, tx *store.Tx, master string, since time.Time) ([][]byte, error) {
	return store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT summary FROM create_backlog WHERE master <> ? AND heard_us >= ?`,
		master, since.UnixMicro())
}

// HostLoad is the sum of some sandboxes on a host.
type HostLoad struct {
	Host host.ID
	host.Resources
}

// LoadSince returns the capacity in use by the sandboxes that were created or woken after the given time. A
// woken one had its disk before.
func LoadSince(ctx context.Context, tx *store.Tx, since time.Time) ([]HostLoad, error) {
	return store.Collect(ctx, tx, func(r store.Scanner) (l HostLoad, err error) {
		err = r.Scan(&l.Host, &l.Slots, &l.MilliCPU, &l.MemBytes, &l.GPUs, &l.DiskBytes)
		return l, err
	}, `SELECT host_id, COUNT(*), SUM(milli_cpu), SUM(mem_bytes), SUM(gpus), SUM(CASE WHEN created_us > ? THEN disk_bytes ELSE 0 END)
		FROM sandbox`+tx.ByIndex("sandbox_changed")+`
		WHERE state IN (?, ?, ?) AND changed_us > ? AND (created_us > ? OR running_since_us > ?
		AND `+tx.HasField("request", "idle_pause_ms")+`) GROUP BY host_id`,
		since.UnixMicro(), string(sandbox.Starting), string(sandbox.Running),
		string(sandbox.Terminating), since.UnixMicro(), since.UnixMicro(), since.UnixMicro())
}
