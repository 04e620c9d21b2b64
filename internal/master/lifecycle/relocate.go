package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/moves"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// locate finds out where a paused sandbox can resume.
func (r *resumer) locate(ctx context.Context) error {
	location, err := r.svc.Moves.Locate(ctx, r.row)
	if errors.Is(err, fault.SandboxNotFound) {
		return cmp.Or(r.svc.ReconcileSandbox(ctx, r.row, nil, r.row.ChangedAt), r.read(ctx))
	}
	r.Location = location
	return err
}

// move installs the sandbox's durable copy on another host, unless its resume would be rejected.
func (r *resumer) move(ctx context.Context) error {
	r.releaseRoom() // The move makes its own reservation.
	s, before := r.row, r.failure
	if before == nil && !s.Detached() {
		before = fault.New(fault.HostUnreachable, "sandbox %s is paused on host %s", s.ID, s.HostID)
	}
	opts := moveOptions(r.call)
	var err error
	if opts.Run {
		err = r.svc.DB.Update(ctx, func(tx *store.Tx) error { return r.admit(ctx, tx, s) })
	}
	if err == nil {
		r.Moves++
		_, err = r.svc.Moves.Relocate(ctx, s.Object(), s.HostID, opts)
		r.reserved = err == nil && opts.Run
	}
	switch {
	case err == nil, errors.Is(err, fault.VersionConflict), errors.Is(err, fault.SandboxNotReady):
		// Either the move has succeeded, or the sandbox has changed. Its row shows what to do next.
		r.meet(sandbox.NoObstacle, nil)
	case errors.Is(err, fault.QuotaExceeded):
		r.meet(sandbox.QuotaIsFull, err)
	case !placement.IsNoFit(err) && !room.IsLack(err):
		return explainOutage(s, err)
	default:
		if !placement.IsNoFit(err) { // The target has refused for a lack that the scheduler could not see.
			err = &fault.Error{
				Code: fault.NoCapacity, Message: "no host has room for sandbox " + string(s.ID), Cause: err, Remedy: fault.OwnRemedy(err),
			}
		}
		obstacle := sandbox.RestoreFailed
		if room.IsLack(err) {
			obstacle = sandbox.HostIsFull
		}
		r.NoTarget = true
		if before != nil {
			err = fmt.Errorf("%w; no other host can take it: %w", before, err)
		}
		r.meet(cmp.Or(r.Obstacle, obstacle), err)
	}
	return r.read(ctx)
}

func moveOptions(c sandbox.Call) moves.Options {
	return moves.Options{Run: c.Purpose != sandbox.ForState, FilesOnly: c.FilesOnly, AllowOutdated: c.AllowOutdated}
}

// explainOutage rewords a failure of the object store for an evicted sandbox. Its user only paused it, and does not
// expect it to depend on the store.
func explainOutage(s sandbox.Sandbox, err error) error {
	if !s.Evicted() || !errors.Is(err, fault.StoreUnavailable) {
		return err
	}
	return &fault.Error{
		Code:    fault.StoreUnavailable,
		Message: "sandbox " + string(s.ID) + " was evicted to the object store, and cannot be read from there now", Cause: err,
		Remedy: "try again when the store is back; the sandbox stays paused, and loses nothing",
	}
}

// WithHost calls work with a sandbox that runs, or is paused on a host. It first installs a sandbox that is on no host, and
// leaves it paused. No idle pause begins during work. If work fails because the sandbox was evicted meanwhile, it is
// called again after the sandbox's return.
func (svc *Service) WithHost(ctx context.Context, id sandbox.ID, work func(sandbox.Sandbox) error) error {
	r := resumer{svc: svc, id: id, call: sandbox.Call{Purpose: sandbox.ForState, KeepAwake: true, NeedsHost: true}, work: work}
	defer func() { r.release() }()
	return r.run(ctx)
}

// use runs the work that was given to Service.WithHost. If that fails because the sandbox was evicted, the loop goes on
// to bring the sandbox back.
func (r *resumer) use(ctx context.Context) error {
	r.meet(sandbox.NoObstacle, nil)
	err := r.work(r.row)
	if err != nil && r.read(ctx) == nil && r.row.Evicted() {
		return nil
	}
	r.Used = true
	return err
}

// endOrRelease handles a sandbox that is missing from its host, or has exited there. If the host is to
// blame, a durable copy keeps it paused.
func (svc *Service) endOrRelease(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, reported *hostpb.Sandbox, reason string,
) (sandbox.Sandbox, error) {
	if reported == nil && !s.Ended() {
		if err := sandboxdb.NoteHostLost(ctx, tx, s); err != nil {
			return s, err
		}
	}
	if reported == nil || sandbox.HostNote(reported.GetReason()).BlamesHost() {
		if err := holders.OutdateIfRan(ctx, tx, reported); err != nil {
			return s, err
		}
		s.Lifecycle.Generation = max(s.Lifecycle.Generation, sandbox.Generation(reported.GetGeneration()))
		c, err := svc.Holders.ReleaseSandbox(ctx, tx, s)
		if err != nil {
			return s, err
		}
		if c.Manifest != "" {
			return sandboxdb.GetSandbox(ctx, tx, s.ID)
		}
	}
	cause := sandbox.CauseLost
	if reported != nil {
		cause = sandbox.ReadEnding(reason) // A host's journal has only the text of the reason.
	}
	return svc.TerminateTx(ctx, tx, s.ID, cause, reason, 0)
}
