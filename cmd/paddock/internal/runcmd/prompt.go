package runcmd

import (
	"bufio"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// maxMessage bounds what is read as one message. The server's limit is lower.
const maxMessage = 1 << 20

var commandLike = regexp.MustCompile(`^[\w-]+$`)

// checkPromptArgs keeps a mistyped subcommand from starting a run. A single word is a prompt only
// after --, or with a flag that shows the intent to start a run and no resemblance to a subcommand.
func checkPromptArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if word := args[0]; c.ArgsLenAtDash() != 0 && commandLike.MatchString(word) {
		starting := slices.ContainsFunc([]string{"repo", "from", "agent", "model", "template", "resume"}, c.Flags().Changed)
		if near := nearestCommand(c, word); near != "" || !starting {
			remedy := "`paddock run --help` lists the commands; quote a prompt of several words, and put -- before a prompt of one word"
			if near != "" {
				remedy = "did you mean " + near + "? " + remedy
			} else {
				remedy = cli.RunHint + "; " + remedy
			}
			return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("paddock run has no command %q", word), Remedy: remedy}
		}
	}
	if len(args) > 1 {
		return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("paddock run takes one prompt, but got %d arguments", len(args)), Remedy: "put the prompt in quotes; " + cli.RunHint}
	}
	return nil
}

// nearestCommand returns the subcommand that word misspells by one letter or by their order, if any.
func nearestCommand(c *cobra.Command, word string) string {
	word = strings.ToLower(word)
	letters := func(s string) string { return string(slices.Sorted(slices.Values([]byte(s)))) }
	for _, sub := range c.Commands() {
		if input.Distance(word, sub.Name()) <= 1 || letters(word) == letters(sub.Name()) {
			return sub.Name()
		}
	}
	return ""
}

// readMessage returns the text in args. Without one, or for "-", it returns the next of lines if
// that is not nil, and otherwise all of standard input. what names the text in errors.
func (s session) readMessage(ctx context.Context, what string, args []string, lines *lineReader) (text string, err error) {
	switch {
	case len(args) > 0 && args[0] != "-":
		text = args[0]
	case lines != nil:
		text, err = lines.next(ctx)
	case len(args) > 0 || !cli.IsTerminal(s.Stdin):
		var all []byte
		all, err = cli.Interruptibly(ctx, func() ([]byte, error) { return textfile.ReadAll(s.Stdin, maxMessage) })
		text = strings.TrimRight(string(all), "\r\n")
	}
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case err != nil:
		return "", fault.Wrap(fault.InvalidInput, err, "read the %s from standard input", what)
	case strings.TrimSpace(text) == "":
		return "", &fault.Error{Code: fault.InvalidInput, Message: "the " + what + " is empty", Remedy: "pass the " + what + " as an argument or on standard input"}
	}
	return text, cli.RequireUTF8("the "+what, text)
}

// lineReader reads the messages of an interactive run, which must be UTF-8. A decoder would hold back a first line as short as "y".
type lineReader struct {
	lines    *bufio.Scanner
	screen   *screen
	terminal bool
}

func newLineReader(s session) *lineReader {
	r := &lineReader{lines: bufio.NewScanner(s.Stdin), screen: s.screen, terminal: cli.IsTerminal(s.Stdin)}
	r.lines.Buffer(nil, maxMessage)
	return r
}

// next returns the next line that is not blank, or "" at the end of the input. It must not be
// called again after ctx has ended.
func (r *lineReader) next(ctx context.Context) (string, error) {
	for {
		if r.terminal {
			r.screen.statusf("> ")
		}
		more, err := cli.Interruptibly(ctx, func() (bool, error) { return r.lines.Scan(), nil })
		if !more && r.terminal {
			r.screen.statusf("\n")
		}
		if err != nil {
			return "", err
		}
		if line := strings.TrimPrefix(r.lines.Text(), textfile.BOM); !more || strings.TrimSpace(line) != "" {
			return line, r.lines.Err()
		}
	}
}
