package cubelet

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// applyWarmPolicy applies cubelet.warm.templates and checkpoint_templates with the names that the
// master resolved, so a pool follows its alias to a new template. present lists the artifacts on this
// host.
func (c *Cubelet) applyWarmPolicy(ctx context.Context, resolved []roleapi.WarmTemplate, present []string) {
	minimums := c.cfg.Cubelet.Warm.Minimums()
	if len(c.cfg.Cubelet.Warm.Names()) == 0 {
		return
	}
	defer c.warm.wake.Fire()
	c.ledger.Lock()
	defer c.ledger.Unlock()
	for s, d := range c.warm.demand {
		d.floor = 0
		c.warm.demand[s] = d
	}
	rejected := map[string]string{}
	checkpointed := map[string]bool{}
	c.ledger.warmArtifacts = map[string]bool{}
	for _, t := range resolved {
		c.ledger.warmArtifacts[t.ArtifactID] = true
		if t.Refused == "" && slices.Contains(c.cfg.Cubelet.Warm.CheckpointTemplates, t.Name) {
			checkpointed[t.TemplateID] = true
		}
		s, reason := c.warm.warmShape(t, present)
		if reason == "" {
			d := c.warm.demand[s]
			d.floor = max(d.floor, minimums[t.Name])
			c.warm.demand[s] = d
			continue
		}
		rejected[t.Name] = reason
		if c.warm.rejected[t.Name] != reason {
			c.log.WarnContext(ctx, "cannot keep a warm pool for the template",
				slog.String("template_id", t.Name), slog.String("reason", reason))
		}
	}
	c.warm.rejected = rejected
	c.checkpoints.AllowLocked(checkpointed)
}

// dropTemplates ends the pools of deleted templates. RemoveArtifact does that too, but is not called
// while another template shares the artifact.
func (p *warmPool) dropTemplates(templates []string) {
	p.ledger.Lock()
	defer p.ledger.Unlock()
	for s := range p.demand {
		if slices.Contains(templates, s.template) {
			delete(p.demand, s)
			p.wake.Fire()
		}
	}
}

// warmShape returns the pool that serves plain creates of t, or why there can be none.
func (p *warmPool) warmShape(t roleapi.WarmTemplate, present []string) (s shape, reason string) {
	e := journal.Entry{Spec: journal.Spec{
		TemplateID: t.TemplateID, ArtifactID: t.ArtifactID, Writable: t.WritableBytes, OpenFiles: t.OpenFiles, HostGuest: t.HostGuest,
	}}
	e.Driver = cmp.Or(t.Driver, p.env.cfg.Cubelet.DefaultDriver)
	e.Resources.MemBytes = t.MemBytes
	e.Resources.MilliCPU = t.MilliCPU
	switch can := p.env.capabilities(e.Driver); {
	case t.Refused != "":
		return s, t.Refused
	case p.env.checkDriver(e) != nil:
		return s, "this host has no warm pools for driver " + e.Driver
	case !can.WarmPools:
		return s, can.Refuse("warm pools").Error()
	case !slices.Contains(present, t.ArtifactID):
		return s, "this host does not have the template's artifact"
	}
	return p.env.shapeOf(e.Spec), ""
}
