package agentcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// ModelCommand returns `paddock model`.
func ModelCommand(a *cli.App) *cobra.Command {
	return resource[workspaces.Model]{
		noun: "model", short: "Manage the models that agents call", add: addModelCommand(a),
		list: (*workspaces.Client).ListModels, remove: (*workspaces.Client).DeleteModel,
		header: "NAME\tPROTOCOL\tMODEL\tURL\tHAS_KEY\tTOKEN_BUDGET\tUPDATED_AT",
		row: func(w io.Writer, m workspaces.Model) {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%t\t%s\t%s\n", m.Name, m.Protocol, m.Model, m.URL, m.HasKey, formatBudget(m.TokenBudget), m.UpdatedAt)
		},
	}.command(a)
}

func addModelCommand(a *cli.App) *cobra.Command {
	var r workspaces.ModelRequest
	var keyOnStdin bool
	c := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a model", Args: cli.Args(1, 1),
		Long: `Add a model, or replace the one with this name. Its key is stored encrypted and is added to
requests outside the sandbox, so an agent never sees it.`,
		Example: `  paddock model add m --protocol openai --url https://api.openai.com --model MODEL_ID --key-stdin < key.txt
  paddock model add local --protocol openai --url http://127.0.0.1:8000 --model MODEL_ID --token-budget 2000000`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := requireFlags(c, "protocol", "url", "model"); err != nil {
				return err
			}
			return a.WithWorkspaces(func(api *workspaces.Client) (err error) {
				if keyOnStdin {
					if r.Key, err = readSecret(c.Context(), a, "key"); err != nil {
						return err
					}
				}
				model, err := api.PutModel(c.Context(), args[0], r)
				if err != nil {
					return err
				}
				if !keyOnStdin {
					a.Warnf("the model has no key; if it needs one, add it again with --key-stdin")
				}
				return a.Show(model, func(io.Writer) { cli.Printf(a.Stderr, "model added: %s\n", model.Name) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&r.Protocol, "protocol", "", "the API that the model's server offers: openai or anthropic")
	f.StringVar(&r.URL, "url", "", "base URL of the API, with or without /v1")
	f.StringVar(&r.Model, "model", "", "the provider's ID of the model")
	f.BoolVar(&keyOnStdin, "key-stdin", false, "read the model's API key from standard input")
	f.Int64Var(&r.TokenBudget, "token-budget", 0, "most input and output tokens that one run may use (default: no limit)")
	return c
}
