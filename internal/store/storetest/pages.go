package storetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// addSandboxes stores sandboxes 0 to n-1, created in pairs at the same time. Odd ones are paused.
func addSandboxes(t *testing.T, s *store.Store, n int, change func(i int, b *sandbox.Sandbox)) {
	t.Helper()
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for i := range n {
			b := testSandbox(i)
			b.HostID = "host"
			change(i, &b)
			if _, err := sandboxdb.AddSandbox(ctx, tx, b); err != nil {
				return err
			}
			state := []sandbox.State{sandbox.Running, sandbox.Paused}[i%2]
			if _, err := tx.Exec(ctx, `UPDATE sandbox SET state = ?, created_us = ? WHERE id = ?`, string(state), 1+i/2, string(b.ID)); err != nil {
				return err
			}
		}
		return nil
	})
}

func idsOf(list []sandbox.Sandbox) (ids []sandbox.ID) {
	for _, b := range list {
		ids = append(ids, b.ID)
	}
	return ids
}

func sandboxPagesSeek(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	addSandboxes(t, s, 400, func(int, *sandbox.Sandbox) {})
	middle := sandboxdb.Cursor{At: time.UnixMicro(101), ID: testSandbox(200).ID}
	for name, c := range map[string]struct {
		filter sandboxdb.Filter
		want   [3]int
	}{
		"newest":  {sandboxdb.Filter{}, [3]int{399, 398, 397}},
		"earlier": {sandboxdb.Filter{After: middle}, [3]int{199, 198, 197}},
		"later":   {sandboxdb.Filter{After: middle, Ascending: true}, [3]int{201, 202, 203}},
		"since":   {sandboxdb.Filter{CreatedSince: middle.At, Ascending: true}, [3]int{200, 201, 202}},
	} {
		c.filter.States, c.filter.Limit = []sandbox.State{sandbox.Running, sandbox.Paused, sandbox.Running}, 3
		view(t, s, func(ctx context.Context, tx *store.Tx) error {
			before := rowsRead(ctx, t, s, tx)
			page, err := sandboxdb.PageSandboxes(ctx, tx, c.filter)
			if read := rowsRead(ctx, t, s, tx) - before; read > 40 {
				t.Errorf("%s: read %d rows for a page of 3", name, read)
			}
			wantIDs(t, name, idsOf(page), testSandbox(c.want[0]).ID, testSandbox(c.want[1]).ID, testSandbox(c.want[2]).ID)
			return err
		})
	}
}

func deadlinesAreFixed(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	addSandboxes(t, s, 3, func(i int, b *sandbox.Sandbox) {
		b.ExpiresAt, b.Lifecycle.Timeout, b.Request = time.UnixMicro(1), time.Hour, []byte(`{"e2b":{}}`)
		if i == 2 {
			b.Request = []byte(`{"labels":{"e2b":"\"e2b\":{"}}`)
		}
	})
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		due, err := sandboxdb.ListExpired(ctx, tx, sandboxdb.ExpiryFilter{DeadlinesOnly: true, Limit: 10})
		if err != nil {
			return err
		}
		wantIDs(t, "past their deadline", idsOf(due), testSandbox(0).ID)
		for i := range 3 {
			if err := sandboxdb.ExtendExpiry(ctx, tx, testSandbox(i).ID, tx.Now); err != nil {
				return err
			}
		}
		due, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{States: []sandbox.State{sandbox.Running}, ExpiredBy: tx.Now})
		wantIDs(t, "expired after use", idsOf(due), testSandbox(0).ID)
		return err
	})
}

// SQL and sandbox.Options must agree on which timeouts are deadlines, whatever else a request contains.
func deadlinesMatchOptions(t *testing.T, fresh Fresh) {
	requests := []string{
		`{"e2b":{}}`, `{"e2b": {"pause_files_only": true}}`, `{"e2b":{"cube_sandbox":true}}`, `{}`, ``, `{"e2b":{`,
		`{"envs":{"A":"\u0000\u2028\ufffd 中文 🐎 \\"},"e2b":{}}`, `{"containers":[{"e2b":{}}]}`, `{"network":{"cube_sandbox":true},"e2b":{}}`,
		`{"envs":{"A":"` + strings.Repeat("x", 200_000) + `"},"e2b":{}}`,
	}
	s := open(t, fresh(t))
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for i, request := range requests {
			b := testSandbox(i)
			b.HostID = "host"
			b.ExpiresAt, b.Lifecycle.Timeout, b.Request = time.UnixMicro(1), time.Hour, []byte(request)
			b, err := sandboxdb.AddSandbox(ctx, tx, b)
			if err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, `UPDATE sandbox SET state = 'running' WHERE id = ?`, string(b.ID)); err != nil {
				return err
			}
			if err := sandboxdb.ExtendExpiry(ctx, tx, b.ID, tx.Now); err != nil {
				return err
			}
			if b, err = sandboxdb.GetSandbox(ctx, tx, b.ID); err != nil {
				return err
			}
			if extended := b.ExpiresAt.After(tx.Now); extended == b.Options.HasDeadline() {
				t.Errorf("%.80s: extended: %t; options: %+v", request, extended, b.Options)
			}
		}
		return nil
	})
}
