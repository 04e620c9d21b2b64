// Package verify serves the master's part of `paddock verify`: it checks and repairs the images of
// templates, the durable copies and the saved state on hosts, and checks that the secrets open.
package verify

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/verification"
)

// Service serves the verification.
type Service struct {
	DB        *masterdb.DB
	Integrity *integrity.Service
	Keys      *masterkey.Keys
	Images    *templates.Verifier
}

// Routes returns the route of a page.
func (svc Service) Routes() []httpapi.Route {
	hosts := openapi.Param{
		Name: "hosts", Type: "boolean", Description: "true: also check the saved state on hosts, and repair it from durable copies",
	}
	return httpapi.Tagged("overview",
		httpapi.Operator.Route("POST", roleapi.PathVerify, "Check and repair the next page of the installation's stored data.",
			httpapi.Handler{
				Serve: httpapi.OrError(svc.serve), Out: openapi.JSON(client.VerifyResponse{}),
			}, append(slices.Clone(verification.Params), hosts)...))
}

func (svc Service) serve(w http.ResponseWriter, r *http.Request) error {
	hosts, err := strconv.ParseBool(cmp.Or(r.URL.Query().Get("hosts"), "false"))
	if err != nil {
		return fault.New(fault.InvalidInput, "hosts: must be true or false")
	}
	sections := svc.sections
	if hosts { // Hosts come last, when the copies that repair them have been checked.
		sections = func(read bool) []verification.Section { return append(svc.sections(read), svc.hosts(read)) }
	}
	objects, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]string, error) {
		return tenantdb.ObjectsAfter(r.Context(), tx, "", 1)
	})
	if err != nil {
		return err
	}
	return verification.Serve(w, r, sections, func(page client.VerifyPage) any {
		return client.VerifyResponse{Envelope: httpapi.OK(r, ""), VerifyPage: page, CloudObjects: len(objects) > 0}
	})
}

// sections returns the checks of one page. Images come first, because copies depend on them.
func (svc Service) sections(read bool) []verification.Section {
	return []verification.Section{svc.images(read), svc.copies(read), svc.secrets()}
}

func (svc Service) counter(count func(context.Context, *store.Tx) (int, error)) func(context.Context) (int, error) {
	return func(ctx context.Context) (int, error) {
		return store.Read(ctx, svc.DB, func(tx *store.Tx) (int, error) { return count(ctx, tx) })
	}
}
