package storetest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// idlePauses runs a sandbox for one second in each minute of two hours.
func idlePauses(t *testing.T, fresh Fresh) {
	update(t, open(t, fresh(t)), func(ctx context.Context, tx *store.Tx) error {
		start, b := tx.Now.Truncate(time.Hour), testSandbox(0)
		tx.Now, b.HostID = start, "host"
		b, err := sandboxdb.AddSandbox(ctx, tx, b)
		move := func(events ...sandbox.Event) {
			for i := 0; err == nil && i < len(events); i++ {
				b, err = sandboxdb.MoveSandbox(ctx, tx, b, events[i])
			}
		}
		move(sandbox.OnPlaced, sandbox.OnStarted)
		for minute := range 120 {
			if tx.Now = start.Add(time.Duration(minute) * time.Minute); minute > 0 {
				move(sandbox.OnResumeRequested, sandbox.OnResumed)
			}
			tx.Now, b.Lifecycle.Pending.Idle = tx.Now.Add(time.Second), true
			if move(sandbox.OnPauseRequested, sandbox.OnPaused); err != nil {
				return err
			}
			if due, err := durabledb.ListPending(ctx, tx, "host", tx.Now, nil); err != nil || len(due) != 1 || due[0].DueAt.Before(tx.Now) != (minute >= 5) {
				t.Errorf("uploads in minute %d: %v, %v", minute, due, err)
			}
		}
		for _, from := range []time.Time{start, start.Add(time.Hour)} {
			if used, err := sandboxdb.UsageBetween(ctx, tx, sandboxdb.Owners{}, from, from.Add(time.Hour)); err != nil || used[b.Tenant].SandboxSeconds != 60 {
				t.Errorf("usage from %s: %v, %v", from, used, err)
			}
		}
		for state, want := range map[sandbox.State]int{sandbox.Running: 1, sandbox.Paused: 0} {
			f := sandboxdb.Filter{States: []sandbox.State{state}, IdleAsRunning: true, Limit: 10}
			if page, err := sandboxdb.PageSandboxes(ctx, tx, f); err != nil || len(page) != want {
				t.Errorf("listed as %s: %d, %v", state, len(page), err)
			}
			if n, err := sandboxdb.CountSandboxes(ctx, tx, f); err != nil || n != int64(want) {
				t.Errorf("counted as %s: %d, %v", state, n, err)
			}
		}
		var rows int
		if _, err = tx.Row(ctx, `SELECT COUNT(*) FROM usage_interval`, nil, &rows); rows != 2 {
			t.Errorf("%d usage intervals, want one for each hour", rows)
		}
		return err
	})
}

// idleAmongPaused lists many paused sandboxes, of which only the newest is idle.
func idleAmongPaused(t *testing.T, fresh Fresh) {
	const total, limit = 200, 3
	s := open(t, fresh(t))
	var newest []sandbox.ID
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for i := range total {
			b := testSandbox(i)
			tx.Now, b.HostID = tx.Now.Add(time.Second), "host"
			b, err := sandboxdb.AddSandbox(ctx, tx, b)
			if err != nil {
				return err
			}
			for _, event := range []sandbox.Event{sandbox.OnPlaced, sandbox.OnStarted, sandbox.OnPauseRequested, sandbox.OnPaused} {
				b.Lifecycle.Pending.Idle = i == total-1
				if b, err = sandboxdb.MoveSandbox(ctx, tx, b, event); err != nil {
					return err
				}
			}
			newest = slices.Insert(newest, 0, b.ID)
		}
		return nil
	})
	view(t, s, func(ctx context.Context, tx *store.Tx) error {
		list := func(states ...sandbox.State) (ids []sandbox.ID) {
			page, err := sandboxdb.PageSandboxes(ctx, tx, sandboxdb.Filter{States: states, IdleAsRunning: true, Limit: limit})
			if err != nil {
				t.Fatal(err)
			}
			for _, b := range page {
				ids = append(ids, b.ID)
			}
			return ids
		}
		wantIDs(t, "running", list(sandbox.Running), newest[0])
		wantIDs(t, "paused", list(sandbox.Paused), newest[1:limit+1]...)
		before := rowsRead(ctx, t, s, tx)
		wantIDs(t, "both", list(sandbox.Running, sandbox.Paused), newest[:limit]...)
		if read := rowsRead(ctx, t, s, tx) - before; read > total/2 {
			t.Errorf("read %d rows for a page of %d", read, limit)
		}
		return nil
	})
}
