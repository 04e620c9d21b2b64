package store_test

import (
	"context"
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The server finishes the ALTER of a dead process. The next process must wait for it instead of repeating
// it.
func TestUpgradeAfterInterruptedMigration(t *testing.T) {
	dsn, ctx := service.MariaDB(t), t.Context()
	s := open(t, dsn)
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	number := func(query string, args ...any) (n int64) {
		must(s.View(ctx, func(tx *store.Tx) error {
			_, err := tx.Row(ctx, query, args, &n)
			return err
		}))
		return n
	}
	must(s.Update(ctx, func(tx *store.Tx) error {
		for _, backToStep6 := range []string{
			`ALTER TABLE execution DROP KEY execution_pending, ADD CONSTRAINT execution_one_pending UNIQUE (live_workspace_id)`,
			`DELETE FROM goose_db_version WHERE version_id > 6`,
			`DELETE FROM schema_step WHERE name > '0007'`,
			`SET foreign_key_checks = 0`,
			`INSERT INTO execution (id, workspace_id, live_workspace_id, node_id, state, rev, body)
				VALUES ('old', 'w', NULL, 'n', 'settled', 2, '{}'), ('new', 'w', 'w', 'n', 'pending', 1, '{}')`,
			`SET foreign_key_checks = 1`,
		} {
			_, err := tx.Exec(ctx, backToStep6)
			must(err)
		}
		return nil
	}))

	ended := make(chan error, 2)
	upgrade := func(ctx context.Context) {
		next, err := store.Open(ctx, store.Options{DSN: dsn, AutoMigrate: true})
		if err == nil {
			err = next.Close()
		}
		ended <- err
	}
	const waiter = `SELECT id FROM information_schema.processlist WHERE db = DATABASE() AND id > ? AND state IN ('Waiting for table metadata lock', ?)`
	must(s.View(ctx, func(tx *store.Tx) error {
		_, err := tx.Row(ctx, `SELECT COUNT(*) FROM execution`, nil, new(int)) // an ALTER waits for this transaction
		dying, die := context.WithCancel(ctx)
		defer die()
		go upgrade(dying)
		var orphan int64
		testkit.Eventually(t, "the ALTER begins", func() bool { orphan = number(waiter, 0, nil); return orphan != 0 })
		die()
		<-ended
		go upgrade(ctx)
		testkit.Eventually(t, "the successor waits", func() bool { return number(waiter, orphan, "User lock") != 0 })
		return err
	}))
	must(<-ended)
	pending := number(`SELECT COUNT(*) FROM execution FORCE INDEX (execution_pending) WHERE live_workspace_id = 'w'`)
	if all := number(`SELECT COUNT(*) FROM execution`); all != 2 || pending != 1 {
		t.Errorf("%d executions, %d of them pending", all, pending)
	}
}

// Writers queue behind an ALTER that waits for a long transaction, so the ALTER must give way.
func TestMigrationGivesWayToWriters(t *testing.T) {
	dsn, ctx := service.MariaDB(t), t.Context()
	s := open(t, dsn)
	exec := func(statement string) {
		t.Helper()
		if err := s.Update(ctx, func(tx *store.Tx) error { _, err := tx.Exec(ctx, statement); return err }); err != nil {
			t.Fatal(err)
		}
	}
	exec(`ALTER TABLE sandbox DROP KEY sandbox_due, DROP KEY sandbox_host_state`)
	exec(`DELETE FROM goose_db_version WHERE version_id > 38`)
	exec(`DELETE FROM schema_step WHERE name > '0039'`)
	ended := make(chan error, 2)
	err := s.View(ctx, func(tx *store.Tx) error {
		if _, err := tx.Row(ctx, `SELECT COUNT(*) FROM sandbox`, nil, new(int)); err != nil {
			return err
		}
		for range cap(ended) {
			go func() {
				next, err := store.Open(ctx, store.Options{DSN: dsn, AutoMigrate: true})
				if err == nil {
					err = next.Close()
				}
				ended <- err
			}()
		}
		testkit.Eventually(t, "the ALTER waits", func() bool {
			waits, _ := tx.Row(ctx, `SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND state = 'Waiting for table metadata lock'`, nil, new(int))
			return waits
		})
		exec(`UPDATE sandbox SET version = 1`)
		_, err := tx.Row(ctx, `SELECT 1`, nil, new(int)) // fails if the writer has waited until the server ended this transaction
		return err
	})
	if err := errors.Join(err, <-ended, <-ended); err != nil {
		t.Fatal(err)
	}
	exec(`UPDATE sandbox FORCE INDEX (sandbox_due) SET version = 1`)
}
