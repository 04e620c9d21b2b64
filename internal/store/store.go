// Package store runs transactions on the system's database.
//
// Only Update, UpdateShared, UpdateReport and Attempt write. All SQL is in this package and its subpackages, written in
// the common subset of SQLite and MySQL; the dialect type holds the differences. Each transaction reads the
// database's clock once.
//
// This package must not depend on a transport, and a transaction must never wait for anything but the
// database.
package store

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// Options configures Open.
type Options struct {
	// DSN is sqlite:/path/file.db or mysql://user:password@tcp(host:port)/name.
	DSN         string
	AutoMigrate bool
	Log         *slog.Logger // nil disables logging
	// BeforeMigrations, if not nil, may refuse the database before Open migrates it. It runs while no other
	// process can migrate, also if no migration is due. appliedSteps is the number of migrations that the database has.
	BeforeMigrations func(ctx context.Context, s *Store, appliedSteps int) error
	// FreeSpace, if not nil, frees disk space after SQLite has run out of it.
	FreeSpace func()

	// Only for MySQL; see config.Database. MaxConnections 0 is the default.
	Password       config.Secret
	CAFile         string
	MaxConnections int
	// Replica makes MariaDB end this process's idle transactions within seconds, because other
	// processes may need their rows to serve requests.
	Replica bool
}

// Store is an open database. It is safe for concurrent use.
type Store struct {
	pools
	d        dialect
	log      *slog.Logger
	file     string        // path of the SQLite database; lock files are next to it
	writeSem chan struct{} // serializes writers on SQLite; nil on MySQL

	freeSpace func() // may be nil

	shared, reports, reads sharedQueue
	session                *lockSession
	cache                  cache
}

// Open connects to the database and, if o.AutoMigrate is set, migrates it. It returns fault.SchemaUnknown
// if this version cannot use the schema.
func Open(ctx context.Context, o Options) (*Store, error) {
	s, err := Connect(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := s.migrate(ctx, o); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Connect is Open for a caller that works with any schema. It neither checks nor migrates it.
func Connect(ctx context.Context, o Options) (*Store, error) {
	d, p, err := connect(o)
	if err != nil {
		return nil, err
	}
	p.size(d, o.MaxConnections)
	s := &Store{pools: p, d: d, log: o.Log, freeSpace: o.FreeSpace, session: newLockSession()}
	s.reads.options = d.read
	if d.singleWriter {
		s.writeSem = make(chan struct{}, 1)
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	err = s.firstPing(ctx)
	if err == nil && s.locks == nil {
		s.file, err = s.databaseFile(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close closes the database. Running transactions fail.
func (s *Store) Close() error {
	err := s.db.Close()
	if s.locks != nil {
		err = errors.Join(err, s.attempts.Close(), s.locks.Close(), s.migrations.Close())
	}
	return ignore.Error(err, driver.ErrBadConn) // the server closed first
}

// Dialect returns sqlite or mysql.
func (s *Store) Dialect() string { return s.d.name }

// Ping checks that the database responds within five seconds.
func (s *Store) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := s.db.PingContext(ctx); err != nil {
		return fault.Wrap(fault.StoreUnavailable, err, "database")
	}
	return nil
}

// Reachable is Ping for a readiness check. It avoids the pool of transactions, whose exhaustion under load
// would make all replicas unready at once.
func (s *Store) Reachable(ctx context.Context) error {
	pool := cmp.Or(s.locks, s.db)
	if stats := pool.Stats(); stats.InUse == stats.MaxOpenConnections {
		return nil // the holders of locks check their connections, and drop those that fail
	}
	if err := pool.PingContext(ctx); err != nil {
		return fault.Wrap(fault.StoreUnavailable, err, "database")
	}
	return nil
}

// firstPing is Ping with retries. While another process switches a new file to WAL mode, SQLite fails
// immediately, regardless of its busy timeout.
func (s *Store) firstPing(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	for {
		err := s.Ping(ctx)
		if err == nil || !s.d.isRetryable(err) {
			return err
		}
		if backoff.Sleep(ctx, time.Duration(10+rand.IntN(20))*time.Millisecond) != nil {
			return err
		}
	}
}

// Tx is one transaction. It must not be used after its function returned.
type Tx struct {
	// Now is the database's clock when the transaction began, in whole
	// microseconds.
	Now time.Time

	tx          *sql.Tx
	d           *dialect
	readOnly    bool
	transitions []transition
	counted     Counts // not yet written
	cache       *cache
	effects     int    // counts the statements and deferred writes, except those of Memoize
	group       *group // nil unless several calls share the transaction
}

// transition is a log record that is deferred until the commit.
type transition struct {
	ctx   context.Context // of the request that caused it; nil: the transaction's
	attrs []any
}

// LogTransition logs a row's state change after the transaction commits.
func (tx *Tx) LogTransition(kind, id, event, from, to string) {
	tx.addTransition(transition{}, kind, id, event, from, to)
}

// LogTransitionFor is like LogTransition, for a transaction that serves several requests. The record gets
// the request and trace IDs of ctx.
func (tx *Tx) LogTransitionFor(ctx context.Context, kind, id, event, from, to string) {
	tx.addTransition(transition{ctx: ctx}, kind, id, event, from, to)
}

func (tx *Tx) addTransition(m transition, kind, id, event, from, to string) {
	if from != to {
		if m.ctx == nil && tx.group != nil {
			m.ctx = tx.group.caller
		}
		m.attrs = []any{slog.String("kind", kind), slog.String("id", id), slog.String("event", event), slog.String("from", from), slog.String("to", to)}
		tx.transitions, tx.effects = append(tx.transitions, m), tx.effects+1
	}
}

// maxTries limits the attempts of a transaction that conflicts with others.
const maxTries = 12

// Update runs fn in a read-write transaction and retries it after a conflict, so fn must have no side
// effects outside tx.
func (s *Store) Update(ctx context.Context, fn func(tx *Tx) error) error {
	return s.run(ctx, sql.TxOptions{}, fn)
}

// Attempt is like Update, for a caller that has a fallback: fn runs at most once, and a statement fails
// after waiting one second for a row lock.
func (s *Store) Attempt(ctx context.Context, fn func(tx *Tx) error) error {
	err := s.runOnce(ctx, s.attempts, sql.TxOptions{}, fn)
	s.reconnectAfter(err)
	return s.toFault(ctx, err)
}

// Attempts returns how many calls of Attempt can run concurrently.
func (s *Store) Attempts() int {
	if s.d.singleWriter {
		return 1
	}
	return attemptConns
}

// View runs fn in a read-only transaction with a consistent snapshot.
func (s *Store) View(ctx context.Context, fn func(tx *Tx) error) error {
	return s.run(ctx, s.d.read, fn)
}

// ErrLostRace makes Update retry the transaction.
var ErrLostRace = fmt.Errorf("lost a race: %w", fault.VersionConflict)

func (s *Store) run(ctx context.Context, o sql.TxOptions, fn func(tx *Tx) error) error {
	for try := 1; ; try++ {
		err := s.runOnce(ctx, s.db, o, fn)
		if s.reconnectAfter(err) && try == 1 || s.retryWhenFull(ctx, err, try) {
			continue
		}
		if err == nil || !errors.Is(err, ErrLostRace) && !s.d.isRetryable(err) || try == maxTries {
			return s.toFault(ctx, err)
		}
		// Full jitter keeps conflicting transactions from colliding again.
		if err := backoff.Sleep(ctx, rand.N(backoff.Delay(time.Millisecond, 100*time.Millisecond, try))); err != nil {
			return err
		}
	}
}

// retryWhenFull reports whether a transaction that found SQLite's disk full should run again. A
// checkpoint lets the write-ahead log reuse its space, so freeSpace is only the second resort.
func (s *Store) retryWhenFull(ctx context.Context, err error, try int) bool {
	const tries = 4
	if err == nil || s.file == "" || try >= tries || !s.d.isDiskFull(err) {
		return false
	}
	if try > 1 && s.freeSpace != nil {
		s.freeSpace()
	}
	_, _ = s.db.ExecContext(ctx, "PRAGMA wal_checkpoint(RESTART)") // the next try reports a failure
	return true
}

func (s *Store) runOnce(ctx context.Context, db *sql.DB, o sql.TxOptions, fn func(tx *Tx) error) (err error) {
	if s.writeSem != nil && !o.ReadOnly {
		// Queue this process's writers here, without holding a connection. SQLite's busy handler polls, so
		// it is not fair.
		select {
		case s.writeSem <- struct{}{}:
			defer func() { <-s.writeSem }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	raw, err := db.BeginTx(ctx, &o)
	if err != nil {
		return err
	}
	committed := false
	defer func() {
		if !committed {
			// A failed rollback leaves a broken connection, which the pool drops.
			_ = raw.Rollback()
		}
	}()
	tx := &Tx{tx: raw, d: &s.d, readOnly: o.ReadOnly, cache: &s.cache}
	if tx.Now, err = tx.clock(ctx); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	if err := tx.writeCounters(ctx); err != nil {
		return err
	}
	err = raw.Commit()
	committed = err == nil
	if committed {
		for _, m := range tx.transitions {
			s.log.InfoContext(cmp.Or(m.ctx, ctx), "state changed", m.attrs...)
		}
	}
	return err
}

func (tx *Tx) clock(ctx context.Context) (time.Time, error) {
	if tx.d.now == "" {
		return time.Now().Truncate(time.Microsecond), nil
	}
	var us int64
	err := tx.tx.QueryRowContext(ctx, "SELECT "+tx.d.now).Scan(&us)
	return time.UnixMicro(us), err
}

// toFault adds a fault code to a database error. Faults, context errors and errors caused by the statement
// are returned unchanged.
func (s *Store) toFault(ctx context.Context, err error) error {
	if err == nil || fault.Of(err) != fault.Internal || errors.Is(err, fault.Internal) || s.d.isStatementError(err) {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("database: %w", ctx.Err()) // drivers report cancellation inconsistently
	}
	if errors.Is(err, driver.ErrBadConn) {
		return fault.Wrap(fault.StoreUnavailable, err, "the database is read-only or closed the connection")
	}
	if s.d.isDiskFull(err) {
		return &fault.Error{Code: fault.DiskFull, Message: "database", Cause: err, Remedy: "free space on the disk of the database"}
	}
	return fault.Wrap(fault.StoreUnavailable, err, "database")
}

// ReadOnly reports whether tx is a View.
func (tx *Tx) ReadOnly() bool { return tx.readOnly }

// Exec runs a statement and returns the number of matched rows.
func (tx *Tx) Exec(ctx context.Context, query string, args ...any) (int64, error) {
	if tx.readOnly { // SQLite does not enforce this
		return 0, fault.New(fault.Internal, "%s in a View", summarize(query))
	}
	ctx, err := tx.prepare(ctx)
	if err != nil {
		return 0, err
	}
	r, err := tx.tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", summarize(query), err)
	}
	return r.RowsAffected()
}

// ExecUnique is like Exec, but returns errDuplicate for a unique key violation.
func (tx *Tx) ExecUnique(ctx context.Context, errDuplicate error, query string, args ...any) (int64, error) {
	n, err := tx.Exec(ctx, query, args...)
	if err != nil && tx.d.isDuplicate(err) {
		return 0, errDuplicate
	}
	return n, err
}

// ExecAll runs a statement that must write n rows. It returns ErrLostRace for any other count, a duplicate
// key or a stale Fence. The transaction must not commit after that.
func (tx *Tx) ExecAll(ctx context.Context, n int, query string, args ...any) error {
	found, err := tx.ExecUnique(ctx, ErrLostRace, query, args...)
	if err == nil && found != int64(n) || err != nil && tx.d.isNullViolation(err) {
		return ErrLostRace
	}
	return err
}

// Insert runs an INSERT, and returns errDuplicate for a unique key violation.
func (tx *Tx) Insert(ctx context.Context, errDuplicate error, query string, args ...any) error {
	_, err := tx.ExecUnique(ctx, errDuplicate, query, args...)
	return err
}

// Row reads one row into dest; ok is false when there is none.
func (tx *Tx) Row(ctx context.Context, query string, args []any, dest ...any) (ok bool, err error) {
	if ctx, err = tx.prepare(ctx); err != nil {
		return false, err
	}
	err = tx.tx.QueryRowContext(ctx, query, args...).Scan(dest...)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", summarize(query), err)
	}
	return true, nil
}

// ForUpdate returns the query suffix that locks rows until the commit. It is empty in a View, which reads a
// snapshot.
func (tx *Tx) ForUpdate() string {
	if tx.readOnly {
		return ""
	}
	return tx.d.exclusive
}

// ForShare is like ForUpdate, but other transactions may hold the same lock. Do not use it in a View.
func (tx *Tx) ForShare() string { return tx.d.shared }

// SkipLocked is like ForUpdate, but skips rows that are already locked. Do not use it in a View.
func (tx *Tx) SkipLocked() string { return tx.d.exclusive + tx.d.skip }

// ByKey returns a table hint that forces a primary key lookup. Without it, MySQL may scan a small table and
// wait for locks on unrelated rows, or lock an index on state before the row and deadlock with the row's
// holder. SQLite prefers an index on state to a list of five keys. The key must not be SQLite's rowid.
func (tx *Tx) ByKey(table string) string { return strings.Replace(tx.d.byKey, "{table}", table, 1) }

// ByIndex returns a table hint that forces the named index. Without it, SQLite chooses without statistics, and
// MariaDB uses only the index's first column for a descending range.
func (tx *Tx) ByIndex(name string) string { return fmt.Sprintf(tx.d.byIndex, name) }

// OrderedJoin returns the operator of an inner join that reads its left table first.
func (tx *Tx) OrderedJoin() string { return tx.d.orderedJoin }

// Scanner is a row that can be read.
type Scanner interface {
	Scan(dest ...any) error
}

// Placeholders returns n placeholders for a list of values.
func Placeholders(n int) string { return strings.TrimSuffix(strings.Repeat("?, ", n), ", ") }

// Collect reads all rows of a query.
func Collect[T any](ctx context.Context, tx *Tx, scan func(Scanner) (T, error), query string, args ...any) (list []T, err error) {
	if ctx, err = tx.prepare(ctx); err != nil {
		return nil, err
	}
	rows, err := tx.tx.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", summarize(query), err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		row, err := scan(rows)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", summarize(query), err)
		}
		list = append(list, row)
	}
	return list, rows.Err()
}

// First reads the first row of a query; ok is false when there is none.
func First[T any](ctx context.Context, tx *Tx, scan func(Scanner) (T, error), query string, args ...any) (row T, ok bool, err error) {
	list, err := Collect(ctx, tx, scan, query, args...)
	if err != nil || len(list) == 0 {
		return row, false, err
	}
	return list[0], true, nil
}

// summarize returns the first words of a statement, for error messages. It never includes arguments.
func summarize(query string) string {
	words := strings.Fields(query)
	return strings.Join(words[:min(3, len(words))], " ")
}
