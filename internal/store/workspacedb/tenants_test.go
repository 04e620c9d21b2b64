package workspacedb

import (
	"context"
	"path/filepath"
	"slices"
	"testing"
	"uuid"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/testkit"
)

var must = testkit.Must

// withTenant runs test in a transaction that has added a tenant and its administrator.
func withTenant(t *testing.T, test func(context.Context, *store.Tx, tenant.Member)) {
	ctx := t.Context()
	db, err := store.Open(ctx, store.Options{DSN: storetest.MigratedSQLite(t, filepath.Join(t.TempDir(), "db"))})
	must(t, err)
	defer db.Close()
	must(t, db.Update(ctx, func(tx *store.Tx) error {
		added, err := tenantdb.Add(ctx, tx, "R&D", "acme")
		must(t, err)
		admin := tenant.Member{Tenant: added.ID, User: "ann", Admin: true}
		must(t, tenantdb.SaveMember(ctx, tx, admin))
		test(ctx, tx, admin)
		return nil
	}))
}

// flushUnit stores u and returns the number of rows that it wrote.
func flushUnit(t *testing.T, u *Unit, added ...any) int {
	writes, err := u.Writes(added)
	must(t, err)
	must(t, Flush(t.Context(), u.tx, writes, nil))
	return len(writes)
}

func TestPluginSelectionKeepsTheTenantsRecord(t *testing.T) {
	withTenant(t, func(ctx context.Context, tx *store.Tx, admin tenant.Member) {
		before, err := tenantdb.Get(ctx, tx, admin.Tenant)
		must(t, err)
		u := NewUnit(tx)
		selection, err := Tenants.Get(ctx, u, admin.Tenant)
		must(t, err)
		if flushUnit(t, u) != 0 {
			t.Fatal("reading the row changed it: tenantdb encodes it differently")
		}
		must(t, selection.Select(workspace.Plugin{ID: "a/b"}))
		flushUnit(t, u)
		if after, err := tenantdb.Get(ctx, tx, admin.Tenant); err != nil || after != before || after.Name != "R&D" {
			t.Errorf("got %+v, %v; want %+v", after, err, before)
		}
	})
}

func TestStoredMembersAreRead(t *testing.T) {
	withTenant(t, func(ctx context.Context, tx *store.Tx, admin tenant.Member) {
		_, err := tx.Exec(ctx, `UPDATE tenant_member SET body = ?`, []byte(`{"Tenant":"t","User":"u","Admin":true,"Disabled":true}`))
		must(t, err)
		m, err := tenantdb.FindMember(ctx, tx, admin.Tenant, admin.User)
		if err != nil || *m != (tenant.Member{Tenant: "t", User: "u", Admin: true, Disabled: true}) {
			t.Errorf("got %+v, %v", m, err)
		}
	})
}

// Package tenantdb names this layer's tables and states without importing it.
func TestLiveObjectsIncludeProjectsAndWorkspaces(t *testing.T) {
	withTenant(t, func(ctx context.Context, tx *store.Tx, admin tenant.Member) {
		expect := func(want ...string) {
			t.Helper()
			if got, err := tenantdb.LiveObjects(ctx, tx, admin.Tenant); err != nil || !slices.Equal(got, want) {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		}
		c := &workspace.Change{Now: tx.Now, NewID: func() string { return uuid.New().String() }}
		_, _, err := workspace.NewProject(c, admin, workspace.ProjectSpec{Name: "p", Repository: "https://git.localhost/p", DefaultBranch: "main"})
		must(t, err)
		flushUnit(t, NewUnit(tx), c.Added...)
		expect("Projects: 1", "Workspaces: 1")
		_, err = tx.Exec(ctx, `UPDATE project SET state = ?`, workspace.ProjectDeleted)
		must(t, err)
		_, err = tx.Exec(ctx, `UPDATE workspace SET state = ?`, workspace.Deleted)
		must(t, err)
		expect()
	})
}
