package lifecycle

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	maxRefresh = 3600 // in seconds
	// maxActivityAge caps the age of reported activity, in microseconds.
	maxActivityAge = int64(24 * time.Hour / time.Microsecond)
	// maxActivityBytes exceeds the size of a report of roleapi.MaxSeen sandboxes.
	maxActivityBytes = 2 << 20
	// activityBatch is the number of sandboxes updated in one transaction.
	activityBatch = 500
)

func (svc *Service) serveTimeout(r *http.Request, req client.TimeoutRequest) (resp client.SandboxResponse, err error) {
	id, err := parseSandboxID(req.SandboxID, req.LegacySandboxID)
	if err != nil {
		return resp, err
	}
	if req.Timeout < spec.NoTimeout || req.Timeout > spec.MaxTimeoutSeconds {
		return resp, fault.New(fault.InvalidInput, "timeout %d: must be 0 to %d seconds, or %d for no timeout",
			req.Timeout, int64(spec.MaxTimeoutSeconds), spec.NoTimeout)
	}
	if err := spec.CheckOnTimeout(req.OnTimeout); err != nil {
		return resp, err
	}
	s, err := svc.setTimeout(r.Context(), id, req)
	return svc.sandboxResponse(r, req.RequestID, s, err)
}

// parseSandboxID returns the ID given as sandbox_id or as its alias sandboxID.
func parseSandboxID(id, alias string) (sandbox.ID, error) {
	id, err := spec.MergeAlias("sandbox_id", id, "sandboxID", alias)
	if err == nil {
		err = spec.CheckSandboxID(id)
	}
	return sandbox.ID(id), err
}

// updateTimeout changes the timeout of a sandbox that has started and has not terminated. It waits for a drain's move,
// which would restore the earlier expiry.
func (svc *Service) updateTimeout(
	ctx context.Context, id sandbox.ID, change func(tx *store.Tx, s *sandbox.Sandbox) error,
) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil || s.PausedForMove() {
			return err
		}
		if !acceptsChanges(s.State) {
			return StateError(s)
		}
		if err := CheckNotBuilding(ctx, s); err != nil {
			return err
		}
		if err := sandboxdb.SettleExpiry(ctx, tx, &s); err != nil {
			return err
		}
		if err := change(tx, &s); err != nil {
			return err
		}
		s, err = sandboxdb.SetTimeout(ctx, tx, s)
		return err
	})
	if err == nil && s.PausedForMove() {
		if s, err = svc.AwaitMove(ctx, id); err == nil {
			return svc.updateTimeout(ctx, id, change)
		}
	}
	return s, err
}

// checkPausable rejects on_timeout: pause for a sandbox that its host cannot pause.
func checkPausable(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, onTimeout string) error {
	if onTimeout != client.OnTimeoutPause || !s.State.Runs() {
		return nil
	}
	f, err := sandboxdb.GetHost(ctx, tx, s.HostID)
	if err != nil || f.CapabilitiesOf(s.Lifecycle.Driver).SavesFiles {
		return err
	}
	return fault.New(fault.Unsupported, "on_timeout pause: driver %s cannot pause on host %s: use kill, or %s",
		s.Lifecycle.Driver, f.ID, host.UpgradeAdvice)
}

func (svc *Service) setTimeout(ctx context.Context, id sandbox.ID, req client.TimeoutRequest) (sandbox.Sandbox, error) {
	s, err := svc.updateTimeout(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		if err := checkPausable(ctx, tx, *s, req.OnTimeout); err != nil {
			return err
		}
		if req.Timeout == 0 && cmp.Or(sandbox.OnTimeout(req.OnTimeout), s.Lifecycle.OnTimeout) != sandbox.Pause {
			return &fault.Error{
				Code: fault.InvalidInput, Message: "a timeout of 0 would delete sandbox " + string(id) + " at once",
				Remedy: "remove the timeout with `never` (-1 in the API), or delete the sandbox",
			}
		}
		if (req.Timeout == spec.NoTimeout || req.OnTimeout != "") && s.Retained() {
			s.ExpiresAt = time.Time{}
		}
		if req.OnTimeout != "" && s.Options.PausedRetention > 0 {
			if err := sandboxdb.EndRetention(ctx, tx, s); err != nil {
				return err
			}
		}
		if req.Timeout != 0 { // A timeout of 0 pauses the sandbox now, and leaves its earlier timeout for after a resume.
			s.Lifecycle.Timeout = spec.Timeout(req.Timeout)
		}
		if s.Expires() {
			s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Lifecycle.Timeout)
			if req.Timeout == 0 {
				s.ExpiresAt = tx.Now
			}
		}
		if req.OnTimeout != "" {
			s.Lifecycle.OnTimeout = sandbox.OnTimeout(req.OnTimeout)
		}
		if req.AutoResume != nil {
			s.Lifecycle.AutoResume = *req.AutoResume
		}
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxTimeout, string(id),
			"timeout", strconv.FormatInt(req.Timeout, 10), "on_timeout", req.OnTimeout)
	})
	if err == nil && req.Timeout == 0 {
		svc.Sweeper.Trigger()
	}
	return s, err
}

// extendTimeout replaces a running sandbox's timeout without bringing its expiry forward.
func (svc *Service) extendTimeout(ctx context.Context, id sandbox.ID, seconds int64) (sandbox.Sandbox, error) {
	return svc.updateTimeout(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		end := s.ExpiresAt
		s.Lifecycle.Timeout = spec.Timeout(seconds)
		if s.Expires() {
			s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Lifecycle.Timeout)
			if end.IsZero() || !s.ExpiresAt.IsZero() && end.After(s.ExpiresAt) {
				s.ExpiresAt = end
			}
		}
		return nil
	})
}

func (svc *Service) serveRefresh(r *http.Request, req client.RefreshRequest) (resp client.SandboxResponse, err error) {
	id, err := parseSandboxID(req.SandboxID, req.LegacySandboxID)
	if err != nil {
		return resp, err
	}
	if req.Duration < spec.NoTimeout || req.Duration > maxRefresh {
		return resp, fault.New(fault.InvalidInput, "duration %d: must be 0 to %d seconds, or %d for no expiry",
			req.Duration, maxRefresh, spec.NoTimeout)
	}
	s, err := svc.refresh(r.Context(), id, req.Duration)
	return svc.sandboxResponse(r, req.RequestID, s, err)
}

// refresh postpones the expiry to at least the given time from now. 0 means the sandbox's timeout.
func (svc *Service) refresh(ctx context.Context, id sandbox.ID, seconds int64) (sandbox.Sandbox, error) {
	return svc.updateTimeout(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		switch {
		case !s.Expires() || s.ExpiresAt.IsZero():
		case seconds == spec.NoTimeout:
			s.ExpiresAt = time.Time{}
		default:
			end := spec.ExpiresAt(tx.Now, s.Lifecycle.Timeout)
			if seconds > 0 {
				end = tx.Now.Add(time.Duration(seconds) * time.Second)
			}
			if end.After(s.ExpiresAt) {
				s.ExpiresAt = end
			}
		}
		return nil
	})
}

// serveActivity restarts the idle timers of the sandboxes that a proxy reports as used.
func (svc *Service) serveActivity(r *http.Request, req roleapi.ActivityRequest) (resp client.Envelope, err error) {
	if len(req.Seen) > roleapi.MaxSeen {
		return resp, fault.New(fault.InvalidInput, "%d sandboxes; the limit is %d", len(req.Seen), roleapi.MaxSeen)
	}
	for _, s := range req.Seen {
		if err := spec.CheckSandboxID(s.SandboxID); err != nil {
			return resp, err
		}
		if s.AgoUS < 0 {
			return resp, fault.New(fault.InvalidInput, "at_us_ago %d of sandbox %s: must not be negative", s.AgoUS, s.SandboxID)
		}
	}
	for part := range slices.Chunk(req.Seen, activityBatch) {
		err := svc.DB.Update(r.Context(), func(tx *store.Tx) error {
			for _, s := range part {
				used := tx.Now.Add(-time.Duration(min(s.AgoUS, maxActivityAge)) * time.Microsecond)
				if err := sandboxdb.ExtendExpiry(r.Context(), tx, sandbox.ID(s.SandboxID), used); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return resp, err
		}
	}
	return httpapi.OK(r, ""), nil
}
