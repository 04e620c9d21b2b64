package templatecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func deleteCommand(a *cli.App) *cobra.Command {
	var r client.TemplateDeleteRequest
	c := &cobra.Command{
		Use: "delete TEMPLATE...", Short: "Delete templates", Args: cli.Args(1, -1),
		Long: `Delete templates by ID or alias, continuing after errors. A template becomes unavailable
immediately. Unreachable hosts are cleaned up when they return, or when "paddock host remove"
deregisters them. A template that sandboxes use cannot be deleted.`,
		Example: `  paddock tpl delete app --dry-run
  paddock tpl delete app`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			var plans []client.TemplateDeleteResponse
			err := cli.ForEach(args, func(name string) error {
				one := r
				one.TemplateID = name
				resp, err := api.DeleteTemplateWithOptions(c.Context(), one)
				if err != nil {
					return err
				}
				plans = append(plans, resp)
				reportDeleted(a, name, resp)
				return nil
			})
			if (r.DryRun || a.Output != "table") && len(plans) > 0 {
				if failed := a.Show(plans, func(w io.Writer) { printDeletePlans(w, plans) }); failed != nil {
					return failed
				}
			}
			return err
		}),
	}
	f := c.Flags()
	f.BoolVar(&r.Force, "force", false, "cancel any running job of the template; sandboxes that use it are never affected")
	f.BoolVar(&r.DryRun, "dry-run", false, "show what would be deleted, without deleting it")
	f.BoolVar(&r.Sync, "wait", false, "wait up to a minute for hosts to remove their replicas")
	return c
}

func reportDeleted(a *cli.App, name string, resp client.TemplateDeleteResponse) {
	switch resp.Outcome {
	case client.DeletePlanned:
	case client.DeletePending:
		cli.Printf(a.Stderr, "template %s is no longer available; cleanup is pending on:\n", name)
		for _, h := range resp.PendingHosts {
			cli.Printf(a.Stderr, "  %s %s\n", h.NodeID, h.Reason)
		}
	default:
		cli.Printf(a.Stderr, "template deleted: %s\n", name)
	}
}

func printDeletePlans(w io.Writer, plans []client.TemplateDeleteResponse) {
	fmt.Fprintln(w, "TEMPLATE_ID\tARTIFACT_ID\tFREED_BYTES\tHOSTS\tJOBS\tUSERS\tBLOCKED_BY")
	for _, p := range plans {
		cli.Printf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n", p.TemplateID, cli.OrDash(p.ArtifactID), p.FreedBytes, cli.JoinOrDash(p.Hosts), cli.JoinOrDash(p.Jobs), cli.JoinOrDash(p.Users), cli.OrDash(p.BlockedBy))
	}
}
