package create

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/template"
)

// errShut rolls a transaction back whose hosts were shut since they were chosen.
var errShut = errors.New("hosts were shut")

// beginBatch stores all sandboxes of a batch with their hosts, or returns what
// an earlier batch of the same request made.
func (svc *Service) beginBatch(ctx context.Context, b *batch) (again []string, err error) {
	if again, err = svc.mergeBatch(ctx, b); err != nil || again != nil {
		return again, err
	}
	for _, p := range b.parts {
		p.err, p.made = nil, false
		p.t = &attempts{rules: b.rules, request: p.asks}
		p.t.request.Seed, p.missed = rand.Uint64(), nil
		b.rules.Budget.Credit()
	}
	if err := svc.locateBatch(ctx, b); err != nil {
		return nil, err
	}
	svc.Fleet.Invalidate() // one look more is little beside what it is for
	if err := svc.scoreBatch(ctx, b); err != nil {
		return nil, err
	}
	for {
		if err := svc.chooseBatch(ctx, b, b.parts); err != nil {
			return nil, err
		}
		var shut map[host.ID]string
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
			shut, again = nil, nil
			if b.sub.ID == "" {
				if shut, err = svc.storeBatch(ctx, tx, b); err == nil && len(shut) > 0 {
					err = errShut
				}
				return err
			}
			if again, err = b.earlier(ctx, tx); err != nil || again != nil {
				return err
			}
			_, err = tx.Once(ctx, b.sub, func() ([]byte, error) {
				var err error
				if shut, err = svc.storeBatch(ctx, tx, b); err == nil && len(shut) > 0 {
					err = errShut
				}
				if err != nil {
					return nil, err
				}
				return b.entries()
			})
			return err
		})
		if again != nil {
			svc.discharge(b.parts)
		}
		if !errors.Is(err, errShut) {
			return again, err
		}
		svc.shutOut(b.parts, shut)
	}
}

// scoreBatch asks the external scorers once for all requests of a template, a
// kind and a size.
func (svc *Service) scoreBatch(ctx context.Context, b *batch) error {
	type shape struct {
		template  template.ID
		kind      string
		driver    string
		resources host.Resources
	}
	asked := map[shape]map[host.ID]float64{}
	for _, p := range b.parts {
		q := &p.t.request
		s := shape{q.Template, q.InstanceType, q.Driver, q.Resources}
		scores, ok := asked[s]
		if !ok {
			if err := svc.Placer.Score(ctx, b.rules, q); err != nil {
				return err
			}
			scores, asked[s] = q.External, q.External
		}
		q.External = scores
	}
	return nil
}

// shutOut keeps those parts away from shut hosts that were to go there.
func (svc *Service) shutOut(parts []*part, shut map[host.ID]string) {
	svc.Fleet.Invalidate()
	svc.Placer.CountRejected(len(shut))
	for _, p := range parts {
		if p.err != nil {
			continue
		}
		// All are chosen anew, in one step: what one had may suit another.
		svc.Fleet.Ledger.Release(p.row.ID)
		for _, id := range slices.Sorted(maps.Keys(shut)) {
			p.t.last = fault.New(fault.NoHost, "host %s: %s", id, shut[id])
			if !slices.Contains(p.t.request.Exclude, id) {
				p.t.request.Exclude = append(p.t.request.Exclude, id)
			}
		}
		if p.t.request.Direct != "" {
			p.t.request.Scope = []host.ID{""} // nobody else will do
		}
	}
}

// locateBatch is locate for all. What many ask in the same words is looked up
// once.
func (svc *Service) locateBatch(ctx context.Context, b *batch) error {
	var last *part
	for _, p := range b.parts {
		if last != nil && last.req.InsIP == p.req.InsIP && last.req.Affinity == p.req.Affinity && p.req.Affinity != nil {
			p.t.request.Affinity, p.t.request.Direct = last.t.request.Affinity, last.t.request.Direct
		} else if err := svc.locate(ctx, p.plan, &p.t.request); err != nil {
			return err
		}
		last, p.away = p, p.t.request.Affinity
	}
	return nil
}

// chooseBatch chooses and charges hosts for those parts, in one step. Of a batch
// that is to be whole, one that finds no host is everybody's refusal.
func (svc *Service) chooseBatch(ctx context.Context, b *batch, parts []*part) error {
	if _, _, err := svc.Fleet.View(ctx); err != nil {
		return err
	}
	open := slices.DeleteFunc(slices.Clone(parts), func(p *part) bool { return p.err != nil })
	began := time.Now()
	var decisions []scheduler.Decision
	var errs []error
	var at time.Time
	svc.Fleet.WithView(func(v *scheduler.View, now time.Time) {
		at = now
		if slices.ContainsFunc(open, func(p *part) bool { return keepsApart(p.away) }) {
			decisions, errs = svc.chooseApart(v, b, open, now)
			return
		}
		list := make([]scheduler.Request, len(open))
		for i, p := range open {
			list[i] = p.t.request
		}
		decisions, errs = b.rules.Scheduler.ChooseAll(v, svc.Fleet.Ledger, list, b.all, now)
	})
	took := time.Since(began) / time.Duration(max(1, len(open)))
	var refused error
	for i, p := range open {
		p.t.chosen++
		p.c = placement.Choice{Request: p.t.request, Decision: decisions[i], Attempt: p.t.chosen, At: at, PreviousErr: p.t.last, Tenant: p.who}
		svc.Placer.ObserveDecision(decisions[i], took)
		if errs[i] == nil {
			continue
		}
		if placement.IsNoFit(errs[i]) {
			p.c.Rejection, p.missed = errs[i], &p.c
		}
		p.err = p.t.explain(&unplaced{errs[i], decisions[i]})
		if u := new(unplaced); refused == nil || errors.As(p.err, &u) && u.decision.Considered > 0 {
			refused = p.err
		}
	}
	if b.all {
		return refused
	}
	return nil
}

func keepsApart(a *scheduler.Affinity) bool { return a != nil && len(a.Spread) > 0 }

// chooseApart chooses one after the other: those that keep apart count those of
// the same batch too.
func (svc *Service) chooseApart(v *scheduler.View, b *batch, parts []*part, now time.Time) (decisions []scheduler.Decision, errs []error) {
	decisions, errs = make([]scheduler.Decision, len(parts)), make([]error, len(parts))
	at := map[*part]host.ID{} // where those of the batch are
	for _, p := range b.parts {
		if p.err == nil && p.row.HostID != "" && !slices.Contains(parts, p) {
			at[p] = p.row.HostID
		}
	}
	for i, p := range parts {
		r := &p.t.request
		if keepsApart(p.away) {
			r.Affinity, errs[i] = apartFrom(p, at)
		}
		if errs[i] == nil {
			decisions[i], errs[i] = b.rules.Scheduler.Choose(v, svc.Fleet.Ledger, *r, now)
		}
		if errs[i] == nil {
			at[p] = decisions[i].Host
			continue
		}
		if !b.all {
			continue
		}
		for k := range parts {
			if k < i {
				svc.Fleet.Ledger.Release(parts[k].row.ID)
			}
			errs[k] = errs[i]
		}
		return decisions, errs
	}
	return decisions, errs
}

// apartFrom adds to the peers of p those of its batch that carry the labels it
// keeps apart from.
func apartFrom(p *part, at map[*part]host.ID) (*scheduler.Affinity, error) {
	all := *p.away
	all.Spread = slices.Clone(all.Spread)
	for i := range all.Spread {
		peers := maps.Clone(all.Spread[i].Peers)
		if peers == nil {
			peers = map[host.ID]int{}
		}
		for other, h := range at {
			if carries(other.row.Metadata, p.req.Affinity.Spread[i].Labels) {
				peers[h]++
			}
		}
		all.Spread[i].Peers = peers
	}
	return all.Checked()
}

func carries(have, want map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// runBatch has the hosts make what is stored, and notes in one commit what came
// of it. Of a batch that is to be whole, one that fails ends all.
func (svc *Service) runBatch(ctx context.Context, b *batch, limit time.Duration) ([]*part, error) {
	ids := []sandbox.ID{}
	for _, p := range b.parts {
		if p.err == nil {
			ids = append(ids, p.row.ID)
		}
	}
	if len(ids) == 0 {
		return b.parts, b.parts[0].err
	}
	defer svc.keepMaking(ctx, ids...)()
	if err := svc.Failpoint("master.batch.after_rows"); err != nil {
		return nil, err
	}
	truths := make([]*hostpb.HostTruth, len(b.parts))
	err := svc.makeBatch(ctx, b, truths)
	if err == nil {
		if err := svc.Failpoint("master.batch.after_hosts"); err != nil {
			return nil, err
		}
	}
	return svc.settleBatch(ctx, b, truths, inTime(ctx, limit, err))
}

// makeBatch calls the hosts, and places anew what they did not make.
func (svc *Service) makeBatch(ctx context.Context, b *batch, truths []*hostpb.HostTruth) error {
	todo := make([]int, 0, len(b.parts))
	for i, p := range b.parts {
		if p.err == nil {
			todo = append(todo, i)
		}
	}
	for round := 0; len(todo) > 0; round++ {
		verdicts := make([]scheduler.Verdict, len(b.parts))
		var group errgroup.Group
		group.SetLimit(placement.MaxBatchCalls)
		for _, i := range todo {
			group.Go(func() error {
				p := b.parts[i]
				made, v, err := svc.askHost(ctx, p.plan, p.host, p.t)
				verdicts[i], p.err = v, err
				if err == nil {
					p.made, p.row.IP, truths[i] = true, made.GetSandbox().GetIp(), made.GetTruth()
					p.row.Life.Driver = made.GetSandbox().GetDriver()
				}
				return nil
			})
		}
		_ = group.Wait() // each failure is in its part
		var again []int
		pause := time.Duration(0)
		for _, i := range todo {
			switch p := b.parts[i]; {
			case p.made:
			case verdicts[i].Again && ctx.Err() == nil && round < batchRounds:
				again, pause = append(again, i), max(pause, verdicts[i].Wait)
			case b.all:
				return p.err
			}
		}
		if len(again) == 0 {
			return nil
		}
		err := backoff.Sleep(ctx, pause)
		if err == nil {
			todo, err = svc.placeAnew(ctx, b, again)
		}
		if err != nil && b.all {
			return err
		}
		if err != nil { // those that hosts have made stay
			for _, i := range again {
				b.parts[i].err = cmp.Or(b.parts[i].err, err)
			}
			return nil
		}
	}
	return nil
}

// placeAnew takes sandboxes back from the hosts that did not make them and gives
// them to others, in one commit. Those for which there is none have failed.
func (svc *Service) placeAnew(ctx context.Context, b *batch, again []int) (todo []int, err error) {
	var parts []*part
	for _, i := range again {
		p := b.parts[i]
		svc.Fleet.Ledger.Release(p.row.ID)
		p.t.request.Exclude, p.err = append(p.t.request.Exclude, p.host.ID), nil
		parts = append(parts, p)
	}
	for {
		if err := svc.chooseBatch(ctx, b, parts); err != nil {
			return nil, err
		}
		var shut map[host.ID]string
		rows, fates := make([]sandbox.Sandbox, len(parts)), make([]error, len(parts))
		from := make([]host.ID, len(parts))
		for i, p := range parts {
			from[i] = p.row.HostID
		}
		err := svc.DB.Update(ctx, func(tx *store.Tx) (err error) {
			if shut, err = b.gates(ctx, tx, parts); err == nil && len(shut) > 0 {
				err = errShut
			}
			for i, p := range parts {
				if err != nil {
					return err
				}
				if fates[i] = p.err; p.err != nil {
					continue
				}
				if rows[i], err = bounceIn(ctx, tx, p.row); err == nil {
					rows[i], err = chargedIn(ctx, tx, rows[i], p.c)
				}
				if errors.Is(err, fault.VersionConflict) && !b.all {
					fates[i], err = changed(err, p.row.ID), nil
				}
			}
			return err
		})
		if errors.Is(err, errShut) {
			svc.shutOut(parts, shut)
			continue
		}
		if err != nil {
			return nil, changed(err, parts[0].row.ID)
		}
		for i, p := range parts {
			if p.err = fates[i]; p.err == nil {
				svc.Log.InfoContext(ctx, "sandbox placed anew", slog.String("sandbox_id", string(p.row.ID)), slog.String("host_id", string(from[i])))
				p.row = rows[i]
				todo = append(todo, again[i])
			}
		}
		svc.Outbox.Notify(outbox.TopicSandboxDelete)
		return todo, nil
	}
}

// settleBatch writes what came of a batch, in one commit and whether or not the
// caller is still there. Nothing is left of those that failed.
func (svc *Service) settleBatch(ctx context.Context, b *batch, truths []*hostpb.HostTruth, why error) ([]*part, error) {
	fresh, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*hostconn.CallTimeout)
	defer cancel()
	if why == nil && errors.Is(ctx.Err(), context.Canceled) {
		why = ctx.Err() // nobody would know of them
	}
	rows, fates := make([]sandbox.Sandbox, len(b.parts)), make([]error, len(b.parts))
	err := svc.DB.UpdateWithRetry(fresh, func(tx *store.Tx) error {
		for i, p := range b.parts {
			rows[i], fates[i] = p.row, p.err
			if p.err != nil || why != nil {
				continue
			}
			row, err := sandboxdb.MoveSandbox(fresh, tx, p.row, sandbox.OnStarted)
			if errors.Is(err, fault.VersionConflict) {
				fates[i] = changed(err, p.row.ID)
				if b.all {
					return fates[i]
				}
				continue
			}
			if err != nil {
				return err
			}
			if rows[i] = row; err == nil {
				err = svc.Routing.Enqueue(fresh, tx, row.ID)
			}
			if err != nil {
				return err
			}
		}
		for i, p := range b.parts {
			if fate := errors.Join(fates[i], why); fate != nil && p.row.Version > 0 {
				if err := svc.abandonIn(fresh, tx, p.plan, fate); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err != nil && why == nil { // the sandboxes are there, and the rows cannot say so
		return svc.settleBatch(ctx, b, truths, err)
	}
	if err != nil {
		svc.Log.ErrorContext(ctx, "failed batch not undone; a sweep will try again", slog.String("error", err.Error()))
	}
	for i, p := range b.parts {
		if p.row, p.err = rows[i], errors.Join(fates[i], why); p.err != nil {
			svc.Fleet.Ledger.Release(p.row.ID)
		} else {
			svc.Fleet.Confirm(p.row.ID, p.host.ID, p.row.ChangedAt, truths[i])
		}
	}
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
	svc.Outbox.Notify(outbox.TopicRoute)
	if why != nil || !slices.ContainsFunc(b.parts, func(p *part) bool { return p.err == nil }) {
		return b.parts, errors.Join(why, b.parts[0].err)
	}
	return b.parts, nil
}
