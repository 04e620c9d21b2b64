package tenants

import (
	"cmp"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
)

func (svc *Service) serveWhoAmI(r *http.Request) (client.CallerResponse, error) {
	p := auth.PrincipalOf(r.Context())
	caller := client.Caller{KeyID: "anonymous", Role: string(p.Role), Tenant: p.TenantName, TenantID: cmp.Or(p.Tenant, svc.operatorID), Grants: client.TenantGrants(p.Grants)}
	if key := auth.APIKeyOf(r.Header); key != "" {
		caller.KeyID = auth.KeyID(key)
	}
	return client.CallerResponse{Envelope: httpapi.OK(r, ""), Caller: caller}, nil
}
