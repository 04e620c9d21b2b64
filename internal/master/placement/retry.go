package placement

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// RetryVerdict decides whether and after which backoff a failed create is retried. Retries draw on
// a budget that all creates share.
func (r *Rules) RetryVerdict(used *scheduler.Retries, code int, transport bool, left time.Duration) scheduler.Verdict {
	r.Budget.mu.Lock()
	defer r.Budget.mu.Unlock()
	return r.Retry.After(used, code, transport, rand.Float64(), left, r.Budget.RetryBudget)
}

// Credit adds one create's share to the budget.
func (b *RetryBudget) Credit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Earn()
}

// RetryCode returns the ret_code by which the retry policy classifies a failure, and whether the
// host was unreachable. A missing artifact and a bad data directory have other codes on a host than
// as a user's error.
func RetryCode(err error) (ret int, transport bool) {
	switch c := fault.Of(err); c {
	case fault.ArtifactNotFound:
		return 130498, false
	case fault.TemplateCacheFull:
		return fault.InsufficientCapacity.RetCode(), false
	case fault.TemplateFetchFailed: // This has the class runtime, because the cause may be either the host or the artifact.
		return 130508, false
	case fault.DataDirUnusable:
		return 130545, false
	default:
		return c.RetCode(), c == fault.HostUnreachable
	}
}

// IsStateFailure reports whether a create failed because its saved state could not be stored or read,
// which would also happen on any other host.
func IsStateFailure(err error) bool {
	return slices.Contains([]*fault.Code{
		fault.NotDurable, fault.QuotaExceeded, fault.StoreUnavailable, fault.DurableCopyMissing, fault.DurableCopyDamaged,
	}, fault.Of(err))
}

// ReportAttempt feeds a host call's result to the circuit breakers. Failures of the image's program
// and invalid requests do not count against the host.
func (pl *Placer) ReportAttempt(r *Rules, h host.ID, s sandbox.ID, err error) {
	o := scheduler.RequestRejected
	ret, transport := 0, false
	if err != nil {
		ret, transport = RetryCode(err)
	}
	switch {
	case err == nil:
		o = scheduler.Succeeded
	case errors.Is(err, fault.TemplateFetchFailed), IsStateFailure(err): // An outage of the store must not exclude hosts.
	case errors.Is(err, fault.MemoryImageDamaged): // One damaged snapshot must not exclude its host either.
	case transport, r.Retry.Breaks(ret):
		o = scheduler.TransportFailed
	case r.Retry.Class(ret, false) == scheduler.RetryRuntime, errors.Is(err, fault.DataDirUnusable):
		o = scheduler.RuntimeFailed
	case hostconn.IsNoCapacity(err):
		o = scheduler.CapacityRejected
	}
	pl.Fleet.WithView(func(_ *scheduler.View, now time.Time) { r.Breakers.Report(h, s, o, now) })
	pl.Fleet.ObserveUsage(h, serve.HostUsageOf(err))
}
