package workspacehttp

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

func TestSSOPersonIsAudited(t *testing.T) {
	r, ctx, ada := newRig(t, sqlite(t)), t.Context(), tenant.SSOUser("https://id.invalid", "ada")
	r.admin.send("PUT", "/members/"+string(ada), object{"role": "admin"}).expect(200)
	r.admin.send("PUT", "/models/m", object{"provider": "gemini", "url": "http://127.0.0.1:1", "model": "g"}).expect(200)
	for _, name := range []string{"ada@example.com", "renamed@example.com"} { // the second request is a replay
		secret := auth.NewKey()
		check(t, r.store.DB.Update(ctx, func(tx *store.Tx) error {
			return tenantdb.AddKey(ctx, tx, tenant.Key{ID: auth.KeyID(secret), Tenant: tenant.OperatorOwner, Role: tenant.RoleMember, Name: name, User: ada, CreatedAt: tx.Now}, secret)
		}))
		r.as(secret).with(headerKey, "same").post("/models/m/rules", object{"drop": []string{"a"}}).expect(200)
	}
	entries, err := store.Read(ctx, r.store.DB, func(tx *store.Tx) ([]template.AuditEntry, error) {
		return templatedb.ListAudit(ctx, tx, templatedb.AuditFilter{Action: "model.rule"}, templatedb.Cursor{}, 2)
	})
	if err != nil || len(entries) != 1 || entries[0].Detail["person"] != "ada@example.com" {
		t.Errorf("got %+v, %v; want one entry that names the person", entries, err)
	}
}
