package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/durable"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// locate finds out where a paused sandbox can resume.
func (r *resumer) locate(ctx context.Context) error {
	stranded, isDurable, err := r.svc.Durable.Stranded(ctx, r.row)
	if errors.Is(err, fault.SandboxNotFound) {
		return cmp.Or(r.svc.ReconcileSandbox(ctx, r.row, nil, r.row.ChangedAt), r.read(ctx))
	}
	r.Location = sandbox.Location{Known: true, Stranded: stranded, Durable: isDurable}
	return err
}

// move installs the sandbox's durable copy on another host, unless its resume would be rejected.
func (r *resumer) move(ctx context.Context) error {
	r.releaseRoom() // the move makes its own reservation
	s, before := r.row, r.failure
	if before == nil && !s.Detached() {
		before = fault.New(fault.HostUnreachable, "sandbox %s is paused on host %s", s.ID, s.HostID)
	}
	err := r.svc.DB.Update(ctx, func(tx *store.Tx) error { return r.admit(ctx, tx, s) })
	if err == nil {
		r.Moves++
		_, err = r.svc.Durable.Relocate(ctx, s.Object(), s.HostID, durable.Options{Run: true, FilesOnly: r.call.FilesOnly, AllowOutdated: r.call.AllowOutdated})
		r.reserved = err == nil
	}
	switch {
	case err == nil, errors.Is(err, fault.VersionConflict), errors.Is(err, fault.SandboxNotReady): // the row has the answer
		r.meet(sandbox.NoObstacle, nil)
	case errors.Is(err, fault.QuotaExceeded):
		r.meet(sandbox.QuotaIsFull, err)
	case !placement.IsNoFit(err):
		return err
	default:
		obstacle := sandbox.RestoreFailed
		if errors.Is(err, fault.NoCapacity) {
			obstacle = sandbox.HostIsFull
		}
		if r.NoTarget = true; before != nil {
			err = fmt.Errorf("%w; no other host can take it: %w", before, err)
		}
		r.meet(cmp.Or(r.Obstacle, obstacle), err)
	}
	return r.read(ctx)
}

// ensureHost installs a paused sandbox that is on no host. The caller reports a missing sandbox.
func (svc *Service) ensureHost(ctx context.Context, id sandbox.ID) error {
	s, err := svc.DB.Sandbox(ctx, id)
	if err == nil && s.Detached() {
		_, err = svc.Durable.Relocate(ctx, s.Object(), "", durable.Options{})
	}
	return ignore.Error(err, fault.SandboxNotFound)
}

// endOrRelease handles a sandbox that is missing from its host, or has exited there. If the host is to
// blame, a durable copy keeps it paused.
func (svc *Service) endOrRelease(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, reported *hostpb.Sandbox, reason string) (sandbox.Sandbox, error) {
	if reported == nil || sandbox.HostNote(reported.GetReason()).BlamesHost() {
		if err := durable.OutdateIfRan(ctx, tx, reported); err != nil {
			return s, err
		}
		s.Lifecycle.Generation = max(s.Lifecycle.Generation, sandbox.Generation(reported.GetGeneration()))
		c, err := svc.Durable.ReleaseSandbox(ctx, tx, s)
		if err != nil {
			return s, err
		}
		if c.Manifest != "" {
			return sandboxdb.GetSandbox(ctx, tx, s.ID)
		}
	}
	cause := sandbox.CauseLost
	if reported != nil {
		cause = sandbox.ReadEnding(reason) // a host's journal has only the text
	}
	return svc.TerminateTx(ctx, tx, s.ID, cause, reason, 0)
}
