package servicecheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/webhooks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/gateway"
)

// OfRuns returns checks of the models and Git servers that the client's tenant has added.
func OfRuns(ctx context.Context, api *workspaces.Client, c config.Config) (list []Check, _ error) {
	owner, errOwner := api.GetTenant(ctx)
	models, errModels := api.ListModels(ctx)
	credentials, errCredentials := api.ListCredentials(ctx)
	if err := cmp.Or(errOwner, errModels, errCredentials); err != nil {
		return nil, err
	}
	for _, m := range models {
		check := Check{Name: "model " + m.Name, Direct: true, Try: func(ctx context.Context) (string, error) { return tryModel(ctx, api, m.Name) }}
		if !m.OperatorAdded {
			check.Tenant, check.TenantRemedy = owner.Slug, "the tenant can see the cause with `paddock model test "+m.Name+"`"
		}
		list = append(list, check)
	}
	// A credential does not record who added it, so those of the operator's tenant count as the operator's.
	kind := Check{Name: "git", CASetting: "controller.upstream_ca_file"}
	if owner.Slug != c.WorkspaceAPI.Tenant {
		kind.Tenant, kind.TenantRemedy = owner.Slug, "the tenant can check the host in `paddock credential list`"
	}
	var servers []server
	for _, credential := range credentials {
		servers = append(servers, server{kind, "https://" + credential.Host})
	}
	return append(list, reach(servers, func() (*outbound.Transport, error) {
		return gateway.UserTransport(gateway.Options{AllowedAddresses: c.Controller.AllowedAddresses, CAFile: c.Controller.UpstreamCAFile})
	})...), nil
}

func tryModel(ctx context.Context, api *workspaces.Client, name string) (string, error) {
	test, err := api.TestModel(ctx, name)
	if err == nil && test.Error != nil {
		err = &fault.Error{Code: fault.PeerUnavailable, Message: test.Error.Code, Cause: errors.New(test.Error.Message), Remedy: test.Error.Remedy}
	}
	return cmp.Or(test.Warning, "it answered and called a tool"), err
}

// OfWebhooks returns checks of the servers that receive events.
func OfWebhooks(ctx context.Context, api *client.Client, c config.Config) ([]Check, error) {
	hooks, err := api.ListWebhooks(ctx)
	var receivers []server
	for _, h := range hooks {
		if !h.Enabled {
			continue
		}
		kind := Check{Name: "webhooks"}
		if !addedByOperator(h, c.WorkspaceAPI.Tenant) {
			kind.Tenant, kind.TenantRemedy = cmp.Or(h.Tenant, h.TenantID), "the tenant can see the cause with `paddock webhook test "+h.WebhookID+"`"
		}
		receivers = append(receivers, server{kind, h.URL})
	}
	return reach(receivers, func() (*outbound.Transport, error) { return webhooks.NewTransport(c.Controller.AllowedAddresses) }), err
}

// addedByOperator reports whether an operator added a webhook. Version 0.4.0 recorded no maker, so its webhooks count
// as the operator's if they are in the operator's tenant.
func addedByOperator(h client.Webhook, operatorTenant string) bool {
	if h.AllTenants {
		return true
	}
	if h.CreatedBy == nil {
		return h.Tenant == operatorTenant
	}
	return h.CreatedBy.Operator
}

// server is a URL to try. Its check still lacks Try, and the host at the end of its name.
type server struct {
	check Check
	url   string
}

// reach returns one check for each server and tenant. It sends a HEAD for the root, without a credential, and accepts any answer.
func reach(servers []server, open func() (*outbound.Transport, error)) (list []Check) {
	checks := map[string]Check{} // by tenant and root
	for _, s := range servers {
		u, err := url.Parse(s.url)
		if err != nil {
			continue
		}
		check, root := s.check, u.Scheme+"://"+u.Host+"/"
		check.Name += " " + u.Host
		check.Try = func(ctx context.Context) (string, error) {
			return "it answers; no credential was tried", head(ctx, root, open)
		}
		checks[check.Tenant+" "+root] = check
	}
	for _, key := range slices.Sorted(maps.Keys(checks)) {
		list = append(list, checks[key])
	}
	return list
}

func head(ctx context.Context, address string, open func() (*outbound.Transport, error)) error {
	transport, err := open()
	if err != nil {
		return err
	}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, address, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return inSetting("the address", err)
	}
	return response.Body.Close()
}
