package cli

import (
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

// CheckTakenFlags refuses flags after the first word of command, which were read as paddock's own:
// `grep -w word file` would silently become another command.
func (a *App) CheckTakenFlags(command []string) error {
	isDash := func(word string) bool { return word == "--" }
	typed, wanted := slices.DeleteFunc(slices.Clone(a.args), isDash), slices.DeleteFunc(slices.Clone(command), isDash)
	if len(typed) < len(wanted) || slices.Equal(typed[len(typed)-len(wanted):], wanted) {
		return nil
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: "flags after " + command[0] + " would be read as paddock's own",
		Remedy: "put paddock's flags before the command, and -- between them",
	}
}
