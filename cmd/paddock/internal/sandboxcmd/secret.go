package sandboxcmd

import (
	"cmp"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// SecretCommand returns `paddock secret`.
func SecretCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "secret", Short: "Manage keys that sandboxes use without seeing them"}
	c.AddCommand(secretSetCommand(a), secretListCommand(a), secretDeleteCommand(a))
	return c
}

func secretSetCommand(a *cli.App) *cobra.Command {
	var r client.SecretSetRequest
	var stdin bool
	c := &cobra.Command{
		Use: "set NAME", Short: "Store a secret, or replace its value", Args: cli.Args(1, 1),
		Long: `Store a secret that --inject can add to a sandbox's requests, or replace its value. A new value also
applies to running sandboxes. The value cannot be read back. Without --domain, any member of the
tenant can have the secret sent to any server.`,
		Example: `  printenv GITHUB_TOKEN | paddock secret set github --value-stdin --domain api.github.com`,
		RunE: func(c *cobra.Command, args []string) (err error) {
			if r.Name, err = tenant.ParseSecretRef(args[0]); err != nil {
				return err
			}
			switch {
			case !stdin:
				return fault.New(fault.InvalidInput, "pass --value-stdin, and pipe or type the value")
			case c.Flags().Changed("domain") && len(r.Domains) == 0: // such as an unset variable
				return fault.New(fault.InvalidInput, "--domain is empty")
			}
			if r.Value, err = a.ReadSecret(c.Context(), "secret"); err != nil {
				return err
			}
			return a.WithClient(func(api *client.Client) error {
				s, err := api.SetSecret(c.Context(), r)
				return a.ShowResult(s, err, func(w io.Writer) {
					cli.Printf(w, "%s\n", s.Name)
					cli.Printf(a.Stderr, "stored version %d; domains: %s; headers: %s\n", s.Version, orAny(s.Domains), orAny(s.Headers))
				})
			})
		},
	}
	c.Flags().BoolVar(&stdin, "value-stdin", false, "read the value from standard input; a terminal does not show it")
	c.Flags().StringSliceVar(&r.Domains, "domain", nil, "send the value only to this domain (also *.example.com); required again with each new value")
	c.Flags().StringSliceVar(&r.Headers, "header", nil, "with --domain, send the value only in this header, or with '?NAME' in that query parameter (default Authorization,X-Api-Key)")
	return c
}

func orAny(list []string) string { return cmp.Or(strings.Join(list, ","), "(any)") }

func secretListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List secrets, without their values", Args: cli.Args(0, 0),
		Example: "  paddock secret list",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := api.ListSecrets(c.Context())
			return a.ShowResult(list, err, cli.Table("NAME\tVERSION\tDOMAINS\tHEADERS\tUPDATED_AT", list, func(w io.Writer, s client.Secret) {
				cli.Printf(w, "%s\t%d\t%s\t%s\t%s\n", s.Name, s.Version, orAny(s.Domains), orAny(s.Headers), s.UpdatedAt)
			}))
		}),
	}
}

func secretDeleteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME...", Aliases: []string{"rm"}, Short: "Delete secrets", Args: cli.Args(1, -1),
		Long:    "Delete secrets. In running sandboxes, requests that need one then get status 403.",
		Example: "  paddock secret delete github",
		RunE:    a.RunForEach("secret deleted", (*client.Client).DeleteSecret),
	}
}
