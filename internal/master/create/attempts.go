package create

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// directTries bounds the calls to a host that the request names, since no other host may be used.
const directTries = 5

// attempts is the retry state of one create. It keeps the rules that were in effect at its start.
type attempts struct {
	rules   *placement.Rules
	used    scheduler.Retries
	request scheduler.Request
	chosen  int   // placements so far
	full    int   // hosts that rejected it for lack of capacity
	last    error // the error of the last attempt, if any

	fetchTime time.Duration // the part of the deadline that only fetches may use
}

// oneHost reports whether the request or its volumes name the only host that may be used.
func (t *attempts) oneHost() bool { return t.request.Direct != "" || t.request.Pin != "" }

// unplaced is the error of a create for which no host was found.
type unplaced struct {
	error
	decision scheduler.Decision
}

func (u *unplaced) Unwrap() error { return u.error }

func (u *unplaced) view() roleapi.PlacementFailure {
	p := roleapi.PlacementSummary{Considered: u.decision.Considered, Dropped: map[string]int{}}
	for _, o := range u.decision.DropCounts {
		p.Dropped[o.Plugin] += o.Hosts
	}
	if n := u.decision.Nearest; n != nil {
		p.Nearest = n.String()
	}
	return roleapi.PlacementFailure{PlacementSummary: p}
}

// place chooses hosts until one creates the sandbox, none is left, or the deadline passes.
func (svc *Service) place(ctx context.Context, p *plan) (host.Record, *hostpb.CreateSandboxResponse, error) {
	t := &attempts{rules: p.rules, request: p.request}
	t.request.Sandbox = p.row.ID
	t.request.Seed = rand.Uint64()
	if err := svc.resolveConstraints(ctx, p, &t.request); err != nil {
		return host.Record{}, nil, err
	}
	t.rules.Budget.Credit()
	one := &member{plan: p, attempts: t}
	assign := func(ctx context.Context) error {
		_, end := telemetry.Step(ctx, "create.schedule", p.attributes()...)
		one.host, one.err = svc.reserve(ctx, p, t)
		end(one.err)
		if one.err != nil {
			return t.explain(one.err)
		}
		return svc.Failpoint("master.create.after_charge")
	}
	move := func(ctx context.Context, _ []*member, delay time.Duration) error {
		// The host may have created it despite the error.
		if err := svc.unassign(ctx, p); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, delay); err != nil {
			return errors.Join(err, one.err)
		}
		return assign(ctx)
	}
	err := assign(ctx)
	if err == nil {
		err = svc.createMembers(ctx, []*member{one}, rescheduling{allOrNothing: true, maxRounds: math.MaxInt, move: move})
	}
	return one.host, one.created, err
}

// reserve chooses a host, reserves its capacity and records it in the row. If the host has become
// unschedulable since the view was read, it chooses another.
func (svc *Service) reserve(ctx context.Context, p *plan, t *attempts) (host.Record, error) {
	for {
		t.chosen++
		if err := svc.Placer.Score(ctx, t.rules, &t.request); err != nil {
			return host.Record{}, err
		}
		c := placement.Choice{Attempt: t.chosen, PreviousErr: t.last, Tenant: p.queue}
		var err error
		c.Decision, c.At, err = svc.choose(ctx, p, t)
		c.Request = t.request
		if err != nil {
			if placement.IsNoFit(err) {
				c.Rejection = err
				p.rejected = &c
			}
			return host.Record{}, &unplaced{err, c.Decision}
		}
		var f host.Record
		var row sandbox.Sandbox
		var unschedulable string
		err = svc.DB.UpdateShared(context.WithValue(ctx, chosenHost{}, c.Decision.Host), func(tx *store.Tx) (err error) {
			if f, unschedulable, err = recheckHost(ctx, tx, c.Decision.Host); err != nil || unschedulable != "" && !t.request.Force {
				return err
			}
			if row, err = assignHost(ctx, tx, p.row, c); err != nil {
				return err
			}
			p.volumeMounts, err = p.volumes().Place(ctx, tx, row.HostID)
			return err
		})
		switch {
		case err != nil:
			return f, deletedError(err, p.row.ID)
		case unschedulable == "" || t.request.Force:
			p.row = row
			return f, nil
		}
		svc.Fleet.Ledger.Release(p.row.ID)
		svc.Fleet.Invalidate()
		svc.Placer.CountRejected(1)
		t.last = fault.New(fault.NoHost, "host %s: %s", c.Decision.Host, unschedulable)
		if wide, ok := p.elsewhere(t.request, t.last); ok {
			t.request = wide
		}
		if t.oneHost() {
			return f, t.last
		}
		t.request.Exclude = append(t.request.Exclude, c.Decision.Host)
	}
}

// chosenHost is the context key of the host that a call of UpdateShared will recheck. The calls of a
// group read their hosts together.
type chosenHost struct{}

// recheckHost reads a host's row just before the call and returns why it is unschedulable, or "".
// The scheduler, not this check, judges stale heartbeats.
func recheckHost(ctx context.Context, tx *store.Tx, id host.ID) (f host.Record, unschedulable string, err error) {
	hosts, err := store.Memoize(tx, chosenHost{}, func() (map[host.ID]host.Record, error) {
		return sandboxdb.GetHosts(ctx, tx, append(store.GroupValues[host.ID](tx, chosenHost{}), id))
	})
	f, found := hosts[id]
	switch {
	case err != nil:
		return f, "", err
	case !found:
		return host.Record{Registration: host.Registration{ID: id}}, "removed", nil
	case f.Cordoned:
		return f, "cordoned", nil
	case !f.Ready:
		return f, "not ready: " + f.Reason, nil
	}
	return f, "", nil
}

// createOnHost calls one host, retrying with backoff as the policy allows. The verdict says whether
// another host may be tried. The host's create is idempotent by sandbox ID, so a lost response
// causes no duplicate.
func (svc *Service) createOnHost(
	ctx context.Context, p *plan, f host.Record, t *attempts,
) (*hostpb.CreateSandboxResponse, scheduler.Verdict, error) {
	for tries := 1; ; tries++ {
		var created *hostpb.CreateSandboxResponse
		attempt, end := telemetry.Step(ctx, "create.host", p.attributes()...)
		err := svc.provide(attempt, p, t)
		if err == nil {
			created, err = svc.createOrRepair(attempt, p, f)
		}
		end(err)
		if err == nil || ctx.Err() == nil {
			svc.Placer.ReportAttempt(t.rules, f.ID, p.row.ID, err)
		}
		if err == nil || ctx.Err() != nil || placement.IsStateFailure(err) {
			return created, scheduler.Verdict{}, err
		}
		if svc.leaveHost(ctx, p, t, err) {
			return nil, scheduler.Verdict{Retry: true}, err
		}
		if errors.Is(err, fault.TemplateFetchFailed) && svc.existsElsewhere(p.artifact.ID, f.ID) {
			t.request.OnDemand = false // The store may be down, so the next host must be one that needs no fetch.
		}
		t.fetchTime = svc.fetchTime(p)
		v := t.after(ctx, err)
		if v.Retry && t.oneHost() {
			v.SameHost = true
			v.Retry = tries < directTries
			v.Reason = fmt.Sprintf("a named host is tried at most %d times", directTries)
		}
		svc.retries.WithLabelValues(string(v.Class), map[bool]string{true: "tried again", false: "given up"}[v.Retry]).Inc()
		switch {
		case !v.Retry:
			if v.Class != scheduler.RetryNone && v.Class != scheduler.RetryExclude {
				err = fmt.Errorf("%w (not retried: %s)", err, v.Reason)
			}
			return nil, v, err
		case !v.SameHost:
			return nil, v, err
		}
		if backoff.Sleep(ctx, v.Wait) != nil {
			return nil, scheduler.Verdict{}, errors.Join(ctx.Err(), err)
		}
	}
}

// after records a failed attempt and returns the retry verdict.
func (t *attempts) after(ctx context.Context, err error) scheduler.Verdict {
	t.last = err
	if hostconn.IsNoCapacity(err) {
		t.full++
	}
	left := time.Duration(1<<63 - 1)
	if until, ok := ctx.Deadline(); ok {
		left = time.Until(until) - t.fetchTime
	}
	code, transport := placement.RetryCode(err)
	return t.rules.RetryVerdict(&t.used, code, transport, left)
}

// explain adds earlier failures to a placement error. If hosts rejected the create as full, the
// error is no_capacity, not no_host.
func (t *attempts) explain(err error) error {
	var u *unplaced
	switch {
	case t.last == nil || !errors.As(err, &u):
		return err
	case errors.Is(t.last, fault.TemplateCacheFull), errors.Is(t.last, fault.TemplateFetchFailed):
		return &unplaced{fmt.Errorf("%w; no other host can take the sandbox", t.last), u.decision}
	case t.full > 0 && errors.Is(err, fault.NoHost):
		message := fmt.Sprintf("%d of the hosts tried reported insufficient capacity; %s", t.full, err)
		return &unplaced{&fault.Error{Code: fault.NoCapacity, Message: message, Cause: t.last, Remedy: fault.OwnRemedy(t.last)}, u.decision}
	}
	return fmt.Errorf("%w; last attempt: %w", err, t.last)
}

func (svc *Service) callCreate(ctx context.Context, p *plan, f host.Record) (*hostpb.CreateSandboxResponse, error) {
	client, err := svc.Hosts.Client(f)
	if err != nil {
		return nil, err
	}
	req, err := svc.requestWithSecrets(ctx, p, f)
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, svc.hostTimeout(p))
	defer cancel()
	resp, err := client.CreateSandbox(bounded, req)
	switch {
	case err == nil:
		return resp, nil
	// The host may notice the deadline before this master does.
	case ctx.Err() == nil &&
		(bounded.Err() != nil || status.Code(err) == codes.DeadlineExceeded || errors.Is(serve.FromGRPC(err), fault.DeadlineExceeded)):
		return nil, fault.Wrap(fault.HostUnreachable, err, "host %s did not create sandbox %s within %s",
			f.ID, p.row.ID, svc.hostTimeout(p))
	}
	if err = hostconn.Error(ctx, err, f.ID); errors.Is(err, fault.HostUnreachable) {
		err = &disconnected{err, f.ID}
	}
	return nil, err
}

// hostTimeout bounds one host's attempt, leaving time to try another.
func (svc *Service) hostTimeout(p *plan) time.Duration {
	return svc.CreateTimeout*2/3 + p.spec.Probe.Limit()
}

// unassign frees the row for another host and enqueues the removal of whatever this host created.
func (svc *Service) unassign(ctx context.Context, p *plan) error {
	svc.Fleet.Ledger.Release(p.row.ID)
	var row sandbox.Sandbox
	err := svc.DB.UpdateShared(ctx, func(tx *store.Tx) (err error) {
		row, err = unassignTx(ctx, tx, p.row)
		return err
	})
	if err != nil {
		return deletedError(err, p.row.ID)
	}
	p.row = row
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
	return nil
}

func unassignTx(ctx context.Context, tx *store.Tx, row sandbox.Sandbox) (sandbox.Sandbox, error) {
	from := row.HostID
	row.HostID = ""
	row, err := sandboxdb.MoveSandbox(ctx, tx, row, sandbox.OnRescheduled)
	if err != nil {
		return row, err
	}
	return row, lifecycle.EnqueueRemoval(ctx, tx, lifecycle.Removal{
		SandboxID: row.ID, HostID: from, Cause: sandbox.CauseFailed, Reason: sandbox.ReasonRescheduled,
	}, 0)
}
