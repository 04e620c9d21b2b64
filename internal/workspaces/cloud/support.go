package cloud

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// The calls that Paddock's own controller makes beyond the contract. Those that return a secret
// are reads, so no replay record stores their responses.

// GetDemand reports whether any tenant uses an added agent. It needs no lease.
type GetDemand struct{}

func (GetDemand) class() class { return classRecovery }

func (GetDemand) run(ctx context.Context, t *txn) (bool, error) { return t.u.AgentsInUse(ctx) }

// GetWorkspaceSpec returns the settings for a Workspace's sandbox.
type GetWorkspaceSpec struct{ Workspace workspace.ID }

// WorkspaceSpec is a Workspace's tenant, and its run with that run's options, if it has one.
type WorkspaceSpec struct {
	Tenant workspace.TenantID
	Run    workspace.RunID
	workspace.RunOptions

	AgentSHA256 string // of the package of its run's added agent
	TaskKey     string // see taskKey
}

func (GetWorkspaceSpec) class() class { return classRead }

func (c GetWorkspaceSpec) run(ctx context.Context, t *txn) (WorkspaceSpec, error) {
	a, err := t.workspace(ctx, c.Workspace)
	if err != nil {
		return WorkspaceSpec{}, err
	}
	spec := WorkspaceSpec{Tenant: a.W.Tenant, Run: a.W.Run}
	if a.Run != nil {
		spec.RunOptions = a.Run.Options
		spec.TaskKey = taskKey(a.Run)
	}
	if agent := a.W.Agent; agent != nil && agent.Universal != nil {
		spec.AgentSHA256 = agent.Universal.SHA256
	}
	return spec, nil
}

// GetRepository returns a Workspace's repository with its credential.
type GetRepository struct{ Workspace workspace.ID }

// Repository is a URL with its credential, if it has one.
type Repository struct {
	URL, Username string
	Password      config.Secret
	AppID         string // of a GitHub App, whose private key is then in Password

	credential string // name of the credential
}

func (GetRepository) class() class { return classRead }

func (c GetRepository) run(ctx context.Context, t *txn) (Repository, error) {
	a, err := t.workspace(ctx, c.Workspace)
	if err != nil {
		return Repository{}, err
	}
	p, err := workspacedb.Projects.Get(ctx, t.u, a.W.Project)
	if err != nil {
		return Repository{}, err
	}
	name := p.CredentialRef
	if a.Run != nil {
		name = cmp.Or(a.Run.Options.Credential, name)
	}
	return t.repository(ctx, p.Tenant, p.Repository, name)
}

// repository resolves the named credential, or without a name the one for the URL's host.
func (t *txn) repository(ctx context.Context, tenant workspace.TenantID, url, name string) (Repository, error) {
	all, err := workspacedb.Credentials.Of(ctx, t.u, tenant)
	if err != nil {
		return Repository{}, err
	}
	c, err := workspace.ChooseCredential(all, name, url)
	if c == nil {
		return Repository{URL: url}, err
	}
	password, err := t.openSecret(ctx, c.Password, credentialPurpose(c))
	return Repository{URL: url, Username: c.Username, Password: password, AppID: c.AppID, credential: c.Name}, err
}

// GetSessionModel returns the model of a pending session, with its key.
type GetSessionModel struct{ Execution workspace.ExecutionID }

// SessionModel is a model as one session uses it. TokenBudget is that of the session's run.
type SessionModel struct {
	workspace.ModelSpec
	workspace.ModelRules
	Key           config.Secret
	OperatorAdded bool
	TokensUsed    int64
}

func (GetSessionModel) class() class { return classRead }

func (c GetSessionModel) run(ctx context.Context, t *txn) (none SessionModel, _ error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return none, err
	}
	name, err := a.ModelOf(e)
	if err != nil {
		return none, err
	}
	m, err := registered(ctx, t, workspacedb.Models, "model", a.W.Tenant, name)
	if err != nil {
		return none, err
	}
	out := SessionModel{ModelSpec: m.ModelSpec, ModelRules: m.ModelRules, OperatorAdded: m.OperatorAdded, TokensUsed: a.Run.Usage.Tokens()}
	out.TokenBudget = m.Budget(a.Run.Options.TokenBudget)
	out.Key, err = t.openSecret(ctx, m.Key, modelPurpose(m))
	return out, err
}

// RecordModelUsage adds one model request to the usage of a session's run, and returns the total.
type RecordModelUsage struct {
	Execution                 workspace.ExecutionID
	InputTokens, OutputTokens int64
	EstimatedTokens           int64 `json:",omitzero"`
}

func (RecordModelUsage) class() class { return classWrite }

func (c RecordModelUsage) run(ctx context.Context, t *txn) (workspace.Usage, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err == nil {
		err = a.RecordUsage(e, c.InputTokens, c.OutputTokens, c.EstimatedTokens)
	}
	if err != nil {
		return workspace.Usage{}, err
	}
	return a.Run.Usage, nil
}

// ReportFailure stores a failure for users to read; see workspace.Aggregate.ReportFailure.
type ReportFailure struct {
	Workspace workspace.ID
	workspace.FailureReport
}

func (ReportFailure) class() class { return classWrite }

func (c ReportFailure) run(ctx context.Context, t *txn) (None, error) {
	a, err := t.workspace(ctx, c.Workspace)
	if err == nil {
		a.ReportFailure(c.FailureReport)
	}
	return None{}, err
}
