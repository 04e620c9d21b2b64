package create

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	maxCaller       = 128
	maxSpreads      = 4
	maxSpreadLabels = 8
)

// queueOf returns the key under which admission shares creates fairly. In the operator's tenant it is
// the caller header, else the request's namespace. Any other tenant has one key, its name, so that it
// cannot gain turns by inventing callers. The header is also stored as a label.
func queueOf(r *http.Request, req *client.SandboxCreateRequest) (string, error) {
	caller := r.Header.Get(roleapi.HeaderCaller)
	for what, name := range map[string]string{"header " + roleapi.HeaderCaller: caller, "namespace": req.Namespace} {
		if len(name) > maxCaller || !spec.IsName(name) {
			return "", fault.New(fault.InvalidInput, "%s %.64q: must be text of at most %d bytes", what, name, maxCaller)
		}
	}
	if caller != "" {
		req.Labels = spec.Overlay(req.Labels, map[string]string{spec.LabelCaller: caller})
	}
	if p := auth.PrincipalOf(r.Context()); p.Tenant != tenant.OperatorOwner {
		return p.TenantName, nil
	}
	return cmp.Or(caller, req.Namespace, "default"), nil
}

// queueType returns the instance type for admission, which happens before the template is read.
func queueType(r client.SandboxCreateRequest) string { return cmp.Or(r.InstanceType, "cubebox") }

// schedulerRequest builds the scheduler's request from a merged plan.
func (p *plan) schedulerRequest() (scheduler.Request, error) {
	r := scheduler.Request{
		Sandbox: p.row.ID, Template: p.template.ID, Artifact: p.artifactID(), ImageBytes: p.artifact.SizeBytes, InstanceType: p.instanceType(),
		Labels: p.row.Metadata, Resources: p.row.Resources, Breakers: p.rules.Breakers, Driver: p.spec.Driver, Breakdown: true,
		EgressProxy: netpolicy.NeedsProxy(p.spec.Egress), Pause: p.req.OnTimeout == client.OnTimeoutPause || p.from.ID != "",
	}
	r.ReadOnly, r.IdlePause = hasReadOnly(p.req), p.req.IdlePauseMS > 0
	if t := p.onDemand; t != nil {
		r.OnDemand, r.FetchScope = len(t.DistributionScope) > 0 || r.InstanceType == t.InstanceType, t.DistributionScope
	}
	for _, s := range p.confined().Scope {
		r.Scope = append(r.Scope, host.ID(s))
	}
	debug := strings.EqualFold(p.spec.Annotations[client.AnnotationDebug], "true")
	if (p.req.InsID != "" || p.req.InsIP != "") && !debug {
		return r, fault.New(fault.InvalidInput, "ins_id and ins_ip select a host for debugging, and require the annotation %s: true", client.AnnotationDebug)
	}
	r.Direct = host.ID(p.req.InsID)
	if p.from.ID != "" {
		r.Direct = p.from.HostID
		if p.portable != nil && p.portable.stored && (r.Direct == "" || len(p.req.Scope) > 0 || p.req.Affinity != nil) {
			r = p.anyHost(r)
		}
	}
	r.Force = debug && strings.EqualFold(p.spec.Annotations[client.AnnotationForce], "true")
	var err error
	r.Affinity, err = p.affinity()
	return r, err
}

// affinity combines the affinity of the cluster, the annotations and the request. Every term
// satisfies all three.
func (p *plan) affinity() (*scheduler.Affinity, error) {
	base, err := p.rules.Affinity.Affinity(p.instanceType(), p.row.Resources, p.spec.Annotations)
	own := p.confined().Affinity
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
		t, err := p.term(list)
		if err != nil {
			return nil, err
		}
		all.Terms = append(all.Terms, slices.Concat(must, t))
	}
	for _, pref := range own.Preferred {
		t, err := p.term(pref.Term)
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
			return nil, fault.New(fault.InvalidInput, "affinity.spread[%d].labels: give 1 to %d labels that select the sandboxes to spread", i, maxSpreadLabels)
		}
		if !p.rules.Affinity.AllowsLabel(s.Key) {
			return nil, scheduler.LabelNotAllowed(fmt.Sprintf("affinity.spread[%d].key %.80q is not a selectable label", i, s.Key))
		}
		all.Spread = append(all.Spread, scheduler.Spread{Key: s.Key, MaxSkew: s.MaxSkew, Hard: s.Hard, Labels: s.Labels})
	}
	return all.Checked()
}

func (p *plan) term(list []client.LabelRequirement) (scheduler.Term, error) {
	var t scheduler.Term
	for _, r := range list {
		if !p.rules.Affinity.AllowsLabel(r.Key) {
			return nil, scheduler.LabelNotAllowed(fmt.Sprintf("affinity: %.80q is not a selectable label", r.Key))
		}
		t = append(t, scheduler.Requirement{Key: r.Key, Operator: scheduler.Operator(r.Operator), Values: r.Values})
	}
	return t, nil
}

// resolveConstraints looks up the parts of a request that depend on the current fleet: the host
// with a given address, the peers of spread constraints, and the hosts that have part of the image.
func (svc *Service) resolveConstraints(ctx context.Context, p *plan, r *scheduler.Request) error {
	svc.Placer.FindShares(ctx, r)
	byIP, spreads := p.req.InsIP != "", r.Affinity != nil && len(r.Affinity.Spread) > 0
	if !byIP && !spreads {
		return nil
	}
	var apart scheduler.Affinity
	if spreads {
		apart = *r.Affinity
		apart.Spread = slices.Clone(apart.Spread)
	}
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		if byIP {
			if err := hostByIP(ctx, tx, p.req, r); err != nil {
				return err
			}
		}
		for i := range apart.Spread {
			peers, err := sandboxdb.CountByHost(ctx, tx, p.owner, p.req.Affinity.Spread[i].Labels)
			if err != nil {
				return err
			}
			apart.Spread[i].Peers = peers
		}
		return nil
	})
	if err != nil || !spreads {
		return err
	}
	r.Affinity, err = apart.Checked()
	return err
}

// hostByIP finds the host that a request names by its address.
func hostByIP(ctx context.Context, tx *store.Tx, req client.SandboxCreateRequest, r *scheduler.Request) error {
	all, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return err
	}
	for _, f := range all {
		if f.IP == req.InsIP && (req.InsID == "" || host.ID(req.InsID) == f.ID) {
			r.Direct = f.ID
			return nil
		}
	}
	return fault.New(fault.NoHost, "ins_ip %.64q: no host has that address", req.InsIP)
}
