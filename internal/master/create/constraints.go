package create

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const maxCaller = 128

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
	confined := p.confined()
	r, err := p.rules.Request(&p.row, &p.template, &confined, &p.spec)
	if err != nil {
		return r, err
	}
	r.Artifact = p.artifactID()
	r.ImageBytes = p.artifact.SizeBytes
	r.Pause = r.Pause || p.from.ID != ""
	if t := p.onDemand; t != nil {
		r.OnDemand = len(t.DistributionScope) > 0 || r.InstanceType == t.InstanceType
		r.FetchScope = t.DistributionScope
	}
	debug := strings.EqualFold(p.spec.Annotations[client.AnnotationDebug], "true")
	if (p.req.InsID != "" || p.req.InsIP != "") && !debug {
		return r, fault.New(fault.InvalidInput, "ins_id and ins_ip select a host for debugging, and require the annotation %s: true",
			client.AnnotationDebug)
	}
	r.Direct = host.ID(p.req.InsID)
	if p.from.ID != "" {
		r.Direct = p.from.HostID
		if p.portable != nil && p.portable.stored && (r.Direct == "" || len(p.req.Scope) > 0 || p.req.Affinity != nil) {
			r = p.anyHost(r)
		}
	}
	r.Force = debug && strings.EqualFold(p.spec.Annotations[client.AnnotationForce], "true")
	return r, nil
}

// resolveConstraints looks up the parts of a request that depend on the current fleet: the host
// with a given address, the peers of spread constraints, and the hosts that have part of the image.
func (svc *Service) resolveConstraints(ctx context.Context, p *plan, r *scheduler.Request) error {
	if err := svc.Placer.Resolve(ctx, p.owner, r); err != nil || p.req.InsIP == "" {
		return err
	}
	return svc.DB.View(ctx, func(tx *store.Tx) error { return hostByIP(ctx, tx, p.req, r) })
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
