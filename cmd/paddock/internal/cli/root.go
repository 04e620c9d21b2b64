package cli

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// WideAnnotation is the annotation of commands that support -o wide.
const WideAnnotation = "wide"

// ExitStatus is an error that sets the process's exit status and prints nothing.
type ExitStatus int

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Group is a section of the root command's help.
type Group struct {
	Title    string
	Commands []*cobra.Command
}

// Execute runs a command line, prints any error, and returns the exit status, which
// is that of the error's fault class.
func (a *App) Execute(ctx context.Context, root *cobra.Command, args []string) int {
	a.args = args
	root.SetArgs(args)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	c, err := root.ExecuteContextC(ctx)
	var status ExitStatus
	switch {
	case err == nil:
		return 0
	case errors.As(err, &status):
		return int(status)
	}
	a.printError(err, describe(c, err, a.Output != "json"))
	return fault.Of(err).Class.Exit
}

// Root returns the root command with the global flags and the given subcommands.
func (a *App) Root(groups ...Group) *cobra.Command {
	c := &cobra.Command{
		Use: "paddock", Short: "Self-hosted sandboxes for AI agents",
		Version: a.Version, SilenceErrors: true, SilenceUsage: true,
		Example: `  paddock up   # leave it running, and continue in another terminal
  paddock tpl starter base
  paddock sandbox run base -- uname -a
  id=$(paddock sandbox create base)
  paddock sandbox shell $id
  paddock sandbox delete $id`,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if v := os.Getenv("PADDOCK_OUTPUT"); v != "" && !c.Flags().Changed("output") {
				a.Output = v
			}
			if a.Output == "wide" && c.Annotations[WideAnnotation] != "" {
				a.Wide, a.Output = true, "table"
			}
			if a.Output != "table" && a.Output != "json" && a.Output != "yaml" {
				return fault.New(fault.InvalidInput, "--output %q: must be table, json or yaml", a.Output)
			}
			return nil
		},
	}
	f := c.PersistentFlags()
	f.StringVar(&a.ConfigFile, "config", "", "configuration file (default: PADDOCK_CONFIG, else /etc/paddock/paddock.yaml unless a data directory is given)")
	f.StringVar(&a.DataDir, "data-dir", "", "data directory (default: PADDOCK_DATA_DIR, else /var/lib/paddock)")
	f.StringVar(&a.address, "address", "", "URL of the master (default: PADDOCK_ADDRESS, else the one that \"paddock login\" or \"paddock up\" saved)")
	f.StringVar(&a.caFile, "ca-file", "", "PEM file of the cluster's CA (default: PADDOCK_CA_FILE, else the one that \"paddock login\" or \"paddock up\" saved)")
	f.StringVar(&a.apiKey, "api-key", "", "API key (default: PADDOCK_API_KEY, else the one that \"paddock login\" or \"paddock up\" saved)")
	f.StringVar(&a.asTenant, "as-tenant", "", "with an operator key, call the master as a member of this tenant")
	f.StringVarP(&a.Output, "output", "o", "table", "output format: table, json or yaml; PADDOCK_OUTPUT overrides the default")
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json", "yaml"}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	c.SetFlagErrorFunc(flagError)
	c.SetUsageFunc(withPlainSwitches(c.UsageFunc()))
	for _, g := range groups {
		if len(g.Commands) == 0 {
			continue
		}
		c.AddGroup(&cobra.Group{ID: g.Title, Title: g.Title + ":"})
		for _, sub := range g.Commands {
			sub.GroupID = g.Title
			c.AddCommand(sub)
		}
	}
	c.InitDefaultCompletionCmd()
	addUsageErrors(c)
	normalizeFlags(c)
	return c
}

// NeedsLinux returns a hidden command that fails, in place of one that this system lacks.
func NeedsLinux(name string) *cobra.Command {
	return &cobra.Command{
		Use: name, Short: "This command needs Linux", Hidden: true, FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(c *cobra.Command, _ []string) error {
			return &fault.Error{Code: fault.Unsupported, Message: "`" + c.CommandPath() + "` needs Linux", Remedy: "run it on a Linux machine; `paddock login URL` connects this client to a server there"}
		},
	}
}

// addUsageErrors gives a fault code to the usage errors that cobra would report itself: unknown
// commands, and extra arguments to its completion commands.
func addUsageErrors(c *cobra.Command) {
	if c.HasSubCommands() && c.RunE == nil {
		c.Args, c.SuggestionsMinimumDistance = cobra.ArbitraryArgs, 2
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return unknownCommand(c, args[0])
		}
	} else if c.Parent() != nil && c.Parent().Name() == "completion" {
		c.Args = Args(0, 0)
	}
	for _, sub := range c.Commands() {
		addUsageErrors(sub)
	}
}

// Args accepts low to high arguments, and fails with invalid_input otherwise. A negative high means
// no limit.
func Args(low, high int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		if len(args) < low || high >= 0 && len(args) > high {
			return fault.New(fault.InvalidInput, "%s: wrong number of arguments (%d); usage: %s", c.CommandPath(), len(args), c.UseLine())
		}
		return nil
	}
}

// ForEach calls do for every item, even after a failure, and joins the errors.
func ForEach(list []string, do func(string) error) error {
	var errs []error
	for _, one := range list {
		errs = append(errs, do(one))
	}
	return errors.Join(errs...)
}

// RunFunc is the RunE of a command.
type RunFunc = func(c *cobra.Command, args []string) error

// RunWithClient returns the RunE of a command that starts by creating a client of the master.
func (a *App) RunWithClient(run func(c *cobra.Command, api *client.Client, args []string) error) RunFunc {
	return func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *client.Client) error { return run(c, api, args) })
	}
}

// RunForEach returns the RunE of a command that makes one call for each argument, also after a
// failure. It reports each success as "done: argument", and shows it as a Change.
func (a *App) RunForEach(done string, call func(*client.Client, context.Context, string) error) RunFunc {
	return a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
		return a.ChangeEach(args, done, func(arg string) error { return call(api, c.Context(), arg) })
	})
}
