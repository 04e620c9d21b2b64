package storetest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func namedSandbox(n int, tenant string) sandbox.Sandbox {
	b := testSandbox(n)
	b.Tenant, b.Name = tenant, "dev"
	return b
}

// holderOfName returns the ID of the sandbox that has namedSandbox's name in a tenant, or "".
func holderOfName(t *testing.T, s *store.Store, tenant string) (id sandbox.ID) {
	t.Helper()
	view(t, s, func(ctx context.Context, tx *store.Tx) error {
		b, _, err := sandboxdb.NamedSandbox(ctx, tx, tenant, "dev")
		id = b.ID
		return err
	})
	return id
}

func moveByID(id sandbox.ID, on sandbox.Event) func(context.Context, *store.Tx) error {
	return func(ctx context.Context, tx *store.Tx) error {
		b, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err == nil {
			_, err = sandboxdb.MoveSandbox(ctx, tx, b, on)
		}
		return err
	}
}

func sandboxNamesHaveOneHolder(t *testing.T, fresh Fresh) {
	s, ctx := open(t, fresh(t)), testContext(t)
	tenants, next := []string{"", "acme"}, 0
	race := func() (winners [2]sandbox.ID) {
		first := next
		next += 16
		errs := concurrently(16, func(i int) error {
			return s.UpdateShared(ctx, func(tx *store.Tx) error {
				_, err := sandboxdb.AddSandbox(ctx, tx, namedSandbox(first+i, tenants[i%2]))
				return err
			})
		})
		winners = [2]sandbox.ID{holderOfName(t, s, tenants[0]), holderOfName(t, s, tenants[1])}
		for i, err := range errs {
			taken, _ := errors.AsType[sandboxdb.NameTakenError](err)
			won := testSandbox(first+i).ID == winners[i%2]
			if won != (err == nil) || !won && (!errors.Is(err, fault.AlreadyExists) || taken.Holder.ID != winners[i%2]) {
				t.Fatalf("create %d: %v; the holders are %v", first+i, err, winners)
			}
		}
		return winners
	}
	ended := race()
	for _, id := range ended {
		update(t, s, moveByID(id, sandbox.OnTerminateRequested))
	}
	if n := count(t, s, `SELECT COUNT(*) FROM sandbox_name`); n != 0 {
		t.Errorf("terminating sandboxes hold %d names", n)
	}
	holders := race()
	update(t, s, moveByID(ended[0], sandbox.OnTerminateRequested))
	update(t, s, moveByID(ended[0], sandbox.OnGone))
	if got := holderOfName(t, s, tenants[0]); got != holders[0] {
		t.Errorf("after the end of the earlier sandbox, %q has the name; want %s", got, holders[0])
	}
	update(t, s, func(ctx context.Context, tx *store.Tx) error { // as a master of 0.4.0 would
		_, err := tx.Exec(ctx, `UPDATE sandbox SET state = 'terminated'`)
		return err
	})
	if again := race(); again[0] == "" || again[1] == "" {
		t.Errorf("entries that were left behind block their names: %v", again)
	}
}

func theLaterSandboxKeepsAName(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	restore := func(n, wantHolder int) {
		t.Helper()
		b := namedSandbox(n, "acme")
		b.State, b.CreatedAt = sandbox.Paused, time.Unix(int64(n), 0)
		update(t, s, func(ctx context.Context, tx *store.Tx) error { return sandboxdb.ReplaceSandbox(ctx, tx, b) })
		got, named := holderOfName(t, s, "acme"), count(t, s, `SELECT COUNT(*) FROM sandbox WHERE given_name <> ''`)
		if got != testSandbox(wantHolder).ID || named != 1 {
			t.Errorf("after the recovery of %d, %q holds the name and %d rows show it; want only %d", n, got, named, wantHolder)
		}
	}
	restore(2, 2)
	restore(2, 2)
	restore(1, 2)
	restore(3, 3)
	update(t, s, moveByID(testSandbox(2).ID, sandbox.OnTerminateRequested))
	if got := holderOfName(t, s, "acme"); got != testSandbox(3).ID {
		t.Errorf("the delete of a sandbox that lost its name left it to %q", got)
	}
}
