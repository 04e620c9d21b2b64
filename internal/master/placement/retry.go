package placement

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
)

// RetryVerdict is the policy's word on a failed attempt, paid for by all creates
// together.
func (r *Rules) RetryVerdict(used *scheduler.Retries, code int, transport bool, left time.Duration) scheduler.Verdict {
	r.Budget.mu.Lock()
	defer r.Budget.mu.Unlock()
	return r.Retry.After(used, code, transport, rand.Float64(), left, r.Budget.RetryBudget)
}

// Credit adds the share of one create to the budget.
func (b *RetryBudget) Credit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.Earn()
}

// RetryCode is the number under which the retry classes know a failed attempt, and
// whether the host did not answer at all. Of an artifact and of a directory, a
// host's word has another number than a user's mistake.
func RetryCode(err error) (ret int, transport bool) {
	switch c := fault.Of(err); c {
	case fault.ArtifactNotFound:
		return 130498, false
	case fault.DataDir:
		return 130545, false
	default:
		return c.RetCode(), c == fault.HostUnreachable
	}
}

// ReportAttempt tells the breakers how a call of a host ended. What the program of
// the image does wrong, and what is wrong with the request, does not count.
func (pl *Placer) ReportAttempt(r *Rules, h host.ID, s sandbox.ID, err error) {
	o := scheduler.RequestRefused
	ret, transport := 0, false
	if err != nil {
		ret, transport = RetryCode(err)
	}
	switch {
	case err == nil:
		o = scheduler.Succeeded
	case transport, r.Retry.Breaks(ret):
		o = scheduler.TransportFailed
	case r.Retry.Class(ret, false) == scheduler.RetryRuntime, errors.Is(err, fault.DataDir):
		o = scheduler.RuntimeFailed
	case hostconn.IsNoCapacity(err):
		o = scheduler.CapacityRefused
	}
	pl.Fleet.WithView(func(_ *scheduler.View, now time.Time) { r.Breakers.Report(h, s, o, now) })
	if t := serve.TruthOf(err); t != nil {
		pl.Fleet.ObserveUsage(h, t)
	}
}
