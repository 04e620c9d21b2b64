package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Envelope holds the fields common to all controller calls. The transport must already have authenticated
// the caller as a controller.
type Envelope struct {
	Controller string // lease holder ID
	Instance   string // optional; distinguishes processes with the same holder ID
	Epoch      lease.Epoch
	Submission string // if empty, the write is not recorded for replay
}

// controlNamespace holds the submissions of all controllers.
const controlNamespace = "control"

// class selects the pipeline stages that apply to a call.
type class struct{ writes, fenced, replayed, trims bool }

var (
	classLease    = class{writes: true} // checks and changes the lease itself
	classRecovery = class{}             // lets a successor find unfinished work before it holds the lease
	classRead     = class{fenced: true} // includes permits, which a replay must never revive
	classClaim    = class{writes: true, fenced: true}
	classWrite    = class{writes: true, fenced: true, replayed: true}
	classAutosave = class{writes: true, fenced: true, trims: true} // may supersede an autosave, as a verified delivery does
)

// Call is a controller call with response type A.
type Call[A any] interface {
	class() class
	run(context.Context, *txn) (A, error)
}

// ControlRequest is a type-erased call for Store.Control. Do constructs it.
type ControlRequest struct {
	Envelope
	Action string
	Call   any

	class class
	run   func(context.Context, *txn) error
	resp  any // points to the response that run sets
}

// Do runs a controller's call through Store.Control and returns its response. Every error has a fault code.
func Do[A any](ctx context.Context, s *Store, from Envelope, call Call[A]) (A, error) {
	var resp, none A
	err := s.Control(ctx, ControlRequest{
		Envelope: from, Action: actionOf(call), Call: call, class: call.class(), resp: &resp,
		run: func(ctx context.Context, t *txn) (err error) {
			resp, err = call.run(ctx, t)
			return err
		},
	})
	if err != nil {
		return none, err
	}
	return resp, nil
}

// Control runs one call in one short transaction, and accesses the object store only outside it. A
// delivered Revision is validated in a transaction that rolls back, verified against the store, and then
// validated again and committed. Grants are signed after the transaction.
func (s *Store) Control(ctx context.Context, req ControlRequest) error {
	verdict := workspace.NotVerified
	var last *txn
	var changes *workspace.ChangeCounts
	attempt := func(ctx context.Context, t *txn) error {
		t.from, t.verdict, t.changes, last = req.Envelope, verdict, changes, t
		return t.pipeline(ctx, req)
	}
	err := s.groupOrRunAlone(ctx, req, func(ctx context.Context) error { return s.transact(ctx, req.class.writes, attempt) })
	if unverified, ok := errors.AsType[*workspace.UnverifiedError](err); ok && s.Objects != nil {
		if verdict, err = s.verify(ctx, unverified.Objects); err == nil {
			if verdict == workspace.ObjectsMatch && req.class != classAutosave {
				changes = s.countChanges(ctx, unverified.Objects[0])
			}
			err = s.transact(ctx, req.class.writes, attempt)
		}
	}
	if grants, ok := req.resp.(*Grants); ok && err == nil {
		err = s.sign(ctx, grants)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", req.Action, err)
	}
	if verdict == workspace.ObjectsMatch && s.Files.Store != nil {
		s.guard().AfterWrite()
	}
	if req.class.trims || verdict == workspace.ObjectsMatch {
		s.trimAutosaves(ctx, last)
	}
	if req.class.writes {
		return fail.Point("control.committed")
	}
	return nil
}

// pipeline runs the checks in the order that the contract requires: caller, lease, replay, then the call's
// rules. A former lease holder therefore cannot get a stored response, and a replay succeeds even if
// versions have changed.
func (t *txn) pipeline(ctx context.Context, req ControlRequest) (err error) {
	if req.Controller == "" {
		return fault.New(fault.ServiceForbidden, "the request has no controller ID")
	}
	if !req.class.fenced {
		return req.run(ctx, t)
	}
	fence := req.fence()
	if t.lease, err = t.tx.CheckLease(ctx, fence); err != nil {
		return err
	}
	if !req.class.writes {
		return req.run(ctx, t)
	}
	apply := func() error {
		if err := req.run(ctx, t); err != nil {
			return err
		}
		if err := t.flush(ctx, &fence); err != nil {
			return err
		}
		return fail.Point("control.written")
	}
	switch {
	case !req.class.replayed || req.Submission == "":
		err = apply()
	case !workspace.ValidID(req.Submission):
		err = fault.New(fault.InvalidSubmission, "invalid submission ID of %d bytes", len(req.Submission))
	default:
		err = t.once(ctx, controlNamespace, req.Submission, req, req.resp, apply)
	}
	if err != nil {
		// The lease is not locked, so the error may be caused by a successor's writes.
		if _, leaseErr := t.tx.CheckLease(ctx, fence); errors.Is(leaseErr, fault.StaleController) {
			return leaseErr
		}
	}
	return err
}

const (
	// MaxPage is the maximum page size of a controller's list. It is also the default, because stock
	// controllers do not paginate.
	MaxPage = 10_000
	// MaxSkip is the maximum number of IDs that a claim may exclude.
	MaxSkip = 1000
)

// applyLimit validates p.Limit and replaces zero with defaultLimit.
func applyLimit(p Page, defaultLimit, maxLimit int) (Page, error) {
	if p.Limit < 0 || p.Limit > maxLimit {
		return p, fault.New(fault.InvalidLimit, "limit %d must be between 1 and %d", p.Limit, maxLimit)
	}
	p.Limit = cmp.Or(p.Limit, defaultLimit)
	return p, nil
}

func checkSkip(n int) error {
	if n > MaxSkip {
		return fault.New(fault.InvalidLimit, "%d IDs to skip exceed the limit of %d", n, MaxSkip)
	}
	return nil
}
