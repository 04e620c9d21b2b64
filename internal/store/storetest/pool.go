package storetest

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// pool holds the DSNs of the migrated MySQL databases that no test is using.
var pool struct {
	sync.Mutex
	idle []string
}

// MigratedMySQL returns the DSN of an empty MySQL database that has the schema.
// Migrating costs more than most tests, so the database is emptied and reused
// when the test ends: the test must not change the schema. If none is idle,
// create must return a database that outlives the test.
func MigratedMySQL(tb testing.TB, create Fresh) (dsn string) {
	tb.Helper()
	pool.Lock()
	if n := len(pool.idle); n > 0 {
		dsn, pool.idle = pool.idle[n-1], pool.idle[:n-1]
	}
	pool.Unlock()
	if dsn == "" {
		dsn = create(tb)
		if err := withStore(dsn, true, func(context.Context, *store.Tx) error { return nil }); err != nil {
			tb.Fatal(err)
		}
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			return // its goroutines may still be writing
		}
		if err := withStore(dsn, false, deleteRows); err != nil {
			tb.Errorf("failed to empty the database: %v", err)
			return
		}
		pool.Lock()
		defer pool.Unlock()
		pool.idle = append(pool.idle, dsn)
	})
	return dsn
}

// withStore runs one transaction on a connection that is closed afterwards.
func withStore(dsn string, migrate bool, fn func(context.Context, *store.Tx) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s, err := store.Open(ctx, store.Options{DSN: dsn, AutoMigrate: migrate})
	if err != nil {
		return err
	}
	return errors.Join(s.Update(ctx, func(tx *store.Tx) error { return fn(ctx, tx) }), s.Close())
}

// deleteRows empties every table except those that the migrations fill, and resets the installation.
func deleteRows(ctx context.Context, tx *store.Tx) error {
	tables, err := store.Collect(ctx, tx, store.ScanValue[string], `SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name NOT IN ('schema_step', 'goose_db_version', 'installation')`)
	if err == nil {
		err = resetInstallation(ctx, tx)
	}
	if err == nil {
		_, err = tx.Exec(ctx, `SET foreign_key_checks = 0`)
	}
	for _, table := range tables {
		if err == nil {
			_, err = tx.Exec(ctx, "DELETE FROM `"+table+"`")
		}
	}
	return err
}

// resetInstallation replaces the row with that of a new database, so that columns with a default need no mention here.
func resetInstallation(ctx context.Context, tx *store.Tx) error {
	i, err := installdb.Get(ctx, tx)
	if err == nil {
		_, err = tx.Exec(ctx, `REPLACE INTO installation (id, name, format, finalized_step, recovered_us, discard_us) VALUES (1, ?, ?, ?, 0, 0)`, i.ID, installdb.Latest, store.LatestStep())
	}
	return err
}
