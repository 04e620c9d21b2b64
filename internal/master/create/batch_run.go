package create

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// errUnschedulable rolls back a transaction whose chosen hosts are no longer schedulable.
var errUnschedulable = errors.New("hosts became unschedulable")

// beginBatch stores all members with their hosts, or returns the entries of an earlier batch with
// the same request ID.
func (svc *Service) beginBatch(ctx context.Context, b *batch) (earlier []string, err error) {
	if earlier, err = svc.mergeBatch(ctx, b); err != nil || earlier != nil {
		return earlier, err
	}
	for i, p := range b.members {
		p.err = nil
		p.created = nil
		p.attempts = &attempts{rules: b.rules, request: p.request}
		p.attempts.request.Seed = rand.Uint64()
		p.rejected = nil
		b.room.Apply(i, &p.attempts.request)
		b.rules.Budget.Credit()
	}
	if err := svc.resolveBatchConstraints(ctx, b); err != nil {
		return nil, err
	}
	svc.Fleet.Invalidate() // A fresh view costs little next to a batch.
	if err := svc.scoreBatch(ctx, b); err != nil {
		return nil, err
	}
	for {
		if err := svc.chooseBatch(ctx, b, b.members); err != nil {
			return nil, err
		}
		var unschedulable map[host.ID]string
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			unschedulable = nil
			earlier = nil
			if b.sub.ID == "" {
				unschedulable, err = svc.storeBatch(ctx, tx, b)
				return err
			}
			if earlier, err = b.earlier(ctx, tx); err != nil || earlier != nil {
				return err
			}
			_, err = tx.Once(ctx, b.sub, func() ([]byte, error) {
				var err error
				unschedulable, err = svc.storeBatch(ctx, tx, b)
				if err != nil {
					return nil, err
				}
				return b.entries()
			})
			return err
		})
		if earlier != nil {
			svc.releaseAll(b.members)
		}
		if !errors.Is(err, errUnschedulable) {
			return earlier, err
		}
		svc.excludeHosts(b.members, unschedulable)
	}
}

// scoreBatch calls the external scorers once for each distinct template, instance type, driver and
// size.
func (svc *Service) scoreBatch(ctx context.Context, b *batch) error {
	type shape struct {
		template  template.ID
		kind      string
		driver    string
		resources host.Resources
	}
	requested := map[shape]map[host.ID]float64{}
	for _, p := range b.members {
		q := &p.attempts.request
		s := shape{q.Template, q.InstanceType, q.Driver, q.Resources}
		scores, ok := requested[s]
		if !ok {
			if err := svc.Placer.Score(ctx, b.rules, q); err != nil {
				return err
			}
			scores = q.External
			requested[s] = q.External
		}
		q.External = scores
	}
	return nil
}

// excludeHosts keeps the members away from unschedulable hosts.
func (svc *Service) excludeHosts(members []*member, unschedulable map[host.ID]string) {
	svc.Fleet.Invalidate()
	svc.Placer.CountRejected(len(unschedulable))
	for _, p := range members {
		if p.err != nil {
			continue
		}
		// All members are placed again in one step, because one's host may suit another.
		svc.Fleet.Ledger.Release(p.row.ID)
		for _, id := range slices.Sorted(maps.Keys(unschedulable)) {
			p.attempts.last = fault.New(fault.NoHost, "host %s: %s", id, unschedulable[id])
			if !slices.Contains(p.attempts.request.Exclude, id) {
				p.attempts.request.Exclude = append(p.attempts.request.Exclude, id)
			}
		}
		if p.attempts.request.Direct != "" && p.from.ID == "" {
			p.attempts.request.Scope = []host.ID{""} // No other host is allowed, so this scope matches none.
		}
	}
}

// resolveBatchConstraints looks up the parts of all members' requests that depend on the current fleet. Consecutive
// members with equal constraints share one lookup.
func (svc *Service) resolveBatchConstraints(ctx context.Context, b *batch) error {
	var last *member
	for _, p := range b.members {
		if last != nil && last.req.InsIP == p.req.InsIP && last.req.Affinity == p.req.Affinity && p.req.Affinity != nil {
			svc.Placer.FindShares(ctx, &p.attempts.request)
			p.attempts.request.Affinity = last.attempts.request.Affinity
			p.attempts.request.Direct = last.attempts.request.Direct
		} else if err := svc.resolveConstraints(ctx, p.plan, &p.attempts.request); err != nil {
			return err
		}
		last = p
		p.baseAffinity = p.attempts.request.Affinity
	}
	return nil
}

// chooseBatch chooses and reserves hosts for members in one step. In all-or-nothing mode, one
// unplaced member fails them all.
func (svc *Service) chooseBatch(ctx context.Context, b *batch, members []*member) error {
	if _, _, err := svc.Fleet.View(ctx); err != nil {
		return err
	}
	open := pending(members)
	start := time.Now()
	var decisions []scheduler.Decision
	var errs []error
	var at time.Time
	svc.Fleet.WithView(func(v *scheduler.View, now time.Time) {
		at = now
		if slices.ContainsFunc(open, func(p *member) bool { return hasSpread(p.baseAffinity) || p.portable != nil }) {
			decisions, errs = svc.chooseSpread(v, b, open, now)
			return
		}
		list := make([]scheduler.Request, len(open))
		for i, p := range open {
			list[i] = p.attempts.request
		}
		decisions, errs = b.rules.Scheduler.ChooseAll(v, svc.Fleet.Ledger, list, b.allOrNothing, now)
	})
	took := time.Since(start) / time.Duration(max(1, len(open)))
	var rejection error
	for i, p := range open {
		p.attempts.chosen++
		p.choice = placement.Choice{
			Request: p.attempts.request, Decision: decisions[i], Attempt: p.attempts.chosen,
			At: at, PreviousErr: p.attempts.last, Tenant: p.queue,
		}
		svc.Placer.ObserveDecision(decisions[i], took)
		if errs[i] == nil {
			continue
		}
		if placement.IsNoFit(errs[i]) {
			p.choice.Rejection = errs[i]
			p.rejected = &p.choice
		}
		p.err = p.attempts.explain(&unplaced{errs[i], decisions[i]})
		if u := new(unplaced); rejection == nil || errors.As(p.err, &u) && u.decision.Considered > 0 {
			rejection = p.err
		}
	}
	if b.allOrNothing {
		return rejection
	}
	return nil
}

func hasSpread(a *scheduler.Affinity) bool { return a != nil && len(a.Spread) > 0 }

// chooseSpread places members one at a time, so that spread constraints count the earlier ones, and
// forks fill the host of their snapshot before they use others.
func (svc *Service) chooseSpread(
	v *scheduler.View, b *batch, members []*member, now time.Time,
) (decisions []scheduler.Decision, errs []error) {
	decisions = make([]scheduler.Decision, len(members))
	errs = make([]error, len(members))
	at := map[*member]host.ID{} // It has the hosts of the members that are placed so far.
	for _, p := range b.members {
		if p.err == nil && p.row.HostID != "" && !slices.Contains(members, p) {
			at[p] = p.row.HostID
		}
	}
	for i, p := range members {
		r := &p.attempts.request
		if hasSpread(p.baseAffinity) {
			r.Affinity, errs[i] = spreadWithin(p, at)
		}
		if errs[i] == nil {
			decisions[i], errs[i] = svc.chooseMember(v, p, now)
		}
		if errs[i] == nil {
			at[p] = decisions[i].Host
			continue
		}
		if !b.allOrNothing {
			continue
		}
		for k := range members {
			if k < i {
				svc.Fleet.Ledger.Release(members[k].row.ID)
			}
			errs[k] = errs[i]
		}
		return decisions, errs
	}
	return decisions, errs
}

// spreadWithin adds the placed members that match p's spread labels to its peers.
func spreadWithin(p *member, at map[*member]host.ID) (*scheduler.Affinity, error) {
	all := *p.baseAffinity
	all.Spread = slices.Clone(all.Spread)
	for i := range all.Spread {
		peers := maps.Clone(all.Spread[i].Peers)
		if peers == nil {
			peers = map[host.ID]int{}
		}
		for other, h := range at {
			if hasLabels(other.row.Metadata, p.req.Affinity.Spread[i].Labels) {
				peers[h]++
			}
		}
		all.Spread[i].Peers = peers
	}
	return all.Checked()
}

func hasLabels(have, want map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// runBatch calls the hosts and records the results in one commit. In all-or-nothing mode, one
// failure terminates all members.
func (svc *Service) runBatch(ctx context.Context, b *batch, limit time.Duration) ([]*member, error) {
	ids := []sandbox.ID{}
	for _, p := range b.members {
		if p.err == nil {
			ids = append(ids, p.row.ID)
		}
	}
	if len(ids) == 0 {
		return b.members, b.members[0].err
	}
	defer svc.startHeartbeat(ids...)()
	if err := svc.Failpoint("master.batch.after_rows"); err != nil {
		return nil, err
	}
	move := func(ctx context.Context, failed []*member, delay time.Duration) error {
		return svc.moveMembers(ctx, b, failed, delay)
	}
	err := svc.createMembers(ctx, b.members, rescheduling{allOrNothing: b.allOrNothing, maxRounds: batchRounds, move: move})
	if err == nil {
		if err := svc.Failpoint("master.batch.after_hosts"); err != nil {
			return nil, err
		}
	}
	return svc.finishBatch(ctx, b, wrapTimeout(ctx, limit, err))
}

// moveMembers moves failed members to other hosts in one commit, after a delay. Members for which there
// is none have failed.
func (svc *Service) moveMembers(ctx context.Context, b *batch, members []*member, delay time.Duration) error {
	if err := backoff.Sleep(ctx, delay); err != nil {
		return err
	}
	for _, p := range members {
		svc.Fleet.Ledger.Release(p.row.ID)
		p.err = nil
	}
	for {
		if err := svc.chooseBatch(ctx, b, members); err != nil {
			return err
		}
		var unschedulable map[host.ID]string
		rows, results := make([]sandbox.Sandbox, len(members)), make([]error, len(members))
		err := svc.DB.Update(ctx, func(tx *store.Tx) (err error) {
			unschedulable, err = b.recheckHosts(ctx, tx, members)
			for i, p := range members {
				if err != nil {
					return err
				}
				results[i] = p.err
				if p.err != nil {
					continue
				}
				if rows[i], err = unassignTx(ctx, tx, p.row); err == nil {
					rows[i], err = assignHost(ctx, tx, rows[i], p.choice)
				}
				if errors.Is(err, fault.VersionConflict) && !b.allOrNothing {
					results[i] = deletedError(err, p.row.ID)
					err = nil
				}
			}
			return err
		})
		if errors.Is(err, errUnschedulable) {
			svc.excludeHosts(members, unschedulable)
			continue
		}
		if err != nil {
			return deletedError(err, members[0].row.ID)
		}
		for i, p := range members {
			p.err = results[i]
			if p.err == nil {
				p.row = rows[i]
			}
		}
		svc.Outbox.Notify(outbox.TopicSandboxDelete)
		return nil
	}
}

// finishBatch records the results in one commit, even if the caller has disconnected, and cleans up
// the members that failed.
func (svc *Service) finishBatch(ctx context.Context, b *batch, cause error) ([]*member, error) {
	fresh, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*hostconn.CallTimeout)
	defer cancel()
	if cause == nil && errors.Is(ctx.Err(), context.Canceled) {
		cause = ctx.Err() // The batch fails, because its caller would never learn the sandboxes' IDs.
	}
	rows, results := make([]sandbox.Sandbox, len(b.members)), make([]error, len(b.members))
	err := svc.DB.UpdateWithRetry(fresh, func(tx *store.Tx) error {
		for i, p := range b.members {
			rows[i] = p.row
			results[i] = p.err
			if p.err != nil || cause != nil {
				continue
			}
			row, err := markStarted(fresh, tx, p.row)
			if errors.Is(err, fault.VersionConflict) {
				results[i] = deletedError(err, p.row.ID)
				if b.allOrNothing {
					return results[i]
				}
				continue
			}
			if err == nil {
				rows[i] = row
				err = svc.Routing.Enqueue(fresh, tx, row.ID)
			}
			if err != nil {
				return err
			}
		}
		for i, p := range b.members {
			if result := errors.Join(results[i], cause); result != nil && p.row.Version > 0 {
				if err := svc.abandonTx(fresh, tx, p.plan, result); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil && cause == nil { // The sandboxes exist but cannot be recorded, so they are removed.
		return svc.finishBatch(ctx, b, err)
	}
	if err != nil {
		svc.Log.ErrorContext(ctx, "failed to clean up a failed batch; the sweep will retry", slog.String("error", err.Error()))
	}
	for i, p := range b.members {
		p.row = rows[i]
		p.err = errors.Join(results[i], cause)
		if p.err != nil {
			svc.Fleet.Ledger.Release(p.row.ID)
		} else {
			svc.Fleet.Confirm(p.row.ID, p.host.ID, p.row.ChangedAt, p.created.GetTruth())
		}
	}
	svc.Outbox.Notify(outbox.TopicSandboxDelete, outbox.TopicRoute)
	if cause != nil || !slices.ContainsFunc(b.members, func(p *member) bool { return p.err == nil }) {
		return b.members, errors.Join(cause, b.members[0].err)
	}
	return b.members, nil
}
