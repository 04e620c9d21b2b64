package schedulecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/scheduler"
)

func configCommand(a *cli.App) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use: "config", Short: "Print the scheduler's rules that hold, or check a file of rules", Args: cli.Args(0, 0),
		Long: "Print the rules by which the master places sandboxes, whole, as a file of rules would say them; beside them, on\n" +
			"stderr, since when they hold and why a newer file is not taken.\n" +
			"With --check no master is asked: every fault of the file is listed with its line, and the exit status is then not 0.\n" +
			"Of a good file the rules are printed whole, with what it leaves out.",
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flags().Changed("check") {
				return checkRules(a, file)
			}
			return a.WithClient(func(api *cubeapi.Client) error {
				s, err := api.SchedulerConfig(c.Context())
				if err != nil {
					return err
				}
				return showRules(a, s)
			})
		},
	}
	c.Flags().StringVar(&file, "check", "", "file of rules to check; - is the standard input")
	return c
}

func showRules(a *cli.App, s *cubeapi.SchedulerConfig) error {
	if a.Output == "json" {
		return a.Show(s, nil)
	}
	from := "the defaults hold"
	if s.Path != "" {
		from = fmt.Sprintf("%s, hash %s", s.Path, s.Hash)
	}
	cli.Printf(a.Stderr, "Rules: %s, since %s\n", from, s.Since)
	if !s.Good {
		cli.Printf(a.Stderr, "The file as it stands is not taken since %s: %s\n", s.ErrorAt, cli.OneLine(s.Error))
	}
	a.Warn(s.Warnings)
	_, err := io.WriteString(a.Stdout, cli.Escape(s.Rules, "\n"))
	return err
}

// readRules parses the rules file that flag names, and prints its warnings.
func readRules(a *cli.App, flag, file string) (*scheduler.Rules, []string, error) {
	var text []byte
	var err error
	if file == "-" {
		text, err = config.ReadRules(a.Stdin)
	} else {
		text, err = config.ReadRulesFile(file)
	}
	if err != nil {
		return nil, nil, fault.Wrap(fault.InvalidInput, err, "%s %s", flag, file)
	}
	rules, warnings, err := scheduler.ParseRules(text)
	a.Warn(warnings)
	if err != nil {
		return nil, nil, fault.Wrap(fault.BadConfig, err, "%s", file)
	}
	return rules, warnings, nil
}

func checkRules(a *cli.App, file string) error {
	rules, warnings, err := readRules(a, "--check", file)
	if err != nil {
		return err
	}
	whole, err := rules.YAML()
	if err != nil {
		return err
	}
	if a.Output == "json" {
		return a.Show(map[string]any{"rules": string(whole), "warnings": warnings}, nil)
	}
	_, err = a.Stdout.Write(whole)
	return err
}
