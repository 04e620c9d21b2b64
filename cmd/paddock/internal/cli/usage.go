package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
)

func helpRemedy(c *cobra.Command) string { return "see `" + c.CommandPath() + " --help`" }

// withPlainSwitches makes usage print a Boolean flag as "--force", where pflag would print "--force[=true|false]".
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	return func(c *cobra.Command) error {
		for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) {
				if f.Value.Type() == "bool" {
					f.Value = struct{ pflag.Value }{f.Value} // This hides the method by which pflag knows such a flag.
				}
			})
		}
		return usage(c)
	}
}

// flagError explains why the flags of c could not be parsed.
func flagError(c *cobra.Command, err error) error {
	before := c.Flags().Args() // the arguments that precede the flag
	if c.HasSubCommands() && c.Use == c.Name() && len(before) > 0 {
		return unknownCommand(c, before[0])
	}
	remedy := helpRemedy(c)
	if strings.Contains(c.Use, "-- COMMAND") && len(before) > 1 {
		remedy = fmt.Sprintf("if the flag is for %s, put -- first: `%s %s -- %[1]s ...`; otherwise %[4]s", Escape(before[1], ""), c.CommandPath(), Escape(before[0], ""), remedy)
	} else if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		flag := "-" + unknown.GetSpecifiedName()
		if unknown.GetSpecifiedShortnames() == "" {
			flag = "-" + flag
		}
		if hint := dockerHint(c, flag); hint != "" {
			remedy = hint + "; " + remedy
		} else if near := similarFlags(c, unknown.GetSpecifiedName()); near != nil {
			remedy = "did you mean " + strings.Join(near, ", ") + "? " + remedy
		}
	}
	return &fault.Error{Code: fault.InvalidInput, Message: "command line", Cause: err, Remedy: remedy}
}

// similarFlags returns the flags of c that name may abbreviate or misspell.
func similarFlags(c *cobra.Command, name string) (near []string) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && len(name) > 2 && (strings.HasPrefix(f.Name, name) || input.Distance(name, f.Name) <= min(2, len(name)/3)) {
			near = append(near, "--"+f.Name)
		}
	})
	return near
}

// unknownCommand returns the error for a word that is none of the subcommands of c.
func unknownCommand(c *cobra.Command, word string) error {
	remedy := "`" + c.CommandPath() + " --help` lists the available commands"
	if hint := commandHint(c, word); hint != "" {
		remedy = hint + "; " + remedy
	} else if near := c.SuggestionsFor(word); len(near) > 0 {
		remedy = "did you mean " + strings.Join(near, ", ") + "? " + remedy
	}
	return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("%s has no command %q", c.CommandPath(), word), Remedy: remedy}
}

func subcommand(c *cobra.Command, word string) *cobra.Command {
	for _, sub := range c.Commands() {
		if sub.Name() == word || sub.HasAlias(word) {
			return sub
		}
	}
	return nil
}

// WithRemedy returns err with another remedy, which only the command line knows.
func WithRemedy(err error, remedy string) error { return &remedied{err, remedy} }

type remedied struct {
	error
	remedy string
}

func (e *remedied) Unwrap() error { return e.error }

// generalCodes cover so many failures that their own descriptions add nothing to a message.
var generalCodes = []*fault.Code{
	fault.InvalidInput, fault.Unsupported, fault.BadConfig, fault.NotFound, fault.AlreadyExists, fault.StateConflict,
	fault.PermissionDenied, fault.SandboxNotReady, fault.Cancelled,
}

// describe returns the details of an error of the command c. For people, it omits stock lines that add nothing.
func describe(c *cobra.Command, err error, forPeople bool) fault.Detail {
	code, d := fault.Of(err), fault.DetailOf(err)
	if code == fault.Internal && !errors.Is(err, fault.Internal) {
		return fault.Detail{Code: "failed", Message: err.Error()}
	}
	if r, ok := errors.AsType[*remedied](err); ok {
		d.Remedy = r.remedy
	}
	if !forPeople || !slices.Contains(generalCodes, code) {
		return d
	}
	if d.Cause == code.Meaning {
		d.Cause = ""
	}
	switch d.Remedy {
	case fault.InvalidInput.Remedy, fault.Unsupported.Remedy:
		d.Remedy = helpRemedy(c)
	case fault.Cancelled.Remedy:
		d.Remedy = ""
	}
	return d
}
