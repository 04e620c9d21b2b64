package lifecycle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/homes"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Expirer pauses or terminates sandboxes whose timeout has passed.
type Expirer struct {
	DB        *masterdb.DB
	Outbox    *outbox.Dispatcher
	Lifecycle interface {
		TerminateTx(
			ctx context.Context, tx *store.Tx, id sandbox.ID, cause sandbox.Cause, reason string, after time.Duration,
		) (sandbox.Sandbox, error)
		beginTransition(
			ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, after time.Duration,
		) (sandbox.Sandbox, error)
		reconcileState(ctx context.Context, row sandbox.Sandbox, reported *hostpb.Sandbox) error
	}
	Hosts    *hostconn.Pool
	Deletion deletion.Guard
	Copies   *copies.Service
	Homes    *homes.Finder

	swept     expiryCursor
	storeDown recently // The store of saved state has failed a check.
	crowded   recently // The deadlines that wait for a home have filled much of a list.
}

func (ex *Expirer) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_expired", Run: ex.sweepExpired},
	}
}

const (
	// deadlineInterval is how often Run looks for deadlines that have passed. If the search is slow, the interval grows
	// up to maxDeadlineInterval.
	deadlineInterval    = 250 * time.Millisecond
	maxDeadlineInterval = 2 * time.Second

	// maxExpired limits one list of expired sandboxes. It is several batches, because the sandboxes of an unreachable
	// host stay in the list, and must not hide the others.
	maxExpired = sweep.MaxPages * sweep.BatchSize
	// maxExtendTime is how long a sweep goes on while it finds timeouts that a host's return has restarted.
	maxExtendTime = 5 * time.Second
)

// Run expires E2B sandboxes between sweeps until ctx ends, because their clients expect a deadline to be exact to the
// second. The sweep repeats and reports whatever fails here.
func (ex *Expirer) Run(ctx context.Context) {
	var cursor expiryCursor
	// After an outage, many timeouts may have passed, and each search reads them all until the sweep has extended them.
	for delay := deadlineInterval; backoff.Sleep(ctx, delay) == nil; {
		began := time.Now()
		list, _ := ex.list(ctx, &cursor, true) // The sweep reports errors.
		delay = min(max(deadlineInterval, 4*time.Since(began)), maxDeadlineInterval)
		_, _ = ex.expireAll(ctx, list)
	}
}

// sweepExpired pauses or terminates the sandboxes whose idle timeout has passed.
func (ex *Expirer) sweepExpired(ctx context.Context) error {
	ex.swept.restartEvery(fullExpiryInterval)
	for began := time.Now(); ; {
		list, err := ex.list(ctx, &ex.swept, false)
		if err != nil {
			return err
		}
		if extended, err := ex.expireAll(ctx, list); err != nil || extended < maxExpired/2 || time.Since(began) > maxExtendTime {
			return err
		}
	}
}

func (ex *Expirer) list(ctx context.Context, cursor *expiryCursor, deadlinesOnly bool) ([]sandbox.Sandbox, error) {
	return store.Read(ctx, ex.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) {
		list, err := sandboxdb.ListExpired(ctx, tx, sandboxdb.ExpiryFilter{
			StaleBefore: ex.Deletion.HeardSince(tx.Now), DeadlinesOnly: deadlinesOnly, SuspendedSince: cursor.get(), Limit: maxExpired,
			SkipEvictedDeadlines: ex.storeDown.happened() || ex.crowded.happened(),
		})
		if err == nil && len(list) < maxExpired {
			cursor.advance(tx.Now, list)
		}
		return slices.DeleteFunc(list, func(s sandbox.Sandbox) bool { return s.Wanted(tx.Now) }), err
	})
}

// expireAll expires the listed sandboxes, host by host. It returns how many of them got more time instead, because
// their host has been away.
func (ex *Expirer) expireAll(ctx context.Context, list []sandbox.Sandbox) (int64, error) {
	byHost := map[host.ID][]sandbox.Sandbox{}
	for _, s := range list {
		byHost[s.HostID] = append(byHost[s.HostID], s)
	}
	var extended atomic.Int64
	errs := make([]error, len(byHost))
	hostconn.Each(slices.Collect(maps.Values(byHost)), hostconn.MaxParallelCalls, func(i int, rows []sandbox.Sandbox) {
		var n int64
		errs[i] = ex.DB.Update(ctx, func(tx *store.Tx) (err error) {
			n, err = sandboxdb.ApplyReturn(ctx, tx, rows[0].HostID, rows...)
			return err
		})
		extended.Add(n)
		if errs[i] == nil && n < int64(len(rows)) {
			errs[i] = ex.expireOnHost(ctx, rows)
			ex.Outbox.Notify(outbox.TopicSandboxDelete, outbox.TopicTransition, outbox.TopicRoute)
		}
	})
	return extended.Load(), errors.Join(errs...)
}

// expiryListTimeout bounds how long a host that hangs delays the expiry of other hosts' sandboxes.
const expiryListTimeout = 3 * time.Second

// expireOnHost expires sandboxes of one host. It asks the host before it deletes a running one, because
// a host that stops pauses its sandboxes without the master, and a paused sandbox never expires.
func (ex *Expirer) expireOnHost(ctx context.Context, rows []sandbox.Sandbox) error {
	verdict, err := store.Read(ctx, ex.DB, func(tx *store.Tx) (deletion.Verdict, error) {
		return ex.Deletion.Check(ctx, tx, rows[0].HostID)
	})
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(s sandbox.Sandbox) bool { return !mayExpire(s, verdict) })
	if rows, err = ex.postponeEvicted(ctx, rows); err != nil {
		return err
	}
	rows = rows[:min(len(rows), sweep.BatchSize)]
	deletes := func(s sandbox.Sandbox) bool {
		return s.State == sandbox.Running && s.Lifecycle.OnTimeout != sandbox.Pause
	}
	var unreachable error
	onHost := map[sandbox.ID]*hostpb.Sandbox{}
	if slices.ContainsFunc(rows, deletes) {
		var resp *hostpb.ListSandboxesResponse
		filter := &hostpb.SandboxFilter{}
		for _, s := range rows {
			filter.SandboxIds = append(filter.SandboxIds, string(s.ID))
		}
		bounded, cancel := context.WithTimeout(ctx, expiryListTimeout)
		defer cancel()
		resp, unreachable = hostconn.CallByID(bounded, ex.Hosts, rows[0].HostID,
			hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{Filter: filter})
		for _, s := range resp.GetSandboxes() {
			onHost[sandbox.ID(s.GetSandboxId())] = s
		}
	}
	errs := []error{unreachable}
	for _, s := range rows {
		switch state := onHost[s.ID].GetState(); {
		case deletes(s) && state == hostpb.SandboxState_SANDBOX_STATE_PAUSED:
			errs = append(errs, ex.Lifecycle.reconcileState(ctx, s, onHost[s.ID]))
		case !deletes(s), unreachable == nil && state != hostpb.SandboxState_SANDBOX_STATE_PAUSING:
			errs = append(errs, ex.expire(ctx, s.ID))
		}
	}
	return errors.Join(errs...)
}

// mayExpire reports whether the timeout of s applies now. A pause loses nothing, so it always does.
func mayExpire(s sandbox.Sandbox, verdict deletion.Verdict) bool {
	if s.Retained() || s.Phase() == sandbox.PhaseCrashed {
		return verdict.AllowsExpiry(s.CreatedAt)
	}
	if s.State != sandbox.Running && !s.Idle() {
		return verdict.TrustsCreate(s.CreatedAt) // A create that is not trusted ends later, as an abandoned one.
	}
	return s.Lifecycle.OnTimeout == sandbox.Pause || verdict.AllowsExpiry(s.CreatedAt)
}

// expire applies a sandbox's on_timeout action, unless it was used in the meantime. The transition
// and its outbox message commit together, so an unavailable host is called when it returns.
func (ex *Expirer) expire(ctx context.Context, id sandbox.ID) error {
	return ex.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil || !s.Expires() && !s.Retained() || s.Wanted(tx.Now) || s.State.InTransition() {
			return err
		}
		verdict, err := ex.Deletion.Check(ctx, tx, s.HostID)
		if err != nil || !mayExpire(s, verdict) {
			return err
		}
		if _, err := sandboxdb.ApplyReturn(ctx, tx, s.HostID, s); err != nil {
			return err
		}
		over, err := sandboxdb.TakeExpired(ctx, tx, id, s.State)
		if err != nil || !over || s.Phase() == sandbox.PhaseCrashed && s.Lifecycle.OnTimeout == sandbox.Pause {
			return err
		}
		damaged := s.Loss().IsDamage() // A master of 0.4.0 can leave a damaged sandbox in its idle pause.
		if s.Evicted() {
			c, err := durabledb.Get(ctx, tx, id)
			if err != nil {
				return err
			}
			damaged = !c.Durable()
		}
		if s.Idle() && (s.Lifecycle.OnTimeout == sandbox.Pause || damaged) {
			_, err = sandboxdb.StayPaused(ctx, tx, s, sandbox.CauseTimeout)
			return err
		}
		if s.Lifecycle.OnTimeout != sandbox.Pause || s.State != sandbox.Running {
			// A restored database lacks the latest use, so the timeout starts again with the recovery.
			restored := (s.ExpiresAt.Before(verdict.RecoveredAt) || s.ChangedAt.Before(verdict.RecoveredAt)) &&
				!verdict.Exempts(s.CreatedAt)
			s.ExpiresAt = verdict.RecoveredAt.Add(s.Lifecycle.Timeout)
			if s.Retained() {
				s.ExpiresAt = verdict.RecoveredAt.Add(s.Options.Retention())
			}
			if restored && s.ExpiresAt.After(tx.Now) {
				_, err = sandboxdb.SetTimeout(ctx, tx, s)
				return err
			}
			_, err = ex.Lifecycle.TerminateTx(ctx, tx, id, sandbox.CauseTimeout, sandbox.ReasonTimeout, 0)
			return err
		}
		s.BeginPause(sandbox.CauseTimeout, false, tx.Now)
		s.ExpiresAt = time.Time{}
		s.Lifecycle.WithMemory = !s.Options.PausesFilesOnly()
		_, err = ex.Lifecycle.beginTransition(ctx, tx, s, sandbox.OnPauseRequested, 0)
		return err
	})
}
