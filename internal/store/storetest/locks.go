package storetest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

// holdLock holds a lock until unlock is called. unlock returns the error of WithLock.
func holdLock(t *testing.T, s *store.Store, name string) (unlock func() error) {
	t.Helper()
	held, free, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	ctx := testContext(t)
	go func() {
		_, err := s.WithLock(ctx, name, 0, func(context.Context) error {
			close(held)
			<-free
			return nil
		})
		done <- err
	}()
	select {
	case <-held:
	case err := <-done:
		t.Fatalf("lock %s was not acquired: %v", name, err)
	case <-ctx.Done():
		t.Fatalf("lock %s: %v", name, ctx.Err())
	}
	return func() error {
		close(free)
		return testkit.Receive(t, "the end of the lock", done)
	}
}

// tryLock acquires and releases a lock, and reports whether it was free.
func tryLock(t *testing.T, s *store.Store, name string, wait time.Duration) bool {
	t.Helper()
	ran := false
	locked, err := s.WithLock(testContext(t), name, wait, func(context.Context) error {
		ran = true
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if ran != locked {
		t.Errorf("lock %s: locked is %v, but its function ran: %v", name, locked, ran)
	}
	return locked
}

func locksAreExclusive(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s, other := open(t, dsn), open(t, dsn)
	unlock := holdLock(t, s, "l")
	if tryLock(t, other, "l", 0) || tryLock(t, s, "l", 0) {
		t.Error("a held lock was acquired again")
	}
	if !tryLock(t, other, "m", 0) {
		t.Error("a lock with another name is blocked")
	}
	got := make(chan bool, 1)
	go func() { got <- tryLock(t, other, "l", timeout) }()
	stillWaiting(t, "the lock, although another holds it", got)
	if err := unlock(); err != nil {
		t.Fatal(err)
	}
	if !testkit.Receive(t, "the lock", got) {
		t.Error("the waiter did not get the released lock")
	}
	if !tryLock(t, s, "l", 0) {
		t.Error("the lock was not released")
	}
}

func locksEndWithTheirCall(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s, other := open(t, dsn), open(t, dsn)
	t.Run("failed", func(t *testing.T) {
		if locked, err := s.WithLock(testContext(t), "l", 0, func(context.Context) error { return errInjected }); !locked || !errors.Is(err, errInjected) {
			t.Errorf("got %v, %v", locked, err)
		}
		if !tryLock(t, other, "l", 0) {
			t.Error("the lock outlived a failed call")
		}
	})
	t.Run("cancelled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(testContext(t))
		locked, err := s.WithLock(ctx, "l", 0, func(ctx context.Context) error {
			cancel()
			return ctx.Err()
		})
		if !locked || !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, %v", locked, err)
		}
		// The server may need a moment to see that a connection is gone.
		if !tryLock(t, other, "l", timeout) {
			t.Error("the lock outlived a cancelled call")
		}
	})
	t.Run("cancelled while it waits", func(t *testing.T) {
		unlock := holdLock(t, s, "l")
		ctx, cancel := context.WithCancel(testContext(t))
		done := make(chan error, 1)
		go func() {
			_, err := other.WithLock(ctx, "l", timeout, func(context.Context) error { return errInjected })
			done <- err
		}()
		stillWaiting(t, "the lock", done)
		cancel()
		if err := testkit.Receive(t, "the cancelled wait", done); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		if err := unlock(); err != nil {
			t.Fatal(err)
		}
		if !tryLock(t, s, "l", timeout) {
			t.Error("a cancelled wait left the lock held")
		}
	})
	t.Run("panicked", func(t *testing.T) {
		func() {
			defer func() { _ = recover() }()
			_, _ = s.WithLock(testContext(t), "l", 0, func(context.Context) error { panic("planned") })
		}()
		if !tryLock(t, other, "l", timeout) {
			t.Error("the lock outlived a panic")
		}
	})
}

func lockNamesDoNotCollide(t *testing.T, fresh Fresh) {
	dsn := fresh(t)
	s, other := open(t, dsn), open(t, dsn)
	long := strings.Repeat("n", 100)
	for _, c := range []struct{ name, other string }{
		{long + "a", long + "b"},
		{"a/b", "a_b"},
		{"../../x", "x"},
		{"k:v", "k v"},
	} {
		unlock := holdLock(t, s, c.name)
		if tryLock(t, other, c.name, 0) {
			t.Errorf("lock %q was acquired twice", c.name)
		}
		if !tryLock(t, other, c.other, 0) {
			t.Errorf("lock %q collides with %q", c.name, c.other)
		}
		if err := unlock(); err != nil {
			t.Fatal(err)
		}
	}
}
