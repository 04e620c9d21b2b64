package connectcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/login"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// EnvCommand returns `paddock env`.
func EnvCommand(a *cli.App) *cobra.Command {
	var cube bool
	cmd := &cobra.Command{
		Use: "env", Short: "Print the variables that point E2B's SDKs and CLI at Paddock", Args: cli.Args(0, 0),
		Long: `Print shell commands that point E2B's SDKs and CLI at Paddock. The server is the one of your login,
or else the one on this machine. The SDKs must be able to reach that server's proxy.

The commands set the API key that --api-key or PADDOCK_API_KEY gives, or else the saved key. If the
proxy has a TLS certificate, they set E2B_DOMAIN. Otherwise they also set the URLs of the E2B API
and of the proxy. With TLS, they also make Node.js trust the cluster's CA.`,
		Example: `  eval "$(paddock env)"
  eval "$(paddock env --cubesandbox)"
  paddock env -o json`,
		RunE: func(c *cobra.Command, _ []string) error {
			// E2B's clients cannot name a tenant, so the output would give away the operator's key.
			if c.Flags().Changed("as-tenant") {
				return &fault.Error{Code: fault.InvalidInput, Message: "--as-tenant: E2B's clients need a key of the tenant", Remedy: "create one with `paddock key create`, and pass it in PADDOCK_API_KEY"}
			}
			vars, err := e2bVariables(c.Context(), a)
			names := []string{"E2B_API_KEY", "E2B_DOMAIN", "E2B_API_URL", "E2B_SANDBOX_URL", "E2B_VOLUME_API_URL", "NODE_EXTRA_CA_CERTS"}
			if cube && err == nil {
				vars, err = cubeVariables(vars)
				names = slices.Sorted(maps.Keys(vars))
			}
			return a.ShowResult(vars, err, func(w io.Writer) {
				for _, name := range names {
					if value, set := vars[name]; set {
						cli.Printf(w, "export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
					} else if strings.HasPrefix(name, "E2B_") {
						cli.Printf(w, "unset %s\n", name)
					}
				}
			})
		},
	}
	cmd.Flags().BoolVar(&cube, "cubesandbox", false, "print the variables of CubeSandbox's SDK instead")
	return cmd
}

// cubeVariables derives the variables of CubeSandbox's SDK from those of E2B's.
func cubeVariables(e2b map[string]string) (map[string]string, error) {
	proxy, err := url.Parse(e2b["E2B_SANDBOX_URL"])
	if err != nil || proxy.Scheme != "http" {
		return nil, &fault.Error{
			Code: fault.Unsupported, Message: "the proxy uses TLS, and CubeSandbox's SDK reaches sandboxes only over plain HTTP",
			Remedy: "use E2B's SDK, or run a TLS tunnel to the proxy and set the variables as in docs/guides/cubesandbox.md",
		}
	}
	return map[string]string{
		"CUBE_API_KEY": e2b["E2B_API_KEY"], "CUBE_API_URL": e2b["E2B_API_URL"] + roleapi.CubeSandboxPrefix, "CUBE_SANDBOX_DOMAIN": e2b["E2B_DOMAIN"],
		"CUBE_PROXY_NODE_IP": proxy.Hostname(), "CUBE_PROXY_PORT_HTTP": cmp.Or(proxy.Port(), "80"),
	}, nil
}

func e2bVariables(ctx context.Context, a *cli.App) (vars map[string]string, _ error) {
	l, err := a.Login()
	if err != nil {
		return nil, err
	}
	if l == nil {
		return localVariables(a)
	}
	err = a.WithClient(func(api *client.Client) error {
		endpoints, err := api.GetEndpoints(ctx)
		if err == nil {
			vars, err = remoteVariables(a, l, endpoints)
		}
		return err
	})
	return vars, err
}

func remoteVariables(a *cli.App, l *login.Login, e client.Endpoints) (map[string]string, error) {
	proxy, err := url.Parse(e.ProxyURL)
	public := e.E2BOnProxy && !isLoopback(e.ProxyURL)
	local := isLoopback(l.Address) && e.LocalE2BURL != ""
	if err != nil || proxy.Host == "" || !public && !local {
		return nil, &fault.Error{
			Code: fault.Unsupported, Message: l.Address + " knows no proxy that serves E2B's API to other machines",
			Remedy: "on the server, set proxy.domain and e2b.on_proxy, and console.port_url if the proxy runs apart from the master; for a server on this machine, pass its --data-dir",
		}
	}
	key, err := a.GivenKey()
	if err != nil {
		return nil, err
	}
	vars := map[string]string{"E2B_API_KEY": cmp.Or(key, l.APIKey), "E2B_DOMAIN": proxy.Host}
	if local && (!public || proxy.Scheme == "http") {
		vars["E2B_API_URL"], vars["E2B_VOLUME_API_URL"], vars["E2B_SANDBOX_URL"] = e.LocalE2BURL, e.LocalE2BURL, e.LocalProxyURL
	} else if proxy.Scheme == "http" {
		if err := cli.CheckPlainHTTP(e.ProxyURL); err != nil && !l.InsecureHTTP {
			return nil, fmt.Errorf("the proxy: %w", err)
		}
		api := "http://api." + proxy.Host
		vars["E2B_API_URL"], vars["E2B_VOLUME_API_URL"], vars["E2B_SANDBOX_URL"] = api, api, "http://sandbox."+proxy.Host
	}
	if ca := a.CAFile(""); ca != "" {
		vars["NODE_EXTRA_CA_CERTS"] = ca
	} else if l.CA != "" {
		vars["NODE_EXTRA_CA_CERTS"], err = l.ExportCA()
	}
	return vars, err
}

func localVariables(a *cli.App) (map[string]string, error) {
	key, keyErr := a.APIKey()
	proxy, err := clientfile.Proxy.Read(a.ClientDir())
	vars := map[string]string{"E2B_API_KEY": key, "E2B_DOMAIN": proxy.Domain}
	if err == nil && (proxy.NoAPI || !strings.HasPrefix(proxy.Address, "https://sandbox.")) {
		var api clientfile.Settings
		api, err = clientfile.E2B.Read(a.ClientDir())
		vars["E2B_API_URL"], vars["E2B_VOLUME_API_URL"], vars["E2B_SANDBOX_URL"] = api.Address, api.Address, proxy.Address
	}
	if ca := a.CAFile(proxy.CAFile); ca != "" {
		vars["NODE_EXTRA_CA_CERTS"] = ca
	}
	if err = errors.Join(keyErr, err); err != nil {
		return nil, &fault.Error{Code: fault.PeerUnavailable, Message: "no E2B API and proxy have run with the data directory " + a.ClientDir(), Cause: err, Remedy: "run `paddock up`, or pass its --data-dir; for another machine, run `paddock login URL`"}
	}
	return vars, nil
}
