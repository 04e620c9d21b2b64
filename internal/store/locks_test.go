package store_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Locks use a bounded number of connections. Further callers wait for one.
func TestLockConnectionsAreBounded(t *testing.T) {
	s := open(t, service.OwnMariaDB(t).DSN)
	const callers, maxConns = 60, 40 // the limit covers locks and transactions
	release, inside, ended := make(chan struct{}), make(chan struct{}, callers), make(chan error, callers)
	for i := range callers {
		go func() {
			locked, err := s.WithLock(t.Context(), fmt.Sprintf("lock-%d", i), time.Minute, func(context.Context) error {
				inside <- struct{}{}
				<-release
				return nil
			})
			if err == nil && !locked {
				err = fmt.Errorf("lock-%d was not taken", i)
			}
			ended <- err
		}()
	}
	for range 20 {
		<-inside
	}
	var n int64
	testkit.Eventually(t, "a stable connection count", func() bool {
		before := n
		if err := s.View(t.Context(), func(tx *store.Tx) error {
			_, err := tx.Row(t.Context(), `SELECT COUNT(*) FROM information_schema.processlist`, nil, &n)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		return n == before || n > maxConns
	})
	close(release)
	for range callers {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	if n > maxConns {
		t.Errorf("%d connections for %d locks, want %d at most", n, callers, maxConns)
	}
}

func TestLocksWithoutWaitShareAConnection(t *testing.T) {
	dsn := service.MariaDB(t)
	s, other := open(t, dsn), open(t, dsn)
	free := func(from *store.Store, i int) bool {
		locked, err := from.WithLock(t.Context(), fmt.Sprint("lock-", i), 0, func(context.Context) error { return nil })
		if err != nil {
			t.Fatal(err)
		}
		return locked
	}
	const locks = 100 // far more than the pool has connections
	var take func(i int)
	take = func(i int) {
		locked, err := s.WithLock(t.Context(), fmt.Sprint("lock-", i), 0, func(context.Context) error {
			if i < locks {
				take(i + 1)
			}
			if free(s, i) || free(other, i) || i < locks && !free(other, i+1) {
				t.Errorf("lock %d is not held, or the next one still is", i)
			}
			return nil
		})
		if !locked || err != nil {
			t.Errorf("lock %d: taken %v, %v", i, locked, err)
		}
	}
	take(1)
}
