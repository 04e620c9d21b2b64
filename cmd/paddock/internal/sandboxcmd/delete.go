package sandboxcmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func deleteCommand(a *cli.App) *cobra.Command {
	var labels map[string]string
	var force bool
	c := &cobra.Command{
		Use: "delete SANDBOX...", Aliases: []string{"kill", "rm"}, Short: "Delete sandboxes",
		Long: `Delete the given sandboxes, or those that have all of the given labels. Names and labels match only
the sandboxes of your own tenant. An operator can choose another tenant with --as-tenant.`,
		Example: `  paddock sandbox delete $id
  paddock sandbox delete -l job=42`,
		Args: func(c *cobra.Command, args []string) error {
			switch {
			case len(labels) == 0:
				return cli.Args(1, -1)(c, args)
			case len(args) > 0:
				return fault.New(fault.InvalidInput, "give either sandboxes or labels, not both")
			}
			return nil
		},
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) (err error) {
			ctx := c.Context()
			if len(labels) > 0 {
				if args, err = labeledSandboxes(ctx, a, api, labels); err != nil {
					return err
				}
				if len(args) == 0 {
					cli.Printf(a.Stderr, "no sandbox has the labels %s\n", cli.FormatLabels(labels))
					return a.ShowData([]cli.Change{})
				}
				force = true // one may end before its turn
			}
			return cli.ShowEach(a, args, func(arg string) (cli.Change, error) {
				change := cli.Change{Kind: "sandbox", ID: arg, Result: "deleted"}
				id, err := cli.SandboxID(ctx, api, arg)
				if err == nil {
					change.ID, err = id, api.DeleteSandbox(ctx, id)
				}
				if force && errors.Is(err, fault.SandboxNotFound) {
					change.Result, err = "absent", nil
				}
				if err == nil {
					cli.Printf(a.Stderr, "sandbox %s: %s\n", change.Result, arg)
				}
				return change, err
			})
		}),
	}
	cli.SelectorFlag(c.Flags(), &labels, "label", "l", "delete the sandboxes with the label")
	c.Flags().BoolVarP(&force, "force", "f", false, "succeed even if a sandbox does not exist; running ones are deleted without it, too")
	return c
}

// labeledSandboxes returns the IDs of the sandboxes of the key's tenant that have all of some labels, and are not
// being deleted already.
func labeledSandboxes(ctx context.Context, a *cli.App, api *client.Client, labels map[string]string) (ids []string, _ error) {
	caller, err := api.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}
	list, err := listSandboxes(ctx, a, api, client.SandboxQuery{Tenant: caller.TenantID, Labels: labels})
	for _, s := range list {
		if s.Status != client.SandboxTerminating {
			ids = append(ids, s.SandboxID)
		}
	}
	return ids, err
}
