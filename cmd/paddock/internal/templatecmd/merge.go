package templatecmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

func mergeCommand(a *cli.App) *cobra.Command {
	var r client.MigrateRequest
	var detach bool
	c := &cobra.Command{
		Use: "merge TEMPLATE", Aliases: []string{"migrate"}, Short: "Move a template's artifact to the configured artifact store", Args: cli.Args(1, 1),
		Example: `  paddock tpl merge app --dry-run
  paddock tpl merge app`,
		RunE: func(c *cobra.Command, args []string) error {
			r.RequestID, r.TemplateID = id.New("cli-"), args[0]
			return a.WithClient(func(api *client.Client) error {
				resp, err := api.MigrateTemplate(c.Context(), r)
				switch {
				case err != nil:
					return err
				case resp.Plan != nil:
					return a.Show(resp.Plan, func(w io.Writer) { printMigratePlan(w, resp.Plan) })
				}
				return showOrWatch(c.Context(), a, api, resp.Job, detach)
			})
		},
	}
	f := c.Flags()
	f.BoolVar(&r.DryRun, "dry-run", false, "show what would be moved, without moving it")
	f.BoolVar(&detach, "detach", false, "return as soon as the job is accepted")
	return c
}

func printMigratePlan(w io.Writer, p *client.MigratePlan) {
	cli.Printf(w, "template_id:\t%s\nartifact_id:\t%s\nfrom:\t%s\nto:\t%s\nbytes_to_move:\t%d\n", p.TemplateID, p.ArtifactID, p.From, p.To, p.BytesToMove)
	cli.Field(w, "same bytes", strings.Join(p.Templates, ", "))
}
