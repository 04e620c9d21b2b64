package templatecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func compatCommand(a *cli.App) *cobra.Command {
	var adopt string
	c := &cobra.Command{
		Use: "compat", Short: "Find templates with an outdated guest agent", Args: cli.Args(0, 0),
		Long: `Compare the guest agent that a new sandbox of each template would get on each host with the version that
new builds install. The status is OK, STALE, UNKNOWN (no version was recorded) or MISSING (a host lacks
the template). --adopt records the current version for a template whose version is unknown.`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			if adopt != "" {
				n, err := api.UpdateCompat(c.Context(), client.CompatRequest{Action: client.CompatAdopt, TemplateID: adopt})
				return a.ShowResult(map[string]any{"template_id": adopt, "replicas_changed": n}, err, func(io.Writer) { cli.Printf(a.Stderr, "replicas changed: %d\n", n) })
			}
			report, err := api.GetCompatReport(c.Context())
			return a.ShowResult(report, err, func(w io.Writer) { printCompat(w, report) })
		}),
	}
	c.Flags().StringVar(&adopt, "adopt", "", "record the current guest version for this template (ID or alias), whose version is unknown")
	return c
}

func printCompat(w io.Writer, report client.CompatReport) {
	fmt.Fprintln(w, "TEMPLATE_ID\tOVERALL\tNODE_ID\tSTATUS\tGUEST\tCURRENT_GUEST\tAGENT")
	short := func(s string) string { return cli.OrDash(s[:min(len(s), 12)]) }
	for _, t := range report.Templates {
		for _, n := range t.Nodes {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.TemplateID, t.Overall, n.NodeID, n.CompatStatus, short(n.BoundGuestVersion), short(n.CurrentGuestVersion), cli.OrDash(n.CurrentAgentVersion))
		}
	}
	s := report.Summary
	cli.Printf(w, "\nstale:\t%d templates, %d replicas on %d hosts; missing: %d; unknown: %d\n", s.StaleTemplates, s.StaleReplicas, s.AffectedNodes, s.MissingReplicas, s.UnknownReplicas)
}
