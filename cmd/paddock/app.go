package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

// app is what the commands share: streams and common flags. Data goes to
// stdout, talk to stderr.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer

	configFile, dataDir string
	address, apiKey     string
	output              string
	wide                bool // a table of all columns

	warned sync.Map // the warnings that were printed
}

// wide marks a command that has a wider table, which -o wide asks for.
const wide = "wide"

func (a *app) root() *cobra.Command {
	c := &cobra.Command{
		Use: "paddock", Short: "A self-hosted platform that gives AI agents a place to work",
		Version: version, SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if v := os.Getenv("PADDOCK_OUTPUT"); v != "" && !c.Flags().Changed("output") {
				a.output = v
			}
			if a.output == "wide" && c.Annotations[wide] != "" {
				a.wide, a.output = true, "table"
			}
			if a.output != "table" && a.output != "json" && a.output != "yaml" {
				return fault.New(fault.InvalidInput, "--output %q: must be table, json or yaml", a.output)
			}
			return nil
		},
	}
	f := c.PersistentFlags()
	f.StringVar(&a.configFile, "config", "", "configuration file (default: the one that PADDOCK_CONFIG names, if any)")
	f.StringVar(&a.dataDir, "data-dir", "", "data directory (default: PADDOCK_DATA_DIR, else /var/lib/paddock)")
	f.StringVar(&a.address, "address", "", "URL of the master (default: PADDOCK_ADDRESS, else what \"paddock up\" left in the data directory)")
	f.StringVar(&a.apiKey, "api-key", "", "API key (default: PADDOCK_API_KEY, else as for --address)")
	f.StringVarP(&a.output, "output", "o", "table", "table, json or yaml; PADDOCK_OUTPUT names another default")
	_ = c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json", "yaml"}, cobra.ShellCompDirectiveNoFileComp)) // the flag is there
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return fault.Wrap(fault.InvalidInput, err, "command line") })
	c.AddCommand(a.roleCommands()...)
	c.AddCommand(a.templateCommand(), a.sandboxCommand(), a.snapshotNoun(), a.hostCommand(), a.scheduleCommand(), a.simCommand(), a.imageCommand(), a.auditCommand(), a.configCommand(), a.doctorCommand())
	c.AddCommand(a.ctlCommand(), a.certsCommand())
	c.InitDefaultCompletionCmd()
	codeRefusals(c)
	readAsTyped(c)
	return c
}

// codeRefusals makes what the library refuses by itself a failure with a code:
// words that are no command, and arguments of its own commands.
func codeRefusals(c *cobra.Command) {
	if c.HasSubCommands() && c.RunE == nil {
		c.Args, c.SuggestionsMinimumDistance = cobra.ArbitraryArgs, 2
		c.RunE = func(c *cobra.Command, given []string) error {
			if len(given) == 0 {
				return c.Help()
			}
			remedy := "`" + c.CommandPath() + " --help` lists what there is"
			if near := c.SuggestionsFor(given[0]); len(near) > 0 {
				remedy = "is it " + strings.Join(near, ", ") + "? " + remedy
			}
			return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("%s has no command %q", c.CommandPath(), given[0]), Remedy: remedy}
		}
	} else if c.Parent() != nil && c.Parent().Name() == "completion" {
		c.Args = args(0, 0)
	}
	for _, sub := range c.Commands() {
		codeRefusals(sub)
	}
}

// args refuses a wrong number of arguments with a code.
func args(low, high int) cobra.PositionalArgs {
	return func(c *cobra.Command, given []string) error {
		if len(given) < low || high >= 0 && len(given) > high {
			return fault.New(fault.InvalidInput, "%s: %d arguments; usage: %s", c.CommandPath(), len(given), c.UseLine())
		}
		return nil
	}
}

// load reads the configuration, with what the command line says over it. The
// Loaded is there also when it has faults, to be shown.
func (a *app) load() (*config.Loaded, error) {
	return config.Read(config.LoadOptions{File: a.configFile, Environ: os.Environ(), Override: func(c *config.Config) {
		if a.dataDir != "" {
			if abs, err := filepath.Abs(a.dataDir); err == nil {
				c.DataDir = abs
			}
		}
	}})
}

// client returns a client of the master: from flags, environment, or what
// `paddock up` left.
func (a *app) client() (*cubeapi.Client, error) {
	// Both are often read from a file, with its byte order mark and line end.
	trim := func(s string) string { return strings.TrimSpace(strings.TrimPrefix(s, "\ufeff")) }
	address, key := trim(first(a.address, os.Getenv("PADDOCK_ADDRESS"))), trim(first(a.apiKey, os.Getenv("PADDOCK_API_KEY")))
	if strings.ContainsFunc(key, unsafeRune) {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "the API key contains a line break or another control character", Remedy: "give --api-key or PADDOCK_API_KEY the key alone, on one line"}
	}
	if address != "" && !strings.Contains(address, "://") {
		return nil, fault.New(fault.InvalidInput, "address of the master: must begin with http:// or https://, such as http://127.0.0.1:8089")
	}
	if address == "" || key == "" {
		dir := first(a.dataDir, os.Getenv("PADDOCK_DATA_DIR"), config.Default().DataDir)
		left, err := datadir.ReadClient(dir)
		if err != nil && address == "" {
			return nil, &fault.Error{Code: fault.PeerUnavailable, Message: "no master is known", Cause: err, Remedy: "run `paddock up`, or pass --address and --api-key"}
		}
		address, key = first(address, left.Address), first(key, left.APIKey)
	}
	return cubeapi.NewClient(address, key).OnWarnings(a.warn), nil
}

func first(words ...string) string {
	for _, w := range words {
		if w != "" {
			return w
		}
	}
	return ""
}
