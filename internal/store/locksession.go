package store

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// lockSession holds all of a process's named locks that were taken without waiting, on one connection. So their
// number is not limited by the pool.
type lockSession struct {
	turn chan struct{} // held while the fields below are in use

	conn *sql.Conn                          // nil while no lock is held
	held map[string]context.CancelCauseFunc // the server would grant a session its own lock again
}

func newLockSession() *lockSession {
	return &lockSession{turn: make(chan struct{}, 1), held: map[string]context.CancelCauseFunc{}}
}

// tryServerLock implements WithLock for a caller that does not wait.
func (s *Store) tryServerLock(ctx context.Context, name string, fn func(ctx context.Context) error) (bool, error) {
	held, lose := context.WithCancelCause(ctx)
	defer lose(nil)
	conn, err := s.session.acquire(ctx, s, name, lose)
	if err != nil {
		return false, lockFault(ctx, err, name)
	}
	if conn == nil {
		return false, nil
	}
	// Even after ctx ends, fn has the lock until it returns.
	return true, whileLocked(ctx, held, fn,
		func() bool { return s.session.confirm(conn, name, checkLock, false) },
		func() { s.session.confirm(conn, name, freeLock, true) })
}

// acquire returns the session's connection if it has taken the lock, and nil if that is held.
func (l *lockSession) acquire(ctx context.Context, s *Store, name string, lose context.CancelCauseFunc) (_ *sql.Conn, err error) {
	timeout := time.NewTimer(2 * dialTimeout)
	defer timeout.Stop()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-timeout.C:
		return nil, errors.New("the database does not respond")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l.held[name] != nil || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if l.conn == nil {
		if l.conn, err = s.lockConn(ctx, 0); err != nil {
			return nil, err
		}
	}
	got, err := askLock(l.conn, "SELECT GET_LOCK(?, 0)", name)
	if err != nil {
		l.fail() // the lock may be held even though the response was lost
		return nil, err
	}
	if !got {
		l.closeIfUnused()
		return nil, nil
	}
	l.held[name] = lose
	return l.conn, nil
}

// confirm runs a query on a lock that conn has taken, and reports whether it was still held.
func (l *lockSession) confirm(conn *sql.Conn, name, query string, released bool) bool {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	ok := false
	if l.conn == conn {
		if ok, _ = askLock(conn, query, name); !ok { // an error counts as a loss
			l.fail()
		}
	}
	if released {
		delete(l.held, name)
		l.closeIfUnused()
	}
	return ok
}

// fail ends the connection, and with it all locks. Their names stay taken in this process until their holders return.
func (l *lockSession) fail() {
	discard(l.conn)
	_ = l.conn.Close() // fails because it was discarded
	l.conn = nil
	for name, lose := range l.held {
		lose(lostLock(name))
	}
}

func (l *lockSession) closeIfUnused() {
	if l.conn != nil && len(l.held) == 0 {
		_ = l.conn.Close() // returns it to the pool
		l.conn = nil
	}
}

func lostLock(name string) error { return fault.New(fault.StoreUnavailable, "lock %s was lost", name) }
