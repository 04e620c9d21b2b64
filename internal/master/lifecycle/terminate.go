package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// reasonMissing is for a sandbox that vanished outside a transition. A host records every other
	// termination.
	reasonMissing = sandbox.ReasonLost + "; the host was stopped with cubelet.on_stop=kill, lost its data directory, or was restored from a backup without it"

	// outboxDelay gives a request time to call the host itself before the outbox takes over.
	outboxDelay = 2 * time.Second
)

// Removal is the payload of a sandbox_delete message.
type Removal struct {
	SandboxID sandbox.ID    `json:"sandbox_id"`
	HostID    host.ID       `json:"host_id"`
	Cause     sandbox.Cause `json:"cause,omitempty"` // It is empty in messages from 0.4.0 and earlier.
	Reason    string        `json:"reason"`
	// Last is set for the sandbox's current host, whose removal proves that the sandbox is gone.
	Last bool `json:"last"`
}

func removalOf(s sandbox.Sandbox) Removal {
	return Removal{SandboxID: s.ID, HostID: s.HostID, Cause: s.Cause(), Reason: s.Reason, Last: true}
}

// auditAutomatic records a deletion that no user has requested.
func auditAutomatic(ctx context.Context, tx *store.Tx, tenant, action, subject string, on host.ID, reason string) error {
	return audit.Record(audit.For(audit.AsComponent(ctx, "master"), tenant), tx, action, subject, "reason", reason, "host", string(on))
}

// EnqueueRemoval schedules the removal of a sandbox from a host, after the given
// delay.
func EnqueueRemoval(ctx context.Context, tx *store.Tx, r Removal, after time.Duration) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	m := store.Message{Topic: outbox.TopicSandboxDelete, Key: r.key(), Payload: b, Trace: outbox.TraceParent(ctx)}
	if r.Last { // markTerminated cancels this message if the caller's own call to the host succeeds.
		return tx.EnqueueFallback(ctx, m, "", after)
	}
	return tx.Enqueue(ctx, m, after)
}

func (r Removal) key() string { return string(r.SandboxID) + "@" + string(r.HostID) }

// TerminateTx starts the termination of a sandbox in any state, unless it has started already.
// After the given delay, the outbox calls the host until it confirms. A sandbox that never had a
// host is terminated at once.
func (svc *Service) TerminateTx(
	ctx context.Context, tx *store.Tx, id sandbox.ID, cause sandbox.Cause, reason string, after time.Duration,
) (sandbox.Sandbox, error) {
	s, err := sandboxdb.GetSandbox(ctx, tx, id)
	if err != nil {
		return s, err
	}
	return svc.terminate(ctx, tx, s, cause, reason, after)
}

func (svc *Service) terminate(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, cause sandbox.Cause, reason string, after time.Duration,
) (_ sandbox.Sandbox, err error) {
	if s.Ended() {
		return s, nil
	}
	s.End(cause, reason)
	ran := s.State != sandbox.Allocating && s.State != sandbox.Starting
	if s, err = sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnTerminateRequested); err != nil {
		return s, err
	}
	if ran {
		if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
			return s, err
		}
	}
	if ran && cause != sandbox.CauseRequest {
		if err := auditAutomatic(ctx, tx, s.Tenant, audit.ActionSandboxDelete, string(s.ID), s.HostID, reason); err != nil {
			return s, err
		}
	}
	if s.HostID == "" {
		return sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnGone)
	}
	return s, EnqueueRemoval(ctx, tx, removalOf(s), after)
}

// handleRemoval removes a sandbox from a host and records the confirmation.
func (svc *Service) handleRemoval(ctx context.Context, msg store.Message) error {
	var r Removal
	if err := json.Unmarshal(msg.Payload, &r); err != nil {
		return err
	}
	if r.Last {
		s, err := svc.DB.Sandbox(ctx, r.SandboxID)
		if errors.Is(err, fault.SandboxNotFound) || err == nil && s.State == sandbox.Terminated {
			return nil // The delete request has finished first.
		}
		if err != nil {
			return err
		}
	}
	if !r.Last {
		return svc.remove(ctx, r)
	}
	return svc.finish(ctx, r.SandboxID, svc.remove(ctx, r))
}

// finish records the result of removing a terminating sandbox from its host. After a failure the sandbox
// keeps its state and its volumes, because it may still run, but no longer uses its tenant's quota.
func (svc *Service) finish(ctx context.Context, id sandbox.ID, removalErr error) error {
	if removalErr == nil {
		return svc.markTerminated(ctx, id)
	}
	if ctx.Err() != nil {
		return removalErr
	}
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return sandboxdb.ReleaseQuota(ctx, tx, id) }); err != nil {
		return errors.Join(removalErr, err)
	}
	return &fault.Error{
		Code: fault.Of(removalErr), Cause: removalErr,
		Message: "the delete of sandbox " + string(id) + " was accepted and its quota is free, but its host has not confirmed it",
		Remedy: "none is needed: the master retries, and the sandbox stays TERMINATING " +
			"and holds its volumes until the host confirms or an operator removes the host",
	}
}

// RemoveFromHost removes a sandbox from a host. It returns nil if the host confirms that the
// sandbox is gone, or if an operator has deregistered the host.
func (svc *Service) RemoveFromHost(ctx context.Context, id sandbox.ID, h host.ID, reason string) error {
	f, err := svc.DB.Host(ctx, h)
	if errors.Is(err, fault.HostUnknown) {
		return nil
	}
	if err != nil {
		return err
	}
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.DeleteSandbox,
		&hostpb.DeleteSandboxRequest{SandboxId: string(id), Reason: reason, Fence: !sandbox.IsValidation(string(id))})
	svc.Fleet.ObserveUsage(h, resp.GetTruth())
	if err != nil {
		return err
	}
	return svc.keepLastIncidents(ctx, id, h, resp)
}

// markTerminated finishes a termination that the host has confirmed.
func (svc *Service) markTerminated(ctx context.Context, id sandbox.ID) error {
	err := svc.update(ctx, id, func(tx *store.Tx, s sandbox.Sandbox) error {
		if s.State != sandbox.Terminating {
			return nil
		}
		if _, err := sandboxdb.MoveSandbox(ctx, tx, s, sandbox.OnGone); err != nil {
			return err
		}
		return tx.Cancel(ctx, outbox.TopicSandboxDelete, removalOf(s).key(), "")
	})
	if errors.Is(err, fault.SandboxNotFound) {
		err = nil
	}
	if err == nil {
		svc.Fleet.Ledger.Release(id)
	}
	return err
}

// serveDelete responds when the sandbox is gone. If the host does not respond, it returns that
// error and the outbox continues the delete.
func (svc *Service) serveDelete(r *http.Request, req client.SandboxDeleteRequest) (resp client.Envelope, err error) {
	if err := spec.CheckSandboxID(req.SandboxID); err != nil {
		return resp, err
	}
	return httpapi.OK(r, req.RequestID), svc.Hosts.HintRetry(r.Context(),
		req.SandboxID, svc.deleteSandbox(r.Context(), sandbox.ID(req.SandboxID)))
}

func (svc *Service) deleteSandbox(ctx context.Context, id sandbox.ID) error {
	var s sandbox.Sandbox
	err := svc.update(ctx, id, func(tx *store.Tx, row sandbox.Sandbox) (err error) {
		if row.State == sandbox.Terminated {
			return fault.New(fault.SandboxNotFound, "sandbox %s has terminated (reason: %s)", id, row.Reason)
		}
		if s, err = svc.terminate(ctx, tx, row, sandbox.CauseRequest, sandbox.ReasonRequest, outboxDelay); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxDelete, string(id))
	})
	if err != nil {
		return err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	svc.Copies.Erase(ctx, string(id))
	if s.State == sandbox.Terminated {
		return nil
	}
	if err := svc.Failpoint("master.sandbox_delete.after_commit"); err != nil {
		return err
	}
	return svc.finish(ctx, id, svc.RemoveFromHost(ctx, id, s.HostID, sandbox.ReasonRequest))
}

// DeleteTx starts the termination of a sandbox that a user has asked to delete. The caller must then call
// ConfirmRemoval.
func (svc *Service) DeleteTx(ctx context.Context, tx *store.Tx, id sandbox.ID) error {
	s, err := sandboxdb.GetSandbox(ctx, tx, id)
	if err != nil || s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return err
	}
	if _, err := svc.TerminateTx(ctx, tx, id, sandbox.CauseRequest, sandbox.ReasonRequest, outboxDelay); err != nil {
		return err
	}
	return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxDelete, string(id))
}

// ConfirmRemoval finishes a termination that has started. It returns nil when every host that may
// have the sandbox has confirmed its removal, including hosts on which its create failed.
func (svc *Service) ConfirmRemoval(ctx context.Context, id sandbox.ID) error {
	var s sandbox.Sandbox
	var pending []store.Message
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil {
			return err
		}
		pending, err = tx.Undelivered(ctx, outbox.TopicSandboxDelete, string(id)+"@")
		return err
	})
	if err != nil {
		return err
	}
	if s.State == sandbox.Terminating {
		if err := svc.finish(ctx, id, svc.remove(ctx, removalOf(s))); err != nil {
			return err
		}
	}
	for _, msg := range pending {
		if err := svc.handleRemoval(ctx, msg); err != nil {
			return err
		}
	}
	return nil
}

// MaxCreateDuration is the time after which an unfinished create counts as abandoned.
func (svc *Service) MaxCreateDuration() time.Duration {
	return svc.CreateTimeout + svc.Timings.CreateGrace
}
