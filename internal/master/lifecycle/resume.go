package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// minWakeSeconds is the shortest timeout of an E2B sandbox that traffic has resumed, since
// further traffic does not postpone it.
const minWakeSeconds = 300

func (svc *Service) serveResume(r *http.Request, req client.ResumeRequest) (resp client.SandboxResponse, err error) {
	id, err := parseSandboxID(req.SandboxID, req.LegacySandboxID)
	if err := cmp.Or(err, spec.CheckTimeout(req.Timeout)); err != nil {
		return resp, err
	}
	if req.Reason != "" && req.Reason != roleapi.ReasonTraffic {
		return resp, fault.New(fault.InvalidInput, "reason %.64q: must be %s or empty", req.Reason, roleapi.ReasonTraffic)
	}
	req.SandboxID = string(id)
	s, warnings, err := svc.Resume(r.Context(), req)
	return svc.sandboxResponse(r, req.RequestID, s, err, warnings...)
}

// Resume returns a sandbox when it is usable, with warnings for its user. It wakes an idle sandbox and then
// treats it as one that was running, unless the request is one to recover saved state.
func (svc *Service) Resume(ctx context.Context, req client.ResumeRequest) (sandbox.Sandbox, []string, error) {
	r := resumer{svc: svc, id: sandbox.ID(req.SandboxID), timeout: req.Timeout}
	r.call = sandbox.Call{
		Purpose: sandbox.ForResume, FilesOnly: req.FilesOnly, AllowOutdated: req.AllowOutdated, KeepAwake: !req.AllowOutdated,
	}
	if req.Reason == roleapi.ReasonTraffic {
		r.call = sandbox.Call{Purpose: sandbox.ForTraffic, FilesOnly: req.FilesOnly}
	}
	err := r.run(ctx)
	defer r.release()
	if err != nil || r.Resumed {
		return r.row, r.warnings, err
	}
	if req.AllowOutdated {
		err = svc.checkHostResponds(ctx, r.row)
	}
	if err == nil && req.Timeout != nil {
		r.row, err = svc.extendTimeout(ctx, r.id, *req.Timeout)
	}
	return r.row, []string{alreadyDone + "the sandbox is running"}, err
}

var errSituationChanged = errors.New("the sandbox has changed since the step was chosen")

// start resumes the sandbox on the host that has its saved state.
func (r *resumer) start(ctx context.Context) error {
	s, raced, err := r.svc.requestTransition(quota.Expect(ctx, r.row.Tenant), r.id,
		sandbox.OnResumeRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
			return r.prepare(ctx, tx, s)
		})
	switch {
	case errors.Is(err, fault.QuotaExceeded):
		r.meet(sandbox.QuotaIsFull, err)
		return nil
	case raced, errors.Is(err, errSituationChanged):
		r.see(s)
		return nil
	case err != nil:
		return err
	}
	if loss := r.row.Loss(); loss == sandbox.LossCrash || loss == sandbox.LossSalvaged {
		r.warnings = []string{r.row.Reason}
	}
	r.room.Stored()
	r.reserved = false // From here on, the transition confirms or releases the reservation.
	r.see(s)
	return r.finish(ctx)
}

// prepare admits and records a resume, in the transaction that begins it.
func (r *resumer) prepare(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox) (err error) {
	switch {
	case !sameSituation(*s, r.row):
		return errSituationChanged
	case s.Detached():
		return StateError(*s)
	}
	if err := r.admit(ctx, tx, *s); err != nil {
		return err
	}
	cause := r.call.Cause(*s)
	s.BeginResume(cause, r.call.FilesOnly)
	if cause == sandbox.CauseIdle {
		return nil // A wake-up from an idle pause is not audited, and leaves the timeout alone.
	}
	timeout := r.timeout
	if cause == sandbox.CauseTraffic && timeout == nil && s.Lifecycle.Timeout > 0 &&
		s.Lifecycle.Timeout < minWakeSeconds*time.Second && s.Options.HasDeadline() {
		timeout = new(int64(minWakeSeconds))
	}
	if timeout != nil {
		s.Lifecycle.Timeout = spec.Timeout(*timeout)
		if *s, err = sandboxdb.SetTimeout(ctx, tx, *s); err != nil {
			return err
		}
	}
	detail := []string{"by", string(cause)}
	if r.call.FilesOnly {
		detail = append(detail, "files_only", "true")
	}
	return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxResume, string(s.ID), detail...)
}

// finish sends the pending resume to the host, and notes its result.
func (r *resumer) finish(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.svc.TransitionTimeout)
	defer cancel()
	wasIdle := r.row.Idle()
	s, err := r.svc.awaitTransition(ctx, r.row, sandbox.Running)
	r.see(s)
	if s.State == sandbox.Resuming && errors.Is(err, fault.HostBusy) {
		r.meet(sandbox.HostIsBusy, err)
		return nil
	}
	r.releaseRoom()
	switch {
	case err == nil:
		r.meet(sandbox.NoObstacle, nil)
		r.Resumed = !wasIdle
		if s.Loss() == sandbox.LossSalvaged {
			r.warnings = append(r.warnings, s.Reason)
		}
	case errors.Is(err, fault.InsufficientCapacity):
		r.meet(sandbox.HostIsFull, capacityError(s, err))
	case s.State != sandbox.Paused:
		return err
	case errors.Is(err, fault.ResumeFailed), s.Loss() == sandbox.LossDamage:
		r.meet(sandbox.RestoreFailed, err)
	case errors.Is(err, fault.DiskFull):
		// Other programs have filled the disk, so waiting in the queue would not help. Another host may.
		r.meet(sandbox.RestoreFailed, err)
	case errors.Is(err, fault.SandboxNotReady) && r.call.Wakes(s):
		// Either the host is still releasing the paused sandbox, or the outbox has met the full host before this call
		// did.
		r.meet(sandbox.HostIsFull, err)
	default:
		return err
	}
	return nil
}

// maxSalvageWait bounds the wait for a host that is saving the files of a crashed sandbox.
const maxSalvageWait = time.Minute

// noticeStop asks the host whether a running sandbox has crashed or has been paused there. If so, it records that
// without waiting for the reconciler, and returns true.
func (svc *Service) noticeStop(ctx context.Context, s sandbox.Sandbox) (bool, error) {
	for began, delays := time.Now(), backoff.New(10*time.Millisecond, 500*time.Millisecond); ; {
		asking, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := hostconn.CallByID(asking, svc.Hosts, s.HostID,
			hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
		cancel()
		reported := resp.GetSandbox()
		byHost := func(state hostpb.SandboxState) bool {
			return reported.GetState() == state && reported.GetGeneration() == int64(s.Lifecycle.Generation)
		}
		if !byHost(hostpb.SandboxState_SANDBOX_STATE_PAUSING) {
			stopped := byHost(hostpb.SandboxState_SANDBOX_STATE_PAUSED) || sandbox.HostNote(reported.GetReason()).Loss() == sandbox.LossCrash
			return err == nil && stopped && svc.ReconcileSandbox(ctx, s, reported, time.Now()) == nil, nil
		}
		if time.Since(began) > maxSalvageWait || delays.Wait(ctx) != nil {
			return false, fault.New(fault.SandboxNotReady, "sandbox %s has stopped, and its host is still saving it: %s", s.ID, reported.GetReason())
		}
	}
}

// checkHostResponds returns an error unless the host of a running sandbox responds. Without it, a request for the
// outdated copy would succeed and do nothing while a lost host is still registered.
func (svc *Service) checkHostResponds(ctx context.Context, s sandbox.Sandbox) error {
	var silent bool
	f, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Record, error) {
		f, err := sandboxdb.GetHost(ctx, tx, s.HostID)
		silent = host.HealthOf(f, tx.Now, svc.HostStaleAfter) == host.Unknown
		return f, err
	})
	if err != nil {
		return err
	}
	if !silent {
		_, err = hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
		if !errors.Is(err, fault.HostUnreachable) {
			return err
		}
	}
	return &fault.Error{
		Code: fault.HostUnreachable, Message: "sandbox " + string(s.ID) + " may still be running on host " + string(f.ID),
		Remedy: "bring the host back; if it is lost for good, run `paddock host remove --force " +
			string(f.ID) + "` as an operator, and resume again",
	}
}

// checkAccess checks the caller's grants. Traffic has no caller, and gets those of the sandbox's tenant.
func (r *resumer) checkAccess(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	return cmp.Or(CheckNotBuilding(ctx, s), grants.CheckRestart(ctx, tx, s, r.call.Purpose == sandbox.ForTraffic))
}

// admit checks access to a paused sandbox, and counts its CPU and memory against the quota of its tenant.
func (r *resumer) admit(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	if s.Phase().Rule().Charge == sandbox.ChargeAll {
		return nil // It was admitted before a drain paused it.
	}
	if err := r.checkAccess(ctx, tx, s); err != nil {
		return err
	}
	account, err := quota.OpenCurrent(ctx, tx, s.Tenant)
	if err != nil {
		return err
	}
	return account.Take(quota.ForResume(s.Resources))
}

// capacityError reports a full host as no_capacity, as a create does.
func capacityError(s sandbox.Sandbox, err error) error {
	remedy := cmp.Or(fault.OwnRemedy(err), "delete or pause other sandboxes on that host, or try again later")
	return &fault.Error{
		Code: fault.NoCapacity, Message: "sandbox " + string(s.ID) + " is paused on host " + string(s.HostID) +
			", which has insufficient capacity", Cause: err, Remedy: remedy + "; the sandbox stays paused",
	}
}
