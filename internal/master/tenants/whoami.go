package tenants

import (
	"cmp"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

func (svc *Service) serveWhoAmI(w http.ResponseWriter, r *http.Request) {
	p := auth.PrincipalOf(r.Context())
	caller := client.Caller{KeyID: "anonymous", Role: string(p.Role), Tenant: p.TenantName, TenantID: cmp.Or(p.Tenant, svc.operatorID), Grants: client.TenantGrants(p.Grants)}
	if key := auth.APIKeyOf(r.Header); key != "" {
		caller.KeyID = auth.KeyID(key)
	}
	serve.Reply(w, r, client.CallerResponse{Envelope: cubeapi.OK(httpapi.RequestID(r)), Caller: caller}, nil)
}
