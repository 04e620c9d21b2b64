package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// The conditions on a sandbox's phase, in SQL. storetest compares them with sandbox.Sandbox.Phase.
const (
	inPause = `state IN ('pausing', 'paused', 'resuming')`
	hasMove = `INSTR(wish, '"move":{') > 0`
	// HasIdleMark is Sandbox.Idle for a row that is known to be paused.
	HasIdleMark = `(INSTR(wish, '"idle":true') > 0)`

	// HasEvictedMark is Sandbox.Evicted for a row that is known to be paused on no host.
	HasEvictedMark = `(INSTR(wish, '"evicted":true') > 0)`

	isIdle = `(` + inPause + ` AND ` + HasIdleMark + `)`
	// hasCrashed is sandbox.PhaseCrashed for a row that is known to be paused.
	hasCrashed = `(INSTR(wish, '"loss":"crash"') > 0 AND NOT (` + hasMove + `))`
	// chargesOnlySpace matches the phases with sandbox.ChargeSpace.
	chargesOnlySpace = `(state = 'paused' AND (` + HasIdleMark + ` OR NOT (` + hasMove + `)))`
)

// ListMoving returns the sandboxes that a drain is moving.
func ListMoving(ctx context.Context, tx *store.Tx) ([]sandbox.Sandbox, error) {
	var w store.Where
	w.And(inPause + ` AND ` + hasMove)
	w.And("entry > ? AND entry < ?", movingDigest, afterEntries(movingDigest))
	return store.Collect(ctx, tx, scanSandbox, `SELECT `+sandboxColumns+` FROM `+byLabel(tx)+w.SQL(), w.Args...)
}

// recordMarks updates what is derived from the marks of s. It must follow each write of them.
func recordMarks(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	was := s
	s.Stored = storedOf(s)
	return s, recordChange(ctx, tx, was, s)
}

// SetMarks writes a sandbox's marks. It returns fault.VersionConflict if s is stale.
func SetMarks(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	pending, err := marshalPending(s)
	if err != nil {
		return s, err
	}
	if s, err = updateSandbox(ctx, tx, s, `wish = ?`, pending); err != nil {
		return s, err
	}
	return recordMarks(ctx, tx, s)
}

// StayPaused stores sandbox.Sandbox.StayPaused. It returns fault.VersionConflict if s is stale.
func StayPaused(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, cause sandbox.Cause) (sandbox.Sandbox, error) {
	e := sandboxEvent(s, "updated", "", "it stays paused")
	if s.Idle() {
		e = sandboxEvent(s, "updated", "paused", "its idle pause became an ordinary one")
	}
	if s.Idle() && cause != sandbox.CauseIdle { // To its users it was running, so this is the event of its pause.
		e.Reason = string(cause)
	}
	e.Detail["cause"] = string(cause)
	s.StayPaused(cause, tx.Now)
	pending, err := marshalPending(s)
	if err != nil {
		return s, err
	}
	s, err = updateWithEvent(ctx, tx, s, e, `wish = ?, reason = ?, expires_us = ?`,
		pending, []byte(fault.Clip(s.Reason, maxReason)), micros(s.ExpiresAt))
	if err != nil {
		return s, err
	}
	return recordMarks(ctx, tx, s)
}

// ListDetached returns the paused sandboxes that are on no host, ordered by ID.
func ListDetached(ctx context.Context, tx *store.Tx) ([]sandbox.Sandbox, error) {
	return store.Collect(ctx, tx, scanSandbox,
		`SELECT `+sandboxColumns+` FROM sandbox`+tx.ByIndex("sandbox_host_state")+` WHERE host_id = ?
			AND state = 'paused' ORDER BY id`, []byte{})
}
