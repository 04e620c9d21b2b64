package storetest

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// phasesInSQL compares the conditions in SQL with Sandbox.Phase, for every state and set of marks.
func phasesInSQL(t *testing.T, fresh Fresh) {
	move, n := sandbox.Move{From: "host"}, 0
	update(t, open(t, fresh(t)), func(ctx context.Context, tx *store.Tx) error {
		for _, state := range sandbox.Machine.States() {
			for _, marks := range []sandbox.Transition{{}, {Idle: true}, {Move: move}, {Idle: true, Move: move}, {Cause: sandbox.CauseIdle, PausedBy: sandbox.CauseIdle, Loss: sandbox.LossDamage}, {Loss: sandbox.LossCrash}} {
				if marks.Idle && marks.Move == move && state != sandbox.Paused {
					continue // a drain marks only a sandbox that is asleep
				}
				n++
				s := testSandbox(n)
				s.Tenant, s.State, s.HostID, s.Lifecycle.Pending, s.CreatedAt, s.ExpiresAt = strconv.Itoa(n), state, "host", marks, tx.Now, tx.Now
				if err := cmp.Or(sandboxdb.RecoverSandbox(ctx, tx, s), comparePhase(ctx, t, tx, s)); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func comparePhase(ctx context.Context, t *testing.T, tx *store.Tx, s sandbox.Sandbox) error {
	listed := func(list []sandbox.Sandbox, err error) bool {
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(list, func(o sandbox.Sandbox) bool { return o.ID == s.ID })
	}
	used, err := sandboxdb.QuotaUsageOf(ctx, tx, s.Tenant)
	charge, running := s.Phase().Rule().Charge, sandboxdb.Filter{States: []sandbox.State{sandbox.Running}, IdleAsRunning: true}
	for what, pair := range map[string][2]bool{
		"counts its disk":   {used.DiskBytes > 0, charge != sandbox.ChargeNothing},
		"counts its memory": {used.MemBytes > 0, charge == sandbox.ChargeAll},
		"expires":           {listed(sandboxdb.ListExpired(ctx, tx, sandboxdb.ExpiryFilter{StaleBefore: tx.Now, Limit: 1000})), s.Expires() && !s.State.InTransition()},
		"moves":             {listed(sandboxdb.ListMoving(ctx, tx)), s.Moving()},
		"seems to run":      {listed(sandboxdb.ListSandboxes(ctx, tx, running)), s.Idle() || s.State == sandbox.Running},
	} {
		if pair[0] != pair[1] {
			t.Errorf("phase %s in state %s %s: %t in SQL, want %t", s.Phase(), s.State, what, pair[0], pair[1])
		}
	}
	return err
}
