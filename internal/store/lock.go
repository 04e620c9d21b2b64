package store

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
)

// LockName fits name into MySQL's limit of 64 characters. A longer name becomes its first 47 characters, an
// underscore and 16 hex digits of its SHA-256.
func LockName(name string) string {
	if len(name) <= 64 {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return name[:47] + "_" + hex.EncodeToString(sum[:])[:16]
}

// WithLock runs fn while holding the named lock. It returns false if it could not acquire the lock within
// wait. fn's context is canceled if the lock is lost.
//
// The lock only avoids duplicate work. It ends with its connection or process, so fn's writes must still
// check row versions.
func (s *Store) WithLock(ctx context.Context, name string, wait time.Duration, fn func(ctx context.Context) error) (locked bool, err error) {
	name = LockName(s.scope + name)
	switch {
	case s.locks == nil:
		return s.fileLock(ctx, name, wait, fn)
	case wait == 0:
		return s.tryServerLock(ctx, name, fn)
	}
	return s.serverLock(ctx, name, wait, fn)
}

const (
	lockWait          = 3 * time.Second // for one GET_LOCK call, which the server continues for a dead caller
	lockCheckInterval = 5 * time.Second // between checks that a lock is still held
)

// Each lock whose caller is willing to wait uses one server connection, and all others share one. A small pool is
// enough, because a holder takes at most one more lock.
const (
	maxLocks  = 24
	idleLocks = 4

	lockIdleTime = sessionIdleTimeout / 2
)

// lockConn returns a connection for one lock. If the pool stays exhausted for longer than wait, it fails as
// in any other outage.
func (s *Store) lockConn(ctx context.Context, wait time.Duration) (*sql.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+dialTimeout)
	defer cancel()
	return s.locks.Conn(ctx)
}

// serverLock implements WithLock with GET_LOCK on a pinned connection.
func (s *Store) serverLock(ctx context.Context, name string, wait time.Duration, fn func(ctx context.Context) error) (_ bool, err error) {
	c, err := s.lockConn(ctx, wait)
	if err != nil {
		return false, lockFault(ctx, err, name)
	}
	// Close fails only if the connection was already discarded.
	defer func() { _ = c.Close() }()
	locked, err := getLock(ctx, c, name, wait)
	if err != nil {
		discard(c) // the lock may be held even though the response was lost
		return false, lockFault(ctx, err, name)
	}
	if !locked {
		return false, nil
	}
	held, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	return true, whileLocked(ctx, held, fn, func() bool {
		ok, _ := askLock(c, checkLock, name) // an error counts as a loss
		if !ok {
			lose(lostLock(name))
		}
		return ok
	}, func() { releaseLock(c, name) })
}

// whileLocked runs fn with the context held, which check ends if it finds the lock lost. It then calls release.
func whileLocked(ctx, held context.Context, fn func(ctx context.Context) error, check func() bool, release func()) error {
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		for ok := true; ok && backoff.Sleep(watching, lockCheckInterval) == nil; {
			ok = check()
		}
	}()
	defer func() {
		stop()
		<-watched
		release()
	}()
	err := fn(held)
	if lost := context.Cause(held); ctx.Err() == nil && lost != nil && errors.Is(err, context.Canceled) {
		return lost
	}
	return err
}

func lockFault(ctx context.Context, err error, name string) error {
	if ctx.Err() != nil {
		return fmt.Errorf("lock %s: %w", name, ctx.Err())
	}
	return fault.Wrap(fault.StoreUnavailable, err, "lock %s", name)
}

// getLock retries until it acquires the lock or wait has elapsed.
func getLock(ctx context.Context, c *sql.Conn, name string, wait time.Duration) (bool, error) {
	for deadline := time.Now().Add(wait); ; {
		left := max(0, time.Until(deadline))
		var got sql.NullInt64
		if err := c.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", name, min(left, lockWait).Seconds()).Scan(&got); err != nil {
			return false, err
		}
		if got.Int64 == 1 || left <= lockWait {
			return got.Int64 == 1, nil
		}
	}
}

// The queries of askLock.
const (
	checkLock = "SELECT IS_USED_LOCK(?) = CONNECTION_ID()"
	freeLock  = "SELECT RELEASE_LOCK(?)"
)

// askLock reports whether a query on a lock returns 1. It takes no context, because canceling a query would close
// the connection.
func askLock(c *sql.Conn, query, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	var result sql.NullInt64
	err := c.QueryRowContext(ctx, query, name).Scan(&result)
	return result.Int64 == 1, err
}

// releaseLock releases a lock. On failure it discards the connection, which also releases the lock.
func releaseLock(c *sql.Conn, name string) {
	if ok, _ := askLock(c, freeLock, name); !ok {
		discard(c)
	}
}

// discard closes c and releases its locks. ErrBadConn makes the pool drop the connection.
func discard(c *sql.Conn) {
	_ = c.Raw(func(any) error { return driver.ErrBadConn })
}

// fileLock implements WithLock with a file next to the SQLite database. The lock ends with the process, as
// GET_LOCK ends with its connection.
func (s *Store) fileLock(ctx context.Context, name string, wait time.Duration, fn func(ctx context.Context) error) (_ bool, err error) {
	path, err := s.lockPath(name)
	if err != nil {
		return false, fault.Wrap(fault.StoreUnavailable, err, "lock %s", name)
	}
	for deadline := time.Now().Add(wait); ; {
		f, err := tryLock(path)
		if diskspace.IsFull(err) && s.freeSpace != nil {
			s.freeSpace()
			f, err = tryLock(path)
		}
		if err != nil {
			return false, fault.Wrap(fault.StoreUnavailable, err, "lock %s", name)
		}
		if f != nil {
			// Remove the file before unlocking it. tryLock rejects an unlinked file.
			defer func() { err = errors.Join(err, os.Remove(path), f.Close()) }()
			return true, fn(ctx)
		}
		if !time.Now().Before(deadline) {
			return false, nil
		}
		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return false, err
		}
	}
}

// tryLock opens and locks the file at path. It returns nil if the file is already locked.
func tryLock(path string) (*os.File, error) {
	for {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return nil, err
		}
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, f.Close()
		}
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		// Its holder may have removed it between our open and our lock.
		opened, err1 := f.Stat()
		current, err2 := os.Stat(path)
		if err1 == nil && err2 == nil && os.SameFile(opened, current) {
			return f, nil
		}
		if err := f.Close(); err != nil {
			return nil, err
		}
	}
}

// databaseFile returns the path of the SQLite database.
func (s *Store) databaseFile(ctx context.Context) (file string, err error) {
	return file, s.db.QueryRowContext(ctx, "SELECT file FROM pragma_database_list WHERE name = 'main'").Scan(&file)
}

func (s *Store) lockPath(name string) (string, error) {
	safe := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' || r == '-' {
			return r
		}
		return '_'
	}, name)
	if safe != name { // keep distinct names distinct
		sum := sha256.Sum256([]byte(name))
		safe += "-" + hex.EncodeToString(sum[:])[:16]
	}
	dir := s.file + ".locks"
	return filepath.Join(dir, safe), os.MkdirAll(dir, 0o700)
}
