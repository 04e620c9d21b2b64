package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveRollback(r *http.Request, req client.RollbackRequest) (resp client.SandboxResponse, err error) {
	if err := cmp.Or(spec.CheckSandboxID(req.SandboxID), spec.CheckSnapshotRef(req.SnapshotID)); err != nil {
		return resp, err
	}
	id := sandbox.ID(req.SandboxID)
	to, err := svc.rollbackTarget(r.Context(), id, req.SnapshotID)
	if err != nil {
		return resp, err
	}
	s, err := svc.rollback(r.Context(), id, to)
	return svc.sandboxResponse(r, req.RequestID, s, err)
}

// rollbackTarget returns the ID that ref, a snapshot's ID or name, stands for in a rollback. A name means one of the sandbox's own
// snapshots, or else the one that it was created from, so that many sandboxes can each have a snapshot called "before".
func (svc *Service) rollbackTarget(ctx context.Context, id sandbox.ID, ref string) (sandbox.SnapshotID, error) {
	if sandbox.IsSnapshotID(ref) {
		return sandbox.SnapshotID(ref), nil
	}
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.SnapshotID, error) {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return "", err
		}
		named, err := masterdb.NamedSnapshots(ctx, tx, ref, id)
		if err != nil {
			return "", err
		}
		if len(named) > 0 {
			return masterdb.OnlySnapshot(ctx, ref, named)
		}
		origin, err := sandboxdb.GetSnapshot(ctx, tx, s.Options.Origin)
		if err := ignore.Error(err, fault.SnapshotNotFound); err != nil {
			return "", err
		}
		if origin.Name == ref && origin.ExpiresAt.IsZero() && origin.Tenant == auth.PrincipalOf(ctx).Tenant {
			return origin.ID, nil
		}
		// The rollback will refuse another sandbox's snapshot, with an error that says whose it is.
		to, err := masterdb.SnapshotID(ctx, tx, ref)
		if errors.Is(err, fault.SnapshotAmbiguous) {
			err = fault.New(fault.SnapshotNotFound, "sandbox %s has no snapshot with the name %q; only other sandboxes have", id, ref)
		}
		return to, err
	})
}

// rollback restores a running sandbox to one of its snapshots, or to the snapshot that it was
// created from.
func (svc *Service) rollback(parent context.Context, id sandbox.ID, to sandbox.SnapshotID) (s sandbox.Sandbox, err error) {
	_, release, err := svc.KeepAwake(parent, id, sandbox.ForChange, func(tx *store.Tx, s sandbox.Sandbox) error {
		return checkRollback(parent, tx, s, to)
	})
	if err != nil {
		return s, err
	}
	defer release()
	if err := svc.provideSnapshot(parent, id, to); err != nil {
		return s, err
	}
	if s, err = svc.attemptRollback(parent, id, to); s.State != sandbox.Running || !errors.Is(err, fault.MemoryImageDamaged) {
		return s, err
	}
	if err := svc.Integrity.RepairLocal(parent, sandbox.Snapshot{ID: to, Tenant: s.Tenant}.Object(), s.HostID, err); err != nil {
		return s, errNotRolledBack(s, err)
	}
	return svc.attemptRollback(parent, id, to)
}

// errNotRolledBack is the error of a rollback that the host has refused.
func errNotRolledBack(s sandbox.Sandbox, cause error) error {
	return &fault.Error{
		Code: fault.RollbackFailed, Message: "sandbox " + string(s.ID) + " is still running unchanged",
		Cause: cause, Remedy: fault.Describe(cause).Remedy,
	}
}

func (svc *Service) attemptRollback(parent context.Context, id sandbox.ID, to sandbox.SnapshotID) (s sandbox.Sandbox, err error) {
	ctx, cancel := context.WithTimeout(parent, svc.TransitionTimeout)
	defer cancel()
	for {
		if s, err = svc.awaitStable(ctx, id); err != nil {
			return s, err
		}
		if s.State != sandbox.Running {
			return s, StateError(s)
		}
		var raced bool
		s, raced, err = svc.requestTransition(ctx, id, sandbox.OnRollbackRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
			if err := checkRollback(ctx, tx, *s, to); err != nil {
				return err
			}
			if err := grants.CheckRestart(ctx, tx, *s, false); err != nil {
				return err
			}
			s.Lifecycle.Pending = sandbox.Transition{Snapshot: to}
			return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxRollback, string(id), "snapshot", string(to))
		})
		if err == nil && !raced {
			s, err = svc.awaitTransition(ctx, s, sandbox.Running)
			if err == nil && s.Lifecycle.Snapshot != to && s.Reason != "" {
				err = fault.New(fault.RollbackFailed, "sandbox %s is still running unchanged: %s", id, s.Reason)
			}
		}
		if err != nil || !raced {
			return s, err
		}
	}
}

func checkRollback(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, to sandbox.SnapshotID) error {
	n, err := masterdb.ReadySnapshot(ctx, tx, to)
	if err == nil && !mayRollBack(s, n) {
		err = fault.New(fault.InvalidInput,
			"snapshot %s belongs to sandbox %s: a sandbox can roll back only to its "+
				"own snapshots or to the one that it was created from", to, n.SandboxID)
	}
	return err
}

func mayRollBack(s sandbox.Sandbox, n sandbox.Snapshot) bool {
	return n.SandboxID == s.ID || s.Lifecycle.Snapshot == n.ID || s.Options.Origin == n.ID
}

// provideSnapshot brings the snapshot of a valid rollback to the sandbox's host.
func (svc *Service) provideSnapshot(ctx context.Context, id sandbox.ID, to sandbox.SnapshotID) error {
	s, err := svc.DB.Sandbox(ctx, id)
	if err != nil || !s.State.Runs() && s.State != sandbox.Resuming {
		return err
	}
	n, err := svc.DB.Snapshot(ctx, to)
	if err != nil || !mayRollBack(s, n) {
		return ignore.Error(err, fault.SnapshotNotFound)
	}
	return svc.Moves.ProvideSnapshot(ctx, n.Object(), s.HostID)
}
