package cubelet

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/paddock-dev/paddock/internal/cubeapi"
)

// followWarmPolicy applies cubelet.warm.templates and checkpoint_templates, as the master has resolved the names:
// a pool follows its alias to a new template. held lists the artifacts on this host.
func (c *Cubelet) followWarmPolicy(ctx context.Context, resolved []cubeapi.WarmTemplate, held []string) {
	minimums := c.cfg.Cubelet.Warm.Minimums()
	if len(c.cfg.Cubelet.Warm.Names()) == 0 {
		return
	}
	defer c.tendSoon()
	c.mu.Lock()
	defer c.mu.Unlock()
	for s, d := range c.warm.demand {
		d.floor = 0
		c.warm.demand[s] = d
	}
	refused := map[string]string{}
	c.starts.allowed = map[string]bool{}
	for _, t := range resolved {
		if t.Refused == "" && slices.Contains(c.cfg.Cubelet.Warm.CheckpointTemplates, t.Name) {
			c.starts.allowed[t.TemplateID] = true
		}
		s, why := c.warmShape(t, held)
		if why == "" {
			d := c.warm.demand[s]
			d.floor = max(d.floor, minimums[t.Name])
			c.warm.demand[s] = d
			continue
		}
		if refused[t.Name] = why; c.warm.refused[t.Name] != why {
			c.log.WarnContext(ctx, "a template cannot be kept warm", slog.String("template_id", t.Name), slog.String("reason", why))
		}
	}
	c.warm.refused = refused
	c.forgetStartsLocked(func(k *cachedStart) bool { return !c.starts.allowed[k.template] })
}

// warmShape returns the pool that serves plain creates of t, or why there can be none.
func (c *Cubelet) warmShape(t cubeapi.WarmTemplate, held []string) (s shape, why string) {
	e := entry{TemplateID: t.TemplateID, ArtifactID: t.ArtifactID, Writable: t.WritableBytes, OpenFiles: t.OpenFiles}
	e.Driver = cmp.Or(t.Driver, c.cfg.Cubelet.DefaultDriver)
	switch {
	case t.Refused != "":
		return s, t.Refused
	case c.offers(e) != nil || !e.usual():
		return s, "this host has no warm pools for driver " + e.Driver
	case !slices.Contains(held, t.ArtifactID):
		return s, "this host does not hold its artifact"
	}
	return shapeOf(e), ""
}
