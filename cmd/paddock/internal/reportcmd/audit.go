package reportcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// AuditCommand returns `paddock audit`.
func AuditCommand(a *cli.App) *cobra.Command {
	var subject string
	var since cli.TimeFlag
	var limit int
	c := &cobra.Command{
		Use: "audit", Short: "Show the audit log, newest first", Args: cli.Args(0, 0),
		Example: "  paddock audit --limit 20",
		RunE: func(c *cobra.Command, _ []string) error {
			if limit < 1 {
				return fault.New(fault.InvalidInput, "--limit %d: must be at least 1", limit)
			}
			return a.WithClient(func(api *client.Client) error {
				all := []client.AuditEntry{}
				for cursor := ""; len(all) < limit; {
					page, next, err := api.ListAuditPage(c.Context(), client.AuditQuery{Subject: subject, Since: since.Time, Limit: min(limit-len(all), 1000), Cursor: cursor})
					if err != nil {
						return err
					}
					all = append(all, page...)
					if cursor = next; next == "" {
						break
					}
				}
				return a.Show(all, cli.Table("AT\tACTOR\tACTION\tSUBJECT\tDETAIL", all, func(w io.Writer, e client.AuditEntry) {
					cli.Printf(w, "%s\t%s\t%s\t%s\t%s\n", e.At, e.Actor, e.Action, e.Subject, cli.OrDash(cli.FormatLabels(e.Detail)))
				}))
			})
		},
	}
	c.Flags().StringVar(&subject, "subject", "", "show only entries whose SUBJECT is exactly this, such as the ID of a template (not its alias)")
	c.Flags().Var(&since, "since", "show only entries from this time on: "+cli.TimeForms)
	c.Flags().IntVar(&limit, "limit", 100, "maximum number of entries to show")
	return c
}
