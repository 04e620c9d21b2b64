package agentcmd

import (
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// ModelCommand returns `paddock model`.
func ModelCommand(a *cli.App) *cobra.Command {
	c := resource[workspaces.Model]{
		noun: "model", short: "Manage the models that agents call", add: addModelCommand(a),
		list: (*workspaces.Client).ListModels, remove: (*workspaces.Client).DeleteModel,
		header: "NAME\tPROTOCOL\tMODEL\tURL\tHAS_KEY\tTOKEN_BUDGET\tUPDATED_AT\tAPI\tCONTEXT\tOUTPUT\tIMAGES\tPROVIDER_TOOLS",
		row: func(w io.Writer, m workspaces.Model) {
			cli.Printf(w, "%s\t%s\t%s\t%s\t%t\t%s\t%s\t%s\t%s\t%s\t%t\t%t\n", m.Name, m.Protocol, m.Model, m.URL, m.HasKey, formatTokens(m.TokenBudget), m.UpdatedAt,
				m.API, formatTokens(m.ContextSize), formatTokens(m.OutputLimit), m.ImageInput, m.AllowProviderTools)
		},
	}.command(a)
	c.AddCommand(testModelCommand(a), modelRuleCommand(a))
	return c
}

func addModelCommand(a *cli.App) *cobra.Command {
	var r workspaces.ModelRequest
	var keyOnStdin, images bool
	c := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a model", Args: cli.Args(1, 1),
		Long: `Add a model, or replace the one with this name. Its key is stored encrypted and is added to
requests outside the sandbox, so an agent never sees it.

--provider sets the URL, API, key header and limits, and other flags override them. For any other
server, give --api and --base-url. Check the result with ` + "`paddock model test`.",
		Example: `  paddock model add gpt --provider openai --model gpt-5.4 --key-stdin < ~/key.txt
  paddock model add local --provider ollama --model qwen3-coder --context-size 65536
  paddock model add other --api chat --base-url https://llm.example.com/v4 --model MODEL_ID --key-stdin < ~/key.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := requireFlags(c, requiredModelFlags(r)...); err != nil {
				return err
			}
			if c.Flags().Changed("image-input") {
				r.ImageInput = &images
			}
			return a.WithWorkspaces(func(api *workspaces.Client) (err error) {
				if keyOnStdin {
					if r.Key, err = a.ReadSecret(c.Context(), "key"); err != nil {
						return err
					}
				}
				model, err := api.PutModel(c.Context(), args[0], r)
				if err != nil {
					return err
				}
				warnOfModel(a, r, model)
				return a.Show(model, func(io.Writer) { cli.Printf(a.Stderr, "model added: %s\n", model.Name) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&r.Provider, "provider", "", "preset: "+strings.Join(workspace.Providers(), ", "))
	f.StringVar(&r.API, "api", "", "the API to call: chat (Chat Completions), responses, messages or gemini")
	f.StringVar(&r.Protocol, "protocol", "", "instead of --api: openai for chat (responses at api.openai.com), anthropic for messages, or gemini")
	f.StringVar(&r.URL, "url", "", "URL of the server, with or without /v1 or the provider's path")
	f.StringVar(&r.BaseURL, "base-url", "", "instead of --url: the exact URL before /chat/completions, /responses, /messages or /models")
	f.StringVar(&r.KeyHeader, "key-header", "", "header for the key, such as x-api-key; authorization sends a bearer token (default: the provider's or the API's)")
	f.Int64Var(&r.ContextSize, "context-size", 0, "the model's context window in tokens (default: the provider's, or 200000)")
	f.Int64Var(&r.OutputLimit, "output-limit", 0, "most tokens of one answer (default: the provider's, or 8000)")
	f.BoolVar(&images, "image-input", false, "the model accepts images (default: the provider's)")
	f.BoolVar(&r.AllowProviderTools, "allow-provider-tools", false, "let runs without internet access have the provider search the web, run tools and fetch URLs")
	f.StringVar(&r.Model, "model", "", "the provider's ID of the model")
	f.BoolVar(&keyOnStdin, "key-stdin", false, "read the model's API key from standard input")
	f.Int64Var(&r.TokenBudget, "token-budget", 0, "most input and output tokens that one run may use (default: no limit)")
	return c
}

func requiredModelFlags(r workspaces.ModelRequest) []string {
	switch {
	case r.Provider != "", r.BaseURL != "":
		return []string{"model"}
	case r.URL == "" && r.Protocol == "" && r.API == "":
		return []string{"provider"}
	}
	return []string{"url", "model"}
}

// warnOfModel points out likely mistakes in a model that was added.
func warnOfModel(a *cli.App, r workspaces.ModelRequest, m workspaces.Model) {
	selfHosted := m.Provider == "ollama" || m.Provider == "vllm"
	if !m.HasKey && !selfHosted {
		a.Warnf("the model has no key; if it needs one, add it again with --key-stdin")
	}
	if selfHosted && r.ContextSize == 0 {
		a.Warnf("assuming a context of %d tokens; if the server is set to another size, add the model again with --context-size", m.ContextSize)
	}
	if m.API == workspace.ChatAPI && workspace.ReasonsByDefault(m.Model) {
		a.Warnf("on Chat Completions this model accepts tools only without reasoning, so the gateway turns that off; to keep it, use --api responses")
	}
	if !strings.Contains(r.URL+r.BaseURL, m.BaseURL) && regexp.MustCompile(`[^/]/v\d.*/v1$`).MatchString(m.BaseURL) {
		a.Warnf("requests go to %s; to leave out /v1, use --base-url instead of --url", m.BaseURL)
	}
}

func testModelCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "test NAME", Short: "Make a trial call to a model", Args: cli.Args(1, 1),
		Long: `Have the server send the model one short request with the stored key. The request is streamed and
sets the output limit, as an agent's requests do. It asks for a tool call, and the command warns if
the model makes none. The provider bills you for the request.`,
		Example: "  paddock model test gpt",
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithWorkspaces(func(api *workspaces.Client) error {
				result, err := api.TestModel(c.Context(), args[0])
				if e := result.Error; e != nil {
					return &fault.Error{Code: fault.Of(fault.FromName(e.Code, 0, "")), Message: result.API + " API at " + result.BaseURL + ": " + e.Message, Remedy: e.Remedy}
				}
				if result.Warning != "" {
					a.Warnf("%s", result.Warning)
				}
				return a.ShowResult(result, err, func(w io.Writer) {
					var called, estimated string
					if result.ToolCalled {
						called = " with a tool call"
					}
					if result.EstimatedTokens > 0 {
						estimated = ", estimated"
					}
					cli.Printf(w, "model %s answered in %d ms%s (%s API at %s, %d input and %d output tokens%s)\n",
						args[0], result.Milliseconds, called, result.API, result.BaseURL, result.InputTokens, result.OutputTokens, estimated)
				})
			})
		},
	}
}
