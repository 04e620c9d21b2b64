package cli

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/fault"
)

// AddWorkspaceFlags gives c and its subcommands the flags that WithWorkspaces reads.
func (a *App) AddWorkspaceFlags(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringVar(&a.cloudAddress, "cloud-address", "", "URL of the Workspace API (default: PADDOCK_CLOUD_ADDRESS, else the one that \"paddock login\" or \"paddock up\" saved, else --address)")
	f.StringVar(&a.tenant, "tenant", "", "slug or ID of the tenant (default: PADDOCK_TENANT, else the tenant of the API key)")
}

// WithWorkspaces calls do with a client of the Workspace API.
func (a *App) WithWorkspaces(do func(*workspaces.Client) error) error {
	t, err := a.cloudTarget()
	if err != nil {
		return err
	}
	hc, err := a.HTTPClient(t.trust)
	if err != nil {
		return err
	}
	tenant := flagOrEnv(a.tenant, "PADDOCK_TENANT")
	if tenant == "" && a.asTenant != "" {
		return fault.New(fault.InvalidInput, "--as-tenant does not apply to the Workspace API; pass --tenant too")
	}
	if tenant == "" && t.askTenant {
		tenant = OwnTenant
	}
	return do(workspaces.New(t.address, t.key, cmp.Or(tenant, t.tenant),
		workspaces.WithInsecureHTTP(), workspaces.WithHTTPClient(hc), workspaces.WithRetryHandler(func(error) { a.Warnf("the Workspace API is unavailable; retrying") })))
}

// SeparateCloud returns client.VerifyOptions.Cloud, which is nil unless the user gave the cloud role's address.
func (a *App) SeparateCloud() (*client.Client, error) {
	if a.givenCloudAddress() == "" {
		return nil, nil
	}
	t, err := a.cloudTarget()
	if err != nil {
		return nil, err
	}
	hc, err := a.HTTPClient(t.trust)
	if err != nil {
		return nil, err
	}
	return client.New(t.address, t.key, client.WithInsecureHTTP(), client.WithHTTPClient(hc)), nil
}

// OwnTenant names the tenant of the credential.
const OwnTenant = "-"
