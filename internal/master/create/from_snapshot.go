package create

import (
	"cmp"
	"context"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

// readSnapshot resolves the source snapshot and its template, which cannot be deleted while the
// snapshot exists.
func (p *plan) readSnapshot(ctx context.Context, tx *store.Tx) (err error) {
	id, err := masterdb.SnapshotID(ctx, tx, p.req.SnapshotID)
	if err != nil {
		return err
	}
	p.req.SnapshotID = string(id) // The stored request must have the ID, because a name may later mean another snapshot.
	if p.from, err = masterdb.ReadySnapshot(ctx, tx, id); err != nil {
		return err
	}
	if p.template, err = templatedb.GetDefinition(ctx, tx, p.from.TemplateID); err != nil {
		return err
	}
	needs, stored, err := copies.SnapshotNeeds(ctx, tx, p.from)
	if err != nil {
		return err
	}
	p.portable = nil
	if needs != nil {
		p.portable = &portable{needs: *needs, stored: stored}
	}
	return p.inherit()
}

// inherit fills the request's unset fields from the snapshot's sandbox: program, size, privileges,
// network and timeout. Labels and the name are not inherited.
func (p *plan) inherit() error {
	if p.asked != nil { // Otherwise a retried transaction would take the inherited values for the request's own.
		return nil
	}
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
	was.Clear(p.req.NoInherit)
	p.sizeFrom = was.Size
	p.networkFrom.current = was.Current
	r, asked := &p.req, p.req
	if len(r.Containers) == 0 {
		r.Containers = was.Containers
		if len(r.Containers) == 1 {
			r.Containers[0].Hostname = ""
		}
	} else {
		for _, e := range r.Containers[0].Envs { // The snapshot's Envs would override the container's own variables.
			delete(was.Envs, e.Key)
		}
		if len(was.Containers) == 1 {
			r.Containers = []client.Container{inheritContainer(r.Containers[0], was.Containers[0])}
		}
	}
	if err := p.inheritPorts(was); err != nil {
		return err
	}
	p.inheritLifecycle(was)
	p.inheritPolicy(was)
	p.scopeFrom = was.Scope
	if was.Affinity != nil && len(was.Affinity.Required) > 0 {
		p.affinityFrom = &client.Affinity{Required: was.Affinity.Required}
	}
	if len(r.NamedVolumes) == 0 {
		r.NamedVolumes = was.NamedVolumes // A snapshot has only read-only mounts.
	}
	r.Driver = cmp.Or(r.Driver, p.from.Driver)
	r.InstanceType = cmp.Or(r.InstanceType, was.InstanceType)
	r.Secure = cmp.Or(r.Secure, was.Secure)
	r.Envs = spec.Overlay(was.Envs, r.Envs)
	r.Annotations = spec.Overlay(was.Annotations, r.Annotations)
	delete(r.Annotations, client.AnnotationTemplate)
	p.asked = &asked
	return nil
}

// inheritLifecycle fills in when and how the sandbox is paused. A pause of only the files excludes an
// idle pause, so the one that the request asks for displaces the other.
func (p *plan) inheritLifecycle(was spec.StoredSnapshot) {
	r := &p.req
	if r.E2B != nil && r.E2B.PauseFilesOnly {
		was.IdlePauseMS = 0
		was.AutoResume = false
	}
	switch {
	case was.E2B == nil:
	case r.E2B == nil:
		r.E2B = was.E2B
		r.E2B.PauseFilesOnly = r.E2B.PauseFilesOnly && r.IdlePauseMS <= 0
	case len(r.E2B.HTTPSPorts) == 0:
		r.E2B = new(*r.E2B) // It is copied because the members of a batch share it.
		r.E2B.HTTPSPorts = was.E2B.HTTPSPorts
	}
	r.Timeout = cmp.Or(r.Timeout, was.Timeout)
	r.OnTimeout = cmp.Or(r.OnTimeout, was.OnTimeout)
	r.IdlePauseMS = cmp.Or(r.IdlePauseMS, was.IdlePauseMS)
	r.AutoResume = r.AutoResume || was.AutoResume
}

// inheritContainer fills in what c leaves unset.
func inheritContainer(c, was client.Container) client.Container {
	if len(c.Command)+len(c.Args) == 0 {
		c.NoStart = c.NoStart || was.NoStart
	}
	if len(c.Command) == 0 && !c.NoStart {
		c.Command = was.Command
		if len(c.Args) == 0 {
			c.Args = was.Args
		}
	}
	named := map[string]bool{}
	for _, e := range c.Envs {
		named[e.Key] = true
	}
	c.Envs = append(slices.DeleteFunc(slices.Clone(was.Envs), func(e client.KeyValue) bool { return named[e.Key] }), c.Envs...)
	c.WorkingDir = cmp.Or(c.WorkingDir, was.WorkingDir)
	c.DNS = cmp.Or(c.DNS, was.DNS)
	c.RLimit = cmp.Or(c.RLimit, was.RLimit)
	c.MaxProcesses = cmp.Or(c.MaxProcesses, was.MaxProcesses)
	if len(c.Tmpfs) == 0 {
		c.Tmpfs = was.Tmpfs
	}
	if len(c.VolumeMounts) == 0 {
		c.VolumeMounts = was.VolumeMounts
	}
	c.Security = inheritSecurity(c.Security, was.Security)
	switch own, old := c.Resources, was.Resources; {
	case own == nil:
		c.Resources = old
	case old != nil:
		c.Resources = &client.ResourceSpec{
			CPU: cmp.Or(own.CPU, old.CPU), Mem: cmp.Or(own.Mem, old.Mem), Shm: cmp.Or(own.Shm, old.Shm), Limit: own.Limit,
			GPU: cmp.Or(own.GPU, old.GPU), DefaultMem: own.DefaultMem || own.Mem == "" && old.DefaultMem, DefaultDisk: own.DefaultDisk || old.DefaultDisk,
		}
	}
	return c
}

// inheritSecurity fills in what own leaves unset.
func inheritSecurity(own, was *client.SecurityContext) *client.SecurityContext {
	if own == nil || was == nil {
		return cmp.Or(own, was)
	}
	c := *own
	c.NoNewPrivs = c.NoNewPrivs || was.NoNewPrivs
	c.ReadonlyRootfs = c.ReadonlyRootfs || was.ReadonlyRootfs
	c.Capabilities = cmp.Or(c.Capabilities, was.Capabilities)
	if c.RunAsUser == nil && c.RunAsUsername == "" {
		c.RunAsUser = was.RunAsUser
		c.RunAsUsername = was.RunAsUsername
		c.RunAsGroup = cmp.Or(c.RunAsGroup, was.RunAsGroup)
	}
	return &c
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
		Code:    fault.InvalidInput,
		Message: "a sandbox from snapshot " + string(p.from.ID) + " keeps its disk size of " + sandbox.FormatBytes(saved),
		Remedy:  "leave the size out, or commit the snapshot to a template and create the sandbox from that",
	}
}
