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

// resume resumes a sandbox on the host that has its saved state, and returns when it is usable. It
// first waits for a pause in progress. Traffic resumes only sandboxes with auto_resume.
func (svc *Service) resume(parent context.Context, req client.ResumeRequest) (s sandbox.Sandbox, warnings []string, err error) {
	id, timeout, traffic := sandbox.ID(req.SandboxID), req.Timeout, req.Reason == roleapi.ReasonTraffic
	ctx, cancel := context.WithTimeout(parent, svc.TransitionTimeout)
	defer cancel()
	for first := true; ; first = false {
		if s, err = svc.awaitStable(ctx, id); err != nil {
			return s, nil, err
		}
		switch s.State {
		case sandbox.Running:
			if first && svc.noticeStop(ctx, s) {
				continue
			}
			if req.AllowOutdated {
				err = svc.checkHostResponds(ctx, s)
			}
			if err == nil && timeout != nil {
				s, err = svc.extendTimeout(ctx, id, *timeout)
			}
			return s, []string{alreadyDone + "the sandbox is running"}, err
		case sandbox.Paused:
			if s.Reason == reasonCrashed || isDamage(s.Reason) {
				warnings = []string{s.Reason}
			}
		default:
			return s, nil, StateError(s)
		}
		var raced bool
		s, raced, err = svc.requestTransition(ctx, id, sandbox.OnResumeRequested, func(tx *store.Tx, s *sandbox.Sandbox) (err error) {
			if traffic && s.Idle() && !req.FilesOnly { // a wake-up is not audited, and leaves the timeout alone
				return admitResume(ctx, tx, *s, traffic)
			}
			s.Lifecycle.Pending.Idle = false
			by := ReasonRequest
			if traffic {
				if by = roleapi.ReasonTraffic; !s.Lifecycle.AutoResume {
					return fault.New(fault.SandboxNotReady, "sandbox %s is paused and does not resume on traffic, because auto_resume is off", id)
				}
			}
			if req.Reason == reasonDrain {
				if by = reasonDrain; !s.Moving() {
					return StateError(*s) // its user has paused it since
				}
			} else if err := admitResume(ctx, tx, *s, traffic); err != nil {
				return err
			}
			if s.HostID == "" {
				return StateError(*s)
			}
			timeout := timeout
			if traffic && timeout == nil && s.Lifecycle.Timeout > 0 && s.Lifecycle.Timeout < minWakeSeconds*time.Second && spec.HasDeadline(*s) {
				timeout = new(int64(minWakeSeconds))
			}
			if timeout != nil {
				s.Lifecycle.Timeout = spec.Timeout(*timeout)
				if *s, err = sandboxdb.SetTimeout(ctx, tx, *s); err != nil {
					return err
				}
			}
			detail := []string{"by", by}
			if s.Lifecycle.Pending.FilesOnly = req.FilesOnly; req.FilesOnly {
				detail = append(detail, "files_only", "true")
			}
			return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxResume, string(id), detail...)
		})
		if err == nil && !raced {
			s, err = svc.awaitTransition(ctx, s, sandbox.Running)
			if isDamage(s.Reason) {
				warnings = append(warnings, s.Reason)
			}
		}
		if err != nil || !raced {
			return s, warnings, capacityError(s, err)
		}
	}
}

// noticeStop records that a running sandbox has crashed or that its host has paused it, which the
// reconciler would see only later, and reports whether it did.
func (svc *Service) noticeStop(ctx context.Context, s sandbox.Sandbox) bool {
	asking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	resp, err := hostconn.CallByID(asking, svc.Hosts, s.HostID, hostpb.HostServiceClient.GetSandbox, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	reported := resp.GetSandbox()
	pausedByHost := reported.GetState() == hostpb.SandboxState_SANDBOX_STATE_PAUSED && reported.GetGeneration() == int64(s.Lifecycle.Generation)
	return err == nil && (pausedByHost || reported.GetReason() == sandbox.ExitCrashed) && svc.ReconcileSandbox(ctx, s, reported, time.Now()) == nil
}

// checkHostResponds keeps a request for the outdated copy of a running sandbox from succeeding, with no
// effect, while its lost host is still registered.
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
		Remedy: "bring the host back; if it is lost for good, run `paddock host remove --force " + string(f.ID) + "` as an operator, and resume again",
	}
}

// admitResume checks the grants of a paused sandbox, and counts its CPU and memory against the quota
// of its tenant, whoever resumes it.
func admitResume(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, traffic bool) error {
	if err := grants.CheckRestart(ctx, tx, s, traffic); err != nil {
		return err
	}
	account, err := quota.Open(ctx, tx, s.Tenant)
	if err != nil {
		return err
	}
	rejection := account.Take(quota.ForResume(s.Resources))
	if rejection == nil {
		return nil
	}
	// The use may include this sandbox, if another resume of it got the quota's lock first.
	now, err := sandboxdb.GetSandbox(ctx, tx, s.ID)
	if err == nil && now.Version != s.Version {
		err = fault.VersionConflict
	}
	return cmp.Or(err, rejection)
}

// capacityError reports a full host as no_capacity, as a create does.
func capacityError(s sandbox.Sandbox, err error) error {
	if !errors.Is(err, fault.InsufficientCapacity) {
		return err
	}
	return &fault.Error{Code: fault.NoCapacity, Message: "sandbox " + string(s.ID) + " is paused on host " + string(s.HostID) + ", which has insufficient capacity", Cause: err, Remedy: "delete or pause other sandboxes on that host, or try again later; the sandbox stays paused"}
}
