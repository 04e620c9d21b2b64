package placement

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/extscore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Rules are the compiled scheduler rules. Only their counters change, and a create keeps the rules
// that it started with.
type Rules struct {
	Scheduler *scheduler.Scheduler
	Retry     *scheduler.RetryPolicy
	Affinity  *scheduler.AffinityPolicy
	Breakers  *scheduler.Breakers
	Budget    *RetryBudget
	external  *extscore.Client // nil without external scorers

	document *scheduler.Rules // the document that they were compiled from
	hash     string           // the hash of the file; empty for the defaults
	since    time.Time
	warnings []string
}

// Queue returns the limits and weights of the admission queue.
func (r *Rules) Queue() scheduler.QueueConfig { return r.document.Queue }

// RetryBudget is a retry budget that all creates of a master share.
type RetryBudget struct {
	mu sync.Mutex
	*scheduler.RetryBudget
}

// newRules compiles a document. It carries over the state of older rules: circuit breakers, the
// retry budget and failing scorers.
func newRules(
	staleAfter time.Duration, d *scheduler.Rules, older *Rules, seen func(scorer, outcome string, took time.Duration),
) (*Rules, error) {
	s := d.Scheduler
	s.StaleAfter = staleAfter
	r := &Rules{document: d}
	var err error
	if r.Scheduler, err = scheduler.New(s); err != nil {
		return nil, err
	}
	if r.Retry, err = scheduler.NewRetryPolicy(d.Retry); err != nil {
		return nil, err
	}
	if r.Affinity, err = scheduler.NewAffinityPolicy(d.Affinity, d.Scheduler.Scarce); err != nil {
		return nil, err
	}
	if r.Breakers, err = scheduler.NewBreakers(d.Breaker); err != nil {
		return nil, err
	}
	if older == nil {
		r.Budget = &RetryBudget{RetryBudget: r.Retry.Budget()}
	} else {
		older.Breakers.Reconfigure(r.Breakers)
		r.Breakers = older.Breakers
		r.Budget = older.Budget
		r.Budget.mu.Lock()
		r.Budget.Reconfigure(r.Retry)
		r.Budget.mu.Unlock()
	}
	switch {
	case len(d.External.Scorers) == 0:
	case older != nil && reflect.DeepEqual(older.document.External.Scorers, d.External.Scorers):
		r.external = older.external
	default:
		r.external = extscore.New(d.External, seen)
	}
	return r, nil
}

// Score calls the external scorers, if any, about the best hosts for q. The scores are stored in q,
// so that the decision can be recorded and replayed. The fleet is not locked during the calls.
func (pl *Placer) Score(ctx context.Context, r *Rules, q *scheduler.Request) error {
	q.External = nil
	if r.external == nil || q.Direct != "" {
		return nil
	}
	if _, _, err := pl.Fleet.View(ctx); err != nil {
		return err
	}
	var ask *extscore.Query
	pl.Fleet.WithView(func(v *scheduler.View, now time.Time) { ask = r.Question(v, pl.Fleet.Ledger, q, now) })
	return r.Score(ctx, q, ask)
}

// Score sends the question ask to the external scorers, unless it is nil, and stores their response in q.
func (r *Rules) Score(ctx context.Context, q *scheduler.Request, ask *extscore.Query) (err error) {
	if ask != nil {
		q.External, err = r.external.Score(ctx, *ask)
	}
	return err
}

// Question returns the scorers' request for q, or nil if fewer than two hosts fit. If none does,
// the decision itself reports why.
func (r *Rules) Question(v *scheduler.View, l *scheduler.Ledger, q *scheduler.Request, now time.Time) *extscore.Query {
	if r.external == nil {
		return nil
	}
	best, err := r.Scheduler.Best(v, l, *q, r.document.External.Candidates, now)
	if err != nil || len(best) < 2 {
		return nil
	}
	return questionOf(v, q, best)
}

func questionOf(v *scheduler.View, q *scheduler.Request, best []scheduler.Scored) *extscore.Query {
	amounts := func(r host.Resources) extscore.Resources { return extscore.Resources(r) }
	out := &extscore.Query{
		Request: extscore.Request{
			SandboxID: string(q.Sandbox), TemplateID: string(q.Template), ArtifactID: string(q.Artifact), InstanceType: q.InstanceType,
			Labels: q.Labels, Resources: amounts(q.Resources),
		},
		Candidates: make([]extscore.Candidate, 0, len(best)),
	}
	for _, b := range best {
		f, _ := v.Host(b.Host) // The host exists, because the list came from this view.
		out.Candidates = append(out.Candidates, extscore.Candidate{
			HostID: string(b.Host), Score: b.Score, InstanceType: f.InstanceType, Zone: f.Zone, Labels: f.Labels,
			Allocatable: amounts(f.Allocatable), Allocated: amounts(f.Allocated), Sandboxes: f.Sandboxes, CPUUtil: f.CPUUtil,
		})
	}
	return out
}
