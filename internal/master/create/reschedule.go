package create

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// member is one sandbox of a create. A single create has one.
type member struct {
	*plan
	attempts *attempts
	host     host.Record
	created  *hostpb.CreateSandboxResponse // set once its host has created it
	err      error                         // set once it has failed

	// Only the members of a batch use these.
	choice       placement.Choice
	baseAffinity *scheduler.Affinity // the request's affinity, before other members are counted
}

// pending returns the members that have not failed.
func pending(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(p *member) bool { return p.err != nil })
}

// rescheduling is what differs between a single create and a batch when a host fails.
type rescheduling struct {
	allOrNothing bool
	maxRounds    int
	// move assigns other hosts to failed members after a delay, and clears the error of each that gets one.
	move func(ctx context.Context, failed []*member, delay time.Duration) error
}

// createMembers calls the hosts of placed members, and reschedules those that fail until each is
// created, the retry policy gives up, or no host is left. It returns an error only in all-or-nothing mode.
func (svc *Service) createMembers(ctx context.Context, members []*member, r rescheduling) error {
	for round := 0; ; round++ {
		members = pending(members)
		var failed []*member
		var delay time.Duration
		for i, v := range svc.callHosts(ctx, members) {
			switch p := members[i]; {
			case p.err == nil:
			case v.Retry && ctx.Err() == nil && round < r.maxRounds:
				failed = append(failed, p)
				delay = max(delay, v.Wait)
			case r.allOrNothing:
				return p.err
			}
		}
		if len(failed) == 0 {
			return nil
		}
		for _, p := range failed {
			svc.Log.InfoContext(ctx, "rescheduling a sandbox on another host", slog.String("sandbox_id", string(p.row.ID)),
				slog.String("host_id", string(p.host.ID)), slog.String("error", p.err.Error()))
			p.attempts.request.Exclude = append(p.attempts.request.Exclude, p.host.ID)
		}
		if err := r.move(ctx, failed, delay); err != nil {
			if r.allOrNothing {
				return err
			}
			for _, p := range failed { // Only these members fail. Those that were created stay.
				p.err = cmp.Or(p.err, err)
			}
		}
		members = failed
	}
}

// callHosts creates each member on its host, and returns the retry verdicts in the same order.
func (svc *Service) callHosts(ctx context.Context, members []*member) []scheduler.Verdict {
	verdicts := make([]scheduler.Verdict, len(members))
	call := func(i int, p *member) {
		p.created, verdicts[i], p.err = svc.createOnHost(ctx, p.plan, p.host, p.attempts)
		if p.err == nil {
			p.row.IP = p.created.GetSandbox().GetIp()
			p.row.Lifecycle.Driver = p.created.GetSandbox().GetDriver()
		}
	}
	if len(members) == 1 { // This saves most creates a goroutine.
		call(0, members[0])
	} else {
		hostconn.Each(members, placement.MaxBatchCalls, call)
	}
	return verdicts
}
