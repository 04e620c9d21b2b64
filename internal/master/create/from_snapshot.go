package create

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

// readSnapshot resolves the source snapshot and its template, which cannot be deleted while the
// snapshot exists.
func (p *plan) readSnapshot(ctx context.Context, tx *store.Tx) (err error) {
	if p.from, err = masterdb.ReadySnapshot(ctx, tx, sandbox.SnapshotID(p.req.SnapshotID)); err != nil {
		return err
	}
	if p.template, err = templatedb.GetDefinition(ctx, tx, p.from.TemplateID); err != nil {
		return err
	}
	return p.inherit()
}

// inherit fills the request's unset fields from the snapshot's sandbox: program, size, network and
// timeout. Labels are not inherited.
func (p *plan) inherit() error {
	var was spec.StoredSnapshot
	if err := json.Unmarshal(p.from.Request, &was); err != nil {
		return fault.Wrap(fault.Internal, err, "stored request of snapshot %s", p.from.ID)
	}
	r := &p.req
	if len(r.Containers) == 0 {
		r.Containers = was.Containers
	}
	if _, own := r.Annotations[client.AnnotationPorts]; !own && len(r.Ports) == 0 {
		r.Ports, p.portsFrom = was.Ports, was.Current
	}
	if r.E2B = cmp.Or(r.E2B, was.E2B); r.E2B != nil && r.Network != nil {
		p.inheritEgress(was)
	}
	if r.Network == nil {
		r.Network, p.policyFrom = was.Network, was.Current
	} else if was.Network != nil && r.Network.AllowPublicTraffic == nil { // a private sandbox's copies stay private by default
		policy := *r.Network
		policy.AllowPublicTraffic, r.Network = was.Network.AllowPublicTraffic, &policy
	}
	r.Timeout = cmp.Or(r.Timeout, was.Timeout)
	r.OnTimeout, r.Driver, r.InstanceType = cmp.Or(r.OnTimeout, was.OnTimeout), cmp.Or(r.Driver, p.from.Driver), cmp.Or(r.InstanceType, was.InstanceType)
	r.AutoResume, r.Secure = r.AutoResume || was.AutoResume, cmp.Or(r.Secure, was.Secure)
	r.Envs, r.Annotations = overlay(was.Envs, r.Envs), overlay(was.Annotations, r.Annotations)
	delete(r.Annotations, client.AnnotationTemplate)
	return nil
}

// overlay returns a with the entries of b added or replaced.
func overlay(a, b map[string]string) map[string]string {
	if len(a) == 0 {
		return b
	}
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}
