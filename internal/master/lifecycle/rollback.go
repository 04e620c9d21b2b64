package lifecycle

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

func (svc *Service) serveRollback(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.RollbackRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = spec.CheckSandboxID(req.SandboxID)
	}
	if err == nil {
		err = spec.CheckSnapshotID(req.SnapshotID)
	}
	var s sandbox.Sandbox
	if err == nil {
		s, err = svc.rollback(r.Context(), sandbox.ID(req.SandboxID), sandbox.SnapshotID(req.SnapshotID))
	}
	answerSandbox(w, r, req.RequestID, s, err, httpapi.UnknownFieldWarnings(unknown)...)
}

// rollback gives a sandbox that runs the state of a snapshot of its own, or of
// the one that it began with.
func (svc *Service) rollback(whole context.Context, id sandbox.ID, to sandbox.SnapshotID) (s sandbox.Sandbox, err error) {
	ctx, cancel := context.WithTimeout(whole, svc.TransitionTimeout)
	defer cancel()
	for {
		if s, err = svc.atRest(ctx, id); err != nil {
			return s, err
		}
		if s.State != sandbox.Running {
			return s, StateError(s)
		}
		var moved bool
		s, moved, err = svc.ask(ctx, id, sandbox.OnRollbackAsked, func(tx *store.Tx, s *sandbox.Sandbox) error {
			n, err := masterdb.ReadySnapshot(ctx, tx, to)
			if err != nil {
				return err
			}
			if n.SandboxID != id && s.Life.Snapshot != to || n.HostID != s.HostID {
				return fault.New(fault.InvalidInput, "snapshot %s is of sandbox %s: a sandbox goes back to its own snapshots, or to the one that it began with", to, n.SandboxID)
			}
			s.Life.Wish = sandbox.Wish{Snapshot: to}
			return audit.Record(ctx, tx, audit.ActionSandboxRollback, string(id), "snapshot", string(to))
		})
		if err == nil && !moved {
			s, err = svc.fulfil(ctx, s, sandbox.Running)
			if err == nil && s.Life.Snapshot != to && s.Reason != "" {
				err = fault.New(fault.CannotRollBack, "sandbox %s runs as before: %s", id, s.Reason)
			}
		}
		if err != nil || !moved {
			return s, err
		}
	}
}
