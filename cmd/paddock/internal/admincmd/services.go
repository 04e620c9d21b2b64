package admincmd

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/servicecheck"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// checkServices tries the services of the configuration, and those that a running server knows.
func checkServices(ctx context.Context, a *cli.App) []finding {
	l, err := a.Load()
	list := []finding{checkConfiguration(err)}
	if err != nil { // without the proxy and the CA, other results would mislead
		return list
	}
	registered, hosts, unlisted := registeredServices(ctx, a, l.Config)
	for _, r := range servicecheck.Run(ctx, slices.Concat(servicecheck.Configured(l.Config, hosts), servicecheck.Defaults(l.Config), registered)) {
		ok := r.Remedy == ""
		list = append(list, finding{Check: r.Name, OK: ok, Needed: ok || r.Needed(), Tenant: r.Tenant, Detail: r.Detail, Remedy: r.Remedy})
	}
	return append(list, unlisted...)
}

// registeredServices asks the server, on Kubernetes also for its hosts. It returns a note for each kind that it could not list.
func registeredServices(ctx context.Context, a *cli.App, c config.Config) (checks []servicecheck.Check, hosts []client.Host, notes []finding) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var ofWebhooks []servicecheck.Check
	note := func(kind string, err error) {
		if err != nil {
			notes = append(notes, finding{Check: kind, Detail: "not checked: " + err.Error(), Remedy: fault.Describe(err).Remedy})
		}
	}
	note("webhooks", a.WithClient(func(api *client.Client) (err error) {
		ofWebhooks, err = servicecheck.OfWebhooks(ctx, api, c)
		return err
	}))
	note("models and git", a.WithWorkspaces(func(api *workspaces.Client) (err error) {
		checks, err = servicecheck.OfRuns(ctx, api, c)
		return err
	}))
	if c.Master.KubernetesNamespace != "" {
		note("hosts without guards", a.WithClient(func(api *client.Client) (err error) {
			hosts, err = api.ListHosts(ctx)
			return err
		}))
	}
	return append(checks, ofWebhooks...), hosts, notes
}
