package create

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/durable"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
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
	needs, stored, err := durable.SnapshotNeeds(ctx, tx, p.from)
	if err != nil {
		return err
	}
	if p.portable = nil; needs != nil {
		p.portable = &portable{needs: *needs, stored: stored}
	}
	return p.inherit()
}

// inherit fills the request's unset fields from the snapshot's sandbox: program, size, network and
// timeout. Labels are not inherited.
func (p *plan) inherit() error {
	was, err := spec.DecodeSnapshot(p.from)
	if err != nil {
		return err
	}
	if err := p.inheritDisk(was); err != nil {
		return err
	}
	if p.from.Tenant != p.owner {
		was.DropInjections()
	}
	p.sizeFrom = was.Size
	r := &p.req
	if len(r.Containers) == 0 {
		r.Containers = was.Containers
	} else if len(r.Containers) == 1 && len(was.Containers) == 1 {
		r.Containers = []client.Container{inheritContainer(r.Containers[0], was.Containers[0])}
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
		r.Network = netpolicy.Merge(r.Network, &client.NetworkConfig{AllowPublicTraffic: was.Network.AllowPublicTraffic})
	}
	if p.scopeFrom = was.Scope; was.Affinity != nil && len(was.Affinity.Required) > 0 {
		p.affinityFrom = &client.Affinity{Required: was.Affinity.Required}
	}
	if len(r.NamedVolumes) == 0 {
		r.NamedVolumes = was.NamedVolumes // all are read-only
	}
	r.Timeout, r.IdlePauseMS = cmp.Or(r.Timeout, was.Timeout), cmp.Or(r.IdlePauseMS, was.IdlePauseMS)
	r.OnTimeout, r.Driver, r.InstanceType = cmp.Or(r.OnTimeout, was.OnTimeout), cmp.Or(r.Driver, p.from.Driver), cmp.Or(r.InstanceType, was.InstanceType)
	r.AutoResume, r.Secure = r.AutoResume || was.AutoResume, cmp.Or(r.Secure, was.Secure)
	r.Envs, r.Annotations = spec.Overlay(was.Envs, r.Envs), spec.Overlay(was.Annotations, r.Annotations)
	delete(r.Annotations, client.AnnotationTemplate)
	return nil
}

// inheritContainer fills in the program and size that c leaves unset. A request with its own
// container gets only the privileges and mounts that it names.
func inheritContainer(c, was client.Container) client.Container {
	if len(c.Command) == 0 {
		c.Command = was.Command
		if len(c.Args) == 0 {
			c.Args = was.Args
		}
	}
	if len(c.Envs) == 0 {
		c.Envs = was.Envs
	}
	c.WorkingDir, c.DNS, c.RLimit = cmp.Or(c.WorkingDir, was.WorkingDir), cmp.Or(c.DNS, was.DNS), cmp.Or(c.RLimit, was.RLimit)
	switch own, old := c.Resources, was.Resources; {
	case own == nil:
		c.Resources = old
	case old != nil:
		c.Resources = &client.ResourceSpec{CPU: cmp.Or(own.CPU, old.CPU), Mem: cmp.Or(own.Mem, old.Mem), Shm: cmp.Or(own.Shm, old.Shm), Limit: own.Limit}
	}
	return c
}

// confined returns the request with the limits on hosts that it inherits from a snapshot.
func (p *plan) confined() client.SandboxCreateRequest {
	r := p.req
	if len(r.Scope) == 0 {
		r.Scope = p.scopeFrom
	}
	if p.affinityFrom != nil && (r.Affinity == nil || len(r.Affinity.Required) == 0) {
		r.Affinity = new(*cmp.Or(r.Affinity, p.affinityFrom))
		r.Affinity.Required = p.affinityFrom.Required
	}
	return r
}

// inheritDisk rejects a disk size other than the snapshot's, because saved memory includes the
// file system and its size.
func (p *plan) inheritDisk(was spec.StoredSnapshot) error {
	if p.req.WritableLayerSize == "" {
		p.req.WritableLayerSize = was.WritableLayerSize
		return nil
	}
	t, err := spec.DecodeTemplate(p.template.Request)
	if err != nil {
		return err
	}
	saved, err := spec.WritableBytes(cmp.Or(was.WritableLayerSize, t.WritableLayerSize))
	if err != nil {
		return err
	}
	if requested, err := spec.WritableBytes(p.req.WritableLayerSize); err != nil || requested == saved {
		return err
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "a sandbox from snapshot " + string(p.from.ID) + " keeps its disk size of " + sandbox.FormatBytes(saved),
		Remedy: "leave the size out, or commit the snapshot to a template and create the sandbox from that",
	}
}

// inheritNetwork replaces the resolved policy and ports with those that inherit took from the snapshot.
func (p *plan) inheritNetwork() (err error) {
	if p.portsFrom != nil {
		p.spec.Ports = p.portsFrom.Ports
	}
	if p.policyFrom == nil {
		return nil
	}
	p.spec.Network = p.policyFrom.Config
	if p.spec.Egress, err = p.policyFrom.DecodeEgress(); err != nil {
		return err
	}
	if p.spec.Egress != nil && len(netpolicy.Injections(p.spec.Network)) == 0 { // see DropInjections
		p.spec.Egress.Inject = nil
	}
	return nil
}
