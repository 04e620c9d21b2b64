package lifecycle

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// remove carries out a recorded removal, which may be old. Repeating the removal of a terminated sandbox is safe. But a
// sandbox that was lost can turn up again, and a sandbox can move to a host on which its create once failed. In those
// two cases it first asks the host, and leaves a live sandbox alone.
func (svc *Service) remove(ctx context.Context, r Removal) error {
	cause := cmp.Or(r.Cause, sandbox.ReadEnding(r.Reason))
	if lost := cause == sandbox.CauseLost; lost || !r.Last && cause != sandbox.CauseRequest {
		there, err := svc.findOnHost(ctx, r.SandboxID, r.HostID)
		if err != nil || lost && there.GetState() != hostpb.SandboxState_SANDBOX_STATE_EXITED || !lost && there.GetGeneration() > 1 {
			return err
		}
	}
	return svc.RemoveFromHost(ctx, r.SandboxID, r.HostID, r.Reason)
}

// findOnHost returns what a host reports of a sandbox, or nil if the host lacks the sandbox or is deregistered.
func (svc *Service) findOnHost(ctx context.Context, id sandbox.ID, on host.ID) (*hostpb.Sandbox, error) {
	resp, err := hostconn.CallByID(ctx, svc.Hosts, on, hostpb.HostServiceClient.GetSandbox,
		&hostpb.GetSandboxRequest{SandboxId: string(id)})
	return resp.GetSandbox(), ignore.Error(ignore.Error(err, fault.SandboxNotFound), fault.HostUnknown)
}

// cancelRestoredRollback fails a rollback whose row may come from a backup, unless its host has begun it. The user may
// have seen that rollback fail, and may have worked on since. An error means that it is too early to tell.
func (svc *Service) cancelRestoredRollback(ctx context.Context, s sandbox.Sandbox) (canceled bool, _ error) {
	var recent bool // The request of a recent rollback may still reach the host.
	verdict, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (deletion.Verdict, error) {
		recent = s.ChangedAt.After(svc.Deletion.HeardSince(tx.Now))
		return svc.Deletion.Check(ctx, tx, s.HostID)
	})
	if err != nil || verdict.Trusts(s.ChangedAt) {
		return false, err
	}
	there, err := svc.findOnHost(ctx, s.ID, s.HostID)
	if err != nil || there == nil || there.GetGeneration() >= int64(s.Lifecycle.Generation) {
		return false, err // A host that has begun the rollback does not repeat it, so a retry is safe.
	}
	if !verdict.Reported || recent {
		return false, fault.New(fault.SandboxNotReady, "the rollback of sandbox %s waits for host %s to confirm the database",
			s.ID, s.HostID)
	}
	_, err = svc.finishTransition(ctx, s, there,
		fault.New(fault.RollbackFailed, "the database was restored from before the rollback finished"))
	return true, err
}
