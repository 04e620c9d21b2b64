package storetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

func reopen(t *testing.T, dsn string, migrate bool) error {
	t.Helper()
	s, err := store.Open(testContext(t), store.Options{DSN: dsn, AutoMigrate: migrate})
	if err != nil {
		return err
	}
	return s.Close()
}

func migrationsAreSerialized(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	if err := errors.Join(concurrently(6, func(int) error { return reopen(t, dsn, true) })...); err != nil {
		t.Fatal(err)
	}
	if err := reopen(t, dsn, false); err != nil {
		t.Errorf("after the migrations: %v", err)
	}
}

// DropColumnsAfter lets a test repeat the migrations after a step. SQLite has no conditional
// ADD COLUMN, and needs none: it commits a step together with its record.
func DropColumnsAfter(ctx context.Context, s *store.Store, tx *store.Tx, step int) error {
	for _, undo := range []struct {
		step      int
		statement string
	}{
		{8, `ALTER TABLE workspace DROP COLUMN control_version`},
		{12, `DROP INDEX project_one_per_repository`},
		{12, `ALTER TABLE project DROP COLUMN repository_key`},
		{12, `ALTER TABLE project DROP COLUMN hidden`},
		{16, `DROP INDEX sandbox_tenant`},
		{16, `ALTER TABLE sandbox DROP COLUMN tenant`},
		{16, `ALTER TABLE sandbox DROP COLUMN running_since_us`},
		{16, `ALTER TABLE sandbox DROP COLUMN ended_paused`},
		{16, `DROP INDEX snapshot_tenant`},
		{16, `ALTER TABLE snapshot DROP COLUMN tenant`},
		{17, `DROP INDEX audit_tenant`},
		{17, `ALTER TABLE audit DROP COLUMN tenant`},
		{21, `ALTER TABLE sandbox DROP COLUMN create_took_us`},
		{23, `DROP INDEX definition_eager`},
		{23, `ALTER TABLE definition DROP COLUMN on_demand`},
		{24, `DROP INDEX definition_superseded`},
		{24, `ALTER TABLE definition DROP COLUMN superseded_us`},
		{27, `ALTER TABLE durable_copy DROP COLUMN host_generation`},
		{28, `ALTER TABLE tenant_secret DROP COLUMN headers`},
		{30, `DROP INDEX durable_manifest_object_id`},
		{30, `DROP INDEX durable_manifest_artifact_id`},
		{30, `ALTER TABLE durable_manifest DROP COLUMN object_id`},
		{30, `ALTER TABLE durable_manifest DROP COLUMN artifact_id`},
		{33, `ALTER TABLE installation DROP COLUMN finalized_step`},
		{33, `ALTER TABLE sandbox DROP COLUMN unconfirmed`},
		{35, `ALTER TABLE durable_manifest DROP COLUMN size_bytes`},
		{37, `ALTER TABLE host DROP COLUMN readiness`},
		{38, `ALTER TABLE webhook DROP COLUMN maker_key`},
		{38, `ALTER TABLE webhook DROP COLUMN maker_tenant`},
		{38, `ALTER TABLE webhook DROP COLUMN maker_user`},
		{38, `ALTER TABLE webhook DROP COLUMN maker_name`},
		{39, `ALTER TABLE installation DROP COLUMN counted_us`},
		{39, `ALTER TABLE installation DROP COLUMN summed_us`},
		{39, `ALTER TABLE host DROP COLUMN returned_us`},
		{39, `ALTER TABLE host DROP COLUMN artifacts_digest`},
		{41, `ALTER TABLE installation DROP COLUMN rewound_us`},
		{42, `ALTER TABLE sandbox DROP COLUMN given_name`},
		{43, `DROP INDEX durable_copy_family`},
		{43, `DROP INDEX durable_copy_recount`},
		{43, `ALTER TABLE durable_copy DROP COLUMN family`},
		{43, `ALTER TABLE durable_copy DROP COLUMN stored_us`},
		{43, `ALTER TABLE durable_copy DROP COLUMN shared_bytes`},
		{43, `ALTER TABLE durable_copy DROP COLUMN bases`},
		{43, `ALTER TABLE durable_copy DROP COLUMN recount`},
		{45, `ALTER TABLE artifact_store DROP COLUMN sketch`},
		{49, `ALTER TABLE sandbox DROP COLUMN gpus`},
		{49, `ALTER TABLE counter DROP COLUMN gpus`},
	} {
		if s.Dialect() == "sqlite" && undo.step > step {
			if _, err := tx.Exec(ctx, undo.statement); err != nil {
				return err
			}
		}
	}
	return nil
}

// migrationsCanRunTwice deletes the migration records, to simulate a crash between a migration and its
// record. MySQL commits schema changes immediately.
func migrationsCanRunTwice(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s := open(t, dsn)
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := sandboxes.add(ctx, tx, 1)
		return err
	})
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		if err := DropColumnsAfter(ctx, s, tx, 0); err != nil {
			return err
		}
		_, err1 := tx.Exec(ctx, `DELETE FROM schema_step`)
		_, err2 := tx.Exec(ctx, `DELETE FROM goose_db_version WHERE version_id > 0`)
		return errors.Join(err1, err2)
	})
	if err := reopen(t, dsn, true); err != nil {
		t.Fatal(err)
	}
	if n := count(t, s, `SELECT COUNT(*) FROM sandbox`); n != 1 {
		t.Errorf("the second run lost rows: %d are left", n)
	}
}

func unknownSchemaIsRejected(t *testing.T, fresh Fresh) {
	if err := reopen(t, fresh(t), false); !errors.Is(err, fault.SchemaUnknown) {
		t.Errorf("an empty database without migration: got %v", err)
	}
	for name, change := range map[string]string{
		"an unknown step": `INSERT INTO schema_step (name, sum) VALUES ('9999_later.sql', 'x')`,
		"a changed step":  `UPDATE schema_step SET sum = 'x'`,
	} {
		dsn := fresh(t)
		s := open(t, dsn)
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			_, err := tx.Exec(ctx, change)
			return err
		})
		for _, migrate := range []bool{true, false} {
			if err := reopen(t, dsn, migrate); !errors.Is(err, fault.SchemaUnknown) {
				t.Errorf("%s, migrate %v: got %v", name, migrate, err)
			}
		}
	}
}

// laterSchemaOpensUntilFinalized leaves the records that a later version's migrations would.
func laterSchemaOpensUntilFinalized(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s, next := open(t, dsn), store.LatestStep()+1
	change := func(statement string, args ...any) {
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			_, err := tx.Exec(ctx, statement, args...)
			return err
		})
	}
	want := func(what string, opens bool) {
		t.Helper()
		for _, migrate := range []bool{true, false} {
			if err := reopen(t, dsn, migrate); opens && err != nil || !opens && (!errors.Is(err, fault.SchemaUnknown) || !strings.Contains(err.Error(), "finalized")) {
				t.Errorf("%s, migrate %v: got %v", what, migrate, err)
			}
		}
	}
	if n := count(t, s, `SELECT finalized_step FROM installation`); int(n) != store.LatestStep() {
		t.Errorf("a new database needs step %d, want %d", n, store.LatestStep())
	}
	change(`UPDATE installation SET format = ?`, store.LatestFormat+1)
	want("a later format without a migration", false)
	change(`UPDATE installation SET format = ?`, store.LatestFormat)

	for step := next; step < next+2; step++ {
		change(`INSERT INTO goose_db_version (version_id, is_applied) VALUES (?, ?)`, step, true)
		want("an interrupted upgrade", true)
		change(`INSERT INTO schema_step (name, sum) VALUES (?, 'x')`, fmt.Sprintf("%04d_later.sql", step))
		want("an upgrade", true)
	}
	change(`UPDATE installation SET finalized_step = ?`, next)
	want("a finalized upgrade", false)

	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := installdb.Finalize(ctx, tx)
		return err
	})
	want("finalized again by this version", false)
}
