package cli

import (
	"slices"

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
