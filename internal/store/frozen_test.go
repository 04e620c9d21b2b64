package store_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSessionIdleTimeout(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	dsn := service.MariaDB(t)
	for params, want := range map[string]int{"": 20, "?wait_timeout=90": 90} {
		db, err := store.Open(ctx, store.Options{DSN: dsn + params, AutoMigrate: true})
		if err != nil {
			t.Fatal(err)
		}
		var seconds int
		err = db.Update(ctx, func(tx *store.Tx) error {
			_, err := tx.Row(ctx, `SELECT @@wait_timeout`, nil, &seconds)
			return err
		})
		if closed := db.Close(); err != nil || closed != nil || seconds != want {
			t.Errorf("%q: the server waits %d s, want %d (%v, %v)", params, seconds, want, err, closed)
		}
	}
}

// The bounds follow from the sessions' settings; this test shows that the server applies them.
func TestLocksOfASilentProcessPassOn(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dsn := service.MariaDB(t)
	relay, _, relayed := service.RelayDSN(t, dsn)
	live := open(t, dsn)
	silent, err := store.Open(t.Context(), store.Options{DSN: relayed, Replica: true})
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var holders sync.WaitGroup
	defer func() { cancel(); relay.Cut(); holders.Wait() }()
	enqueue := func(tx *store.Tx) error { return tx.Enqueue(ctx, store.Message{Topic: "t", Key: "k"}, 0) }
	lockRow := func(tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE outbox SET attempts = attempts + 1`)
		return err
	}
	if err := live.Update(ctx, enqueue); err != nil {
		t.Fatal(err)
	}
	held := make(chan error, 2)
	hold := func(err error) error { held <- err; <-ctx.Done(); return ctx.Err() }
	holders.Go(func() { _, _ = silent.WithLock(ctx, "dead", 0, func(context.Context) error { return hold(nil) }) })
	holders.Go(func() { _ = silent.Update(ctx, func(tx *store.Tx) error { return hold(lockRow(tx)) }) })
	if err := errors.Join(<-held, <-held); err != nil {
		t.Fatal(err)
	}
	_, err = live.WithLock(ctx, "alive", 0, func(kept context.Context) error {
		relay.Silence()
		began := time.Now()
		if err := live.Update(kept, lockRow); err != nil {
			return err
		}
		t.Logf("the row was free after %s", time.Since(began))
		locked, err := live.WithLock(kept, "dead", time.Minute, func(context.Context) error { return nil })
		if t.Logf("the named lock was free after %s", time.Since(began)); err != nil || !locked {
			t.Errorf("the named lock did not pass on: %v", err)
		}
		if stolen, err := live.WithLock(kept, "alive", 5*time.Second, func(context.Context) error { return nil }); stolen || err != nil {
			t.Errorf("a live holder lost its lock: %v", err)
		}
		return kept.Err()
	})
	if err != nil {
		t.Error(err)
	}
}
