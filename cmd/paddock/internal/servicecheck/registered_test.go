package servicecheck

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
)

func TestAWebhookWithoutAMakerIsTheOperatorsInTheOperatorsTenant(t *testing.T) {
	for name, c := range map[string]struct {
		hook client.Webhook
		want bool
	}{
		"no maker, in the operator's tenant": {client.Webhook{Tenant: "default"}, true},
		"no maker, in another tenant":        {client.Webhook{Tenant: "acme"}, false},
		"no maker, for all tenants":          {client.Webhook{Tenant: "acme", AllTenants: true}, true},
		"a member of the operator's tenant":  {client.Webhook{Tenant: "default", CreatedBy: &client.WebhookMaker{User: "carol"}}, false},
		"an operator, in another tenant":     {client.Webhook{Tenant: "acme", CreatedBy: &client.WebhookMaker{Operator: true}}, true},
	} {
		if got := addedByOperator(c.hook, "default"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
