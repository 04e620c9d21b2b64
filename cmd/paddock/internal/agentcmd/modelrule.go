package agentcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func modelRuleCommand(a *cli.App) *cobra.Command {
	var r workspaces.ModelRulesRequest
	c := &cobra.Command{
		Use: "rule NAME", Short: "Drop or pass fields and types of a model's requests", Args: cli.Args(1, 1),
		Long: `Change what the gateway does with parts of a model's requests, and list the model's rules.

Paddock's gateway forwards an agent's requests to its model. For a run without internet access, it
rejects a request that has an unknown field or type, and the error names that field or type. A rule
can drop the field or type from every request, or pass it on to the provider.

A rule that passes something is recorded in the audit log. Tools and URLs inside the passed part are
still checked, and a feature that is known to reach the network cannot be passed. A change applies
to runs that start or resume afterwards.`,
		Example: `  paddock model rule gpt --pass input.type=progress_note
  paddock model rule gpt --drop messages.priority --remove input.type=progress_note`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithWorkspaces(func(api *workspaces.Client) (err error) {
				var m workspaces.ModelRules
				if len(r.Drop)+len(r.Pass)+len(r.Remove) == 0 {
					m, err = api.GetModelRules(c.Context(), args[0])
				} else {
					m, err = api.ChangeModelRules(c.Context(), args[0], r)
				}
				var rules [][2]string
				for _, element := range m.Drop {
					rules = append(rules, [2]string{"drop", element})
				}
				for _, element := range m.Pass {
					rules = append(rules, [2]string{"pass", element})
				}
				return a.ShowResult(m, err, cli.Table("ACTION\tELEMENT", rules, func(w io.Writer, rule [2]string) { cli.Printf(w, "%s\t%s\n", rule[0], rule[1]) }))
			})
		},
	}
	f := c.Flags()
	f.StringArrayVar(&r.Drop, "drop", nil, "field or type to remove from requests")
	f.StringArrayVar(&r.Pass, "pass", nil, "unknown field or type to send to the provider")
	f.StringArrayVar(&r.Remove, "remove", nil, "field or type whose rule to remove")
	return c
}
