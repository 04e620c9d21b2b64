package workspacecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func tenantCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "tenant", Short: "Create and inspect tenants"}
	var name string
	create := &cobra.Command{
		Use: "create SLUG", Short: "Create a tenant and print its ID", Args: cli.Args(1, 1),
		Long: `Create a tenant with the caller as its administrator, and print its ID. The credential must be for
that tenant: a key in the setting workspace_api.keys, or a JWT with the slug as its tenant claim.`,
		Example: "  paddock workspace tenant create acme --name 'Acme Inc.' --api-key $acme_key",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			t, err := api.CreateTenant(ctx, args[0], cmp.Or(name, args[0]))
			return a.ShowResult(t, err, func(w io.Writer) { cli.Printf(w, "%s\n", t.ID) })
		}),
	}
	create.Flags().StringVar(&name, "name", "", "display name (default: the slug)")
	info := &cobra.Command{
		Use: "info", Short: "Show the current tenant", Args: cli.Args(0, 0),
		Example: "  paddock workspace tenant info",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, _ []string) error {
			t, err := api.GetTenant(ctx)
			return a.ShowResult(t, err, func(w io.Writer) {
				field(w, "id", t.ID)
				field(w, "slug", t.Slug)
				field(w, "name", t.Name)
				field(w, "created_at", t.CreatedAt)
			})
		}),
	}
	c.AddCommand(create, info)
	return c
}

func memberCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "member", Short: "Manage the tenant's members"}
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List members", Args: cli.Args(0, 0),
		Example: "  paddock workspace member list",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, _ []string) error {
			all, err := api.ListMembers(ctx)
			return a.ShowResult(all, err, func(w io.Writer) { printMembers(w, all...) })
		}),
	}
	var role string
	add := &cobra.Command{
		Use: "add USER", Short: "Add or enable a member, or change a member's role (administrators)", Args: cli.Args(1, 1),
		Example: "  paddock workspace member add bob --role admin",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			return changeMember(ctx, a, api, workspaces.Member{UserID: args[0], Role: role, Status: "active"})
		}),
	}
	add.Flags().StringVar(&role, "role", "", "admin or member (default: the current role, else member)")
	disable := &cobra.Command{
		Use: "disable USER", Short: "Revoke a member's access (administrators)", Args: cli.Args(1, 1),
		Example: "  paddock workspace member disable bob",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			return changeMember(ctx, a, api, workspaces.Member{UserID: args[0], Status: "disabled"})
		}),
	}
	c.AddCommand(list, add, disable)
	return c
}

// changeMember stores m. An empty role keeps the member's current one.
func changeMember(ctx context.Context, a *cli.App, api *workspaces.Client, m workspaces.Member) error {
	all, err := api.ListMembers(ctx)
	if err != nil {
		return err
	}
	switch at := slices.IndexFunc(all, func(other workspaces.Member) bool { return other.UserID == m.UserID }); {
	case at >= 0:
		m.Role = cmp.Or(m.Role, all[at].Role)
	case m.Status == "disabled": // the server would accept a misspelled name
		return &fault.Error{Code: fault.NotFound, Message: fmt.Sprintf("%q is not a member", m.UserID), Remedy: "see `paddock workspace member list`"}
	default:
		m.Role = cmp.Or(m.Role, "member")
	}
	if m, err = api.PutMember(ctx, m); err != nil {
		return err
	}
	return a.Show(m, func(w io.Writer) { printMembers(w, m) })
}

func printMembers(w io.Writer, all ...workspaces.Member) {
	cli.Printf(w, "USER\tROLE\tSTATUS\n")
	for _, m := range all {
		cli.Printf(w, "%s\t%s\t%s\n", m.UserID, m.Role, m.Status)
	}
}
