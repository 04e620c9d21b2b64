// Package tenantcmd implements `paddock tenant` and `paddock key`.
package tenantcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Command returns `paddock tenant`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "tenant", Short: "Manage tenants, their grants and their quotas"}
	c.AddCommand(createCommand(a), listCommand(a), showCommand(a), setCommand(a), deleteCommand(a))
	return c
}

func createCommand(a *cli.App) *cobra.Command {
	var flags settingFlags
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a tenant", Args: cli.Args(1, 1),
		Long: "Create a tenant and print its name. By default, the tenant may use sandboxes and has no quota.",
		Example: `  paddock tenant create acme --max-sandboxes 20 --max-memory 32Gi
  paddock key create --tenant acme`,
		RunE: func(c *cobra.Command, args []string) error {
			changes, err := flags.parse(c)
			if err != nil {
				return err
			}
			grants, quota := tenant.Grants{Sandboxes: true}, tenant.Quota{}
			for name, given := range changes.Grants {
				*grants.ByName()[name] = given
			}
			for name, limit := range changes.Quota {
				*quota.ByName()[name] = limit
			}
			return a.WithClient(func(api *client.Client) error {
				t, err := api.CreateTenant(c.Context(), client.TenantCreateRequest{Name: args[0], Grants: new(client.TenantGrants(grants)), Quota: client.TenantQuota(quota)})
				return a.ShowResult(t, err, func(w io.Writer) { cli.Printf(w, "%s\n", t.Name) })
			})
		},
	}
	flags.addTo(c)
	return c
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List tenants", Args: cli.Args(0, 0),
		Example: "  paddock tenant list",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := api.ListTenants(c.Context())
			return a.ShowResult(list, err, cli.Table("NAME\tGRANTS\tMAX_SANDBOXES\tMAX_CPU\tMAX_MEMORY\tMAX_DISK\tMAX_CREATES_PER_SECOND\tMAX_STORAGE\tMAX_GPUS", list, func(w io.Writer, t client.Tenant) {
				cli.Printf(w, "%s\t%s", displayName(t), formatGrants(t.Grants))
				for _, l := range limits {
					cli.Printf(w, "\t%s", l.show(t.Quota))
				}
				fmt.Fprintln(w)
			}))
		}),
	}
}

func displayName(t client.Tenant) string {
	if t.Operator {
		return t.Name + " (operator)"
	}
	return t.Name
}

func show(a *cli.App, t *client.Tenant) error {
	return a.Show(t, func(w io.Writer) {
		cli.Printf(w, "name:\t%s\nid:\t%s\ngrants:\t%s\n", displayName(*t), t.ID, formatGrants(t.Grants))
		for _, l := range limits {
			cli.Printf(w, "%s:\t%s\n", strings.ReplaceAll(l.flag, "-", "_"), l.show(t.Quota))
		}
		cli.Printf(w, "created_at:\t%s\n", cli.OrDash(t.CreatedAt))
	})
}

func showCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "show [NAME]", Aliases: []string{"info"}, Short: "Show a tenant's grants and quota", Args: cli.Args(0, 1),
		Long:    "Show a tenant's grants and quota. Without a name, show the tenant of your key; any key may do that.",
		Example: "  paddock tenant show acme",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			t, err := api.GetTenant(c.Context(), strings.Join(args, ""))
			if err != nil {
				return err
			}
			return show(a, t)
		}),
	}
}

func setCommand(a *cli.App) *cobra.Command {
	var flags settingFlags
	c := &cobra.Command{
		Use: "set NAME", Short: "Change a tenant's grants and quota", Args: cli.Args(1, 1),
		Long: "Change the settings that the flags name, and keep the others. Existing sandboxes are not affected.",
		Example: `  paddock tenant set acme --grant sandboxes,drivers --max-cpu 16
  paddock tenant set acme --revoke drivers --max-cpu 0`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := flags.parse(c)
			if err != nil {
				return err
			}
			if len(request.Grants)+len(request.Quota) == 0 {
				return fault.New(fault.InvalidInput, "nothing to change: pass --grant, --revoke or a --max flag")
			}
			request.Name = args[0]
			return a.WithClient(func(api *client.Client) error {
				t, err := api.UpdateTenant(c.Context(), request)
				if err != nil {
					return err
				}
				return show(a, t)
			})
		},
	}
	flags.addTo(c)
	return c
}

func deleteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME...", Aliases: []string{"rm"}, Short: "Delete tenants and revoke their keys", Args: cli.Args(1, -1),
		Long:    "Delete tenants that own nothing, with their keys, members and stored secrets. The name of a deleted tenant cannot be used again.",
		Example: "  paddock tenant delete acme",
		RunE:    a.RunForEach("tenant deleted", (*client.Client).DeleteTenant),
	}
}
