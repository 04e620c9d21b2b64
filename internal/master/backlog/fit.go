package backlog

import (
	"context"
	"encoding/json"
	"errors"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Request is a create of one or more sandboxes, which must all fit at once.
type Request struct {
	Owner     string
	Queue     string // the key under which creates take turns
	Sandboxes []Sandbox
	Quota     quota.Demand // zero if the tenant has no limits
	// Wake marks the wake-up of an idle sandbox. It waits only for capacity and quota, because it may
	// also use a host that takes no creates.
	Wake bool
}

// Sandbox is what one sandbox needs of its host.
type Sandbox struct {
	scheduler.Request
	Elsewhere *scheduler.Request // its request for other hosts, if it may leave the host of its saved state
}

func (r Request) size() (sum host.Resources) {
	for _, s := range r.Sandboxes {
		sum = sum.Add(s.Resources)
	}
	return sum
}

// shape returns a key that is equal for requests that fit in the same places.
func (r Request) shape() string {
	s, size := r.Sandboxes[0], r.size()
	// Each wake-up needs a different amount of disk, and a line for each would be slow. So only the order of magnitude
	// counts.
	if r.Wake {
		size.DiskBytes = int64(bits.Len64(uint64(size.DiskBytes)))
	}
	text, _ := json.Marshal([]any{ // These types always encode.
		len(r.Sandboxes), size, s.Template, s.Artifact, s.InstanceType, s.Driver, s.Affinity, s.Scope,
		s.Pin, s.Direct, s.EgressProxy, s.Volumes, s.ReadOnly, s.Downloads, s.Pause, s.IdlePause, s.GPUTypes, r.Wake,
	})
	return string(text)
}

func (r Request) release(l *scheduler.Ledger) {
	for _, s := range r.Sandboxes {
		l.Release(s.Sandbox)
	}
}

var errEarmarked = fault.New(fault.NoCapacity, "the free capacity is held for a larger create that has waited longer")

// attempt places requests on a real or a hypothetical fleet.
type attempt struct {
	scheduler *scheduler.Scheduler
	view      *scheduler.View
	ledger    *scheduler.Ledger
	breakers  *scheduler.Breakers
	now       time.Time
	earmarked []host.ID
}

// reserve reserves capacity for all sandboxes of r and returns their hosts, or reserves nothing.
func (p attempt) reserve(r Request) (hosts []host.ID, _ error) {
	for _, s := range r.Sandboxes {
		id, err := p.reserveOne(s.Request)
		if err != nil && s.Elsewhere != nil {
			if other, failed := p.reserveOne(*s.Elsewhere); failed == nil || errors.Is(failed, fault.NoCapacity) {
				id = other
				err = failed
			}
		}
		if err != nil {
			r.release(p.ledger)
			return nil, err
		}
		hosts = append(hosts, id)
	}
	return hosts, nil
}

// reserveOne reserves a host for one sandbox. It does not use Scheduler.Choose, because that would use up the one probe
// that a half-open circuit breaker allows, which the create itself needs.
func (p attempt) reserveOne(q scheduler.Request) (host.ID, error) {
	q.Breakers = p.breakers
	q.Breakdown = false
	d, err := p.scheduler.Decide(p.view, p.ledger, q, p.now)
	if err != nil {
		return "", err
	}
	if slices.Contains(p.earmarked, d.Host) {
		q.Exclude = p.earmarked // A request that names its host ignores this, so the result is checked again.
		if d, err = p.scheduler.Decide(p.view, p.ledger, q, p.now); err != nil || slices.Contains(p.earmarked, d.Host) {
			return "", errEarmarked
		}
	}
	p.ledger.Reserve(scheduler.Reservation{Sandbox: q.Sandbox, Host: d.Host, Template: q.Template, Resources: q.Resources, At: p.now})
	return d.Host, nil
}

// vacantFleet is the fleet as it would be if all hosts were healthy and empty.
type vacantFleet struct {
	mu     sync.Mutex
	view   *scheduler.View
	ledger *scheduler.Ledger

	unreported bool // A host has just registered, so its artifacts are unknown.
}

// withoutArtifacts returns r as if every host had its artifacts.
func (r Request) withoutArtifacts() Request {
	r.Sandboxes = slices.Clone(r.Sandboxes)
	for i := range r.Sandboxes {
		r.Sandboxes[i].Artifact = ""
	}
	return r
}

// fitVacant returns why r would not fit the hosts of v even if they were healthy and empty. Without hosts, it
// cannot tell, and returns nil.
func (b *Backlog) fitVacant(v *scheduler.View, r Request) error {
	if v.Len() == 0 {
		return nil
	}
	f := &b.vacant
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := v.BuiltAt(); f.view == nil || !f.view.BuiltAt().Equal(now) {
		hosts := v.Hosts()
		f.unreported = slices.ContainsFunc(hosts, func(h host.Record) bool { return h.Reason == host.ReasonUnreported })
		for i := range hosts {
			hosts[i] = scheduler.Emptied(hosts[i], now)
		}
		f.view = scheduler.NewView(hosts, now)
		f.ledger = scheduler.NewLedger()
	}
	if f.unreported {
		r = r.withoutArtifacts()
	}
	defer r.release(f.ledger)
	_, err := attempt{scheduler: b.Placer.Rules.Load().Scheduler, view: f.view, ledger: f.ledger, now: v.BuiltAt()}.reserve(r)
	return err
}

var errIneligible = errors.New("no host is eligible")

// checkPossible fails for a request that can never fit.
func (b *Backlog) checkPossible(ctx context.Context, r Request) error {
	if err := quota.CheckLimits(ctx, r.Quota); err != nil {
		return err
	}
	for fresh := false; ; fresh = true {
		v, _, err := b.Fleet.View(ctx)
		if err != nil {
			return err
		}
		switch err := b.fitVacant(v, r); {
		case err == nil:
			return nil
		case !fresh:
			b.Fleet.Invalidate() // The view may lack a new host or a new template.
		case errors.Is(err, fault.NoCapacity):
			why := strings.TrimSuffix(describe(err), ": "+fault.NoCapacity.Name)
			if len(r.Sandboxes) > 1 {
				why = "a batch needs room for all of its sandboxes at once; for the first without room: " + why
			}
			return &fault.Error{
				Code: fault.NoCapacity, Message: "the create would not fit even if the hosts were empty: " + why,
				Remedy: "request fewer resources or sandboxes, or add a larger host",
			}
		default:
			return errIneligible
		}
	}
}

// describe returns the text of a cause without the ID of its sandbox, which does not exist.
func describe(cause error) string {
	text := fault.Describe(cause).Message
	if before, after, _ := strings.Cut(text, ": "); strings.HasPrefix(before, "place sandbox ") {
		return after
	}
	return text
}
