package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	maxSpreads      = 4
	maxSpreadLabels = 8
)

// Request returns what a sandbox asks of any host. The caller has merged its create request with the template t
// into resolved, and adds what depends on where its image and its saved state are.
func (r *Rules) Request(
	s *sandbox.Sandbox, t *template.Definition, create *client.SandboxCreateRequest, resolved *spec.Resolved,
) (scheduler.Request, error) {
	q := scheduler.Request{
		Sandbox: s.ID, Template: t.ID, Artifact: t.ArtifactID, Labels: s.Metadata, Resources: s.Resources,
		InstanceType: cmp.Or(create.InstanceType, t.InstanceType),
		Driver:       resolved.Driver,
		GPUTypes:     resolved.GPUTypes,
		EgressProxy:  netpolicy.NeedsProxy(resolved.Egress),
		Pause:        create.OnTimeout == client.OnTimeoutPause,
		IdlePause:    create.IdlePauseMS > 0,
		ReadOnly:     slices.ContainsFunc(create.NamedVolumes, func(m client.NamedVolumeMount) bool { return m.ReadOnly }),
		Downloads:    resolved.Downloads != nil,
		Breakers:     r.Breakers,
		Breakdown:    true,
	}
	for _, name := range create.Scope {
		q.Scope = append(q.Scope, host.ID(name))
	}
	var err error
	q.Affinity, err = r.affinity(q.InstanceType, s.Resources, resolved.Annotations, create.Affinity)
	return q, err
}

// Constraints returns what an existing sandbox requires of a host that it moves to. The error is fault.Unsupported
// if the sandbox can never leave its host.
func (r *Rules) Constraints(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) (q scheduler.Request, err error) {
	var create client.SandboxCreateRequest
	if err := json.Unmarshal(s.Request, &create); err != nil {
		return q, fault.Wrap(fault.Internal, err, "stored request of sandbox %s", s.ID)
	}
	t, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
	if err != nil {
		return q, err
	}
	stored, err := spec.DecodeTemplate(t.Request)
	if err != nil {
		return q, err
	}
	resolved, err := spec.Resolve(template.ImageConfig{}, stored, create)
	if err != nil {
		return q, err
	}
	if len(resolved.Mounts) > 0 {
		return q, &fault.Error{
			Code: fault.Unsupported, Message: "sandbox " + string(s.ID) + " mounts a directory of its host",
			Remedy: "keep the data in a volume, which can move",
		}
	}
	network, err := spec.DecodeNetwork(s) // An update may have replaced the policy of the create.
	if err != nil {
		return q, err
	}
	if resolved.Egress, err = network.DecodeEgress(); err != nil {
		return q, err
	}
	s.Resources = cmp.Or(s.Resources, resolved.Resources)
	q, err = r.Request(&s, &t, &create, &resolved)
	q.Driver = s.Lifecycle.Driver
	q.Pause = true
	q.OnDemand = true
	q.FetchScope = stored.DistributionScope
	if resolved.Driver == "" {
		q.Unfit = SameIsolation(q.Driver)
	}
	return q, err
}

// SameIsolation returns a filter for a sandbox that got its driver as its host's default, and so without a grant.
// Unless that driver is runsc, the sandbox may move only to hosts with the same default.
func SameIsolation(driver string) func(*host.Record) string {
	return func(f *host.Record) string {
		if driver == host.DriverRunsc || driver == f.DefaultDriver {
			return ""
		}
		return "its default driver is not " + driver
	}
}

// Requiring returns r, limited to the hosts that can restore state with the needs n.
func Requiring(r scheduler.Request, n host.Needs) scheduler.Request {
	other := r.Unfit
	r.Unfit = func(f *host.Record) string {
		if why := f.Restore.Lacks(n); why != "" || other == nil {
			return why
		}
		return other(f)
	}
	return r
}

// affinity combines the affinity of the cluster, the annotations and the request. Every term
// satisfies all three.
func (r *Rules) affinity(
	instanceType string, size host.Resources, annotations map[string]string, own *client.Affinity,
) (*scheduler.Affinity, error) {
	base, err := r.Affinity.Affinity(instanceType, size, annotations)
	if err != nil || own == nil {
		return base, err
	}
	all := scheduler.Affinity{}
	var must scheduler.Term
	if base != nil {
		must = base.Terms[0]
		all.Terms = base.Terms
	}
	if len(own.Required) > 0 {
		all.Terms = nil
	}
	for _, list := range own.Required {
		t, err := r.term(list)
		if err != nil {
			return nil, err
		}
		all.Terms = append(all.Terms, slices.Concat(must, t))
	}
	for _, pref := range own.Preferred {
		t, err := r.term(pref.Term)
		if err != nil {
			return nil, err
		}
		all.Preferred = append(all.Preferred, scheduler.Preferred{Term: t, Weight: pref.Weight})
	}
	if len(own.Spread) > maxSpreads {
		return nil, fault.New(fault.InvalidInput, "affinity.spread has %d entries; the limit is %d", len(own.Spread), maxSpreads)
	}
	for i, s := range own.Spread {
		if len(s.Labels) == 0 || len(s.Labels) > maxSpreadLabels {
			return nil, fault.New(fault.InvalidInput,
				"affinity.spread[%d].labels: give 1 to %d labels that select the sandboxes to spread", i, maxSpreadLabels)
		}
		if !r.Affinity.AllowsLabel(s.Key) {
			return nil, scheduler.LabelNotAllowed(fmt.Sprintf("affinity.spread[%d].key %.80q is not a selectable label", i, s.Key))
		}
		all.Spread = append(all.Spread, scheduler.Spread{Key: s.Key, MaxSkew: s.MaxSkew, Hard: s.Hard, Labels: s.Labels})
	}
	return all.Checked()
}

func (r *Rules) term(list []client.LabelRequirement) (scheduler.Term, error) {
	var t scheduler.Term
	for _, want := range list {
		if !r.Affinity.AllowsLabel(want.Key) {
			return nil, scheduler.LabelNotAllowed(fmt.Sprintf("affinity: %.80q is not a selectable label", want.Key))
		}
		t = append(t, scheduler.Requirement{Key: want.Key, Operator: scheduler.Operator(want.Operator), Values: want.Values})
	}
	return t, nil
}

// Resolve adds to a request of the tenant owner what depends on the current fleet: the hosts that have a part of its
// image, and the number of sandboxes on each host that its spread constraints count.
func (pl *Placer) Resolve(ctx context.Context, owner string, q *scheduler.Request) error {
	pl.FindShares(ctx, q)
	if q.Affinity == nil || len(q.Affinity.Spread) == 0 {
		return nil
	}
	counted := *q.Affinity
	counted.Spread = slices.Clone(counted.Spread)
	err := pl.DB.View(ctx, func(tx *store.Tx) error {
		for i, spread := range counted.Spread {
			peers, err := sandboxdb.CountByHost(ctx, tx, owner, spread.Labels)
			if err != nil {
				return err
			}
			counted.Spread[i].Peers = peers
		}
		return nil
	})
	if err != nil {
		return err
	}
	q.Affinity, err = counted.Checked()
	return err
}
