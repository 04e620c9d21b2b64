package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// newerSpelling matches the flags of exec that version 0.4.0 refused: -w, --workdir, --env-file, and -e without a value.
var newerSpelling = lazyregexp.New(`^(-[dit]*w|--workdir|--env-file|(-[dit]*e[ =]?|--env[ =])[^= ]+( |$))`)

// CheckTakenFlags deals with flags between the words of command, which were read as paddock's. Scripts may rely on that
// for the flags of version 0.4.0, so those only get a warning on a terminal. Others are refused, because
// `grep -w word file` would silently become another command.
func (a *App) CheckTakenFlags(c *cobra.Command, command []string) error {
	var taken []string
	left := len(command)
	for _, word := range slices.Backward(a.args) {
		if left == 0 {
			break
		}
		if word == command[left-1] {
			left--
		} else if word != "--" {
			taken = slices.Insert(taken, 0, word)
		}
	}
	for i, word := range taken {
		if i+1 < len(taken) && !strings.Contains(word, "=") {
			word += " " + taken[i+1]
		}
		if newerSpelling.MatchString(word) {
			return &fault.Error{
				Code: fault.InvalidInput, Message: "flags after " + command[0] + " would be read as paddock's own",
				Remedy: "put paddock's flags before the command, and -- between them",
			}
		}
	}
	if len(taken) > 0 && c.ArgsLenAtDash() < 0 && IsTerminal(a.Stderr) {
		a.Warnf("flags after %s are read as paddock's own; to pass them on, put -- before %[1]s", command[0])
	}
	return nil
}
