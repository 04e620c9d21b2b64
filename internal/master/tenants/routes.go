package tenants

import (
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
)

// Routes returns the routes of tenants and keys. They reject unknown fields: a misspelled expiry or
// quota must not silently mean none.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("tenants",
		httpapi.AnyKey.Route("GET", cubeapi.PathWhoAmI, "Get the role, tenant and grants of the caller's key.", httpapi.NoBody(svc.serveWhoAmI)),
		httpapi.Operator.Route("POST", cubeapi.PathTenant, "Create a tenant.", httpapi.JSON(httpapi.Strict, svc.serveCreate)),
		httpapi.AnyKey.Route("GET", cubeapi.PathTenant, "Get a tenant with its grants and quota. Only an operator key can get another tenant than its own.",
			httpapi.NoBody(svc.serveGet), httpapi.Query("name", "the tenant's name or ID; the default is the caller's tenant")),
		httpapi.Operator.Route("GET", cubeapi.PathTenants, "List tenants.", httpapi.NoBody(svc.serveList), httpapi.LimitParam, httpapi.NextParam),
		httpapi.Operator.Route("POST", cubeapi.PathTenantUpdate, "Change a tenant's grants and quota.",
			httpapi.JSON(httpapi.Strict, svc.serveUpdate)),
		httpapi.Operator.Route("DELETE", cubeapi.PathTenant, "Delete a tenant that owns nothing, and revoke its keys.",
			httpapi.JSON(httpapi.Strict, svc.serveDelete)),
		httpapi.Operator.Route("POST", cubeapi.PathKey, "Create an API key. Only this response contains its secret.",
			noStore(httpapi.JSON(httpapi.Strict, svc.serveKeyCreate))),
		httpapi.Operator.Route("GET", cubeapi.PathKeys, "List API keys by ID.", httpapi.NoBody(svc.serveKeyList),
			httpapi.Query("tenant", "filter by tenant"), httpapi.LimitParam, httpapi.NextParam),
		httpapi.Operator.Route("POST", cubeapi.PathKeyRevoke, "Revoke an API key on every server at once.",
			noStore(httpapi.JSON(httpapi.Strict, svc.serveKeyRevoke))),
	)
}
