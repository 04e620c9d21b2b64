package templatecmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

func redoCommand(a *cli.App) *cobra.Command {
	var r client.RedoRequest
	var detach, passwordIn bool
	c := &cobra.Command{
		Use: "redo TEMPLATE", Short: "Redistribute a template, rebuilding it if its artifact is missing", Args: cli.Args(1, 1),
		Example: "  paddock tpl redo app --dry-run",
		RunE: func(c *cobra.Command, args []string) error {
			r.RequestID, r.TemplateID = id.New("cli-"), args[0]
			if passwordIn {
				password, err := a.ReadPassword()
				if err = cmp.Or(err, cli.RequireUTF8("the registry password", password)); err != nil {
					return err
				}
				r.RegistryPassword = password
			}
			return a.WithClient(func(api *client.Client) error {
				resp, err := api.RedoTemplate(c.Context(), r)
				switch {
				case err != nil:
					return err
				case resp.Plan != nil:
					return a.Show(resp.Plan, func(w io.Writer) { printRedoPlan(w, resp.Plan) })
				}
				return showOrWatch(c.Context(), a, api, resp.Job, detach)
			})
		},
	}
	f := c.Flags()
	f.StringSliceVar(&r.DistributionScope, "node", nil, "host to distribute the template to (default: all hosts in its scope)")
	f.BoolVar(&r.FailedOnly, "failed-only", false, "distribute only to hosts on which the template is not ready")
	f.BoolVar(&r.DryRun, "dry-run", false, "show what would be done, without doing it")
	f.StringVar(&r.RegistryUsername, "registry-username", "", "registry user name, in case the image must be pulled again")
	f.BoolVar(&passwordIn, "registry-password-stdin", false, "read the registry password from standard input")
	f.BoolVar(&detach, "detach", false, "return as soon as the job is accepted")
	return c
}

func printRedoPlan(w io.Writer, p *client.RedoPlan) {
	action := "reuse the artifact: "
	if p.Rebuild {
		action = "rebuild: "
	}
	cli.Printf(w, "template_id:\t%s\nstatus:\t%s\nredo_mode:\t%s\naction:\t%s%s\nartifact_id:\t%s\nartifact_bytes:\t%d\nbytes_to_move:\t%d\nsandboxes:\t%d keep running\n", p.TemplateID, p.TemplateState, p.RedoMode, action, p.Reason, p.ArtifactID, p.ArtifactBytes, p.BytesToMove, p.Sandboxes)
	cli.Field(w, "same bytes", strings.Join(p.Templates, ", "))
	fmt.Fprintln(w, "\nNODE_ID\tNODE_IP\tREPLICA\tHOLDS_BYTES")
	for _, t := range p.Targets {
		cli.Printf(w, "%s\t%s\t%s\t%t\n", t.NodeID, t.NodeIP, cli.OrDash(t.Replica), t.HasArtifact)
	}
}
