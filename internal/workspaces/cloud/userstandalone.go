package cloud

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// StartRun creates a standalone run in its repository's implicit Project, which it creates if
// there is none. Resume may name a run whose Revision and settings it starts from.
type StartRun struct {
	workspace.Task
	Resume workspace.RunID
	// InOperatorTenant is set if the caller belongs to the operator's tenant, whose grants are fixed.
	InOperatorTenant bool `json:"-"`
}

func (StartRun) access() access   { return accessWrite }
func (c StartRun) urls() []string { return []string{c.Repository} }

func (c StartRun) run(ctx context.Context, t *txn) (*workspace.Run, error) {
	prior, err := c.inherit(ctx, t)
	if err != nil {
		return nil, err
	}
	if err := c.Check(); err != nil {
		return nil, err
	}
	if err := c.authorizeNetworks(ctx, t); err != nil {
		return nil, err
	}
	agent, model, err := t.agentAndModel(ctx, c.Agent, c.Model)
	if err != nil {
		return nil, err
	}
	if c.MCP, err = t.sealMCP(ctx, t.caller.Tenant, c.MCP); err != nil {
		return nil, err
	}
	publisher, err := c.choosePublisher(ctx, t)
	if err != nil {
		return nil, err
	}
	repo, err := t.repository(ctx, t.caller.Tenant, c.Repository, c.Credential)
	if err != nil {
		return nil, err
	}
	if c.Credential = repo.credential; c.Credential != "" {
		if err := c.chooseCommitter(ctx, t); err != nil {
			return nil, err
		}
	}
	p, err := t.u.LockImplicitProject(ctx, t.caller.Tenant, c.Repository)
	if err != nil {
		return nil, err
	}
	if p == nil { // if a concurrent request creates it first, a unique key forces a retry
		p = workspace.NewImplicitProject(t.Change, t.caller, c.Repository)
	}
	a, err := t.addWorkspaceTo(ctx, p, "run", c.Ref)
	if err != nil {
		return nil, err
	}
	r, err := a.NewStandaloneRun(c.Task, agent, model, prior)
	if err == nil {
		err = t.describeEarlier(ctx, r, prior)
	}
	if err != nil {
		return nil, err
	}
	if publisher != "" {
		earlier, err := t.lineage(ctx, r)
		if err == nil {
			err = c.Publish.Check(r, earlier)
		}
		if err != nil {
			return nil, err
		}
		r.PlanPublication(earlier, publisher, *c.Publish)
	}
	return r.Summary(), nil
}

// inherit completes the task from the run that it resumes, and returns that run or nil.
func (c *StartRun) inherit(ctx context.Context, t *txn) (prior *workspace.Run, err error) {
	if c.Resume != "" {
		if prior, err = (GetRun{c.Resume}).run(ctx, t); err != nil {
			return nil, err
		}
		p, err := workspacedb.Projects.Get(ctx, t.u, prior.Project)
		if err != nil {
			return nil, err
		}
		if c.Network, err = keepDenials(prior.Options.Network, c.Network); err != nil {
			return nil, err
		}
		if err := c.Inherit(prior, p); err != nil {
			return nil, err
		}
	}
	return prior, nil
}

// agentAndModel resolves a run's agent and its model, which may be nil.
func (t *txn) agentAndModel(ctx context.Context, agentName, modelName string) (*workspace.Agent, *workspace.Model, error) {
	agents, err := workspacedb.Agents.Of(ctx, t.u, t.caller.Tenant)
	if err != nil {
		return nil, nil, err
	}
	agent, err := workspace.ChooseAgent(agents, agentName)
	if err != nil {
		return nil, nil, err
	}
	models, err := workspacedb.Models.Of(ctx, t.u, t.caller.Tenant)
	if err != nil {
		return nil, nil, err
	}
	model, err := agent.ChooseModel(models, modelName)
	if model != nil { // a wrong encryption key must fail the request, not the session
		_, err = t.openSecret(ctx, model.Key, modelPurpose(model))
	}
	return agent, model, err
}

// addedAgent returns the added agent that a plugin ID names, or nil if it names none or a selected plugin.
func (t *txn) addedAgent(ctx context.Context, tenant *workspace.Tenant, plugin string) (*workspace.Plugin, error) {
	name, added := strings.CutPrefix(plugin, workspace.AgentNamespace)
	if added && !tenant.Selected(plugin) {
		agent, err := workspacedb.Agents.Find(ctx, t.u, workspacedb.NameKey(tenant.ID, name))
		if agent != nil {
			return agent.Plugin(), err
		}
		return nil, err
	}
	return nil, nil
}

// ListTenantRuns lists the tenant's runs of every kind, newest first.
type ListTenantRuns struct {
	Page    Page
	Settled *bool    // if not nil, filters by Run.Settled
	Failed  bool     // only runs with StatusFailed
	Words   []string // see Run.Matches
}

func (ListTenantRuns) access() access { return accessRead }

func (c ListTenantRuns) run(ctx context.Context, t *txn) (List[*workspace.Run], error) {
	return paged(ctx, t.caller.Tenant, c.Page, func(ctx context.Context, tenant workspace.TenantID, p Page) (List[*workspace.Run], error) {
		return t.u.TenantRuns(ctx, tenant, workspacedb.RunFilter{Settled: c.Settled, Failed: c.Failed, Words: c.Words}, p)
	})
}
