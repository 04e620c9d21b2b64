package workspacehttp

import (
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/verification"
)

func verifyRoute() route {
	return route{raw: verifyObjects, Operation: openapi.Operation{
		Method: http.MethodGet, Path: "/api/v1/verify", Summary: "Check the next page of all tenants' stored objects (operators)",
		Params: verification.Params, Status: []int{http.StatusOK}, Out: openapi.JSON(client.VerifyPage{}),
	}}
}

func verifyObjects(w http.ResponseWriter, r *request, h handler) error {
	if !r.principal.operator {
		return fault.New(fault.PermissionDenied, "verifying the installation needs an operator key")
	}
	return verification.Serve(w, r.Request, h.store.VerifySections, func(page client.VerifyPage) any { return page })
}
