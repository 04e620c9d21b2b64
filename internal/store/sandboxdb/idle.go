package sandboxdb

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// LockExpiry returns a sandbox's expiry, and blocks ExtendExpiry until tx ends. A transition that keeps
// the expiry would otherwise overwrite an extension.
func LockExpiry(ctx context.Context, tx *store.Tx, id sandbox.ID) (time.Time, error) {
	var us int64
	if _, err := tx.Row(ctx, `SELECT expires_us FROM sandbox WHERE id = ?`+tx.ForUpdate(), []any{string(id)}, &us); err != nil || us == 0 {
		return time.Time{}, err
	}
	return time.UnixMicro(us), nil
}

// mergeInterval moves the previous interval of an idle sandbox up to the one that ends now, and joins them,
// if both are in the same hour. The sum of each hour stays exact, without a row for each wake-up.
func mergeInterval(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (merged bool, _ error) {
	previous := s.Lifecycle.Pending.UsageUS
	if !s.Idle() || previous == 0 {
		return false, nil
	}
	n, err := tx.Exec(ctx, `UPDATE usage_interval SET started_us = started_us + ?, ended_us = ?
		WHERE ended_us = ? AND sandbox_id = ? AND started_us >= ? AND milli_cpu = ? AND mem_bytes = ?`,
		s.RunningSince.UnixMicro()-previous, tx.Now.UnixMicro(), previous, string(s.ID), tx.Now.Truncate(time.Hour).UnixMicro(), s.Resources.MilliCPU, s.Resources.MemBytes)
	return n > 0, err
}

func (f Filter) requireStates(w *store.Where) {
	if f.IdleAsRunning && len(f.States) > 0 {
		w.AndIn("CASE WHEN "+isIdle+" THEN 'running' ELSE state END", store.Strings(f.States))
		return
	}
	w.AndIn("state", store.Strings(f.States))
	if f.idle != nil {
		w.And(isIdle+" = ?", *f.idle)
	}
}

// split returns filters of one stored state each, which together match the given states. No index tells
// idle sandboxes from paused ones, so a filter tests for that only if it must leave one kind out.
func (f Filter) split(states []sandbox.State) (parts []Filter) {
	for _, state := range sandbox.Machine.States() {
		wantOrdinary := slices.Contains(states, state)
		wantIdle := wantOrdinary
		if f.IdleAsRunning && (state == sandbox.Pausing || state == sandbox.Paused || state == sandbox.Resuming) {
			wantIdle = slices.Contains(states, sandbox.Running)
		}
		one := f
		one.States, one.IdleAsRunning = []sandbox.State{state}, false
		if wantIdle != wantOrdinary {
			one.idle = &wantIdle
		}
		if wantIdle || wantOrdinary {
			parts = append(parts, one)
		}
	}
	return parts
}
