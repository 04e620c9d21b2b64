package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pressly/goose/v3"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	dialTimeout  = 5 * time.Second
	queryTimeout = 60 * time.Second

	// migrateWait is how long a process waits for another's migrations before it says so, and waits again.
	migrateWait = 10 * time.Second
	// alterLockWait is how long an ALTER waits for the transactions that use its table. All later ones wait behind
	// it, so it then gives way for as long, and starts over.
	alterLockWait = 2 * time.Second
)

//go:embed migrations/sqlite/*.sql migrations/mysql/*.sql
var migrations embed.FS

// Schema returns all migrations of one dialect, joined, for tests that compare
// them with the state machines.
func Schema(dialect string) string {
	var b strings.Builder
	for _, m := range migrationsOf(dialect) {
		b.WriteString(m.text)
	}
	return b.String()
}

type migration struct{ name, text, sum string }

func migrationsOf(dialect string) []migration {
	dir := path.Join("migrations", dialect)
	names, err := fs.Glob(migrations, dir+"/*.sql")
	if err != nil {
		panic("store: " + err.Error()) // the pattern is a constant
	}
	slices.Sort(names)
	var list []migration
	for _, name := range names {
		text, err := migrations.ReadFile(name)
		if err != nil {
			panic("store: " + err.Error()) // it was just listed
		}
		sum := sha256.Sum256(text)
		list = append(list, migration{path.Base(name), string(text), hex.EncodeToString(sum[:])})
	}
	return list
}

// RepeatStep runs a migration again. That migration may only change rows.
func (tx *Tx) RepeatStep(ctx context.Context, step int) error {
	_, statements, _ := strings.Cut(migrationsOf(tx.d.name)[step-1].text, "-- +goose Up\n")
	for statement := range strings.SplitSeq(strings.TrimSuffix(statements, ";\n"), ";\n") {
		if _, err := tx.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// migrate brings the schema up to date. Migrations are idempotent, because MySQL commits each statement
// immediately. The schema_step table records their checksums, which goose does not. A lock serializes
// processes that start together.
func (s *Store) migrate(ctx context.Context, o Options) error {
	if !o.AutoMigrate {
		_, err := s.checkMigrations(ctx, true)
		return err
	}
	for {
		locked, err := s.WithLock(ctx, "paddock_migration", migrateWait, func(ctx context.Context) error { return s.applyMigrations(ctx, o) })
		switch {
		case err == nil && !locked, errors.Is(err, errMigrating):
			s.log.InfoContext(ctx, "waiting for the schema migrations of another process")
		case s.locks != nil && s.d.isRetryable(err):
			s.log.WarnContext(ctx, "a long transaction delays a schema migration; will retry", slog.String("error", err.Error()))
			if err := backoff.Sleep(ctx, alterLockWait); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

var errMigrating = errors.New("the server is still running the migration of another process")

// sessionLock names a MySQL lock that goose takes on the connection that runs the migrations. The server
// finishes the ALTER of a dead process, and this lock lasts until then, whereas migrate's lock is released
// immediately.
type sessionLock string

func (l sessionLock) SessionLock(ctx context.Context, c *sql.Conn) error {
	locked, err := getLock(ctx, c, string(l), migrateWait)
	if err == nil && !locked {
		err = errMigrating
	}
	return err
}

func (l sessionLock) SessionUnlock(_ context.Context, c *sql.Conn) error {
	releaseLock(c, string(l))
	return nil
}

func (s *Store) applyMigrations(ctx context.Context, o Options) error {
	if _, err := s.db.ExecContext(ctx, `CREATE TABLE IF NOT EXISTS schema_step (name VARCHAR(190) NOT NULL PRIMARY KEY, sum VARCHAR(64) NOT NULL)`); err != nil {
		return fault.Wrap(fault.StoreUnavailable, err, "schema table")
	}
	applied, err := s.checkMigrations(ctx, false)
	if err != nil {
		return err
	}
	if o.BeforeMigrations != nil {
		if err := o.BeforeMigrations(ctx, s, applied); err != nil {
			return err
		}
	}
	dir, err := fs.Sub(migrations, "migrations/"+s.d.name)
	if err != nil {
		return err
	}
	kind, options := goose.DialectSQLite3, []goose.ProviderOption{goose.WithLogger(goose.NopLogger())}
	if s.d.name == "mysql" {
		kind, options = goose.DialectMySQL, append(options, goose.WithSessionLocker(sessionLock(LockName(s.scope+"paddock_step"))))
	}
	p, err := goose.NewProvider(kind, cmp.Or(s.migrations, s.db), dir, options...)
	if err != nil {
		return fmt.Errorf("schema: %w", err)
	}
	done, err := p.Up(ctx)
	if err != nil {
		return fault.Wrap(fault.StoreUnavailable, err, "schema migration")
	}
	level := slog.LevelInfo
	if applied == 0 {
		level = slog.LevelDebug // the steps of a new database would bury the first start's banner
	}
	for _, r := range done {
		s.log.Log(ctx, level, "applied a schema migration", slog.String("step", path.Base(r.Source.Path)), slog.Duration("took", r.Duration))
	}
	if applied == 0 { // a new database has no earlier version to return to
		if _, err := s.db.ExecContext(ctx, `UPDATE installation SET finalized_step = ?`, LatestStep()); err != nil {
			return fault.Wrap(fault.StoreUnavailable, err, "schema step of the installation")
		}
	}
	for _, m := range migrationsOf(s.d.name) {
		if _, err := s.db.ExecContext(ctx, `INSERT INTO schema_step (name, sum) SELECT ?, ? WHERE NOT EXISTS (SELECT 1 FROM schema_step WHERE name = ?)`, m.name, m.sum, m.name); err != nil {
			return fault.Wrap(fault.StoreUnavailable, err, "schema checksum")
		}
	}
	return nil
}
