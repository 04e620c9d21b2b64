package tenants

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the routes of tenants and keys.
func (svc *Service) Routes() []httpapi.Route {
	cursor := httpapi.Query("cursor", "the value of next from the previous page")
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathWhoAmI, Tag: "tenants", Summary: "Get the role, tenant and grants of the caller's key.", Out: openapi.JSON(client.CallerResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.AnyKey,
			Handler:   svc.serveWhoAmI,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTenant, Tag: "tenants", Summary: "Create a tenant.", In: openapi.JSON(client.TenantCreateRequest{}), Out: openapi.JSON(client.TenantResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveCreate,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTenant, Tag: "tenants", Summary: "Get a tenant with its grants and quota. Only an operator key can get another tenant than its own.", Params: []openapi.Param{httpapi.Query("name", "the tenant's name or ID; the default is the caller's tenant")}, Out: openapi.JSON(client.TenantResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.AnyKey,
			Handler:   svc.serveGet,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTenants, Tag: "tenants", Summary: "List tenants.", Params: []openapi.Param{httpapi.LimitParam, cursor}, Out: openapi.JSON(client.TenantListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveList,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTenantUpdate, Tag: "tenants", Summary: "Change a tenant's grants and quota.", In: openapi.JSON(client.TenantUpdateRequest{}), Out: openapi.JSON(client.TenantResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveUpdate,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathTenant, Tag: "tenants", Summary: "Delete a tenant that owns nothing, and revoke its keys.", In: openapi.JSON(client.TenantDeleteRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveDelete,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathKey, Tag: "tenants", Summary: "Create an API key. Only this response contains its secret.", In: openapi.JSON(client.KeyCreateRequest{}), Out: openapi.JSON(client.KeyResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveKeyCreate,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathKeys, Tag: "tenants", Summary: "List API keys by ID.", Params: []openapi.Param{httpapi.Query("tenant", "filter by tenant"), httpapi.LimitParam, cursor}, Out: openapi.JSON(client.KeyListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveKeyList,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathKeyRevoke, Tag: "tenants", Summary: "Revoke an API key on every server at once.", In: openapi.JSON(client.KeyRevokeRequest{}), Out: openapi.JSON(client.KeyResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveKeyRevoke,
		},
	}
}
