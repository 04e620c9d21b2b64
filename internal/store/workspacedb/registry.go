package workspacedb

import (
	"context"
	"crypto/sha256"
	"encoding/hex"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// The tables of named resources that a tenant's administrators manage.
var (
	Models      = registry("model", func(m *workspace.Model) workspace.RegistryEntry { return m.RegistryEntry })
	Credentials = registry("git_credential", func(c *workspace.Credential) workspace.RegistryEntry { return c.RegistryEntry })
	Agents      = registry("agent", func(a *workspace.Agent) workspace.RegistryEntry { return a.RegistryEntry })
)

// Registry is a table whose records are identified by tenant and name.
type Registry[T any] struct{ *Table[Key, T] }

func registry[T any](name string, entry func(*T) workspace.RegistryEntry) Registry[T] {
	return Registry[T]{&Table[Key, T]{
		name:    name,
		id:      func(r *T) Key { return NameKey(entry(r).Tenant, entry(r).Name) },
		columns: func(r *T) []column { return []column{{"tenant_id", entry(r).Tenant}} },
	}}
}

// NameKey returns the key of a Registry record.
func NameKey(t workspace.TenantID, name string) Key { return Key(string(t) + "/" + name) }

// Page lists a tenant's records by name.
func (r Registry[T]) Page(ctx context.Context, u *Unit, t workspace.TenantID, p Page) (List[*T], error) {
	return r.page(ctx, u, p, `tenant_id = ?`, t)
}

// PageOfAll lists the records of all tenants.
func (r Registry[T]) PageOfAll(ctx context.Context, u *Unit, p Page) (List[*T], error) {
	return r.page(ctx, u, p, `1 = 1`)
}

// Of returns all of a tenant's records, by name.
func (r Registry[T]) Of(ctx context.Context, u *Unit, t workspace.TenantID) ([]*T, error) {
	return r.list(ctx, u, `WHERE tenant_id = ? ORDER BY id`, t)
}

// AgentsInUse reports whether any tenant has an agent or an unfinished standalone run.
func (u *Unit) AgentsInUse(ctx context.Context) (used bool, err error) {
	_, err = u.tx.Row(ctx, `SELECT EXISTS (SELECT 1 FROM agent) OR EXISTS (SELECT 1 FROM run WHERE tick_us > 0 AND kind = ?)`,
		[]any{workspace.StandaloneRun}, &used)
	return used, err
}

// LockImplicitProject locks the Project that holds a repository's standalone runs, or returns nil.
func (u *Unit) LockImplicitProject(ctx context.Context, t workspace.TenantID, repository string) (*workspace.Project, error) {
	// Locking by primary key takes the same locks, in the same order, as every other writer.
	return Projects.first(ctx, u, `WHERE t.id = (SELECT id FROM project WHERE repository_key = ?)`+u.tx.ForUpdate(), repositoryKey(t, repository))
}

func repositoryKey(t workspace.TenantID, repository string) string {
	sum := sha256.Sum256([]byte(string(t) + "/" + repository))
	return hex.EncodeToString(sum[:])
}
