package lifecycle

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ReconcileSandbox corrects a row from its host's report, which is nil if the host does not have
// the sandbox.
func (svc *Service) ReconcileSandbox(ctx context.Context, row sandbox.Sandbox, reported *hostpb.Sandbox, now time.Time) error {
	svc.followIncidents(ctx, row, reported)
	if reported != nil && slices.Contains(stable, row.State) && reported.GetGeneration() < int64(row.Lifecycle.Generation) {
		c, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(ctx, tx, row.ID) })
		if err != nil {
			return err
		}
		if c.Damage == "" && reported.GetGeneration() < int64(c.HostGeneration) {
			reported = nil // The host was restored from a backup that is older than the copy, so its state counts as missing.
		}
	}
	var reason string
	switch {
	case row.State == sandbox.Terminating && now.Sub(row.ChangedAt) > svc.MaxCreateDuration():
		// The outbox may have given up on the removal.
		if reported != nil {
			if err := svc.remove(ctx, removalOf(row)); err != nil {
				return err
			}
		}
		return svc.markTerminated(ctx, row.ID)
	case !slices.Contains(stable, row.State):
		return nil // A transition is in progress.
	case reported == nil:
		reason = reasonMissing
	case reported.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED:
		reason = reported.GetReason()
	case reported.GetGeneration() > int64(row.Lifecycle.Generation):
		return svc.adoptGeneration(ctx, row, reported)
	case row.State == sandbox.Running && reported.GetState() == hostpb.SandboxState_SANDBOX_STATE_PAUSED,
		row.State == sandbox.Paused && reported.GetState() == hostpb.SandboxState_SANDBOX_STATE_RUNNING:
		return svc.reconcileState(ctx, row, reported)
	case reported.GetNetworkRevision() != 0 && reported.GetNetworkRevision() < row.Lifecycle.Revision:
		return svc.resendNetwork(ctx, row)
	case reported.GetNetworkRevision() > row.Lifecycle.Revision:
		return svc.adoptRevision(ctx, row, reported.GetNetworkRevision())
	case row.State == sandbox.Running && sizeOnHost(row, reported) != row.Resources:
		return svc.resendSize(ctx, row)
	default:
		return nil
	}
	var next sandbox.Sandbox
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, row.ID)
		if err != nil || s.HostID != row.HostID || s.Lifecycle.Generation != row.Lifecycle.Generation {
			return err // If the row has changed, the report may be about data that a move left behind.
		}
		next, err = svc.endOrRelease(ctx, tx, s, reported, reason)
		return err
	})
	message := "sandbox terminated unexpectedly"
	if next.ID != "" {
		if next.State == sandbox.Paused {
			message = "a host lost a sandbox; its durable copy remains"
		}
		svc.Log.WarnContext(ctx, message, slog.String("sandbox_id", string(row.ID)),
			slog.String("host_id", string(row.HostID)), slog.String("reason", reason))
	}
	if err == nil {
		svc.Outbox.Notify(outbox.TopicRoute, outbox.TopicSandboxDelete)
	}
	return err
}

// adoptGeneration raises the generation of a row that was restored from a backup. Usually the host is
// ahead only because a transition started after the row was read.
func (svc *Service) adoptGeneration(ctx context.Context, row sandbox.Sandbox, reported *hostpb.Sandbox) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, row.ID)
		if err != nil || s.Version != row.Version {
			return err
		}
		s.Lifecycle.Generation = sandbox.Generation(reported.GetGeneration())
		s.IP = reported.GetIp()
		if err := sandboxdb.SetGeneration(ctx, tx, s); err != nil {
			return err
		}
		return svc.Routing.Enqueue(ctx, tx, s.ID)
	})
}

// adoptRevision repairs a row that was restored from before a change of its network or tokens, whose
// host would ignore further updates. The lost change may have restricted access, so this fails closed.
func (svc *Service) adoptRevision(ctx context.Context, row sandbox.Sandbox, revision int64) error {
	onHost, err := hostconn.CallByID(ctx, svc.Hosts, row.HostID,
		hostpb.HostServiceClient.GetRecord, &hostpb.GetRecordRequest{Id: string(row.ID)})
	if err != nil {
		return err
	}
	defer svc.Outbox.Notify(outbox.TopicNetwork, outbox.TopicRoute)
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, row.ID)
		if err != nil || s.Version != row.Version {
			return err // If the version has changed, an update began after the row was read.
		}
		svc.Log.WarnContext(ctx, "the database lacks a sandbox's latest network change; denying its egress until a policy is set",
			slog.String("sandbox_id", string(s.ID)))
		s.Lifecycle.Revision = revision
		s.Lifecycle.AccessToken = onHost.GetAccessToken()
		if s.Lifecycle.TrafficToken != "" {
			s.Lifecycle.TrafficToken = id.Secret("", 32)
		}
		if err := svc.changeNetwork(&s,
			client.SandboxUpdateRequest{
				Network: &client.NetworkConfig{AllowInternetAccess: new(false)},
				Ports:   new(onHost.GetExposedPorts()),
			}); err != nil {
			return err
		}
		return svc.saveUpdate(ctx, tx, &s, true, 0)
	})
}

// reconcileState handles a host that reports another state for the same generation. The row follows
// the host, so that neither a running sandbox nor saved state is lost.
func (svc *Service) reconcileState(ctx context.Context, row sandbox.Sandbox, reported *hostpb.Sandbox) error {
	on := sandbox.OnPauseRequested
	if row.State == sandbox.Paused {
		on = sandbox.OnResumeRequested
	}
	svc.Log.WarnContext(ctx, "the host reports a different sandbox state than the database", slog.String("sandbox_id", string(row.ID)),
		slog.String("state", string(row.State)), slog.String("there", reported.GetState().String()))
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.LockSandbox(ctx, tx, row.ID)
		if err != nil || s.State != row.State || s.HostID != row.HostID || s.Lifecycle.Generation != row.Lifecycle.Generation {
			return err
		}
		// The host says that its pause is an idle one, so either the host or the row comes from a backup.
		if on == sandbox.OnPauseRequested && sandbox.HostNote(reported.GetReason()).IsIdle() {
			s.BeginPause(sandbox.CauseIdle, false, tx.Now)
		}
		s.FollowHost()
		_, err = svc.beginTransition(ctx, tx, s, on, 0)
		return err
	})
	svc.Outbox.Notify(outbox.TopicTransition)
	return err
}
