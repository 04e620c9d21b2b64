package admincmd

import (
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

// EnvCommand returns `paddock env`.
func EnvCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "env", Short: "Print the variables that point E2B's SDKs and CLI at Paddock", Args: cli.Args(0, 0),
		Long: `Print shell commands that point E2B's SDKs and CLI at the server on this machine. If the proxy has
a TLS certificate, they set E2B_DOMAIN; otherwise they also set the URLs of the E2B API and the
proxy. The output includes the API key: the one given with --api-key or PADDOCK_API_KEY, or else
the server's. With TLS, they also make Node.js trust the cluster's CA.`,
		Example: `  eval "$(paddock env)"
  paddock env -o json`,
		RunE: func(c *cobra.Command, _ []string) error {
			// E2B's clients cannot name a tenant, so the output would give away the operator's key.
			if c.Flags().Changed("as-tenant") {
				return &fault.Error{Code: fault.InvalidInput, Message: "--as-tenant: E2B's clients need a key of the tenant", Remedy: "create one with `paddock key create`, and pass it in PADDOCK_API_KEY"}
			}
			vars, err := e2bVariables(a)
			return a.ShowResult(vars, err, func(w io.Writer) {
				for _, name := range []string{"E2B_API_KEY", "E2B_DOMAIN", "E2B_API_URL", "E2B_SANDBOX_URL", "E2B_VOLUME_API_URL", "NODE_EXTRA_CA_CERTS"} {
					if value, set := vars[name]; set {
						cli.Printf(w, "export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
					} else if strings.HasPrefix(name, "E2B_") {
						cli.Printf(w, "unset %s\n", name)
					}
				}
			})
		},
	}
}

func e2bVariables(a *cli.App) (map[string]string, error) {
	key, keyErr := a.APIKey()
	proxy, err := datadir.ReadProxyClient(a.ClientDir())
	vars := map[string]string{"E2B_API_KEY": key, "E2B_DOMAIN": proxy.Domain}
	if err == nil && (proxy.NoAPI || !strings.HasPrefix(proxy.Address, "https://sandbox.")) {
		var api datadir.Client
		api, err = datadir.ReadE2BClient(a.ClientDir())
		vars["E2B_API_URL"], vars["E2B_VOLUME_API_URL"], vars["E2B_SANDBOX_URL"] = api.Address, api.Address, proxy.Address
	}
	if ca := a.CAFile(proxy.CAFile); ca != "" {
		vars["NODE_EXTRA_CA_CERTS"] = ca
	}
	if err = errors.Join(keyErr, err); err != nil {
		return nil, &fault.Error{Code: fault.PeerUnavailable, Message: "no E2B API and proxy have run with the data directory " + a.ClientDir(), Cause: err, Remedy: "run `paddock up`, or pass its --data-dir"}
	}
	return vars, nil
}
