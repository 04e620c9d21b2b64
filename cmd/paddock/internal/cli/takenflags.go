package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/internal/fault"
)

// CheckTakenFlags refuses flags and -- after the first word of command, which were read as paddock's own:
// `grep -w word file` would silently become another command.
func (a *App) CheckTakenFlags(command []string) error {
	if slices.Equal(a.args[max(0, len(a.args)-len(command)):], command) {
		return nil
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "flags after " + command[0] + " would be read as paddock's own",
		Remedy: "put paddock's flags before the command, and -- between them",
	}
}

// RefuseLateHelp makes -h and --help an error after the first word of a command that follows one argument.
// Otherwise `exec ID df -h` would succeed without running anything.
func RefuseLateHelp(c *cobra.Command) {
	c.InitDefaultHelpFlag()
	help := c.Flags().Lookup("help")
	help.Value = earlyFlag{help.Value, c.Flags()}
}

type earlyFlag struct {
	pflag.Value
	parsed *pflag.FlagSet
}

func (f earlyFlag) Set(s string) error {
	if f.parsed.NArg() > 1 {
		return errors.New("it would be read as paddock's own flag")
	}
	return f.Value.Set(s)
}
