package lifecycle

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	maxRefresh = 3600 // in seconds
	// longestAgo is how long ago a use may have been that is told of.
	longestAgo = int64(24 * time.Hour / time.Microsecond)
	// maxActivity is more than a report of MaxSeen sandboxes has.
	maxActivity = 2 << 20
	// seenAtOnce is how many uses are noted in one transaction.
	seenAtOnce = 500
)

func (svc *Service) serveTimeout(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.TimeoutRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	var id sandbox.ID
	if err == nil {
		id, err = namedEither(req.SandboxID, req.SandboxID2)
	}
	switch {
	case err != nil:
	case req.Timeout < spec.NoTimeout || req.Timeout > spec.MaxTimeoutSeconds:
		err = fault.New(fault.InvalidInput, "timeout %d: 0 to %d seconds, or %d for none", req.Timeout, int64(spec.MaxTimeoutSeconds), spec.NoTimeout)
	default:
		err = spec.CheckOnTimeout(req.OnTimeout)
	}
	var s sandbox.Sandbox
	if err == nil {
		s, err = svc.setTimeout(r.Context(), id, req)
	}
	answerSandbox(w, r, req.RequestID, s, err, httpapi.UnknownFieldWarnings(unknown)...)
}

// namedEither is the id under one of two names.
func namedEither(id, older string) (sandbox.ID, error) {
	id, err := spec.MergeAlias("sandbox_id", id, "sandboxID", older)
	if err == nil {
		err = spec.CheckSandboxID(id)
	}
	return sandbox.ID(id), err
}

// changeTime changes the time of a sandbox that lives.
func (svc *Service) changeTime(ctx context.Context, id sandbox.ID, change func(tx *store.Tx, s *sandbox.Sandbox) error) (s sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil {
			return err
		}
		if s.State == sandbox.Terminating || s.State == sandbox.Terminated {
			return StateError(s)
		}
		if err := change(tx, &s); err != nil {
			return err
		}
		s, err = sandboxdb.SetTimeout(ctx, tx, s)
		return err
	})
	return s, err
}

// timed reports whether the time of a sandbox goes on in its state: what is
// kept, or about to be, waits for ever.
func timed(s sandbox.Sandbox) bool {
	return s.State == sandbox.Running || s.State == sandbox.Starting || s.State == sandbox.Allocating
}

func (svc *Service) setTimeout(ctx context.Context, id sandbox.ID, req cubeapi.TimeoutRequest) (sandbox.Sandbox, error) {
	s, err := svc.changeTime(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		if err := spec.CheckPausable(req.OnTimeout, s.Life.Driver); err != nil {
			return err
		}
		if req.Timeout != 0 { // else its time is up now; what it has when it is woken stays
			s.Life.Timeout = spec.Timeout(req.Timeout)
		}
		if timed(*s) {
			if s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Life.Timeout); req.Timeout == 0 {
				s.ExpiresAt = tx.Now
			}
		}
		if req.OnTimeout != "" {
			s.Life.OnTimeout = sandbox.OnTimeout(req.OnTimeout)
		}
		if req.AutoResume != nil {
			s.Life.AutoResume = *req.AutoResume
		}
		return audit.Record(ctx, tx, audit.ActionSandboxTimeout, string(id), "timeout", strconv.FormatInt(req.Timeout, 10), "on_timeout", req.OnTimeout)
	})
	if err == nil && req.Timeout == 0 {
		svc.Sweeper.Trigger()
	}
	return s, err
}

// extend gives a sandbox that runs another timeout, which does not bring its end
// nearer.
func (svc *Service) extend(ctx context.Context, id sandbox.ID, seconds int64) (sandbox.Sandbox, error) {
	return svc.changeTime(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		end := s.ExpiresAt
		s.Life.Timeout = spec.Timeout(seconds)
		if timed(*s) {
			if s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Life.Timeout); end.IsZero() || !s.ExpiresAt.IsZero() && end.After(s.ExpiresAt) {
				s.ExpiresAt = end
			}
		}
		return nil
	})
}

func (svc *Service) serveRefresh(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.RefreshRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	var id sandbox.ID
	if err == nil {
		id, err = namedEither(req.SandboxID, req.SandboxID2)
	}
	if err == nil && (req.Duration < spec.NoTimeout || req.Duration > maxRefresh) {
		err = fault.New(fault.InvalidInput, "duration %d: 0 to %d seconds, or %d for ever", req.Duration, maxRefresh, spec.NoTimeout)
	}
	var s sandbox.Sandbox
	if err == nil {
		s, err = svc.refresh(r.Context(), id, req.Duration)
	}
	answerSandbox(w, r, req.RequestID, s, err, httpapi.UnknownFieldWarnings(unknown)...)
}

// refresh counts as a use: the end of a sandbox is not before the given time
// from now, 0 for its timeout.
func (svc *Service) refresh(ctx context.Context, id sandbox.ID, seconds int64) (sandbox.Sandbox, error) {
	return svc.changeTime(ctx, id, func(tx *store.Tx, s *sandbox.Sandbox) error {
		switch {
		case !timed(*s) || s.ExpiresAt.IsZero():
		case seconds == spec.NoTimeout:
			s.ExpiresAt = time.Time{}
		default:
			end := spec.ExpiresAt(tx.Now, s.Life.Timeout)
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

// serveActivity takes from the proxies which sandboxes were used, and when.
func (svc *Service) serveActivity(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.ActivityRequest
	err := serve.ReadJSON(r, maxActivity, &req)
	if err == nil && len(req.Seen) > cubeapi.MaxSeen {
		err = fault.New(fault.InvalidInput, "%d sandboxes, at most %d", len(req.Seen), cubeapi.MaxSeen)
	}
	for _, s := range req.Seen {
		if err == nil {
			err = spec.CheckSandboxID(s.SandboxID)
		}
		if err == nil && s.AgoUS < 0 {
			err = fault.New(fault.InvalidInput, "at_us_ago %d of sandbox %s: it counts back from now", s.AgoUS, s.SandboxID)
		}
	}
	for part := range slices.Chunk(req.Seen, seenAtOnce) {
		if err != nil {
			break
		}
		err = svc.DB.Update(r.Context(), func(tx *store.Tx) error {
			for _, s := range part {
				used := tx.Now.Add(-time.Duration(min(s.AgoUS, longestAgo)) * time.Microsecond)
				if err := sandboxdb.PutOff(r.Context(), tx, sandbox.ID(s.SandboxID), used); err != nil {
					return err
				}
			}
			return nil
		})
	}
	httpapi.Respond(w, r, "", err)
}

// outOfPauses reports whether so many attempts to pause a timed-out sandbox are all that it gets.
func (svc *Service) outOfPauses(attempts int) bool {
	return svc.PauseAttempts > 0 && attempts >= svc.PauseAttempts
}
