package master_test

import (
	"context"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

func (r *rig) setDisabled(of, user string, disabled bool) {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		return tenantdb.SaveMember(ctx, tx, tenant.Member{Tenant: tenant.IDOf(of), User: tenant.UserID(user), Disabled: disabled})
	})
}

func TestWebhooksStopWhileTheirMakerIsDisabled(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		ctx, old, own, redirected := t.Context(), newReceiver(t), newReceiver(t), newReceiver(t)
		r, acme := eventsRig(t, dsn)
		acme.webhook(old.url)
		r.execSQL(`UPDATE webhook SET maker_key = '', maker_tenant = '', maker_user = x''`) // as release 0.4.0 stores it
		key, ann := r.issueKey(client.KeyCreateRequest{Role: client.RoleOperator, User: "ann"})
		all, err := ann.CreateWebhook(ctx, client.WebhookSettings{URL: &own.url, AllTenants: new(true)})
		must(t, err)
		taken := acme.webhook(old.url).WebhookID
		must(t, errOf(ann.With(client.WithTenant("acme")).UpdateWebhook(ctx, taken, client.WebhookSettings{URL: &redirected.url})))

		var warned string
		must(t, errOf(r.api.With(client.WithWarningHandler(func(w []string) { warned = strings.Join(w, " ") })).RevokeKey(ctx, key.ID)))
		if !strings.Contains(warned, all.WebhookID) || !strings.Contains(warned, taken) {
			t.Errorf("the revocation warned: %q", warned)
		}
		if d := r.audited(all.WebhookID)[0].Detail; d["all_tenants"] != "true" || d["created_by"] != "ann" {
			t.Errorf("audited %v", d)
		}

		r.setDisabled(key.Tenant, "ann", true)
		id := acme.pauseAndDelete()
		old.await(t, id)
		old.await(t, acme.pauseAndDelete())
		if len(own.accepted)+len(redirected.accepted) > 0 {
			t.Fatal("a disabled user got an event")
		}
		list, err := acme.ListWebhooks(ctx)
		maker := client.WebhookMaker{User: "ann", KeyID: key.ID, KeyStatus: client.KeyRevoked, Operator: true}
		if len(list) != 2 || list[0].CreatedBy != nil || list[0].Suspended || !list[1].Suspended || *list[1].CreatedBy != maker {
			t.Errorf("listed %+v, %v", list, err)
		}
		r.setDisabled(key.Tenant, "ann", false)
		own.await(t, id)
		redirected.await(t, id)
	})
}

func TestOperatorsManageAllWebhooks(t *testing.T) {
	t.Parallel()
	ctx, rc, secret := t.Context(), newReceiver(t), "whsec_c2VjcmV0"
	r, acme := eventsRig(t, sqlite(t))
	h := acme.webhook(rc.url)
	if list, err := r.api.ListWebhooks(ctx); len(list) != 1 || list[0].Tenant != "acme" {
		t.Fatalf("listed %+v, %v", list, err)
	}
	if now, err := r.api.UpdateWebhook(ctx, h.WebhookID, client.WebhookSettings{Secret: &secret}); err != nil || *now.CreatedBy != *h.CreatedBy {
		t.Fatalf("changed to %+v, %v", now, err)
	}
	rc.await(t, acme.pauseAndDelete()).verify(t, secret)
	must(t, r.api.DeleteWebhook(ctx, h.WebhookID))
	if entries, _, err := acme.ListAuditPage(ctx, client.AuditQuery{Subject: h.WebhookID}); len(entries) != 3 {
		t.Errorf("the tenant's audit log has %+v, %v", entries, err)
	}
}
