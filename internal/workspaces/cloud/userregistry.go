package cloud

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Responses to writes are stored for replay, so the writes in this file omit ciphertext from theirs. It
// would otherwise outlive the deletion of its secret.

func (t *txn) newEntry(name string) workspace.RegistryEntry {
	return workspace.RegistryEntry{Tenant: t.caller.Tenant, Name: name, Updated: t.Now}
}

// put adds or replaces a record. The tenant's lock, which administrators hold, guards the limit.
func put[T any](ctx context.Context, t *txn, in workspacedb.Registry[T], kind, name string, record T) error {
	all, err := in.Of(ctx, t.u, t.caller.Tenant)
	switch stored := in.Loaded(t.u, workspacedb.NameKey(t.caller.Tenant, name)); {
	case err != nil:
		return err
	case stored != nil:
		*stored = record
	case len(all) >= workspace.MaxRegistered:
		return fault.New(fault.LimitReached, "the tenant has %d %ss", len(all), kind)
	default:
		t.Added = append(t.Added, &record)
	}
	return nil
}

func registered[T any](ctx context.Context, t *txn, in workspacedb.Registry[T], kind string, tenant workspace.TenantID, name string) (*T, error) {
	record, err := in.Find(ctx, t.u, workspacedb.NameKey(tenant, name))
	if record == nil {
		return nil, cmp.Or(err, workspace.NotRegistered(kind, name))
	}
	return record, err
}

// unregister deletes a record and returns a copy of it.
func unregister[T any](ctx context.Context, t *txn, in workspacedb.Registry[T], kind, name string) (none T, _ error) {
	record, err := registered(ctx, t, in, kind, t.caller.Tenant, name)
	if err != nil {
		return none, err
	}
	in.Remove(t.u, workspacedb.NameKey(t.caller.Tenant, name))
	return *record, nil
}

func listRegistered[T any](ctx context.Context, t *txn, in workspacedb.Registry[T], p Page) (List[*T], error) {
	return paged(ctx, t.caller.Tenant, p, func(ctx context.Context, id workspace.TenantID, p Page) (List[*T], error) {
		return in.Page(ctx, t.u, id, p)
	})
}

// PutModel adds or replaces a model. Runs that use it get the new one with their next request.
type PutModel struct {
	Name string
	workspace.ModelSpec
	Key      config.Secret
	Operator bool // the caller used the operator's API key
}

func (PutModel) access() access          { return accessAdmin }
func (c PutModel) secret() config.Secret { return c.Key }

func (c PutModel) run(ctx context.Context, t *txn) (*workspace.Model, error) {
	m, err := workspace.NewModel(t.newEntry(c.Name), c.ModelSpec, c.Key.Reveal())
	if err != nil {
		return nil, err
	}
	old, err := workspacedb.Models.Find(ctx, t.u, workspacedb.NameKey(m.Tenant, m.Name))
	if err != nil {
		return nil, err
	}
	if m.OperatorAdded = c.Operator; old != nil && old.Effective().BaseURL == m.Effective().BaseURL {
		m.ModelRules = old.ModelRules // they are about the server, not about its key or limits
	}
	if m.Key, err = t.sealSecret(ctx, c.Key, modelPurpose(m)); err != nil {
		return nil, err
	}
	err = put(ctx, t, workspacedb.Models, "model", c.Name, *m)
	m.Key.Data = nil
	return m, err
}

// GetModel returns a model.
type GetModel struct{ Name string }

func (GetModel) access() access { return accessRead }

func (c GetModel) run(ctx context.Context, t *txn) (*workspace.Model, error) {
	return registered(ctx, t, workspacedb.Models, "model", t.caller.Tenant, c.Name)
}

// OpenModel returns a model with its key, for a trial call. It is a read, so no replay record stores
// the key, and it is for administrators, because no budget covers the call.
type OpenModel struct{ Name string }

func (OpenModel) access() access { return accessRead }

func (c OpenModel) run(ctx context.Context, t *txn) (none SessionModel, _ error) {
	if !t.caller.Admin {
		return none, fault.New(fault.AdminRequired, "user %q", t.caller.User)
	}
	m, err := GetModel(c).run(ctx, t)
	if err != nil {
		return none, err
	}
	key, err := t.openSecret(ctx, m.Key, modelPurpose(m))
	return SessionModel{ModelSpec: m.ModelSpec, Key: key, OperatorAdded: m.OperatorAdded}, err
}

// ListModels lists the tenant's models by name.
type ListModels struct{ Page Page }

func (ListModels) access() access { return accessRead }

func (c ListModels) run(ctx context.Context, t *txn) (List[*workspace.Model], error) {
	return listRegistered(ctx, t, workspacedb.Models, c.Page)
}

// DeleteModel deletes a model and its key.
type DeleteModel struct{ Name string }

func (DeleteModel) access() access { return accessAdmin }

func (c DeleteModel) run(ctx context.Context, t *txn) (*workspace.Model, error) {
	m, err := unregister(ctx, t, workspacedb.Models, "model", c.Name)
	m.Key.Data = nil
	return &m, err
}

// PutCredential adds or replaces a Git credential.
type PutCredential struct {
	Name, Host, Username string
	Password             config.Secret
	Forge                string `json:",omitzero"`
	AllowPush            bool   `json:",omitzero"`
	AppID, Committer     string `json:",omitzero"`
}

func (PutCredential) access() access          { return accessAdmin }
func (c PutCredential) secret() config.Secret { return c.Password }

func (c PutCredential) run(ctx context.Context, t *txn) (*workspace.Credential, error) {
	k, err := c.validate(ctx, t)
	if err == nil {
		err = cmp.Or(k.SetForge(c.Forge, c.AllowPush), k.SetCommitter(c.Committer))
	}
	if err != nil {
		return nil, err
	}
	if k.Password, err = t.sealSecret(ctx, c.Password, credentialPurpose(k)); err != nil {
		return nil, err
	}
	err = put(ctx, t, workspacedb.Credentials, "credential", c.Name, *k)
	k.Password.Data = nil
	return k, err
}

func (c PutCredential) validate(ctx context.Context, t *txn) (*workspace.Credential, error) {
	if c.AppID == "" {
		return workspace.NewCredential(t.newEntry(c.Name), c.Host, c.Username, c.Password.Reveal())
	}
	k, err := workspace.NewAppCredential(t.newEntry(c.Name), c.Host, c.Username, c.Forge, c.AppID, c.Password.Reveal())
	return k, cmp.Or(err, forge.App{ID: c.AppID, Key: c.Password.Reveal()}.Check())
}

// ListCredentials lists the tenant's Git credentials by name.
type ListCredentials struct{ Page Page }

func (ListCredentials) access() access { return accessRead }

func (c ListCredentials) run(ctx context.Context, t *txn) (List[*workspace.Credential], error) {
	return listRegistered(ctx, t, workspacedb.Credentials, c.Page)
}

// DeleteCredential deletes a Git credential.
type DeleteCredential struct{ Name string }

func (DeleteCredential) access() access { return accessAdmin }

func (c DeleteCredential) run(ctx context.Context, t *txn) (*workspace.Credential, error) {
	k, err := unregister(ctx, t, workspacedb.Credentials, "credential", c.Name)
	k.Password.Data = nil
	return &k, err
}

// PutAgent adds or replaces an agent whose package has been uploaded. Existing runs keep their version.
type PutAgent struct {
	Name, Version, SHA256 string
	Protocols             []workspace.Protocol
}

func (PutAgent) access() access   { return accessAdmin }
func (c PutAgent) urls() []string { return []string{workspace.UploadURL(c.SHA256)} }

func (c PutAgent) run(ctx context.Context, t *txn) (*workspace.Agent, error) {
	a, err := workspace.NewAgent(t.newEntry(c.Name), c.Version, c.SHA256, c.Protocols)
	if err != nil {
		return nil, err
	}
	return a, put(ctx, t, workspacedb.Agents, "agent", c.Name, *a)
}

// ListAgents lists the tenant's agents by name.
type ListAgents struct{ Page Page }

func (ListAgents) access() access { return accessRead }

func (c ListAgents) run(ctx context.Context, t *txn) (List[*workspace.Agent], error) {
	return listRegistered(ctx, t, workspacedb.Agents, c.Page)
}

// DeleteAgent deletes an agent. Existing runs keep it.
type DeleteAgent struct{ Name string }

func (DeleteAgent) access() access { return accessAdmin }

func (c DeleteAgent) run(ctx context.Context, t *txn) (*workspace.Agent, error) {
	a, err := unregister(ctx, t, workspacedb.Agents, "agent", c.Name)
	return &a, err
}
