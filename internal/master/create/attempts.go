package create

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// directTries is how often a host that a request names is asked: it never goes
// to another.
const directTries = 5

// attempts is what one create has tried so far. It keeps the rules that it
// began with.
type attempts struct {
	rules   *placement.Rules
	used    scheduler.Retries
	request scheduler.Request
	chosen  int   // how often
	full    int   // hosts that had no room after all
	last    error // of the last attempt; nil: there was none
}

// unplaced is a create that no host was found for.
type unplaced struct {
	error
	decision scheduler.Decision
}

func (u *unplaced) Unwrap() error { return u.error }

func (u *unplaced) show() cubeapi.Unplaced {
	p := cubeapi.Placing{Considered: u.decision.Considered, Dropped: map[string]int{}}
	for _, o := range u.decision.Out {
		p.Dropped[o.Plugin] += o.Hosts
	}
	if n := u.decision.Nearest; n != nil {
		p.Nearest = n.String()
	}
	return cubeapi.Unplaced{Placing: p}
}

// place chooses hosts until one makes the sandbox, none is left, or time is up.
func (svc *Service) place(ctx context.Context, p *plan) (host.Facts, *hostpb.CreateSandboxResponse, error) {
	t := &attempts{rules: p.rules, request: p.asks}
	t.request.Sandbox, t.request.Seed = p.row.ID, rand.Uint64()
	if err := svc.locate(ctx, p, &t.request); err != nil {
		return host.Facts{}, nil, err
	}
	t.rules.Budget.Credit()
	for {
		f, err := svc.charge(ctx, p, t)
		if err != nil {
			return f, nil, t.explain(err)
		}
		if err := svc.Failpoint("master.create.after_charge"); err != nil {
			return f, nil, err
		}
		made, v, err := svc.askHost(ctx, p, f, t)
		if err == nil || !v.Again {
			return f, made, err
		}
		svc.Log.InfoContext(ctx, "sandbox placed anew", slog.String("sandbox_id", string(p.row.ID)), slog.String("host_id", string(f.ID)), slog.String("error", err.Error()))
		// The host may have it after all: whatever it made is removed.
		if err := svc.bounce(ctx, p); err != nil {
			return f, nil, err
		}
		t.request.Exclude = append(t.request.Exclude, f.ID)
		if backoff.Sleep(ctx, v.Wait) != nil {
			return f, nil, errors.Join(ctx.Err(), err)
		}
	}
}

// charge chooses a host and notes it in the row. A host that was shut since the
// view was read is not called: another is chosen.
func (svc *Service) charge(ctx context.Context, p *plan, t *attempts) (host.Facts, error) {
	for {
		t.chosen++
		if err := svc.Placer.Score(ctx, t.rules, &t.request); err != nil {
			return host.Facts{}, err
		}
		c := placement.Choice{Request: t.request, Attempt: t.chosen, PreviousErr: t.last, Tenant: p.who}
		var err error
		if c.Decision, c.At, err = svc.Placer.Choose(ctx, t.rules, t.request); err != nil {
			if placement.IsNoFit(err) {
				c.Rejection, p.missed = err, &c
			}
			return host.Facts{}, &unplaced{err, c.Decision}
		}
		var f host.Facts
		var row sandbox.Sandbox
		var shut string
		err = svc.DB.Update(ctx, func(tx *store.Tx) (err error) {
			if f, shut, err = gate(ctx, tx, c.Decision.Host); err != nil || shut != "" && !t.request.Force {
				return err
			}
			row, err = chargedIn(ctx, tx, p.row, c)
			return err
		})
		switch {
		case err != nil:
			return f, changed(err, p.row.ID)
		case shut == "" || t.request.Force:
			p.row = row
			return f, nil
		}
		svc.Fleet.Ledger.Release(p.row.ID)
		svc.Fleet.Invalidate()
		svc.Placer.CountRejected(1)
		t.last = fault.New(fault.NoHost, "host %s: %s", c.Decision.Host, shut)
		if t.request.Direct != "" {
			return f, t.last
		}
		t.request.Exclude = append(t.request.Exclude, c.Decision.Host)
	}
}

// gate reads the row of a host just before it is called, and says why it may
// not be; empty: it may. How long it was silent is the scheduler's to judge.
func gate(ctx context.Context, tx *store.Tx, id host.ID) (f host.Facts, shut string, err error) {
	f, err = sandboxdb.GetHost(ctx, tx, id)
	switch {
	case errors.Is(err, fault.HostUnknown):
		return host.Facts{Registration: host.Registration{ID: id}}, "it was removed", nil
	case err != nil:
		return f, "", err
	case f.Cordoned:
		return f, "it was cordoned", nil
	case !f.Ready:
		return f, "it is not ready: " + f.Reason, nil
	}
	return f, "", nil
}

// askHost asks one host until it makes the sandbox, or is left. The verdict
// says whether another may be asked. A host that is asked again knows the
// sandbox by its id, so that an answer that was lost makes no second one.
func (svc *Service) askHost(ctx context.Context, p *plan, f host.Facts, t *attempts) (*hostpb.CreateSandboxResponse, scheduler.Verdict, error) {
	for tries := 1; ; tries++ {
		made, err := svc.callCreate(ctx, p, f)
		if err == nil || ctx.Err() == nil {
			svc.Placer.ReportAttempt(t.rules, f.ID, p.row.ID, err)
		}
		if err == nil || ctx.Err() != nil {
			return made, scheduler.Verdict{}, err
		}
		v := t.after(ctx, err)
		if v.Again && t.request.Direct != "" {
			v.SameHost, v.Again = true, tries < directTries
			v.Reason = fmt.Sprintf("a host that is named is asked %d times", directTries)
		}
		svc.retries.WithLabelValues(string(v.Class), map[bool]string{true: "tried again", false: "given up"}[v.Again]).Inc()
		switch {
		case !v.Again:
			if v.Class != scheduler.RetryNone && v.Class != scheduler.RetryExclude {
				err = fmt.Errorf("%w (not tried again: %s)", err, v.Reason)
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

// after notes why a host did not make it and says what to do.
func (t *attempts) after(ctx context.Context, err error) scheduler.Verdict {
	t.last = err
	if hostconn.IsNoCapacity(err) {
		t.full++
	}
	left := time.Duration(1<<63 - 1)
	if until, ok := ctx.Deadline(); ok {
		left = time.Until(until)
	}
	code, transport := placement.RetryCode(err)
	return t.rules.RetryVerdict(&t.used, code, transport, left)
}

// explain words a choice that found no host after others were tried: hosts
// that said that they are full are no missing hosts.
func (t *attempts) explain(err error) error {
	var u *unplaced
	switch {
	case t.last == nil || !errors.As(err, &u):
		return err
	case t.full > 0 && errors.Is(err, fault.NoHost):
		return &unplaced{fault.Wrap(fault.NoCapacity, t.last, "%d hosts had no room after all; %s", t.full, err), u.decision}
	}
	return errors.Join(err, t.last)
}

func (svc *Service) callCreate(ctx context.Context, p *plan, f host.Facts) (*hostpb.CreateSandboxResponse, error) {
	client, err := svc.Hosts.Client(f)
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, svc.onOneHost(p))
	defer cancel()
	answer, err := client.CreateSandbox(bounded, p.order())
	switch {
	case err == nil:
		return answer, nil
	case ctx.Err() == nil && (bounded.Err() != nil || status.Code(err) == codes.DeadlineExceeded || errors.Is(serve.FromGRPC(err), fault.Deadline)): // the host's clock may be the first to say so
		return nil, fault.Wrap(fault.HostUnreachable, err, "host %s did not make sandbox %s in %s", f.ID, p.row.ID, svc.onOneHost(p))
	}
	return nil, hostconn.Error(ctx, err, f.ID)
}

// onOneHost is how long one host may take: it may not use up the time in which
// another could make the sandbox.
func (svc *Service) onOneHost(p *plan) time.Duration {
	return svc.CreateTimeout*2/3 + p.probe.Limit()
}

// bounce takes a sandbox back from a host: the row is free for another, and
// the host is told to remove what it may have made.
func (svc *Service) bounce(ctx context.Context, p *plan) error {
	svc.Fleet.Ledger.Release(p.row.ID)
	var row sandbox.Sandbox
	err := svc.DB.Update(ctx, func(tx *store.Tx) (err error) {
		row, err = bounceIn(ctx, tx, p.row)
		return err
	})
	if err != nil {
		return changed(err, p.row.ID)
	}
	p.row = row
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
	return nil
}

func bounceIn(ctx context.Context, tx *store.Tx, row sandbox.Sandbox) (sandbox.Sandbox, error) {
	from := row.HostID
	row.HostID = ""
	row, err := sandboxdb.MoveSandbox(ctx, tx, row, sandbox.OnBounced)
	if err != nil {
		return row, err
	}
	return row, lifecycle.EnqueueRemoval(ctx, tx, lifecycle.Removal{SandboxID: row.ID, HostID: from, Reason: "bounced"}, 0)
}
